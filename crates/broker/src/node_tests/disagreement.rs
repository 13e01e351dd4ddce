//! Nodes whose files differ: a dedicated controller, and the brokers 2 and 3.

use super::Site;
use super::replication::only_stale_replica;
use cluster::config::ResourceKind;
use cluster::{OFFSETS_TOPIC, TRANSACTIONS_TOPIC};
use wire::ErrorCode;

const REPLICATED: &str = "ottla.durability=replicated";
const MIN_ISR: &str = "min.insync.replicas=2";
const UNCLEAN: &str = "unclean.leader.election.enable=true";

/// With the topic `t` on both brokers, led by the first.
fn start(controller: &str, brokers: [&str; 2], topic: &str) -> Site {
    let [first, second] = brokers.map(|file| format!("process.roles=broker {file}"));
    let mut site = Site::start(&[&format!("process.roles=controller {controller}"), &first, &second]);
    site.via = 2;
    assert_eq!(site.create("t", &[2, 3], topic), 0);
    site
}

/// Ten acknowledged records survive when the follower fails, and the leader loses power and returns first.
fn assert_survives_power_loss(mut site: Site) {
    site.fill(10, 10).kill(3, 100);
    site.run(500);
    site.kill(2, 0);
    site.run(11_000);
    site.bring_up(2);
    assert_eq!((site.replica(2).end.0, site.leader()), (0, None));
    site.bring_up(3);
    site.run(3_000);
    site.via = 3;
    assert_eq!(site.count(), 10);
}

#[test]
fn a_broker_that_did_not_flush_does_not_lead_after_a_power_loss() {
    assert_survives_power_loss(start("", [REPLICATED; 2], MIN_ISR));
    assert_survives_power_loss(start(
        "",
        ["log.flush.interval.messages=9223372036854775807 min.insync.replicas=2"; 2],
        "",
    ));
    assert_survives_power_loss(start("", [&format!("{REPLICATED} {MIN_ISR}"), REPLICATED], ""));
}

#[test]
fn the_controller_sees_the_dynamic_settings_of_single_brokers() {
    let mut site = start("", [""; 2], "");
    for broker in ["2", "3"] {
        site.set(ResourceKind::Broker, broker, REPLICATED);
        site.set(ResourceKind::Broker, broker, MIN_ISR);
    }
    assert_survives_power_loss(site);
}

#[test]
fn the_file_before_a_restart_decides_what_was_flushed() {
    let mut site = start("", [REPLICATED; 2], MIN_ISR);
    [2, 3].into_iter().for_each(|id| site.edit_file(id, "ottla.durability", "flushed"));
    assert_survives_power_loss(site);
}

#[test]
fn all_brokers_flush_if_one_does() {
    for brokers in [[REPLICATED, ""], ["", REPLICATED]] {
        let mut site = start("", brokers, MIN_ISR);
        site.fill(10, 10);
        assert_eq!([2, 3].map(|id| site.replica(id).flushed.0), [10, 10]);
        assert!(site.has_logged("ottla.durability is replicated on this broker and flushed on broker"));
    }
}

#[test]
fn brokers_with_different_retention_warn() {
    assert!(
        start("", ["log.retention.ms=-1", ""], "")
            .has_logged("log.retention.ms is unset on this broker and -1 on broker 2")
    );
}

#[test]
fn a_topic_that_becomes_flushed_flushes_what_it_has() {
    let mut site = start("", [REPLICATED; 2], "");
    site.fill(10, 10).set(ResourceKind::Topic, "t", "flush.messages=1");
    assert_eq!([2, 3].map(|id| site.replica(id).flushed.0), [10, 10]);
}

#[test]
fn a_replica_is_not_eligible_while_the_leader_commits_without_it() {
    for (controller, brokers) in [(MIN_ISR, ["", ""]), ("", ["", MIN_ISR])] {
        assert_eq!(only_stale_replica(start(controller, brokers, "")).leader(), None);
    }
}

#[test]
fn lowering_the_minimum_ends_the_eligibility_of_replicas() {
    for (kind, name) in [(ResourceKind::Topic, "t"), (ResourceKind::Broker, ""), (ResourceKind::Broker, "2")]
    {
        let mut site = start("", [MIN_ISR; 2], "");
        site.take_down(3);
        assert_eq!(site.partition().elr.len(), 1);
        site.set(kind, name, "min.insync.replicas=1");
        assert_eq!(only_stale_replica(site).leader(), None);
    }
}

fn delete_records(site: &mut Site, offset: i64) {
    use wire::delete_records::{DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsTopic};
    let partitions = vec![DeleteRecordsPartition { offset, ..Default::default() }];
    let topics = vec![DeleteRecordsTopic { name: "t".into(), partitions, ..Default::default() }];
    site.ask(2, &DeleteRecordsRequest { topics, timeout_ms: 1_000, ..Default::default() });
    assert_eq!(site.replica(site.via).start.0, offset);
}

#[test]
fn a_deletion_after_an_unclean_election_leaves_no_divergent_producer_state() {
    let meta =
        wire::record::BatchMeta { producer_id: 7, producer_epoch: 0, base_sequence: 0, ..Default::default() };
    let batch = super::requests::batch(meta, 0, b"k", Some(b"v")).finish();
    for (offset, written) in [(5, 2), (5, 4), (6, 4)] {
        let mut site = start("", [""; 2], &format!("{UNCLEAN} retention.ms=-1"));
        site.fill(3, 10).take_down(3);
        assert_eq!(site.produce(batch.clone()), 0);
        site.fill(2, 10).take_down(2);
        site.bring_up(3);
        site.via = 3;
        delete_records(site.fill(written, 10), offset);
        site.bring_up(2);
        site.run(3_000);
        site.take_down(3);
        site.via = 2;
        let end = site.replica(2).end.0;
        assert_eq!((site.produce(batch.clone()), site.replica(2).end.0), (0, end + 1), "it is no duplicate");
    }
}

/// Node 2 is down, and has compacted beyond the log of its successor.
fn compacted_before_an_unclean_election() -> Site {
    let mut site = start(
        "",
        [""; 2],
        &format!("{UNCLEAN} cleanup.policy=compact segment.ms=1000 min.cleanable.dirty.ratio=0.01"),
    );
    site.write_aged(0, b"a", Some(b"kept"));
    site.write_aged(0, b"b", Some(b"kept"));
    site.take_down(3);
    for key in [b"a", b"c", b"d"] {
        site.write_aged(0, key, Some(b"discarded"));
        site.run(30_000);
    }
    assert_eq!(site.count(), 4, "the first value is compacted away");
    site.take_down(2);
    site.bring_up(3);
    site
}

fn has_directory(cluster: &crate::test_cluster::TestCluster, ending: &str) -> bool {
    seglog::disk::Disk::list(cluster.disk(2), "").unwrap().iter().any(|entry| entry.name.ends_with(ending))
}

#[test]
fn a_compaction_before_an_unclean_election_costs_no_key() {
    let mut site = compacted_before_an_unclean_election();
    site.bring_up(2);
    site.run(3_000);
    assert!(!has_directory(&site, "-replaced"));
    site.take_down(3);
    assert_eq!(site.count(), 2);
}

#[test]
fn a_second_unclean_election_during_the_new_copy_keeps_the_former_files() {
    let mut site = compacted_before_an_unclean_election();
    crate::test_cluster::TestCluster::start(&mut site, 2);
    site.wait("the new copy", |cluster| has_directory(cluster, "-replaced"));
    site.take_down(3);
    site.run(3_000);
    assert!(has_directory(&site, "-stray") && site.has_logged("may have more records"));
}

#[test]
fn a_deletion_before_an_unclean_election_does_not_apply_to_later_records() {
    // The returning replica is empty or not, and the new leader has passed its start offset or not.
    for (offset, written) in [(9, 1), (9, 8), (7, 1), (7, 8)] {
        let mut site = start("", [""; 2], UNCLEAN);
        site.fill(3, 10).take_down(3);
        delete_records(site.fill(6, 10), offset);
        site.take_down(2);
        site.bring_up(3);
        site.via = 3;
        site.fill(written, 10).bring_up(2);
        site.run(3_000);
        assert_eq!(site.partition().isr.len(), 2, "{offset} {written}");
        site.fill(10 - written, 10).take_down(3);
        site.via = 2;
        assert_eq!(site.count(), 13, "{offset} {written}");
    }
}

#[test]
fn an_unclean_election_needs_the_consent_of_all() {
    let forbidden = "unclean.leader.election.enable=false";
    for (controller, brokers, leader) in [
        ("", [UNCLEAN; 2], Some(3)),
        ("", ["", UNCLEAN], None),
        (UNCLEAN, [""; 2], None),
        (forbidden, [UNCLEAN; 2], None),
    ] {
        let mut site = only_stale_replica(start(controller, brokers, ""));
        assert_eq!(site.leader(), leader, "{controller} {brokers:?}");
        assert_eq!(site.has_logged("Unclean leader election for t-0"), leader.is_some());
        site.set(ResourceKind::Topic, "t", UNCLEAN);
        site.fill(2, 10).bring_up(2);
        site.run(3_000);
        assert_eq!((site.count(), site.replica(2).end.0, site.partition().isr.len()), (2, 2, 2));
    }
}

#[test]
fn the_brokers_files_decide_about_topics_and_groups() {
    let file = "default.replication.factor=2 num.partitions=4 delete.topic.enable=false offsets.topic.replication.factor=1 \
        transaction.state.log.replication.factor=1 offsets.topic.num.partitions=3 group.consumer.max.session.timeout.ms=300000";
    let mut site = start("", [file; 2], "").with_coordinators();
    site.look_up("asked-for");
    site.create("created", &[], "");
    site.run(5_000);
    let shapes =
        ["asked-for", "created", OFFSETS_TOPIC, TRANSACTIONS_TOPIC].map(|topic| site.shape(topic).unwrap());
    assert_eq!(shapes, [(4, 2), (4, 2), (3, 1), (1, 1)]);
    assert_eq!(site.delete("t"), ErrorCode::TopicDeletionDisabled as i16);
    site.set(ResourceKind::Group, "g", "consumer.session.timeout.ms=300000");
}

#[test]
fn without_their_rules_replicas_would_differ_after_an_unclean_election() {
    use base::plant::{Bug, assert_caught};
    assert_caught(Bug::A25, a_deletion_after_an_unclean_election_leaves_no_divergent_producer_state);
    assert_caught(Bug::A22, a_deletion_before_an_unclean_election_does_not_apply_to_later_records);
    assert_caught(Bug::A23, a_compaction_before_an_unclean_election_costs_no_key);
}

#[test]
fn replicas_agree_after_a_repair_whichever_returns_first() {
    for (order, lost, expected) in
        [([2, 3, 4], 4, 9), ([3, 2, 4], 4, 10), ([2, 3, 4], 0, 9), ([3, 2, 4], 0, 10)]
    {
        let mut site = Site::start(&[
            "process.roles=controller",
            "process.roles=broker",
            "process.roles=broker",
            "process.roles=broker",
        ]);
        site.via = 2;
        assert_eq!(
            site.create("t", &[2, 3, 4], &format!("{UNCLEAN} min.insync.replicas=1 segment.ms=100")),
            0
        );
        (0..10).for_each(|_| site.fill(1, 10).run(2_000));
        [4, 3, 2].into_iter().for_each(|id| site.take_down(id));
        site.lose_and_repair(2, lost..=lost);
        // The last one copies from a replica that was not repaired itself.
        site.bring_up(order[0]);
        site.run(5_000);
        site.bring_up(order[1]);
        site.run(15_000);
        site.take_down(order[0]);
        site.via = order[1];
        assert_eq!(site.count(), expected, "{order:?}");
        site.bring_up(order[2]);
        site.run(15_000);
        site.take_down(order[1]);
        site.via = order[2];
        assert_eq!((site.count(), site.has_logged("has left a gap")), (expected, true), "{order:?}");
    }
}

#[test]
fn without_the_rule_replicas_would_differ_after_a_repair() {
    base::plant::assert_caught(base::plant::Bug::A26, replicas_agree_after_a_repair_whichever_returns_first);
}
