//! Benchmarks in which the broker is the bottleneck: a light, idempotent producer keeps a window of requests in flight.

use super::produce::{DEFAULTS, remove};
use super::secure;
use crate::bench::Bench;
use crate::bench::broker::{On, cpu_of_children};
use crate::bench::cluster::IN_SYNC;
use crate::bench::figures::{CLIENT_CPU, CPU, MB, RECORDS};
use crate::bench::goals::Bound::{AtLeast, AtMost};
use crate::bench::goals::{Goal, kafka, ratio, replicated};
use crate::bench::load::{self, Target};
use crate::bench::rounds::rounds;
use crate::bench::row::{Row, row};
use crate::bench::series::{Sample, Series};

const WARM_SECONDS: u32 = 90;
const FLOOR: &str = "durable floor";
/// Ottla with either durability, Kafka at its defaults, and the minimal durable program.
const SIDES: [(&str, On, &[&str]); 4] = [DEFAULTS[0], DEFAULTS[1], DEFAULTS[2], (FLOOR, On::Floor, &[])];

const GOALS: &[Goal] = &[
    ratio("throughput, durable floor", "ours", FLOOR, RECORDS, AtLeast(0.8)),
    kafka("throughput, Kafka", RECORDS, AtLeast(1.0)),
    kafka("CPU, Kafka", CPU, AtMost(0.5)),
    replicated("`replicated` CPU, Kafka", CPU, AtMost(0.5)),
];

/// The floor broker has neither TLS nor replicas.
const KAFKA_GOALS: &[Goal] = GOALS.split_at(1).1;
const WITHOUT_FLOOR: [&str; 3] = [SIDES[0].0, SIDES[1].0, SIDES[2].0];

/// Each connection has five requests in flight, and the records have 1 KiB.
#[derive(Clone, Copy)]
struct Window {
    partitions: u32,
    batch_records: u32,
    request_batches: u32,
    connections: u32,
    codec: &'static str,
}

const USUAL: Window =
    Window { partitions: 6, batch_records: 128, request_batches: 1, connections: 1, codec: "none" };

const fn produce(
    name: &'static str,
    run: fn(&mut Bench) -> Result<Series, String>,
    title: &'static str,
) -> Row {
    row(name, run, title, &[RECORDS, CPU, CLIENT_CPU], GOALS)
}

pub(super) const LARGE: Row =
    produce("window", |bench| USUAL.compare(bench), "batches of 128 KiB, 5 in flight");
pub(super) const MEDIUM: Row = produce(
    "window-16k",
    |bench| Window { batch_records: 16, connections: 6, ..USUAL }.compare(bench),
    "batches of 16 KiB, 30 in flight",
);
pub(super) const JAVA: Row = produce(
    "window-java",
    |bench| Window { batch_records: 15, request_batches: 6, ..USUAL }.compare(bench),
    "the requests of a Java producer, 5 in flight",
);
pub(super) const SINGLE: Row = produce(
    "window-1k",
    |bench| Window { batch_records: 1, ..USUAL }.compare(bench),
    "single records, 5 in flight",
);
pub(super) const LARGEST: Row = produce(
    "window-1m",
    |bench| Window { batch_records: 1_000, ..USUAL }.compare(bench),
    "batches of 1,000 KiB, 5 in flight",
);
pub(super) const ONE_PARTITION: Row = produce(
    "window-1",
    |bench| Window { partitions: 1, ..USUAL }.compare(bench),
    "batches of 128 KiB to one partition",
);
pub(super) const MANY_PARTITIONS: Row = produce(
    "window-100",
    |bench| Window { partitions: 100, ..USUAL }.compare(bench),
    "batches of 128 KiB to 100 partitions",
);
pub(super) const LZ4: Row = produce(
    "window-lz4",
    |bench| Window { codec: "lz4", ..USUAL }.compare(bench),
    "batches of 128 KiB before lz4",
);
pub(super) const ENCRYPTED: Row =
    row("window-tls", encrypted, "batches of 128 KiB over TLS", &[RECORDS, CPU, CLIENT_CPU], KAFKA_GOALS);
pub(super) const CLUSTER: Row = row(
    "cluster-window",
    cluster,
    "batches of 128 KiB to three replicas",
    &[RECORDS, CPU, CLIENT_CPU],
    KAFKA_GOALS,
);
pub(super) const READ: Row = row(
    "window-read",
    read,
    "a consumer reads what was written seconds ago",
    &[MB, CPU],
    &[kafka("throughput, Kafka", MB, AtLeast(1.0)), kafka("CPU, Kafka", CPU, AtMost(1.0))],
);

impl Window {
    fn warm_kafka(self, bench: &mut Bench) -> Result<(), String> {
        if bench.runs(On::Kafka) {
            return Ok(());
        }
        warm(bench, |bench| self.after_writing(bench, DEFAULTS[2], |_, _, written| Ok(written)))
    }

    fn compare(self, bench: &mut Bench) -> Result<Series, String> {
        self.warm_kafka(bench)?;
        let measure =
            |bench: &mut Bench, at: usize| self.after_writing(bench, SIDES[at], |_, _, written| Ok(written));
        rounds(bench, &SIDES.map(|(label, ..)| label), |_| false, measure)
    }

    /// Writes a new topic, and deletes it after `then` has got it with the producer's figures.
    fn after_writing(
        self,
        bench: &mut Bench,
        (_, on, configs): (&str, On, &[&str]),
        then: impl FnOnce(&Target, &str, Sample) -> Result<Sample, String>,
    ) -> Result<Sample, String> {
        let topic = format!("durable-{}", bench.topic_name(self.partitions));
        if on != On::Floor {
            bench.broker(on)?.create(&topic, self.partitions, configs)?;
        }
        let target = bench.broker(on)?.target();
        let sample = then(&target, &topic, self.write(bench, &target, &topic, &[])?)?;
        remove(bench, on, &topic).map(|()| sample)
    }

    fn write(self, bench: &Bench, target: &Target, topic: &str, more: &[&str]) -> Result<Sample, String> {
        bench.settle()?;
        let Self { batch_records, request_batches, connections, codec, .. } = self;
        let options = format!(
            "--idempotent --warm-up 0 --duration {} --batch-records {batch_records} --request-batches {request_batches} \
             --connections {connections} --compression {codec}",
            bench.seconds
        );
        let options = Vec::from_iter(options.split(' ').chain(more.iter().copied()));
        let before = cpu_of_children(std::process::id())?;
        let mut written = load::perf(target, "produce", topic, &options)?;
        written
            .insert(CLIENT_CPU.0, (cpu_of_children(std::process::id())? - before) / written["bytes"] * 1e9);
        Ok(written)
    }
}

/// Beside this load the compiler of a JVM gets little CPU, so its cost falls too slowly for [`rounds`] to notice.
fn warm(bench: &mut Bench, mut run: impl FnMut(&mut Bench) -> Result<Sample, String>) -> Result<(), String> {
    (0..WARM_SECONDS.div_ceil(bench.seconds)).try_for_each(|_| run(bench).map(drop))
}

/// Reads each record once, as a consumer does.
fn read(bench: &mut Bench) -> Result<Series, String> {
    USUAL.warm_kafka(bench)?;
    let consume = |target: &Target, topic: &str, _| {
        load::perf(target, "consume", topic, &["--warm-up", "0", "--fetch-wait", "1"])
    };
    rounds(bench, &WITHOUT_FLOOR, |_| false, |bench, at| USUAL.after_writing(bench, SIDES[at], consume))
}

fn encrypted(bench: &mut Bench) -> Result<Series, String> {
    let (_certificates, [ours, kafka]) = secure::start(bench, "SSL")?;
    let measure = |bench: &mut Bench, at: usize| {
        let ((_, on, configs), topic) = (SIDES[at], bench.topic_name(USUAL.partitions));
        let broker = if on == On::Kafka { &kafka } else { &ours };
        broker.create(&topic, USUAL.partitions, configs)?;
        let clients = broker.clients.as_ref().ok_or("no settings for clients")?.to_string_lossy();
        let sample = USUAL.write(bench, &broker.target(), &topic, &["--command-config", &clients])?;
        broker.delete(&topic).map(|()| sample)
    };
    warm(bench, |bench| measure(bench, 2))?;
    rounds(bench, &WITHOUT_FLOOR, |_| false, measure)
}

/// Each of the three leaders has a connection.
fn cluster(bench: &mut Bench) -> Result<Series, String> {
    let measure = |bench: &mut Bench, at: usize| {
        let ((_, on, configs), topic) = (SIDES[at], bench.topic_name(USUAL.partitions));
        let nodes = bench.cluster(on)?;
        nodes.create((&topic, 3), USUAL.partitions, &[configs, &[IN_SYNC]].concat())?;
        let target = nodes.target();
        let sample = USUAL.write(bench, &target, &topic, &[])?;
        bench.cluster(on)?.delete(&topic).map(|()| sample)
    };
    warm(bench, |bench| measure(bench, 2))?;
    rounds(bench, &WITHOUT_FLOOR, |_| false, measure)
}
