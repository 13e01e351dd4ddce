//! Compares a node with `contents.json`, the list of what was written to an archive. Nothing may be missing or added.

use crate::upgrade::node::{Directory, Node};
use client::core::{Target, parse_addresses};
use client::{Admin, ClusterSettings};
use serde_json::{Value, json};
use wire::streams_group_describe::StreamsGroupDescribeRequest;

pub(crate) struct Contents(Value);

impl Contents {
    pub(crate) fn read(directory: &Directory) -> Self {
        let mut all: Value =
            serde_json::from_slice(&std::fs::read(directory.file("contents.json")).unwrap()).unwrap();
        for (since_level_8, empty) in [("jobs", json!([])), ("queues", json!({})), ("topologies", json!({}))]
        {
            all.as_object_mut().unwrap().entry(since_level_8).or_insert(empty);
        }
        Self(all)
    }

    pub(crate) fn check(&self, node: &Node) {
        self.check_topics(node);
        self.check_records(node);
        self.check_offsets(node);
        self.check_transactions(node);
        self.check_security(node);
        self.check_schemas(node);
        self.check_links(node);
        same(rows(node, "job list", &["name"]), self.list("jobs").map(|name| json!([name])));
    }

    /// Passwords and tokens authenticate, and ACLs and roles take effect.
    pub(crate) fn check_logins(&self, directory: &Directory) {
        let node = directory.start_with_sasl();
        for (name, login) in self.map("logins") {
            let file = directory.file(name);
            let settings = format!("security.protocol=SASL_PLAINTEXT\n{}\n", text(&login["settings"]));
            std::fs::write(&file, settings).unwrap();
            let read = |topic| {
                node.run(&format!("consume {} -e --command-config {}", text(topic), file.display()), "")
            };
            for topic in list(&login["reads"]) {
                assert!(!read(topic).unwrap().is_empty(), "{name} reads nothing from {topic}");
            }
            for topic in list(&login["is_denied"]) {
                let error = read(topic).unwrap_err();
                assert!(error.contains("TOPIC_AUTHORIZATION_FAILED"), "{name}, {topic}: {error}");
            }
        }
    }

    /// Logs and schema ids continue where they ended, and only a promoted mirror topic accepts records.
    pub(crate) fn check_writes(&self, node: &Node) {
        let first = self.list("records").filter(|it| it["topic"] == "orders" && it["partition"] == 0);
        let next = first.map(|record| record["offset"].as_i64().unwrap() + 1).max().unwrap();
        assert_eq!(node.run("produce orders -p 0 --report %o", "new\n").unwrap().trim(), next.to_string());
        node.run("schema register new-value -", "\"string\"").unwrap();
        assert_eq!(node.json("schema get new-value")["id"], self.list("schemas").count() + 1);
        for (group, queue) in self.map("queues") {
            let delivered = node.ok(&format!("consume {} --group {group} --share -e", text(&queue["topic"])));
            assert_eq!(delivered, queue["unfinished"]);
        }
        for (_, link) in self.map("links") {
            let accepts = |topic| node.run(&format!("produce {}", text(topic)), "new\n").is_ok();
            assert!(list(&link["promoted"]).all(accepts) && !list(&link["mirrored"]).any(accepts));
        }
    }

    fn check_topics(&self, node: &Node) {
        let listed = node.json("topic list");
        let names = list(&listed).map(|topic| topic["name"].clone()).filter(|name| name != "_schemas");
        let of_jobs = self.list("jobs").flat_map(|job| [job.clone(), json!(format!("__sql.{}", text(job)))]);
        same(names, self.map("topics").map(|(name, _)| json!(name)).chain(of_jobs));
        for (name, topic) in self.map("topics") {
            let described = &node.json(&format!("topic describe {name}"))[0];
            assert_eq!(topic["partitions"], list(&described["partitions"]).count(), "{name}");
            // A link adds configs of its own.
            let is_linked = |(_, link): (_, &Value)| text(&link["settings"]["topics"]).contains(name);
            if !self.map("links").any(is_linked) {
                assert_eq!(described["configs"], topic["configs"], "{name}");
            }
        }
        same(rows(node, "config get --brokers", &["key", "value"]), self.pairs("broker_configs"));
    }

    fn check_records(&self, node: &Node) {
        let topics: Vec<_> = self.map("topics").map(|(name, _)| name.as_str()).collect();
        let read = |options: &str| {
            let lines = node.ok(&format!("consume {} --output json {options}", topics.join(" ")));
            lines.lines().map(|line| serde_json::from_str(line).unwrap()).collect::<Vec<_>>()
        };
        same(read("-e --read-committed"), self.list("records").cloned());
        same(read("-e --read-uncommitted"), self.list("records").chain(self.list("aborted")).cloned());
    }

    fn check_offsets(&self, node: &Node) {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        let _entered = runtime.enter();
        let admin = Admin::new(ClusterSettings::new(parse_addresses(&node.address).unwrap()));
        for (group, expected) in self.map("offsets") {
            let offsets = runtime.block_on(admin.stable_group_offsets(group)).unwrap();
            let found = offsets.iter().map(|it| json!([it.topic, it.partition, it.offset.0, it.metadata]));
            same(found, list(expected).cloned());
        }
        for (group, queue) in self.map("queues") {
            let offsets = runtime.block_on(admin.share_start_offsets(group)).unwrap();
            same(
                offsets.iter().map(|it| json!([it.topic, it.offset.0])),
                [json!([queue["topic"], queue["start"]])],
            );
        }
        for (group, sources) in self.map("topologies") {
            let request = StreamsGroupDescribeRequest { group_ids: vec![group.into()], ..Default::default() };
            let described =
                runtime.block_on(admin.call(Target::Any, 0..=0, request)).unwrap().groups.remove(0);
            let subtopologies = described.topology.unwrap().subtopologies.unwrap();
            same(
                subtopologies[0].source_topics.iter().map(|name| json!(name.as_str())),
                list(sources).cloned(),
            );
        }
        let groups = self.map("offsets").chain(self.map("queues")).map(|(group, _)| json!([group]));
        same(without_jobs(rows(node, "group list", &["group"])), groups);
    }

    fn check_transactions(&self, node: &Node) {
        same(
            without_jobs(rows(node, "txn list", &["transactional_id", "state"])),
            self.pairs("transactions"),
        );
    }

    fn check_security(&self, node: &Node) {
        let columns = ["principal", "permission", "operation", "resource", "pattern", "name", "host"];
        same(rows(node, "acl list", &columns), self.list("acls").cloned());
        same(rows(node, "user list", &["user", "mechanism"]), self.pairs("users"));
        same(rows(node, "quota list", &["user", "client_id", "ip", "limits"]), self.list("quotas").cloned());
        let roles = self.map("roles").map(|(name, role)| json!([name, role["description"], role["members"]]));
        same(rows(node, "role list", &["name", "description", "members"]), roles);
    }

    fn check_schemas(&self, node: &Node) {
        for schema in self.list("schemas") {
            let found = node.json(&format!("schema get {} {}", text(&schema["subject"]), schema["version"]));
            assert_eq!((&found["id"], &found["schema"]), (&schema["id"], &schema["schema"]), "{found}");
            assert_eq!(found["schemaType"].as_str().unwrap_or("AVRO"), schema["type"], "{found}");
        }
        for (subject, level) in self.map("compatibility") {
            let found = node.ok(&format!("schema config {subject}"));
            assert!(found.contains(text(level)), "{subject}: {found}");
        }
    }

    fn check_links(&self, node: &Node) {
        same(
            rows(node, "mirror link list", &["name", "state"]),
            self.map("links").map(|(it, _)| json!([it, "paused"])),
        );
        let mut mirrored = Vec::new();
        for (name, link) in self.map("links") {
            let described = node.json(&format!("mirror link describe {name}"));
            for (key, value) in link["settings"].as_object().unwrap() {
                assert_eq!(&described["settings"][key], value, "{key}");
            }
            mirrored.extend(list(&link["mirrored"]).map(|topic| json!([topic, name])));
        }
        same(rows(node, "mirror list", &["topic", "link"]), mirrored);
    }

    fn list(&self, name: &str) -> impl Iterator<Item = &Value> {
        list(&self.0[name])
    }

    fn map(&self, name: &str) -> impl Iterator<Item = (&String, &Value)> {
        self.0[name].as_object().unwrap().iter()
    }

    fn pairs(&self, name: &str) -> impl Iterator<Item = Value> {
        self.map(name).map(|pair| json!(pair))
    }
}

/// Some fields of each object that a command lists.
#[track_caller]
fn rows(node: &Node, command: &str, columns: &[&str]) -> Vec<Value> {
    list(&node.json(command)).map(|row| columns.iter().map(|column| row[column].clone()).collect()).collect()
}

/// The groups and transactional ids of jobs change whenever their workers start.
fn without_jobs(rows: Vec<Value>) -> impl Iterator<Item = Value> {
    rows.into_iter().filter(|row| !text(&row[0]).starts_with("sql."))
}

/// Asserts equality in any order.
#[track_caller]
fn same(found: impl IntoIterator<Item = Value>, expected: impl IntoIterator<Item = Value>) {
    let sorted = |values: Vec<Value>| {
        let mut texts = Vec::new();
        for mut value in values {
            value.sort_all_objects();
            texts.push(value.to_string());
        }
        texts.sort();
        texts
    };
    assert_eq!(sorted(found.into_iter().collect()), sorted(expected.into_iter().collect()));
}

fn list(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().unwrap().iter()
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap()
}
