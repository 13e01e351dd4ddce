//! A directory that is copied over an earlier copy keeps segments of that.

use super::tiers::FAST;
use crate::backups::node::{Site, eventually};
use std::time::{Duration, UNIX_EPOCH};

const LEFTOVER: &str = "00000000000000000005.log";

/// The directory `old`, in which the topic `t` has this many records, and a segment of its deleted namesake from offset 5 on.
fn overlaid(site: &Site, count: i64, options: &str) -> Vec<String> {
    let old = site.start("old");
    old.ok("topic create t -p 1 -c segment.ms=1");
    old.write("t", 0..5, "deleted");
    old.write("t", 5..6, "deleted");
    old.stop();
    site.copy("old", "earlier");
    let old = site.start_with("old", &[FAST]);
    old.ok("topic delete t");
    old.ok(&format!("topic create t -p 1 {options}"));
    (0..count).for_each(|key| old.write("t", key..key + 1, "live"));
    if !options.is_empty() {
        eventually(|| super::tiers::described(&old), |tier| tier["end_offset"] == count);
    }
    let records = old.records("t");
    old.stop();
    site.copy(&format!("earlier/t-0/{LEFTOVER}"), "old/t-0");
    let leftover = std::fs::File::open(site.path("old/t-0").join(LEFTOVER)).unwrap();
    leftover
        .set_modified(leftover.metadata().unwrap().modified().unwrap() - Duration::from_secs(10))
        .unwrap();
    records
}

/// The directory `kafka`, with these files and a partition whose second segment begins at offset 5.
fn with_kafka(files: &[(&str, &str)]) -> Site {
    let site = Site::new();
    overlaid(&site, 0, "");
    std::fs::create_dir(site.path("kafka")).unwrap();
    site.copy("earlier/t-0", "kafka");
    for (file, text) in files {
        std::fs::write(site.path("kafka").join(file), text).unwrap();
    }
    site
}

#[test]
fn a_segment_after_the_log_is_unverified_whether_or_not_it_fits() {
    for (count, options) in [(0, ""), (2, ""), (5, ""), (5, "-c remote.storage.enable=true")] {
        let site = Site::new();
        let (records, new) = (overlaid(&site, count, options), site.start("new"));
        let url = if options.is_empty() {
            String::new()
        } else {
            format!("file://{}", site.path("old/tier").display())
        };
        let check = |name: &str, sources: &str, evidence: &str| {
            let command = format!("storage import {url} {sources} --topic t --as {name}");
            new.says(&format!("{command} --accept-gaps"), 1, evidence);
            new.says(
                &format!("{command} --skip-unverified"),
                0,
                &format!("left out: the segments {LEFTOVER}"),
            );
            assert_eq!(new.records(name), records);
        };
        check("closed", "old", &format!("they follow offset {count},"));
        std::fs::remove_file(site.path("old/.kafka_cleanshutdown")).unwrap();
        check("crashed", "old", "are older than the segment before them");
        if count > 0 {
            site.copy("old/t-0", "t-0");
            check("bare", "t-0", "are older than the segment before them");
        }
    }
}

#[test]
fn file_times_alone_get_a_note_and_leave_nothing_out() {
    let site = Site::new();
    overlaid(&site, 0, "");
    site.copy("earlier/t-0", "t-0");
    let new = site.start("new");
    assert!(!new.ok("storage import earlier --dry-run").contains("their times"));
    std::fs::File::open(site.path("t-0").join(LEFTOVER)).unwrap().set_modified(UNIX_EPOCH).unwrap();
    new.says("storage import t-0", 0, "Unless a copy has changed their times");
    assert_eq!(new.records("t").len(), 6);
}

#[test]
fn overlapping_segments_are_neither_imported_nor_repaired() {
    let site = Site::new();
    let (records, new) = (overlaid(&site, 9, ""), site.start("new"));
    let (files, overlap) = (site.files("old/t-0"), format!("{LEFTOVER} overlap"));
    new.says("storage import old --accept-gaps --skip-unverified", 1, &format!("overlaps {LEFTOVER},"));
    site.says("storage verify old", 4, &overlap);
    site.says("storage repair old", 4, "t-0 is not repaired");
    assert!(site.files("old/t-0") == files);
    std::fs::remove_file(site.path("old/t-0").join(LEFTOVER)).unwrap();
    new.ok("storage import old");
    assert_eq!(new.records("t"), records);
}

#[test]
fn a_segment_that_compaction_has_merged_is_not_preferred_by_a_repair() {
    let site = Site::new();
    let old = site.start("old");
    old.ok("topic create t -p 1 -c cleanup.policy=compact -c segment.ms=1 -c min.compaction.lag.ms=86400000");
    for lines in ["a:1\nb:1\n", "b:2\n", "b:3\n", "c:1\n", "d:1\n"] {
        old.feed("produce t -K : --acks 1", lines);
    }
    old.stop();
    site.copy("old", "earlier");
    let old = site.start("old");
    old.ok("config set --topic t min.compaction.lag.ms=0 min.cleanable.dirty.ratio=0");
    let merged = "t-0/00000000000000000002.log";
    eventually(|| site.path("old").join(merged).exists(), |exists| !exists);
    old.stop();
    site.copy(&format!("earlier/{merged}"), "old/t-0");
    let files = site.files("old/t-0");
    site.says("storage repair old", 4, "00000000000000000002.log overlap");
    assert!(site.files("old/t-0") == files);
}

#[test]
fn the_leftover_marker_of_a_clean_shutdown_does_not_end_the_log_of_kafka() {
    let site = with_kafka(&[(".kafka_cleanshutdown", "")]);
    let new = site.start("new");
    for (point, modified) in [(5, UNIX_EPOCH + Duration::from_secs(1 << 32)), (3, UNIX_EPOCH)] {
        std::fs::write(site.path("kafka/recovery-point-offset-checkpoint"), format!("0\n1\nt 0 {point}\n"))
            .unwrap();
        std::fs::File::open(site.path("kafka/.kafka_cleanshutdown")).unwrap().set_modified(modified).unwrap();
        new.ok(&format!("storage import kafka --topic t --as t{point} --skip-unverified"));
        assert_eq!(new.records(&format!("t{point}")).len(), 6);
    }
}

#[test]
fn the_log_of_kafka_does_not_end_before_its_leader_epochs_begin() {
    let site = with_kafka(&[
        (".kafka_cleanshutdown", ""),
        ("recovery-point-offset-checkpoint", "0\n1\nt 0 3\n"),
        ("t-0/leader-epoch-checkpoint", "0\n1\n0 5\n"),
    ]);
    let new = site.start("new");
    new.says("storage import kafka --skip-unverified", 0, "left out: the offsets 0 to 4");
    assert_eq!(new.extent("t").map(|extent| extent.start), Some(5));
    assert_eq!(new.records("t").len(), 1);
}

#[test]
fn backfilled_records_are_no_leftovers_in_a_copy_with_new_file_times() {
    let site = Site::new();
    overlaid(&site, 5, "");
    std::fs::create_dir(site.path("t-0")).unwrap();
    for name in [LEFTOVER, "00000000000000000000.log"] {
        std::fs::copy(site.path("old/t-0").join(name), site.path("t-0").join(name)).unwrap();
    }
    let first = std::fs::File::open(site.path("t-0/00000000000000000000.log")).unwrap();
    first.set_modified(first.metadata().unwrap().modified().unwrap() + Duration::from_millis(20)).unwrap();
    let new = site.start("new");
    assert!(!new.says("storage import t-0", 0, "mixed with another copy").contains("their times"));
    std::fs::remove_file(site.path("old/.kafka_cleanshutdown")).unwrap();
    new.says(
        "storage import old --dry-run --topic t --as u --skip-unverified",
        0,
        "another copy has left in the folder",
    );
    assert_eq!(new.records("t").len(), 6);
}

#[test]
fn a_compacted_segment_with_the_time_of_its_successor_is_named() {
    let site = with_kafka(&[("cleaner-offset-checkpoint", "0\n1\nt 0 6\n")]);
    let new = site.start("new");
    for (first, second, is_named) in
        [(5_300, 5_300, true), (5_000, 5_900, true), (5_300, 5_301, false), (5_000, 6_000, false)]
    {
        for (name, millis) in [("00000000000000000000.log", first), (LEFTOVER, second)] {
            let file = std::fs::File::open(site.path("kafka/t-0").join(name)).unwrap();
            file.set_modified(UNIX_EPOCH + Duration::from_millis(millis)).unwrap();
        }
        assert_eq!(
            new.ok("storage import kafka --dry-run").contains("their times"),
            is_named,
            "{first}, {second}"
        );
    }
}
