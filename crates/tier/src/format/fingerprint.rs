//! Ties the name of a data object or a page to its content. Checksums inside an object do not show that a store
//! has returned another one, as that of a topic with the same offsets and sizes.

use crate::format::manifest::Entry;
use base::planted;
use cluster::tier::ObjectName;
use wire::record::crc32c;

/// The footers of lower names omit the offsets before their first batch.
pub(crate) const COVERING_SEQUENCE: u64 = 2_000_000_000;
/// Names with a lower sequence number have no fingerprint.
pub(crate) const FINGERPRINTED_SEQUENCE: u64 = 1_000_000_000;

/// The lower half of a name's random number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Fingerprint(u32);

/// Whether two data objects have the same fingerprint, and so the same batches.
#[must_use]
pub fn have_same_content(one: ObjectName, other: ObjectName) -> bool {
    one.sequence.min(other.sequence) >= FINGERPRINTED_SEQUENCE
        && (one.random ^ other.random).trailing_zeros() >= u32::BITS
}

impl Fingerprint {
    /// A footer has the checksums of all batches.
    pub(crate) fn of_footer(footer: &[u8]) -> Self {
        Self(crc32c(footer))
    }

    pub(crate) fn of_page(entries: &[Entry]) -> Self {
        let names = entries.iter().fold(0, |all, entry| all ^ entry.name.random);
        Self(crc32c(&names.to_be_bytes()))
    }

    pub(crate) fn stamp(self, name: ObjectName) -> ObjectName {
        if name.sequence < FINGERPRINTED_SEQUENCE {
            return name;
        }
        ObjectName { random: (name.random & !u64::from(u32::MAX)) | u64::from(self.0), ..name }
    }

    pub(crate) fn matches(self, name: ObjectName) -> bool {
        self.stamp(name) == name || planted!(T28)
    }
}
