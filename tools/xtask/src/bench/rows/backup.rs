//! A backup and a restore of one node, beside `cp` and `sync` of its files. All read from the page cache, and write to one disk.

use crate::bench::broker::{Broker, On, memory_of};
use crate::bench::rounds::rounds;
use crate::bench::series::{Sample, Series};
use crate::bench::{Bench, empty, load, ottla};
use crate::clock::{now, sleep};
use crate::shell::capture;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

/// The row's name. It needs neither Kafka nor the load generator.
pub(crate) const NAME: &str = "backup";
const LABELS: [[&str; 3]; 2] = [["cp", "backup", "restore"], ["cp ×10", "backup ×10", "restore ×10"]];
/// Records of 1 KiB in the smaller topic, unless `--events` gives another number.
const RECORDS: u32 = 1_000_000;
const LOOK_EVERY: Duration = Duration::from_millis(5);

pub(super) fn copy(bench: &mut Bench) -> Result<Series, String> {
    bench.stop_all();
    let (dir, records) = (bench.fresh_dir(NAME)?, bench.sql.events.unwrap_or(RECORDS));
    let [data, backup, scratch] = ["source", "backup", "scratch"].map(|name| dir.join(name));
    let source = Broker::start(On::Ours, &data, &[])?;
    source.create("stored", 6, &[])?;
    let (mut all, mut bytes) = (Series::default(), 0.0);
    for (labels, times) in LABELS.iter().zip([1.0, 10.0]) {
        while bytes < times * f64::from(records) * 1024.0 {
            let rate = format!("{:.0}", (times * f64::from(records) / 10.0).max(1.0));
            let options = ["--rate", &rate, "--record-bytes", "1024", "--duration", "1s", "--warm-up", "0s"];
            bytes += load::perf(&source.target(), "produce", "stored", &options)?["bytes"];
        }
        watch(ottla_with("create", &backup, &source), bytes)?;
        let series = rounds(
            bench,
            labels,
            |_| false,
            |_, at| {
                empty(&scratch)?;
                let target =
                    (at == 2).then(|| Broker::start(On::Ours, &scratch.join("data"), &[])).transpose()?;
                capture("sync", &[])?;
                let command = match &target {
                    Some(target) => ottla_with("restore", &backup, target),
                    None if at == 1 => ottla_with("create", &scratch, &source),
                    None => cp(&data, &scratch),
                };
                watch(command, bytes)
            },
        )?;
        all.sides.extend(series.sides);
    }
    drop(source);
    empty(&dir).map(|()| all)
}

fn ottla_with(action: &str, backup: &Path, broker: &Broker) -> Command {
    let mut command = Command::new(ottla());
    command.args(["backup", action, "-b", &broker.address]).arg(backup);
    command
}

fn cp(data: &Path, to: &Path) -> Command {
    let mut command = Command::new("sh");
    command.args(["-c", r#"cp -r --reflink=never "$0"/stored-* "$1" && sync -f "$1""#]).args([data, to]);
    command
}

/// The throughput and the peak memory of a command.
fn watch(mut command: Command, bytes: f64) -> Result<Sample, String> {
    let (begun, mut peak) = (now(), 0.0_f64);
    let mut child = command.stdout(Stdio::null()).spawn().map_err(|error| format!("{command:?}: {error}"))?;
    loop {
        match child.try_wait().map_err(|error| error.to_string())? {
            None => peak = peak.max(memory_of(child.id(), "VmHWM").unwrap_or(0.0)),
            Some(status) if status.success() => break,
            Some(status) => return Err(format!("{command:?}: {status}")),
        }
        sleep(LOOK_EVERY);
    }
    Ok(Sample::from([("mb_per_s", bytes / begun.elapsed().as_secs_f64() / 1e6), ("peak_mib", peak)]))
}
