//! The options of `WITH`: where the rows of a table are, and in which format.

use crate::parser::Setting;
use crate::{Error, Result, Table};
use input::sql_options::{HEADER_PREFIX, is_secret};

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

/// How a row is the value of a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    /// A JSON object. For reading, also a value with a schema.
    Json,
    /// The same for reading. It is written with a schema of the registry.
    Avro,
    /// A change event of Debezium.
    Debezium,
    /// Its only column, as text.
    Raw,
}

const CONNECTORS: [(&str, Connector); 7] = [
    ("kafka", Connector::Kafka),
    ("upsert-kafka", Connector::UpsertKafka),
    ("http", Connector::Http),
    ("opensearch", Connector::OpenSearch),
    ("opensearch-2", Connector::OpenSearch),
    ("jdbc", Connector::Jdbc),
    ("postgres-cdc", Connector::PostgresCdc),
];
const FORMATS: [(&str, Format); 4] = [
    ("json", Format::Json),
    ("avro-confluent", Format::Avro),
    ("debezium-json", Format::Debezium),
    ("raw", Format::Raw),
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
        name_of(&CONNECTORS, self)
    }

    /// The options that it needs.
    const fn required(self) -> &'static [&'static str] {
        match self {
            Self::Kafka | Self::UpsertKafka => &[],
            Self::Http => &["url"],
            Self::OpenSearch => &["hosts", "index"],
            Self::Jdbc => &["url", "table-name", "username"],
            Self::PostgresCdc => &["hostname", "username", "database-name", "table-name"],
        }
    }
}

impl Format {
    pub(crate) fn name(self) -> &'static str {
        name_of(&FORMATS, self)
    }
}

fn name_of<T: PartialEq + Copy>(names: &[(&'static str, T)], wanted: T) -> &'static str {
    names.iter().find(|(_, one)| *one == wanted).map_or("", |(name, _)| name)
}

impl Setting {
    pub(crate) fn choose<T: Copy>(&self, allowed: &[(&str, T)]) -> Result<T> {
        let Self { key, value, span } = self;
        allowed.iter().find(|(name, _)| name == value).map(|(_, chosen)| *chosen).ok_or_else(|| {
            let names: Vec<_> = allowed.iter().map(|(name, _)| *name).collect();
            Error::new(format!("'{key}' = '{value}' is not supported: expected {}", names.join(" or ")))
                .at(*span)
        })
    }
}

impl Table {
    /// Applies the options of `WITH`, and returns warnings about those without an effect.
    pub(crate) fn configure(&mut self, options: &[Setting]) -> Result<Vec<String>> {
        let connector = options.iter().rfind(|option| option.key == "connector");
        let chosen = connector.map(|option| option.choose(&CONNECTORS)).transpose()?;
        self.connector = chosen.unwrap_or(Connector::Kafka);
        let mut warnings = Vec::new();
        for option in options.iter().filter(|option| option.key != "connector") {
            warnings.extend(if self.connector.is_topic() {
                self.topic_option(option)?
            } else if self.connector == Connector::PostgresCdc {
                self.capture_option(option)?
            } else {
                self.sink_option(option)?
            });
        }
        if let Some(key) = self.connector.required().iter().find(|key| !self.options.contains_key(**key)) {
            return Err(Error::new(format!(
                "the connector {} needs the option '{key}'",
                self.connector.name()
            )));
        }
        match (chosen, self.format) {
            (Some(Connector::PostgresCdc), _) => self.complete_capture().map(|()| warnings),
            (Some(Connector::UpsertKafka), Format::Debezium) => {
                Err(Error::new("debezium-json needs the connector kafka"))
            }
            (_, Format::Debezium) => Ok(warnings),
            (Some(Connector::Kafka), _) if !self.key.is_empty() => Err(Error::new(
                "a table with a PRIMARY KEY needs the connector upsert-kafka, or the format debezium-json",
            )),
            (None, _) if !self.key.is_empty() => {
                self.connector = Connector::UpsertKafka;
                Ok(warnings)
            }
            _ => Ok(warnings),
        }
    }

    fn topic_option(&mut self, option: &Setting) -> Result<Option<String>> {
        let Setting { key, value, span } = option;
        match key.as_str() {
            "topic" if value.contains(';') => return Err(Error::unsupported("a list of topics").at(*span)),
            "topic" => self.topic.clone_from(value),
            "scan.startup.mode" => {
                self.starts_at_end = option.choose(&[("earliest-offset", false), ("latest-offset", true)])?
            }
            "scan.bounded.mode" => {
                self.is_bounded = option.choose(&[("unbounded", false), ("latest-offset", true)])?
            }
            "ottla.watermark.advance-when-idle" => {
                self.advances_when_idle = option.choose(&[("true", true), ("false", false)])?
            }
            "format" | "value.format" => self.format = option.choose(&FORMATS)?,
            "key.format" if self.connector == Connector::UpsertKafka || !self.key.is_empty() => {
                option.choose(&[("json", ())])?
            }
            "value.fields-include" => option.choose(&[("ALL", ())])?,
            "scan.watermark.emit.strategy" => option.choose(&[("on-event", ())])?,
            "sink.delivery-guarantee" => option.choose(&[("exactly-once", ())])?,
            // Both forms are read, and so are events with and without a schema.
            _ if key.ends_with("json.timestamp-format.standard") => {
                self.has_iso_times = option.choose(&[("SQL", false), ("ISO-8601", true)])?;
            }
            _ if key.ends_with("debezium-json.schema-include") => {
                option.choose(&[("true", ()), ("false", ())])?
            }
            _ if key.ends_with("json.ignore-parse-errors") => {
                let message =
                    format!("the option '{key}' is not supported: use SET 'ottla.on-error' = 'skip'");
                return Err(Error::new(message).at(*span));
            }
            _ if key.starts_with("properties.") || key.ends_with("avro-confluent.url") => {
                return Ok(Some(format!(
                    "the option '{key}' has no effect: tables and schemas are those of this cluster, with the current user"
                )));
            }
            _ => return Err(Error::unsupported(format!("the option '{key}'")).at(*span)),
        }
        Ok(None)
    }

    fn sink_option(&mut self, option: &Setting) -> Result<Option<String>> {
        let Setting { key, value, span } = option;
        let is_header = self.connector == Connector::Http && key.starts_with(HEADER_PREFIX);
        let authority =
            value.split_once("://").map(|(_, rest)| rest.split(['/', '?']).next().unwrap_or(rest));
        if key == "format" && self.connector != Connector::Jdbc {
            option.choose(&[("json", ())])?;
        } else if !is_header
            && !self.connector.required().iter().chain(&["username", "password"]).any(|known| known == key)
        {
            return Err(Error::unsupported(format!(
                "the option '{key}' of the connector {}",
                self.connector.name()
            ))
            .at(*span));
        } else if !is_secret(key)
            && authority.is_some_and(|authority| authority.contains('@') || value.contains("password="))
        {
            return Err(Error::new(format!(
                "'{key}' is not stored encrypted: use the options 'username' and 'password'"
            ))
            .at(*span));
        }
        self.options.insert(key.clone(), value.clone());
        let has_query = self.connector == Connector::Http && key == "url" && value.contains('?');
        Ok(has_query.then(|| "the 'url' is stored and shown as it is: put a token into a header".to_owned()))
    }
}
