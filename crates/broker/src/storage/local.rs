//! The partitions of this node. Jobs open and close them as the metadata require; then the other owners get a new view.

use super::live_settings::LiveSettings;
use super::partitions::{InTransit, Key, Remaining, Target};
use super::{FULL_RETRY, Storage, partitions};
use crate::job::{Deletions, Job, OpenPartitions, OpenedPartitions, Wanted};
use crate::node::view::{Replicas, View, ViewChanges};
use crate::owner::effects::{Effects, Level};
use crate::owner::mail::{Mail, everything};
use base::{Instant, Now, Span, TopicId};
use cluster::config::{ResourceKind, TopicConfig};
use cluster::{Delta, Image};
use replica::Replica;
use seglog::PartitionName;
use std::cell::RefCell;
use std::collections::BTreeSet;
use std::sync::{Arc, PoisonError};

/// Partitions that one job opens and makes durable together. Several jobs run side by side.
const OPENED_TOGETHER: usize = 500;

/// The state of this node's partitions besides the view.
#[derive(Debug)]
pub(super) struct Local {
    pub(super) settings: LiveSettings,
    pub(super) transit: InTransit,
    /// Jobs that open partitions, by number.
    jobs: BTreeSet<u64>,
    last_job: u64,
    /// Topics with partitions that are not open yet, and when that is tried next.
    pub(super) unopened: Option<(Instant, Vec<TopicId>)>,
    /// Jobs that lacked disk space, memory or open files, and when they are run again.
    postponed: Option<(Instant, Vec<Job>)>,
    /// Topics whose deletion is not carried out yet: their directories may be deleted.
    pub(super) removed: Deletions,
    /// The directories have been searched for leftovers since the start.
    pub(super) has_swept: bool,
    pub(super) strays: super::strays::Strays,
    /// The log already says that partitions wait.
    has_logged_waiting: bool,
    /// Deleted partitions whose directories still exist.
    pub(super) removals: usize,
    /// The partitions have their roles from metadata that are not older than this start.
    pub(super) has_roles: bool,
    /// The metadata that have been applied to the partitions.
    applied: Option<Image>,
    pub(super) next_retention: Instant,
    /// A pass of retention is under way.
    pub(super) is_retaining: bool,
    /// The settings of the last topic.
    latest_config: RefCell<Option<Arc<TopicConfig>>>,
}

impl Local {
    pub(super) fn new(now: Now, retention_check: Span, settings: LiveSettings) -> Self {
        Self {
            settings,
            transit: InTransit::default(),
            jobs: BTreeSet::new(),
            last_job: 0,
            unopened: None,
            postponed: None,
            removed: Deletions::new(),
            has_swept: false,
            strays: super::strays::Strays::default(),
            has_logged_waiting: false,
            latest_config: RefCell::default(),
            removals: 0,
            has_roles: false,
            applied: None,
            next_retention: now.mono + retention_check,
            is_retaining: false,
        }
    }

    /// The numbers of the first job that still opens partitions, and of the last one that was started.
    pub(super) fn opening_jobs(&self) -> (Option<u64>, u64) {
        (self.jobs.first().copied(), self.last_job)
    }
}

impl Storage {
    /// Opens and closes partitions as the metadata require, and publishes a view. Of the topics in the delta, only
    /// partitions that have changed since the last call are looked at.
    pub(super) fn apply_delta(&mut self, delta: &Delta, now: Now, fx: &mut Effects) {
        self.apply_changes(delta, false, now, fx);
    }

    /// Opens what is not open yet of these topics.
    pub(super) fn open_missing_of(&mut self, topics: Vec<TopicId>, now: Now, fx: &mut Effects) {
        self.apply_changes(&Delta { topics, ..Delta::default() }, true, now, fx);
    }

    fn target<'a>(&'a self, before: Option<&'a Image>, opens_missing: bool) -> Target<'a> {
        Target {
            node: &self.node,
            shared: &self.shared,
            image: &self.image,
            before,
            opens_missing,
            producer_expiration: self.local.settings.upkeep.producer_id_expiration,
            latest_config: &self.local.latest_config,
            damaged: self.damage.partitions(),
            is_current: self.is_current,
            has_roles: self.local.has_roles,
        }
    }

    /// Puts this broker's settings in force. True if those of any topic may have changed with them.
    fn update_settings(&mut self, delta: &Delta) -> bool {
        let is_altered = delta.configs.iter().any(|resource| resource.kind == ResourceKind::Broker);
        let before = self.local.settings;
        if is_altered || !delta.brokers.is_empty() {
            self.local.settings = LiveSettings::of(&self.node, &self.image);
        }
        if is_altered || self.local.applied.is_none() {
            self.shared.throttles.set(self.local.settings.throttle_rates);
        }
        let level = |image: &Image| image.feature_level(cluster::controller::OTTLA_VERSION);
        let is_upgraded =
            self.local.applied.as_ref().is_some_and(|applied| level(applied) != level(&self.image));
        is_altered || self.local.settings != before || is_upgraded
    }

    fn apply_changes(&mut self, delta: &Delta, opens_missing: bool, now: Now, fx: &mut Effects) {
        let configures_all = self.update_settings(delta);
        self.note_deletions(delta, now, fx);
        let applied = self.local.applied.take();
        let mut before = applied.as_ref();
        let mut replicas = self.view.replicas.clone();
        let all;
        let mut delta = delta;
        if !self.local.has_roles && self.is_registered {
            self.local.has_roles = true;
            all = Delta { topics: everything(&self.image).topics, ..delta.clone() };
            (delta, before) = (&all, None);
        }
        let mut transit = core::mem::take(&mut self.local.transit);
        let sent = fx.mail.len();
        let target = self.target(before, opens_missing);
        target.apply_tiers(delta, &replicas, (now, fx));
        let remaining = partitions::apply(&target, delta, &mut replicas, &mut transit, (now, fx));
        target.configure(delta, configures_all, &replicas, (now, fx));
        self.local.transit = transit;
        self.local.applied = Some(self.image.clone());
        // These messages have to come after the view that names the new leader.
        let new_mail = fx.mail.split_off(sent);
        self.damage.found(&remaining, &replicas, &self.image, self.node.config.node_id);
        let touched = self.start_jobs(remaining, now, fx);
        if touched.iter().any(|key| !partitions::is_on(&self.image, *key, self.node.config.node_id))
            || !delta.removed.is_empty()
        {
            self.forget_replicas();
        }
        let changes = ViewChanges {
            partitions: touched,
            removed: delta.removed.clone(),
            brokers_changed: !delta.brokers.is_empty(),
        };
        self.publish(replicas, changes, fx);
        fx.mail.extend(new_mail);
        self.tiers_changed(delta);
    }

    /// Starts the jobs that are needed, and schedules retries. Returns the partitions that changed.
    fn start_jobs(&mut self, remaining: Remaining, now: Now, fx: &mut Effects) -> Vec<Key> {
        let Remaining { wanted, discards, topics, touched, .. } = remaining;
        self.start_opening(wanted, now, fx);
        self.start_discards(discards, fx);
        self.open_later(&topics, now.mono + FULL_RETRY);
        touched
    }

    fn start_opening(&mut self, wanted: Vec<Wanted>, now: Now, fx: &mut Effects) {
        for partitions in wanted.chunks(OPENED_TOGETHER) {
            self.local.last_job += 1;
            self.local.jobs.insert(self.local.last_job);
            fx.jobs.push(Job::Open(Box::new(OpenPartitions {
                number: self.local.last_job,
                partitions: partitions.to_vec(),
                removed: self.local.removed.clone(),
                current: self.is_current.then(|| self.image.clone()),
                allowed: self.directories_for_new_replicas(),
                now,
            })));
        }
    }

    /// Partitions are open, or cannot be opened.
    pub(super) fn opened(&mut self, opened: OpenedPartitions, now: Now, fx: &mut Effects) {
        let OpenedPartitions { number, logs, replaced, removals, lines } = opened;
        self.local.jobs.remove(&number);
        fx.log.extend(lines);
        self.remove_files(removals, fx);
        let mut replicas = self.view.replicas.clone();
        let mut transit = core::mem::take(&mut self.local.transit);
        let mut remaining = Remaining { replaced, ..Remaining::default() };
        let sent = fx.mail.len();
        for (opening, log) in logs {
            let key = (opening.topic, opening.index);
            transit.opening.remove(&key);
            if let Some(name) = PartitionName::new(&opening.name, opening.index) {
                transit.names.remove(&name);
            }
            remaining.touched.push(key);
            let target = self.target(None, false);
            match log {
                Ok(log) => {
                    let places = (&mut replicas, &mut transit);
                    target.add_opened(opening, log, places, (now, fx), &mut remaining);
                }
                Err(error) => target.open_failed(&opening, &error, &transit, fx, &mut remaining),
            }
        }
        self.local.transit = transit;
        let new_mail = fx.mail.split_off(sent);
        self.log_waiting(remaining.reason.take(), fx);
        self.damage.found(&remaining, &replicas, &self.image, self.node.config.node_id);
        let mut touched = self.start_jobs(remaining, now, fx);
        touched.sort_unstable();
        self.publish(replicas, ViewChanges { partitions: touched, ..ViewChanges::default() }, fx);
        fx.mail.extend(new_mail);
        self.open_blocked(now, fx);
    }

    /// Lets the replicas lead. The view has their coordinators loaded.
    pub(super) fn tails_recovered(&mut self, replicas: &[Arc<Replica>], now: Now, fx: &mut Effects) {
        let partitions = Vec::from_iter(replicas.iter().map(|replica| (replica.topic, replica.index)));
        for replica in replicas {
            if let Some(state) =
                self.image.topic_by_id(replica.topic).and_then(|it| it.partition(replica.index))
            {
                fx.with_replica(|fx| replica.apply_state(self.node.config.node_id, state, now.mono, fx));
            }
            self.tiers.hurry((replica.topic, replica.index));
        }
        self.publish(self.view.replicas.clone(), ViewChanges { partitions, ..ViewChanges::default() }, fx);
    }

    /// Names have become free: opens the partitions that wait for them.
    pub(super) fn open_blocked(&mut self, now: Now, fx: &mut Effects) {
        if !self.local.transit.blocked.is_empty() {
            let blocked = core::mem::take(&mut self.local.transit.blocked);
            self.open_missing_of(blocked.into_iter().collect(), now, fx);
        }
    }

    /// Logs once why partitions wait, until a job has opened all of its partitions.
    fn log_waiting(&mut self, reason: Option<String>, fx: &mut Effects) {
        if let Some(reason) = &reason
            && !self.local.has_logged_waiting
        {
            fx.log(Level::Error, format!("Partitions cannot be opened, which is tried again: {reason}"));
        }
        self.local.has_logged_waiting = reason.is_some();
    }

    /// Runs a job again later: it lacked something that there may be more of by then.
    pub(super) fn postpone(&mut self, job: Job, now: Now, fx: &mut Effects) {
        let at = now.mono + FULL_RETRY;
        let (due, jobs) = self.local.postponed.get_or_insert_with(|| (at, Vec::new()));
        jobs.push(job);
        fx.wake(*due);
    }

    /// Runs the jobs again that were postponed.
    pub(super) fn run_postponed(&mut self, now: Now, fx: &mut Effects) {
        match self.local.postponed.take() {
            Some((at, jobs)) if at <= now.mono => fx.jobs.extend(jobs),
            Some((at, jobs)) => {
                fx.wake(at);
                self.local.postponed = Some((at, jobs));
            }
            None => {}
        }
    }

    /// All metadata have been replayed: opens partitions that had to wait for that, and closes those that were deleted
    /// or moved.
    pub(super) fn clean_up(&mut self, now: Now, fx: &mut Effects) {
        if let Some((_, topics)) = self.local.unopened.take() {
            self.open_missing_of(topics, now, fx);
        }
        let mut replicas = self.view.replicas.clone();
        let own = self.node.config.node_id;
        let transit = &mut self.local.transit;
        let moved = partitions::close_moved(own, &self.image, &mut replicas, transit, fx);
        if !moved.touched.is_empty() {
            let partitions = self.start_jobs(moved, now, fx);
            self.publish(replicas, ViewChanges { partitions, ..ViewChanges::default() }, fx);
        }
        self.forget_replicas();
        self.find_leftovers(fx);
    }

    /// Sends a new view with its changes to all owners.
    pub(super) fn publish(&mut self, replicas: Replicas, changes: ViewChanges, fx: &mut Effects) {
        self.view = Arc::new(View {
            node: self.node.clone(),
            image: Arc::new(self.image.clone()),
            replicas,
            is_registered: self.is_registered,
            departures: self.departures.clone(),
            changes: Arc::new(changes),
        });
        *self.latest_view.lock().unwrap_or_else(PoisonError::into_inner) = self.view.clone();
        self.shared.mirrors.view_changed();
        let view = self.view.clone();
        view.changes.partitions.iter().for_each(|key| self.track_tier(*key));
        for reader in &self.readers {
            fx.mail.push((*reader, Mail::View(self.view.clone())));
        }
    }
}
