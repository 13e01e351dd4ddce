//! Makes records of lines and of the entries of CSV and JSON files, as the flags say.

use super::Produce;
use crate::arguments::format::{Format, unescaped};
use crate::commands::schema::{Encoder, Schemas};
use crate::failure::{Done, Failure};
use bytes::Bytes;
use clap::ValueEnum;
use client::{Header, ProducerRecord};
use server::{FileFormat, FileRecord};
use std::collections::HashMap;

/// `--input`
#[derive(Clone, Copy, Debug, ValueEnum)]
pub(super) enum InputArg {
    /// JSON lines.
    #[value(alias = "jsonl", alias = "ndjson")]
    Json,
    /// CSV with a header line.
    Csv,
}

impl From<InputArg> for FileFormat {
    fn from(input: InputArg) -> Self {
        match input {
            InputArg::Json => Self::JsonLines,
            InputArg::Csv => Self::Csv,
        }
    }
}

/// `--keep`
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum KeepArg {
    /// Preserve each record's partition.
    Partitions,
    /// Preserve each record's timestamp.
    Timestamps,
}

pub(super) struct Records<'a> {
    flags: &'a Produce,
    /// What the flags say of every record.
    template: ProducerRecord,
    format: Option<Format>,
    key_delimiter: Option<Vec<u8>>,
    /// That of `--schema`.
    encoder: Option<Encoder>,
    registry: Option<Schemas>,
    /// Those that records name, by subject.
    encoders: HashMap<String, Encoder>,
}

impl<'a> Records<'a> {
    pub(super) fn new(flags: &'a Produce) -> Done<Self> {
        let topic = flags.topic.as_deref().unwrap_or_default();
        let template = ProducerRecord {
            topic: topic.into(),
            partition: flags.partition,
            key: flags.key.clone().map(Bytes::from),
            headers: flags.header.clone(),
            ..ProducerRecord::default()
        };
        let format = flags.format.clone().map(Format::for_lines);
        let mut records = Self {
            flags,
            template,
            format,
            key_delimiter: flags.key_delimiter.as_deref().map(unescaped),
            encoder: None,
            registry: None,
            encoders: HashMap::new(),
        };
        if let Some(wanted) = &flags.schema {
            let wanted = if wanted.is_empty() { &format!("{topic}-value") } else { wanted };
            records.encoder = Some(records.encoder_of(wanted)?.clone());
        }
        Ok(records)
    }

    /// `None` for a blank line where JSON is expected, unless it is a tombstone for `--key`.
    pub(super) fn of_line(&self, line: &[u8]) -> Result<Option<ProducerRecord>, String> {
        let is_tombstone = line.is_empty() && self.flags.tombstone && self.flags.key.is_some();
        let lacks_key = line.is_empty() && self.key_delimiter.is_some() && self.flags.key.is_none();
        if lacks_key || (self.encoder.is_some() && line.trim_ascii().is_empty() && !is_tombstone) {
            return Ok(None);
        }
        let (line, mut record) = (Bytes::copy_from_slice(line), self.template.clone());
        match (&self.flags.syntax, &self.format, &self.key_delimiter) {
            (Some(syntax), ..) => syntax.read(line, &mut record)?,
            (None, Some(format), _) => format.read(&line, &mut record)?,
            (None, None, Some(delimiter)) => split_key(&line, delimiter, &mut record),
            (None, None, None) => record.value = Some(line),
        }
        self.finish(record).map(Some)
    }

    pub(super) fn of_whole_file(&self, mut bytes: Vec<u8>) -> Result<ProducerRecord, String> {
        if self.encoder.is_some() {
            bytes = input::text::decode(&bytes).map_err(|error| error.to_string())?.into_bytes();
        }
        self.finish(ProducerRecord { value: Some(bytes.into()), ..self.template.clone() })
    }

    pub(super) fn of_entry(&mut self, entry: FileRecord) -> Result<ProducerRecord, String> {
        let key = self.encode(entry.key, entry.key_schema)?;
        // A schema on the command line is for all values.
        let value = self.encode(entry.value, entry.value_schema.filter(|_| self.encoder.is_none()))?;
        let headers = entry
            .headers
            .into_iter()
            .map(|(key, value)| Header { key: key.into(), value: value.map(Bytes::from) });
        let mut own = self.template.clone();
        own.headers.extend(headers);
        self.finish(ProducerRecord {
            key: key.or(own.key),
            value,
            partition: own
                .partition
                .or(entry.partition.filter(|_| self.flags.keep.contains(&KeepArg::Partitions))),
            timestamp: entry.timestamp.map(base::Timestamp),
            ..own
        })
    }

    fn finish(&self, mut record: ProducerRecord) -> Result<ProducerRecord, String> {
        if self.flags.tombstone && record.value.as_ref().is_some_and(Bytes::is_empty) {
            record.value = None;
        }
        if let (Some(encoder), Some(value)) = (&self.encoder, &mut record.value) {
            *value = encoder.encode(value)?;
        }
        Ok(record)
    }

    fn encode(&mut self, bytes: Option<Vec<u8>>, subject: Option<String>) -> Result<Option<Bytes>, String> {
        match (bytes, subject) {
            (Some(bytes), Some(subject)) => self
                .encoder_of(&subject)
                .map_err(|failure: Failure| failure.to_string())?
                .encode(&bytes)
                .map(Some),
            (bytes, _) => Ok(bytes.map(Bytes::from)),
        }
    }

    fn encoder_of(&mut self, subject: &str) -> Done<&Encoder> {
        if !self.encoders.contains_key(subject) {
            let registry = match self.registry.take() {
                Some(registry) => registry,
                None => self.flags.registry.open_with(&self.flags.connect)?,
            };
            self.encoders.insert(subject.to_owned(), self.registry.insert(registry).encoder(subject)?);
        }
        Ok(&self.encoders[subject])
    }
}

fn split_key(line: &Bytes, delimiter: &[u8], record: &mut ProducerRecord) {
    let place = line.windows(delimiter.len().max(1)).position(|window| window == delimiter);
    match place {
        Some(place) => {
            record.key = Some(line.slice(..place));
            record.value = Some(line.slice(place + delimiter.len()..));
        }
        None => record.value = Some(line.clone()),
    }
}
