//! Watches the log directories: closes the replicas of one that has failed, and has them surveyed.

use super::{Storage, partitions};
use crate::job::{Fate, Survey, Surveyed, Upkeep};
use crate::node::view::ViewChanges;
use crate::owner::effects::{Effects, Level};
use base::{Instant, Now, Span, Uuid};
use cluster::config::is_balanced;
use seglog::dir::JournalPlan;
use std::sync::PoisonError;
use std::sync::atomic::Ordering;

const SURVEY_EVERY: Span = Span::from_secs(5);

#[derive(Debug, Default)]
pub(super) struct Disks {
    /// The directories whose failure is logged, by their position.
    offline: Vec<usize>,
    is_surveying: bool,
    next_survey: Instant,
    /// Until the directories may use it.
    journal: Option<JournalPlan>,
    stores_arrivals: bool,
}

impl Disks {
    pub(super) fn new(journal: JournalPlan) -> Self {
        Self { journal: Some(journal), ..Self::default() }
    }
}

impl Storage {
    /// Lets the directories use journals, and store arrival times once no rollback can bring a release without them.
    pub(super) fn use_finalized_formats(&mut self) {
        if self.image.has_level_17() && !std::mem::replace(&mut self.disks.stores_arrivals, true) {
            self.shared.directories.online().for_each(|dir| dir.store_arrivals());
        }
        if let Some(plan) = self.disks.journal.take() {
            self.shared.directories.online().for_each(|dir| dir.use_journal(plan));
        }
    }

    /// The directories that are online and not cordoned. If there are none, a replica that the controller has assigned anyway goes to
    /// the first.
    pub(super) fn directories_for_new_replicas(&self) -> Vec<Uuid> {
        let all = self.shared.directories.all().iter().zip(self.view.cordons());
        all.filter(|(_, is_cordoned)| !is_cordoned)
            .filter_map(|(directory, _)| Some(directory.online()?.0))
            .collect()
    }

    /// Closes the replicas in directories that have failed, and reports them as lost.
    pub(super) fn close_failed_directories(&mut self, fx: &mut Effects) {
        let shared = self.shared.clone();
        for (at, directory) in shared.directories.all().iter().enumerate().skip(1) {
            if let Some(why) = directory.failure().filter(|_| !self.disks.offline.contains(&at)) {
                self.disks.offline.push(at);
                fx.log(
                    Level::Error,
                    format!("The log directory {} is offline, with its replicas: {why}", directory.path),
                );
                self.close_offline_replicas(fx);
            }
        }
    }

    /// Also needed after a job has opened or moved replicas, which may have ended after the failure was noticed.
    pub(super) fn close_offline_replicas(&mut self, fx: &mut Effects) {
        if self.disks.offline.is_empty() {
            return;
        }
        let (before, mut replicas, mut closed) = (self.view.clone(), self.view.replicas.clone(), Vec::new());
        for (key, replica) in before.replicas.iter().filter(|(_, replica)| replica.dir().fenced().is_some()) {
            replicas.remove_mut(key);
            closed.push((*key, replica));
            self.damage.add_closed(*key);
        }
        if closed.is_empty() {
            return;
        }
        self.publish(
            replicas,
            ViewChanges {
                partitions: closed.iter().map(|(key, _)| *key).collect(),
                ..ViewChanges::default()
            },
            fx,
        );
        for (_, replica) in closed {
            let discard = partitions::discard(replica, Fate::Reopen, &mut self.local.transit, fx);
            self.start_discards(discard, fx);
        }
    }

    /// Forgets the directories of replicas that are no longer on this node.
    pub(super) fn forget_replicas(&self) {
        if self.is_current {
            let is_gone = |key| !partitions::is_on(&self.image, key, self.node.config.node_id);
            self.shared.directories.forget(is_gone, |(topic, _)| self.image.topic_by_id(topic).is_some());
        }
    }

    /// A single node with one directory has nothing to balance, and no directory to outlive.
    pub(super) fn survey_when_due(&mut self, now: Now, fx: &mut Effects) {
        let is_needed = self.shared.directories.are_several() || self.image.brokers().nth(1).is_some();
        if self.disks.is_surveying || !is_needed {
            return;
        }
        if now.mono < self.disks.next_survey {
            return fx.wake(self.disks.next_survey);
        }
        (self.disks.is_surveying, self.disks.next_survey) = (true, now.mono + SURVEY_EVERY);
        let mut allowed = self.directories_for_new_replicas();
        allowed.retain(|id| !self.shared.directories.is_mount_point(*id));
        let free_percent = self.local.settings.tiers.free_percent;
        let survey = Survey { view: self.view.clone(), now: now.mono, allowed, free_percent };
        fx.jobs.push(Upkeep::Survey(survey).into());
    }

    pub(super) fn surveyed(&mut self, Surveyed { load, traffic, is_full, relief }: Surveyed) {
        self.disks.is_surveying = false;
        self.shared.is_disk_full.store(is_full, Ordering::Relaxed);
        *self.shared.load.lock().unwrap_or_else(PoisonError::into_inner) = load;
        *self.shared.traffic.lock().unwrap_or_else(PoisonError::into_inner) = Some(traffic);
        let (own, directories) = (self.node.config.node_id, &self.shared.directories);
        // While files are copied or removed, the free space is not what it will be.
        let is_settled = self.mover.is_idle() && self.local.removals == 0;
        if let Some((key, target)) =
            relief.filter(|_| is_settled && self.image.with_layers(own, &self.node.fixed, is_balanced))
        {
            directories.set_target(key, Some(target));
        }
    }
}
