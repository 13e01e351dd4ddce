//! Benchmarks of producers that send as fast as they get acknowledgements.

use crate::bench::Bench;
use crate::bench::broker::On;
use crate::bench::load::{self, Shape};
use crate::bench::rounds::rounds;
use crate::bench::series::{Sample, Series};

/// One side of a row.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Side {
    pub(crate) label: &'static str,
    pub(crate) on: On,
    client: Client,
    shape: Shape,
    configs: &'static [&'static str],
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Client {
    Librdkafka,
    Java,
}

/// A topic whose acknowledgements do not wait for the disk, as in Kafka by default.
pub(crate) const REPLICATED: &[&str] = &["flush.messages=9223372036854775807"];
/// One whose acknowledgements wait for the disk.
pub(crate) const FLUSHED: &[&str] = &["flush.messages=1"];
/// The same for all topics of a broker, including its internal ones, and Kafka's default.
pub(crate) const KAFKA_FLUSHES: &str = "log.flush.interval.messages=1";
const KAFKA_DOES_NOT_FLUSH: &str = "log.flush.interval.messages=9223372036854775807";
/// Both brokers at their defaults, and each with the other's durability: the label, the broker and the settings of the topic.
pub(crate) const DEFAULTS: [(&str, On, &[&str]); 4] = [
    ("ours", On::Ours, &[]),
    ("ours replicated", On::Ours, REPLICATED),
    ("kafka", On::Kafka, &[]),
    ("kafka flushed", On::Kafka, FLUSHED),
];
/// The same sides for loads on coordinators, with the broker setting that a side needs and the one that restores the default.
pub(crate) const BROKER_DEFAULTS: [(&str, On, Option<[&str; 2]>); 4] = [
    ("ours", On::Ours, None),
    ("ours replicated", On::Ours, Some(["ottla.durability=replicated", "ottla.durability=flushed"])),
    ("kafka", On::Kafka, None),
    ("kafka flushed", On::Kafka, Some([KAFKA_FLUSHES, KAFKA_DOES_NOT_FLUSH])),
];
/// A rule for which the broker has to look at every record's timestamp.
const RULE: &[&str] = &["flush.messages=9223372036854775807", "message.timestamp.before.max.ms=86400000"];

/// 1 KiB records in batches of 128 KiB, six partitions.
pub(super) const LARGE: Shape =
    Shape { partitions: 6, record: 1024, batch: 128 << 10, codec: "none", conf: &[], bytes: 2_000_000_000 };
pub(super) const SMALL: Shape = Shape { record: 100, batch: 16 << 10, bytes: 500_000_000, ..LARGE };
const SLOW: Shape = Shape { bytes: 600_000_000, ..LARGE };
const LZ4: Shape = Shape { codec: "lz4", bytes: 1_200_000_000, ..LARGE };
const ZSTD: Shape = Shape { codec: "zstd", ..LZ4 };
/// If the floor costs so many times more than in its cheapest block, the machine is disturbed.
const FLOOR_RATIO_MAX: f64 = 4.0 / 3.0;

const fn side(label: &'static str, on: On, shape: Shape, configs: &'static [&'static str]) -> Side {
    Side { label, on, client: Client::Librdkafka, shape, configs }
}

const FLOOR: Side = side("floor", On::Floor, LARGE, &[]);

pub(super) fn large(bench: &mut Bench) -> Result<Series, String> {
    let sides = DEFAULTS.map(|(label, on, configs)| side(label, on, LARGE, configs));
    interleave(bench, &[&[FLOOR], &sides[..]].concat())
}

/// What idempotence and transactions cost a producer.
pub(super) fn guarantees(bench: &mut Bench) -> Result<Series, String> {
    let with = |conf| Shape { conf, ..LARGE };
    let sides = [
        side("ours", On::Ours, LARGE, REPLICATED),
        side("ours idempotent", On::Ours, with(&["enable.idempotence=true"]), REPLICATED),
        side("ours transactional", On::Ours, with(&["transactional.id=bench"]), REPLICATED),
    ];
    interleave(bench, &sides)
}

pub(super) fn flushed_partitions(bench: &mut Bench) -> Result<Series, String> {
    let spread_over = |partitions| Shape { partitions, ..SLOW };
    let sides = [
        side("ours 6", On::Ours, spread_over(6), FLUSHED),
        side("ours 100", On::Ours, spread_over(100), FLUSHED),
        side("ours 1000", On::Ours, spread_over(1_000), FLUSHED),
        side("kafka 100", On::Kafka, spread_over(100), FLUSHED),
        side("kafka 1000", On::Kafka, spread_over(1_000), FLUSHED),
    ];
    interleave(bench, &sides)
}

pub(super) fn java(bench: &mut Bench) -> Result<Series, String> {
    let side = |(label, on, configs)| Side { client: Client::Java, ..side(label, on, SLOW, configs) };
    interleave(bench, &DEFAULTS.map(side))
}

pub(super) fn small(bench: &mut Bench) -> Result<Series, String> {
    interleave(bench, &DEFAULTS.map(|(label, on, configs)| side(label, on, SMALL, configs)))
}

pub(super) fn codecs(bench: &mut Bench) -> Result<Series, String> {
    let sides = [
        side("ours lz4", On::Ours, LZ4, REPLICATED),
        side("kafka lz4", On::Kafka, LZ4, REPLICATED),
        side("ours zstd", On::Ours, ZSTD, REPLICATED),
        side("kafka zstd", On::Kafka, ZSTD, REPLICATED),
    ];
    bench.broker(On::Ours)?.set("ottla.compression.validation.enable=false")?;
    let series = interleave(bench, &sides);
    bench.broker(On::Ours)?.set("ottla.compression.validation.enable=true")?;
    series
}

pub(super) fn codecs_with_rule(bench: &mut Bench) -> Result<Series, String> {
    let sides = [
        side("ours lz4", On::Ours, LZ4, RULE),
        side("kafka lz4", On::Kafka, LZ4, RULE),
        side("ours zstd", On::Ours, ZSTD, RULE),
        side("kafka zstd", On::Kafka, ZSTD, RULE),
        side("ours default lz4", On::Ours, LZ4, &[]),
        side("ours default zstd", On::Ours, ZSTD, &[]),
    ];
    interleave(bench, &sides)
}

/// A B B A …; the first round is a warm-up and is dropped, and so is a block whose floor costs too much.
fn interleave(bench: &mut Bench, sides: &[Side]) -> Result<Series, String> {
    let labels: Vec<_> = sides.iter().map(|side| side.label).collect();
    let cheapest = std::cell::Cell::new(f64::INFINITY);
    let void = |block: &[(&str, Sample)]| {
        let floor = block.iter().find(|(label, _)| *label == FLOOR.label).map(|(_, sample)| sample);
        floor.map(|floor| floor["cpu_per_gb"]).is_some_and(|cost| {
            cheapest.set(cost.min(cheapest.get()));
            cost > FLOOR_RATIO_MAX * cheapest.get()
        })
    };
    rounds(bench, &labels, void, |bench, at| measure(bench, &sides[at]))
}

fn measure(bench: &mut Bench, side: &Side) -> Result<Sample, String> {
    let topic = bench.topic_name(side.shape.partitions);
    if side.on != On::Floor {
        bench.broker(side.on)?.create(&topic, side.shape.partitions, side.configs)?;
    }
    bench.settle()?;
    let seconds = bench.seconds;
    let broker = bench.broker(side.on)?;
    let sample = match side.client {
        Client::Librdkafka => load::librdkafka(&broker.target(), &topic, side.shape, seconds)?,
        Client::Java => load::java(broker, &topic, side.shape)?,
    };
    remove(bench, side.on, &topic)?;
    Ok(sample)
}

/// Starts a broker. A JVM gets a producer's load first, for rows that a cold one could not even run.
pub(super) fn warm(bench: &mut Bench, on: On) -> Result<(), String> {
    const WARM_SECONDS: u32 = 20;
    if bench.runs(on) {
        return Ok(());
    }
    bench.broker(on)?;
    if on != On::Kafka {
        return Ok(());
    }
    let topic = bench.topic_name(LARGE.partitions);
    bench.broker(on)?.create(&topic, LARGE.partitions, REPLICATED)?;
    let shape = Shape { bytes: 4_000_000_000, ..LARGE };
    load::librdkafka(&bench.broker(on)?.target(), &topic, shape, WARM_SECONDS)?;
    remove(bench, on, &topic)
}

/// Removes what a load wrote.
pub(super) fn remove(bench: &mut Bench, on: On, topic: &str) -> Result<(), String> {
    let broker = bench.broker(on)?;
    if on != On::Floor {
        return broker.delete(topic);
    }
    let files = std::fs::read_dir(&broker.data).map_err(|error| error.to_string())?;
    for file in files.filter_map(Result::ok) {
        // The floor keeps a handle, so that only emptying the file gives its space back.
        let emptied = std::fs::File::create(file.path());
        emptied.map_err(|error| error.to_string())?;
    }
    Ok(())
}
