//! Rows about small writes on slow disks. `load slow-disk` adds a fixed delay to every call that makes data durable.

use super::produce::KAFKA_FLUSHES;
use crate::bench::broker::{Broker, On};
use crate::bench::figures::{BULK_MB, P50_MS, P99_MS};
use crate::bench::goals::Bound::AtMost;
use crate::bench::goals::{Goal, goal_of, ratio};
use crate::bench::load::after;
use crate::bench::rounds::rounds;
use crate::bench::row::{Row, row};
use crate::bench::series::{Sample, Series};
use crate::bench::{Bench, cluster, program};
use crate::shell::capture;

/// The small records go to the last partition of the topic, and the large ones to its first.
const LONE_PARTITION: u32 = 200;
const TOPICS: [(&str, u32); 2] = [("records", LONE_PARTITION + 1), ("transactions", 3)];
/// The labels of our side and the peer's, and the busy partitions. `None` is the transaction.
const WORKLOADS: [([&str; 2], Option<&str>); 4] = [
    (["ours, alone", "kafka flushed, alone"], Some("0")),
    (["ours, 9 busy", "kafka flushed, 9 busy"], Some("9")),
    (["ours, 200 busy", "kafka flushed, 200 busy"], Some("200")),
    (["ours, transaction", "kafka flushed, transaction"], None),
];

pub(super) const REAL: Row = row(
    "disk",
    |bench| measure(bench, 0),
    "one record of 100 B at a time beside a bulk writer, and transactions with offsets",
    &[P50_MS, P99_MS, BULK_MB],
    &[],
);

/// The client and the real flush take a large part of a millisecond, so the unit is the lone record.
pub(super) const FAST: Row = row(
    "disk-1ms",
    |bench| measure(bench, 1),
    "the row `disk`, with 1 ms added to each flush",
    &[P50_MS, P99_MS, BULK_MB],
    &[
        ratio("p50, 9 busy partitions : alone", "ours, 9 busy", "ours, alone", P50_MS, AtMost(2.5)),
        ratio("p50, 200 busy partitions : alone", "ours, 200 busy", "ours, alone", P50_MS, AtMost(2.5)),
        ratio("p50, transaction : record", "ours, transaction", "ours, alone", P50_MS, AtMost(5.0)),
    ],
);

const SLOW_MILLIS: u32 = 20;
const SLOW_GOALS: &[Goal] = &[
    goal_of("ms, p50 alone", "ours, alone", P50_MS, AtMost(22.0)),
    goal_of("ms, p50 with 9 busy partitions", "ours, 9 busy", P50_MS, AtMost(50.0)),
    goal_of("ms, p50 with 200 busy partitions", "ours, 200 busy", P50_MS, AtMost(50.0)),
    goal_of("ms, p50 of a transaction", "ours, transaction", P50_MS, AtMost(100.0)),
];

pub(super) const SLOW: Row = row(
    "disk-20ms",
    |bench| measure(bench, SLOW_MILLIS),
    "the row `disk`, with 20 ms added to each flush",
    &[P50_MS, P99_MS, BULK_MB],
    SLOW_GOALS,
);

pub(super) const CLUSTER: Row = row(
    "cluster-disk-20ms",
    measure_cluster,
    "the row `disk-20ms` on three nodes, with three replicas",
    &[P50_MS, P99_MS, BULK_MB],
    SLOW_GOALS,
);

fn measure(bench: &mut Bench, delay_millis: u32) -> Result<Series, String> {
    bench.stop_all();
    let mut start = |on, name| {
        let broker =
            Broker::start_with_flush_delay(on, &bench.fresh_dir(name)?, &[KAFKA_FLUSHES], delay_millis)?;
        TOPICS.iter().try_for_each(|(topic, partitions)| broker.create(topic, *partitions, &[]))?;
        Ok::<_, String>(broker)
    };
    let brokers = [start(On::Ours, "ours-disk")?, start(On::Kafka, "kafka-disk")?];
    let labels = Vec::from_iter(WORKLOADS.iter().flat_map(|(labels, _)| *labels));
    rounds(
        bench,
        &labels,
        |_| false,
        |bench, at| sample(bench, &brokers[at % 2].address, WORKLOADS[at / 2].1),
    )
}

fn measure_cluster(bench: &mut Bench) -> Result<Series, String> {
    bench.stop_all();
    let nodes = cluster::with_slow_disks(&bench.fresh_dir("ours-disks")?, SLOW_MILLIS, &TOPICS)?;
    let labels = WORKLOADS.map(|([ours, _], _)| ours);
    rounds(bench, &labels, |_| false, |bench, at| sample(bench, &nodes.target().servers, WORKLOADS[at].1))
}

fn sample(bench: &mut Bench, servers: &str, busy: Option<&str>) -> Result<Sample, String> {
    bench.settle()?;
    let (seconds, last) = (bench.seconds.to_string(), LONE_PARTITION.to_string());
    let arguments: &[&str] = match busy {
        Some(busy) => &["lone", servers, "records", busy, &last, &seconds],
        None => &["offsets-loop", servers, "transactions", "3", &seconds],
    };
    let printed = capture(&program("load").to_string_lossy(), arguments)?;
    let millis = |name| after(&printed, name).map(|micros| micros / 1e3);
    let mut sample = Sample::from([(P50_MS.0, millis("p50=")?), (P99_MS.0, millis("p99=")?)]);
    if busy.is_some_and(|busy| busy != "0") {
        sample.insert(BULK_MB.0, after(&printed, "mb_per_s=")?);
    }
    Ok(sample)
}
