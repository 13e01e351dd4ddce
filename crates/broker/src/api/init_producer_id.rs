//! InitProducerId (22): an id under which a producer numbers its batches.
//!
//! Any node answers producers without a transactional id. With one, the transaction coordinator answers: it fences
//! earlier producers and ends their open transactions.
//!
//! Version notes: from version 3 on a producer may send its old id and epoch to continue after an error (KIP-360). Up
//! to version 3 clients know no PRODUCER_FENCED.

use super::{
    Api, CoordinatorContext, Handled, Need, OnCoordinator, OnView, Operation, ResourceType, ViewContext,
    fenced_before,
};
use crate::node::view::View;
use crate::owner::Owner;
use crate::runtime::ShardCommands;
use base::Span;
use cluster::controller::Command;
use coordinator::Producer;
use coordinator::transaction::{Command as TransactionCommand, InitProducer, Reply, TransactionMachine};
use wire::ErrorCode;
use wire::init_producer_id::{InitProducerIdRequest, InitProducerIdResponse};

pub(super) struct InitProducerId;

impl Api for InitProducerId {
    type Request = InitProducerIdRequest;
    const NEEDS: &'static [Need] = &[
        Need::new(Operation::IdempotentWrite, ResourceType::Cluster)
            .or(Operation::Write, ResourceType::Topic)
            .only("without a transactional id"),
        Need::new(Operation::Write, ResourceType::TransactionalId).only("with a transactional id"),
    ];
    // Version 6 is two-phase commit, which a real broker does not advertise either (KIP-939, unstable).
    const ADVERTISED: core::ops::RangeInclusive<i16> = 0..=5;

    fn downgrade(version: i16, response: &mut InitProducerIdResponse) {
        fenced_before(4, version, &mut response.error_code);
    }
}

fn refuse(code: ErrorCode) -> InitProducerIdResponse {
    InitProducerIdResponse {
        error_code: code as i16,
        producer_id: -1,
        producer_epoch: -1,
        ..InitProducerIdResponse::default()
    }
}

/// The id and epoch that the producer brings: both, or neither.
fn current(request: &InitProducerIdRequest) -> Result<Option<Producer>, ErrorCode> {
    match (request.producer_id, request.producer_epoch) {
        (-1, -1) => Ok(None),
        (-1, _) | (_, -1) => Err(ErrorCode::InvalidRequest),
        (id, epoch) => Ok(Some(Producer::new(id, epoch))),
    }
}

impl OnView for InitProducerId {
    fn handle(cx: &ViewContext<'_>, request: InitProducerIdRequest) -> Handled<InitProducerIdResponse> {
        if request.transactional_id.is_some() {
            return Handled::Forward(Owner::Transactions);
        }
        if let Err(code) = cx.access::<Self>().cluster().and_then(|()| current(&request).map(drop)) {
            return Handled::Response(refuse(code));
        }
        match cx.producer_ids.next() {
            Some(id) => Handled::Response(InitProducerIdResponse {
                producer_id: id.0,
                producer_epoch: 0,
                ..InitProducerIdResponse::default()
            }),
            None if cx.controller_replied => Handled::Response(refuse(ErrorCode::CoordinatorLoadInProgress)),
            None => Handled::Command(Command::AllocateProducerIds { broker: cx.view.node.config.node_id }),
        }
    }
}

impl OnCoordinator<TransactionMachine> for InitProducerId {
    type Part = ();

    fn start(
        cx: &mut CoordinatorContext<'_>,
        request: InitProducerIdRequest,
        commands: &mut ShardCommands<TransactionMachine, ()>,
    ) -> InitProducerIdResponse {
        let id = request.transactional_id.as_deref().unwrap_or_default();
        let checked = match id.is_empty() {
            true => Err(ErrorCode::InvalidRequest),
            false => cx.access::<Self>().transactional_id(id).and_then(|()| current(&request)),
        };
        let current = match checked {
            Ok(current) => current,
            Err(code) => return refuse(code),
        };
        let timeout = u64::try_from(request.transaction_timeout_ms).unwrap_or_default();
        let producer = InitProducer { id: id.into(), timeout: Span::from_millis(timeout), current };
        commands.add(commands.shard_of(id), (), |token| TransactionCommand::Init(token, producer));
        InitProducerIdResponse::default()
    }

    fn add_reply(
        _view: &View,
        response: &mut InitProducerIdResponse,
        (): (),
        outcome: Result<Reply, ErrorCode>,
    ) {
        *response = match outcome {
            Ok(Reply::Init(Ok(producer))) => InitProducerIdResponse {
                producer_id: producer.id.0,
                producer_epoch: producer.epoch.0,
                ..InitProducerIdResponse::default()
            },
            Ok(Reply::Init(Err(error))) => refuse(error.into()),
            Ok(_) => refuse(ErrorCode::UnknownServerError),
            Err(code) => refuse(code),
        };
    }
}
