//! A mirror topic whose source is deleted.

use crate::backups::node::{Site, eventually};

#[test]
fn mirroring_continues_from_a_restored_source_and_not_from_a_new_one() {
    let site = Site::new();
    let (east, west) = (site.start("east"), site.start("west"));
    east.ok("topic create new restored -p 1 -c file.delete.delay.ms=600000");
    ["new", "restored"].iter().for_each(|topic| east.write(topic, 0..10, "old"));
    west.ok(&format!("mirror link create east --from {}", east.address));
    let logs = || ["new", "restored"].map(|topic| west.extent(topic));
    eventually(logs, |both| *both == [Some(0..10), Some(0..10)]);
    west.ok("mirror link pause east");
    eventually(|| west.run("mirror list", "").1, |said| said.contains("paused"));
    east.ok("topic delete new restored");
    east.ok("topic create new -p 1");
    east.write("new", 0..10, "other");
    eventually(|| east.run("topic restore restored", ""), |(exit, _)| *exit == 0);
    ["new", "restored"].iter().for_each(|topic| east.write(topic, 10..20, "later"));
    west.ok("mirror link resume east");
    eventually(logs, |both| *both == [Some(0..10), Some(0..20)]);
    assert_eq!(west.records("restored"), east.records("restored"));
    assert!(west.run("mirror list", "").1.contains("new was deleted and created again"));
}
