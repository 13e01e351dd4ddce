//! The records of a share group or a streams group, and the state that replaying them gives.

use crate::group::consumer::{GroupEpoch, TargetEpoch};
use crate::group::ids::{Epoch, MemberId};
use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt::Debug;
use wire::Stored;

/// The stored values of a type of group.
pub trait RosterFormat: Clone + Debug + Default + PartialEq {
    /// The number of the record with the group's epoch.
    const EPOCH: i16;
    /// The number of the record with the epoch of its target assignment.
    const TARGET_EPOCH: i16;
    /// What a member says about itself.
    type Member: Stored + Clone + Debug + PartialEq;
    /// What it shall have.
    type Target: Stored + Clone + Debug + Default + PartialEq;
    /// What it has.
    type Assignment: Stored + Clone + Debug + Default + PartialEq;
    /// What the group stores about its topics.
    type Topics: Stored + Clone + Debug + PartialEq;
}

/// A part of a group; `None` deletes it.
#[derive(Clone, Debug, PartialEq)]
pub enum RosterRecord<F: RosterFormat> {
    /// The group's epoch.
    Epoch(Option<GroupEpoch>),
    /// A member.
    Member(MemberId, Option<Arc<F::Member>>),
    /// The epoch of the target assignment.
    TargetEpoch(Option<TargetEpoch>),
    /// What a member shall have.
    Target(MemberId, Option<Arc<F::Target>>),
    /// What a member has.
    Assignment(MemberId, Option<Arc<F::Assignment>>),
    /// The group's topics.
    Topics(Option<Arc<F::Topics>>),
}

/// What the log has about a group.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Roster<F: RosterFormat> {
    epoch: Option<GroupEpoch>,
    target_epoch: Option<TargetEpoch>,
    pub(in crate::group) members: BTreeMap<MemberId, Arc<F::Member>>,
    pub(in crate::group) targets: BTreeMap<MemberId, Arc<F::Target>>,
    pub(in crate::group) assignments: BTreeMap<MemberId, Arc<F::Assignment>>,
    pub(in crate::group) topics: Option<Arc<F::Topics>>,
}

// No stored value has a floating-point number.
impl<F: RosterFormat> Eq for Roster<F> {}
impl<F: RosterFormat> Eq for RosterRecord<F> {}

impl<F: RosterFormat> Roster<F> {
    /// Applies a record to a group that may not exist before or after it.
    pub(in crate::group) fn replay_in(place: &mut Option<alloc::boxed::Box<Self>>, record: &RosterRecord<F>) {
        place.get_or_insert_with(Default::default).replay(record);
        place.take_if(|roster| **roster == Self::default());
    }

    pub(super) fn replay(&mut self, record: &RosterRecord<F>) {
        fn set<V: Clone>(map: &mut BTreeMap<MemberId, V>, id: &MemberId, value: Option<&V>) {
            match value {
                Some(value) => map.insert(id.clone(), value.clone()),
                None => map.remove(id),
            };
        }
        match record {
            RosterRecord::Epoch(epoch) => self.epoch = *epoch,
            RosterRecord::Member(id, member) => set(&mut self.members, id, member.as_ref()),
            RosterRecord::TargetEpoch(epoch) => self.target_epoch = *epoch,
            RosterRecord::Target(id, target) => set(&mut self.targets, id, target.as_ref()),
            RosterRecord::Assignment(id, assignment) => set(&mut self.assignments, id, assignment.as_ref()),
            RosterRecord::Topics(topics) => self.topics.clone_from(topics),
        }
    }

    pub(in crate::group) fn epoch(&self) -> GroupEpoch {
        self.epoch.unwrap_or(GroupEpoch { epoch: Epoch::FIRST, metadata_hash: 0 })
    }

    pub(in crate::group) fn target_epoch(&self) -> TargetEpoch {
        self.target_epoch.unwrap_or(TargetEpoch { epoch: Epoch::FIRST, timestamp: None })
    }

    pub(in crate::group) fn assignment(&self, id: &MemberId) -> Arc<F::Assignment> {
        self.assignments.get(id).cloned().unwrap_or_default()
    }

    /// The records that delete the group, in the order that Kafka needs.
    pub(in crate::group) fn tombstones(&self) -> Vec<RosterRecord<F>> {
        let assignments = self.assignments.keys().map(|id| RosterRecord::Assignment(id.clone(), None));
        let targets = self.targets.keys().map(|id| RosterRecord::Target(id.clone(), None));
        let members = self.members.keys().map(|id| RosterRecord::Member(id.clone(), None));
        let first = assignments.chain(targets).chain([RosterRecord::TargetEpoch(None)]).chain(members);
        first.chain([RosterRecord::Topics(None), RosterRecord::Epoch(None)]).collect()
    }
}
