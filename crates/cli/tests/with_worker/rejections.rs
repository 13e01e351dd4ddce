//! What the connectors `http` and `opensearch` do with rows that their target does not accept at once.

use super::connectors::{Request, Server, webhook};
use super::node::Node;
use super::revisions::KEEP;
use crate::harness::{NodeProcess, OTTLA, eventually, free_address, run};
use serde_json::{Value, json};
use std::io::Write as _;
use std::process::Command;

fn numbers(range: std::ops::Range<usize>) -> String {
    range.map(|n| format!("{{\"n\":{n}}}\n")).collect()
}

#[test]
#[expect(clippy::disallowed_methods, reason = "a command runs beside the test")]
fn a_row_waits_for_its_endpoint_and_can_be_skipped_and_sent_again() {
    let (server, url, node) = Server::new(&[]);
    node.say("produce t", &numbers(0..4));
    node.script(&webhook(&url, ", 'sink.dead-letter-statuses' = '410'"), &[]);
    let expect = |n: usize, status: u16| {
        let request = server.next();
        assert_eq!(request.body, numbers(n..n + 1).trim());
        request.answer(status, "");
    };
    // Before its second attempt for a row, the job has committed that the earlier ones are sent.
    [(0, 404), (0, 404), (0, 421), (0, 200), (1, 410), (2, 500), (2, 500)]
        .into_iter()
        .for_each(|(n, it)| expect(n, it));
    assert_eq!(node.becomes("hook", "waiting", "responds with 500")["blocked"]["row"], r#"{"n":2}"#);
    assert!(node.say("job skip hook", "").contains("1 row skipped"));
    // The previous worker may have begun another attempt.
    let later =
        std::iter::repeat_with(|| server.next()).find(|request| request.body != r#"{"n":2}"#).unwrap();
    assert_eq!(later.body, r#"{"n":3}"#);
    later.answer(200, "");
    node.shows("SELECT n FROM `dlq.sql.hook`", "1 2");
    eventually(|| node.job("hook"), |job| job["state"] == "running" && job["lag"] == 0);
    let mut command = node.command(&["redrive", "sql.hook"]);
    let redrive = std::thread::spawn(move || run(&mut command, ""));
    [1, 2].into_iter().for_each(|n| expect(n, 200));
    let (exit, output, error) = redrive.join().unwrap();
    assert!(exit == 0 && output.contains("2 rows sent"), "{output}{error}");
    assert_eq!(node.query("SELECT COUNT(*) FROM t"), "4");
}

#[test]
#[expect(clippy::disallowed_methods, reason = "the header is about real time")]
fn the_date_of_a_retry_after_counts_from_that_of_the_response() {
    const RESPONSE: &str = "HTTP/1.1 503 X\r\nDate: Sun, 06 Nov 1994 08:49:37 GMT\r\n\
        Retry-After: Sun, 06 Nov 1994 08:49:39 GMT\r\nConnection: close\r\nContent-Length: 0\r\n\r\n";
    let (server, url, node) = Server::new(&[]);
    node.say("produce t", &numbers(0..1));
    node.script(&webhook(&url, ""), &[]);
    let (request, answered) = (server.next(), std::time::Instant::now());
    (&request.socket).write_all(RESPONSE.as_bytes()).unwrap();
    server.next();
    assert!(answered.elapsed().as_secs() >= 2);
}

#[test]
fn rows_that_wait_for_a_slow_endpoint_count_as_lag_and_not_as_written() {
    let (server, url, node) = Server::new(&[]);
    node.say("produce t", &numbers(0..1));
    node.script(&webhook(&url, ""), &[]);
    let hanging = server.next();
    eventually(|| node.job("hook"), |job| job["lag"] == 1 && job["rows_out"] == 0);
    node.say("produce t", &numbers(1..5_001));
    hanging.answer(400, "");
    let delivered = std::cell::Cell::new(0);
    let has_in_all = |rows: u64| {
        let deliver_one = || {
            server.next().answer(200, "");
            delivered.set(delivered.get() + 1);
            let job = node.job("hook");
            assert!(job["rows_out"].as_u64() <= Some(delivered.get()), "{job}");
            job["lag"].as_u64().zip(job["rows_out"].as_u64()).map(|(lag, written)| lag + written)
        };
        eventually(deliver_one, |sum| *sum == Some(rows));
    };
    has_in_all(5_000);
    node.say("produce t", &numbers(0..700));
    has_in_all(5_700);
    node.say("job pause hook", "");
    let paused = eventually(|| node.job("hook"), |job| job["state"] == "paused");
    assert!(paused["rows_out"].as_u64() <= Some(delivered.get()), "{paused}");
}

#[test]
#[expect(clippy::disallowed_methods, reason = "the endpoint is slow in real time")]
fn a_restart_does_not_repeat_what_a_slow_endpoint_has_accepted() {
    let (server, url, mut node) = Server::new(&[]);
    node.say("produce t", &numbers(0..3));
    node.script(&webhook(&url, ""), &[]);
    let first = server.next();
    std::thread::sleep(jobs::commit::CATCH_UP_INTERVAL);
    first.answer(200, "");
    let _unanswered = server.next();
    node.restart(|_| {});
    assert_eq!(server.next().body, r#"{"n":1}"#);
}

#[test]
fn concurrent_requests_keep_the_order_of_each_key() {
    const KEYS: usize = 3;
    const ROWS: usize = 4 * KEYS;
    let (server, url, node) = Server::new(&[]);
    node.say("produce t", &numbers(0..ROWS));
    let script = format!(
        "CREATE TABLE hook (n BIGINT, k BIGINT) WITH ('connector' = 'http', 'url' = '{url}', 'sink.concurrency' = '8',
           'sink.concurrency.key' = 'k'); INSERT INTO hook SELECT n, MOD(n, {KEYS}) FROM t"
    );
    assert!(node.script(&script.replace("'8'", "'65'"), &[]).1.contains("a number from 1 to 64"));
    node.script(&script, &[]);
    let number = |request: &Request| {
        usize::try_from(serde_json::from_str::<Value>(&request.body).unwrap()["n"].as_u64().unwrap()).unwrap()
    };
    // The first row of each key is in flight before any response.
    let mut first = [(); KEYS].map(|()| server.next());
    first.sort_by_key(number);
    assert_eq!(first.each_ref().map(number), [0, 1, 2]);
    let (mut accepted, mut failures) = (vec![Vec::new(); KEYS], vec![1, 5, 5]);
    for request in
        first.into_iter().chain(std::iter::repeat_with(|| server.next())).take(ROWS + failures.len())
    {
        let n = number(&request);
        let failure = failures.iter().position(|own| *own == n).map(|at| failures.remove(at));
        accepted[n % KEYS].extend(failure.is_none().then_some(n));
        request.answer(failure.map_or(200, |_| 503), "");
    }
    assert_eq!(accepted, [[0, 3, 6, 9], [1, 4, 7, 10], [2, 5, 8, 11]]);
}

/// Responds to a `_bulk` request with items, and returns its actions.
fn bulk(server: &Server, items: &[Value]) -> Vec<Value> {
    let request = server.next();
    request.answer(200, &json!({ "items": items }).to_string());
    request.body.lines().step_by(2).map(|line| serde_json::from_str(line).unwrap()).collect()
}

#[test]
fn documents_go_to_daily_indexes_and_to_data_streams() {
    let (server, url, node) = Server::new(&[]);
    node.say("produce t", "{\"ts\":\"2026-01-31 23:59:59\"}\n{\"ts\":\"2026-02-01 00:00:00\"}");
    let start = |name: &str, options: &str, flags: &[&str]| {
        let script = format!(
            "{KEEP} CREATE TABLE t (ts TIMESTAMP(3));
             CREATE TABLE {name} (ts TIMESTAMP(3)) WITH ('connector' = 'opensearch', 'hosts' = '{url}', {options});
             INSERT INTO {name} SELECT ts FROM t"
        );
        assert_eq!(node.script(&script, flags).0, 0);
    };
    let refusal = |action: &str, reason: &str| json!({ action: { "status": 400, "error": { "type": "illegal_argument_exception", "reason": reason } } });
    start("daily", "'index' = 'logs-{ts|yyyy-MM-dd}'", &[]);
    let conflict = refusal("index", "can't merge a non object mapping [labels.app] with an object mapping");
    let actions = bulk(&server, &[conflict, json!({ "index": { "status": 201 } })]);
    assert_eq!([0, 1].map(|at| &actions[at]["index"]["_index"]), ["logs-2026-01-31", "logs-2026-02-01"]);
    node.shows("SELECT COUNT(*) FROM `dlq.sql.daily`", "1");

    let stream = "'index' = 'logs', 'data-stream' = 'true'";
    start("stream", stream, &[]);
    let created = |status: u16| json!({ "create": { "status": status } });
    let first = bulk(&server, &[created(429), created(201)]);
    // The repetition has the same ids, so the stream rejects the duplicate.
    assert_eq!(bulk(&server, &[created(201), created(409)]), first);
    assert_eq!(
        first[1],
        json!({ "create": { "_index": "logs", "_id": first[1]["create"]["_id"].as_str() } })
    );
    eventually(
        || node.job("stream"),
        |job| job["lag"] == 0 && job["rows_out"] == 2 && job["dead_letters"] == 0,
    );
    // The stream would ignore the documents of a rebuild with those ids.
    start("stream", stream, &["--rebuild"]);
    assert!(bulk(&server, &[created(201), created(201)]).iter().all(|action| !first.contains(action)));
}

#[test]
fn the_first_dead_letter_does_not_need_all_nodes() {
    let (directory, addresses) =
        (tempfile::tempdir().unwrap(), [(); 3].map(|()| [free_address(), free_address()]));
    let voters = Vec::from_iter((0..3).map(|id| format!("{id}@{}", addresses[id][1]))).join(",");
    let mut nodes = [0, 1, 2].map(|id| {
        let [clients, peers] = &addresses[id];
        let settings = format!(
            "node.id={id} process.roles=broker,controller log.dirs={id} listeners=PLAINTEXT://{clients},CONTROLLER://{peers} \
             controller.listener.names=CONTROLLER controller.quorum.voters={voters} offsets.topic.num.partitions=1 \
             transaction.state.log.num.partitions=1 ottla.http.listeners=http://127.0.0.1:0"
        );
        let settings = settings.split(' ').flat_map(|setting| ["--set", setting]);
        NodeProcess::start(Command::new(OTTLA).arg("server").args(settings).current_dir(&directory))
    });
    nodes.iter().for_each(|node| drop(node.log_until("serves")));
    let say = |node: usize, words: &[&str], input: &str| {
        let mut command = Command::new(OTTLA);
        let (exit, output, error) =
            run(command.args(words).args(["-b", &addresses[node][0], "--timeout", "90"]), input);
        assert_eq!(exit, 0, "{words:?}: {error}");
        output
    };
    let job = |node| {
        serde_json::from_str::<Value>(&say(node, &["job", "describe", "copy", "--output", "json"], ""))
    };
    eventually(|| say(0, &["cluster", "info"], ""), |info| addresses.iter().all(|[it, _]| info.contains(it)));
    say(0, &["topic", "create", "t", "--replication-factor", "3"], "");
    say(0, &["produce", "t"], &numbers(0..1));
    say(0, &["sql", "--wait", "CREATE TABLE t (n BIGINT); CREATE TABLE copy AS SELECT n FROM t"], "");
    let own = usize::try_from(job(0).unwrap()["node"].as_u64().unwrap()).unwrap();
    nodes[(own + 1) % 3].stop();
    say(own, &["produce", "t"], &format!("bad\n{}", numbers(1..101)));
    eventually(|| job(own).unwrap(), |job| job["rows_out"] == 101 && job["dead_letters"] == 1);
    assert_eq!(say(own, &["consume", "dlq.sql.copy", "-e", "--read-committed"], ""), "bad\n");
}

#[test]
fn a_user_who_may_only_see_a_job_does_not_see_the_row_that_blocks_it() {
    let node = Node::secure(&[]);
    node.say("produce t --command-config admin", r#"{"n":4711}"#);
    node.say("acl add --user jana --operation describe --cluster --command-config admin", "");
    node.script(&webhook(&format!("http://{}", free_address()), ""), &["--command-config", "admin"]);
    eventually(|| node.job("hook"), |job| job["blocked"]["row"] == r#"{"n":4711}"#);
    let seen: Value =
        serde_json::from_str(&node.say("job describe hook --output json --command-config jana", "")).unwrap();
    assert_eq!((&seen["state"], &seen["blocked"]["row"]), (&json!("waiting"), &json!("(hidden)")));
}
