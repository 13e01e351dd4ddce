//! Follows the sections of `docs/operating/recovery.md` about damage, mistakes and disks with a real node.

use crate::harness::{NodeProcess, OTTLA, dev, eventually, free_address, run};
use std::io::Write as _;
use std::ops::Range;
use std::path::PathBuf;
use std::process::Command;

const MICROSECONDS_UNTIL_2026: i64 = 1_767_225_600_000_000;
const METADATA: &str = "__cluster_metadata-0";

struct Node {
    process: Option<NodeProcess>,
    directory: tempfile::TempDir,
    addresses: [String; 2],
    /// The names of its log directories.
    log_dirs: &'static [&'static str],
}

impl Node {
    fn new() -> Self {
        Self::with(&["data"])
    }

    fn with(log_dirs: &'static [&'static str]) -> Self {
        let addresses = [(); 2].map(|()| free_address());
        let mut node = Self { process: None, directory: tempfile::tempdir().unwrap(), addresses, log_dirs };
        node.start();
        node
    }

    fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    fn start(&mut self) {
        let dirs: Vec<_> = self.log_dirs.iter().map(|name| self.path(name).display().to_string()).collect();
        let addresses = self.addresses.each_ref().map(String::as_str);
        self.process =
            Some(dev::start_in(dirs.join(",").as_ref(), addresses, &["offsets.topic.num.partitions=1"]).0);
    }

    fn stop(&mut self) {
        self.process.take().unwrap().stop();
    }

    /// The exit code of a command, and all that it prints.
    fn run(&self, command: &str, input: &str) -> (i32, String) {
        let (code, out, err) = run(
            Command::new(OTTLA)
                .args(command.split(' '))
                .env("OTTLA_BOOTSTRAP_SERVER", &self.addresses[0])
                .current_dir(&self.directory),
            input,
        );
        (code, out + &err)
    }

    #[track_caller]
    fn says(&self, command: &str, exit: i32, text: &str) -> String {
        let (code, said) = self.run(command, "");
        assert!(code == exit && said.contains(text), "{command}: {code}, {said}");
        said
    }

    fn get(&self, path: &str) -> String {
        let mut socket = std::net::TcpStream::connect(&self.addresses[1]).unwrap();
        write!(socket, "GET {path} HTTP/1.0\r\nHost: {}\r\n\r\n", self.addresses[1]).unwrap();
        std::io::read_to_string(socket).unwrap()
    }

    /// Each record has its offset as its value. The producer is idempotent.
    fn produce(&self, topic: &str, offsets: Range<i64>) {
        let lines: Vec<_> = offsets.map(|offset| format!("{offset}\n")).collect();
        assert_eq!(self.run(&format!("produce {topic} -p 0"), &lines.concat()).0, 0);
    }

    #[track_caller]
    fn has(&self, topic: &str, ranges: &[Range<i64>]) {
        let expected: Vec<_> =
            ranges.iter().cloned().flatten().map(|offset| format!("{offset}={offset};")).collect();
        assert_eq!(
            self.run(&format!("consume {topic} -o beginning -e -f %o=%v;"), ""),
            (0, expected.concat())
        );
    }

    /// Flips a bit so many bytes into the batch that has an offset. Returns the offsets of that batch.
    fn damage(&self, partition: &str, offset: i64, at: usize) -> Range<i64> {
        let files = std::fs::read_dir(self.path(&format!("data/{partition}")))
            .unwrap()
            .map(|entry| entry.unwrap().path());
        let file = files.filter(|file| file.extension().is_some_and(|kind| kind == "log")).max().unwrap();
        let (mut bytes, mut position) = (std::fs::read(&file).unwrap(), 0);
        loop {
            let number = |field: Range<usize>| {
                bytes[position..][field].iter().fold(0, |sum, byte| sum << 8 | i64::from(*byte))
            };
            let offsets = number(0..8)..number(0..8) + number(23..27) + 1;
            if offsets.contains(&offset) {
                bytes[position + at] ^= 4;
                std::fs::write(file, bytes).unwrap();
                return offsets;
            }
            position += 12 + usize::try_from(number(8..12)).unwrap();
        }
    }

    /// The offset of the last entry of the metadata log whose dump has a text.
    fn entry_with(&self, text: &str) -> i64 {
        let dump = self.says(&format!("storage dump data {METADATA}"), 0, text);
        let (_, line) = dump[..dump.rfind(text).unwrap()].rsplit_once("offset=").unwrap();
        line.split(' ').next().unwrap().parse().unwrap()
    }
}

fn copy(from: &std::path::Path, to: &std::path::Path) {
    let _absent = std::fs::remove_dir_all(to);
    assert!(Command::new("cp").arg("-a").args([from, to]).status().unwrap().success());
}

#[test]
fn a_removed_open_segment_and_corrupt_base_offsets_cost_no_record() {
    let mut node = Node::new();
    node.produce("t", 0..10);
    std::fs::remove_file(node.path("data/t-0/00000000000000000000.log")).unwrap();
    (1..3).for_each(|round| node.produce("t", round * 10..round * 10 + 10));
    node.stop();
    node.says("storage verify data", 0, "damage: 0");
    node.damage("t-0", 15, 5);
    node.damage(METADATA, 2, 5);
    node.says("storage repair data --dry-run", 0, "t-0 keeps the offsets");
    node.says("storage verify data", 4, "damage: 2");
    assert!(!node.says("storage repair data", 0, "logs repaired: 2").contains("loses"));
    node.says("storage verify data", 0, "damage: 0");
    node.start();
    node.has("t", &[0..10, 10..30]);
}

#[test]
fn last_batches_that_are_raised_beyond_the_flush_point_are_damage() {
    let mut node = Node::new();
    (0..5).for_each(|round| node.produce("t", round * 10..round * 10 + 10));
    node.stop();
    let last = node.damage("t-0", 49, 6);
    let lost = node.damage("t-0", last.start - 1, 6).start;
    node.says("storage verify data", 4, &format!("t-0: offsets {lost} to 49"));
    node.says("storage dump data t-0", 4, &format!("DAMAGED offsets {lost} to 49"));
    node.says("storage repair data", 0, "logs repaired: 1");
    node.start();
    node.produce("t", 50..60);
    node.has("t", &[0..lost, 50..60]);
}

#[test]
fn a_damaged_batch_is_set_aside_and_all_others_are_read() {
    const LENGTH: usize = 10;
    const RECORD: usize = 64;
    let mut node = Node::new();
    (0..5).for_each(|round| node.produce("t", round * 10..round * 10 + 10));
    node.says("doctor", 0, "");
    node.says("storage repair data", 1, "stop the node first");
    node.stop();
    node.says("storage verify data", 0, "damage: 0");
    let (second, first) = (node.damage("t-0", 49, RECORD), node.damage("t-0", 15, LENGTH));

    node.start();
    let said = eventually(|| node.run("cluster info", ""), |(exit, _)| *exit == 4).1;
    assert!(said.contains("t-0 is damaged") && said.contains("ottla storage repair"), "{said}");
    node.says("doctor --output json", 4, r#"{"severity":"fault","check":"damage","broker":1,"#);
    assert!(node.get("/metrics").contains(r#"ottla_health_faults{check="damage"} 1"#));
    let health = node.get("/ui/api/health");
    assert!(health.contains(r#""verdict":"bad""#) && health.contains("t-0 is damaged"), "{health}");
    node.stop();

    node.says("storage verify data", 4, "damage: 2");
    node.says("storage dump data t-0", 4, &format!("offsets={}-", first.end));
    assert!(!node.says("storage dump data t-0 --from 20", 4, "offsets=20-").contains("offsets=0-"));
    node.says("storage repair data --last-replica t-9", 3, "no partition t-9");
    node.says("storage repair data --dry-run", 0, "t-0 loses offset");
    node.says("storage verify data --output json", 4, r#""path":"t-0""#);
    node.says("storage repair data", 0, "logs repaired: 1");
    node.says("storage repair data", 0, "logs repaired: 0");
    assert_eq!(std::fs::read_dir(node.path("data/damaged/t-0")).unwrap().count(), 2);
    node.start();
    node.produce("t", 50..60);
    node.has("t", &[0..first.start, first.end..second.start, second.end..60]);
    node.says("cluster info", 0, "0 without a leader");
}

#[test]
fn the_scrubber_finds_a_damaged_record_which_is_not_served_until_the_repair() {
    let mut node = Node::new();
    (0..3).for_each(|round| node.produce("t", round * 10..round * 10 + 10));
    let lost = node.damage("t-0", 15, 64);
    node.says("config set --broker 1 ottla.scrub.interval.ms=1000", 0, "");
    let said = eventually(|| node.run("doctor", ""), |(exit, _)| *exit == 4).1;
    assert!(said.contains("t-0 is damaged at offsets") && said.contains("ottla storage repair"), "{said}");
    node.says("consume t -o beginning -e --timeout 2", 1, "t-0 cannot be read: KAFKA_STORAGE_ERROR");
    node.says(&format!("consume t -p 0 -o {} -e", lost.end), 0, "29");
    node.stop();
    node.says("storage repair data", 0, "t-0 loses offset");
    node.start();
    node.produce("t", 30..40);
    let pass =
        || node.get("/metrics").lines().find(|line| line.starts_with("ottla_scrub_pass")).map(str::to_owned);
    for _ in 0..2 {
        let before = pass();
        eventually(pass, |after| *after != before);
    }
    node.says("doctor", 0, "");
    node.has("t", &[0..lost.start, lost.end..40]);
}

#[test]
fn damaged_batches_are_taken_from_a_copy_that_is_damaged_elsewhere() {
    let mut node = Node::new();
    (0..4).for_each(|round| node.produce("t", round * 10..round * 10 + 10));
    node.stop();
    let other = "data/t-0.0123456789abcdef0123456789abcdef.0-replaced";
    copy(&node.path("data/t-0"), &node.path("whole"));
    let shared = node.damage("t-0", 35, 64);
    copy(&node.path("data/t-0"), &node.path(other));
    let lost = node.damage("t-0", 15, 64);
    let said = node.says(&format!("storage repair data --from {other}"), 1, "does not have all");
    assert!(said.contains(&format!("gets the offsets {} to {}", lost.start, lost.end - 1)), "{said}");
    node.says("storage repair data --from whole", 1, "rename it to TOPIC-N");
    std::fs::rename(node.path("whole"), node.path("t-0")).unwrap();
    node.says("storage repair data --from t-0 --dry-run", 0, &format!("gets the offsets {}", shared.start));
    node.says("storage verify data", 4, "damage: 1");
    node.says("storage repair data --from t-0", 0, "logs repaired: 1");
    node.start();
    node.produce("t", 40..50);
    node.has("t", std::slice::from_ref(&(0..50)));
}

#[test]
fn an_older_copy_of_a_partition_is_accepted_and_no_offset_is_used_twice() {
    let mut node = Node::new();
    node.produce("t", 0..10);
    node.stop();
    copy(&node.path("data/t-0"), &node.path("backup"));
    node.start();
    node.produce("t", 10..20);
    node.stop();
    std::fs::remove_dir_all(node.path("data/t-0")).unwrap();
    node.says("storage repair data", 4, "its directory is missing, with the offsets 0 to 19");
    copy(&node.path("backup"), &node.path("data/t-0"));
    node.says("storage repair data", 0, "t-0 loses offsets 10 to 19: missing");
    node.start();
    node.has("t", std::slice::from_ref(&(0..10)));
    node.produce("t", 20..30);
    node.has("t", &[0..10, 20..30]);
}

#[test]
fn whichever_entry_of_the_metadata_is_damaged_all_records_are_read_and_new_ones_are_written() {
    let mut node = Node::new();
    for command in [
        "topic create gone",
        "topic create t",
        "topic delete gone",
        "topic create later -c retention.ms=77777777",
    ] {
        node.says(command, 0, "");
    }
    node.produce("t", 0..10);
    node.stop();
    node.start();
    node.produce("t", 10..20);
    node.says("topic alter t -p 2", 0, "");
    node.stop();
    copy(&node.path("data"), &node.path("whole"));
    let cases = [
        (node.entry_with("FeatureLevel"), ""),
        (node.entry_with("RegisterBroker"), ""),
        (node.entry_with(r#"name: "t", id"#), "topic t is adopted"),
        (node.entry_with("ProducerIds"), "producer ids continue at "),
        (node.entry_with("term="), "partition t-1 is adopted"),
    ];
    for (offset, text) in cases {
        copy(&node.path("whole"), &node.path("data"));
        node.damage(METADATA, offset, 62);
        node.says(
            &format!("dev --data-dir data --listen {} --http {}", node.addresses[0], node.addresses[1]),
            1,
            "ottla storage",
        );
        node.says("storage verify data", 4, &format!("{METADATA}: offset {offset}: "));
        node.says("storage repair data --dry-run", 0, text);
        let repaired = node.says("storage repair data", 0, text);
        if text.starts_with("producer ids") {
            let next = repaired.split_once(text).unwrap().1.split(|sign: char| !sign.is_ascii_digit()).next();
            assert!(next.unwrap().parse::<i64>().unwrap() > MICROSECONDS_UNTIL_2026, "{repaired}");
        }
        node.says("storage verify data", 0, "damage: 0");
        node.start();
        node.produce("t", 20..30);
        node.has("t", std::slice::from_ref(&(0..30)));
        node.says("topic describe later", 0, "retention.ms=77777777");
        node.says("topic describe gone", 3, "");
        let described = node.says("topic describe t --output json", 0, r#""partition":1"#);
        assert_eq!(described.contains("retention.ms"), text.starts_with("topic"), "{described}");
        node.stop();
    }
}

#[test]
fn a_topic_keeps_its_records_if_its_creation_and_the_deletion_of_its_predecessor_are_lost() {
    let mut node = Node::new();
    for command in ["topic create t", "topic delete t", "topic create t", "topic create later"] {
        node.says(command, 0, "");
    }
    node.produce("t", 0..10);
    node.stop();
    for offset in [node.entry_with("RemoveTopic"), node.entry_with(r#"name: "t", id"#)] {
        node.damage(METADATA, offset, 62);
    }
    node.says("storage repair data", 0, "topic t is adopted");
    node.start();
    node.produce("t", 10..20);
    node.has("t", std::slice::from_ref(&(0..20)));
}

#[test]
fn dead_letters_are_restored_by_a_second_run_but_never_by_a_guess() {
    let node = Node::new();
    node.says("topic create t", 0, "");
    node.says("topic create __dlq.t -c errors.deadletterqueue.group.enable=true", 0, "");
    node.says("topic delete __dlq.t", 0, "");
    eventually(|| node.run("topic restore", "").1, |listing| listing.contains("__dlq.t"));
    node.says("topic restore t", 0, "restored __dlq.t");

    for command in ["topic delete t", "topic create t", "topic delete t"] {
        node.says(command, 0, "");
    }
    let listing = eventually(|| node.run("topic restore", "").1, |listing| listing.lines().count() == 4);
    let id = listing.lines().last().unwrap().split_whitespace().nth(1).unwrap();
    node.says(&format!("topic restore t --id {id}"), 1, "`ottla topic restore __dlq.t --as __dlq.t --id ID`");
    node.says("topic describe t", 0, "");
    node.says("topic describe __dlq.t", 3, "");
}

#[test]
fn a_deleted_topic_is_restored_with_its_records_and_settings() {
    let mut node = Node::new();
    node.says("topic create t -p 2 -c retention.ms=77777777", 0, "");
    node.produce("t", 0..10);
    node.says("topic delete t", 0, "");
    node.says("topic restore t --dry-run", 0, "nothing was changed");
    node.stop();
    node.start();
    node.says("topic restore --output json", 0, r#"{"name":"t","#);
    node.says("topic restore u", 3, "ottla backup restore");
    node.says("topic restore t", 0, "restored t");
    node.says("topic describe t", 0, "retention.ms=77777777");
    node.produce("t", 10..20);
    node.has("t", std::slice::from_ref(&(0..20)));

    node.says("topic delete t", 0, "");
    node.says("topic create t", 0, "");
    node.says("topic restore t", 1, "--as NAME");
    node.says("topic delete t", 0, "");
    let listing = eventually(|| node.run("topic restore", "").1, |listing| listing.lines().count() == 3);
    node.says("topic restore t", 2, "--id");
    let id = listing.lines().nth(1).unwrap().split_whitespace().nth(1).unwrap();
    node.says(&format!("topic restore t --id {id} --as old"), 0, "restored old");
    node.stop();
    node.start();
    node.produce("old", 20..30);
    node.has("old", std::slice::from_ref(&(0..30)));
}

#[test]
fn a_node_outlives_a_disk_whose_records_are_back_with_it() {
    let mut node = Node::with(&["data", "second"]);
    let topics = ["a", "b"];
    topics.iter().for_each(|topic| node.produce(topic, 0..10));
    let [safe, lost] = if node.path("second/b-0").exists() { topics } else { ["b", "a"] };
    assert!(node.path(&format!("data/{safe}-0")).exists() && node.path(&format!("second/{lost}-0")).exists());
    copy(&node.path("second"), &node.path("unmounted"));
    std::fs::remove_dir_all(node.path("second")).unwrap();
    eventually(
        || node.run("doctor", "").1,
        |said| said.contains("second is offline") && said.contains("Bring its disk back"),
    );
    assert!(node.get("/metrics").contains(r#"second"} 1"#));
    node.produce(safe, 10..20);
    node.stop();
    node.start();
    eventually(|| node.run("doctor", "").1, |said| said.contains(&format!("the only replicas of {lost}-0")));
    node.says(&format!("topic describe {lost} --timeout 2"), 4, "LOG END OFFSET");
    node.stop();
    copy(&node.path("unmounted"), &node.path("second"));
    node.start();
    node.produce(lost, 10..20);
    topics.iter().for_each(|topic| node.has(topic, std::slice::from_ref(&(0..20))));
    node.says("cluster info", 0, "0 without a leader");

    node.stop();
    node.says("storage verify data,second", 0, "damage: 0");
    node.says("storage verify second", 1, "give all of log.dirs");
    node.says(&format!("storage dump data,second {lost}-0"), 0, "offsets=10-");
    node.says("storage verify data", 4, "lacks partitions of this node");
    std::fs::rename(node.path("data/quorum-state"), node.path("kept")).unwrap();
    node.says("storage repair data", 1, "the node has partitions in other directories");
    std::fs::rename(node.path("kept"), node.path("data/quorum-state")).unwrap();
    let partition = |dir: &str| node.path(&format!("{dir}/{lost}-0"));
    std::fs::rename(partition("second"), partition("data")).unwrap();
    std::fs::remove_dir_all(node.path("second")).unwrap();
    node.says("storage repair data", 4, "a copy in data, with the log end offset 20");
    node.says(
        &format!("storage repair data --last-replica {lost}-0 --dry-run"),
        0,
        "continues with the copy",
    );
    std::fs::remove_dir_all(partition("data")).unwrap();
    node.says("storage repair data", 4, &format!("with --last-replica {lost}-0"));
    node.says(&format!("storage repair data --last-replica {lost}-0"), 0, "begins again at offset 0");
    node.start();
    node.produce(lost, 0..5);
    node.has(lost, std::slice::from_ref(&(0..5)));
}
