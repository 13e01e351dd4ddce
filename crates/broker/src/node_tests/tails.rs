//! Crashes of all replicas of a `replicated` topic. Node 1 is the controller, and has none.

use super::Site;
use base::plant::{Bug, assert_caught};
use cluster::config::ResourceKind;
use seglog::disk::{Disk as _, OpenMode};
use seglog::durable::read_small;

const SEGMENT: &str = "t-0/00000000000000000000.log";
const FILE: &str =
    "ottla.durability=replicated ottla.balancer.enable=false auto.leader.rebalance.enable=false";
/// Bytes of a batch's header.
const BASE_OFFSET: u64 = 6;
const LENGTH: u64 = 9;
const MAGIC: u64 = 16;
const RECORDS: u64 = 100;

fn segment(site: &Site, node: usize) -> Vec<u8> {
    read_small(site.disk(node), SEGMENT).unwrap().unwrap()
}

/// Writes six batches, and kills their brokers. Also returns the size of a batch.
fn crashed(replicas: &[i32]) -> (Site, u64) {
    crashed_with(replicas, "")
}

fn crashed_with(replicas: &[i32], settings: &str) -> (Site, u64) {
    let mut site = Site::start(&[FILE; 4]);
    site.create("t", replicas, &format!("min.insync.replicas=3 {settings}"));
    site.run(1_000);
    site.via = 2;
    site.fill(6, 1_000);
    (2..=4).for_each(|node| site.kill(node, 100));
    site.run(11_000);
    let size = segment(&site, 2).len() as u64 / 6;
    (site, size)
}

fn shorten(site: &Site, node: usize, bytes: u64) {
    site.disk(node).open(SEGMENT, OpenMode::Write).unwrap().truncate(bytes).unwrap();
}

/// The last one to register is elected.
fn restart(site: &mut Site, order: &[usize]) {
    for &node in order {
        site.start(node);
        site.wait("the node serves", |cluster| cluster.is_serving(node));
        site.via = node;
    }
    site.run(6_000);
}

fn losses(site: &Site, node: usize) -> String {
    format!("{:?}", site.node(node).unwrap().shared.health.take_losses())
}

#[test]
fn the_longest_log_survives_whichever_replica_is_elected() {
    for order in [[2, 3, 4], [4, 3, 2], [2, 4, 3]] {
        for [corrupt, short, whole] in [[2, 3, 4], [3, 4, 2], [4, 2, 3]] {
            let (mut site, size) = crashed(&[2, 3, 4]);
            let intact = segment(&site, whole);
            site.disk(corrupt).flip_bit(SEGMENT, (2 * size + RECORDS) * 8).unwrap();
            shorten(&site, short, if order[0] == 2 { 4 * size } else { 0 });
            restart(&mut site, &order);
            assert_eq!((site.partition().isr.len(), site.count()), (3, 6), "{order:?} {:#?}", site.log);
            assert!((2..=4).all(|node| segment(&site, node) == intact && losses(&site, node) == "{}"));
            assert_eq!(site.fill(1, 1_000).count(), 7);
        }
    }
}

#[test]
fn without_its_rule_followers_would_truncate_to_a_crashed_leader() {
    assert_caught(Bug::A27, the_longest_log_survives_whichever_replica_is_elected);
}

#[test]
fn a_later_epoch_wins_over_a_longer_log() {
    for replicas in [[2, 3, 4], [2, 4, 3]] {
        let (mut site, size) = crashed(&replicas);
        // Node 2 registers, and is down again while the others continue without its last four batches.
        restart(&mut site, &[2]);
        site.kill(2, 100);
        [3, 4].into_iter().for_each(|node| shorten(&site, node, 2 * size));
        site.via = 1;
        site.set(ResourceKind::Topic, "t", "min.insync.replicas=2");
        restart(&mut site, &[3, 4]);
        assert!(site.has_logged("Broker 2 does not send the ends of its logs"));
        let acknowledged = segment(site.fill(1, 10), 4);
        [3, 4].into_iter().for_each(|node| site.kill(node, 100));
        site.run(11_000);
        shorten(&site, 4, 2 * size);
        restart(&mut site, &[2, 3, 4]);
        assert_eq!((site.leader(), site.count()), (Some(4), 3), "{:#?}", site.log);
        assert!((2..=4).all(|node| segment(&site, node) == acknowledged));
    }
}

#[test]
fn a_log_that_ends_below_the_tier_end_recovers_the_records_after_it() {
    let file = format!(
        "{FILE} ottla.remote.storage.url=file:///tier ottla.remote.upload.interval.ms=500 \
         remote.log.manager.task.interval.ms=100 log.retention.check.interval.ms=100"
    );
    let mut site = Site::start(&[&*file; 4]);
    site.create("t", &[2, 3, 4], "");
    site.take_down(4);
    site.via = 2;
    // The leader has flushed these records, and uploads them before node 4 flushes its copy.
    site.fill(4, 1_000).run(11_000);
    site.bring_up(4);
    for setting in ["min.insync.replicas=3", "remote.storage.enable=true"] {
        site.set(ResourceKind::Topic, "t", setting);
    }
    site.run(2_000);
    site.fill(2, 1_000);
    (2..=4).for_each(|node| site.kill(node, 100));
    site.run(11_000);
    shorten(&site, 4, 0);
    restart(&mut site, &[2, 3, 4]);
    assert!(site.has_logged("t-0 has recovered 2 offsets"), "{:#?}", site.log);
    assert_eq!((site.partition().isr.len(), site.batches(4).len()), (3, 2));
}

#[test]
fn a_raised_base_offset_in_a_compacted_topic_does_not_make_the_longest_log() {
    for (node, batches) in [(2, 2..3), (2, 5..6), (4, 2..3), (4, 5..6), (2, 4..6), (4, 2..4)] {
        let (mut site, size) = crashed_with(&[2, 3, 4], "cleanup.policy=compact");
        let intact = segment(&site, 3);
        for batch in batches {
            site.disk(node).flip_bit(SEGMENT, (batch * size + BASE_OFFSET) * 8).unwrap();
        }
        restart(&mut site, &[2, 3, 4]);
        assert!((2..=4).all(|node| segment(&site, node) == intact && losses(&site, node) == "{}"));
    }
}

#[test]
fn without_the_gap_index_raised_offsets_would_spread() {
    assert_caught(Bug::B48, a_raised_base_offset_in_a_compacted_topic_does_not_make_the_longest_log);
}

#[test]
fn a_loss_is_reported_if_only_a_follower_has_its_evidence() {
    let (mut site, size) = crashed(&[2, 3, 4]);
    restart(&mut site, &[2]);
    site.kill(2, 100);
    site.disk(3).flip_bit(SEGMENT, (2 * size + RECORDS) * 8).unwrap();
    shorten(&site, 4, 2 * size);
    restart(&mut site, &[3, 4]);
    restart(&mut site, &[2]);
    assert!(losses(&site, 4).contains("at offset 2 after a crash, and broker 2 had records up to offset 5"));
    assert!(losses(&site, 3).contains("unflushed bytes from offset 2 on"));
}

#[test]
fn a_corrupt_tail_without_another_copy_is_reported_and_a_torn_write_is_not() {
    for (batch, byte) in [(2, RECORDS), (2, MAGIC), (2, LENGTH), (5, LENGTH)] {
        let (mut site, size) = crashed(&[2]);
        site.disk(2).flip_bit(SEGMENT, (batch * size + byte) * 8).unwrap();
        restart(&mut site, &[2]);
        let (found, bytes) = (losses(&site, 2), (6 - batch) * size);
        assert!(found.contains(&format!("{bytes} unflushed bytes from offset {batch} on")), "{found}");
    }
    for torn in [10, RECORDS] {
        let (mut site, size) = crashed(&[2]);
        shorten(&site, 2, 5 * size + torn);
        restart(&mut site, &[2]);
        assert_eq!((site.count(), &*losses(&site, 2)), (5, "{}"));
    }
}
