//! What `ottla doctor`, the metrics and `ottla group describe` say of groups that lose records or are held up.

use super::queues::{accept_all_but, drains, queue};
use crate::backups::node::{Node, Site, eventually};
use client::{Acknowledgement, Producer, ProducerRecord, ProducerSettings};

const HOUR: i64 = 3_600_000;

/// Writes a record for each key, with a timestamp of so many milliseconds ago.
fn write_aged(node: &Node<'_>, topic: &str, keys: std::ops::Range<i64>, age: i64) {
    let now = i64::try_from(std::time::UNIX_EPOCH.elapsed().unwrap().as_millis()).unwrap();
    node.admin(async |_| {
        let producer = Producer::new(ProducerSettings::new(node.settings().bootstrap));
        for key in keys {
            let (key, timestamp) = (Some(key.to_string().into()), Some(base::Timestamp(now - age)));
            let record = ProducerRecord { topic: topic.into(), key, timestamp, ..Default::default() };
            producer.send(record).await.unwrap().await.unwrap();
        }
    });
}

#[track_caller]
fn finds(node: &Node<'_>, exit: i32, texts: &[&str]) {
    eventually(
        || node.run("doctor", ""),
        |(code, said)| *code == exit && texts.iter().all(|text| said.contains(text)),
    );
}

#[test]
fn retention_is_announced_and_its_losses_are_named_without_a_fetch() {
    let site = Site::new();
    // The test cannot wait for hours, so the timestamps stand in for the age.
    let node = site.start_with("data", &["--set ottla.retention.arrival.time.enable=false"]);
    node.ok(&format!("topic create t -p 1 -c retention.ms={}", 10 * HOUR));
    node.ok("config set --group g share.auto.offset.reset=earliest");
    write_aged(&node, "t", 0..3, 8 * HOUR);
    drains(&node, 0..3);
    node.commit("c", "t", 3);
    write_aged(&node, "t", 3..53, 8 * HOUR);
    finds(&node, 0, &["group g has not processed: t-0 at 80 % of retention.ms", "group c has not processed"]);
    for group in ["c", "g"] {
        let metric = |name: &str| node.metric(&format!("{name}{{consumergroup=\"{group}\""));
        assert_eq!(metric("kafka_consumergroup_lag_sum"), [50.0]);
        assert_eq!(metric("ottla_consumergroup_retention_used_ratio"), [0.8]);
        assert_eq!((metric("ottla_consumergroup_lag_seconds")[0] / 3_600.0).round(), 8.0);
    }
    node.ok(&format!("config set --topic t retention.ms={HOUR}"));
    let losses =
        ["share group g finished them: t-0 offsets 3 to 52", "group c committed them: t-0 offsets 3 to 52"];
    finds(&node, 4, &losses);
    finds(&node, 4, &["`ottla group reset c t:0 --to beginning`"]);
    assert_eq!(node.metric("ottla_share_dropped_records_total{cause=\"deleted\""), [50.0]);
    assert_eq!(node.metric("ottla_share_lost_records{"), [50.0]);
    assert_eq!(node.metric("ottla_consumergroup_missed_records{consumergroup=\"c\""), [50.0]);
    for group in ["c", "g"] {
        node.says(&format!("group describe {group} --output json"), 0, r#""lag":0"#);
    }
    node.ok("cluster info");
    node.says("group describe c", 0, "offsets 3 to 52 were deleted");
    node.ok("group reset c t:0 --to beginning");
    let saved = || std::fs::read_to_string(site.path("data/losses.json")).unwrap_or_default();
    eventually(saved, |text| losses.iter().all(|loss| text.contains(loss)));
    node.stop();
    finds(&site.start("data"), 0, &losses);
}

#[test]
fn a_backlog_near_the_size_limit_is_a_warning_and_a_last_marker_is_none() {
    let site = Site::new();
    let node = site.start("data");
    node.ok("topic create t -p 1 -c retention.bytes=1000");
    node.transact("t", &[Some(true)]);
    node.commit("c", "t", 1);
    eventually(|| node.metric("kafka_consumergroup_lag_sum{"), |lag| *lag == [1.0]);
    assert_eq!(node.metric("ottla_consumergroup_lag_seconds{"), [0.0]);
    node.write("t", 0..1_000, "value");
    finds(&node, 0, &["group c has not processed", "% of retention.bytes"]);
}

#[test]
fn an_offset_beyond_the_log_end_is_a_fault_until_the_group_is_reset() {
    let site = Site::new();
    let node = site.start("data");
    node.ok("topic create t -p 1");
    node.commit("c", "t", 100);
    let fault = ["The group c has an offset beyond the log end", "t-0 offsets 0 to 99"];
    finds(&node, 4, &fault);
    assert!(node.metric("kafka_consumergroup_lag_sum{").is_empty());
    node.says("group describe c --output json", 0, r#""lag":null"#);
    node.write("t", 0..150, "value");
    assert_eq!(node.metric("ottla_consumergroup_missed_records{"), [100.0]);
    finds(&node, 4, &fault);
    finds(&node, 4, &["`ottla group reset c t:0 --to 0`"]);
    node.ok("group reset c t:0 --to 0");
    finds(&node, 0, &["no findings"]);
}

#[test]
fn an_offset_that_was_beyond_the_log_end_is_still_reported_after_a_restart() {
    let site = Site::new();
    let node = site.start("data");
    node.ok("topic create t -p 1");
    node.commit("c", "t", 100);
    eventually(|| site.path("data/losses.json").exists(), |is_saved| *is_saved);
    node.write("t", 0..150, "value");
    node.stop();
    finds(&site.start("data"), 0, &["a lower offset than 100 in t-0", "`ottla group reset c t:0 --to 0`"]);
}

#[test]
fn a_hot_key_and_a_future_timestamp_are_findings() {
    let site = Site::new();
    let node = site.start("data");
    node.ok("topic create hot ahead -p 1");
    node.ok("config set --group g share.auto.offset.reset=earliest ottla.share.ordering=key ottla.share.delivery.delay.ms=1");
    node.feed("produce hot -K :", &"key:value\n".repeat(11_000));
    write_aged(&node, "ahead", 0..1, -HOUR / 2);
    let consume = || {
        node.ok("consume hot ahead -G g --share -n 3");
        node.metric("ottla_share_blocked_partitions{")
    };
    eventually(consume, |blocked| *blocked == [1.0, 1.0]);
    finds(
        &node,
        0,
        &[
            "hot-0: too many records wait for an earlier one with their key",
            "ahead-0: offset 0 has a timestamp",
        ],
    );
}

#[test]
fn pending_dead_letters_are_reported_and_written_after_a_restart_without_a_worker() {
    let site = Site::new();
    let node = queue(&site, "errors.deadletterqueue.topic.name=dlq.t");
    accept_all_but(&node, 4, Acknowledgement::Reject);
    node.stop();
    let node = site.start("data");
    finds(&node, 0, &["share group g is held up in t-0", "the topic dlq.t does not exist"]);
    node.ok("topic create dlq.t -p 1 -c errors.deadletterqueue.group.enable=true");
    eventually(|| node.extent("dlq.t"), |log| *log == Some(0..1));
}

#[test]
fn a_redrive_keeps_only_timestamps_that_retention_spares() {
    let site = Site::new();
    let node = site.start("data");
    node.ok("topic create dlq.t -p 1");
    node.ok(&format!("topic create t -p 1 -c retention.ms={}", 10 * HOUR));
    write_aged(&node, "dlq.t", 0..1, 11 * HOUR);
    write_aged(&node, "dlq.t", 1..2, HOUR);
    node.ok("redrive t");
    let [letters, sent] = ["dlq.t", "t"].map(|topic| {
        Vec::from_iter(
            node.ok(&format!("consume {topic} -e -f %T\\n")).lines().map(|it| it.parse::<i64>().unwrap()),
        )
    });
    assert!(sent[0] >= letters[0] + 11 * HOUR && sent[1] == letters[1], "{letters:?} {sent:?}");
}

#[test]
fn a_refused_letter_is_named_and_tried_again_alone() {
    let site = Site::new();
    let node = site.start("data");
    node.ok("topic create dlq.t -p 1");
    node.ok("topic create t -p 1 -c max.message.bytes=5000");
    let noise: String =
        (1..750_u64).map(|n| format!("{:x}", n.wrapping_mul(0x9e37_79b9_7f4a_7c15))).collect();
    for (keys, value) in [(0..150, "small"), (150..151, &*noise), (151..300, "small")] {
        node.write("dlq.t", keys, value);
    }
    let keys =
        || Vec::from_iter(node.ok("consume t -e -f %k\\n").lines().map(|it| it.parse::<i64>().unwrap()));
    for _ in 0..2 {
        node.says("redrive t", 1, "t refuses the dead letter at partition 0, offset 150");
        assert_eq!(keys(), Vec::from_iter((0..150).chain(151..300)));
    }
    node.ok("config set --topic t max.message.bytes=50000");
    node.says("redrive t", 0, "1 records");
    node.says("redrive t", 0, "0 records");
    assert_eq!(keys()[299..], [150]);

    node.ok("config set --topic t max.message.bytes=5000");
    node.write("dlq.t", 300..301, &noise);
    node.says("redrive t", 1, "--skip-refused");
    node.says("redrive t --skip-refused", 0, "1 refused letters are skipped");
    node.says("redrive t", 0, "0 records");
}
