//! What the earlier writers of a partition have uploaded from its log. Each manifest and its pointer pass that on (ADR 0055).
//!
//! An orphan below the log start has no records left to compare. Only this tells an expired one from an upload that restored
//! disks have lost, however late a listing shows it (T44).

use crate::author::Author;
use base::{EndOffset, planted};
use cluster::tier::{Field, ObjectName, Reader, Writer};
use std::collections::BTreeMap;

/// So many writers stay although the store lists none of their objects, since an upload can land late.
const RECENT: usize = 8;

/// The writers whose objects may still be in the store.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Predecessors {
    /// Each writer, with the offset up to which the log has had its records. The oldest comes first.
    ends: Vec<(Author, EndOffset)>,
}

/// The writers of committed objects by term, each with the end of its last one.
#[derive(Debug, Default)]
pub(crate) struct CommittedWriters(BTreeMap<u64, (Author, EndOffset)>);

impl CommittedWriters {
    /// A term has one committed writer, so names with different tags have none.
    pub(crate) fn add(&mut self, name: ObjectName, end: EndOffset) {
        let (author, known) = self.0.entry(name.term).or_insert((Author::of(name), end));
        if !author.has_written(name) {
            *author = Author::untagged(name.term);
        }
        *known = end.max(*known);
    }
}

/// The format begins with a name below which earlier releases delete every expired orphan. It is ignored, and written as zero.
impl Field for Predecessors {
    fn put(&self, w: &mut Writer) {
        ObjectName::default().put(w);
        self.ends.put(w);
    }

    fn get(r: &mut Reader) -> Option<Self> {
        <(ObjectName, _)>::get(r).map(|(_, ends)| Self { ends })
    }
}

impl Predecessors {
    pub(crate) fn add(&mut self, author: Author, end: EndOffset) {
        match self.ends.iter_mut().find(|(known, _)| *known == author) {
            Some((_, known)) => *known = end.max(*known),
            None => {
                let at = self.ends.partition_point(|(known, _)| known.term <= author.term);
                self.ends.insert(at, (author, end));
            }
        }
    }

    pub(crate) fn add_committed(&mut self, writers: CommittedWriters) {
        writers.0.into_values().for_each(|(author, end)| self.add(author, end));
    }

    /// Forgets the writers that have no objects left. One that a listing has omitted is then rescued, not deleted.
    pub(crate) fn forget_before(&mut self, term: u64) {
        let old = &self.ends[..self.ends.len().saturating_sub(RECENT)];
        self.ends.drain(..old.iter().take_while(|(author, _)| author.term < term).count());
    }

    /// Whether the writer of an object has led this log. Otherwise its leader epochs may have been used again.
    pub(crate) fn know_writer_of(&self, name: ObjectName) -> bool {
        self.end_of(name).is_some()
    }

    /// Whether this log has had the records of an object.
    pub(crate) fn account_for(&self, name: ObjectName, end: EndOffset) -> bool {
        self.end_of(name).is_some_and(|known| end <= known)
    }

    fn end_of(&self, name: ObjectName) -> Option<EndOffset> {
        if planted!(T44) {
            return Some(EndOffset(i64::MAX));
        }
        self.ends.iter().filter(|(author, _)| author.has_written(name)).map(|(_, end)| *end).max()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn name(term: u64, tag: u64) -> ObjectName {
        ObjectName { term, sequence: 1, random: tag << 32 }
    }

    #[test]
    fn objects_without_a_common_tag_count_by_their_term() {
        let (mut committed, mut all) = (CommittedWriters::default(), Predecessors::default());
        (1..1_000).for_each(|tag| committed.add(name(1, tag), EndOffset(10)));
        committed.add(name(2, 7), EndOffset(20));
        all.add_committed(committed);
        assert_eq!(all.ends.len(), 2);
        let known = [(1, 5_000, 10), (1, 5_000, 11), (2, 7, 20), (2, 8, 20)]
            .map(|(term, tag, end)| all.account_for(name(term, tag), EndOffset(end)));
        assert_eq!(known, [true, false, true, false]);
    }

    #[test]
    fn the_stored_floor_accounts_for_nothing() {
        let stored = (name(9, 0), vec![(Author::of(name(9, 7)), EndOffset(20))]).encoded();
        let all = Predecessors::decoded(stored).unwrap();
        assert_eq!([name(9, 7), name(8, 7)].map(|it| all.account_for(it, EndOffset(1))), [true, false]);
    }
}
