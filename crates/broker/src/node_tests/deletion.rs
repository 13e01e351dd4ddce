//! Deleted files stay for a while, and a deleted topic can be restored from them.

use super::disks::directories;
use super::site::pairs;
use super::{Case, Site, case, check};
use cluster::config::ResourceKind;
use seglog::disk::Disk as _;
use seglog::durable::{read_small, write_small};
use wire::ErrorCode;
use wire::describe_deleted_topics::{DescribeDeletedTopicsRequest, RetainedTopic};
use wire::restore_topic::{RestoreTopicRequest, RestoredConfig, RestoredPartition};

#[rustfmt::skip] // one row per setting
const CASES: &[Case] = &[
    case("file.delete.delay.ms log.segment.delete.delay.ms", "5000", |t| (5..8).contains(&topic_stays(t.node()))),
    case("file.delete.delay.ms log.segment.delete.delay.ms", "5000", |t| (5..8).contains(&segments_stay(t.with_file("log.retention.check.interval.ms=100")))),
];

#[test]
fn each_setting_takes_effect() {
    check(CASES);
}

/// The seconds until something is gone.
fn seconds(site: &mut Site, is_there: impl Fn(&Site) -> bool) -> usize {
    (0..100).take_while(|_| (is_there(site), site.run(1_001)).0).count()
}

fn topic_stays(mut site: Site) -> usize {
    site.fill(1, 10).delete("t");
    seconds(&mut site, |site| !directories(site.disk(1)).is_empty())
}

fn segments_stay(mut site: Site) -> usize {
    site.fill(1, 10).set(ResourceKind::Topic, "t", "retention.ms=1");
    site.run(200);
    seconds(&mut site, |site| {
        site.disk(1).list("t-0").unwrap().iter().any(|file| file.name.ends_with(".log.deleted"))
    })
}

impl Site {
    pub(super) fn deleted(&mut self) -> Vec<RetainedTopic> {
        self.run(200);
        self.ask(0, &DescribeDeletedTopicsRequest::default()).topics
    }

    /// Restores a topic as `t`, from the files of one broker.
    pub(super) fn restore(&mut self, topic: &RetainedTopic, source: i32) -> ErrorCode {
        self.restore_with(topic, source, "")
    }

    /// The same with settings.
    pub(super) fn restore_with(&mut self, topic: &RetainedTopic, source: i32, settings: &str) -> ErrorCode {
        let configs = pairs(settings).into_iter().map(|(name, value)| RestoredConfig {
            name: name.into(),
            value: value.into(),
            ..Default::default()
        });
        let partitions = topic.partitions.iter().map(|partition| RestoredPartition {
            replicas: partition.replicas.clone(),
            source,
            leader_epoch: partition.leader_epoch,
            ..Default::default()
        });
        let (name, deleted_topic_id) = ("t".into(), topic.topic_id);
        let request = RestoreTopicRequest {
            name,
            deleted_topic_id,
            configs: configs.collect(),
            partitions: partitions.collect(),
            ..Default::default()
        };
        let code = self.ask(0, &request).error_code;
        self.run(2_000);
        ErrorCode::from_code(code)
    }
}

#[test]
fn a_topic_is_restored_after_a_power_failure_with_a_replica_that_was_behind() {
    let file =
        "log.dirs=data,second cordoned.log.dirs=data log.segment.delete.delay.ms=600000 log.retention.ms=-1";
    let mut site = Site::start(&[file; 3]);
    site.create("t", &[1, 2, 3], "");
    site.fill(2, 10).take_down(3);
    site.fill(3, 10).delete("t");
    let deleted = site.deleted().remove(0);
    assert_eq!((&deleted.partitions[0].complete[..], deleted.partitions[0].end_offset), (&[1, 2][..], 5));
    site.kill(1, 0);
    site.bring_up(1);
    site.bring_up(3);
    assert_eq!(site.deleted(), std::slice::from_ref(&deleted));
    assert_eq!(
        (site.restore(&deleted, 1), site.restore(&deleted, 1)),
        (ErrorCode::None, ErrorCode::TopicAlreadyExists)
    );
    assert_eq!((site.fill(1, 10).count(), site.partition().isr.len(), site.replica(3).end.0), (6, 3, 6));
    site.kill(1, 0);
    site.bring_up(1);
    site.run(600_000);
    assert_eq!((site.count(), directories(site.other_disk(3, "second"))), (6, vec!["t-0".to_owned()]));
}

#[test]
fn a_topic_that_was_deleted_while_its_only_broker_was_down_is_restored() {
    let mut site = Site::start(&["", ""]);
    site.create("t", &[2], "");
    site.via = 2;
    site.fill(3, 10).take_down(2);
    site.via = 1;
    site.delete("t");
    site.bring_up(2);
    site.via = 2;
    let deleted = site.deleted().remove(0);
    assert_eq!((site.restore(&deleted, 2), site.count()), (ErrorCode::None, 3));
}

#[test]
fn a_broker_that_has_missed_the_deletion_and_the_restore_keeps_its_files() {
    let mut site = Site::start(&["ottla.metadata.snapshot.entries=2"; 3]);
    site.create("t", &[1, 2, 3], "");
    site.fill(3, 10).take_down(3);
    site.delete("t");
    let deleted = site.deleted().remove(0);
    assert_eq!(site.restore(&deleted, 1), ErrorCode::None);
    (0..20).for_each(|number| assert_eq!(site.create(&format!("u{number}"), &[1], ""), 0));
    site.bring_up(3);
    site.run(120_000);
    assert_eq!((site.replica(3).end.0, directories(site.disk(3))), (3, vec!["t-0".to_owned()]));
}

#[test]
fn a_partition_that_was_restored_empty_is_restored_again_under_another_name() {
    let mut site = Site::start(&["", ""]);
    site.create("t", &[2], "");
    site.via = 2;
    site.fill(3, 10).delete("t");
    let deleted = site.deleted().remove(0);
    let restore = |site: &mut Site, name: &str, (broker, source)| {
        let partitions = vec![RestoredPartition { replicas: vec![broker], source, ..Default::default() }];
        let (name, deleted_topic_id) = (name.into(), deleted.topic_id);
        let request = RestoreTopicRequest { name, deleted_topic_id, partitions, ..Default::default() };
        ErrorCode::from_code(site.ask(0, &request).error_code)
    };
    assert_eq!(restore(&mut site, "empty", (1, -1)), ErrorCode::None);
    assert_eq!(restore(&mut site, "t", (2, 2)), ErrorCode::None);
    assert_eq!(restore(&mut site, "again", (2, 2)), ErrorCode::InvalidRequest);
    site.run(2_000);
    assert_eq!(site.count(), 3);
}

#[test]
fn a_leader_whose_files_are_gone_does_not_begin_empty() {
    let mut site = Site::start(&["log.segment.delete.delay.ms=1000", ""]);
    site.create("t", &[1, 2], "");
    site.fill(3, 10).delete("t");
    let deleted = site.deleted().remove(0);
    site.run(3_000);
    assert_eq!(site.restore(&deleted, 1), ErrorCode::None);
    assert_eq!(
        (site.write_aged(0, b"", None), site.replica(2).end.0),
        (ErrorCode::NotLeaderOrFollower.code(), 3)
    );
}

#[test]
fn the_oldest_deleted_topic_goes_first_when_the_disk_is_short_of_space() {
    let mut site = Site::start(&[""]);
    for bytes in [500_000, 400_000] {
        site.create("t", &[1], "");
        site.fill(1, bytes).delete("t");
    }
    let mut deleted = site.deleted();
    deleted.sort_by_key(|topic| topic.deleted_at_ms);
    let space = site.disk(1).space().unwrap();
    site.disk(1).set_capacity(Some(space.total - space.free + 50_000));
    site.run(2_000);
    assert!(site.deleted() == deleted[1..] && site.has_logged("removed early, because the disk is short"));
}

#[test]
fn a_directory_of_no_topic_is_reported_until_it_is_gone() {
    let mut site = Site::start(&[""]);
    site.kill(1, 100);
    site.disk(1).create_dir("lost-0").unwrap();
    site.bring_up(1);
    let findings = |site: &Site| format!("{:?}", site.node(1).unwrap().shared.health.findings());
    site.run(100_000);
    assert!(findings(&site).contains("data/lost-0, 1 in all"), "{}", findings(&site));
    site.disk(1).remove_dir("lost-0").unwrap();
    site.run(40_000);
    assert_eq!(findings(&site), "[]");
}

#[test]
fn a_directory_that_was_put_back_is_never_deleted() {
    for (delay, is_created_again) in [(0, false), (0, true), (60_000, false)] {
        let mut site = Site::start(&[&format!("log.segment.delete.delay.ms={delay}")]);
        site.create("t", &[1], "");
        site.fill(3, 10).run(100);
        let names = ["t-0/00000000000000000000.log", "t-0/partition.metadata"];
        let backup = names.map(|name| read_small(site.disk(1), name).unwrap().unwrap());
        site.delete("t");
        site.run(500);
        site.kill(1, 100);
        site.disk(1).create_dir("t-0").unwrap();
        names.iter().zip(&backup).for_each(|(name, bytes)| write_small(site.disk(1), name, bytes).unwrap());
        site.bring_up(1);
        assert!(site.has_logged("t-0 belongs to no topic; it is left alone. `ottla storage import`"));
        if is_created_again {
            site.create("t", &[1], "");
        }
        site.run(70_000);
        let kept = directories(site.disk(1)).pop().unwrap();
        assert_eq!(
            read_small(site.disk(1), &names[0].replace("t-0", &kept)).unwrap().as_ref(),
            Some(&backup[0])
        );
    }
}
