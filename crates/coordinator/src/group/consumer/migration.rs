//! Groups that change from one protocol to the other while they have members.
//!
//! A classic group of consumers becomes a consumer group when a member of that protocol joins. Its members keep their
//! partitions. When the last member of the new protocol has left, the group becomes a classic one.
//!
//! Neither change causes a rebalance by itself. So static members can restart with the other protocol, one by one, while the
//! others keep running.

use super::groups::Downgraded;
use super::partitions::{PartitionMap, Partitions};
use super::record::{
    ClassicSettings, ConsumerMember, ConsumerRecord, GroupEpoch, MemberAssignment, MemberState, TargetEpoch,
};
use super::turn::Turn;
use crate::group::classic::{LiveGroup, Member, Waiting, read_assignment, read_subscription};
use crate::group::ids::{Epoch, Generation, MemberId};
use alloc::sync::Arc;
use alloc::vec::Vec;
use base::PartitionIndex;
use cluster::Image;

/// The members of a classic group as records of a consumer group. None if a payload cannot be read, or if an assignor has added
/// data of its own to the assignments: the members would miss it.
pub(super) fn upgraded(live: &LiveGroup, image: &Image) -> Option<Vec<ConsumerRecord>> {
    let epoch = Epoch(live.generation.0);
    let mut records = Vec::new();
    for (id, member) in live.roster.iter() {
        let target = assigned(member, image)?;
        let assignment = MemberAssignment {
            epoch,
            previous_epoch: epoch,
            state: MemberState::Stable,
            assigned: target.iter().map(|(topic, partition, ())| (topic, partition, epoch)).collect(),
            pending_revocation: PartitionMap::default(),
        };
        records.push(ConsumerRecord::Member(id.clone(), Some(Arc::new(upgraded_member(live, member)?))));
        records.push(ConsumerRecord::Target(id.clone(), Some(Arc::new(target))));
        records.push(ConsumerRecord::Assignment(id.clone(), Some(Arc::new(assignment))));
    }
    // This hash causes a new epoch, unless `Turn::adopt_classic_assignment` replaces it.
    records.push(ConsumerRecord::Epoch(Some(GroupEpoch { epoch, metadata_hash: 0 })));
    records.push(ConsumerRecord::TargetEpoch(Some(TargetEpoch { epoch, timestamp: None })));
    Some(records)
}

fn assigned(member: &Member, image: &Image) -> Option<Partitions> {
    let named = read_assignment(member.assignment.clone())?;
    let known = named.iter().filter_map(|(name, index)| Some((image.topic(name.as_str())?.id, *index, ())));
    Some(known.collect())
}

fn upgraded_member(live: &LiveGroup, member: &Member) -> Option<ConsumerMember> {
    // In its first rebalance the group has no protocol yet.
    let chosen = member.protocols.iter().find(|offer| Some(&offer.name) == live.protocol.as_ref());
    let subscription = read_subscription(chosen.or(member.protocols.first())?.metadata.clone())?;
    Some(ConsumerMember {
        instance: member.instance.clone(),
        rack: subscription.rack,
        client_id: member.client_id.clone(),
        client_host: member.client_host.clone(),
        topics: subscription.topics.into_iter().collect(),
        pattern: None,
        rebalance_timeout: member.rebalance_timeout,
        assignor: None,
        classic: Some(ClassicSettings {
            session_timeout: member.session_timeout,
            protocols: member.protocols.clone(),
        }),
    })
}

impl Turn<'_> {
    /// Keeps the assignment of a stable classic group that has just been upgraded, if it is complete. Its leader may not have
    /// seen a new topic or partition yet.
    pub(super) fn adopt_classic_assignment(&mut self) {
        if self.is_fully_assigned() {
            let metadata_hash = self.topics.hash(self.group.topics());
            self.write(ConsumerRecord::Epoch(Some(GroupEpoch { metadata_hash, ..self.group.epoch() })));
        }
    }

    /// True if each partition of the subscribed topics has one owner.
    fn is_fully_assigned(&self) -> bool {
        let Some(image) = self.topics.image() else { return false };
        self.group.topics().filter_map(|name| image.topic(name.as_str())).all(|topic| {
            let mut indexes = (0..).map(PartitionIndex).take(topic.partitions.len());
            indexes.all(|index| self.group.owners(topic.id, index) == 1)
        })
    }

    /// The group as a classic one, if its last member of the new protocol has left with this command.
    pub(super) fn downgraded(&self, size_max: usize) -> Option<Downgraded> {
        let members = self.group.members().len();
        let is_due = !self.records.is_empty() && members > 0 && self.group.classic_members() == members;
        if !is_due || members > size_max || !self.config.migration.has_downgrade() {
            return None;
        }
        // A later generation would make the members give up their partitions before they join again.
        let newest = self.group.members().map(|(id, _)| self.group.assignment(id).epoch).max()?;
        let members = self.group.members().filter_map(|(id, member)| self.downgraded_member(id, member));
        let live = LiveGroup::stable(Generation(newest.0), members);
        let epoch = self.group.epoch().epoch;
        // A member that has joined was told the first of its protocols, and names that in its SyncGroup.
        let is_settled = |(id, member): (&MemberId, &Arc<ConsumerMember>)| {
            let first = member.classic.as_ref().and_then(|classic| classic.protocols.first());
            self.group.assignment(id).is_reconciled(epoch)
                && first.map(|offer| &offer.name) == live.protocol.as_ref()
        };
        let needs_rebalance = !self.group.members().all(is_settled) || !self.is_fully_assigned();
        Some(Downgraded { live, needs_rebalance })
    }

    fn downgraded_member(&self, id: &MemberId, member: &ConsumerMember) -> Option<(MemberId, Member)> {
        let classic = member.classic.as_ref()?;
        let mut downgraded = Member::new(
            (member.instance.clone(), member.client_id.clone(), member.client_host.clone()),
            (classic.session_timeout, member.rebalance_timeout),
            classic.protocols.clone(),
            Waiting::Nothing,
            self.now.mono + classic.session_timeout,
        );
        downgraded.assignment = self.classic_assignment(member, &self.group.assignment(id).assigned);
        Some((id.clone(), downgraded))
    }
}
