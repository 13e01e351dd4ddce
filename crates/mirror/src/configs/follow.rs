//! Decides which settings a mirror topic gets, from the effective settings of its source. No input or output.

use super::{Changes, Configs};
use base::planted;
use cluster::config::{
    self, ConfigKey, Effect, Layers, MIRROR_RETENTION_SOURCE, Overrides, Valid, is_hidden_unset, items,
    topic_keys,
};
use cluster::partition::MinIsr;

const MIN_ISR: &str = "min.insync.replicas";
const CLEANUP: &str = "cleanup.policy";
/// Limits that delete records. A negative value means no limit.
const LIMITS: [&str; 2] = ["retention.bytes", "retention.ms"];
/// Other keys whose larger values keep records longer.
const DELAYS: [&str; 6] = [
    "delete.retention.ms",
    "max.compaction.lag.ms",
    "min.cleanable.dirty.ratio",
    "min.compaction.lag.ms",
    "segment.bytes",
    "segment.ms",
];

/// The values of a link's `retention.policy`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Retention {
    /// Keep what the source keeps.
    Source,
    /// Lower retention only when a value on the source topic itself changes.
    Explicit,
    /// Never lower retention.
    Keep,
}

impl Retention {
    pub(crate) fn named(name: &str) -> Self {
        match name {
            MIRROR_RETENTION_SOURCE => Self::Source,
            "keep" => Self::Keep,
            _ => Self::Explicit,
        }
    }
}

/// What the decision depends on, besides the two topics.
pub(crate) struct Rules<'a> {
    pub(crate) retention: Retention,
    /// Whether the operator lets a key follow.
    pub(crate) is_copied: &'a dyn Fn(&str) -> bool,
    /// The overrides of the source topic that are unchanged since the link first read them. An earlier release may have failed
    /// to apply them, and so have kept records that they would delete.
    pub(crate) unchanged: &'a Overrides,
    /// The defaults of this cluster.
    pub(crate) layers: &'a Layers<'a>,
    /// The replicas that the topic has here, or will get. They limit its minimum ISR.
    pub(crate) replicas: usize,
    /// The minimum ISR of a topic here if no setting has one.
    pub(crate) default_min_isr: MinIsr,
    /// Ottla leaves its own keys out of DescribeConfigs when they are unset. Other systems do not have them.
    pub(crate) source_is_ottla: bool,
}

/// The result for one topic.
#[derive(Debug, Default)]
pub(crate) struct Followed {
    pub(crate) changes: Changes,
    /// The settings that differ from the source afterwards, in words.
    pub(crate) differences: Vec<String>,
}

/// The overrides that give a restored topic the settings that it had, on brokers with the settings `defaults`. Also returns the
/// settings that differ afterwards, in words. `effective` is empty if the settings are unknown; the topic then keeps all records.
#[must_use]
pub fn restored_settings(
    effective: &Overrides,
    explicit: &Overrides,
    defaults: &Overrides,
) -> (Overrides, Vec<String>) {
    let none = Overrides::new();
    let rules = Rules {
        retention: Retention::Source,
        is_copied: &|_| true,
        unchanged: &none,
        layers: &Layers { broker: &none, cluster: &none, fixed: defaults },
        // The caller lowers the minimum ISR to the replicas.
        replicas: usize::MAX,
        default_min_isr: MinIsr::Fixed(1),
        source_is_ottla: true,
    };
    let followed = rules.follow(&Configs { effective: effective.clone(), explicit: explicit.clone() }, &none);
    let mut set: Overrides =
        followed.changes.into_iter().filter_map(|(key, value)| Some((key, value?))).collect();
    // An unknown policy must not compact. Unknown limits are -1, and known ones have to take effect.
    if let Some(policy) = set.get_mut(CLEANUP).filter(|_| !effective.contains_key(CLEANUP)) {
        "delete".clone_into(policy);
    }
    let mut differences = followed.differences;
    // Unlike a link, a restore keeps what was set on the topic itself even if that weakens durability or has no effect.
    let is_kept = |key: &&ConfigKey| {
        is_portable(key) || !(matches!(key.effect, Effect::Used(_)) || key.name.starts_with("remote."))
    };
    for key in topic_keys().filter(is_kept) {
        if let Some(value) = explicit.get(key.name).filter(|value| key.check(value).is_ok()) {
            set.insert(key.name.to_owned(), value.clone());
            differences.retain(|text| text.split('=').next() != Some(key.name));
        }
    }
    (set, differences)
}

impl Rules<'_> {
    /// `theirs` is empty if the source's settings are unreadable, and `here` is empty for a new topic.
    pub(crate) fn follow(&self, theirs: &Configs, here: &Overrides) -> Followed {
        let mut followed = Followed::default();
        for key in topic_keys().filter(|key| is_portable(key)) {
            let before = here.get(key.name).cloned();
            let is_copied =
                (self.is_copied)(key.name) && (!planted!(F5) || theirs.explicit.contains_key(key.name));
            let after = match theirs.effective.get(key.name) {
                _ if !is_copied => before.clone(),
                Some(value) => self.known(key, value, theirs.explicit.contains_key(key.name), here),
                None if self.source_is_ottla && is_hidden_unset(key) && !theirs.effective.is_empty() => None,
                None => self.unknown(key, here),
            };
            let value = after.clone().unwrap_or_else(|| self.default(key));
            if let Some(source) = theirs.effective.get(key.name)
                && *source != value
                && !(["flush.messages", MIN_ISR].contains(&key.name)
                    && is_less_durable(key.name, source, &value))
            {
                followed.differences.push(format!("{}={value} (source: {source})", key.name));
            }
            if after != before {
                followed.changes.push((key.name.to_owned(), after));
            }
        }
        followed
    }

    /// The override for a key whose value at the source is known.
    fn known(&self, key: &ConfigKey, source: &str, is_explicit: bool, here: &Overrides) -> Option<String> {
        let (before, default) = (here.get(key.name).cloned(), self.default(key));
        let current = before.as_deref().unwrap_or(&default);
        let Some(mut value) = nearest_valid(key, source) else { return before };
        if key.name == MIN_ISR && amount(&value) > amount(&self.replicas.to_string()) {
            value = self.replicas.to_string();
            // It would still apply when the topic has more replicas, and a higher default with them.
            if value == default {
                return before;
            }
        }
        let may_lower = match self.retention {
            Retention::Source => true,
            Retention::Explicit => is_explicit && (here.is_empty() || !self.unchanged.contains_key(key.name)),
            Retention::Keep => false,
        };
        if is_less_durable(key.name, &value, current) || (!may_lower && keeps_less(key.name, &value, current))
        {
            return before;
        }
        if key.name == CLEANUP && !may_lower && !here.is_empty() {
            let common = items(&value).filter(|policy| items(current).any(|own| own == *policy));
            value = common.collect::<Vec<_>>().join(",");
        }
        // A broker's default may differ from node to node, and may change after the source is gone.
        let is_pinned = (key.name == CLEANUP || LIMITS.contains(&key.name)) && key.default != Some(&value);
        (is_explicit || is_pinned || value != default).then_some(value)
    }

    /// The override for a key whose value at the source is unknown: nothing may be deleted on a guess.
    fn unknown(&self, key: &ConfigKey, here: &Overrides) -> Option<String> {
        let before = here.get(key.name).cloned();
        if before.is_some() && self.retention != Retention::Source {
            // The operator may have set it.
            return before;
        }
        if LIMITS.contains(&key.name) {
            return Some("-1".to_owned());
        }
        let compacts =
            key.name == CLEANUP && before.clone().unwrap_or_else(|| self.default(key)).contains("compact");
        if compacts { Some(String::new()) } else { before }
    }

    fn default(&self, key: &ConfigKey) -> String {
        let none = Overrides::new();
        match self.layers.topic_value(&none, key.name) {
            (_, config::Source::Default) if key.name == MIN_ISR => {
                self.default_min_isr.for_replicas(self.replicas).to_string()
            }
            (value, _) => value.unwrap_or_default().trim().to_owned(),
        }
    }
}

/// Keys without effect here, and keys that refer to one cluster's brokers, storage or links, are never copied.
fn is_portable(key: &ConfigKey) -> bool {
    matches!(key.effect, Effect::Used(_))
        && !matches!(key.valid, Valid::Replicas)
        && !key.name.starts_with("ottla.mirror.")
        && !cluster::config::is_tiering_key(key.name)
}

fn nearest_valid(key: &ConfigKey, value: &str) -> Option<String> {
    let mut nearest = value.to_owned();
    if let Ok(number) = value.parse::<i64>() {
        if let Valid::AtLeast(low) = key.valid {
            nearest = number.max(low).to_string();
        } else if let Valid::Range { low, high } = key.valid {
            nearest = number.clamp(low, high).to_string();
        }
    }
    key.check(&nearest).is_ok().then_some(nearest)
}

fn amount(value: &str) -> f64 {
    value.trim().parse().ok().filter(|amount| *amount >= 0.0).unwrap_or(f64::INFINITY)
}

fn keeps_less(key: &str, value: &str, than: &str) -> bool {
    (LIMITS.contains(&key) || DELAYS.contains(&key)) && amount(value) < amount(than)
}

fn is_less_durable(key: &str, value: &str, than: &str) -> bool {
    match key {
        "flush.messages" => amount(value) > amount(than),
        MIN_ISR => amount(value) < amount(than),
        "unclean.leader.election.enable" => value == "true" && than != "true",
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::Retention::{Explicit, Keep, Source};
    use super::*;

    const DEFAULTS: &str = "retention.ms=604800000 retention.bytes=-1 cleanup.policy=delete";
    const MIRROR: &str = "ottla.mirror.link=east";

    fn set(text: &str) -> Overrides {
        text.split(' ')
            .filter_map(|pair| pair.split_once('='))
            .map(|(key, value)| (key.into(), value.into()))
            .collect()
    }

    fn source(of_brokers: &str, of_topic: &str) -> Configs {
        Configs { effective: set(&format!("{DEFAULTS} {of_brokers} {of_topic}")), explicit: set(of_topic) }
    }

    fn follow(retention: Retention, theirs: &Configs, here: &str) -> Followed {
        follow_with_replicas(1, retention, theirs, here)
    }

    fn follow_with_replicas(replicas: usize, retention: Retention, theirs: &Configs, here: &str) -> Followed {
        let none = Overrides::new();
        let rules = Rules {
            unchanged: &set("retention.bytes=7"),
            retention,
            is_copied: &|_| true,
            layers: &Layers { broker: &none, cluster: &none, fixed: &none },
            replicas,
            default_min_isr: MinIsr::Automatic,
            source_is_ottla: true,
        };
        rules.follow(theirs, &set(here))
    }

    #[test]
    fn a_copy_gets_the_minimum_isr_of_its_source_as_far_as_it_has_replicas() {
        let cases = [
            (1, 3, None, None),
            (2, 3, None, None),
            (3, 5, Some("3"), None),
            (3, 2, Some("2"), Some("min.insync.replicas=2 (source: 3)")),
            (2, 1, None, Some("min.insync.replicas=1 (source: 2)")),
        ];
        for (theirs, replicas, set, difference) in cases {
            let theirs = source(&format!("min.insync.replicas={theirs}"), "");
            let Followed { changes, differences } = follow_with_replicas(replicas, Source, &theirs, "");
            assert_eq!(changes, Vec::from_iter(set.map(|it| (MIN_ISR.to_owned(), Some(it.to_owned())))));
            assert_eq!(differences, Vec::from_iter(difference));
        }
    }

    fn changes(retention: Retention, theirs: &Configs, here: &str) -> String {
        let shown = |(key, value): (String, Option<String>)| {
            value.map_or_else(|| format!("-{key}"), |value| format!("{key}={value}"))
        };
        follow(retention, theirs, here).changes.into_iter().map(shown).collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn broker_level_settings_and_removals_follow() {
        for policy in [Source, Explicit, Keep] {
            let unlimited = source("retention.ms=-1 max.message.bytes=9000000", "");
            assert_eq!(changes(policy, &unlimited, ""), "max.message.bytes=9000000 retention.ms=-1");
            assert_eq!(changes(policy, &source("", ""), "retention.ms=5000"), "-retention.ms");
        }
        assert_eq!(
            changes(Source, &source("", ""), "ottla.value.schema.validation=id"),
            "-ottla.value.schema.validation"
        );
    }

    #[test]
    fn an_upgraded_link_deletes_nothing_that_it_used_to_keep() {
        let short = source("retention.ms=1000 retention.bytes=5 delete.retention.ms=1", "");
        assert_eq!(changes(Explicit, &short, MIRROR), "");
        assert_eq!(changes(Explicit, &source("", "retention.bytes=7"), MIRROR), "", "it was never applied");
        assert_eq!(changes(Explicit, &source("", ""), "retention.ms=-1"), "");
        assert_eq!(changes(Explicit, &source("cleanup.policy=compact", ""), MIRROR), "cleanup.policy=");
        assert_eq!(changes(Explicit, &source("", "retention.ms=1000"), MIRROR), "retention.ms=1000");
        assert_eq!(
            changes(Source, &short, MIRROR),
            "delete.retention.ms=1 retention.bytes=5 retention.ms=1000"
        );
    }

    #[test]
    fn an_operator_can_keep_more_than_the_source() {
        assert_eq!(changes(Keep, &source("", "retention.ms=1000"), "retention.ms=-1"), "");
        assert_eq!(changes(Keep, &source("", "cleanup.policy=compact"), ""), "cleanup.policy=compact");
    }

    #[test]
    fn unreadable_settings_delete_nothing() {
        assert_eq!(changes(Explicit, &Configs::default(), ""), "retention.bytes=-1 retention.ms=-1");
        assert_eq!(
            changes(Source, &Configs::default(), "cleanup.policy=compact retention.ms=5"),
            "cleanup.policy= retention.bytes=-1 retention.ms=-1"
        );
    }

    #[test]
    fn weaker_durability_and_keys_without_effect_are_not_copied() {
        let theirs = source(
            "flush.messages=9223372036854775807",
            "unclean.leader.election.enable=true remote.storage.enable=true preallocate=true",
        );
        assert_eq!(changes(Source, &theirs, ""), "");
    }

    #[test]
    fn invalid_values_become_the_nearest_valid_ones_and_differences_are_listed() {
        let theirs = source("min.insync.replicas=2", "segment.bytes=100000");
        assert_eq!(changes(Source, &theirs, ""), "segment.bytes=1048576");
        assert_eq!(
            follow(Source, &theirs, "").differences,
            ["min.insync.replicas=1 (source: 2)", "segment.bytes=1048576 (source: 100000)"]
        );
    }
}
