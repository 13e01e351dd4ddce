//! Every client reads a compacted, a trimmed and a transactional topic: from the start, and from a time.

use crate::shell::{capture, root};
use crate::test::harness::node::Node;
use crate::test::harness::packages::{environment, jars, package};
use std::collections::BTreeMap;
use std::path::Path;
use std::process::Command;

/// After how many seconds a reader counts as stuck.
const TIMEOUT: &str = "180";

/// A program that prints partition, offset, key and value of each record.
struct Reader {
    client: &'static str,
    command: Vec<String>,
    syntax: Syntax,
    /// False if the client returns aborted records, as it does with Apache Kafka.
    skips_aborted: bool,
}

/// How a reader takes the broker, the topic and the time.
enum Syntax {
    Positional,
    Flags { topic: &'static str, time: &'static str },
}

/// By topic and time: each record's line, and whether it was aborted.
type Expected<'a> = BTreeMap<&'a str, Vec<(&'a str, bool)>>;

/// Returns the table for `docs/reference/clients.md`.
pub(super) fn run(go: &Path) -> Result<String, String> {
    let settings = ["log.cleaner.backoff.ms=200", "group.initial.rebalance.delay.ms=0"];
    let node = Node::start_with("clients-histories", settings.map(str::to_owned).into())?;
    let python = environment("differential")?;
    let listed =
        capture(&python.to_string_lossy(), &["tests/interop/differential/histories.py", &node.address])?;
    let mut expected = Expected::new();
    for line in listed.lines() {
        let [case, state, record] = line.splitn(3, '\t').collect::<Vec<_>>()[..] else {
            return Err(format!("histories.py printed {line:?}"));
        };
        expected.entry(case).or_default().push((record, state == "aborted"));
    }
    let mut table = "| client | reads as expected | aborted records |\n|---|---|---|\n".to_owned();
    for reader in readers(go)? {
        expected.iter().try_for_each(|(case, records)| reader.check(&node.address, case, records))?;
        let aborted = if reader.skips_aborted { "skipped" } else { "returned, as with Apache Kafka" };
        table += &format!("| {} | {count} of {count} | {aborted} |\n", reader.client, count = expected.len());
    }
    Ok(table)
}

fn readers(go: &Path) -> Result<Vec<Reader>, String> {
    let reader = |client, command: &[&str]| Reader {
        client,
        command: command.iter().map(|word| (*word).to_owned()).collect(),
        syntax: Syntax::Positional,
        skips_aborted: true,
    };
    let python = |client, name, library| {
        environment(name).map(|python| {
            reader(client, &[&python.to_string_lossy(), "tests/interop/python/read.py", library])
        })
    };
    let go = |client, name| reader(client, &[&go.join(name).to_string_lossy()]);
    let java =
        ["java", "-XX:TieredStopAtLevel=1", "-cp", &jars("pom.xml", "java")?, "tests/interop/java/Read.java"];
    let kcat = ["kcat", "-C", "-e", "-f", r"%p\t%o\t%k\t%s\n"];
    let ottla = ["target/debug/ottla", "consume", "-e", "--read-committed", "-f", r"%p\t%o\t%k\t%v\n"];
    Ok(vec![
        reader("Java 4.4.0", &java),
        python("confluent-kafka 2.16", "confluent", "confluent")?,
        python("kafka-python 3.0", "kafka-python", "kafka-python")?,
        Reader { skips_aborted: false, ..python("kafka-python 2.0.6", "kafka-python-2.0", "kafka-python")? },
        python("aiokafka 0.15", "aiokafka", "aiokafka")?,
        reader("kafkajs 2.2", &["node", &package("read.js")?.to_string_lossy()]),
        go("sarama 1.63", "sarama"),
        go("sarama 1.38", "sarama-1.38"),
        Reader { skips_aborted: false, ..go("kafka-go 0.4", "kafka-go") },
        Reader { syntax: Syntax::Flags { topic: "-t", time: "-os@" }, ..reader("kcat 1.7", &kcat) },
        Reader { syntax: Syntax::Flags { topic: "--", time: "-o@" }, ..reader("ottla", &ottla) },
    ])
}

impl Reader {
    fn check(&self, broker: &str, case: &str, records: &[(&str, bool)]) -> Result<(), String> {
        let printed = self.read(broker, case)?;
        // Clients without transactions also return the markers, whose keys begin with a zero byte.
        let found: Vec<_> =
            printed.lines().filter(|line| self.skips_aborted || !line.contains("\t\0")).collect();
        let visible = records.iter().filter(|(_, is_aborted)| !(*is_aborted && self.skips_aborted));
        let expected: Vec<_> = visible.map(|(line, _)| *line).collect();
        if found == expected {
            return Ok(());
        }
        let short = |lines: &[&str]| lines.iter().map(|line| format!("{line:.20}")).collect::<Vec<_>>();
        Err(format!("{} reads {:?} from {case}, expected {:?}", self.client, short(&found), short(&expected)))
    }

    fn read(&self, broker: &str, case: &str) -> Result<String, String> {
        let (name, since) = case.split_once(' ').map_or((case, None), |(name, since)| (name, Some(since)));
        let mut command = Command::new("timeout");
        command.current_dir(root()).arg(TIMEOUT).args(&self.command);
        match self.syntax {
            Syntax::Positional => command.args([broker, name]).args(since),
            Syntax::Flags { topic, time } => {
                command.args(since.map(|since| format!("{time}{since}"))).args(["-b", broker, topic, name])
            }
        };
        let output = command.output().map_err(|error| format!("{} cannot be run: {error}", self.client))?;
        let errors = String::from_utf8_lossy(&output.stderr);
        // The node has no subscription to client metrics, so librdkafka has nothing to log about them.
        if !output.status.success() || errors.contains("Telemetry") {
            return Err(format!("{} failed to read {case}: {}: {errors}", self.client, output.status));
        }
        Ok(String::from_utf8_lossy(&output.stdout).into_owned())
    }
}
