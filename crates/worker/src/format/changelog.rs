//! The change events of Debezium, Canal, Oracle GoldenGate and Maxwell.

pub(crate) use super::debezium::{Event, Snapshot};

use super::debezium::{self, member};
use super::json::read::with_escaped_controls;
use super::position::Position;
use super::schemas::{Payload, Schemas};
use crate::record::Record;
use arrow::datatypes::TimeUnit;
use formats::json_text::JsonText;
use regex_lite::Regex;
use sql::{EVENT_METADATA, Encoding, Envelope, Error, Result, Table, text};
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

pub(crate) struct Changelog {
    envelope: Envelope,
    /// The names of the columns with metadata.
    metadata: Vec<String>,
    columns: debezium::Columns,
    /// A member of the event, and the values for which it counts.
    included: Vec<(&'static str, Regex)>,
    topic: String,
    encoding: Encoding,
    /// A primary key makes a repeated event harmless.
    has_primary_key: bool,
    /// The source tables of which this worker has read rows.
    tables: RefCell<BTreeSet<String>>,
}

/// The changes in one record.
pub(crate) struct Events {
    pub(crate) all: Vec<Event>,
    /// When the database made them.
    pub(crate) millis: Option<i64>,
    /// Members of a JSON object, each with a comma.
    metadata: String,
}

impl Events {
    /// A row with the columns of the metadata.
    pub(crate) fn value(&self, row: &str) -> bytes::Bytes {
        row.replacen('{', &format!("{{{}", self.metadata), 1).into()
    }
}

impl Changelog {
    /// `None` if the table has no change events.
    pub(crate) fn of(table: &Table) -> Result<Option<Self>> {
        let filter = |name: &'static str| {
            let pattern = table.value.option(&format!("{name}.include"))?;
            Some(
                Regex::new(&format!("^(?:{pattern})$"))
                    .map(|regex| (name, regex))
                    .map_err(|error| Error::new(format!("'canal-json.{name}.include' is invalid: {error}"))),
            )
        };
        let included = ["database", "table"].into_iter().filter_map(filter).collect::<Result<_>>()?;
        Ok(table.envelope().map(|envelope| Self {
            envelope,
            included,
            topic: table.topic.clone(),
            encoding: table.value.clone(),
            has_primary_key: !table.key.is_empty(),
            tables: RefCell::default(),
            columns: debezium::Columns::of(table),
            metadata: table.event_metadata().iter().map(|field| field.name().clone()).collect(),
        }))
    }

    /// Whether the key of a record usually names its row, so that a tombstone deletes that.
    pub(crate) fn has_row_keys(&self) -> bool {
        matches!(self.envelope, Envelope::Debezium | Envelope::DebeziumAvro)
            && !self.encoding.is(sql::IGNORE_RECORD_KEY)
    }

    /// Whether the table can have the time of a change as its event time.
    pub(crate) const fn has_metadata(&self) -> bool {
        !self.metadata.is_empty()
    }

    pub(crate) fn parse(&self, record: &Record, schemas: &Schemas<'_>) -> Result<Events> {
        if let Some((schema, _)) = Payload::value(record).framed() {
            schemas.check_origin(schema, &self.topic, &self.encoding)?;
        }
        let json = schemas.json(Payload::value(record))?;
        let mut escaped = None;
        let whole = JsonText::parse(&json)
            .or_else(|_| JsonText::parse(escaped.insert(with_escaped_controls(&json))))
            .map_err(|error| Error::new(format!("invalid JSON: {error}")))?;
        let is_included = self.included.iter().all(|(name, regex)| {
            member(whole, name).and_then(JsonText::string).is_some_and(|value| regex.is_match(&value))
        });
        let all = match self.envelope {
            _ if !is_included => Vec::new(),
            Envelope::Debezium | Envelope::DebeziumAvro => vec![debezium::parse(whole, &self.columns)?],
            Envelope::Canal | Envelope::Ogg | Envelope::Maxwell => self.events(whole)?,
        };
        let event = member(whole, "payload").unwrap_or(whole);
        let column = |name: &String| {
            Some(format!("\"{name}\":{},", self.metadata(event, name.strip_prefix(EVENT_METADATA)?)?))
        };
        let time =
            || ["source.timestamp", "event-timestamp"].iter().find_map(|key| self.metadata(event, key));
        let millis = all.iter().any(|one| one.after.is_none()).then(time).flatten().and_then(|time| {
            text::to_ticks(text::parse_timestamp(time.trim_matches('"'))?, TimeUnit::Millisecond)
        });
        Ok(Events { all, millis, metadata: self.metadata.iter().filter_map(column).collect() })
    }

    /// As JSON.
    fn metadata(&self, event: JsonText<'_>, key: &str) -> Option<String> {
        let (path, is_time) = self.envelope.metadata(key)?;
        let value = path.iter().try_fold(event, |object, name| member(object, name))?.raw();
        let unit = if self.envelope == Envelope::Maxwell { TimeUnit::Second } else { TimeUnit::Millisecond };
        let time = value.parse().ok().filter(|_| is_time).and_then(|ticks| text::from_ticks(ticks, unit));
        Some(time.map_or_else(|| value.to_owned(), |time| format!("\"{time}\"")))
    }

    fn events(&self, whole: JsonText<'_>) -> Result<Vec<Event>> {
        let is_ogg = self.envelope == Envelope::Ogg;
        let [kind, new, old] = if is_ogg { ["op_type", "after", "before"] } else { ["type", "data", "old"] };
        let invalid = || {
            Error::new(format!("expected a change event of {:?}, with `{kind}` and `{new}`", self.envelope))
        };
        let rows = |name| {
            member(whole, name)
                .map(|rows| rows.items().map_or_else(|| vec![rows], Iterator::collect))
                .unwrap_or_default()
        };
        let (new, old, kind) = (
            rows(new),
            rows(old),
            member(whole, kind).and_then(JsonText::string).ok_or_else(invalid)?.to_uppercase(),
        );
        let is_snapshot = kind == "BOOTSTRAP-INSERT" && !self.has_primary_key;
        let position =
            if self.has_primary_key { None } else { Position::of_event(self.envelope, whole, is_snapshot) };
        let event = |before: Option<String>, after| Event {
            has_predecessor: before.is_some(),
            before,
            after,
            position: position.clone(),
            snapshot: is_snapshot.then_some(Snapshot::Whole),
            ..Event::default()
        };
        let table = member(whole, "table").map_or("", JsonText::raw);
        if !new.is_empty() && !self.tables.borrow().contains(table) {
            self.tables.borrow_mut().insert(table.to_owned());
        }
        let all: Vec<_> = match kind.as_str() {
            "I" | "INSERT" | "BOOTSTRAP-INSERT" => {
                new.iter().map(|row| event(None, merged(&[*row]))).collect()
            }
            // Canal and Maxwell send only the old values that have changed, and GoldenGate may send only the new ones.
            "U" | "UPDATE" => (0..new.len())
                .map(|at| match old.get(at) {
                    Some(old) => {
                        event(merged(&[new[at], *old]), merged(&[*old, new[at]][usize::from(!is_ogg)..]))
                    }
                    None => Event { has_predecessor: true, ..event(None, merged(&[new[at]])) },
                })
                .collect(),
            "D" | "DELETE" => {
                if is_ogg { old } else { new }.iter().map(|row| event(merged(&[*row]), None)).collect()
            }
            "T" | "TRUNCATE" => {
                return Err(Error::new("the source table was truncated, and its rows stay here"));
            }
            "ERASE"
                if self.tables.borrow().contains(table)
                    || self.encoding.option("table.include").is_some() =>
            {
                return Err(Error::new("the source table was dropped, and its rows stay here"));
            }
            "ERASE" | "CREATE" | "ALTER" | "QUERY" | "CINDEX" | "DINDEX" | "BOOTSTRAP-START"
            | "BOOTSTRAP-COMPLETE" => {
                return Ok(Vec::new());
            }
            _ => Vec::new(),
        };
        if all.is_empty() || all.iter().any(|one| one.before.is_none() && one.after.is_none()) {
            Err(invalid())
        } else {
            Ok(all)
        }
    }
}

/// The members of some objects in one. Later objects win.
fn merged(objects: &[JsonText<'_>]) -> Option<String> {
    let mut members = BTreeMap::new();
    for object in objects {
        members.extend(object.members()?.map(|(name, value)| (name.raw(), value)));
    }
    let members: Vec<_> = members.iter().map(|(name, value)| format!("{name}:{}", value.raw())).collect();
    Some(format!("{{{}}}", members.join(",")))
}

/// The event that inserts or deletes a row.
pub(crate) fn wrapped(envelope: Envelope, row: &[u8], is_insert: bool) -> bytes::Bytes {
    let (before, after) = match (envelope, is_insert) {
        (Envelope::Debezium | Envelope::DebeziumAvro, true) => {
            (r#"{"before":null,"after":"#, r#","op":"c"}"#)
        }
        (Envelope::Debezium | Envelope::DebeziumAvro, false) => {
            (r#"{"before":"#, r#","after":null,"op":"d"}"#)
        }
        (Envelope::Ogg, true) => (r#"{"before":null,"after":"#, r#","op_type":"I"}"#),
        (Envelope::Ogg, false) => (r#"{"before":"#, r#","after":null,"op_type":"D"}"#),
        (Envelope::Canal, true) => (r#"{"data":["#, r#"],"type":"INSERT"}"#),
        (Envelope::Canal, false) => (r#"{"data":["#, r#"],"type":"DELETE"}"#),
        (Envelope::Maxwell, true) => (r#"{"data":"#, r#","type":"insert"}"#),
        (Envelope::Maxwell, false) => (r#"{"data":"#, r#","type":"delete"}"#),
    };
    [before.as_bytes(), row, after.as_bytes()].concat().into()
}
