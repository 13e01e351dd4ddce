//! The name of a data object has the leader epoch of the record before it. Two logs with an offset in the same epoch are
//! equal up to it, so an object rules out predecessors that an unclean election has discarded (T33).

use base::{LeaderEpoch, planted};
use cluster::tier::ObjectName;
use std::collections::BTreeSet;

/// Names from this sequence number on have it.
const LINKED_SEQUENCE: u64 = 3_000_000_000;
/// It replaces the random bits from here up. Zero stands for an unknown epoch.
const SHIFT: u32 = 48;

fn tag(epoch: Option<LeaderEpoch>) -> u64 {
    epoch.map_or(0, |epoch| 1 + u64::from(epoch.0.cast_unsigned()) % (u64::MAX >> SHIFT))
}

pub(crate) fn linked(name: ObjectName, previous: Option<LeaderEpoch>) -> ObjectName {
    ObjectName { random: (tag(previous) << SHIFT) | (name.random % (1 << SHIFT)), ..name }
}

/// False if the record before this data object has another epoch.
#[must_use]
pub fn may_follow(name: ObjectName, previous: Option<LeaderEpoch>) -> bool {
    name.sequence < LINKED_SEQUENCE || [0, tag(previous)].contains(&(name.random >> SHIFT)) || planted!(T33)
}

/// The terms that restored metadata have given to a second writer. One writer uses no sequence number twice.
pub fn reused_terms(names: impl IntoIterator<Item = ObjectName>) -> BTreeSet<u64> {
    let mut seen = BTreeSet::new();
    names.into_iter().filter(|name| !seen.insert((name.term, name.sequence))).map(|name| name.term).collect()
}
