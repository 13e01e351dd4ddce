//! A cluster whose traffic is uneven, and whose connections are used up.

use crate::harness::{OTTLA, eventually, run, signal};
use crate::nodes::Nodes;
use serde_json::Value;
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::os::unix::process::CommandExt as _;
use std::process::Command;

fn ottla(nodes: &Nodes, command: &str, input: &str) -> (i32, String, String) {
    run(Command::new(OTTLA).args(command.split(' ')).args(["-b", &nodes.brokers]), input)
}

fn json(nodes: &Nodes, command: &str) -> Value {
    serde_json::from_str(&ottla(nodes, &format!("{command} --output json"), "").1).unwrap_or_default()
}

#[test]
fn busy_leaders_move_on_request() {
    let nodes = Nodes::start();
    nodes.say(&["topic", "create", "t", "-p", "6", "-r", "3"]);
    let leader = |index: usize| json(&nodes, "topic describe t")[0]["partitions"][index]["leader"].clone();
    let busy =
        eventually(|| Vec::from_iter((0..6).filter(|index| leader(*index) == 1)), |all| all.len() == 2);
    for index in &busy {
        let lines = ("x".repeat(9_999) + "\n").repeat(300);
        assert_eq!(ottla(&nodes, &format!("produce t -p {index}"), &lines).0, 0);
    }
    eventually(|| json(&nodes, "cluster balance --dry-run"), |plan| plan["moves"][0]["from"] == 1);
    assert_eq!([leader(busy[0]), leader(busy[1])], [1, 1]);
    assert!(nodes.say(&["cluster", "balance"]).ends_with("1 leaders have moved\n"));
    eventually(|| [leader(busy[0]), leader(busy[1])], |[first, second]| first != second);
}

#[test]
fn manually_assigned_leaders_move_only_with_their_flag() {
    let nodes = Nodes::start();
    let create = ["--create", "--topic", "t", "--replica-assignment", "1:2:3,1:2:3", "--bootstrap-server"];
    assert_eq!(run(Command::new(OTTLA).arg0("kafka-topics").args(create).arg(&nodes.brokers), "").0, 0);
    let leader = |index: usize| json(&nodes, "topic describe t")[0]["partitions"][index]["leader"].clone();
    for index in 0..2 {
        let lines = ("x".repeat(9_999) + "\n").repeat(300);
        assert_eq!(ottla(&nodes, &format!("produce t -p {index}"), &lines).0, 0);
    }
    eventually(
        || json(&nodes, "cluster balance --dry-run --include-manual"),
        |plan| plan["moves"][0]["from"] == 1,
    );
    assert!(nodes.say(&["cluster", "balance"]).contains("2 busy partitions stay as they were assigned"));
    assert_eq!([leader(0), leader(1)], [1, 1]);
    nodes.say(&["cluster", "balance", "--include-manual"]);
    eventually(|| [leader(0), leader(1)], |[first, second]| first != second);
}

#[test]
fn full_nodes_replicate_and_can_be_administered() {
    let nodes = Nodes::start();
    nodes.say(&["topic", "create", "t", "-p", "3", "-r", "3"]);
    nodes.say(&["config", "set", "--brokers", "max.connections=1"]);
    let is_served = || {
        let mut socket = TcpStream::connect(nodes.brokers.split(',').next().unwrap()).unwrap();
        let request = wire::encode_request(
            1,
            Some(&"app".into()),
            0,
            &wire::api_versions::ApiVersionsRequest::default(),
        )
        .unwrap();
        socket.write_all(&request.bytes).and_then(|()| socket.read_exact(&mut [0; 4])).is_ok()
    };
    eventually(is_served, |is_served| !is_served);
    signal("KILL", nodes.pids[2]);
    nodes.hear("node 3 serves again");
    let texts = ["and refuses new clients", "connections at max.connections, recently from 127.0.0.1"];
    eventually(
        || ottla(&nodes, "doctor", ""),
        |(code, said, _)| {
            *code == 4 && texts.iter().all(|it| said.contains(it)) && !said.contains("Under-replicated")
        },
    );
    nodes.say(&["config", "set", "--brokers", "max.connections=1000"]);
    eventually(is_served, |is_served| *is_served);
    eventually(|| ottla(&nodes, "doctor", ""), |(code, ..)| *code == 0);
}
