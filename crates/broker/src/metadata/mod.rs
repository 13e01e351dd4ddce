//! The metadata owner: the member of the metadata quorum, the controller if this node is it, and the metadata image.
//!
//! Requests are decided, and the decisions are entries of the Raft log. A committed entry is applied to the image, which the
//! storage owner publishes. If another node is the controller, requests are forwarded.

mod admission;
mod background;
mod deciding;
mod following;
mod forwarding;
mod handover;
mod monitor;
mod peers;
mod polls;
mod probes;
mod readiness;
mod report;
mod secrets;
mod serving;
mod snapshots;
mod voters;
mod warnings;

pub(crate) use report::MemberReport;
pub(crate) use voters::VoterChange;

use crate::job::{Job, JobDone};
use crate::node::departures::Departures;
use crate::node::identity::Identity;
use crate::node::request::{EncodedFrame, RawRequest};
use crate::node::shared::Shared;
use crate::node::view::{Node, Replicas, View};
use crate::owner::effects::{Effects, Input, OwnerLoop};
use crate::owner::mail::{Change, Mail, MetadataMail, everything};
use crate::protocol::peer_quorum::PeerQuorum;
use crate::protocol::{self, Handled, Handlers, Malformed, Rows, Run, ViewContext, envelope};
use crate::raft_store::{RaftStore, StoreError, Stored};
use admission::Admissions;
use base::{Instant, Now, Rng, Span};
use bytes::Bytes;
use cluster::{Endpoint, Image, Record};
use deciding::ControllerState;
use forwarding::{Forwarding, Payload, Requester};
use handover::Handover;
use monitor::Monitor;
use peers::Peers;
use quorum::{Persist, Quorum, QuorumError};
use serving::BrokerLifecycle;
use snapshots::Fetching;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use wire::ErrorCode;

/// Handles an API of the metadata owner.
pub(crate) type Handler = fn(&mut Metadata, RawRequest, Now, &mut Effects) -> Result<(), Malformed>;

/// How long a write of the metadata waits before it is tried again on a full disk.
const FULL_RETRY: Span = Span::from_millis(100);

/// The metadata owner.
pub struct Metadata {
    node: Arc<Node>,
    shared: Arc<Shared>,
    rows: Rows,
    handlers: Handlers<Handler>,
    quorum: Quorum,
    store: Arc<RaftStore>,
    committed: Image,
    /// The state of the active controller, if this node is it.
    controller: ControllerState,
    /// Requests to the controller on another node.
    forwarding: Forwarding,
    peers: Peers,
    monitor: Monitor,
    departures: Departures,
    /// This node as a broker of the cluster.
    lifecycle: BrokerLifecycle,
    admissions: Admissions,
    /// A snapshot that is being fetched from another node.
    fetching: Option<Fetching>,
    /// The committed metadata, without replicas.
    view: Arc<View>,
    handover: Handover,
    /// The quorum lacks committed entries. Nothing more is done until that is recorded, and the node exits.
    is_split: bool,
    snapshotting: bool,
    /// A member needs a newer snapshot than the latest one.
    snapshot_wanted: bool,
    /// A write that waits for room on the disk, and when it is tried again.
    full: Option<(Instant, Persist)>,
    /// The warnings that are not repeated.
    warned: readiness::Warned,
    /// The records so far of a decision that spans entries.
    open: Option<Vec<Record>>,
}

/// What a metadata owner starts with.
pub(crate) struct Start {
    pub(crate) node: Arc<Node>,
    pub(crate) shared: Arc<Shared>,
    pub(crate) apis: (Rows, Handlers<Handler>),
    pub(crate) stored: Stored,
    pub(crate) image: Image,
    pub(crate) endpoints: Vec<Endpoint>,
    pub(crate) identity: Identity,
    pub(crate) reactors: u16,
    pub(crate) rng: Rng,
}

impl Metadata {
    pub(crate) fn new(start: Start) -> Result<Self, quorum::QuorumError> {
        let Start {
            node,
            shared,
            apis: (rows, handlers),
            stored,
            image,
            endpoints,
            identity,
            reactors,
            mut rng,
        } = start;
        let quorum = Quorum::new(stored.start)?;
        shared.has_other_members.store(!quorum.is_alone(), Ordering::Relaxed);
        let lifecycle = BrokerLifecycle::new(endpoints, &node, &mut rng);
        let monitor = Monitor::new(identity.clone(), reactors, rng.fork(2));
        let peers = Peers::new(identity, &node.config.quorum, &image, rng.fork(1));
        let view = Arc::new(View {
            node: node.clone(),
            image: Arc::new(image.clone()),
            replicas: Replicas::default(),
            is_registered: false,
            departures: Departures::default(),
            changes: Arc::default(),
        });
        Ok(Self {
            controller: ControllerState::new(&node, rng),
            node,
            shared,
            rows,
            handlers,
            quorum,
            store: stored.store,
            committed: image,
            forwarding: Forwarding::default(),
            peers,
            monitor,
            departures: Departures::default(),
            lifecycle,
            admissions: Admissions::default(),
            fetching: None,
            view,
            handover: Handover::default(),
            is_split: false,
            snapshotting: false,
            snapshot_wanted: false,
            full: None,
            warned: readiness::Warned::default(),
            open: None,
        })
    }

    /// The committed metadata as a view. It has no replicas.
    #[must_use]
    pub fn view(&self) -> &Arc<View> {
        &self.view
    }

    /// Has the partitions of the snapshot opened, and starts the Raft member.
    pub fn start(&mut self, now: Now, fx: &mut Effects) {
        self.hand_over(Change::Metadata(everything(&self.committed)), fx);
        self.update_links(fx);
        self.update_probes(fx);
        self.run_due(now, fx);
    }

    /// Handles an input.
    pub fn handle(&mut self, now: Now, input: Input, fx: &mut Effects) {
        if self.is_split && !matches!(input, Input::JobDone(JobDone::SplitNoted(_))) {
            return;
        }
        self.controller.volatile.note_run(&self.committed, now);
        match input {
            Input::Mail(Mail::Request(raw)) => self.request(now, raw, fx),
            Input::Mail(Mail::Metadata(mail)) => self.mail(now, mail, fx),
            Input::JobDone(done) => self.job_done(now, done, fx),
            Input::LinkUp { .. } | Input::LinkFrame { .. } | Input::LinkDown { .. } => {
                self.link_input(now, &input, fx)
            }
            Input::Tick => {}
            Input::Mail(_) | Input::Connected { .. } | Input::Frame { .. } | Input::Closed { .. } => {
                fx.fatal = Some("the metadata owner was sent another owner's input".into());
            }
        }
        self.run_due(now, fx);
    }

    /// Does all work that is due, after every input.
    fn run_due(&mut self, now: Now, fx: &mut Effects) {
        self.tick_links(now, fx);
        self.tick_quorum(now, fx);
        self.link_to_leader(fx);
        self.send_hello_without_leader(now, fx);
        self.drive(now, fx);
        self.watch_storage(now, fx);
        self.expire_sessions(now, fx);
        self.expire_tokens(now, fx);
        self.renew_secrets(now, fx);
        self.balance_when_due(now, fx);
        self.advance_registration(now, fx);
        self.hand_over_quorum(now, fx);
        self.ask_for_a_vote(now, fx);
        self.send_waiting(now, fx);
        self.monitor_when_due(now, fx);
        self.expire_fetch(now, fx);
        self.drive(now, fx);
        self.serve_polls(now, fx);
        self.shared.has_other_members.store(!self.quorum.is_alone(), Ordering::Relaxed);
        self.note_readiness();
        self.watch_quorum(now, fx);
        self.retry_when_due(now, fx);
    }

    fn mail(&mut self, now: Now, mail: MetadataMail, fx: &mut Effects) {
        match mail {
            MetadataMail::Command { from, ticket, command } => {
                self.submit(now, Requester::Owner { from, ticket }, Payload::Command(command), fx);
            }
            MetadataMail::PeerHello(peer) => self.peer_hello(&peer, fx),
            MetadataMail::ControlledShutdown => self.start_shutdown(now, fx),
            MetadataMail::FollowersCaughtUp => self.request_other_leaders(now),
            MetadataMail::Storage(progress) => self.storage_progressed(now, progress, fx),
        }
    }

    fn request(&mut self, now: Now, raw: RawRequest, fx: &mut Effects) {
        let key = raw.head.api_key;
        let (row, is_peers) = match self.rows.client(key) {
            Some(row) => (Some(row), false),
            None => (self.rows.peer(key), true),
        };
        match row.map(|row| row.run) {
            Some(Run::Controller { response, .. }) if is_peers && !self.controller.is_active() => {
                // The other node finds the controller itself.
                let cx = ViewContext::new(&self.view, &self.shared, &raw.caller, now.mono);
                let refused = response(&cx, &raw, protocol::refused(ErrorCode::NotController));
                self.respond(&raw, refused, fx);
            }
            Some(Run::Controller { .. }) => self.submit(now, Requester::Client(raw), Payload::Request, fx),
            Some(Run::Metadata) => self.run_handler(now, raw, fx),
            Some(Run::OneWay(_)) => self.one_way_request(&raw, fx),
            Some(Run::View(_) | Run::Reactor | Run::Owner(_)) | None => {
                fx.fatal = Some("the metadata owner was sent a request for another owner".into());
            }
        }
    }

    fn run_handler(&mut self, now: Now, raw: RawRequest, fx: &mut Effects) {
        let handle = (self.handlers)(raw.head.api_key).expect("the table has the handlers of its rows");
        let token = raw.token;
        if let Err(malformed) = handle(self, raw, now, fx) {
            fx.reject(token, malformed);
        }
    }

    /// Handles a request without a response.
    fn one_way_request(&mut self, raw: &RawRequest, fx: &mut Effects) {
        // Nodes that form a cluster learn of this one by PeerHello.
        if raw.head.api_key != wire::ApiKey::PeerQuorum.code() {
            return;
        }
        let Ok(request) = protocol::decode::<PeerQuorum>(raw) else { return };
        self.step_quorum(&request.message, fx);
    }

    fn step_quorum(&mut self, message: &Bytes, fx: &mut Effects) {
        match self.quorum.step(message) {
            Ok(()) => {}
            Err(QuorumError::Invalid(reason)) => fx.fatal = Some(reason),
            Err(QuorumError::Split(evidence)) => self.leave_split_quorum(evidence, fx),
        }
    }

    /// Records the evidence, and then ends the process.
    fn leave_split_quorum(&mut self, evidence: String, fx: &mut Effects) {
        if !std::mem::replace(&mut self.is_split, true) {
            fx.jobs.push(Job::NoteSplit {
                store: self.store.clone(),
                quorum: self.committed.cluster_id,
                evidence,
            });
        }
    }

    /// Handles a client's request on the controller.
    fn carry_out(&mut self, now: Now, mut raw: RawRequest, fx: &mut Effects) {
        let run = self.rows.any(raw.head.api_key).map(|row| row.run);
        let caller = raw.caller.clone();
        let cx = ViewContext::new(&self.view, &self.shared, &caller, now.mono);
        match run {
            Some(Run::Controller { command, .. }) => match command(&cx, &mut raw) {
                Ok(Handled::Command(command)) => self.decide(now, Requester::Client(raw), command, fx),
                Ok(Handled::Response(bytes)) => self.respond(&raw, Ok(bytes), fx),
                Ok(Handled::AwaitLeaders(_) | Handled::Forward(_)) => {
                    fx.disconnect(raw.token, "the controller answers itself".into())
                }
                Err(malformed) => self.respond(&raw, Err(malformed), fx),
            },
            Some(Run::Metadata) => self.run_handler(now, raw, fx),
            Some(Run::View(_) | Run::Reactor | Run::Owner(_) | Run::OneWay(_)) | None => {}
        }
    }

    /// Sends an encoded response, in an envelope if the request had one, or closes the connection if it could not be
    /// encoded.
    pub(crate) fn respond(&self, raw: &RawRequest, reply: Result<Bytes, Malformed>, fx: &mut Effects) {
        let wrapped = reply.and_then(|bytes| match &raw.envelope {
            Some(envelope) => envelope::wrap(envelope, &bytes),
            None => Ok(bytes),
        });
        // The connection of an envelope also carries the quorum's messages, so a client must not be able to close it.
        let wrapped = wrapped.or_else(|malformed| match &raw.envelope {
            Some(envelope) => envelope::refuse(envelope, ErrorCode::InvalidRequest),
            None => Err(malformed),
        });
        fx.respond(raw.token, wrapped.map(EncodedFrame::bytes));
    }

    /// Handles the result of a job.
    fn job_done(&mut self, now: Now, done: JobDone, fx: &mut Effects) {
        match done {
            JobDone::RaftPersisted { number, outcome, again } => {
                self.persisted(now, number, outcome, again, fx)
            }
            JobDone::SplitNoted(reason) => fx.fatal = Some(reason),
            JobDone::Snapshotted { outcome } => self.snapshotted(outcome, fx),
            other @ (JobDone::Partition(_)
            | JobDone::Removed { .. }
            | JobDone::PartitionsOpened(_)
            | JobDone::Discarded(_)
            | JobDone::LeftoversFound(_)
            | JobDone::Retained(_)
            | JobDone::Upkeep(_)
            | JobDone::ShardLoaded { .. }
            | JobDone::Truncated { .. }
            | JobDone::Validated { .. }
            | JobDone::Trimmed { .. }
            | JobDone::Prefetched { .. }
            | JobDone::Searched(_)
            | JobDone::Tier(_)) => self.shared.job_done(now, other, fx),
        }
    }
}

impl OwnerLoop for Metadata {
    fn start(&mut self, now: Now, fx: &mut Effects) {
        Self::start(self, now, fx);
    }

    fn handle(&mut self, now: Now, input: Input, fx: &mut Effects) {
        Self::handle(self, now, input, fx);
    }

    fn is_serving(&self) -> bool {
        Self::is_serving(self)
    }

    fn has_shut_down(&self) -> bool {
        Self::has_shut_down(self)
    }
}

#[cfg(test)]
mod snapshot_tests;
#[cfg(test)]
pub(crate) mod tests;
#[cfg(test)]
mod topology_tests;
