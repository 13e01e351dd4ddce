//! The front ends for Kafka's tools. With `TOOLS_CLASS_PATH`, Kafka's own tools run in their place.

mod format;
mod transcript;

use crate::harness::{OTTLA, run};
use std::fs;
use std::os::unix::fs::symlink;
use std::process::Command;

/// Each tool with its main class.
const TOOLS: [(&str, &str); 12] = [
    ("acls", "org.apache.kafka.tools.AclCommand"),
    ("broker-api-versions", "org.apache.kafka.tools.BrokerApiVersionsCommand"),
    ("cluster", "org.apache.kafka.tools.ClusterTool"),
    ("configs", "org.apache.kafka.tools.ConfigCommand"),
    ("console-consumer", "org.apache.kafka.tools.consumer.ConsoleConsumer"),
    ("console-producer", "org.apache.kafka.tools.ConsoleProducer"),
    ("consumer-groups", "org.apache.kafka.tools.consumer.group.ConsumerGroupCommand"),
    ("get-offsets", "org.apache.kafka.tools.GetOffsetShell"),
    ("metadata-quorum", "org.apache.kafka.tools.MetadataQuorumCommand"),
    ("server-start", "kafka.Kafka"),
    ("storage", "kafka.tools.StorageTool"),
    ("topics", "org.apache.kafka.tools.TopicCommand"),
];

/// A directory in which scripts find the tools.
struct Shell {
    home: tempfile::TempDir,
    prelude: String,
}

impl Shell {
    /// Scripts get the flag for this broker in `$B`.
    fn new(broker: &str) -> Self {
        let home = tempfile::tempdir().unwrap();
        let mut prelude =
            format!("set -eo pipefail; export LC_ALL=C; PATH=$PWD:$PATH; B=--bootstrap-server={broker}\n");
        for (tool, class) in TOOLS {
            symlink(OTTLA, home.path().join(format!("kafka-{tool}"))).unwrap();
            if uses_kafkas_tools() {
                let java = "java -XX:TieredStopAtLevel=1 -Xshare:auto -XX:+UseSerialGC";
                prelude +=
                    &format!("kafka-{tool}() {{ {java} -cp \"$TOOLS_CLASS_PATH\" {class} \"$@\"; }}\n");
            }
        }
        Self { home, prelude }
    }

    fn command(&self, script: &str) -> Command {
        let mut command = Command::new("bash");
        command.arg("-c").arg(format!("{}{script}", self.prelude)).current_dir(&self.home);
        command
    }

    #[track_caller]
    fn output(&self, script: &str) -> String {
        let (code, out, err) = run(&mut self.command(script), "");
        assert_eq!(code, 0, "{script}\n{out}{err}");
        out
    }

    fn write(&self, name: &str, text: &str) {
        fs::write(self.home.path().join(name), text).unwrap();
    }
}

fn uses_kafkas_tools() -> bool {
    std::env::var_os("TOOLS_CLASS_PATH").is_some()
}

#[test]
fn unsupported_and_misplaced_options_are_refused_by_name_before_anything_is_done() {
    let shell = Shell::new(&crate::harness::free_address());
    shell.write("node", "node.id=1\nlog.dirs=data\ncontroller.quorum.voters=1@localhost:1,2@localhost:2");
    for (command, name) in [
        ("topics $B --list --zookeeper localhost:1", "--zookeeper"),
        ("topics $B --describe --topic-id x", "--topic-id"),
        ("topics $B --alter --topic t --partitions 2 --config a=b", "--config"),
        ("topics $B --create --topic a --topic b", "--topic"),
        ("topics $B --delete", "topic"),
        ("configs $B --describe --entity-type client-metrics", "client-metrics"),
        ("acls $B --remove --force --topic t --operation Read", "--operation"),
        ("acls $B --add --topic t --allow-principal User:a --deny-host 127.0.0.1", "--deny-host"),
        ("consumer-groups $B --describe --group g --verbose", "--verbose"),
        (
            "consumer-groups $B --reset-offsets --group g --all-topics --to-latest --execute --dry-run",
            "--dry-run",
        ),
        ("console-consumer $B --topic t --formatter a.B", "--formatter"),
        ("console-consumer $B --topic t --property print.delivery=true", "print.delivery"),
        ("console-producer $B --topic t --line-reader a.B", "--line-reader"),
        ("metadata-quorum $B add-controller", "add-controller"),
        ("server-start -daemon node", "-daemon"),
        ("storage format -t id -c node --standalone", "--standalone"),
        ("storage format -t id -c node -I 1@localhost:1", "--initial-controllers"),
        ("storage format -t id -c node -S 'SCRAM-SHA-256=[name=a,saltedpassword=hunter2]'", "--add-scram"),
    ] {
        let (code, out, err) = run(&mut shell.command(&format!("kafka-{command}")), "");
        assert!(
            code == 1 && out.is_empty() && err.contains(name) && !err.contains("hunter2"),
            "{command}: {code} {out}{err}"
        );
    }
    shell.output("test ! -e data");
}
