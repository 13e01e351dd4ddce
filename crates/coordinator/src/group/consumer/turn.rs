//! The context in which a command is applied to one consumer group.

use super::live::LiveConsumerGroup;
use super::record::{ConsumerRecord, GroupEpoch, TargetEpoch};
use super::state::ConsumerGroup;
use crate::group::assignor::Assignor;
use crate::group::config::ConsumerConfig;
use crate::group::event::{Event, Reason};
use crate::group::ids::{Generation, GroupId, MemberId};
use crate::group::record::Record;
use crate::group::topics::Topics;
use alloc::borrow::Cow;
use alloc::vec::Vec;
use base::Now;

/// The context of one command. The steps of the protocol are its methods.
///
/// A step writes records and sees their effect in `group` at once. If it is refused, its records are dropped. So `live`, which
/// would stay changed, is only changed when nothing can be refused any more.
pub(in crate::group) struct Turn<'a> {
    pub(in crate::group) id: &'a GroupId,
    /// The group as the log and `records` describe it.
    pub(in crate::group) group: Cow<'a, ConsumerGroup>,
    pub(in crate::group) records: Vec<Record>,
    pub(in crate::group) live: &'a mut LiveConsumerGroup,
    /// With what was set for this group.
    pub(in crate::group) config: ConsumerConfig,
    /// What one record may take.
    pub(in crate::group) record_bytes_max: usize,
    /// How many members of consumer groups the shard has.
    pub(in crate::group) members_of_shard: usize,
    pub(in crate::group) topics: &'a mut Topics,
    pub(in crate::group) now: Now,
    pub(in crate::group) events: &'a mut Vec<Event>,
    /// True after a target assignment was computed.
    pub(in crate::group) has_new_target: bool,
}

impl Turn<'_> {
    /// Writes a record.
    pub(super) fn write(&mut self, record: ConsumerRecord) {
        self.group.to_mut().replay(&record);
        self.records.push(Record::Consumer { group: self.id.clone(), record });
    }

    /// Gives the group a new epoch if `reason` requires one, or if its topics have changed since the last one.
    pub(super) fn renew_epoch(&mut self, reason: Option<Reason>) {
        if reason.is_none() && !self.live.is_stale {
            return;
        }
        let hash = self.topics.hash(self.group.topics());
        let GroupEpoch { epoch, metadata_hash } = self.group.epoch();
        if reason.is_some() || hash != metadata_hash {
            let reason = reason.unwrap_or(Reason::TopicsChanged);
            self.events.push(Event::Rebalancing {
                group: self.id.clone(),
                generation: Generation(epoch.0),
                reason,
            });
            self.write(ConsumerRecord::Epoch(Some(GroupEpoch { epoch: epoch.next(), metadata_hash: hash })));
        }
        if self.group.has_partition_metadata() {
            self.write(ConsumerRecord::PartitionMetadata(None));
        }
    }

    /// The assignor that most members prefer; the first one of the settings if they do not say.
    pub(super) fn assignor(&self) -> Assignor {
        let votes = |assignor: &Assignor| {
            let names = self.group.assignors();
            names.iter().find(|(name, _)| name.as_str() == assignor.name()).map_or(0, |(_, count)| *count)
        };
        // Of several maxima the last one counts, so the order is reversed.
        self.config.assignors().rev().max_by_key(votes).unwrap_or(Assignor::Uniform)
    }

    /// Removes members, however they came to leave, and gives the others a new epoch.
    pub(super) fn remove_members(&mut self, ids: &[MemberId], reason: Reason) {
        if ids.is_empty() {
            return;
        }
        for id in ids {
            self.write_removal(id);
            self.live.members.forget(id);
        }
        self.drop_unused_patterns();
        self.renew_epoch(Some(reason));
        self.live.is_stale = false;
        if self.group.members().len() == 0 {
            // From this time on the age of the group's offsets counts.
            let epoch = self.group.epoch().epoch;
            self.write(ConsumerRecord::TargetEpoch(Some(TargetEpoch {
                epoch,
                timestamp: Some(self.now.wall),
            })));
            self.live.assigned_at = None;
        }
    }

    /// Kafka refuses to load a log with another order.
    pub(super) fn write_removal(&mut self, id: &MemberId) {
        self.write(ConsumerRecord::Assignment(id.clone(), None));
        self.write(ConsumerRecord::Target(id.clone(), None));
        self.write(ConsumerRecord::Member(id.clone(), None));
    }
}
