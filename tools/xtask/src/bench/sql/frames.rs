//! `OVER` frames and partial matches that exceed the memory limit of a job.

use super::node::{Node, clicks};
use crate::bench::Bench;
use crate::bench::series::Series;

const NOTE_BYTES: u32 = 1 << 10;
/// The first click of each page stays in the state. A tenth of the pages get a second one.
const PAGES: u32 = 600_000;

/// Each has one row per second click.
const QUERIES: [(&str, &str); 2] = [
    (
        "frames",
        "SELECT page, CHAR_LENGTH(earlier) AS n FROM \
         (SELECT page, LAG(note) OVER (PARTITION BY page ORDER BY $rowtime) AS earlier FROM clicks) \
         WHERE earlier IS NOT NULL",
    ),
    (
        "patterns",
        "SELECT page, n FROM (SELECT page, note, $rowtime AS ts FROM clicks) \
         MATCH_RECOGNIZE (PARTITION BY page ORDER BY ts MEASURES CHAR_LENGTH(A.note) AS n \
         AFTER MATCH SKIP PAST LAST ROW PATTERN (A B) DEFINE B AS B.note <> A.note)",
    ),
];

/// Runs each query once.
pub(in crate::bench) fn frames(bench: &mut Bench) -> Result<Series, String> {
    let (node, pages) = (Node::start(bench)?, bench.sql.events.unwrap_or(PAGES));
    let (events, mut sides) = (pages.saturating_add(pages / 10), Vec::new());
    node.broker.create("input", 1, &[])?;
    node.click("input", events, pages, NOTE_BYTES)?;
    for (job, query) in QUERIES {
        let cost = node.measure(&format!("{} CREATE TABLE {job} AS {query}", clicks("input", true)))?;
        node.check_rows(job, "append", pages / 10)?;
        node.delete(job)?;
        sides.push((job, vec![cost.sample(events)]));
    }
    Ok(Series { sides, void: 0 })
}
