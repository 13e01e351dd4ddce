//! The results of transactions, as far as producers know them, and the records that readers of committed records
//! received during the run.

pub(crate) mod checker;

use crate::history::Partition;
use base::Timestamp;
use checker::{Anomaly, Findings, GroupOffset, Outcome, Transaction, Write};
use std::collections::{BTreeMap, BTreeSet};

/// Identifies a transaction of the run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Number(usize);

/// All transactions of a run.
#[derive(Debug, Default)]
pub(crate) struct Transactions {
    all: Vec<Transaction>,
    by_value: BTreeMap<u64, usize>,
    /// What readers of committed records saw before the end.
    earlier: BTreeMap<Partition, BTreeMap<i64, u64>>,
    /// The producer instance that got each pair of producer id and epoch.
    owners: BTreeMap<(i64, i16), u64>,
    /// The latest epoch that any producer was given, by producer id.
    epochs: BTreeMap<i64, i16>,
    /// The partition whose offset each group commits.
    sources: BTreeMap<String, Partition>,
    /// The committed offsets of the groups at the end.
    offsets: BTreeMap<String, (i64, Timestamp)>,
}

/// Producers.
impl Transactions {
    /// A producer was given an id and an epoch: no other producer may have both.
    pub(crate) fn producer_made(&mut self, producer: u64, (id, epoch): (i64, i16)) -> Result<(), String> {
        let owner = *self.owners.entry((id, epoch)).or_insert(producer);
        if owner != producer {
            return Err(format!("the producers {owner} and {producer} both have id {id} and epoch {epoch}"));
        }
        let latest = self.epochs.entry(id).or_insert(epoch);
        *latest = epoch.max(*latest);
        Ok(())
    }

    /// True if a later epoch was given out: nothing that is sent now may be accepted.
    pub(crate) fn is_fenced(&self, (id, epoch): (i64, i16)) -> bool {
        self.epochs.get(&id).is_some_and(|latest| *latest > epoch)
    }

    pub(crate) fn begin(&mut self, producer: u64) -> Number {
        let (writes, offsets) = (Vec::new(), None);
        self.all.push(Transaction { producer, writes, offsets, outcome: Outcome::Aborted });
        Number(self.all.len() - 1)
    }

    pub(crate) fn writes(&mut self, Number(at): Number, partition: &Partition, value: u64) {
        self.all[at].writes.push(Write { partition: partition.clone(), value, offset: None });
        self.by_value.insert(value, at);
    }

    pub(crate) fn written(&mut self, value: u64, offset: i64) {
        let Some(at) = self.by_value.get(&value) else { return };
        let own = self.all[*at].writes.iter_mut().filter(|write| write.value == value);
        own.for_each(|write| write.offset = Some(offset));
    }

    /// The partition whose offset a group commits: always the same one.
    pub(crate) fn source(&mut self, group: &str, partition: &Partition) -> Partition {
        self.sources.entry(group.to_owned()).or_insert_with(|| partition.clone()).clone()
    }

    /// An offset is about to be sent. Each transaction has its own.
    pub(crate) fn commits_offset(&mut self, Number(at): Number, group: &str, sent: Timestamp) -> i64 {
        let offset = i64::try_from(at).unwrap_or(0);
        self.all[at].offsets = Some(GroupOffset { group: group.to_owned(), offset, sent, is_acked: false });
        offset
    }

    pub(crate) fn offset_acked(&mut self, Number(at): Number) {
        self.all[at].offsets.iter_mut().for_each(|own| own.is_acked = true);
    }

    pub(crate) fn ended(&mut self, Number(at): Number, outcome: Outcome) {
        self.all[at].outcome = outcome;
    }

    /// A topic was deleted, and clients cannot tell the next one with its name apart. Records that were written to it
    /// no longer count.
    pub(crate) fn topic_deleted(&mut self, topic: &str) {
        for transaction in &mut self.all {
            transaction.writes.retain(|write| write.partition.0 != topic);
        }
        self.earlier.retain(|(name, _), _| name != topic);
    }

    /// How many transactions ended in this way.
    pub(crate) fn count(&self, outcome: Outcome) -> usize {
        self.all.iter().filter(|transaction| transaction.outcome == outcome).count()
    }
}

/// Readers.
impl Transactions {
    /// A reader of committed records saw `value`.
    pub(crate) fn saw(&mut self, partition: &Partition, offset: i64, value: u64) -> Result<(), String> {
        let Some(at) = self.by_value.get(&value) else { return Ok(()) };
        if self.all[*at].outcome == Outcome::Aborted {
            return Err(format!(
                "{partition:?}: value {value} at {offset} was read, and its transaction is not committed: {:?}",
                self.all[*at]
            ));
        }
        self.earlier.entry(partition.clone()).or_default().insert(offset, value);
        Ok(())
    }

    /// All partitions that transactions have written to.
    pub(crate) fn partitions(&self) -> BTreeSet<Partition> {
        let writes = self.all.iter().flat_map(|transaction| &transaction.writes);
        writes.map(|write| write.partition.clone()).collect()
    }

    /// All groups, each with the partition whose offset it commits.
    pub(crate) fn groups(&self) -> impl Iterator<Item = (&String, &Partition)> {
        self.sources.iter()
    }

    pub(crate) fn found_offset(&mut self, group: &str, found: (i64, Timestamp)) {
        self.offsets.insert(group.to_owned(), found);
    }

    /// Compares everything with what was found at the end.
    pub(crate) fn check(&self, mut findings: Findings) -> Result<(), Anomaly> {
        for (partition, found) in &mut findings.partitions {
            let earlier = self.earlier.get(partition).into_iter().flatten();
            found.earlier = earlier.map(|(offset, value)| (*offset, *value)).collect();
            found.records.retain(|(_, value)| self.by_value.contains_key(value));
        }
        findings.offsets.clone_from(&self.offsets);
        checker::check(&self.all, &findings)
    }
}
