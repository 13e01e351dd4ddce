//! Keeps a repair of `__transaction_state` from deciding transactions.
//!
//! If the last remaining record of a transactional id is unfinished, its coordinator would repeat a commit, which then ends the
//! producer's next transaction, or abort a transaction whose commit is lost. A tombstone in the gap leaves those to the operator.

use admin::health::some_of;
use broker::{TransactionState, transaction_codec};
use bytes::Bytes;
use seglog::stopped::{Piece, StoppedDir, StoppedError, Verified, WholeBatch};
use std::collections::{BTreeMap, BTreeSet};
use wire::record::{Batch, RecordFields, Records};

/// The last record of a transactional id whose transaction is unfinished.
struct Unfinished {
    id: String,
    offset: i64,
    is_committing: bool,
}

/// The transactional ids whose later records may be lost.
#[derive(Default)]
pub(super) struct Forgotten {
    /// Their keys, by the offset of the tombstone.
    keys: Vec<(i64, Bytes)>,
    ids: Vec<String>,
    /// Those for which the gaps have no offset left.
    kept: Vec<String>,
}

impl Forgotten {
    /// Empty for the log of any other topic.
    pub(super) fn find(dir: &StoppedDir, log: &Verified) -> Result<Self, StoppedError> {
        let (mut found, mut unfinished, mut result) = (Self::default(), BTreeMap::new(), Ok(()));
        let Some(last_loss) = log.losses.last().filter(|_| log.name.topic() == cluster::TRANSACTIONS_TOPIC)
        else {
            return Ok(found);
        };
        dir.verify(&log.name, |piece| {
            if let (Piece::Batch(batch), Ok(())) = (piece, &result) {
                result = replay(&batch, &mut unfinished);
            }
        })?;
        result?;
        let mut unfinished =
            Vec::from_iter(unfinished.into_iter().filter(|(_, it)| it.offset < last_loss.offsets.end));
        unfinished.sort_by_key(|(_, it)| (!it.is_committing, std::cmp::Reverse(it.offset)));
        let mut taken = BTreeSet::new();
        for (key, Unfinished { id, offset, .. }) in unfinished {
            let later = log.losses.iter().filter(|loss| loss.offsets.start > offset);
            match later.flat_map(|loss| loss.offsets.clone()).find(|at| taken.insert(*at)) {
                Some(at) => {
                    found.keys.push((at, key));
                    found.ids.push(id);
                }
                None => found.kept.push(id),
            }
        }
        Ok(found)
    }

    pub(super) fn tombstones(&self) -> Vec<(i64, RecordFields<'_>)> {
        let tombstone = |key| RecordFields { key: Some(key), ..RecordFields::default() };
        self.keys.iter().map(|(at, key)| (*at, tombstone(key.as_ref()))).collect()
    }

    pub(super) fn warnings(&self) -> impl Iterator<Item = String> {
        let forgotten = (!self.ids.is_empty()).then(|| {
            format!(
                "the transactional ids {} may have lost the outcome of a transaction, and are removed. Restart their producers; `ottla doctor` reports any transaction that is left open",
                some_of(&self.ids)
            )
        });
        let kept = (!self.kept.is_empty()).then(|| {
            format!(
                "the transactional ids {} have unfinished transactions before the gap, which their coordinator ends as its remaining records say. Check those",
                some_of(&self.kept)
            )
        });
        forgotten.into_iter().chain(kept)
    }
}

fn replay(batch: &WholeBatch<'_>, unfinished: &mut BTreeMap<Bytes, Unfinished>) -> Result<(), StoppedError> {
    let bytes = batch.read()?;
    let Ok(parsed) = Batch::parse(&bytes) else { return Ok(()) };
    for record in Records::new(parsed.payload(), batch.header.record_count).map_while(Result::ok) {
        let key = Bytes::copy_from_slice(record.key.unwrap_or_default());
        let Ok(Some(decoded)) =
            transaction_codec::decode(key.clone(), record.value.map(Bytes::copy_from_slice))
        else {
            continue;
        };
        let is_committing = match decoded.transaction.map(|transaction| transaction.state) {
            Some(TransactionState::PrepareCommit) => true,
            Some(TransactionState::Ongoing) => false,
            _ => {
                unfinished.remove(&key);
                continue;
            }
        };
        let offset = batch.header.base_offset + i64::from(record.offset_delta);
        unfinished.insert(key, Unfinished { id: decoded.id.to_string(), offset, is_committing });
    }
    Ok(())
}
