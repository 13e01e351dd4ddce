//! Tells a writer's own objects from those of another writer with the same term (T39).
//!
//! Restored metadata grant a term again if the listing of the takeover has omitted its objects. Those can be the only copy
//! of a lost commit, and a writer deletes its own orphans unchecked.

use base::planted;
use cluster::fields;
use cluster::tier::ObjectName;

/// The random bits of a name between the leader epoch and the fingerprint.
const TAG_BITS: u64 = 0xffff << 32;
/// The tag of a writer of an earlier release, whose names share none.
const NO_TAG: u64 = 1;

/// A writer that has a term.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Author {
    pub(crate) term: u64,
    tag: u64,
}

fields!(Author { term, tag });

impl Author {
    /// The lower half of a token is random.
    pub(crate) const fn new(term: u64, token: u64) -> Self {
        Self { term, tag: (token << 16) & TAG_BITS }
    }

    pub(crate) const fn of(name: ObjectName) -> Self {
        Self { term: name.term, tag: name.random & TAG_BITS }
    }

    pub(crate) const fn untagged(term: u64) -> Self {
        Self { term, tag: NO_TAG }
    }

    pub(crate) const fn name(self, sequence: u64, random: u64) -> ObjectName {
        ObjectName { term: self.term, sequence, random: (random & !TAG_BITS) | self.tag }
    }

    pub(crate) fn has_written(self, name: ObjectName) -> bool {
        name.term == self.term && ([name.random & TAG_BITS, NO_TAG].contains(&self.tag) || planted!(T39))
    }
}
