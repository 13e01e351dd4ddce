//! A disk that producers fill, under one node and under three: ext4 in an image, and a real idempotent client. Needs root.

use super::power::{Volume, consume, feed, produce, producer};
use crate::clock::sleep;
use crate::shell::{capture, run, say};
use crate::test::harness::members::Cluster;
use crate::test::harness::node::{Node, cli};
use std::process::{Command, Stdio};
use std::time::Duration;

/// The size of the volume for each node, in MiB.
const FULL_MIB: u64 = 64;
/// Lines of 1 KiB: what is deleted later, and what does not fit before.
const VICTIM_LINES: usize = 24_000;
const FULL_LINES: usize = 36_000;
/// How often a client tries to write to a nearly full disk.
const REFUSALS_MAX: usize = 20;
/// librdkafka's message for KAFKA_STORAGE_ERROR.
const STORAGE_ERROR: &str = "Disk error when trying to access log file on disk";
/// So many changes need more than one block of the metadata log.
const CHANGES: usize = 60;
const SEGMENTS: &str = "log.segment.bytes=1048576";

pub(crate) fn run_all() -> Result<(), String> {
    let volume = Volume::create("full-disk", FULL_MIB)?;
    let mut node = Node::start_in(volume.mount.join("data"), &[SEGMENTS])?;
    fill(&volume, &node.address.clone(), || {
        node.kill();
        node.restart()
    })?;
    survive_another_program(&volume, &mut node)?;
    drop((node, volume));
    let volume = Volume::create("full-disks", 3 * FULL_MIB)?;
    let settings = format!("{SEGMENTS}\ndefault.replication.factor=3");
    let mut cluster = Cluster::start_in(&volume.mount.join("nodes"), 3, &settings)?;
    fill(&volume, &cluster.bootstrap(), || {
        cluster.kill_all();
        cluster.restart_all()
    })?;
    drop(cluster);
    run("sync", &[])
}

/// Producers get a retriable error. Restarts, consumers, changes of the metadata and deletions continue to work, and writes succeed
/// again once there is space.
fn fill(volume: &Volume, address: &str, restart: impl FnOnce() -> Result<(), String>) -> Result<(), String> {
    let lines = |name: &str, count: usize| -> Vec<String> {
        let padding = "x".repeat(1_000);
        (0..count).map(|line| format!("{name}-{line}-{padding}")).collect()
    };
    let victim = lines("victim", VICTIM_LINES);
    produce(address, "victim", &victim)?;
    let wanted = lines("full", FULL_LINES);
    let mut writer =
        producer(address, "full", &["-X", "message.timeout.ms=0", "-X", "reconnect.backoff.max.ms=500"])?;
    feed(&mut writer, &wanted)?;
    let mut waits = 0..600;
    while cli(address, &["cluster", "info"]).is_ok() {
        waits.next().ok_or("the disk does not become full")?;
        sleep(Duration::from_millis(100));
    }
    // A while on the full disk: the writer is refused again and again.
    sleep(Duration::from_secs(2));
    if let Some(status) = writer.try_wait().map_err(|error| error.to_string())? {
        return Err(format!("the writer gave up on a full disk: {status}"));
    }
    hear_why(address, "victim")?;
    let free = volume.free_bytes()?;
    restart()?;
    change_metadata(address, "victim")?;
    let count = VICTIM_LINES.to_string();
    let read =
        capture("kcat", &["-b", address, "-G", "readers", "-o", "beginning", "-c", &count, "-q", "victim"])?;
    if !read.lines().eq(&victim) {
        return Err("a group does not read all records while the disk is full".into());
    }
    cli(address, &["topic", "delete", "victim"])?;
    let ended = writer.wait_with_output().map_err(|error| error.to_string())?;
    if !ended.status.success() {
        return Err(format!("the writer gave up: {}", String::from_utf8_lossy(&ended.stderr)));
    }
    if consume(address, "full")? != wanted {
        return Err("what was acknowledged before, on and after the full disk is not what is there".into());
    }
    say(&format!(
        "a disk with {free} bytes left: {FULL_LINES} lines acknowledged after all, 0 lost; a restart, reads and a deletion worked"
    ));
    Ok(())
}

/// Another program takes every free block, again after each step.
fn survive_another_program(volume: &Volume, node: &mut Node) -> Result<(), String> {
    let file = volume.mount.join("other").display().to_string();
    let take_all = || {
        run(
            "sh",
            &[
                "-c",
                "for _ in 1 2 3; do dd if=/dev/zero bs=1k >>\"$0\" 2>/dev/null; sync -f \"$0\"; done",
                &file,
            ],
        )
    };
    node.kill();
    take_all()?;
    node.restart()?;
    take_all()?;
    change_metadata(&node.address, "full")?;
    take_all()?;
    cli(&node.address, &["topic", "delete", "full"])?;
    let lines = ["again".to_owned()];
    produce(&node.address, "after", &lines)?;
    (consume(&node.address, "after")? == lines)
        .then_some(())
        .ok_or("a record is lost after a full disk".into())
}

fn change_metadata(address: &str, topic: &str) -> Result<(), String> {
    (0..CHANGES).try_for_each(|change| {
        cli(address, &["topic", "alter", topic, "-c", &format!("retention.ms={}", 1_000_000_000 + change)])
            .map(drop)
    })
}

/// A client without retries gets KAFKA_STORAGE_ERROR, after which others retry: Kafka treats it as retriable.
fn hear_why(address: &str, topic: &str) -> Result<(), String> {
    let mut last = String::new();
    for _ in 0..REFUSALS_MAX {
        let producer = Command::new("kcat")
            .args(["-P", "-b", address, "-t", topic, "-p", "0", "-X", "retries=0"])
            .stdin(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn();
        let mut producer = producer.map_err(|error| format!("kcat cannot be started: {error}"))?;
        // So much at once that what little room is left does not take it, or soon no more.
        feed(&mut producer, &["x".repeat(900_000)])?;
        let ended = producer.wait_with_output().map_err(|error| error.to_string())?;
        last = String::from_utf8_lossy(&ended.stderr).into_owned();
        if last.contains(STORAGE_ERROR) {
            return Ok(());
        }
    }
    Err(format!("who writes to a full disk is not told that it is the disk: {last}"))
}
