//! Rows about the loop of an exactly-once application: records, the consumed offsets, commit. Clients have their default
//! settings, so each retriable error costs their back-off.

use super::produce::BROKER_DEFAULTS;
use crate::bench::broker::{On, class_path};
use crate::bench::load::{Target, after};
use crate::bench::rounds::rounds;
use crate::bench::series::{Sample, Series};
use crate::bench::{Bench, program};
use crate::shell::capture;

/// Each gets ten records of 1 KiB per transaction.
pub(crate) const PARTITIONS: u32 = 3;
const SECONDS: &str = "4";

/// The brokers that a row measures.
pub(crate) trait Brokers {
    /// Starts them if necessary, and creates a topic.
    fn prepare(bench: &mut Bench, on: On, topic: &str) -> Result<Target, String>;
    /// Changes a setting of all of them.
    fn set(bench: &mut Bench, on: On, setting: &str) -> Result<(), String>;
    fn delete(bench: &mut Bench, on: On, topic: &str) -> Result<(), String>;
}

struct OneNode;

impl Brokers for OneNode {
    fn prepare(bench: &mut Bench, on: On, topic: &str) -> Result<Target, String> {
        let broker = bench.broker(on)?;
        broker.create(topic, PARTITIONS, &[])?;
        Ok(broker.target())
    }

    fn set(bench: &mut Bench, on: On, setting: &str) -> Result<(), String> {
        bench.broker(on)?.set(setting)
    }

    fn delete(bench: &mut Bench, on: On, topic: &str) -> Result<(), String> {
        bench.broker(on)?.delete(topic)
    }
}

pub(super) fn librdkafka(bench: &mut Bench) -> Result<Series, String> {
    librdkafka_on::<OneNode>(bench)
}

pub(crate) fn librdkafka_on<B: Brokers>(bench: &mut Bench) -> Result<Series, String> {
    each_side::<B>(bench, &program("load").to_string_lossy(), &["offsets-loop"])
}

pub(super) fn java(bench: &mut Bench) -> Result<Series, String> {
    each_side::<OneNode>(bench, "java", &["-cp", &class_path("tools"), "tools/bench/java/OffsetsLoop.java"])
}

fn each_side<B: Brokers>(bench: &mut Bench, client: &str, options: &[&str]) -> Result<Series, String> {
    let side = |bench: &mut Bench, at: usize| -> Result<Sample, String> {
        let (_, on, settings) = BROKER_DEFAULTS[at];
        let topic = bench.topic_name(PARTITIONS);
        let brokers = B::prepare(bench, on, &topic)?;
        settings.map_or(Ok(()), |[changed, _]| B::set(bench, on, changed))?;
        let before = brokers.cpu()?;
        let printed = capture(
            client,
            &[options, &[&brokers.servers, &topic, &PARTITIONS.to_string(), SECONDS]].concat(),
        )?;
        let cpu = brokers.cpu()? - before;
        settings.map_or(Ok(()), |[_, default]| B::set(bench, on, default))?;
        B::delete(bench, on, &topic)?;
        let figure = |name| Ok((name, after(&printed, &format!("{name}="))?));
        let mut sample = ["transactions_per_s", "p50", "p99"]
            .into_iter()
            .map(figure)
            .collect::<Result<Sample, String>>()?;
        sample.insert("cpu_per_operation", cpu / sample["transactions_per_s"]);
        Ok(sample)
    };
    rounds(bench, &BROKER_DEFAULTS.map(|(label, _, _)| label), |_| false, side)
}
