//! What `ottla doctor`, `ottla cluster info` and `ottla storage` say about a cluster of three nodes.

use crate::harness::{OTTLA, eventually, signal};
use crate::nodes::Nodes;
use std::process::Command;

#[test]
fn a_stopped_broker_and_a_lost_quorum_are_faults_until_the_nodes_return() {
    let nodes = Nodes::start();
    let shows = |command: &str, exit: i32, texts: &[&str]| {
        let first = nodes.brokers.split(',').next().unwrap();
        let run = || {
            let output = Command::new(OTTLA)
                .args(command.split(' '))
                .args(["-b", first, "--timeout", "5"])
                .output()
                .unwrap();
            (
                output.status.code().unwrap(),
                String::from_utf8([output.stdout, output.stderr].concat()).unwrap(),
            )
        };
        eventually(run, |(code, said)| *code == exit && texts.iter().all(|text| said.contains(text)));
    };
    nodes.say(&["topic", "create", "t", "-r", "3"]);
    shows("doctor", 0, &[]);
    signal("STOP", nodes.pids[2]);
    shows("doctor", 4, &["fault (brokers, broker 3): It is fenced", "Under-replicated partitions: t-0"]);
    shows("cluster info", 0, &["1 under-replicated"]);
    signal("STOP", nodes.pids[1]);
    shows("cluster info", 4, &["the quorum is lost", "no response", "Start the missing voters"]);
    [1, 2].iter().for_each(|at| signal("CONT", nodes.pids[*at]));
    shows("cluster info --output json", 0, &[r#""stale":false"#]);
}

#[test]
fn a_replica_is_repaired_only_as_the_last_one() {
    let mut nodes = Nodes::start();
    nodes.say(&["topic", "create", "t", "-r", "3"]);
    let record = nodes.data.path().join("record");
    std::fs::write(&record, "a value").unwrap();
    nodes.say(&["produce", "t", "--whole", record.to_str().unwrap()]);
    signal("TERM", nodes.process.id());
    nodes.process.wait().unwrap();
    let directories = std::fs::read_dir(nodes.data.path()).unwrap().map(|entry| entry.unwrap().path());
    let log = "t-0/00000000000000000000.log";
    let directory = directories
        .into_iter()
        .find(|path| path.join(log).metadata().is_ok_and(|log| log.len() > 0))
        .unwrap();
    let repair = |options: &[&str]| {
        let output =
            Command::new(OTTLA).args(["storage", "repair"]).arg(&directory).args(options).output().unwrap();
        (output.status.code().unwrap(), String::from_utf8([output.stdout, output.stderr].concat()).unwrap())
    };
    std::fs::write(directory.join(log), "not a batch").unwrap();
    let (exit, said) = repair(&[]);
    assert!(exit == 4 && said.contains("--last-replica t-0"), "{said}");
    assert_eq!(std::fs::read(directory.join(log)).unwrap(), b"not a batch");
    let (exit, said) = repair(&["--last-replica", "t-0"]);
    assert!(exit == 0 && said.contains("t-0 loses offset 0"), "{said}");

    let metadata =
        std::fs::read_dir(directory.join("__cluster_metadata-0")).unwrap().map(|entry| entry.unwrap().path());
    metadata
        .filter(|file| file.extension().is_some_and(|kind| kind == "log"))
        .for_each(|file| std::fs::write(file, "").unwrap());
    let (exit, said) = repair(&[]);
    assert!(exit == 1 && said.contains("the cluster has other nodes"), "{said}");
}
