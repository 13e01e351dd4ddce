//! Finds the commit that `ottla --version` names: `OTTLA_COMMIT` where it is set, else the commit that the checkout is at.
//! Sources without a repository, such as an unpacked archive, have none.
//! Nor have development builds, which would otherwise be rebuilt after each commit. Also finds the name of the profile.

use std::path::Path;
use std::process::Command;

const VARIABLE: &str = "OTTLA_COMMIT";

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    println!("cargo::rerun-if-env-changed={VARIABLE}");
    let given = std::env::var_os(VARIABLE).and_then(|commit| commit.into_string().ok());
    let profile = profile().unwrap_or_default();
    let commit = given.or_else(|| (profile != "debug").then(checked_out).flatten());
    println!("cargo::rustc-env={VARIABLE}={}", commit.as_deref().unwrap_or("unknown"));
    println!("cargo::rustc-env=BUILD_PROFILE={profile}");
}

/// Cargo reveals the name of a custom profile only in `PROFILE/build/…/out`.
fn profile() -> Option<String> {
    let out = std::env::var_os("OUT_DIR")?;
    let name = Path::new(&out).iter().rev().skip_while(|name| *name != "build").nth(1)?;
    Some(name.to_str()?.to_owned())
}

/// The commit of the repository that tracks this file. An archive may have been unpacked inside of another repository.
fn checked_out() -> Option<String> {
    git(&["ls-files", "--error-unmatch", "build.rs"])?;
    // Git appends a line here whenever HEAD moves. A linked worktree has a file of its own.
    let moves = git(&["rev-parse", "--git-path", "logs/HEAD"])?;
    if Path::new(&moves).exists() {
        println!("cargo::rerun-if-changed={moves}");
    }
    git(&["rev-parse", "--short=12", "HEAD"])
}

/// What git prints, unless it fails or is not there.
fn git(arguments: &[&str]) -> Option<String> {
    let output = Command::new("git").args(arguments).output().ok()?;
    let text = String::from_utf8(output.stdout).ok()?;
    output.status.success().then(|| text.trim().to_owned())
}
