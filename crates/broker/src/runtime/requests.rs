//! Requests that wait for the replies of one shard or of several, to become one response.

use super::{Coordinator, OnCoordinator};
use crate::node::request::{EncodedFrame, RawRequest};
use crate::node::view::View;
use crate::owner::effects::Effects;
use crate::protocol::{Malformed, ResponseOf, encode};
use base::PartitionIndex;
use bytes::Bytes;
use coordinator::Token;
use core::fmt::Debug;
use std::collections::BTreeMap;
use wire::ErrorCode;

/// The commands that a request needs, each with the place of its reply in the response.
#[derive(Debug)]
pub(crate) struct ShardCommands<C: Coordinator, P> {
    /// The token of the first command; the others follow.
    first: u64,
    /// How many partitions the coordinator's topic has.
    partitions: u32,
    pub(super) commands: Vec<(PartitionIndex, C::Command)>,
    parts: Vec<Option<P>>,
}

impl<C: Coordinator, P> ShardCommands<C, P> {
    pub(super) const fn new(first: u64, partitions: u32) -> Self {
        Self { first, partitions, commands: Vec::new(), parts: Vec::new() }
    }

    /// The shard that coordinates `key`: the name of a group, for example.
    pub(crate) fn shard_of(&self, key: &str) -> PartitionIndex {
        coordinator::shard_of(key, self.partitions)
    }

    /// Adds a command for one shard. `part` is the place of the reply in the response.
    pub(crate) fn add(&mut self, shard: PartitionIndex, part: P, command: impl FnOnce(Token) -> C::Command) {
        let token = Token(self.first + self.parts.len() as u64);
        self.commands.push((shard, command(token)));
        self.parts.push(Some(part));
    }

    /// The positions of `keys`, by the shard that coordinates them.
    pub(crate) fn by_shard<'a>(
        &self,
        keys: impl Iterator<Item = &'a str>,
    ) -> BTreeMap<PartitionIndex, Vec<usize>> {
        let mut places = BTreeMap::<_, Vec<usize>>::new();
        for (at, key) in keys.enumerate() {
            places.entry(self.shard_of(key)).or_default().push(at);
        }
        places
    }
}

/// A response that is not complete yet, without the type of its API.
trait Response<C: Coordinator>: Debug + Send {
    /// Adds the reply to the command number `nth`.
    fn add(&mut self, view: &View, raw: &RawRequest, nth: usize, outcome: Result<C::Reply, ErrorCode>);
    /// Encodes the response.
    fn finish(self: Box<Self>, raw: &RawRequest) -> Result<Bytes, Malformed>;
}

struct ResponseTo<C: Coordinator, A: OnCoordinator<C>> {
    response: ResponseOf<A>,
    parts: Vec<Option<A::Part>>,
}

impl<C: Coordinator, A: OnCoordinator<C>> Debug for ResponseTo<C, A> {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.debug_struct("ResponseTo").field("commands", &self.parts.len()).finish_non_exhaustive()
    }
}

impl<C: Coordinator, A: OnCoordinator<C>> Response<C> for ResponseTo<C, A> {
    fn add(&mut self, view: &View, raw: &RawRequest, nth: usize, outcome: Result<C::Reply, ErrorCode>) {
        if let Some(part) = self.parts.get_mut(nth).and_then(Option::take) {
            if let Ok(reply) = &outcome {
                view.audit(&raw.caller, <A::Request as wire::Request>::KEY, A::changes(&part, reply));
            }
            A::add_reply(view, &mut self.response, part, outcome);
        }
    }

    fn finish(self: Box<Self>, raw: &RawRequest) -> Result<Bytes, Malformed> {
        encode::<A>(raw, self.response)
    }
}

#[derive(Debug)]
struct Request<C: Coordinator> {
    /// The request, without its body.
    raw: RawRequest,
    /// How many replies are missing.
    missing: usize,
    response: Box<dyn Response<C>>,
}

/// All requests that wait, by the token of their first command. Bounded by the requests in flight, and by what the
/// machine lets wait: a member that joins a group waits for the end of the rebalance, even if its connection is closed.
#[derive(Debug)]
pub(super) struct Requests<C: Coordinator> {
    waiting: BTreeMap<u64, Request<C>>,
    next: u64,
}

impl<C: Coordinator> Requests<C> {
    pub(super) const fn new() -> Self {
        Self { waiting: BTreeMap::new(), next: 0 }
    }

    /// The first token that was never used.
    pub(super) const fn next_token(&self) -> u64 {
        self.next
    }

    /// Keeps a request until all replies are there, or answers it at once if it needs none.
    pub(super) fn add<A: OnCoordinator<C>>(
        &mut self,
        raw: &RawRequest,
        response: ResponseOf<A>,
        shard_commands: ShardCommands<C, A::Part>,
        fx: &mut Effects,
    ) {
        let ShardCommands { first, parts, .. } = shard_commands;
        let missing = parts.len();
        self.next = first + missing as u64;
        let raw = RawRequest { body: Bytes::new(), ..raw.clone() };
        let request = Request { raw, missing, response: Box::new(ResponseTo::<C, A> { response, parts }) };
        if missing == 0 {
            return request.finish(fx);
        }
        self.waiting.insert(first, request);
    }

    /// Adds the reply to one command, and answers the request if it was the last one.
    pub(super) fn reply(
        &mut self,
        view: &View,
        token: Token,
        outcome: Result<C::Reply, ErrorCode>,
        fx: &mut Effects,
    ) {
        let Some((first, request)) = self.waiting.range_mut(..=token.0).next_back() else { return };
        let first = *first;
        request.response.add(
            view,
            &request.raw,
            usize::try_from(token.0 - first).unwrap_or(usize::MAX),
            outcome,
        );
        request.missing -= 1;
        if request.missing == 0
            && let Some(request) = self.waiting.remove(&first)
        {
            request.finish(fx);
        }
    }
}

impl<C: Coordinator> Request<C> {
    fn finish(self, fx: &mut Effects) {
        fx.respond(self.raw.token, self.response.finish(&self.raw).map(EncodedFrame::bytes));
    }
}
