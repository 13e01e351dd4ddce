//! Imports from a store that also has a deleted topic of the same name.

use super::salvage::{import, start, upload};
use super::tiers::{FAST, import_as_advised, only_partition};
use crate::backups::node::{Site, eventually};

#[test]
fn an_import_never_mixes_a_topic_whose_folder_is_lost_with_a_deleted_one() {
    let site = Site::new();
    let node = start(&site, "-c file.delete.delay.ms=3600000");
    node.write("t", 0..1, "of the deleted topic");
    upload(&site, &node, 1);
    let (earlier, deleted) = (node.records("t"), only_partition(&site).parent().unwrap().to_owned());
    node.ok("topic delete t");
    node.ok("topic create t -p 2 -c remote.storage.enable=true -c local.retention.ms=1");
    node.feed("produce t --partition 1", "lost\n");
    let first_segment = site.path("data/t-1/00000000000000000000.log");
    eventually(|| first_segment.exists(), |exists| !exists);
    node.ok("topic alter t -c remote.log.copy.disable=true -c local.retention.ms=-2");
    node.feed("produce t --partition 1", "local\n");
    let records = node.records("t");
    let folders = deleted.parent().unwrap().read_dir().unwrap().map(|it| it.unwrap().path());
    let current = folders.filter(|it| it.is_dir()).find(|it| *it != deleted).unwrap();
    std::fs::rename(&current, site.path("aside")).unwrap();
    eventually(
        || site.run(&format!("storage verify file://{}", current.display())).1,
        |said| said.contains("with all records of the partition"),
    );
    node.stop();
    site.copy("data/t-1", "t-1");

    let node = site.start_with("data", &[FAST]);
    let said = eventually(|| node.run("doctor", "").1, |said| said.contains("before offset 1 "));
    import_as_advised(&site, &node, &said);
    assert_eq!(node.records("NEW"), records[1..]);

    node.says(&import(&site, "mixed", "--accept-gaps"), 1, "several topics named t");
    let of_deleted = format!("storage import file://{} --topic t --as earlier", deleted.display());
    node.says(&format!("{of_deleted} t-1 --accept-gaps"), 1, "t-1 has another tier");
    node.says(&format!("{of_deleted} --like-original"), 1, "another topic than the current t");
    let of_none = of_deleted.replace(deleted.file_name().unwrap().to_str().unwrap(), &"a".repeat(32));
    node.says(&format!("{of_none} t-1 --accept-gaps"), 1, "t-1 has another tier");
    node.ok(&of_deleted);
    assert_eq!(node.records("earlier"), earlier);
    std::fs::remove_file(site.path("t-1/remote-tier")).unwrap();
    node.says(&format!("{of_deleted}-too t-1 --accept-gaps"), 0, "t-1 names no tier");
}

#[test]
fn a_directory_that_only_its_name_connects_with_a_tier_is_unverified() {
    let site = Site::new();
    let (old, other) = (start(&site, ""), site.start("other"));
    old.write("t", 0..2, "tiered");
    upload(&site, &old, 2);
    old.stop();
    other.ok("topic create t -p 1");
    other.stop();
    site.copy("other/t-0", "t-0");
    let other = site.start("other");
    other.write("t", 0..2, "deleted");
    other.write("t", 2..3, "never tiered");
    other.stop();
    // What is left of the log begins at the tier end.
    let first = site.path("other/t-0/00000000000000000000.log");
    let bytes = std::fs::read(&first).unwrap();
    let batches = wire::record::parse_batches(&bytes).map_while(Result::ok);
    let last = batches.last().unwrap().bytes().to_vec();
    std::fs::create_dir_all(site.path("later/t-0")).unwrap();
    std::fs::write(site.path("later/t-0/00000000000000000002.log"), last).unwrap();

    let new = site.start("new");
    for flags in ["", "--accept-gaps", "--skip-unverified"] {
        new.says(&import(&site, "t", &format!("later/t-0 {flags}")), 1, "may belong to another topic");
    }
    new.ok(&import(&site, "joined", "later/t-0 --include-unverified"));
    new.says(&import(&site, "t", "t-0"), 0, "may belong to another topic");
    assert_eq!((new.records("joined").len(), new.records("t").len()), (3, 2));
}

#[test]
fn the_metadata_tell_a_deleted_tiered_topic_from_its_untiered_successor() {
    let site = Site::new();
    let (old, new) = (start(&site, "-c file.delete.delay.ms=3600000"), site.start("new"));
    old.write("t", 0..5, "of the deleted topic");
    old.trim("t", 3);
    upload(&site, &old, 5);
    old.ok("topic delete t");
    old.ok("topic create t -p 1");
    old.write("t", 0..2, "live");
    let records = old.records("t");
    old.stop();
    new.says(&import(&site, "live", "data"), 0, "also has a deleted topic of that name, which is left out");
    assert_eq!(new.records("live"), records);
    std::fs::remove_dir_all(site.path("data/t-0")).unwrap();
    new.says(&import(&site, "t", "data"), 0, "so it was deleted");
}

#[test]
fn a_deleted_topic_does_not_continue_the_empty_tier_of_its_successor() {
    let site = Site::new();
    let (old, new) = (site.start("data"), site.start("new"));
    old.ok("topic create t -p 1");
    old.write("t", 0..2, "of the deleted topic");
    old.write("t", 2..9, "of the deleted topic");
    old.stop();
    site.copy("data", "stale");
    let old = site.start_with("data", &[FAST]);
    old.ok("topic delete t");
    old.ok("topic create t -p 1 -c remote.storage.enable=true");
    old.write("t", 0..2, "trimmed");
    upload(&site, &old, 2);
    old.trim("t", 2);
    old.stop();
    new.says(&import(&site, "t", "stale data"), 1, "stale/t-0 and the store have different topics");
    new.ok(&import(&site, "t", "data"));
    assert!(new.records("t").is_empty());
}

#[test]
fn the_refusal_of_a_recreated_topic_names_the_current_tier() {
    let site = Site::new();
    let (old, new) = (start(&site, "-c file.delete.delay.ms=3600000"), site.start("new"));
    old.write("t", 0..5, "of the deleted topic");
    upload(&site, &old, 5);
    let deleted = only_partition(&site).parent().unwrap().to_owned();
    old.ok("topic delete t");
    old.ok("topic create t -p 1 -c remote.storage.enable=true");
    old.write("t", 0..2, "live");
    upload(&site, &old, 2);
    let folders = deleted.parent().unwrap().read_dir().unwrap().map(|it| it.unwrap().path());
    let current = folders.filter(|it| it.is_dir()).find(|it| *it != deleted).unwrap();
    let listing = format!("The catalog lists file://{} as the current one", current.display());
    eventually(|| new.run(&import(&site, "t", "--dry-run"), "").1, |said| said.contains(&listing));
    let records = old.records("t");
    old.stop();
    site.copy("data/t-0", "t-0");
    new.says(&import(&site, "t", "t-0"), 1, &listing);
    new.ok(&import(&site, "t", "data"));
    assert_eq!(new.records("t"), records);
}
