//! Whether memory returns to the system after topics, groups, producer ids and connections have come and gone.

use crate::bench::broker::{Broker, On};
use crate::bench::rounds::brief;
use crate::bench::series::{Sample, Series};
use crate::bench::{BEFORE, Bench, program};
use crate::clock::sleep;
use crate::shell::{capture, say};
use std::time::Duration;

const ROUNDS: u32 = 6;
/// A tenth of a round's topics, groups and connections exists at a time.
const WAVES: &str = "10";
/// The topic that stays.
const TOPIC: &str = "kept";
const SETTINGS: [&str; 2] = ["producer.id.expiration.ms=5000", "log.retention.check.interval.ms=1000"];
/// After the start, and after the last round: the producer ids expire, the console replaces its sample of the groups,
/// and the quiet node trims its heap.
const PAUSES: [Duration; 2] = [Duration::from_secs(3), Duration::from_secs(50)];

/// Kafka is not measured: its heap has a fixed size.
pub(super) fn memory_returns(bench: &mut Bench) -> Result<Series, String> {
    bench.stop_all();
    let mut series = Series::default();
    for _ in 0..bench.blocks {
        series.push(measure(bench, On::Ours, ["ours at first", "ours"])?);
        if BEFORE.get().is_some() {
            series.push(measure(bench, On::Kafka, ["kafka at first", "kafka"])?);
        }
    }
    bench.fresh_dir("churn")?;
    Ok(series)
}

fn measure(
    bench: &mut Bench,
    on: On,
    labels: [&'static str; 2],
) -> Result<Vec<(&'static str, Sample)>, String> {
    let broker = Broker::start(on, &bench.fresh_dir("churn")?, &SETTINGS)?;
    broker.create(TOPIC, 1, &[])?;
    sleep(PAUSES[0]);
    let first = resident(&broker)?;
    for round in 1..=ROUNDS {
        capture(
            &program("load").to_string_lossy(),
            &["churn", &broker.address, TOPIC, &round.to_string(), WAVES],
        )?;
        say(&format!("  round {round} {}", brief(&resident(&broker)?)));
    }
    sleep(PAUSES[1]);
    Ok(labels.into_iter().zip([first, resident(&broker)?]).collect())
}

fn resident(broker: &Broker) -> Result<Sample, String> {
    let fields =
        [("resident_mib", "VmRSS"), ("anon_mib", "RssAnon"), ("file_mib", "RssFile"), ("peak_mib", "VmHWM")];
    fields.into_iter().map(|(figure, field)| Ok((figure, broker.memory(field)?))).collect()
}
