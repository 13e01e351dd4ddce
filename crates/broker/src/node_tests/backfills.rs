//! The retention of records whose timestamps are old when they arrive.

use super::tiers::{REMOTE, tiered};
use super::{Case, Site, case, check};
use base::plant::{Bug, assert_caught};
use cluster::config::ResourceKind;
use seglog::disk::Disk as _;

const EIGHT_DAYS: i64 = 8 * 24 * 3_600_000;
const FILE: &str = "log.retention.ms=60000 log.retention.check.interval.ms=1000";

#[rustfmt::skip] // one row per setting
const CASES: &[Case] = &[
    case("ottla.retention.arrival.time.enable", "false", |t| backfill(&mut t.with_file(FILE)).count_after(3_000) == 0),
];

#[test]
fn each_setting_takes_effect() {
    check(CASES);
}

fn backfill(site: &mut Site) -> &mut Site {
    (0..3).for_each(|_| assert_eq!(site.write_aged(EIGHT_DAYS, b"key", Some(b"value")), 0));
    site
}

fn one_node(file: &str) -> Site {
    let mut site = Site::start(&[file]);
    site.create("t", &[1], "");
    site
}

impl Site {
    fn count_after(&mut self, millis: u64) -> i32 {
        self.run(millis);
        self.count()
    }
}

#[test]
fn a_backfill_is_kept_for_the_retention_time_across_a_restart() {
    let mut site = one_node(FILE);
    assert_eq!(backfill(&mut site).count_after(30_000), 3);
    site.kill(1, 0);
    site.bring_up(1);
    assert_eq!(site.count_after(15_000), 3);
    assert_eq!(site.count_after(20_000), 0, "the restart has not renewed the arrival time");
}

#[test]
fn each_segment_has_its_own_arrival_time() {
    let mut site = one_node(&format!("{FILE} log.roll.ms=1000"));
    backfill(&mut site).run(30_000);
    assert_eq!(backfill(&mut site).count_after(35_000), 3);
    assert_eq!(site.count_after(30_000), 0);
}

#[test]
fn a_backfill_outlasts_the_loss_of_its_arrival_time() {
    for is_corrupt in [false, true] {
        let mut site = one_node(FILE);
        backfill(&mut site).run(if is_corrupt { 20_000 } else { 0 });
        site.kill(1, 0);
        if is_corrupt {
            site.disk(1).flip_bit("arrival-times", 20 * 8).unwrap();
        }
        site.bring_up(1);
        assert_eq!((site.count_after(45_000), site.count_after(20_000)), (3, 0));
    }
}

#[test]
fn the_segments_of_an_earlier_release_go_by_their_timestamps() {
    let mut site = one_node(FILE);
    backfill(&mut site).run(20_000);
    let node = site.node(1).unwrap();
    crate::close(&node.shared, &node.latest_view);
    site.kill(1, 100);
    site.disk(1).remove("arrival-times").unwrap();
    site.bring_up(1);
    assert_eq!(site.count_after(3_000), 0);
    assert_eq!(backfill(&mut site).count_after(3_000), 3);
}

#[test]
fn the_directory_of_an_earlier_release_gets_the_file_only_at_level_17() {
    for (level, has_file) in [(16, false), (17, true)] {
        let mut site = one_node(&format!("{FILE} {}={level}", crate::test_cluster::EARLIER_LEVEL));
        backfill(&mut site);
        site.kill(1, 100);
        site.disk(1).remove("arrival-times").unwrap();
        site.bring_up(1);
        backfill(&mut site).run(3_000);
        assert_eq!(site.disk(1).list("").unwrap().iter().any(|file| file.name == "arrival-times"), has_file);
    }
}

#[test]
fn a_new_replica_keeps_a_backfill_at_least_as_long_as_its_source() {
    let mut site = Site::start(&[FILE; 2]);
    site.create("t", &[1], "");
    backfill(&mut site).run(20_000);
    site.reassign(&[2]);
    site.via = 2;
    assert_eq!((site.count_after(38_000), site.count_after(30_000)), (3, 0));
}

#[test]
fn the_objects_of_a_backfill_are_kept_unless_only_timestamps_count() {
    for counts_arrival in [true, false] {
        let mut site = tiered(1, &[1], &format!("{REMOTE} retention.ms=60000"));
        backfill(&mut site).run(30_000);
        assert_eq!(
            (site.offset(-4).unwrap(), site.offset(-2).unwrap()),
            (3, 0),
            "only the store has the records"
        );
        site.set(ResourceKind::Broker, "", &format!("ottla.retention.arrival.time.enable={counts_arrival}"));
        site.run(20_000);
        assert_eq!(site.offset(-2).unwrap(), if counts_arrival { 0 } else { 3 });
        site.run(15_000);
        assert_eq!(site.offset(-2).unwrap(), 3);
    }
}

#[test]
fn without_their_rules_a_backfill_would_expire_at_once() {
    assert_caught(Bug::B50, a_backfill_is_kept_for_the_retention_time_across_a_restart);
    assert_caught(Bug::B51, a_backfill_outlasts_the_loss_of_its_arrival_time);
    assert_caught(Bug::T63, the_objects_of_a_backfill_are_kept_unless_only_timestamps_count);
}
