//! Several log directories: placement, moves, and the loss of one.

use super::{Case, Site, Trial, case, check};
use cluster::config::ResourceKind;
use seglog::disk::{Disk, Fault, MemDisk, Operation};
use wire::ErrorCode;
use wire::alter_replica_log_dirs::{AlterReplicaLogDir, AlterReplicaLogDirTopic, AlterReplicaLogDirsRequest};
use wire::describe_log_dirs::{DescribeLogDirsRequest, DescribeLogDirsResult};

const TWO: &str = "log.dirs=data,second";
/// New replicas go to the second directory.
const SECOND: &str = "log.dirs=data,second cordoned.log.dirs=data";

#[rustfmt::skip] // one row per setting
const CASES: &[Case] = &[
    case("replica.alter.log.dirs.io.max.bytes.per.second", "100000", move_takes_ten_seconds),
    case("cordoned.log.dirs", "data", |t| spread(t.with_file(TWO), 4) == [0, 4]),
];

#[test]
fn each_setting_takes_effect() {
    check(CASES);
}

impl Site {
    fn log_dirs(&mut self) -> Vec<DescribeLogDirsResult> {
        self.ask(5, &DescribeLogDirsRequest { topics: None, ..Default::default() }).results
    }

    /// The directories with `t`. That of a future replica has a question mark.
    pub(super) fn places(&mut self) -> String {
        let places = self.log_dirs().into_iter().filter_map(|dir| {
            let partition = dir.topics.iter().find(|topic| topic.name.as_str() == "t")?.partitions.first()?;
            Some(format!("{}{}", dir.log_dir, if partition.is_future_key { "?" } else { "" }))
        });
        places.collect::<Vec<_>>().join(" ")
    }

    pub(super) fn move_to(&mut self, path: &str) -> ErrorCode {
        let topics =
            vec![AlterReplicaLogDirTopic { name: "t".into(), partitions: vec![0], ..Default::default() }];
        let dirs = vec![AlterReplicaLogDir { path: path.into(), topics, ..Default::default() }];
        let response = self.ask(2, &AlterReplicaLogDirsRequest { dirs, ..Default::default() });
        ErrorCode::from_code(response.results[0].partitions[0].error_code)
    }

    /// A cluster with `t` in the first directory of node 1.
    fn with_topic(file: &str, replicas: &[i32]) -> Self {
        let mut site =
            Self::start(&vec![format!("{TWO} log.segment.bytes=1048576 {file}").as_str(); replicas.len()]);
        site.create("t", replicas, "");
        assert_eq!(site.move_to("data"), ErrorCode::None);
        site.run(1_000);
        site
    }

    fn damage(&self, id: usize) -> Vec<String> {
        self.node(id)
            .unwrap()
            .shared
            .health
            .findings()
            .iter()
            .map(|(_, finding)| finding.to_string())
            .collect()
    }
}

/// The directories on a disk whose names begin with those of `t`.
pub(super) fn directories(disk: &MemDisk) -> Vec<String> {
    disk.list("").unwrap().into_iter().map(|entry| entry.name).filter(|name| name.starts_with("t-")).collect()
}

/// Creates topics, and counts those in each directory.
fn spread(mut site: Site, count: usize) -> Vec<usize> {
    (0..count).for_each(|number| assert_eq!(site.create(&format!("new{number}"), &[], ""), 0));
    let count =
        |dir: DescribeLogDirsResult| dir.topics.iter().filter(|topic| topic.name.starts_with("new")).count();
    site.log_dirs().into_iter().map(count).collect()
}

fn move_takes_ten_seconds(trial: &Trial) -> bool {
    let mut site = trial.with_file(TWO);
    site.fill(20, 50_000);
    let target = if site.places() == "data" { "second" } else { "data" };
    site.move_to(target);
    let took = site.timed(|site| {
        site.wait("moved", |cluster| cluster.log.iter().any(|line| line.contains("has moved")))
    });
    (9_000..12_000).contains(&took)
}

#[test]
fn new_replicas_are_spread_by_free_space() {
    let mut site = Site::start(&[TWO]);
    site.disk(1).set_capacity(Some(100 << 20));
    site.other_disk(1, "second").set_capacity(Some(300 << 20));
    assert_eq!(spread(site, 12), [3, 9]);
}

#[test]
fn a_broker_takes_replicas_until_all_of_its_directories_are_cordoned() {
    let mut site = Site::with_topic("", &[1]);
    let (code, message) = site.try_set(ResourceKind::Broker, "1", "cordoned.log.dirs=third");
    assert!(code == ErrorCode::InvalidRequest as i16 && message.contains("third is not among"), "{message}");
    site.set(ResourceKind::Broker, "1", "cordoned.log.dirs=second/");
    assert_eq!(site.log_dirs().iter().map(|dir| dir.is_cordoned).collect::<Vec<_>>(), [false, true]);
    assert_eq!(
        (site.move_to("second"), site.move_to("third")),
        (ErrorCode::InvalidReplicaAssignment, ErrorCode::LogDirNotFound)
    );
    assert_eq!(site.create("a", &[], ""), 0);
    site.set(ResourceKind::Broker, "1", "cordoned.log.dirs=second,data");
    assert_eq!(site.create("b", &[], ""), ErrorCode::InvalidReplicationFactor as i16);
    assert_eq!(site.create("b", &[1], ""), ErrorCode::InvalidReplicaAssignment as i16);
}

#[test]
fn a_wildcard_cordons_a_broker() {
    let mut site = Site::start(&["cordoned.log.dirs=*"]);
    assert_eq!(site.create("t", &[], ""), ErrorCode::InvalidReplicationFactor as i16);
    site.set(ResourceKind::Broker, "1", "cordoned.log.dirs=");
    assert_eq!(site.create("t", &[], ""), 0);
    site.set(ResourceKind::Broker, "1", "cordoned.log.dirs=*");
    assert_eq!(site.create("u", &[], ""), ErrorCode::InvalidReplicationFactor as i16);
}

#[test]
fn a_leader_and_a_follower_move_while_records_are_written() {
    let mut site = Site::with_topic("replica.alter.log.dirs.io.max.bytes.per.second=1000000", &[1, 2]);
    site.fill(30, 100_000);
    let before = site.partition().clone();
    site.via = 2;
    let other = if site.places() == "data" { "second" } else { "data" };
    site.move_to(other);
    site.via = 1;
    site.move_to("second");
    assert_eq!(site.places(), "data second?");
    (0..100).for_each(|_| site.fill(1, 10_000).run(50));
    assert_eq!((site.places().as_str(), site.count(), site.partition()), ("second", 130, &before));
    assert_eq!((directories(site.disk(1)), site.replica(2).end.0), (Vec::new(), 130));
    site.kill(1, 0);
    site.bring_up(1);
    site.via = 2;
    assert_eq!((site.places().as_str(), site.replica(1).end.0), (other, 130));
}

#[test]
fn a_move_is_cancelled_by_a_request_for_the_present_directory_and_by_a_deletion() {
    for is_deleted in [false, true] {
        let mut site = Site::with_topic("replica.alter.log.dirs.io.max.bytes.per.second=100000", &[1]);
        site.fill(20, 50_000).move_to("second");
        site.run(2_000);
        assert_eq!(directories(site.other_disk(1, "second")).len(), 1);
        assert_eq!(if is_deleted { site.delete("t") } else { site.move_to("data").code() }, 0);
        site.run(20_000);
        assert_eq!(directories(site.other_disk(1, "second")), [""; 0]);
        assert_eq!(site.places(), if is_deleted { "" } else { "data" });
    }
}

#[test]
fn no_record_is_lost_whichever_operation_of_a_move_fails() {
    for (skipped, failing) in (0..).flat_map(|skipped| ["data", "second"].map(|disk| (skipped, disk))) {
        let mut site = Site::with_topic("", &[1]);
        site.fill(3, 600_000).run(100);
        let disk = if failing == "data" { site.disk(1).clone() } else { site.other_disk(1, failing).clone() };
        disk.fail_from(Some(disk.operations() + skipped));
        site.tolerates_fatal = true;
        site.move_to("second");
        site.run(500);
        let has_moved = site.log.iter().any(|line| line.contains("has moved to second"));
        site.kill(1, if skipped % 2 == 0 { 0 } else { 50 });
        site.bring_up(1);
        site.fill(1, 10).run(1_000);
        assert_eq!(site.count(), 4, "{skipped} on {failing}: {:#?}", site.log);
        let all = [directories(site.disk(1)), directories(site.other_disk(1, "second"))].concat();
        assert_eq!(
            all.iter().filter(|name| !name.ends_with("-stray")).count(),
            1,
            "{skipped} on {failing}: {all:?}"
        );
        if has_moved && failing == "second" {
            return assert!(skipped > 20, "{skipped}");
        }
    }
}

#[test]
fn a_failed_disk_costs_its_replicas_and_a_new_one_gets_them_back() {
    let mut site = Site::start(&[SECOND, "", ""]);
    site.create("t", &[1, 2, 3], "");
    site.fill(3, 100).other_disk(1, "second").inject(Operation::Sync, 0, Fault::Io);
    assert_ne!(site.write_aged(0, b"", None), 0, "the flush has failed");
    site.run(1_000);
    assert_eq!(site.log_dirs()[1].error_code, ErrorCode::KafkaStorageError.code());
    assert!(site.has_logged("The log directory second is offline") && site.is_serving(1));
    assert_eq!((site.leader(), site.partition().isr.len()), (Some(2), 2));
    site.via = 2;
    let count = site.fill(1, 100).count();
    site.take_down(1);
    *site.other_disk(1, "second") = MemDisk::new();
    site.bring_up(1);
    site.run(5_000);
    assert_eq!((site.partition().isr.len(), site.replica(1).end.0), (3, count.into()));
}

#[test]
fn a_replica_on_a_missing_disk_does_not_begin_empty() {
    for is_listed in [true, false] {
        let mut site = Site::start(&[SECOND]);
        site.create("t", &[1], "");
        site.fill(3, 100).kill(1, 0);
        let disk = std::mem::take(site.other_disk(1, "second"));
        site.edit_file(1, "log.dirs", if is_listed { "data,second" } else { "data" });
        site.bring_up(1);
        assert_eq!(site.write_aged(0, b"", None), ErrorCode::NotLeaderOrFollower.code());
        let remedy = if is_listed { "second was found empty" } else { "Bring its disk back" };
        assert!(site.damage(1)[0].contains(remedy), "{:?}", site.damage(1));
        site.kill(1, 0);
        *site.other_disk(1, "second") = disk;
        site.edit_file(1, "log.dirs", "data,second");
        site.bring_up(1);
        assert_eq!((site.fill(1, 100).count(), site.damage(1).len()), (4, 0));
    }
}

#[test]
fn the_mount_point_of_a_missing_disk_gets_no_new_partitions() {
    let mut site = Site::start(&[SECOND]);
    site.create("t", &[1], "");
    site.fill(3, 100).kill(1, 0);
    *site.other_disk(1, "second") = MemDisk::new();
    site.edit_file(1, "cordoned.log.dirs", "");
    for topic in ["u", "v"] {
        site.bring_up(1);
        site.create(topic, &[1], "");
        site.create(&topic.repeat(2), &[1], "");
        assert_eq!(site.log_dirs()[1].topics, []);
        site.kill(1, 0);
    }
}

#[test]
fn a_crowded_directory_is_relieved() {
    let mut site = Site::with_topic("", &[1]);
    site.fill(30, 100_000).run(10_000);
    assert_eq!(site.places(), "data");
    let space = site.disk(1).space().unwrap();
    site.disk(1).set_capacity(Some((space.total - space.free) * 6 / 5));
    site.run(10_000);
    assert_eq!((site.places().as_str(), site.count()), ("second", 30));
}

#[test]
fn a_crowded_broker_is_relieved_and_gets_no_new_replicas() {
    let mut site = Site::start(&["leader.imbalance.check.interval.seconds=20", ""]);
    site.create("t", &[2], "");
    site.via = 2;
    site.fill(30, 100_000).run(100);
    let space = site.disk(2).space().unwrap();
    site.disk(2).set_capacity(Some((space.total - space.free) * 6 / 5));
    site.run(8_000);
    (0..2).for_each(|number| assert_eq!(site.create(&format!("new{number}"), &[], ""), 0));
    let leaders: Vec<_> = site.image().topics().map(|topic| topic.partitions[0].replicas[0].0).collect();
    assert_eq!(leaders, [1, 1, 2]);
    site.run(60_000);
    site.via = 1;
    assert_eq!((site.leader(), site.count()), (Some(1), 30));
}
