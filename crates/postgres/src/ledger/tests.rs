//! A source, a slot, a target and topics, with crashes and copies between any two steps.

use super::*;
use base::plant::{Bug, assert_caught};
use std::hash::{DefaultHasher, Hash as _, Hasher as _};

const TABLES: usize = 3;
const TRANSACTIONS: u64 = 30;

/// Each table is the list of its changes.
#[derive(Clone, Default)]
struct Content {
    tables: [Vec<ChangeId>; TABLES],
    snapshots: [u64; TABLES],
    position: Position,
}

struct World {
    seed: u64,
    draws: u64,
    confirmed: u64,
    /// The target, and the topics.
    durable: [Content; 2],
}

fn hash(input: (u64, u64, u64)) -> u64 {
    let mut hasher = DefaultHasher::new();
    input.hash(&mut hasher);
    hasher.finish()
}

impl World {
    fn draw(&mut self, limit: u64) -> u64 {
        self.draws += 1;
        hash((self.seed, u64::MAX, self.draws)) % limit
    }

    /// Transactions commit at the multiples of 10.
    fn changes(&self, commit_lsn: u64) -> impl Iterator<Item = (ChangeId, usize)> + use<> {
        let seed = self.seed;
        (1..=hash((seed, commit_lsn, 0)) % 4).map(move |number| {
            (
                ChangeId { commit_lsn, number },
                usize::try_from(hash((seed, commit_lsn, number))).unwrap() % TABLES,
            )
        })
    }

    fn table_at(&self, table: usize, lsn: u64) -> Vec<ChangeId> {
        let all = (0..TRANSACTIONS * 10)
            .step_by(10)
            .filter(|commit| *commit < lsn)
            .flat_map(|commit| self.changes(commit));
        all.filter(|(_, own)| *own == table).map(|(id, _)| id).collect()
    }

    /// Commits at random. False for a crash.
    fn step(&mut self, ledgers: &mut [Ledger; 2], open: &[Content; 2], is_last: bool) -> bool {
        for (side, ledger) in ledgers.iter_mut().enumerate() {
            if ledger.may_commit() && (is_last || self.draw(3) == 0) {
                (self.durable[side], ledger.committed) =
                    (Content { position: ledger.position, ..open[side].clone() }, ledger.position);
            }
        }
        let Content { tables, position, .. } = &self.durable[0];
        assert!(
            (0..TABLES).all(|table| tables[table] == self.table_at(table, position.lsn)),
            "the target is inconsistent"
        );
        self.confirmed = Ledger::confirmable(ledgers.iter()).unwrap_or(0).max(self.confirmed);
        is_last || self.draw(25) > 0
    }

    /// True if it has reached the end.
    fn attempt(&mut self) -> bool {
        let mut open = self.durable.clone();
        let mut ledgers = [0, 1].map(|side| Ledger::new(open[side].position, self.confirmed, side == 0));
        for commit_lsn in (self.confirmed.next_multiple_of(10)..TRANSACTIONS * 10).step_by(10) {
            if self.draw(8) == 0 {
                let lsn = (commit_lsn.max(open[0].position.lsn).max(ledgers[0].floor) + self.draw(40))
                    .min(TRANSACTIONS * 10);
                let table = usize::try_from(self.draw(TABLES as u64)).unwrap();
                (open[0].tables[table], open[0].snapshots[table]) = (self.table_at(table, lsn), lsn);
                ledgers[0].hold_until(lsn);
            }
            for ledger in &mut ledgers {
                ledger.reach(commit_lsn).unwrap();
                ledger.begin();
            }
            for (id, table) in self.changes(commit_lsn) {
                for (ledger, content) in ledgers.iter_mut().zip(&mut open) {
                    content.tables[table].extend(ledger.admits(id, content.snapshots[table]).then_some(id));
                    ledger.pass(id);
                }
                if !self.step(&mut ledgers, &open, false) {
                    return false;
                }
            }
            let commit = self.changes(commit_lsn).next().map(|_| (commit_lsn, 7));
            ledgers.iter_mut().for_each(|ledger| ledger.end(commit, commit_lsn + 1).unwrap());
            if !self.step(&mut ledgers, &open, false) {
                return false;
            }
        }
        ledgers.iter_mut().for_each(|ledger| ledger.reach(TRANSACTIONS * 10).unwrap());
        self.step(&mut ledgers, &open, true)
    }
}

#[test]
fn each_change_arrives_once_and_the_target_is_always_consistent() {
    for seed in 0..40 {
        let mut world = World { seed, draws: 0, confirmed: 0, durable: Default::default() };
        assert!((0..1_000).any(|_| world.attempt()), "seed {seed} does not end");
        for (content, table) in
            world.durable.iter().flat_map(|content| (0..TABLES).map(move |table| (content, table)))
        {
            assert_eq!(content.tables[table], world.table_at(table, u64::MAX), "seed {seed}");
        }
    }
}

#[test]
fn a_source_with_another_history_is_refused_and_gets_no_confirmation() {
    let position = Position { lsn: 50, partial: None, last: Some((30, 7)) };
    for (commit, is_accepted) in [(Some((30, 7)), true), (Some((30, 8)), false), (None, false)] {
        let mut ledger = Ledger::new(position, 10, true);
        ledger.begin();
        ledger.end(commit, 31).unwrap();
        assert_eq!(Ledger::confirmable([&ledger].into_iter()), None);
        assert_eq!(ledger.reach(50).is_ok(), is_accepted);
    }
}

#[test]
fn their_planted_bugs_are_caught() {
    for bug in [Bug::G17, Bug::G18, Bug::G19, Bug::G20] {
        assert_caught(bug, each_change_arrives_once_and_the_target_is_always_consistent);
    }
}
