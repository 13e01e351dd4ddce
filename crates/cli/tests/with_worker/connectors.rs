//! The connectors `http` and `opensearch`, against a scripted server.

use super::node::Node;
use super::revisions::KEEP;
use crate::harness::{OTTLA, eventually, free_address, run};
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::process::Command;

pub(super) struct Server(TcpListener);

pub(super) struct Request {
    pub(super) socket: TcpStream,
    /// In lower case.
    pub(super) head: String,
    pub(super) body: String,
}

impl Server {
    /// With a node that may reach it.
    pub(super) fn new(settings: &[&str]) -> (Self, String, Node) {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        let node = Node::new(&[&[&*format!("ottla.sql.allowed.targets={address}")], settings].concat());
        (Self(listener), format!("http://{address}"), node)
    }

    pub(super) fn next(&self) -> Request {
        self.0.set_nonblocking(true).unwrap();
        let (socket, _) = eventually(|| self.0.accept(), Result::is_ok).unwrap();
        let mut reader = BufReader::new(&socket);
        let lines = reader.by_ref().lines().map(Result::unwrap).take_while(|line| !line.is_empty());
        let head = lines.collect::<Vec<_>>().join("\n").to_lowercase();
        let mut body = String::new();
        reader.take(header(&head, "content-length").parse().unwrap()).read_to_string(&mut body).unwrap();
        Request { socket, head, body }
    }
}

pub(super) fn header<'a>(head: &'a str, name: &str) -> &'a str {
    head.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(": ")).unwrap()
}

impl Request {
    pub(super) fn answer(&self, status: u16, body: &str) {
        let response = format!(
            "HTTP/1.1 {status} X\r\nConnection: close\r\nContent-Length: {}\r\n\r\n{body}",
            body.len()
        );
        (&self.socket).write_all(response.as_bytes()).unwrap();
    }
}

pub(super) fn webhook(url: &str, more: &str) -> String {
    format!(
        "CREATE TABLE hook (n BIGINT) WITH ('connector' = 'http', 'url' = '{url}/in'{more}); INSERT INTO hook SELECT n FROM t"
    )
}

#[test]
fn a_row_is_posted_with_the_same_key_until_it_is_accepted_or_rejected() {
    let (server, url, mut node) = Server::new(&[]);
    node.say("topic create t", "");
    assert_eq!(node.script(&format!("CREATE TABLE t (n BIGINT); {}", webhook(&url, "")), &[]).0, 0);
    node.say("produce t", "{\"n\":1}\n{\"n\":2}\n{\"n\":3}");
    let first = server.next();
    assert!(first.head.starts_with("post /in ") && first.body == r#"{"n":1}"#, "{}", first.head);
    first.answer(503, "later");
    node.becomes("hook", "waiting", "responds with 503 later");
    assert!(node.ask("GET /metrics", "", "").1.contains("ottla_job_waiting{name=\"hook\"} 1"));
    // It stays unanswered until the node is gone.
    let second = server.next();
    node.restart(|_| {});
    let third = server.next();
    for again in [&second, &third] {
        assert_eq!(
            (header(&again.head, "idempotency-key"), &again.body),
            (header(&first.head, "idempotency-key"), &first.body)
        );
    }
    third.answer(200, "");
    for (n, status) in [(2, 422), (3, 204)] {
        let request = server.next();
        assert_eq!(request.body, format!("{{\"n\":{n}}}"));
        assert_ne!(header(&request.head, "idempotency-key"), header(&first.head, "idempotency-key"));
        request.answer(status, "");
    }
    node.shows("SELECT n FROM `dlq.sql.hook`", "2");
    node.becomes("hook", "running", "");
    let script = format!("CREATE TABLE t (n BIGINT); {}", webhook(&url, ""));
    assert!(node.script(&script, &["--rebuild"]).1.contains("a rebuild is refused"));
    node.script(&format!("{KEEP} {script}"), &["--rebuild"]);
    let rebuilt = server.next();
    assert_eq!(rebuilt.body, first.body);
    assert_ne!(header(&rebuilt.head, "idempotency-key"), header(&first.head, "idempotency-key"));
}

#[test]
fn a_connector_reaches_only_allowed_targets_and_keeps_its_secrets() {
    let directory = tempfile::tempdir().unwrap();
    let key = directory.path().join("key");
    assert_eq!(run(Command::new(OTTLA).args(["secure", "key"]).arg(&key), "").0, 0);
    let (server, url, node) = Server::new(&[&format!("ottla.secrets.key.file={}", key.display())]);
    node.say("produce t", r#"{"n":1}"#);
    let (exit, said) = node.script(&webhook(&format!("http://{}", free_address()), ""), &[]);
    assert!(exit == 1 && said.contains("is not among the ottla.sql.allowed.targets"), "{said}");
    node.say("job delete hook", "");
    node.script(&webhook(&url, ", 'http.sink.header.Authorization' = 'Bearer hunter2'"), &[]);
    let request = server.next();
    assert_eq!(header(&request.head, "authorization"), "bearer hunter2");
    request.answer(307, "");
    node.becomes("hook", "waiting", "redirects are not followed");
    assert!(!node.say("job describe hook", "").contains("hunter2"));
    let mut search = Command::new("grep");
    assert_eq!(search.args(["-rq", "hunter2"]).arg(node.data.path()).status().unwrap().code(), Some(1));
}

#[test]
fn documents_are_indexed_and_deleted_with_growing_versions() {
    let (server, url, node) = Server::new(&[]);
    node.say("produce t", "{\"k\":\"a\\n\\\"\"}\n{\"k\":\"b\"}\n{\"k\":\"c\"}");
    node.script(
        &format!(
            "CREATE TABLE once (k STRING, n BIGINT, PRIMARY KEY (k) NOT ENFORCED)
               WITH ('connector' = 'opensearch', 'hosts' = '{url}', 'index' = 'keys');
             INSERT INTO once SELECT k, COUNT(*) FROM t GROUP BY k HAVING COUNT(*) = 1"
        ),
        &[],
    );
    // Returns the actions and ids of a request, and its version.
    let bulk = |items: &[String]| {
        let request = server.next();
        assert!(request.head.starts_with("post /_bulk "));
        request.answer(200, &format!("{{\"items\":[{}]}}", items.join(",")));
        let lines = request.body.lines().map(|line| serde_json::from_str::<serde_json::Value>(line).unwrap());
        let actions: Vec<_> = lines
            .filter_map(|line| line.as_object()?.clone().into_iter().find(|(_, head)| head.is_object()))
            .collect();
        let names: Vec<_> =
            actions.iter().map(|(action, head)| format!("{action} {}", head["_id"])).collect();
        (names.join(", "), actions[0].1["version"].as_i64().unwrap())
    };
    let item = |status: u16, error: &str| {
        format!(r#"{{"index":{{"status":{status},"error":{{"type":"{error}"}}}}}}"#)
    };
    let (all, version) = bulk(&[
        item(201, ""),
        item(400, "mapper_parsing_exception"),
        item(429, "rejected_execution_exception"),
    ]);
    assert_eq!(all, r#"index "a\n\"", index "b", index "c""#);
    assert_eq!(bulk(&[item(409, "version_conflict_engine_exception")]), (r#"index "c""#.to_owned(), version));
    node.shows("SELECT k FROM `dlq.sql.once`", "b");
    node.say("produce t", r#"{"k":"c"}"#);
    let (deletion, later) = bulk(&[r#"{"delete":{"status":200}}"#.to_owned()]);
    assert!(deletion == r#"delete "c""# && later > version);
}

#[test]
fn all_rows_of_a_record_have_different_keys() {
    let (server, url, node) = Server::new(&[]);
    node.say("produce t", "{\"n\":1}\n{\"n\":2}");
    node.script(&format!("{} UNION ALL SELECT -n FROM t", webhook(&url, "")), &[]);
    let key = |_| {
        let request = server.next();
        request.answer(200, "");
        header(&request.head, "idempotency-key").to_owned()
    };
    assert_eq!((0..4).map(key).collect::<std::collections::BTreeSet<_>>().len(), 4);
}

#[test]
fn an_error_of_the_index_makes_the_job_wait_and_one_of_a_document_makes_a_dead_letter() {
    let (server, url, node) = Server::new(&[]);
    node.say("produce t", "{\"k\":null}\n{\"k\":\"null\"}");
    let script = format!(
        "CREATE TABLE copy (k STRING, PRIMARY KEY (k) NOT ENFORCED) WITH ('connector' = 'opensearch', 'hosts' = '{url}', 'index' = 'alias');
         INSERT INTO copy SELECT k FROM t"
    );
    node.script(&script, &[]);
    let fail = |status: u16, kind: &str, reason: &str| {
        let (request, error) = (server.next(), serde_json::json!({ "type": kind, "reason": reason }));
        assert!(
            request.body.ends_with("{\"k\":\"null\"}\n") && request.body.lines().count() == 2,
            "{}",
            request.body
        );
        request.answer(
            200,
            &serde_json::json!({ "items": [{ "index": { "status": status, "error": error } }] }).to_string(),
        );
    };
    fail(400, "illegal_argument_exception", "no write index is defined for alias [alias]");
    node.becomes("copy", "waiting", "no write index");
    fail(
        409,
        "version_conflict_engine_exception",
        "[null]: version conflict, current version [9000000000000000000] is higher",
    );
    node.shows("SELECT COUNT(*), COUNT(k) FROM `dlq.sql.copy`", "2,1");
}

#[test]
#[expect(clippy::disallowed_methods, reason = "the header is about real time")]
fn a_request_is_not_repeated_before_its_retry_after() {
    let (server, url, node) = Server::new(&[]);
    node.say("produce t", "{\"n\":1}");
    assert!(node.script(&webhook(&url, ", 'password' = 'p'"), &[]).1.contains("needs a 'username'"));
    node.script(&webhook(&url, ""), &[]);
    let (request, answered) = (server.next(), std::time::Instant::now());
    (&request.socket)
        .write_all(b"HTTP/1.1 429 X\r\nRetry-After: 2\r\nConnection: close\r\nContent-Length: 0\r\n\r\n")
        .unwrap();
    server.next();
    assert!(answered.elapsed().as_secs() >= 2);
}

#[test]
fn only_the_owner_of_a_job_keeps_its_stored_secret() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let (address, server) = (listener.local_addr().unwrap(), Server(listener));
    let node = Node::secure(&["super.users=User:admin;User:jana"]);
    node.say("produce t --command-config admin", r#"{"n":1}"#);
    let job = format!(
        "CREATE TABLE hook WITH ('connector' = 'http', 'url' = 'http://{address}', 'http.sink.header.token' = 'hunter2') AS SELECT n FROM t"
    );
    let run_as = |user, sql: &str| node.script(sql, &["--command-config", user]);
    assert!(run_as("admin", &job.replace("hunter2", "******")).1.contains("enter its value"));
    assert_eq!(run_as("admin", &job).0, 0);
    server.next().answer(500, "");
    let shown = node.job("hook")["sql"].as_str().unwrap().to_owned();
    assert!(run_as("jana", &shown).1.contains("You own no job hook"));
    let (exit, said) =
        run_as("admin", &shown.replace("'http',", "'http', 'http.sink.header.edited' = 'yes',"));
    assert_eq!(exit, 0, "{said}");
    let request = std::iter::repeat_with(|| server.next()).find(|one| one.head.contains("edited")).unwrap();
    assert_eq!(header(&request.head, "token"), "hunter2");
}
