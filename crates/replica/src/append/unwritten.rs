//! The batches of idempotent producers that were just refused for a full disk or a small ISR. Their pipelined successors get
//! the same error, even if its cause has ended meanwhile.
//!
//! `OUT_OF_ORDER_SEQUENCE_NUMBER` would make librdkafka bump its epoch, which duplicates its unacknowledged batches in other
//! partitions. And the second batch of a new producer could overtake its first.
//!
//! After a change of leader, the first batch can also be missing because the former leader has it, or this node has refused it.
//! So at a new leader, a producer that is unknown and does not begin at zero has to retry once, which clients do in order. Later,
//! such a producer has expired. It is accepted at once, because older releases of sarama can fail records that they retry.

use crate::ProduceError;
use base::{Instant, Span, planted};
use std::collections::{BTreeMap, BTreeSet};
use wire::ErrorCode;
use wire::record::BatchHeader;

/// A producer may give up a batch, or write it to another leader.
const KEPT_FOR: Span = Span::from_secs(5);
/// Until the Java producer gives up on a request to the former leader (`request.timeout.ms`).
const LEADER_IS_NEW_FOR: Span = Span::from_secs(30);
const PRODUCERS_MAX: usize = 4_096;

#[derive(Debug, Default)]
pub(crate) struct Unwritten {
    /// By producer id and epoch: the base sequence, when it was refused, and why.
    batches: BTreeMap<(i64, i16), (i32, Instant, ErrorCode)>,
    /// When the outdated ones were last removed.
    swept_at: Instant,
    /// The producer ids and base sequences that were refused once, because the producer was unknown.
    challenged: BTreeSet<(i64, i32)>,
    leads_since: Instant,
}

impl Unwritten {
    pub(crate) fn begin_leader_epoch(&mut self, now: Instant) {
        self.challenged.clear();
        self.leads_since = now;
    }

    pub(crate) fn check(&self, header: &BatchHeader, now: Instant) -> Result<(), ProduceError> {
        match self.batches.get(&(header.producer_id, header.producer_epoch)) {
            Some(&(sequence, at, code))
                if header.base_sequence > sequence && now.since(at) < KEPT_FOR && !planted!(C18) =>
            {
                let text = format!("the earlier batch with sequence {sequence} could not be written");
                Err(ProduceError::new(code, text))
            }
            Some(_) | None => Ok(()),
        }
    }

    /// Refuses the first attempt of a batch that may have overtaken the first ones of its producer.
    pub(crate) fn check_first(
        &mut self,
        header: &BatchHeader,
        is_known: bool,
        now: Instant,
    ) -> Result<(), ProduceError> {
        let batch @ (_, sequence) = (header.producer_id, header.base_sequence);
        let may_overtake = !is_known && header.has_producer() && sequence != 0;
        if self.challenged.remove(&batch) || !may_overtake || now.since(self.leads_since) >= LEADER_IS_NEW_FOR
        {
            return Ok(());
        }
        if self.challenged.len() == PRODUCERS_MAX {
            self.challenged.pop_first();
        }
        self.challenged.insert(batch);
        // Every client retries after this error, and knows that the batch was not written.
        let text =
            format!("unknown producer begins with sequence {sequence}: retry, with earlier batches first");
        Err(ProduceError::new(ErrorCode::NotEnoughReplicas, text))
    }

    /// Records the outcome of an append.
    pub(crate) fn note(&mut self, header: &BatchHeader, error: Option<&ProduceError>, now: Instant) {
        let producer = (header.producer_id, header.producer_epoch);
        if self.batches.get(&producer).is_some_and(|(sequence, ..)| *sequence == header.base_sequence) {
            self.batches.remove(&producer);
        }
        if now.since(self.swept_at) >= KEPT_FOR {
            self.batches.retain(|_, (_, at, _)| now.since(*at) < KEPT_FOR);
            self.swept_at = now;
        }
        if let Some(code @ (ErrorCode::KafkaStorageError | ErrorCode::NotEnoughReplicas)) =
            error.map(|it| it.code)
            && header.producer_id >= 0
            && self.batches.len() < PRODUCERS_MAX
        {
            self.batches.insert(producer, (header.base_sequence, now, code));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use wire::record::{BatchBuilder, BatchMeta};

    fn header(producer_id: i64, base_sequence: i32) -> BatchHeader {
        let meta = BatchMeta { producer_id, producer_epoch: 0, base_sequence, ..BatchMeta::default() };
        BatchHeader::decode(&BatchBuilder::new(meta).finish()).unwrap()
    }

    #[test]
    fn successors_are_refused_until_the_batch_is_written_or_given_up() {
        let (mut unwritten, now) = (Unwritten::default(), Instant::ZERO);
        unwritten.note(&header(1, 7), Some(&ProduceError::new(ErrorCode::KafkaStorageError, "")), now);
        unwritten.note(&header(1, 6), None, now);
        let passes = [header(1, 7), header(1, 8), header(2, 8)].map(|it| unwritten.check(&it, now).is_ok());
        assert_eq!(passes, [true, false, true]);
        assert!(unwritten.check(&header(1, 8), now + KEPT_FOR).is_ok());
        unwritten.note(&header(1, 7), None, now);
        assert!(unwritten.check(&header(1, 8), now).is_ok());
    }

    #[test]
    fn an_unknown_producer_begins_at_zero_or_with_a_retry() {
        let mut unwritten = Unwritten::default();
        let attempts =
            [(1, 0, false), (2, 7, true), (-1, -1, false), (3, 7, false), (3, 5, false), (3, 5, false)];
        let passes = attempts.map(|(id, sequence, is_known)| {
            unwritten.check_first(&header(id, sequence), is_known, Instant::ZERO).is_ok()
        });
        assert_eq!(passes, [true, true, true, false, false, true]);
    }
}
