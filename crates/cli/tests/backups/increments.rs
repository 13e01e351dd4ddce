//! What may happen to a topic between two runs. Each generation restores the topic as it was at its run.

use crate::backups::node::{Node, Site, eventually};

/// Restores the latest generation of a topic under another name, and compares the two.
#[track_caller]
fn restores_the_same(node: &Node<'_>, topic: &str, name: &str) {
    node.ok(&format!("backup restore backup --topic {topic} --as {name}"));
    node.continues(name, &node.records(topic));
    node.ok(&format!("topic delete {name}"));
}

fn copied_bytes(node: &Node<'_>, options: &str) -> (u64, u64) {
    let report: serde_json::Value =
        serde_json::from_str(&node.ok(&format!("backup create backup --output json {options}"))).unwrap();
    ["copied_bytes", "bytes"].map(|field| report["topics"][0][field].as_u64().unwrap()).into()
}

#[test]
fn a_run_copies_only_new_records_and_follows_deletions() {
    let site = Site::new();
    let node = site.start("data");
    node.ok("topic create t -p 1");
    node.write("t", 0..100, "first");
    let (first, _) = copied_bytes(&node, "");
    assert_eq!(copied_bytes(&node, ""), (0, first));
    node.write("t", 100..150, "second");
    node.trim("t", 30);
    let (second, all) = copied_bytes(&node, "");
    assert!(second > 0 && all == first + second);
    restores_the_same(&node, "t", "trimmed");
    assert_eq!(copied_bytes(&node, "--full"), (all, all));

    node.write("t", 150..200, "third");
    node.trim("t", 170);
    node.says(
        "backup create backup",
        0,
        "t-0: the offsets 150 to 169 were deleted before any run copied them",
    );
    restores_the_same(&node, "t", "overtaken");
    node.ok("backup restore backup --topic t --as earlier --generation 1");
    assert_eq!(node.records("earlier").len(), 100);

    for line in ["topic delete earlier", "topic delete t", "topic create t -p 1"] {
        node.ok(line);
    }
    node.write("t", 0..300, "again");
    let said = node.ok("backup create backup --skip acls --keep 1 --dry-run");
    assert!(!said.contains("removes the generations"), "{said}");
    node.says("backup create backup --keep 1", 0, "removes the generations 1, 2, 3, 4, 5");
    restores_the_same(&node, "t", "recreated");
    assert_eq!(site.files("backup").len(), 4, "the index, the lock, a manifest and a segment");
    site.says("backup list backup --output json", 0, "[{\"generation\":6,");
}

#[test]
fn a_partition_that_has_lost_its_end_is_copied_again() {
    let site = Site::new();
    let node = site.start("data");
    node.ok("topic create t -p 1");
    node.write("t", 0..10, "common");
    node.stop();
    site.copy("data", "behind");
    let node = site.start("data");
    node.write("t", 10..20, "lost");
    node.ok("backup create backup");
    node.stop();
    // As after an unclean election, other records take the same offsets.
    let node = site.start("behind");
    node.write("t", 10..20, "kept");
    node.write("t", 20..30, "kept");
    node.says(
        "backup create backup",
        0,
        "t-0 is copied again from its start: it has lost or replaced records",
    );
    restores_the_same(&node, "t", "after");
}

#[test]
fn a_key_stays_deleted_although_no_run_has_seen_its_tombstone() {
    let site = Site::new();
    let node = site.start("data");
    node.ok("topic create t -p 1 --config cleanup.policy=compact --config segment.ms=100 --config delete.retention.ms=0 --config min.cleanable.dirty.ratio=0");
    node.write("t", 0..1, "deleted");
    node.write("t", 1..5, "kept");
    node.ok("backup create backup");
    node.feed("produce t -K : -Z", "0:\n");
    let mut keys = 10..;
    let has_key = || {
        let key = keys.next().unwrap();
        node.write("t", key..key + 1, "rolls the segment");
        node.records("t").iter().any(|line| line.contains("/0="))
    };
    eventually(has_key, |has_key| !has_key);
    node.ok("backup create backup");
    restores_the_same(&node, "t", "after");
}
