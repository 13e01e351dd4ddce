//! Jobs with much state: the last note of each page. Their results are small, so that the state is what costs.

use super::Cost;
use super::node::{Node, clicks};
use super::peer::Peer;
use crate::bench::broker::cpu_of;
use crate::bench::rounds::{brief, rounds};
use crate::bench::series::{Sample, Series};
use crate::bench::{Bench, empty};
use crate::clock::now;
use crate::shell::say;

const NOTE_BYTES: u32 = 1 << 10;
/// The notes of so many pages are 1 GiB.
const GIB_PAGES: u32 = 1 << 20;
const JOB: &str = "notes";
const QUERY: &str = "SELECT page, CHAR_LENGTH(LAST_VALUE(note)) AS n FROM clicks GROUP BY page";

/// Writes each page in scattered order, and then a tenth of them again. It runs once, and needs about 20 GiB of disk.
pub(in crate::bench) fn large_state(bench: &mut Bench) -> Result<Series, String> {
    let (node, pages) = (Node::start(bench)?, bench.sql.events.unwrap_or(5 * GIB_PAGES));
    let events = pages.saturating_add(pages / 10);
    node.broker.create("input", 1, &[])?;
    node.click("input", events, pages, NOTE_BYTES)?;
    let mut sample = node.measure(&script(true))?.sample(events);
    sample.insert("state_gib", node.status(JOB, "state_bytes")? / f64::from(1 << 30));
    say(&format!("  ours {}", brief(&sample)));
    node.check_rows(JOB, "upsert", pages)?;
    Ok(Series { sides: vec![("ours", vec![sample])], void: 0 })
}

/// From a start without the local store until a new record is committed. The detection of a lost node is not included.
pub(in crate::bench) fn restore(bench: &mut Bench) -> Result<Series, String> {
    let (node, pages) = (Node::start(bench)?, bench.sql.events.unwrap_or(GIB_PAGES));
    ["input", "streams"].iter().try_for_each(|topic| node.broker.create(topic, 1, &[]))?;
    node.click("input", pages, pages, NOTE_BYTES)?;
    node.run(&script(false))?;
    pause(&node)?;
    let application = format!("notes {} input streams", node.broker.address);
    let mut streams = (!bench.sql.is_alone).then(|| Peer::streams(bench)).transpose()?;
    streams.as_mut().map(|streams| streams.measure(&node, &application)).transpose()?;
    let measure = |_: &mut Bench, side| {
        node.click("input", 1, pages, NOTE_BYTES)?;
        let (seconds, cpu) = match streams.as_mut().filter(|_| side == 1) {
            Some(streams) => streams
                .measure_with_start(&node, &application)
                .map(|Cost { seconds, cpu, .. }| (seconds, cpu))?,
            None => resume_without_store(&node)?,
        };
        Ok(Sample::from([("restored_s", seconds), ("cpu_s", cpu)]))
    };
    rounds(bench, bench.sql.sides(), |_| false, measure)
}

/// Returns the seconds and the CPU time until the job has committed its input.
fn resume_without_store(node: &Node) -> Result<(f64, f64), String> {
    empty(&node.broker.data.join("sql"))?;
    let start = now();
    node.ottla(&["job", "resume", JOB, "--timeout", "600"])?;
    node.run(&script(false))?;
    let cost = (start.elapsed().as_secs_f64(), cpu_of(node.worker()?)?);
    pause(node)?;
    Ok(cost)
}

fn pause(node: &Node) -> Result<(), String> {
    node.ottla(&["job", "pause", JOB])?;
    node.wait_for_workers()
}

/// If the job exists, this only waits for it.
fn script(is_bounded: bool) -> String {
    format!("{} CREATE TABLE IF NOT EXISTS {JOB} AS {QUERY}", clicks("input", is_bounded))
}
