//! Anonymous clients on the listener between nodes, and deleted users.

use super::security::SASL;
use super::site::{Site, pairs};
use crate::ConnId;
use crate::test_cluster::TestCluster;
use crate::test_node::TestNode;
use auth::Secret;
use auth::sasl::scram::{ITERATIONS_MIN, ScramMechanism, salt_password};
use auth::sasl::{Account, Client, Mechanism};
use base::plant::{self, Bug};
use wire::Request;
use wire::alter_user_scram_credentials::{
    AlterUserScramCredentialsRequest, ScramCredentialDeletion, ScramCredentialUpsertion,
};
use wire::create_delegation_token::CreateDelegationTokenRequest;
use wire::list_groups::ListGroupsRequest;
use wire::metadata::{MetadataRequest, MetadataRequestTopic};
use wire::sasl_authenticate::{SaslAuthenticateRequest, SaslAuthenticateResponse};
use wire::sasl_handshake::SaslHandshakeRequest;

const TRUSTED: &str = "ottla.nodes.network.trusted=true";
const CONTROLLER: &str = "node.id=1 process.roles=controller listeners=CONTROLLER://node-1:9093 controller.quorum.voters=1@node-1:9093";
const BROKER: &str = "process.roles=broker controller.quorum.voters=1@node-1:9093";

/// Whether a second node becomes a member.
pub(super) fn can_be_joined(mut site: Site) -> bool {
    let id = site.add(&pairs(SASL));
    site.run(20_000);
    site.is_serving(id)
}

/// Whether the listener between nodes answers an anonymous client.
fn answers<R: Request>(cluster: &mut TestCluster, version: i16, request: &R) -> bool {
    let conn = cluster.connect_to_listener(1, "CONTROLLER");
    cluster.send_on((1, conn), version, request);
    cluster.run(3_000);
    cluster.has_response(1, conn)
}

fn creates_topics(cluster: &mut TestCluster) -> bool {
    let topic = MetadataRequestTopic { name: Some("new".into()), ..Default::default() };
    answers(cluster, 4, &MetadataRequest { topics: Some(vec![topic]), ..Default::default() })
}

fn has_fault(cluster: &TestCluster, id: usize) -> bool {
    let findings = cluster.node(id).unwrap().shared.health.findings();
    findings.iter().any(|(_, finding)| finding.is_fault && finding.what.contains("can pose as a node"))
}

#[test]
fn the_listener_between_nodes_serves_no_anonymous_client() {
    let open = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer super.users=User:ANONYMOUS";
    for more in ["", TRUSTED, open] {
        let mut site = Site::of_voters(&format!("{SASL} {more}"));
        assert!(
            !creates_topics(&mut site) && !answers(&mut site, 4, &ListGroupsRequest::default()),
            "{more}"
        );
        assert_eq!(has_fault(&site, 2), more != TRUSTED, "{more}");
    }
    let mut site = Site::of_voters("");
    assert!(creates_topics(&mut site) && !has_fault(&site, 2), "its clients are anonymous anyway");
}

#[test]
fn an_anonymous_listener_on_loopback_opens_no_other() {
    let local = "listeners=PLAINTEXT://node-1:9092,CONTROLLER://node-1:9093,LOCAL://localhost:9094 \
        listener.security.protocol.map=PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT,LOCAL:PLAINTEXT";
    let mut site = Site::start(&[&format!("{SASL} {local}")]);
    assert!(!creates_topics(&mut site));
    let conn = site.connect_to_listener(1, "LOCAL");
    site.send_on((1, conn), 4, &MetadataRequest::default());
    site.run(3_000);
    assert!(site.has_response(1, conn));
}

#[test]
fn a_dedicated_controller_goes_by_the_listeners_of_its_brokers() {
    for (file, is_open) in [("", true), (SASL, false)] {
        let mut cluster = TestCluster::of_files(&[pairs(CONTROLLER)]);
        cluster.all_serve();
        let brokers = MetadataRequest { topics: Some(Vec::new()), ..Default::default() };
        assert!(
            answers(&mut cluster, 4, &brokers) && !creates_topics(&mut cluster),
            "only health checks pass"
        );
        cluster.add(&[pairs(BROKER), pairs(file)].concat());
        cluster.all_serve();
        assert_eq!((creates_topics(&mut cluster), has_fault(&cluster, 1)), (is_open, !is_open));
    }
}

#[test]
fn a_single_node_accepts_no_anonymous_node() {
    let mut site = Site::start(&[SASL]);
    assert!(!creates_topics(&mut site) && !has_fault(&site, 1));
    assert!(!can_be_joined(site));
}

#[test]
fn a_node_that_others_have_joined_keeps_accepting_them() {
    let mut site = Site::start(&[&format!("{SASL} {TRUSTED}"), SASL]);
    (1..=2).for_each(|id| site.kill(id, 100));
    site.edit_file(1, "ottla.nodes.network.trusted", "false");
    (1..=2).for_each(|id| TestCluster::start(&mut site, id));
    site.all_serve();
    site.run(3_000);
    assert!(has_fault(&site, 1));
}

fn set_password(node: &mut TestNode, user: &str, password: &str) {
    let salted = salt_password(ScramMechanism::Sha256, &Secret::from(password), b"salt", ITERATIONS_MIN);
    let upsertion = ScramCredentialUpsertion {
        name: user.into(),
        mechanism: 1,
        iterations: ITERATIONS_MIN.cast_signed(),
        salt: b"salt"[..].into(),
        salted_password: salted.expose().to_vec().into(),
        ..Default::default()
    };
    let request = AlterUserScramCredentialsRequest { upsertions: vec![upsertion], ..Default::default() };
    assert_eq!(node.call(0, &request).results[0].error_code, 0);
}

fn delete_user(node: &mut TestNode, user: &str) {
    let deletion = ScramCredentialDeletion { name: user.into(), mechanism: 1, ..Default::default() };
    let request = AlterUserScramCredentialsRequest { deletions: vec![deletion], ..Default::default() };
    assert_eq!(node.call(0, &request).results[0].error_code, 0);
}

fn authenticate(node: &mut TestNode, conn: ConnId, message: Vec<u8>) -> SaslAuthenticateResponse {
    let sent =
        node.send_on(conn, 2, &SaslAuthenticateRequest { auth_bytes: message.into(), ..Default::default() });
    node.advance(1);
    node.reply::<SaslAuthenticateRequest>(sent).unwrap()
}

/// Begins a SCRAM login. Returns the connection, and the last message of the client.
fn begin_login(node: &mut TestNode, user: &str) -> (ConnId, Vec<u8>) {
    let conn = node.connect_by("LOGIN");
    let sent = node.send_on(conn, 1, &SaslHandshakeRequest { mechanism: "SCRAM-SHA-256".into() });
    node.reply::<SaslHandshakeRequest>(sent).unwrap();
    let account = Account { user: user.into(), password: "secret".into(), is_token: false };
    let mut client = Client::new(Mechanism::Scram(ScramMechanism::Sha256), account, "nonce".into()).unwrap();
    let challenge = authenticate(node, conn, client.first()).auth_bytes;
    (conn, client.step(&challenge).unwrap().unwrap())
}

fn log_in(node: &mut TestNode, user: &str) -> ConnId {
    set_password(node, user, "secret");
    let (conn, proof) = begin_login(node, user);
    assert_eq!(authenticate(node, conn, proof).error_code, 0);
    conn
}

#[test]
fn the_connections_of_a_deleted_user_are_closed_at_once() {
    let mut node = TestNode::new();
    let [_carol, dave] = ["carol", "dave"].map(|user| log_in(&mut node, user));
    let (unfinished, proof) = begin_login(&mut node, "dave");
    set_password(&mut node, "carol", "rotated");
    delete_user(&mut node, "dave");
    assert_eq!(node.closed, [dave]);
    assert_eq!(authenticate(&mut node, unfinished, proof).error_code, 58);
}

#[test]
fn the_tokens_of_a_deleted_user_are_removed() {
    let mut node = TestNode::new();
    for user in ["carol", "dave"] {
        let conn = log_in(&mut node, user);
        let sent = node.send_on(
            conn,
            2,
            &CreateDelegationTokenRequest { max_lifetime_ms: -1, ..Default::default() },
        );
        assert_eq!(node.reply::<CreateDelegationTokenRequest>(sent).unwrap().error_code, 0);
    }
    delete_user(&mut node, "dave");
    let owners: Vec<_> =
        node.reactor().view.image.delegation_tokens.iter().map(|it| it.owner.to_string()).collect();
    assert_eq!(owners, ["User:carol"]);
}

#[test]
fn planted_bugs_let_anonymous_and_deleted_users_in() {
    let rules: [(Bug, fn()); 5] = [
        (Bug::E30, the_listener_between_nodes_serves_no_anonymous_client),
        (Bug::E31, a_single_node_accepts_no_anonymous_node),
        (Bug::E32, the_connections_of_a_deleted_user_are_closed_at_once),
        (Bug::E33, the_tokens_of_a_deleted_user_are_removed),
        (Bug::E34, an_anonymous_listener_on_loopback_opens_no_other),
    ];
    for (bug, test) in rules {
        plant::assert_caught(bug, test);
    }
}
