//! The storage owner: opens, closes and deletes the partitions of this node as the metadata require, applies retention, drives
//! tiers, schedules compaction and scrubbing, and has damaged replicas replaced. The work on the disk is done by jobs.
//!
//! It publishes every view, so that the metadata and the replicas in a view always agree, and partitions have their roles before
//! any other owner learns of them. It applies the updates of the metadata owner and reports its progress.

mod background;
mod deletion;
mod disks;
mod live_settings;
mod local;
mod mover;
mod partitions;
mod repair;
mod scrubber;
mod strays;
mod tiers;

use crate::job::{Fate, JobDone, UpkeepDone};
use crate::node::departures::Departures;
use crate::node::shared::Shared;
use crate::node::view::{Node, View, ViewChanges};
use crate::owner::Owner;
use crate::owner::effects::{Effects, Input, OwnerLoop};
use crate::owner::mail::{Change, Mail, MetadataMail, StorageMail, StorageProgress, Update};
use base::{Instant, Now, Rng, Span};
use cluster::Image;
use deletion::Purge;
use disks::Disks;
use live_settings::LiveSettings;
use local::Local;
use mover::Mover;
use repair::Damage;
use scrubber::Scrubber;
use seglog::dir::JournalPlan;
use std::collections::VecDeque;
use std::sync::{Arc, Mutex};
use tiers::Tiers;

/// How long work waits before it is tried again on a full disk.
const FULL_RETRY: Span = Span::from_millis(100);

/// How often a node at its limit of producer ids looks for idle ones.
const EVICT_EVERY: Span = Span::from_secs(30);

/// The owner of the partitions' files.
#[derive(Debug)]
pub(crate) struct Storage {
    node: Arc<Node>,
    shared: Arc<Shared>,
    /// The metadata of the last update, and what came with them.
    image: Image,
    departures: Departures,
    is_current: bool,
    is_registered: bool,
    is_serving: bool,
    view: Arc<View>,
    /// The same, for code outside of the owners.
    latest_view: Arc<Mutex<Arc<View>>>,
    /// Owners that receive every new view.
    readers: Vec<Owner>,
    local: Local,
    /// Partitions whose files are damaged.
    damage: Damage,
    scrubber: Scrubber,
    disks: Disks,
    mover: Mover,
    purge: Purge,
    tiers: Tiers,
    /// When idle producers may be evicted again; `None` while that runs.
    next_eviction: Option<Instant>,
    /// Updates whose partitions are being opened, each with the last job that it waits for.
    opening: VecDeque<(u64, u64)>,
    /// What the metadata owner was told last.
    reported: StorageProgress,
    /// The number of the last update.
    published: u64,
}

impl OwnerLoop for Storage {
    fn handle(&mut self, now: Now, input: Input, fx: &mut Effects) {
        match input {
            Input::Mail(Mail::Storage(mail)) => self.mail(now, mail, fx),
            Input::Mail(Mail::ControllerReply { ticket: tiers::PROPOSALS, .. }) => self.tiers.proposed(),
            Input::Mail(Mail::ControllerReply { reply, .. }) => self.damage_reported(now, &reply, fx),
            Input::JobDone(done) => self.job_done(now, done, fx),
            Input::Tick => {}
            Input::Mail(_)
            | Input::Connected { .. }
            | Input::Frame { .. }
            | Input::Closed { .. }
            | Input::LinkUp { .. }
            | Input::LinkFrame { .. }
            | Input::LinkDown { .. } => {
                fx.fatal = Some("the storage owner was sent another owner's input".into())
            }
        }
        self.close_failed_directories(fx);
        self.report_damage(now, fx);
        self.publish_damage();
        self.open_when_due(now, fx);
        self.run_postponed(now, fx);
        // Until then, topics may have settings that were replaced long ago, and that keep fewer records.
        if self.local.has_roles {
            self.apply_retention(now, fx);
            self.maintain_partitions(now, fx);
            self.scrub_when_due(now, fx);
            self.adopt_retained(now.mono, fx);
            self.drive_tiers(now, fx);
        }
        if self.is_serving {
            self.take_inventory_when_due(now, fx);
            self.remove_replaced(fx);
            self.purge_when_due(now, fx);
            self.search_strays_when_due(now.mono, fx);
            self.evict_producers_when_due(now, fx);
            self.move_when_due(now, fx);
            self.survey_when_due(now, fx);
        }
        self.report_progress(fx);
    }
}

impl Storage {
    /// `view` has no replicas yet.
    pub(crate) fn new(
        view: Arc<View>,
        shared: Arc<Shared>,
        readers: Vec<Owner>,
        (journal, sizes): (JournalPlan, tier::Sizes),
        rng: Rng,
        now: Now,
    ) -> Self {
        let (node, image) = (view.node.clone(), Image::clone(&view.image));
        Self {
            tiers: Tiers::new(&node, sizes, rng),
            local: Local::new(now, node.config.log.retention_check_interval, LiveSettings::of(&node, &image)),
            node,
            shared,
            image,
            departures: Departures::default(),
            is_current: false,
            is_registered: false,
            is_serving: false,
            latest_view: Arc::new(Mutex::new(view.clone())),
            view,
            readers,
            damage: Damage::default(),
            scrubber: Scrubber::new(now),
            disks: Disks::new(journal),
            mover: Mover::default(),
            purge: Purge::default(),
            next_eviction: Some(Instant::ZERO),
            opening: VecDeque::new(),
            reported: StorageProgress::default(),
            published: 0,
        }
    }

    /// Where the latest view can always be found.
    pub(crate) fn latest_view(&self) -> Arc<Mutex<Arc<View>>> {
        self.latest_view.clone()
    }

    fn mail(&mut self, now: Now, mail: StorageMail, fx: &mut Effects) {
        match mail {
            StorageMail::Update(update) => self.update(*update, now, fx),
            // Maintenance runs after every input.
            StorageMail::MaintenanceDue => {}
            StorageMail::ReadFailed(replica) => self.scrubber.suspect(replica, now),
            StorageMail::StartOver(replica, epoch) => self.retain_follower(&replica, epoch, now, fx),
            StorageMail::Reopen(replica) => self.reopen(&replica, Fate::Reopen, now, fx),
            StorageMail::CopyAgain(replica, epoch) => self.copy_again(&replica, epoch, now, fx),
            StorageMail::TailsRecovered(replicas) => self.tails_recovered(&replicas, now, fx),
            StorageMail::RecordsLost(loss) => self.records_lost(*loss, fx),
            StorageMail::Damaged(replica) => self.damaged(&replica, fx),
            StorageMail::Repaired(replica) => self.differs_after_repair(&replica, fx),
            StorageMail::Tier(replica) => self.tiers.hurry((replica.topic, replica.index)),
            StorageMail::Object(ticket, result) => self.object_answered(ticket, result, now, fx),
        }
    }

    fn update(&mut self, update: Update, now: Now, fx: &mut Effects) {
        let Update { number, image, departures, change, is_current, is_registered } = update;
        assert_eq!(number, self.published + 1, "updates keep their order");
        (self.image, self.departures, self.published) = (image, departures, number);
        (self.is_current, self.is_registered) = (is_current, is_registered);
        self.use_finalized_formats();
        match change {
            Change::Metadata(delta) => self.apply_delta(&delta, now, fx),
            Change::Departures => self.publish(self.view.replicas.clone(), ViewChanges::default(), fx),
            Change::Serving => {
                self.is_serving = true;
                self.clean_up(now, fx);
            }
        }
        self.opening.push_back((number, self.local.opening_jobs().1));
    }

    fn job_done(&mut self, now: Now, done: JobDone, fx: &mut Effects) {
        match done {
            JobDone::Removed { removal, outcome } => self.removed(removal, outcome, now, fx),
            JobDone::PartitionsOpened(opened) => {
                self.opened(opened, now, fx);
                self.close_offline_replicas(fx);
            }
            JobDone::Discarded(discarded) => self.discarded(discarded, now, fx),
            JobDone::LeftoversFound(found) => self.leftovers_found(found, now, fx),
            JobDone::Retained(retained) => self.retained(retained, fx),
            JobDone::Tier(done) => {
                self.tier_job_done(*done, now, fx);
                self.shared.end_if_fenced(fx);
            }
            JobDone::Upkeep(done) => {
                self.upkeep_done(*done, now, fx);
                self.shared.end_if_fenced(fx);
            }
            other @ (JobDone::Partition(_)
            | JobDone::RaftPersisted { .. }
            | JobDone::SplitNoted(_)
            | JobDone::Snapshotted { .. }
            | JobDone::ShardLoaded { .. }
            | JobDone::Truncated { .. }
            | JobDone::Validated { .. }
            | JobDone::Trimmed { .. }
            | JobDone::Prefetched { .. }
            | JobDone::Searched(_)) => self.shared.job_done(now, other, fx),
        }
    }

    fn upkeep_done(&mut self, done: UpkeepDone, now: Now, fx: &mut Effects) {
        match done {
            UpkeepDone::ScrubResumed(pass) => self.scrub_paused(pass),
            UpkeepDone::Scrubbed(scrubbed) => self.scrubbed(scrubbed, now, fx),
            UpkeepDone::Inventoried(done) => self.inventoried(done, now, fx),
            UpkeepDone::StraysFound(found) => self.strays_found(found, now.mono),
            UpkeepDone::Purged(purged) => self.purged(purged, fx),
            UpkeepDone::ProducersEvicted => self.next_eviction = Some(now.mono + EVICT_EVERY),
            UpkeepDone::Surveyed(surveyed) => self.surveyed(surveyed),
            UpkeepDone::Relocated(relocated) => self.relocated(relocated, now, fx),
        }
    }

    fn report_progress(&mut self, fx: &mut Effects) {
        let (running, _) = self.local.opening_jobs();
        let mut opened = self.reported.opened;
        while let Some((number, _)) =
            self.opening.pop_front_if(|(_, last)| running.is_none_or(|first| *last < first))
        {
            opened = number;
        }
        let progress = StorageProgress {
            published: self.published,
            opened,
            is_opening: running.is_some(),
            keeps_deletions: self.local.removals > 0
                || !self.local.removed.is_empty()
                || self.shared.directories.is_trash_unsaved(),
        };
        if core::mem::replace(&mut self.reported, progress) != progress {
            fx.send(MetadataMail::Storage(progress));
        }
    }
}
