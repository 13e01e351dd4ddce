//! The runtime of coordinators: one machine per partition of an internal topic, on the node that leads the partition.
//!
//! A [`Coordinator`] is a machine with its definition for the runtime: its topic, its settings, the format of its
//! records. Everything else is the same for all coordinators and is done here:
//!
//! - The runtime follows the metadata. A partition that this node leads becomes a [`shard::Shard`], which loads its log; it
//!   resigns when another node becomes the leader.
//! - A request is translated into commands for one shard or several; their replies become one response.
//! - The records of a decision are appended, and its replies are held back until the records are committed.
//! - A command that would get a retriable error waits in its shard for a short time ([`waiting`]).
//! - Shards are woken at their deadlines, and remove what has expired while the wall clock can be trusted.
//! - After a failed append the shard drops its state and loads the log again.
//!
//! One thread drives all shards of a coordinator. Reading a log is a job, so a shard that loads does not delay the others.
//! Old records are removed by the compaction of the log.

mod append;
mod definition;
mod handler;
mod load;
mod requests;
mod shard;
mod waiting;

pub(crate) use definition::{Coordinator, StoredRecord};
pub(crate) use handler::{CoordinatorContext, OnCoordinator};
pub(crate) use requests::ShardCommands;
#[cfg(test)]
pub(crate) use waiting::WAITING_MAX;

use crate::job::JobDone;
use crate::monitoring::health::{Check, Finding};
use crate::node::request::{RawRequest, WAIT_MAX};
use crate::node::shared::Shared;
use crate::node::view::View;
use crate::owner::effects::{Effects, Input};
use crate::owner::mail::Mail;
use crate::protocol::{Handlers, Malformed, decode};
use base::{Instant, LeaderEpoch, Now, PartitionIndex, Rng, Span};
use coordinator::Token;
use replica::Replica;
use requests::Requests;
use shard::{CommandResult, Shard, ShardContext};
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use waiting::WaitLimit;
use wire::ErrorCode;

/// Carries out an API of a coordinator.
pub(crate) type Handler<C> = fn(&mut Runtime<C>, RawRequest, Now, &mut Effects) -> Result<(), Malformed>;

/// The token of the runtime's own commands.
const OWN: Token = Token::OWNER;
/// From here on tokens name commands of the owner, below them those of requests.
const FIRST_OWN: u64 = 1 << 63;

/// A reply to the owner of the runtime, and not to a request.
#[derive(Debug)]
pub(crate) struct ToOwner<C: Coordinator> {
    /// The shard that replies.
    pub(crate) shard: PartitionIndex,
    /// The coordinator epoch: the leader epoch of the shard's partition.
    pub(crate) epoch: LeaderEpoch,
    /// The number of the owner's command; `None` if the machine sends this without a command.
    pub(crate) number: Option<u64>,
    pub(crate) outcome: Result<C::Reply, ErrorCode>,
}

/// All shards of a coordinator on this node.
#[derive(Debug)]
pub(crate) struct Runtime<C: Coordinator> {
    view: Arc<View>,
    shared: Arc<Shared>,
    handlers: Handlers<Handler<C>>,
    rng: Rng,
    shards: BTreeMap<PartitionIndex, Shard<C>>,
    requests: Requests<C>,
    to_owner: Vec<ToOwner<C>>,
    /// The last number that was given to a load or an append.
    tickets: u64,
    /// When to look for what has expired; `None` before the first input.
    next_expiry: Option<Instant>,
    /// No shard has anything due before this, so most inputs need not look at all of them.
    next_wake: Option<Instant>,
}

impl<C: Coordinator> Runtime<C> {
    pub(crate) const fn new(
        view: Arc<View>,
        shared: Arc<Shared>,
        handlers: Handlers<Handler<C>>,
        rng: Rng,
    ) -> Self {
        Self {
            view,
            shared,
            handlers,
            rng,
            shards: BTreeMap::new(),
            requests: Requests::new(),
            to_owner: Vec::new(),
            tickets: C::FIRST_TICKET,
            next_expiry: None,
            next_wake: None,
        }
    }

    pub(crate) const fn view(&self) -> &Arc<View> {
        &self.view
    }

    /// The states of the shards that take requests.
    pub(crate) fn states(&self) -> impl Iterator<Item = (&C::Hard, &C::Soft)> {
        self.shards.values().filter_map(Shard::state)
    }

    /// The same shards with their indexes and coordinator epochs.
    pub(crate) fn active_shards(&self) -> impl Iterator<Item = (PartitionIndex, LeaderEpoch, &C::Hard)> {
        self.shards.iter().filter_map(|(index, shard)| Some((*index, shard.epoch(), shard.state()?.0)))
    }

    /// Takes the replies that are for the owner.
    pub(crate) fn take_replies(&mut self) -> Vec<ToOwner<C>> {
        core::mem::take(&mut self.to_owner)
    }

    /// True if there are replies for the owner.
    pub(crate) const fn has_replies(&self) -> bool {
        !self.to_owner.is_empty()
    }

    /// True if this node is the coordinator for a shard in an epoch.
    pub(crate) fn leads(&self, shard: PartitionIndex, epoch: LeaderEpoch) -> bool {
        self.shards.get(&shard).is_some_and(|shard| shard.epoch() == epoch)
    }

    /// True if this node is the coordinator for a shard at all.
    pub(crate) fn has_shards(&self) -> bool {
        !self.shards.is_empty()
    }

    /// Passes a command of the owner to a shard. The reply is among [`Self::take_replies`] under this number. The command
    /// may wait until `until`.
    pub(crate) fn command(
        &mut self,
        now: Now,
        shard: PartitionIndex,
        (number, until): (u64, Option<Instant>),
        command: impl FnOnce(Token) -> C::Command,
        fx: &mut Effects,
    ) {
        let token = Token(FIRST_OWN | number);
        let limit = until.map(|until| WaitLimit { until, request: None });
        let results = self.with(now, shard, fx, |shard, cx| shard.request(token, command(token), limit, cx));
        match results {
            Some(results) => self.dispatch(now, shard, results, fx),
            None => self.to_owner.push(ToOwner {
                shard,
                epoch: LeaderEpoch::UNKNOWN,
                number: Some(number),
                outcome: Err(ErrorCode::NotCoordinator),
            }),
        }
    }

    /// Passes a command to which there is no reply to a shard.
    pub(crate) fn notify(&mut self, now: Now, shard: PartitionIndex, command: C::Command, fx: &mut Effects) {
        let results = self.with(now, shard, fx, |shard, cx| shard.command(command, cx));
        self.dispatch(now, shard, results.unwrap_or_default(), fx);
    }

    /// Decides all waiting commands again, because [`Coordinator::provide`] has more to give.
    pub(crate) fn repeat_waiting(&mut self, now: Now, fx: &mut Effects) {
        self.shards.values_mut().for_each(Shard::release_all);
        for index in self.shards.keys().copied().collect::<Vec<_>>() {
            self.dispatch(now, index, Vec::new(), fx);
        }
    }

    /// Takes an input of the owner.
    pub(crate) fn handle(&mut self, now: Now, input: Input, fx: &mut Effects) {
        match input {
            Input::Mail(Mail::Request(raw)) => self.request(now, raw, fx),
            Input::Mail(Mail::View(view)) => self.new_view(now, view, fx),
            Input::Mail(Mail::CommitResult { ticket, part, is_committed }) => {
                self.committed(now, ticket, part, is_committed, fx)
            }
            Input::Mail(_) => {
                fx.fatal = Some(format!("the coordinator of {} was sent another owner's mail", C::TOPIC));
            }
            Input::JobDone(done) => self.job_done(now, done, fx),
            Input::Tick => {}
            Input::Connected { .. }
            | Input::Frame { .. }
            | Input::Closed { .. }
            | Input::LinkUp { .. }
            | Input::LinkFrame { .. }
            | Input::LinkDown { .. } => {
                fx.fatal = Some(format!("the coordinator of {} was sent a connection", C::TOPIC));
            }
        }
        self.expire(now, fx);
        self.wake_shards(now, fx);
    }

    // --- requests ---

    fn request(&mut self, now: Now, raw: RawRequest, fx: &mut Effects) {
        let token = raw.token;
        let Some(handle) = (self.handlers)(raw.head.api_key) else {
            fx.fatal = Some(format!("the coordinator of {} was sent a request for another owner", C::TOPIC));
            return;
        };
        if let Err(malformed) = handle(self, raw, now, fx) {
            fx.reject(token, malformed);
        }
    }

    /// The handler of an API: passes the commands of a request to the shards.
    pub(crate) fn run<A: OnCoordinator<C>>(
        &mut self,
        raw: RawRequest,
        now: Now,
        fx: &mut Effects,
    ) -> Result<(), Malformed> {
        let request = decode::<A>(&raw)?;
        let view = self.view.clone();
        let partitions = view.image.topic(C::TOPIC).map_or(1, |topic| topic.partitions.len());
        let first = self.requests.next_token();
        let mut shard_commands = ShardCommands::new(first, u32::try_from(partitions).unwrap_or(u32::MAX));
        let shards: Vec<PartitionIndex> = self.shards.keys().copied().collect();
        let mut cx = CoordinatorContext { view: &view, raw: &raw, shards: &shards, rng: &mut self.rng };
        let response = A::start(&mut cx, request, &mut shard_commands);
        let commands = core::mem::take(&mut shard_commands.commands);
        self.requests.add::<A>(&raw, response, shard_commands, fx);
        let limit =
            raw.may_wait().then_some(WaitLimit { until: now.mono + WAIT_MAX, request: Some(raw.token) });
        for (token, (shard, command)) in (first..).map(Token).zip(commands) {
            let results = self.with(now, shard, fx, |shard, cx| shard.request(token, command, limit, cx));
            let results = results.unwrap_or_else(|| vec![(token, Err(ErrorCode::NotCoordinator))]);
            self.dispatch(now, shard, results, fx);
        }
        Ok(())
    }

    /// Runs a step of a shard, if the shard is on this node.
    fn with<T>(
        &mut self,
        now: Now,
        index: PartitionIndex,
        fx: &mut Effects,
        step: impl FnOnce(&mut Shard<C>, &mut ShardContext<'_>) -> T,
    ) -> Option<T> {
        let shard = self.shards.get_mut(&index)?;
        let (view, tickets) = (&*self.view, &mut self.tickets);
        let now = self.shared.clock.for_timestamps(now);
        let result = step(shard, &mut ShardContext { view, shared: &self.shared, now, tickets, fx });
        self.next_wake = self.next_wake.into_iter().chain(shard.wake_at()).min();
        Some(result)
    }

    /// Ends a step of a shard: resumes the commands that have waited for it, and passes replies on to their requests and to
    /// the owner. The runtime itself waits only for the replies to its expiry commands.
    fn dispatch(
        &mut self,
        now: Now,
        index: PartitionIndex,
        results: Vec<CommandResult<C>>,
        fx: &mut Effects,
    ) {
        let mut results = VecDeque::from(results);
        results.extend(self.with(now, index, fx, Shard::resume).unwrap_or_default());
        while let Some((token, outcome)) = results.pop_front() {
            if token.0 < FIRST_OWN {
                self.requests.reply(&self.view, token, outcome, fx);
            } else if token == OWN && outcome.as_ref().is_ok_and(C::has_more_to_expire) {
                let Some((_, command)) = C::expiry(C::config(&self.view.node.config), OWN) else { continue };
                results.extend(self.expire_in(now, index, command, fx));
            } else {
                let epoch = self.shards.get(&index).map_or(LeaderEpoch::UNKNOWN, Shard::epoch);
                let number = (token != OWN).then_some(token.0 & !FIRST_OWN);
                self.to_owner.push(ToOwner { shard: index, epoch, number, outcome });
            }
        }
    }

    // --- metadata ---

    fn new_view(&mut self, now: Now, view: Arc<View>, fx: &mut Effects) {
        self.view = view;
        self.follow_partitions(now, fx);
        if let Some(command) = C::metadata_changed(&self.view) {
            self.command_all(now, &command, fx);
        }
        let removed = &self.view.changes.removed;
        if !removed.is_empty()
            && let Some(command) = C::topics_deleted(removed)
        {
            self.command_all(now, &command, fx);
        }
    }

    /// The partitions of the topic that this node leads.
    fn led(&self) -> BTreeMap<PartitionIndex, (Arc<Replica>, LeaderEpoch)> {
        let Some(topic) = self.view.image.topic(C::TOPIC) else { return BTreeMap::new() };
        let all = (0..).map(PartitionIndex).take(topic.partitions.len());
        let led = all.filter_map(|index| Some((index, self.view.led_replica(topic.id, index)?)));
        led.map(|(index, (replica, epoch))| (index, (replica.clone(), epoch))).collect()
    }

    /// Drops the shards that another node leads now, and loads those that this node leads now.
    fn follow_partitions(&mut self, now: Now, fx: &mut Effects) {
        let led = self.led();
        let is_led = |index: &PartitionIndex, shard: &Shard<C>| {
            led.get(index).is_some_and(|(replica, epoch)| shard.is(replica, *epoch))
        };
        let lost: Vec<_> = self
            .shards
            .iter()
            .filter(|(index, shard)| !is_led(index, shard))
            .map(|(index, _)| *index)
            .collect();
        for index in lost {
            let results = self.with(now, index, fx, |shard, cx| shard.resign(cx)).unwrap_or_default();
            self.shards.remove(&index);
            self.dispatch(now, index, results, fx);
        }
        for (index, (replica, epoch)) in led {
            let (view, tickets) = (&*self.view, &mut self.tickets);
            let mut cx = ShardContext { view, shared: &self.shared, now, tickets, fx };
            match self.shards.get_mut(&index) {
                Some(shard) => shard.configure(&cx),
                None => drop(self.shards.insert(index, Shard::new(index, replica, epoch, &mut cx))),
            }
        }
        self.next_wake = Some(now.mono);
        self.publish_load_failures();
    }

    fn publish_load_failures(&self) {
        let findings = self.shards.iter().filter_map(|(index, shard)| {
            let what = format!("The coordinator of {}-{index} cannot load: {}", C::TOPIC, shard.load_failure()?);
            let remedy = "A corrupt replica is replaced automatically if another one is in sync. If this persists, check the disk and the node's log";
            Some(Finding::fault(what, remedy))
        });
        self.shared.health.set_part(Check::Coordinators, C::TOPIC, findings);
    }

    fn command_all(&mut self, now: Now, command: &C::Command, fx: &mut Effects) {
        let shards: Vec<_> = self.shards.keys().copied().collect();
        for index in shards {
            let results = self.with(now, index, fx, |shard, cx| shard.command(command.clone(), cx));
            self.dispatch(now, index, results.unwrap_or_default(), fx);
        }
    }

    // --- the log ---

    fn job_done(&mut self, now: Now, done: JobDone, fx: &mut Effects) {
        if let JobDone::ShardLoaded { shard, number, outcome } = done {
            self.with(now, shard, fx, |shard, cx| shard.loaded(number, outcome, cx));
            self.publish_load_failures();
            self.dispatch(now, shard, Vec::new(), fx);
        } else {
            self.shared.job_done(now, done, fx);
        }
    }

    fn committed(&mut self, now: Now, ticket: u64, part: u32, is_committed: bool, fx: &mut Effects) {
        let Ok(index) = i32::try_from(part).map(PartitionIndex) else { return };
        let results = self.with(now, index, fx, |shard, cx| shard.committed(ticket, is_committed, cx));
        self.dispatch(now, index, results.unwrap_or_default(), fx);
    }

    // --- time ---

    /// Removes what has expired when it is time to, by the earliest plausible time.
    fn expire(&mut self, now: Now, fx: &mut Effects) {
        let Some((interval, command)) = C::expiry(C::config(&self.view.node.config), OWN) else { return };
        let interval = interval.max(Span::from_millis(1));
        let due = *self.next_expiry.get_or_insert(now.mono + interval);
        if now.mono < due {
            return fx.wake(due);
        }
        let next = now.mono + interval;
        self.next_expiry = Some(next);
        fx.wake(next);
        for index in self.shards.keys().copied().collect::<Vec<_>>() {
            let results = self.expire_in(now, index, command.clone(), fx);
            self.dispatch(now, index, results, fx);
        }
    }

    fn expire_in(
        &mut self,
        now: Now,
        index: PartitionIndex,
        command: C::Command,
        fx: &mut Effects,
    ) -> Vec<CommandResult<C>> {
        let results = self.with(now, index, fx, |shard, cx| {
            cx.now = cx.shared.clock.for_expiry(now);
            shard.command(command, cx)
        });
        results.unwrap_or_default()
    }

    fn wake_shards(&mut self, now: Now, fx: &mut Effects) {
        if self.next_wake.is_some_and(|at| at <= now.mono) {
            let is_due = |shard: &Shard<C>| shard.wake_at().is_some_and(|at| at <= now.mono);
            let due: Vec<_> =
                self.shards.iter().filter(|(_, shard)| is_due(shard)).map(|(index, _)| *index).collect();
            for index in due {
                let results = self.with(now, index, fx, |shard, cx| shard.wake(cx));
                self.dispatch(now, index, results.unwrap_or_default(), fx);
            }
            self.next_wake = self.shards.values().filter_map(Shard::wake_at).min();
        }
        if let Some(at) = self.next_wake {
            fx.wake(at);
        }
    }
}

#[cfg(test)]
mod tests;
