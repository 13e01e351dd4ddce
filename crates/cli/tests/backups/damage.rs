//! A backup that is truncated, changed or foreign is refused before anything is written.

use crate::backups::node::{Site, eventually};

const SEGMENT: &str = "topics/b-0/00000000000000000000.0.log";

#[test]
fn a_damaged_backup_is_refused_before_anything_is_written() {
    let site = Site::new();
    let (old, new) = (site.start("old"), site.start("new"));
    let first_producer = new.new_producer_id();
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
    assert_eq!((new.extent("a"), new.new_producer_id()), (None, first_producer + 1));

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

#[test]
#[expect(clippy::disallowed_methods, reason = "the broker trusts its appends for a second of real time")]
fn no_reader_takes_a_corrupt_base_offset_for_a_gap() {
    let site = Site::new();
    let east = site.start_with("east", &["--set", "ottla.scrub.bytes.per.second=0"]);
    let west = site.start("west");
    // Which of four batches of ten records gets which base offset.
    let cases = [("far", 1, 65_546_i64), ("near", 2, 21), ("last", 3, 31), ("lower", 2, 19)];
    for (topic, batch, offset) in cases {
        east.ok(&format!("topic create {topic} -p 1"));
        let file = format!("east/{topic}-0/00000000000000000000.log");
        let positions = (0..4).map(|number| {
            let size = || site.path(&file).metadata().map_or(0, |it| usize::try_from(it.len()).unwrap());
            let position = size();
            east.write(topic, number * 10..number * 10 + 10, "value");
            eventually(size, |size| *size > position);
            position
        });
        let at = Vec::from_iter(positions)[batch];
        site.edit(&file, |bytes| bytes[at..at + 8].copy_from_slice(&offset.to_be_bytes()));
    }
    std::thread::sleep(std::time::Duration::from_millis(1_100));
    west.ok(&format!("mirror link create east --from {}", east.address));
    let check = |(topic, batch, _): (&str, usize, i64)| {
        let create = format!("backup create {topic} --topic {topic} -b {} --timeout 2", east.address);
        site.says(&create, 4, &format!("{topic}-0 cannot be read"));
        let (exit, said) =
            site.run(&format!("consume {topic} -o beginning -e -b {} --timeout 2 -f <%o=%k>", east.address));
        let is_in_place = |number| said.contains(&format!("<{number}={number}>"));
        assert!(exit != 0 && (0..batch * 10).all(is_in_place), "{said}");
        assert!(said.matches('=').count() == batch * 10, "{said}");
        eventually(|| west.extent(topic), |own| *own == Some(0..i64::try_from(batch * 10).unwrap()));
        east.says("doctor", 4, &format!("{topic}-0"));
    };
    std::thread::scope(|scope| cases.into_iter().for_each(|case| drop(scope.spawn(move || check(case)))));
}

#[test]
#[expect(clippy::disallowed_methods, reason = "the broker trusts its appends for a second of real time")]
fn a_record_that_is_changed_on_the_leader_is_read_from_another_replica() {
    let site = Site::new();
    let (nodes, _) = site.start_cluster("data", 3, "--set ottla.scrub.bytes.per.second=0");
    nodes.ok("topic create t -p 1 -r 3");
    nodes.write("t", 0..1, "amount:100");
    let before = nodes.records("t");
    let file = format!("data/node-{}/t-0/00000000000000000000.log", nodes.leader("t").0);
    let intact = std::fs::read(site.path(&file)).unwrap();
    let digit = intact.windows(4).rposition(|bytes| bytes == b":100").unwrap() + 1;
    std::thread::sleep(std::time::Duration::from_millis(1_100));
    site.edit(&file, |bytes| bytes[digit] = b'9');
    assert_eq!(nodes.records("t"), before);
    eventually(|| std::fs::read(site.path(&file)).unwrap_or_default(), |replaced| *replaced == intact);
}
