//! The trait that the APIs of coordinators implement.

use super::{Coordinator, ShardCommands};
use crate::node::request::RawRequest;
use crate::node::view::View;
use crate::protocol::{Access, Api, ResponseOf};
use base::{PartitionIndex, Rng};
use std::sync::Arc;
use wire::{ErrorCode, Request};

/// An API of a coordinator: of the group coordinator, unless it names another one.
pub(crate) trait OnCoordinator<C: Coordinator = coordinator::group::GroupMachine>:
    Api<Request: Request<Response: Send + 'static>> + 'static
{
    /// What is needed to add a reply to the response, such as its position.
    type Part: Send + 'static;

    /// Creates the response and the commands whose replies complete it.
    fn start(
        cx: &mut CoordinatorContext<'_>,
        request: Self::Request,
        commands: &mut ShardCommands<C, Self::Part>,
    ) -> ResponseOf<Self>;

    /// Adds a shard's reply to the response, or the error in its place.
    fn add_reply(
        view: &View,
        response: &mut ResponseOf<Self>,
        part: Self::Part,
        outcome: Result<C::Reply, ErrorCode>,
    );

    /// What a shard has changed, for the audit log. Only administrative APIs have such changes.
    fn changes(_part: &Self::Part, _reply: &C::Reply) -> Vec<(String, ErrorCode)> {
        Vec::new()
    }
}

/// The context of a handler of a coordinator.
#[derive(Debug)]
pub(crate) struct CoordinatorContext<'a> {
    pub(crate) view: &'a Arc<View>,
    /// The request, with its client.
    pub(crate) raw: &'a RawRequest,
    /// The shards on this node.
    pub(crate) shards: &'a [PartitionIndex],
    pub(crate) rng: &'a mut Rng,
}

impl<'a> CoordinatorContext<'a> {
    /// What the caller may do with an API.
    pub(crate) fn access<A: Api>(&self) -> Access<'a> {
        Access::of::<A>(self.view, &self.raw.caller)
    }
}
