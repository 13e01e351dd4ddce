//! The bytes of a journal.
//!
//! The file begins with a sealed *stamp*. Blocks follow from [`BLOCKS_AT`] on, one for each round: the stamp, the length and the
//! checksum of the entries, and the entries. The first block with another stamp or a wrong checksum ends the journal, so a new stamp
//! empties it.

use crate::durable::{seal, unseal};
use crate::names::PartitionName;
use base::{TopicId, Uuid};
use wire::record::crc32c;

const MAGIC: [u8; 4] = *b"OTJL";
const VERSION: u32 = 1;
const HEAD_BYTES: usize = 20;
const BLOCK_HEAD_BYTES: usize = 16;
/// The head has a page of its own.
pub(super) const BLOCKS_AT: u64 = 4096;

/// Where the bytes of an entry belong.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Place<'a> {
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

/// A block that is being put together.
#[derive(Debug)]
pub(super) struct Block(Vec<u8>);

impl Block {
    pub(super) fn with_capacity(bytes: usize) -> Self {
        let mut block = Vec::with_capacity(bytes);
        block.resize(BLOCK_HEAD_BYTES, 0);
        Self(block)
    }

    /// The size of a block with entries for these directories and lengths.
    pub(super) fn size<'a>(entries: impl Iterator<Item = (&'a str, u32)>) -> usize {
        BLOCK_HEAD_BYTES + entries.map(|(dir, length)| 38 + dir.len() + length as usize).sum::<usize>()
    }

    /// Adds an entry, and returns the room for its bytes.
    pub(super) fn push(&mut self, place: Place<'_>, length: u32) -> &mut [u8] {
        let block = &mut self.0;
        block.extend_from_slice(&place.topic.0.0);
        block.extend_from_slice(&place.base.to_be_bytes());
        block.extend_from_slice(&place.position.to_be_bytes());
        block.extend_from_slice(&length.to_be_bytes());
        block.extend_from_slice(
            &u16::try_from(place.dir.len()).expect("a file's name is short").to_be_bytes(),
        );
        block.extend_from_slice(place.dir.as_bytes());
        let at = block.len();
        block.resize(at + length as usize, 0);
        &mut block[at..]
    }

    pub(super) fn finish(mut self, stamp: u64) -> Vec<u8> {
        let (head, entries) = self.0.split_at_mut(BLOCK_HEAD_BYTES);
        let length = u32::try_from(entries.len()).expect("a block fits into a journal");
        head[..8].copy_from_slice(&stamp.to_be_bytes());
        head[8..12].copy_from_slice(&length.to_be_bytes());
        head[12..].copy_from_slice(&crc32c(entries).to_be_bytes());
        self.0
    }
}

/// The entries of a journal, in the order in which they were written. A torn head was being replaced, so its journal is empty.
pub(super) fn entries(file: &[u8]) -> impl Iterator<Item = (Place<'_>, &[u8])> {
    let stamp = file.get(..HEAD_BYTES).and_then(|head| unseal(MAGIC, head)).map(|(_, stamp)| stamp);
    let mut rest = usize::try_from(BLOCKS_AT).ok().and_then(|at| file.get(at..)).unwrap_or_default();
    let blocks = std::iter::from_fn(move || take_block(&mut rest, stamp?));
    blocks.flat_map(|mut block| std::iter::from_fn(move || take_entry(&mut block)))
}

fn take<const N: usize>(rest: &mut &[u8]) -> Option<[u8; N]> {
    rest.split_off(..N)?.try_into().ok()
}

fn take_block<'a>(rest: &mut &'a [u8], stamp: &[u8]) -> Option<&'a [u8]> {
    take::<8>(rest).filter(|found| found == stamp)?;
    let (length, checksum) = (u32::from_be_bytes(take(rest)?), u32::from_be_bytes(take(rest)?));
    rest.split_off(..length as usize).filter(|entries| crc32c(entries) == checksum)
}

fn take_entry<'a>(rest: &mut &'a [u8]) -> Option<(Place<'a>, &'a [u8])> {
    let (topic, base) = (TopicId(Uuid(take(rest)?)), i64::from_be_bytes(take(rest)?));
    let (position, length) = (u64::from_be_bytes(take(rest)?), u32::from_be_bytes(take(rest)?));
    let dir_length = usize::from(u16::from_be_bytes(take(rest)?));
    let dir = std::str::from_utf8(rest.split_off(..dir_length)?).ok()?;
    PartitionName::parse(dir)?;
    Some((Place { dir, topic, base, position }, rest.split_off(..length as usize)?))
}
