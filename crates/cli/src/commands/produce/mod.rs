//! `ottla produce`: lines become records.

mod deliveries;
mod reader;
mod records;

use super::schema;
use crate::arguments::format::{Format, header};
use crate::connect::{Connect, block_on, span};
use crate::failure::{Done, Failure};
use crate::output::note;
use bytes::Bytes;
use clap::{Args, FromArgMatches as _, ValueEnum};
use client::{Acks, Codec, ConfigResource, Header, Producer, ProducerRecord, ProducerSettings};
use deliveries::Deliveries;
use reader::Chunks;
use records::{InputArg, KeepArg};
use std::io::{self, IsTerminal as _};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tokio::signal::unix::{Signal, SignalKind, signal};

/// Produce records from standard input or files, one per line.
#[derive(Clone, Debug, Args)]
pub(crate) struct Produce {
    /// The topic; may be left out if the format has %t.
    topic: Option<String>,
    /// Files to read instead of standard input. They are checked before the first record is written.
    files: Vec<PathBuf>,
    /// Make one record of each whole file, byte for byte.
    #[arg(long, requires = "files")]
    whole: bool,
    /// The format of an input line: %k key, %v value, %p partition, %t topic, %T timestamp, %h headers.
    #[arg(short, long, value_name = "FORMAT", conflicts_with = "key_delimiter")]
    format: Option<Format>,
    /// The key separator: the same as the format %kDELIMITER%v, but lines without it have no key.
    #[arg(short = 'K', long, value_name = "TEXT")]
    key_delimiter: Option<String>,
    /// Read whole records: JSON lines of `ottla consume --output json` or `kcat -J`, or CSV with a header.
    #[arg(long, value_enum, conflicts_with_all = ["format", "key_delimiter", "whole"])]
    input: Option<InputArg>,
    /// The fields to preserve from --input, besides key, value and headers.
    #[arg(long, value_enum, value_delimiter = ',', requires = "input")]
    keep: Vec<KeepArg>,
    /// The key of every record.
    #[arg(short, long, value_name = "TEXT")]
    key: Option<String>,
    /// A header of every record. May be repeated.
    #[arg(short = 'H', long, value_name = "KEY=VALUE", value_parser = header)]
    header: Vec<Header>,
    /// Send empty values as tombstones (null).
    #[arg(short = 'Z', long)]
    tombstone: bool,
    /// The partition of every record.
    #[arg(short, long)]
    partition: Option<i32>,
    /// The compression codec: none, gzip, snappy, lz4, zstd.
    #[arg(short = 'z', long, default_value = "none", value_parser = codec)]
    compression: Codec,
    /// The acknowledgements that a write requires.
    #[arg(long, value_enum, default_value_t = AcksArg::All)]
    acks: AcksArg,
    /// How long a batch waits for more records. A bare number is milliseconds.
    #[arg(long, default_value = "5ms", value_name = "DURATION", value_parser = input::millis)]
    linger: Duration,
    /// Read values as JSON and write them with a schema: an id, or a subject for its latest version. Without a value, the
    /// subject is TOPIC-value.
    #[arg(long, value_name = "ID|SUBJECT", num_args = 0..=1, default_missing_value = "")]
    schema: Option<String>,
    #[command(flatten)]
    registry: schema::At,
    /// Print each delivered record in this format (%t %p %o %k %v %T %h).
    #[arg(long, value_name = "FORMAT")]
    report: Option<Format>,
    #[command(flatten)]
    connect: Connect,
    #[arg(skip)]
    syntax: Option<Arc<dyn LineSyntax>>,
}

/// A syntax of input lines that no `--format` can express.
pub(crate) trait LineSyntax: std::fmt::Debug + Send + Sync {
    fn read(&self, line: Bytes, record: &mut ProducerRecord) -> Result<(), String>;
}

/// `--acks`
#[derive(Clone, Copy, Debug, ValueEnum)]
pub(crate) enum AcksArg {
    /// Do not wait for an acknowledgement.
    #[value(name = "0")]
    None,
    /// Wait for the leader.
    #[value(name = "1")]
    Leader,
    /// Wait for all in-sync replicas.
    All,
}

impl From<AcksArg> for Acks {
    fn from(acks: AcksArg) -> Self {
        match acks {
            AcksArg::None => Self::None,
            AcksArg::Leader => Self::Leader,
            AcksArg::All => Self::All,
        }
    }
}

pub(crate) fn codec(name: &str) -> Result<Codec, String> {
    Codec::from_name(name).ok_or_else(|| "expected none, gzip, snappy, lz4 or zstd".to_owned())
}

/// How long a pipe is still read after a signal. Ctrl-C also ends its writer, whose last lines may be in the pipe.
const GRACE: Duration = Duration::from_millis(500);

impl Produce {
    pub(crate) fn run(self) -> Done {
        let has_topic = self.format.as_ref().is_some_and(Format::has_topic);
        if self.topic.is_none() && !has_topic {
            return Err(Failure::usage(
                "missing topic: pass it as the first argument, or use %t in --format",
            ));
        }
        if self.whole && (self.format.is_some() || self.key_delimiter.is_some()) {
            note("warning: --format and -K have no effect with --whole; --key sets the key");
        }
        let settings = self.settings()?;
        block_on(self.produce(settings))
    }

    /// Produces the lines of standard input.
    pub(crate) async fn lines(
        topic: String,
        syntax: Arc<dyn LineSyntax>,
        settings: ProducerSettings,
    ) -> Done {
        let no_flags = Self::augment_args(clap::Command::new("produce")).try_get_matches_from(["produce"]);
        let defaults = no_flags
            .and_then(|matches| Self::from_arg_matches(&matches))
            .map_err(|error| Failure::usage(error.to_string()))?;
        let acks = if settings.acks == Acks::None { AcksArg::None } else { defaults.acks };
        Self { topic: Some(topic), syntax: Some(syntax), acks, ..defaults }.produce(settings).await
    }

    fn settings(&self) -> Done<ProducerSettings> {
        let cluster = self.connect.settings()?;
        let timeout = cluster.request_timeout;
        let usual = ProducerSettings::new(cluster.bootstrap.clone());
        let file = self.connect.client_settings()?;
        crate::connect::client_settings::warn_of_unused(&file, &["max.request.size"]);
        let request_bytes_max = file.get("max.request.size").map_or(Ok(usual.request_bytes_max), |text| {
            text.parse()
                .map_err(|_| Failure::usage(format!("max.request.size={text}: expected a number of bytes")))
        })?;
        Ok(ProducerSettings {
            cluster,
            request_bytes_max,
            buffer_bytes: usual.buffer_bytes.max(request_bytes_max),
            acks: self.acks.into(),
            codec: self.compression,
            linger: span(self.linger),
            delivery_timeout: timeout + span(self.linger),
            metadata_timeout: timeout,
            ..usual
        })
    }

    async fn produce(self, settings: ProducerSettings) -> Done {
        let producer = Producer::new(settings);
        if let Some(topic) = self.topic.as_ref().filter(|_| self.keep.contains(&KeepArg::Timestamps)) {
            self.warn_of_broker_time(topic).await?;
        }
        let mut deliveries = Deliveries::new(self.report.clone(), self.acks);
        let mut signals = Signals::new()?;
        let second_signal = async {
            signals.next().await;
            signals.next().await
        };
        let done = tokio::select! {
            done = self.send_and_flush(&producer, &mut deliveries) => done,
            failure = second_signal => Err(failure),
        };
        if done.is_ok() && io::stderr().is_terminal() {
            note(&deliveries.summary());
        }
        done.map_err(|failure| failure.with_progress(&deliveries.summary()))
    }

    async fn warn_of_broker_time(&self, topic: &str) -> Done {
        let (admin, resource) = (self.connect.admin()?, ConfigResource::Topic(topic.to_owned()));
        // The topic may not exist yet, and a producer need not have the permission.
        let configs =
            admin.describe_configs(&resource, Some(&["message.timestamp.type"])).await.unwrap_or_default();
        if configs.iter().any(|config| config.value.as_deref() == Some("LogAppendTime")) {
            note(&format!(
                "warning: --keep timestamps has no effect: {topic} has message.timestamp.type=LogAppendTime"
            ));
        }
        Ok(())
    }

    /// Whatever ends the input, the records before it are delivered, so that their count is exact.
    async fn send_and_flush(&self, producer: &Producer, deliveries: &mut Deliveries) -> Done {
        let sent = self.send(producer, deliveries).await;
        producer.flush().await;
        deliveries.finish().await.and(sent)
    }

    /// Sends records until the input ends, a record fails or a signal arrives.
    async fn send(&self, producer: &Producer, deliveries: &mut Deliveries) -> Done {
        let mut signals = Signals::new()?;
        let mut chunks = reader::spawn(self.clone());
        let interrupted = loop {
            tokio::select! {
                biased;
                interrupted = signals.next() => break interrupted,
                failure = deliveries.failure() => return Err(failure),
                chunk = chunks.recv() => match chunk {
                    Some(chunk) => deliveries.send(producer, chunk?).await?,
                    None => return Ok(()),
                },
            }
        };
        if self.files.is_empty() || !self.files.iter().all(|file| file.is_file()) {
            drain(chunks, producer, deliveries).await?;
        }
        Err(interrupted)
    }
}

/// Sends the last lines of a pipe, which cannot be read again.
async fn drain(mut chunks: Chunks, producer: &Producer, deliveries: &mut Deliveries) -> Done {
    let mut grace = std::pin::pin!(tokio::time::sleep(GRACE));
    loop {
        tokio::select! {
            biased;
            () = &mut grace, if !chunks.is_closed() => chunks.close(),
            chunk = chunks.recv() => match chunk {
                Some(chunk) => deliveries.send(producer, chunk?).await?,
                None => return Ok(()),
            },
        }
    }
}

/// SIGINT and SIGTERM. Each instance receives every signal.
pub(crate) struct Signals {
    interrupt: Signal,
    terminate: Signal,
}

impl Signals {
    pub(crate) fn new() -> io::Result<Self> {
        Ok(Self { interrupt: signal(SignalKind::interrupt())?, terminate: signal(SignalKind::terminate())? })
    }

    pub(crate) async fn next(&mut self) -> Failure {
        tokio::select! {
            _ = self.interrupt.recv() => Failure::interrupted(2),
            _ = self.terminate.recv() => Failure::interrupted(15),
        }
    }
}
