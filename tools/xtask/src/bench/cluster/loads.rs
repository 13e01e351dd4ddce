//! Producers with three replicas of every partition. Both clusters run and one of them is idle: Kafka's JVM is warm
//! then, and the work that it does while idle is a disadvantage for us.

use super::nodes::Nodes;
use crate::bench::Bench;
use crate::bench::load::{self, Shape};
use crate::bench::rounds::rounds;
use crate::bench::rows::produce::DEFAULTS;
use crate::bench::series::{Sample, Series};
use crate::clock::now;

const LOAD: Shape =
    Shape { partitions: 6, record: 1024, batch: 128 << 10, codec: "none", conf: &[], bytes: 800_000_000 };
pub(in crate::bench) const IN_SYNC: &str = "min.insync.replicas=2";

pub(in crate::bench) fn produce(bench: &mut Bench) -> Result<Series, String> {
    let seconds = bench.seconds;
    measure(bench, LOAD.partitions, |nodes, topic| load::librdkafka(&nodes.target(), topic, LOAD, seconds))
}

/// One record at a time, the next when the last is acknowledged by all.
pub(in crate::bench) fn single(bench: &mut Bench) -> Result<Series, String> {
    let seconds = bench.seconds.to_string();
    let one = ["--batch-records", "1", "--record-bytes", "100", "--in-flight", "1"];
    let options = [&one[..], &["--acks", "all", "--duration", &seconds]].concat();
    measure(bench, 1, |nodes, topic| load::perf(&nodes.target(), "produce", topic, &options))
}

fn measure(
    bench: &mut Bench,
    partitions: u32,
    run: impl Fn(&Nodes, &str) -> Result<Sample, String>,
) -> Result<Series, String> {
    let labels = DEFAULTS.map(|(label, _, _)| label);
    rounds(
        bench,
        &labels,
        |_| false,
        |bench, at| {
            let (_, on, configs) = DEFAULTS[at];
            let topic = bench.topic_name(partitions);
            bench.cluster(on)?.create((&topic, 3), partitions, &[configs, &[IN_SYNC]].concat())?;
            bench.settle()?;
            let (start, before) = (now(), bench.quiet_cpu(on)?);
            let mut sample = run(bench.cluster(on)?, &topic)?;
            let quiet = (bench.quiet_cpu(on)? - before) / start.elapsed().as_secs_f64() * 100.0;
            sample.insert("quiet_percent", quiet);
            bench.cluster(on)?.delete(&topic)?;
            Ok(sample)
        },
    )
}
