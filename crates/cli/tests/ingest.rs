//! `POST /topics/NAME` with compression, idempotency keys, nested keys and the REST Proxy's content types.

use crate::backups::node::Site;
use crate::harness::{NodeProcess, OTTLA, dev, eventually, run};
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::process::Command;

const KEY: &str = "Idempotency-Key: a";
const JSON: &str = "Content-Type: application/json";

/// A node with the topic `t`.
struct Node {
    _process: NodeProcess,
    _data: tempfile::TempDir,
    kafka: String,
    http: String,
}

impl Node {
    fn new() -> Self {
        let (process, data, [kafka, http]) = dev::start(&[]);
        let node = Self { _process: process, _data: data, kafka, http };
        node.say("topic create t");
        node
    }

    fn say(&self, line: &str) -> String {
        let (exit, output, error) =
            run(Command::new(OTTLA).args(line.split(' ')).args(["-b", &self.kafka]), "");
        assert_eq!(exit, 0, "{line}: {error}");
        output
    }

    fn send(&self, path: &str, header: &str, body: &[u8]) -> TcpStream {
        let mut socket = TcpStream::connect(&self.http).unwrap();
        let head =
            format!("POST /topics/{path} HTTP/1.0\r\n{header}\r\nContent-Length: {}\r\n\r\n", body.len());
        socket.write_all(&[head.as_bytes(), body].concat()).unwrap();
        socket
    }

    fn post(&self, path: &str, header: &str, body: impl AsRef<[u8]>) -> (u16, String) {
        response(self.send(path, header, body.as_ref()))
    }
}

fn response(mut socket: TcpStream) -> (u16, String) {
    let mut text = String::new();
    socket.read_to_string(&mut text).unwrap();
    (text.split(' ').nth(1).unwrap().parse().unwrap(), text.split_once("\r\n\r\n").unwrap().1.to_owned())
}

fn written(count: usize) -> (u16, String) {
    (200, format!(r#"{{"records":{count}}}"#))
}

#[test]
fn gzip_is_accepted_up_to_the_limit_of_the_decompressed_body() {
    let (node, header) = (Node::new(), "Content-Encoding: GZip");
    let gzip = |text: &str| codec::compress(codec::Codec::Gzip, None, text.as_bytes()).unwrap();
    assert_eq!(node.post("t", header, [gzip("1\n"), gzip("2\n")].concat()), written(2));
    let padding = " ".repeat((4 << 20) - 1);
    assert_eq!(node.post("t", header, gzip(&format!("3{padding}"))), written(1));
    assert_eq!(node.post("t", header, gzip(&format!("44{padding}"))).0, 413);
    assert_eq!(node.post("t", header, gzip("5").split_last().unwrap().1).0, 400);
    assert_eq!(node.post("t", "Content-Encoding: br", "6").0, 415);
    assert_eq!(node.say("consume t -e -f %v;"), "1;2;3;");
}

#[test]
fn requests_with_the_same_idempotency_key_write_once_per_topic() {
    let node = Node::new();
    assert_eq!(node.post("t", KEY, "{").0, 400);
    let together: Vec<_> = (0..16).map(|_| node.send("t", KEY, b"[1,2]")).collect();
    for socket in together {
        assert_eq!(response(socket), written(2));
    }
    assert_eq!(node.post("t", KEY, "[1,3]").0, 422);
    assert_eq!(node.post("t?key=id", KEY, "[1,2]").0, 422);
    assert_eq!(node.post("t", KEY, "[1,2]"), written(2));
    for header in ["Idempotency-Key: b", "Idempotency-Key:"].repeat(2) {
        assert_eq!(node.post("t", header, "3"), written(1));
    }
    assert_eq!(node.say("consume t -e -f %v;"), "1;2;3;3;3;");
    node.say("topic create u");
    assert_eq!(node.post("u", KEY, "[1,2]"), written(2));
    assert_eq!(node.say("consume u -e -f %v;"), "1;2;");
}

#[test]
fn one_key_writes_once_across_nodes_and_restarts() {
    let site = Site::new();
    let send = |cluster: &crate::backups::node::Node<'_>, node: u16, key: u16, body: &str| {
        let mut socket = TcpStream::connect(cluster.http_address(node)).unwrap();
        let length = body.len();
        write!(
            socket,
            "POST /topics/t HTTP/1.0\r\nIdempotency-Key: {key}\r\nContent-Length: {length}\r\n\r\n{body}"
        )
        .unwrap();
        socket
    };
    // A request has more batches than a partition remembers, and later requests use its producer id again.
    let body = |key: u16| format!("{:?}", Vec::from_iter(key * 10..key * 10 + 10));
    for is_restarted in [false, true] {
        let (cluster, _) = site.start_three("data");
        cluster.ok(if is_restarted {
            "topic alter t -p 5"
        } else {
            "topic create t -p 2 -c max.message.bytes=100"
        });
        for key in 0..8 {
            let together = [0, 1, 2].map(|node| send(&cluster, node, key, &body(key)));
            for (node, socket) in (0..).zip(together) {
                if response(socket) != written(10) {
                    eventually(|| response(send(&cluster, node, key, &body(key))), |it| *it == written(10));
                }
            }
            assert_eq!(response(send(&cluster, key % 3, key, "0")).0, 422);
        }
        let mut values: Vec<u16> = cluster.ok("consume t -e").lines().map(|it| it.parse().unwrap()).collect();
        values.sort_unstable();
        assert_eq!(values, Vec::from_iter(0..80));
        cluster.terminate();
    }
}

#[test]
fn a_key_outlasts_its_records_and_their_replica() {
    let site = Site::new();
    let (cluster, _) = site.start_three("data");
    let post = || {
        let mut socket = TcpStream::connect(cluster.http_address(0)).unwrap();
        write!(socket, "POST /topics/t HTTP/1.0\r\n{KEY}\r\nContent-Length: 1\r\n\r\n1").unwrap();
        response(socket)
    };
    cluster.ok("topic create t -p 1 --replication-factor 1");
    eventually(post, |it| *it == written(1));
    cluster.trim("t", 1);
    cluster.ok(&format!("topic move t --to {} --wait", cluster.leader("t").0 % 3 + 1));
    eventually(post, |it| *it == written(1));
    eventually(|| cluster.extent("t"), |log| *log == Some(1..1));
}

#[test]
fn a_retry_after_a_closed_connection_repeats_no_record() {
    let node = Node::new();
    // Each record needs a write of its own, so the connection closes in the middle of the request.
    node.say("topic create u -c max.message.bytes=100");
    let body = (0..500).map(|n| format!("{n}\n")).collect::<Vec<_>>().concat();
    let socket = node.send("u", KEY, body.as_bytes());
    node.say("consume u -n 1");
    drop(socket);
    assert_eq!(node.post("u", KEY, &body), written(500));
    assert_eq!(node.say(r"consume u -e -f %v\n"), body);
}

#[test]
fn a_retry_writes_only_the_records_that_failed() {
    let node = Node::new();
    node.say("topic create u -c max.message.bytes=200");
    // The value is below the limit, and its batch is above it.
    let large = "2".repeat(190);
    let body = format!("[1,{large},3]");
    let first = node.post("u", KEY, &body);
    assert!(first.0 == 400 && first.1.contains(r#""records":1"#), "{first:?}");
    assert_eq!(node.post("u", KEY, &body), first);
    node.say("topic alter u -c max.message.bytes=1000");
    eventually(|| node.post("u", KEY, &body), |response| *response == written(3));
    assert_eq!(node.post("u", KEY, &body), written(3));
    assert_eq!(node.say("consume u -e -f %v;"), format!("1;{large};3;"));
}

#[test]
fn a_key_is_nested_unless_a_field_has_its_whole_name() {
    let node = Node::new();
    let body = r#"[{"a":{"b":{"c":"x"}}}, {"a.b.c":"y","a":{"b":{"c":0}}}, {"a":{"b.c":7}}]"#;
    assert_eq!(node.post("t?key=a.b.c", JSON, body), written(3));
    for body in [r#"{"a":1}"#, r#"{"a":{"b":null}}"#] {
        assert!(node.post("t?key=a.b", JSON, body).1.contains("has no field a.b"));
    }
    assert_eq!(node.say("consume t -e -f %k;"), "x;y;7;");
}

#[test]
fn an_envelope_is_refused_only_with_a_content_type_of_the_rest_proxy() {
    let (node, envelope) = (Node::new(), r#"{"records":[{"value":1},{"value":2}]}"#);
    for format in ["json.v2+json; charset=utf-8", "binary.v2+json", "avro.v1+json", "v2+json"] {
        let (status, says) =
            node.post("t", &format!("Content-Type: application/vnd.kafka.{format}"), envelope);
        assert!(status == 415 && says.contains("REST Proxy"), "{says}");
    }
    assert_eq!(node.post("t", JSON, envelope), written(1));
    assert_eq!(node.say("consume t -e -f %v"), envelope);
}
