//! An import names each partition that its directories do not prove to be current.

use crate::backups::node::{Site, eventually};
use crate::harness::signal;

const OUTDATED: &str = "are outdated copies";
const UNCLOSED: &str = "are not from a clean shutdown";

fn is_named(said: &str) -> bool {
    said.contains("later records and deletions") || said.contains("later elections")
}

#[test]
fn a_replica_that_later_metadata_have_out_of_sync_is_named() {
    const STALE: &str = "no directory of t-0 is of an in-sync replica";
    let site = Site::new();
    let (old, pids) = site.start_three("old");
    old.ok("topic create t -p 1 --replication-factor 3 -c retention.bytes=900000");
    old.write("t", 0..10, "first");
    signal("STOP", pids[0]);
    site.copy("old/node-1", "crashed");
    signal("CONT", pids[0]);
    signal("TERM", pids[2]);
    eventually(|| std::path::Path::new(&format!("/proc/{}/exe", pids[2])).exists(), |runs| !runs);
    old.write("t", 10..20, "second");
    old.stop();
    let new = site.start("new");
    let said = new.ok("storage import old/node-1 old/node-2 old/node-3 --dry-run");
    assert!(!is_named(&said) && !said.contains("removes records"), "{said}");
    new.says("storage import crashed --dry-run", 0, "retention.bytes=900000, which removes records");
    new.says("storage import old/node-3 --dry-run", 0, "later records and deletions");
    new.says("storage import crashed --dry-run", 0, "some in-sync replicas of t-0 are not given");
    std::fs::remove_dir_all(site.path("old/node-1/t-0")).unwrap();
    new.says("storage import old/node-1 old/node-3 --dry-run", 0, STALE);
}

#[test]
fn a_copy_from_before_a_restart_of_its_broker_is_named() {
    let site = Site::new();
    let (old, _) = site.start_three("old");
    old.ok("topic create t -p 1 --replication-factor 1");
    old.write("t", 0..1, "first");
    let own = format!("old/node-{}", old.leader("t").0);
    old.stop();
    site.copy(&own, "copy");
    let (old, _) = site.start_three("old");
    old.write("t", 1..2, "second");
    old.stop();
    let new = site.start("new");
    let command = "storage import copy old/node-1 old/node-2 old/node-3 --dry-run";
    assert!(!new.ok(command).contains(OUTDATED));
    new.says(&command.replace(&format!(" {own}"), ""), 0, OUTDATED);
    std::fs::remove_dir_all(site.path(&format!("{own}/t-0"))).unwrap();
    new.says(command, 0, OUTDATED);
}

#[test]
fn a_disk_that_its_broker_has_replaced_is_not_in_sync() {
    let site = Site::new();
    let (old, new) = (site.start("first,second"), site.start("new"));
    old.ok("topic create t -p 2");
    old.write("t", 0..10, "first");
    old.stop();
    assert!(!is_named(&new.ok("storage import first second --dry-run")));
    site.edit("second/meta.properties", |bytes| {
        let id = String::from_utf8_lossy(bytes).find("directory.id=").unwrap() + "directory.id=".len();
        bytes[id..id + 8].copy_from_slice(b"Replaced");
    });
    new.says("storage import first second --dry-run", 0, "is of an in-sync replica according to");
}

#[test]
fn a_log_directory_that_has_missed_the_deletion_of_a_topic_is_named() {
    let site = Site::new();
    let (old, new) = (site.start("old"), site.start("new"));
    for topic in ["t", "gone"] {
        old.ok(&format!("topic create {topic} -p 1"));
        old.write(topic, 0..1, "first");
    }
    old.stop();
    site.copy("old", "second");
    std::fs::remove_dir_all(site.path("second/__cluster_metadata-0")).unwrap();
    let old = site.start("old");
    old.ok("topic delete gone");
    old.stop();
    new.says("storage import old second --topic gone --dry-run", 0, "so it was deleted");
    assert!(!new.ok("storage import old second --topic t --dry-run").contains("deleted"));
}

#[test]
fn a_copy_of_one_log_directory_from_another_run_of_its_broker_is_named() {
    let site = Site::new();
    let (old, new) = (site.start("first,second"), site.start("new"));
    old.ok("topic create t -p 2");
    old.write("t", 0..10, "first");
    old.stop();
    site.copy("first", "first-cold");
    site.copy("second", "second-cold");
    let old = site.start("first,second");
    old.write("t", 10..20, "second");
    old.frozen(|| site.copy("second", "second-live"));
    old.write("t", 20..30, "third");
    old.stop();
    let [on_first, on_second] = if site.path("first/t-0").exists() { ["t-0", "t-1"] } else { ["t-1", "t-0"] };
    for (sources, named) in [
        ("first second-cold", on_second),
        ("first second-live", on_second),
        ("first-cold second", "t-0, t-1"),
    ] {
        let note = format!("some directories of {named} or their metadata {OUTDATED}");
        new.says(&format!("storage import {sources} --dry-run"), 0, &note);
    }
    assert!(site.path("first").join(on_first).exists());
    assert!(!is_named(&new.ok("storage import first second-cold second")));
    assert_eq!(new.records("t").len(), 30);
}

#[test]
fn a_copy_of_a_running_broker_is_named() {
    let site = Site::new();
    let (old, pids) = site.start_three("old");
    old.ok("topic create t -p 1 --replication-factor 1");
    old.write("t", 0..1, "first");
    let leader = old.leader("t").0;
    let (own, pid) = (format!("old/node-{leader}"), pids[usize::try_from(leader - 1).unwrap()]);
    signal("STOP", pid);
    site.copy(&own, "copy");
    signal("CONT", pid);
    old.write("t", 1..2, "second");
    old.stop();
    let (new, all) = (site.start("new"), "storage import old/node-1 old/node-2 old/node-3 --dry-run");
    assert!(!is_named(&new.ok(all)));
    new.says(&all.replace(&own, "copy"), 0, UNCLOSED);
    new.says(&format!("storage import {own} --dry-run"), 0, "without a majority of the controllers");
}

#[test]
fn a_topic_whose_only_disk_is_lost_is_not_omitted_silently() {
    let site = Site::new();
    let (old, new) = (site.start("first,second"), site.start("new"));
    for topic in ["a", "b"] {
        old.ok(&format!("topic create {topic} -p 1"));
        old.write(topic, 0..1, "first");
    }
    old.stop();
    let [kept, lost] = if site.path("first/a-0").exists() { ["a", "b"] } else { ["b", "a"] };
    let missing = format!("topics of which no partition is given: {lost}.");
    new.says("storage import first", 1, &missing);
    for sources in
        [format!("first/{kept}-0"), format!("first --topic {kept}"), format!("first --exclude {lost}")]
    {
        new.ok(&format!("storage import {sources} --dry-run"));
    }
    new.says("storage import first --accept-gaps", 0, &missing);
    assert_eq!((new.records(kept).len(), new.extent(lost)), (1, None));
}
