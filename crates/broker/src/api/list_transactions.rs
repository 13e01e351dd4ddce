//! ListTransactions (66): the transactional ids that this node coordinates.
//!
//! Version notes: from version 1 on only transactions that began longer ago, from 2 on only ids that match a regular
//! expression.

use super::access::Access;
use super::{Api, CoordinatorContext, Denial, Need, OnCoordinator, Operation, ResourceType};
use crate::node::view::View;
use crate::runtime::ShardCommands;
use crate::security::caller::Caller;
use base::{ProducerId, Span};
use coordinator::transaction::{
    Command, ListTransactions as Filter, ListedTransaction, Reply, State, TransactionMachine,
};
use regex_lite::{Regex, RegexBuilder};
use std::sync::Arc;
use wire::ErrorCode;
use wire::list_transactions::{ListTransactionsRequest, ListTransactionsResponse, TransactionState};

pub(super) struct ListTransactions;

/// The largest compiled expression, in bytes.
const COMPILED_BYTES_MAX: usize = 1 << 18;

impl Api for ListTransactions {
    type Request = ListTransactionsRequest;
    const NEEDS: &'static [Need] =
        &[Need::new(Operation::Describe, ResourceType::TransactionalId).denial(Denial::Filtered)];
}

impl OnCoordinator<TransactionMachine> for ListTransactions {
    /// The client, which may lack rights on some transactional ids, and the expression that ids have to match.
    type Part = (Arc<Caller>, Option<Regex>);

    fn start(
        cx: &mut CoordinatorContext<'_>,
        request: ListTransactionsRequest,
        commands: &mut ShardCommands<TransactionMachine, Self::Part>,
    ) -> ListTransactionsResponse {
        let mut response = ListTransactionsResponse::default();
        let pattern = request.transactional_id_pattern.filter(|pattern| !pattern.is_empty());
        // The whole id has to match.
        let compile = |pattern: &str| {
            RegexBuilder::new(&format!("^(?:{pattern})$")).size_limit(COMPILED_BYTES_MAX).build()
        };
        let Ok(pattern) = pattern.as_deref().map(compile).transpose() else {
            response.error_code = ErrorCode::InvalidRegularExpression as i16;
            return response;
        };
        let find = |name: &str| State::ALL.into_iter().find(|state| state.name() == name);
        let (known, unknown): (Vec<_>, Vec<_>) =
            request.state_filters.into_iter().partition(|name| find(name).is_some());
        let has_states = !known.is_empty() || !unknown.is_empty();
        let filter = Filter {
            states: has_states.then(|| known.iter().filter_map(|name| find(name)).collect()),
            producers: request.producer_id_filters.into_iter().map(ProducerId).collect(),
            older_than: u64::try_from(request.duration_filter).ok().map(Span::from_millis),
        };
        response.unknown_state_filters = unknown;
        for shard in cx.shards {
            let part = (cx.raw.caller.clone(), pattern.clone());
            commands.add(*shard, part, |token| Command::List(token, filter.clone()));
        }
        response
    }

    /// The list fails if one shard has no reply, unless another node has become its coordinator.
    fn add_reply(
        view: &View,
        response: &mut ListTransactionsResponse,
        (caller, pattern): Self::Part,
        outcome: Result<Reply, ErrorCode>,
    ) {
        match outcome {
            Ok(Reply::List(all)) if response.error_code == ErrorCode::None.code() => {
                let access = Access::of::<Self>(view, &caller);
                let is_listed = |listed: &ListedTransaction| {
                    let id = listed.id.as_str();
                    pattern.as_ref().is_none_or(|pattern| pattern.is_match(id))
                        && access.transactional_id(id).is_ok()
                };
                let state = |listed: ListedTransaction| TransactionState {
                    transactional_id: listed.id.as_str().into(),
                    producer_id: listed.producer.0,
                    transaction_state: listed.state.name().into(),
                    ..TransactionState::default()
                };
                response.transaction_states.extend(all.into_iter().filter(is_listed).map(state));
            }
            Ok(Reply::List(_)) | Err(ErrorCode::NotCoordinator) => {}
            other => {
                response.error_code = other.err().unwrap_or(ErrorCode::UnknownServerError).code();
                response.transaction_states.clear();
            }
        }
    }
}
