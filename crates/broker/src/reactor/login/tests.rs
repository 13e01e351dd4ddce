use crate::test_node::TestNode;
use wire::api_versions::ApiVersionsRequest;
use wire::list_groups::ListGroupsRequest;
use wire::sasl_authenticate::{SaslAuthenticateRequest, SaslAuthenticateResponse};
use wire::sasl_handshake::SaslHandshakeRequest;

fn handshake() -> SaslHandshakeRequest {
    SaslHandshakeRequest { mechanism: "PLAIN".into() }
}

fn message(text: &str) -> SaslAuthenticateRequest {
    SaslAuthenticateRequest { auth_bytes: text.as_bytes().to_vec().into(), ..Default::default() }
}

#[test]
fn requests_after_a_login_are_those_of_the_user() {
    let mut node = TestNode::new();
    let conn = node.connect_by("LOGIN");
    let sent = node.send_on(
        conn,
        4,
        &ApiVersionsRequest {
            client_software_name: "x".into(),
            client_software_version: "1".into(),
            ..Default::default()
        },
    );
    assert_eq!(node.reply::<ApiVersionsRequest>(sent).unwrap().error_code, 0);
    let sent = node.send_on(conn, 1, &handshake());
    let chosen = node.reply::<SaslHandshakeRequest>(sent).unwrap();
    assert_eq!((chosen.error_code, &*chosen.mechanisms), (0, &["PLAIN".into(), "SCRAM-SHA-256".into()][..]));
    let sent = node.send_on(conn, 2, &message("\0alice\0secret"));
    assert_eq!(node.reply::<SaslAuthenticateRequest>(sent), Some(SaslAuthenticateResponse::default()));
    assert_eq!(&*node.reactor().connections[&conn].caller().principal.name, "alice");
    let sent = node.send_on(conn, 5, &ListGroupsRequest::default());
    assert_eq!(node.reply::<ListGroupsRequest>(sent).unwrap().error_code, 0);
}

#[test]
fn a_failed_login_is_answered_late_and_closes_the_connection() {
    let mut node = TestNode::new();
    let conn = node.connect_by("LOGIN");
    let sent = node.send_on(conn, 1, &handshake());
    node.reply::<SaslHandshakeRequest>(sent).unwrap();
    let sent = node.send_on(conn, 2, &message("\0alice\0wrong"));
    node.send_on(conn, 2, &message("\0alice\0secret"));
    assert_eq!((node.reply::<SaslAuthenticateRequest>(sent), &*node.closed), (None, &[][..]));
    node.advance(1);
    let refused = node.reply::<SaslAuthenticateRequest>(sent).unwrap();
    assert_eq!(refused.error_code, 58);
    assert_eq!(refused.error_message.as_deref(), Some("Authentication failed: Invalid username or password"));
    assert_eq!((node.reply::<SaslAuthenticateRequest>(sent), &*node.closed), (None, &[conn][..]));
}

/// Sends the password of a user, over a new connection.
fn log_in(node: &mut TestNode, user: &str, password: &str) -> crate::test_node::Sent {
    let conn = node.connect_by("LOGIN");
    let sent = node.send_on(conn, 1, &handshake());
    node.reply::<SaslHandshakeRequest>(sent).unwrap();
    node.send_on(conn, 2, &message(&format!("\0{user}\0{password}")))
}

#[test]
fn after_a_failed_login_the_next_one_of_the_user_waits() {
    let mut node = TestNode::new();
    let code = |node: &mut TestNode, sent| {
        node.reply::<SaslAuthenticateRequest>(sent).map(|response| response.error_code)
    };
    let step = base::Span::from_millis(100);
    let wrong = log_in(&mut node, "alice", "wrong");
    let (right, again) = (log_in(&mut node, "alice", "secret"), log_in(&mut node, "alice", "secret"));
    let other = log_in(&mut node, "bob", "secret");
    assert_eq!([wrong, right, again, other].map(|sent| code(&mut node, sent)), [None, None, None, Some(0)]);
    node.pass(step);
    assert_eq!([wrong, right, again].map(|sent| code(&mut node, sent)), [Some(58), Some(0), None]);
    let later = log_in(&mut node, "alice", "secret");
    assert_eq!(code(&mut node, later), Some(0), "a success ends it");
    node.pass(step * 2);
    assert_eq!(code(&mut node, again), Some(0));
}

#[test]
fn a_client_is_disconnected_if_too_many_wait_or_if_it_does_not_wait() {
    let mut node = TestNode::new();
    for _ in 0..6 {
        log_in(&mut node, "alice", "wrong");
    }
    assert_eq!(node.closed, []);
    let conn = log_in(&mut node, "alice", "secret").conn;
    assert_eq!(node.closed, [conn], "too many wait");
    let conn = node.connect_by("LOGIN");
    let sent = node.send_on(conn, 0, &handshake());
    node.reply::<SaslHandshakeRequest>(sent).unwrap();
    node.advance(5);
    node.closed.clear();
    node.send_frame(conn, b"\0alice\0wrong"[..].into());
    assert_eq!(node.closed, []);
    node.send_frame(conn, b"\0alice\0secret"[..].into());
    assert_eq!(node.closed, [conn]);
}

#[test]
fn bare_messages_are_answered_by_bare_messages() {
    let mut node = TestNode::new();
    let conn = node.connect_by("LOGIN");
    let sent = node.send_on(conn, 0, &handshake());
    node.reply::<SaslHandshakeRequest>(sent).unwrap();
    node.send_frame(conn, b"\0alice\0secret"[..].into());
    let replies: Vec<&[u8]> = node.replies[&conn].iter().map(|reply| &reply[..]).collect();
    assert_eq!(replies, [&b""[..]]);
}

#[test]
fn a_client_that_does_not_log_in_is_closed_at_once() {
    let mut node = TestNode::new();
    let conn = node.connect_by("LOGIN");
    let sent = node.send_on(conn, 5, &ListGroupsRequest::default());
    assert_eq!((node.reply::<ListGroupsRequest>(sent), &*node.closed), (None, &[conn][..]));
    assert!(node.log.iter().any(|line| line.contains("requires SASL")), "{:?}", node.log);
}

#[test]
fn the_rules_of_the_listener_make_users_of_certificates() {
    let mut node = TestNode::new();
    let certified = node.connect_as("SSL", Some("CN=alice"));
    let anonymous = node.connect_as("SSL", None);
    let refused = node.connect_as("SSL", Some("CN=alice,O=Example"));
    node.advance(0);
    let sent = node.send_on(certified, 5, &ListGroupsRequest::default());
    assert_eq!(node.reply::<ListGroupsRequest>(sent).unwrap().error_code, 0);
    let user =
        |node: &mut TestNode, conn| node.reactor().connections[&conn].caller().principal.name.to_string();
    assert_eq!([user(&mut node, certified), user(&mut node, anonymous)], ["alice", "ANONYMOUS"]);
    assert_eq!(node.closed, [refused]);
    assert!(node.log.iter().any(|line| line.contains("ssl.principal.mapping.rules")), "{:?}", node.log);
}

#[test]
fn a_client_gets_few_responses_before_its_login() {
    let mut node = TestNode::new();
    let conn = node.connect_by("LOGIN");
    for _ in 0..1_000 {
        node.send_on(conn, 0, &ApiVersionsRequest::default());
    }
    assert_eq!((node.replies[&conn].len(), &*node.closed), (16, &[conn][..]));
}
