//! EndTxn, timeouts, and the completion of transactions.
//!
//! With version 2 each transaction has an epoch of its own: the marker and the next transaction have the epoch after it. A late
//! request of one transaction can then never end the next one (C2), and a late record is refused by its epoch (C1).

use super::TransactionalId;
use super::command::EndTransaction;
use super::error::EndError;
use super::event::Event;
use super::machine::Shard;
use super::state::{LAST_EPOCH, State, Transaction, TransactionVersion, is_exhausted};
use crate::Producer;
use base::{ProducerEpoch, Span, hit, planted};
use wire::record::EndTxn;

/// How long after a failure the abort of a transaction is tried again.
const RETRY_AFTER: Span = Span::from_secs(1);

/// A request to end a transaction that has ended, compared with what is known of it.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Sent {
    /// It repeats the request that ended the transaction.
    Again,
    /// It is about a transaction that does not exist yet.
    Anew,
}

impl Shard<'_> {
    pub(super) fn end(&mut self, request: &EndTransaction) -> Result<Producer, EndError> {
        let known = self.hard.get(request.id.as_str()).ok_or(EndError::InvalidProducerIdMapping)?;
        if request.version.bumps_epoch() {
            self.end_epoch(request, known)
        } else {
            self.end_v0(request, known)
        }
    }

    /// The end of a transaction of versions 0 and 1.
    fn end_v0(&mut self, request: &EndTransaction, known: &Transaction) -> Result<Producer, EndError> {
        if known.producer.id != request.producer.id {
            return Err(EndError::InvalidProducerIdMapping);
        }
        if known.producer.epoch != request.producer.epoch {
            return Err(EndError::ProducerFenced);
        }
        match known.state {
            State::Ongoing => {
                let next = Transaction {
                    version: TransactionVersion::V0,
                    ..known.moved(State::preparing(request.end), self.now.wall)
                };
                self.prepare(&request.id, next, request.end);
                Ok(known.producer)
            }
            state if state == State::completed(request.end) => Ok(known.producer),
            state if state == State::preparing(request.end) => Err(EndError::ConcurrentTransactions),
            State::Empty
            | State::PrepareCommit
            | State::PrepareAbort
            | State::CompleteCommit
            | State::CompleteAbort => Err(EndError::InvalidTxnState),
        }
    }

    /// The end of a transaction of version 2.
    fn end_epoch(&mut self, request: &EndTransaction, known: &Transaction) -> Result<Producer, EndError> {
        match known.state {
            State::PrepareCommit | State::PrepareAbort => Err(EndError::ConcurrentTransactions),
            State::Ongoing => {
                check_producer(request.producer, known)?;
                self.prepare_new_epoch(&request.id, known, request.end)
            }
            State::Empty => {
                check_producer(request.producer, known)?;
                self.abort_nothing(request, known)
            }
            State::CompleteCommit | State::CompleteAbort => match compare(request.producer, known)? {
                Sent::Again if known.state == State::completed(request.end) => {
                    hit!(end_repeated);
                    Ok(known.producer)
                }
                Sent::Again => Err(EndError::InvalidTxnState),
                Sent::Anew => self.abort_nothing(request, known),
            },
        }
    }

    /// A client that does not know whether its records arrived aborts in any case. There is nothing to abort, but records that
    /// are still on their way must be refused: the epoch changes.
    fn abort_nothing(&mut self, request: &EndTransaction, known: &Transaction) -> Result<Producer, EndError> {
        if matches!(request.end, EndTxn::Commit) {
            return Err(EndError::InvalidTxnState);
        }
        hit!(empty_transaction_aborted);
        self.prepare_new_epoch(&request.id, known, EndTxn::Abort)
    }

    /// Ends the current epoch. Returns the producer that continues.
    fn prepare_new_epoch(
        &mut self,
        id: &TransactionalId,
        known: &Transaction,
        end: EndTxn,
    ) -> Result<Producer, EndError> {
        let epoch = known.producer.epoch;
        let next_id = if is_exhausted(epoch) {
            hit!(producer_id_rotated);
            Some(self.soft.take_producer_id().ok_or(EndError::CoordinatorLoadInProgress)?)
        } else {
            None
        };
        let bumped = ProducerEpoch(epoch.0.saturating_add(1));
        let is_open = known.state == State::Ongoing;
        let next = Transaction {
            producer: Producer { epoch: bumped, ..known.producer },
            next_id,
            started_at: if is_open { known.started_at } else { self.now.wall },
            version: TransactionVersion::V2,
            ..known.moved(State::preparing(end), self.now.wall)
        };
        let continues = next.next_producer();
        self.soft.last_epochs.insert(id.clone(), epoch.min(LAST_EPOCH));
        self.prepare(id, next, end);
        Ok(continues)
    }

    /// Aborts an open transaction in an epoch that its producer does not have. False if that needs a producer id and there is
    /// none.
    pub(super) fn abort_in_new_epoch(&mut self, id: &TransactionalId, known: &Transaction) -> bool {
        if self.soft.config.version.bumps_epoch() {
            return self.prepare_new_epoch(id, known, EndTxn::Abort).is_ok();
        }
        let epoch = ProducerEpoch(known.producer.epoch.0.saturating_add(1));
        let next = Transaction {
            producer: Producer { epoch, ..known.producer },
            version: TransactionVersion::V0,
            ..known.moved(State::PrepareAbort, self.now.wall)
        };
        self.soft.last_epochs.remove(id);
        self.prepare(id, next, EndTxn::Abort);
        true
    }

    /// Aborts transactions that are open for longer than their timeout, so that readers of committed records go on.
    pub(super) fn abort_overdue(&mut self) {
        for id in self.soft.overdue(self.now.mono) {
            let Some(known) = self.hard.get(id.as_str()).filter(|known| known.state == State::Ongoing) else {
                continue;
            };
            hit!(transaction_timed_out);
            if self.abort_in_new_epoch(&id, known) {
                self.soft.events.push(Event::TimedOut(id));
            } else {
                self.soft.postpone(&id, self.now.mono + RETRY_AFTER);
            }
        }
    }

    /// All markers are written. The message may come twice.
    pub(super) fn complete(&mut self, id: &TransactionalId, producer: Producer) {
        let known = self.hard.get(id.as_str()).filter(|known| known.producer == producer);
        let Some((known, end)) = known.and_then(|known| Some((known, known.state.prepared()?))) else {
            hit!(completed_before);
            return;
        };
        self.write(id, known.complete(end, self.now.wall));
    }
}

/// The producer of an open transaction has exactly its id and epoch.
fn check_producer(sent: Producer, known: &Transaction) -> Result<(), EndError> {
    if sent.id != known.producer.id {
        return Err(EndError::InvalidProducerIdMapping);
    }
    if sent.epoch != known.producer.epoch && !planted!(C2) { Err(EndError::ProducerFenced) } else { Ok(()) }
}

/// Compares a request with a transaction that has ended: the epoch before the current one ended it, unless it was a transaction of
/// an older client, which keeps its epoch. In that case the earlier epoch belongs to a fenced producer. Kafka 4.4 takes its request
/// for a repetition, and returns the epoch of the producer that has replaced it.
fn compare(sent: Producer, known: &Transaction) -> Result<Sent, EndError> {
    let rotated = known.producer.epoch == ProducerEpoch(0)
        && sent.epoch == LAST_EPOCH
        && known.previous_id == Some(sent.id);
    if rotated {
        return Ok(Sent::Again);
    }
    if sent.id != known.producer.id {
        return Err(EndError::InvalidProducerIdMapping);
    }
    if known.version.bumps_epoch() && known.producer.epoch.0 == sent.epoch.0.saturating_add(1) {
        return Ok(Sent::Again);
    }
    if sent.epoch == known.producer.epoch { Ok(Sent::Anew) } else { Err(EndError::ProducerFenced) }
}
