//! A data object: Kafka's batches unchanged, and a footer with its blocks and aborted transactions.

use crate::format::fingerprint::{FINGERPRINTED_SEQUENCE, Fingerprint};
use crate::format::manifest::{Entry, sealed, unsealed};
use base::{EndOffset, LastOffset, ProducerId, Timestamp};
use bytes::Bytes;
use cluster::fields;
use cluster::tier::ObjectName;
use seglog::{AbortedTransaction, RecordCodec, batch_times, is_untimed};
use std::ops::Range;
use wire::record::{Batch, crc32c, parse_batches};

const FOOTER_MAGIC: [u8; 4] = *b"OTTF";
/// Records can contain the magic number any number of times, but a footer only by chance.
const FOOTER_CANDIDATES_MAX: usize = 8;

/// Batches that are downloaded and checked together.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Block {
    /// In an object's first block, it includes the offsets that compaction has removed before the first batch.
    pub(crate) first: EndOffset,
    pub(crate) end: EndOffset,
    pub(crate) position: u64,
    pub(crate) bytes: u64,
    pub(crate) greatest: Timestamp,
    pub(crate) crc: u32,
}

/// The producer, the first offset and the marker of a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Aborted(i64, i64, i64);

/// The index of a data object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Footer {
    pub(crate) blocks: Vec<Block>,
    /// All that have batches or markers in the object.
    aborted: Vec<Aborted>,
}

fields!(Block { first, end, position, bytes, greatest, crc });
fields!(Aborted { 0, 1, 2 });
fields!(Footer { blocks, aborted });

/// A data object that has no name yet.
#[derive(Clone)]
pub struct Object {
    entry: Entry,
    batches: Bytes,
    footer: Bytes,
    pub(crate) fingerprint: Fingerprint,
}

/// The checked content of a data object.
#[derive(Clone)]
pub struct Downloaded {
    /// Its batches.
    pub batches: Bytes,
    /// Their aborted transactions.
    pub aborted: Vec<AbortedTransaction>,
}

impl Block {
    /// The end of its last batch.
    #[must_use]
    pub const fn end(&self) -> EndOffset {
        self.end
    }

    pub(crate) const fn range(&self) -> Range<u64> {
        self.position..self.position + self.bytes
    }

    pub(crate) fn matches(&self, content: &[u8]) -> bool {
        content.len() as u64 == self.bytes && crc32c(content) == self.crc
    }
}

impl Footer {
    /// `None` also for the footer of another object.
    pub(crate) fn decode(content: &Bytes, entry: &Entry) -> Option<Self> {
        let footer: Self = unsealed(FOOTER_MAGIC, content)?;
        let last = footer.blocks.last()?;
        let has_extent = (last.end, last.range().end) == (entry.end, entry.bytes);
        (has_extent && Fingerprint::of_footer(content).matches(entry.name)).then_some(footer)
    }

    /// Its blocks, in the order of their offsets.
    #[must_use]
    pub fn blocks(&self) -> &[Block] {
        &self.blocks
    }

    /// The aborted transactions that have batches or markers in the object.
    pub fn aborted(&self) -> impl Iterator<Item = AbortedTransaction> {
        let transaction =
            |it: &Aborted| AbortedTransaction::new(ProducerId(it.0), LastOffset(it.1), LastOffset(it.2));
        self.aborted.iter().map(transaction)
    }
}

impl Object {
    /// Indexes whole batches that cover the offsets from `first` on. `None` if there are none.
    #[must_use]
    pub fn new(
        batches: Bytes,
        (first, youngest): (EndOffset, Timestamp),
        aborted: &[AbortedTransaction],
        block_bytes: u64,
        codec: &dyn RecordCodec,
    ) -> Option<Self> {
        let (mut blocks, mut position) = (Vec::<Block>::new(), 0);
        for batch in parse_batches(&batches).map_while(Result::ok) {
            let (end, bytes, greatest) =
                (batch.header().end_offset(), batch.header().total_bytes(), greatest_in(&batch, codec));
            match blocks.last_mut().filter(|block| block.bytes + bytes <= block_bytes) {
                Some(block) => {
                    *block = Block {
                        end,
                        bytes: block.bytes + bytes,
                        greatest: block.greatest.max(greatest),
                        ..*block
                    }
                }
                None => blocks.push(Block {
                    first: EndOffset(batch.header().base_offset),
                    end,
                    position,
                    bytes,
                    greatest,
                    crc: 0,
                }),
            }
            position += bytes;
        }
        for block in &mut blocks {
            block.crc = crc32c(part(&batches, block.range())?);
        }
        blocks.iter_mut().take(1).for_each(|block| block.first = block.first.min(first));
        let (end, greatest) = (blocks.last()?.end, blocks.iter().map(|block| block.greatest).max()?);
        let aborted = with_batches(aborted, &batches)
            .into_iter()
            .map(|it| Aborted(it.producer.0, it.first.0, it.marker.0));
        let footer = sealed(FOOTER_MAGIC, &Footer { blocks, aborted: aborted.collect() });
        let (name, footer_bytes) = (ObjectName::default(), footer.len() as u64);
        let entry = Entry {
            name,
            first,
            end,
            bytes: position,
            footer_bytes,
            greatest,
            youngest,
            settled_to: EndOffset::ZERO,
        };
        Some(Self { entry, batches, fingerprint: Fingerprint::of_footer(&footer), footer })
    }

    /// Its entry in a manifest, without a name.
    #[must_use]
    pub const fn entry(&self) -> &Entry {
        &self.entry
    }

    /// Whether the fingerprint in an entry's name proves that this is its object.
    pub(crate) fn is_content_of(&self, entry: &Entry) -> bool {
        entry.name.sequence >= FINGERPRINTED_SEQUENCE
            && self.entry.size() == entry.size()
            && self.fingerprint.matches(entry.name)
    }

    pub(crate) fn parts(&self) -> Vec<Bytes> {
        vec![self.batches.clone(), self.footer.clone()]
    }
}

/// The transactions that have one of the batches or markers, by first offset. A consumer waits for the marker of each one that it
/// is given, and compaction keeps a marker only as long as such a batch.
fn with_batches(aborted: &[AbortedTransaction], batches: &[u8]) -> Vec<AbortedTransaction> {
    let mut all = aborted.to_vec();
    all.sort_unstable_by_key(|it| (it.producer, it.marker));
    let of_batch = |batch: Batch<'_>| {
        let header = batch.header();
        let at =
            all.partition_point(|it| (it.producer.0, it.marker.0) < (header.producer_id, header.base_offset));
        all.get(at).copied().filter(|it| it.has(header) || it.marker.0 == header.base_offset)
    };
    let mut kept: Vec<_> = parse_batches(batches).map_while(Result::ok).filter_map(of_batch).collect();
    kept.sort_unstable_by_key(|it| (it.first, it.producer));
    kept.dedup();
    kept
}

fn greatest_in(batch: &Batch<'_>, codec: &dyn RecordCodec) -> Timestamp {
    let header = batch.header();
    let mut greatest =
        if header.record_count > 0 { Timestamp(header.max_timestamp) } else { Timestamp::NONE };
    if is_untimed(header) {
        batch_times(batch, EndOffset::ZERO, codec, |hit| greatest = greatest.max(hit.timestamp));
    }
    greatest
}

pub(crate) fn part(content: &[u8], range: Range<u64>) -> Option<&[u8]> {
    content.get(range.start.try_into().ok()?..range.end.try_into().ok()?)
}

/// The offsets that a block covers, and its batches.
type IntactBlock<'a> = (Range<EndOffset>, &'a [u8]);

impl Entry {
    /// Derives the entry of a data object from its content, if its footer is intact. Also returns the intact blocks.
    #[must_use]
    pub fn of_content(name: ObjectName, content: &Bytes) -> Option<(Self, Vec<IntactBlock<'_>>)> {
        let entry = Self::of_suffix(name, content, 0)?;
        let footer = Footer::decode(&content.slice_ref(part(content, entry.bytes..entry.size())?), &entry)?;
        let mut next = entry.first;
        let intact = |block: &Block| {
            let offsets = std::mem::replace(&mut next, block.end)..block.end;
            Some((offsets, part(content, block.range()).filter(|own| block.matches(own))?))
        };
        Some((entry, footer.blocks.iter().filter_map(intact).collect()))
    }

    /// The entry alone, from the footer, which is searched in its bytes from a position on.
    pub(crate) fn of_suffix(name: ObjectName, suffix: &Bytes, position: u64) -> Option<Self> {
        let starts = (0..suffix.len()).rev().filter(|at| suffix[*at..].starts_with(&FOOTER_MAGIC));
        starts.take(FOOTER_CANDIDATES_MAX).find_map(|at| {
            let footer = suffix.slice(at..);
            let Footer { blocks, .. } = unsealed(FOOTER_MAGIC, &footer)?;
            let greatest = blocks.iter().map(|block| block.greatest).max()?;
            let entry = Self {
                name,
                first: blocks.first()?.first,
                end: blocks.last()?.end,
                bytes: position + at as u64,
                footer_bytes: footer.len() as u64,
                greatest,
                youngest: greatest,
                settled_to: EndOffset::ZERO,
            };
            Footer::decode(&footer, &entry).map(|_| entry)
        })
    }
}

impl Downloaded {
    pub(crate) fn decode(content: &Bytes, entry: &Entry) -> Option<Self> {
        let footer =
            Footer::decode(&content.slice_ref(part(content, entry.bytes..content.len() as u64)?), entry)?;
        let batches = content.slice_ref(part(content, 0..entry.bytes)?);
        let is_whole = |block: &Block| part(&batches, block.range()).is_some_and(|own| block.matches(own));
        footer
            .blocks
            .iter()
            .all(is_whole)
            .then(|| Self { aborted: footer.aborted().collect(), batches: batches.clone() })
    }
}

/// Without the records.
impl std::fmt::Debug for Object {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.entry.fmt(f)
    }
}

impl std::fmt::Debug for Downloaded {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} bytes", self.batches.len())
    }
}

/// A footer is larger than the first only with about 1,000 aborted transactions, and never than the second.
const FOOTER_BYTES: (u64, u64) = (16 << 10, 4 << 20);

/// Where the footer of an object of this size is searched first.
pub(crate) const fn footer_range(size: u64) -> Range<u64> {
    size.saturating_sub(FOOTER_BYTES.0)..size
}

/// Where it is searched next.
pub(crate) fn wider(range: &Range<u64>) -> Option<Range<u64>> {
    Some(range.end.saturating_sub(FOOTER_BYTES.1)..range.end).filter(|wider| wider != range)
}
