//! The folder of a partition is reverted, so only the catalog shows the loss.

use super::salvage::await_catalog;
use super::tiers::{FAST, described, only_partition};
use crate::backups::node::{Node, Site, eventually};

fn url(site: &Site) -> String {
    format!("file://{}", site.path("data/tier").display())
}

/// Leaves the folder as it was with three records, and the catalog as it is after a change.
fn revert_after(site: &Site, change: impl FnOnce(&Node<'_>)) {
    let node = site.start_with("data", &[FAST]);
    node.ok("topic create t -p 1 -c remote.storage.enable=true -c file.delete.delay.ms=0");
    node.write("t", 0..3, "x");
    eventually(|| described(&node), |tier| tier["end_offset"] == 3);
    await_catalog(site);
    node.stop();
    let folder = only_partition(site);
    site.copy(&folder.display().to_string(), "earlier");
    let node = site.start_with("data", &[FAST]);
    change(&node);
    // A manifest is deleted only once its successor is committed.
    let earlier = site.files("earlier/manifests").into_keys().next_back().unwrap();
    eventually(|| folder.join("manifests").join(earlier.file_name().unwrap()).exists(), |exists| !exists);
    // The catalog that lists this topic has all earlier commits.
    node.ok("topic create later -p 1 -c remote.storage.enable=true");
    node.write("later", 0..1, "x");
    let catalog = folder.parent().unwrap().with_file_name("catalog");
    eventually(|| String::from_utf8_lossy(&std::fs::read(&catalog).unwrap()).contains("later"), |has| *has);
    node.stop();
    let intact = site.says(&format!("storage verify {}", url(site)), 0, "damage: 0");
    assert!(!intact.contains("note:"), "{intact}");
    std::fs::remove_dir_all(&folder).unwrap();
    site.copy("earlier", &folder.display().to_string());
}

fn reports(site: &Site, loss: &str) {
    site.says(&format!("storage verify {}", url(site)), 4, loss);
    let (new, import) = (site.start("new"), format!("storage import {}", url(site)));
    new.ok(&format!("{import} --topic later"));
    new.says(&format!("{import} --topic t"), 1, loss);
    new.says(&format!("{import} --topic t --accept-gaps"), 0, loss);
    assert_eq!(new.records("t").len(), 3);
}

#[test]
fn lost_records_are_reported() {
    let site = Site::new();
    revert_after(&site, |node| {
        node.write("t", 3..5, "x");
        eventually(|| described(node), |tier| tier["end_offset"] == 5);
    });
    reports(&site, "is missing, with the offsets 3 to 4");
}

#[test]
fn a_lost_deletion_is_reported() {
    for start in [2, 3] {
        let site = Site::new();
        revert_after(&site, |node| node.trim("t", start));
        reports(&site, &format!("is missing, with the deletion of the records before offset {start}"));
    }
}

#[test]
fn a_lost_change_of_settings_is_damage_but_stops_no_import() {
    let (site, loss) = (Site::new(), "is missing, with any change of the topic's settings");
    revert_after(&site, |node| _ = node.ok("topic alter t -c max.message.bytes=777777"));
    site.says(&format!("storage verify {}", url(&site)), 4, loss);
    let new = site.start("new");
    new.says(&format!("storage import {} --topic t", url(&site)), 0, loss);
    assert_eq!(new.records("t").len(), 3);
}
