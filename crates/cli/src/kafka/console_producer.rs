//! `kafka-console-producer`

use super::connection::{Connection, Properties};
use super::flags::{Flags, unsupported};
use crate::commands::produce::{LineSyntax, Produce, codec};
use crate::failure::{Done, Failure};
use bytes::{Buf as _, Bytes};
use client::{Acks, Header, ProducerRecord, ProducerSettings};
use std::sync::Arc;
use std::time::Duration;

pub(super) const FLAGS: &[&str] = &[
    "bootstrap-server|broker-list= command-config|producer.config= command-property|producer-property=",
    "topic= reader-property|property= reader-config=",
    "compression-codec? request-required-acks= batch-size= timeout= max-block-ms=",
];
/// The flags that stand for a producer config.
const CONFIGS: [(&str, &str); 5] = [
    ("compression-codec", "compression.type"),
    ("request-required-acks", "acks"),
    ("batch-size", "batch.size"),
    ("timeout", "linger.ms"),
    ("max-block-ms", "max.block.ms"),
];

/// The lines of Kafka's `LineMessageReader`: headers, key and value. No separator is empty.
#[derive(Debug)]
struct Lines {
    after_headers: Option<String>,
    between_headers: String,
    after_header_key: String,
    after_key: Option<String>,
    null_marker: Option<String>,
    ignores_errors: bool,
}

pub(super) async fn run(mut flags: Flags) -> Done {
    let topic = flags.required("topic")?;
    let lines = Lines::new(Properties::read(&mut flags, "reader-config", "reader-property")?)?;
    let mut configs = Vec::new();
    for (flag, key) in CONFIGS {
        configs.extend(flags.text(flag)?.map(|value| (key.to_owned(), value)));
    }
    let mut connection = Connection::new(flags)?;
    connection.properties.0.extend(configs);
    let settings = settings(&mut connection)?;
    connection.timeout = Duration::from_nanos(settings.metadata_timeout.as_nanos());
    connection.wait_for(1).await?;
    Produce::lines(topic, Arc::new(lines), settings).await
}

fn settings(Connection { cluster, properties, .. }: &mut Connection) -> Done<ProducerSettings> {
    cluster.client_id.get_or_insert_with(|| "console-producer".to_owned());
    let usual = ProducerSettings::new(Vec::new());
    let compression = properties.text_or("compression.type", "none");
    Ok(ProducerSettings {
        cluster: cluster.clone(),
        acks: match properties.text_or("acks", "all").as_str() {
            "0" => Acks::None,
            "1" => Acks::Leader,
            "-1" | "all" => Acks::All,
            other => return Err(unsupported("acks", other)),
        },
        codec: codec(if compression.is_empty() { "gzip" } else { &compression }).map_err(Failure::usage)?,
        idempotence: properties.get("enable.idempotence", usual.idempotence)?,
        batch_bytes: properties.get("batch.size", usual.batch_bytes)?,
        request_bytes_max: properties.get("max.request.size", usual.request_bytes_max)?,
        buffer_bytes: properties.get("buffer.memory", usual.buffer_bytes)?,
        linger: properties.millis("linger.ms", 5)?,
        delivery_timeout: properties.millis("delivery.timeout.ms", 120_000)?,
        metadata_timeout: properties.millis("max.block.ms", 60_000)?,
        ..usual
    })
}

impl Lines {
    fn new(mut properties: Properties) -> Done<Self> {
        let (has_headers, has_key) =
            (properties.get("parse.headers", false)?, properties.get("parse.key", false)?);
        let mut separator = |key: &str, default: &str| {
            let text = Some(properties.text_or(key, default)).filter(|text| !text.is_empty());
            text.ok_or_else(|| Failure::usage(format!("{key} is empty")))
        };
        let lines = Self {
            after_headers: has_headers.then_some(separator("headers.delimiter", "\t")?),
            between_headers: separator("headers.separator", ",")?,
            after_header_key: separator("headers.key.separator", ":")?,
            after_key: has_key.then_some(separator("key.separator", "\t")?),
            null_marker: properties.text("null.marker"),
            ignores_errors: properties.get("ignore.error", false)?,
        };
        if lines.between_headers.contains(['\\', '[']) {
            return Err(unsupported("a regular expression in", "headers.separator"));
        }
        properties.refuse_rest().map(|()| lines)
    }

    /// Removes a field from the beginning of `rest`, if lines have that field.
    fn field(&self, rest: &mut Bytes, separator: Option<&str>) -> Result<Option<Bytes>, String> {
        let Some(separator) = separator else { return Ok(None) };
        match split_off(rest, separator) {
            None if !self.ignores_errors => Err(format!("the separator {separator:?} is missing")),
            field => Ok(field),
        }
    }

    fn unless_null(&self, field: Option<Bytes>) -> Option<Bytes> {
        field.filter(|field| self.null_marker.as_ref().is_none_or(|marker| field != marker))
    }
}

impl LineSyntax for Lines {
    fn read(&self, mut line: Bytes, record: &mut ProducerRecord) -> Result<(), String> {
        let mut headers =
            self.unless_null(self.field(&mut line, self.after_headers.as_deref())?).unwrap_or_default();
        while !headers.is_empty() {
            let mut header = split_off(&mut headers, &self.between_headers)
                .unwrap_or_else(|| std::mem::take(&mut headers));
            record.headers.push(match self.field(&mut header, Some(&self.after_header_key))? {
                Some(key) => Header { key, value: self.unless_null(Some(header)) },
                None => Header { key: header, value: None },
            });
        }
        record.key = self.unless_null(self.field(&mut line, self.after_key.as_deref())?);
        record.value = self.unless_null(Some(line));
        Ok(())
    }
}

fn split_off(rest: &mut Bytes, separator: &str) -> Option<Bytes> {
    let length = rest.windows(separator.len()).position(|window| window == separator.as_bytes())?;
    let field = rest.split_to(length);
    rest.advance(separator.len());
    Some(field)
}
