//! The directories of a stopped node. The lane `mirrors` imports those of Apache Kafka.

use crate::backups::node::Site;

const FIRST: &str = "00000000000000000000.log";
const UNEVEN: &str = "compaction has left other records in";

/// A segment of the topic `t` with batches of one record.
fn segment(site: &Site, batches: i64) -> Vec<u8> {
    let old = site.start("old");
    old.ok("topic create t -p 1");
    (0..batches).for_each(|key| old.write("t", key..key + 1, "first"));
    old.stop();
    std::fs::read(site.path("old/t-0").join(FIRST)).unwrap()
}

fn write_files<'a>(site: &Site, files: impl IntoIterator<Item = (String, &'a [u8])>) {
    for (file, content) in files {
        std::fs::create_dir_all(site.path(&file).parent().unwrap()).unwrap();
        std::fs::write(site.path(&file), content).unwrap();
    }
}

#[test]
fn the_partitions_of_a_stopped_node_are_imported_and_stay_untouched() {
    let site = Site::new();
    let (old, new) = (site.start("old"), site.start("new"));
    old.ok("topic create orders -p 2 --config max.message.bytes=5000000");
    old.ok("topic create ledger -p 1");
    old.write("orders", 0..200, "first");
    old.trim("orders", 13);
    old.transact("ledger", &[Some(true), Some(false)]);
    let records = ["orders", "ledger"].map(|topic| (topic, old.records(topic)));
    old.transact("ledger", &[None]);
    new.says("storage import old", 1, "is in use: stop its broker first");
    new.says("storage import old/orders-0", 1, "is in use");
    old.stop();

    let before = site.files("old");
    new.says("storage import old/orders-0", 1, "the directories lack orders-1");
    new.says(
        "storage import old/orders-1 --accept-gaps --topic orders --as half",
        0,
        "begin empty: orders-0",
    );
    assert_eq!(new.extent("half").map(|extent| extent.end), Some(0));
    new.says("storage import old --topic none", 3, "no partition of the topic none");
    new.says("storage import old --dry-run", 0, "nothing was changed");
    assert_eq!(new.extent("orders"), None);
    new.says("storage import old", 0, "not imported: __cluster_metadata, __transaction_state");
    assert!(new.new_producer_id() >= 1_000_000 && new.leader("orders").1 >= 1_000);
    new.says("topic describe orders", 0, "max.message.bytes=5000000");
    new.says("storage import old", 0, "an earlier run has restored it");
    for (topic, records) in &records {
        new.continues(topic, records);
    }
    assert!(site.files("old") == before);
}

#[test]
fn damage_is_refused_and_the_longest_replica_is_taken() {
    let site = Site::new();
    let (old, new) = (site.start("old"), site.start("new"));
    old.ok("topic create t -p 1");
    old.write("t", 0..10, "first");
    std::fs::create_dir(site.path("behind")).unwrap();
    site.copy("old/t-0", "behind/t-0");
    old.write("t", 10..20, "second");
    let records = old.records("t");
    old.stop();

    for copy in ["flipped", "cut", "missing"] {
        site.copy("old", copy);
    }
    site.edit(&format!("flipped/t-0/{FIRST}"), |bytes| bytes[70] ^= 1);
    site.edit(&format!("cut/t-0/{FIRST}"), |bytes| bytes.truncate(bytes.len() - 1));
    site.copy(&format!("behind/t-0/{FIRST}"), &format!("missing/t-0/{FIRST}"));
    new.says("storage import flipped", 1, "is damaged at position 0");
    new.says("storage import cut", 1, "the file ends within a batch");
    new.says("storage import missing", 1, "no segment file has the offsets 10 to 19");
    assert_eq!(new.extent("t"), None);
    new.ok("storage import missing --accept-gaps --topic t --as partial");
    assert!(new.records("partial").len() == 10 && new.extent("partial").unwrap().end >= 20);

    site.copy("behind", "elected");
    std::fs::write(site.path("elected/t-0/leader-epoch-checkpoint"), "0\n2\n0 0\n9 10\n").unwrap();
    new.says("storage import old elected", 1, "an election has probably discarded them");
    new.ok("storage import old elected --skip-unverified --topic t --as elected");
    assert!(new.records("elected").iter().eq(records.iter().filter(|record| record.ends_with("first"))));

    site.copy("old/t-0", "t-0.0123456789abcdef-delete");
    site.edit(&format!("t-0.0123456789abcdef-delete/{FIRST}"), |bytes| bytes.extend([0; 9]));
    new.says("storage import t-0.0123456789abcdef-delete behind", 0, "the last 9 bytes are no whole batch");
    new.continues("t", &records);
}

#[test]
fn deleted_records_of_a_copied_partition_do_not_come_back_unnoticed() {
    const UNKNOWN: &str = "the log start offsets of t are unknown";
    let site = Site::new();
    let (old, new) = (site.start("old"), site.start("new"));
    old.ok("topic create t -p 1");
    old.write("t", 0..20, "first");
    old.trim("t", 13);
    old.write("t", 20..30, "second");
    old.stop();

    assert!(!new.ok("storage import old --topic t --as whole").contains(UNKNOWN));
    new.says("storage import old --include-deleted --dry-run", 0, "before offset 13 stay deleted");
    site.copy("old/t-0", "t-0");
    new.says("storage import t-0", 1, "the offsets 0 to 12 of");
    new.says("storage import t-0 --skip-unverified --topic t --as skipped", 0, UNKNOWN);
    new.says(
        "storage import t-0 --include-unverified --topic t --as included",
        0,
        "unverified, and imported",
    );
    std::fs::create_dir(site.path("kafka")).unwrap();
    site.copy("t-0", "kafka/t-0");
    std::fs::write(site.path("kafka/log-start-offset-checkpoint"), "0\n0\n").unwrap();
    new.says("storage import kafka --dry-run", 1, "the offsets 0 to 12 of");
    std::fs::write(site.path("kafka/.kafka_cleanshutdown"), "").unwrap();
    assert!(!new.ok("storage import kafka --dry-run").contains(UNKNOWN));
    std::fs::remove_file(site.path("t-0/leader-epoch-checkpoint")).unwrap();
    new.says("storage import t-0", 0, UNKNOWN);
    let starts = ["whole", "skipped", "included", "t"].map(|topic| new.extent(topic).unwrap().start);
    assert_eq!(starts, [13, 13, 0, 0]);
    assert_eq!(new.records("skipped"), new.records("whole"));

    let old = site.start("old");
    old.trim("t", 30);
    old.stop();
    site.start("old").stop();
    std::fs::create_dir(site.path("emptied")).unwrap();
    site.copy("old/t-0", "emptied/t-0");
    new.says("storage import emptied --topic t --as emptied", 1, "the offsets 0 to 29 of");
    new.ok("storage import emptied --topic t --as emptied --skip-unverified");
    assert!(new.records("emptied").is_empty() && new.extent("emptied").unwrap().start == 30);
}

#[test]
fn a_deletion_in_another_history_applies_only_to_the_shared_records() {
    let site = Site::new();
    let (new, log) = (site.start("new"), segment(&site, 6));
    let batches = Vec::from_iter(wire::record::parse_batches(&log).map(|batch| batch.unwrap().bytes()));
    let with_epochs = |first: usize, epochs: &[u8]| {
        let stamped =
            |(batch, epoch): (&&[u8], &u8)| [&batch[..12], &[0, 0, 0, *epoch], &batch[16..]].concat();
        Vec::from_iter(batches[first..].iter().zip(epochs).flat_map(stamped))
    };
    let logs = [with_epochs(0, &[0, 0, 0, 0, 2, 2]), with_epochs(0, &[0, 1, 1, 1]), with_epochs(2, &[1, 1])];
    write_files(
        &site,
        [
            (format!("winner/t-0/{FIRST}"), &logs[0][..]),
            (format!("loser/t-0/{FIRST}"), &logs[1]),
            ("late/t-0/00000000000000000002.log".into(), &logs[2]),
        ],
    );
    for (name, start) in [("loser", 1), ("late", 0)] {
        let files = [
            ("log-start-offset-checkpoint", "0\n1\nt 0 3\n"),
            ("t-0/leader-epoch-checkpoint", "0\n1\n1 3\n"),
        ];
        write_files(&site, files.map(|(file, text)| (format!("{name}/{file}"), text.as_bytes())));
        new.says(
            &format!("storage import winner {name} --topic t --as {name}"),
            0,
            "begin at different offsets",
        );
        assert_eq!(new.extent(name).unwrap().start, start);
        assert_eq!(new.records(name).len(), 6 - usize::try_from(start).unwrap());
    }
}

#[test]
fn what_directories_without_metadata_may_lack_or_revive_is_named() {
    let site = Site::new();
    let (new, log) = (site.start("new"), segment(&site, 2));
    let second = &log[wire::record::Batch::parse(&log).unwrap().bytes().len()..];
    write_files(
        &site,
        [
            (format!("whole/t-0/{FIRST}"), &log[..]),
            (format!("cleaned/t-0/{FIRST}"), second),
            ("cleaned/cleaner-offset-checkpoint".into(), b"0\n1\nt 0 2\n"),
            ("tiered/t-0/00000000000000000001.log".into(), second),
            ("tiered/log-start-offset-checkpoint".into(), b"0\n1\nt 0 0\n"),
            ("expired/t-0/00000000000000000001.log".into(), second),
            ("expired/t-0/leader-epoch-checkpoint".into(), b"0\n1\n0 1\n"),
            (format!("repaired/t-0/{FIRST}"), second),
            ("repaired/t-0/repairs".into(), b""),
            (format!("late/t-0/{FIRST}"), second),
            ("late/t-0/leader-epoch-checkpoint".into(), b"0\n1\n0 1\n"),
        ],
    );
    new.says("storage import cleaned whole --dry-run", 0, UNEVEN);
    for (name, order) in [("a", "whole expired repaired"), ("b", "repaired expired whole")] {
        new.says(
            &format!("storage import {order} --topic t --as {name}"),
            0,
            "t-0 (0 to 1, imported from 0)",
        );
        assert_eq!(new.records(name).len(), 2);
    }
    new.says("storage import tiered", 1, "Kafka's tiered storage");
    new.ok("storage import tiered --accept-gaps");
    new.ok("storage import late --topic t --as late");
    assert_eq!((new.records("t").len(), new.records("late")), (1, new.records("t")));
}

#[test]
fn the_choice_among_emptied_repaired_and_incomplete_replicas_does_not_depend_on_their_order() {
    let site = Site::new();
    let (new, log) = (site.start("new"), segment(&site, 3));
    let batches = Vec::from_iter(wire::record::parse_batches(&log).map(|batch| batch.unwrap().bytes()));
    let gapped = [batches[0], batches[2]].concat();
    write_files(
        &site,
        [
            (format!("whole/t-0/{FIRST}"), &log[..]),
            ("emptied/t-0/00000000000000000005.log".into(), b""),
            ("emptied/t-0/leader-epoch-checkpoint".into(), b"0\n1\n0 5\n"),
            (format!("gapped/t-0/{FIRST}"), batches[0]),
            ("gapped/t-0/00000000000000000002.log".into(), batches[2]),
            (format!("repaired/t-0/{FIRST}"), &gapped),
            ("repaired/t-0/repairs".into(), b""),
            (format!("also/t-0/{FIRST}"), &log[batches[0].len()..]),
            ("also/t-0/repairs".into(), b""),
        ],
    );
    for (suffix, is_reversed) in [(1, false), (2, true)] {
        let order = |one: &str, other: &str| if is_reversed { [other, one] } else { [one, other] }.join(" ");
        new.says(
            &format!("storage import {}", order("emptied", "whole")),
            1,
            "probably deleted, discarded or moved",
        );
        let import = |one: &str, other: &str| {
            let (order, name) = (order(one, other), format!("{one}{suffix}"));
            let said = new
                .ok(&format!("storage import {order} --accept-gaps --skip-unverified --topic t --as {name}"));
            (said, new.records(&name).len())
        };
        let (said, records) = import("emptied", "whole");
        assert!(records == 0 && said.contains("t-0 (0 to 5, imported from 5)"), "{said}");
        let (said, records) = import("gapped", "whole");
        assert!(records == 3 && !said.contains("no segment file has"), "{said}");
        let (said, records) = import("repaired", "also");
        assert!(records == 2 && said.contains("may have gaps from a repair"), "{said}");
    }
}

#[test]
fn a_partition_directory_that_may_have_missed_a_tombstone_is_named() {
    let site = Site::new();
    let (new, log) = (site.start("new"), segment(&site, 3));
    let batches = Vec::from_iter(wire::record::parse_batches(&log).map(|batch| batch.unwrap().bytes()));
    let stale = [batches[0], batches[2]].concat();
    let replicas = [("whole", &log[..]), ("stale", &stale), ("cleaned", batches[2]), ("short", batches[0])];
    write_files(&site, replicas.map(|(name, content)| (format!("{name}/t-0/{FIRST}"), content)));
    for sources in ["stale/t-0 cleaned/t-0", "cleaned/t-0 stale/t-0", "short/t-0 stale/t-0"] {
        new.says(&format!("storage import {sources} --dry-run"), 0, UNEVEN);
    }
    assert!(!new.ok("storage import stale/t-0 whole/t-0 cleaned/t-0").contains(UNEVEN));
    assert_eq!(new.records("t").len(), 3);
}

#[test]
fn a_stale_replica_does_not_bring_deleted_records_back() {
    let site = Site::new();
    let (old, new) = (site.start("old"), site.start("new"));
    let topics = [("some", 13), ("all", 20), ("gone", 0)];
    for (topic, _) in topics {
        old.ok(&format!("topic create {topic} -p 1"));
        old.write(topic, 0..20, "first");
    }
    old.stop();
    site.copy("old", "stale");
    let old = site.start("old");
    topics.into_iter().for_each(|(topic, start)| old.trim(topic, start));
    old.ok("topic delete gone");
    old.stop();
    for (order, suffix) in [("old stale", 1), ("stale old", 2)] {
        let import =
            |topic| format!("storage import {order} --skip-deleted --topic {topic} --as {topic}{suffix}");
        new.says(&import("some"), 0, "some-0 (0 to 13, imported from 13)");
        assert_eq!(new.records(&format!("some{suffix}")).len(), 7);
        new.ok(&format!("{} --skip-unverified", import("all")));
        assert!(new.records(&format!("all{suffix}")).is_empty());
        let line = format!("storage import {order} --topic gone --dry-run");
        new.says(&line, 0, "gone: the latest metadata do not have this topic");
    }
    let longer = site.start("stale");
    longer.write("some", 20..21, "second");
    longer.stop();
    new.says("storage import old stale --topic some", 0, "are left out: they are deleted according to");
    assert_eq!(new.records("some").len(), 8);
}

#[test]
fn the_metadata_also_count_for_a_second_log_directory() {
    let site = Site::new();
    let (old, new) = (site.start("old"), site.start("new"));
    old.ok("topic create t -p 1");
    old.write("t", 0..10, "first");
    old.stop();
    site.copy("old", "first");
    let old = site.start("old");
    old.write("t", 10..20, "discarded");
    old.stop();
    for _ in 0..3 {
        let elected = site.start("first");
        assert_eq!(elected.records("t").len(), 10);
        elected.stop();
    }
    site.copy("first", "second");
    for moved in ["first/t-0", "second/__cluster_metadata-0"] {
        std::fs::remove_dir_all(site.path(moved)).unwrap();
    }
    new.says("storage import old first second --topic t", 1, "an election has probably discarded them");
}

#[test]
fn the_high_watermark_of_a_clean_shutdown_is_named_and_an_empty_log_directory_is_accepted() {
    const UNCOMMITTED: &str = "the offsets from 1 on are imported, although";
    let site = Site::new();
    let new = site.start("new");
    segment(&site, 2);
    write_files(
        &site,
        [
            ("empty/meta.properties".into(), &b"version=1\n"[..]),
            ("old/replication-offset-checkpoint".into(), b"0\n1\nt 0 1\n"),
        ],
    );
    new.says("storage import empty", 3, "no topic that can be imported");
    new.says("storage import old empty --dry-run", 0, UNCOMMITTED);
    std::fs::remove_file(site.path("old/.kafka_cleanshutdown")).unwrap();
    assert!(!new.ok("storage import old").contains(UNCOMMITTED));
}

#[test]
fn a_batch_that_has_moved_within_a_gap_is_refused_until_it_is_repaired() {
    let site = Site::new();
    let (old, new) = (site.start("old"), site.start("new"));
    old.ok("topic create t -p 1 --config cleanup.policy=compact");
    // Compaction would keep the last batch of an idempotent producer.
    for lines in ["a:1\nb:1\n", "c:1\n", "a:2\nb:2\n"] {
        old.feed("produce t -K : --acks 1", lines);
    }
    old.ok("config set --topic t segment.ms=1");
    old.write("t", 3..4, "value");
    let index = site.path("old/t-0").join(FIRST).with_extension("gapindex");
    crate::harness::eventually(|| index.exists(), |exists| *exists);
    let records = old.records("t");
    old.stop();
    site.edit(&format!("old/t-0/{FIRST}"), |bytes| assert_eq!(std::mem::replace(&mut bytes[7], 1), 2));
    new.says("storage import old", 1, "batch at offset 1 where 2 or later must follow");
    site.says("storage repair old", 0, "");
    new.ok("storage import old");
    assert_eq!(new.records("t"), records);
}

#[test]
fn the_deleted_segments_of_kafka_do_not_hide_its_remote_records() {
    let site = Site::new();
    let (new, bytes) = (site.start("new"), segment(&site, 3));
    let batches = Vec::from_iter(wire::record::parse_batches(&bytes).map_while(Result::ok));
    write_files(
        &site,
        [
            ("kafka/log-start-offset-checkpoint".into(), &b"0\n1\nt 0 0\n"[..]),
            ("kafka/t-0/00000000000000000001.log.deleted".into(), batches[1].bytes()),
            ("kafka/t-0/00000000000000000002.log".into(), batches[2].bytes()),
        ],
    );
    new.says("storage import kafka --include-deleted", 1, "they are in Kafka's tiered storage");
    new.says("storage import kafka --include-deleted --accept-gaps", 0, "They are left out");
    assert_eq!(new.records("t").len(), 2);
}

#[test]
fn a_segment_before_the_leader_epochs_of_a_cleanly_stopped_kafka_is_unverified() {
    let site = Site::new();
    let (new, bytes) = (site.start("new"), segment(&site, 2));
    let batches = Vec::from_iter(wire::record::parse_batches(&bytes).map_while(Result::ok));
    write_files(
        &site,
        [
            ("kafka/.kafka_cleanshutdown".into(), &b""[..]),
            ("kafka/log-start-offset-checkpoint".into(), b"0\n0\n"),
            ("kafka/t-0/leader-epoch-checkpoint".into(), b"0\n1\n0 1\n"),
            (format!("kafka/t-0/{FIRST}"), batches[0].bytes()),
            ("kafka/t-0/00000000000000000001.log".into(), batches[1].bytes()),
        ],
    );
    new.says("storage import kafka", 1, "left over from an earlier copy");
    new.ok("storage import kafka --skip-unverified");
    assert_eq!(new.records("t").len(), 1);
}
