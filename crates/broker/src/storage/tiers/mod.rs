//! Drives the machines of tiered partitions: gives them the metadata and surveys of their logs, and carries out their actions.

mod actions;
mod delays;
mod disk_watch;
mod findings;
mod flags;
mod imports;
mod losses;
mod marker;
mod read_backs;
mod requests;
mod retained;
mod scrubbing;

use super::Storage;
use super::partitions::{Key, keys_of};
use crate::job::{Addressee, TierJob};
use crate::node::view::Node;
use crate::owner::Owner;
use crate::owner::effects::Effects;
use crate::owner::mail::MetadataMail;
use base::{EndOffset, Instant, LeaderEpoch, Now, PartitionIndex, Rng, Span};
use cluster::Delta;
use cluster::config::{Cut, Cuts, ResourceKind};
use cluster::controller::Command;
use cluster::tier::{CheckAge, Coverage, Phase, TierAction, TierChange, TierId};
use disk_watch::DiskWatch;
use findings::{REPORTED_AFTER, Watch};
use flags::Flags;
use replica::{Hold, Replica};
use requests::{Purpose, Requests};
use retained::Retained;
use scrubbing::Scrubbing;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, PoisonError};
use tier::{CatalogWriter, Facts, Failure, Partition, Purger, Sizes, TierPartition};

/// The ticket of proposals to the controller.
pub(super) const PROPOSALS: u64 = 1;
const PROPOSALS_MAX: usize = 2_000;
/// The pause between surveys of all partitions, which grows with their number.
const SURVEY_PAUSE: Span = Span::from_millis(500);
const SURVEY_PAUSE_PER_PARTITION: Span = Span::from_micros(300);
/// Stores charge for list requests. A node that needs more of them than this sweeps less often.
const LISTS_PER_INTERVAL: u64 = 30;
const UNCHECKED: Coverage = Coverage { sweep: CheckAge::Unknown, scrub: CheckAge::Unknown };

/// A replica whose topic has or had a tier.
#[derive(Debug)]
struct Part {
    replica: Arc<Replica>,
    place: Option<TierPartition>,
    /// The epoch in which the metadata make it the leader.
    leads_in: Option<LeaderEpoch>,
    /// Where the last failback has cut it.
    cut: Option<Cut>,
    /// Results for an earlier machine are dropped.
    number: u64,
    machine: Partition,
    facts: Option<Facts>,
    hold: Option<Hold>,
    /// Since when it is held or has failures.
    troubled_since: Option<Instant>,
    /// An offset that was due for an upload at that time, and is not uploaded yet.
    overdue: Option<(EndOffset, Instant)>,
    /// The same for the deletion of local copies.
    undeleted: Option<(EndOffset, Instant)>,
}

impl Part {
    fn name(&self) -> String {
        format!("{}-{}", self.replica.name, self.replica.index)
    }

    fn is_reported(&self, now: Instant) -> bool {
        self.troubled_since.is_some_and(|since| now.since(since) >= REPORTED_AFTER)
    }

    fn affects_consumers(&self, failure: &Failure) -> bool {
        self.facts.as_ref().is_some_and(|facts| self.machine.affects_consumers(failure, facts))
    }

    fn failures(&self) -> impl Iterator<Item = &Failure> {
        self.facts.iter().flat_map(|facts| self.machine.failures(facts))
    }
}

#[derive(Debug)]
pub(super) struct Tiers {
    sizes: Sizes,
    rng: Rng,
    parts: BTreeMap<Key, Part>,
    retained: BTreeMap<Addressee, Retained>,
    /// The directories that a disk task is renaming to retain them.
    retaining: usize,
    last_number: u64,
    /// The partitions to step.
    due: BTreeSet<Key>,
    /// Those to survey at once.
    urgent: BTreeSet<Key>,
    is_surveying: bool,
    next_survey: Instant,
    /// The configured interval, stretched for the number of objects.
    sweep_interval: Span,
    /// The only partition that may compact.
    compacting: Option<Key>,
    requests: Requests,
    scrubbing: Scrubbing,
    flags: Flags,
    /// The latest of each kind and partition.
    proposals: BTreeMap<(TierId, Option<PartitionIndex>, u32), TierChange>,
    is_proposing: bool,
    purger: Purger,
    catalog: CatalogWriter,
    watch: Watch,
    disk: DiskWatch,
}

impl Tiers {
    pub(super) fn new(node: &Node, sizes: Sizes, rng: Rng) -> Self {
        Self {
            sizes,
            rng,
            parts: BTreeMap::new(),
            retained: BTreeMap::new(),
            retaining: 0,
            last_number: 0,
            due: BTreeSet::new(),
            urgent: BTreeSet::new(),
            is_surveying: false,
            next_survey: Instant::ZERO,
            sweep_interval: Span::MAX,
            compacting: None,
            requests: Requests::new(&node.cluster_id),
            scrubbing: Scrubbing::default(),
            flags: Flags::new(),
            proposals: BTreeMap::new(),
            is_proposing: false,
            purger: Purger::default(),
            catalog: CatalogWriter::default(),
            watch: Watch::default(),
            disk: DiskWatch::default(),
        }
    }

    pub(super) fn hurry(&mut self, key: Key) {
        self.urgent.extend(self.parts.contains_key(&key).then_some(key));
    }

    /// The machines repeat what the metadata do not show, so the reply does not matter.
    pub(super) const fn proposed(&mut self) {
        self.is_proposing = false;
    }

    fn propose(&mut self, change: TierChange) {
        self.proposals
            .insert((change.tier, change.partition.map(|(index, _)| index), change.action.kind()), change);
    }
}

impl Storage {
    /// Gives a replica a new machine if its tier or its leadership has changed.
    pub(super) fn track_tier(&mut self, key: Key) {
        let (image, tiers) = (&self.image, &mut self.tiers);
        let is_tracked = |replica: &&Arc<Replica>| {
            image.tiers.of(key.0).next().is_some() || replica.relied_tier().is_some()
        };
        let Some(replica) = self.view.replicas.get(&key).filter(is_tracked) else {
            return drop(tiers.parts.remove(&key));
        };
        let place = image.tiers.active(key.0).map(|tier| TierPartition { tier: tier.id, partition: key.1 });
        let state = image.topic_by_id(key.0).and_then(|topic| topic.partition(key.1));
        let leads_in = state
            .filter(|state| state.leader == Some(self.node.config.node_id))
            .map(|state| state.leader_epoch);
        let settings = image.overrides(ResourceKind::Topic, &replica.name);
        let cut = settings.and_then(|settings| Cuts::of(settings).get(key.1));
        tiers.due.insert(key);
        let is_same = |part: &Part| {
            Arc::ptr_eq(&part.replica, replica)
                && (part.place, part.leads_in, part.cut) == (place, leads_in, cut)
        };
        if let Some(part) = tiers.parts.get(&key).filter(|part| is_same(part) && !part.machine.is_obsolete())
        {
            return tiers.urgent.extend(part.hold.map(|_| key));
        }
        place.into_iter().for_each(|place| replica.hold_manifest(place, None));
        if leads_in.is_some() && place.is_some() {
            self.shared.health.set_tier_coverage(Some(UNCHECKED));
        }
        let nowhere = TierPartition { partition: key.1, ..TierPartition::NONE };
        let machine =
            Partition::new(place.unwrap_or(nowhere), leads_in.filter(|_| place.is_some()), &mut tiers.rng);
        tiers.last_number += 1;
        let (replica, number) = (replica.clone(), tiers.last_number);
        let part = Part {
            replica,
            place,
            leads_in,
            cut,
            number,
            machine,
            facts: None,
            hold: None,
            troubled_since: None,
            overdue: None,
            undeleted: None,
        };
        tiers.parts.insert(key, part);
        tiers.urgent.insert(key);
    }

    pub(super) fn tiers_changed(&mut self, delta: &Delta) {
        let view = self.view.clone();
        let configured = delta.configs.iter().filter(|resource| resource.kind == ResourceKind::Topic);
        let configured = configured.filter_map(|resource| Some((view.image.topic(&resource.name)?.id, None)));
        let tiered: Vec<_> = configured.filter(|(id, _)| self.image.tiers.active(*id).is_some()).collect();
        for (topic, index) in delta.tiers.iter().chain(&tiered) {
            view.replicas.range(keys_of(*topic, *index)).for_each(|(key, _)| self.track_tier(*key));
        }
        let tiers = &self.image.tiers;
        let places = delta.tiers.iter().filter_map(|(topic, index)| {
            Some(TierPartition { tier: tiers.active(*topic)?.id, partition: (*index)? })
        });
        for place in places
            .filter(|place| tiers.point(place.tier, place.partition).is_some_and(|point| point.is_unverified))
        {
            self.shared.downloads.lock().unwrap_or_else(PoisonError::into_inner).forget_failures(place);
        }
        self.note_tiering_requests(delta);
    }

    /// Runs after every input.
    pub(super) fn drive_tiers(&mut self, now: Now, fx: &mut Effects) {
        if self.tiers.parts.is_empty()
            && self.tiers.retained.is_empty()
            && self.image.tiers.iter().next().is_none()
            && self.tiers.watch.is_quiet()
            && self.shared.health.tier_coverage().is_none()
            && !(self.image.tiers.has_marker && self.is_purger())
        {
            if !self.lists_unused_store() {
                return;
            }
            if let Some(at) = self.tiers.purger.idle_until().filter(|at| now.mono < *at) {
                return fx.wake(at);
            }
        }
        self.survey_tiers(now, fx);
        self.adjust_quotas(now.mono);
        loop {
            let waiting = self.tiers.requests.next_to_upload(now.mono, fx);
            let Some(key) = waiting.or_else(|| self.tiers.due.pop_first()) else { break };
            self.step_tier(key, now, fx);
        }
        self.scrub_tiers(now.mono, fx);
        self.send_requests(now, fx);
        let own = self.image.broker(self.node.config.node_id).filter(|_| !self.tiers.is_proposing);
        if let Some(own) = own.filter(|_| !self.tiers.proposals.is_empty()) {
            let changes = std::iter::from_fn(|| Some(self.tiers.proposals.pop_first()?.1))
                .take(PROPOSALS_MAX)
                .collect();
            let command = Command::AlterTiers { broker: own.id, epoch: own.epoch, changes };
            fx.send(MetadataMail::Command { from: Owner::Storage, ticket: PROPOSALS, command });
            self.tiers.is_proposing = true;
        }
    }

    fn survey_tiers(&mut self, now: Now, fx: &mut Effects) {
        if now.mono >= self.tiers.next_survey {
            self.tiers.next_survey =
                now.mono + SURVEY_PAUSE + SURVEY_PAUSE_PER_PARTITION * self.tiers.parts.len() as u64;
            self.tiers.urgent = self.tiers.parts.keys().copied().collect();
            let places: BTreeSet<_> = self.tiers.parts.values().filter_map(|part| part.place).collect();
            let point_of = |place| self.image.tiers.point(places.get(&place)?.tier, place.partition).copied();
            let mut downloads = self.shared.downloads.lock().unwrap_or_else(PoisonError::into_inner);
            downloads.expire(now.mono, point_of);
            tier::retry_failed_reads(&mut downloads, now.mono, point_of);
            drop(downloads);
            if self.tiers.requests.uploads == 0 {
                self.tiers.requests.buffers.clear();
            }
            if self.image.tiers.has_marker && !places.is_empty() {
                self.tiers.requests.check_marker(false, now.mono);
            }
            for addressee in Vec::from_iter(self.tiers.retained.keys().copied()) {
                self.step_retained(addressee, now.mono, fx);
            }
            self.report_retained(now.mono, fx);
            self.pace_sweeps(now.mono);
            self.plan_scrubs(now.mono);
            self.flag_suspects(now.mono);
            if !self.has_retired_store() {
                self.step_purger(now);
                self.step_catalog(now.mono);
            }
            self.report_tiers(now, fx);
        }
        let tiers = &mut self.tiers;
        fx.wake(tiers.next_survey);
        if !tiers.is_surveying && !tiers.urgent.is_empty() {
            let addressed =
                |key: Key| tiers.parts.get(&key).map(|part| ((key, part.number), part.replica.clone()));
            let replicas = std::mem::take(&mut tiers.urgent).into_iter().filter_map(addressed).collect();
            let free_percent = self.local.settings.tiers.free_percent;
            let (tiered, now) = (tiers.parts.len() as u64, self.shared.clock.for_expiry(now));
            fx.jobs.push(TierJob::Survey { replicas, tiered, free_percent, now }.into());
            tiers.is_surveying = true;
        }
    }

    /// Also publishes the ages of the oldest checks.
    fn pace_sweeps(&mut self, now: Instant) {
        let lists: u64 = self.tiers.parts.values().map(|part| part.machine.lists_per_sweep()).sum();
        self.tiers.sweep_interval =
            self.local.settings.tiers.sweep_interval * lists.div_ceil(LISTS_PER_INTERVAL).max(1);
        let coverage = |part: &Part| {
            let place = part.place.filter(|_| part.leads_in.is_some())?;
            let point = self.image.tiers.point(place.tier, place.partition);
            let coverage = part.machine.coverage(part.is_reported(now), now);
            // Until its first sweep, an empty partition may have commits that the metadata lack.
            (point.is_some_and(|it| it.has_records()) || coverage.sweep == CheckAge::Unknown)
                .then_some(coverage)
        };
        let is_unsearched =
            !self.image.tiers.has_marker && self.lists_unused_store() && !self.tiers.purger.has_searched();
        let all = self.tiers.parts.values().filter_map(coverage).chain(is_unsearched.then_some(UNCHECKED));
        self.shared.health.set_tier_coverage(all.reduce(Coverage::worst));
    }

    /// The store has been removed from the settings, and nothing is left in it.
    fn has_retired_store(&self) -> bool {
        self.node.config.remote.url.is_none()
            && self.image.tiers.iter().all(|tier| tier.phase == Phase::Purged)
    }

    /// The serving broker with the lowest id purges, and reports what is about no partition.
    fn is_purger(&self) -> bool {
        self.image
            .brokers()
            .find(|broker| !broker.fenced)
            .is_some_and(|broker| broker.id == self.node.config.node_id)
    }

    /// A snapshot from before the first tiered topic lacks the marker, and the store has the folders of the later topics.
    fn lists_unused_store(&self) -> bool {
        self.node.config.remote.url.is_some()
            && self.local.settings.tiers.expects_snapshots
            && self.is_purger()
    }

    fn step_purger(&mut self, now: Now) {
        let Some((earliest, latest)) = self.shared.clock.bounds(now).filter(|_| self.is_purger()) else {
            return;
        };
        let mut proposals = Vec::new();
        let lists_unused_store = self.lists_unused_store();
        let request = self.tiers.purger.step(
            (&self.image.tiers, lists_unused_store),
            (Now { wall: earliest, ..now }, latest),
            &mut proposals,
        );
        if let Some((place, task)) = request {
            self.tiers.requests.queue(Purpose::Purger, place, task);
        }
        let is_suspended = self.local.settings.tiers.is_purge_suspended;
        proposals.retain(|change| !is_suspended || !matches!(change.action, TierAction::Purge(_)));
        proposals.into_iter().for_each(|change| self.tiers.propose(change));
    }

    fn step_catalog(&mut self, now: Instant) {
        if !self.is_purger() {
            return self.tiers.catalog.forget();
        }
        if let Some(task) = self.tiers.catalog.step(&self.image, now) {
            self.tiers.requests.queue(Purpose::Catalog, TierPartition::NONE, task);
        }
    }
}
