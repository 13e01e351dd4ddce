//! Clusters in the shapes that Kafka's files have, and the connections between their nodes.

use crate::owner::Owner;
use crate::test_cluster::{EARLIER_LEVEL, TestCluster};
use base::BrokerId;
use base::plant::{self, Bug};
use cluster::config::INITIAL_USERS_KEY;
use cluster::controller::OTTLA_VERSION;
use seglog::disk::Disk as _;
use std::collections::BTreeSet;
use wire::alter_user_scram_credentials::{AlterUserScramCredentialsRequest, ScramCredentialDeletion};
use wire::create_topics::{CreatableReplicaAssignment, CreatableTopic, CreateTopicsRequest};
use wire::describe_user_scram_credentials::DescribeUserScramCredentialsRequest;
use wire::update_features::{FeatureUpdateKey, UpdateFeaturesRequest};

type File = Vec<(&'static str, &'static str)>;

const VOTER: (&str, &str) = ("controller.quorum.voters", "1@node-1:9093");
const VOTERS: (&str, &str) = ("controller.quorum.voters", "1@node-1:9093,2@node-2:9093,3@node-3:9093");
const INTER_BROKER: (&str, &str) = ("inter.broker.listener.name", "PLAINTEXT");
const MAP: &str = "listener.security.protocol.map";
const BROKER_ACCOUNT: &str = "listener.name.plaintext.scram-sha-256.sasl.jaas.config";
const ACCOUNT: &str = "Module required username=node password=secret user_node=secret;";

fn controller() -> File {
    vec![VOTER, ("process.roles", "controller"), ("listeners", "CONTROLLER://node-{id}:9093")]
}

fn broker() -> File {
    vec![
        VOTER,
        ("process.roles", "broker"),
        ("listeners", "PLAINTEXT://node-{id}:9092"),
        ("controller.listener.names", "CONTROLLER"),
    ]
}

fn scram_between_brokers() -> File {
    vec![
        INTER_BROKER,
        (MAP, "PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT"),
        ("sasl.enabled.mechanisms", "SCRAM-SHA-256"),
        ("sasl.mechanism.inter.broker.protocol", "SCRAM-SHA-256"),
        (BROKER_ACCOUNT, ACCOUNT),
        ("ottla.nodes.network.trusted", "true"),
    ]
}

fn login_to_controllers(mechanism: &'static str) -> File {
    vec![
        (MAP, "PLAINTEXT:PLAINTEXT,CONTROLLER:SASL_PLAINTEXT"),
        ("sasl.enabled.mechanisms", mechanism),
        ("sasl.mechanism.controller.protocol", mechanism),
        ("listener.name.controller.plain.sasl.jaas.config", ACCOUNT),
        ("listener.name.controller.scram-sha-512.sasl.jaas.config", ACCOUNT),
    ]
}

/// Creates a topic through a node whose listener for clients needs no login.
fn create(cluster: &mut TestCluster, through: usize, replicas: &[i32]) {
    let assignments =
        vec![CreatableReplicaAssignment { broker_ids: replicas.to_vec(), ..Default::default() }];
    let topic = CreatableTopic {
        name: "t".into(),
        num_partitions: -1,
        replication_factor: -1,
        assignments,
        ..Default::default()
    };
    let request = CreateTopicsRequest { topics: vec![topic], timeout_ms: 1_000, ..Default::default() };
    assert_eq!(cluster.call(through, 7, &request).topics[0].error_code, 0);
}

/// The listeners over which followers fetch for the next two seconds, after they have connected to them.
fn replication_listeners(cluster: &mut TestCluster) -> BTreeSet<&'static str> {
    cluster.replicated.clear();
    cluster.run(2_000);
    assert!(!cluster.replicated.is_empty());
    let dialled = std::mem::take(&mut cluster.dialled).into_iter();
    dialled.filter(|(_, owner, ..)| *owner == Owner::Replication).map(|(.., listener)| listener).collect()
}

fn has_logged(cluster: &TestCluster, text: &str) -> bool {
    cluster.log.iter().any(|line| line.contains(text))
}

fn serves(cluster: &TestCluster, broker: i32) -> bool {
    cluster.node(1).unwrap().metadata.view().image.serves(BrokerId(broker))
}

fn isr_len(cluster: &TestCluster) -> usize {
    cluster.node(1).unwrap().metadata.view().image.topic("t").unwrap().partitions[0].isr.len()
}

fn finalize(cluster: &mut TestCluster, through: usize) -> Option<String> {
    let update =
        FeatureUpdateKey { feature: OTTLA_VERSION.into(), max_version_level: 17, ..Default::default() };
    let response = cluster.call(
        through,
        2,
        &UpdateFeaturesRequest { feature_updates: vec![update], ..Default::default() },
    );
    (response.error_code != 0).then(|| response.error_message.unwrap().to_string())
}

#[test]
fn a_broker_needs_no_address_that_the_controller_reaches() {
    let hidden = [broker(), vec![("advertised.listeners", "PLAINTEXT://localhost:9092")]].concat();
    let mut cluster = TestCluster::of_files(&[controller(), hidden]);
    cluster.all_serve();
    create(&mut cluster, 2, &[2]);
    cluster.run(20_000);
    assert!(serves(&cluster, 2) && !has_logged(&cluster, "is fenced"), "{:#?}", cluster.log);
    cluster.kill(1, 0);
    cluster.start(1);
    cluster.kill(2, 0);
    cluster.start(2);
    cluster.all_serve();
    assert!(cluster.node(2).unwrap().metadata.view().image.topic("t").is_some());
}

#[test]
fn brokers_replicate_with_a_login_that_their_controller_does_not_have() {
    let secure = [broker(), scram_between_brokers()].concat();
    let mut cluster = TestCluster::of_files(&[
        controller(),
        secure.clone(),
        secure,
        [broker(), vec![(MAP, "PLAINTEXT:PLAINTEXT")]].concat(),
    ]);
    cluster.all_serve();
    create(&mut cluster, 4, &[2, 3]);
    assert_eq!(replication_listeners(&mut cluster), ["PLAINTEXT"].into());
    cluster.run(40_000);
    assert_eq!(isr_len(&cluster), 2);
    cluster.kill(3, 100);
    cluster.run(2_000);
    assert!(!serves(&cluster, 3), "a process that has ended is noticed before its session is over");
    cluster.edit_file(3, BROKER_ACCOUNT, "Module required username=node password=wrong;");
    cluster.start(3);
    cluster.run(40_000);
    assert!(
        serves(&cluster, 3) && isr_len(&cluster) == 1 && has_logged(&cluster, "the login has failed"),
        "{:#?}",
        cluster.log
    );
}

#[test]
fn nodes_log_in_to_controllers_from_the_start() {
    for mechanism in ["PLAIN", "SCRAM-SHA-512"] {
        let voter = [vec![VOTERS], login_to_controllers(mechanism)].concat();
        let follower = [broker(), voter.clone()].concat();
        let stranger = "Module required username=node password=wrong;";
        let accounts = [
            "listener.name.controller.plain.sasl.jaas.config",
            "listener.name.controller.scram-sha-512.sasl.jaas.config",
        ];
        let stranger = [follower.clone(), accounts.map(|key| (key, stranger)).to_vec()].concat();
        let mut cluster = TestCluster::of_files(&[voter.clone(), voter.clone(), voter, follower]);
        cluster.all_serve();
        create(&mut cluster, 4, &[1, 4]);
        assert_eq!(replication_listeners(&mut cluster), ["CONTROLLER"].into());
        cluster.add(&stranger);
        cluster.run(5_000);
        assert!(cluster.node(5).is_none() && has_logged(&cluster, "the login has failed"), "{mechanism}");
    }
}

#[test]
fn initial_users_are_created_once() {
    let users = "SCRAM-SHA-256=[name=ann,password=a] SCRAM-SHA-256=[name=bob,password=b]";
    let mut cluster = TestCluster::new(3, &[(INITIAL_USERS_KEY, users)]);
    cluster.all_serve();
    let stored = |cluster: &mut TestCluster| {
        let results = cluster.call(2, 0, &DescribeUserScramCredentialsRequest::default()).results;
        Vec::from_iter(results.into_iter().map(|result| result.user.to_string()))
    };
    assert_eq!(stored(&mut cluster), ["ann", "bob"]);
    assert!(!has_logged(&cluster, "is missing or has another password"));
    let deletions = vec![ScramCredentialDeletion { name: "bob".into(), mechanism: 1, ..Default::default() }];
    cluster.call(1, 0, &AlterUserScramCredentialsRequest { deletions, ..Default::default() });
    (1..=3).for_each(|id| cluster.kill(id, 0));
    for id in 1..=3 {
        cluster.edit_file(id, INITIAL_USERS_KEY, &users.replace("password=a", "password=c"));
        cluster.start(id);
    }
    cluster.all_serve();
    assert_eq!(stored(&mut cluster), ["ann"]);
    assert!(has_logged(&cluster, "The user ann is missing or has another password"));
}

#[test]
fn a_new_cluster_replicates_over_the_listener_that_its_files_name() {
    for (named, expected) in [
        (vec![INTER_BROKER], "PLAINTEXT"),
        (vec![("security.inter.broker.protocol", "PLAINTEXT")], "PLAINTEXT"),
        (vec![], "CONTROLLER"),
    ] {
        let mut cluster = TestCluster::new(3, &named);
        cluster.all_serve();
        create(&mut cluster, 1, &[1, 2, 3]);
        assert_eq!(replication_listeners(&mut cluster), [expected].into());
    }
}

/// Three brokers, and node 4 as their controller. The first broker stops before its first heartbeat, because the cluster
/// would raise its level while it has only one.
fn at_level_4(brokers: [File; 3]) -> TestCluster {
    let shared = [("controller.quorum.voters", "4@node-4:9093"), (EARLIER_LEVEL, "4")];
    let files = brokers.into_iter().chain([controller()]).map(|file| [&file[..], &shared].concat());
    let mut cluster = TestCluster::of_files(&Vec::from_iter(files));
    [2, 3].into_iter().for_each(|id| cluster.kill(id, 100));
    let await_brokers = |cluster: &mut TestCluster, count| {
        let brokers = |node: &crate::Booted| node.metadata.committed.brokers().count();
        cluster.wait("a registration", |cluster| cluster.node(4).map(brokers) == Some(count));
    };
    await_brokers(&mut cluster, 1);
    cluster.kill(1, 100);
    cluster.start(2);
    await_brokers(&mut cluster, 2);
    [1, 3].into_iter().for_each(|id| cluster.start(id));
    cluster.all_serve();
    cluster
}

#[test]
fn an_upgraded_cluster_switches_its_listener_once_all_brokers_have_logged_in() {
    let account = "listener.name.plaintext.plain.sasl.jaas.config";
    let plain = [
        ("sasl.enabled.mechanisms", "PLAIN"),
        ("sasl.mechanism.inter.broker.protocol", "PLAIN"),
        (account, ACCOUNT),
    ];
    let file = [scram_between_brokers(), plain.to_vec()].concat();
    let wrong =
        [file.clone(), vec![(account, "Module required username=node password=wrong user_node=secret;")]]
            .concat();
    let mut cluster = at_level_4([file, wrong, Vec::new()]);
    create(&mut cluster, 3, &[1, 2]);
    assert_eq!(replication_listeners(&mut cluster), ["CONTROLLER"].into());
    assert!(
        has_logged(&cluster, "The upgrade is not finalized: ottla.version is 4 of 17")
            && has_logged(&cluster, "does not use the listener PLAINTEXT")
    );
    assert!(finalize(&mut cluster, 3).unwrap().contains("Broker 2 has not authenticated to broker 1"));
    cluster.kill(2, 100);
    cluster.run(3_000);
    assert!(finalize(&mut cluster, 3).is_some());
    cluster.edit_file(2, account, ACCOUNT);
    cluster.start(2);
    cluster.run(6_000);
    assert_eq!(cluster.node(3).unwrap().view().image.feature_level(OTTLA_VERSION), cluster::PREVIOUS_LEVEL);
    cluster.dialled.clear();
    cluster.kill(2, 100);
    cluster.start(2);
    assert_eq!(finalize(&mut cluster, 3), None);
    assert_eq!(replication_listeners(&mut cluster), ["PLAINTEXT"].into());
    cluster.run(40_000);
    assert_eq!(isr_len(&cluster), 2);
}

#[test]
fn an_upgrade_does_not_make_a_user_of_the_account_in_the_file() {
    let mut cluster = at_level_4([scram_between_brokers(), scram_between_brokers(), Vec::new()]);
    cluster.run(5_000);
    assert!(finalize(&mut cluster, 3).unwrap().contains("has not authenticated"));
}

#[test]
fn controllers_that_are_all_bootstrap_servers_form_one_cluster() {
    let file = vec![
        ("controller.quorum.bootstrap.servers", "node-1:9093,node-2:9093,node-3:9093"),
        ("ottla.cluster.id", "chosen"),
    ];
    let mut cluster = TestCluster::of_files(&[file.clone(), file.clone(), file]);
    cluster.all_serve();
    cluster.kill(1, 0);
    cluster.lose_disk(1);
    cluster.start(1);
    let fourth = cluster.add_by(2, &[]);
    cluster.all_serve();
    let ids = |id| {
        let view = cluster.node(id).unwrap().metadata.view();
        (view.node.cluster_id.clone(), view.image.cluster_id)
    };
    assert_eq!(ids(1).0, "chosen");
    assert_eq!((1..=fourth).map(ids).collect::<BTreeSet<_>>().len(), 1);
    let other = cluster.add_by(2, &[("ottla.cluster.id", "other")]);
    cluster.run(5_000);
    assert!(
        cluster.node(other).is_none()
            && has_logged(&cluster, "has the cluster id chosen, and this node other")
    );
}

#[test]
fn a_founder_that_lost_its_disk_is_refused_although_it_has_the_same_cluster_id() {
    let file = vec![
        ("controller.quorum.bootstrap.servers", "node-1:9093"),
        ("ottla.cluster.id", "4L6g3nShT-eMCtK--X86sw"),
    ];
    let mut cluster = TestCluster::of_files(&[file.clone(), file]);
    cluster.all_serve();
    create(&mut cluster, 1, &[2]);
    cluster.run(100);
    assert!(has_logged(&cluster, "With an empty disk it would form a new cluster"));
    let before = cluster.node(2).unwrap().metadata.view().image.cluster_id;
    cluster.kill(1, 0);
    cluster.lose_disk(1);
    cluster.start(1);
    for _ in 0..2 {
        cluster.run(20_000);
        let view = cluster.node(2).unwrap().metadata.view();
        assert_eq!(view.image.cluster_id, before);
        assert!(cluster.disk(2).list("t-0").unwrap().iter().any(|file| file.name.ends_with(".log")));
        assert!(
            cluster.is_serving(1)
                && !serves(&cluster, 2)
                && has_logged(&cluster, "formed a new cluster after losing its disk")
        );
        cluster.kill(2, 100);
        cluster.start(2);
    }
    cluster.run(2_000);
    assert!(
        cluster
            .node(2)
            .unwrap()
            .metadata
            .waits_for()
            .contains("node-1:9093 (refused: node 1 belongs to cluster")
    );
}

#[test]
fn without_their_rules_nodes_would_connect_wrongly() {
    let rules: [(Bug, fn()); 2] = [
        (Bug::E12, a_founder_that_lost_its_disk_is_refused_although_it_has_the_same_cluster_id),
        (Bug::E13, an_upgraded_cluster_switches_its_listener_once_all_brokers_have_logged_in),
    ];
    for (bug, test) in rules {
        plant::arm(Some(bug));
        let failed = std::panic::catch_unwind(test).is_err();
        plant::arm(None);
        assert!(failed, "{bug:?}");
    }
}

/// Restores a dedicated controller to a snapshot that lacks a topic. Before the topic was created, it has restarted `restarts`
/// times. The broker is stopped meanwhile if the controller is to run alone for `head_start` milliseconds.
fn a_restored_controller_is_noticed(restarts: usize, head_start: Option<u64>) {
    let mut cluster = TestCluster::of_files(&[controller(), broker()]);
    cluster.all_serve();
    cluster.run(5_000);
    let snapshot = cluster.disk(1).crash_clone(&mut base::Rng::new(0), 100);
    for _ in 0..restarts {
        cluster.kill(1, 100);
        cluster.start(1);
        cluster.run(5_000);
    }
    create(&mut cluster, 2, &[2]);
    cluster.run(1_000);
    cluster.kill(1, 100);
    cluster.replace_disk(1, snapshot);
    cluster.tolerates_fatal = true;
    if head_start.is_some() {
        cluster.kill(2, 100);
    }
    cluster.start(1);
    if let Some(millis) = head_start {
        cluster.run(millis);
        cluster.start(2);
    }
    cluster.run(20_000);
    let remedies = cluster.log.iter().filter(|line| line.contains("--metadata-from"));
    assert_eq!(remedies.count(), 1, "{restarts}, {head_start:?}: {:#?}", cluster.log);
}

#[test]
fn a_restored_controller_never_replaces_committed_metadata() {
    for restarts in [0, 1, 3] {
        for head_start in [None, Some(0), Some(30_000)] {
            a_restored_controller_is_noticed(restarts, head_start);
        }
    }
}

#[test]
fn without_their_rules_a_restored_controller_would_go_unnoticed() {
    plant::assert_caught(Bug::E25, a_restored_controller_never_replaces_committed_metadata);
    plant::assert_caught(Bug::E26, a_restored_controller_never_replaces_committed_metadata);
}
