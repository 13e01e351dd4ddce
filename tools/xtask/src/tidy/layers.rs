//! The layers of `broker`, and the size of the import cycles of all crates.
//!
//! A file imports the files that define what it names; re-exports are followed. Tests do not count. For cycles, neither does an
//! import from a file's own parent modules, by which one type's methods are spread over the files of its folder.

use super::{read, sources};
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

/// The top-level modules, lowest layer first. A module imports its own layer and those below.
const LAYERS: [&[&str]; 11] = [
    &["security"],
    &["monitoring", "schema_check"],
    &["directories", "limits", "raft_store"],
    &["node"],
    &["job"],
    &["owner"],
    &["peer", "protocol", "session"],
    &["runtime"],
    OWNERS,
    &["api"],
    &["boot"],
];
/// Any module that is not listed is an owner. Owners do not import each other.
const OWNERS: &[&str] = &[];
/// The files in the largest cycle of each crate that has one. These numbers may only shrink.
const CYCLES: &[(&str, usize)] = &[
    ("admin", 2),
    ("broker", 5),
    ("cdc", 2),
    ("cli", 2),
    ("client", 3),
    ("cluster", 3),
    ("codec", 2),
    ("console", 2),
    ("dataflow", 2),
    ("formats", 3),
    ("kernels", 2),
    ("seglog", 2),
    ("server", 4),
    ("sim", 3),
    ("sql", 2),
    ("worker", 2),
    ("xtask", 3),
];

/// A module or an item, from the crate's root.
type Name = Vec<String>;

/// The modules that each module imports.
type Graph = BTreeMap<Name, BTreeSet<Name>>;

/// What a file names.
#[derive(Default)]
struct Imports {
    paths: Vec<Name>,
    /// The paths that `use` gives names to.
    bound: BTreeMap<String, Name>,
}

pub(super) fn check(name: &str, source: &Path, wrong: &mut Vec<String>) {
    let root = if source.join("lib.rs").exists() { "lib" } else { "main" };
    let module = |file: &Path| -> Option<Name> {
        let path = file.strip_prefix(source).ok()?.with_extension("");
        Some(
            path.iter()
                .filter_map(|part| part.to_str())
                .filter(|part| !["mod", root].contains(part))
                .map(str::to_owned)
                .collect(),
        )
    };
    let files = sources(source).into_iter().filter_map(|file| Some((module(&file)?, read(&file))));
    let graph = graph(&files.collect());
    let recorded = CYCLES.iter().find(|(other, _)| *other == name).map_or(0, |(_, size)| *size);
    let layers = if name == "broker" { violations(&graph) } else { Vec::new() };
    wrong.extend(
        layers.into_iter().chain(cycle_change(&graph, recorded)).map(|text| format!("{name}: {text}")),
    );
}

fn violations(graph: &Graph) -> Vec<String> {
    let mut wrong = Vec::new();
    for (from, to) in graph.iter().flat_map(|(from, targets)| targets.iter().map(move |to| (from, to))) {
        let (Some(own), Some(other)) = (from.first(), to.first()) else { continue };
        let are_owners = own != other && layer(own) == layer(other) && LAYERS[layer(own)].is_empty();
        if layer(other) > layer(own) || are_owners {
            let (from, to) = (from.join("::"), to.join("::"));
            wrong.push(format!("{from} must not import {to}: see the layers in ARCHITECTURE.md"));
        }
    }
    wrong
}

fn cycle_change(graph: &Graph, recorded: usize) -> Option<String> {
    let names: Vec<String> = largest_cycle(graph).iter().map(|module| module.join("::")).collect();
    let size = names.len();
    if size > recorded {
        return Some(format!("{size} files import each other, and {recorded} may: {}", names.join(", ")));
    }
    (size < recorded)
        .then(|| format!("its largest cycle has shrunk to {size} files: record that in {}", file!()))
}

fn layer(module: &str) -> usize {
    let listed = LAYERS.iter().position(|layer| layer.contains(&module));
    listed.or_else(|| LAYERS.iter().position(|layer| layer.is_empty())).unwrap_or_default()
}

fn graph(files: &BTreeMap<Name, String>) -> Graph {
    let is_test = |module: &Name| {
        (0..module.len()).any(|at| {
            let declared = |visibility| format!("#[cfg(test)]\n{visibility}mod {};", module[at]);
            files.get(&module[..at]).is_some_and(|parent| {
                ["", "pub(crate) "].map(declared).iter().any(|line| parent.contains(line))
            })
        })
    };
    let imports: BTreeMap<&Name, Imports> = files
        .iter()
        .filter(|(module, _)| !is_test(module))
        .map(|(module, text)| (module, parse(module, text)))
        .collect();
    let targets = |own: &Imports| own.paths.iter().filter_map(|path| definition(&imports, path)).collect();
    imports.iter().map(|(module, own)| ((*module).clone(), targets(own))).collect()
}

/// The module that defines an item; `None` for one of another crate.
fn definition(imports: &BTreeMap<&Name, Imports>, path: &Name) -> Option<Name> {
    let (module, own) =
        (0..=path.len()).rev().find_map(|length| imports.get_key_value(&path[..length].to_vec()))?;
    let Some((item, rest)) = path[module.len()..].split_first() else { return Some((*module).clone()) };
    match own.bound.get(item) {
        Some(origin) if !origin.starts_with(&path[..=module.len()]) => {
            definition(imports, &[origin, rest].concat())
        }
        Some(_) => None,
        // `use other_crate::Item` looks like a path into this module.
        None => (rest.is_empty() || item.starts_with(char::is_uppercase)).then(|| (*module).clone()),
    }
}

fn parse(module: &Name, text: &str) -> Imports {
    let code = text.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default();
    let code: Vec<&str> = code.lines().map(|line| line.split("//").next().unwrap_or_default()).collect();
    let code = code.join("\n");
    let mut imports = Imports::default();
    let starts_word =
        |at: usize| !code[..at].ends_with(|before: char| before.is_alphanumeric() || "_:".contains(before));
    let starts_statement = |at: usize| {
        let before = code[..at].rsplit('\n').next().unwrap_or_default().trim();
        ["", "pub", "pub(crate)", "pub(super)"].contains(&before)
    };
    for (at, _) in code.match_indices("use ").filter(|(at, _)| starts_statement(*at)) {
        for leaf in leaves(code[at + "use ".len()..].split(';').next().unwrap_or_default()) {
            let (path, alias) =
                leaf.split_once(" as ").map_or((&*leaf, None), |(path, alias)| (path, Some(alias)));
            let path = absolute(module, path);
            imports.bound.extend(
                alias.or(path.last().map(String::as_str)).map(|name| (name.to_owned(), path.clone())),
            );
            imports.paths.push(path);
        }
    }
    for (at, _) in
        code.match_indices("crate::").chain(code.match_indices("super::")).filter(|(at, _)| starts_word(*at))
    {
        let path = code[at..]
            .split(|next: char| !next.is_alphanumeric() && !"_:".contains(next))
            .next()
            .unwrap_or_default();
        if !code[..at].ends_with("use ") {
            imports.paths.push(absolute(module, path));
        }
    }
    imports
}

/// The paths of a `use` tree.
fn leaves(tree: &str) -> Vec<String> {
    let (mut prefixes, mut current, mut all) = (Vec::new(), String::new(), Vec::new());
    for next in tree.chars().chain([',']) {
        match next {
            '{' => prefixes.push(std::mem::take(&mut current).trim().to_owned()),
            ',' | '}' => {
                let leaf = std::mem::take(&mut current);
                all.extend((!leaf.trim().is_empty()).then(|| prefixes.concat() + leaf.trim()));
                prefixes.truncate(prefixes.len() - usize::from(next == '}'));
            }
            _ => current.push(next),
        }
    }
    all
}

fn absolute(module: &Name, path: &str) -> Name {
    let mut name = module.clone();
    for part in path.split("::").filter(|part| !part.is_empty() && *part != "self") {
        match part {
            "crate" => name.clear(),
            "super" => drop(name.pop()),
            _ => name.push(part.to_owned()),
        }
    }
    name
}

fn largest_cycle(graph: &Graph) -> Vec<&Name> {
    let reach: BTreeMap<_, _> = graph.keys().map(|module| (module, reachable(graph, module))).collect();
    let cycles = reach.iter().map(|(module, reached)| {
        reached.iter().copied().filter(|other| reach[other].contains(module)).collect::<Vec<_>>()
    });
    cycles.max_by_key(Vec::len).unwrap_or_default()
}

fn reachable<'a>(graph: &'a Graph, start: &'a Name) -> BTreeSet<&'a Name> {
    let (mut seen, mut open) = (BTreeSet::new(), vec![start]);
    while let Some(from) = open.pop() {
        open.extend(graph[from].iter().filter(|to| !from.starts_with(to) && seen.insert(*to)));
    }
    seen
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(files: &[(&str, &str)]) -> Graph {
        graph(
            &files
                .iter()
                .map(|(module, text)| (absolute(&Name::new(), module), (*text).to_owned()))
                .collect(),
        )
    }

    #[test]
    fn imports_of_a_higher_layer_or_another_owner_are_found() {
        let others =
            [("api", "use crate::node::View;"), ("node", ""), ("groups", ""), ("", "pub use api::TABLE;")];
        for (text, count) in [
            ("use crate::{api::{self, Row}, node::View};", 1),
            ("fn f() { crate::api::row(1) }", 1),
            ("use crate::TABLE;", 1),
            ("use super::groups::Groups;", 1),
            ("use crate::api::View;\nuse wire::api::Row;\nconst A: &str = \"use {x}}\";", 0),
            ("// crate::api::row\n#[cfg(test)]\nmod tests { use crate::api; }", 0),
        ] {
            assert_eq!(violations(&of(&[&others[..], &[("reactor", text)]].concat())).len(), count, "{text}");
        }
    }

    #[test]
    fn a_cycle_may_not_grow_and_its_record_follows_when_it_shrinks() {
        for (size, text) in [(4, "shrunk to 4"), (5, "unchanged"), (6, "6 files import")] {
            let ring: Vec<_> = (0..size)
                .map(|at| (format!("node::m{at}"), format!("use super::m{0}::Item{0};", (at + 1) % size)))
                .collect();
            let ring: Vec<_> = ring.iter().map(|(module, text)| (module.as_str(), text.as_str())).collect();
            assert!(cycle_change(&of(&ring), 5).as_deref().unwrap_or("unchanged").contains(text), "{size}");
        }
    }
}
