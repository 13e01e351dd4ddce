//! A directory that is copied over an earlier copy keeps segments of that.

use super::tiers::FAST;
use crate::backups::node::{Site, eventually};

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
fn a_segment_after_a_closed_log_is_unverified_whether_or_not_it_fits() {
    for (count, options) in [(0, ""), (2, ""), (5, ""), (5, "-c remote.storage.enable=true")] {
        let site = Site::new();
        let (records, new) = (overlaid(&site, count, options), site.start("new"));
        let url = if options.is_empty() {
            String::new()
        } else {
            format!("file://{}", site.path("old/tier").display())
        };
        let command = format!("storage import {url} old");
        new.says(&format!("{command} --accept-gaps"), 1, &format!("they follow offset {count},"));
        new.says(&format!("{command} --skip-unverified"), 0, &format!("left out: the segments {LEFTOVER}"));
        assert_eq!(new.records("t"), records);
    }
}

#[test]
fn without_a_clean_shutdown_an_import_warns_of_other_copies() {
    let site = Site::new();
    overlaid(&site, 5, "");
    std::fs::remove_file(site.path("old/.kafka_cleanshutdown")).unwrap();
    site.copy("old/t-0", "t-0");
    let new = site.start("new");
    new.says("storage import old --dry-run", 0, "another copy has left in the folder");
    new.says("storage import t-0 --dry-run", 0, "mixed with another copy");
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
fn the_operator_decides_whether_the_marker_of_a_clean_shutdown_is_the_leftover() {
    let site =
        with_kafka(&[(".kafka_cleanshutdown", ""), ("recovery-point-offset-checkpoint", "0\n1\nt 0 5\n")]);
    let new = site.start("new");
    new.says("storage import kafka", 1, "Either they or the file .kafka_cleanshutdown are left over");
    new.ok("storage import kafka --include-unverified");
    assert_eq!(new.records("t").len(), 6);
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
