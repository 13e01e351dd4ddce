//! A whole cluster, and single topics, come back.

use crate::backups::node::{Node, Site, eventually};

const TOPICS: [&str; 7] = ["orders", "trimmed", "emptied", "unused", "ledger", "old", "compacted"];

fn fill(site: &Site, node: &Node<'_>) {
    node.ok("topic create orders -p 3 --config max.message.bytes=9000000");
    node.ok("topic create compacted -p 1 --config cleanup.policy=compact --config segment.ms=100 --config min.cleanable.dirty.ratio=0");
    for topic in ["trimmed", "emptied", "unused", "ledger"] {
        node.ok(&format!("topic create {topic} -p 1"));
    }
    node.write("orders", 0..300, "first");
    std::fs::write(site.path("large.properties"), "max.request.size=9000000").unwrap();
    node.write("orders --command-config large.properties", 0..1, &"larger than one read ".repeat(250_000));
    for (topic, start) in [("trimmed", 42), ("emptied", 100)] {
        node.write(topic, 0..100, "first");
        node.trim(topic, start);
    }
    node.write("compacted", 0..50, "first");
    node.write("compacted", 10..40, "second");
    let compacted = || {
        node.write("compacted", 99..100, "rolls the segment");
        node.records("compacted").iter().filter(|line| line.ends_with("=first")).count()
    };
    eventually(compacted, |left| *left == 20);
    node.ok("config set --topic compacted min.compaction.lag.ms=86400000");
    node.ok("topic create old -p 1 --config retention.ms=86400000");
    // The recent record keeps the segment, which the expired one shares.
    node.write("old", 0..1, "recent");
    node.feed("produce old -f %T,%v", "1700000000000,expired\n");
    node.commit("billing", "orders", 17);
    std::fs::write(site.path("order.avsc"), "\"string\"").unwrap();
    node.ok("schema register orders-value order.avsc");
    node.ok("quota set --user alice --produce 10M");
    node.ok("config set --brokers log.cleaner.delete.retention.ms=7200000");
}

#[test]
fn a_cluster_comes_back_with_its_records_offsets_and_settings() {
    let site = Site::new();
    let (old, new) = (site.start("old"), site.start("new"));
    fill(&site, &old);
    old.says("backup create backup --dry-run", 0, "nothing was written");
    assert!(!site.path("backup").exists());
    old.ok("backup create backup");
    old.write("orders", 300..400, "second");
    old.transact("ledger", &[Some(true), Some(false), Some(true)]);
    let records = TOPICS.map(|topic| (topic, old.records(topic)));
    old.transact("ledger", &[None]);
    old.says(
        "backup create backup",
        0,
        "a restore aborts the transactions that are open in ledger-0 from offset 6",
    );
    site.says("backup verify backup", 0, "generations checked: 2; damage: 0");

    new.says("backup restore backup --dry-run", 0, "nothing was changed");
    assert_eq!(new.extent("orders"), None);
    new.says("backup restore backup", 0, "old: retention.ms is -1, because restored records exceed 86400000");
    assert!(new.new_producer_id() >= 1_000_000 && new.leader("orders").1 >= 1_000);
    assert_eq!(new.committed("billing"), old.committed("billing"));
    assert_eq!(new.extent("trimmed").unwrap().start, 42);
    assert_eq!(new.extent("emptied").unwrap().start, 100);
    assert_eq!(new.records("ledger").len(), 2);
    for (topic, records) in &records {
        new.continues(topic, records);
    }
    for line in ["schema get orders-value", "quota list", "config get --brokers"] {
        assert_eq!(new.ok(line), old.ok(line));
    }
    new.says("topic describe orders", 0, "max.message.bytes=9000000");
    new.says("topic describe compacted", 0, "cleanup.policy=compact");
    std::fs::write(site.path("other.avsc"), "\"long\"").unwrap();
    new.says("schema register other-value other.avsc", 0, "id 2002");

    let written = new.records("orders");
    new.commit("billing", "orders", 20);
    new.says(
        "backup restore backup",
        0,
        "the group billing keeps its own offsets: orders-0 at 20 (backup: 17)",
    );
    assert_eq!(new.records("orders"), written);
}

#[test]
fn a_deleted_topic_comes_back_and_replaces_no_records() {
    let site = Site::new();
    let node = site.start("data");
    for topic in ["orders", "other"] {
        node.ok(&format!("topic create {topic} -p 2"));
        node.write(topic, 0..100, "first");
    }
    node.commit("billing", "orders", 7);
    let (records, offsets) = (node.records("orders"), node.committed("billing"));
    node.ok("backup create backup");
    node.says("backup restore backup --topic orders", 1, "orders: it exists, and has or had records");
    node.ok("topic delete orders");
    node.ok("backup create backup");
    node.says("backup restore backup --topic orders", 3, "the latest one with it is --generation 1");
    node.says("backup restore backup --generation 1", 1, "other: it exists");
    assert_eq!(node.extent("orders"), None);

    // A client has created it again, and has not written to it.
    node.ok("topic create orders -p 1");
    node.says("backup restore backup --topic orders --generation 1", 0, "it exists without records");
    node.continues("orders", &records);
    assert_eq!(node.committed("billing"), offsets);
    node.ok("backup restore backup --topic orders --generation 1 --as orders.before");
    node.continues("orders.before", &records);
    node.says("backup restore backup --topic orders,other --as x", 2, "exactly one --topic");
    node.says("backup restore backup --generation 9", 3, "has no generation 9");
    node.says("backup create backup --topic none", 3, "none");
}

#[test]
fn a_mirror_topic_continues_when_its_link_is_resumed() {
    let site = Site::new();
    let (source, old, new) = (site.start("source"), site.start("old"), site.start("new"));
    source.ok("topic create orders -p 1");
    source.write("orders", 0..50, "first");
    old.ok(&format!("mirror link create east --from {}", source.address));
    eventually(|| old.extent("orders"), |extent| *extent == Some(0..50));
    old.ok("backup create backup");
    source.write("orders", 50..80, "second");
    new.says("backup restore backup", 0, "the link east is paused");
    eventually(|| new.ok("mirror link list"), |list| list.contains("paused"));
    assert_eq!(new.extent("orders"), Some(0..50));
    new.ok("mirror link resume east");
    new.ok("mirror promote orders");
    new.continues("orders", &source.records("orders"));
}

/// Every later release has to restore this directory too, which was downloaded from a bucket.
#[test]
fn a_backup_of_format_2_is_restored() {
    let site = Site::new();
    site.copy(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/backups/format-2"), "backup");
    let node = site.start("data");
    node.ok("backup restore backup");
    node.says("consume orders -o beginning -e -f %o:%k=%v,", 0, "0:a=1,1:b=2,2:c=3,");
}

/// Every later release has to restore this directory. Never change it: add another one for a new format.
#[test]
fn a_backup_of_format_1_is_restored() {
    let site = Site::new();
    site.copy(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/backups/format-1"), "backup");
    site.secure_init(".");
    let mut node = site.start_secure(".", "data");
    node.says("backup restore backup", 0, "groups: 1, users: 1, acls: 1, roles: 1, quotas: 1, links: 1");
    node.says("group describe billing", 0, "orders 0 2 ");
    eventually(|| node.ok("mirror link list"), |list| list.contains("paused"));
    super::secure::log_in_as_alice(&site, &mut node, ".");
    node.says("consume orders -o beginning -e -f %o:%k=%v,", 0, "0:a=1,1:b=2,2:c=3,");
}
