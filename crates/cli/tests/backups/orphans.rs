//! Objects that restored disks may have lost: orphans, which `storage gc` lists, and those of a suspended purge.

use super::salvage::{await_catalog, import, objects, start, upload};
use super::tiers::{FAST, described, only_partition};
use crate::backups::node::{Node, Site, eventually};
use std::path::Path;
use std::time::Duration;

/// Follows `doctor` to `storage gc`. Returns that command, and the records of the import that it prints.
fn import_orphans(node: &Node<'_>, offsets: &str) -> (String, Vec<String>) {
    let said = eventually(|| node.run("doctor", "").1, |said| said.contains("orphaned objects"));
    let gc = said.split('`').find_map(|text| text.strip_prefix("ottla storage gc ")).unwrap();
    let gc = format!("storage gc {}", gc.replace('\'', ""));
    // The manifest of a lost commit reaches them until the leader has deleted it.
    let (code, listed) =
        eventually(|| node.site.run(&gc), |(_, said)| said.contains(&format!(" {offsets} ")));
    assert_eq!(code, 0, "{listed}");
    let import = listed.lines().find_map(|line| line.strip_prefix("  ottla ")).unwrap();
    node.ok(&import.replace('\'', ""));
    (gc, node.records(import.rsplit(' ').next().unwrap()))
}

/// Makes all objects of a store two days old.
fn age(site: &Site, store: &str) {
    for path in site.files(store).into_keys() {
        let file = std::fs::File::open(path).unwrap();
        file.set_modified(file.metadata().unwrap().modified().unwrap() - Duration::from_hours(48)).unwrap();
    }
}

#[test]
fn the_last_commit_survives_the_restore_of_a_disk_until_gc_is_told_to_discard_it() {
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
    let node = site.start_with("snapshot", &[FAST, "--set log.segment.delete.delay.ms=0"]);
    let (gc, imported) = import_orphans(&node, "1-4");
    assert_eq!(imported, records[1..]);

    site.says(&format!("{gc} --apply --discard-unverified"), 0, "1 kept, 0 deleted");
    node.stop();
    age(&site, "snapshot/tier");
    let before = site.files("snapshot/tier");
    site.says(&format!("{gc} --discard-unverified"), 0, "0 kept, 1 would be deleted");
    site.says(&format!("{gc} --apply"), 1, "add --discard-unverified");
    assert_eq!(site.files("snapshot/tier"), before);
    site.says(&format!("{gc} --apply --discard-unverified"), 0, "0 kept, 1 deleted");
    assert_eq!(site.files("snapshot/tier").len(), before.len() - 1);
    site.says(&gc.replace(" gc ", " verify "), 0, "damage: 0");
}

#[test]
fn gc_deletes_a_duplicate_only_from_an_intact_partition() {
    let site = Site::new();
    let node = start(&site, "");
    node.write("t", 0..3, "uploaded twice");
    let committed = upload(&site, &node, 3);
    await_catalog(&site);
    node.stop();
    let (orphan, hidden) = (committed.replace("/0000000001-", "/0000000000-"), site.path("hidden"));
    std::fs::copy(&committed, &orphan).unwrap();
    age(&site, "data/tier");
    let gc = format!("storage gc --apply file://{}", site.path("data/tier").display());
    for lost in [committed.clone().into(), only_partition(&site).join("manifests")] {
        std::fs::rename::<&Path, _>(&lost, &hidden).unwrap();
        site.says(&format!("{gc} --discard-unverified"), 4, "is left alone");
        std::fs::rename(&hidden, lost).unwrap();
    }
    let report: serde_json::Value =
        serde_json::from_str(&site.says(&format!("{gc} --output json"), 0, "")).unwrap();
    let run = &report["orphans"][0];
    assert!(run["status"] == "duplicate" && run["deleted"] == true && run["end"] == 3, "{report}");
    assert_eq!(objects(&site), [committed]);
}

#[test]
fn the_orphans_of_any_partition_are_imported() {
    let site = Site::new();
    let node = site.start_with("data", &[FAST]);
    node.ok("topic create t -p 2 -c remote.storage.enable=true -c file.delete.delay.ms=0");
    node.feed("produce t -p 1", "first\nsecond\n");
    let is_uploaded = |end: i64| {
        let topics: serde_json::Value =
            serde_json::from_str(&node.ok("topic describe t --output json")).unwrap();
        topics[0]["partitions"][1]["tier"]["end_offset"] == end
    };
    eventually(|| is_uploaded(2), |it| *it);
    let is_data = |path: &Path| path.extension().is_some_and(|it| it == "data");
    let uploads = Vec::from_iter(site.files("data/tier").into_iter().filter(|(path, _)| is_data(path)));
    let records = Vec::from_iter(node.records("t").iter().map(|record| record.replacen("1/", "0/", 1)));
    node.ok("topic alter t -c retention.ms=1 -c segment.ms=1");
    eventually(|| uploads.iter().any(|(path, _)| path.exists()), |exists| !exists);
    node.ok("topic alter t -c retention.ms=-1");
    node.feed("produce t -p 1", "third\n");
    eventually(|| is_uploaded(3), |it| *it);
    node.stop();
    uploads.into_iter().for_each(|(path, content)| std::fs::write(path, content).unwrap());
    assert_eq!(import_orphans(&site.start_with("data", &[FAST]), "0-1").1, records);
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
    assert_eq!(import_orphans(&node, "0-2").1, records);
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
    new.says(&import(&site, "t", ""), 1, "a restore of the brokers' disks has lost");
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
