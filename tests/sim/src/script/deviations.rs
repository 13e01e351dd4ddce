//! The page of deviations: each reason that the scripts give for a difference, with the APIs that it applies to.

use super::file::{Piece, Script};
use super::{folder, read, repository, scripts};
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

const HEAD: &str = "## Protocol differences by API

This table is generated from the protocol scripts in `crates/broker/tests/scripts`, which have the exact requests and responses. They run against
Ottla and against Apache Kafka 4.4.0, or 3.9.1 for versions that Kafka 4 has removed, and fail if a difference appears or disappears.

<!-- Do not edit this page: run `UPDATE=1 cargo test --workspace --lib deviations`. -->

| API | difference |
|---|---|
";

/// Where the page lies.
pub(super) fn path() -> PathBuf {
    repository().join("docs/reference/deviations.md")
}

/// The whole page.
pub(super) fn page() -> Result<String, String> {
    let mut rows: Vec<_> = reasons()?.into_iter().map(|(why, apis)| (Vec::from_iter(apis), why)).collect();
    rows.sort();
    let mut text = format!("{}\n{HEAD}", read(&folder().join("summary.md"))?);
    for (apis, why) in rows {
        text.push_str(&format!("| {} | {why} |\n", apis.join(", ")));
    }
    text.push('\n');
    text.push_str(&read(&folder().join("unscripted.md"))?);
    Ok(text)
}

/// The distinct reasons of all scripts, each with the APIs whose responses differ for it.
fn reasons() -> Result<BTreeMap<String, BTreeSet<String>>, String> {
    let mut reasons: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for path in scripts(&[folder()])? {
        let script = Script::parse(&read(&path)?).map_err(|error| format!("{}: {error}", path.display()))?;
        for block in &script.blocks {
            let commands = block.commands();
            for piece in &block.outcome {
                let Piece::Differ { ottla, why, .. } = piece else { continue };
                // The result of a probe names its API. Any other response belongs to the block's first request.
                let api = ottla.iter().chain(&commands).find_map(|line| api_of(line)).unwrap_or("other");
                reasons.entry(why.clone()).or_default().insert(api.to_owned());
            }
        }
    }
    Ok(reasons)
}

/// The API in a line such as `a: Fetch v12 {…}`.
fn api_of(line: &str) -> Option<&str> {
    let mut words = line.split_whitespace().skip(1);
    let (api, version) = (words.next()?, words.next()?.strip_prefix('v')?);
    version.starts_with(|first: char| first.is_ascii_digit()).then_some(api)
}
