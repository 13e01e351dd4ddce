use super::*;
use crate::config::{Route, SecurityProtocol, jaas_settings};

const THREE: &str = "node.id=1 listeners=INSIDE://:9092,CONTROLLER://:9093 controller.quorum.voters=1@a:9093,2@b:9093,3@c:9093 \
    inter.broker.listener.name=INSIDE";
const SASL: &str = "listener.security.protocol.map=INSIDE:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT sasl.enabled.mechanisms=SCRAM-SHA-256";

fn settings(text: &str) -> Overrides {
    let pairs = text.split_whitespace().filter_map(|pair| pair.split_once('='));
    pairs.map(|(key, value)| (key.into(), value.into())).collect()
}

#[track_caller]
fn assert_each(found: &[String], expected: &[&str]) {
    let has = |text: &&str| found.iter().any(|line| line.contains(*text));
    assert!(found.len() == expected.len() && expected.iter().all(has), "{found:#?}");
}

#[test]
fn all_problems_are_found_at_once() {
    let file = "zookeeper.connect=z:2181 zookeeper.session.timeout.ms=1 log.dirs=a,a/ num.partitions=\"3\" num.partition=3 \
        create.topic.policy.class.name=org.example.A principal.builder.class=org.example.B ssl.client.aut=required \
        listeners=SSL://:1,SASL_PLAINTEXT://:2 confluent.support.metrics.enable=false";
    let found = review(&settings(file));
    let errors = [
        "controller.quorum.voters replaces",
        "listed twice",
        "Quotes",
        "create.topic.policy",
        "org.example.B",
    ];
    assert_each(
        &found.errors,
        &[&errors[..], &["mean ssl.client.auth?", "TLS needs a certificate", "GSSAPI"]].concat(),
    );
    assert_each(
        &found.warnings,
        &[
            "zookeeper.session.timeout.ms is unknown",
            "mean num.partitions?",
            "confluent.support",
            "principal.builder",
        ],
    );
}

#[test]
fn only_near_misses_of_security_keys_are_errors() {
    for (name, meant) in [
        ("authorizer.class.nam", Some("authorizer.class.name")),
        ("authorizer.class", Some("authorizer.class.name")),
        ("ssl.client.authentication", Some("ssl.client.auth")),
        ("SSL.client.auth", Some("ssl.client.auth")),
        ("listeners.name.out.ssl.client.auth", Some("listener.name.out.ssl.client.auth")),
        ("listener.name.sasl.ssl.ssl.client.auth", Some("listener.name.sasl_ssl.ssl.client.auth")),
        ("listener.name.out.plain.sasl.jass.config", Some("listener.name.out.plain.sasl.jaas.config")),
        ("listener.name.out.scram.sha.256.sasl.jaas.config", None),
        ("confluent.metrics.reporter.ssl.truststore.location", None),
        ("sasl.mechanism", None),
        ("security.protocol", None),
    ] {
        assert_eq!(misspelled_security_key(name).as_deref(), meant, "{name}");
    }
    assert!(!unknown("MIIEvQIBADANBgkqhkiG9w0BAQEFAASC").contains("BADAN"), "it may be a key");
}

#[test]
fn settings_that_would_not_protect_the_cluster_are_refused() {
    let file = settings(&format!("{THREE} {SASL} alter.config.policy.class.name=org.example.A"));
    let expected = ["not enforced", "Brokers replicate over the listener CONTROLLER instead"];
    assert_each(&review(&file).errors, &expected);
}

#[test]
fn replication_is_as_encrypted_as_the_file_says() {
    let file = "listeners=OUT://:1,CONTROLLER://:2 listener.security.protocol.map=OUT:SSL,CONTROLLER:PLAINTEXT \
        controller.quorum.voters=1@a:2,2@b:2 ssl.keystore.location=f";
    let found = review(&settings(&format!("{file} security.inter.broker.protocol=SSL")));
    assert_each(&found.errors, &["names no advertised listener"]);
    let found = review(&settings(&format!("{file} inter.broker.listener.name=OUT")));
    assert_eq!(found.config.unwrap().peers.replication_listener(), Some("OUT"));
}

#[test]
fn a_jaas_file_gives_the_node_its_account() {
    let file = "KafkaServer { a.ScramLoginModule required username=all password=x; };
        inside.KafkaServer { a.ScramLoginModule required; a.PlainLoginModule required username=node password=y; };";
    let mut given = settings(&format!("{THREE} {SASL} sasl.mechanism.inter.broker.protocol=SCRAM-SHA-256"));
    given.extend(jaas_settings(&auth::jaas::JaasFile::parse(file).unwrap(), &given));
    let found = review(&given);
    assert_each(&[found.errors, found.warnings].concat(), &[]);
    let peers = found.config.unwrap().peers;
    assert_eq!(peers.replication_listener(), Some("INSIDE"));
    assert_eq!(peers.connector(Route::Broker).usable_login().unwrap().account.user, "node");
}

#[test]
fn replication_does_not_leave_a_listener_that_authenticates_for_one_that_does_not() {
    let secure = "listener.security.protocol.map=INSIDE:PLAINTEXT,CONTROLLER:SSL ssl.keystore.location=f ssl.client.auth=required";
    let found = review(&settings(&format!("{THREE} {secure}")));
    assert_each(&found.warnings, &["INSIDE does not authenticate"]);
    assert_eq!(found.config.unwrap().peers.replication_listener(), None);
}

#[test]
fn a_broker_connects_to_controllers_with_the_protocol_of_their_listener() {
    let file = "process.roles=broker node.id=6 controller.quorum.voters=5@a:9093 listeners=PLAINTEXT://:9092 controller.listener.names=Q \
        listener.security.protocol.map=Q:SSL,PLAINTEXT:PLAINTEXT listener.name.q.ssl.truststore.location=ca";
    let found = review(&settings(file));
    assert_each(&[found.errors, found.warnings].concat(), &[]);
    let NodeConfig { peers, quorum, .. } = found.config.unwrap();
    assert!(
        quorum.has_peers() && peers.polls && !peers.takes_quorum_links() && peers.controller_tls.is_some()
    );
    assert_eq!(peers.controller.protocol, SecurityProtocol::Ssl);
}

#[test]
fn a_controller_that_names_only_itself_is_alone() {
    for (own, server, is_alone) in [
        ("", "localhost:9093", true),
        ("0.0.0.0", "kafka:9093", true),
        ("", "machine:9093", true),
        ("localhost", "127.0.0.1:9093", true),
        ("", "localhost:9094", false),
        ("", "other:9093", false),
        ("127.0.0.2", "127.0.0.1:9093", false),
        ("", "kafka:9093,other:9093", false),
    ] {
        let file = format!(
            "listeners=PLAINTEXT://:9092,CONTROLLER://{own}:9093 advertised.listeners=PLAINTEXT://kafka:9092 controller.quorum.bootstrap.servers={server}"
        );
        let mut config = review(&settings(&file)).config.unwrap();
        config.quorum.forget_own_server(&config.listeners, "machine.example.org");
        assert_eq!(!config.quorum.has_peers(), is_alone, "{file}");
    }
}

#[test]
fn an_advertised_host_without_listeners_gets_a_warning() {
    assert_each(
        &review(&settings("advertised.listeners=PLAINTEXT://kafka:9092")).warnings,
        &["listeners=PLAINTEXT://:9092"],
    );
    assert_each(&review(&settings("advertised.listeners=PLAINTEXT://localhost:9092")).warnings, &[]);
}

#[test]
fn nodes_that_the_authorizer_would_deny_get_a_warning() {
    let warns = |users: &str| {
        let authorizer = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer";
        let found = review(&settings(&format!("{THREE} {SASL} {authorizer} super.users={users}")));
        found.warnings.iter().any(|text| text.contains("a new cluster does not form"))
    };
    assert_eq!([warns("User:admin"), warns("User:ANONYMOUS")], [true, false]);
}

#[test]
fn a_member_of_a_cluster_without_an_id_gets_a_warning() {
    assert_each(&review(&settings(THREE)).warnings, &[]);
    assert_each(&review(&settings(&THREE.replace("node.id=1", ""))).warnings, &["node.id is not set"]);
}

#[test]
fn the_inter_broker_settings_of_a_dedicated_controller_count_unless_they_need_tls() {
    let file = "node.id=1 process.roles=controller listeners=CONTROLLER://:9093 inter.broker.listener.name=INSIDE \
        listener.security.protocol.map=CONTROLLER:PLAINTEXT,INSIDE:";
    assert_each(&review(&settings(&format!("{file}PLAINTEXT"))).warnings, &[]);
    assert_each(
        &review(&settings(&format!("{file}SSL"))).warnings,
        &["inter.broker.listener.name has no effect"],
    );
}
