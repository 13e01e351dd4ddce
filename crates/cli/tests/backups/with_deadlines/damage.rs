//! A backup that is truncated, changed or foreign is refused before anything is written.

use crate::backups::node::Site;

const SEGMENT: &str = "topics/b-0/00000000000000000000.0.log";

#[test]
fn a_damaged_backup_is_refused_before_anything_is_written() {
    let site = Site::new();
    let (old, new) = (site.start("old"), site.start("new"));
    for topic in ["a", "b"] {
        old.ok(&format!("topic create {topic} -p 1"));
        old.write(topic, 0..100, "value");
    }
    old.ok("backup create other");
    old.ok("backup create backup");
    type Change<'a> = &'a dyn Fn(&mut Vec<u8>);
    let foreign = std::fs::read(site.path("other/generation-000001")).unwrap();
    let cases: [(&str, Change<'_>, &str); 6] = [
        (SEGMENT, &|bytes| bytes.truncate(100), "it has 100 bytes instead of"),
        // No checksum of a batch covers its offset.
        (SEGMENT, &|bytes| bytes[7] ^= 1, "its checksum is wrong"),
        ("generation-000001", &|bytes| bytes.truncate(200), "truncated or edited"),
        ("generation-000001", &|bytes| bytes.clone_from(&foreign), "it belongs to another backup"),
        ("ottla-backup", &|bytes| bytes.clear(), "does not begin as the files of a backup do"),
        ("ottla-backup", &|bytes| bytes.truncate(40), "truncated or edited"),
    ];
    for (number, (file, change, text)) in cases.into_iter().enumerate() {
        site.copy("backup", &format!("copy-{number}"));
        site.edit(&format!("copy-{number}/{file}"), change);
        site.says(&format!("backup verify copy-{number}"), 4, text);
        new.says(&format!("backup restore copy-{number}"), 1, text);
    }
    new.says("backup restore none", 3, "does not exist");
    new.says("backup restore old", 1, "is not a backup");
    assert_eq!((new.extent("a"), new.new_producer_id()), (None, 0));

    new.says("backup create backup", 1, "use another directory");
    old.says("backup create new", 1, "is not a backup, and not empty");
    old.says("backup create copy-0", 0, "files of the backup are missing or truncated");
    old.ok("backup create copy-1 --full --keep 1");
    site.says("backup verify copy-1", 0, "damage: 0");
    old.ok("backup create copy-1 --topic a --keep 1");
    new.says("backup restore copy-1", 1, "--generation 2 for the whole cluster");
    std::fs::remove_file(site.path("copy-0/ottla-backup")).unwrap();
    new.ok("backup restore copy-0");
    new.continues("b", &old.records("b"));
}
