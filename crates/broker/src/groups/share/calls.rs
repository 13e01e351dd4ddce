//! Calls to the leader of a partition, on this node or on another one. They are repeated while their errors may pass.

use super::sessions::Part;
use super::{Context, pop_due, remote};
use crate::node::identity::Identity;
use crate::owner::Owner;
use crate::owner::effects::{Input, Level};
use crate::peer::{InFlight, LinkEvent, Links};
use crate::runtime::{Runtime, ToOwner};
use base::{BrokerId, Instant, Rng, Span};
use cluster::SHARE_STATE_TOPIC;
use coordinator::share::StateMachine;
use remote::{Answer, Call};
use replica::Isolation;
use std::collections::{BTreeMap, BTreeSet};
use wire::ErrorCode;
use wire::record::CheckedBatches;

/// Tickets from here on belong to appends of calls.
pub(super) const FIRST_TICKET: u64 = 1 << 62;
/// How long a call may take.
const TIMEOUT: Span = Span::from_secs(5);
/// The pause before a call is repeated is half of the time that it has taken so far, within these limits.
const PAUSE_MIN: Span = Span::from_millis(2);
const PAUSE_MAX: Span = Span::from_millis(200);

/// What waits for a call: a share partition or work, by its number.
#[derive(Clone, Copy, Debug)]
pub(super) enum Purpose {
    Load(u64),
    Write(u64),
    DeadLetters(u64),
    State(u64, Part),
    End(u64, Part),
}

type Outcome = Result<Answer, ErrorCode>;

#[derive(Debug)]
struct Open {
    call: Call,
    purpose: Purpose,
    since: Instant,
    /// The error if the time ends now.
    error: ErrorCode,
}

/// The calls without a result. Bounded by the share partitions, and by the partitions in requests.
#[derive(Debug)]
pub(super) struct Calls {
    /// The oldest first.
    open: BTreeMap<u64, Open>,
    last: u64,
    unsent: BTreeSet<(Instant, u64)>,
    links: Links<BrokerId>,
    in_flight: InFlight<u64>,
    done: Vec<(Purpose, Outcome)>,
}

impl Calls {
    pub(super) fn new(identity: Identity, rng: Rng) -> Self {
        let (links, in_flight) = (Links::new(identity, rng), InFlight::new(TIMEOUT));
        Self { open: BTreeMap::new(), last: 0, unsent: BTreeSet::new(), links, in_flight, done: Vec::new() }
    }

    pub(super) fn add(&mut self, call: Call, purpose: Purpose, now: Instant) {
        self.last += 1;
        self.open.insert(self.last, Open { call, purpose, since: now, error: ErrorCode::RequestTimedOut });
        self.unsent.insert((now, self.last));
    }

    /// Sends what is due, and returns the results.
    pub(super) fn run_due(
        &mut self,
        state: &mut Runtime<StateMachine>,
        cx: &mut Context<'_>,
    ) -> Vec<(Purpose, Outcome)> {
        let now = cx.now.mono;
        for event in self.links.tick(now, cx.fx) {
            self.link_event(event, cx);
        }
        for unresponsive in self.in_flight.expire(now, &mut self.links, cx.fx) {
            self.lost(unresponsive, now);
        }
        while let Some((_, number)) = pop_due(&mut self.unsent, now) {
            if let Err(code) = self.send(number, state, cx) {
                self.answered(number, Err(code), now);
            }
        }
        state.handle(cx.now, Input::Tick, cx.fx);
        for ToOwner { number, outcome, .. } in state.take_replies() {
            number
                .into_iter()
                .for_each(|number| self.answered(number, outcome.clone().flatten().map(Answer::State), now));
        }
        while let Some(oldest) = self.open.first_entry().filter(|oldest| oldest.get().since + TIMEOUT <= now)
        {
            let Open { purpose, error, .. } = oldest.remove();
            self.done.push((purpose, Err(error)));
        }
        let next = self.open.values().next().map(|oldest| oldest.since + TIMEOUT);
        next.into_iter().chain(self.unsent.first().map(|(at, _)| *at)).for_each(|at| cx.fx.wake(at));
        core::mem::take(&mut self.done)
    }

    fn send(
        &mut self,
        number: u64,
        state: &mut Runtime<StateMachine>,
        cx: &mut Context<'_>,
    ) -> Result<(), ErrorCode> {
        let Some(Open { call, since, .. }) = self.open.get(&number) else { return Ok(()) };
        let (topic, index) = target(call, cx)?;
        let known = cx.view.image.topic_by_id(topic).ok_or(ErrorCode::UnknownTopicOrPartition)?;
        let leader = known.partition(index).and_then(|state| state.leader).ok_or(call.unavailable())?;
        if leader != cx.view.node.config.node_id {
            cx.view
                .peer_address(leader)
                .into_iter()
                .for_each(|address| self.links.ensure(leader, &address, cx.fx));
            let sent = call.send(&known.name, leader, &mut self.links, cx.fx).ok_or(call.unavailable())?;
            self.in_flight.add(leader, sent, number, cx.now.mono);
            return Ok(());
        }
        let replica = cx.view.replica(topic, index).ok_or(call.unavailable())?;
        let answer = match call {
            Call::State(key, operation) => {
                let command = |token| Some((token, key.clone(), operation.clone()));
                state.command(cx.now, index, (number, Some(*since + TIMEOUT)), command, cx.fx);
                return Ok(());
            }
            Call::EndOffset(_) => Answer::Offset(replica.latest(Isolation::ReadUncommitted, true)?.offset.0),
            Call::Append(_, batch) => {
                let checked = CheckedBatches::from_broker(batch).map_err(|_odd| ErrorCode::InvalidRecord)?;
                replica.check_appendable()?;
                let waiter = Owner::Groups.waiter(FIRST_TICKET | number, 0);
                let mut appended =
                    replica.append_as_broker(&checked, cx.now, waiter).map_err(|error| error.code)?;
                cx.shared.appended(replica, &mut appended, cx.now, cx.fx);
                if appended.waits {
                    return Ok(());
                }
                Answer::Appended
            }
        };
        self.answered(number, Ok(answer), cx.now.mono);
        Ok(())
    }

    /// An append on this node is committed, or never will be.
    pub(super) fn committed(&mut self, ticket: u64, is_committed: bool, now: Instant) {
        let outcome = if is_committed { Ok(Answer::Appended) } else { Err(ErrorCode::NotLeaderOrFollower) };
        self.answered(ticket & !FIRST_TICKET, outcome, now);
    }

    fn answered(&mut self, number: u64, outcome: Outcome, now: Instant) {
        let Some(open) = self.open.get_mut(&number) else { return };
        match outcome {
            Err(code) if code.is_retriable() && code != ErrorCode::FencedLeaderEpoch => {
                open.error = code;
                let pause =
                    Span::from_nanos(now.since(open.since).as_nanos() / 2).clamp(PAUSE_MIN, PAUSE_MAX);
                self.unsent.insert((now + pause, number));
            }
            Ok(_) | Err(_) => {
                self.done.push((open.purpose, outcome));
                self.open.remove(&number);
            }
        }
    }

    // --- other nodes ---

    /// Repeats the calls that may have waited for a leader, and closes the links to brokers that were unregistered.
    pub(super) fn new_view(&mut self, cx: &mut Context<'_>) {
        self.unsent = self.unsent.iter().map(|(_, number)| (cx.now.mono, *number)).collect();
        let gone: Vec<BrokerId> =
            self.links.targets().filter(|id| cx.view.image.broker(*id).is_none()).collect();
        for id in gone {
            self.links.close(id, cx.fx);
            self.lost(id, cx.now.mono);
        }
    }

    pub(super) fn link_input(&mut self, input: &Input, cx: &mut Context<'_>) {
        if let Some(event) = self.links.handle(cx.now.mono, input, cx.fx) {
            self.link_event(event, cx);
        }
    }

    fn link_event(&mut self, event: LinkEvent<BrokerId>, cx: &mut Context<'_>) {
        let now = cx.now.mono;
        match event {
            LinkEvent::Up { to, peer } if peer.node != to => drop(self.links.reconnect(now, to, cx.fx)),
            LinkEvent::Up { .. } => {}
            LinkEvent::Down { to, .. } => self.lost(to, now),
            LinkEvent::Response { to, number, version, mut body } => {
                let Some(number) = self.in_flight.remove(to, u64::from(number.unsigned_abs())) else {
                    return;
                };
                let Some(Open { call, .. }) = self.open.get(&number) else { return };
                let outcome = call.answer(&mut body, version).unwrap_or_else(|error| {
                    cx.fx.log(Level::Warn, format!("Broker {to}: invalid response: {error}"));
                    Err(call.unavailable())
                });
                self.answered(number, outcome, now);
            }
        }
    }

    fn lost(&mut self, to: BrokerId, now: Instant) {
        for number in self.in_flight.remove_all(to) {
            let code = self.open.get(&number).map(|open| open.call.unavailable());
            code.into_iter().for_each(|code| self.answered(number, Err(code), now));
        }
    }
}

/// The partition whose leader answers a call. Creates `__share_group_state` if it is missing.
fn target(call: &Call, cx: &mut Context<'_>) -> Result<Part, ErrorCode> {
    let key = match call {
        Call::State(key, _) => key,
        Call::EndOffset(part) | Call::Append(part, _) => return Ok(*part),
    };
    let Some(topic) = cx.view.image.topic(SHARE_STATE_TOPIC) else {
        cx.creations.request(vec![cx.view.auto_created(SHARE_STATE_TOPIC)], None, cx.now.mono, cx.fx);
        return Err(call.unavailable());
    };
    let (index, _) = cx.view.share_partition(&key.coordinator_key()).ok_or(call.unavailable())?;
    Ok((topic.id, index))
}
