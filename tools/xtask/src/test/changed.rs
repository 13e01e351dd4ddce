//! `cargo xtask test --changed`: the lints, all tests of the crates with changes, and the unit tests of the crates
//! that depend on them.

use super::{clients, manual, needs, unit};
use crate::cargo::{self, Stage, TestBinary};
use crate::shell::{capture, root, say};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

/// A change to one of these can affect every crate.
const SHARED_FILES: [&str; 3] = ["Cargo.toml", "Cargo.lock", ".cargo/config.toml"];

/// The directory of each package, with those of the packages that it depends on.
type Packages = BTreeMap<PathBuf, Vec<PathBuf>>;

/// Checks the changes since a revision, committed or not.
pub(super) fn run(since: &str) -> Result<(), String> {
    let listed =
        capture("git", &["diff", "-z", "--name-only", "--no-renames", "--end-of-options", since, "--"])?
            + &capture("git", &["ls-files", "-z", "--others", "--exclude-standard"])?;
    let files: Vec<&str> = listed.split_terminator('\0').collect();
    if files.is_empty() {
        return Err(format!(
            "nothing has changed since {since}: name an earlier revision, as in `--changed HEAD~1`"
        ));
    }
    let has = |extensions: &[&str]| files.iter().any(|file| extensions.iter().any(|it| file.ends_with(it)));
    let (changed, affected) = select(&packages()?, &files);
    if has(&[".md"]) {
        manual::check_links()?;
    }
    if has(&[".py", ".js", ".mjs", ".go", ".yml"]) {
        clients::lint::check()?;
    }
    needs::require("clippy")?;
    unit::lints()?;
    if !affected.is_empty() {
        cargo::build(Stage::Tests)?;
        let mut binaries = TestBinary::all()?;
        binaries.retain(|binary| {
            if binary.is_integration { &changed } else { &affected }.contains(&binary.package)
        });
        unit::run_binaries(&binaries, &[], &unit::WITHOUT_PEERS)?;
    }
    say(
        "Passed. Not run: integration tests of unchanged crates, simulation campaigns, and the lanes with real peers.",
    );
    Ok(())
}

fn packages() -> Result<Packages, String> {
    let text = capture("cargo", &["metadata", "--no-deps", "--format-version=1"])?;
    let metadata: Value = serde_json::from_str(&text).map_err(|error| format!("cargo metadata: {error}"))?;
    let package = |package: &Value| {
        let dependencies = package["dependencies"].as_array()?.iter().filter_map(|it| it["path"].as_str());
        let directory = Path::new(package["manifest_path"].as_str()?).parent()?;
        Some((directory.to_owned(), dependencies.map(PathBuf::from).collect()))
    };
    Ok(metadata["packages"].as_array().into_iter().flatten().filter_map(package).collect())
}

/// The packages that contain the files, and the same with all their dependents.
fn select(packages: &Packages, files: &[&str]) -> (BTreeSet<PathBuf>, BTreeSet<PathBuf>) {
    let owner =
        |file: &&str| packages.keys().rfind(|package| root().join(file).starts_with(package)).cloned();
    let changed: BTreeSet<PathBuf> = files.iter().filter_map(owner).collect();
    let is_shared = files.iter().any(|file| SHARED_FILES.contains(file));
    let mut affected = changed.clone();
    while let Some((package, _)) = packages.iter().find(|(package, dependencies)| {
        !affected.contains(*package) && (is_shared || dependencies.iter().any(|it| affected.contains(it)))
    }) {
        affected.insert(package.clone());
    }
    (changed, affected)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_change_affects_its_crate_and_all_dependents() {
        let packages = packages().unwrap();
        let crates = |names: &[&str]| names.iter().map(|name| root().join("crates").join(name)).collect();
        let kernels =
            (crates(&["kernels"]), crates(&["kernels", "postgres", "sql", "worker", "worker-base"]));
        assert_eq!(select(&packages, &["crates/kernels/src/removed.rs", "README.md"]), kernels);
        assert_eq!(select(&packages, &["crates/wire/proof/main.rs"]).1, crates(&["wire/proof"]));
        assert_eq!(select(&packages, &["Cargo.lock"]).1.len(), packages.len());
    }
}
