//! Reads settings from a file in the syntax of Kafka's `server.properties`, the environment, and the command line.

mod bitnami;
pub mod dev;
mod environment;
pub mod formatted;
mod java;
mod providers;
mod sources;
mod validation;

pub use environment::{has_kafka_variables, in_variables, is_for_start_script};
pub use java::to_java_properties;
pub use providers::provide;
pub use sources::{Rendered, Sources, read_jaas, render};
pub use validation::{Checked, Validation, validate};

use cluster::config::{ConfigError, Overrides};
use std::fmt;
use std::path::Path;

/// Settings that cannot be used, with what to do.
#[derive(Debug)]
pub struct SettingsError(pub String);

impl fmt::Display for SettingsError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for SettingsError {}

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
    java::parse(&read_text(path)?).map_err(|line| SettingsError(format!("{}: {line}", path.display())))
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

/// Parses `key=value` lines; `#` and `!` begin comments, a backslash at the end continues a line.
///
/// # Errors
/// Has the number of a line that is none, and not its text, which may be secret.
pub fn parse_properties(text: &str) -> Result<Overrides, String> {
    let mut settings = Overrides::new();
    let mut lines = (1..).zip(text.trim_start_matches('\u{feff}').lines());
    while let Some((number, line)) = lines.next() {
        let mut line = line.trim_start().to_owned();
        if line.is_empty() || line.starts_with(['#', '!']) {
            continue;
        }
        while line.bytes().rev().take_while(|byte| *byte == b'\\').count() % 2 == 1 {
            line.pop();
            line.push_str(lines.next().map_or("", |(_, next)| next.trim_start()));
        }
        let (key, value) = split_property(&line).ok_or_else(|| format!("line {number} is no key=value"))?;
        settings.insert(key.trim().to_owned(), unescaped(value.trim()));
    }
    Ok(settings)
}

/// As in Java, white space may separate key and value, and a key alone has an empty value. This holds only for words that
/// look like a key of Kafka, so that a stray line is still an error.
fn split_property(line: &str) -> Option<(&str, &str)> {
    let (word, rest) = line.split_once(char::is_whitespace).unwrap_or((line, ""));
    let is_key = (word.contains('.') || word == "listeners")
        && word.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'.' | b'_' | b'-'));
    if is_key && !rest.trim_start().starts_with(['=', ':']) {
        Some((word, rest))
    } else {
        line.split_once(['=', ':'])
    }
}

/// Decodes the escapes that Java writes. Other backslashes stay, as in regular expressions.
fn unescaped(mut text: &str) -> String {
    let mut plain = String::new();
    while let Some((before, rest)) = text.split_once('\\') {
        let code = || char::from_u32(u32::from_str_radix(rest.strip_prefix('u')?.get(..4)?, 16).ok()?);
        let (sign, length) = match rest.chars().next() {
            Some(sign @ ('\\' | '=' | ':' | '#' | '!' | ' ')) => (sign, 1),
            Some(_) | None => code().map_or(('\\', 0), |sign| (sign, 5)),
        };
        plain.push_str(before);
        plain.push(sign);
        text = &rest[length..];
    }
    plain + text
}

/// Settings as `key=value` lines. Line ends in values become `\\n`, as certificates may have them.
#[must_use]
pub fn to_properties(settings: &Overrides) -> String {
    let line = |(key, value): (&String, &String)| {
        format!("{key}={}\n", value.trim().replace('\\', "\\\\").replace('\n', "\\n"))
    };
    settings.iter().map(line).collect()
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
    fn files_are_kafkas_properties() {
        let text = "# comment\n\n! other\nlog.dirs = /a\\\n   b\nlisteners: PLAINTEXT://h:1\nempty=\n";
        let settings = parse_properties(text).unwrap();
        assert_eq!(settings["log.dirs"], "/ab");
        assert_eq!(settings["listeners"], "PLAINTEXT://h:1");
        assert_eq!(settings["empty"], "");
        assert_eq!(parse_properties("a=1\nnonsense").unwrap_err(), "line 2 is no key=value");
        assert_eq!(parse_properties(r"a=User\:CN\=J\u00f6rg\\=\d\u").unwrap()["a"], r"User:CN=Jörg\=\d\u");
    }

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
