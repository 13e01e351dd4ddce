//! A manifest lists the data objects of a partition: the newest ones itself, and the others in pages.

use crate::format::garbage_list::GarbageList;
use base::{EndOffset, LeaderEpoch, Timestamp};
use bytes::Bytes;
use cluster::config::is_transient_key;
use cluster::fields;
use cluster::tier::{Field, ManifestName, ObjectName, TierPoint};
use seglog::durable::{seal, unseal};
use seglog::producer::{self, ProducerStates};
use seglog::{Candidate, EpochCache, EpochStart, believable};

/// The format of all objects.
const VERSION: u32 = 1;

/// A data object, or the sums of a page.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Entry {
    /// Its name.
    pub name: ObjectName,
    /// The first offset that it covers. Its first batch can begin before or after that.
    pub first: EndOffset,
    /// The end of its last batch.
    pub end: EndOffset,
    /// The size of its batches, which is also the position of a data object's footer.
    pub bytes: u64,
    /// The size of that footer.
    pub footer_bytes: u64,
    /// Its greatest timestamp.
    pub greatest: Timestamp,
    /// When its youngest record was written: its arrival, or the greatest timestamp that was plausible at the upload, whichever
    /// is later.
    pub youngest: Timestamp,
    /// Every transaction with a record before this offset has its marker before `end`.
    pub settled_to: EndOffset,
}

/// What a replica needs to continue at an offset without the records before it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Tail {
    /// The offset.
    pub end: EndOffset,
    /// Where each leader epoch begins.
    pub epochs: Vec<(LeaderEpoch, EndOffset)>,
    /// A producer snapshot, or nothing.
    pub producers: Bytes,
}

/// What an import needs to create the topic.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Description {
    /// Its name.
    pub topic: String,
    /// Its number of partitions.
    pub partitions: u32,
    /// Its own settings, and some that it inherits from the brokers.
    pub settings: Vec<(String, String)>,
}

/// The content of a partition's tier at one commit.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Manifest {
    /// `None` for the empty one before the first commit.
    pub name: Option<ManifestName>,
    /// When it was written.
    pub written_at: Timestamp,
    /// The topic at that time.
    pub description: Description,
    /// The log start offset at that time. Objects that end at or before it are deleted, although the first page may list them.
    pub start: EndOffset,
    /// How far the objects are compacted.
    pub cleaned_to: EndOffset,
    /// The full pages.
    pub pages: Vec<Entry>,
    /// The data objects after them.
    pub entries: Vec<Entry>,
    /// The state at the tier end.
    pub tail: Tail,
    /// Written empty and never read. The format has it before `garbage`.
    pub predecessors: Option<Predecessors>,
    /// The data objects that commits have dropped. `None` before `ottla.version` 16.
    pub garbage: Option<GarbageList>,
}

type Predecessors = (ObjectName, Vec<((u64, u64), EndOffset)>);

fields!(Entry { name, first, end, bytes, footer_bytes, greatest, youngest, settled_to });
fields!(Tail { end, epochs, producers });
fields!(Description { topic, partitions, settings });
fields!(Manifest { name, written_at, description, start, cleaned_to, pages, entries, tail; predecessors, garbage });

impl Entry {
    /// The size of a data object.
    #[must_use]
    pub const fn size(&self) -> u64 {
        self.bytes + self.footer_bytes
    }

    /// The sums of a page.
    pub(crate) fn of_page(name: ObjectName, entries: &[Self]) -> Option<Self> {
        let add = |sum: Self, next: Self| Self {
            end: next.end,
            bytes: sum.bytes + next.bytes,
            greatest: sum.greatest.max(next.greatest),
            youngest: sum.youngest.max(next.youngest),
            settled_to: next.settled_to,
            ..sum
        };
        entries.iter().copied().reduce(add).map(|sum| Self { name, footer_bytes: 0, ..sum })
    }

    /// Its age by timestamps. One that is no longer in the future counts: the leader's clock may have been behind at the upload.
    pub(crate) fn youngest_at(&self, now: Timestamp) -> Timestamp {
        let is_plausible = believable(self.greatest.0, now) == self.greatest;
        if is_plausible { self.greatest } else { self.youngest }
    }

    pub(crate) fn candidate(&self, now: Timestamp) -> Candidate {
        Candidate {
            end: self.end.0,
            bytes: self.bytes,
            youngest: self.youngest_at(now),
            arrived: self.youngest,
            is_active: false,
        }
    }
}

/// The entries that end after an offset.
pub(crate) fn after(entries: &[Entry], offset: EndOffset) -> &[Entry] {
    &entries[entries.partition_point(|entry| entry.end <= offset)..]
}

/// The others.
pub(crate) fn before(entries: &[Entry], offset: EndOffset) -> &[Entry] {
    &entries[..entries.len() - after(entries, offset).len()]
}

impl Description {
    /// Whether an import would create another topic.
    pub(crate) fn differs_from(&self, other: &Self) -> bool {
        let lasts = |(key, _): &&(String, String)| !is_transient_key(key);
        (&self.topic, self.partitions) != (&other.topic, other.partitions)
            || self.settings.iter().filter(lasts).ne(other.settings.iter().filter(lasts))
    }
}

impl Tail {
    /// One without a history.
    #[must_use]
    pub fn at(end: EndOffset) -> Self {
        Self { end, ..Self::default() }
    }

    /// The state of the producers.
    #[must_use]
    pub fn producer_states(&self) -> ProducerStates {
        producer::decode(&self.producers).unwrap_or_default()
    }

    /// The first offset of the oldest open transaction, or the end.
    #[must_use]
    pub fn settled_to(&self) -> EndOffset {
        let producers = self.producer_states();
        producers
            .iter()
            .filter_map(|(_, it)| it.txn_first_offset)
            .fold(self.end, |to, first| to.min(EndOffset(first)))
    }

    /// The leader epochs.
    #[must_use]
    pub fn epoch_cache(&self) -> EpochCache {
        EpochCache::new(self.epochs.iter().map(|&(epoch, start)| EpochStart { epoch, start }).collect())
    }

    /// Replaces them.
    pub fn set_epochs(&mut self, epochs: &EpochCache) {
        self.epochs = epochs.starts().iter().map(|entry| (entry.epoch, entry.start)).collect();
    }
}

impl Manifest {
    /// Its pages, followed by its own entries.
    pub(crate) fn units(&self) -> impl Iterator<Item = &Entry> {
        self.pages.iter().chain(&self.entries)
    }

    /// The size of all batches.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        self.units().map(|unit| unit.bytes).sum()
    }

    /// The point that commits it.
    pub(crate) fn point(&self, previous: &TierPoint) -> TierPoint {
        let point = TierPoint {
            start: EndOffset::ZERO,
            end: self.tail.end,
            last_epoch: self.tail.epochs.last().map_or(LeaderEpoch::UNKNOWN, |(epoch, _)| *epoch),
            bytes: self.bytes(),
            greatest: self.units().map(|unit| unit.greatest).max().unwrap_or(Timestamp::NONE),
            cleaned_to: self.cleaned_to,
            manifest: self.name,
            is_unverified: false,
            ..*previous
        };
        point.trimmed(self.start)
    }
}

/// A value with a magic number, the version and a checksum.
pub(crate) fn sealed(magic: [u8; 4], value: &impl Field) -> Bytes {
    seal(magic, VERSION, &value.encoded()).into()
}

pub(crate) fn unsealed<T: Field>(magic: [u8; 4], content: &Bytes) -> Option<T> {
    let (_, body) = unseal(magic, content).filter(|(version, _)| *version == VERSION)?;
    T::decoded(content.slice_ref(body))
}
