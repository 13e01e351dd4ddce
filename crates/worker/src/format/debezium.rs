//! The change events of Debezium, with or without their schema.

use super::position::Position;
use arrow::datatypes::{DataType, FieldRef, i256};
use arrow::temporal_conversions::{
    date32_to_datetime, time32ms_to_time, time64ns_to_time, time64us_to_time, timestamp_ms_to_datetime,
    timestamp_ns_to_datetime, timestamp_us_to_datetime,
};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use formats::json_text::JsonText;
use serde_json::Value;
use sql::{Error, Result, Table};

/// The connectors whose `before` never has placeholders. SQL Server and Db2 leave out large objects.
const WHOLE_ROWS: [&str; 2] = ["mysql", "mariadb"];

/// The row before and after a change, as JSON objects.
#[derive(Default)]
pub(crate) struct Event {
    pub(crate) before: Option<String>,
    pub(crate) after: Option<String>,
    /// Whether it updates or deletes a row.
    pub(crate) has_predecessor: bool,
    /// Unless its `source` rules it out, the database may log only a key. The other columns of `before` then have their
    /// defaults, zeros or nulls.
    pub(crate) may_have_placeholders: bool,
    pub(crate) snapshot: Option<Snapshot>,
    pub(crate) position: Option<Position>,
}

/// How Debezium has read a row from its table instead of from the log.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Snapshot {
    Whole,
    Incremental,
}

/// The columns of a table with change events.
pub(crate) struct Columns {
    fields: Vec<FieldRef>,
    /// Whether text gets a decimal or a time as the event has it. A script for Flink expects that.
    keeps_text: bool,
}

impl Columns {
    pub(super) fn of(table: &Table) -> Self {
        Self { fields: table.fields().to_vec(), keeps_text: table.value.is("schema-include") }
    }

    fn type_of(&self, name: &str) -> Option<&DataType> {
        self.fields.iter().find(|own| own.name() == name).map(|own| own.data_type())
    }

    /// A value as SQL writes it, if the schema of its row explains it and its column does not take it as it is.
    fn converted(&self, name: &str, value: JsonText<'_>, row: &Value) -> Option<String> {
        if let Some(DataType::Time32(_)) = self.type_of(name) {
            return time_of_day(value, field(row, name));
        }
        logical(value, field(row, name)).filter(|_| !self.takes_encoded(name, value))
    }

    fn takes_encoded(&self, name: &str, value: JsonText<'_>) -> bool {
        self.type_of(name).is_some_and(|own| {
            *own == DataType::Binary
                || (*own == DataType::Utf8 && self.keeps_text)
                || (own.is_numeric() && value.raw().parse::<i64>().is_ok())
        })
    }
}

/// The values of some columns of a row, or `None` if it lacks one.
pub(crate) fn key_of(row: &str, columns: &[String]) -> Option<String> {
    let row = JsonText::parse(row).ok()?;
    let values = columns.iter().map(|name| member(row, name).map(|value| value.raw()));
    Some(values.collect::<Option<Vec<_>>>()?.join(","))
}

pub(super) fn member<'a>(object: JsonText<'a>, name: &str) -> Option<JsonText<'a>> {
    object
        .members()?
        .find(|(key, _)| key.string().is_some_and(|key| key == name))
        .map(|(_, value)| value)
        .filter(|value| !value.is_null())
}

pub(crate) fn parse(whole: JsonText<'_>, columns: &Columns) -> Result<Event> {
    let payload = member(whole, "payload").filter(|_| member(whole, "op").is_none());
    let schema: Value = payload
        .and(member(whole, "schema"))
        .and_then(|schema| serde_json::from_str(schema.raw()).ok())
        .unwrap_or_default();
    let event = payload.unwrap_or(whole);
    let row =
        |name: &str| member(event, name).map(|row| with_logical_types(row, field(&schema, name), columns));
    let source = |name| member(member(event, "source")?, name)?.string();
    let may_have_placeholders = source("connector").is_none_or(|name| !WHOLE_ROWS.contains(&&*name));
    let processed = member(event, "ts_us").and_then(|micros| micros.raw().parse().ok());
    let position = member(event, "source")
        .filter(|source| !is_replication(*source))
        .and_then(|source| Position::of(source, processed));
    let plain = Event { may_have_placeholders, position, ..Event::default() };
    let change = |after, plain| Event { before: row("before"), after, has_predecessor: true, ..plain };
    match (member(event, "op").and_then(JsonText::string).as_deref(), row("after")) {
        (Some("c"), after @ Some(_)) => Ok(Event { after, ..plain }),
        // A replication repeats a row in a snapshot to replace it.
        (Some("r"), after @ Some(_)) if member(event, "source").is_some_and(is_replication) => {
            Ok(Event { after, ..plain })
        }
        (Some("r"), after @ Some(_)) => {
            let is_incremental = source("snapshot").is_some_and(|kind| kind == "incremental");
            let snapshot = Some(if is_incremental { Snapshot::Incremental } else { Snapshot::Whole });
            Ok(Event { after, snapshot, ..plain })
        }
        (Some("u"), after @ Some(_)) => Ok(change(after, plain)),
        (Some("d"), _) => Ok(change(None, plain)),
        (Some("t"), _) => Err(Error::new("the source table was truncated, and its rows stay here")),
        _ => Err(Error::new("expected a change event of Debezium, with `op` and `after`")),
    }
}

/// Whether a `source` has the members of Ottla's own replication, which has no `version`.
fn is_replication(source: JsonText<'_>) -> bool {
    let names = Vec::from_iter(source.members().into_iter().flatten().map(|(name, _)| name.raw()));
    matches!(names[..], [r#""connector""#, .., r#""lsn""#, r#""ts_ms""#]) && names.contains(&r#""txId""#)
}

/// A column of a table whose value in an event only its schema explains.
pub(crate) fn encoded_column(json: &[u8], table: &Table) -> Option<String> {
    let (whole, columns) = (JsonText::parse(str::from_utf8(json).ok()?).ok()?, Columns::of(table));
    let schema: Value = serde_json::from_str(member(whole, "schema")?.raw()).ok()?;
    let mut members = member(member(whole, "payload")?, "after")?.members()?;
    members.find_map(|(name, value)| {
        let name = name.string().filter(|name| columns.type_of(name).is_some())?;
        columns.converted(&name, value, field(&schema, "after")).map(|_| name.into_owned())
    })
}

fn field<'a>(schema: &'a Value, name: &str) -> &'a Value {
    schema["fields"]
        .as_array()
        .and_then(|fields| fields.iter().find(|field| field["field"] == name))
        .unwrap_or(&Value::Null)
}

/// Writes the decimals, dates and timestamps that a schema names as SQL does, unless their columns take the encoded form.
fn with_logical_types(row: JsonText<'_>, schema: &Value, columns: &Columns) -> String {
    let Some(members) = row.members().filter(|_| !schema.is_null()) else { return row.raw().to_owned() };
    let members = members.map(|(name, value)| {
        let column = name.string().unwrap_or_default();
        let converted = columns.converted(&column, value, schema);
        format!("{}:{}", name.raw(), converted.as_deref().unwrap_or(value.raw()))
    });
    format!("{{{}}}", members.collect::<Vec<_>>().join(","))
}

fn logical(value: JsonText<'_>, schema: &Value) -> Option<String> {
    let time = match schema["name"].as_str()?.rsplit('.').next()? {
        "Decimal" => return decimal(value, schema["parameters"]["scale"].as_str()?),
        "VariableScaleDecimal" => return decimal(member(value, "value")?, member(value, "scale")?.raw()),
        "Date" => return Some(format!("\"{}\"", date32_to_datetime(value.raw().parse().ok()?)?.date())),
        "Timestamp" => timestamp_ms_to_datetime,
        "MicroTimestamp" => timestamp_us_to_datetime,
        "NanoTimestamp" => timestamp_ns_to_datetime,
        _ => return None,
    };
    Some(format!("\"{}\"", time(value.raw().parse().ok()?)?))
}

fn time_of_day(value: JsonText<'_>, schema: &Value) -> Option<String> {
    let time = match schema["name"].as_str()?.rsplit('.').next()? {
        "Time" => time32ms_to_time(value.raw().parse().ok()?),
        "MicroTime" => time64us_to_time(value.raw().parse().ok()?),
        "NanoTime" => time64ns_to_time(value.raw().parse().ok()?),
        _ => None,
    };
    Some(format!("\"{}\"", time?))
}

/// The value is the base64 of an integer in two's complement.
pub(super) fn decimal(value: JsonText<'_>, scale: &str) -> Option<String> {
    let bytes = BASE64_STANDARD.decode(&*value.string()?).ok()?;
    let mut wide = [if *bytes.first()? < 0x80 { 0 } else { 0xff }; 32];
    wide.get_mut(32usize.checked_sub(bytes.len())?..)?.copy_from_slice(&bytes);
    Some(format!("{}E{}", i256::from_be_bytes(wide), -scale.parse::<i32>().ok()?))
}
