//! `cargo xtask compat`: what a release has offered to programs and scripts must still be there, unchanged.
//!
//! `tools/xtask/released` has a list for each release, of what it has added or changed. A later list overrides an earlier
//! one. `exceptions.md` there has the breaks that are accepted, each with its reason.

mod commands;
mod faults;
mod items;
mod json;
mod macros;
mod modules;
mod node;
mod served;

use crate::shell::{root, say};
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

const LISTS: &str = "tools/xtask/released";
const EXCEPTIONS: &str = "tools/xtask/released/exceptions.md";
/// The archive in `crates/cli/tests/upgrade` that has the most features.
const LEVEL: &str = "8";

/// Ends the entry of a type whose users may name all its fields, variants or required members.
const EXHAUSTIVE: &str = " is exhaustive";
const UNIT_VARIANT: &str = "variant";

/// Descriptions by name. The first word of a name is its kind: `rust`, `cli`, `json`, `exit`, `metric`, `route` or `config`.
type Surface = BTreeMap<String, String>;

/// Compares the sources and `target/debug/ottla`, which needs `ottla-sql` beside it, with the lists.
pub(crate) fn check() -> Result<(), String> {
    let released = released()?;
    let found = collect(&root(), &root().join("target/debug/ottla"), LEVEL)?;
    judge(&breaks(&released, &found), &read(&root().join(EXCEPTIONS))?)?;
    say(&format!("{} entries of the released interface are checked", released.len()));
    Ok(())
}

/// Writes the list of a release from a checkout and its binary, which gets the data directory of this `ottla.version`.
pub(crate) fn record(name: &str, sources: &str, binary: &str, level: &str) -> Result<(), String> {
    let absolute = |path: &str| std::path::absolute(path).map_err(|error| format!("{path}: {error}"));
    let (earlier, found) = (released()?, collect(&absolute(sources)?, &absolute(binary)?, level)?);
    let new = found.iter().filter(|(name, description)| earlier.get(*name) != Some(description));
    let lines: Vec<_> = new.map(|(name, it)| format!("{name}\t{it}").trim_end().to_owned() + "\n").collect();
    let file = root().join(LISTS).join(format!("{:02}-{name}.txt", lists()?.len() + 1));
    std::fs::write(&file, lines.concat()).map_err(|error| format!("{}: {error}", file.display()))?;
    say(&format!("{} has {} entries", file.display(), lines.len()));
    breaks(&earlier, &found).iter().for_each(|line| say(&format!("in this release: {line}")));
    Ok(())
}

fn collect(sources: &Path, binary: &Path, level: &str) -> Result<Surface, String> {
    let mut surface = Surface::new();
    let crates = Some(sources.join("crates")).filter(|folder| folder.is_dir());
    items::collect(crates.as_deref().unwrap_or(sources), &mut surface)?;
    config_keys(&read(&sources.join("docs/reference/config.md"))?, &mut surface);
    commands::collect(binary, &[], &mut surface)?;
    served::collect(binary, level, &mut surface)?;
    Ok(surface)
}

/// The page is generated from the table of keys. The rows with a type are the keys that have an effect.
fn config_keys(page: &str, surface: &mut Surface) {
    let mut scope = "";
    for line in page.lines() {
        scope = line.strip_prefix("## ").unwrap_or(scope);
        if let ["", key, kind, ..] = line.split('|').map(str::trim).collect::<Vec<_>>()[..]
            && let Some(key) = key.strip_prefix('`').and_then(|key| key.strip_suffix('`'))
            && let Some(scope) = ["Topic", "Group", "Node"].iter().find(|name| scope.starts_with(**name))
        {
            surface.insert(format!("config {} {key}", scope.to_lowercase()), kind.to_owned());
        }
    }
}

fn lists() -> Result<BTreeSet<PathBuf>, String> {
    let entries = root().join(LISTS).read_dir().map_err(|error| format!("{LISTS}: {error}"))?;
    Ok(entries
        .flatten()
        .map(|entry| entry.path())
        .filter(|file| file.extension() == Some("txt".as_ref()))
        .collect())
}

fn released() -> Result<Surface, String> {
    let mut surface = Surface::new();
    for file in lists()? {
        for line in read(&file)?.lines() {
            let (name, description) = line.split_once('\t').unwrap_or((line, ""));
            surface.insert(name.to_owned(), description.to_owned());
        }
    }
    Ok(surface)
}

/// One line for each difference that can break a user of a release.
fn breaks(released: &Surface, found: &Surface) -> BTreeSet<String> {
    let mut lines = BTreeSet::new();
    for (name, was) in released {
        match found.get(name) {
            None => lines.insert(format!("missing: {name}")),
            // A constant can stand for a variant, also in patterns.
            Some(is) if is == was || (was == UNIT_VARIANT && is == "const Self") => false,
            Some(is) => lines.insert(format!("changed: {name}: `{was}` is now `{is}`")),
        };
    }
    for (name, is) in found.iter().filter(|(name, _)| !released.contains_key(*name)) {
        let is_part = ["field", "variant", "required"].iter().any(|word| is.starts_with(word));
        let whole = name.rsplit_once('.').or_else(|| name.rsplit_once("::")).map_or("", |(whole, _)| whole);
        if is_part && released.contains_key(&format!("{whole}{EXHAUSTIVE}")) {
            lines.insert(format!("added to an exhaustive type: {name}"));
        }
    }
    lines
}

/// Fails for a break that is no exception, and for an exception that is no break or has no reason.
fn judge(breaks: &BTreeSet<String>, exceptions: &str) -> Result<(), String> {
    let (mut accepted, mut wrong) = (BTreeSet::new(), Vec::new());
    for section in exceptions.split("\n## ").skip(1) {
        let mut has_reason = false;
        for line in section.lines().skip(1).filter(|line| !line.is_empty()) {
            match line.strip_prefix("    ") {
                Some(exception) if has_reason => drop(accepted.insert(exception.to_owned())),
                Some(exception) => wrong.push(format!("an exception has no reason: {exception}")),
                None => has_reason = true,
            }
        }
    }
    wrong.extend(breaks.difference(&accepted).cloned());
    wrong.extend(accepted.difference(breaks).map(|line| format!("an exception is not needed: {line}")));
    if wrong.is_empty() {
        return Ok(());
    }
    Err(format!(
        "{}\nThe released interface has changed. Restore it, if need be as a deprecated alias, or give the reason in {EXCEPTIONS}.",
        wrong.join("\n")
    ))
}

fn read(file: &Path) -> Result<String, String> {
    std::fs::read_to_string(file).map_err(|error| format!("{}: {error}", file.display()))
}

#[cfg(test)]
mod tests;
