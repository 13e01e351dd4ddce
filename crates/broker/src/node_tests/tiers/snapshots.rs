//! A cluster returns to a snapshot of its disks or its memory, and the store has what it did afterwards. Ottla then deletes no
//! record of the lost history, and reports it.

use super::orphans::Files;
use super::purges::{SUSPENDED, restorable};
use super::{FILE, REMOTE, Site, tiered};
use base::plant::{Bug, assert_caught};
use cluster::config::ResourceKind;
use cluster::tier::CheckAge;
use wire::ErrorCode;

impl Site {
    /// Leaves node 1 down, with a disk that lacks one more record. Returns the objects with that record.
    pub(super) fn restore_after(&mut self, records: usize) -> Files {
        let snapshot = self.stream(records).disk(1).crash_clone(&mut base::Rng::new(0), 100);
        let earlier = self.store.objects.0.clone();
        let later = self.uploaded_by(|site| site.stream(1).run(0));
        self.kill(1, 100);
        self.store.objects.0.extend(earlier.into_iter().filter(|(path, _)| !tier::is_mutable(path)));
        self.replace_disk(1, snapshot);
        later
    }

    #[track_caller]
    fn keeps_and_reports(&self, lost: &Files) {
        assert!(!lost.is_empty() && self.keeps(lost), "{:#?}", self.log);
        let findings = self.findings(1);
        assert!(
            findings.contains("orphaned objects") || findings.contains("newer than the metadata"),
            "{findings}"
        );
    }
}

/// A site is deterministic, so a second one stands in for the time after the snapshot. Also returns the objects of that time.
pub(super) fn resumed(snapshot: impl Fn() -> Site, lost: impl FnOnce(&mut Site)) -> (Site, Files) {
    let (mut site, mut twin) = (snapshot(), snapshot());
    assert!(site.store.objects.0 == twin.store.objects.0);
    lost(&mut twin);
    let is_new = |path: &String| path.ends_with(".data") && !site.store.objects.0.contains_key(path);
    let later = twin.store.objects.0.iter().filter(|(path, _)| is_new(path));
    let later = later.map(|(path, content)| (path.rsplit('/').next().unwrap().to_owned(), content.clone()));
    let later = later.collect();
    site.store.objects = std::mem::take(&mut twin.store.objects);
    site.run(7);
    (site, later)
}

pub(super) fn with_records() -> Site {
    let mut site = tiered(1, &[1], &format!("{REMOTE} file.delete.delay.ms=30000"));
    site.stream(10);
    site
}

fn deleted(nodes: usize) -> Site {
    restorable(if nodes == 1 { Site::start(&[FILE]) } else { Site::of_voters(FILE) })
}

#[test]
fn restored_disks_keep_a_lost_commit_whatever_is_written_deleted_or_listed() {
    for (records, written, start, lists_nothing) in
        [(10, 0, 0, false), (10, 20, 0, false), (10, 20, 15, false), (10, 20, 15, true), (0, 20, 15, true)]
    {
        let mut site = tiered(1, &[1], REMOTE);
        let lost = site.restore_after(records);
        site.store.lists_nothing = lists_nothing;
        site.bring_up(1);
        site.stream(written).trim(start);
        site.restart(1);
        site.store.lists_nothing = false;
        site.run(200_000);
        site.keeps_and_reports(&lost);
        site.has_exactly(start..i64::try_from(records + written).unwrap());
    }
}

#[test]
fn a_resumed_leader_keeps_what_it_has_uploaded_after_the_snapshot() {
    for (records, written, start) in [(1, 0, 0), (5, 0, 0), (5, 2, 0), (5, 30, 0), (5, 30, 40), (40, 3, 13)] {
        let (mut site, lost) = resumed(with_records, |site| _ = site.stream(records));
        site.stream(written).trim(start);
        site.run(200_000);
        site.keeps_and_reports(&lost);
        site.has_exactly(start..10 + i64::try_from(written).unwrap());
    }
}

#[test]
fn a_resumed_leader_passes_the_manifests_of_the_lost_history() {
    let (mut site, _) = resumed(with_records, |site| _ = site.stream(40));
    site.stream(1).run(70_000);
    let newest = site.store.objects.0.keys().filter_map(|path| tier::parse_manifest_path(path)).max();
    let tiers = site.image().tiers.clone();
    let point = tiers.point(tiers.iter().next().unwrap().id, base::PartitionIndex(0)).unwrap();
    assert_eq!((point.end.0, point.manifest), (11, newest));
}

#[test]
fn a_resumed_leader_stops_if_the_store_has_a_later_term() {
    let (mut site, lost) = resumed(with_records, |site| {
        site.restart(1);
        site.stream(5);
    });
    site.run(200_000);
    site.reports(1, "which is newer than the metadata");
    assert!(site.stream(30).usage(1).tier_end == 10 && site.keeps(&lost));
}

#[test]
fn a_manifest_is_not_rebuilt_from_the_objects_of_two_writers_with_one_term() {
    let mut site = tiered(1, &[1], REMOTE);
    site.stream(20).expire_locally();
    site.kill(1, 100);
    let path = site.data_objects().remove(1);
    let (mut twin, tag) = (path.clone(), path.rfind('-').unwrap() + 5);
    twin.replace_range(tag..tag + 4, "ffff");
    let content = site.store.objects.0[&path].clone();
    site.store.objects.0.insert(twin, content);
    site.store.objects.0.retain(|path, _| !path.contains("/manifests/"));
    site.bring_up(1);
    site.run(100_000);
    assert_eq!(site.read_all(), Err(ErrorCode::KafkaStorageError));
    site.reports(1, "It is not rebuilt");
}

#[test]
fn a_partition_without_remote_records_is_unchecked_until_its_first_sweep() {
    let mut site = with_records();
    site.store.fails = Some(|_| true);
    site.stream(20).trim(25);
    site.restart(1);
    site.run(5_000);
    assert_eq!(site.sweep_age(), Some(CheckAge::Unknown));
    site.store.fails = None;
    site.run(30_000);
    assert_ne!(site.sweep_age(), Some(CheckAge::Unknown));
}

#[test]
fn a_new_topic_does_not_get_the_folder_of_a_lost_one() {
    let create = |site: &mut Site| {
        assert_eq!(site.create("u", &[1], REMOTE), 0);
        site.run(1_000);
        site.image().tiers.active(site.image().topic("u").unwrap().id).unwrap().id
    };
    let mut lost = None;
    let (mut site, _) = resumed(with_records, |site| lost = Some(create(site)));
    assert_ne!(Some(create(&mut site)), lost);
}

#[test]
fn a_snapshot_from_before_the_first_tier_names_the_later_folders() {
    for restarts in [false, true] {
        let (mut site, later) = resumed(
            || Site::start(&[FILE]),
            |site| {
                assert_eq!(site.create("t", &[1], REMOTE), 0);
                site.stream(10);
            },
        );
        restarts.then(|| site.restart(1));
        site.run(if restarts { 2_000 } else { 62_000 });
        assert!(!later.is_empty() && !site.image().tiers.has_marker);
        site.reports(1, site.data_objects()[0].split('/').nth(1).unwrap());
        site.store.objects.0.clear();
        site.run(62_000);
        assert_eq!(site.findings(1), "[]");
    }
}

#[test]
fn an_unused_store_is_unchecked_until_its_first_listing() {
    let mut site = Site::start(&[FILE]);
    site.store.delay = 5_000;
    site.restart(1);
    assert_eq!(site.sweep_age(), Some(CheckAge::Unknown));
    site.run(5_000);
    assert_eq!((site.sweep_age(), &*site.findings(1)), (None, "[]"));
}

#[test]
fn an_unused_store_that_fails_is_reported_unless_snapshots_are_ruled_out() {
    let mut site = Site::start(&[FILE]);
    site.store.fails = Some(|_| true);
    site.run(62_000);
    site.reports(1, "The store fails for the search for unknown folders");
    site.set(ResourceKind::Broker, "", "ottla.remote.purge.suspend.on.cold.start=false");
    site.run(62_000);
    assert_eq!(site.findings(1), "[]");
}

#[test]
fn a_folder_is_not_unknown_once_the_metadata_have_its_tier() {
    let create = |site: &mut Site| {
        assert_eq!(site.create("u", &[1], REMOTE), 0);
        site.run(2_000);
        site.image().tiers.active(site.image().topic("u").unwrap().id).unwrap().id
    };
    let (mut site, mut twin) = (with_records(), with_records());
    twin.run(65_000);
    let tier = create(&mut twin);
    let marker = site.paths(|path| path.ends_with("/marker")).into_iter().next().unwrap();
    let path = marker.replace("marker", &format!("{}/0/latest", tier::tier_folder(tier)));
    site.store.objects.0.insert(path.clone(), "early".into());
    site.run(65_000);
    site.reports(1, "has folders of no tier");
    site.store.objects.0.remove(&path);
    assert_eq!((create(&mut site), site.findings(1)), (tier, "[]".to_owned()));
}

#[test]
fn a_jump_in_time_suspends_a_purge_whatever_the_store_shows() {
    let jumps: [fn(&mut Site); 3] = [
        |site| site.suspend(11_000),
        |site| site.suspend(3_600_000),
        |site| site.clock_offsets.extend((1..=3).map(|id| (id, 30_000))),
    ];
    for (nodes, jump) in jumps.into_iter().flat_map(|jump| [(1, jump), (3, jump)]) {
        let mut site = deleted(nodes);
        let objects = site.data_objects();
        jump(&mut site);
        site.run(300_000);
        assert_eq!(site.data_objects(), objects);
        site.reports(1, SUSPENDED);
        site.confirm_purges();
        site.run(10_000);
        assert!(site.data_objects().is_empty());
    }
}

#[test]
fn a_short_pause_or_one_before_the_deletion_suspends_nothing() {
    let mut site = with_records();
    site.suspend(3_600_000);
    site.run(5_000);
    site.delete("t");
    site.suspend(5_000);
    site.run(100_000);
    assert!(site.data_objects().is_empty() && !site.has_logged(SUSPENDED), "{:#?}", site.log);
}

#[test]
fn the_suspension_after_a_jump_can_be_turned_off() {
    let mut site = deleted(1);
    site.set(ResourceKind::Broker, "", "ottla.remote.purge.suspend.on.cold.start=false");
    site.suspend(60_000);
    site.run(200_000);
    assert!(site.data_objects().is_empty());
}

#[test]
fn without_their_rules_a_snapshot_would_lose_records() {
    assert_caught(Bug::T46, a_manifest_is_not_rebuilt_from_the_objects_of_two_writers_with_one_term);
    assert_caught(Bug::T49, a_resumed_leader_stops_if_the_store_has_a_later_term);
    assert_caught(Bug::T51, a_jump_in_time_suspends_a_purge_whatever_the_store_shows);
    assert_caught(Bug::T61, restored_disks_keep_a_lost_commit_whatever_is_written_deleted_or_listed);
}
