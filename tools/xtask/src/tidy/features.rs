//! Checks that `ottla` and `ottla-sql` build the packages that they share with the same features.

use crate::shell::capture;
use std::collections::{BTreeMap, BTreeSet};

pub(super) fn check() -> Result<(), String> {
    let (broker, worker) = (features("ottla-cli")?, features("ottla-sql")?);
    let differing = broker.iter().filter_map(|(package, own)| {
        let other = worker.get(package).filter(|other| !own.is_subset(other) && !other.is_subset(own))?;
        Some(format!("{package} has the features {own:?} in ottla and {other:?} in ottla-sql: unite them in crates/features"))
    });
    let wrong = Vec::from_iter(differing).join("\n");
    if wrong.is_empty() { Ok(()) } else { Err(wrong) }
}

/// The lists of features of each dependency. One that build scripts or macros use too can have two.
fn features(program: &str) -> Result<BTreeMap<String, BTreeSet<String>>, String> {
    let tree =
        ["tree", "--quiet", "--locked", "--edges=no-dev", "--prefix=none", "--format={p}|{f}", "-p", program];
    let mut all = BTreeMap::<_, BTreeSet<_>>::new();
    for (package, features) in capture("cargo", &tree)?.lines().filter_map(|line| line.split_once('|')) {
        all.entry(package.to_owned()).or_default().insert(features.trim_end_matches(" (*)").to_owned());
    }
    Ok(all)
}
