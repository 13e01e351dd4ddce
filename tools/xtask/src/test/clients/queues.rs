//! The share consumers of Java and librdkafka, with key order, back-off and dead letters.

use crate::shell::{capture, say};
use crate::test::harness::node::Node;
use crate::test::harness::packages::{environment, jars};

/// The records that both programs reject.
const REJECTED: [&str; 6] = ["1003", "1503", "2003", "2503", "3", "503"];

pub(super) fn run(node: &Node) -> Result<(), String> {
    let class_path = jars("pom.xml", "java")?;
    one(
        node,
        "queue-java",
        "java",
        &["-Xmx256m", "-XX:TieredStopAtLevel=1", "-cp", &class_path, "tests/interop/java/Queue.java"],
    )?;
    let python = environment("confluent")?;
    one(node, "queue-python", &python.to_string_lossy(), &["tests/interop/python/share_consumer.py"])?;
    say("share consumers: Java and librdkafka finish each record once, in key order");
    Ok(())
}

/// Runs a program on a topic and a group of this name.
fn one(node: &Node, name: &str, program: &str, arguments: &[&str]) -> Result<(), String> {
    let letters = format!("dlq.{name}");
    node.cli(&["topic", "create", name, "-p", "2"])?;
    node.cli(&["topic", "create", &letters, "-c", "errors.deadletterqueue.group.enable=true"])?;
    node.cli(&[
        "config",
        "set",
        "--group",
        name,
        "share.auto.offset.reset=earliest",
        "share.record.lock.duration.ms=10000",
        "ottla.share.ordering=key",
        "ottla.share.retry.backoff.ms=20",
        "errors.deadletterqueue.copy.record.enable=true",
        &format!("errors.deadletterqueue.topic.name={letters}"),
    ])?;
    capture(program, &[arguments, &[&node.address, name, name]].concat())?;
    let read = node.cli(&["consume", &letters, "-n", "6"])?;
    let mut rejected: Vec<_> = read.lines().collect();
    rejected.sort_unstable();
    if rejected == REJECTED { Ok(()) } else { Err(format!("{letters} has {rejected:?}")) }
}
