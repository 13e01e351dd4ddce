//! Generates `docs/reference/config.md` from `reference.md` and the config table.

use super::review::ineffective::{CONTROLLER_KEYS, INSTEAD};
use super::{ConfigKey, Effect, OWN_DEFAULTS, Update, broker_keys, group_keys, topic_keys};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

fn reference() -> String {
    let instead = INSTEAD.iter().map(|(keys, instead)| format!("| `{}` | {instead} |", keys.join("`, `")));
    let defaults = OWN_DEFAULTS.iter().map(|(name, theirs, why)| {
        let ours = broker_keys()
            .chain(topic_keys())
            .chain(group_keys())
            .find(|key| key.name == *name)
            .and_then(|key| key.default)
            .unwrap_or("none");
        format!("| `{name}` | `{ours}` | `{theirs}` | {why} |")
    });
    include_str!("reference.md")
        .replace("{topics}", &table(topic_keys()))
        .replace("{groups}", &table(group_keys()))
        .replace("{nodes}", &table(broker_keys()))
        .replace("{controller}", &CONTROLLER_KEYS.join("`, `"))
        .replace("{instead}", &Vec::from_iter(instead).join("\n"))
        .replace("{defaults}", &Vec::from_iter(defaults).join("\n"))
}

fn table(keys: impl Iterator<Item = &'static ConfigKey>) -> String {
    let mut text =
        String::from("| key | type | default | update mode | description |\n|---|---|---|---|---|");
    for key in keys.filter(|key| matches!(key.effect, Effect::Used(_))) {
        let default = match key.default {
            _ if key.name == "flush.messages" => "`1`".into(),
            None => "—".into(),
            Some("") => "empty".into(),
            Some(value) => format!("`{value}`"),
        };
        let update = match key.update {
            Update::ReadOnly => "read-only",
            Update::PerBroker => "per-broker",
            Update::Dynamic => "dynamic",
        };
        let (name, kind, what) = (key.name, key.kind_name().to_ascii_lowercase(), key.documentation());
        text += &format!("\n| `{name}` | {kind} | {default} | {update} | {what} |");
    }
    text
}

#[test]
fn the_reference_is_fresh() {
    extern crate std;
    let path = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/reference/config.md");
    let fresh = reference();
    if std::env::var_os("UPDATE").is_some() {
        std::fs::write(&path, &fresh).unwrap();
    }
    let committed = std::fs::read_to_string(&path).unwrap_or_default();
    assert!(
        committed == fresh,
        "docs/reference/config.md is stale: run UPDATE=1 cargo test --workspace --lib the_reference"
    );
}
