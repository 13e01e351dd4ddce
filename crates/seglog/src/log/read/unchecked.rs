//! Checks the batches of a read before they are sent (`docs/internals/design/storage.md`). Consumers accept any
//! offsets, and many check no CRC.
//!
//! The bytes pass through a window that stays in the CPU's cache, and are then sent from the file. So a response needs no
//! memory for its records, and a cold read pays only for the CRC: the check is also its prefetch.

use super::{ReadSlice, Unchecked};
use crate::log::ReadError;
use crate::scan::{Damage, HeaderScan, LocatedBatch, ScanError};
use base::planted;
use wire::record::{BatchError, BatchHeader};

const WINDOW: usize = 128 << 10;

impl ReadSlice {
    /// How many bytes may be sent: the whole batches before the first one that is corrupt (B49) or contradicts its neighbours
    /// (B47). The next read begins there. Needs no lock, but waits for the device unless the slice is cached.
    ///
    /// # Errors
    /// If the first batch is corrupt or unreadable. A truncation of the log since the read looks the same.
    pub fn checked_length(&self) -> Result<u64, ReadError> {
        let Some(unchecked) = self.unchecked else { return Ok(self.length) };
        let end = self.position + self.length;
        let mut scan = HeaderScan::through(WINDOW, &*self.file, self.position, unchecked.size, i64::MIN);
        scan.read_ahead_to(end);
        let first = first_batch(&mut scan, end).map_err(|error| ReadError::scan(unchecked.segment, error))?;
        Ok(unchecked.sound_end(&mut scan, first, end) - self.position)
    }
}

fn first_batch(scan: &mut HeaderScan<'_>, end: u64) -> Result<BatchHeader, ScanError> {
    let position = scan.position();
    let Some(first) = scan.next()?.filter(|first| first.end_position() <= end) else {
        let cause = BatchError::Truncated { needed: scan.position() - position, present: end - position };
        return Err(ScanError::Damaged(Damage { position, cause }));
    };
    check_crc(scan, &first).map(|()| first.header)
}

fn check_crc(scan: &mut HeaderScan<'_>, batch: &LocatedBatch) -> Result<(), ScanError> {
    if planted!(B49) { Ok(()) } else { scan.check_crc(batch) }
}

impl Unchecked {
    /// The position after the last batch that may be sent, at most `end`.
    fn sound_end(self, scan: &mut HeaderScan<'_>, mut previous: BatchHeader, end: u64) -> u64 {
        // The position of the previous batch, if it follows a gap or begins an epoch. Only its successor confirms that.
        let mut unconfirmed = None;
        loop {
            let position = scan.position();
            if position >= end && unconfirmed.is_none() {
                return position;
            }
            if planted!(B47) {
                scan.rewind(position, i64::MIN);
            }
            let batch = match scan.next() {
                Ok(Some(batch)) if self.may_follow(&previous, &batch.header) || planted!(B47) => batch,
                Ok(None) => return position,
                Ok(Some(_)) | Err(_) => return unconfirmed.unwrap_or(position),
            };
            if batch.end_position() > end || check_crc(scan, &batch).is_err() {
                return position;
            }
            let header = batch.header;
            let is_new = header.base_offset > previous.end_offset().0
                || header.partition_leader_epoch > previous.partition_leader_epoch;
            (unconfirmed, previous) = (is_new.then_some(position), header);
        }
    }

    fn may_follow(self, previous: &BatchHeader, header: &BatchHeader) -> bool {
        let before = previous.partition_leader_epoch;
        let is_in_order = (before..=self.last_epoch.max(before)).contains(&header.partition_leader_epoch);
        header.end_offset().0 <= self.until && (is_in_order || planted!(B43))
    }
}
