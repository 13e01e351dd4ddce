//! The lifecycle of this broker: it registers, replays the metadata up to its registration, is unfenced, and sends
//! heartbeats.

use super::Metadata;
use super::forwarding::{Payload, Requester};
use crate::node::view::Node;
use crate::owner::effects::{Effects, Level};
use crate::owner::mail::{Change, ReplicationMail};
use base::{BrokerId, Instant, Now, Rng, Span, Uuid, hit, planted};
use cluster::config::RegisteredSettings;
use cluster::controller::{self, Command, Heartbeat, StartedBroker};
use cluster::{Endpoint, Image};
use wire::ErrorCode;

/// The interval between attempts to register.
const RETRY: Span = Span::from_millis(500);

/// The phase of this broker's registration.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    /// Not registered. The next attempt is at this time.
    Starting(Instant),
    /// It waits for its registration.
    Registering,
    /// Registered in an epoch; it may still replay metadata.
    Registered(i64),
    /// Clients are served, in an epoch.
    Serving(i64),
}

/// This node as a broker of the cluster.
#[derive(Debug)]
pub(super) struct BrokerLifecycle {
    endpoints: Vec<Endpoint>,
    peer_listener: String,
    settings: RegisteredSettings,
    incarnation: Uuid,
    phase: Phase,
    next_heartbeat: Instant,
    /// The term of the last controller that was sent a heartbeat.
    heartbeat_term: u64,
    /// A heartbeat has no reply yet.
    awaits_heartbeat_reply: bool,
    /// The controlled shutdown.
    shutdown: Shutdown,
    /// This process was registered before: it may have written since the directory was closed.
    was_registered: bool,
}

/// The phase of a controlled shutdown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Shutdown {
    /// There is none.
    No,
    /// The followers copy the records that this broker has acknowledged.
    AwaitsFollowers,
    /// The next heartbeats request that other brokers take over leadership.
    Requested,
    /// This broker leads no partition any more. At this time it requests, again if necessary, that another member leads
    /// the quorum.
    HandsOver(Instant),
    /// Leadership is handed over, or no other node can take it.
    Done,
}

impl BrokerLifecycle {
    pub(super) fn new(endpoints: Vec<Endpoint>, node: &Node, rng: &mut Rng) -> Self {
        let peer_listener = node.config.listeners.for_peers().map(|listener| listener.name.clone());
        let first = || endpoints.first().map(|endpoint| endpoint.listener.clone());
        Self {
            peer_listener: peer_listener.or_else(first).unwrap_or_default(),
            endpoints,
            settings: RegisteredSettings::of(&node.fixed)
                .with_replication_listener(node.config.peers.replication_listener())
                .with_authenticated_clients(node.config.listeners.authenticates_clients()),
            incarnation: rng.uuid(),
            phase: Phase::Starting(Instant::ZERO),
            next_heartbeat: Instant::ZERO,
            heartbeat_term: 0,
            awaits_heartbeat_reply: false,
            shutdown: Shutdown::No,
            was_registered: false,
        }
    }

    pub(super) const fn is_serving(&self) -> bool {
        matches!(self.phase, Phase::Serving(_))
    }

    /// The epoch in which this broker is registered.
    pub(super) const fn epoch(&self) -> Option<i64> {
        match self.phase {
            Phase::Registered(epoch) | Phase::Serving(epoch) => Some(epoch),
            Phase::Starting(_) | Phase::Registering => None,
        }
    }

    /// True if this process is registered as far as these metadata go: they are not from before it started.
    pub(super) fn is_known_to(&self, image: &Image, id: BrokerId) -> bool {
        image.broker(id).is_some_and(|broker| broker.incarnation == self.incarnation)
    }
}

impl Metadata {
    /// True once clients may be served.
    #[must_use]
    pub fn is_serving(&self) -> bool {
        self.lifecycle.is_serving()
    }

    /// The broker epoch of this process.
    #[must_use]
    pub const fn broker_epoch(&self) -> Option<i64> {
        self.lifecycle.epoch()
    }

    /// Starts a controlled shutdown: other nodes take over the leadership of partitions and of the quorum before the
    /// process ends.
    pub(super) fn start_shutdown(&mut self, now: Now, fx: &mut Effects) {
        if self.lifecycle.shutdown != Shutdown::No {
            return;
        }
        hit!(controlled_shutdown_started);
        if self.quorum.is_alone() || !self.lifecycle.is_serving() {
            self.lifecycle.shutdown = Shutdown::Done;
        } else if !self.node.config.roles.broker {
            self.lifecycle.shutdown = Shutdown::HandsOver(now.mono);
        } else if planted!(A30) {
            self.request_other_leaders(now);
        } else {
            self.lifecycle.shutdown = Shutdown::AwaitsFollowers;
            fx.send(ReplicationMail::Shutdown);
        }
    }

    pub(super) fn request_other_leaders(&mut self, now: Now) {
        (self.lifecycle.shutdown, self.lifecycle.next_heartbeat) = (Shutdown::Requested, now.mono);
    }

    /// Requests that another member leads the quorum, until one does or there is none. The process ends only after the
    /// new leader is known here, because the request may not have been sent yet.
    pub(super) fn hand_over_quorum(&mut self, now: Now, fx: &mut Effects) {
        let Shutdown::HandsOver(due) = self.lifecycle.shutdown else { return };
        let leads = !self.quorum.progress().is_empty();
        if leads && now.mono < due {
            fx.wake(due);
        } else if leads && self.quorum.transfer_leadership() {
            self.lifecycle.shutdown = Shutdown::HandsOver(now.mono + RETRY);
            fx.wake(now.mono + RETRY);
        } else {
            self.lifecycle.shutdown = Shutdown::Done;
        }
    }

    /// True when the controlled shutdown is complete.
    #[must_use]
    pub fn has_shut_down(&self) -> bool {
        self.lifecycle.shutdown == Shutdown::Done
    }

    /// Registers this broker, and starts to serve once it is unfenced in the metadata here.
    pub(super) fn advance_registration(&mut self, now: Now, fx: &mut Effects) {
        let has_controller = self.controller.is_active() || self.controller_node().is_some();
        match self.lifecycle.phase {
            Phase::Starting(from) if from <= now.mono && has_controller => {
                if self.node.config.roles.broker {
                    self.send_registration(now, fx);
                } else if !self.handover.is_opening() {
                    self.start_serving(0, fx);
                }
            }
            Phase::Starting(from) if from > now.mono => fx.wake(from),
            Phase::Registered(epoch) if self.is_unfenced(epoch) && !self.handover.is_opening() => {
                self.start_serving(epoch, fx);
            }
            Phase::Starting(_) | Phase::Registering | Phase::Registered(_) | Phase::Serving(_) => {}
        }
        self.send_heartbeat_when_due(now, fx);
    }

    fn send_registration(&mut self, now: Now, fx: &mut Effects) {
        self.lifecycle.phase = Phase::Registering;
        let command = Command::RegisterBroker(StartedBroker {
            id: self.node.config.node_id,
            incarnation: self.lifecycle.incarnation,
            endpoints: self.lifecycle.endpoints.clone(),
            peer_listener: self.lifecycle.peer_listener.clone(),
            rack: self.node.config.rack.clone(),
            directories: vec![self.node.directory_id],
            settings: Some(self.lifecycle.settings.clone()),
            closed_in: self.closed_in(),
        });
        self.submit(now, Requester::Registration, Payload::Command(command), fx);
    }

    /// The epoch in which the directory was closed, if nothing was written since.
    fn closed_in(&self) -> i64 {
        self.shared.directories.clean_broker_epoch().filter(|_| !self.lifecycle.was_registered).unwrap_or(-1)
    }

    fn is_unfenced(&self, epoch: i64) -> bool {
        let own = self.committed.broker(self.node.config.node_id);
        own.is_some_and(|broker| broker.epoch == epoch && !broker.fenced)
    }

    fn start_serving(&mut self, epoch: i64, fx: &mut Effects) {
        self.lifecycle.phase = Phase::Serving(epoch);
        self.hand_over(Change::Serving, fx);
        fx.log(Level::Info, format!("Node {} serves", self.node.config.node_id));
        self.warn_of_all_settings(fx);
        self.warn_of_upgrade(fx);
        self.warn_of_initial_users(fx);
        self.warn_of_replication(fx);
        self.warn_if_grown(fx);
        let policy = self.node.config.authorizer.as_ref();
        if policy.is_some_and(|policy| policy.locks_everybody_out(&self.committed.acls)) {
            let text = "There are no ACLs and no super users, so that every request is denied: set super.users=User:NAME and restart the nodes";
            fx.log(Level::Warn, text.to_owned());
        }
    }

    /// Sends a heartbeat if one is due. A single node sends one only, to be unfenced.
    fn send_heartbeat_when_due(&mut self, now: Now, fx: &mut Effects) {
        let epoch = match self.lifecycle.phase {
            Phase::Registered(epoch) => epoch,
            Phase::Serving(epoch) if !self.quorum.is_alone() && self.node.config.roles.broker => epoch,
            Phase::Starting(_) | Phase::Registering | Phase::Serving(_) => return,
        };
        if self.lifecycle.awaits_heartbeat_reply || self.handover.is_stalled() {
            return;
        }
        // A fenced broker sends the next heartbeat as soon as it has replayed its registration.
        let is_fenced =
            matches!(self.lifecycle.phase, Phase::Registered(_)) && self.lifecycle.shutdown == Shutdown::No;
        // A broker that is unfenced gets partitions to lead: they have to be open.
        let is_opening = matches!(self.lifecycle.phase, Phase::Registered(_)) && self.handover.is_opening();
        let replayed = if is_opening { 0 } else { self.committed.index };
        let caught_up = i64::try_from(replayed).is_ok_and(|index| index >= epoch);
        // A new controller may hold back a registration until it has heard from a serving broker.
        let is_new = self.quorum.leader().is_some() && self.quorum.term() != self.lifecycle.heartbeat_term;
        if now.mono < self.lifecycle.next_heartbeat && !(is_fenced && caught_up) && !is_new {
            return fx.wake(self.lifecycle.next_heartbeat);
        }
        if is_new {
            self.lifecycle.heartbeat_term = self.quorum.term();
        }
        self.lifecycle.awaits_heartbeat_reply = true;
        self.lifecycle.next_heartbeat = now.mono + self.node.config.controller.broker_heartbeat_interval;
        let heartbeat = Heartbeat {
            broker: self.node.config.node_id,
            epoch,
            replayed,
            wants_fence: !matches!(self.lifecycle.shutdown, Shutdown::No | Shutdown::AwaitsFollowers),
            unverified: self.unverified(),
            load: self.shared.load(),
            traffic: self.shared.traffic(),
        };
        self.submit(now, Requester::Registration, Payload::Command(Command::Heartbeat(heartbeat)), fx);
    }

    /// Handles the reply to a registration or a heartbeat.
    pub(super) fn registration_reply(&mut self, now: Now, response: &controller::Reply, fx: &mut Effects) {
        match response {
            controller::Reply::Registered { epoch } => {
                self.lifecycle.phase = Phase::Registered(*epoch);
                self.lifecycle.was_registered = true;
                self.lifecycle.next_heartbeat = now.mono;
                fx.wake(now.mono);
            }
            controller::Reply::Heartbeat(alive) => {
                self.lifecycle.awaits_heartbeat_reply = false;
                if self.lifecycle.shutdown == Shutdown::Requested && alive.is_fenced {
                    self.lifecycle.shutdown = Shutdown::HandsOver(now.mono);
                }
                if alive.is_fenced {
                    // The next heartbeat is soon, but not at once: the broker has not caught up, or was fenced
                    // meanwhile.
                    self.lifecycle.next_heartbeat = self.lifecycle.next_heartbeat.min(now.mono + RETRY);
                }
                fx.wake(self.lifecycle.next_heartbeat);
            }
            controller::Reply::Done(Err(refusal)) => self.registration_refused(now, refusal, fx),
            other @ (controller::Reply::Done(Ok(()))
            | controller::Reply::Created(_)
            | controller::Reply::Deleted(_)
            | controller::Reply::Changed(_)
            | controller::Reply::AclsDeleted(_)
            | controller::Reply::ProducerIds { .. }
            | controller::Reply::Expired(_)
            | controller::Reply::Partitions(_)
            | controller::Reply::Elected(_)
            | controller::Reply::TrafficPlan(_)
            | controller::Reply::Delegation(_)
            | controller::Reply::Balanced { .. }) => {
                fx.log(Level::Error, format!("unexpected reply of the controller to a broker: {other:?}"));
            }
        }
    }

    fn registration_refused(&mut self, now: Now, refusal: &controller::Refusal, fx: &mut Effects) {
        let was_beating = core::mem::take(&mut self.lifecycle.awaits_heartbeat_reply);
        let is_unknown = refusal.code == ErrorCode::StaleBrokerEpoch;
        if was_beating && !is_unknown {
            return fx.wake(self.lifecycle.next_heartbeat);
        }
        if is_unknown {
            hit!(broker_registers_again);
        } else if refusal.code != ErrorCode::NotController {
            fx.log(Level::Error, format!("This broker cannot be registered: {}", refusal.message));
        }
        self.lifecycle.phase = Phase::Starting(now.mono + RETRY);
        fx.wake(now.mono + RETRY);
    }
}
