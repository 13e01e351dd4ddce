//! The gaps that offline repairs have filled. They keep the leader epochs around them, so replicas compare this record to notice
//! that one of them still has the lost records (rule A26).

use crate::disk::{Disk, DiskError};
use crate::durable::{read_small, write_small};
use crate::log::Log;
use crate::names::REPAIRS;
use base::EndOffset;
use std::ops::Range;
use wire::record::crc32c;

/// All gaps of a log, in short. The default is a log without any.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Repairs {
    /// The first offset of the first gap.
    pub start: EndOffset,
    /// The end of the last one.
    pub end: EndOffset,
    /// A checksum of their offsets, and of the transaction markers in them.
    pub checksum: u32,
}

impl Repairs {
    /// What a damaged file stands for.
    const ANYWHERE: Self = Self { start: EndOffset::ZERO, end: EndOffset(i64::MAX), checksum: 0 };

    /// The text of the file, which leaders also send to their followers.
    #[must_use]
    pub fn encode(self) -> String {
        format!("{} {} {}\n", self.start, self.end, self.checksum)
    }

    /// The reverse of [`Repairs::encode`]. Other bytes stand for gaps at any offset.
    #[must_use]
    pub fn decode(content: &[u8]) -> Self {
        let parse = || {
            let mut words = str::from_utf8(content).ok()?.split_whitespace();
            let mut offset = || words.next()?.parse().ok().map(EndOffset);
            Some(Self { start: offset()?, end: offset()?, checksum: words.next()?.parse().ok()? })
        };
        parse().unwrap_or(Self::ANYWHERE)
    }

    /// Whether a gap may lie within these offsets.
    #[must_use]
    pub fn overlaps(self, offsets: &Range<EndOffset>) -> bool {
        self.start.max(offsets.start) < self.end.min(offsets.end)
    }

    pub(crate) fn with(self, gap: &Range<i64>) -> Self {
        let (start, end) = (EndOffset(gap.start), EndOffset(gap.end));
        Self {
            start: if self == Self::default() { start } else { start.min(self.start) },
            end: end.max(self.end),
            checksum: crc32c(format!("{} {start} {end}", self.checksum).as_bytes()),
        }
    }

    pub(crate) fn with_marker(self, offset: i64, producer: i64, is_commit: bool) -> Self {
        Self {
            checksum: crc32c(format!("{} {offset} {producer} {is_commit}", self.checksum).as_bytes()),
            ..self
        }
    }

    pub(crate) fn read(disk: &dyn Disk, dir: &str) -> Result<Self, DiskError> {
        Ok(read_small(disk, &format!("{dir}/{REPAIRS}"))?.as_deref().map(Self::decode).unwrap_or_default())
    }

    /// Waits for the device.
    pub(crate) fn write(self, disk: &dyn Disk, dir: &str) -> Result<(), DiskError> {
        write_small(disk, &format!("{dir}/{REPAIRS}"), self.encode().as_bytes())
    }
}

impl Log {
    /// Where the log may have empty batches in the place of lost records. Its tier takes precedence up to their end.
    #[must_use]
    pub const fn repairs(&self) -> Repairs {
        self.repairs
    }

    /// Takes over those of the log that this one is about to copy. Waits for the device.
    ///
    /// # Errors
    /// As the disk.
    pub fn adopt_repairs(&mut self, repairs: Repairs) -> Result<(), DiskError> {
        let write = || repairs.write(&**self.dir.disk(), &self.path);
        self.dir.fence_on_error(self.checkpoint.lease().hold_if_there(write))?;
        self.repairs = repairs;
        Ok(())
    }
}
