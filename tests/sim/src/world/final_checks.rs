//! The end of a run: without further faults the cluster must become stable, and all guarantees are checked.

use super::{Span, World};
use crate::clients::client::Client;
use crate::clients::group::Participant;
use crate::history::Partition;

impl World {
    /// Ends all faults with a last crash; after it the cluster must become stable.
    pub(super) fn settle(&mut self) -> Result<(), String> {
        if self.report.crashes == 0 || self.rng.chance(1, 2) {
            self.report.count("crash between calls");
            let one = self.some_node();
            self.crash(one);
        }
        self.end_faults();
        while self.nodes.iter().any(|node| node.paused_until > self.now) {
            self.step()?;
        }
        self.await_rest()?;
        if self.restore_only_copies() {
            self.await_rest()?;
        }
        // Requests that were in flight when the faults ended are retried and answered.
        let until = self.now + Span::from_millis(if self.is_cluster() { 2_000 } else { 500 });
        while self.now < until {
            self.step()?;
        }
        if self.is_cluster() { self.await_discards() } else { Ok(()) }
    }

    fn await_rest(&mut self) -> Result<(), String> {
        let until = self.now + Span::from_secs(30);
        while let Some(reason) = self.unsettled() {
            if self.now > until {
                return Err(format!("{reason} thirty seconds after the last fault"));
            }
            self.step()?;
        }
        Ok(())
    }

    /// Ends all faults, and lets none happen any more.
    pub(super) fn end_faults(&mut self) {
        self.calm = true;
        // Slower clients, so that the remaining ones are not starved by the others.
        self.slowness = self.slowness.max(if self.is_cluster() { 10 } else { 1 });
        self.nodes.iter_mut().for_each(crate::node::SimNode::heal);
        self.end_outages();
        // Logs that could not be opened or truncated because of a disk fault stay offline until a restart, which the
        // operator would do.
        for index in 0..self.nodes.len() {
            if self.is_cluster() && self.nodes[index].disk_faulted {
                self.crash(index);
            }
        }
    }

    /// A topic that was deleted at the last moment is still being removed from the disks.
    fn await_discards(&mut self) -> Result<(), String> {
        let until = self.now + Span::from_secs(2);
        while self.now < until && self.check_leftovers().is_err() {
            self.step()?;
        }
        self.check_leftovers()
    }

    /// Every consumer has read its partition: what it found must be what was promised.
    pub(super) fn run_final_checks(&mut self) -> Result<(), String> {
        self.check_repairs();
        let partitions: Vec<Partition> = self
            .clients
            .values()
            .filter_map(|client| client.found().map(|(partition, _, _)| partition.clone()))
            .filter(|(topic, _)| self.history.exists(topic))
            .collect();
        // Fresh readers from the beginning, so that nothing rests on what was read before the last crash.
        self.slowness = 1;
        let names: Vec<u64> = self.clients.keys().copied().collect();
        for name in names {
            // Otherwise a request that is in flight would be processed later, when its outcome counts as known.
            self.hang_up(name);
        }
        self.clients.clear();
        self.check_tiers()?;
        let mut name = 10_000;
        for partition in partitions {
            name += 1;
            self.add_client(Client::consumer(name, partition));
        }
        name = self.add_transaction_readers(name);
        for group in self.history.promises.groups() {
            name += 1;
            self.add_client(Client::participant(name, Participant::auditor(&group)));
        }
        let until = self.now + Span::from_secs(60);
        while !self.clients.values().all(Client::has_caught_up) {
            if self.now > until {
                self.check_transactions()?;
                let late = self.clients.values().filter(|client| !client.has_caught_up());
                let late: Vec<_> =
                    late.map(Client::found).map(|found| found.map(|(at, next, _)| (at, next))).collect();
                return Err(format!("readers do not reach the end of their partitions: {late:?}"));
            }
            self.step()?;
        }
        self.check_findings()?;
        self.check_transactions()?;
        if !self.is_cluster() {
            return Ok(());
        }
        let all = self.clients.values().filter(|client| !client.reads_committed());
        let found = all.filter_map(Client::found);
        let read = found.filter_map(|(at, _, found)| {
            Some((at.clone(), *found.first_key_value()?.0..found.last_key_value()?.0 + 1))
        });
        self.compare_replicas(&read.collect())
    }

    fn check_findings(&mut self) -> Result<(), String> {
        for client in self.clients.values().filter(|client| !client.reads_committed()) {
            if let Some((partition, start, found)) = client.found() {
                let found_all = !client.knows_of_damage();
                self.history.check_final(partition, start, found, found_all)?;
                self.report.read += found.len();
                self.report.lost_volatile += self.history.lost_volatile(partition, found);
            }
        }
        Ok(())
    }
}
