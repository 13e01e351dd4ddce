//! Members that leave, or whose time is over.

use super::command::ConsumerHeartbeat;
use super::error::{ConsumerHeartbeatError, ConsumerRefused};
use super::partitions::PartitionMap;
use super::record::{ConsumerRecord, MemberAssignment};
use super::reply::ConsumerBeat;
use super::turn::Turn;
use crate::group::event::{Event, Reason};
use crate::group::ids::{Epoch, MemberId};
use alloc::sync::Arc;
use base::{Span, hit};

impl Turn<'_> {
    /// The last heartbeat of a member. A static member may say that it comes back soon.
    pub(super) fn leave(&mut self, request: &ConsumerHeartbeat) -> Result<ConsumerBeat, ConsumerRefused> {
        let known = match &request.instance {
            None => self.group.member(&request.member).map(|_| &request.member),
            Some(instance) => self.group.of_instance(instance),
        };
        let id = known.ok_or(ConsumerHeartbeatError::UnknownMemberId)?.clone();
        if id != request.member {
            return Err(ConsumerHeartbeatError::FencedInstanceId.into());
        }
        if request.instance.is_some() && request.epoch == Epoch::AWAY {
            self.leave_temporarily(&id);
        } else {
            self.remove_members(core::slice::from_ref(&id), Reason::Left { client: None });
        }
        Ok(ConsumerBeat {
            member: id,
            epoch: request.epoch,
            heartbeat_interval: Span::ZERO,
            assignment: None,
        })
    }

    /// The member keeps its partitions until its session ends. They count as assigned before any epoch, so that it may commit
    /// offsets for them under its next id.
    fn leave_temporarily(&mut self, id: &MemberId) {
        hit!(static_consumer_away);
        let present = self.group.assignment(id);
        let assigned =
            present.assigned.iter().map(|(topic, partition, _)| (topic, partition, Epoch::JOINING)).collect();
        let away = MemberAssignment {
            epoch: Epoch::AWAY,
            assigned,
            pending_revocation: PartitionMap::default(),
            ..(*present).clone()
        };
        self.write(ConsumerRecord::Assignment(id.clone(), Some(Arc::new(away))));
        self.live.members.set_task(id, None);
    }

    /// Removes the members whose deadlines have passed.
    pub(in crate::group) fn tick(&mut self) {
        let overdue = self.live.members.overdue(self.now.mono);
        for id in &overdue {
            hit!(consumer_session_ended);
            self.events.push(Event::Lost { group: self.id.clone(), member: id.clone() });
        }
        if let Some(member) = overdue.first() {
            self.remove_members(&overdue, Reason::SessionEnded { member: MemberId::clone(member) });
        }
        self.live.members.rearm();
    }
}
