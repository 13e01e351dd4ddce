//! Tables: topics, files and sinks, with the columns that each of their records has.

use crate::connector::{Connector, Format};
use crate::parser::{literal, quote};
use crate::{Error, Result, types};
use arrow::datatypes::{DataType, Field, FieldRef, Schema, SchemaRef, TimeUnit};
use datafusion_expr::TableSource;
use std::collections::BTreeMap;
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

/// A topic, a file or a sink, and how to read or write it.
#[derive(Clone, Debug)]
pub struct Table {
    /// Its name in SQL.
    pub name: String,
    /// The topic with its records, or the URL of a table in another system.
    pub topic: String,
    /// Whether a `CREATE TABLE` has declared it. Otherwise its columns are inferred.
    pub is_declared: bool,
    /// Where its rows are.
    pub connector: Connector,
    /// How they are encoded in a topic.
    pub format: Format,
    /// Whether timestamps are written with a `T` in place of the space.
    pub has_iso_times: bool,
    /// The columns of its primary key.
    pub key: Vec<String>,
    /// The options of a connector that is not a topic.
    pub options: BTreeMap<String, String>,
    /// Whether it declares a `WATERMARK`.
    pub(crate) has_watermark: bool,
    /// Whether its watermark advances with the wall clock while it is idle.
    pub advances_when_idle: bool,
    /// `scan.startup.mode` is `latest-offset`.
    pub starts_at_end: bool,
    /// `scan.bounded.mode` is `latest-offset`: a query that follows its input ends all the same.
    pub is_bounded: bool,
    /// The fields of the values, and then the hidden columns.
    pub(crate) schema: SchemaRef,
}

impl Table {
    /// The table of the topic or the file with this name.
    pub(crate) fn new(name: &str, fields: Vec<Field>, is_declared: bool) -> Self {
        let visible = fields.into_iter().filter(|field| Hidden::named(field.name()).is_none());
        let schema = Arc::new(Schema::new(visible.chain(Hidden::ALL.map(Hidden::field)).collect::<Vec<_>>()));
        let (name, topic) = (name.to_owned(), name.to_owned());
        Self {
            name,
            topic,
            is_declared,
            connector: Connector::Kafka,
            format: Format::Json,
            has_iso_times: false,
            key: Vec::new(),
            options: BTreeMap::new(),
            has_watermark: false,
            advances_when_idle: false,
            starts_at_end: false,
            is_bounded: false,
            schema,
        }
    }

    /// The number of its columns that are not hidden.
    #[must_use]
    pub fn field_count(&self) -> usize {
        self.schema.fields().len() - Hidden::ALL.len()
    }

    /// The columns that are not hidden.
    #[must_use]
    pub fn fields(&self) -> &[FieldRef] {
        &self.schema.fields()[..self.field_count()]
    }

    /// The value of an option of its connector. Empty if that is not set.
    #[must_use]
    pub fn option(&self, key: &str) -> &str {
        self.options.get(key).map_or("", String::as_str)
    }

    /// Whether its rows can be updated and deleted.
    #[must_use]
    pub fn is_updating(&self) -> bool {
        matches!(self.connector, Connector::UpsertKafka | Connector::PostgresCdc)
            || self.format == Format::Debezium
    }

    /// The `CREATE TABLE` that gives a topic with its name these columns, this key and this format.
    #[must_use]
    pub fn declaration(&self) -> String {
        let elements = self.elements();
        let list = if elements.is_empty() { String::new() } else { format!(" ({})", elements.join(", ")) };
        let [connector, format] = [self.connector.name(), self.format.name()].map(literal);
        format!(
            "CREATE TABLE {}{list} WITH ('connector' = {connector}, 'format' = {format})",
            quote(&self.name)
        )
    }

    /// Its columns and its key as `CREATE TABLE` lists them.
    pub(crate) fn elements(&self) -> Vec<String> {
        let columns = self
            .fields()
            .iter()
            .map(|field| format!("{} {}", quote(field.name()), types::name(field.data_type())));
        let key: Vec<_> = self.key.iter().map(|name| quote(name)).collect();
        columns
            .chain((!key.is_empty()).then(|| format!("PRIMARY KEY ({}) NOT ENFORCED", key.join(", "))))
            .collect()
    }
}

impl TableSource for Table {
    fn schema(&self) -> SchemaRef {
        self.schema.clone()
    }
}
