//! Tables that queries read: topics and files, with the columns that each of their records has.

use crate::parser::Setting;
use crate::{Error, Result, types};
use arrow::datatypes::{DataType, Field, Schema, SchemaRef, TimeUnit};
use datafusion_expr::TableSource;
use std::sync::Arc;

/// A column with the metadata of a record. `SELECT *` leaves these out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Hidden {
    /// The record's timestamp.
    Rowtime,
    /// Its key as text, or as `0x` and hexadecimal digits if it is not UTF-8.
    Key,
    /// Its value, in the same way.
    Value,
    /// Its partition.
    Partition,
    /// Its offset.
    Offset,
    /// Its headers.
    Headers,
}

impl Hidden {
    pub(crate) const ALL: [Self; 6] =
        [Self::Rowtime, Self::Key, Self::Value, Self::Partition, Self::Offset, Self::Headers];

    /// The hidden column with a name.
    #[must_use]
    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|hidden| hidden.name() == name)
    }

    /// The one for a key of Flink's `METADATA` columns.
    pub(crate) fn of_metadata(key: &str) -> Result<Self> {
        match key {
            "timestamp" => Ok(Self::Rowtime),
            "partition" => Ok(Self::Partition),
            "offset" => Ok(Self::Offset),
            "headers" => Ok(Self::Headers),
            _ => Err(Error::new(format!(
                "the metadata '{key}' is not supported: expected timestamp, partition, offset or headers"
            ))),
        }
    }

    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Rowtime => "$rowtime",
            Self::Key => "$key",
            Self::Value => "$value",
            Self::Partition => "$partition",
            Self::Offset => "$offset",
            Self::Headers => "$headers",
        }
    }

    fn field(self) -> Field {
        let data_type = match self {
            Self::Rowtime => types::timestamp(TimeUnit::Millisecond, true),
            Self::Key | Self::Value => DataType::Utf8,
            Self::Partition => DataType::Int32,
            Self::Offset => DataType::Int64,
            Self::Headers => types::map(DataType::Binary),
        };
        Field::new(self.name(), data_type, true)
    }
}

/// A topic or a file, and how to read it.
#[derive(Clone, Debug)]
pub struct Table {
    /// Its name in SQL.
    pub name: String,
    /// The topic with its records.
    pub topic: String,
    /// Whether a `CREATE TABLE` has declared it. Otherwise its columns are inferred, and a compacted topic is an upsert table.
    pub is_declared: bool,
    /// `scan.startup.mode` is `latest-offset`.
    pub starts_at_end: bool,
    /// `scan.bounded.mode` is `latest-offset`: a query that follows its input ends all the same.
    pub is_bounded: bool,
    /// The fields of the values, and then the hidden columns.
    schema: SchemaRef,
}

impl Table {
    /// The table of the topic or the file with this name.
    pub(crate) fn new(name: &str, fields: Vec<Field>, is_declared: bool) -> Self {
        let visible = fields.into_iter().filter(|field| Hidden::named(field.name()).is_none());
        let schema = Arc::new(Schema::new(visible.chain(Hidden::ALL.map(Hidden::field)).collect::<Vec<_>>()));
        let (name, topic) = (name.to_owned(), name.to_owned());
        Self { name, topic, is_declared, starts_at_end: false, is_bounded: false, schema }
    }

    /// The number of its columns that are not hidden.
    #[must_use]
    pub fn field_count(&self) -> usize {
        self.schema.fields().len() - Hidden::ALL.len()
    }

    /// Applies an option of `WITH`. Returns a warning if it has no effect.
    pub(crate) fn configure(&mut self, Setting { key, value, span }: &Setting) -> Result<Option<String>> {
        let choose = |allowed: &[&str]| {
            let wrong = || {
                Error::new(format!("'{key}' = '{value}' is not supported: expected {}", allowed.join(" or ")))
            };
            allowed.iter().position(|one| one == value).ok_or_else(|| wrong().at(*span))
        };
        match key.as_str() {
            "topic" if value.contains(';') => return Err(Error::unsupported("a list of topics").at(*span)),
            "topic" => self.topic.clone_from(value),
            "scan.startup.mode" => self.starts_at_end = choose(&["earliest-offset", "latest-offset"])? == 1,
            "scan.bounded.mode" => self.is_bounded = choose(&["unbounded", "latest-offset"])? == 1,
            "connector" => _ = choose(&["kafka"])?,
            // Each record says whether it has a schema, and both forms of timestamps are read.
            "format" | "value.format" => _ = choose(&["json", "avro-confluent"])?,
            "json.timestamp-format.standard" | "value.json.timestamp-format.standard" => {
                _ = choose(&["SQL", "ISO-8601"])?
            }
            _ if key.ends_with("json.ignore-parse-errors") => {
                let message =
                    format!("the option '{key}' is not supported: use SET 'ottla.on-error' = 'skip'");
                return Err(Error::new(message).at(*span));
            }
            _ if key.starts_with("properties.") || key.ends_with("avro-confluent.url") => {
                return Ok(Some(format!(
                    "the option '{key}' has no effect: tables are read from this cluster, as the current user"
                )));
            }
            _ => return Err(Error::unsupported(format!("the option '{key}'")).at(*span)),
        }
        Ok(None)
    }
}

impl TableSource for Table {
    fn schema(&self) -> SchemaRef {
        self.schema.clone()
    }
}
