//! AddOffsetsToTxn (25): the transaction will have committed offsets of a group.
//!
//! The request creates `__consumer_offsets`, because a producer sends it before it looks for the group's coordinator.
//!
//! Version notes: version 1 and below know no PRODUCER_FENCED. Newer clients do not send it at all: TxnOffsetCommit adds the
//! group's partition (KIP-890).

use super::{
    Api, CoordinatorContext, Handled, Need, OnCoordinator, OnView, Operation, ResourceType, ViewContext,
    fenced_before,
};
use crate::node::view::View;
use crate::owner::Owner;
use crate::runtime::ShardCommands;
use cluster::OFFSETS_TOPIC;
use cluster::controller::Command as ControllerCommand;
use coordinator::Producer;
use coordinator::transaction::{AddPartitions, Command, Reply, TransactionMachine, TransactionVersion};
use wire::ErrorCode;
use wire::add_offsets_to_txn::{AddOffsetsToTxnRequest, AddOffsetsToTxnResponse};

pub(super) struct AddOffsetsToTxn;

impl Api for AddOffsetsToTxn {
    type Request = AddOffsetsToTxnRequest;
    const NEEDS: &'static [Need] = &[
        Need::new(Operation::Write, ResourceType::TransactionalId),
        Need::new(Operation::Read, ResourceType::Group),
    ];

    fn downgrade(version: i16, response: &mut AddOffsetsToTxnResponse) {
        fenced_before(2, version, &mut response.error_code);
    }
}

impl OnView for AddOffsetsToTxn {
    fn handle(cx: &ViewContext<'_>, request: AddOffsetsToTxnRequest) -> Handled<AddOffsetsToTxnResponse> {
        let access = cx.access::<Self>().silent();
        let creates = cx.view.image.topic(OFFSETS_TOPIC).is_none()
            && !cx.controller_replied
            && access
                .transactional_id(&request.transactional_id)
                .and(access.group(&request.group_id))
                .is_ok();
        if !creates {
            return Handled::Forward(Owner::Transactions);
        }
        let topics = vec![cx.view.auto_created(OFFSETS_TOPIC)];
        Handled::Command(ControllerCommand::CreateTopics { topics, validate_only: false })
    }
}

impl OnCoordinator<TransactionMachine> for AddOffsetsToTxn {
    type Part = ();

    fn start(
        cx: &mut CoordinatorContext<'_>,
        request: AddOffsetsToTxnRequest,
        commands: &mut ShardCommands<TransactionMachine, ()>,
    ) -> AddOffsetsToTxnResponse {
        let access = cx.access::<Self>();
        let allowed =
            access.transactional_id(&request.transactional_id).and_then(|()| access.group(&request.group_id));
        let partition = cx.view.group_partition(&request.group_id).ok_or(ErrorCode::CoordinatorNotAvailable);
        let index = match allowed.and(partition) {
            Ok((index, _)) => index,
            Err(code) => {
                let error_code = code as i16;
                return AddOffsetsToTxnResponse { error_code, ..AddOffsetsToTxnResponse::default() };
            }
        };
        let topic = OFFSETS_TOPIC.into();
        let command = AddPartitions {
            id: request.transactional_id.as_str().into(),
            producer: Producer::new(request.producer_id, request.producer_epoch),
            partitions: [(&topic, index)].into_iter().collect(),
            version: TransactionVersion::V0,
        };
        let shard = commands.shard_of(&request.transactional_id);
        commands.add(shard, (), |token| Command::AddPartitions(token, command));
        AddOffsetsToTxnResponse::default()
    }

    fn add_reply(
        _view: &View,
        response: &mut AddOffsetsToTxnResponse,
        (): (),
        outcome: Result<Reply, ErrorCode>,
    ) {
        let code = match outcome {
            Ok(Reply::AddPartitions(result)) => result.map_or_else(ErrorCode::from, |()| ErrorCode::None),
            Ok(_) => ErrorCode::UnknownServerError,
            Err(code) => code,
        };
        response.error_code = code as i16;
    }
}
