//! `ottla perf produce`

use super::batches::{Destination, Frame, Shape};
use super::lane::{Lane, drive};
use super::plan::{Leader, Plan, SILENCE_MAX};
use super::progress::{Run, now, sleep_until};
use super::report::{Report, Tally};
use super::socket::Socket;
use crate::commands::produce::{AcksArg, codec};
use crate::connect::Connect;
use crate::failure::{Done, Failure};
use crate::output::Output;
use clap::Args;
use client::{Acks, Codec, ErrorCode};
use std::num::NonZeroUsize;
use std::time::Duration;
use wire::ApiKey;
use wire::init_producer_id::InitProducerIdRequest;

/// `ottla perf produce`
#[derive(Debug, Args)]
pub(crate) struct Produce {
    /// The topic.
    topic: String,
    #[command(flatten)]
    load: Load,
    /// Total records per second; 0 for no limit.
    #[arg(long, default_value_t = 0)]
    rate: u64,
    /// Records per batch.
    #[arg(long, default_value_t = 128)]
    batch_records: usize,
    /// The most batches per request, each for another partition. A busy Java producer has one for every partition.
    #[arg(long, default_value_t = 1)]
    request_batches: usize,
    /// Bytes of a record's value.
    #[arg(long, default_value_t = 1024, value_parser = super::record_bytes)]
    record_bytes: usize,
    /// none, gzip, snappy, lz4 or zstd.
    #[arg(short = 'z', long, default_value = "none", value_parser = codec)]
    compression: Codec,
    /// The acknowledgements that a write requires.
    #[arg(long, value_enum, default_value_t = AcksArg::All)]
    acks: AcksArg,
    /// Use an idempotent producer.
    #[arg(long)]
    idempotent: bool,
    /// Requests in flight on each connection.
    #[arg(long, default_value_t = 5)]
    in_flight: usize,
}

/// What all loads have in common.
#[derive(Clone, Debug, Args)]
pub(super) struct Load {
    /// Create the topic with this number of partitions if it does not exist.
    #[arg(short, long, value_name = "N")]
    pub(super) partitions: Option<i32>,
    /// How long to measure, such as 30s or 5m. A bare number is seconds.
    #[arg(short, long, default_value = "10s", value_parser = input::seconds)]
    pub(super) duration: Duration,
    /// How long to run before measuring. The records of that time are written or read, but not counted.
    #[arg(short, long, default_value = "2s", value_parser = input::seconds)]
    pub(super) warm_up: Duration,
    /// Connections to each leader, but at most one for each partition.
    #[arg(short, long, default_value = "1")]
    pub(super) connections: NonZeroUsize,
    #[arg(long, value_enum, default_value_t)]
    pub(super) output: Output,
    #[command(flatten)]
    pub(super) connect: Connect,
}

impl Load {
    pub(super) fn run(&self) -> Run {
        Run::new(self.warm_up, self.duration)
    }
}

impl Produce {
    pub(crate) fn run(self) -> Done {
        if [self.batch_records, self.request_batches, self.in_flight].contains(&0) {
            return Err(Failure::usage("--batch-records, --request-batches and --in-flight are at least 1"));
        }
        if self.idempotent && !matches!(self.acks, AcksArg::All) {
            return Err(Failure::usage("--idempotent needs --acks all"));
        }
        let plan = Plan::make(&self.load.connect, &self.topic, self.load.partitions)?;
        let lanes = plan.connections(self.load.connections);
        let count = lanes.len();
        let lanes = lanes.iter().map(|leader| self.open(&plan, leader, count)).collect::<Done<Vec<_>>>()?;
        let run = self.load.run();
        let mut total = Tally::new()?;
        for tally in drive(&run, lanes)? {
            total.add(&tally);
        }
        let report = Report {
            mode: "produce",
            topic: self.topic.clone(),
            elapsed: run.measured(),
            tally: total,
            settings: self.settings(count, &plan),
        };
        report.show(self.load.output)
    }

    fn settings(&self, connections: usize, plan: &Plan) -> Vec<(&'static str, crate::output::Json)> {
        let partitions: usize = plan.leaders.iter().map(|leader| leader.partitions.len()).sum();
        vec![
            ("rate", self.rate.into()),
            ("batch_records", self.batch_records.into()),
            ("request_batches", self.request_batches.into()),
            ("record_bytes", self.record_bytes.into()),
            ("compression", self.compression.name().into()),
            ("acks", i64::from(Acks::from(self.acks).code()).into()),
            ("idempotent", self.idempotent.into()),
            ("in_flight", self.in_flight.into()),
            ("connections", connections.into()),
            ("partitions", partitions.into()),
        ]
    }

    fn open(&self, plan: &Plan, leader: &Leader, lanes: usize) -> Done<Lane> {
        let mut socket = Socket::connect(leader, SILENCE_MAX)?;
        let version = socket.version(ApiKey::Produce, if plan.topic_id.is_zero() { 12 } else { 13 })?;
        let producer = if self.idempotent { Some(producer_id(&mut socket)?) } else { None };
        let shape = Shape {
            records: self.batch_records,
            record_bytes: self.record_bytes,
            codec: self.compression,
            acks: self.acks.into(),
            producer,
        };
        let encode = |partitions: &[i32]| {
            Frame::encode(
                &shape,
                &Destination { topic: &plan.topic, topic_id: plan.topic_id, partitions, version },
            )
        };
        let frames = leader.partitions.chunks(self.request_batches).map(encode).collect::<Done<Vec<_>>>()?;
        let request_records = (self.batch_records * leader.partitions.len()) as f64 / frames.len() as f64;
        let requests_per_second = self.rate as f64 / request_records / lanes as f64;
        let interval = (self.rate > 0).then(|| Duration::from_secs_f64(1.0 / requests_per_second));
        Ok(Lane {
            stream: socket.into_stream(),
            frames,
            version,
            interval,
            in_flight_max: self.in_flight,
            answered: shape.acks != Acks::None,
        })
    }
}

fn producer_id(socket: &mut Socket) -> Done<(i64, i16)> {
    let version = socket.version(ApiKey::InitProducerId, 5)?;
    let request = InitProducerIdRequest {
        transactional_id: None,
        transaction_timeout_ms: i32::MAX,
        ..InitProducerIdRequest::default()
    };
    let deadline = now() + SILENCE_MAX;
    loop {
        let response = socket.call(version, &request)?;
        let code = ErrorCode::from_code(response.error_code);
        if code == ErrorCode::None {
            return Ok((response.producer_id, response.producer_epoch));
        } else if !code.is_retriable() || now() >= deadline {
            return Err(Failure::failed(format!("no producer id: {}", code.name())));
        }
        // Kafka refuses the first request after its start, while it fetches a block of ids.
        sleep_until(now() + Duration::from_millis(100));
    }
}
