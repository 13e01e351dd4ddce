//! The records of the topic `_schemas`, byte for byte as Confluent's registry writes them, so that either registry can continue
//! with the topic of the other one.
//!
//! Compaction compares the bytes of keys. Other registries have written some keys differently; their bytes are kept, so that a
//! deletion can remove them too.

use super::content::Content;
use super::contract::{Metadata, Reference, RuleSet, null_is_default};
use super::settings::{Config, Mode, ModeValue};
use crate::schema::SchemaType;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// A record of the topic.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Record {
    /// A version of a subject.
    Version {
        /// The subject's full name.
        subject: String,
        /// The number in the subject.
        version: i32,
        /// `None`: it is gone for good.
        value: Option<Box<VersionRecord>>,
        /// The key, if another registry has written it differently.
        other_key: Option<Vec<u8>>,
    },
    /// All versions of a subject up to this one are soft-deleted.
    DeleteSubject {
        /// The subject's full name.
        subject: String,
        /// The last one.
        version: i32,
    },
    /// The soft-deleted versions of a subject are gone for good.
    ClearSubject {
        /// The subject's full name.
        subject: String,
    },
    /// The settings of a scope.
    Config {
        /// A subject, a context, or empty for the whole registry.
        scope: String,
        /// `None`: it has none of its own any more.
        value: Option<Box<Config>>,
    },
    /// The mode of a scope.
    Mode {
        /// As for settings.
        scope: String,
        /// `None`: it has none of its own any more.
        value: Option<Mode>,
    },
    /// A context exists, or not any more.
    Context {
        /// Its name, with the dot.
        context: String,
        /// Whether it exists.
        exists: bool,
    },
    /// The greatest ids that were ever given out, by context. Other registries skip this record.
    GreatestIds(BTreeMap<String, i32>),
    /// Removes a record whose key another registry has written differently.
    Remove {
        /// The bytes of its key.
        key: Vec<u8>,
    },
}

/// A version of a subject in a record.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct VersionRecord {
    /// The id of the content.
    pub id: i32,
    /// The content.
    pub content: Content,
    /// Whether it is soft-deleted.
    pub is_deleted: bool,
    /// The time of the record in milliseconds since 1970.
    pub registered_at: i64,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct VersionValue {
    subject: String,
    version: i32,
    id: i32,
    #[serde(default = "avro")]
    schema_type: SchemaType,
    #[serde(default, deserialize_with = "null_is_default", skip_serializing_if = "Vec::is_empty")]
    references: Vec<Reference>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    metadata: Option<Metadata>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    rule_set: Option<RuleSet>,
    schema: String,
    #[serde(default, deserialize_with = "null_is_default")]
    deleted: bool,
}

const fn avro() -> SchemaType {
    SchemaType::Avro
}

/// All fields that keys have.
#[derive(Deserialize)]
struct Key {
    keytype: String,
    #[serde(default, deserialize_with = "null_is_default")]
    subject: String,
    #[serde(default, deserialize_with = "null_is_default")]
    version: i32,
    #[serde(default, deserialize_with = "null_is_default")]
    context: String,
}

/// The field of our own value of `NOOP` records.
const GREATEST_IDS: &str = "greatestIds";

impl Record {
    /// The key and the value.
    #[must_use]
    pub fn encode(&self) -> (Vec<u8>, Option<Vec<u8>>) {
        let (key, value) = match self {
            Self::Version { subject, version, value, .. } => {
                let value = value.as_ref().map(|value| version_value(subject, *version, value));
                (version_key(subject, *version), value)
            }
            Self::DeleteSubject { subject, version } => (
                subject_key("DELETE_SUBJECT", subject),
                Some(json!({"subject": subject, "version": version})),
            ),
            Self::ClearSubject { subject } => {
                (subject_key("CLEAR_SUBJECT", subject), Some(json!({ "subject": subject })))
            }
            Self::Config { scope, value } => {
                let value = value.as_ref().map(|value| of_scope(scope, serde_json::to_value(value)));
                (subject_key("CONFIG", scope), value)
            }
            Self::Mode { scope, value } => {
                let mode = value.map(|mode| ModeValue { mode: Some(mode) });
                (subject_key("MODE", scope), mode.map(|mode| of_scope(scope, serde_json::to_value(mode))))
            }
            Self::Context { context, exists } => {
                let key = json!({"keytype": "CONTEXT", "tenant": TENANT, "context": context, "magic": 0});
                (key, exists.then(|| json!({"tenant": TENANT, "context": context})))
            }
            Self::GreatestIds(ids) => {
                (json!({"keytype": "NOOP", "magic": 0}), Some(json!({ GREATEST_IDS: ids })))
            }
            Self::Remove { key } => return (key.clone(), None),
        };
        (key.to_string().into_bytes(), value.map(|value| value.to_string().into_bytes()))
    }

    /// Reads a record. `None` for one that means nothing here.
    ///
    /// # Errors
    /// When the record is damaged.
    pub fn decode(key: &[u8], value: Option<&[u8]>, timestamp: i64) -> Result<Option<Self>, String> {
        // Karapace deletes with empty values.
        let value = value.filter(|value| !value.is_empty());
        let parsed: Key = serde_json::from_slice(key).map_err(|error| format!("key: {error}"))?;
        let Key { keytype, subject, version, context } = parsed;
        let subject = super::names::normalized(&subject);
        let record = match keytype.as_str() {
            "SCHEMA" => {
                let value = value.map(|value| decode_version(value, timestamp).map(Box::new)).transpose()?;
                let usual = version_key(&subject, version).to_string();
                let other_key = (usual.as_bytes() != key).then(|| key.to_vec());
                Self::Version { subject, version, value, other_key }
            }
            "DELETE_SUBJECT" => {
                let Some(value) = value else { return Ok(None) };
                let value: Value = parse(value)?;
                let last =
                    value.get("version").and_then(Value::as_i64).and_then(|last| i32::try_from(last).ok());
                Self::DeleteSubject { subject, version: last.ok_or("value: no version")? }
            }
            "CLEAR_SUBJECT" if value.is_some() => Self::ClearSubject { subject },
            "CONFIG" => Self::Config { scope: subject, value: value.map(parse).transpose()? },
            "MODE" => {
                let value: Option<ModeValue> = value.map(parse).transpose()?;
                Self::Mode { scope: subject, value: value.and_then(|value| value.mode) }
            }
            "CONTEXT" => Self::Context { context, exists: value.is_some() },
            "NOOP" => {
                let value: Option<Value> = value.map(parse).transpose()?;
                let Some(ids) = value.as_ref().and_then(|value| value.get(GREATEST_IDS)) else {
                    return Ok(None);
                };
                Self::GreatestIds(BTreeMap::deserialize(ids).map_err(|error| format!("value: {error}"))?)
            }
            _ => return Ok(None),
        };
        Ok(Some(record))
    }
}

/// Confluent's name for registries that are not shared by customers.
const TENANT: &str = "default";

fn version_key(subject: &str, version: i32) -> Value {
    json!({"keytype": "SCHEMA", "subject": subject, "version": version, "magic": 1})
}

fn subject_key(keytype: &str, subject: &str) -> Value {
    match subject {
        "" => json!({"keytype": keytype, "magic": 0}),
        _ => json!({"keytype": keytype, "subject": subject, "magic": 0}),
    }
}

/// Puts the subject before the other fields.
fn of_scope(scope: &str, value: serde_json::Result<Value>) -> Value {
    let mut fields = serde_json::Map::new();
    if !scope.is_empty() {
        fields.insert("subject".into(), scope.into());
    }
    if let Ok(Value::Object(rest)) = value {
        fields.extend(rest);
    }
    Value::Object(fields)
}

fn version_value(subject: &str, version: i32, record: &VersionRecord) -> Value {
    let Content { schema_type, text, references, metadata, rule_set } = record.content.clone();
    let value = VersionValue {
        subject: subject.to_owned(),
        version,
        id: record.id,
        schema_type,
        references,
        metadata,
        rule_set,
        schema: text,
        deleted: record.is_deleted,
    };
    serde_json::to_value(value).unwrap_or_default()
}

fn decode_version(value: &[u8], registered_at: i64) -> Result<VersionRecord, String> {
    let VersionValue { id, schema_type, references, metadata, rule_set, schema, deleted, .. } = parse(value)?;
    let content = Content { schema_type, text: schema, references, metadata, rule_set };
    Ok(VersionRecord { id, content, is_deleted: deleted, registered_at })
}

fn parse<'de, T: Deserialize<'de>>(value: &'de [u8]) -> Result<T, String> {
    serde_json::from_slice(value).map_err(|error| format!("value: {error}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn text(bytes: &[u8]) -> &str {
        std::str::from_utf8(bytes).unwrap()
    }

    #[track_caller]
    fn assert_written(record: &Record, key: &str, value: Option<&str>) {
        let (written_key, written_value) = record.encode();
        assert_eq!((text(&written_key), written_value.as_deref().map(text)), (key, value));
        assert_eq!(Record::decode(&written_key, written_value.as_deref(), 7).unwrap().as_ref(), Some(record));
    }

    fn version(references: Vec<Reference>) -> VersionRecord {
        let content = Content {
            schema_type: SchemaType::Avro,
            text: "\"int\"".into(),
            references,
            metadata: None,
            rule_set: None,
        };
        VersionRecord { id: 7, content, is_deleted: false, registered_at: 7 }
    }

    #[test]
    fn records_are_written_as_confluents_registry_does() {
        let subject = || "orders-value".to_owned();
        let reference = Reference { name: "n.Adr".into(), subject: "adr".into(), version: 1 };
        let value = Some(Box::new(version(vec![reference])));
        assert_written(
            &Record::Version { subject: subject(), version: 1, value, other_key: None },
            r#"{"keytype":"SCHEMA","subject":"orders-value","version":1,"magic":1}"#,
            Some(
                r#"{"subject":"orders-value","version":1,"id":7,"schemaType":"AVRO","references":[{"name":"n.Adr","subject":"adr","version":1}],"schema":"\"int\"","deleted":false}"#,
            ),
        );
        assert_written(
            &Record::DeleteSubject { subject: subject(), version: 3 },
            r#"{"keytype":"DELETE_SUBJECT","subject":"orders-value","magic":0}"#,
            Some(r#"{"subject":"orders-value","version":3}"#),
        );
        let full =
            Config { compatibility_level: Some(super::super::settings::Level::Full), ..Config::default() };
        assert_written(
            &Record::Config { scope: subject(), value: Some(Box::new(full)) },
            r#"{"keytype":"CONFIG","subject":"orders-value","magic":0}"#,
            Some(r#"{"subject":"orders-value","compatibilityLevel":"FULL"}"#),
        );
        assert_written(
            &Record::Mode { scope: String::new(), value: Some(Mode::ReadOnly) },
            r#"{"keytype":"MODE","magic":0}"#,
            Some(r#"{"mode":"READONLY"}"#),
        );
        assert_written(
            &Record::Context { context: ".c1".into(), exists: true },
            r#"{"keytype":"CONTEXT","tenant":"default","context":".c1","magic":0}"#,
            Some(r#"{"tenant":"default","context":".c1"}"#),
        );
        assert_written(
            &Record::GreatestIds([(".".to_owned(), 9)].into()),
            r#"{"keytype":"NOOP","magic":0}"#,
            Some(r#"{"greatestIds":{".":9}}"#),
        );
    }

    #[test]
    fn records_of_karapace_are_read() {
        let deleted =
            Record::decode(br#"{"keytype":"SCHEMA","subject":"a","version":2,"magic":1}"#, Some(b""), 0);
        let expected = Record::Version { subject: "a".into(), version: 2, value: None, other_key: None };
        assert_eq!(deleted, Ok(Some(expected)));
        let global = br#"{"keytype":"CONFIG","subject":null,"magic":0}"#;
        let decoded = Record::decode(global, Some(br#"{"compatibilityLevel":"NONE"}"#), 0);
        assert!(matches!(decoded, Ok(Some(Record::Config { scope, .. })) if scope.is_empty()));
    }

    #[test]
    fn a_key_in_another_order_is_kept() {
        let key = br#"{"subject":"a","version":1,"magic":1,"keytype":"SCHEMA"}"#;
        let Ok(Some(Record::Version { other_key, .. })) = Record::decode(key, None, 0) else { panic!() };
        assert_eq!(other_key.as_deref(), Some(&key[..]));
    }

    #[test]
    fn what_is_damaged_or_unknown_is_told_apart() {
        assert!(Record::decode(b"{", None, 0).is_err());
        assert!(Record::decode(br#"{"keytype":"SCHEMA","subject":"a","version":1}"#, Some(b"{"), 0).is_err());
        assert_eq!(Record::decode(br#"{"keytype":"ASSOC"}"#, Some(b"{}"), 0), Ok(None));
        assert_eq!(Record::decode(br#"{"keytype":"NOOP","magic":0}"#, None, 0), Ok(None));
    }
}
