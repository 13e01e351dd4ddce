//! Compares the leader epoch cache with the batch headers. No checksum covers either, so each is the witness of the other.

use crate::epochs::{EpochEnd, Neighbours};
use crate::log::{Log, ReadError};
use base::{EndOffset, LeaderEpoch, hit};
use wire::record::BatchHeader;

impl Log {
    /// Notes that a leader with this epoch begins to write here.
    pub fn begin_epoch(&mut self, epoch: LeaderEpoch) {
        self.epochs.assign(epoch, self.end);
        if self.flush.last_epoch > Some(epoch) && self.end > self.start {
            // Recovery has no witness for the epoch of an unflushed last batch, but no earlier leader had this one.
            let last = EndOffset(self.end.0 - 1);
            let recorded = std::mem::replace(&mut self.flush.last_epoch, self.epochs.epoch_of(last));
            if !self.stored_header(last.0).ok().flatten().is_some_and(|it| self.has_corrupt_epoch(&it)) {
                self.flush.last_epoch = recorded;
            }
        }
    }

    /// The end of a leader epoch (KIP-101). If the result contradicts the log, the epochs are read from the log again.
    ///
    /// # Errors
    /// [`ReadError`].
    pub fn end_of_epoch(&mut self, epoch: LeaderEpoch) -> Result<Option<EpochEnd>, ReadError> {
        let epoch_end = self.epochs.end_of(epoch, self.end);
        if self.epoch_end_is_true(epoch, epoch_end)? {
            return Ok(epoch_end);
        }
        hit!(epochs_rebuilt);
        self.rebuild_epochs()?;
        Ok(self.epochs.end_of(epoch, self.end))
    }

    pub(in crate::log) fn rebuild_epochs(&mut self) -> Result<(), ReadError> {
        let mut rebuilt = self.epochs.clone();
        rebuilt.clear();
        self.for_each_batch(i64::MIN..i64::MAX, |log, _, located| {
            let header = &located.header;
            if rebuilt.latest() != Some(LeaderEpoch(header.partition_leader_epoch)) {
                rebuilt.assign(log.right_epoch(header), EndOffset(header.base_offset));
            }
            Ok(())
        })?;
        rebuilt.truncate_start(self.start);
        self.epochs = rebuilt;
        Ok(())
    }

    /// Checks that the batches on both sides of an epoch's end have epochs that agree with the result.
    fn epoch_end_is_true(
        &mut self,
        requested: LeaderEpoch,
        epoch_end: Option<EpochEnd>,
    ) -> Result<bool, ReadError> {
        let end = epoch_end.map_or(self.end, |epoch_end| epoch_end.end);
        let before = if end > self.start { self.epoch_at(end.0 - 1)? } else { None };
        let Some(epoch_end) = epoch_end else {
            return Ok(requested == LeaderEpoch::UNKNOWN || before.is_none_or(|before| before < requested));
        };
        let after = if end < self.end { self.epoch_at(end.0)? } else { None };
        let entry = self.epochs.starts().iter().find(|entry| entry.epoch == epoch_end.epoch);
        // An epoch without records has no batch to check.
        let before_is_true = match entry {
            Some(entry) if entry.start < end => before.is_none_or(|before| before == epoch_end.epoch),
            Some(_) => true,
            None => before.is_none(),
        };
        Ok(before_is_true && after.is_none_or(|after| after > requested))
    }

    /// The epoch of the first batch that ends at or after `offset`.
    pub(in crate::log) fn epoch_at(&mut self, offset: i64) -> Result<Option<LeaderEpoch>, ReadError> {
        Ok(self.stored_header(offset)?.map(|header| self.right_epoch(&header)))
    }

    /// Whether a batch of the log has a corrupt leader epoch. Reads its neighbours if the cache has another one.
    pub(in crate::log) fn has_corrupt_epoch(&mut self, header: &BatchHeader) -> bool {
        self.right_epoch(header).0 != header.partition_leader_epoch
    }

    fn right_epoch(&mut self, header: &BatchHeader) -> LeaderEpoch {
        let own = LeaderEpoch(header.partition_leader_epoch);
        if !self.epochs.contradicts(header) {
            return own;
        }
        let after = match header.end_offset() {
            end if end < self.end => {
                self.stored_header(end.0).ok().flatten().map(|next| next.partition_leader_epoch)
            }
            _ => self.flush.last_epoch.map(|epoch| epoch.0),
        };
        let before = self.header_before(header).map(|before| before.partition_leader_epoch);
        self.epochs.corrected(header, Neighbours { before, after }).unwrap_or(own)
    }

    pub(in crate::log) fn stored_header(&mut self, offset: i64) -> Result<Option<BatchHeader>, ReadError> {
        let base = self.floor_base(offset);
        let located = self.ask(base, |segment| segment.find_located(offset));
        Ok(located.map_err(|error| ReadError::scan(base, error))?.map(|located| located.header))
    }

    /// `None` if that batch is deleted or cannot be read.
    fn header_before(&mut self, header: &BatchHeader) -> Option<BatchHeader> {
        let base = self.floor_base(header.base_offset);
        let segment = self.segment(base).ok()?;
        let position = segment.find(header.base_offset).ok()??.position;
        if position > 0 || base <= self.start.0 {
            return self.segment(base).ok()?.header_before(position).ok()?;
        }
        let earlier = self.segment(self.floor_base(base - 1)).ok()?;
        earlier.header_before(earlier.size).ok()?
    }
}
