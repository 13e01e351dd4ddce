//! EndTxn (26): a producer commits or aborts. The response is sent when the decision is committed; the markers follow.
//!
//! Version notes: from version 5 on each transaction has an epoch of its own, which is in the response (KIP-890).
//! Version 1 and below know no PRODUCER_FENCED.

use super::{Api, CoordinatorContext, Need, OnCoordinator, Operation, ResourceType, fenced_before};
use crate::node::view::View;
use crate::runtime::ShardCommands;
use coordinator::Producer;
use coordinator::transaction::{Command, EndTransaction, Reply, TransactionMachine, TransactionVersion};
use wire::ErrorCode;
use wire::end_txn::{EndTxnRequest, EndTxnResponse};
use wire::record::EndTxn as End;

pub(super) struct EndTxn;

/// The first version with an epoch for each transaction.
const BUMPS_EPOCH: i16 = 5;

impl Api for EndTxn {
    type Request = EndTxnRequest;
    const NEEDS: &'static [Need] = &[Need::new(Operation::Write, ResourceType::TransactionalId)];

    fn downgrade(version: i16, response: &mut EndTxnResponse) {
        fenced_before(2, version, &mut response.error_code);
    }
}

impl OnCoordinator<TransactionMachine> for EndTxn {
    type Part = ();

    fn start(
        cx: &mut CoordinatorContext<'_>,
        request: EndTxnRequest,
        commands: &mut ShardCommands<TransactionMachine, ()>,
    ) -> EndTxnResponse {
        let mut response = EndTxnResponse::default();
        if let Err(code) = cx.access::<Self>().transactional_id(&request.transactional_id) {
            response.error_code = code as i16;
            return response;
        }
        let is_new = cx.raw.head.version >= BUMPS_EPOCH;
        let command = EndTransaction {
            id: request.transactional_id.as_str().into(),
            producer: Producer::new(request.producer_id, request.producer_epoch),
            end: if request.committed { End::Commit } else { End::Abort },
            version: if is_new { TransactionVersion::V2 } else { TransactionVersion::V0 },
        };
        let shard = commands.shard_of(&request.transactional_id);
        commands.add(shard, (), |token| Command::End(token, command));
        response
    }

    fn add_reply(_view: &View, response: &mut EndTxnResponse, (): (), outcome: Result<Reply, ErrorCode>) {
        response.error_code = match outcome {
            Ok(Reply::End(Ok(next))) => {
                response.producer_id = next.id.0;
                response.producer_epoch = next.epoch.0;
                return;
            }
            Ok(Reply::End(Err(error))) => ErrorCode::from(error) as i16,
            Ok(_) => ErrorCode::UnknownServerError as i16,
            Err(code) => code as i16,
        };
    }
}
