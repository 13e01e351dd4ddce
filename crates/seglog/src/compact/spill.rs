//! Finds the void records of a log whose keys do not fit in memory, in linear time.
//!
//! Key and offset of every record go to one of many buckets on the disk, by the hash of the key. The keys of one bucket fit in
//! memory, and give the offsets of its void records in ascending order. The copy reads these lists as it advances.

use super::CompactionJob;
use super::keys::{Key, KeyHasher, LatestKeys};
use super::scratch::Scratch;
use crate::disk::DiskError;
use wire::record::BatchHeader;

/// There is a bucket for so many bytes of memory, and its buffer takes half of them.
const MEMORY_PER_BUCKET: usize = 64 << 10;
const BUCKETS_MIN: usize = 2;
/// Bytes on the disk for each byte of memory, at most: the positions of their chunks are kept in memory.
const DISK_PER_MEMORY: u64 = 256;

/// The keys of a log in buckets. An entry is an offset, the hash and the length of the key, and the key.
pub(super) struct SpilledKeys<'j> {
    job: &'j CompactionJob,
    buckets: Buckets,
    entries: Scratch<'j>,
    memory: usize,
    bytes_max: u64,
}

/// The offsets of void records, by bucket.
pub(super) struct VoidOffsets<'j> {
    buckets: Buckets,
    offsets: Scratch<'j>,
    cursors: Vec<Cursor>,
}

struct Buckets {
    hasher: KeyHasher,
    count: usize,
    chunk_bytes: usize,
}

/// A position in the offsets of a bucket.
#[derive(Clone, Default)]
struct Cursor {
    chunk: Vec<u8>,
    at: usize,
    next_chunk: usize,
}

impl<'j> SpilledKeys<'j> {
    pub(super) fn create(job: &'j CompactionJob, memory: usize) -> Result<Self, DiskError> {
        let count = (memory / MEMORY_PER_BUCKET).max(BUCKETS_MIN);
        let buckets = Buckets { hasher: KeyHasher::new(job.now), count, chunk_bytes: memory / 2 / count };
        // Producers need space meanwhile.
        let bytes_max = (memory as u64).saturating_mul(DISK_PER_MEMORY).min(job.dir.disk().space()?.free / 2);
        let entries = Scratch::create(job, count, buckets.chunk_bytes)?;
        Ok(Self { job, buckets, entries, memory, bytes_max })
    }

    /// Notes the keys of the next batch; false if the file has reached its limit: then the batch does not count.
    pub(super) fn note_batch(&mut self, header: &BatchHeader, records: &[u8]) -> Result<bool, DiskError> {
        if self.entries.length() >= self.bytes_max {
            return Ok(false);
        }
        for (key, offset) in self.buckets.hasher.keys(header, records) {
            let length = u32::try_from(key.bytes.len()).expect("the length of a key is an i32");
            let entry: [&[u8]; 4] =
                [&offset.to_le_bytes(), &key.hash.to_le_bytes(), &length.to_le_bytes(), key.bytes];
            self.entries.push(self.buckets.of(key), entry)?;
        }
        Ok(true)
    }

    /// Also returns the first offset whose key did not fit in memory with the others of its bucket, if there is one.
    pub(super) fn into_voids(mut self) -> Result<(VoidOffsets<'j>, Option<i64>), DiskError> {
        let Buckets { count, chunk_bytes, .. } = self.buckets;
        (0..count).try_for_each(|bucket| self.entries.release(bucket))?;
        let mut offsets = Scratch::create(self.job, count, chunk_bytes)?;
        let mut keys = LatestKeys::new(self.memory);
        let mut left_out: Option<i64> = None;
        for bucket in 0..count {
            keys.clear();
            self.each_entry(bucket, |key, offset| {
                // The compacted part has each key once, so its records void nothing.
                let is_noted = offset < self.job.dirty_from || keys.note(key, offset);
                if !is_noted {
                    left_out = Some(left_out.map_or(offset, |other| other.min(offset)));
                }
                Ok(is_noted)
            })?;
            self.each_entry(bucket, |key, offset| {
                if keys.is_void(key, offset) {
                    offsets.push(bucket, [&offset.to_le_bytes()])?;
                }
                Ok(true)
            })?;
            offsets.release(bucket)?;
        }
        Ok((
            VoidOffsets { buckets: self.buckets, offsets, cursors: vec![Cursor::default(); count] },
            left_out,
        ))
    }

    /// Calls `visit` for the entries of a bucket in offset order, as long as it returns true.
    fn each_entry(
        &self,
        bucket: usize,
        mut visit: impl FnMut(Key<'_>, i64) -> Result<bool, DiskError>,
    ) -> Result<(), DiskError> {
        let (mut chunk, mut index) = (Vec::new(), 0);
        while self.entries.read(bucket, index, &mut chunk)? {
            let mut rest = chunk.as_slice();
            while let Some((key, offset)) = take_entry(&mut rest) {
                if !visit(key, offset)? {
                    return Ok(());
                }
            }
            index += 1;
        }
        Ok(())
    }
}

impl VoidOffsets<'_> {
    /// True if a later record has the same key. The offsets of successive calls must ascend.
    pub(super) fn is_void(&mut self, key: &[u8], offset: i64) -> Result<bool, DiskError> {
        let bucket = self.buckets.of(self.buckets.hasher.key(key));
        let cursor = &mut self.cursors[bucket];
        loop {
            match cursor.chunk[cursor.at..].first_chunk().copied().map(i64::from_le_bytes) {
                Some(void) if void >= offset => return Ok(void == offset),
                Some(_) => cursor.at += size_of::<i64>(),
                None if self.offsets.read(bucket, cursor.next_chunk, &mut cursor.chunk)? => {
                    (cursor.at, cursor.next_chunk) = (0, cursor.next_chunk + 1);
                }
                None => return Ok(false),
            }
        }
    }
}

impl Buckets {
    const fn of(&self, key: Key<'_>) -> usize {
        // The hash table of a bucket uses the lowest and the highest bits.
        (key.hash >> 32) as usize % self.count
    }
}

fn take_entry<'c>(chunk: &mut &'c [u8]) -> Option<(Key<'c>, i64)> {
    let (offset, rest) = chunk.split_first_chunk()?;
    let (hash, rest) = rest.split_first_chunk()?;
    let (length, rest) = rest.split_first_chunk()?;
    let (bytes, rest) = rest.split_at_checked(u32::from_le_bytes(*length) as usize)?;
    *chunk = rest;
    Some((Key { hash: u64::from_le_bytes(*hash), bytes }, i64::from_le_bytes(*offset)))
}
