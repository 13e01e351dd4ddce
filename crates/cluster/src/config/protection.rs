//! The setting by which an operator allows changes that destroy Ottla's own state.

use super::key::{ConfigKey, Effect, Kind, Update, Valid, row};
use super::layers::Overrides;

/// The topic key that switches the protection off.
pub(crate) const PROTECTION_KEY: &str = "ottla.state.protection.enable";

#[rustfmt::skip] // one row per key reads as the table it is
pub(super) const KEYS: &[ConfigKey] = &[
    row(PROTECTION_KEY, Kind::Boolean, Some("true"), Valid::Any, Update::Dynamic, None, Effect::Used("For internal topics, `_schemas` and the state topics of jobs: whether the controller refuses to delete the topic, add partitions or change its cleanup.policy from compact.")),
];

/// Whether the settings of a topic switch its protection off.
pub(crate) fn is_protection_off(topic: &Overrides) -> bool {
    topic.get(PROTECTION_KEY).is_some_and(|value| value.trim() == "false")
}

/// Whether a change of a topic's settings lets retention or DeleteRecords remove records that compaction keeps.
pub(crate) fn stops_compaction(before: &Overrides, after: &Overrides) -> bool {
    let only_compacts = |topic: &Overrides| {
        topic.get("cleanup.policy").is_some_and(|policy| super::items(policy).eq(["compact"]))
    };
    only_compacts(before) && !only_compacts(after)
}
