//! Imports from a damaged tier, and from directories that complete it.

use super::tiers::{FAST, described, only_partition};
use crate::backups::node::{Node, Site, eventually};

const RETAINED: &str = "t-0.0123456789abcdef0123456789abcdef.0-retained";
const FIRST: &str = "00000000000000000000.log";

/// A node whose topic `t` uploads only on request.
pub(super) fn start<'a>(site: &'a Site, options: &str) -> Node<'a> {
    let node = site.start_with("data", &[FAST]);
    node.ok(&format!(
        "topic create t -p 1 -c remote.storage.enable=true -c remote.log.copy.disable=true {options}"
    ));
    node
}

/// Returns the path of the new object.
pub(super) fn upload(site: &Site, node: &Node<'_>, end: i64) -> String {
    node.ok("topic alter t -c remote.log.copy.disable=false");
    eventually(|| described(node), |tier| tier["end_offset"] == end);
    node.ok("topic alter t -c remote.log.copy.disable=true");
    objects(site).pop().unwrap()
}

pub(super) fn objects(site: &Site) -> Vec<String> {
    let files = only_partition(site).join("objects").read_dir().unwrap();
    let mut paths: Vec<_> = files.map(|file| file.unwrap().path().display().to_string()).collect();
    paths.sort();
    paths
}

pub(super) fn await_catalog(site: &Site) {
    let catalog = only_partition(site).parent().unwrap().with_file_name("catalog");
    eventually(|| catalog.metadata().map_or(0, |it| it.len()), |bytes| *bytes > 32);
}

/// So no command waits for their manifest.
pub(super) fn age_objects(site: &Site) {
    for path in objects(site) {
        std::fs::File::open(path).unwrap().set_modified(std::time::UNIX_EPOCH).unwrap();
    }
}

pub(super) fn import(site: &Site, name: &str, arguments: &str) -> String {
    format!("storage import file://{} {arguments} --topic t --as {name}", site.path("data/tier").display())
}

/// The position after the first batch of a file.
fn second_batch(bytes: &[u8]) -> usize {
    wire::record::Batch::parse(bytes).unwrap().bytes().len()
}

#[test]
fn a_directory_supplies_a_lost_object_and_the_records_after_the_tier_end() {
    let site = Site::new();
    let (old, new) = (start(&site, ""), site.start("new"));
    old.write("t", 0..1, "only intact in the tier");
    old.write("t", 1..2, "in both");
    upload(&site, &old, 2);
    old.transact("t", &[Some(false), Some(true)]);
    let lost = upload(&site, &old, 6);
    old.write("t", 0..3, "not uploaded");
    let records = old.records("t");
    old.stop();
    std::fs::remove_file(lost).unwrap();
    for (name, position) in [("record", 70), ("offset", 3), ("epoch", 13)] {
        site.copy("data", name);
        site.edit(&format!("{name}/t-0/{FIRST}"), |bytes| bytes[position] ^= 1);
        new.says(&import(&site, name, name), 0, "the offsets 6 to 8 follow");
        new.continues(name, &records);
    }
    site.edit(&format!("data/t-0/{FIRST}"), |bytes| *bytes.last_mut().unwrap() ^= 1);
    new.says(&import(&site, "cut", "data"), 1, "neither the tier nor");
    for (name, directories) in [("first", "record data"), ("last", "data record")] {
        new.ok(&import(&site, name, directories));
        new.continues(name, &records);
    }

    new.ok("topic create t -p 1");
    new.write("t", 0..1, "of another topic");
    site.copy("new/t-0", "t-0");
    new.says(&import(&site, "mixed", "t-0 --accept-gaps"), 1, "belongs to another topic");
    std::fs::remove_file(site.path("t-0").join(FIRST)).unwrap();
    std::fs::write(site.path("t-0/00000000000000000006.log"), "").unwrap();
    std::fs::write(site.path("t-0/remote-tier"), "AAAAAAAAAAAAAAAAAAAAAQ\n").unwrap();
    new.says(&import(&site, "mixed", "t-0 --accept-gaps"), 1, "has another tier");
}

#[test]
fn objects_are_imported_without_their_manifest() {
    let site = Site::new();
    let (old, new) = (start(&site, ""), site.start("new"));
    old.write("t", 0..2, "first");
    upload(&site, &old, 2);
    let manifests = only_partition(&site).join("manifests").display().to_string();
    site.copy(&manifests, "earlier");
    old.transact("t", &[Some(false), Some(true)]);
    let last = upload(&site, &old, 6);
    site.copy("data/t-0", RETAINED);
    let records = old.records("t");
    await_catalog(&site);
    site.copy("data/tier", "untrimmed");
    old.trim("t", 1);
    old.stop();
    std::fs::remove_dir_all(site.path("data/tier")).unwrap();
    site.copy("untrimmed", "data/tier");
    new.ok(&import(&site, "trimmed", "data"));
    new.continues("trimmed", &records[1..]);

    std::fs::remove_dir_all(&manifests).unwrap();
    new.says(&import(&site, "lost", ""), 1, "has objects but no manifest");
    new.says(&import(&site, "lost", "--accept-gaps"), 1, "its first records, which may be deleted");
    new.ok(&import(&site, "verified", "data --accept-gaps"));
    new.continues("verified", &records[1..]);
    new.ok(&import(&site, "lost", "--accept-gaps --include-unverified"));
    new.continues("lost", &records);
    site.copy("earlier", &manifests);
    age_objects(&site);
    site.says(
        &format!("storage verify file://{}", site.path("data/tier").display()),
        4,
        "newer than its manifest",
    );
    new.says(&import(&site, "listed", "--accept-gaps"), 1, "objects with the offsets 2 to 5");
    new.says(&import(&site, "listed", "--skip-unverified"), 0, "unverified, and left out");
    new.continues("listed", &records[..2]);
    new.says(
        &import(&site, "stale", "--skip-unverified --include-unverified"),
        0,
        "no current manifest has the offsets 2 to 5",
    );
    new.continues("stale", &records);

    std::fs::remove_file(last).unwrap();
    let command = |name| import(&site, name, &format!("{RETAINED} --accept-gaps --include-unverified"));
    new.says(&command("outdated"), 0, "may have discarded its records from offset 2 on");
    std::fs::remove_dir_all(&manifests).unwrap();
    new.ok(&command("none"));
    ["outdated", "none"].into_iter().for_each(|name| new.continues(name, &records));
}

#[test]
fn a_transaction_whose_marker_follows_a_retained_directory_keeps_its_outcome() {
    for commits in [true, false] {
        let site = Site::new();
        let (old, new) = (start(&site, ""), site.start("new"));
        old.transact("t", &[Some(commits)]);
        let object = upload(&site, &old, 2);
        old.transact("t", &[Some(!commits)]);
        upload(&site, &old, 4);
        let records = old.records("t");
        old.stop();
        site.copy("data/t-0", RETAINED);
        site.edit(&format!("{RETAINED}/{FIRST}"), |bytes| bytes.truncate(second_batch(bytes)));
        site.edit(&object, |bytes| bytes[70] ^= 1);
        new.says(&import(&site, "known", RETAINED), 1, "That affects the offsets 1 to 1");
        let with = |options| format!("{RETAINED} --accept-gaps {options}");
        new.says(
            &import(&site, "known", &with("--abort t-0@0")),
            1,
            "no transaction with an unknown outcome",
        );
        new.says(&import(&site, "known", &with("--abort all")), 0, "with the outcome from the tier");
        new.continues("known", &records);

        std::fs::remove_file(object).unwrap();
        new.says(&import(&site, "decided", &with("")), 1, "t-0@0: of producer");
        new.ok(&import(&site, "decided", &with(if commits { "--commit t-0@0" } else { "--abort all" })));
        new.continues("decided", &records);
        new.says(&format!("storage import {RETAINED}"), 1, "Give the URL of its store too");
        new.says(&format!("storage import {}", with("--include-unverified")), 1, "t-0@0: of producer");
    }
}

#[test]
fn a_missing_segment_does_not_commit_an_aborted_transaction() {
    let site = Site::new();
    let (old, new) = (site.start("data"), site.start("new"));
    old.ok("topic create t -p 1");
    old.transact("t", &[Some(false), Some(true)]);
    let records = old.records("t");
    old.stop();
    site.edit(&format!("data/t-0/{FIRST}"), |bytes| {
        let rest = bytes.split_off(second_batch(bytes));
        std::fs::write(site.path("data/t-0/00000000000000000002.log"), &rest[second_batch(&rest)..]).unwrap();
    });
    new.says("storage import data --accept-gaps", 1, "t-0@0: of producer");
    new.ok("storage import data --accept-gaps --abort t-0@0");
    new.continues("t", &records);
    new.ok("storage import data --accept-gaps --continue all --topic t --as continued");
    assert_eq!(new.records("continued").len(), 2);
    site.copy("data/t-0", "t-0");
    std::fs::remove_file(site.path("t-0").join(FIRST)).unwrap();
    new.says("storage import t-0 --topic t --as late", 0, "begin at offset 0, and its files at 2");
}

#[test]
fn records_of_another_leader_epoch_do_not_replace_lost_ones() {
    let site = Site::new();
    let (old, new) = (start(&site, ""), site.start("new"));
    old.write("t", 0..1, "common");
    let common = old.records("t");
    old.write("t", 1..2, "discarded");
    let lost = upload(&site, &old, 2);
    old.write("t", 2..3, "discarded");
    old.stop();
    std::fs::remove_file(lost).unwrap();
    site.edit(&format!("data/t-0/{FIRST}"), |bytes| {
        let epoch = second_batch(bytes) + 15;
        bytes[epoch] += 1;
    });
    new.says(&import(&site, "t", "data"), 1, "diverges from the tier at offset 1");
    new.ok(&import(&site, "t", "data --accept-gaps"));
    assert_eq!(new.records("t"), common);
}

#[test]
fn the_intact_blocks_of_a_corrupt_object_are_imported() {
    let site = Site::new();
    let (old, new) = (start(&site, ""), site.start("new"));
    (0..3).for_each(|key| old.write("t", key..key + 1, &"x".repeat(600_000)));
    let (object, mut records) = (upload(&site, &old, 3), old.records("t"));
    await_catalog(&site);
    old.stop();
    site.edit(&object, |bytes| bytes[900_000] ^= 1);
    new.says(&import(&site, "t", "--accept-gaps"), 0, "That affects the offsets 1 to 1");
    records.remove(1);
    new.continues("t", &records);
    std::fs::remove_dir_all(only_partition(&site).join("manifests")).unwrap();
    new.says(
        &import(&site, "unlisted", "--accept-gaps --include-unverified"),
        0,
        "That affects the offsets 1 to 1",
    );
    new.continues("unlisted", &records);
}

#[test]
fn a_directory_revives_no_key_that_the_tier_has_compacted_away() {
    let site = Site::new();
    let (old, new) = (start(&site, "-c file.delete.delay.ms=0"), site.start("new"));
    old.write("t", 0..1, "deleted");
    // Compaction merges smaller objects.
    let fill = |keys| old.write("t", keys, &"x".repeat(100_000));
    fill(1..100);
    let first = upload(&site, &old, 100);
    site.copy("data/t-0", RETAINED);
    old.feed("produce t -K : -Z", "0:\n");
    fill(100..200);
    upload(&site, &old, 201);
    site.copy("data/t-0", "t-0");
    let records = old.records("t");
    old.ok("topic alter t -c remote.log.copy.disable=false -c cleanup.policy=compact");
    eventually(|| objects(&site).contains(&first), |exists| !exists);
    // The end of the pass can be in a later commit than its replacements.
    eventually(|| described(&old), |tier| tier["local_start_offset"] == 201);
    old.stop();
    std::fs::remove_file(
        objects(&site).into_iter().min_by_key(|path| std::fs::read(path).unwrap()[7]).unwrap(),
    )
    .unwrap();
    new.says(
        &import(&site, "t", &format!("{RETAINED} --accept-gaps --skip-unverified")),
        1,
        "deleted keys may come back",
    );
    new.ok(&import(&site, "t", "t-0 --config cleanup.policy=delete"));
    assert!(new.records("t") == records);
}

#[test]
fn a_later_leader_epoch_replaces_the_objects_of_a_discarded_branch() {
    let site = Site::new();
    let (old, new) = (start(&site, ""), site.start("new"));
    old.write("t", 0..1, "common");
    upload(&site, &old, 1);
    old.stop();
    site.copy("data", "common");
    let old = site.start_with("data", &[FAST]);
    old.write("t", 1..9, "discarded");
    let (orphan, manifests) =
        (upload(&site, &old, 9), only_partition(&site).join("manifests").display().to_string());
    old.stop();
    site.copy(&orphan, "orphan");
    site.copy(&manifests, "outdated");
    std::fs::remove_dir_all(site.path("data")).unwrap();
    site.copy("common", "data");
    // The other branch needs a later epoch, and a later term.
    let old = site.start_with("data", &[FAST]);
    old.ok("topic alter t -c retention.ms=-1");
    let has_term = |file: std::fs::DirEntry| file.file_name().to_string_lossy().starts_with("0000000002-");
    eventually(|| std::fs::read_dir(&manifests).unwrap().flatten().any(has_term), |exists| *exists);
    old.stop();
    let old = site.start_with("data", &[FAST]);
    old.write("t", 1..3, "current");
    let records = old.records("t");
    old.stop();
    site.copy("data/tier", "current");
    let of_common = manifests.replace("/data/tier/", "/common/tier/");
    std::fs::remove_dir_all(&manifests).unwrap();
    site.copy(&of_common, &manifests);
    site.copy("orphan", &orphan);
    new.says(&import(&site, "local", "data"), 0, "1 unlisted objects are left out");
    new.continues("local", &records);

    site.copy("outdated/.", &manifests);
    new.says(&import(&site, "t", "data"), 1, "have a later leader epoch");
    new.says(&import(&site, "t", "data --accept-gaps"), 1, "a failback may have discarded them");
    // A leader would stop at the objects of the discarded branch.
    std::fs::remove_dir_all(site.path("data/tier")).unwrap();
    site.copy("current", "data/tier");
    let old = site.start_with("data", &[FAST]);
    upload(&site, &old, 3);
    old.stop();
    std::fs::remove_dir_all(&manifests).unwrap();
    site.copy("outdated", &manifests);
    site.copy("orphan", &orphan);
    new.says(&import(&site, "remote", "--include-unverified"), 0, "its manifest is outdated");
    new.continues("remote", &records);
}

#[test]
fn a_data_directory_keeps_the_records_of_a_disabled_tier_deleted() {
    let site = Site::new();
    let (old, new) = (start(&site, "-c file.delete.delay.ms=3600000"), site.start("new"));
    old.write("t", 0..2, "deleted with the tier");
    upload(&site, &old, 2);
    let uploaded = old.records("t");
    old.ok("topic alter t -c remote.log.copy.disable=false -c local.retention.ms=1");
    eventually(|| described(&old), |tier| tier["local_start_offset"] == 2);
    old.ok("topic alter t -c remote.storage.enable=false -c remote.log.delete.on.disable=true");
    old.write("t", 2..3, "deleted later");
    old.write("t", 3..4, "kept");
    let records = eventually(|| old.records("t"), |records| records.len() == 2);
    eventually(
        || new.run(&import(&site, "uploaded", "--dry-run"), ""),
        |(_, said)| said.contains("the catalog does not list its tier"),
    );
    old.stop();
    new.ok(&import(&site, "disabled", "data"));
    new.ok("storage import data --skip-deleted --topic t --as local");
    new.says(&import(&site, "uploaded", ""), 0, "Records that were deleted with the tier come back");
    assert_eq!((&new.records("disabled"), &new.records("local")), (&records, &records));
    assert_eq!(new.records("uploaded"), uploaded);

    let old = site.start_with("data", &[FAST]);
    old.trim("t", 3);
    old.stop();
    new.ok(&import(&site, "trimmed", "data"));
    assert_eq!(new.records("trimmed"), records[1..]);

    let disabled = format!("file://{}", only_partition(&site).parent().unwrap().display());
    let old = site.start_with("data", &[FAST]);
    old.ok("topic alter t -c remote.storage.enable=true -c local.retention.ms=-2");
    eventually(|| described(&old), |tier| tier["end_offset"] == 4);
    old.stop();
    new.says(&import(&site, "again", "data"), 1, "several topics named t");
    new.ok(&format!("storage import {disabled} data --topic t --as again"));
    assert_eq!(new.records("again"), records[1..]);
}

#[test]
fn records_above_the_high_watermark_are_named_also_beside_a_tier() {
    const UNCOMMITTED: &str = "from 2 on are imported, although they may never have been acknowledged";
    let site = Site::new();
    let (old, new) = (start(&site, ""), site.start("new"));
    old.write("t", 0..1, "uploaded");
    upload(&site, &old, 1);
    old.write("t", 1..3, "local");
    old.stop();
    assert!(!new.ok(&import(&site, "committed", "data")).contains("acknowledged"));
    std::fs::write(site.path("data/replication-offset-checkpoint"), "0\n1\nt 0 2\n").unwrap();
    new.says(&import(&site, "uncommitted", "data"), 0, UNCOMMITTED);
    site.copy("data/t-0", "t-0");
    new.says(&import(&site, "bare", "t-0"), 0, "an election may have discarded the last records");
}
