//! Checks a data object while it is downloaded, without keeping its batches.
//!
//! The checksums are in the footer, which comes last. So the batches get one CRC, which has to equal the
//! combined CRCs of the blocks.

use crate::format::manifest::Entry;
use crate::format::object::Footer;
use wire::record::{Crc32c, crc32c_combine};

/// What has been received of an object.
#[derive(Clone)]
pub struct Scan {
    entry: Entry,
    received: u64,
    crc: Crc32c,
    footer: Vec<u8>,
}

impl Scan {
    pub(crate) fn new(entry: Entry) -> Self {
        Self { entry, received: 0, crc: Crc32c::new(), footer: Vec::new() }
    }

    /// The size that the object has to have.
    #[must_use]
    pub const fn size(&self) -> u64 {
        self.entry.size()
    }

    /// Takes the next bytes.
    pub fn update(&mut self, bytes: &[u8]) {
        let left = usize::try_from(self.entry.bytes.saturating_sub(self.received)).unwrap_or(usize::MAX);
        let (batches, footer) = bytes.split_at(left.min(bytes.len()));
        self.received += bytes.len() as u64;
        self.crc.update(batches);
        if self.received <= self.size() {
            self.footer.extend(footer);
        }
    }

    pub(crate) fn is_intact(&self) -> bool {
        let combined = |footer: Footer| {
            footer.blocks.iter().fold(0, |crc, block| crc32c_combine(crc, block.crc, block.bytes))
        };
        self.received == self.size()
            && Footer::decode(&self.footer.clone().into(), &self.entry).map(combined)
                == Some(self.crc.finish())
    }
}

impl std::fmt::Debug for Scan {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} of {} bytes", self.received, self.size())
    }
}
