//! Objects that restored disks may have lost: those that a leader has rescued, and those of a suspended purge.

use super::salvage::{import, start, upload};
use super::tiers::{FAST, described, only_partition};
use crate::backups::node::{Node, Site, eventually};
use std::path::Path;

/// Returns the name of the new topic.
fn import_rescued(node: &Node<'_>, offsets: &str) -> String {
    let finding = format!("offsets {offsets} are rescued");
    let said = eventually(|| node.run("doctor", "").1, |said| said.contains(&finding));
    let command = said.split_once(&finding).unwrap().1.split('`').nth(1).unwrap();
    node.ok(&command.strip_prefix("ottla ").unwrap().replace('\'', ""));
    node.ok("topic list").split_whitespace().find(|name| name.starts_with("t-0-rescued-")).unwrap().to_owned()
}

#[test]
fn the_last_commit_survives_the_restore_of_a_disk() {
    let site = Site::new();
    let node = start(&site, "");
    node.write("t", 0..1, "common");
    upload(&site, &node, 1);
    site.copy("data", "snapshot");
    node.transact("t", &[Some(false), Some(true)]);
    upload(&site, &node, 5);
    let records = node.records("t");
    node.stop();
    site.copy("data/tier/.", "snapshot/tier");
    let node = site.start_with("snapshot", &[FAST]);
    assert_eq!(node.records(&import_rescued(&node, "1 to 4")), records[1..]);
}

#[test]
fn an_upload_without_a_manifest_survives_the_restore_of_a_disk_and_the_deletion_of_its_topic() {
    let site = Site::new();
    let node = start(&site, "-c file.delete.delay.ms=0");
    node.write("t", 0..1, "common");
    upload(&site, &node, 1);
    site.copy("data", "snapshot");
    node.transact("t", &[Some(false), Some(true)]);
    let (later, records) = (upload(&site, &node, 5), node.records("t"));
    node.stop();
    let restored = |path: &Path| site.path("snapshot").join(path.strip_prefix(site.path("data")).unwrap());
    std::fs::copy(&later, restored(later.as_ref())).unwrap();
    let partition = restored(&only_partition(&site));
    let marker = partition.parent().unwrap().with_file_name("marker");
    std::fs::rename(&marker, site.path("marker")).unwrap();
    let node = site.start_with("snapshot", &[FAST]);
    node.ok("topic delete t");
    std::fs::rename(site.path("marker"), marker).unwrap();
    assert_eq!(node.records(&import_rescued(&node, "1 to 4")), records[1..]);
    let count = |folder| partition.join(folder).read_dir().map_or(0, Iterator::count);
    eventually(|| ["manifests", "objects"].map(count), |counts| *counts == [0, 0]);
}

#[test]
fn a_first_upload_without_a_manifest_is_named_and_imported() {
    let site = Site::new();
    let node = start(&site, "");
    node.write("t", 0..3, "first");
    upload(&site, &node, 3);
    let records = node.records("t");
    node.stop();
    let partition = only_partition(&site);
    std::fs::remove_dir_all(partition.join("manifests")).unwrap();
    std::fs::remove_file(partition.join("latest")).unwrap();
    // It gets the catalog of a cluster without that topic.
    let node = site.start_with("other", &[FAST]);
    node.ok("topic create u -p 1 -c remote.storage.enable=true");
    let cluster = || site.path("other/tier").read_dir().ok()?.next()?.ok().map(|entry| entry.path());
    let cluster =
        eventually(cluster, |it| it.as_ref().is_some_and(|it| it.join("catalog").exists())).unwrap();
    let tier = partition.parent().unwrap();
    std::fs::rename(tier, cluster.join(tier.file_name().unwrap())).unwrap();
    let said =
        site.says(&format!("storage verify file://{}", cluster.display()), 0, "has uploads and no manifest");
    node.ok(said.split('`').nth(1).unwrap().strip_prefix("ottla ").unwrap());
    assert_eq!(node.records("unnamed"), records);
}

#[test]
fn a_snapshot_from_before_the_first_tier_reports_later_topics_and_keeps_no_thread() {
    let site = Site::new();
    let url = format!("file://{}", site.path("store").display());
    let store = format!("--set ottla.remote.storage.url={url}");
    site.start_with("data", &[FAST, &store]).stop();
    site.copy("data", "snapshot");
    let node = site.start_with("data", &[FAST, &store]);
    node.ok("topic create t -p 1 -c remote.storage.enable=true");
    node.write("t", 0..3, "later");
    eventually(|| described(&node), |tier| tier["end_offset"] == 3);
    let has_store_thread =
        |node: &Node<'_>| node.threads().iter().any(|name| name.starts_with("ottla-store"));
    assert!(has_store_thread(&node));
    let records = node.records("t");
    node.stop();
    let node = site.start_with("snapshot", &[FAST, &store]);
    eventually(|| node.run("doctor", "").1, |said| said.contains("has folders of no tier"));
    eventually(|| has_store_thread(&node), |has| !has);
    node.ok(&format!("storage import {url}"));
    assert_eq!(node.records("t"), records);
}

#[test]
fn a_partition_that_was_added_after_a_snapshot_is_reported() {
    let site = Site::new();
    let node = start(&site, "");
    node.write("t", 0..1, "common");
    upload(&site, &node, 1);
    site.copy("data", "snapshot");
    node.ok("topic alter t -p 2");
    node.feed("produce t --partition 1", "later\n");
    node.ok("topic alter t -c remote.log.copy.disable=false");
    let url = format!("file://{}", site.path("data/tier").display());
    let await_partitions = |count: usize| {
        let checked = format!("{count} partitions checked");
        eventually(|| site.run(&format!("storage verify {url}")).1, |said| said.contains(&checked));
    };
    await_partitions(2);
    let records = node.records("t");
    // The remedy has to tell the topic from a later one of the same name.
    node.ok("topic delete t");
    node.ok("topic create t -p 1 -c remote.storage.enable=true");
    node.write("t", 0..1, "namesake");
    await_partitions(3);
    node.stop();
    site.copy("data/tier/.", "snapshot/tier");
    let node = site.start_with("snapshot", &[FAST]);
    let said = eventually(|| node.run("doctor", "").1, |said| said.contains("The metadata lack t-1,"));
    let command = said.split_once("The metadata lack").unwrap().1.split('`').nth(1).unwrap();
    node.ok(&command.strip_prefix("ottla ").unwrap().replace('\'', ""));
    assert_eq!((records.len(), node.records("NEW")), (2, records));
}

#[test]
fn an_unfinished_upload_survives_a_corrupt_batch_in_its_range() {
    let site = Site::new();
    let node = start(&site, "");
    (0..3).for_each(|key| node.write("t", key..key + 1, "uploaded"));
    let records = node.records("t");
    node.stop();
    site.copy("data", "corrupt");
    let node = site.start_with("data", &[FAST]);
    upload(&site, &node, 3);
    node.stop();
    std::fs::remove_dir_all(only_partition(&site).join("manifests")).unwrap();
    site.copy("data/tier/.", "corrupt/tier");
    site.edit("corrupt/t-0/00000000000000000000.log", |bytes| bytes[70] ^= 1);
    let node = site.start_with("corrupt", &[FAST]);
    node.ok("topic alter t -c remote.log.copy.disable=false");
    eventually(|| node.run("doctor", "").1, |said| said.contains("t-0 is damaged"));
    node.stop();
    site.says("storage repair corrupt", 0, "t-0");
    let node = site.start_with("corrupt", &[FAST]);
    assert_eq!(node.records(&import_rescued(&node, "0 to 2")), records);
}

#[test]
fn an_import_does_not_take_an_orphan_of_restored_disks_for_a_lost_object() {
    let site = Site::new();
    start(&site, "").stop();
    site.copy("data", "snapshot");
    let node = site.start_with("data", &[FAST]);
    node.write("t", 0..1, "discarded");
    let orphan = upload(&site, &node, 1);
    node.stop();
    let (partition, content) = (only_partition(&site), std::fs::read(&orphan).unwrap());
    std::fs::remove_dir_all(partition.join("manifests")).unwrap();
    site.copy("data/tier/.", "snapshot/tier");
    std::fs::remove_dir_all(site.path("data")).unwrap();
    site.copy("snapshot", "data");
    let node = site.start_with("data", &[FAST]);
    node.write("t", 0..1, "committed");
    node.ok("topic alter t -c remote.log.copy.disable=false");
    eventually(|| described(&node), |tier| tier["end_offset"] == 1);
    node.stop();
    std::fs::remove_dir_all(partition.join("objects")).unwrap();
    std::fs::create_dir(partition.join("objects")).unwrap();
    std::fs::write(orphan, content).unwrap();
    let new = site.start("new");
    new.says(&import(&site, "t", ""), 1, "is missing");
}

#[test]
fn an_import_takes_an_orphan_in_place_of_a_corrupt_object() {
    let site = Site::new();
    let node = start(&site, "");
    node.write("t", 0..3, "uploaded twice");
    let (committed, records) = (upload(&site, &node, 3), node.records("t"));
    node.stop();
    std::fs::copy(&committed, committed.replace("/0000000001-", "/0000000000-")).unwrap();
    site.edit(&committed, |bytes| bytes[70] ^= 1);
    let new = site.start("new");
    new.says(&import(&site, "t", ""), 0, "is corrupt, so 1 objects are taken from a listing");
    assert_eq!(new.records("t"), records);
}

#[test]
fn a_restart_suspends_a_purge_unless_the_store_is_in_the_data_directory() {
    for is_outside in [false, true] {
        let site = Site::new();
        std::fs::create_dir(site.path("store")).unwrap();
        let url = format!("--set ottla.remote.storage.url=file://{}", site.path("store").display());
        let options = [FAST, &url];
        let options = &options[..=usize::from(is_outside)];
        let node = site.start_with("data", options);
        node.ok("topic create t -p 1 -c remote.storage.enable=true -c file.delete.delay.ms=3600000");
        node.write("t", 0..1, "x");
        eventually(|| described(&node), |tier| tier["end_offset"] == 1);
        node.ok("topic delete t");
        node.stop();
        let node = site.start_with("data", options);
        let settings = node.ok("config get --brokers");
        assert_eq!(settings.contains("ottla.remote.purge.suspended"), is_outside, "{settings}");
    }
}
