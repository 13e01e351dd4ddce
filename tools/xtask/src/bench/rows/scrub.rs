//! What the scrubber costs a producer, and what it does to the page cache.

use super::produce::{FLUSHED, LARGE};
use crate::bench::broker::{Broker, On};
use crate::bench::rounds::rounds;
use crate::bench::series::Series;
use crate::bench::{Bench, empty, load};
use crate::clock::sleep;
use crate::shell::capture;
use load::Shape;
use std::path::Path;
use std::time::Duration;

const LABELS: [&str; 2] = ["ours", "without"];
/// The default rate, and none.
const RATES: [&str; 2] = ["ottla.scrub.bytes.per.second=8388608", "ottla.scrub.bytes.per.second=0"];
/// A new pass begins as soon as one has ended.
const SETTINGS: [&str; 1] = ["ottla.scrub.interval.ms=1000"];
/// Small enough for the scrubber to pass over both stored topics within [`PASS`].
const STORED: Shape = Shape { bytes: 12_000_000, ..LARGE };
const PASS: Duration = Duration::from_secs(7);

pub(super) fn beside_a_producer(bench: &mut Bench) -> Result<Series, String> {
    bench.stop_all();
    let dir = bench.fresh_dir("scrub")?;
    let node = Broker::start(On::Ours, &dir, &SETTINGS)?;
    for topic in ["old", "recent"] {
        node.create(topic, STORED.partitions, FLUSHED)?;
        load::librdkafka(&node.target(), topic, STORED, bench.seconds)?;
    }
    let measure = |bench: &mut Bench, at: usize| {
        let topic = bench.topic_name(LARGE.partitions);
        node.create(&topic, LARGE.partitions, FLUSHED)?;
        bench.settle()?;
        node.set(RATES[at])?;
        let before = read_from_device(node.pid())?;
        let mut sample = load::librdkafka(&node.target(), &topic, LARGE, bench.seconds)?;
        sample.insert("read_gb", (read_from_device(node.pid())? - before) / 1e9);
        node.delete(&topic)?;
        // The load has evicted both, because all other memory is taken.
        for_files(&dir, "old", r#"for file; do dd if="$file" iflag=nocache count=0 status=none; done"#)?;
        for_files(&dir, "recent", r#"cat "$@" > /dev/null"#)?;
        sleep(PASS);
        sample.insert("old_percent", cached_percent(&dir, "old")?);
        sample.insert("recent_percent", cached_percent(&dir, "recent")?);
        Ok(sample)
    };
    let series = rounds(bench, &LABELS, |_| false, measure)?;
    drop(node);
    empty(&dir).map(|()| series)
}

/// Runs a shell script with the segment files of a topic as its arguments.
fn for_files(dir: &Path, topic: &str, script: &str) -> Result<String, String> {
    let script = format!(r#"set -- "$0"/{topic}-*/*.log; {script}"#);
    capture("sh", &["-c", &script, &dir.to_string_lossy()])
}

fn cached_percent(dir: &Path, topic: &str) -> Result<f64, String> {
    let table = for_files(dir, topic, r#"fincore --bytes --noheadings --output RES,SIZE "$@""#)?;
    let column = |at| -> f64 {
        table.lines().filter_map(|line| line.split_whitespace().nth(at)?.parse::<f64>().ok()).sum()
    };
    Ok(100.0 * column(0) / column(1))
}

fn read_from_device(pid: u32) -> Result<f64, String> {
    let text = std::fs::read_to_string(format!("/proc/{pid}/io")).map_err(|error| error.to_string())?;
    let bytes = text.lines().find_map(|line| line.strip_prefix("read_bytes: ")?.parse().ok());
    bytes.ok_or_else(|| format!("/proc/{pid}/io has no read_bytes"))
}
