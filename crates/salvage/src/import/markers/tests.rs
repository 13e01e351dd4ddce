use super::*;
use crate::Verdict;
use base::{LastOffset, ProducerId, Rng};
use seglog::marker_of;
use wire::record::{Batch, BatchBuilder, BatchMeta, RecordFields};

/// Interleaved transactions of three producers, with one batch per offset. The last ones may stay open.
fn random_log(rng: &mut Rng) -> (Vec<Vec<u8>>, Vec<AbortedTransaction>) {
    let (mut log, mut aborted, mut open) = (Vec::new(), Vec::new(), BTreeMap::new());
    for offset in 0..60_i64 {
        let producer_id = rng.between(0, 2).cast_signed();
        let mut batch = if rng.chance(1, 3)
            && let Some(first) = open.remove(&producer_id)
        {
            let end = if rng.chance(1, 2) { EndTxn::Abort } else { EndTxn::Commit };
            let entry =
                AbortedTransaction::new(ProducerId(producer_id), LastOffset(first), LastOffset(offset));
            aborted.extend((end == EndTxn::Abort).then_some(entry));
            EndTxnMarker { end, coordinator_epoch: 0 }.batch(producer_id, 0, Timestamp(0))
        } else {
            open.entry(producer_id).or_insert(offset);
            let meta =
                BatchMeta { transactional: true, producer_id, producer_epoch: 0, ..BatchMeta::default() };
            let mut builder = BatchBuilder::new(meta);
            builder.push(&RecordFields::default());
            builder.finish()
        };
        batch[..8].copy_from_slice(&offset.to_be_bytes());
        log.push(batch);
    }
    (log, aborted)
}

/// The offsets that a `read_committed` consumer gets.
fn committed(log: &BTreeMap<i64, Vec<u8>>) -> Vec<i64> {
    let (mut ends, mut found) = (BTreeMap::new(), Vec::new());
    for (offset, batch) in log.iter().rev().map(|(offset, bytes)| (*offset, Batch::parse(bytes).unwrap())) {
        match marker_of(&batch) {
            Some(marker) => drop(ends.insert(batch.header().producer_id, marker.end)),
            None if ends.get(&batch.header().producer_id) == Some(&EndTxn::Commit) => found.insert(0, offset),
            None => {}
        }
    }
    found
}

/// Imports a log with random gaps, and checks the outcomes. False if that is refused.
fn imports(seed: u64, has_footers: bool, decides: bool) -> bool {
    let rng = &mut Rng::new(seed);
    let (log, aborted) = random_log(rng);
    let (aborts, mut all) =
        (Aborts::new(aborted), Transactions { ended_before: 60, ..Transactions::default() });
    let (mut kept, mut expected) = (BTreeMap::new(), Vec::new());
    for (offset, bytes) in (0..).zip(log) {
        if rng.chance(1, 2 + seed % 30) {
            all.gap(offset..offset + 1);
            continue;
        }
        let batch = Batch::parse(&bytes).unwrap();
        let marker = marker_of(&batch).map(|marker| marker.end);
        all.batch(batch.header(), marker, (has_footers || rng.chance(seed % 3, 3)).then_some(&aborts));
        expected.extend((marker.is_none() && !aborts.has(batch.header())).then_some(offset));
        kept.insert(offset, bytes);
    }
    let unknown = all.torn.iter().chain(all.open.values()).filter(|it| decides && it.end.is_none());
    let truth = |it: &Transaction| Decision {
        transaction: Some(format!("t-0@{}", it.first)),
        verdict: if aborts.has(&it.last) { Verdict::Abort } else { Verdict::Commit },
    };
    let (mut markers, mut partition) =
        (Markers::new(&Vec::from_iter(unknown.map(truth))), Partition { end: 60, ..Partition::default() });
    markers.write("t-0", &mut partition, all, false);
    if markers.finish().is_err() {
        return false;
    }
    for marker in partition.segments {
        assert!(
            kept.insert(marker.base, marker.content.unwrap().to_vec()).is_none()
                && marker.end <= partition.end
        );
    }
    assert_eq!(committed(&kept), expected, "seed {seed}");
    true
}

#[test]
fn with_footers_every_transaction_keeps_its_outcome() {
    assert_eq!((0..2_000).find(|seed| !imports(*seed, true, false)), None);
}

#[test]
fn true_decisions_are_never_refused() {
    assert_eq!((0..2_000).find(|seed| !imports(*seed, false, true)), None);
}

#[test]
fn without_them_an_import_is_right_or_refused() {
    let imported = (0..2_000).filter(|seed| imports(*seed, false, false)).count();
    assert!((100..1_900).contains(&imported), "{imported}");
}
