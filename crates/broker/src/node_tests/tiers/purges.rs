//! A snapshot has a topic as deleted, and the topic may have been restored since.

use super::{FILE, REMOTE, Site, Trial, tiered};
use base::plant::{Bug, assert_caught};
use cluster::config::ResourceKind;
use wire::ErrorCode;

pub(super) const SUSPENDED: &str = "Purges are suspended";

pub(super) fn restorable(mut site: Site) -> Site {
    assert_eq!(site.create("t", &[1], &format!("{REMOTE} file.delete.delay.ms=120000")), 0);
    site.run(500);
    site.stream(20).delete("t");
    site.run(2_000);
    site
}

/// Leaves one node or three voters down, with disks from before the topic was restored and got so many more records.
fn before_restore(nodes: usize, records: usize) -> Site {
    let mut site = restorable(if nodes == 1 { Site::start(&[FILE]) } else { Site::of_voters(FILE) });
    let snapshots =
        Vec::from_iter((1..=nodes).map(|id| site.disk(id).crash_clone(&mut base::Rng::new(0), 100)));
    let (deleted, earlier) = (site.deleted().remove(0), site.store.objects.0.clone());
    assert_eq!(site.restore(&deleted, 1), ErrorCode::None);
    site.run(5_000);
    // The deletion of the replaced manifest is still pending.
    site.stream(records)
        .store
        .objects
        .0
        .extend(earlier.into_iter().filter(|(path, _)| path.contains("/manifests/")));
    for (id, snapshot) in (1..).zip(snapshots) {
        site.kill(id, 100);
        site.replace_disk(id, snapshot);
    }
    site
}

impl Site {
    pub(super) fn confirm_purges(&mut self) {
        self.set(ResourceKind::Broker, "", "ottla.remote.purge.suspended=false");
    }

    fn omit_later_term(&mut self) {
        self.store.unlisted = self.paths(|path| path.contains("/0000000002-"));
        assert!(!self.store.unlisted.is_empty());
    }
}

#[test]
fn a_cold_start_suspends_a_purge_whatever_the_store_shows() {
    for (nodes, records) in [(1, 0), (1, 10), (3, 0), (3, 10)] {
        let mut site = before_restore(nodes, records);
        site.store.unlisted = site.paths(|path| path.contains("/0000000002-"));
        let objects = site.data_objects();
        (1..=nodes).for_each(|id| site.start(id));
        site.all_serve();
        site.run(200_000);
        // The suspension outlasts every process that has seen the cold start.
        (1..=nodes).for_each(|id| site.restart(id));
        site.run(200_000);
        assert_eq!(site.data_objects(), objects);
        site.reports(1, SUSPENDED);
        site.reports(1, objects[0].split('/').nth(1).unwrap());
    }
}

#[test]
fn overdue_purges_go_on_once_they_are_confirmed() {
    let mut site = restorable(Site::start(&[FILE]));
    site.restart(1);
    assert_eq!(site.create("t", &[1], &format!("{REMOTE} file.delete.delay.ms=60000")), 0);
    site.run(500);
    site.stream(5).delete("t");
    site.run(200_000);
    site.reports(1, SUSPENDED);
    site.confirm_purges();
    site.run(10_000);
    assert_eq!((site.data_objects(), site.findings(1)), (Vec::new(), "[]".to_owned()));
}

#[test]
fn a_rolling_restart_suspends_nothing() {
    for (has_voters, pause) in
        [(true, 0), (true, 100), (true, 500), (true, 15_000), (false, 0), (false, 15_000)]
    {
        let mut site = restorable(if has_voters { Site::of_voters(FILE) } else { Site::start(&[FILE; 3]) });
        for id in 1..=3 {
            site.kill(id, 100);
            site.run(pause);
            site.bring_up(id);
        }
        assert!(!site.data_objects().is_empty());
        site.run(130_000);
        assert!(site.data_objects().is_empty() && !site.has_logged(SUSPENDED), "{:#?}", site.log);
    }
}

#[test]
fn a_cold_start_does_not_suspend_the_purge_of_a_disabled_tier() {
    let mut site = tiered(1, &[1], &format!("{REMOTE} file.delete.delay.ms=60000"));
    site.stream(20).set(ResourceKind::Topic, "t", "remote.log.delete.on.disable=true");
    site.set(ResourceKind::Topic, "t", "remote.storage.enable=false");
    site.restart(1);
    assert!(!site.data_objects().is_empty());
    site.run(100_000);
    assert!(site.data_objects().is_empty());
}

pub(super) fn goes_on_after_a_cold_start(trial: &Trial) -> bool {
    let mut site = trial.tiered("file.delete.delay.ms=20000");
    site.stream(20).delete("t");
    site.restart(1);
    site.run(60_000);
    site.data_objects().is_empty()
}

/// The operator confirms the purge by mistake, and no catalog shows the later commits.
fn spares_a_restored_topic(change_store: fn(&mut Site)) {
    let mut site = before_restore(1, 10);
    change_store(&mut site);
    let objects = site.data_objects();
    site.store.objects.0.retain(|path, _| !path.ends_with(tier::CATALOG));
    site.bring_up(1);
    site.confirm_purges();
    site.run(200_000);
    assert_eq!((site.data_objects(), site.image().tiers.iter().count()), (objects, 0));
    site.reports(1, "has folders of no tier");
}

#[test]
fn a_listed_later_term_stops_a_purge() {
    spares_a_restored_topic(|site| {
        site.omit_later_term();
        let first = site.data_objects().remove(0);
        let upload = site.store.objects.0[&first].clone();
        site.store.objects.0.insert(first.replace("/0000000001-", "/0000000002-"), upload);
    });
}

#[test]
fn without_their_rules_a_restored_topic_would_be_purged() {
    assert_caught(Bug::T36, a_listed_later_term_stops_a_purge);
    assert_caught(Bug::T45, a_cold_start_suspends_a_purge_whatever_the_store_shows);
}
