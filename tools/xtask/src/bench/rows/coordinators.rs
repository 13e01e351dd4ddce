//! Rows about transactions and groups.

use super::produce::BROKER_DEFAULTS;
use crate::bench::Bench;
use crate::bench::broker::On;
use crate::bench::load::after;
use crate::bench::program;
use crate::bench::rounds::rounds;
use crate::bench::series::{Sample, Series};
use crate::shell::capture;

const SECONDS: &str = "5";
const MEMBERS: &str = "10";
const PARTITIONS: u32 = 900;
/// The side, its broker, and the setting that chooses the protocol of the group.
const FORMATIONS: [(&str, On, &str); 4] = [
    ("ours, consumer protocol", On::Ours, "group.protocol=consumer"),
    ("kafka, consumer protocol", On::Kafka, "group.protocol=consumer"),
    ("ours, classic", On::Ours, "group.protocol=classic"),
    ("kafka, classic", On::Kafka, "group.protocol=classic"),
];

/// Transactions of ten records of 1 KiB on each of three partitions, one after the other.
pub(super) fn transactions(bench: &mut Bench) -> Result<Series, String> {
    each_side(bench, 3, &["transactions_per_s", "p50", "p99"], |servers, topic| {
        let settings = [format!("bootstrap.servers={servers}"), format!("transactional.id={topic}")];
        let [servers, id] = settings.each_ref().map(String::as_str);
        load(&["transactions", topic, "3", SECONDS, servers, id, "linger.ms=0"])
    })
}

/// Offsets that 32 consumers commit, each one at a time.
pub(super) fn commits(bench: &mut Bench) -> Result<Series, String> {
    each_side(bench, 1, &["commits_per_s"], |servers, topic| load(&["commits", servers, topic, SECONDS]))
}

/// From the first member of a new group until ten have their share of 900 partitions.
pub(super) fn rebalance(bench: &mut Bench) -> Result<Series, String> {
    let labels = FORMATIONS.map(|(label, _, _)| label);
    rounds(
        bench,
        &labels,
        |_| false,
        |bench, at| {
            let (_, on, protocol) = FORMATIONS[at];
            measure(bench, on, PARTITIONS, &["stable_s"], |servers, topic| {
                let settings = [format!("bootstrap.servers={servers}"), format!("group.id={topic}")];
                let [servers, group] = settings.each_ref().map(String::as_str);
                load(&["rebalance", topic, &PARTITIONS.to_string(), MEMBERS, servers, group, protocol])
            })
        },
    )
}

fn load(arguments: &[&str]) -> Result<String, String> {
    capture(&program("load").to_string_lossy(), arguments)
}

fn each_side(
    bench: &mut Bench,
    partitions: u32,
    figures: &[&'static str],
    run: impl Fn(&str, &str) -> Result<String, String>,
) -> Result<Series, String> {
    let side = |bench: &mut Bench, at: usize| {
        let (_, on, settings) = BROKER_DEFAULTS[at];
        settings.map_or(Ok(()), |[changed, _]| bench.broker(on)?.set(changed))?;
        let sample = measure(bench, on, partitions, figures, &run)?;
        settings.map_or(Ok(()), |[_, default]| bench.broker(on)?.set(default))?;
        Ok(sample)
    };
    rounds(bench, &BROKER_DEFAULTS.map(|(label, _, _)| label), |_| false, side)
}

/// Runs a load on a new topic; `figures` are the names under which it prints its results.
fn measure(
    bench: &mut Bench,
    on: On,
    partitions: u32,
    figures: &[&'static str],
    run: impl Fn(&str, &str) -> Result<String, String>,
) -> Result<Sample, String> {
    let topic = bench.topic_name(partitions);
    let broker = bench.broker(on)?;
    broker.create(&topic, partitions, &[])?;
    let before = broker.cpu()?;
    let printed = run(&broker.address, &topic)?;
    let cpu = broker.cpu()? - before;
    broker.delete(&topic)?;
    let figure = |name: &&'static str| Ok((*name, after(&printed, &format!("{name}="))?));
    let mut sample = figures.iter().map(figure).collect::<Result<Sample, String>>()?;
    let rate = figures.iter().find(|name| name.ends_with("_per_s")).map(|name| sample[name]);
    sample.extend(rate.map(|rate| ("cpu_per_operation", cpu / rate)));
    Ok(sample)
}
