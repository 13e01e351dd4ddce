//! The settings of topics whose records are checked against schemas. The keys are Confluent's, and one of our own.

use crate::config::key::{ConfigKey, Effect, Kind, Update, Valid, row};
use alloc::borrow::Cow;

/// Which records of a topic are checked, and how.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SchemaChecks {
    /// Keys.
    pub key: Option<SchemaCheck>,
    /// Values.
    pub value: Option<SchemaCheck>,
    /// Whether records that are not accepted are kept as dead letters.
    pub has_dead_letters: bool,
}

/// A check: the id of the schema exists and belongs to the subject.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SchemaCheck {
    /// Which subject.
    pub subject: SubjectName,
    /// Whether the record itself is checked as well.
    pub reads_records: bool,
}

/// How the subject of a record is named.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SubjectName {
    /// The topic with `-key` or `-value`.
    Topic,
    /// The full name of the record's type.
    Record,
    /// The topic, a hyphen and the full name of the record's type.
    TopicRecord,
}

impl SchemaChecks {
    /// `get` returns the value of a key.
    pub(in crate::config) fn resolve<'a>(get: impl Fn(&str) -> Cow<'a, str>) -> Self {
        let check = |ids: &str, names: &str, own: &str| {
            let own = get(own);
            let is_checked = get(ids) == "true" || own == "id" || own == "payload";
            is_checked
                .then(|| SchemaCheck { subject: subject_name(&get(names)), reads_records: own == "payload" })
        };
        Self {
            key: check(KEY_IDS, KEY_NAMES, KEY_OWN),
            value: check(VALUE_IDS, VALUE_NAMES, VALUE_OWN),
            has_dead_letters: get(DEAD_LETTERS) == "true",
        }
    }

    /// Whether nothing is checked.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.key.is_none() && self.value.is_none()
    }
}

/// Kafka's clients name strategies by their Java classes.
fn subject_name(class: &str) -> SubjectName {
    match class.rsplit('.').next() {
        Some("RecordNameStrategy") => SubjectName::Record,
        Some("TopicRecordNameStrategy") => SubjectName::TopicRecord,
        Some(_) | None => SubjectName::Topic,
    }
}

const KEY_IDS: &str = "confluent.key.schema.validation";
const KEY_NAMES: &str = "confluent.key.subject.name.strategy";
const KEY_OWN: &str = "ottla.key.schema.validation";
const VALUE_IDS: &str = "confluent.value.schema.validation";
const VALUE_NAMES: &str = "confluent.value.subject.name.strategy";
const VALUE_OWN: &str = "ottla.value.schema.validation";
const DEAD_LETTERS: &str = "ottla.schema.dead.letters.enable";
const BY_TOPIC: Option<&str> = Some("io.confluent.kafka.serializers.subject.TopicNameStrategy");
const STRATEGIES: Valid = Valid::OneOf(&[
    "io.confluent.kafka.serializers.subject.TopicNameStrategy",
    "io.confluent.kafka.serializers.subject.RecordNameStrategy",
    "io.confluent.kafka.serializers.subject.TopicRecordNameStrategy",
]);

/// The keys, sorted by name. Topics show them only if they are set, because Apache Kafka does not have them.
#[rustfmt::skip] // one row per key reads as the table it is
pub(in crate::config) const KEYS: &[ConfigKey] = &[
    row(KEY_IDS, Kind::Boolean, Some("false"), Valid::Any, Update::Dynamic, None, Effect::Used("Whether keys need a schema that is registered under the topic's subject for keys.")),
    row(KEY_NAMES, Kind::String, BY_TOPIC, STRATEGIES, Update::Dynamic, None, Effect::Used("The subject name strategy for keys.")),
    row(VALUE_IDS, Kind::Boolean, Some("false"), Valid::Any, Update::Dynamic, None, Effect::Used("Whether values need a schema that is registered under the topic's subject for values.")),
    row(VALUE_NAMES, Kind::String, BY_TOPIC, STRATEGIES, Update::Dynamic, None, Effect::Used("The subject name strategy for values.")),
    row(KEY_OWN, Kind::String, Some("none"), Valid::OneOf(&["none", "id", "payload"]), Update::Dynamic, None, Effect::Used("How keys are checked: id is the same as confluent.key.schema.validation, payload also validates the key against its schema.")),
    row(DEAD_LETTERS, Kind::Boolean, Some("false"), Valid::Any, Update::Dynamic, None, Effect::Used("Whether invalid records go to the dead letter queue dlq.TOPIC. Otherwise their batch is rejected.")),
    row(VALUE_OWN, Kind::String, Some("none"), Valid::OneOf(&["none", "id", "payload"]), Update::Dynamic, None, Effect::Used("How values are checked: id is the same as confluent.value.schema.validation, payload also validates the value against its schema.")),
];

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::{Layers, Overrides, TopicConfig};

    fn checks(settings: &[(&str, &str)]) -> SchemaChecks {
        let none = Overrides::new();
        let own = settings.iter().map(|(key, value)| ((*key).into(), (*value).into())).collect();
        TopicConfig::resolve(&Layers { broker: &none, cluster: &none, fixed: &none }, &own).schemas
    }

    #[test]
    fn values_and_keys_are_checked_by_settings_of_their_own() {
        assert!(checks(&[]).is_empty());
        let by_id = SchemaCheck { subject: SubjectName::Topic, reads_records: false };
        assert_eq!(
            checks(&[(VALUE_IDS, "true")]),
            SchemaChecks { value: Some(by_id), ..SchemaChecks::default() }
        );
        let name = (KEY_NAMES, "io.confluent.kafka.serializers.subject.RecordNameStrategy");
        let whole = SchemaCheck { subject: SubjectName::Record, reads_records: true };
        assert_eq!(
            checks(&[(KEY_OWN, "payload"), name]),
            SchemaChecks { key: Some(whole), ..SchemaChecks::default() }
        );
    }
}
