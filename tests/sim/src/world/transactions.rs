//! Transactional producers, requests of theirs that arrive late, and the readers of committed records at the end.

use super::network::{Direction, Piece};
use super::queue::Event;
use super::{SLOW, Span, World};
use crate::clients::client::Client;
use crate::clients::txn::Transactor;
use crate::history::Partition;
use crate::history::transactions::checker::Findings;
use base::Rng;
use broker::ConnId;
use bytes::Bytes;

/// One request in so many arrives late.
const ONE_LATE_IN: u64 = 60;

impl World {
    /// In half of the seeds, some transactional ids, each with one producer or two.
    pub(super) fn add_transactors(&mut self) {
        let mut rng = Rng::new(self.options.seed).fork(9);
        // In a slow run a transaction would take longer than its timeout. A cluster that an earlier build has made has transactions
        // only after an upgrade.
        let has_none = self.slowness == SLOW || self.later > Span::ZERO;
        let count = if has_none { 0 } else { rng.below(6).saturating_sub(2) };
        let longest = if self.is_cluster() { 4_000 } else { 1_000 };
        for at in 0..count {
            let id = format!("transactional-{at}");
            let timeout = i32::try_from(rng.between(longest / 4, longest)).unwrap_or(1_000);
            let has_rival = rng.chance(1, 2);
            for _ in 0..1 + usize::from(has_rival) {
                let name = self.clients.keys().next_back().copied().unwrap_or(0) + 1;
                let transactor = Transactor::new(name, &id, has_rival, timeout, rng.fork(name));
                self.add_client(Client::transactor(name, transactor));
            }
        }
    }

    /// Now and then a request stays in the network until long after its client has given up the connection.
    pub(super) fn sends_late(&mut self, name: u64, conn: ConnId, frame: &Bytes) -> bool {
        if self.calm || !self.rng.chance(1, ONE_LATE_IN) {
            return false;
        }
        self.report.count("late request");
        let delay = self.some_micros(10_000, 2_000_000);
        self.at(delay, Event::Arrive(conn, Direction::In, Piece::Frame(frame.clone())));
        self.at(delay + Span::from_secs(1), Event::Arrive(conn, Direction::In, Piece::End));
        self.disconnect(name);
        true
    }

    /// Readers of committed records and of committed offsets. Returns the name of the last one.
    pub(super) fn add_transaction_readers(&mut self, mut name: u64) -> u64 {
        let mut partitions = self.history.transactions.partitions();
        partitions.retain(|(topic, _)| self.history.exists(topic));
        for partition in partitions {
            name += 1;
            self.add_client(Client::committed_consumer(name, partition));
        }
        let groups: Vec<(String, Partition)> = self
            .history
            .transactions
            .groups()
            .map(|(group, source)| (group.clone(), source.clone()))
            .collect();
        for (group, source) in groups {
            name += 1;
            let auditor = Transactor::auditor(name, &group, &source, Rng::new(name));
            self.add_client(Client::transactor(name, auditor));
        }
        name
    }

    /// Compares the records that readers have received with the responses to producers.
    pub(super) fn check_transactions(&self) -> Result<(), String> {
        let is_checked = |topic: &str| !self.history.traits(topic).is_short;
        let sound = self.clients.values().filter(|client| !client.knows_of_damage());
        let found = sound.filter_map(Client::committed);
        let found = found.filter(|((topic, _), _)| is_checked(topic));
        let partitions = found.map(|(partition, found)| (partition.clone(), found)).collect();
        let findings = Findings { partitions, ..Findings::default() };
        self.history.transactions.check(findings).map_err(|anomaly| anomaly.to_string())
    }
}
