//! DescribeTransactions (65): transactional ids with their producers and open transactions.

use super::access::Access;
use super::{Api, CoordinatorContext, Denial, Need, OnCoordinator, Operation, ResourceType};
use crate::node::view::View;
use crate::runtime::ShardCommands;
use crate::security::caller::Caller;
use coordinator::transaction::{
    Command, DescribedTransaction, Reply, State, TransactionMachine, TransactionalId,
};
use std::sync::Arc;
use wire::ErrorCode;
use wire::describe_transactions::{
    DescribeTransactionsRequest, DescribeTransactionsResponse, TopicData, TransactionState,
};

pub(super) struct DescribeTransactions;

impl Api for DescribeTransactions {
    type Request = DescribeTransactionsRequest;
    const NEEDS: &'static [Need] = &[
        Need::new(Operation::Describe, ResourceType::TransactionalId),
        Need::new(Operation::Describe, ResourceType::Topic).denial(Denial::Filtered),
    ];
}

impl OnCoordinator<TransactionMachine> for DescribeTransactions {
    /// The client, which may lack rights on some topics; and the positions of the transactional ids in the response.
    type Part = (Arc<Caller>, Vec<usize>);

    fn start(
        cx: &mut CoordinatorContext<'_>,
        mut request: DescribeTransactionsRequest,
        commands: &mut ShardCommands<TransactionMachine, Self::Part>,
    ) -> DescribeTransactionsResponse {
        super::limit_repetitions(&mut request.transactional_ids, Clone::clone);
        let access = cx.access::<Self>();
        let mut response = DescribeTransactionsResponse::default();
        for id in &request.transactional_ids {
            let refused = access.transactional_id(id).err();
            response.transaction_states.push(TransactionState {
                error_code: refused.unwrap_or(ErrorCode::None) as i16,
                transactional_id: id.clone(),
                ..TransactionState::default()
            });
        }
        for (shard, places) in commands.by_shard(request.transactional_ids.iter().map(AsRef::as_ref)) {
            let is_allowed = |at: &usize| response.transaction_states[*at].error_code == 0;
            let places: Vec<usize> = places.into_iter().filter(is_allowed).collect();
            if places.is_empty() {
                continue;
            }
            let id = |at: &usize| TransactionalId::from(request.transactional_ids[*at].as_str());
            let ids = places.iter().map(id).collect();
            let part = (cx.raw.caller.clone(), places);
            commands.add(shard, part, |token| Command::Describe(token, ids));
        }
        response
    }

    fn add_reply(
        view: &View,
        response: &mut DescribeTransactionsResponse,
        (caller, places): Self::Part,
        outcome: Result<Reply, ErrorCode>,
    ) {
        let states = &mut response.transaction_states;
        match outcome {
            Ok(Reply::Describe(all)) => {
                let access = Access::of::<Self>(view, &caller);
                for (at, described) in places.into_iter().zip(all) {
                    match described {
                        Ok(known) => states[at] = state(known, &access),
                        Err((_, error)) => states[at].error_code = ErrorCode::from(error) as i16,
                    }
                }
            }
            other => {
                let code = other.err().unwrap_or(ErrorCode::UnknownServerError);
                places.into_iter().for_each(|at| states[at].error_code = code as i16);
            }
        }
    }
}

fn state(
    DescribedTransaction { id, transaction }: DescribedTransaction,
    access: &Access<'_>,
) -> TransactionState {
    let topics = transaction.partitions.topics().filter(|(name, _)| access.topic(name.as_str()).is_ok());
    let topic =
        |(name, indexes): (&coordinator::group::TopicName, &std::collections::BTreeSet<_>)| TopicData {
            topic: name.as_str().into(),
            partitions: indexes.iter().map(|index: &base::PartitionIndex| index.0).collect(),
            ..TopicData::default()
        };
    let is_open = transaction.state == State::Ongoing || transaction.state.prepared().is_some();
    TransactionState {
        transactional_id: id.as_str().into(),
        transaction_state: transaction.state.name().into(),
        transaction_timeout_ms: i32::try_from(transaction.timeout.as_millis()).unwrap_or(i32::MAX),
        transaction_start_time_ms: if is_open { transaction.started_at.0 } else { -1 },
        producer_id: transaction.producer.id.0,
        producer_epoch: transaction.producer.epoch.0,
        topics: topics.map(topic).collect(),
        ..TransactionState::default()
    }
}
