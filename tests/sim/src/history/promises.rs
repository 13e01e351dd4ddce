//! What group coordinators have acknowledged: committed offsets, and the owners of partitions.

use std::collections::{BTreeMap, BTreeSet};

/// "No offset was committed."
pub(crate) const NONE: i64 = -1;

/// What is known about a committed offset when a request for it is sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct KnownOffset {
    /// It is not less than this.
    floor: i64,
    /// A deletion was sent whose outcome is unknown.
    is_in_doubt: bool,
}

impl KnownOffset {
    /// `offset`, or the known offset if that is higher.
    pub(crate) fn at_least(self, offset: i64) -> i64 {
        self.floor.max(offset)
    }
}

impl Default for KnownOffset {
    fn default() -> Self {
        Self { floor: NONE, is_in_doubt: false }
    }
}

/// All promises of one run.
#[derive(Debug, Default)]
pub(crate) struct Promises {
    known: BTreeMap<(String, i32), KnownOffset>,
    sent: BTreeMap<(String, i32), BTreeSet<i64>>,
    /// Commits with a known outcome. The outcome of others stays open: a request over a closed connection may still be
    /// processed, by a node that was paused, after everything that was sent later.
    settled: BTreeMap<(String, i32), BTreeSet<i64>>,
    /// The owner of a partition in a generation. A group that is recreated starts again at generation one; the leader's
    /// id, which is never reused, tells such generations apart.
    owners: BTreeMap<(String, i32, String, i32), String>,
    /// Groups without members, whose offsets may expire.
    abandoned: BTreeSet<String>,
    /// Groups whose offsets may expire until a member gets an assignment.
    unassigned: BTreeSet<String>,
    /// Commits that were acknowledged.
    pub(crate) acked: usize,
    /// Assignments that members got.
    pub(crate) assigned: usize,
}

impl Promises {
    /// A commit is on its way.
    pub(crate) fn sent(&mut self, group: &str, partition: i32, offset: i64) {
        self.sent.entry((group.to_owned(), partition)).or_default().insert(offset);
    }

    /// A commit was acknowledged.
    pub(crate) fn acked(&mut self, group: &str, partition: i32, offset: i64) {
        let key = (group.to_owned(), partition);
        self.settled.entry(key.clone()).or_default().insert(offset);
        let known = self.known.entry(key).or_default();
        *known = KnownOffset { floor: known.floor.max(offset), is_in_doubt: false };
        self.acked += 1;
    }

    /// What is known about the committed offset of a partition for which a request is about to be sent.
    pub(crate) fn known(&self, group: &str, partition: i32) -> KnownOffset {
        self.known.get(&(group.to_owned(), partition)).copied().unwrap_or_default()
    }

    /// What is committed, for certain.
    pub(crate) fn all_committed(&self) -> impl Iterator<Item = (&(String, i32), i64)> {
        let known = self.known.iter().filter(|(_, known)| known.floor > NONE && !known.is_in_doubt);
        known.map(|(key, known)| (key, known.floor))
    }

    /// All groups with known offsets.
    pub(crate) fn groups(&self) -> BTreeSet<String> {
        self.known.keys().map(|(group, _)| group.clone()).collect()
    }

    /// True if the group must be there: an offset of it was acknowledged and not deleted.
    pub(crate) fn must_exist(&self, group: &str) -> bool {
        let mut all = self.known.iter().filter(|((of, _), _)| of == group);
        all.any(|(_, known)| known.floor > NONE && !known.is_in_doubt)
    }

    /// A node has restarted in such a slow run that, according to their logs, groups may have had no members until
    /// their offsets expired. Losing these offsets is then correct.
    pub(crate) fn may_come_of_age(&mut self) {
        self.known.values_mut().for_each(|known| known.is_in_doubt = true);
        self.unassigned = self.groups();
    }

    /// All members that have committed so far have left.
    pub(crate) fn all_have_left(&mut self) {
        self.abandoned = self.groups();
        self.may_come_of_age();
    }

    /// The deletion of a group was sent. Without an acknowledgement its outcome is unknown.
    pub(crate) fn deleted(&mut self, group: &str, is_acked: bool) {
        for ((of, _), known) in &mut self.known {
            if of == group {
                *known = if is_acked {
                    KnownOffset::default()
                } else {
                    KnownOffset { is_in_doubt: true, ..*known }
                };
            }
        }
    }

    /// Checks a committed offset in a response against `known`, what was known when the request was sent.
    pub(crate) fn saw(
        &mut self,
        (group, partition): (&str, i32),
        known: KnownOffset,
        offset: i64,
    ) -> Result<(), String> {
        let key = (group.to_owned(), partition);
        let is_gone = offset == NONE && known.is_in_doubt;
        let is_late = self.sent.get(&key).is_some_and(|sent| sent.contains(&offset))
            && !self.settled.get(&key).is_some_and(|settled| settled.contains(&offset));
        if offset < known.floor && !is_gone && !is_late {
            return Err(format!(
                "group {group}, partition {partition}: offset {} was acknowledged or seen, now it is {offset}",
                known.floor
            ));
        }
        self.check_sent((group, partition), offset)?;
        let now = self.known.entry(key).or_default();
        let floor = if is_gone { NONE } else { now.floor.max(offset) };
        let is_in_doubt = self.abandoned.contains(group) || self.unassigned.contains(group);
        *now = KnownOffset { floor, is_in_doubt };
        Ok(())
    }

    /// Checks that an offset in a response was in a commit, acknowledged or not.
    pub(crate) fn check_sent(&self, (group, partition): (&str, i32), offset: i64) -> Result<(), String> {
        let sent = self.sent.get(&(group.to_owned(), partition));
        if offset != NONE && !sent.is_some_and(|sent| sent.contains(&offset)) {
            return Err(format!("group {group}, partition {partition}: nobody committed {offset}"));
        }
        Ok(())
    }

    /// A member was given partitions in a generation.
    pub(crate) fn owns(
        &mut self,
        group: &str,
        (generation, leader): (i32, &str),
        partitions: &[i32],
        member: &str,
    ) -> Result<(), String> {
        self.assigned += 1;
        self.unassigned.remove(group);
        for partition in partitions {
            let key = (group.to_owned(), generation, leader.to_owned(), *partition);
            let owner = self.owners.entry(key).or_insert_with(|| member.to_owned());
            if owner != member {
                return Err(format!(
                    "group {group}, generation {generation}: partition {partition} belongs to {owner} and to {member}"
                ));
            }
        }
        Ok(())
    }
}
