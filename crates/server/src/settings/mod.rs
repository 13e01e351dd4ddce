//! Reads settings from a file in the syntax of Kafka's `server.properties`, the environment, and the command line.

mod bitnami;
pub mod dev;
mod environment;
pub mod formatted;
mod properties;
mod providers;
mod sources;
mod validation;

pub use environment::{has_kafka_variables, in_variables, is_for_start_script};
pub use properties::{parse_properties, to_java_properties, to_properties};
pub use providers::provide;
pub use sources::{Rendered, Sources, read_jaas, render};
pub use validation::{Checked, Validation, validate};

use cluster::config::{ConfigError, Overrides};
use properties::Dialect;
use std::path::Path;

/// Settings that cannot be used, with what to do.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct SettingsError(pub String);

impl From<ConfigError> for SettingsError {
    fn from(error: ConfigError) -> Self {
        Self(error.0)
    }
}

/// Reads the properties file of a client. librdkafka has no escapes, so backslashes stay unless Java would write them.
///
/// # Errors
/// When the file cannot be read, or a line is no `key=value`.
pub fn read_file(path: &Path) -> Result<Overrides, SettingsError> {
    parse_properties(&read_text(path)?).map_err(|line| SettingsError(format!("{}: {line}", path.display())))
}

/// Reads a properties file as Java does.
///
/// # Errors
/// When the file cannot be read, or has a malformed escape.
pub fn read_java_file(path: &Path) -> Result<Overrides, SettingsError> {
    properties::parse(&read_text(path)?, Dialect::Java)
        .map_err(|line| SettingsError(format!("{}: {line}", path.display())))
}

fn read_text(path: &Path) -> Result<String, SettingsError> {
    std::fs::read(path)
        .and_then(|bytes| input::text::decode_or_latin1(&bytes))
        .map_err(|error| SettingsError(format!("Cannot read the config file {}: {error}", path.display())))
}

/// Reads a properties file that a request names, which may be a device, a pipe or a log segment.
pub(crate) fn read_requested_file(file: &str) -> Result<Overrides, String> {
    const BYTES_MAX: u64 = 1 << 20;
    if std::fs::metadata(file).is_ok_and(|found| !found.is_file() || found.len() > BYTES_MAX) {
        return Err(format!("{file}: expected a regular file of at most {BYTES_MAX} bytes"));
    }
    read_file(Path::new(file)).map_err(|error| error.0)
}

/// Parses the `key=value` of a `--set`.
///
/// # Errors
/// When there is no `=`.
pub fn parse_set(text: &str) -> Result<(String, String), SettingsError> {
    let (key, value) = text.split_once('=').ok_or_else(|| {
        SettingsError(format!("--set {text}: expected key=value, for instance --set num.partitions=3"))
    })?;
    Ok((key.trim().to_owned(), value.trim().to_owned()))
}

#[cfg(test)]
pub(crate) fn resolve(settings: &Overrides) -> Result<cluster::config::NodeConfig, ConfigError> {
    let none = Overrides::new();
    cluster::config::NodeConfig::resolve(&cluster::config::Layers {
        broker: &none,
        cluster: &none,
        fixed: settings,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_of_other_editors_are_read() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let expected = [("a.b", "h:ö"), ("c.d", "")].map(|(key, value)| (key.to_owned(), value.to_owned()));
        for bytes in [&b"# \xdf\ra.b h:\xf6\rc.d\r"[..], "\u{feff}a.b=h:ö\r\nc.d =\r\n".as_bytes()] {
            std::fs::write(&file, bytes).unwrap();
            assert_eq!(read_file(file.path()).unwrap(), expected.clone().into());
        }
    }
}
