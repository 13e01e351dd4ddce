//! Admin operations on real nodes, through the command line and through the console.

use crate::harness::{NodeProcess, OTTLA, dev, free_address, run};
use base::EndOffset;
use base64::Engine as _;
use client::core::parse_addresses;
use client::{Admin, ClusterSettings, ConfigResource, GroupOffset};
use serde_json::{Value, json};
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::process::Command;
use std::time::Duration;

/// Nodes that end with the test.
struct Nodes {
    processes: Vec<NodeProcess>,
    kafka: String,
    http: String,
    data: tempfile::TempDir,
}

impl Nodes {
    fn one(settings: &[&str]) -> Self {
        let (process, data, [kafka, http]) =
            dev::start(&[&["offsets.topic.num.partitions=1"], settings].concat());
        Self { processes: vec![process], kafka, http, data }
    }

    /// A node with the super user `admin` and the user `jana`. Each has a client file of that name.
    fn with_acls() -> Self {
        let node = Self::one(&[
            "listener.security.protocol.map=PLAINTEXT:SASL_PLAINTEXT",
            "sasl.enabled.mechanisms=PLAIN",
            "listener.name.plaintext.plain.sasl.jaas.config=Plain required user_admin=one user_jana=two;",
            "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            "super.users=User:admin",
        ]);
        for (user, password) in [("admin", "one"), ("jana", "two")] {
            let settings = format!(
                "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.username={user}\nsasl.password={password}\n"
            );
            std::fs::write(node.data.path().join(user), settings).unwrap();
        }
        node
    }

    /// A broker for each rack, from id 1 on. The first one is the controller.
    fn in_racks(racks: &[&str]) -> Self {
        let addresses: Vec<_> = racks.iter().map(|_| [(); 3].map(|()| free_address())).collect();
        let [kafka, controller, http] = addresses[0].clone();
        let mut nodes = Self { processes: Vec::new(), kafka, http, data: tempfile::tempdir().unwrap() };
        for (id, (rack, [kafka, peers, http])) in (1..).zip(racks.iter().zip(&addresses)) {
            let directory = nodes.data.path().join(format!("node-{id}"));
            let settings = [
                format!("node.id={id}"),
                format!("broker.rack={rack}"),
                "process.roles=broker,controller".to_owned(),
                format!("controller.quorum.voters=1@{controller}"),
                format!("listeners=PLAINTEXT://{kafka},CONTROLLER://{peers}"),
                "controller.listener.names=CONTROLLER".to_owned(),
                format!("ottla.http.listeners=http://{http}"),
                "ottla.balancer.enable=false".to_owned(),
                format!("log.dirs={}", directory.display()),
            ];
            let mut command = Command::new(OTTLA);
            command.arg("server").args(settings.iter().flat_map(|setting| ["--set", setting]));
            nodes.processes.push(NodeProcess::start(&mut command));
        }
        let serving = || nodes.run("cluster info --output json", "").1.matches("\"fenced\":false").count();
        eventually("all brokers serve", || serving() == racks.len());
        nodes
    }

    /// Whether a command succeeds, and its output: only the standard output if it does.
    fn run(&self, command: &str, input: &str) -> (bool, String) {
        let (code, out, err) = run(
            Command::new(OTTLA)
                .args(command.split(' '))
                .args(["-b", &self.kafka, "--timeout", "90"])
                .current_dir(self.data.path()),
            input,
        );
        (code == 0, if code == 0 { out } else { err })
    }

    #[track_caller]
    fn say(&self, command: &str) -> String {
        let (has_succeeded, output) = self.run(command, "");
        assert!(has_succeeded, "{command}: {output}");
        output
    }

    /// Sends a change to the console, with `USER:PASSWORD` unless that is empty.
    fn post(&self, credentials: &str, path: &str, body: &Value) -> (u16, Value) {
        let encoded = base64::prelude::BASE64_STANDARD.encode(credentials);
        let user = if credentials.is_empty() {
            String::new()
        } else {
            format!("Authorization: Basic {encoded}\r\n")
        };
        let (host, body) = (&self.http, body.to_string());
        let head = format!(
            "Host: {host}\r\n{user}Ottla-Console: 1\r\nConnection: close\r\nContent-Length: {}",
            body.len()
        );
        let mut socket = TcpStream::connect(host).unwrap();
        socket.write_all(format!("POST /ui/api/{path} HTTP/1.1\r\n{head}\r\n\r\n{body}").as_bytes()).unwrap();
        let mut response = String::new();
        socket.read_to_string(&mut response).unwrap();
        let (head, body) = response.split_once("\r\n\r\n").unwrap();
        (head.split(' ').nth(1).unwrap().parse().unwrap(), serde_json::from_str(body).unwrap())
    }

    /// Plans a change in the console as soon as it shows what the change is about, and applies the plan.
    fn plan_and_apply(&self, credentials: &str, path: &str, mut request: Value) -> (u16, Value) {
        request["dry_run"] = true.into();
        let mut plan = Value::Null;
        eventually(path, || {
            plan = self.post(credentials, path, &request).1["plan"].take();
            plan.is_string()
        });
        self.post(credentials, path, &json!({ "plan": plan }))
    }

    fn admin<T>(&self, work: impl AsyncFnOnce(&Admin) -> T) -> T {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        runtime.block_on(async {
            work(&Admin::new(ClusterSettings::new(parse_addresses(&self.kafka).unwrap()))).await
        })
    }

    fn replicas(&self, topic: &str) -> Vec<Vec<i32>> {
        let mut described =
            self.admin(async |admin| admin.describe_topics(&[topic]).await).unwrap_or_default();
        described.drain(..).flat_map(|topic| topic.partitions).map(|partition| partition.replicas).collect()
    }

    /// Waits until each of 12 partitions has two replicas, none on `drained`. One has to be in each rack then.
    #[track_caller]
    fn check_racks(&self, topic: &str, drained: &[i32]) {
        let is_done =
            |replicas: &Vec<i32>| replicas.len() == 2 && replicas.iter().all(|id| !drained.contains(id));
        let mut all = Vec::new();
        eventually(topic, || {
            all = self.replicas(topic);
            all.len() == 12 && all.iter().all(is_done)
        });
        assert_eq!(
            all.iter().filter(|replicas| (replicas[0] <= 2) == (replicas[1] <= 2)).count(),
            0,
            "{all:?}"
        );
    }
}

#[track_caller]
#[expect(clippy::disallowed_methods, reason = "real nodes take real time")]
fn eventually(what: &str, mut is_so: impl FnMut() -> bool) {
    for _ in 0..600 {
        if is_so() {
            return;
        }
        std::thread::sleep(Duration::from_millis(200));
    }
    panic!("timed out: {what}");
}

#[test]
fn reassignments_keep_a_replica_in_each_rack() {
    let nodes = Nodes::in_racks(&["a", "a", "b", "b"]);
    nodes.say("topic create drained -p 12 -r 2");
    nodes.say("topic create raised -p 12 -r 1");
    eventually("the topics exist", || nodes.replicas("raised").len() == 12);
    nodes.say("topic alter raised -r 2 --wait");
    nodes.check_racks("raised", &[]);
    nodes.say("cluster drain 4 --throttle 10M --wait");
    nodes.check_racks("drained", &[4]);
    assert_eq!(nodes.plan_and_apply("", "brokers/2/drain", json!({})), (200, json!({})));
    nodes.check_racks("drained", &[2, 4]);
    nodes.check_racks("raised", &[2, 4]);

    nodes.say("cluster drain 4 --cancel");
    let request = json!({ "to": [1, 4], "throttle": 10_000_000 });
    assert_eq!(nodes.plan_and_apply("", "topics/drained/moves", request), (200, json!({ "partitions": 12 })));
    nodes.check_racks("drained", &[2, 3]);
    eventually("the console removes its throttle", || {
        !nodes.say("topic describe drained").contains("throttled")
    });
}

#[test]
fn a_throttle_leaves_wildcards_and_the_rates_of_other_reassignments() {
    let nodes = Nodes::in_racks(&["a", "a"]);
    let elsewhere = |topic: &str| {
        eventually(topic, || !nodes.replicas(topic).is_empty());
        3 - nodes.replicas(topic)[0][0]
    };
    nodes.say("topic create large -p 1 -r 1");
    nodes.say("topic create empty -p 1 -r 1 --config follower.replication.throttled.replicas=*");
    let (large_to, empty_to) = (elsewhere("large"), elsewhere("empty"));
    assert!(nodes.run("produce large", &format!("{}\n", "x".repeat(999)).repeat(20_000)).0);
    nodes.say(&format!("topic move large --to {large_to} --throttle 1K"));
    nodes.say(&format!("topic move empty --to {empty_to} --throttle 1K --wait"));
    let value = |resource, key| {
        nodes.admin(async |admin| {
            admin.describe_configs(&resource, Some(&[key])).await.unwrap().remove(0).value
        })
    };
    let list = value(ConfigResource::Topic("empty".to_owned()), "follower.replication.throttled.replicas");
    assert_eq!(list.as_deref(), Some("*"));
    let rate = value(ConfigResource::Broker(large_to), "follower.replication.throttled.rate");
    assert_eq!(rate.as_deref(), Some("1024"));
}

#[test]
fn waiting_for_a_reassignment_fails_if_it_is_cancelled() {
    let nodes = Nodes::in_racks(&["a", "a"]);
    nodes.say("topic create large -p 1 -r 1");
    eventually("the topic", || !nodes.replicas("large").is_empty());
    let from = nodes.replicas("large")[0][0];
    assert!(nodes.run("produce large", &format!("{}\n", "x".repeat(999)).repeat(20_000)).0);
    let cases = [
        (
            format!("topic move large --to {}", 3 - from),
            "topic move large".to_owned(),
            "1 partitions are not reassigned",
        ),
        (format!("cluster drain {from}"), format!("cluster drain {from}"), "cancelled"),
    ];
    for (start, cancel, cause) in cases {
        std::thread::scope(|scope| {
            let waiting = scope.spawn(|| nodes.run(&format!("{start} --throttle 1K --wait"), ""));
            eventually("the reassignment", || nodes.replicas("large")[0].len() == 2);
            nodes.say(&format!("{cancel} --cancel"));
            let (is_ok, output) = waiting.join().unwrap();
            assert!(!is_ok && output.contains(cause), "{start}: {output}");
        });
        eventually("the original replica", || nodes.replicas("large") == [[from]]);
    }
}

#[test]
fn the_throttle_of_a_topic_with_many_partitions_fits_its_config() {
    let nodes = Nodes::in_racks(&["a", "a"]);
    nodes.say("topic create wide -p 1 -r 1");
    let all = admin::reassignment::throttle::ThrottledReplicas {
        leaders: (0..9_000).map(|index| format!("{index}:1")).collect(),
        followers: vec!["0:2".to_owned()],
    };
    let throttle = admin::reassignment::throttle::Throttle {
        topics: [("wide".to_owned(), all)].into(),
        brokers: [1, 2].into(),
    };
    let leaders = || {
        let (topic, key) =
            (ConfigResource::Topic("wide".to_owned()), "leader.replication.throttled.replicas");
        nodes
            .admin(async |admin| admin.describe_configs(&topic, Some(&[key])).await.unwrap().remove(0).value)
            .unwrap_or_default()
    };
    eventually("the topic", || !nodes.replicas("wide").is_empty());
    nodes.admin(async |admin| throttle.apply(admin, 1024).await.unwrap());
    eventually("the wildcard", || leaders() == "*");
    assert!(nodes.admin(async |admin| throttle.release(admin).await.unwrap()));
    eventually("no throttle", || leaders().is_empty());
}

#[test]
fn an_offset_reset_keeps_the_commit_metadata() {
    let node = Nodes::one(&[]);
    node.say("topic create orders -p 1");
    assert!(node.run("produce orders", "a\nb\nc\n").0);
    let at = |offset| {
        let (topic, metadata) = ("orders".to_owned(), "checkpoint".to_owned());
        vec![GroupOffset { topic, partition: 0, offset: EndOffset(offset), metadata }]
    };
    let committed = || node.admin(async |admin| admin.group_offsets("billing").await.unwrap());
    node.admin(async |admin| admin.set_group_offsets("billing", &at(3)).await.unwrap());
    node.say("group reset billing --shift-by -1 --undo-file undo.csv");
    assert_eq!(committed(), at(2));
    assert_eq!(node.plan_and_apply("", "groups/billing/reset", json!({ "to": { "earliest": true } })).0, 200);
    assert_eq!(committed(), at(0));
    node.say("group reset billing --from-file undo.csv");
    assert_eq!(committed(), at(3));
}

#[test]
fn the_console_resets_offsets_with_the_permissions_of_its_user() {
    let node = Nodes::with_acls();
    let as_admin = |command: &str| node.say(&format!("{command} --command-config admin"));
    as_admin("topic create orders -p 1");
    as_admin("group reset billing orders --to end");
    as_admin("acl add --user jana --operation read --topic orders");
    as_admin("acl add --user jana --operation describe --group billing");
    let reset =
        || node.plan_and_apply("jana:two", "groups/billing/reset", json!({ "to": { "latest": true } }));
    let (status, body) = reset();
    assert_eq!((status, &body["error"]["name"]), (403, &json!("GROUP_AUTHORIZATION_FAILED")), "{body}");
    as_admin("acl add --user jana --operation read --group billing");
    assert_eq!(reset(), (200, json!({ "done": true })));
}

#[test]
fn missing_permissions_for_one_topic_are_reported() {
    let node = Nodes::with_acls();
    let as_admin = |command: &str| node.say(&format!("{command} --command-config admin"));
    let failure = |command: &str| {
        let (has_succeeded, output) = node.run(&format!("{command} --command-config jana"), "");
        assert!(!has_succeeded, "{command}: {output}");
        output
    };
    as_admin("topic create orders -p 1");
    as_admin("topic create salaries -p 1");
    as_admin("acl add --user jana --operation describe --cluster");
    let id = node.run("cluster info --output json --command-config admin", "").1;
    let id = serde_json::from_str::<Value>(&id).unwrap()["brokers"][0]["id"].take();
    let output = failure(&format!("cluster remove {id} --dry-run"));
    assert!(output.to_lowercase().contains("authoriz"), "{output}");

    as_admin("acl add --user jana --operation read --topic orders");
    as_admin("acl add --user jana --operation describe --topic salaries");
    as_admin("acl add --user jana --operation read --group billing");
    let output = failure("group reset billing orders salaries --to end");
    assert!(output.contains("only 1 partitions were reset"), "{output}");
}

#[test]
fn a_promotion_in_the_console_stops_the_source_topic() {
    let (east, west) = (Nodes::one(&[]), Nodes::one(&[]));
    east.say("topic create orders -p 1");
    assert!(east.run("produce orders", "a\nb\n").0);
    west.say(&format!("mirror link create east --from {}", east.kafka));
    let request = json!({ "link": "east", "stop_source": true });
    eventually("the topic is mirrored", || west.run("consume orders -e", "") == (true, "a\nb\n".to_owned()));
    let (status, body) = west.plan_and_apply("", "mirrors/promote", request);
    assert_eq!((status, &body["topics"]), (200, &json!(1)), "{body}");
    assert!(!east.run("produce orders", "lost\n").0, "the source accepts no more records");
    eventually("clients can write to the topic", || west.run("produce orders", "c\n").0);
    assert_eq!(west.say("consume orders -e"), "a\nb\nc\n");
}
