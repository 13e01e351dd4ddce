//! The program against itself: a node on a port of its own, commands against it, exit codes and JSON keys.

mod pipes;

use crate::harness::{NodeProcess, OTTLA, dev};
use std::io::Write as _;
use std::process::{Child, Command, Output, Stdio};

/// A node that ends with the test.
struct Node {
    _process: NodeProcess,
    address: String,
    _data: tempfile::TempDir,
}

impl Node {
    fn start() -> Self {
        Self::start_with(&[])
    }

    fn start_with(settings: &[&str]) -> Self {
        let (process, data, [address, _]) = dev::start(settings);
        Self { _process: process, address, _data: data }
    }

    fn spawn(&self, args: &[&str]) -> Child {
        Command::new(OTTLA)
            .args(args)
            .args(["-b", &self.address])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap()
    }

    fn run(&self, args: &[&str], input: &str) -> Output {
        let mut child = self.spawn(args);
        child.stdin.take().unwrap().write_all(input.as_bytes()).unwrap();
        child.wait_with_output().unwrap()
    }

    /// The output of a command that must succeed.
    fn say(&self, args: &[&str]) -> String {
        let output = self.run(args, "");
        assert!(output.status.success(), "{args:?}: {}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8(output.stdout).unwrap()
    }

    fn fail(&self, args: &[&str]) -> (i32, String) {
        let output = self.run(args, "");
        (output.status.code().unwrap(), String::from_utf8(output.stderr).unwrap())
    }
}

/// The keys of JSON in order of appearance; ours has no escaped quotes before a colon.
fn keys(json: &str) -> Vec<&str> {
    let parts: Vec<_> = json.split("\":").collect();
    let keys = parts[..parts.len() - 1].iter().map(|part| part.rsplit_once('"').unwrap().1);
    keys.collect()
}

fn check_keys_of_cluster_info(node: &Node) {
    let info = node.say(&["cluster", "info", "--output", "json"]);
    let expected = [
        "cluster_id",
        "controller",
        "brokers",
        "id",
        "host",
        "port",
        "rack",
        "controller",
        "log_bytes",
        "fenced",
        "leads",
        "replicas",
        "out_of_sync",
        "topics",
        "partitions",
        "quorum",
        "leader",
        "epoch",
        "high_watermark",
        "members",
        "id",
        "votes",
        "directory",
        "log_end_offset",
        "lag",
        "caught_up_ms",
        "under_replicated",
        "leaderless",
        "upgrade_finalized",
        "unfinalized_features",
        "stale",
        "findings",
    ];
    // The disk of the machine may be nearly full.
    let finding = ["severity", "check", "broker", "what", "remedy"];
    let findings = finding.repeat(info.matches("\"severity\":").count());
    assert_eq!(keys(&info), [&expected[..], &findings].concat());
}

#[test]
fn a_new_cluster_is_finalized_and_the_controller_refuses_lower_levels() {
    let node = Node::start();
    assert!(node.say(&["cluster", "upgrade", "--finalize"]).ends_with("All feature levels are finalized.\n"));
    let json = node.say(&["cluster", "upgrade", "--output", "json"]);
    assert!(json.starts_with("{\"upgrade_finalized\":true,"), "{json}");
    assert_eq!(keys(&json)[1..6], ["features", "name", "finalized", "supported", "nodes_behind"]);
    assert!(keys(&json).ends_with(&["unknown_nodes", "changes", "dry_run"]));
    let (exit, message) = node.fail(&["cluster", "upgrade", "--feature", "ottla.version=1", "--dry-run"]);
    assert!(exit == 1 && message.contains("cannot be lowered"), "{message}");
    assert_eq!(node.fail(&["cluster", "upgrade", "--feature", "other=1"]).0, 3);
}

#[test]
fn commands_keep_their_keys_and_exit_codes() {
    let node = Node::start();
    let created =
        node.say(&["topic", "create", "t", "-p", "1", "-c", "retention.ms=1000000", "--output", "json"]);
    assert_eq!(keys(&created), ["name", "id", "partitions", "replication_factor"]);
    let listed = node.say(&["topic", "list", "--output", "json"]);
    assert_eq!(keys(&listed), ["name", "id", "internal", "partitions", "replication_factor"]);
    let described = node.say(&["topic", "describe", "t", "--output", "json"]);
    let expected = [
        "name",
        "id",
        "internal",
        "partitions",
        "partition",
        "leader",
        "leader_epoch",
        "replicas",
        "isr",
        "start_offset",
        "end_offset",
        "configs",
        "retention.ms",
    ];
    assert_eq!(keys(&described), expected);
    check_keys_of_cluster_info(&node);
    let configs = node.say(&["config", "get", "--topic", "t", "--output", "json"]);
    assert_eq!(keys(&configs), ["key", "value", "source", "read_only", "sensitive"]);

    let (code, words) = node.fail(&["topic", "describe", "nope"]);
    assert_eq!(code, 3);
    assert!(words.contains("UNKNOWN_TOPIC_OR_PARTITION") && words.contains("ottla topic list"), "{words}");
    let (code, words) = node.fail(&["redrive", "t"]);
    assert_eq!(code, 3);
    assert!(
        words.contains("dlq.t does not exist") && words.contains("ottla.schema.dead.letters.enable"),
        "{words}"
    );
    assert!(node.fail(&["redrive", "nope"]).1.contains("ottla topic list"));
    assert_eq!(node.fail(&["topic", "create", "t"]).0, 1);
    assert_eq!(node.fail(&["topic", "alter", "t"]).0, 2);
}

#[test]
fn a_token_logs_in_until_it_is_removed() {
    let node = Node::start_with(&[
        "listener.security.protocol.map=PLAINTEXT:SASL_PLAINTEXT",
        "sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256",
        "listener.name.plaintext.plain.sasl.jaas.config=PlainLoginModule required user_alice=secret;",
        "delegation.token.secret.key=key",
    ]);
    let file = |name: &str, mechanism: &str, login: &str| {
        let path = node._data.path().join(name);
        let text = format!("security.protocol=SASL_PLAINTEXT\nsasl.mechanism={mechanism}\n{login}\n");
        std::fs::write(&path, text).unwrap();
        path.to_str().unwrap().to_owned()
    };
    let alice = file("alice", "PLAIN", "sasl.username=alice\nsasl.password=secret");
    let alice = ["--command-config", &alice];
    let created = node.say(&[&["token", "create", "--output", "json"], &alice[..]].concat());
    let expected = ["id", "hmac", "owner", "requester", "renewers", "expires", "renewable_until"];
    assert_eq!(keys(&created), expected);
    let created: serde_json::Value = serde_json::from_str(&created).unwrap();
    let (id, hmac) = (created[0]["id"].as_str().unwrap(), created[0]["hmac"].as_str().unwrap());
    let login = format!("username=\"{id}\" password=\"{hmac}\" tokenauth=true");
    let login = format!("sasl.jaas.config=ScramLoginModule required {login};");
    let token = file("token", "SCRAM-SHA-256", &login);
    let token = ["--command-config", &token];
    node.say(&[&["topic", "list"], &token[..]].concat());
    let (code, words) = node.fail(&[&["token", "create"], &token[..]].concat());
    assert!(code == 1 && words.contains("authenticate with a password"), "{words}");
    node.say(&[&["token", "renew", hmac, "--in", "1h"], &alice[..]].concat());
    assert_eq!(node.say(&[&["token", "list"], &alice[..]].concat()).lines().count(), 2);
    node.say(&[&["token", "expire", hmac], &alice[..]].concat());
    assert_eq!(node.fail(&[&["token", "expire", hmac], &alice[..]].concat()).0, 3);
    assert_ne!(node.fail(&[&["topic", "list", "--timeout", "3"], &token[..]].concat()).0, 0);
}

#[test]
fn quotas_are_set_listed_and_removed() {
    let node = Node::start();
    node.say(&["quota", "set", "--user", "alice", "--produce", "1M", "--requests", "12.5"]);
    node.say(&["quota", "set", "--user", "alice", "--client-id", "*", "--consume", "500"]);
    node.say(&["quota", "set", "--ip", "192.0.2.1", "--connections", "5"]);
    let table = node.say(&["quota", "list"]);
    let rows: Vec<Vec<&str>> = table.lines().skip(1).map(|row| row.split_whitespace().collect()).collect();
    assert_eq!(rows, [&["alice", "*", "500"][..], &["192.0.2.1", "5"], &["alice", "1048576", "12.5"]]);
    let json = node.say(&["quota", "list", "--output", "json"]);
    assert_eq!(keys(&json)[..5], ["user", "client_id", "ip", "limits", "consumer_byte_rate"]);
    node.say(&["quota", "remove", "--user", "alice", "requests"]);
    node.say(&["quota", "remove", "--user", "alice"]);
    assert_eq!(node.fail(&["quota", "remove", "--user", "alice"]).0, 3);
    assert_eq!(node.fail(&["quota", "set", "--user", "alice"]).0, 2);
    assert_eq!(node.fail(&["quota", "set", "--user", "alice", "--produce", "0"]).0, 1);
    assert_eq!(node.say(&["quota", "list"]).lines().count(), 3);
}

#[test]
fn records_come_back_as_they_were_sent() {
    let node = Node::start();
    node.say(&["topic", "create", "t", "-p", "1"]);
    let sent = node
        .run(&["produce", "t", "-K", ":", "-Z", "-H", "h=1", "--report", "%p:%o\\n"], "k:v\ngone:\nplain\n");
    assert!(sent.status.success());
    assert_eq!(String::from_utf8(sent.stdout).unwrap(), "0:0\n0:1\n0:2\n");
    assert_eq!(
        node.say(&["consume", "t", "-e", "-f", "%t %p %o %k=%v %h\\n"]),
        "t 0 0 k=v h=1\nt 0 1 gone= h=1\nt 0 2 =plain h=1\n"
    );
    assert_eq!(node.say(&["consume", "t", "-o", "-1", "-e"]), "plain\n");
    assert_eq!(node.say(&["consume", "t", "-o", "1", "--to", "2", "-f", "%o"]), "1");
    let json = node.say(&["consume", "t", "-n", "1", "--output", "json"]);
    assert_eq!(
        keys(&json),
        ["topic", "partition", "offset", "timestamp", "key", "value", "headers", "key", "value"]
    );
}

#[test]
fn an_address_where_nobody_listens_is_named() {
    let output = Command::new(OTTLA).args(["topic", "list", "-b", "127.0.0.1:1"]).output().unwrap();
    assert_eq!(output.status.code(), Some(4));
    let words = String::from_utf8(output.stderr).unwrap();
    assert!(words.contains("cannot connect to 127.0.0.1:1") && words.contains("-b"), "{words}");
}

#[test]
fn the_way_to_a_secure_cluster_begins_with_certificates() {
    let node = Node::start();
    let directory = tempfile::tempdir().unwrap();
    let files = directory.path().join("secure");
    let files = files.to_str().unwrap();
    let next = node.say(&["secure", "upgrade", files]);
    let init = format!("ottla secure init {files} --host 127.0.0.1\n");
    assert!(next.contains("plaintext") && next.contains(&init), "{next}");
    let init = Command::new(OTTLA).args(["secure", "init", files, "--host", "127.0.0.1"]).output().unwrap();
    assert!(init.status.success(), "{}", String::from_utf8_lossy(&init.stderr));
    let (code, words) = node.fail(&["secure", "upgrade", files]);
    assert!(code == 1 && words.contains("no separate controller listener"), "{words}");
}

#[test]
fn a_profile_logs_in_to_its_own_cluster_only() {
    let node = Node::start_with(&[
        "listener.security.protocol.map=PLAINTEXT:SASL_PLAINTEXT",
        "sasl.enabled.mechanisms=PLAIN",
        "listener.name.plaintext.plain.sasl.jaas.config=Plain required user_alice=sesame;",
    ]);
    let (other, home) = (Node::start(), tempfile::tempdir().unwrap());
    let run = |line: &str, exit: i32| {
        let output =
            Command::new(OTTLA).args(line.split(' ')).env("XDG_CONFIG_HOME", home.path()).output().unwrap();
        let printed = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert_eq!(output.status.code(), Some(exit), "{line}: {printed}");
        printed
    };
    let login = "security.protocol=SASL_PLAINTEXT sasl.mechanism=PLAIN sasl.username=alice";
    run(&format!("profile set prod -b {} {login}", node.address), 2);
    run("profile set ../prod -b a:1", 2);
    run("topic list --profile prod", 3);
    run(&format!("profile set prod -b {} {login} sasl.password=sesame", node.address), 0);
    run("topic create orders --profile prod", 0);
    run("profile use prod", 0);
    assert!(run("topic list", 0).contains("orders"));
    assert!(run(&format!("topic list -b {}", node.address), 0).contains("orders"));
    // This node would refuse a login.
    assert!(!run(&format!("topic list -b {}", other.address), 0).contains("orders"));
    let described = run("profile describe prod", 0);
    assert!(described.contains("alice") && !described.contains("sesame"), "{described}");
    let file = home.path().join("ottla/profiles/prod.properties");
    assert_eq!(std::os::unix::fs::MetadataExt::mode(&file.metadata().unwrap()) & 0o777, 0o600);
    assert!(run("profile list --output json", 0).contains("\"current\":true"));
    run("profile delete prod", 0);
    assert_eq!(run("profile list --output json", 0), "[]\n");
    run(&format!("topic list -b {}", other.address), 0);
}

#[test]
fn the_help_shows_examples() {
    for flag in ["-h", "--help"] {
        let output = Command::new(OTTLA).args(["topic", "create", flag]).output().unwrap();
        let help = String::from_utf8(output.stdout).unwrap();
        assert!(output.status.success() && help.contains("Example:\n  ottla topic create orders"), "{help}");
    }
}
