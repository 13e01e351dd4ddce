//! The formats of record keys and values, and their options.

use crate::parser::Setting;
use crate::{Error, Result, types};
use arrow::datatypes::{DataType, FieldRef};
use std::collections::BTreeMap;

/// How columns are the key or the value of a record.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Format {
    /// A JSON object. For reading, also a value with a schema of the registry.
    #[default]
    Json,
    /// The same for reading. It is written as Avro, with a schema of the registry.
    Avro,
    /// Likewise, as Protobuf.
    Protobuf,
    /// Likewise, as JSON with a JSON Schema.
    JsonSchema,
    /// Avro without a registry. Its schema follows from the columns.
    PlainAvro,
    /// One line of CSV.
    Csv,
    /// The bytes of the only column.
    Raw,
    /// A change event with rows in JSON.
    Changelog(Envelope),
}

/// The tool whose change events a table has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Envelope {
    /// Debezium.
    Debezium,
    /// Debezium with Avro, which is only read.
    DebeziumAvro,
    /// Canal.
    Canal,
    /// Oracle GoldenGate.
    Ogg,
    /// Maxwell.
    Maxwell,
}

pub(crate) const FORMATS: [(&str, Format); 12] = [
    ("json", Format::Json),
    ("csv", Format::Csv),
    ("raw", Format::Raw),
    ("avro", Format::PlainAvro),
    ("avro-confluent", Format::Avro),
    ("proto-registry", Format::Protobuf),
    ("json-registry", Format::JsonSchema),
    ("debezium-json", Format::Changelog(Envelope::Debezium)),
    ("debezium-avro-confluent", Format::Changelog(Envelope::DebeziumAvro)),
    ("canal-json", Format::Changelog(Envelope::Canal)),
    ("ogg-json", Format::Changelog(Envelope::Ogg)),
    ("maxwell-json", Format::Changelog(Envelope::Maxwell)),
];

/// The option for the form in which JSON timestamps are written. Both are read.
pub(crate) const TIMESTAMP_FORMAT: &str = "timestamp-format.standard";
/// Says that the events of Debezium find their rows by `before`, as they always do in a declared table without a primary key.
pub const IGNORE_RECORD_KEY: &str = "ignore-record-key";
const BOOLEAN: &[&str] = &["true", "false"];

/// A format with its options.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Encoding {
    /// The format.
    pub format: Format,
    /// The id of the schema against which Avro records are resolved.
    pub reader_id: Option<i32>,
    /// Whether an option has the URL of a registry, which need not be that of this cluster.
    pub names_registry: bool,
    /// By their names without the format's.
    pub(crate) options: BTreeMap<String, String>,
}

impl Format {
    /// Its name in `WITH`.
    #[must_use]
    pub fn name(self) -> &'static str {
        FORMATS.iter().find(|(_, format)| *format == self).map_or("", |(name, _)| name)
    }
}

impl Envelope {
    /// Where an event has the metadata with a key, and whether that is a time.
    #[must_use]
    pub fn metadata(self, key: &str) -> Option<(&'static [&'static str], bool)> {
        let path: &[&str] = match (self, key) {
            (Self::Debezium | Self::DebeziumAvro, "ingestion-timestamp") => &["ts_ms"],
            (Self::Debezium | Self::DebeziumAvro, "source.timestamp") => &["source", "ts_ms"],
            (Self::Debezium | Self::DebeziumAvro, "source.database") => &["source", "db"],
            (Self::Debezium | Self::DebeziumAvro, "source.schema") => &["source", "schema"],
            (Self::Debezium | Self::DebeziumAvro, "source.table") => &["source", "table"],
            (Self::Debezium | Self::DebeziumAvro, "source.properties") => &["source"],
            (Self::Canal | Self::Maxwell, "database") => &["database"],
            (Self::Canal | Self::Maxwell | Self::Ogg, "table") => &["table"],
            (Self::Canal | Self::Maxwell, "ingestion-timestamp") => &["ts"],
            (Self::Canal, "event-timestamp") => &["es"],
            (Self::Canal, "sql-type") => &["sqlType"],
            (Self::Canal, "pk-names") => &["pkNames"],
            (Self::Maxwell, "primary-key-columns") => &["primary_key_columns"],
            (Self::Ogg, "primary-keys") => &["primary_keys"],
            (Self::Ogg, "ingestion-timestamp") => &["current_ts"],
            (Self::Ogg, "event-timestamp") => &["op_ts"],
            _ => return None,
        };
        Some((path, key.ends_with("timestamp")))
    }
}

impl Encoding {
    /// JSON with ISO 8601 timestamps.
    #[must_use]
    pub fn iso_json() -> Self {
        Self { options: [(TIMESTAMP_FORMAT.to_owned(), "ISO-8601".to_owned())].into(), ..Self::default() }
    }

    /// The value of an option.
    #[must_use]
    pub fn option(&self, name: &str) -> Option<&str> {
        self.options.get(name).map(String::as_str)
    }

    /// Whether an option is `true`.
    #[must_use]
    pub fn is(&self, name: &str) -> bool {
        self.option(name) == Some("true")
    }

    /// Whether timestamps are written with a `T` in place of the space.
    #[must_use]
    pub fn has_iso_times(&self) -> bool {
        self.option(TIMESTAMP_FORMAT) == Some("ISO-8601")
    }

    /// The character that an option of CSV gives, which may be escaped as in Java.
    #[must_use]
    pub fn character(&self, name: &str) -> Option<u8> {
        match self.option(name)? {
            "\\t" => Some(b'\t'),
            text if text.len() == 1 => text.bytes().next(),
            text => u8::from_str_radix(text.strip_prefix("\\u00")?, 16).ok().filter(u8::is_ascii),
        }
    }

    /// Applies the option `FORMAT.name`. Returns why it has no effect, if so.
    pub(crate) fn configure(
        &mut self,
        format: &str,
        name: &str,
        option: &Setting,
    ) -> Result<Option<&'static str>> {
        let (is_json, is_csv) = (format.ends_with("json"), format == "csv");
        let has_registry = format.ends_with("-confluent") || format.ends_with("-registry");
        let name = name.strip_prefix("schema-registry.").unwrap_or(name);
        let is_character =
            is_csv && ["field-delimiter", "quote-character", "escape-character"].contains(&name);
        let is_connection = ["url", "basic-auth", "bearer-auth", "ssl", "properties"]
            .iter()
            .any(|start| name.starts_with(start));
        let allowed: &[&str] = match name {
            TIMESTAMP_FORMAT if is_json => &["SQL", "ISO-8601"],
            "ignore-parse-errors" if is_json || is_csv => BOOLEAN,
            "fail-on-missing-field" | "encode.ignore-null-fields" | "schema-include" if is_json => BOOLEAN,
            "encode.decimal-as-plain-number" | "write-bigdecimal-in-scientific-notation" => {
                return Ok(Some("decimals are written without an exponent"));
            }
            "map-null-key.mode" | "map-null-key.literal" if is_json => {
                return Ok(Some("a MAP has no NULL keys"));
            }
            "decode.json-parser.enabled" | "codec" => return Ok(Some("it only tunes Flink")),
            "disable-quote-character" | "allow-comments" if is_csv => BOOLEAN,
            "array-element-delimiter" if is_csv && !option.value.is_empty() => &[],
            "null-literal" if is_csv => &[],
            "database.include" | "table.include" if format == "canal-json" => &[],
            IGNORE_RECORD_KEY if format.starts_with("debezium-") && option.value == "false" => {
                return Ok(Some("only a PRIMARY KEY identifies the rows of a declared table"));
            }
            IGNORE_RECORD_KEY if format.starts_with("debezium-") => BOOLEAN,
            "charset" if format == "raw" => &["UTF-8"],
            "endianness" if format == "raw" => &["big-endian", "little-endian"],
            "encoding" if format == "avro" => &["binary"],
            "timestamp_mapping.legacy" if format == "avro" => BOOLEAN,
            "schema" if format == "avro-confluent" => &[],
            "subject"
                if has_registry
                    && option
                        .value
                        .bytes()
                        .all(|byte| byte.is_ascii_alphanumeric() || b"._-:".contains(&byte)) =>
            {
                &[]
            }
            _ if is_character => &[],
            _ if has_registry && is_connection => {
                self.names_registry |= name == "url";
                return Ok(Some("schemas are those of this cluster's registry"));
            }
            _ => return Err(Error::unsupported(format!("the option '{}'", option.key)).at(option.span)),
        };
        let allowed: Vec<_> = allowed.iter().map(|value| (*value, *value)).collect();
        let value = if allowed.is_empty() { &option.value } else { option.choose(&allowed)? };
        if format != self.format.name() && name != TIMESTAMP_FORMAT {
            return Ok(Some("the table has another format"));
        }
        self.options.insert(name.to_owned(), value.to_owned());
        if is_character && self.character(name).is_none() {
            return Err(Error::new(format!("'{}' has to be one ASCII character", option.key)).at(option.span));
        }
        Ok(None)
    }

    /// Fails if the format cannot have these columns.
    pub(crate) fn check(&self, fields: &[FieldRef]) -> Result<()> {
        let is_raw = |of: &DataType| {
            of.is_integer()
                || of.is_floating()
                || [DataType::Utf8, DataType::Binary, DataType::Boolean].contains(of)
        };
        if self.format == Format::Raw && !matches!(fields, [only] if is_raw(only.data_type())) {
            return Err(Error::new(
                "the format raw needs exactly one column: STRING, BYTES, BOOLEAN, an integer, FLOAT or DOUBLE",
            ));
        }
        let is_deep = |field: &&FieldRef| {
            let of = field.data_type();
            types::map_value(of).is_some()
                || matches!(of, DataType::List(element) if element.data_type().is_nested())
                || matches!(of, DataType::Struct(parts) if parts.iter().any(|part| part.data_type().is_nested()))
        };
        fields.iter().find(is_deep).filter(|_| self.format == Format::Csv).map_or(Ok(()), |field| {
            Err(Error::new(format!(
                "the format csv cannot have `{}`: it has no MAP, and one level of ARRAY or ROW",
                field.name()
            )))
        })
    }
}
