//! How the records of a share group are delivered.

use super::membership::{limited, own, own_span};
use crate::config::getter::{Getter, wrong};
use crate::config::key::ConfigError;
use crate::config::layers::{Layers, Overrides};
use crate::topic_names::check_topic_name;
use alloc::format;
use alloc::string::{String, ToString};
use base::{Span, planted};

/// The group key that names the dead-letter topic.
pub const DEAD_LETTER_TOPIC_KEY: &str = "errors.deadletterqueue.topic.name";
/// The topic key that allows dead letters of share groups.
pub const DEAD_LETTERS_ENABLE_KEY: &str = "errors.deadletterqueue.group.enable";
pub(in crate::config) const DEAD_LETTER_PREFIX_KEY: &str = "errors.deadletterqueue.topic.name.prefix";
/// The group key that says where a share group starts.
pub const SHARE_RESET_KEY: &str = "share.auto.offset.reset";
/// The group key by which a group opts out of dead letters.
pub const DEAD_LETTERS_SWITCH_KEY: &str = "ottla.share.dead.letters.enable";
const COPY_KEY: &str = "errors.deadletterqueue.copy.record.enable";
const BACKOFF_KEY: &str = "ottla.share.retry.backoff.ms";
const ISOLATION_KEY: &str = "share.isolation.level";
/// The defaults until level 17 is finalized, because a partition's next leader may run release 0.2.0.
const DEFAULTS_BEFORE_LEVEL_17: [(&str, &str); 4] = [
    (BACKOFF_KEY, "0"),
    (COPY_KEY, "false"),
    (DEAD_LETTERS_SWITCH_KEY, "false"),
    (ISOLATION_KEY, "read_uncommitted"),
];
/// Kafka's limit. With it, the state of a share partition fits into one record.
const LOCKS_MAX: u64 = 10_000;

/// Where a share group starts in a partition for which it has no position.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StartAt {
    /// At the log start offset.
    Earliest,
    /// At the end.
    Latest,
    /// At the first record that is not older than this.
    Age(Span),
}

/// The dead-letter queue of a share group (KIP-1191).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeadLetterConfig {
    /// The topic that the group names. Without one, each source topic has [its own](crate::dead_letters).
    pub named_topic: Option<NamedDeadLetterTopic>,
    /// Whether a dead letter has the key, the value and the headers of its record.
    pub copies_record: bool,
}

/// A dead-letter topic that a group names.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NamedDeadLetterTopic {
    /// Its name.
    pub name: String,
    /// Whether the topic is created if it does not exist.
    pub is_created: bool,
    /// What the topic's name has to begin with.
    pub prefix: String,
}

/// The settings of a share group that the leader of a partition reads.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeliveryConfig {
    /// Where the group starts.
    pub start_at: StartAt,
    /// Whether it reads only committed transactions.
    pub reads_committed: bool,
    /// How long a member has for a record.
    pub lock_duration: Span,
    /// Whether members may renew locks.
    pub allows_renewal: bool,
    /// The most locked records of a partition.
    pub locks_max: u64,
    /// The most deliveries of a record.
    pub delivery_limit: i16,
    /// The wait before the second delivery. It doubles for each further one.
    pub backoff: Span,
    /// The longest of these waits.
    pub backoff_max: Span,
    /// Whether a record waits until the earlier ones with its key are finished.
    pub is_ordered_by_key: bool,
    /// The age at which a record is first delivered.
    pub delay: Span,
    /// Where records go that are rejected or reach the delivery limit.
    pub dead_letters: Option<DeadLetterConfig>,
}

/// The value of a group key that neither the group nor a broker sets.
#[must_use]
pub fn group_default(key: &str, group: &Overrides, has_level_17: bool) -> Option<&'static str> {
    // A topic that the group names has its own ACLs, so it gets the content of records only on request.
    if key == COPY_KEY && named_topic(group).is_some() {
        return Some("false");
    }
    let earlier = DEFAULTS_BEFORE_LEVEL_17.iter().find(|(name, _)| *name == key && !has_level_17);
    earlier
        .map(|(_, value)| *value)
        .or_else(|| crate::config::group_keys().find(|known| known.name == key)?.default)
}

fn named_topic(group: &Overrides) -> Option<&str> {
    group.get(DEAD_LETTER_TOPIC_KEY).map(|name| name.trim()).filter(|name| !name.is_empty())
}

impl DeliveryConfig {
    /// The settings of a group on a node.
    #[must_use]
    pub fn resolve(layers: &Layers<'_>, group: &Overrides, has_level_17: bool) -> Self {
        let get = &Getter { layers };
        let count = |what: &str| {
            let node = |bound: &str| get.checked_count(&format!("group.share.{bound}{what}"));
            let set = own::<u64>(group, &format!("share.{what}"));
            set.map_or_else(|| node(""), |set| set.min(node("max.")).max(node("min.")))
        };
        let text = |key: &str| {
            group.get(key).map(|set| set.trim()).or_else(|| group_default(key, group, has_level_17))
        };
        let is = |key: &str, value: &str| text(key).is_some_and(|set| set.eq_ignore_ascii_case(value));
        let lock = limited(get, "share", "record.lock.duration.ms");
        let named_topic = named_topic(group).map(|name| NamedDeadLetterTopic {
            name: name.to_string(),
            is_created: get.flag("errors.deadletterqueue.auto.create.topics.enable"),
            prefix: get.text(DEAD_LETTER_PREFIX_KEY).trim().to_string(),
        });
        let has_dead_letters = !planted!(H7)
            && if has_level_17 { is(DEAD_LETTERS_SWITCH_KEY, "true") } else { named_topic.is_some() };
        let backoff = text(BACKOFF_KEY).and_then(|millis| millis.parse().ok()).filter(|_| !planted!(H8));
        let backoff = backoff.map_or(Span::ZERO, Span::from_wire_millis);
        Self {
            start_at: group
                .get(SHARE_RESET_KEY)
                .and_then(|text| StartAt::parse(text))
                .unwrap_or(StartAt::Latest),
            reads_committed: is(ISOLATION_KEY, "read_committed"),
            lock_duration: lock.with(own_span(group, "share.record.lock.duration.ms")).span,
            allows_renewal: !is("share.renew.acknowledge.enable", "false"),
            locks_max: count("partition.max.record.locks").clamp(1, LOCKS_MAX),
            delivery_limit: i16::try_from(count("delivery.count.limit")).unwrap_or(i16::MAX).max(1),
            backoff,
            backoff_max: own_span(group, "ottla.share.retry.backoff.max.ms")
                .unwrap_or(Span::from_secs(900))
                .max(backoff),
            is_ordered_by_key: is("ottla.share.ordering", "key"),
            delay: own_span(group, "ottla.share.delivery.delay.ms").unwrap_or(Span::ZERO),
            dead_letters: has_dead_letters
                .then(|| DeadLetterConfig { named_topic, copies_record: is(COPY_KEY, "true") }),
        }
    }

    /// Checks the settings of a group whose form the table of keys cannot describe. Other keys pass.
    pub(in crate::config) fn check(layers: &Layers<'_>, key: &str, value: &str) -> Result<(), ConfigError> {
        let why = match key {
            SHARE_RESET_KEY if StartAt::parse(value).is_none() => {
                "expected earliest, latest, or by_duration: and a duration such as PT12H or P7D".to_string()
            }
            DEAD_LETTER_TOPIC_KEY if !value.is_empty() => {
                let prefix = Getter { layers }.text(DEAD_LETTER_PREFIX_KEY);
                match check_topic_name(value) {
                    Err(refusal) => refusal.message,
                    Ok(()) if value.starts_with("__") => "the name must not begin with __".to_string(),
                    Ok(()) if value.starts_with(prefix.trim()) => return Ok(()),
                    Ok(()) => format!("the name has to begin with {prefix} ({DEAD_LETTER_PREFIX_KEY})"),
                }
            }
            _ => return Ok(()),
        };
        Err(wrong(key, value, &why))
    }
}

impl StartAt {
    fn parse(text: &str) -> Option<Self> {
        match text.trim().to_ascii_lowercase().as_str() {
            "earliest" => Some(Self::Earliest),
            "latest" => Some(Self::Latest),
            other => iso_duration(other.strip_prefix("by_duration:")?).map(Self::Age),
        }
    }
}

/// A duration of ISO 8601 in lower case, with the units that Java accepts: `p1dt2h3m4.5s`.
fn iso_duration(text: &str) -> Option<Span> {
    let text = text.strip_prefix('p').filter(|rest| !rest.is_empty() && !rest.ends_with('t'))?;
    let (days, time) = text.split_once('t').unwrap_or((text, ""));
    let mut millis = 0_u64;
    let time_units = [('h', 3_600_000_u64), ('m', 60_000), ('s', 1_000)];
    for (mut rest, units) in [(days, &[('d', 86_400_000)][..]), (time, &time_units)] {
        for (letter, unit) in units {
            let Some((number, after)) = rest.split_once(*letter) else { continue };
            let (whole, fraction) = number.split_once('.').filter(|_| *letter == 's').unwrap_or((number, ""));
            let fraction: u64 = format!("{fraction:0<3}").get(..3)?.parse().ok()?;
            millis =
                millis.checked_add(whole.parse::<u64>().ok()?.checked_mul(*unit)?)?.checked_add(fraction)?;
            rest = after;
        }
        if !rest.is_empty() {
            return None;
        }
    }
    Some(Span::from_wire_millis(i64::try_from(millis).ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn resolve(settings: &[(&str, &str)], has_level_17: bool) -> DeliveryConfig {
        let none = Overrides::new();
        let group = settings.iter().map(|(key, value)| ((*key).into(), (*value).into())).collect();
        DeliveryConfig::resolve(&Layers { broker: &none, cluster: &none, fixed: &none }, &group, has_level_17)
    }

    #[test]
    fn the_safe_defaults_begin_at_level_17() {
        let [old, new] = [false, true].map(|has_level_17| resolve(&[], has_level_17));
        assert_eq!((old.backoff, old.reads_committed, old.dead_letters), (Span::ZERO, false, None));
        assert_eq!((new.backoff, new.reads_committed), (Span::from_secs(5), true));
        assert_eq!(new.dead_letters, Some(DeadLetterConfig { named_topic: None, copies_record: true }));
    }

    #[test]
    fn a_named_dead_letter_topic_gets_no_copies_by_default() {
        for has_level_17 in [false, true] {
            let config = resolve(&[(DEAD_LETTER_TOPIC_KEY, "dlq.t")], has_level_17).dead_letters.unwrap();
            assert!(config.named_topic.is_some() && !config.copies_record);
        }
    }

    #[test]
    fn durations_are_read_as_java_reads_them() {
        let age = |text: &str| StartAt::parse(&format!("by_duration:{text}"));
        for (text, millis) in [("PT12H", 43_200_000), ("P7D", 604_800_000), ("P1DT1M2.5S", 86_462_500)] {
            assert_eq!(age(text), Some(StartAt::Age(Span::from_millis(millis))), "{text}");
        }
        for text in ["", "P", "PT", "P1M", "PT-1H", "PT1S1H", "PT1.5H", "12h", "P99999999999999999D"] {
            assert_eq!(age(text), None, "{text}");
        }
    }
}
