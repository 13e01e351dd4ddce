//! Rows about the time that single records take.

use super::produce::{DEFAULTS, REPLICATED, warm};
use crate::bench::Bench;
use crate::bench::broker::On;
use crate::bench::load;
use crate::bench::program;
use crate::bench::rounds::rounds;
use crate::bench::series::{Sample, Series};
use crate::shell::capture;

const PARTITIONS: u32 = 6;
const MANY_PARTITIONS: u32 = 200;
const SECONDS: &str = "5";

/// One record at a time, acks=1, the next when the last is acknowledged.
pub(super) fn closed_loop(bench: &mut Bench) -> Result<Series, String> {
    let options = ["--batch-records", "1", "--record-bytes", "100", "--in-flight", "1", "--acks", "1"];
    let sides = [("ours", On::Ours, REPLICATED), ("kafka", On::Kafka, REPLICATED)];
    measure(bench, &sides, PARTITIONS, "produce", &options)
}

/// 1,000 records per second from the intended send to the arrival at a consumer, and what a flush of the disk takes.
pub(super) fn end_to_end(bench: &mut Bench) -> Result<Series, String> {
    let mut series = measure(bench, &DEFAULTS, PARTITIONS, "e2e", &["--rate", "1000"])?;
    let file = bench.data.join("raw");
    let raw = capture(&program("load").to_string_lossy(), &["sync", &file.to_string_lossy()])?;
    let raw = Sample::from([("p50", load::after(&raw, "p50=")?), ("p99", load::after(&raw, "p99=")?)]);
    series.push(vec![("raw fdatasync", raw)]);
    Ok(series)
}

pub(super) fn at_a_high_rate(bench: &mut Bench) -> Result<Series, String> {
    measure(bench, &DEFAULTS, PARTITIONS, "e2e", &["--rate", "5000"])
}

pub(super) fn with_many_partitions(bench: &mut Bench) -> Result<Series, String> {
    measure(bench, &DEFAULTS, MANY_PARTITIONS, "e2e", &["--rate", "1000"])
}

fn measure(
    bench: &mut Bench,
    sides: &[(&'static str, On, &[&str])],
    partitions: u32,
    mode: &str,
    options: &[&str],
) -> Result<Series, String> {
    let labels: Vec<_> = sides.iter().map(|(label, _, _)| *label).collect();
    let options = [options, &["--duration", SECONDS]].concat();
    rounds(
        bench,
        &labels,
        |_| false,
        |bench, at| {
            let (_, on, configs) = sides[at];
            warm(bench, on)?;
            bench.settle()?;
            let topic = bench.topic_name(partitions);
            let broker = bench.broker(on)?;
            broker.create(&topic, partitions, configs)?;
            let sample = load::perf(&broker.target(), mode, &topic, &options)?;
            broker.delete(&topic)?;
            Ok(sample)
        },
    )
}
