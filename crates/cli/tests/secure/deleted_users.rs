//! A deleted user, and a user that has logged out, keep no access.

use super::*;
use crate::harness::{eventually, free_address};
use std::time::Duration;

const BOB: &str = "security.protocol=SASL_SSL\nssl.truststore.location=ca.pem\nsasl.mechanism=SCRAM-SHA-512\n\
    sasl.username=bob\nsasl.password=secret";

fn ask(http: &str, request: &str, cookie: &str, body: &str) -> TcpStream {
    let mut socket = TcpStream::connect(http).unwrap();
    socket.set_read_timeout(Some(Duration::from_mins(1))).unwrap();
    let headers =
        format!("Host: {http}\r\nOttla-Console: 1\r\nCookie: {cookie}\r\nContent-Length: {}", body.len());
    write!(socket, "{request} HTTP/1.0\r\n{headers}\r\n\r\n{body}").unwrap();
    socket
}

/// The cookie of a console login of bob.
fn log_in(http: &str) -> String {
    let cookie = || {
        let response = ask(http, "POST /ui/api/login", "", r#"{"user":"bob","password":"secret"}"#);
        let mut lines = BufReader::new(response).lines().map(Result::unwrap);
        lines.find_map(|line| Some(line.strip_prefix("set-cookie: ")?.split(';').next()?.to_owned()))
    };
    eventually(cookie, Option::is_some).unwrap()
}

#[test]
fn consumers_and_live_views_of_a_deleted_user_get_no_later_record() {
    let (site, http) = (Site::new(), free_address());
    let node = site.serve(&["authorizer.class.name=", &format!("ottla.http.listeners=http://{http}")]);
    std::fs::write(site.directory.path().join("bob.properties"), BOB).unwrap();
    assert!(
        site.run_as("admin", "user set bob", "secret\n") && site.run_as("admin", "topic create t -p 1", "")
    );
    let cookie = log_in(&http);
    let mut view =
        BufReader::new(ask(&http, "GET /ui/api/topics/t/tail", &cookie, "")).lines().map(Result::unwrap);
    assert!(view.any(|line| line.starts_with("data:")));
    let consume =
        format!("consume t -o beginning -b {HOST}:{} --command-config bob.properties", site.ports[0][0]);
    let mut consumer =
        NodeProcess::start(Command::new(OTTLA).args(consume.split(' ')).current_dir(&site.directory));
    assert!(site.run_as("admin", "produce t", "before\n"));
    consumer.printed("before");

    assert!(site.run_as("admin", "user delete bob", ""));
    node.log_until("its user was deleted");
    assert!(site.run_as("admin", "produce t", "later\n"));
    assert!(!view.any(|line| line.contains("later")));
    assert_eq!(status(ask(&http, "GET /ui/api/me", &cookie, "")), 401);
    node.log_until("invalid credentials");
    consumer.kill().unwrap();
    assert_eq!(consumer.lines().next(), None);
}

#[test]
fn a_logout_counts_on_all_nodes_and_after_a_restart() {
    let (site, http) = (Site::new(), [free_address(), free_address()]);
    let voters =
        format!("controller.quorum.voters=1@{HOST}:{},2@{HOST}:{}", site.ports[0][1], site.ports[1][1]);
    let start =
        |id: usize| site.start(id, &[&voters, &format!("ottla.http.listeners=http://{}", http[id - 1])]);
    let mut nodes = [1, 2].map(start);
    nodes.iter_mut().for_each(|node| drop(node.printed("kafka=")));
    assert!(site.run_as("admin", "user set bob", "secret\n"));
    let becomes = |at: &str, cookie: &str, expected| {
        eventually(|| status(ask(at, "GET /ui/api/me", cookie, "")), |found| *found == expected);
    };
    let cookie = log_in(&http[0]);
    becomes(&http[1], &cookie, 200);
    assert_eq!(status(ask(&http[0], "POST /ui/api/logout", &cookie, "")), 200);
    becomes(&http[1], &cookie, 401);
    nodes[0].stop();
    nodes[0] = start(1);
    nodes[0].printed("kafka=");
    becomes(&http[0], &cookie, 401);
    becomes(&http[1], &log_in(&http[0]), 200);
}
