//! Expiry of committed offsets, and of groups that have no offsets left.
//!
//! The rules are those of KIP-211:
//!
//! - The offsets of a group expire after the group has been empty for `offsets.retention.minutes`.
//! - In a stable group of consumers, offsets of topics expire to which no member is subscribed.
//! - Offsets of consumers that manage their partitions themselves expire by the age of the commit.
//! - A commit with an expiry of its own (versions up to 4) expires at that time.
//!
//! During a rebalance or a transaction nothing expires, and neither does an offset whose age is not known (D2). Ages are
//! measured by the wall clock, so the runtime does not send the command while that clock is in doubt.

use super::delete::{is_read, tombstone};
use crate::group::admin::{remove_group, state_of};
use crate::group::classic::LiveGroup;
use crate::group::event::Event;
use crate::group::hard::{Hard, HardGroup};
use crate::group::ids::{GroupId, TopicName};
use crate::group::outcome::Outcome;
use crate::group::record::{CommittedOffset, Record};
use crate::group::redrive::is_redrive_group;
use crate::group::soft::Soft;
use crate::group::status::GroupState;
use base::{Now, Span, Timestamp, hit, planted};

/// The start of the age of an offset.
#[derive(Clone, Copy)]
enum Since {
    /// The commit.
    Commit,
    /// The time at which the group became empty, or the commit if the log does not have that time.
    Empty(Option<Timestamp>),
}

/// Writes tombstones for what has expired, up to the limit of one decision. True if there is more. The records may be
/// appended in several batches.
pub(in crate::group) fn expire(hard: &Hard, soft: &mut Soft, now: Now, out: &mut Outcome) -> bool {
    let first = soft.expire_from.take().unwrap_or_else(|| GroupId::from(""));
    let mut room = soft.config().append_bytes_max;
    for (id, group) in hard.groups_from(&first) {
        let before = out.records.len();
        let is_done = expire_group(soft, (id, group), now, &mut room, out);
        let offsets = out.records[before..].iter().filter(|record| record.is_offset()).count();
        if out.records.len() > before {
            soft.events.push(Event::Expired { group: id.clone(), offsets });
        }
        if !is_done && !out.records.is_empty() {
            hit!(expiry_continued);
            soft.expire_from = Some(id.clone());
            return true;
        }
    }
    false
}

/// False if there was no room for a tombstone.
fn expire_group(
    soft: &mut Soft,
    (id, group): (&GroupId, &HardGroup),
    now: Now,
    room: &mut usize,
    out: &mut Outcome,
) -> bool {
    let Some(is_bare) = expire_offsets(soft, (id, group), now, room, out) else { return false };
    if !is_bare || !may_remove(soft, id, group) {
        return true;
    }
    hit!(empty_group_removed);
    let mut tombstones = Outcome::default();
    remove_group(soft, id, group, &mut tombstones);
    let has_room = tombstones.records.iter().all(|record| take_room(room, record));
    if has_room {
        out.records.extend(tombstones.records);
    }
    has_room
}

/// A group stays while a member id that was handed out for it can still be used. Share groups stay, as in Kafka.
fn may_remove(soft: &Soft, id: &GroupId, group: &HardGroup) -> bool {
    state_of(soft, id, group) == GroupState::Empty && soft.live(id).is_none() && group.share_group().is_none()
}

/// True if no offset of the group is left; none if there was no room for a tombstone.
fn expire_offsets(
    soft: &Soft,
    (id, group): (&GroupId, &HardGroup),
    now: Now,
    room: &mut usize,
    out: &mut Outcome,
) -> Option<bool> {
    let live = soft.live(id);
    let since = expires_since(group, live).filter(|_| !is_redrive_group(id.as_str()));
    let retention = soft.config().offsets_retention;
    let mut is_bare = group.staged.is_empty();
    for (topic, partitions) in group.offsets() {
        let is_kept = !may_expire(group, live, topic);
        for (partition, committed) in partitions {
            let is_staged = group.is_staged(topic, *partition);
            let is_expired = !is_staged
                && !is_kept
                && since.is_some_and(|since| has_expired(committed, since, now.wall, retention));
            if !is_expired {
                is_bare = false;
                continue;
            }
            let record = tombstone(id, topic, *partition);
            if !take_room(room, &record) {
                return None;
            }
            out.record(record);
        }
    }
    Some(is_bare)
}

fn take_room(room: &mut usize, record: &Record) -> bool {
    let left = room.checked_sub(record.size_bound());
    *room = left.unwrap_or(0);
    left.is_some()
}

fn may_expire(group: &HardGroup, live: Option<&LiveGroup>, topic: &TopicName) -> bool {
    planted!(D2) || !is_read(group, live, topic)
}

fn expires_since(group: &HardGroup, live: Option<&LiveGroup>) -> Option<Since> {
    let consumers = group.consumer_group().map(|it| (it.state(), it.target_epoch()));
    if let Some((state, target)) =
        consumers.or_else(|| group.streams_group().map(|it| (it.state(None), it.target_epoch())))
    {
        return match state {
            GroupState::Empty => Some(Since::Empty(target.timestamp)),
            GroupState::Stable => Some(Since::Commit),
            GroupState::Assigning
            | GroupState::Reconciling
            | GroupState::PreparingRebalance
            | GroupState::CompletingRebalance
            | GroupState::NotReady
            | GroupState::Dead => None,
        };
    }
    let saved = group.metadata.as_ref();
    let state = live.map_or(GroupState::Empty, LiveGroup::state);
    let is_typed = match live {
        Some(live) => live.protocol_type.is_some(),
        None => saved.is_some_and(|metadata| metadata.protocol_type.is_some()),
    };
    let is_readable = live.is_some_and(|live| live.is_consumer() && live.subscribed.is_some());
    if planted!(D2) {
        return Some(Since::Commit);
    }
    match state {
        GroupState::Empty if is_typed => {
            Some(Since::Empty(saved.and_then(|metadata| metadata.state_timestamp)))
        }
        GroupState::Empty => Some(Since::Commit),
        GroupState::Stable if is_readable => Some(Since::Commit),
        GroupState::Stable
        | GroupState::Assigning
        | GroupState::Reconciling
        | GroupState::PreparingRebalance
        | GroupState::CompletingRebalance
        | GroupState::NotReady
        | GroupState::Dead => None,
    }
}

fn has_expired(committed: &CommittedOffset, since: Since, now: Timestamp, retention: Span) -> bool {
    if let Some(at) = committed.expire_timestamp {
        return now >= at;
    }
    let from = match since {
        Since::Empty(Some(at)) => at,
        Since::Empty(None) | Since::Commit => committed.commit_timestamp,
    };
    from.0 >= 0 && now >= from.plus(retention)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::group::ids::Label;
    use base::{EndOffset, TopicId};

    fn committed_at(millis: i64) -> CommittedOffset {
        CommittedOffset {
            offset: EndOffset(1),
            leader_epoch: None,
            metadata: Label::from(""),
            commit_timestamp: Timestamp(millis),
            expire_timestamp: None,
            topic_id: TopicId::ZERO,
        }
    }

    /// Old logs have commits and groups without a time.
    #[test]
    fn what_has_no_age_does_not_expire() {
        let (now, retention) = (Timestamp(10_000), Span::from_millis(1_000));
        let unknown = committed_at(-1);
        for since in [Since::Commit, Since::Empty(None), Since::Empty(Some(Timestamp::NONE))] {
            assert!(!has_expired(&unknown, since, now, retention));
        }
        assert!(has_expired(&unknown, Since::Empty(Some(Timestamp(9_000))), now, retention));
        assert!(has_expired(&committed_at(9_000), Since::Empty(None), now, retention));
        assert!(!has_expired(&committed_at(9_001), Since::Empty(None), now, retention));
    }
}
