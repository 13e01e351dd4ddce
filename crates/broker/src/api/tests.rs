mod copies;
mod hostile;
mod key_stores;
mod logs;
mod rights;
mod scram_keys;
mod secrets;

use super::*;
use crate::node::request::ConnId;
use crate::security::caller::Caller;
use crate::test_node::TestNode;
use base::BrokerId;
use core::ops::RangeInclusive;
use std::fmt::Write as _;
use std::path::Path;
use wire::broker_heartbeat::BrokerHeartbeatRequest;
use wire::envelope::EnvelopeRequest;
use wire::peer_hello::PeerHelloRequest;
use wire::peer_progress::PeerProgressRequest;
use wire::{ApiKey, ErrorCode, RequestHead};

const HEAD: &str = "\
# Supported APIs

Generated from the API table (`UPDATE=1 cargo test --workspace --lib support_matrix`); Kafka 4.4's keys and
ranges, and the [older versions](clients.md#old-clients) of Kafka 3.9. \"Advertised\" is the range in ApiVersions, where it differs.

The last column lists the ACL permissions that a client needs: each of them on every resource of its type that the
request names. Without one the response has an error code for the resource or for the whole request. Where the table says
*filters*, the response leaves the resource out instead.

| key | API | versions | advertised | owner | permissions |
|---:|---|---|---|---|---|
";

/// The support matrix as the docs show it.
fn support_matrix() -> String {
    let mut text = String::from(HEAD);
    let mut rows: Vec<&Entry> = TABLE.iter().collect();
    rows.sort_by_key(|row| row.key as i16);
    for row in rows {
        let range = |range: &RangeInclusive<i16>| format!("{}–{}", range.start(), range.end());
        let advertised_range =
            if row.advertised == row.served { String::new() } else { range(&row.advertised) };
        let (key, name) = (row.key as i16, row.key.name());
        let needs: Vec<String> = row.needs.iter().map(ToString::to_string).collect();
        writeln!(
            text,
            "| {key} | {name} | {} | {advertised_range} | {:?} | {} |",
            range(&row.served),
            row.owner,
            needs.join(", ")
        )
        .unwrap();
    }
    text
}

#[test]
fn the_support_matrix_is_fresh() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/reference/support-matrix.md");
    let fresh = support_matrix();
    if std::env::var_os("UPDATE").is_some() {
        std::fs::write(&path, &fresh).unwrap();
    }
    let committed = std::fs::read_to_string(&path).unwrap_or_default();
    assert!(
        committed == fresh,
        "docs/reference/support-matrix.md is stale: run UPDATE=1 cargo test --workspace --lib support_matrix"
    );
}

#[test]
fn every_api_is_in_the_table_once_with_its_versions() {
    let all: Vec<&Entry> = TABLE.iter().chain(PEER_TABLE).collect();
    for (at, row) in all.iter().enumerate() {
        assert!(all[..at].iter().all(|other| other.key != row.key), "{} twice", row.key.name());
        assert!(row.advertised.contains(row.served.start()) && row.advertised.contains(row.served.end()));
    }
}

/// Whether a request that only nodes are served is answered; else its connection is closed.
fn is_served<R: wire::Request>(node: &mut TestNode, conn: ConnId, request: &R) -> bool {
    let sent = node.send_on(conn, *R::VERSIONS.end(), request);
    let is_answered = node.reply::<R>(sent).is_some();
    assert_ne!(is_answered, node.closed.contains(&conn), "{}", R::KEY.name());
    is_answered
}

#[test]
fn apis_between_nodes_are_refused_to_clients() {
    let mut node = TestNode::new();
    let hello = PeerHelloRequest { node_id: 7, ..Default::default() };
    let outside = node.connect_by("OUTSIDE");
    assert!(!is_served(&mut node, outside, &hello), "by a listener that is not for nodes");
    let stranger = node.connect();
    assert!(!is_served(&mut node, stranger, &PeerProgressRequest::default()), "before it says who it is");
    let stranger = node.connect();
    assert!(!is_served(&mut node, stranger, &BrokerHeartbeatRequest::default()), "before it says who it is");
    let peer = node.connect();
    assert!(is_served(&mut node, peer, &hello));
    assert!(is_served(&mut node, peer, &BrokerHeartbeatRequest::default()));
}

#[test]
fn connections_are_listed_with_the_client_that_they_belong_to() {
    let mut node = TestNode::new();
    let (before, _) = node.shared().connected.list(10);
    let (peer, client) = (node.connect(), node.log_in("alice"));
    assert!(is_served(&mut node, peer, &PeerHelloRequest { node_id: 7, ..Default::default() }));
    let (mut all, _) = node.shared().connected.list(10);
    all.retain(|one| !before.contains(one));
    let mut all: Vec<_> = all.iter().map(|(one, _)| (&*one.listener, &*one.user, one.node)).collect();
    all.sort_unstable();
    assert_eq!(all, [("LOGIN", "User:alice", None), ("PLAINTEXT", "User:ANONYMOUS", Some(BrokerId(7)))]);
    node.close(peer);
    node.close(client);
    assert_eq!(node.shared().connected.list(10).0, before);
}

#[test]
fn an_envelope_contains_client_requests_only() {
    let mut node = TestNode::new();
    let peer = node.connect();
    assert!(is_served(&mut node, peer, &PeerHelloRequest { node_id: 7, ..Default::default() }));
    for key in [ApiKey::BrokerHeartbeat, ApiKey::PeerJoin, ApiKey::Fetch] {
        let head = RequestHead {
            api_key: key.code(),
            version: 4 * i16::from(key == ApiKey::Fetch),
            correlation_id: 1,
            client_id: None,
        };
        let client = Caller::new([10, 0, 0, 8].into(), "PLAINTEXT".into());
        let sent = node.send_on(peer, 0, &client.envelop(&head, b"").unwrap());
        let response = node.reply::<EnvelopeRequest>(sent).unwrap_or_else(|| panic!("{}", key.name()));
        assert_eq!(response.error_code, ErrorCode::InvalidRequest as i16, "{}", key.name());
    }
}
