//! Tables: topics, files and sinks, with the columns that each of their records has.

use crate::encoding::{Encoding, Envelope, Format};
use crate::parser::{literal, primary_key, quote};
use crate::{Error, Result, types};
use arrow::datatypes::{DataType, Field, FieldRef, Schema, SchemaRef, TimeUnit};
use dataflow::{END, Idleness};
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
                "the metadata '{key}' is not supported: expected topic, timestamp, partition, offset or headers"
            ))),
        }
    }

    /// Its name in SQL.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Rowtime => "$rowtime",
            Self::Key => "$key",
            Self::Value => "$value",
            Self::Partition => "$partition",
            Self::Offset => "$offset",
            Self::Headers => "$headers",
        }
    }

    pub(crate) fn field(self) -> Field {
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

/// Where the rows of a table are.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Connector {
    /// In the records of a topic.
    Kafka,
    /// In the latest record of each key of a topic.
    UpsertKafka,
    /// They are posted to a URL.
    Http,
    /// They are written to an index.
    OpenSearch,
    /// They are written to a table of PostgreSQL.
    Jdbc,
    /// They are read from a table of PostgreSQL, and follow its changes.
    PostgresCdc,
}

pub(crate) const CONNECTORS: [(&str, Connector); 7] = [
    ("kafka", Connector::Kafka),
    ("upsert-kafka", Connector::UpsertKafka),
    ("http", Connector::Http),
    ("opensearch", Connector::OpenSearch),
    ("opensearch-2", Connector::OpenSearch),
    ("jdbc", Connector::Jdbc),
    ("postgres-cdc", Connector::PostgresCdc),
];

impl Connector {
    /// Whether its rows are in a topic.
    #[must_use]
    pub const fn is_topic(self) -> bool {
        matches!(self, Self::Kafka | Self::UpsertKafka)
    }

    /// Its name in `WITH`.
    #[must_use]
    pub fn name(self) -> &'static str {
        CONNECTORS.iter().find(|(_, one)| *one == self).map_or("", |(name, _)| name)
    }

    /// The options that it needs.
    pub(crate) const fn required(self) -> &'static [&'static str] {
        match self {
            Self::Kafka | Self::UpsertKafka => &[],
            Self::Http => &["url"],
            Self::OpenSearch => &["hosts", "index"],
            Self::Jdbc => &["url", "table-name", "username"],
            Self::PostgresCdc => &["hostname", "username", "database-name", "table-name"],
        }
    }
}

/// `scan.startup.mode`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Start {
    /// The log start offsets.
    #[default]
    Earliest,
    /// The last stable offsets.
    Latest,
    /// The committed offsets of a group.
    Group {
        /// The group.
        id: String,
        /// For a partition without one. `None` fails.
        resets_to_end: Option<bool>,
    },
    /// The first records from a timestamp on.
    Time(i64),
    /// Offsets by partition. Other partitions are read from their start.
    Offsets(BTreeMap<i32, i64>),
}

/// The columns in the key of a record.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RecordKey {
    /// `key.format`.
    pub encoding: Encoding,
    /// `key.fields`. Without them, the key has the primary key.
    pub(crate) fields: Vec<String>,
    /// What the columns' names have before those in the key.
    pub(crate) prefix: String,
    /// Whether the value lacks these columns.
    pub is_exclusive: bool,
}

/// What precedes the key of a change event's metadata in the name of its column.
pub const EVENT_METADATA: &str = "$value.";

/// A topic, a file or a sink, and how to read or write it.
#[derive(Clone, Debug)]
pub struct Table {
    /// Its name in SQL.
    pub name: String,
    /// The topic with its records, or the URL of a table in another system.
    pub topic: String,
    /// Whether a `CREATE TABLE` has declared it. Otherwise its columns are inferred.
    pub is_declared: bool,
    /// Whether that was a statement of the user, and not the job that writes its topic.
    pub is_declared_by_user: bool,
    /// Where its rows are.
    pub connector: Connector,
    /// How they are encoded in the values of a topic.
    pub value: Encoding,
    /// Likewise in its keys.
    pub record_key: RecordKey,
    /// The columns that are `NOT NULL`.
    pub(crate) required: Vec<String>,
    /// `sink.partitioner` is `fixed`.
    pub writes_one_partition: bool,
    /// The columns of its primary key.
    pub key: Vec<String>,
    /// The options of a connector that is not a topic.
    pub options: BTreeMap<String, String>,
    /// Whether it declares a `WATERMARK`.
    pub has_watermark: bool,
    /// Whether its watermark advances with the wall clock while it is idle.
    pub advances_when_idle: bool,
    /// Whether the watermark is held until the records that it has at the start are read.
    pub waits_for_backlog: bool,
    /// Its idle timeout, if that is set. Zero means never.
    pub(crate) idle_millis: Option<i64>,
    /// The field that is its event time, or `$rowtime`. `None` if that is computed.
    pub event_time: Option<String>,
    /// How far its declared watermark is behind the event time, if that is constant.
    pub delay_millis: Option<i64>,
    /// Where it is read from.
    pub start: Start,
    /// `scan.bounded.mode` is `latest-offset`: a query that follows its input ends all the same.
    pub is_bounded: bool,
    /// The inferred fields that have only been null or empty, each as the names that lead to it. Their types are a stand-in.
    pub untyped: Vec<Vec<String>>,
    /// The fields of the values, then the hidden columns, and then the metadata of change events.
    pub(crate) schema: SchemaRef,
    pub(crate) field_count: usize,
}

impl Start {
    /// The options of specific offsets, each after a comma. The others are not part of a declaration.
    #[must_use]
    pub fn options(&self) -> String {
        let offsets = if let Self::Offsets(offsets) = self { Vec::from_iter(offsets) } else { Vec::new() };
        let offsets = Vec::from_iter(
            offsets.into_iter().map(|(index, offset)| format!("partition:{index},offset:{offset}")),
        )
        .join(";");
        if offsets.is_empty() {
            offsets
        } else {
            format!(
                ", 'scan.startup.mode' = 'specific-offsets', 'scan.startup.specific-offsets' = '{offsets}'"
            )
        }
    }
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
            value: Encoding::default(),
            record_key: RecordKey::default(),
            required: Vec::new(),
            writes_one_partition: false,
            key: Vec::new(),
            is_declared_by_user: false,
            options: BTreeMap::new(),
            has_watermark: false,
            delay_millis: None,
            advances_when_idle: false,
            waits_for_backlog: true,
            idle_millis: None,
            event_time: Some(Hidden::Rowtime.name().to_owned()),
            start: Start::Earliest,
            field_count: schema.fields().len() - Hidden::ALL.len(),
            is_bounded: false,
            untyped: Vec::new(),
            schema,
        }
    }

    /// The same table with other columns. It has no metadata of change events.
    #[must_use]
    pub fn with_columns(&self, columns: Vec<Field>) -> Self {
        let Self { schema, field_count, .. } = Self::new(&self.name, columns, false);
        Self { schema, field_count, ..self.clone() }
    }

    /// The number of its columns that are not hidden.
    #[must_use]
    pub fn field_count(&self) -> usize {
        self.field_count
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
        matches!(self.connector, Connector::UpsertKafka | Connector::PostgresCdc) || self.envelope().is_some()
    }

    /// The `CREATE TABLE` that gives a topic with its name these columns, this key and this format.
    #[must_use]
    pub fn declaration(&self) -> String {
        self.declaration_with("")
    }

    /// The same, as the definition of a job has it.
    #[must_use]
    pub fn pinned(&self) -> String {
        self.declaration_with(&self.start.options())
    }

    /// The same, with more options.
    pub(crate) fn declaration_with(&self, last_options: &str) -> String {
        let elements = self.elements();
        let list = if elements.is_empty() { String::new() } else { format!(" ({})", elements.join(", ")) };
        let [connector, format] = [self.connector.name(), self.value.format.name()].map(literal);
        let is_needed = |(key, _): &(String, String)| self.has_layout_options() && key != "value.format";
        let more = self.layout_options().into_iter().filter(is_needed);
        let more: Vec<_> =
            more.map(|(key, value)| format!(", {} = {}", literal(&key), literal(&value))).collect();
        format!(
            "CREATE TABLE {}{list} WITH ('connector' = {connector}, 'format' = {format}{}{last_options})",
            quote(&self.name),
            more.concat()
        )
    }

    /// The options that say how its columns are encoded in records.
    pub(crate) fn layout_options(&self) -> BTreeMap<String, String> {
        let (RecordKey { encoding, prefix, is_exclusive, .. }, mut all) = (&self.record_key, BTreeMap::new());
        let has_key = !self.key_names().is_empty();
        for (part, Encoding { format, options, .. }) in
            [("value", &self.value)].into_iter().chain(has_key.then_some(("key", encoding)))
        {
            let format = format.name();
            all.insert(format!("{part}.format"), format.to_owned());
            let own = options
                .iter()
                .filter(|(name, _)| format.ends_with("json") || *name != crate::encoding::TIMESTAMP_FORMAT);
            all.extend(own.map(|(name, value)| (format!("{part}.{format}.{name}"), value.clone())));
        }
        all.extend(
            (has_key && self.connector == Connector::Kafka)
                .then(|| ("key.fields".to_owned(), self.key_names().join(";"))),
        );
        all.extend((!prefix.is_empty()).then(|| ("key.fields-prefix".to_owned(), prefix.clone())));
        all.extend(is_exclusive.then(|| ("value.fields-include".to_owned(), "EXCEPT_KEY".to_owned())));
        all
    }

    /// Whether its declaration needs more options than the connector and the format.
    pub(crate) fn has_layout_options(&self) -> bool {
        let RecordKey { encoding, fields, prefix, is_exclusive } = &self.record_key;
        let mut options = self.value.options.keys().chain(encoding.options.keys());
        !matches!(
            self.value.format,
            Format::Json | Format::Avro | Format::Raw | Format::Changelog(Envelope::Debezium)
        ) || options
            .any(|name| ![crate::encoding::TIMESTAMP_FORMAT, "schema-include"].contains(&name.as_str()))
            || encoding.format != Format::Json
            || !fields.is_empty()
            || !prefix.is_empty()
            || *is_exclusive
            || !matches!(self.start, Start::Earliest | Start::Latest)
            || self.idle_millis.is_some()
            || self.writes_one_partition
            || !self.event_metadata().is_empty()
    }

    pub(crate) fn has_topic_list(&self) -> bool {
        self.connector.is_topic() && self.topic.contains(';')
    }

    /// The kind of its change events, if its values are such.
    #[must_use]
    pub const fn envelope(&self) -> Option<Envelope> {
        if let Format::Changelog(envelope) = self.value.format { Some(envelope) } else { None }
    }

    /// The columns that come from a change event, beside its row.
    #[must_use]
    pub fn event_metadata(&self) -> &[FieldRef] {
        &self.schema.fields()[self.field_count + Hidden::ALL.len()..]
    }

    /// The positions of some of its columns.
    #[must_use]
    pub fn positions(&self, names: &[String]) -> Vec<usize> {
        names.iter().filter_map(|name| self.fields().iter().position(|field| field.name() == name)).collect()
    }

    /// The columns in the key of a record.
    #[must_use]
    pub fn key_names(&self) -> &[String] {
        if self.record_key.fields.is_empty() { &self.key } else { &self.record_key.fields }
    }

    /// Those columns as the key's format has them: without their prefix, and nullable unless they are `NOT NULL`.
    #[must_use]
    pub fn key_fields(&self) -> Vec<FieldRef> {
        self.positions(self.key_names())
            .into_iter()
            .map(|at| self.encoded(&self.fields()[at], &self.record_key.prefix))
            .collect()
    }

    /// Likewise the columns in the value.
    #[must_use]
    pub fn value_fields(&self) -> Vec<FieldRef> {
        let is_in_value =
            |field: &&FieldRef| !self.record_key.is_exclusive || !self.key_names().contains(field.name());
        self.fields().iter().filter(is_in_value).map(|field| self.encoded(field, "")).collect()
    }

    fn encoded(&self, field: &Field, prefix: &str) -> FieldRef {
        let name = field.name();
        let is_required = self.required.contains(name) || self.key.contains(name);
        Arc::new(Field::new(
            name.strip_prefix(prefix).unwrap_or(name),
            field.data_type().clone(),
            !is_required,
        ))
    }

    /// When its partitions are idle.
    #[must_use]
    pub const fn idleness(&self) -> Idleness {
        match self.idle_millis {
            Some(0) => Idleness { millis: END, empty_millis: END },
            Some(millis) => Idleness { millis, empty_millis: millis },
            None if self.advances_when_idle => Idleness::SHORT,
            None => Idleness::LONG,
        }
    }

    /// Its columns and its key as `CREATE TABLE` lists them.
    pub(crate) fn elements(&self) -> Vec<String> {
        let columns = self
            .fields()
            .iter()
            .map(|field| format!("{} {}", quote(field.name()), types::name(field.data_type())));
        columns.chain(primary_key(self.key.iter())).collect()
    }
}

impl TableSource for Table {
    fn schema(&self) -> SchemaRef {
        self.schema.clone()
    }
}
