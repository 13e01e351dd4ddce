//! Follows `docs/learning/queues.md`: a share group with the command line, and its position after a restore or a failover.

use crate::backups::node::{Node, Site, eventually};
use client::{Acknowledgement, ShareConsumer};
use std::ops::Range;

pub(super) fn queue<'a>(site: &'a Site, settings: &str) -> Node<'a> {
    let node = site.start("data");
    node.ok("topic create t -p 1");
    node.write("t", 0..10, "value");
    node.ok(&format!("config set --group g share.auto.offset.reset=earliest {settings}"));
    node
}

/// Takes ten records as a member of `g`, and accepts all but one.
pub(super) fn accept_all_but(node: &Node<'_>, offset: i64, other: Acknowledgement) {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    runtime.block_on(async {
        let mut consumer = ShareConsumer::new(node.settings(), "g", &["t"]);
        let mut records = Vec::new();
        while records.len() < 10 {
            records.extend(consumer.poll(10).await.unwrap());
        }
        for taken in &records {
            consumer.acknowledge(
                taken,
                if taken.record.offset.0 == offset { other } else { Acknowledgement::Accept },
            );
        }
        consumer.commit().await.unwrap();
        consumer.close().await.unwrap();
    });
}

#[track_caller]
pub(super) fn drains(node: &Node<'_>, keys: Range<i64>) {
    let printed = node.ok("consume t -G g --share -e -f %k\\n");
    assert_eq!(printed, keys.map(|key| format!("{key}\n")).collect::<String>());
}

#[test]
fn printed_records_are_accepted_and_a_reset_brings_them_back() {
    let site = Site::new();
    let node = queue(&site, "");
    assert_eq!(node.ok("consume t -G g --share -n 3 -f %k,"), "0,1,2,");
    node.says("group describe g --output json", 0, r#""start_offset":3,"lag":7"#);
    drains(&node, 3..10);
    node.says("group list", 0, "share");
    node.ok("group reset g t --to 8");
    drains(&node, 8..10);
    node.ok("group delete g");
    drains(&node, 0..10);
}

#[test]
fn a_rejected_record_waits_for_its_dead_letter_topic_and_is_redriven() {
    for copies in [false, true] {
        let site = Site::new();
        let node = queue(
            &site,
            &format!(
                "errors.deadletterqueue.topic.name=dlq.t errors.deadletterqueue.copy.record.enable={copies}"
            ),
        );
        accept_all_but(&node, 4, Acknowledgement::Reject);
        node.says(
            "group describe g",
            0,
            "offset 4: its dead letter waits, because the topic dlq.t does not exist",
        );
        node.ok("topic create dlq.t -c errors.deadletterqueue.group.enable=true");
        drains(&node, 0..0);
        node.says("redrive t --group g --dry-run", 0, "rejected");
        for keys in [4..5, 0..0] {
            node.ok("redrive t --group g");
            drains(&node, keys);
        }
    }
}

#[test]
fn without_any_setting_a_rejected_record_is_kept_reported_and_redriven() {
    let site = Site::new();
    let node = queue(&site, "");
    node.says("redrive t --group g", 3, "has no dead letters");
    accept_all_but(&node, 4, Acknowledgement::Reject);
    drains(&node, 0..0);
    assert_eq!(node.ok("consume __dlq.t -e -f %k=%v"), "4=value");
    eventually(|| node.run("doctor", "").1, |said| said.contains("`ottla redrive t --group g`"));
    node.ok("consume t -G audit -e");
    node.says("redrive t --group g", 1, "audit would get the records of t a second time");
    assert_eq!(node.extent("t"), Some(0..10));
    node.ok("redrive t --group g --all-readers");
    drains(&node, 4..5);
}

#[test]
fn dead_letters_come_back_with_their_topic() {
    for remedy in ["topic restore t", "backup restore backup --topic t"] {
        let site = Site::new();
        let node = queue(&site, "");
        accept_all_but(&node, 4, Acknowledgement::Reject);
        drains(&node, 0..0);
        node.ok("backup create backup --topic t");
        node.ok("topic delete t");
        node.ok(remedy);
        node.ok("redrive t --group g");
        drains(&node, 4..5);
        node.says("backup restore backup --topic t --as u", 0, "not restored: the dead letters in __dlq.t");
        assert_eq!(node.ok("consume u -e -f %k"), "0123456789");
    }
}

#[test]
fn a_record_that_only_fits_with_compression_is_redriven() {
    let site = Site::new();
    let node = site.start("data");
    node.ok("topic create t -p 1 -c max.message.bytes=2000");
    node.ok("group create g t --share");
    node.write("t", 0..9, "value");
    let large = "x".repeat(20_000);
    node.feed("produce t --compression gzip", &format!("{large}\n"));
    accept_all_but(&node, 9, Acknowledgement::Reject);
    eventually(|| node.extent("__dlq.t"), |log| *log == Some(0..1));
    node.ok("redrive t --group g");
    assert_eq!(node.ok("consume t -G g --share -e -f %v"), large);
}

#[test]
fn aborted_records_are_delivered_only_on_request() {
    let site = Site::new();
    let node = site.start("data");
    node.ok("topic create t -p 1");
    node.ok("group create g t --share");
    node.transact("t", &[Some(false), Some(true)]);
    for reader in ["", "-G c ", "-G g --share "] {
        assert_eq!(node.ok(&format!("consume t {reader}-e -f %v;")), "Some(true);");
    }
    assert_eq!(node.ok("consume t --read-uncommitted -e -f %v;"), "Some(false);Some(true);");
}

#[test]
fn a_group_that_is_created_beforehand_has_a_lag_and_misses_nothing() {
    let site = Site::new();
    let node = site.start("data");
    node.ok("topic create t -p 1");
    node.write("t", 0..10, "history");
    node.ok("group create g t --share");
    node.ok("group create c t --offset beginning");
    node.write("t", 10..110, "queued");
    node.says("group create g t --share", 1, "exists already");
    node.ok("group create g t --share --if-not-exists");
    node.says("group describe g --output json", 0, r#""start_offset":10,"lag":100"#);
    for (group, lag) in [("g", 100.0), ("c", 110.0)] {
        let series = format!("kafka_consumergroup_lag_sum{{consumergroup=\"{group}\"");
        eventually(|| node.metric(&series), |lags| *lags == [lag]);
    }
    drains(&node, 10..110);
}

#[test]
fn a_deleted_transaction_marker_is_no_loss() {
    let site = Site::new();
    let node = site.start("data");
    node.ok("topic create t -p 1");
    node.transact("t", &[Some(true)]);
    eventually(|| node.extent("t"), |log| *log == Some(0..2));
    node.commit("done", "t", 1);
    node.commit("behind", "t", 0);
    node.trim("t", 2);
    assert!(!node.run("group describe done", "").1.contains("deleted"));
    node.says("group describe behind", 0, "offsets 0 to 1 were deleted");
    eventually(|| node.run("doctor", "").1, |said| said.contains("group behind"));
    assert!(!node.run("doctor", "").1.contains("group done"));
}

#[test]
fn a_restored_group_continues_at_its_first_unfinished_record() {
    let site = Site::new();
    let node = queue(&site, "ottla.share.retry.backoff.ms=600000");
    accept_all_but(&node, 4, Acknowledgement::Release);
    node.says("group describe g", 0, "offset 4: delivery 2 follows in");
    node.ok("backup create backup");
    let restored = site.start("restored");
    restored.ok("backup restore backup");
    restored.says("config get --group g", 0, "600000");
    drains(&restored, 4..10);
}

#[test]
fn after_a_failover_a_group_continues_at_its_first_unfinished_record() {
    let site = Site::new();
    let east = queue(&site, "ottla.share.retry.backoff.ms=600000");
    accept_all_but(&east, 4, Acknowledgement::Release);
    let west = site.start("west");
    west.ok(&format!("mirror link create east --from {}", east.address));
    eventually(
        || west.run("group describe g --output json", "").1,
        |json| json.contains(r#""start_offset":4,"#),
    );
    west.says("config get --group g", 0, "600000");
    east.ok("config set --group g --delete ottla.share.retry.backoff.ms ottla.share.delivery.delay.ms=1234");
    eventually(|| west.ok("config get --group g"), |set| set.contains("1234") && !set.contains("600000"));
    west.ok("mirror promote --link east");
    drains(&west, 4..10);
}

#[test]
fn a_redrive_does_not_take_the_records_of_a_recreated_topic() {
    let site = Site::new();
    let node = queue(&site, "errors.deadletterqueue.topic.name=dlq.t");
    node.ok("topic create dlq.t -c errors.deadletterqueue.group.enable=true");
    accept_all_but(&node, 4, Acknowledgement::Reject);
    drains(&node, 0..0);
    node.ok("topic delete t");
    node.ok("topic create t -p 1");
    node.feed("produce t", &"new\n".repeat(10));
    node.says("redrive t --group g", 1, "1 dead letters have no copy");
    assert_eq!(node.extent("t"), Some(0..10));
}
