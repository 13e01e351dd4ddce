//! TxnOffsetCommit: before offsets are appended to a partition of `__consumer_offsets` in a transaction, the transaction is
//! verified, as with any other partition that the transaction writes to (KIP-890).

use super::Groups;
use crate::node::request::{Checks, RawRequest};
use crate::node::view::View;
use crate::owner::Owner;
use crate::owner::effects::{Effects, Input, Level};
use crate::owner::mail::{AddOrVerify, Mail, PartitionsToAdd, TransactionsMail};
use crate::protocol::Malformed;
use base::{Now, hit};
use cluster::OFFSETS_TOPIC;
use coordinator::Producer;
use coordinator::transaction::TransactionalId;
use replica::Replica;
use std::collections::BTreeMap;
use std::sync::Arc;
use wire::ErrorCode;

/// The transaction of a request, and the group's name.
pub(crate) struct OffsetsTransaction {
    pub(crate) id: TransactionalId,
    pub(crate) producer: Producer,
    pub(crate) group: String,
    pub(crate) what: AddOrVerify,
}

/// Finds the transaction of a request; `None` if the request is refused in any case.
pub(crate) type TransactionOf = fn(&View, &RawRequest) -> Result<Option<OffsetsTransaction>, Malformed>;

#[derive(Debug)]
struct Pending {
    raw: RawRequest,
    producer: Producer,
    /// The partition that the offsets are appended to.
    replica: Arc<Replica>,
}

/// Requests whose transactions are being verified, by ticket.
#[derive(Debug, Default)]
pub(super) struct PendingCommits {
    pending: BTreeMap<u64, Pending>,
    last: u64,
}

impl Groups {
    /// Has the transaction verified, unless it is open in the partition already.
    pub(super) fn commit_in_transaction(
        &mut self,
        raw: RawRequest,
        now: Now,
        fx: &mut Effects,
    ) -> Result<(), Malformed> {
        let view = self.runtime.view().clone();
        let Some(OffsetsTransaction { id, producer, group, what }) = (self.transaction_of)(&view, &raw)?
        else {
            self.runtime.handle(now, Input::Mail(Mail::Request(raw)), fx);
            return Ok(());
        };
        let replica = view.group_partition(&group).and_then(|(index, _)| {
            let topic = view.image.topic(OFFSETS_TOPIC)?;
            view.replica(topic.id, index)
        });
        let unverified = replica
            .filter(|it| {
                it.start_verification(producer.id, producer.epoch, -1).is_some()
                    || it.is_in_doubt(producer.id)
            })
            .cloned();
        let Some(replica) = unverified else {
            self.runtime.handle(now, Input::Mail(Mail::Request(raw)), fx);
            return Ok(());
        };
        self.commits.last += 1;
        let ticket = self.commits.last;
        let partitions = vec![(OFFSETS_TOPIC.into(), replica.index)];
        self.commits.pending.insert(ticket, Pending { raw, producer, replica });
        let to_add = PartitionsToAdd { from: Owner::Groups, ticket, id, producer, partitions, what };
        fx.send(TransactionsMail::AddPartitions(to_add));
        Ok(())
    }

    /// The transaction was verified, or refused.
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "Kafka's codes are many; only success is an exception"
    )]
    pub(super) fn partition_added(&mut self, ticket: u64, codes: &[ErrorCode], now: Now, fx: &mut Effects) {
        let Some(Pending { raw, producer, replica }) = self.commits.pending.remove(&ticket) else { return };
        let refused = match codes.first().copied().unwrap_or(ErrorCode::UnknownServerError) {
            ErrorCode::None if replica.is_in_doubt(producer.id) => Some(ErrorCode::InvalidTxnState),
            // A marker was written in the meantime, of the producer's previous transaction or of this one. The
            // coordinator's next response tells which.
            ErrorCode::None if replica.has_ended_meanwhile(producer.id, producer.epoch) => {
                hit!(offsets_verified_again);
                if let Err(malformed) = self.commit_in_transaction(raw, now, fx) {
                    fx.log(Level::Error, format!("TxnOffsetCommit cannot be answered: {malformed:?}"));
                }
                return;
            }
            ErrorCode::None => None,
            code => Some(client_error(code)),
        };
        let checks = Checks { refusals: vec![refused], ..raw.checks };
        self.runtime.handle(now, Input::Mail(Mail::Request(RawRequest { checks, ..raw })), fx);
    }
}

/// The error code for the client if the verification fails.
#[expect(clippy::wildcard_enum_match_arm, reason = "Kafka's codes are many, these are the exceptions")]
fn client_error(code: ErrorCode) -> ErrorCode {
    match code {
        ErrorCode::ProducerFenced => ErrorCode::InvalidProducerEpoch,
        // The client tries again.
        ErrorCode::CoordinatorNotAvailable
        | ErrorCode::NotCoordinator
        | ErrorCode::UnknownTopicOrPartition => ErrorCode::CoordinatorLoadInProgress,
        code => code,
    }
}
