//! The leader of a partition: the progress of the replicas, the high watermark, and the in-sync replicas.
//!
//! On a `flushed` topic the high watermark is the lowest *flushed* offset of the in-sync replicas (rule A13), on a
//! `replicated` one their lowest log end. The in-sync replicas are those that the controller has confirmed; while a
//! change is requested, both sets count (A8).

use super::MinIsr;
use super::state::{IsrChange, PartitionState};
use crate::config::Durability;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use base::{BrokerId, EndOffset, LeaderEpoch, planted};

/// The progress of a replica.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Progress {
    /// The end of its log.
    pub log_end: EndOffset,
    /// Its flushed offset; never beyond `log_end`.
    pub flushed: EndOffset,
}

/// A broker in one of its registrations: its id and its broker epoch (KIP-903).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Incarnation {
    /// The broker.
    pub id: BrokerId,
    /// Its registration's epoch.
    pub epoch: i64,
}

/// When the records of a topic are committed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Rules {
    /// Whether records have to be flushed.
    pub durability: Durability,
    /// `min.insync.replicas`: with fewer in sync nothing more is committed.
    pub min_isr: MinIsr,
}

/// A change of the in-sync replicas that the controller has to confirm.
pub type Proposal = IsrChange;

/// The state of a follower, as far as it was reported in this leader epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
struct FollowerState {
    broker_epoch: i64,
    progress: Progress,
}

/// The state of a partition on its leader.
///
/// Invariant: `high_watermark <= own.log_end`, and it never goes back while this leader leads.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Leader {
    /// The epoch in which this broker leads.
    pub epoch: LeaderEpoch,
    /// Where that epoch begins in the log.
    epoch_start: EndOffset,
    rules: Rules,
    own_id: BrokerId,
    own: Progress,
    /// The state that the controller has confirmed.
    state: PartitionState,
    /// The requested in-sync replicas, each with its broker epoch at that time (A10).
    proposed: Option<Vec<(BrokerId, i64)>>,
    /// Whether that request confirms a handover.
    confirms_handover: bool,
    /// The followers that have fetched or reported.
    followers: BTreeMap<BrokerId, FollowerState>,
    high_watermark: EndOffset,
    /// The records before it have to be flushed, whatever the durability is.
    flush_to: EndOffset,
}

impl Leader {
    /// A leader with its current log. The high watermark does not advance before the in-sync replicas have reported
    /// their progress.
    #[must_use]
    pub fn new(
        own_id: BrokerId,
        state: &PartitionState,
        rules: Rules,
        own: Progress,
        high_watermark: EndOffset,
    ) -> Self {
        Self::after(None, own_id, state, rules, own, high_watermark)
    }

    /// The same for a broker that may have led the epoch before. Its requests still wait, and so does a required flush.
    #[must_use]
    pub fn after(
        before: Option<&Self>,
        own_id: BrokerId,
        state: &PartitionState,
        rules: Rules,
        own: Progress,
        high_watermark: EndOffset,
    ) -> Self {
        assert!(own.flushed <= own.log_end, "flushed beyond the log's end");
        let mut leader = Self {
            epoch: state.leader_epoch,
            epoch_start: own.log_end,
            rules,
            own_id,
            own,
            state: state.clone(),
            proposed: None,
            confirms_handover: false,
            followers: BTreeMap::new(),
            high_watermark: high_watermark.min(own.log_end),
            flush_to: before.map_or(EndOffset::ZERO, |before| before.flush_to),
        };
        leader.advance();
        leader
    }

    /// The log now ends at `end`. Returns true when the high watermark moved.
    pub fn appended(&mut self, end: EndOffset) -> bool {
        assert!(end >= self.own.log_end, "the log's end went back under a leader");
        self.own.log_end = end;
        self.advance()
    }

    /// The high watermark reaches `end` only when all in-sync replicas have flushed that far. Precedes [`Self::appended`].
    pub const fn require_flush(&mut self, end: EndOffset) {
        self.flush_to = end;
    }

    /// Everything before `end` is on this broker's disk. Returns true when the high watermark moved.
    pub fn flushed(&mut self, end: EndOffset) -> bool {
        self.own.flushed = self.own.flushed.max(end).min(self.own.log_end);
        self.advance()
    }

    /// A follower fetches from `offset` in this epoch, and its log is a prefix of this one: the caller has checked both
    /// (A3, A6). Returns true when the high watermark moved.
    pub fn fetched(&mut self, from: Incarnation, offset: EndOffset) -> bool {
        let Some(follower) = self.follower_mut(from) else { return false };
        follower.progress.log_end = offset;
        self.advance()
    }

    /// A follower reports its flushed offset in this epoch. Returns true when the high watermark moved.
    pub fn reported(&mut self, from: Incarnation, flushed: EndOffset) -> bool {
        let Some(follower) = self.follower_mut(from) else { return false };
        follower.progress.flushed = flushed;
        self.advance()
    }

    /// The state of a follower. Reports of an earlier broker epoch are ignored, and a later one starts without progress
    /// (A10).
    fn follower_mut(&mut self, from: Incarnation) -> Option<&mut FollowerState> {
        if !self.state.is_on(from.id) || from.id == self.own_id {
            return None;
        }
        let new = FollowerState { broker_epoch: from.epoch, progress: Progress::default() };
        let follower = self.followers.entry(from.id).or_insert(new);
        if follower.broker_epoch < from.epoch {
            *follower = new;
        }
        (follower.broker_epoch == from.epoch || planted!(E9)).then_some(follower)
    }

    /// Applies new settings of the topic. They never lower the high watermark.
    pub fn set_rules(&mut self, rules: Rules) -> bool {
        self.rules = rules;
        self.advance()
    }

    /// True if a follower may join the in-sync replicas (A7): it has all committed records and those up to the start of
    /// this epoch. A leader that lost power may not know the last high watermark.
    #[must_use]
    pub fn may_join(&self, id: BrokerId) -> bool {
        let Some(follower) = self.followers.get(&id) else { return false };
        let has = self.durable_end(&follower.progress);
        has >= self.high_watermark && (has >= self.epoch_start || planted!(A7))
    }

    /// Returns the change of the in-sync replicas to request: with the followers of `join` that may join, and without
    /// those of `leave`. `None` while an earlier change is requested, or if nothing would change.
    pub fn propose(&mut self, join: &[BrokerId], leave: &[BrokerId]) -> Option<Proposal> {
        if self.proposed.is_some() {
            return None;
        }
        let stays = |id: &BrokerId| *id == self.own_id || (self.is_in_sync(*id) && !leave.contains(id));
        let joins = |id: &BrokerId| join.contains(id) && !self.is_in_sync(*id) && self.may_join(*id);
        let isr: Vec<_> = self.state.replicas.iter().copied().filter(|id| stays(id) || joins(id)).collect();
        if isr == self.state.isr {
            return None;
        }
        Some(self.request(&isr, false))
    }

    /// Returns the confirmation of a handover to send. `None` while a change is requested.
    pub fn confirm_handover(&mut self) -> Option<Proposal> {
        self.proposed.is_none().then(|| self.request(&self.state.isr.clone(), true))
    }

    fn request(&mut self, isr: &[BrokerId], confirms_handover: bool) -> Proposal {
        // An in-sync replica that has not reported yet is sent without an epoch.
        let epochs: Vec<_> = isr.iter().map(|id| (*id, self.broker_epoch_of(*id).unwrap_or(-1))).collect();
        (self.proposed, self.confirms_handover) = (Some(epochs.clone()), confirms_handover);
        self.change(epochs)
    }

    /// The controller has decided on this state. Older states are ignored. Returns true when the high watermark moved.
    pub fn decided(&mut self, state: &PartitionState) -> bool {
        if state.leader_epoch != self.epoch || state.partition_epoch <= self.state.partition_epoch {
            return false;
        }
        self.state = state.clone();
        self.proposed = None;
        self.followers.retain(|id, _| state.is_on(*id));
        self.advance()
    }

    /// The controller has refused the change for this partition epoch, and will not make it later.
    pub fn refused(&mut self, partition_epoch: i32) -> bool {
        if partition_epoch == self.state.partition_epoch {
            self.proposed = None;
        }
        self.advance()
    }

    /// The requested change, unchanged, to repeat the request. A follower in it may have restarted since; the request
    /// still has its earlier epoch (A10).
    #[must_use]
    pub fn pending_proposal(&self) -> Option<Proposal> {
        self.proposed.clone().map(|epochs| self.change(epochs))
    }

    const fn change(&self, isr: Vec<(BrokerId, i64)>) -> Proposal {
        IsrChange {
            from: self.own_id,
            leader_epoch: self.epoch,
            partition_epoch: self.state.partition_epoch,
            isr,
            confirms_handover: self.confirms_handover,
        }
    }

    /// The broker epoch of a follower, if it has reported.
    #[must_use]
    pub fn broker_epoch_of(&self, id: BrokerId) -> Option<i64> {
        self.followers.get(&id).map(|follower| follower.broker_epoch)
    }

    /// The end of a follower's records that count for the high watermark, as far as it has reported in this epoch.
    #[must_use]
    pub fn durable_end_of(&self, id: BrokerId) -> EndOffset {
        self.followers.get(&id).map_or(EndOffset::ZERO, |follower| self.durable_end(&follower.progress))
    }

    /// The end of a follower's log, as far as it has reported in this epoch.
    #[must_use]
    pub fn log_end_of(&self, id: BrokerId) -> EndOffset {
        self.followers.get(&id).map_or(EndOffset::ZERO, |follower| follower.progress.log_end)
    }

    /// Whether every follower that may be in sync has the records before `end`, flushed or not.
    #[must_use]
    pub fn is_on_in_sync_followers(&self, end: EndOffset) -> bool {
        self.high_watermark >= end
            || self.maximal_isr().all(|id| id == self.own_id || self.log_end_of(id) >= end)
    }

    /// The in-sync replicas that a commit needs.
    #[must_use]
    pub fn required_isr(&self) -> usize {
        self.rules.min_isr.required(&self.state)
    }

    /// The lowest log end of all replicas, in sync or not.
    #[must_use]
    pub fn slowest_log_end(&self) -> EndOffset {
        let others = self.state().replicas.iter().filter(|id| self.state().leader != Some(**id));
        others.map(|id| self.log_end_of(*id)).min().unwrap_or(self.own().log_end)
    }

    /// The state that the controller has confirmed.
    #[must_use]
    pub const fn state(&self) -> &PartitionState {
        &self.state
    }

    /// Where this leader's epoch begins in the log.
    #[must_use]
    pub const fn epoch_start(&self) -> EndOffset {
        self.epoch_start
    }

    /// When records are committed.
    #[must_use]
    pub const fn durability(&self) -> Durability {
        self.rules.durability
    }

    /// The high watermark, up to which consumers can read.
    #[must_use]
    pub const fn high_watermark(&self) -> EndOffset {
        self.high_watermark
    }

    /// The progress of this broker.
    #[must_use]
    pub const fn own(&self) -> Progress {
        self.own
    }

    /// How many replicas are in sync, this one included, as confirmed by the controller.
    #[must_use]
    pub const fn isr_len(&self) -> usize {
        self.state.isr.len()
    }

    /// The replicas that the high watermark waits for: those in sync, and those that may be so already.
    pub fn maximal_isr(&self) -> impl Iterator<Item = BrokerId> + '_ {
        let is_of =
            |id: &BrokerId, epochs: &Vec<(BrokerId, i64)>| epochs.iter().any(|(other, _)| other == id);
        let proposed = move |id: &BrokerId| self.proposed.as_ref().is_some_and(|epochs| is_of(id, epochs));
        self.state
            .replicas
            .iter()
            .copied()
            .filter(move |id| *id == self.own_id || self.is_in_sync(*id) || (proposed(id) && !planted!(A8)))
    }

    fn is_in_sync(&self, id: BrokerId) -> bool {
        self.state.isr.contains(&id)
    }

    /// The end of a replica's records that count for the high watermark. A flushed offset counts only up to the log end
    /// that the follower has shown.
    fn durable_end(&self, progress: &Progress) -> EndOffset {
        match self.rules.durability {
            Durability::Flushed if planted!(A13) => progress.log_end,
            Durability::Flushed => progress.flushed.min(progress.log_end),
            Durability::Replicated if progress.flushed.max(self.high_watermark) < self.flush_to => {
                progress.flushed.max(self.high_watermark).min(progress.log_end)
            }
            Durability::Replicated => progress.log_end,
        }
    }

    fn advance(&mut self) -> bool {
        // With too few in-sync replicas, the eligible ones must still have all committed records (KIP-966).
        let enough = self.state.isr.len() >= self.required_isr();
        if !enough && !planted!(A11) {
            return false;
        }
        let of = |id: BrokerId| match self.followers.get(&id) {
            _ if id == self.own_id => self.durable_end(&self.own),
            Some(follower) => self.durable_end(&follower.progress),
            None => EndOffset::ZERO,
        };
        let lowest = self.maximal_isr().map(of).min().unwrap_or(EndOffset::ZERO);
        let moved = lowest > self.high_watermark;
        self.high_watermark = self.high_watermark.max(lowest);
        assert!(self.high_watermark <= self.own.log_end, "safe beyond the log's end");
        moved
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::vec;
    use base::plant::{self, Bug};

    #[test]
    fn a_required_flush_holds_the_high_watermark_of_a_replicated_topic_also_in_the_next_epoch() {
        let follower = Incarnation { id: BrokerId(2), epoch: 1 };
        let mut before = led_by(&[1, 2], Durability::Replicated, Progress::default(), 0);
        before.require_flush(EndOffset(5));
        before.appended(EndOffset(9));
        let mut leader = Leader::after(
            Some(&before),
            BrokerId(1),
            before.state(),
            before.rules,
            before.own(),
            EndOffset(4),
        );
        assert!(!leader.fetched(follower, EndOffset(9)) && !leader.flushed(EndOffset(5)));
        leader.reported(follower, EndOffset(5));
        assert_eq!(leader.high_watermark(), EndOffset(9));
    }

    fn led_by(replicas: &[i32], durability: Durability, own: Progress, high_watermark: i64) -> Leader {
        let state = PartitionState::new(replicas.iter().copied().map(BrokerId).collect());
        let rules = Rules { durability, min_isr: MinIsr::Fixed(1) };
        Leader::new(BrokerId(replicas[0]), &state, rules, own, EndOffset(high_watermark))
    }

    fn alone(durability: Durability) -> Leader {
        led_by(&[1], durability, Progress::default(), 0)
    }

    fn at(end: i64) -> Progress {
        Progress { log_end: EndOffset(end), flushed: EndOffset(end) }
    }

    fn incarnation(id: i32) -> Incarnation {
        Incarnation { id: BrokerId(id), epoch: 7 }
    }

    #[test]
    fn replicated_needs_written_records_and_flushed_needs_flushed_ones() {
        let mut leader = alone(Durability::Replicated);
        assert!(leader.appended(EndOffset(5)));
        assert_eq!(leader.high_watermark(), EndOffset(5));

        let mut leader = alone(Durability::Flushed);
        assert!(!leader.appended(EndOffset(5)));
        assert_eq!(leader.high_watermark(), EndOffset(0));
        assert!(leader.flushed(EndOffset(3)));
        assert_eq!(leader.high_watermark(), EndOffset(3));
    }

    #[test]
    fn a_stricter_durability_does_not_lower_the_high_watermark() {
        let mut leader = alone(Durability::Replicated);
        leader.appended(EndOffset(5));
        leader.set_rules(Rules { durability: Durability::Flushed, min_isr: MinIsr::Fixed(1) });
        assert_eq!(leader.high_watermark(), EndOffset(5));
        leader.appended(EndOffset(8));
        assert_eq!(leader.high_watermark(), EndOffset(5));
        leader.flushed(EndOffset(8));
        assert_eq!(leader.high_watermark(), EndOffset(8));
    }

    #[test]
    fn silent_followers_hold_the_high_watermark_back() {
        let mut leader = led_by(&[1, 2], Durability::Flushed, at(9), 4);
        assert_eq!((leader.high_watermark(), leader.isr_len()), (EndOffset(4), 2));
        assert!(!leader.fetched(incarnation(2), EndOffset(9)), "written is not flushed");
        assert!(leader.reported(incarnation(2), EndOffset(8)));
        assert_eq!(leader.high_watermark(), EndOffset(8));
    }

    #[test]
    fn a_flushed_offset_counts_only_up_to_the_fetched_offset() {
        let mut leader = led_by(&[1, 2], Durability::Flushed, at(9), 0);
        leader.reported(incarnation(2), EndOffset(20));
        assert_eq!(leader.high_watermark(), EndOffset(0));
        leader.fetched(incarnation(2), EndOffset(6));
        assert_eq!(leader.high_watermark(), EndOffset(6));
    }

    #[test]
    fn a_follower_joins_the_isr_once_its_disk_has_all_records_that_may_be_committed() {
        // The leader lost power and with it the knowledge that everything was safe.
        let mut leader = led_by(&[1, 2], Durability::Flushed, at(4), 0);
        leader.fetched(incarnation(2), EndOffset(4));
        leader.reported(incarnation(2), EndOffset(1));
        assert_eq!((leader.high_watermark(), leader.may_join(BrokerId(2))), (EndOffset(1), false));
        leader.reported(incarnation(2), EndOffset(4));
        assert!(leader.may_join(BrokerId(2)));
    }

    #[test]
    fn fetches_of_an_earlier_broker_epoch_are_ignored_and_a_later_one_resets_the_follower() {
        let mut leader = led_by(&[1, 2], Durability::Replicated, at(9), 0);
        leader.fetched(incarnation(2), EndOffset(3));
        assert!(!leader.fetched(Incarnation { id: BrokerId(2), epoch: 6 }, EndOffset(9)));
        assert!(!leader.fetched(Incarnation { id: BrokerId(2), epoch: 8 }, EndOffset(1)));
        assert!(leader.fetched(Incarnation { id: BrokerId(2), epoch: 8 }, EndOffset(5)));
        assert_eq!(leader.high_watermark(), EndOffset(5));
    }

    #[test]
    fn without_the_rule_an_earlier_broker_epoch_would_count() {
        extern crate std;
        plant::arm(Some(Bug::E9));
        let caught = std::panic::catch_unwind(
            fetches_of_an_earlier_broker_epoch_are_ignored_and_a_later_one_resets_the_follower,
        )
        .is_err();
        plant::arm(None);
        assert!(caught);
    }

    #[test]
    fn a_removed_replica_counts_until_the_controller_has_confirmed_the_isr() {
        let mut leader = led_by(&[1, 2], Durability::Replicated, at(9), 0);
        let change = leader.propose(&[], &[BrokerId(2)]).unwrap();
        assert_eq!(change.isr, vec![(BrokerId(1), -1)]);
        assert_eq!(leader.propose(&[], &[BrokerId(2)]), None, "one change at a time");
        assert_eq!(leader.high_watermark(), EndOffset(0));
        let state = PartitionState::new(vec![BrokerId(1), BrokerId(2)]);
        let decided = state.change_isr(&change, 1, |_, _| true).unwrap();
        assert!(leader.decided(&decided));
        assert_eq!(leader.high_watermark(), EndOffset(9));
    }

    #[test]
    fn a_repeated_isr_request_does_not_apply_to_a_later_broker_epoch() {
        let mut leader = led_by(&[1, 2], Durability::Replicated, at(9), 0);
        leader.state.isr = vec![BrokerId(1)];
        leader.fetched(incarnation(2), EndOffset(9));
        let first = leader.propose(&[BrokerId(2)], &[]).unwrap();
        // It comes back with an empty disk before the controller has answered.
        leader.fetched(Incarnation { id: BrokerId(2), epoch: 8 }, EndOffset(0));
        let again = leader.pending_proposal().unwrap();
        assert_eq!((again.isr.clone(), &again), (vec![(BrokerId(1), -1), (BrokerId(2), 7)], &first));
    }

    #[test]
    fn nothing_is_committed_below_min_insync_replicas() {
        let mut leader = led_by(&[1, 2], Durability::Replicated, at(9), 0);
        leader.set_rules(Rules { durability: Durability::Replicated, min_isr: MinIsr::Fixed(2) });
        let change = leader.propose(&[], &[BrokerId(2)]).unwrap();
        let state = PartitionState::new(vec![BrokerId(1), BrokerId(2)]);
        let decided = state.change_isr(&change, 2, |_, _| true).unwrap();
        assert_eq!((&decided.isr[..], &decided.elr[..]), (&[BrokerId(1)][..], &[BrokerId(2)][..]));
        assert!(!leader.decided(&decided));
        assert_eq!(leader.high_watermark(), EndOffset(0));
        leader.fetched(incarnation(2), EndOffset(9));
        assert!(leader.may_join(BrokerId(2)));
    }
}
