//! Logins of clients and nodes, their expiry, and their audit.

use super::*;
use crate::harness::{HOST, OTTLA};

const NOT_A_NODE: &str = "User:CN=mallory is not accepted as a node";
const MALLORY: &str = "ssl.keystore.location=mallory.pem";

#[test]
fn the_certificate_of_a_client_cannot_form_a_cluster() {
    let site = Site::new();
    assert!(site.run("secure certificate mallory.pem --ca . --user mallory", ""));
    let voters =
        format!("controller.quorum.voters=1@{HOST}:{},2@{HOST}:{}", site.ports[0][1], site.ports[1][1]);
    let (first, _second) = (site.start(1, &[&voters]), site.start(2, &[&voters, MALLORY]));
    first.log_until(NOT_A_NODE);
}

#[test]
fn the_certificate_of_a_client_cannot_join_a_cluster_without_acls() {
    let site = Site::new();
    assert!(site.run("secure certificate mallory.pem --ca . --user mallory", ""));
    assert!(site.run(&format!("secure certificate new.pem --ca . --host {HOST}"), ""));
    let _first = site.serve(&["allow.everyone.if.no.acl.found=true", "ssl.keystore.location=new.pem"]);
    let servers = format!("controller.quorum.bootstrap.servers={HOST}:{}", site.ports[0][1]);
    let second = site.start(2, &[&servers, MALLORY]);
    second.log_until(NOT_A_NODE);
    doctor_says(&site, &format!("Node 2 cannot join the cluster: {NOT_A_NODE}"));
}

#[test]
fn doctor_names_a_node_that_fails_before_it_asks_to_join() {
    let (site, other) = (Site::new(), Site::new());
    let _first = site.serve(&[]);
    assert!(other.run(&format!("secure certificate alien.pem --ca . --host {HOST}"), ""));
    let alien = format!("ssl.keystore.location={}/alien.pem", other.directory.path().display());
    let servers = format!("controller.quorum.bootstrap.servers={HOST}:{}", site.ports[0][1]);
    for (setting, finding) in [
        (
            "ottla.cluster.id=staging",
            "Node 2 cannot join the cluster: its CLUSTER_ID (ottla.cluster.id) is \"staging\"",
        ),
        (&alien, "cannot join the cluster: TLS handshake failed"),
    ] {
        let _second = site.start(2, &[&servers, setting]);
        doctor_says(&site, finding);
    }
}

#[test]
fn doctor_names_a_node_with_another_security_protocol() {
    const SASL: [&str; 4] = [
        "listener.name.nodes.ssl.client.auth=none",
        "sasl.mechanism.controller.protocol=PLAIN",
        "listener.name.nodes.sasl.enabled.mechanisms=PLAIN",
        r#"listener.name.nodes.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required username="n" password="p" user_n="p";"#,
    ];
    for (own, theirs, finding) in [
        ("PLAINTEXT", "SSL", "it uses TLS, but the listener does not"),
        ("SSL", "SASL_SSL", "it uses SASL, but the controller listener does not"),
        ("SASL_SSL", "SSL", "it does not log in with SASL"),
    ] {
        let site = Site::new();
        let [own, theirs] =
            [own, theirs].map(|it| format!("listener.security.protocol.map=CLIENTS:SASL_SSL,NODES:{it}"));
        let _first = site.serve(&[&SASL[..], &[&own]].concat());
        let servers = format!("controller.quorum.bootstrap.servers={HOST}:{}", site.ports[0][1]);
        let _second = site.start(2, &[&SASL[..], &[&servers, &theirs]].concat());
        doctor_says(&site, finding);
    }
}

fn doctor_says(site: &Site, finding: &str) {
    let line = format!("doctor -b {HOST}:{} --command-config admin.properties", site.ports[0][0]);
    let doctor = || run(Command::new(OTTLA).args(line.split(' ')).current_dir(&site.directory), "").1;
    crate::harness::eventually(doctor, |said| said.contains(finding));
}

#[test]
fn refusals_and_changes_are_audited() {
    let site = Site::new();
    let node = site.serve(&[]);
    let bob = "security.protocol=SASL_SSL\nssl.truststore.location=ca.pem\nsasl.mechanism=SCRAM-SHA-512\n\
               sasl.username=bob\nsasl.password=secret";
    std::fs::write(site.directory.path().join("bob.properties"), bob).unwrap();
    for (user, line, input, entry) in [
        ("admin", "user set bob", "secret\n", "password of bob"),
        (
            "admin",
            "topic create t",
            "",
            "CreateTopics: topic t user=User:admin host=127.0.0.1 listener=CLIENTS",
        ),
        ("bob", "topic describe t", "", "refused: Describe on Topic t user=User:bob"),
        ("admin", "group delete g", "", "DeleteGroups: group g"),
        ("admin", "acl add --user ANONYMOUS --operation write --topic t", "", "CreateAcls"),
    ] {
        site.run_as(user, line, input);
        node.log_until(entry);
    }
    assert_eq!(status(site.send("POST /subjects/t-value/versions", "", r#"{"schema":"\"int\""}"#)), 200);
    node.log_until("SchemaRegistry: Post /subjects/t-value/versions");
    let referring = r#"{"schema":"\"int\"","references":[{"name":"n","subject":"hidden","version":1}]}"#;
    assert_eq!(status(site.send("POST /subjects/t-value/versions", "", referring)), 401);
    node.log_until("refused: Describe on Topic hidden");
}

#[test]
fn the_registry_demands_a_login_and_slows_parallel_guesses() {
    let site = Site::new();
    let _node = site.serve(&["authorizer.class.name="]);
    assert_eq!(status(site.send("GET /subjects", "", "")), 401);
    let guesses: Vec<_> =
        (0..30).map(|_| site.send("GET /subjects", "Authorization: Basic YTpi\r\n", "")).collect();
    let checked = guesses.into_iter().map(status).filter(|status| *status != 429).count();
    assert!(checked < 15, "{checked} passwords were checked");
}

#[test]
fn the_client_logs_in_again_without_a_new_connection() {
    let site = Site::new();
    let node = site.serve(&["connections.max.reauth.ms=6000"]);
    assert!(site.run_as("admin", "topic create t", ""));
    let consume = format!("consume t -b {HOST}:{} --command-config admin.properties", site.ports[0][0]);
    let ended = Command::new("timeout")
        .args(["9", OTTLA])
        .args(consume.split(' '))
        .current_dir(&site.directory)
        .status();
    assert_eq!(ended.unwrap().code(), Some(124), "it reads until the time is over");
    assert!(site.run_as("admin", "topic create last", ""));
    let log = node.log_until("topic last");
    assert!(!log.contains("has not re-authenticated"), "{log}");
}

#[test]
fn a_secure_node_can_be_measured() {
    let site = Site::new();
    let _node = site.serve(&[]);
    assert!(site.run_as("admin", "perf e2e t -p 1 --rate 100 -d 2 -w 0", ""));
}
