//! The options of `WITH`: where the rows of a table are, and in which format.

use crate::parser::Setting;
use crate::table::{CONNECTORS, Connector};
use crate::{Error, Result, Table};
use input::sql_options::{HEADER_PREFIX, is_secret};

impl Connector {
    /// The options that only this sink has.
    const fn own_options(self) -> &'static [&'static str] {
        match self {
            Self::Http => &["sink.concurrency", "sink.concurrency.key", "sink.dead-letter-statuses"],
            Self::OpenSearch => &["data-stream"],
            Self::Jdbc => &[DELIVERY_OPTION],
            Self::Kafka | Self::UpsertKafka | Self::PostgresCdc => &[],
        }
    }
}

/// The option of `http` and `opensearch` that names a file with a private CA.
pub const CA_FILE_OPTION: &str = "ssl.ca.location";
/// The option with which `jdbc` may write a row without a key twice, and needs no table for its deliveries.
pub const DELIVERY_OPTION: &str = "sink.delivery-guarantee";
/// The values of libpq's `sslmode`, from the weakest.
pub const SSL_MODES: [&str; 6] = ["disable", "allow", "prefer", "require", "verify-ca", "verify-full"];

impl Table {
    /// Applies the options of `WITH`, and returns warnings about those without an effect.
    pub(crate) fn configure(&mut self, options: &[Setting]) -> Result<Vec<String>> {
        let connector = options.iter().rfind(|option| option.key == "connector");
        let chosen = connector.map(|option| option.choose(&CONNECTORS)).transpose()?;
        self.connector = chosen.unwrap_or(Connector::Kafka);
        let is_topic = self.connector.is_topic();
        let mut warnings = if is_topic { self.configure_topic(options)? } else { Vec::new() };
        for option in options.iter().filter(|option| option.key != "connector" && !is_topic) {
            warnings.extend(if self.connector == Connector::PostgresCdc {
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
        match (chosen, self.envelope()) {
            (Some(Connector::PostgresCdc), _) => self.complete_capture().map(|()| warnings),
            (Some(Connector::UpsertKafka), Some(_)) => {
                Err(Error::new(format!("{} needs the connector kafka", self.value.format.name())))
            }
            (_, Some(_)) => Ok(warnings),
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

    fn sink_option(&mut self, option: &Setting) -> Result<Option<String>> {
        let Setting { key, value, span } = option;
        let is_header = self.connector == Connector::Http && key.starts_with(HEADER_PREFIX);
        let authority =
            value.split_once("://").map(|(_, rest)| rest.split(['/', '?']).next().unwrap_or(rest));
        if ["sink.parallelism", "sink.buffer-flush.", "sink.bulk-flush.", "sink.max-retries", "driver"]
            .iter()
            .any(|start| key.starts_with(start))
        {
            return Ok(Some(format!(
                "the option '{key}' has no effect: a job sends its rows after each commit, and retries"
            )));
        } else if key == "format" && self.connector != Connector::Jdbc {
            option.choose(&[("json", ())])?;
        } else if key == DELIVERY_OPTION && self.connector == Connector::Jdbc {
            let chosen = option.choose(&["exactly-once", "at-least-once"].map(|name| (name, name)))?;
            self.options.insert(key.clone(), chosen.to_owned());
            return Ok(None);
        } else if !is_header
            && (key != CA_FILE_OPTION || self.connector == Connector::Jdbc)
            && !self.connector.own_options().contains(&key.as_str())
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
