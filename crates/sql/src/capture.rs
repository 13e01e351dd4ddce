//! The options of the connector `postgres-cdc`, which are those of Flink CDC.

use crate::parser::Setting;
use crate::{Error, Result, Table};

/// PostgreSQL's names have at most 63 bytes, and the worker appends 26.
const SLOT_PREFIX_MAX: usize = 37;

const DEFAULTS: [(&str, &str); 4] = [
    ("port", "5432"),
    ("schema-name", "public"),
    ("slot.name", "ottla"),
    ("debezium.database.sslmode", "prefer"),
];

impl Table {
    /// Returns a warning if the option does not have the effect that it has in Flink.
    pub(crate) fn capture_option(&mut self, option: &Setting) -> Result<Option<String>> {
        let Setting { key, value, span } = option;
        let require = |is_valid: bool, expected: &str| {
            let invalid = || Error::new(format!("'{key}' is invalid: expected {expected}")).at(*span);
            is_valid.then_some(()).ok_or_else(invalid)
        };
        let has_only = |others: &str| {
            !value.is_empty() && value.chars().all(|c| c.is_ascii_alphanumeric() || others.contains(c))
        };
        let mut warning = None;
        match key.as_str() {
            "hostname" => require(has_only("-._:"), "one host name or IP address")?,
            "port" => require(value.parse::<std::num::NonZeroU16>().is_ok(), "a number from 1 to 65535")?,
            "password" | "debezium.database.sslrootcert" => {
                require(!value.contains('\0'), "text without NUL")?
            }
            "username" | "database-name" | "schema-name" | "table-name" | "debezium.publication.name" => {
                let is_name = (1..64).contains(&value.len()) && !value.contains(char::is_control);
                require(is_name, "a name of 1 to 63 bytes")?;
            }
            "slot.name" => {
                require(
                    has_only("_") && value.len() <= SLOT_PREFIX_MAX && *value == value.to_lowercase(),
                    &format!("at most {SLOT_PREFIX_MAX} lowercase letters, digits and underscores"),
                )?;
                warning = Some(format!("each job has a slot of its own, whose name begins with {value}_"));
            }
            "debezium.database.sslmode" => {
                let mode = option.choose(&crate::SSL_MODES.map(|mode| (mode, mode)))?;
                require(mode == value, mode)?;
            }
            "ottla.source.guard" => {
                require(["required", "optional"].contains(&&**value), "required or optional")?
            }
            "decoding.plugin.name" => option.choose(&[("pgoutput", ())])?,
            "scan.startup.mode" => option.choose(&[("initial", ())])?,
            "changelog-mode" => option.choose(&[("all", ()), ("upsert", ())])?,
            _ if self.watermark_option(option)? => {}
            _ if key.starts_with("scan.incremental.snapshot.") => {
                warning = Some(format!("the option '{key}' has no effect: a snapshot is one transaction"));
            }
            _ => {
                return Err(
                    Error::unsupported(format!("the option '{key}' of the connector postgres-cdc")).at(*span)
                );
            }
        }
        self.options.insert(key.clone(), value.clone());
        Ok(warning)
    }

    /// Adds the defaults, and names the input.
    pub(crate) fn complete_capture(&mut self) -> Result<()> {
        if self.key.is_empty() {
            return Err(Error::new("the connector postgres-cdc needs a PRIMARY KEY (…) NOT ENFORCED"));
        }
        for (key, value) in DEFAULTS {
            self.options.entry(key.to_owned()).or_insert_with(|| value.to_owned());
        }
        let [host, port, database, schema, table] =
            ["hostname", "port", "database-name", "schema-name", "table-name"].map(|key| self.option(key));
        self.topic = format!("postgresql://{host}:{port}/{database}/{schema}.{table}");
        Ok(())
    }
}
