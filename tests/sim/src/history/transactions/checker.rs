//! Checks transactions: compares the responses to producers with the records that readers of committed records found in
//! the end.
//!
//! The checker has no access to the cluster. It gets the transactions of all producers and the records of each partition, and
//! reports the first anomaly. The names of the anomalies are those of Jepsen's workload for Kafka.

use crate::history::Partition;
use base::{Span, Timestamp};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// How a transaction ended, as far as its producer can tell.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    /// A commit was acknowledged.
    Committed,
    /// No commit was requested, or the coordinator refused it.
    Aborted,
    /// A commit was requested, and its result is not known.
    Unknown,
}

/// A record that a transaction has written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Write {
    pub(crate) partition: Partition,
    pub(crate) value: u64,
    /// Its offset, if the write was acknowledged.
    pub(crate) offset: Option<i64>,
}

/// An offset that a transaction has committed for a group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct GroupOffset {
    pub(crate) group: String,
    pub(crate) offset: i64,
    /// When it was sent.
    pub(crate) sent: Timestamp,
    /// True if the request was acknowledged.
    pub(crate) is_acked: bool,
}

/// One transaction. Those with the same transactional id are listed in the order in which they began.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Transaction {
    /// The producer instance. Two instances may share a transactional id.
    pub(crate) producer: u64,
    /// In the order of sending.
    pub(crate) writes: Vec<Write>,
    pub(crate) offsets: Option<GroupOffset>,
    pub(crate) outcome: Outcome,
}

/// What a reader of committed records found in a partition.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Found {
    /// The first offset that was not deleted.
    pub(crate) start: i64,
    /// Offset and value of each record, in the order of reading.
    pub(crate) records: Vec<(i64, u64)>,
    /// The same of readers during the run.
    pub(crate) earlier: Vec<(i64, u64)>,
    pub(crate) last_stable_offset: i64,
    pub(crate) high_watermark: i64,
}

/// What was found at the end of a run.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Findings {
    /// Only partitions that keep all records from `start` on. Others are not checked.
    pub(crate) partitions: BTreeMap<Partition, Found>,
    /// The committed offset of each group, and when it was read.
    pub(crate) offsets: BTreeMap<String, (i64, Timestamp)>,
}

/// A group without a committed offset.
const NO_OFFSET: i64 = -1;
/// Offsets are removed after a minute (`offsets.retention.minutes`). Their timestamps may be a little earlier than the request.
const MAY_EXPIRE_AFTER: Span = Span::from_secs(55);

/// A violated guarantee.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Anomaly {
    /// A record of an aborted transaction was read (G1a).
    AbortedRead(Write),
    /// A record of a committed transaction is missing.
    LostWrite(Write),
    /// Of a transaction, the first record was read and the second was not.
    Torn(Write, Write),
    /// A value is at two offsets.
    Duplicate(Partition, u64, [i64; 2]),
    /// A value was acknowledged or read at one offset, and read at another one.
    InconsistentOffset(Partition, u64, [i64; 2]),
    /// Two records of a producer are not in the order of sending.
    Reordered(Write, Write),
    /// The committed offset of a group is not that of its last committed transaction.
    WrongGroupOffset(String, i64, Vec<i64>),
    /// A transaction is still open after its timeout.
    Stuck(Partition, i64, i64),
}

impl fmt::Display for Anomaly {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::AbortedRead(write) => write!(f, "aborted read: {write:?} was read"),
            Self::LostWrite(write) => write!(f, "lost write: {write:?} is missing"),
            Self::Torn(read, missing) => {
                write!(f, "torn transaction: {read:?} was read and {missing:?} was not")
            }
            Self::Duplicate(partition, value, offsets) => {
                write!(f, "duplicate: {partition:?} has the value {value} at the offsets {offsets:?}")
            }
            Self::InconsistentOffset(partition, value, [one, other]) => write!(
                f,
                "inconsistent offset: in {partition:?}, the value {value} was at offset {one} and is at {other}"
            ),
            Self::Reordered(first, second) => {
                write!(f, "reordered: {first:?} was sent before {second:?}")
            }
            Self::WrongGroupOffset(group, offset, allowed) => {
                write!(f, "wrong offset: group {group} has the offset {offset}, not one of {allowed:?}")
            }
            Self::Stuck(partition, stable, high_watermark) => write!(
                f,
                "open transaction: {partition:?} is stable up to {stable}, and its high watermark is {high_watermark}"
            ),
        }
    }
}

/// Checks all guarantees.
///
/// # Errors
/// The first anomaly.
pub(crate) fn check(transactions: &[Transaction], findings: &Findings) -> Result<(), Anomaly> {
    let mut read = Read::default();
    for (partition, found) in &findings.partitions {
        if found.last_stable_offset < found.high_watermark {
            return Err(Anomaly::Stuck(partition.clone(), found.last_stable_offset, found.high_watermark));
        }
        read.add(partition, found)?;
    }
    for transaction in transactions {
        check_records(transaction, findings, &read)?;
    }
    check_order(transactions, &read)?;
    findings.offsets.iter().try_for_each(|(group, found)| check_offset(transactions, group, *found))
}

/// Where each value was read.
#[derive(Default)]
struct Read<'a> {
    offsets: BTreeMap<(&'a Partition, u64), i64>,
}

impl<'a> Read<'a> {
    fn add(&mut self, partition: &'a Partition, found: &Found) -> Result<(), Anomaly> {
        for (offset, value) in &found.records {
            if let Some(other) = self.offsets.insert((partition, *value), *offset) {
                return Err(Anomaly::Duplicate(partition.clone(), *value, [other, *offset]));
            }
        }
        for (offset, value) in found.earlier.iter().filter(|(offset, _)| *offset >= found.start) {
            match self.offset(partition, *value) {
                Some(now) if now != *offset => {
                    return Err(Anomaly::InconsistentOffset(partition.clone(), *value, [*offset, now]));
                }
                Some(_) => {}
                None => {
                    let (partition, value, offset) = (partition.clone(), *value, Some(*offset));
                    return Err(Anomaly::LostWrite(Write { partition, value, offset }));
                }
            }
        }
        Ok(())
    }

    fn offset(&self, partition: &Partition, value: u64) -> Option<i64> {
        self.offsets.get(&(partition, value)).copied()
    }
}

/// All records of a committed transaction are there, none of an aborted one, and of an unknown one all or none.
fn check_records(transaction: &Transaction, findings: &Findings, read: &Read<'_>) -> Result<(), Anomaly> {
    let is_kept = |write: &&Write| {
        let found = findings.partitions.get(&write.partition);
        found.is_some_and(|found| write.offset.is_none_or(|offset| offset >= found.start))
    };
    let (mut present, mut missing) = (None, None);
    for write in transaction.writes.iter().filter(is_kept) {
        match (read.offset(&write.partition, write.value), write.offset) {
            (Some(now), Some(acked)) if now != acked => {
                let partition = write.partition.clone();
                return Err(Anomaly::InconsistentOffset(partition, write.value, [acked, now]));
            }
            (Some(_), _) => present = Some(write.clone()),
            (None, _) => missing = Some(write.clone()),
        }
    }
    match (transaction.outcome, present, missing) {
        (Outcome::Committed, _, Some(missing)) => Err(Anomaly::LostWrite(missing)),
        (Outcome::Aborted, Some(present), _) => Err(Anomaly::AbortedRead(present)),
        (Outcome::Unknown, Some(present), Some(missing)) => Err(Anomaly::Torn(present, missing)),
        (Outcome::Committed | Outcome::Aborted | Outcome::Unknown, _, _) => Ok(()),
    }
}

/// The records of each producer are in the order of sending, in each partition.
fn check_order(transactions: &[Transaction], read: &Read<'_>) -> Result<(), Anomaly> {
    let mut last: BTreeMap<(u64, &Partition), (i64, &Write)> = BTreeMap::new();
    for transaction in transactions {
        for write in &transaction.writes {
            let Some(offset) = read.offset(&write.partition, write.value) else { continue };
            let before = last.insert((transaction.producer, &write.partition), (offset, write));
            if let Some((_, first)) = before.filter(|(before, _)| *before > offset) {
                return Err(Anomaly::Reordered(first.clone(), write.clone()));
            }
        }
    }
    Ok(())
}

/// The offset of a group is that of its last committed transaction, or of a later one whose outcome is unknown.
fn check_offset(
    transactions: &[Transaction],
    group: &str,
    (offset, read): (i64, Timestamp),
) -> Result<(), Anomaly> {
    let mut allowed = BTreeSet::from([NO_OFFSET]);
    for transaction in transactions {
        let Some(own) = transaction.offsets.as_ref().filter(|own| own.group == group) else { continue };
        match transaction.outcome {
            Outcome::Committed if own.is_acked => {
                let may_expire = read.since(own.sent) >= MAY_EXPIRE_AFTER;
                allowed = BTreeSet::from([own.offset]);
                allowed.extend(may_expire.then_some(NO_OFFSET));
            }
            Outcome::Committed | Outcome::Unknown => _ = allowed.insert(own.offset),
            Outcome::Aborted => {}
        }
    }
    if allowed.contains(&offset) {
        return Ok(());
    }
    Err(Anomaly::WrongGroupOffset(group.to_owned(), offset, allowed.into_iter().collect()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn partition(index: i32) -> Partition {
        ("t".to_owned(), index)
    }

    fn write((index, offset, value): (i32, i64, u64)) -> Write {
        Write { partition: partition(index), value, offset: Some(offset) }
    }

    /// A transaction of producer 1 with an offset that is equal to its last value.
    fn transaction(outcome: Outcome, writes: &[(i32, i64, u64)]) -> Transaction {
        let (offset, sent) = (writes.last().map_or(0, |(_, _, value)| value.cast_signed()), Timestamp(0));
        Transaction {
            producer: 1,
            writes: writes.iter().copied().map(write).collect(),
            offsets: Some(GroupOffset { group: "g".to_owned(), offset, sent, is_acked: true }),
            outcome,
        }
    }

    /// Partition 0 has the markers 2, 4, and 6, partition 1 the marker 1.
    fn transactions() -> Vec<Transaction> {
        vec![
            transaction(Outcome::Committed, &[(0, 0, 10), (0, 1, 11), (1, 0, 12)]),
            transaction(Outcome::Aborted, &[(0, 3, 20)]),
            transaction(Outcome::Unknown, &[(0, 5, 30), (1, 2, 31)]),
        ]
    }

    fn findings() -> Findings {
        let found = |records: &[(i64, u64)], end| Found {
            records: records.to_vec(),
            earlier: records[..1].to_vec(),
            last_stable_offset: end,
            high_watermark: end,
            start: 0,
        };
        Findings {
            partitions: BTreeMap::from([
                (partition(0), found(&[(0, 10), (1, 11), (5, 30)], 7)),
                (partition(1), found(&[(0, 12), (2, 31)], 4)),
            ]),
            offsets: BTreeMap::from([("g".to_owned(), (31, Timestamp(9)))]),
        }
    }

    /// The anomaly that the checker reports after a change of what was found.
    fn after(change: impl FnOnce(&mut Vec<(i64, u64)>)) -> Anomaly {
        let mut findings = findings();
        change(&mut findings.partitions.get_mut(&partition(0)).unwrap().records);
        check(&transactions(), &findings).unwrap_err()
    }

    #[test]
    fn a_history_without_anomalies_passes() {
        assert_eq!(check(&transactions(), &findings()), Ok(()));
        let mut none_of_the_last = findings();
        none_of_the_last.partitions.get_mut(&partition(0)).unwrap().records.pop();
        none_of_the_last.partitions.get_mut(&partition(1)).unwrap().records.pop();
        none_of_the_last.offsets.insert("g".to_owned(), (12, Timestamp(9)));
        assert_eq!(check(&transactions(), &none_of_the_last), Ok(()));
    }

    #[test]
    fn deleted_records_are_not_missed() {
        let mut findings = findings();
        let found = findings.partitions.get_mut(&partition(0)).unwrap();
        found.start = 1;
        found.records.remove(0);
        assert_eq!(check(&transactions(), &findings), Ok(()));
    }

    #[test]
    fn a_record_of_an_aborted_transaction_is_reported() {
        assert_eq!(after(|records| records.insert(2, (3, 20))), Anomaly::AbortedRead(write((0, 3, 20))));
    }

    #[test]
    fn a_missing_record_of_a_committed_transaction_is_reported() {
        assert_eq!(after(|records| _ = records.remove(1)), Anomaly::LostWrite(write((0, 1, 11))));
    }

    #[test]
    fn a_record_that_was_read_once_and_is_missing_now_is_reported() {
        assert_eq!(after(|records| _ = records.remove(0)), Anomaly::LostWrite(write((0, 0, 10))));
    }

    #[test]
    fn a_part_of_a_transaction_is_reported() {
        assert_eq!(after(|records| _ = records.pop()), Anomaly::Torn(write((1, 2, 31)), write((0, 5, 30))));
    }

    #[test]
    fn a_value_at_two_offsets_is_reported() {
        assert_eq!(after(|records| records.push((6, 11))), Anomaly::Duplicate(partition(0), 11, [1, 6]));
    }

    #[test]
    fn a_value_at_another_offset_than_acknowledged_is_reported() {
        assert_eq!(after(|records| records[1].0 = 2), Anomaly::InconsistentOffset(partition(0), 11, [1, 2]));
    }

    #[test]
    fn records_in_another_order_than_sent_are_reported() {
        let mut transactions = transactions();
        transactions[0].writes.swap(0, 1);
        assert_eq!(
            check(&transactions, &findings()),
            Err(Anomaly::Reordered(write((0, 1, 11)), write((0, 0, 10))))
        );
    }

    #[test]
    fn offsets_of_an_aborted_transaction_and_lost_ones_are_reported() {
        for wrong in [20, NO_OFFSET] {
            let mut findings = findings();
            findings.offsets.insert("g".to_owned(), (wrong, Timestamp(9)));
            let expected = Anomaly::WrongGroupOffset("g".to_owned(), wrong, vec![12, 31]);
            assert_eq!(check(&transactions(), &findings), Err(expected));
        }
    }

    #[test]
    fn old_offsets_may_be_gone() {
        let mut findings = findings();
        findings.offsets.insert("g".to_owned(), (NO_OFFSET, Timestamp(60_000)));
        assert_eq!(check(&transactions(), &findings), Ok(()));
    }

    #[test]
    fn a_transaction_that_stays_open_is_reported() {
        let mut findings = findings();
        findings.partitions.get_mut(&partition(1)).unwrap().last_stable_offset = 2;
        assert_eq!(check(&transactions(), &findings), Err(Anomaly::Stuck(partition(1), 2, 4)));
    }
}
