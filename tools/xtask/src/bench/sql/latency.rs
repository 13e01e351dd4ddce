//! How long the results of a job take, normally and after its worker was killed.

use super::node::{Node, totals};
use crate::bench::rounds::rounds;
use crate::bench::series::Series;
use crate::bench::{Bench, load};

/// The input goes on for so long after a kill.
const SECONDS_AFTER_KILL: &str = "2";

pub(in crate::bench) fn latency(bench: &mut Bench) -> Result<Series, String> {
    let seconds = bench.seconds.to_string();
    probe(bench, &["p50_ms", "p99_ms", "max_ms"], |node, input, job| {
        node.load("probe", input, &[job, &seconds])
    })
}

pub(in crate::bench) fn kill(bench: &mut Bench) -> Result<Series, String> {
    probe(bench, &["first_ms"], |node, input, job| {
        node.load("probe", input, &[job, SECONDS_AFTER_KILL, &node.worker()?.to_string()])
    })
}

/// Each block has a new job, so that no back-off of an earlier kill applies.
fn probe(
    bench: &mut Bench,
    figures: &[&'static str],
    run: impl Fn(&Node, &str, &str) -> Result<String, String>,
) -> Result<Series, String> {
    let node = Node::start(bench)?;
    let measure = |bench: &mut Bench, _| {
        let (input, job) = (bench.topic_name(1), bench.topic_name(1));
        node.broker.create(&input, 1, &[])?;
        node.run(&totals(&input, &job))?;
        let output = run(&node, &input, &job)?;
        node.delete(&job)?;
        figures.iter().map(|name| Ok((*name, load::after(&output, &format!("{name}="))?))).collect()
    };
    rounds(bench, &["ours"], |_| false, measure)
}
