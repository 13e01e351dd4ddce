//! Finds the records that a later record with the same key has made void.

use super::keys::{KeyHasher, LatestKeys};
use super::outcomes::Outcomes;
use super::spill::{SpilledKeys, VoidOffsets};
use super::{CompactError, CompactionJob, read_sound};
use crate::disk::{DiskError, DiskErrorKind};
use crate::log::RecordCodec;
use wire::record::BatchHeader;

/// The void records of a log.
pub(super) enum Voids<'j> {
    InMemory(KeyHasher, LatestKeys),
    Spilled(VoidOffsets<'j>),
}

/// A search in the batches before `bound`.
pub(super) struct VoidSearch<'j, 'f> {
    pub(super) job: &'j CompactionJob,
    pub(super) codec: &'f dyn RecordCodec,
    pub(super) outcomes: &'f Outcomes,
    pub(super) bound: i64,
    pub(super) memory: usize,
}

/// How far the keys were noted.
#[derive(Clone, Copy)]
struct Reach {
    /// The end of a batch.
    end: i64,
    /// False if a limit was reached before the bound.
    is_complete: bool,
}

impl Voids<'_> {
    /// True if a later record has the same key. The offsets of successive calls must ascend.
    pub(super) fn contains(&mut self, key: &[u8], offset: i64) -> Result<bool, DiskError> {
        match self {
            Self::InMemory(hasher, keys) => Ok(keys.is_void(hasher.key(key), offset)),
            Self::Spilled(offsets) => offsets.is_void(key, offset),
        }
    }
}

impl<'j> VoidSearch<'j, '_> {
    /// Also returns the offset up to which the keys were noted. Without space on the disk, that is as far as they fit in memory.
    pub(super) fn run(&self) -> Result<(Voids<'j>, i64), CompactError> {
        let (keys, reach) = self.in_memory()?;
        if reach.is_complete {
            return Ok((keys, reach.end));
        }
        drop(keys);
        match self.spilled() {
            Ok((offsets, end)) if end > reach.end => return Ok((offsets, end)),
            Ok(_) => {}
            Err(CompactError::Disk(error)) if error.kind == DiskErrorKind::NoSpace => {}
            Err(error) => return Err(error),
        }
        self.in_memory().map(|(keys, reach)| (keys, reach.end))
    }

    /// Reads only the dirty part.
    fn in_memory(&self) -> Result<(Voids<'j>, Reach), CompactError> {
        let (hasher, mut keys) = (KeyHasher::new(self.job.now), LatestKeys::new(self.memory));
        let reach =
            self.scan(self.job.dirty_from, |header, records| Ok(keys.note_batch(&hasher, header, records)))?;
        Ok((Voids::InMemory(hasher, keys), reach))
    }

    /// Reads the compacted part as well.
    fn spilled(&self) -> Result<(Voids<'j>, i64), CompactError> {
        let mut keys = SpilledKeys::create(self.job, self.memory)?;
        let mut end = self.scan(0, |header, records| keys.note_batch(header, records))?.end;
        let (offsets, left_out) = keys.into_voids()?;
        if let Some(left_out) = left_out {
            end = self.job.dirty_from;
            self.job.each_batch(end, left_out, |_, located| {
                end = located.header.end_offset().0;
                Ok(true)
            })?;
        }
        Ok((Voids::Spilled(offsets), end))
    }

    /// Calls `note` with the records of each batch that can void others, as long as it returns true.
    fn scan(
        &self,
        from: i64,
        mut note: impl FnMut(&BatchHeader, &[u8]) -> Result<bool, DiskError>,
    ) -> Result<Reach, CompactError> {
        let mut reach = Reach { end: from, is_complete: true };
        self.job.each_batch(from, self.bound, |segment, located| {
            let header = &located.header;
            let has_keys = !header.attributes.is_control() && !self.outcomes.is_aborted(header);
            // What cannot be read voids nothing and is not touched.
            if has_keys && let Some(records) = read_sound(segment, located, self.codec)? {
                reach.is_complete = note(header, &records)?;
            }
            if reach.is_complete {
                reach.end = header.end_offset().0;
            }
            Ok(reach.is_complete)
        })?;
        Ok(reach)
    }
}
