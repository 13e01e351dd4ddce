//! The console of a real node, as browsers and programs use it.

use crate::harness::{NodeProcess, OTTLA, dev, eventually, run};
use serde_json::{Value, json};
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::process::Command;
use std::time::Duration;

const PATIENCE: Duration = Duration::from_secs(30);
/// How often a page is asked for until it shows a change, which takes a few seconds at most.
const TRIES: usize = 50_000;
/// What the console's own pages send with changes.
const MARKER: &str = "Ottla-Console: 1\r\n";

/// A node that ends with the test.
struct Node {
    _process: NodeProcess,
    kafka: String,
    http: String,
    _data: tempfile::TempDir,
}

impl Node {
    fn start(settings: &[&str]) -> Self {
        let (process, data, [kafka, http]) = dev::start(settings);
        Self { _process: process, kafka, http, _data: data }
    }

    fn say(&self, args: &[&str], input: &str) {
        let (code, _, err) = run(Command::new(OTTLA).args(args).args(["-b", &self.kafka]), input);
        assert_eq!(code, 0, "{args:?}: {err}");
    }

    /// The status and the body. Without an end, the body is what comes first.
    fn ask(&self, request: &str, headers: &str, body: &str) -> (u16, String) {
        let host = if headers.contains("Host:") { String::new() } else { format!("Host: {}\r\n", self.http) };
        let mut socket = TcpStream::connect(&self.http).unwrap();
        socket.set_read_timeout(Some(PATIENCE)).unwrap();
        let length = body.len();
        let head =
            format!("{request} HTTP/1.1\r\n{host}{headers}Connection: close\r\nContent-Length: {length}");
        socket.write_all(format!("{head}\r\n\r\n{body}").as_bytes()).unwrap();
        let mut answer = Vec::new();
        if request.contains("/tail") {
            let mut some = [0; 4_096];
            while !String::from_utf8_lossy(&answer).contains("data:") {
                let read = socket.read(&mut some).unwrap();
                assert!(read > 0, "the view has ended");
                answer.extend_from_slice(&some[..read]);
            }
        } else {
            socket.read_to_end(&mut answer).unwrap();
        }
        let answer = String::from_utf8_lossy(&answer).into_owned();
        let (head, body) = answer.split_once("\r\n\r\n").unwrap();
        (head.split(' ').nth(1).unwrap().parse().unwrap(), body.to_owned())
    }

    fn get(&self, path: &str) -> Value {
        let (status, body) = self.ask(&format!("GET /ui/api/{path}"), "", "");
        assert_eq!(status, 200, "{path}: {body}");
        serde_json::from_str(&body).unwrap()
    }

    fn post(&self, path: &str, headers: &str, body: &Value) -> u16 {
        self.ask(&format!("POST /ui/api/{path}"), headers, &body.to_string()).0
    }
}

/// The parameters that a request has to have.
fn query(described: &Value, partition: i32) -> String {
    let parameters = described["parameters"].as_array().into_iter().flatten();
    let needed = parameters.filter(|one| one["in"] == "query" && one["required"] == true);
    let value = |name: &str| match name {
        "format" => "json".to_owned(),
        "records" => format!("{partition}:0"),
        other => panic!("the test has no value for {other}"),
    };
    let names = needed.filter_map(|one| one["name"].as_str());
    let pairs: Vec<String> = names.map(|name| format!("{name}={}", value(name))).collect();
    if pairs.is_empty() { String::new() } else { format!("?{}", pairs.join("&")) }
}

#[test]
fn every_address_that_is_described_has_an_answer() {
    let node = Node::start(&[]);
    node.say(&["topic", "create", "orders", "-p", "2"], "");
    node.say(&["produce", "orders"], "{\"amount\":5}\n{\"amount\":9}\n");
    node.say(&["consume", "orders", "--group", "billing", "-e"], "");
    assert!((0..TRIES).any(|_| node.get("groups")["total"] == 1), "the group is not shown");
    let described = node.get("openapi.json");
    let mut count = 0;
    for (path, methods) in described["paths"].as_object().unwrap() {
        if methods["get"].is_null() {
            continue;
        }
        // One of the partitions has the records.
        let answers = [0, 1].map(|partition| {
            let path =
                path.replace("{topic}", "orders").replace("{group}", "billing").replace("{offset}", "0");
            let path = path.replace("{partition}", &partition.to_string());
            node.ask(&format!("GET /ui/api{path}{}", query(&methods["get"], partition)), "", "")
        });
        assert!(answers.iter().any(|(status, _)| *status == 200), "{path}: {answers:?}");
        count += 1;
    }
    assert!(count > 20, "{count}");
    let (_, found) = node.ask("GET /ui/api/topics/orders/records?q=amount%3E5", "", "");
    assert!(
        found.contains("{\"amount\":9}")
            && !found.contains("{\"amount\":5}")
            && found.contains("event: done"),
        "{found}"
    );
    let (status, page) = node.ask("GET /ui/topics/orders", "", "");
    assert!(status == 200 && page.contains("<html"), "{page}");
}

#[test]
fn other_sites_change_nothing_and_see_nothing() {
    let node = Node::start(&[]);
    let topic = json!({ "name": "orders", "partitions": 1 });
    let own = format!("{MARKER}Origin: http://{}\r\n", node.http);
    assert_eq!(node.post("topics", "", &topic), 403, "a form can send this");
    assert_eq!(node.post("topics", &format!("{MARKER}Origin: https://evil.example\r\n"), &topic), 403);
    assert_eq!(node.post("topics", &format!("{MARKER}Sec-Fetch-Site: cross-site\r\n"), &topic), 403);
    // The name of another site may lead to this machine.
    assert_eq!(node.ask("GET /ui/api/topics", "Host: evil.example\r\n", "").0, 403);
    assert_eq!(node.post("topics", &own, &topic), 200);
    assert_eq!(node.get("topics/orders/partitions")["rows"].as_array().unwrap().len(), 1);
}

#[test]
fn a_setting_restricts_the_console() {
    let off = Node::start(&["ottla.console=off"]);
    assert_eq!((off.ask("GET /ui/", "", "").0, off.ask("GET /ui/api/topics", "", "").0), (404, 404));
    assert_eq!(off.ask("GET /health/live", "", "").0, 200);
    let read_only = Node::start(&["ottla.console=read-only"]);
    let topic = json!({ "name": "orders" });
    assert_eq!(read_only.post("topics", MARKER, &topic), 403);
    assert_eq!(read_only.post("topics", MARKER, &json!({ "name": "orders", "dry_run": true })), 200);
    assert_eq!(read_only.get("topics")["total"], 0);
}

#[test]
fn the_metrics_and_the_list_of_topics_have_bytes_by_topic_and_refusals_are_counted() {
    let node = Node::start(&["message.max.bytes=5000"]);
    node.say(&["topic", "create", "quiet"], "");
    node.say(&["produce", "hot"], "record\n");
    (0..2).for_each(|_| node.say(&["consume", "hot", "-o", "beginning", "-e"], ""));
    assert_eq!(run(Command::new(OTTLA).args(["produce", "hot", "-b", &node.kafka]), &"x".repeat(9_000)).0, 1);
    let page = node.ask("GET /metrics", "", "").1;
    for line in [
        r#"ottla_topic_bytes_in_total{topic="hot"} 74"#,
        r#"ottla_topic_bytes_out_total{topic="hot"} 148"#,
        r#"ottla_topic_bytes_in_total{topic="quiet"} 0"#,
        r#"ottla_limit_refusals_total{limit="batch_size"} 1"#,
    ] {
        assert!(page.lines().any(|it| it == line), "{line} is not in {page}");
    }
    let read = || {
        node.say(&["consume", "hot", "-o", "beginning", "-e"], "");
        node.get("topics?sort=-out")["rows"].clone()
    };
    let rows = eventually(read, |rows| rows[0]["out"].as_f64() > Some(0.0));
    assert_eq!((&rows[0]["name"], &rows[1]["out"]), (&json!("hot"), &json!(0.0)));
}
