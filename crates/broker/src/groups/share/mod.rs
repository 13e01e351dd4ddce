//! Share groups on this node, apart from their members (`docs/internals/design/coordinators.md`).
//!
//! - [`requests`]: ShareFetch and ShareAcknowledge, in their [`sessions`].
//! - [`partition`]: the share partitions of the partitions that this node leads, which [`acquiring`] and
//!   [`dead_letters`] read.
//! - [`definition`]: the share coordinators, which store the state of share partitions.
//! - [`work`]: what group coordinators need from share coordinators.
//! - [`calls`]: takes all of that to the right node.

mod acquiring;
mod calls;
mod census;
mod cursor;
mod dead_letters;
mod definition;
mod describe;
mod partition;
mod remote;
mod requests;
mod sessions;
mod work;

pub(crate) use requests::{Acknowledgements, FetchLimits, NEEDS, ShareRequest, ShareResponse};
pub(crate) use sessions::Part;

use super::creations::Creations;
use crate::job::JobDone;
use crate::node::identity::Identity;
use crate::node::request::RawRequest;
use crate::node::shared::Shared;
use crate::node::view::View;
use crate::owner::effects::{Effects, Input};
use crate::owner::mail::{GroupsMail, Mail};
use crate::protocol::{Handlers, Malformed};
use crate::runtime::{Coordinator as _, OnCoordinator, Runtime};
use base::{Instant, Now, Rng};
use calls::{Calls, Purpose};
use coordinator::share::{ShareKey, StateMachine};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Carries out an API of share partitions or share coordinators.
pub(crate) type Handler = fn(&mut Queues, RawRequest, &mut Context<'_>) -> Result<(), Malformed>;

/// What is common to all steps.
#[derive(Debug)]
pub(crate) struct Context<'a> {
    pub(crate) view: &'a View,
    pub(super) shared: &'a Shared,
    pub(super) creations: &'a mut Creations,
    pub(super) now: Now,
    pub(crate) fx: &'a mut Effects,
}

/// The share partitions, sessions and coordinators of this node.
#[derive(Debug)]
pub(crate) struct Queues {
    handlers: Handlers<Handler>,
    state: Runtime<StateMachine>,
    calls: Calls,
    sessions: sessions::Sessions,
    /// Requests without a response, by number. Bounded by the requests in flight.
    requests: BTreeMap<u64, requests::Pending>,
    /// When fetches stop waiting for records.
    fetch_deadlines: BTreeSet<(Instant, u64)>,
    /// Share partitions, by number. One that is loaded again has another number.
    partitions: BTreeMap<u64, partition::HostedSharePartition>,
    numbers: BTreeMap<ShareKey, u64>,
    alarms: BTreeSet<(Instant, u64)>,
    /// Share partitions that may have something to do.
    touched: BTreeSet<u64>,
    /// The waiting records of all of them.
    waiting_records: u64,
    losses: census::Losses,
    dead_letters: census::Losses,
    works: work::Works,
    /// The last number of a request or a share partition.
    last: u64,
    rng: Rng,
}

impl Queues {
    pub(super) fn new(
        view: Arc<View>,
        shared: Arc<Shared>,
        handlers: Handlers<Handler>,
        identity: Identity,
        rng: &Rng,
    ) -> Self {
        Self {
            handlers,
            state: Runtime::new(view, shared, |_| None, rng.fork(1)),
            calls: Calls::new(identity, rng.fork(2)),
            sessions: sessions::Sessions::default(),
            requests: BTreeMap::new(),
            fetch_deadlines: BTreeSet::new(),
            partitions: BTreeMap::new(),
            numbers: BTreeMap::new(),
            alarms: BTreeSet::new(),
            touched: BTreeSet::new(),
            waiting_records: 0,
            losses: census::Losses::default(),
            dead_letters: census::Losses::default(),
            works: work::Works::default(),
            last: 0,
            rng: rng.fork(3),
        }
    }

    /// The handler of an API of the share coordinator.
    pub(crate) fn run_state<A: OnCoordinator<StateMachine>>(
        &mut self,
        raw: RawRequest,
        cx: &mut Context<'_>,
    ) -> Result<(), Malformed> {
        self.state.run::<A>(raw, cx.now, cx.fx)
    }

    /// Takes an input of the owner. Returns it if it is for the group coordinator, too or only.
    pub(super) fn take(&mut self, input: Input, cx: &mut Context<'_>) -> Option<Input> {
        match input {
            Input::Mail(Mail::Request(raw)) => {
                let Some(handle) = (self.handlers)(raw.head.api_key) else {
                    return Some(Input::Mail(Mail::Request(raw)));
                };
                let token = raw.token;
                if let Err(malformed) = handle(self, raw, cx) {
                    cx.fx.reject(token, malformed);
                }
            }
            Input::Mail(Mail::View(view)) => {
                self.state.handle(cx.now, Input::Mail(Mail::View(view.clone())), cx.fx);
                self.calls.new_view(cx);
                self.follow_partitions(cx);
                return Some(Input::Mail(Mail::View(view)));
            }
            Input::Mail(Mail::CommitResult { ticket, is_committed, .. }) if ticket >= calls::FIRST_TICKET => {
                self.calls.committed(ticket, is_committed, cx.now.mono);
            }
            Input::Mail(Mail::CommitResult { ticket, .. })
            | Input::JobDone(JobDone::ShardLoaded { number: ticket, .. })
                if ticket >= StateMachine::FIRST_TICKET =>
            {
                self.state.handle(cx.now, input, cx.fx);
            }
            Input::Mail(Mail::Readable { ticket, .. }) => self.readable(ticket),
            Input::JobDone(JobDone::Prefetched { reader, .. }) => self.prefetched(reader),
            Input::Mail(Mail::Groups(GroupsMail::ConnectionClosed { reactor, conn })) => {
                self.connection_closed((reactor, conn), cx);
            }
            Input::LinkUp { .. } | Input::LinkFrame { .. } | Input::LinkDown { .. } => {
                self.calls.link_input(&input, cx)
            }
            Input::Mail(_)
            | Input::JobDone(_)
            | Input::Tick
            | Input::Connected { .. }
            | Input::Frame { .. }
            | Input::Closed { .. } => {
                return Some(input);
            }
        }
        None
    }

    /// Does what is due, until nothing more follows.
    pub(super) fn run_due(&mut self, cx: &mut Context<'_>) {
        let now = cx.now.mono;
        while let Some((_, number)) = pop_due(&mut self.alarms, now) {
            self.touched.insert(number);
        }
        while let Some((_, number)) = pop_due(&mut self.fetch_deadlines, now) {
            self.serve(number, cx);
        }
        loop {
            while let Some(number) = self.touched.pop_first() {
                self.advance(number, cx);
            }
            let answers = self.calls.run_due(&mut self.state, cx);
            if answers.is_empty() {
                break;
            }
            for (purpose, answer) in answers {
                match purpose {
                    Purpose::Load(number) => self.loaded(number, answer, cx),
                    Purpose::Write(number) => self.written(number, answer.map(drop), cx),
                    Purpose::DeadLetters(number) => self.dead_letters_written(number, answer.map(drop), cx),
                    Purpose::State(number, part) => self.works.state_answered(number, part, answer),
                    Purpose::End(number, part) => self.works.end_answered(number, part, answer),
                }
            }
        }
        let next = self.alarms.first().into_iter().chain(self.fetch_deadlines.first());
        next.for_each(|(at, _)| cx.fx.wake(*at));
    }
}

fn pop_due(times: &mut BTreeSet<(Instant, u64)>, now: Instant) -> Option<(Instant, u64)> {
    times.first().filter(|(at, _)| *at <= now)?;
    times.pop_first()
}
