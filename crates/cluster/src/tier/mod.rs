//! The metadata of tiered storage: a tier for each tiered topic, and a point of fixed size for each of its partitions.

mod change;
mod coverage;
mod fields;
mod usage;

pub use change::{TierAction, TierChange};
pub use coverage::{CheckAge, Coverage};
pub use fields::{Field, Reader, Writer};
pub use usage::TierUsage;

use crate::fields;
use alloc::vec::Vec;
use base::{EndOffset, LeaderEpoch, PartitionIndex, Span, Timestamp, TopicId, Uuid};
use rpds::{RedBlackTreeMapSync as Map, RedBlackTreeSetSync as Set};

/// Names a tier's prefix in the store. A restore of its topic keeps it, and enabling tiering again does not.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct TierId(pub Uuid);

/// The name of an object within its partition. No name is used twice, and later objects have greater names.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct ObjectName {
    /// The term of its writer.
    pub term: u64,
    /// Counts the objects of that term.
    pub sequence: u64,
    /// Differs between writers that were given one term by metadata that have gone back.
    pub random: u64,
}

/// The name of a manifest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ManifestName {
    /// Also its mark: no lower object that it does not reach can be committed any more.
    pub name: ObjectName,
    /// That of its predecessor plus one.
    pub generation: u64,
}

/// What is committed of a partition's tier.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TierPoint {
    /// The log start offset.
    pub start: EndOffset,
    /// The tier end: the records from `start` to here are in the store.
    pub end: EndOffset,
    /// The leader epoch of the record before the tier end, if it is known.
    pub last_epoch: LeaderEpoch,
    /// The size of the batches in the store.
    pub bytes: u64,
    /// No record in the store has a greater timestamp.
    pub greatest: Timestamp,
    /// The records before this offset are compacted in the store, so all replicas read them there.
    pub cleaned_to: EndOffset,
    /// The committed manifest.
    pub manifest: Option<ManifestName>,
    /// The term of the only writer that may commit.
    pub term: u64,
    /// The token by which that writer recognizes its term.
    pub claim: u64,
    /// A recovery may have lost commits, or a failback has lowered the end. The partition has no leader until the highest manifest is adopted.
    pub is_unverified: bool,
}

/// The life cycle of a tier.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Phase {
    /// Its topic uses it.
    Active,
    /// Its topic is deleted or no longer tiered. Its objects stay for this time.
    Retired(Span),
    /// A broker with a trusted clock has set the time of the purge.
    Scheduled(Timestamp),
    /// Its objects may be deleted, so its topic cannot be restored.
    Purging,
    /// It has no objects. It stays with its topic, whose replicas may still have records below its end.
    Purged,
}

/// A tier without its partitions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Tier {
    /// Its id.
    pub id: TierId,
    /// Its topic, which may be deleted.
    pub topic: TopicId,
    /// Where it is in its life cycle.
    pub phase: Phase,
    /// Tiering was switched off, which has deleted the records before the tier ends.
    pub is_disabled: bool,
}

/// A change of [`Tiers`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TierRecord {
    /// The cluster's marker exists in the store, and is never written again.
    Marker,
    /// A tier is new, or has changed.
    Tier(Tier),
    /// A partition of it has a new point.
    Point((TierId, PartitionIndex), TierPoint),
    /// A tier and its points are gone.
    Remove(TierId),
    /// A handover record of release 0.2.0, which has no effect.
    Obsolete,
}

/// All tiers of a cluster.
#[derive(Clone, Debug, Default)]
pub struct Tiers {
    /// Whether the marker was written.
    pub has_marker: bool,
    by_id: Map<TierId, Tier>,
    by_topic: Set<(TopicId, TierId)>,
    points: Map<(TierId, PartitionIndex), TierPoint>,
}

impl TierPoint {
    /// The point of a partition that has uploaded nothing.
    #[must_use]
    pub const fn at(start: EndOffset) -> Self {
        Self {
            start,
            end: start,
            last_epoch: LeaderEpoch::UNKNOWN,
            bytes: 0,
            greatest: Timestamp::NONE,
            cleaned_to: EndOffset::ZERO,
            manifest: None,
            term: 0,
            claim: 0,
            is_unverified: false,
        }
    }

    /// Whether any record of the log is in the store.
    #[must_use]
    pub fn has_records(&self) -> bool {
        self.start < self.end
    }

    /// The log start never goes back. If it passes the tier end, the tier continues there.
    #[must_use]
    pub fn trimmed(self, start: EndOffset) -> Self {
        let start = start.max(self.start);
        let last_epoch = if start > self.end { LeaderEpoch::UNKNOWN } else { self.last_epoch };
        Self { start, end: self.end.max(start), last_epoch, ..self }
    }
}

impl Tier {
    /// Whether it is retired, and its purge has not begun.
    #[must_use]
    pub const fn awaits_purge(&self) -> bool {
        matches!(self.phase, Phase::Retired(_) | Phase::Scheduled(_))
    }
}

impl Tiers {
    /// All tiers.
    pub fn iter(&self) -> impl Iterator<Item = &Tier> {
        self.by_id.values()
    }

    /// The tier with this id.
    #[must_use]
    pub fn get(&self, id: TierId) -> Option<&Tier> {
        self.by_id.get(&id)
    }

    /// The present and former tiers of a topic.
    pub fn of(&self, topic: TopicId) -> impl Iterator<Item = &Tier> {
        let all = (topic, TierId(Uuid::ZERO))..=(topic, TierId(Uuid([u8::MAX; 16])));
        self.by_topic.range(all).filter_map(|(_, id)| self.get(*id))
    }

    /// The tier that a topic uses.
    #[must_use]
    pub fn active(&self, topic: TopicId) -> Option<&Tier> {
        self.of(topic).find(|tier| tier.phase == Phase::Active)
    }

    /// `None` until the partition's leader has committed its log start.
    #[must_use]
    pub fn point(&self, id: TierId, index: PartitionIndex) -> Option<&TierPoint> {
        self.points.get(&(id, index))
    }

    /// The partitions of a tier that have a point.
    pub fn partitions(&self, id: TierId) -> impl Iterator<Item = PartitionIndex> {
        let all = (id, PartitionIndex(0))..=(id, PartitionIndex(i32::MAX));
        self.points.range(all).map(|((_, index), _)| *index)
    }

    /// The offset before which the records of a partition were deleted with its former tiers.
    #[must_use]
    pub fn floor(&self, topic: TopicId, index: PartitionIndex) -> EndOffset {
        let former = self.of(topic).filter(|tier| tier.is_disabled);
        former.filter_map(|tier| Some(self.point(tier.id, index)?.end)).max().unwrap_or_default()
    }

    /// Returns the topic that the record is about, and its partition if it is about only one.
    pub(crate) fn replay(&mut self, record: &TierRecord) -> Option<(TopicId, Option<PartitionIndex>)> {
        match *record {
            TierRecord::Marker => {
                self.has_marker = true;
                None
            }
            TierRecord::Tier(tier) => {
                self.unlist(tier.id);
                self.by_id.insert_mut(tier.id, tier);
                self.by_topic.insert_mut((tier.topic, tier.id));
                Some((tier.topic, None))
            }
            TierRecord::Point(key, point) => {
                let topic = self.get(key.0)?.topic;
                self.points.insert_mut(key, point);
                Some((topic, Some(key.1)))
            }
            TierRecord::Obsolete => None,
            TierRecord::Remove(id) => {
                for index in Vec::from_iter(self.partitions(id)) {
                    self.points.remove_mut(&(id, index));
                }
                self.unlist(id).map(|topic| (topic, None))
            }
        }
    }

    fn unlist(&mut self, id: TierId) -> Option<TopicId> {
        let topic = self.get(id)?.topic;
        self.by_id.remove_mut(&id);
        self.by_topic.remove_mut(&(topic, id));
        Some(topic)
    }

    pub(crate) fn snapshot(&self) -> impl Iterator<Item = TierRecord> + '_ {
        let marker = self.has_marker.then_some(TierRecord::Marker).into_iter();
        let points = self.points.iter().map(|(key, point)| TierRecord::Point(*key, *point));
        marker.chain(self.iter().copied().map(TierRecord::Tier)).chain(points)
    }
}

fields!(TierId { 0 });
fields!(ObjectName { term, sequence, random });
fields!(ManifestName { name, generation });
fields!(Tier { id, topic, phase, is_disabled });
fields!(TierPoint {
    start,
    end,
    last_epoch,
    bytes,
    greatest,
    cleaned_to,
    manifest,
    term,
    claim,
    is_unverified
});

impl Field for Phase {
    fn put(&self, w: &mut Writer) {
        match *self {
            Self::Active => 0_u32.put(w),
            Self::Retired(delay) => (1_u32, delay).put(w),
            Self::Scheduled(at) => (2_u32, at).put(w),
            Self::Purging => 3_u32.put(w),
            Self::Purged => 4_u32.put(w),
        }
    }

    fn get(r: &mut Reader) -> Option<Self> {
        Some(match u32::get(r)? {
            0 => Self::Active,
            1 => Self::Retired(Field::get(r)?),
            2 => Self::Scheduled(Field::get(r)?),
            3 => Self::Purging,
            4 => Self::Purged,
            _ => return None,
        })
    }
}

/// The content of [`TierRecord::Obsolete`] after its partition.
type Handover = (u64, (u64, u64));

impl Field for TierRecord {
    fn put(&self, w: &mut Writer) {
        match *self {
            Self::Marker => 0_u32.put(w),
            Self::Tier(tier) => (1_u32, tier).put(w),
            Self::Point(key, point) => (2_u32, (key, point)).put(w),
            Self::Remove(id) => (3_u32, id).put(w),
            Self::Obsolete => (4_u32, ((TierId(Uuid::ZERO), 0_u32), Handover::default())).put(w),
        }
    }

    fn get(r: &mut Reader) -> Option<Self> {
        Some(match u32::get(r)? {
            0 => Self::Marker,
            1 => Self::Tier(Field::get(r)?),
            2 => Self::Point(Field::get(r)?, Field::get(r)?),
            3 => Self::Remove(Field::get(r)?),
            4 => <((TierId, u32), Handover)>::get(r).map(|_| Self::Obsolete)?,
            _ => return None,
        })
    }
}
