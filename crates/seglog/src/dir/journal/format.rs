//! The bytes of a journal.
//!
//! The file begins with a sealed *stamp*. Blocks follow from [`BLOCKS_AT`] on, one for each round: the stamp, the length and the
//! checksum of the entries, and the entries. Only blocks with the stamp of the head count, so a new stamp empties the journal. A block
//! is written once the one before it is durable: only the last one can be torn, and other bytes between two blocks are damage.
//! Zeros after the last entry pad a block for a direct write. They belong to the block, and do not parse as an entry.

use crate::durable::{seal, unseal};
use crate::names::PartitionName;
use base::{TopicId, Uuid};
use memchr::memmem;
use wire::record::crc32c;

const MAGIC: [u8; 4] = *b"OTJL";
const VERSION: u32 = 1;
const HEAD_BYTES: usize = 20;
const BLOCK_HEAD_BYTES: usize = 16;
/// The head has a page of its own.
pub(super) const BLOCKS_AT: u64 = 4096;

/// Where the bytes of an entry belong.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct SegmentPosition<'a> {
    /// The directory of the partition.
    pub(super) dir: &'a str,
    pub(super) topic: TopicId,
    /// The base offset of the segment.
    pub(super) base: i64,
    pub(super) position: u64,
}

pub(super) fn encode_head(stamp: u64) -> Vec<u8> {
    seal(MAGIC, VERSION, &stamp.to_be_bytes())
}

/// A block that is being put together, in memory of its size or more.
#[derive(Debug)]
pub(super) struct Block<'a> {
    bytes: &'a mut [u8],
    filled: usize,
}

impl<'a> Block<'a> {
    pub(super) const fn new(bytes: &'a mut [u8]) -> Self {
        Self { bytes, filled: BLOCK_HEAD_BYTES }
    }

    /// The size of a block with entries for these directories and lengths, without padding.
    pub(super) fn size<'d>(entries: impl Iterator<Item = (&'d str, u32)>) -> usize {
        BLOCK_HEAD_BYTES + entries.map(|(dir, length)| entry_bytes(dir, length)).sum::<usize>()
    }

    /// Adds an entry, and returns the room for its bytes.
    pub(super) fn push(&mut self, place: SegmentPosition<'_>, length: u32) -> &mut [u8] {
        let dir_length = u16::try_from(place.dir.len()).expect("a file's name is short");
        let fields: [&[u8]; 6] = [
            &place.topic.0.0,
            &place.base.to_be_bytes(),
            &place.position.to_be_bytes(),
            &length.to_be_bytes(),
            &dir_length.to_be_bytes(),
            place.dir.as_bytes(),
        ];
        for field in fields {
            self.take(field.len()).copy_from_slice(field);
        }
        self.take(length as usize)
    }

    fn take(&mut self, length: usize) -> &mut [u8] {
        self.filled += length;
        &mut self.bytes[self.filled - length..self.filled]
    }

    /// Pads the block to `size`, and zeroes the memory behind it.
    pub(super) fn finish(self, stamp: u64, size: usize) -> &'a [u8] {
        self.bytes[self.filled..].fill(0);
        let (head, entries) = self.bytes[..size].split_at_mut(BLOCK_HEAD_BYTES);
        let length = u32::try_from(entries.len()).expect("a block fits into a journal");
        head[..8].copy_from_slice(&stamp.to_be_bytes());
        head[8..12].copy_from_slice(&length.to_be_bytes());
        head[12..].copy_from_slice(&crc32c(entries).to_be_bytes());
        self.bytes
    }
}

/// What can be read of a journal.
#[derive(Debug, Default)]
pub(super) struct Decoded<'a> {
    blocks: Vec<&'a [u8]>,
    /// Durable blocks are missing.
    pub(super) is_damaged: bool,
}

impl<'a> Decoded<'a> {
    pub(super) fn new(file: &'a [u8]) -> Self {
        let mut rest = usize::try_from(BLOCKS_AT).ok().and_then(|at| file.get(at..)).unwrap_or_default();
        let Some(head) = file.get(..HEAD_BYTES) else { return Self::default() };
        let Some(stamp) = unseal(MAGIC, head).map(|(_, stamp)| stamp).or_else(|| guess_stamp(head, rest))
        else {
            return Self { blocks: Vec::new(), is_damaged: true };
        };
        let (mut decoded, mut has_skipped) = (Self::default(), false);
        while !rest.is_empty() {
            if let Some((entries, after)) = split_block(rest, stamp) {
                decoded.blocks.push(entries);
                decoded.is_damaged |= has_skipped;
                rest = after;
            } else {
                has_skipped = true;
                rest = memmem::find(&rest[1..], stamp).map_or(&[], |at| &rest[1 + at..]);
            }
        }
        decoded
    }

    /// In the order in which they were written.
    pub(super) fn entries(self) -> impl Iterator<Item = (SegmentPosition<'a>, &'a [u8])> {
        self.blocks.into_iter().flat_map(|mut block| std::iter::from_fn(move || take_entry(&mut block)))
    }
}

/// The stamp of the first block, if a damaged head still resembles it. The head of any other stamp has another checksum.
fn guess_stamp<'a>(head: &[u8], blocks: &'a [u8]) -> Option<&'a [u8]> {
    let stamp = blocks.first_chunk()?;
    let intact = encode_head(u64::from_be_bytes(*stamp));
    (head.iter().zip(&intact).filter(|(found, intact)| found != intact).count() <= 1).then_some(stamp)
}

fn take<const N: usize>(rest: &mut &[u8]) -> Option<[u8; N]> {
    rest.split_off(..N)?.try_into().ok()
}

/// The entries of the block at the start of `rest`, and what follows it.
fn split_block<'a>(rest: &'a [u8], stamp: &[u8]) -> Option<(&'a [u8], &'a [u8])> {
    let mut rest = rest.strip_prefix(stamp)?;
    let (length, checksum) = (u32::from_be_bytes(take(&mut rest)?), u32::from_be_bytes(take(&mut rest)?));
    rest.split_at_checked(length as usize).filter(|(entries, _)| crc32c(entries) == checksum)
}

fn take_entry<'a>(rest: &mut &'a [u8]) -> Option<(SegmentPosition<'a>, &'a [u8])> {
    let (topic, base) = (TopicId(Uuid(take(rest)?)), i64::from_be_bytes(take(rest)?));
    let (position, length) = (u64::from_be_bytes(take(rest)?), u32::from_be_bytes(take(rest)?));
    let dir_length = usize::from(u16::from_be_bytes(take(rest)?));
    let dir = std::str::from_utf8(rest.split_off(..dir_length)?).ok()?;
    PartitionName::parse(dir)?;
    Some((SegmentPosition { dir, topic, base, position }, rest.split_off(..length as usize)?))
}

/// The size of an entry with `length` bytes of a partition.
pub(crate) const fn entry_bytes(dir: &str, length: u32) -> usize {
    38 + dir.len() + length as usize
}
