//! Compares the transaction indexes with the log before a reader of committed records relies on them (rule B30,
//! `docs/internals/design/storage.md`).
//!
//! A segment whose index was removed looks like one without aborts. So the batch headers from before the start of the process are
//! read ahead of such readers, up to the marker of each transaction that they are about to get.

use crate::audit::Scan;
use crate::log::{Log, LogDamage, ReadError, ReadSlice, SliceEnd};
use crate::scan::{HeaderScan, read_marker, until_damage};
use base::EndOffset;
use wire::record::EndTxn;

/// The limits of one step, which holds the log's lock.
pub(in crate::log) const STEP_BYTES: u64 = 4 << 20;
const STEP_BATCHES: usize = 4096;

impl Log {
    /// The part of a slice, read at `from`, for which [`Log::aborted_transactions`] is complete. `None` if that takes more steps.
    /// Waits for the device if it has to take one; see [`Log::audit_look_up`].
    ///
    /// # Errors
    /// As [`Log::audit_step`].
    pub fn audited_part(
        &mut self,
        slice: ReadSlice,
        from: EndOffset,
    ) -> Result<Option<ReadSlice>, ReadError> {
        let from = from.0.max(slice.base.0);
        self.audit_step(EndOffset(from))?;
        let audited_to = self.audit.audited_to(from);
        if audited_to <= from {
            return Ok(None);
        }
        if audited_to >= self.end.0 || self.bound_of(&slice).is_ok_and(|bound| bound <= audited_to) {
            return Ok(Some(slice));
        }
        let mut headers = headers_of(&slice);
        while let Some(batch) = until_damage(headers.next())? {
            if batch.header.base_offset >= audited_to {
                let length = batch.position - slice.position;
                return Ok(Some(ReadSlice { length, end: SliceEnd::Boundary, ..slice }));
            }
        }
        Ok(Some(slice))
    }

    /// Continues the audit for a reader at `from`, and rebuilds an index that lacks an abort. Waits for the device.
    ///
    /// # Errors
    /// As [`Log::read`], also for the batches up to the marker: without it, the outcome of a transaction is unknown.
    pub fn audit_step(&mut self, from: EndOffset) -> Result<(), ReadError> {
        let Some(next) = self.audit.next_for(from.0) else { return Ok(()) };
        let known = self.audit.scan_with(from.0).map(|(first, scan)| (*first, scan.clone()));
        let (first, mut scan) = known.unwrap_or((next, Scan::at(next)));
        match self.read(EndOffset(next).min(self.end), STEP_BYTES, self.end, true) {
            Ok(Some(slice)) => self.audit_slice(&slice, &mut scan)?,
            Ok(None) => scan.next = i64::MAX,
            // The records around corrupt batches stay readable.
            Err(ReadError::Damaged(LogDamage::Quarantined { end, .. })) if end > next => scan.next = end,
            Err(error) => return Err(error),
        }
        self.audit.record(first, scan);
        Ok(())
    }

    /// Stops before a damaged batch, and fails if that is the first.
    fn audit_slice(&mut self, slice: &ReadSlice, scan: &mut Scan) -> Result<(), ReadError> {
        let (base, mut headers, mut aborts) = (self.floor_base(slice.base.0), headers_of(slice), Vec::new());
        let mut next_batch = || {
            let Some(batch) = headers.next()? else { return Ok(None) };
            let is_control = batch.header.attributes.is_control();
            Ok(Some((batch.header, if is_control { read_marker(&*slice.file, &batch)? } else { None })))
        };
        for count in 0..STEP_BATCHES {
            let (header, marker) = match next_batch() {
                Ok(Some(batch)) => batch,
                Err(error) if count == 0 => return Err(ReadError::scan(base, error)),
                Ok(None) | Err(_) => break,
            };
            if let Some(marker) = marker {
                if scan.open.remove(&header.producer_id).is_some() && marker.end == EndTxn::Abort {
                    aborts.push(header.base_offset);
                }
            } else if header.attributes.is_transactional() && header.record_count > 0 {
                scan.open.entry(header.producer_id).or_insert(scan.next);
            }
            scan.next = scan.next.max(header.end_offset().0);
        }
        self.rebuild_unless_listed(base, &aborts)
    }
}

fn headers_of(slice: &ReadSlice) -> HeaderScan<'_> {
    HeaderScan::new(&*slice.file, slice.position, slice.position + slice.length, slice.base.0)
}
