//! Where an imported topic gets its settings from.

use super::salvage::{await_catalog, import, start, upload};
use super::tiers::{FAST, described, only_partition};
use crate::backups::node::{Site, eventually};

const LIMIT: &str = "retention.bytes=900000";

#[test]
fn the_later_of_the_metadata_and_the_manifests_has_the_settings() {
    let site = Site::new();
    let (old, new) = (start(&site, &format!("-c {LIMIT}")), site.start("new"));
    old.write("t", 0..1, "first");
    upload(&site, &old, 1);
    await_catalog(&site);
    old.stop();
    site.copy("data", "stale");
    site.copy("data/tier", "earlier");
    let catalog = only_partition(&site).parent().unwrap().with_file_name("catalog");
    let old = site.start_with("data", &[FAST]);
    old.ok("topic alter t -c retention.bytes=-1 --partitions 2");
    old.feed("produce t --partition 0", "second\n");
    old.ok("topic alter t -c remote.log.copy.disable=false");
    eventually(|| described(&old), |tier| tier["end_offset"] == 2);
    // The catalog ends with the start and the end of its commit.
    eventually(|| std::fs::read(&catalog).unwrap(), |bytes| bytes.ends_with(&[0, 2]));
    old.stop();

    new.says(&import(&site, "stale", "stale"), 1, "the store has nothing of t-1");
    let said = new.says(&import(&site, "stale", "stale --accept-gaps"), 0, "older than its last manifest");
    assert!(said.contains(LIMIT) && said.contains("can come back in t-0"), "{said}");
    assert!(said.contains("the directories of t-0 are older than the last commit"), "{said}");
    new.says("topic describe stale", 0, "retention.bytes=-1");

    std::fs::remove_dir_all(site.path("data/tier")).unwrap();
    site.copy("earlier", "data/tier");
    assert!(!new.ok(&import(&site, "current", "data")).contains(LIMIT));
    new.says("topic describe current", 0, "retention.bytes=-1");
}

#[test]
fn the_defaults_of_the_brokers_are_kept() {
    let site = Site::new();
    let defaults = "--set log.cleanup.policy=compact --set log.cleaner.min.compaction.lag.ms=86400000";
    let (old, new) = (site.start_with("data", &[FAST, defaults]), site.start("new"));
    old.ok("config set --brokers message.max.bytes=3000000");
    old.ok(&format!("topic create t -p 1 -c remote.storage.enable=true -c {LIMIT}"));
    old.ok(&format!("topic create local -p 1 -c {LIMIT}"));
    old.write("local", 0..1, "first");
    old.write("t", 0..1, "first");
    eventually(|| described(&old), |tier| tier["end_offset"] == 1);
    old.stop();

    for (topic, command) in
        [("t", import(&site, "t", "data")), ("local", "storage import data --topic local".into())]
    {
        let said = new.says(&command, 0, &format!("only the latest record of each key in {topic},"));
        assert!(!said.contains("If their brokers had"), "{said}");
        for setting in
            ["cleanup.policy=compact", "min.compaction.lag.ms=86400000", "max.message.bytes=3000000"]
        {
            new.says(&format!("topic describe {topic}"), 0, setting);
        }
    }
    new.says(
        "storage import data --topic local --config retention.bytes=-1",
        0,
        "--config does not change it",
    );
}

#[test]
fn a_size_limit_is_lifted_if_it_would_delete_imported_records_and_applies_otherwise() {
    let site = Site::new();
    let old = site.start("data");
    let new = site.start_with("new", &["--set log.cleanup.policy=compact,delete"]);
    old.ok(&format!("topic create t -p 1 -c {LIMIT}"));
    old.write("t", 0..1, "first");
    old.ok("topic create full -p 1 -c retention.bytes=1");
    old.write("full", 0..3, "first");
    old.stop();
    new.says("storage import data", 0, "full: retention.bytes is -1, because restored records exceed 1");
    new.says("topic describe full", 0, "retention.bytes=-1");
    let described = new.says("topic describe t", 0, LIMIT);
    assert!(described.contains("cleanup.policy=delete"), "{described}");
}

#[test]
fn a_restored_topic_has_the_settings_of_its_latest_id() {
    let site = Site::new();
    let (old, new) = (start(&site, &format!("-c {LIMIT}")), site.start("new"));
    old.write("t", 0..1, "first");
    upload(&site, &old, 1);
    old.stop();
    site.copy("data", "stale");
    site.copy("data/tier", "earlier");
    let old = site.start_with("data", &[FAST]);
    old.ok("topic delete t");
    old.ok("topic restore t");
    old.ok("topic alter t -c retention.bytes=-1");
    old.stop();
    // Only the metadata have the new id and its settings.
    for (from, to) in [("earlier", "data/tier"), ("stale/t-0", "data/t-0")] {
        std::fs::remove_dir_all(site.path(to)).unwrap();
        site.copy(from, to);
    }
    let said = new.says(&import(&site, "t", "stale data"), 0, "no directory of t-0 is of an in-sync replica");
    assert!(!said.contains("so it was deleted"), "{said}");
    new.says("topic describe t", 0, "retention.bytes=-1");
}

#[test]
fn the_defaults_are_those_of_the_brokers_with_the_replicas() {
    let site = Site::new();
    let (old, _) = site.start_three("old");
    old.ok("config set --brokers log.retention.bytes=900000");
    for broker in 1..=3 {
        old.ok(&format!("config set --broker {broker} log.retention.bytes={broker}000000"));
    }
    old.ok("topic create a b c -p 1 --replication-factor 1");
    old.ok("topic create on-all -p 1 --replication-factor 3");
    let brokers = ["a", "b", "c"].map(|topic| (topic, old.leader(topic).0));
    old.stop();
    let new = site.start("new");
    new.ok("storage import old/node-1 old/node-2 old/node-3");
    for (topic, broker) in brokers {
        new.says(&format!("topic describe {topic}"), 0, &format!("retention.bytes={broker}000000"));
    }
    assert!(!new.ok("topic describe on-all").contains("000000"));
}

#[test]
fn a_recovered_quorum_is_later_than_the_lost_one_whatever_their_terms() {
    let site = Site::new();
    let (old, _) = site.start_three("old");
    old.ok(&format!("topic create t -p 1 --replication-factor 3 -c {LIMIT}"));
    old.write("t", 0..1, "first");
    old.stop();
    site.copy("old/node-1", "data");
    for _election in 0..4 {
        site.start_three("old").0.stop();
    }
    site.says("cluster recover data --voters-stopped", 0, "becomes the only voter");
    let recovered = site.start("data");
    recovered.ok("topic alter t -c retention.bytes=-1");
    recovered.stop();
    let new = site.start("new");
    new.ok("storage import data old/node-2");
    new.says("topic describe t", 0, "retention.bytes=-1");
}

#[test]
fn a_topic_keeps_all_records_if_its_brokers_differ_in_compaction() {
    let site = Site::new();
    let (old, _) = site.start_three("old");
    old.ok("config set --broker 2 log.cleaner.min.compaction.lag.ms=86400000");
    old.ok(&format!("topic create t -p 1 --replication-factor 3 -c cleanup.policy=compact -c {LIMIT}"));
    old.write("t", 0..1, "first");
    old.stop();
    let new = site.start("new");
    new.says(
        "storage import old/node-1 old/node-2 old/node-3",
        0,
        "differ in compaction, so it keeps all records",
    );
    let said = new.ok("topic describe t");
    assert!(!said.contains("policy=compact") && !said.contains(LIMIT), "{said}");
}

#[test]
fn the_retention_of_a_history_that_a_snapshot_has_ended_is_not_taken() {
    let site = Site::new();
    let old = site.start("data");
    old.ok(&format!("topic create t -p 1 -c {LIMIT}"));
    old.write("t", 0..1, "first");
    old.stop();
    site.copy("data", "lost");
    (0..3).for_each(|_election| site.start("lost").stop());
    let old = site.start("data");
    old.ok("topic alter t -c retention.bytes=-1");
    old.stop();
    let new = site.start("new");
    let said = new.says("storage import data lost", 0, "they may be of the abandoned history");
    assert!(said.contains("differ in retention") && !new.ok("topic describe t").contains(LIMIT), "{said}");
}
