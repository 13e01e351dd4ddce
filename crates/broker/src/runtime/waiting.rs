//! Commands that wait in a shard instead of getting a retriable error, after which clients would back off
//! (`docs/internals/design/requests.md`).
//!
//! A waiting command has no reply yet. It is decided again from the start, with all checks, as if the network had
//! delayed it.

use super::Coordinator;
use crate::node::request::Token as RequestToken;
use base::{Instant, hit};
use coordinator::Token;
use std::collections::VecDeque;

/// The most commands that wait in a shard. Further ones get their error at once.
pub(crate) const WAITING_MAX: usize = 256;

/// Allows a command to wait.
#[derive(Clone, Copy, Debug)]
pub(crate) struct WaitLimit {
    /// From then on the command gets its error.
    pub(crate) until: Instant,
    /// The client's request that the command belongs to.
    pub(crate) request: Option<RequestToken>,
}

impl WaitLimit {
    /// True if this request came before another one on the same connection.
    fn precedes(&self, later: &Self) -> bool {
        self.request.zip(later.request).is_some_and(|(own, later)| {
            (own.reactor, own.conn) == (later.reactor, later.conn) && own.slot < later.slot
        })
    }
}

/// A command that waits.
#[derive(Debug)]
pub(super) struct WaitingCommand<C: Coordinator> {
    pub(super) token: Token,
    pub(super) command: C::Command,
    pub(super) limit: WaitLimit,
}

/// What a command waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Awaited {
    /// A shard that takes requests, and the earlier commands of its connection.
    Turn,
    /// A change of the machine's state.
    Change,
}

/// The waiting commands of a shard, in the order in which they are decided.
pub(super) struct WaitingCommands<C: Coordinator>(VecDeque<(Awaited, WaitingCommand<C>)>);

impl<C: Coordinator> core::fmt::Debug for WaitingCommands<C> {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.debug_tuple("WaitingCommands").field(&self.0.len()).finish()
    }
}

impl<C: Coordinator> WaitingCommands<C> {
    pub(super) const fn new() -> Self {
        Self(VecDeque::new())
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// True if a command with this limit may wait now.
    pub(super) fn admits(&self, limit: &WaitLimit, now: Instant) -> bool {
        now < limit.until && self.0.len() < WAITING_MAX
    }

    /// Keeps a command that cannot be passed to the machine yet.
    pub(super) fn await_turn(&mut self, waiting: WaitingCommand<C>) {
        self.0.push_back((Awaited::Turn, waiting));
    }

    /// Keeps a command that the machine has refused for the moment.
    pub(super) fn await_change(&mut self, waiting: WaitingCommand<C>) {
        hit!(command_waits);
        if C::is_repeated_first(&waiting.command) {
            self.0.push_front((Awaited::Change, waiting));
        } else {
            self.0.push_back((Awaited::Change, waiting));
        }
    }

    /// Ends the wait of the commands that may succeed now.
    pub(super) fn release(&mut self, may_succeed: impl Fn(&C::Command) -> bool) {
        for (awaited, _) in self.0.iter_mut().filter(|(_, waiting)| may_succeed(&waiting.command)) {
            *awaited = Awaited::Turn;
        }
    }

    /// True if a command waits behind an earlier one of its connection instead of ending that one's wait, because it
    /// probably needs the same change. librdkafka sends AddPartitionsToTxn and AddOffsetsToTxn together.
    pub(super) fn is_behind(&self, command: &C::Command, limit: &WaitLimit) -> bool {
        C::is_repeatable(command) && self.0.iter().any(|(_, waiting)| waiting.limit.precedes(limit))
    }

    /// Removes the first command that is to be decided now.
    pub(super) fn take_due(&mut self, is_loading: bool, now: Instant) -> Option<WaitingCommand<C>> {
        let at = self.0.iter().position(|(awaited, WaitingCommand { command, limit, .. })| {
            limit.until <= now
                || (!is_loading && *awaited == Awaited::Turn && !self.is_behind(command, limit))
        })?;
        self.0.remove(at).map(|(_, waiting)| waiting)
    }

    /// Removes the first command among the requests that came before `later` on its connection.
    pub(super) fn take_before(&mut self, later: &WaitLimit) -> Option<WaitingCommand<C>> {
        let earlier = self.0.iter().enumerate().filter(|(_, (_, waiting))| waiting.limit.precedes(later));
        let (at, _) = earlier.min_by_key(|(_, (_, waiting))| waiting.limit.request)?;
        self.0.remove(at).map(|(_, waiting)| waiting)
    }

    /// Removes all commands.
    pub(super) fn take_all(&mut self) -> impl Iterator<Item = Token> {
        self.0.drain(..).map(|(_, waiting)| waiting.token)
    }

    /// When the first wait ends at the latest.
    pub(super) fn next_deadline(&self) -> Option<Instant> {
        self.0.iter().map(|(_, waiting)| waiting.limit.until).min()
    }
}
