//! The replicas and the minimum ISR of topics without settings. Node 1 is the controller.

use super::Site;
use super::requests::create_request;
use crate::test_cluster::EARLIER_LEVEL;
use base::plant::{Bug, assert_caught};
use cluster::config::ResourceKind;
use cluster::controller::OTTLA_VERSION;
use cluster::{LEVEL_17, OFFSETS_TOPIC, TRANSACTIONS_TOPIC};
use wire::ErrorCode;
use wire::describe_configs::{DescribeConfigsRequest, DescribeConfigsResource};
use wire::update_features::{FeatureUpdateKey, UpdateFeaturesRequest};

const NOT_ENOUGH_REPLICAS: i16 = ErrorCode::NotEnoughReplicas as i16;

/// The replication factor of a topic, and its `min.insync.replicas` as DescribeConfigs returns it.
fn protection(site: &mut Site, topic: &str) -> (usize, usize) {
    let resource = DescribeConfigsResource {
        resource_type: ResourceKind::Topic as i8,
        resource_name: topic.into(),
        configuration_keys: Some(vec!["min.insync.replicas".into()]),
        ..Default::default()
    };
    let described = site.ask(4, &DescribeConfigsRequest { resources: vec![resource], ..Default::default() });
    let min_isr = described.results[0].configs[0].value.as_ref().unwrap().parse().unwrap();
    (site.shape(topic).unwrap().1, min_isr)
}

/// Writes to the leader of `t` with `acks=all`.
fn write(site: &mut Site) -> i16 {
    site.via = usize::try_from(site.leader().unwrap()).unwrap();
    site.write_aged(0, b"key", Some(b"value"))
}

fn upgraded_from_level_16() -> Site {
    let mut site = Site::start(&[&format!("{EARLIER_LEVEL}=16"), "", ""]);
    site.create("older", &[], "");
    site.create("t", &[1, 2, 3], "");
    assert_eq!(["older", "t"].map(|topic| protection(&mut site, topic)), [(1, 1), (3, 1)]);
    let update =
        FeatureUpdateKey { feature: OTTLA_VERSION.into(), max_version_level: LEVEL_17, ..Default::default() };
    let request = UpdateFeaturesRequest { feature_updates: vec![update], ..Default::default() };
    assert_eq!(site.ask(1, &request).error_code, 0);
    site.run(1_000);
    site
}

#[test]
fn a_topic_survives_the_loss_of_its_leaders_disk() {
    let mut site = Site::of_voters("");
    site.create("t", &[], "");
    assert_eq!((protection(&mut site, "t"), write(&mut site)), ((3, 2), 0));
    let lost = site.via;
    site.take_down(lost);
    site.lose_disk(lost);
    site.bring_up(lost);
    assert_eq!((write(&mut site), site.count()), (0, 2));
}

#[test]
fn a_lone_replica_of_three_acknowledges_nothing() {
    let mut site = Site::start(&["", "", ""]);
    site.create("t", &[], "");
    site.take_down(2);
    assert_eq!(write(&mut site), 0);
    site.take_down(3);
    assert_eq!(write(&mut site), NOT_ENOUGH_REPLICAS);
    site.set(ResourceKind::Topic, "t", "min.insync.replicas=1");
    assert_eq!((protection(&mut site, "t"), write(&mut site)), ((3, 1), 0));
}

#[test]
fn a_topic_that_is_created_in_an_outage_has_three_replicas() {
    let mut site = Site::start(&["", "", ""]);
    site.take_down(2);
    site.take_down(3);
    site.create("t", &[], "");
    assert_eq!((protection(&mut site, "t"), write(&mut site)), ((3, 2), NOT_ENOUGH_REPLICAS));
    site.start(2);
    site.run(3_000);
    assert_eq!(write(&mut site), 0);
}

#[test]
fn without_their_rules_the_defaults_would_lose_records() {
    assert_caught(Bug::A28, a_lone_replica_of_three_acknowledges_nothing);
    assert_caught(Bug::E22, a_topic_that_is_created_in_an_outage_has_three_replicas);
}

#[test]
fn topics_grow_with_the_cluster_unless_their_factor_is_explicit() {
    let mut site = Site::start(&[""]).with_coordinators();
    site.create("t", &[], "");
    site.create("explicit", &[1], "");
    for expected in [(2, 1), (3, 2), (3, 2)] {
        site.join("");
        site.run(5_000);
        for topic in ["t", OFFSETS_TOPIC, TRANSACTIONS_TOPIC] {
            assert_eq!(protection(&mut site, topic), expected, "{topic}");
        }
        assert_eq!(protection(&mut site, "explicit"), (1, 1));
    }
}

#[test]
fn writes_go_on_while_added_replicas_catch_up() {
    let mut site = Site::start(&["", "", ""]);
    site.create("t", &[1], "");
    site.take_down(2);
    site.take_down(3);
    site.reassign(&[1, 2, 3]);
    site.run(100);
    assert_eq!((protection(&mut site, "t"), write(&mut site)), ((3, 1), 0));
}

#[test]
fn a_factor_that_an_operator_has_lowered_stays() {
    let mut site = Site::start(&["", "", ""]);
    site.create("t", &[], "");
    site.reassign(&[2]);
    site.join("");
    site.run(5_000);
    assert_eq!((protection(&mut site, "t"), write(&mut site)), ((1, 1), 0));
}

#[test]
fn a_topic_grows_again_after_a_broker_was_drained() {
    let mut site = Site::start(&["", "", ""]);
    site.create("t", &[], "");
    site.set(ResourceKind::Broker, "3", "cordoned.log.dirs=*");
    site.reassign(&[1, 2]);
    site.join("");
    site.run(5_000);
    assert_eq!(protection(&mut site, "t"), (3, 2));
}

#[test]
fn a_copy_has_the_factor_of_its_source_or_the_default_as_far_as_there_are_brokers() {
    let mut site = Site::start(&[""; 4]);
    for (source, expected) in [(1, 3), (4, 4), (5, 4)] {
        let name = format!("copy-of-{source}");
        let mut request = create_request(&name, &[], "");
        (request.topics[0].replication_factor, request.topics[0].is_factor_minimum) = (source, true);
        assert_eq!(site.ask(7, &request).topics[0].replication_factor, expected);
    }
}

#[test]
fn older_topics_keep_their_replicas_until_the_default_is_set() {
    let mut site = upgraded_from_level_16();
    site.create("newer", &[], "");
    site.join("");
    site.run(5_000);
    assert_eq!(["older", "newer"].map(|topic| protection(&mut site, topic)), [(1, 1), (3, 2)]);
    site.set(ResourceKind::Broker, "", "default.replication.factor=3");
    site.run(3_000);
    assert_eq!(protection(&mut site, "older"), (3, 2));
}

#[test]
fn without_its_rule_an_upgrade_would_triple_older_topics() {
    assert_caught(Bug::E23, older_topics_keep_their_replicas_until_the_default_is_set);
}

#[test]
fn the_minimum_of_an_older_topic_rises_when_the_upgrade_is_finalized() {
    let mut site = upgraded_from_level_16();
    site.take_down(2);
    site.take_down(3);
    assert_eq!((protection(&mut site, "t"), write(&mut site)), ((3, 2), NOT_ENOUGH_REPLICAS));
}
