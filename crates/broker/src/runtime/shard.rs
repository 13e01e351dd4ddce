//! One shard: a partition of the coordinator's topic that this node leads, and the machine whose log it is.
//!
//! A shard is loaded, then serves requests until its partition is lost or an append fails. In both cases the machine is
//! dropped with all of its state; after a failed append the log is loaded again. A reply leaves once the records that it
//! rests on are committed (D1). A reply without records of its own waits for all records that were appended before it.
//! Only a shard that has been loaded takes requests (D5); until then they wait.

use super::Coordinator;
use super::append::{Appended, append, client_error};
use super::waiting::{WaitLimit, WaitingCommand, WaitingCommands};
use crate::job::{Job, Load, Loaded};
use crate::node::shared::Shared;
use crate::node::view::View;
use crate::owner::Owner;
use crate::owner::effects::{Effects, Level};
use crate::owner::mail::StorageMail;
use base::{EndOffset, Instant, LeaderEpoch, Machine, Now, PartitionIndex, Span, hit, planted};
use coordinator::Token;
use replica::Replica;
use replica::scan::ScanError;
use std::collections::VecDeque;
use std::sync::Arc;
use wire::ErrorCode;

/// How long after a failure a shard is loaded again, or a deadline is looked at again.
const RETRY_AFTER: Span = Span::from_secs(1);
/// A replica counts as corrupt once this many loads in a row have failed to read it.
const READ_FAILURES_MAX: u32 = 3;

/// The reply to a command, or the error that takes its place.
pub(super) type CommandResult<C> = (Token, Result<<C as Machine>::Reply, ErrorCode>);
/// The replies of a decision.
type Replies<C> = Vec<(Token, <C as Machine>::Reply)>;

/// What a shard needs for a step.
pub(super) struct ShardContext<'a> {
    pub(super) view: &'a View,
    pub(super) shared: &'a Shared,
    pub(super) now: Now,
    pub(super) tickets: &'a mut u64,
    pub(super) fx: &'a mut Effects,
}

impl ShardContext<'_> {
    /// A new number for something to wait for. Numbers only grow.
    pub(super) fn ticket(&mut self) -> u64 {
        *self.tickets += 1;
        *self.tickets
    }
}

/// One partition of the coordinator's topic.
#[derive(Debug)]
pub(super) struct Shard<C: Coordinator> {
    index: PartitionIndex,
    replica: Arc<Replica>,
    /// The leader epoch in which this node leads the partition.
    epoch: LeaderEpoch,
    phase: Phase<C>,
    waiting: WaitingCommands<C>,
    /// How many loads have failed in a row, and why the last one has.
    failed_loads: Option<(u32, String)>,
}

#[derive(Debug)]
enum Phase<C: Coordinator> {
    /// The job with this number reads the log.
    Loading { number: u64, since: Instant },
    /// The log has been read; its end is not committed yet.
    Committing { ticket: u64, hard: C::Hard, end: EndOffset, since: Instant },
    /// Requests are taken.
    Active(Box<Active<C>>),
    /// The log could not be read, or an append has failed.
    Failed { retry_at: Instant },
}

#[derive(Debug)]
struct Active<C: Coordinator> {
    hard: C::Hard,
    /// The end of the log that `hard` describes.
    end: EndOffset,
    soft: C::Soft,
    wake_at: Option<Instant>,
    /// The ticket of the last append, until it is committed.
    uncommitted: Option<u64>,
    /// Replies by the ticket that they wait for, in order. Bounded by the requests in flight.
    held: VecDeque<(u64, Replies<C>)>,
}

impl<C: Coordinator> Shard<C> {
    /// Starts to load a partition that this node leads from now on.
    pub(super) fn new(
        index: PartitionIndex,
        replica: Arc<Replica>,
        epoch: LeaderEpoch,
        cx: &mut ShardContext<'_>,
    ) -> Self {
        let phase = Phase::Failed { retry_at: cx.now.mono };
        let mut shard =
            Self { index, replica, epoch, phase, waiting: WaitingCommands::new(), failed_loads: None };
        shard.load(cx);
        shard
    }

    /// The leader epoch in which this node leads the partition: the coordinator epoch.
    pub(super) const fn epoch(&self) -> LeaderEpoch {
        self.epoch
    }

    /// True if this is that partition in that leader epoch.
    pub(super) fn is(&self, replica: &Arc<Replica>, epoch: LeaderEpoch) -> bool {
        self.epoch == epoch && Arc::ptr_eq(&self.replica, replica)
    }

    /// The state of the machine, if the shard takes requests.
    pub(super) fn state(&self) -> Option<(&C::Hard, &C::Soft)> {
        match &self.phase {
            Phase::Active(active) => Some((&active.hard, &active.soft)),
            Phase::Loading { .. } | Phase::Committing { .. } | Phase::Failed { .. } => None,
        }
    }

    // --- loading ---

    /// Reads the log, unless it is empty.
    fn load(&mut self, cx: &mut ShardContext<'_>) {
        let (start, end) = self.replica.extent();
        if start == end || planted!(D5) {
            return self.activate((C::Hard::default(), end), cx.now.mono, cx);
        }
        let number = cx.ticket();
        self.phase = Phase::Loading { number, since: cx.now.mono };
        cx.fx.jobs.push(Job::LoadShard(Load::new::<C>(self.replica.clone(), self.index, number)));
    }

    /// The job has read the log. The result of an older job is dropped.
    pub(super) fn loaded(
        &mut self,
        number: u64,
        outcome: Result<Loaded, ScanError>,
        cx: &mut ShardContext<'_>,
    ) {
        let since = match self.phase {
            Phase::Loading { number: current, since } if current == number => since,
            Phase::Loading { .. } | Phase::Committing { .. } | Phase::Active(_) | Phase::Failed { .. } => {
                hit!(late_load_dropped);
                return;
            }
        };
        let loaded = match outcome {
            Ok(loaded) => loaded,
            Err(error) => return self.unreadable(&error, cx),
        };
        self.failed_loads = None;
        let end = loaded.end;
        let Some(hard) = loaded.state::<C>() else {
            cx.fx.fatal = Some(format!("a load of {} returned the state of another coordinator", C::TOPIC));
            return;
        };
        let ticket = cx.ticket();
        let waiter = C::OWNER.waiter(ticket, self.index.0.unsigned_abs());
        match self.replica.is_committed_or_wait(end, waiter) {
            Ok(true) => self.activate((hard, end), since, cx),
            Ok(false) => self.phase = Phase::Committing { ticket, hard, end, since },
            Err(code) => self.fail(&code.to_string(), cx),
        }
    }

    /// Why the log cannot be read.
    pub(super) fn load_failure(&self) -> Option<&str> {
        self.failed_loads.as_ref().map(|(_, why)| why.as_str())
    }

    /// Has a corrupt replica replaced, which moves the coordinator to an intact one (I9).
    fn unreadable(&mut self, error: &ScanError, cx: &mut ShardContext<'_>) {
        let count = self.failed_loads.as_ref().map_or(1, |(count, _)| count.saturating_add(1));
        self.failed_loads = Some((count, error.to_string()));
        if (error.is_corruption() || (error.is_unreadable() && count >= READ_FAILURES_MAX)) && !planted!(I9) {
            cx.fx.send(StorageMail::Damaged(self.replica.clone()));
        }
        self.fail(&error.to_string(), cx);
    }

    fn fail(&mut self, reason: &str, cx: &mut ShardContext<'_>) {
        cx.fx.log(Level::Error, format!("Coordinator of {}-{}: load failed: {reason}", C::TOPIC, self.index));
        self.phase = Phase::Failed { retry_at: cx.now.mono + RETRY_AFTER };
    }

    fn activate(&mut self, (hard, end): (C::Hard, EndOffset), since: Instant, cx: &mut ShardContext<'_>) {
        C::load_times(&cx.shared.counters).add(cx.now.mono.since(since));
        let soft = C::Soft::default();
        let active = Active { hard, end, soft, wake_at: None, uncommitted: None, held: VecDeque::new() };
        self.phase = Phase::Active(Box::new(active));
        self.configure(cx);
        if let Some(command) = C::metadata_changed(cx.view) {
            // There are no requests yet, so there are no replies.
            let _none = self.decide(command, None, cx);
        }
        if let Phase::Active(active) = &mut self.phase {
            // The next command is a tick, by which the machine sets its deadlines and asks for what was under way.
            active.wake_at = Some(cx.now.mono);
        }
    }

    /// Puts the node's settings in force.
    pub(super) fn configure(&mut self, cx: &ShardContext<'_>) {
        if let Phase::Active(active) = &mut self.phase {
            C::configure(&mut active.soft, cx.view, self.replica.config().max_message_bytes);
        }
    }

    // --- commands ---

    /// Passes the command of a request to the machine, refuses it, or lets it wait within `limit`.
    pub(super) fn request(
        &mut self,
        token: Token,
        command: C::Command,
        limit: Option<WaitLimit>,
        cx: &mut ShardContext<'_>,
    ) -> Vec<CommandResult<C>> {
        let admitted = limit.filter(|limit| self.waiting.admits(limit, cx.now.mono));
        if let Some(limit) = admitted
            && (self.is_loading() || self.waiting.is_behind(&command, &limit))
        {
            self.waiting.await_turn(WaitingCommand { token, command, limit });
            return Vec::new();
        }
        let mut results = Vec::new();
        // A request does not overtake an earlier one of its connection: that one stops waiting.
        while !self.is_loading()
            && let Some(earlier) = limit.and_then(|limit| self.waiting.take_before(&limit))
        {
            results.extend(self.attempt(earlier.token, earlier.command, None, cx));
        }
        results.extend(self.attempt(token, command, admitted, cx));
        results
    }

    /// Decides the waiting commands that may succeed now, and those whose time is over.
    pub(super) fn resume(&mut self, cx: &mut ShardContext<'_>) -> Vec<CommandResult<C>> {
        if self.waiting.is_empty() {
            return Vec::new();
        }
        // A machine that was just loaded gets its tick first.
        let mut results = self.wake(cx);
        while let Some(due) = self.waiting.take_due(self.is_loading(), cx.now.mono) {
            results.extend(self.request(due.token, due.command, Some(due.limit), cx));
        }
        if let Some(at) = self.waiting.next_deadline() {
            cx.fx.wake(at);
        }
        results
    }

    /// Ends the wait of all commands: the next [`Self::resume`] decides them again.
    pub(super) fn release_all(&mut self) {
        self.waiting.release(|_| true);
    }

    const fn is_loading(&self) -> bool {
        matches!(self.phase, Phase::Loading { .. } | Phase::Committing { .. })
    }

    fn attempt(
        &mut self,
        token: Token,
        command: C::Command,
        limit: Option<WaitLimit>,
        cx: &mut ShardContext<'_>,
    ) -> Vec<CommandResult<C>> {
        let refused = match &self.phase {
            Phase::Active(_) => self.replica.check_appendable().err().map(client_error),
            // Also after a failure: the log is loaded again, and this node stays the coordinator.
            Phase::Loading { .. } | Phase::Committing { .. } | Phase::Failed { .. } => {
                Some(ErrorCode::CoordinatorLoadInProgress)
            }
        };
        match refused {
            Some(code) => vec![(token, Err(code))],
            None if self.is_outdated() => {
                let text = format!("{}-{} was written by another program", C::TOPIC, self.index);
                cx.fx.log(Level::Warn, text);
                let refused = (token, Err(ErrorCode::CoordinatorLoadInProgress));
                let results = self.drop_machine(C::lost_reply, cx);
                results.into_iter().chain([refused]).collect()
            }
            None => {
                let limit = limit.filter(|_| C::is_repeatable(&command));
                let again = limit.map(|limit| WaitingCommand { token, command: command.clone(), limit });
                self.decide(command, again, cx)
            }
        }
    }

    /// Passes a command of the runtime to the machine, if the shard can write.
    pub(super) fn command(
        &mut self,
        command: C::Command,
        cx: &mut ShardContext<'_>,
    ) -> Vec<CommandResult<C>> {
        match &self.phase {
            Phase::Active(_) if self.replica.check_appendable().is_ok() => self.decide(command, None, cx),
            Phase::Active(_) | Phase::Loading { .. } | Phase::Committing { .. } | Phase::Failed { .. } => {
                Vec::new()
            }
        }
    }

    /// Whether another program has written to the log.
    fn is_outdated(&self) -> bool {
        let Phase::Active(active) = &self.phase else { return false };
        C::HAS_OTHER_WRITERS && active.end != self.replica.extent().1
    }

    /// `again` waits in place of a reply that is a temporary error.
    fn decide(
        &mut self,
        command: C::Command,
        again: Option<WaitingCommand<C>>,
        cx: &mut ShardContext<'_>,
    ) -> Vec<CommandResult<C>> {
        let Phase::Active(active) = &mut self.phase else { return Vec::new() };
        C::provide(&mut active.soft, cx.shared);
        let mut decision = C::decide(&active.hard, &mut active.soft, cx.now, command);
        active.wake_at = decision.wake_at;
        for limit in decision.replies.iter().filter_map(|(_, reply)| C::reached_limit(reply)) {
            cx.shared.limits.note(limit);
        }
        if let Some(again) = again
            && let Some(at) =
                decision.replies.iter().position(|(to, reply)| *to == again.token && C::is_temporary(reply))
        {
            decision.replies.remove(at);
            self.waiting.await_change(again);
        }
        for line in C::take_log_lines(&mut active.soft) {
            cx.fx.log(Level::Info, line);
        }
        if decision.records.is_empty() {
            return active.hold(decision.replies);
        }
        match append::<C>(&self.replica, self.index, &decision.records, cx) {
            Ok(appended) => {
                for record in &decision.records {
                    C::replay(&mut active.hard, record);
                    self.waiting.release(|command| C::ends_wait(record, command));
                }
                active.end = EndOffset(active.end.0 + decision.records.len() as i64);
                active.appended(appended, decision.replies)
            }
            Err(code) if planted!(C7) => {
                decision.records.iter().for_each(|record| C::replay(&mut active.hard, record));
                decision.replies.into_iter().map(|(token, _)| (token, Err(code))).collect()
            }
            Err(code) => {
                hit!(coordinator_append_failed);
                let failed = decision.replies.into_iter().map(|(token, _)| (token, Err(code)));
                failed.chain(self.reload(cx)).collect()
            }
        }
    }

    // --- the end of a machine ---

    /// Records that the state rests on are lost: refuses all requests that wait, and loads the log again.
    fn reload(&mut self, cx: &mut ShardContext<'_>) -> Vec<CommandResult<C>> {
        hit!(shard_lost);
        cx.fx.log(Level::Warn, format!("Coordinator of {}-{}: loading again", C::TOPIC, self.index));
        let results = self.drop_machine(C::lost_reply, cx);
        self.phase = Phase::Failed { retry_at: cx.now.mono + RETRY_AFTER };
        results
    }

    /// Another node leads the partition: refuses all requests that wait.
    pub(super) fn resign(&mut self, cx: &mut ShardContext<'_>) -> Vec<CommandResult<C>> {
        let mut results = self.drop_machine(|_reply| ErrorCode::NotCoordinator, cx);
        results.extend(self.waiting.take_all().map(|token| (token, Err(ErrorCode::NotCoordinator))));
        results
    }

    fn drop_machine(
        &mut self,
        refusal: impl Fn(&C::Reply) -> ErrorCode,
        cx: &mut ShardContext<'_>,
    ) -> Vec<CommandResult<C>> {
        self.release_all();
        let retry_at = cx.now.mono;
        let phase = core::mem::replace(&mut self.phase, Phase::Failed { retry_at });
        let Phase::Active(mut active) = phase else { return Vec::new() };
        let decision = C::decide(&active.hard, &mut active.soft, cx.now, C::resign());
        let held = active.held.into_iter().flat_map(|(_, replies)| replies);
        let refused = held.map(|(token, reply)| (token, Err(refusal(&reply))));
        refused.chain(results::<C>(decision.replies)).collect()
    }

    // --- notifications ---

    /// The partition reports that a ticket is committed, or (`is_committed` is false) that it never will be.
    pub(super) fn committed(
        &mut self,
        ticket: u64,
        is_committed: bool,
        cx: &mut ShardContext<'_>,
    ) -> Vec<CommandResult<C>> {
        match &mut self.phase {
            Phase::Committing { ticket: current, hard, end, since } if *current == ticket => {
                let (hard, since) = ((core::mem::take(hard), *end), *since);
                if is_committed {
                    self.activate(hard, since, cx);
                } else {
                    self.fail("the partition was lost", cx);
                }
                Vec::new()
            }
            Phase::Active(active) if is_committed => active.committed(ticket),
            Phase::Active(active) if active.awaits(ticket) => self.reload(cx),
            // The ticket belongs to a machine that was dropped, or to an append that was committed with a later one.
            Phase::Active(_) | Phase::Loading { .. } | Phase::Committing { .. } | Phase::Failed { .. } => {
                Vec::new()
            }
        }
    }

    // --- time ---

    /// Does what is due by now.
    pub(super) fn wake(&mut self, cx: &mut ShardContext<'_>) -> Vec<CommandResult<C>> {
        if self.due_at().is_none_or(|at| at > cx.now.mono) {
            return Vec::new();
        }
        let Phase::Active(active) = &mut self.phase else {
            self.load(cx);
            return Vec::new();
        };
        // In case the partition takes no writes now: the command is then dropped.
        active.wake_at = Some(cx.now.mono + RETRY_AFTER);
        self.command(C::tick(), cx)
    }

    /// When something is due.
    pub(super) fn wake_at(&self) -> Option<Instant> {
        self.due_at().into_iter().chain(self.waiting.next_deadline()).min()
    }

    /// When the machine needs a tick, or the log is loaded again.
    fn due_at(&self) -> Option<Instant> {
        match &self.phase {
            Phase::Active(active) => active.wake_at,
            Phase::Failed { retry_at } => Some(*retry_at),
            Phase::Loading { .. } | Phase::Committing { .. } => None,
        }
    }
}

impl<C: Coordinator> Active<C> {
    /// Holds replies back until everything that was appended is committed.
    fn hold(&mut self, replies: Replies<C>) -> Vec<CommandResult<C>> {
        match self.uncommitted {
            Some(ticket) if !replies.is_empty() => {
                self.held.push_back((ticket, replies));
                Vec::new()
            }
            Some(_) | None => results::<C>(replies).collect(),
        }
    }

    fn appended(&mut self, appended: Appended, replies: Replies<C>) -> Vec<CommandResult<C>> {
        match appended {
            Appended::Committed => {
                self.uncommitted = None;
                let held = core::mem::take(&mut self.held).into_iter().flat_map(|(_, replies)| replies);
                results::<C>(held.chain(replies)).collect()
            }
            Appended::Pending(_) if planted!(C9) && C::OWNER == Owner::Transactions => {
                results::<C>(replies).collect()
            }
            Appended::Pending(ticket) => {
                self.uncommitted = Some(ticket);
                self.hold(replies)
            }
        }
    }

    fn awaits(&self, ticket: u64) -> bool {
        self.uncommitted.is_some_and(|last| ticket <= last)
    }

    /// Records are committed in the order in which they were appended.
    fn committed(&mut self, ticket: u64) -> Vec<CommandResult<C>> {
        if self.uncommitted.is_some_and(|last| last <= ticket) {
            self.uncommitted = None;
        }
        let ready = self.held.partition_point(|(awaited, _)| *awaited <= ticket);
        results::<C>(self.held.drain(..ready).flat_map(|(_, replies)| replies)).collect()
    }
}

fn results<C: Coordinator>(
    replies: impl IntoIterator<Item = (Token, C::Reply)>,
) -> impl Iterator<Item = CommandResult<C>> {
    replies.into_iter().map(|(token, reply)| (token, Ok(reply)))
}
