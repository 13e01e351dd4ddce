//! Replicas with damaged or missing files. The node reports to the controller that they are in no directory, so that this
//! node does not count as one that has the committed records. The replica is then copied again from others that have
//! them. If there are none, the files stay as they are, and the operator decides.

use super::partitions::{Key, Remaining};
use super::{FULL_RETRY, Storage, partitions};
use crate::job::Fate;
use crate::monitoring::health::{Check, Finding, shell_word};
use crate::node::view::{Replicas, ViewChanges};
use crate::owner::Owner;
use crate::owner::effects::{Effects, Level};
use crate::owner::mail::MetadataMail;
use base::{BrokerId, Instant, LeaderEpoch, Now, Span, Uuid, hit, planted};
use cluster::Image;
use cluster::controller::{Assignment, Command, Reply};
use replica::{Loss, Replica};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;
use wire::ErrorCode;

/// The interval between reports to the controller.
const AGAIN: Span = Span::from_secs(10);
/// A finding names this many partitions.
const NAMED_MAX: usize = 10;
/// A finding names this many ranges of corrupt offsets.
const RANGES_SHOWN_MAX: usize = 5;

/// Damaged partitions that have not been replaced.
#[derive(Debug, Default)]
pub(super) struct Damage {
    partitions: BTreeSet<Key>,
    /// Damaged partitions that are open all the same: their undamaged records are served.
    open: BTreeSet<Key>,
    /// Partitions whose committed records no other broker has. This is logged once.
    unrecoverable: BTreeSet<Key>,
    /// The corrupt offsets of open partitions, as far as they are known.
    offsets: BTreeMap<Key, Vec<Range<i64>>>,
    /// The partitions in the current report.
    reported: Vec<Key>,
    /// `partitions` and `unrecoverable`, as the node's health has them. `None` if the offsets have changed since.
    published: Option<[BTreeSet<Key>; 2]>,
    /// When the next report is sent at the earliest.
    from: Instant,
}

impl Damage {
    pub(super) const fn partitions(&self) -> &BTreeSet<Key> {
        &self.partitions
    }

    /// Notes which partitions were found damaged when they were opened. Those that were replaced or moved away are
    /// dropped.
    pub(super) fn found(&mut self, found: &Remaining, replicas: &Replicas, image: &Image, own: BrokerId) {
        let is_on = |(topic, index): &Key| {
            let state = image.topic_by_id(*topic).and_then(|topic| topic.partition(*index));
            state.is_some_and(|state| state.is_on(own))
        };
        self.open.retain(|key| !found.replaced.contains(key));
        let Self { partitions, open, unrecoverable, offsets, .. } = self;
        partitions.retain(|key| (open.contains(key) || !replicas.contains_key(key)) && is_on(key));
        open.retain(|key| partitions.contains(key));
        offsets.retain(|key, _| open.contains(key));
        unrecoverable.retain(|key| partitions.contains(key));
        found.damaged.iter().for_each(|key| self.add(*key));
    }

    /// Adds a partition that was closed with its log directory.
    pub(super) fn add_closed(&mut self, key: Key) {
        self.open.remove(&key);
        self.add(key);
    }

    fn add(&mut self, key: Key) {
        if self.partitions.insert(key) {
            self.from = Instant::ZERO;
        }
    }

    /// ` at offsets 1 to 2, 7 to 7`, or nothing if none are known.
    fn place_of(&self, key: Key) -> String {
        let offsets = self.offsets.get(&key).map_or(&[][..], Vec::as_slice);
        let shown = offsets.iter().take(RANGES_SHOWN_MAX).map(|it| format!("{} to {}", it.start, it.end - 1));
        let shown = Vec::from_iter(shown).join(", ");
        match offsets.len() {
            0 => String::new(),
            1..=RANGES_SHOWN_MAX => format!(" at offsets {shown}"),
            all => format!(" at offsets {shown} and in {} more places", all - RANGES_SHOWN_MAX),
        }
    }
}

impl Storage {
    /// A batch of an open partition is damaged.
    pub(super) fn damaged(&mut self, replica: &Arc<Replica>, fx: &mut Effects) {
        let key = (replica.topic, replica.index);
        if replica.is_repaired_by_tier() {
            fx.log(
                Level::Warn,
                format!(
                    "{} has a corrupt local batch, which is read from the store instead",
                    self.name_of(key)
                ),
            );
            return self.tiers.hurry(key);
        }
        if !self.is_open(replica) {
            return;
        }
        self.damage.offsets.insert(key, replica.flawed_offsets());
        self.damage.published = None;
        if self.damage.open.insert(key) {
            hit!(damage_found_by_a_reader);
            fx.log(Level::Error, format!("A batch of {}-{} is damaged", replica.name, replica.index));
            self.damage.add(key);
        }
    }

    pub(super) fn records_lost(&self, Loss { name, cause, remedy }: Loss, fx: &mut Effects) {
        let finding = Finding::warning(format!("{name} may have lost acknowledged records: {cause}"), remedy);
        fx.log(Level::Warn, finding.to_string());
        self.shared.health.note_loss(Check::Damage, name.to_string(), finding);
    }

    /// The follower may be in the ISR, so the controller has to remove it before it is replaced (rule A26).
    pub(super) fn differs_after_repair(&mut self, replica: &Arc<Replica>, fx: &mut Effects) {
        let key = (replica.topic, replica.index);
        if self.is_open(replica) && self.damage.open.insert(key) {
            let name = self.name_of(key);
            let text = format!(
                "Replica {name} is copied again: `ottla storage repair` has left a gap in its log or in its leader's"
            );
            fx.log(Level::Warn, text);
            self.damage.add(key);
        }
    }

    /// The scrubber has found no damage in a partition. Retention may have deleted the damaged batch.
    pub(super) fn found_whole(&mut self, replica: &Arc<Replica>, fx: &mut Effects) {
        let key = (replica.topic, replica.index);
        // Only an only copy: the controller may have acted on the report of any other.
        if self.damage.unrecoverable.contains(&key) && self.is_open(replica) && !replica.has_flaws() {
            fx.log(Level::Info, format!("{} has no damaged batch any more", self.name_of(key)));
            let Damage { partitions, open, unrecoverable, .. } = &mut self.damage;
            for set in [partitions, open, unrecoverable] {
                set.remove(&key);
            }
            self.damage.offsets.remove(&key);
        }
    }

    /// Keeps the former files until the replica is in sync: another unclean election may need them.
    pub(super) fn copy_again(
        &mut self,
        replica: &Arc<Replica>,
        epoch: LeaderEpoch,
        now: Now,
        fx: &mut Effects,
    ) {
        if replica.followed().is_some_and(|(_, current)| current == epoch) {
            let name = self.name_of((replica.topic, replica.index));
            fx.log(
                Level::Warn,
                format!(
                    "Replica {name} is copied again: it may be compacted beyond the log of its new leader"
                ),
            );
            self.reopen(replica, Fate::Replace, now, fx);
        }
    }

    /// Closes a partition whose log cannot be used any more, and opens it again a little later.
    pub(super) fn reopen(&mut self, replica: &Arc<Replica>, fate: Fate, now: Now, fx: &mut Effects) {
        if !self.is_open(replica) {
            return;
        }
        hit!(partition_reopened);
        let mut replicas = self.view.replicas.clone();
        replicas.remove_mut(&(replica.topic, replica.index));
        let changes =
            ViewChanges { partitions: vec![(replica.topic, replica.index)], ..ViewChanges::default() };
        self.publish(replicas, changes, fx);
        // No job of the old log may change the files while the new one is opened.
        let discard = partitions::discard(replica, fate, &mut self.local.transit, fx);
        self.start_discards(discard, fx);
        self.open_later(&[replica.topic], now.mono + FULL_RETRY);
    }

    pub(super) fn is_open(&self, replica: &Arc<Replica>) -> bool {
        let known = self.view.replicas.get(&(replica.topic, replica.index));
        known.is_some_and(|known| Arc::ptr_eq(known, replica))
    }

    /// Reports damaged partitions to the controller.
    pub(super) fn report_damage(&mut self, now: Now, fx: &mut Effects) {
        let is_idle = self.damage.reported.is_empty() && !self.damage.partitions.is_empty();
        let own = self.image.broker(self.node.config.node_id).filter(|_| is_idle && self.local.has_roles);
        let Some(epoch) = own.map(|own| own.epoch) else { return };
        if now.mono < self.damage.from {
            return fx.wake(self.damage.from);
        }
        hit!(damage_reported);
        self.damage.from = now.mono + AGAIN;
        self.damage.reported = self.damage.partitions.iter().copied().collect();
        let lost =
            |key: &Key| Assignment { topic: key.0, index: key.1, directory: self.directory_to_report(*key) };
        let command = Command::AssignReplicas {
            broker: self.node.config.node_id,
            epoch,
            assignments: self.damage.reported.iter().map(lost).collect(),
        };
        fx.send(MetadataMail::Command { from: Owner::Storage, ticket: 0, command });
    }

    fn directory_to_report(&self, key: Key) -> Uuid {
        let state = self.image.topic_by_id(key.0).and_then(|topic| topic.partition(key.1));
        let needs_new_epoch = state.is_some_and(|state| {
            self.local.transit.has_served_in(key, self.view.replicas.get(&key), state.leader_epoch)
        });
        if needs_new_epoch && !self.shared.directories.is_offline(key) {
            Assignment::TO_BE_REPLACED
        } else {
            Uuid::LOST
        }
    }

    /// Removes the former files of replicas that are in sync again, or no longer on this node.
    pub(super) fn remove_replaced(&mut self, fx: &mut Effects) {
        let own = self.node.config.node_id;
        let (directories, mut removals) = (&self.shared.directories, Vec::new());
        let state = |(topic, index)| self.image.topic_by_id(topic).and_then(|topic| topic.partition(index));
        // A replica that has caught up is in the ISR with its leader. One that is alone there may have had an unclean election.
        for (_, removal) in directories
            .take_replaced(|key, _| state(key).is_some_and(|state| state.isr == [own] && !planted!(A24)))
        {
            let finding = Finding::warning(
                format!(
                    "A replica has become the leader while it was being copied again. {} may have more records, and is kept as *-stray",
                    removal.path()
                ),
                "Move that directory out of log.dirs, rename it to TOPIC-N, and run `ottla storage import --accept-gaps --topic TOPIC --as NEW` on it. Copy what TOPIC lacks from that new topic",
            );
            fx.log(Level::Warn, finding.to_string());
            self.shared.health.note_loss(Check::Damage, removal.path().to_owned(), finding);
            removals.push(removal.set_aside_instead());
        }
        let unneeded = directories.take_replaced(|key, _| {
            state(key).is_none_or(|state| state.isr.contains(&own) || !state.is_on(own))
        });
        self.remove_files(removals, fx);
        self.remove_or_retain(unneeded, fx);
    }

    /// The controller has processed the report. Its decisions arrive as metadata.
    pub(super) fn damage_reported(&mut self, now: Now, response: &Reply, fx: &mut Effects) {
        let reported_partitions = core::mem::take(&mut self.damage.reported);
        self.damage.from = now.mono + AGAIN;
        let Reply::Changed(outcomes) = response else { return };
        for (key, outcome) in reported_partitions.into_iter().zip(outcomes) {
            let Err(refusal) = outcome else { continue };
            if self.damage.unrecoverable.insert(key) {
                hit!(damage_without_another_copy);
                let why = match refusal.code == ErrorCode::EligibleLeadersNotAvailable {
                    true => format!(
                        "no other broker is known to have all of its committed records. {}",
                        self.remedy(key)
                    ),
                    false => refusal.message.clone(),
                };
                fx.log(Level::Error, format!("{} is damaged and not replaced: {why}", self.name_of(key)));
            }
        }
        fx.wake(self.damage.from);
    }

    /// Makes the damaged partitions findings of the node's health.
    pub(super) fn publish_damage(&mut self) {
        let Damage { partitions, unrecoverable, published, .. } = &mut self.damage;
        if Some([&*partitions, &*unrecoverable]) == published.as_ref().map(<[_; 2]>::each_ref) {
            return;
        }
        *published = Some([partitions.clone(), unrecoverable.clone()]);
        let finding = |key: &Key| match (self.name_of(*key), self.damage.unrecoverable.contains(key)) {
            (name, true) => Finding::fault(
                format!(
                    "{name} is damaged{}, and no other replica is known to have all of its committed records",
                    self.damage.place_of(*key)
                ),
                self.remedy(*key),
            ),
            (name, false) => Finding::warning(
                format!(
                    "{name} is damaged{}, and waits to be copied from another replica",
                    self.damage.place_of(*key)
                ),
                "Check the disk",
            ),
        };
        // An offline directory is a finding of its own.
        let is_shown = |key: &&Key| {
            self.damage.unrecoverable.contains(key) || !self.shared.directories.is_offline(**key)
        };
        let (lost, others): (Vec<_>, Vec<_>) =
            self.damage.partitions.iter().filter(is_shown).partition(|key| self.is_lost_with_its_disk(**key));
        let findings = self.finding_of_lost_disk(&lost).into_iter().chain(others.into_iter().map(finding));
        self.shared.health.set(Check::Damage, findings);
    }

    /// Whether the only replica of a partition was in a log directory that is gone.
    fn is_lost_with_its_disk(&self, key: Key) -> bool {
        let state = self.image.topic_by_id(key.0).and_then(|topic| topic.partition(key.1));
        self.damage.unrecoverable.contains(&key)
            && self.shared.directories.is_lost(key)
            && state.is_some_and(|state| state.replicas.len() == 1)
    }

    fn finding_of_lost_disk(&self, keys: &[&Key]) -> Option<Finding> {
        let mut names = Vec::from_iter(keys.iter().map(|key| self.name_of(**key)));
        names.sort_by_key(|name| (name.starts_with("__"), name.clone()));
        let (named, others) = names.split_at(names.len().min(NAMED_MAX));
        let others = if others.is_empty() { String::new() } else { format!(" and {} more", others.len()) };
        let directories = &self.shared.directories;
        let first = match directories.mount_points().first() {
            Some(empty) => format!(
                "{} was found empty, and takes no new partitions. If its disk is not mounted, stop this node and mount it",
                empty.path
            ),
            None => "Bring its disk back and restart this node".to_owned(),
        };
        let online = directories.all().iter().filter(|directory| directory.online().is_some());
        let paths = Vec::from_iter(online.map(|directory| &*directory.path));
        (!keys.is_empty()).then(|| {
            Finding::fault(
                format!("A log directory is missing, with the only replicas of {}{others}", named.join(", ")),
                format!(
                    "{first}. If it is lost for good, stop this node, and let them begin empty with `ottla storage repair {} --last-replica all`",
                    shell_word(&paths.join(","))
                ),
            )
        })
    }

    fn name_of(&self, (topic, index): Key) -> String {
        format!("{}-{index}", self.image.topic_by_id(topic).map_or("a deleted topic", |topic| &topic.name))
    }

    fn remedy(&self, key: Key) -> String {
        let paths: Vec<_> = self.shared.directories.all().iter().map(|directory| &*directory.path).collect();
        let elsewhere = "any broker that has another replica";
        let first = match (
            self.shared.directories.is_lost(key),
            self.shared.directories.mount_points().first(),
        ) {
            (true, Some(empty)) => format!(
                "{} was found empty, and takes no new partitions. If its disk is not mounted, stop this node and mount it, or start {elsewhere}",
                empty.path
            ),
            (true, None) => format!("Bring its disk back and restart this node, or start {elsewhere}"),
            (false, _)
                if self.image.topic_by_id(key.0).is_some_and(|topic| topic.restored_from.is_some()) =>
            {
                format!(
                    "Start {elsewhere}. If this one never got the files of the deleted topic, the topic has to be deleted"
                )
            }
            (false, _) if self.view.replicas.get(&key).is_some_and(|replica| replica.has_unlinked()) => {
                "A segment was removed, and its records are lost when this node stops: run `ottla backup create` now. \
                 The node writes it back as soon as its disk has space".to_owned()
            }
            (false, _) => format!("Start {elsewhere}"),
        };
        let state = self.image.topic_by_id(key.0).and_then(|topic| topic.partition(key.1));
        let others =
            state.iter().flat_map(|state| &state.replicas).filter(|id| **id != self.node.config.node_id);
        let copy = match Vec::from_iter(others.map(ToString::to_string)).join(", ") {
            others if others.is_empty() => String::new(),
            others => format!(
                " with --from COPY. The brokers {others} may have the missing records although they are out of sync: \
                 copy their directories {0} and {0}.*-replaced to this machine, and try each",
                self.name_of(key)
            ),
        };
        format!(
            "{first}. Otherwise stop this node, and run `ottla storage repair {}`{copy}",
            shell_word(&paths.join(","))
        )
    }
}
