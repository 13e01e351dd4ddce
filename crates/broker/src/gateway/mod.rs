//! The gateway owner: sends Kafka requests of HTTP clients and SQL workers to any broker, this one included.
//!
//! A request is handled as if its client had sent it to that broker itself, so that the client's ACLs and quotas apply. Other
//! brokers get it in an envelope, as the controller gets forwarded requests. A request is sent at most once: its sender
//! decides whether to repeat it.

#[cfg(test)]
pub(crate) mod tests;

use crate::node::identity::Identity;
use crate::node::refusals::Refusals;
use crate::node::request::EncodedFrame;
use crate::node::view::View;
use crate::owner::effects::{Effects, Input, OwnerLoop};
use crate::owner::mail::{GatewayCall, GatewayError, GatewayMail, LocalRequest, Mail, ReactorMail, Target};
use crate::peer::{InFlight, LinkEvent, Links};
use crate::protocol::Rows;
use base::{BrokerId, Instant, Now, Rng, Span};
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, PoisonError};
use wire::envelope::EnvelopeResponse;
use wire::{Message as _, Reader};

/// How long another node may take to respond before the link to it is opened again. Requests have shorter timeouts.
const RESPONSE_TIMEOUT: Span = Span::from_secs(30);
/// How long an unused link stays open.
const IDLE_MAX: Span = Span::from_secs(60);

/// A broker and a [lane](GatewayCall::in_lane). Each has a link of its own, because a link responds in order.
type Route = (BrokerId, u64);

/// A request without a response.
#[derive(Debug)]
struct Waiting {
    call: GatewayCall,
    deadline: Instant,
    to: Route,
    /// The version in which it was sent.
    version: i16,
}

/// The owner of requests that HTTP clients send to brokers.
#[derive(Debug)]
pub(crate) struct Gateway {
    /// Views are not mailed to this owner, so that it does nothing while there are no requests.
    latest_view: Arc<Mutex<Arc<View>>>,
    refusals: Arc<Refusals>,
    rows: Rows,
    own: BrokerId,
    reactors: u16,
    links: Links<Route>,
    /// When each link was used last.
    used: BTreeMap<Route, Instant>,
    /// Bounded by the connections of the HTTP listeners, and by the requests that one HTTP request leads to.
    waiting: BTreeMap<u64, Waiting>,
    deadlines: BTreeSet<(Instant, u64)>,
    /// Requests that are sent once there is a link.
    unsent: BTreeSet<(Route, u64)>,
    in_flight: InFlight<u64, Route>,
    last: u64,
}

impl OwnerLoop for Gateway {
    fn handle(&mut self, now: Now, input: Input, fx: &mut Effects) {
        match input {
            Input::Mail(Mail::Gateway(mail)) => match mail {
                GatewayMail::Call(call) => self.add(call, now.mono, fx),
                GatewayMail::Done { number, response } => self.responded(number, response),
            },
            Input::LinkUp { link } => self.links.connected(now.mono, link, fx),
            Input::LinkFrame { link, frame } => {
                let event = self.links.frame(now.mono, link, &frame, fx);
                if let Some(LinkEvent::Down { to, .. }) = &event
                    && let Some((address, why)) = self.links.refusal(*to)
                {
                    self.refusals.note(&address.host, address.port, why.to_owned());
                }
                self.link_event(now.mono, event, fx);
            }
            Input::LinkDown { link, reason } => {
                let event = self.links.down(now.mono, link, reason, fx);
                self.link_event(now.mono, event, fx);
            }
            Input::Tick => {}
            Input::Mail(_)
            | Input::JobDone(_)
            | Input::Connected { .. }
            | Input::Frame { .. }
            | Input::Closed { .. } => fx.fatal = Some("the gateway was sent another owner's input".into()),
        }
        for event in self.links.tick(now.mono, fx) {
            self.link_event(now.mono, Some(event), fx);
        }
        self.expire(now.mono, fx);
    }
}

impl Gateway {
    pub(crate) fn new(
        latest_view: Arc<Mutex<Arc<View>>>,
        refusals: Arc<Refusals>,
        rows: Rows,
        reactors: u16,
        identity: Identity,
        rng: Rng,
    ) -> Self {
        Self {
            latest_view,
            refusals,
            rows,
            own: identity.node,
            reactors,
            links: Links::new(identity, rng),
            used: BTreeMap::new(),
            waiting: BTreeMap::new(),
            deadlines: BTreeSet::new(),
            unsent: BTreeSet::new(),
            in_flight: InFlight::new(RESPONSE_TIMEOUT),
            last: 0,
        }
    }

    fn view(&self) -> Arc<View> {
        self.latest_view.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    fn add(&mut self, call: GatewayCall, now: Instant, fx: &mut Effects) {
        self.last += 1;
        let (number, deadline, view) = (self.last, now + call.timeout, self.view());
        let to = match &call.target {
            Target::Own => self.own,
            Target::Broker(id) => *id,
            // Without a coordinator, this broker answers with the error for it.
            Target::Group(group) => {
                view.group_partition(group).and_then(|(_, state)| state.leader).unwrap_or(self.own)
            }
        };
        let route = (to, call.lane);
        self.waiting.insert(number, Waiting { call, deadline, to: route, version: 0 });
        self.deadlines.insert((deadline, number));
        if to == self.own {
            return self.send_here(number, fx);
        }
        match view.peer_address(to).filter(|_| view.image.serves(to)) {
            Some(address) => {
                self.links.ensure(route, &address, fx);
                self.used.insert(route, now);
                self.unsent.insert((route, number));
                self.send_unsent(route, now, fx);
            }
            None => self.finish(number, Err(GatewayError::Unavailable(to))),
        }
    }

    /// Passes a request to a reactor of this node.
    fn send_here(&mut self, number: u64, fx: &mut Effects) {
        let Some(waiting) = self.waiting.get_mut(&number) else { return };
        let call = &waiting.call;
        let frame = self.rows.client(call.key.code()).and_then(|row| call.encode(&row.served));
        let Some((version, frame)) = frame else {
            return self.finish(number, Err(GatewayError::Unsupported(self.own)));
        };
        waiting.version = version;
        let request = LocalRequest { number, caller: waiting.call.caller.clone(), frame };
        // A fetch session belongs to one reactor.
        let turn = if waiting.call.lane == 0 { number } else { waiting.call.lane };
        let reactor = u16::try_from(turn % u64::from(self.reactors.max(1))).unwrap_or(0);
        fx.send_to_reactor(reactor, ReactorMail::Run(request));
    }

    fn send_unsent(&mut self, to: Route, now: Instant, fx: &mut Effects) {
        if !self.links.is_up(to) {
            return;
        }
        let unsent = self.unsent.extract_if((to, 0)..=(to, u64::MAX), |_| true);
        for (_, number) in unsent.collect::<Vec<_>>() {
            if let Err(error) = self.send_there(to, number, now, fx) {
                self.finish(number, Err(error));
            }
        }
    }

    fn send_there(
        &mut self,
        to: Route,
        number: u64,
        now: Instant,
        fx: &mut Effects,
    ) -> Result<(), GatewayError> {
        let Some(waiting) = self.waiting.get_mut(&number) else { return Ok(()) };
        let call = &waiting.call;
        let served = self.links.served(to, call.key).ok_or(GatewayError::Unsupported(to.0))?;
        let (version, frame) = call.encode(served).ok_or(GatewayError::Unsupported(to.0))?;
        let envelope = call.caller.envelop_frame(frame).map_err(|_| GatewayError::Malformed(to.0))?;
        waiting.version = version;
        let sent = self.links.send_request(to, &envelope, fx).ok_or(GatewayError::Unsupported(to.0))?;
        self.in_flight.add(to, sent, number, now);
        Ok(())
    }

    // --- responses ---

    /// A reactor of this node has handled a request, or could not read it.
    fn responded(&mut self, number: u64, response: Option<EncodedFrame>) {
        let body = response.and_then(|response| response.into_body());
        self.finish(number, body.ok_or(GatewayError::Malformed(self.own)));
    }

    fn link_event(&mut self, now: Instant, event: Option<LinkEvent<Route>>, fx: &mut Effects) {
        match event {
            Some(LinkEvent::Up { to, peer }) if peer.node != to.0 => {
                let down = self.links.reconnect(now, to, fx);
                self.link_event(now, Some(down), fx);
            }
            Some(LinkEvent::Up { to, .. }) => self.send_unsent(to, now, fx),
            Some(LinkEvent::Down { to, .. }) => self.lost(to),
            Some(LinkEvent::Response { to, number, version, mut body }) => {
                if let Some(number) = self.in_flight.remove(to, u64::from(number.unsigned_abs())) {
                    self.finish(number, unwrap(to.0, version, &mut body));
                }
            }
            None => {}
        }
    }

    /// Requests over a lost link may have been carried out, and are not repeated.
    fn lost(&mut self, to: Route) {
        let unsent = self.unsent.extract_if((to, 0)..=(to, u64::MAX), |_| true).map(|(_, number)| number);
        let lost: Vec<u64> = unsent.chain(self.in_flight.remove_all(to)).collect();
        for number in lost {
            self.finish(number, Err(GatewayError::Unavailable(to.0)));
        }
    }

    /// Passes the response to the sender of the request, unless that was given up.
    fn finish(&mut self, number: u64, frame: Result<Bytes, GatewayError>) {
        let Some(Waiting { call, deadline, version, .. }) = self.waiting.remove(&number) else { return };
        self.deadlines.remove(&(deadline, number));
        call.finish(version, frame);
    }

    fn expire(&mut self, now: Instant, fx: &mut Effects) {
        while let Some((at, number)) = self.deadlines.first().copied()
            && at <= now
        {
            let to = self.waiting.get(&number).map_or((self.own, 0), |waiting| waiting.to);
            self.unsent.remove(&(to, number));
            self.deadlines.pop_first();
            self.finish(number, Err(GatewayError::Unavailable(to.0)));
        }
        for unresponsive in self.in_flight.expire(now, &mut self.links, fx) {
            self.lost(unresponsive);
        }
        let idle: Vec<Route> =
            self.used.extract_if(.., |_, used| *used + IDLE_MAX <= now).map(|(id, _)| id).collect();
        for id in idle {
            self.links.close(id, fx);
            self.lost(id);
        }
        let next = self.deadlines.first().map(|(at, _)| *at);
        let idle = self.used.values().min().map(|used| *used + IDLE_MAX);
        if let Some(at) = next.into_iter().chain(idle).min() {
            fx.wake(at);
        }
    }
}

/// The response in an envelope. Nodes of earlier versions refuse most requests in envelopes.
fn unwrap(to: BrokerId, version: i16, body: &mut Reader) -> Result<Bytes, GatewayError> {
    let envelope = EnvelopeResponse::decode(body, version).map_err(|_| GatewayError::Malformed(to))?;
    match envelope {
        EnvelopeResponse { error_code: 0, response_data: Some(data), .. } => Ok(data),
        EnvelopeResponse { .. } => Err(GatewayError::Unsupported(to)),
    }
}
