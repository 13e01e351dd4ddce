//! Lane `streams`: Kafka Streams with `exactly_once_v2` on three nodes, while nodes and instances of the application
//! are killed. Every result must exist exactly once, compared with a recomputation of the whole input. It runs with
//! the classic group protocol and with that of streams groups.

use super::Extent;
use super::harness::members::Cluster;
use super::harness::packages::jars;
use crate::clock::sleep;
use crate::shell::{capture, root, say};
use std::fs::File;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

/// How often a node is killed, in an ordinary run and in a long one. Every second time an instance is killed as well.
const KILLS: [usize; 2] = [4, 60];
/// Lines of input per kill: the producer takes about as long for them as there is between two kills.
const LINES: usize = 5_000;
const BETWEEN_KILLS: Duration = Duration::from_secs(5);
const TOPICS: [&str; 6] = ["words", "orders", "payments", "counts", "windows", "joined"];
/// What the application sets for itself under the classic protocol, and a standby task.
const STREAMS_GROUPS: &str = "group.streams.min.session.timeout.ms=6000\ngroup.streams.session.timeout.ms=6000\n\
group.streams.min.heartbeat.interval.ms=1000\ngroup.streams.heartbeat.interval.ms=1000\ngroup.streams.num.standby.replicas=1";

/// The program of `tests/interop/java/Streams.java`, compiled.
struct Program {
    class_path: String,
    /// The option with the timestamp of the first record.
    first_time: String,
    brokers: String,
    protocol: &'static str,
    lane: PathBuf,
}

impl Program {
    fn compile(brokers: String, protocol: &'static str) -> Result<Self, String> {
        let jars = jars("streams.xml", "streams")?;
        let lane = root().join("target/lanes/streams-app");
        let _absent = std::fs::remove_dir_all(&lane);
        std::fs::create_dir_all(&lane).map_err(|error| format!("{}: {error}", lane.display()))?;
        let classes = lane.display().to_string();
        capture("javac", &["-cp", &jars, "-d", &classes, "tests/interop/java/Streams.java"])?;
        let first_time = format!("-Dfirst.time={}000", capture("date", &["--date=-1 hour", "+%s"])?.trim());
        Ok(Self { class_path: format!("{jars}:{classes}"), first_time, brokers, protocol, lane })
    }

    fn arguments<'a>(&'a self, what: &'a str) -> [&'a str; 7] {
        [&self.first_time, "-Xmx400m", "-XX:TieredStopAtLevel=1", "-cp", &self.class_path, "Streams", what]
    }

    fn state_directory(&self, number: usize) -> PathBuf {
        self.lane.join(format!("state-{number}"))
    }

    /// Starts an instance of the application on its directory as it is.
    fn instance(&self, number: usize) -> Result<Child, String> {
        let log = self.lane.join(format!("instance-{number}.log"));
        let failed = |error: std::io::Error| format!("{}: {error}", log.display());
        let output = File::options().append(true).create(true).open(&log).map_err(failed)?;
        let errors = output.try_clone().map_err(failed)?;
        let mut command = Command::new("java");
        command
            .args(self.arguments("app"))
            .arg(&self.brokers)
            .arg(self.state_directory(number))
            .arg(self.protocol)
            .current_dir(root());
        command.stdin(Stdio::null()).stdout(output).stderr(errors).spawn().map_err(failed)
    }

    fn run(&self, what: &str, numbers: &[usize]) -> Result<String, String> {
        let numbers: Vec<String> = numbers.iter().map(usize::to_string).collect();
        let mut arguments = self.arguments(what).to_vec();
        arguments.push(&self.brokers);
        arguments.extend(numbers.iter().map(String::as_str));
        capture("java", &arguments)
    }
}

/// The instances of the application. They end with the lane.
struct Instances<'a> {
    program: &'a Program,
    children: Vec<Child>,
}

impl Instances<'_> {
    /// Kills one and starts it again.
    fn replace(&mut self, number: usize) -> Result<(), String> {
        end(&mut self.children[number]);
        // The tasks of a killed instance are corrupted. If Kafka Streams finds that out during a classic rebalance, it loses
        // the output of its other tasks, with any broker. It would delete their state anyway.
        let state = self.program.state_directory(number);
        if self.program.protocol == "classic" && state.exists() {
            std::fs::remove_dir_all(&state).map_err(|error| format!("{}: {error}", state.display()))?;
        }
        self.children[number] = self.program.instance(number)?;
        Ok(())
    }
}

impl Drop for Instances<'_> {
    fn drop(&mut self) {
        self.children.iter_mut().for_each(end);
    }
}

fn end(child: &mut Child) {
    // It may have ended by itself.
    let _killed = child.kill();
    let _reaped = child.wait();
}

pub(super) fn run(extent: Extent) -> Result<(), String> {
    ["classic", "streams"].into_iter().try_for_each(|protocol| run_with(protocol, extent))
}

/// `kafka-streams-groups` shows the running application.
fn check_tool(brokers: &str) -> Result<(), String> {
    let class_path = jars("tools.xml", "tools")?;
    let tool = [
        "-Xmx256m",
        "-XX:TieredStopAtLevel=1",
        "-cp",
        &class_path,
        "org.apache.kafka.tools.streams.StreamsGroupCommand",
        "--bootstrap-server",
        brokers,
    ];
    let calls: [(&[&str], &str); 3] = [
        (&["--list"], "shop"),
        (&["--describe", "--group", "shop", "--members"], "STANDBY"),
        (&["--describe", "--group", "shop", "--offsets"], "payments"),
    ];
    for (arguments, expected) in calls {
        let output = capture("java", &[&tool, arguments].concat())?;
        if !output.contains(expected) {
            return Err(format!("kafka-streams-groups {arguments:?}: expected {expected} in {output}"));
        }
    }
    Ok(())
}

fn run_with(protocol: &'static str, extent: Extent) -> Result<(), String> {
    let kills = extent.choose(KILLS[0], KILLS[1]);
    let lines = kills * LINES;
    let lane = root().join("target/lanes/streams");
    let mut cluster = Cluster::start_in(&lane, 3, STREAMS_GROUPS)?;
    for topic in TOPICS {
        cluster.cli(&["topic", "create", topic, "-p", "4"])?;
    }
    let program = Program::compile(cluster.bootstrap(), protocol)?;
    let children = vec![program.instance(0)?, program.instance(1)?];
    let mut instances = Instances { program: &program, children };
    std::thread::scope(|scope| {
        let load = scope.spawn(|| program.run("load", &[0, lines]));
        for kill in 0..kills {
            sleep(BETWEEN_KILLS);
            cluster.kill(kill % 3);
            if kill % 2 == 1 {
                instances.replace(kill / 2 % 2)?;
            }
            cluster.restart(kill % 3)?;
        }
        load.join().map_err(|_| "the producer's thread panicked")?.map(drop)
    })?;
    let found = program.run("check", &[lines])?;
    say(&format!(
        "Kafka Streams, {protocol} protocol, {kills} nodes and {} instances killed: {}",
        kills / 2,
        found.trim_end()
    ));
    if protocol == "streams" { check_tool(&program.brokers) } else { Ok(()) }
}
