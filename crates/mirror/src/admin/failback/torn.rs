//! A failover aborts the transactions that are open in the mirror. If this cluster has committed one of them afterwards, its
//! first records are common to both clusters, but count only here.
//!
//! They are found in this cluster's log alone: the other cluster may have deleted or compacted its abort markers.

use super::Found;
use crate::admin::{Compared, MirrorError, Outcome};
use crate::source;
use client::{Admin, OffsetSpec, TopicPartition};
use std::collections::BTreeSet;
use std::ops::Range;
use wire::record::{Batch, EndTxn, EndTxnMarker, Records, parse_batches};

const FETCH_BYTES: i32 = 1 << 20;
/// The search for the beginning of a transaction goes back in steps of so many offsets, which double.
const STEPS: Range<i64> = 16..1 << 18;

/// A batch of a transactional producer.
#[derive(Clone, Debug)]
struct Piece {
    producer: i64,
    offsets: Range<i64>,
    kind: Kind,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    /// The first records of a producer epoch, and so of a transaction.
    First,
    Records,
    Commit,
    /// Also a marker that compaction has emptied, which it does only after the transaction's records are gone.
    Abort,
}

impl Piece {
    fn of(batch: &Batch<'_>) -> Option<Self> {
        let header = Some(batch.header()).filter(|header| header.attributes.is_transactional())?;
        let marker =
            || EndTxnMarker::parse(&Records::new(batch.payload(), header.record_count).next()?.ok()?);
        let kind = match header.attributes.is_control() {
            true if marker().is_some_and(|marker| marker.end == EndTxn::Commit) => Kind::Commit,
            true => Kind::Abort,
            false if header.base_sequence == 0 => Kind::First,
            false => Kind::Records,
        };
        Some(Self { producer: header.producer_id, offsets: header.base_offset..header.end_offset().0, kind })
    }
}

/// Counts the records of such transactions. After a partition that cannot be read, the counts stay unknown: a failback that
/// discards records does not need them.
pub(super) async fn count(admin: &Admin, found: &mut Found) {
    for ((topic, partition), compared) in found.iter_mut().filter(|(_, part)| part.only_here() > 0) {
        let part = TopicPartition { topic: topic.as_str().into(), partition: *partition };
        let Ok((batches, _)) = batches(admin, &part, compared).await else { return };
        compared.torn = Some(batches.iter().map(|batch| batch.end - batch.start).sum());
    }
}

/// The offsets of their batches before the common end, in order, and the log start offset.
pub(super) async fn batches(
    admin: &Admin,
    part: &TopicPartition,
    compared: &Compared,
) -> Outcome<(Vec<Range<i64>>, i64)> {
    let earliest = admin.list_offsets(&part.topic, Some(&[part.partition]), OffsetSpec::Earliest).await?;
    let log_start = earliest.iter().find_map(|at| at.offset).unwrap_or_default().0;
    let unready = |why: String| MirrorError::Unready(format!("{}-{}: {why}", part.topic, part.partition));
    let described = admin.describe_topics(&[part.topic.as_str()]).await?;
    let state = described.iter().flat_map(|topic| &topic.partitions).find(|it| it.index == part.partition);
    let leader = state.and_then(|state| state.leader).ok_or_else(|| unready("it has no leader".into()))?;
    let read = async |from| {
        let records = source::records(admin, leader, part, (from, FETCH_BYTES)).await?;
        let batches: Vec<_> = parse_batches(&records).map_while(Result::ok).collect();
        let next = batches.last().map(|last| last.header().end_offset().0).filter(|next| *next > from);
        Ok((batches.iter().filter_map(Piece::of).collect(), next.ok_or("the response has no batch")?))
    };
    Ok((search(log_start..compared.common, compared.end, read).await.map_err(unready)?, log_start))
}

/// `read` returns some pieces from an offset on, and the offset to continue at.
async fn search(
    common: Range<i64>,
    end: i64,
    read: impl AsyncFn(i64) -> Result<(Vec<Piece>, i64), String>,
) -> Result<Vec<Range<i64>>, String> {
    if common.is_empty() {
        return Ok(Vec::new());
    }
    // The producers whose first transaction after the common end is committed, and may have begun before it.
    let (mut open, mut decided) = (BTreeSet::new(), BTreeSet::new());
    let decide = |piece: Piece| {
        if piece.kind != Kind::Records && decided.insert(piece.producer) && piece.kind == Kind::Commit {
            open.insert(piece.producer);
        }
    };
    scan(common.end..end, &read, decide).await?;

    let (mut found, mut to, mut step) = (Vec::new(), common.end, STEPS.start);
    while !open.is_empty() && to > common.start {
        let (from, mut pieces) = ((to - step).max(common.start), Vec::new());
        scan(from..to, &read, |piece| pieces.extend(open.contains(&piece.producer).then_some(piece))).await?;
        for Piece { producer, offsets, kind } in pieces.into_iter().rev() {
            if open.contains(&producer) && matches!(kind, Kind::First | Kind::Records) {
                found.push(offsets);
            }
            if kind != Kind::Records {
                open.remove(&producer);
            }
        }
        (to, step) = (from, STEPS.end.min(2 * step));
    }
    found.reverse();
    Ok(found)
}

/// Visits the pieces whose last offset is within a range.
async fn scan(
    offsets: Range<i64>,
    read: &impl AsyncFn(i64) -> Result<(Vec<Piece>, i64), String>,
    mut visit: impl FnMut(Piece),
) -> Result<(), String> {
    let mut from = offsets.start;
    while from < offsets.end {
        let (pieces, next) =
            read(from).await.map_err(|why| format!("offset {from} cannot be read: {why}"))?;
        pieces.into_iter().filter(|piece| piece.offsets.end <= offsets.end).for_each(&mut visit);
        from = next;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The first offsets of the torn batches. A word is a batch of three offsets: its producer, and the initial of its kind.
    /// `|` is the common end, and `-` a batch without a transaction.
    fn torn(log: &str) -> Vec<i64> {
        let (before, after) = log.split_once('|').unwrap();
        let piece = |(index, word): (i64, &str)| {
            let kinds = [('f', Kind::First), ('r', Kind::Records), ('c', Kind::Commit), ('a', Kind::Abort)];
            let (_, kind) = kinds.into_iter().find(|(initial, _)| word.ends_with(*initial))?;
            Some(Piece { producer: word[..1].parse().unwrap(), offsets: 3 * index..3 * index + 3, kind })
        };
        let log: Vec<_> =
            (0..).zip(before.split_whitespace().chain(after.split_whitespace())).map(piece).collect();
        let read = async |from: i64| {
            let batch = log[usize::try_from(from / 3).unwrap()].clone();
            Ok((Vec::from_iter(batch), from / 3 * 3 + 3))
        };
        let [common, end] =
            [before.split_whitespace().count(), log.len()].map(|count| 3 * i64::try_from(count).unwrap());
        let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
        runtime.block_on(search(0..common, end, read)).unwrap().iter().map(|batch| batch.start / 3).collect()
    }

    #[test]
    fn a_transaction_is_torn_if_only_its_commit_is_diverged() {
        assert_eq!(torn("1f 1c 1r 2f - 1r | 1r 2a 1c"), [2, 5]);
        assert_eq!(torn("1f 1a 1f 2r | 2c 1c"), [2, 3]);
        assert_eq!(torn("1f 1c | 1c 1r 1c"), [0; 0], "a repeated marker");
        assert_eq!(torn("1f | 1a 1r 1c"), [0; 0]);
        assert_eq!(torn("1r | 1f 1c"), [0; 0]);
        assert_eq!(torn(&format!("1c {}| 1c", "1r - ".repeat(100))), Vec::from_iter((1..200).step_by(2)));
    }
}
