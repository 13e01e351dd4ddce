//! Counts the cells that an import reads in a way that their author may not have meant.

/// How often each such reading has occurred.
#[derive(Clone, Debug, Default)]
pub struct Remarks {
    pub(super) hexadecimal: u64,
    pub(super) tombstones: u64,
    pub(super) apostrophes: u64,
    pub(super) without_zone: u64,
    pub(super) implausible_times: u64,
}

impl Remarks {
    /// The readings that have occurred, with their counts.
    pub fn counts(&self) -> impl Iterator<Item = (&'static str, u64)> {
        [
            ("cells read as hexadecimal bytes (write '0x for text)", self.hexadecimal),
            ("empty value cells read as tombstones (write \"\" for empty text)", self.tombstones),
            ("cells with an apostrophe removed before a formula sign or 0x", self.apostrophes),
            ("timestamps without a zone, read as UTC", self.without_zone),
            ("timestamps before 1973 or after 2286 (numbers are milliseconds)", self.implausible_times),
        ]
        .into_iter()
        .filter(|(_, count)| *count > 0)
    }
}
