//! What tiered storage needs of a log: the mark that it relies on a tier, and the sizes and ages of its segments.

use super::{Candidate, Log, ReadError};
use crate::disk::DiskError;
use crate::durable::{read_small, write_small};
use crate::names::TIER;
use base::{EndOffset, Timestamp, Uuid};

impl Log {
    /// The tier that has the records before the start, if any were deleted in reliance on one.
    #[must_use]
    pub const fn tier(&self) -> Option<Uuid> {
        self.tier
    }

    /// Records that durably. Waits for the device.
    ///
    /// # Errors
    /// As the disk.
    pub fn rely_on(&mut self, tier: Uuid) -> Result<(), DiskError> {
        if self.tier != Some(tier) {
            let write = || {
                write_small(
                    &**self.dir.disk(),
                    &format!("{}/{TIER}", self.path),
                    format!("{tier}\n").as_bytes(),
                )
            };
            self.dir.fence_on_error(self.checkpoint.lease().hold_if_there(write))?;
            self.tier = Some(tier);
        }
        Ok(())
    }

    /// A damaged file names a tier that no cluster has.
    pub(super) fn load_tier(&mut self) -> Result<(), DiskError> {
        let content = read_small(&**self.dir.disk(), &format!("{}/{TIER}", self.path))?;
        self.tier = content.map(|bytes| String::from_utf8_lossy(&bytes).trim().parse().unwrap_or(Uuid::ZERO));

        Ok(())
    }

    /// The segment with an offset, as the retention predicate sees it. After [`Log::measure_at`] it opens no file.
    ///
    /// # Errors
    /// [`ReadError`].
    pub fn candidate_at(&mut self, offset: EndOffset, now: Timestamp) -> Result<Candidate, ReadError> {
        let base = self.floor_base(offset.0);
        self.candidate(base, now).map_err(|error| ReadError::scan(base, error))
    }

    /// The size of the batches before an offset, with those before the start that are still in the first segment.
    ///
    /// # Errors
    /// [`ReadError`].
    pub fn bytes_before(&mut self, offset: EndOffset) -> Result<u64, ReadError> {
        let (total, base) = (self.size()?, self.floor_base(offset.0));
        if offset >= self.end {
            return Ok(total);
        }
        let earlier: u64 = self.closed.range(..base).filter_map(|(_, segment)| segment.known_size()).sum();
        if offset.0 <= base {
            return Ok(earlier);
        }
        let position =
            self.ask(base, |segment| Ok(segment.find(offset.0)?.map_or(segment.size, |it| it.position)));
        Ok(earlier + position.map_err(|error| ReadError::scan(base, error))?)
    }

    /// The end of the last segment that has no record at or after an offset.
    #[must_use]
    pub fn boundary_before(&self, offset: EndOffset) -> EndOffset {
        if offset >= self.end { self.end } else { EndOffset(self.floor_base(offset.0)).min(offset) }
    }

    /// The end of the last known damage that lies wholly between the start and `end`.
    #[must_use]
    pub fn flawed_to(&self, end: EndOffset) -> Option<EndOffset> {
        let ends = self.flaws.iter().map(|flaw| EndOffset(flaw.offsets.end)).chain([self.incomplete_to]);
        ends.filter(|own| self.start < *own && *own <= end).max()
    }

    /// Whether the batch at an offset is known to be corrupt.
    #[must_use]
    pub fn is_flawed_at(&self, offset: EndOffset) -> bool {
        self.flaws.iter().any(|flaw| flaw.offsets.contains(&offset.0))
    }

    /// Whether a compaction is under way.
    #[must_use]
    pub const fn is_compacting(&self) -> bool {
        self.compact.is_running()
    }
}
