//! Rows about share groups. Brokers and consumers have their default settings.

use crate::bench::Bench;
use crate::bench::broker::{Broker, On, class_path};
use crate::bench::load::{self, Shape, after};
use crate::bench::rounds::rounds;
use crate::bench::series::{Sample, Series};
use crate::shell::capture;

const TOPIC: &str = "queue";
const RECORD_BYTES: u64 = 100;
const BACKLOG: u64 = 10_000_000;

fn fill(broker: &Broker, records: u64) -> Result<(), String> {
    // The producer sends a quarter more to warm up.
    let bytes = records * RECORD_BYTES / 5 * 4;
    let shape =
        Shape { partitions: 1, record: RECORD_BYTES, batch: 16 << 10, codec: "none", conf: &[], bytes };
    broker.create(TOPIC, 1, &[])?;
    load::librdkafka(&broker.target(), TOPIC, shape, 300).map(drop)
}

/// A new group consumes from the beginning, until it has so many records or the time is over.
fn consume(broker: &Broker, consumers: u64, records: u64, seconds: u32) -> Result<Sample, String> {
    let numbers =
        [broker.pid().into(), consumers, records, seconds.into()].map(|number: u64| number.to_string());
    let program = [
        "-Xmx1g",
        "-cp",
        &class_path("tools"),
        "tools/bench/java/ShareConsumers.java",
        &broker.address,
        TOPIC,
    ];
    let printed = capture("java", &[&program[..], &numbers.each_ref().map(String::as_str)].concat())?;
    let figure = |name: &str| after(&printed, &format!("{name}="));
    let (records, cpu) = (figure("records")?, figure("broker_cpu")?);
    Ok(Sample::from([
        ("records_per_s", records / figure("seconds")?),
        ("records_per_cpu_s", records / cpu),
        ("cpu_per_operation", cpu / records * 1e6),
        ("members", figure("members")?),
        ("epoch_changes", figure("epoch_changes")?),
    ]))
}

pub(super) fn ten_consumers(bench: &mut Bench) -> Result<Series, String> {
    const SIDES: [On; 2] = [On::Ours, On::Kafka];
    SIDES.into_iter().try_for_each(|on| fill(bench.broker(on)?, BACKLOG))?;
    let side = |bench: &mut Bench, at: usize| consume(bench.broker(SIDES[at])?, 10, BACKLOG / 10 * 9, 10);
    let series = rounds(bench, &["ours", "kafka"], |_| false, side)?;
    SIDES.into_iter().try_for_each(|on| bench.broker(on)?.delete(TOPIC))?;
    Ok(series)
}

/// Longer than a session timeout, so that a member whose heartbeats are not served would be removed.
pub(super) fn many_members(bench: &mut Bench) -> Result<Series, String> {
    let broker = bench.broker(On::Ours)?;
    fill(broker, BACKLOG)?;
    let mut series = Series::default();
    series.push(vec![("ours", consume(broker, 200, u64::MAX >> 1, 60)?)]);
    broker.delete(TOPIC)?;
    Ok(series)
}

pub(super) fn memory(bench: &mut Bench) -> Result<Series, String> {
    let data = [bench.fresh_dir("short-queue")?, bench.fresh_dir("long-queue")?];
    for (data, records) in data.iter().zip([BACKLOG / 10, BACKLOG]) {
        let broker = Broker::start(On::Ours, data, &[])?;
        fill(&broker, records)?;
        broker.end("-TERM")?;
    }
    rounds(
        bench,
        &["ours", "ours ×10"],
        |_| false,
        |_, at| {
            let broker = Broker::start(On::Ours, &data[at], &[])?;
            consume(&broker, 10, 500_000, 60)?;
            let sample = Sample::from([("anon_mib", broker.memory("RssAnon")?)]);
            broker.end("-TERM").map(|()| sample)
        },
    )
}
