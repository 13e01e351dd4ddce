//! The order of measurements: the peer is warmed up, and then the sides take turns.

use super::Bench;
use super::series::{Sample, Series};
use crate::shell::say;

/// How the labels of the sides begin that run in a JVM.
const PEERS: [&str; 3] = ["kafka", "mirrormaker", "debezium"];
/// The figures that give the broker's CPU time per unit of work.
const COSTS: [&str; 2] = ["cpu_per_gb", "cpu_per_operation"];
/// A run has to cost less than this share of the cheapest one before it to count as falling.
const FALLING: f64 = 0.95;
const WARM_UP_RUNS_MAX: usize = 20;

/// Warms each side up, and then measures them in turn, forth and back, until there are enough blocks.
pub(super) fn rounds(
    bench: &mut Bench,
    labels: &[&'static str],
    void: impl Fn(&[(&'static str, Sample)]) -> bool,
    mut measure: impl FnMut(&mut Bench, usize) -> Result<Sample, String>,
) -> Result<Series, String> {
    for (at, label) in labels.iter().enumerate() {
        if PEERS.iter().any(|peer| label.starts_with(peer)) {
            warm_up(label, || measure(bench, at))?;
        } else {
            say(&format!("  warming up {label} {}", brief(&measure(bench, at)?)));
        }
    }
    let mut series = Series::default();
    let (mut kept, mut round) = (0, 0);
    while kept < bench.blocks && series.void <= bench.blocks {
        let mut order: Vec<usize> = (0..labels.len()).collect();
        if round % 2 == 0 {
            order.reverse();
        }
        let mut block = Vec::new();
        for at in order {
            let sample = measure(bench, at)?;
            say(&format!("  {} {}", labels[at], brief(&sample)));
            block.push((at, sample));
        }
        block.sort_by_key(|(at, _)| *at);
        let block: Vec<_> = block.into_iter().map(|(at, sample)| (labels[at], sample)).collect();
        round += 1;
        if void(&block) {
            series.void += 1;
            continue;
        }
        kept += 1;
        series.push(block);
    }
    Ok(series)
}

pub(super) fn brief(sample: &Sample) -> String {
    let figures: Vec<_> = sample.iter().map(|(name, value)| format!("{name}={value:.3}")).collect();
    figures.join(" ")
}

/// Repeats a load until its cost has not fallen in two runs in a row.
fn warm_up(label: &str, mut measure: impl FnMut() -> Result<Sample, String>) -> Result<(), String> {
    let (mut cheapest, mut level_runs) = (f64::INFINITY, 0);
    for _ in 0..WARM_UP_RUNS_MAX {
        let sample = measure()?;
        say(&format!("  warming up {label} {}", brief(&sample)));
        let Some(cost) = COSTS.iter().find_map(|name| sample.get(name)) else { return Ok(()) };
        level_runs = if *cost < FALLING * cheapest { 0 } else { level_runs + 1 };
        cheapest = cheapest.min(*cost);
        if level_runs == 2 {
            return Ok(());
        }
    }
    Err(format!("the CPU time of {label} still falls after {WARM_UP_RUNS_MAX} runs"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_peer_is_warmed_up_until_its_cost_stops_falling() {
        let mut costs = [10.9, 6.0, 6.1, 4.1, 3.3, 3.2, 3.4, 3.1].into_iter();
        warm_up("kafka", || Ok(Sample::from([("cpu_per_gb", costs.next().unwrap())]))).unwrap();
        assert_eq!(costs.collect::<Vec<_>>(), [3.1]);
    }
}
