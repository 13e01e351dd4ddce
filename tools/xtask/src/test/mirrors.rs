//! Lane `mirrors`: topics of Apache Kafka are copied while their producers write and our node is killed. The copies must be
//! the same byte for byte, groups continue where they were, and clients can write after the promotion. Then another cluster
//! takes over and gives the topic back.

use super::harness::kafka::Kafka;
use super::harness::node::{Node, cli};
use super::harness::packages::jars;
use crate::clock::{now, sleep};
use crate::shell::{capture, root, say};
use std::io::Write as _;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

const CODECS: [&str; 5] = ["none", "gzip", "snappy", "lz4", "zstd"];
const PARTITIONS: usize = 3;
/// Lines for each codec.
const LINES: usize = 5_000;
/// What a Kafka of one node needs.
const SETTINGS: [&str; 6] = [
    "node.id=1",
    "offsets.topic.num.partitions=4",
    "offsets.topic.replication.factor=1",
    "transaction.state.log.num.partitions=4",
    "transaction.state.log.replication.factor=1",
    "transaction.state.log.min.isr=1",
];
const TIMEOUT: Duration = Duration::from_secs(60);
/// Where a batch has the epoch of its leader, which belongs to one cluster.
const EPOCH: std::ops::Range<usize> = 12..16;
const HEADER_BYTES: usize = 61;

pub(super) fn run() -> Result<(), String> {
    let kafka = Kafka::start("mirrors-kafka", &SETTINGS.map(str::to_owned))?;
    let mut node = Node::start("mirrors")?;
    let count = PARTITIONS.to_string();
    for topic in ["lines", "payments"] {
        let create = ["topic", "create", topic, "--partitions", &count, "--config", "retention.ms=7200000"];
        cli(&kafka.address, &create)?;
    }
    node.cli(&["mirror", "link", "create", "kafka", "--from", &kafka.address])?;
    for codec in CODECS {
        produce(&kafka.address, codec)?;
        // Copying goes on where the log ends, whatever was under way.
        node.kill();
        node.restart()?;
    }
    commit_transactions(&kafka.address)?;
    let read = (CODECS.len() * LINES).to_string();
    cli(&kafka.address, &["consume", "lines", "--group", "readers", "--count", &read])?;
    wait("all records are copied", || {
        let list = node.cli(&["mirror", "list", "--output", "json"])?;
        Ok(list.matches("\"missing_records\":0,").count() == 2 && !list.contains("\"partitions\":0"))
    })?;
    let bytes = compare(&["lines", "payments"], &kafka_data(), node.data())?;
    // Describing a group would create the topic for offsets, which the link has to do itself.
    wait("the group is there", || Ok(node.cli(&["group", "list"])?.contains("readers")))?;
    let offsets = cli(&kafka.address, &["group", "describe", "readers", "--output", "json"])?;
    let offsets = committed(&offsets);
    wait("the offsets of the group are copied", || {
        let here = node.cli(&["group", "describe", "readers", "--output", "json"]).unwrap_or_default();
        Ok(committed(&here) == offsets && offsets.len() == PARTITIONS)
    })?;
    node.cli(&["mirror", "verify", "--link", "kafka"])?;
    node.cli(&["mirror", "promote", "--link", "kafka", "--producers-stopped", "--timeout", "60"])?;
    produce(&node.address, "none")?;
    say(&format!("{bytes} bytes copied from Apache Kafka, the same in both clusters"));
    import(kafka)?;
    there_and_back(&mut node)
}

/// Kafka's directory is refused while it runs. Once it is killed, an import gives the same records.
fn import(kafka: Kafka) -> Result<(), String> {
    let (node, data) = (Node::start("mirrors-import")?, kafka_data());
    let import = ["storage", "import", &data.to_string_lossy()];
    let records = |broker: &str| {
        let format = ["--to", "end", "--read-committed", "-f", "%t %p %o %T %k %v\\n"];
        let all = cli(broker, &[&["consume", "lines", "payments"], &format[..]].concat())?;
        Ok::<_, String>(all.lines().map(str::to_owned).collect::<std::collections::BTreeSet<_>>())
    };
    let theirs = records(&kafka.address)?;
    if node.cli(&import).is_ok() {
        return Err("the directory of a running Kafka is imported".into());
    }
    drop(kafka);
    node.cli(&import)?;
    if records(&node.address)? != theirs {
        return Err("the imported records are not Kafka's".into());
    }
    produce(&node.address, "none")?;
    say(&format!("{} records imported from the directory of Apache Kafka", theirs.len()));
    Ok(())
}

/// Another cluster takes over while our node has records that it never got. Then our node copies from there, and takes over
/// without a loss.
fn there_and_back(node: &mut Node) -> Result<(), String> {
    let other = Node::start("mirrors-other")?;
    let complete = |node: &Node| {
        wait("all records are copied", || {
            let list = node.cli(&["mirror", "list", "lines", "--output", "json"])?;
            Ok(list.contains("\"missing_records\":0,") && list.contains("\"error\":null"))
        })
    };
    other.cli(&["mirror", "link", "create", "there", "--from", &node.address, "--topics", "lines"])?;
    complete(&other)?;
    other.cli(&["mirror", "link", "pause", "there"])?;
    produce(&node.address, "gzip")?;
    other.cli(&["mirror", "failover", "lines"])?;
    produce(&other.address, "lz4")?;
    node.cli(&["mirror", "link", "create", "back", "--from", &other.address, "--topics", "lines"])?;
    node.cli(&["mirror", "failback", "lines", "--link", "back"])?;
    node.kill();
    node.restart()?;
    complete(node)?;
    compare(&["lines"], other.data(), node.data())?;
    node.cli(&["mirror", "verify", "lines"])?;
    let aside = node.cli(&["consume", "lines.diverged", "--to", "end"])?;
    if aside.lines().count() != LINES {
        return Err(format!(
            "{} of {LINES} records that only one cluster had are kept",
            aside.lines().count()
        ));
    }
    node.cli(&["mirror", "promote", "lines"])?;
    if write(&other.address, "none", "1:late\n", Stdio::null()).is_ok() {
        return Err("the other cluster still takes records".into());
    }
    produce(&node.address, "none")?;
    say("another cluster took over and gave the topic back: nothing is missing");
    Ok(())
}

fn kafka_data() -> std::path::PathBuf {
    root().join("target/lanes/mirrors-kafka/data")
}

fn wait(what: &str, mut is_so: impl FnMut() -> Result<bool, String>) -> Result<(), String> {
    let start = now();
    while !is_so()? {
        if start.elapsed() > TIMEOUT {
            return Err(format!("it takes too long until {what}"));
        }
        sleep(Duration::from_millis(300));
    }
    Ok(())
}

fn produce(broker: &str, codec: &str) -> Result<(), String> {
    let lines: String = (0..LINES).map(|k| format!("{k}:{codec} {k}\n")).collect();
    write(broker, codec, &lines, Stdio::inherit())
}

/// Writes keyed lines by kcat.
fn write(broker: &str, codec: &str, lines: &str, errors: Stdio) -> Result<(), String> {
    let arguments = ["-P", "-b", broker, "-t", "lines", "-K:", "-z", codec];
    let mut kcat = Command::new("kcat")
        .args(arguments)
        .stdin(Stdio::piped())
        .stderr(errors)
        .spawn()
        .map_err(|error| format!("kcat cannot be run: {error}"))?;
    let mut input = kcat.stdin.take().ok_or("kcat has no input")?;
    input.write_all(lines.as_bytes()).map_err(|error| error.to_string())?;
    drop(input);
    let status = kcat.wait().map_err(|error| error.to_string())?;
    if status.success() { Ok(()) } else { Err(format!("kcat -z {codec}: {status}")) }
}

/// Some hundred transactions by Kafka's own tool.
fn commit_transactions(broker: &str) -> Result<(), String> {
    let class_path = jars("tools.xml", "tools")?;
    let bootstrap = format!("bootstrap.servers={broker}");
    let tool = ["-cp", &class_path, "org.apache.kafka.tools.ProducerPerformance", "--topic", "payments"];
    let load = ["--num-records", "20000", "--record-size", "100", "--throughput", "20000"];
    let transactions = ["--transactional-id", "mirrors", "--transaction-duration-ms", "10"];
    let arguments = [&tool[..], &load, &transactions, &["--producer-props", &bootstrap]].concat();
    capture("java", &arguments).map(drop)
}

/// The offsets in the description of a group, in its order.
fn committed(json: &str) -> Vec<String> {
    let parts = json.split("\"committed\":").skip(1);
    parts.map(|part| part.chars().take_while(char::is_ascii_digit).collect()).collect()
}

/// Compares the logs of all partitions. Returns their size.
fn compare(topics: &[&str], theirs: &Path, own: &Path) -> Result<usize, String> {
    let mut bytes = 0;
    for topic in topics {
        for index in 0..PARTITIONS {
            let partition = format!("{topic}-{index}");
            let (theirs, ours) = (log(&theirs.join(&partition))?, log(&own.join(&partition))?);
            if theirs != ours {
                let at = theirs.iter().zip(&ours).position(|(one, other)| one != other);
                return Err(format!(
                    "{partition} differs at byte {at:?}: {} bytes there, {} here",
                    theirs.len(),
                    ours.len()
                ));
            }
            bytes += ours.len();
        }
    }
    Ok(bytes)
}

/// All batches of a partition, without the epochs of their leaders.
fn log(folder: &Path) -> Result<Vec<u8>, String> {
    let failed = |error: std::io::Error| format!("{}: {error}", folder.display());
    let mut files = Vec::new();
    for entry in std::fs::read_dir(folder).map_err(failed)? {
        let path = entry.map_err(failed)?.path();
        if path.extension().is_some_and(|extension| extension == "log") {
            files.push(path);
        }
    }
    files.sort();
    let mut all = Vec::new();
    for file in files {
        all.extend(without_epochs(std::fs::read(file).map_err(failed)?));
    }
    Ok(all)
}

fn without_epochs(mut bytes: Vec<u8>) -> Vec<u8> {
    let mut at = 0;
    while let Some(length) = bytes.get(at + 8..at + 12).and_then(|length| length.first_chunk()) {
        let length = usize::try_from(i32::from_be_bytes(*length)).unwrap_or(0) + 12;
        if length < HEADER_BYTES {
            break;
        }
        bytes[at + EPOCH.start..at + EPOCH.end].fill(0);
        at += length;
    }
    // Files may be longer than what is in them.
    bytes.truncate(at);
    bytes
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn logs_are_compared_without_epochs_and_space_behind_them() {
        let batch = |epoch: u8| {
            let mut batch = vec![7; HEADER_BYTES];
            batch[8..12].copy_from_slice(&49_i32.to_be_bytes());
            batch[EPOCH].fill(epoch);
            batch
        };
        let log = without_epochs([batch(3), batch(4), vec![0; 100]].concat());
        assert_eq!(log, [batch(0), batch(0)].concat());
    }

    #[test]
    fn offsets_are_found_in_the_description_of_a_group() {
        let json = r#"{"partitions":[{"committed":12,"lag":0},{"committed":3}]}"#;
        assert_eq!(committed(json), ["12", "3"]);
    }
}
