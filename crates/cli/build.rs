//! Finds the commit that `ottla --version` names: `OTTLA_COMMIT` where it is set, else the commit that the checkout is at.
//! Sources without a repository, such as an unpacked archive, have none.
//! Also passes the linker the option that `src/entropy.rs` needs.

use std::path::Path;
use std::process::Command;

const VARIABLE: &str = "OTTLA_COMMIT";

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    println!("cargo::rerun-if-env-changed={VARIABLE}");
    let given = std::env::var_os(VARIABLE).and_then(|commit| commit.into_string().ok());
    let commit = given.or_else(checked_out).unwrap_or_else(|| "unknown".to_owned());
    println!("cargo::rustc-env={VARIABLE}={commit}");
    println!("cargo::rustc-link-arg-bins=-Wl,--wrap=aws_lc_0_48_0_CRYPTO_get_vm_ube_supported");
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
