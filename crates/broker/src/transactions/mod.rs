//! The transactions owner: the transaction coordinators of this node, and its part in transactions that other nodes
//! coordinate.
//!
//! It has three parts:
//!
//! - [`verification`]: before the first records of a transaction are appended to a partition, its coordinator has to have that
//!   partition among those of the transaction.
//! - [`marker_sender`]: when a transaction ends, its coordinator sends a marker to the leader of each of its partitions.
//! - [`marker_writer`]: the leaders append the markers.
//!
//! A backup can pause the markers of commits at the [`commit_gate`].

mod commit_gate;
mod definition;
mod marker_sender;
mod marker_writer;
mod verification;

use crate::job::JobDone;
use crate::node::identity::Identity;
use crate::node::request::RawRequest;
use crate::node::shared::Shared;
use crate::node::view::View;
use crate::owner::Owner;
use crate::owner::effects::{Effects, Input, Level, OwnerLoop};
use crate::owner::mail::{Mail, MetadataMail, TransactionsMail};
use crate::peer::{LinkEvent, Links};
use crate::protocol::{Handlers, Malformed, write_txn_markers};
use crate::runtime::{self, Runtime, ToOwner};
use base::{BrokerId, Now, Rng, Span, hit};
use cluster::controller::{Command as ControllerCommand, Reply as ControllerReply};
use commit_gate::{CommitGate, Requested};
use coordinator::transaction::{Command, Reply, TransactionMachine};
use marker_sender::MarkerSender;
use marker_writer::{Finished, MarkerWriter};
use std::sync::Arc;
use verification::Verifications;
use wire::pause_commits::PauseCommitsResponse;
use wire::write_txn_markers::{WriteTxnMarkersRequest, WriteTxnMarkersResponse};
use wire::{ErrorCode, Message as _, Reader};

/// Carries out an API of the transaction coordinator.
pub(crate) type Handler = runtime::Handler<TransactionMachine>;
/// Carries out an API of this owner.
pub(crate) type OwnHandler = fn(&mut Transactions, RawRequest, Now, &mut Effects) -> Result<(), Malformed>;

/// What is common to the steps of this owner.
struct Context<'a> {
    view: &'a View,
    shared: &'a Shared,
    links: &'a mut Links<BrokerId>,
    now: Now,
    fx: &'a mut Effects,
}

impl Context<'_> {
    /// True if there is a link to a node. If not, one is opened.
    fn is_linked(&mut self, to: BrokerId) -> bool {
        if let Some(address) = self.view.peer_address(to) {
            self.links.ensure(to, &address, self.fx);
        }
        self.links.is_up(to)
    }
}

/// The owner of the transaction coordinators.
#[derive(Debug)]
pub(crate) struct Transactions {
    runtime: Runtime<TransactionMachine>,
    own_handlers: Handlers<OwnHandler>,
    shared: Arc<Shared>,
    links: Links<BrokerId>,
    verifications: Verifications,
    gate: CommitGate,
    markers: MarkerSender,
    writer: MarkerWriter,
    /// True while a request for producer ids is in flight.
    awaits_producer_ids: bool,
}

impl OwnerLoop for Transactions {
    fn handle(&mut self, now: Now, input: Input, fx: &mut Effects) {
        match input {
            Input::Mail(Mail::Request(raw)) => self.request(now, raw, fx),
            Input::Mail(Mail::View(view)) => {
                self.runtime.handle(now, Input::Mail(Mail::View(view)), fx);
                self.markers.new_view(&self.runtime, now.mono);
                self.forget_brokers(now, fx);
            }
            Input::Mail(Mail::Transactions(mail)) => self.mail(now, mail, fx),
            Input::Mail(Mail::CommitResult { ticket, part, is_committed })
                if marker_writer::is_ticket(ticket) =>
            {
                let finished = self.writer.safe(ticket, part, is_committed);
                self.finished(finished, now, fx);
            }
            Input::Mail(Mail::ControllerReply { reply, .. }) => {
                self.awaits_producer_ids = false;
                if let ControllerReply::ProducerIds { first, count } = reply {
                    self.shared.producer_ids.refill(first, count);
                    self.runtime.repeat_waiting(now, fx);
                }
            }
            input @ Input::Mail(_) => self.runtime.handle(now, input, fx),
            Input::LinkUp { link } => self.links.connected(now.mono, link, fx),
            Input::LinkFrame { link, frame } => {
                let event = self.links.frame(now.mono, link, &frame, fx);
                self.link_event(now, event, fx);
            }
            Input::LinkDown { link, reason } => {
                let event = self.links.down(now.mono, link, reason, fx);
                self.link_event(now, event, fx);
            }
            Input::Tick => self.runtime.handle(now, Input::Tick, fx),
            Input::JobDone(done @ JobDone::ShardLoaded { .. }) => {
                self.runtime.handle(now, Input::JobDone(done), fx);
            }
            Input::JobDone(done) => self.shared.job_done(now, done, fx),
            Input::Connected { .. } | Input::Frame { .. } | Input::Closed { .. } => {
                fx.fatal = Some("the transactions owner was sent a connection".into());
            }
        }
        for event in self.links.tick(now.mono, fx) {
            self.link_event(now, Some(event), fx);
        }
        self.run_due(now, fx);
    }
}

impl Transactions {
    pub(crate) fn new(
        view: Arc<View>,
        shared: Arc<Shared>,
        (handlers, own_handlers): (Handlers<Handler>, Handlers<OwnHandler>),
        identity: Identity,
        rng: Rng,
    ) -> Self {
        Self {
            links: Links::new(identity, rng.fork(1)),
            gate: CommitGate::new(rng.fork(2).next_u64().cast_signed()),
            runtime: Runtime::new(view, shared.clone(), handlers, rng),
            own_handlers,
            shared,
            verifications: Verifications::default(),
            markers: MarkerSender::default(),
            writer: MarkerWriter::default(),
            awaits_producer_ids: false,
        }
    }

    fn mail(&mut self, now: Now, mail: TransactionsMail, fx: &mut Effects) {
        match mail {
            TransactionsMail::AddPartitions(to_add) => self.verifications.add(to_add, now.mono),
            TransactionsMail::Ended { ticket, part, code } => {
                let finished = self.writer.decided(ticket, part, code);
                self.finished(finished, now, fx);
            }
        }
    }

    fn request(&mut self, now: Now, raw: RawRequest, fx: &mut Effects) {
        let Some(handle) = (self.own_handlers)(raw.head.api_key) else {
            return self.runtime.handle(now, Input::Mail(Mail::Request(raw)), fx);
        };
        let token = raw.token;
        if let Err(malformed) = handle(self, raw, now, fx) {
            fx.reject(token, malformed);
        }
    }

    pub(crate) const fn view(&self) -> &Arc<View> {
        self.runtime.view()
    }

    /// Begins a new pause of the commit markers, ends it if its span is zero, or without one changes nothing.
    pub(crate) fn pause_commits(&mut self, span: Option<Span>, now: Now) -> PauseCommitsResponse {
        if let Some(span) = span.filter(|span| *span > Span::ZERO) {
            self.resume_commits();
            self.gate.pause(span, &self.runtime, now.mono);
        }
        let response = self.gate.describe(&self.runtime);
        if span == Some(Span::ZERO) {
            self.resume_commits();
        }
        response
    }

    fn resume_commits(&mut self) {
        for held @ (shard, epoch, _) in self.gate.resume() {
            if self.runtime.leads(shard, epoch) {
                self.send_markers(held);
            }
        }
    }

    fn send_markers(&mut self, requested: Requested) {
        if let Some((shard, epoch, markers)) = self.gate.admit(requested) {
            self.markers.add(shard, epoch, markers);
        }
    }

    /// Closes the links to brokers that were unregistered.
    fn forget_brokers(&mut self, now: Now, fx: &mut Effects) {
        let image = &self.runtime.view().image;
        let gone: Vec<BrokerId> = self.links.targets().filter(|id| image.broker(*id).is_none()).collect();
        for id in gone {
            self.links.close(id, fx);
            self.markers.lost(id, now.mono);
            self.verifications.lost(id);
        }
    }

    /// Writes the markers of a WriteTxnMarkers request to the partitions that this node leads, and answers it then.
    pub(crate) fn write_markers(
        &mut self,
        raw: RawRequest,
        request: WriteTxnMarkersRequest,
        now: Now,
        fx: &mut Effects,
    ) {
        self.append_markers(Some(raw), 0, &request, now, fx);
    }

    fn append_markers(
        &mut self,
        raw: Option<RawRequest>,
        number: u64,
        request: &WriteTxnMarkersRequest,
        now: Now,
        fx: &mut Effects,
    ) {
        let view = self.runtime.view().clone();
        let mut cx = Context { view: &view, shared: &self.shared, links: &mut self.links, now, fx };
        let finished = self.writer.begin(raw, number, request, &mut cx);
        self.finished(finished, now, fx);
    }

    /// Responds to a request whose markers are all committed or refused.
    fn finished(&mut self, finished: Option<Finished>, now: Now, fx: &mut Effects) {
        let Some(Finished { raw, number, response }) = finished else { return };
        match raw {
            Some(raw) => write_txn_markers::respond(self.view(), &raw, response, fx),
            None => self.markers.answered_here(number, &response, now.mono),
        }
    }

    fn link_event(&mut self, now: Now, event: Option<LinkEvent<BrokerId>>, fx: &mut Effects) {
        match event {
            Some(LinkEvent::Up { to, peer }) if peer.node != to => {
                hit!(wrong_node_reached);
                let down = self.links.reconnect(now.mono, to, fx);
                self.link_event(now, Some(down), fx);
            }
            Some(LinkEvent::Down { to, .. }) => {
                self.markers.lost(to, now.mono);
                self.verifications.lost(to);
            }
            Some(LinkEvent::Response { to, number, version, body }) => {
                if let Err(error) = self.response(now, to, (number, version), body) {
                    fx.log(Level::Warn, format!("Broker {to}: invalid response: {error}"));
                    let down = self.links.reconnect(now.mono, to, fx);
                    self.link_event(now, Some(down), fx);
                }
            }
            Some(LinkEvent::Up { .. }) => self.markers.retry_now(now.mono),
            None => {}
        }
    }

    fn response(
        &mut self,
        now: Now,
        from: BrokerId,
        (number, version): (i32, i16),
        mut body: Reader,
    ) -> Result<(), wire::DecodeError> {
        let number = u64::from(number.unsigned_abs());
        if self.markers.is_requested(from, number) {
            let response = WriteTxnMarkersResponse::decode(&mut body, version)?;
            self.markers.handle_response(from, number, &response, now.mono);
        } else {
            let response =
                wire::add_partitions_to_txn::AddPartitionsToTxnResponse::decode(&mut body, version)?;
            self.verifications.handle_response(from, number, &response);
        }
        Ok(())
    }

    /// Passes replies of the coordinators on and sends what is due, until nothing more follows.
    fn run_due(&mut self, now: Now, fx: &mut Effects) {
        match self.gate.deadline() {
            Some(deadline) if deadline <= now.mono => self.resume_commits(),
            Some(deadline) => fx.wake(deadline),
            None => {}
        }
        loop {
            for ToOwner { shard, epoch, number, outcome } in self.runtime.take_replies() {
                match (number, outcome) {
                    (Some(number), outcome) => self.verifications.replied(number, outcome),
                    (None, Ok(Reply::WriteMarkers(markers))) => self.send_markers((shard, epoch, markers)),
                    (None, Ok(_) | Err(_)) => {}
                }
            }
            let view = self.runtime.view().clone();
            let mut cx = Context { view: &view, shared: &self.shared, links: &mut self.links, now, fx };
            self.verifications.run_due(&mut self.runtime, &mut cx);
            let own = self.markers.run_due(&mut cx);
            for (number, request) in own {
                self.append_markers(None, number, &request, now, fx);
            }
            let written = self.markers.take_written();
            if written.is_empty() && !self.runtime.has_replies() {
                break;
            }
            for (shard, id, producer) in written {
                self.gate.note_written(&id);
                self.runtime.notify(now, shard, Command::MarkersWritten { id, producer }, fx);
            }
        }
        self.get_producer_ids(fx);
    }

    /// The coordinators give out producer ids: there should always be some.
    fn get_producer_ids(&mut self, fx: &mut Effects) {
        if self.awaits_producer_ids || !self.runtime.has_shards() || !self.shared.producer_ids.is_empty() {
            return;
        }
        self.awaits_producer_ids = true;
        let command = ControllerCommand::AllocateProducerIds { broker: self.view().node.config.node_id };
        fx.send(MetadataMail::Command { from: Owner::Transactions, ticket: 0, command });
    }
}

/// The code for "try again": the coordinator or a leader is not there at the moment.
const UNAVAILABLE: ErrorCode = ErrorCode::CoordinatorNotAvailable;

#[cfg(test)]
mod tests;
