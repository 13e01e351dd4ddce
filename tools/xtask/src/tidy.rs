//! `cargo xtask tidy`: rules of the house that no compiler checks.

mod features;
mod layers;
mod settings;

use crate::shell::root;
use std::fs;
use std::path::{Path, PathBuf};

/// Which of our crates each crate may depend on (besides itself).
const EDGES: &[(&str, &[&str])] = &[
    ("base", &[]),
    ("input", &[]),
    ("wire", &["base"]),
    ("auth", &["base"]),
    ("codec", &["base"]),
    ("seglog", &["base", "wire"]),
    ("quorum", &["base", "wire"]),
    ("cluster", &["base", "wire", "auth"]),
    ("coordinator", &["base", "wire", "cluster"]),
    ("tier", &["base", "wire", "seglog", "cluster"]),
    ("replica", &["base", "wire", "codec", "seglog", "cluster", "tier"]),
    (
        "broker",
        &[
            "base",
            "wire",
            "auth",
            "codec",
            "seglog",
            "quorum",
            "cluster",
            "coordinator",
            "replica",
            "tier",
            "formats",
            "schema-registry",
        ],
    ),
    (
        "console",
        &[
            "base",
            "input",
            "wire",
            "codec",
            "cluster",
            "broker",
            "client",
            "formats",
            "jobs",
            "mirror",
            "admin",
            "schema-registry",
        ],
    ),
    ("admin", &["base", "wire", "cluster", "broker", "client", "mirror"]),
    ("mirror", &["base", "wire", "auth", "cluster", "coordinator", "broker", "client"]),
    ("store", &["tier"]),
    ("backup", &["base", "wire", "cluster", "client", "mirror", "store", "tier"]),
    (
        "salvage",
        &[
            "base", "wire", "seglog", "cluster", "broker", "admin", "backup", "jobs", "server", "store",
            "tier",
        ],
    ),
    ("jobs", &["base", "wire", "client"]),
    ("x509", &[]),
    ("tls", &["input", "x509"]),
    ("oauth", &["base", "input", "auth"]),
    ("kerberos", &["auth"]),
    ("client", &["base", "wire", "auth", "codec", "kerberos", "oauth", "tls"]),
    (
        "server",
        &[
            "input",
            "base",
            "wire",
            "auth",
            "codec",
            "seglog",
            "quorum",
            "cluster",
            "coordinator",
            "broker",
            "admin",
            "console",
            "jobs",
            "mirror",
            "client",
            "schema-registry",
            "kerberos",
            "oauth",
            "store",
            "tls",
        ],
    ),
    (
        "cli",
        &[
            "input",
            "base",
            "wire",
            "auth",
            "codec",
            "cluster",
            "client",
            "admin",
            "backup",
            "features",
            "formats",
            "jobs",
            "mirror",
            "oauth",
            "salvage",
            "schema-registry",
            "server",
            "store",
            "tls",
        ],
    ),
    (
        "sim",
        &[
            "base",
            "wire",
            "auth",
            "codec",
            "seglog",
            "quorum",
            "cluster",
            "coordinator",
            "replica",
            "broker",
            "client",
            "schema-registry",
            "schema",
        ],
    ),
    ("schema", &[]),
    ("formats", &["input"]),
    ("schema-registry", &["formats"]),
    ("dataflow", &["base"]),
    ("features", &[]),
    ("kernels", &["dataflow", "formats"]),
    ("sql", &["dataflow", "input", "kernels"]),
    ("worker-base", &["base", "client", "jobs", "sql"]),
    ("postgres", &["base", "formats", "jobs", "sql", "tls", "worker-base"]),
    ("cdc", &["base", "client", "dataflow", "formats", "jobs", "postgres", "sql", "worker-base"]),
    (
        "worker",
        &[
            "base",
            "cdc",
            "input",
            "client",
            "dataflow",
            "features",
            "formats",
            "jobs",
            "postgres",
            "schema-registry",
            "sql",
            "worker-base",
        ],
    ),
    ("xtask", &["schema"]),
];

/// Crates that must be `no_std`.
const FENCED: &[&str] = &["base", "wire", "auth", "cluster", "coordinator"];
/// The longest a file may be without a written reason.
const LINES_MAX: usize = 600;
/// What a file that is longer begins a line with.
const REASON: &str = "// tidy: length —";
/// Words that no committed file may hold: paths of one machine.
const FORBIDDEN: &[&str] = &["/work/", "/root/"];

pub(crate) fn check() -> Result<(), String> {
    let mut wrong = Vec::new();
    for (name, allowed) in EDGES {
        check_edges(name, allowed, &mut wrong);
    }
    for name in FENCED {
        check_fence(name, &mut wrong);
    }
    for (name, _) in EDGES {
        layers::check(name, &folder(name).join("src"), &mut wrong);
        for file in sources(&folder(name)) {
            check_file(&file, &mut wrong);
        }
    }
    wrong.extend(features::check().err());
    check_marks(&mut wrong);
    check_scripts(&mut wrong);
    settings::check(&mut wrong);
    wrong.extend(crate::licences::check().err());
    if wrong.is_empty() { Ok(()) } else { Err(wrong.join("\n")) }
}

/// The folder of a crate in [`EDGES`].
fn folder(name: &str) -> PathBuf {
    match name {
        "sim" => root().join("tests/sim"),
        "schema" => root().join("tools/wire-schema"),
        "xtask" => root().join("tools/xtask"),
        _ => root().join("crates").join(name),
    }
}

fn check_edges(name: &str, allowed: &[&str], wrong: &mut Vec<String>) {
    let manifest = read(&folder(name).join("Cargo.toml"));
    let dependencies = manifest.split("[dependencies]").nth(1).unwrap_or_default();
    let dependencies = dependencies.split("\n[").next().unwrap_or_default();
    for line in dependencies.lines() {
        let dependency = line.split(['.', ' ', '=']).next().unwrap_or_default();
        let ours = EDGES.iter().any(|(crate_name, _)| *crate_name == dependency);
        if ours && !allowed.contains(&dependency) {
            wrong.push(format!("{name} must not depend on {dependency}: see ARCHITECTURE.md, allowed edges"));
        }
    }
    if name == "sim" && dependencies.contains("tokio") {
        wrong.push("sim must not depend on tokio: its world is one thread and one seed".into());
    }
}

fn check_fence(name: &str, wrong: &mut Vec<String>) {
    let library = read(&folder(name).join("src/lib.rs"));
    if !library.contains("#![no_std]") || !library.contains("#![forbid(unsafe_code)]") {
        wrong.push(format!("{name} must be #![no_std] and #![forbid(unsafe_code)]"));
    }
}

fn check_file(file: &Path, wrong: &mut Vec<String>) {
    let text = read(file);
    let shown = file.strip_prefix(root()).unwrap_or(file).display().to_string();
    let generated = shown.contains("generated");
    if !generated && text.lines().count() > LINES_MAX && !text.contains(REASON) {
        wrong.push(format!("{shown} has more than {LINES_MAX} lines: split it, or write `{REASON} why`"));
    }
    let first = text.lines().next().unwrap_or_default();
    let test = shown.ends_with("tests.rs") || shown.contains("/tests/");
    if !test && !first.starts_with("//!") {
        wrong.push(format!("{shown} does not begin with what it is for (//!)"));
    }
    if shown.starts_with("crates/") && !shown.starts_with("crates/wire/") && text.contains("unknown_tags") {
        wrong.push(format!("{shown} uses an undeclared tagged field: declare it in crates/wire/schema"));
    }
    if let Some(word) = FORBIDDEN.iter().find(|word| text.contains(**word))
        && !shown.ends_with("tools/xtask/src/tidy.rs")
    {
        wrong.push(format!("{shown} names a path of one machine: {word}"));
    }
}

/// Every mark that the simulator requires exists in the code.
fn check_marks(wrong: &mut Vec<String>) {
    let report = read(&root().join("tests/sim/src/report.rs"));
    let demanded = report.split("pub const MARKS").nth(1).unwrap_or_default();
    let demanded = demanded.split("];").next().unwrap_or_default();
    let code: String =
        EDGES.iter().flat_map(|(name, _)| sources(&folder(name))).map(|file| read(&file)).collect();
    for mark in demanded.split('"').skip(1).step_by(2) {
        if !code.contains(&format!("hit!({mark})")) {
            wrong.push(format!("the simulator demands the mark {mark}, which no code says"));
        }
    }
    for mark in code.split("hit!(").skip(1).filter_map(|rest| rest.split_once(')')).map(|(mark, _)| mark) {
        let is_name = mark.bytes().all(|byte| byte.is_ascii_lowercase() || byte == b'_') && !mark.is_empty();
        if is_name && mark != "duplicate_batch_answered" && !report.contains(&format!("\"{mark}\"")) {
            wrong.push(format!("the mark {mark} is neither demanded of the simulator nor excused from it"));
        }
    }
}

/// Every API of the table has a folder with scripts.
fn check_scripts(wrong: &mut Vec<String>) {
    let apis = read(&root().join("crates/broker/src/api/mod.rs"));
    let table = apis.split("pub static TABLE").nth(1).and_then(|rest| rest.split("];").next());
    for row in table.unwrap_or_default().lines().filter_map(|line| line.trim().split_once("::<")) {
        let api = row.1.split("::").next().unwrap_or_default();
        let folder = root().join("crates/broker/tests/scripts").join(api);
        let scripts = fs::read_dir(&folder).map_or(0, |entries| entries.flatten().count());
        if scripts == 0 {
            wrong.push(format!("the API {api} has no script in crates/broker/tests/scripts/{api}"));
        }
    }
}

fn sources(dir: &Path) -> Vec<PathBuf> {
    let Ok(entries) = fs::read_dir(dir) else { return Vec::new() };
    let mut files = Vec::new();
    for entry in entries.flatten() {
        let path = entry.path();
        if path.is_dir() {
            files.extend(sources(&path));
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            files.push(path);
        }
    }
    files.sort();
    files
}

fn read(file: &Path) -> String {
    fs::read_to_string(file).unwrap_or_default()
}
