//! Schemas as the reactors know them, to check records before they are appended.

use base::{Instant, Span};
use cluster::config::{SchemaCheck, SchemaChecks, SubjectName};
pub(crate) use formats::schema_id::SchemaRef;
use formats::schema_id::{self, split};
use schema_registry::parsed::Parsed;
use schema_registry::schema::{Referenced, SchemaType};
use serde::Deserialize;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, PoisonError, RwLock};
use wire::record::Record;

/// How long a schema is used before the registry is asked again. Until then, records with a deleted one are accepted.
const KEPT_FOR: Span = Span::from_secs(60);
/// The same for schemas that do not exist, or that the registry could not return.
const FAILURE_KEPT_FOR: Span = Span::from_secs(1);
/// The most schemas.
const KEPT_MAX: usize = 10_000;

/// A registered schema.
#[derive(Clone, Debug)]
pub(crate) struct KnownSchema {
    parsed: Parsed,
    subjects: BTreeSet<String>,
    /// Until then `subjects` may be incomplete, because the registry did not respond to a repeated look-up.
    unavailable_until: Instant,
}

/// Why there is no schema.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum NoSchema {
    /// It is not registered.
    Unknown,
    /// The registry did not answer.
    Unavailable,
}

type Found = Result<Arc<KnownSchema>, NoSchema>;

/// The schemas that records have named lately.
#[derive(Debug, Default)]
pub(crate) struct KnownSchemas(RwLock<BTreeMap<SchemaRef, (Instant, Found)>>);

/// What keeps a record out of a topic.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Problem {
    /// The schema has to be looked up first.
    NotKnown(SchemaRef),
    /// The registry cannot be reached.
    Unavailable,
    /// The schema was not registered, or not under the subject, at the latest look-up. This rejects a record only after a
    /// look-up for its own request, because producers register a schema right before they use it.
    Unregistered(SchemaRef, String),
    /// The record is not accepted, for this reason.
    Invalid(String),
}

impl KnownSchemas {
    fn get(&self, schema: SchemaRef, now: Instant) -> Option<Found> {
        let known = self.0.read().unwrap_or_else(PoisonError::into_inner);
        known.get(&schema).filter(|(until, _)| now < *until).map(|(_, found)| found.clone())
    }

    /// Notes the registry's response to a look-up.
    pub(crate) fn add(&self, schema: SchemaRef, status: u16, body: &str, now: Instant) {
        let found = match status {
            200 => KnownSchema::parse(body).map(Arc::new).ok_or(NoSchema::Unknown),
            404 => Err(NoSchema::Unknown),
            _ => Err(NoSchema::Unavailable),
        };
        let until = now + if found.is_ok() { KEPT_FOR } else { FAILURE_KEPT_FOR };
        let mut known = self.0.write().unwrap_or_else(PoisonError::into_inner);
        // A look-up for one topic that fails must not stop the topics for which the schema is known.
        if matches!(found, Err(NoSchema::Unavailable))
            && let Some((expiry, Ok(kept))) = known.get_mut(&schema)
            && now < *expiry
        {
            Arc::make_mut(kept).unavailable_until = until;
            return;
        }
        if known.len() >= KEPT_MAX {
            known.retain(|_, (until, _)| now < *until);
        }
        if known.len() >= KEPT_MAX {
            known.clear();
        }
        known.insert(schema, (until, found));
    }

    /// Checks the key and the value of a record for a topic.
    pub(crate) fn check(
        &self,
        topic: &str,
        checks: &SchemaChecks,
        record: &Record<'_>,
        now: Instant,
    ) -> Result<(), Problem> {
        let header =
            |name| schema_id::header(name, record.headers().map(|header| (header.key, header.value)));
        if let Some(check) = &checks.key {
            self.check_part(("key", topic), check, record.key, header(schema_id::KEY_HEADER), now)?;
        }
        match (&checks.value, record.value) {
            // A tombstone has no schema.
            (None, _) | (_, None) => Ok(()),
            (Some(check), value) => {
                self.check_part(("value", topic), check, value, header(schema_id::VALUE_HEADER), now)
            }
        }
    }

    fn check_part(
        &self,
        (part, topic): (&str, &str),
        check: &SchemaCheck,
        payload: Option<&[u8]>,
        header: Option<&[u8]>,
        now: Instant,
    ) -> Result<(), Problem> {
        let split = split(payload.unwrap_or_default(), header);
        let (schema, data) = split.ok_or_else(|| {
            Problem::Invalid(format!("The {part} has no schema: it does not begin with the id of one"))
        })?;
        let found = match self.get(schema, now) {
            None => return Err(Problem::NotKnown(schema)),
            Some(Err(NoSchema::Unavailable)) => return Err(Problem::Unavailable),
            Some(Err(NoSchema::Unknown)) => {
                return Err(Problem::Unregistered(
                    schema,
                    format!("The schema {schema} of the {part} is not registered"),
                ));
            }
            Some(Ok(found)) => found,
        };
        let subject = match check.subject {
            SubjectName::Topic => format!("{topic}-{part}"),
            SubjectName::Record => found.parsed.record_name(&data).unwrap_or_default(),
            SubjectName::TopicRecord => {
                format!("{topic}-{}", found.parsed.record_name(&data).unwrap_or_default())
            }
        };
        if !found.subjects.contains(&subject) {
            let text =
                format!("The schema {schema} of the {part} is not registered under the subject {subject}");
            return Err(if now < found.unavailable_until {
                Problem::Unavailable
            } else {
                Problem::Unregistered(schema, text)
            });
        }
        if check.reads_records
            && let Err(error) = found.parsed.validate(&data)
        {
            return Err(Problem::Invalid(format!(
                "The {part} is not valid for the schema {schema}: {error}"
            )));
        }
        Ok(())
    }
}

impl KnownSchema {
    fn parse(body: &str) -> Option<Self> {
        #[derive(Deserialize)]
        #[serde(rename_all = "camelCase")]
        struct Resolved {
            schema_type: SchemaType,
            schema: String,
            references: Vec<Reference>,
            subjects: BTreeSet<String>,
        }
        #[derive(Deserialize)]
        struct Reference {
            name: String,
            schema: String,
        }
        let Resolved { schema_type, schema, references, subjects } = serde_json::from_str(body).ok()?;
        let references: Vec<Referenced> = references
            .into_iter()
            .map(|Reference { name, schema }| Referenced { name, text: schema })
            .collect();
        let parsed = Parsed::parse(schema_type, &schema, &references, false).ok()?;
        Some(Self { parsed, subjects, unavailable_until: Instant::ZERO })
    }
}
