//! The id of a quorum that a forced recovery has made from an earlier one
//! (`docs/internals/design/cluster.md`).
//!
//! Nodes refuse each other if the ids of their quorums differ, so a new id keeps the former members out. The new id also shows
//! which quorum it replaces, and how much of that one's log it has:
//!
//! | bytes | content |
//! |---|---|
//! | 0 to 4 | those of the earlier id |
//! | 5 | that of the earlier id, plus one |
//! | 6 to 8, 9 to 12 | term and index of the last entry that was kept |
//! | 13 to 15 | random |

use base::{Uuid, planted};
use core::fmt;
use core::ops::Range;

const FAMILY: Range<usize> = 0..5;
const GENERATION: usize = 5;
const TERM: Range<usize> = 6..9;
const INDEX: Range<usize> = 9..13;

/// The last entry of a log. The greater one is more up to date, as in an election.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct LogPosition {
    /// Its term.
    pub term: u64,
    /// Its index.
    pub index: u64,
}

/// How a quorum is related to another one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Relation {
    /// They are the same.
    Same,
    /// It has replaced the other one.
    Successor,
    /// The other one has replaced it.
    Predecessor,
    /// Separate recoveries have made both from the same quorum.
    Sibling,
    /// They belong to different clusters.
    Unrelated,
}

/// The id of the quorum that replaces `earlier`, and has its log up to `kept`.
#[must_use]
pub fn successor(earlier: Uuid, kept: LogPosition, random: Uuid) -> Uuid {
    if planted!(E15) {
        return earlier;
    }
    let mut id = random.0;
    id[FAMILY].copy_from_slice(&earlier.0[FAMILY]);
    id[GENERATION] = earlier.0[GENERATION].wrapping_add(1);
    for (field, number) in [(TERM, kept.term), (INDEX, kept.index)] {
        id[field.clone()].copy_from_slice(&capped(number, &field).to_be_bytes()[8 - field.len()..]);
    }
    Uuid(id)
}

/// What `one` is to `other`.
#[must_use]
pub fn relation(one: Uuid, other: Uuid) -> Relation {
    match one.0[GENERATION].wrapping_sub(other.0[GENERATION]).cast_signed() {
        _ if one == other => Relation::Same,
        _ if one.0[FAMILY] != other.0[FAMILY] => Relation::Unrelated,
        0 => Relation::Sibling,
        1.. => Relation::Successor,
        ..0 => Relation::Predecessor,
    }
}

impl LogPosition {
    /// The last entry that the recovery which made `quorum` has kept.
    #[must_use]
    pub fn kept_by(quorum: Uuid) -> Self {
        let number =
            |field: Range<usize>| quorum.0[field].iter().fold(0, |sum, byte| sum << 8 | u64::from(*byte));
        Self { term: number(TERM), index: number(INDEX) }
    }

    /// Whether a log with this end has entries that the recovery which made `quorum` has not kept.
    #[must_use]
    pub fn is_beyond(self, quorum: Uuid) -> bool {
        Self { term: capped(self.term, &TERM), index: capped(self.index, &INDEX) } > Self::kept_by(quorum)
    }
}

impl fmt::Display for LogPosition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "term {}, entry {}", self.term, self.index)
    }
}

fn capped(number: u64, field: &Range<usize>) -> u64 {
    number.min((1 << (8 * field.len())) - 1)
}

#[cfg(test)]
mod tests {
    use super::*;
    use base::Rng;

    #[test]
    fn an_id_shows_the_quorum_that_it_replaces_whatever_that_id_is() {
        let (rng, kept) = (&mut Rng::new(base::seed(1)), LogPosition { term: 7, index: 300 });
        for generation in 0..=u8::MAX {
            let mut first = rng.uuid();
            first.0[GENERATION] = generation;
            let [second, sibling] = [(); 2].map(|()| successor(first, kept, rng.uuid()));
            let third = successor(second, kept, rng.uuid());
            assert_eq!([second, third].map(|id| relation(id, first)), [Relation::Successor; 2]);
            assert_eq!(relation(first, second), Relation::Predecessor);
            assert_eq!(relation(sibling, second), Relation::Sibling);
            assert_eq!(relation(rng.uuid(), second), Relation::Unrelated);
        }
    }

    #[test]
    fn a_log_is_beyond_a_recovery_by_its_term_first_and_then_by_its_index() {
        let at = |term, index| LogPosition { term, index };
        let id = successor(Uuid([3; 16]), at(7, 300), Uuid([9; 16]));
        assert_eq!(LogPosition::kept_by(id), at(7, 300));
        let logs = [at(6, 900), at(7, 300), at(7, 301), at(8, 200)];
        assert_eq!(logs.map(|log| log.is_beyond(id)), [false, false, true, true]);
        assert!(!at(7, 1 << 40).is_beyond(successor(id, at(7, 1 << 40), id)));
    }
}
