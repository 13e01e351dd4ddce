//! `POST /topics/NAME` and `POST /sql`.

use super::node::Node;
use std::io::{BufRead as _, BufReader};

const MARKER: &str = "Ottla-Console: 1\r\n";
/// The user `jana`.
const LOGIN: &str = "Authorization: Basic amFuYTpqYW5h\r\n";

#[test]
fn posted_json_becomes_records() {
    let node = Node::new(&["ottla.http.ingest.origins=https://shop.test"]);
    node.say("topic create t", "");
    let post =
        |query: &str, headers: &str, body: &str| node.ask(&format!("POST /topics/t{query}"), headers, body);
    assert_eq!(
        post("?key=id", "", "\u{feff}{\"id\":\"a\"}\r\n\r\n{\"id\":12345678901234567890.0}\r\n").0,
        200
    );
    assert!(post("", "", "[1,\n {\"b\": 2}]").1.ends_with(r#"{"records":2}"#));
    for (query, body, cause) in [
        ("", "{}\n{", "Line 2 is not JSON"),
        ("?key=id", "[{\"id\":1},{}]", "Record 2 has no field id"),
        ("?p=1", "1", "p=1"),
    ] {
        let (status, response) = post(query, "", body);
        assert!(status == 400 && response.contains(cause), "{response}");
    }
    assert_eq!(node.ask("POST /topics/none", "", "1").0, 404);
    assert_eq!(post("", "Origin: https://other.test\r\n", "3").0, 403);
    let origin = "Origin: https://shop.test\r\n";
    for (_, response) in [node.ask("OPTIONS /topics/t", origin, ""), post("", origin, "4")] {
        let allowed = ["origin: https://shop.test", "credentials: true"];
        assert!(
            allowed.iter().all(|it| response.contains(&format!("access-control-allow-{it}"))),
            "{response}"
        );
    }
    assert_eq!(
        node.say("consume t -e -f %k=%v;", ""),
        r#"a={"id":"a"};12345678901234567890.0={"id":12345678901234567890.0};=1;={"b": 2};=4;"#
    );
}

#[test]
fn posting_needs_a_login_and_a_permission_unless_it_is_enabled_for_all() {
    let allow = |node: &Node, user: &str| {
        node.say(&format!("acl add --user {user} --operation write --topic t --command-config admin"), "");
    };
    for (settings, statuses) in [
        (&[][..], [401, 403, 401, 200]),
        (&["ottla.http.ingest.enable=true"], [401, 403, 200, 200]),
        (&["ottla.http.ingest.enable=false"], [404; 4]),
    ] {
        let node = Node::secure(settings);
        let post = || ["", LOGIN].map(|login| node.ask("POST /topics/t", login, "1").0);
        node.say("topic create t --command-config admin", "");
        let before = post();
        ["jana", "ANONYMOUS"].iter().for_each(|user| allow(&node, user));
        assert_eq!([before, post()].concat(), statuses, "{settings:?}");
    }
}

#[test]
fn each_user_has_its_own_idempotency_keys() {
    let node = Node::secure(&[]);
    node.say("topic create t --command-config admin", "");
    node.say("acl add --user jana --operation write --topic t --command-config admin", "");
    for login in [LOGIN, "Authorization: Basic YWRtaW46YWRtaW4=\r\n"].repeat(2) {
        assert_eq!(node.ask("POST /topics/t", &format!("{login}Idempotency-Key: a\r\n"), "1").0, 200);
    }
    assert_eq!(node.say("consume t -e -f %v; --command-config admin", ""), "1;1;");
}

#[test]
fn a_posted_script_has_the_permissions_of_its_user() {
    let node = Node::secure(&[]);
    node.say("produce t --command-config admin", r#"{"secret":7}"#);
    let post = |login: &str| {
        node.ask("POST /sql", &format!("{MARKER}{login}"), "CREATE TABLE t (secret INT); SELECT * FROM t")
    };
    assert!(!post("").1.contains("[7]"));
    assert!(post(LOGIN).1.contains("TOPIC_AUTHORIZATION_FAILED"));
    node.say("acl add --user jana --operation read --topic t --command-config admin", "");
    assert!(post(LOGIN).1.contains(r#"{"insert":[7]}"#));
    assert_eq!(node.ask("POST /sql", &format!("{LOGIN}Origin: https://other.test\r\n"), "SELECT 1").0, 403);
}

#[test]
fn a_continuous_query_ends_with_its_login() {
    for end in ["logout", "user set bob", "user delete bob"] {
        let node = Node::secure(&["sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256,SCRAM-SHA-512"]);
        let as_admin = |command: &str, input| node.say(&format!("{command} --command-config admin"), input);
        as_admin("user set bob", "bob");
        as_admin("acl add --user bob --operation read --topic t", "");
        as_admin("produce t", r#"{"n":1}"#);
        let login = node.ask("POST /ui/api/login", MARKER, r#"{"user":"bob","password":"bob"}"#).1;
        let cookie = login.split_once("set-cookie: ").unwrap().1.split(';').next().unwrap();
        let headers = match end {
            "logout" => format!("{MARKER}Cookie: {cookie}\r\n"),
            _ => format!("{MARKER}Authorization: Basic Ym9iOmJvYg==\r\n"),
        };
        let response = node.send("POST /sql?follow", &headers, "CREATE TABLE t (n INT); SELECT n FROM t");
        let mut lines = BufReader::new(response).lines().map(Result::unwrap);
        assert!(lines.any(|line| line.contains(r#"{"insert":[1]}"#)));
        match end {
            "logout" => assert_eq!(node.ask("POST /ui/api/logout", &headers, "").0, 200),
            command => drop(as_admin(command, "another password")),
        }
        as_admin("produce t", r#"{"n":2}"#);
        let rest: String = lines.collect();
        assert!(rest.contains("The login has ended") && !rest.contains("insert"), "{end}: {rest}");
    }
}

#[test]
fn a_posted_script_inherits_nothing_from_the_one_before() {
    let node = Node::new(&[]);
    node.say("produce t", "{\"n\":1}\nnot JSON");
    let post = |sql| node.ask("POST /sql", MARKER, sql).1;
    for _ in 0..2 {
        let said = post("SET 'ottla.on-error' = 'skip'; CREATE VIEW v AS SELECT n FROM t; SELECT * FROM v");
        assert!(said.contains(r#"{"insert":[1]}"#) && !said.contains("ready"), "{said}");
    }
    assert!(post("SELECT -- a comment\r\n CHAR_LENGTH('a\r\nb')").contains(r#"{"insert":[4]}"#));
    assert!(post("SELECT n FROM t").contains(r#"{"error""#));
}

#[test]
fn a_posted_script_is_limited_in_time_and_memory() {
    let node = Node::new(&["ottla.sql.query.timeout.ms=1000"]);
    node.say("produce t", r#"{"n":1}"#);
    assert!(node.ask("POST /sql?follow", MARKER, "SELECT * FROM t").1.contains("ottla.sql.query.timeout.ms"));
    for (settings, says) in
        [(&[][..], r#"{"insert":[150]}"#), (&["ottla.sql.memory.bytes=134217728"], "memory")]
    {
        let node = Node::new(settings);
        node.say("produce t", &(0..150).map(|n| format!("{{\"n\":{n}}}\n")).collect::<Vec<_>>().concat());
        let sql = "SELECT COUNT(DISTINCT LPAD(CAST(n AS STRING), 800000, '-')) FROM t";
        let (_, response) = node.ask("POST /sql", MARKER, sql);
        assert!(response.contains(says), "{response}");
    }
}
