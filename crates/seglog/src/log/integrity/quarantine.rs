//! The batches of a log that are known to be damaged. No read returns them, also after a restart.
//!
//! A position alone may come to mean another batch, after a truncation, a compaction or a repair. So an entry also has a
//! fingerprint of the header there, and counts only while that matches.

use crate::disk::{DiskError, DiskFile, OpenMode};
use crate::durable::{read_small, remove_if_there, seal, unseal, write_small};
use crate::log::{Log, ReadError, ReadSlice, SliceEnd};
use crate::names::{FileKind, QUARANTINE, Stage, path};
use crate::scan::{ChecksumScan, Order};
use base::EndOffset;
use std::ops::Range;
use wire::record::{BatchHeader, HEADER_BYTES, crc32c};

const MAGIC: [u8; 4] = *b"OTQA";
const VERSION: u32 = 1;
const FIELDS: usize = 7;

/// Damaged bytes in a segment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Flaw {
    /// The offsets that cannot be read.
    pub offsets: Range<i64>,
    pub(in crate::log) segment: i64,
    pub(in crate::log) bytes: Range<u64>,
    pub(in crate::log) fingerprint: u32,
    /// The header is valid, so a healthy copy of the batch has the same fingerprint.
    pub(in crate::log) is_in_records: bool,
}

impl Flaw {
    fn is_in(&self, file: &dyn DiskFile) -> bool {
        fingerprint(file, self.bytes.start).ok().is_none_or(|found| found == self.fingerprint)
    }

    fn encode(&self) -> [[u8; 8]; FIELDS] {
        let [start, end, segment] =
            [self.offsets.start, self.offsets.end, self.segment].map(i64::cast_unsigned);
        let Range { start: from, end: to } = self.bytes;
        [start, end, segment, from, to, self.fingerprint.into(), self.is_in_records.into()]
            .map(u64::to_be_bytes)
    }

    fn decode(fields: &[[u8; 8]; FIELDS]) -> Option<Self> {
        let [start, end, segment, from, to, fingerprint, is_in_records] = fields.map(u64::from_be_bytes);
        Some(Self {
            offsets: start.cast_signed()..end.cast_signed(),
            segment: segment.cast_signed(),
            bytes: from..to,
            fingerprint: fingerprint.try_into().ok()?,
            is_in_records: is_in_records != 0,
        })
    }
}

/// The checksum of the header at a position.
pub(in crate::log) fn fingerprint(file: &dyn DiskFile, position: u64) -> Result<u32, DiskError> {
    let mut head = [0; HEADER_BYTES];
    let read = file.read_at(&mut head, position)?;
    Ok(crc32c(&head[..read]))
}

impl Log {
    /// True if some offsets of the log are known to be damaged.
    #[must_use]
    pub fn has_flaws(&self) -> bool {
        self.flawed_offsets().next().is_some()
    }

    /// Those offsets, in the order in which they were found.
    pub fn flawed_offsets(&self) -> impl Iterator<Item = Range<i64>> {
        let offsets = self.flaws.iter().map(|flaw| flaw.offsets.clone());
        offsets.filter(|offsets| offsets.end > self.start.0 && offsets.start < self.end.0)
    }

    /// Adds a flaw. False if it was known. Waits for the device.
    pub(in crate::log) fn quarantine(&mut self, flaw: Flaw) -> bool {
        if self.flaws.contains(&flaw) {
            return false;
        }
        let is_same = |known: &Flaw| (known.segment, known.bytes.start) == (flaw.segment, flaw.bytes.start);
        self.flaws.retain(|known| !is_same(known) && known.offsets.end > self.start.0);
        self.flaws.push(flaw);
        let body: Vec<u8> = self.flaws.iter().flat_map(Flaw::encode).flatten().collect();
        let file = format!("{}/{QUARANTINE}", self.path);
        // Without the file, the scrubber finds the damage again after a restart.
        let _unsaved = self
            .checkpoint
            .lease()
            .hold_if_there(|| write_small(&**self.dir.disk(), &file, &seal(MAGIC, VERSION, &body)));
        true
    }

    /// Reads the file, and keeps the flaws that have not been repaired.
    pub(in crate::log) fn load_flaws(&mut self) -> Result<(), DiskError> {
        let (disk, file) = (self.dir.disk(), format!("{}/{QUARANTINE}", self.path));
        let sealed = read_small(&**disk, &file)?.unwrap_or_default();
        let body = unseal(MAGIC, &sealed).filter(|(version, _)| *version == VERSION).unwrap_or_default().1;
        let is_left = |flaw: &Flaw| {
            let segment = path(&self.path, flaw.segment, FileKind::Log, Stage::Live);
            // A repair gives missing offsets a segment of their own.
            self.floor_base(flaw.offsets.start) == flaw.segment
                && disk.open(&segment, OpenMode::Read).is_ok_and(|file| {
                    let Range { start, end } = flaw.bytes;
                    let is_whole =
                        || ChecksumScan::new(&*file, start, end, i64::MIN, Order::Increasing).next().is_ok();
                    flaw.is_in(&*file) && !(flaw.is_in_records && is_whole())
                })
        };
        let mut flaws: Vec<_> =
            body.as_chunks().0.as_chunks().0.iter().filter_map(Flaw::decode).filter(is_left).collect();
        flaws.retain(|flaw| !self.fits_by_now(flaw) && !self.is_intact_again(flaw));
        self.flaws = flaws;
        if self.flaws.is_empty() { remove_if_there(&**self.dir.disk(), &file) } else { Ok(()) }
    }

    /// Whether a flaw is only a leader epoch that later batches have put in order. No repair would find it.
    fn fits_by_now(&mut self, flaw: &Flaw) -> bool {
        let is_its_batch = |header: &BatchHeader| {
            flaw.offsets == (header.base_offset..header.end_offset().0)
                && flaw.bytes.end - flaw.bytes.start == header.total_bytes()
        };
        !flaw.is_in_records
            && self
                .stored_header(flaw.offsets.start)
                .ok()
                .flatten()
                .filter(is_its_batch)
                .is_some_and(|header| !self.has_corrupt_epoch(&header))
    }

    /// Ends a slice of a segment before its first flaw, and fails if it begins in one.
    pub(in crate::log) fn before_flaws(
        &self,
        (segment, from): (i64, EndOffset),
        mut slice: ReadSlice,
    ) -> Result<ReadSlice, ReadError> {
        for flaw in self.flaws.iter().filter(|flaw| flaw.segment == segment) {
            let begins = flaw.bytes.contains(&slice.position) || flaw.offsets.contains(&from.0);
            let reaches = (slice.position..slice.position + slice.length).contains(&flaw.bytes.start);
            if !(begins || reaches) || !flaw.is_in(&*slice.file) {
                continue;
            }
            if begins {
                let Range { start, end } = flaw.offsets;
                return Err(ReadError::Damaged(crate::log::LogDamage::Quarantined { start, end }));
            }
            (slice.length, slice.end) = (flaw.bytes.start - slice.position, SliceEnd::Boundary);
        }
        Ok(slice)
    }
}
