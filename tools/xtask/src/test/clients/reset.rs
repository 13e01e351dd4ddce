//! Offsets of a group with members: unmodified clients continue where `ottla group reset --live` says.

use crate::clock::{now, sleep};
use crate::shell::{root, say};
use crate::test::harness::node::Node;
use std::fs::File;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

const TOPIC: &str = "read-again";
const LINES: usize = 1_000;
/// Of consumers that give up all partitions before a rebalance, and that keep them.
const GROUPS: [(&str, &str); 2] = [
    ("again-eager", "partition.assignment.strategy=range"),
    ("again-cooperative", "partition.assignment.strategy=cooperative-sticky"),
];
const TIMEOUT: Duration = Duration::from_secs(60);

pub(super) fn run(node: &Node) -> Result<(), String> {
    let input = file("input");
    let lines: String = (0..LINES).map(|n| format!("{n}\n")).collect();
    std::fs::write(&input, lines).map_err(|error| error.to_string())?;
    node.cli(&["topic", "create", TOPIC, "-p", "3"])?;
    node.cli(&["produce", TOPIC, &input.to_string_lossy()])?;
    let members = GROUPS.iter().map(|(group, setting)| Member::start(node, group, setting));
    let members = members.collect::<Result<Vec<_>, _>>()?;
    members.iter().try_for_each(|member| member.wait(1))?;
    for (group, _) in GROUPS {
        let undo = file(group).with_extension("csv");
        let undo = undo.to_string_lossy();
        node.cli(&["group", "reset", group, TOPIC, "--to", "beginning", "--live", "--undo-file", &undo])?;
    }
    members.iter().try_for_each(|member| member.wait(2))?;
    say("group reset --live: kcat reads every record again with both assignors, and reports no error");
    Ok(())
}

fn file(name: &str) -> PathBuf {
    root().join("target/lanes").join(format!("{TOPIC}-{name}"))
}

/// A running kcat.
struct Member {
    child: Child,
    group: &'static str,
}

impl Member {
    fn start(node: &Node, group: &'static str, setting: &str) -> Result<Self, String> {
        let create = |name: &str| File::create(file(name)).map_err(|error| error.to_string());
        let (output, errors) = (create(group)?, create(&format!("{group}-errors"))?);
        let mut kcat = Command::new("kcat");
        kcat.args(["-b", &node.address, "-u", "-X", "auto.offset.reset=earliest", "-X", setting]);
        kcat.args(["-G", group, TOPIC]).stdin(Stdio::null()).stdout(output).stderr(errors);
        let child = kcat.spawn().map_err(|error| format!("kcat cannot be run: {error}"))?;
        Ok(Self { child, group })
    }

    /// Waits until every line was read so many times.
    fn wait(&self, times: usize) -> Result<(), String> {
        let start = now();
        loop {
            let text = std::fs::read_to_string(file(self.group)).map_err(|error| error.to_string())?;
            let mut read = vec![0; LINES];
            for line in text.lines().filter_map(|line| line.parse::<usize>().ok()) {
                read.get_mut(line).into_iter().for_each(|n| *n += 1);
            }
            if read.iter().all(|n| *n == times) {
                return self.check();
            }
            if start.elapsed() > TIMEOUT || read.iter().any(|n| *n > times) {
                let count = read.iter().sum::<usize>();
                return Err(format!("{}: {count} lines instead of each {times} times", self.group));
            }
            sleep(Duration::from_millis(100));
        }
    }

    fn check(&self) -> Result<(), String> {
        let errors = std::fs::read_to_string(file(&format!("{}-errors", self.group))).unwrap_or_default();
        match errors.lines().find(|line| line.contains("ERROR")) {
            None => Ok(()),
            Some(line) => Err(format!("{}: {line}", self.group)),
        }
    }
}

impl Drop for Member {
    fn drop(&mut self) {
        // Both fail only if it has ended already.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
