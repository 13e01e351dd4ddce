//! Links to other nodes. A link starts with a login if the listener demands one, and a hello. It is opened again when it
//! is lost.
//!
//! A link is identified by its target (`K`). An address is not an identity: the node there identifies itself, and the
//! link is closed if it belongs to another cluster. Requests over a lost link have no response. The owner gets a
//! [`LinkEvent::Down`] and sends them again over the next link.

mod login;

use crate::node::identity::{Address, Identity, MIXED_RELEASES};
use crate::owner::effects::{Dial, Effects, Input, Level, LinkFailure, LinkId};
use auth::sasl::Client;
use auth::sasl::scram::SaltedPassword;
use base::{BrokerId, Instant, Rng, Span, Uuid, hit, planted};
use bytes::Bytes;
use core::ops::RangeInclusive;
use quorum::lineage::{self, Relation};
use std::collections::{BTreeMap, BTreeSet};
use wire::frame::{decode_response_head, encode_request};
use wire::peer_hello::{PeerApi, PeerHelloRequest, PeerHelloResponse};
use wire::{ApiKey, Message, Reader, Request, Str};

/// The pause after a first failure; it doubles with each further one.
const BACKOFF_MIN: Span = Span::from_millis(20);
/// The longest pause.
const BACKOFF_MAX: Span = Span::from_millis(500);
/// A link that was up for this long is opened again at once after a failure. A shorter one is not, so that two nodes do
/// not reconnect in a loop.
const STABLE_AFTER: Span = Span::from_millis(500);
/// How long the response to a hello may take. A process that has ended since the link was opened sends none.
const HELLO_TIMEOUT: Span = Span::from_secs(1);
/// A refusal that repeats is logged once in so many attempts.
const REFUSALS_PER_LINE: u32 = 60;

/// The node at the other end of a link.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct PeerIdentity {
    /// Zero if it belongs to none yet.
    pub(crate) cluster_id: Uuid,
    pub(crate) node: BrokerId,
    pub(crate) directory: Uuid,
}

/// An event of a link.
#[derive(Debug)]
pub(crate) enum LinkEvent<K> {
    /// The link is up, to this node.
    Up { to: K, peer: PeerIdentity },
    /// The link was lost or could not be opened. If `was_up`, requests may have been sent over it.
    Down { to: K, reason: LinkFailure, was_up: bool },
    /// The response to the request with this correlation id.
    Response { to: K, number: i32, version: i16, body: Reader },
}

#[derive(Debug)]
enum State {
    /// It is opened again at this time.
    Backoff(Instant),
    Connecting,
    /// It is closed at this time if the login is not over.
    LoggingIn(Instant, Box<Client>),
    /// It is closed at this time if there is no response.
    AwaitingHello(Instant),
    /// It is up since this time.
    Up(Instant),
}

#[derive(Debug)]
struct Link {
    id: LinkId,
    address: Address,
    state: State,
    /// Failures in a row.
    failures: u32,
    /// Requests without a response, by correlation id: their API and version.
    in_flight: BTreeMap<i32, (ApiKey, i16)>,
    /// The deadline of a hello that was sent to check the link.
    hello_deadline: Option<Instant>,
    /// Its address has changed while it was up. It is opened again at the next tick.
    is_outdated: bool,
    /// It only tries whether this node is accepted.
    is_probe: bool,
    /// Why the other node has refused it last time.
    refusal: Option<String>,
    /// What SCRAM has derived for an earlier login.
    salted: Option<SaltedPassword>,
    /// The id that the other end gives its cluster, if that is not the one of the quorum.
    cluster_name: Option<String>,
    /// The versions of each API that the other end serves.
    api_versions: BTreeMap<i16, RangeInclusive<i16>>,
}

/// The links of one owner.
#[derive(Debug)]
pub(crate) struct Links<K> {
    own: Identity,
    links: BTreeMap<K, Link>,
    by_id: BTreeMap<LinkId, K>,
    /// Deadlines of the links.
    due: BTreeSet<(Instant, K)>,
    next_link: u64,
    next_number: i32,
    rng: Rng,
}

impl<K: Copy + Ord + std::fmt::Debug> Links<K> {
    pub(crate) fn new(own: Identity, rng: Rng) -> Self {
        Self {
            own,
            links: BTreeMap::new(),
            by_id: BTreeMap::new(),
            due: BTreeSet::new(),
            next_link: 0,
            next_number: 0,
            rng,
        }
    }

    /// The same for an owner that has other links already.
    pub(crate) fn second(own: Identity, rng: Rng) -> Self {
        Self { next_link: 1 << 63, ..Self::new(own, rng) }
    }

    /// The same for its third set.
    pub(crate) fn third(own: Identity, rng: Rng) -> Self {
        Self { next_link: 1 << 62, ..Self::new(own, rng) }
    }

    /// Opens a link that only tests authentication, unless there is one.
    pub(crate) fn probe(&mut self, to: K, address: &Address, fx: &mut Effects) {
        self.ensure(to, address, fx);
        self.links.entry(to).and_modify(|link| link.is_probe = true);
    }

    /// Opens a link to `to` at `address`, unless there is one.
    pub(crate) fn ensure(&mut self, to: K, address: &Address, fx: &mut Effects) {
        match self.links.get_mut(&to) {
            Some(link) if link.address == *address => {}
            Some(link) if link.address.route != address.route && matches!(link.state, State::Up(_)) => {
                // The other node runs, and requests may be in flight: the owner needs the event to send them again.
                (link.address, link.is_outdated) = (address.clone(), true);
                self.due.insert((Instant::ZERO, to));
                fx.wake(Instant::ZERO);
            }
            Some(_) => {
                self.close(to, fx);
                self.open(to, address.clone(), fx);
            }
            None => self.open(to, address.clone(), fx),
        }
    }

    /// Closes a link for good.
    pub(crate) fn close(&mut self, to: K, fx: &mut Effects) {
        let Some(link) = self.links.remove(&to) else { return };
        self.by_id.remove(&link.id);
        self.due.retain(|(_, other)| *other != to);
        if !matches!(link.state, State::Backoff(_)) {
            fx.close_links.push(link.id);
        }
    }

    /// The targets of all links, up or not.
    pub(crate) fn targets(&self) -> impl Iterator<Item = K> + '_ {
        self.links.keys().copied()
    }

    /// True if there is a link to this target, up or not.
    pub(crate) fn contains(&self, to: K) -> bool {
        self.links.contains_key(&to)
    }

    /// True once the hello was answered.
    pub(crate) fn is_up(&self, to: K) -> bool {
        self.links.get(&to).is_some_and(|link| matches!(link.state, State::Up(_)))
    }

    /// The address of a link, and why it was refused if it was.
    pub(crate) fn describe(&self, to: K) -> String {
        let Some(Link { address, refusal, .. }) = self.links.get(&to) else { return String::new() };
        refusal
            .as_ref()
            .map_or_else(|| address.to_string(), |refusal| format!("{address} (refused: {refusal})"))
    }

    /// The address of a link that was refused, and the reason.
    pub(crate) fn refusal(&self, to: K) -> Option<(&Address, &str)> {
        self.links.get(&to).and_then(|link| Some((&link.address, link.refusal.as_deref()?)))
    }

    /// The id that the other end gives its cluster, if that is not the one of the quorum.
    pub(crate) fn cluster_name(&self, to: K) -> Option<&str> {
        self.links.get(&to)?.cluster_name.as_deref()
    }

    /// The versions of an API that the other end serves.
    pub(crate) fn served(&self, to: K, key: ApiKey) -> Option<&RangeInclusive<i16>> {
        self.links.get(&to)?.api_versions.get(&key.code())
    }

    /// Sends a request in the newest version that both ends support, and returns its correlation id. `None` if the link
    /// is not up or the request cannot be encoded.
    pub(crate) fn send_request<R: Request>(&mut self, to: K, request: &R, fx: &mut Effects) -> Option<i32> {
        let (number, version) = self.send(to, request, fx)?;
        self.links.get_mut(&to)?.in_flight.insert(number, (R::KEY, version));
        Some(number)
    }

    /// Sends a request without a response. `None` if the link is not up or the request cannot be encoded.
    pub(crate) fn send_one_way<R: Request>(&mut self, to: K, request: &R, fx: &mut Effects) -> Option<i32> {
        self.send(to, request, fx).map(|(number, _)| number)
    }

    fn send<R: Request>(&mut self, to: K, request: &R, fx: &mut Effects) -> Option<(i32, i16)> {
        let link = self.links.get(&to).filter(|link| matches!(link.state, State::Up(_)))?;
        let Some(version) = newest_common(&R::VERSIONS, link.api_versions.get(&(R::KEY as i16))) else {
            hit!(link_api_not_supported);
            fx.log(Level::Warn, format!("The node at {} does not support {:?} yet", link.address, R::KEY));
            return None;
        };
        self.next_number = self.next_number.wrapping_add(1).max(1);
        match encode_request(self.next_number, Some(&Str::from("ottla")), version, request) {
            Ok(encoded) => {
                fx.sends.push((link.id, encoded.bytes));
                Some((self.next_number, version))
            }
            Err(error) => {
                fx.log(Level::Error, format!("a request to {to:?} cannot be encoded: {error:?}"));
                None
            }
        }
    }

    /// Handles an input, if it is about one of these links.
    pub(crate) fn handle(&mut self, now: Instant, input: &Input, fx: &mut Effects) -> Option<LinkEvent<K>> {
        match input {
            Input::LinkUp { link } => {
                self.connected(now, *link, fx);
                None
            }
            Input::LinkFrame { link, frame } => self.frame(now, *link, frame, fx),
            Input::LinkDown { link, reason } => self.down(now, *link, *reason, fx),
            Input::Connected { .. }
            | Input::Frame { .. }
            | Input::Closed { .. }
            | Input::Mail(_)
            | Input::JobDone(_)
            | Input::Tick => None,
        }
    }

    /// A link was opened: begins its login, or sends a hello.
    pub(crate) fn connected(&mut self, now: Instant, id: LinkId, fx: &mut Effects) {
        let Some(to) = self.by_id.get(&id).copied() else { return };
        if !self.begin_login(now, to, fx) {
            self.await_hello(now, to, fx);
        }
    }

    fn await_hello(&mut self, now: Instant, to: K, fx: &mut Effects) {
        self.send_hello(to, fx);
        let Some(link) = self.links.get_mut(&to) else { return };
        link.state = State::AwaitingHello(now + HELLO_TIMEOUT);
        self.due.insert((now + HELLO_TIMEOUT, to));
        fx.wake(now + HELLO_TIMEOUT);
    }

    /// Sends a hello over all links again. The other end may have lost power, which an idle link does not show; it has
    /// then forgotten this node.
    pub(crate) fn send_hellos(&mut self, now: Instant, fx: &mut Effects) {
        let is_quiet = |link: &Link| matches!(link.state, State::Up(_)) && link.hello_deadline.is_none();
        let quiet: Vec<K> = self.links.iter().filter(|(_, link)| is_quiet(link)).map(|(to, _)| *to).collect();
        for to in quiet {
            self.send_hello(to, fx);
            let Some(link) = self.links.get_mut(&to) else { continue };
            link.hello_deadline = Some(now + HELLO_TIMEOUT);
            self.due.insert((now + HELLO_TIMEOUT, to));
            fx.wake(now + HELLO_TIMEOUT);
        }
    }

    fn send_hello(&mut self, to: K, fx: &mut Effects) {
        let probe = self.links.get(&to).filter(|link| link.is_probe).map(|_| Bytes::new());
        self.send_hello_with(to, PeerHelloRequest { probe, ..PeerHelloRequest::default() }, fx);
    }

    /// Sends a hello with the tagged fields of `extra`. On a probe that is up, its response is a [`LinkEvent::Response`].
    pub(crate) fn send_hello_with(&mut self, to: K, extra: PeerHelloRequest, fx: &mut Effects) {
        let Identity { cluster_id, node, directory, address, is_controller, .. } = &self.own;
        let hello = PeerHelloRequest {
            cluster_id: *cluster_id,
            node_id: node.0,
            directory_id: *directory,
            host: address.host.as_str().into(),
            port: address.port,
            is_controller: *is_controller,
            level: cluster::LEVEL_17,
            ..extra
        };
        self.send_opening(to, 0, &hello, fx);
    }

    /// Sends a request that does not wait for the link to be up.
    fn send_opening<R: Request>(&mut self, to: K, version: i16, request: &R, fx: &mut Effects) {
        self.next_number = self.next_number.wrapping_add(1).max(1);
        let Some(link) = self.links.get_mut(&to) else { return };
        if let Ok(encoded) = encode_request(self.next_number, Some(&Str::from("ottla")), version, request) {
            link.in_flight.insert(self.next_number, (R::KEY, version));
            fx.sends.push((link.id, encoded.bytes));
        }
    }

    /// Handles a frame from a link.
    pub(crate) fn frame(
        &mut self,
        now: Instant,
        id: LinkId,
        frame: &Bytes,
        fx: &mut Effects,
    ) -> Option<LinkEvent<K>> {
        let to = self.by_id.get(&id).copied()?;
        let link = self.links.get_mut(&to)?;
        let Some((number, key, version, body)) = match_response(frame, &mut link.in_flight) else {
            hit!(link_response_unexpected);
            fx.log(Level::Warn, format!("Link to {}: a response has no request", link.address));
            return Some(self.fail(now, to, LinkFailure::Lost, true, fx));
        };
        if matches!(link.state, State::LoggingIn(..)) {
            let refusal = self.login_response(now, to, (key, body), fx).err()?;
            return Some(self.refused(now, to, refusal, fx));
        }
        if key != ApiKey::PeerHello {
            return Some(LinkEvent::Response { to, number, version, body });
        }
        let (is_probe, was_up) = (link.is_probe, self.is_up(to));
        match self.hello_response(now, to, body.clone(), fx) {
            Ok(_) if was_up => is_probe.then_some(LinkEvent::Response { to, number, version, body }),
            Ok(peer) => Some(LinkEvent::Up { to, peer }),
            Err(reason) => Some(self.refused(now, to, reason, fx)),
        }
    }

    fn refused(&mut self, now: Instant, to: K, reason: String, fx: &mut Effects) -> LinkEvent<K> {
        hit!(link_refused);
        if let Some(link) = self.links.get_mut(&to) {
            if link.refusal.as_ref() != Some(&reason) || link.failures.is_multiple_of(REFUSALS_PER_LINE) {
                fx.log(Level::Warn, format!("Link to {} refused: {reason}", link.address));
            }
            link.refusal = Some(reason);
        }
        self.fail(now, to, LinkFailure::Lost, true, fx)
    }

    fn hello_response(
        &mut self,
        now: Instant,
        to: K,
        mut body: Reader,
        fx: &mut Effects,
    ) -> Result<PeerIdentity, String> {
        let hello = PeerHelloResponse::decode(&mut body, 0).map_err(|error| error.to_string())?;
        if hello.error_code != 0 {
            self.check_lineage(to, hello.cluster_id, fx)?;
            let message = hello.error_message.map(|text| text.as_str().to_owned());
            return Err(message.unwrap_or_else(|| format!("error {}", hello.error_code)));
        }
        let (own, theirs) = (self.own.cluster_id, hello.cluster_id);
        if own != theirs && !own.is_zero() && !theirs.is_zero() && !planted!(E12) {
            return Err(format!("it belongs to cluster {theirs}, and this node to {own}"));
        }
        if self.own.is_migrating && hello.level == 0 {
            return Err(MIXED_RELEASES.to_owned());
        }
        if let Some(link) = self.links.get_mut(&to) {
            if !matches!(link.state, State::Up(_)) {
                link.state = State::Up(now);
            }
            (link.hello_deadline, link.refusal) = (None, None);
            link.cluster_name = hello.cluster_name.map(|name| String::from_utf8_lossy(&name).into_owned());
            let range = |api: PeerApi| (api.api_key, api.min_version..=api.max_version);
            link.api_versions = hello.apis.into_iter().map(range).collect();
        }
        Ok(PeerIdentity { cluster_id: theirs, node: BrokerId(hello.node_id), directory: hello.directory_id })
    }

    /// Explains a refusal between a recovered quorum and the one that it replaces. A node of the earlier one ends, because it
    /// would accept writes that the cluster never gets.
    fn check_lineage(&self, to: K, theirs: Uuid, fx: &mut Effects) -> Result<(), String> {
        let remedy = |quorum: Uuid| {
            format!(
                "run `ottla cluster recover DIR --join {quorum}` on its data directory to keep its replicas, or start it with an empty one"
            )
        };
        match lineage::relation(theirs, self.own.cluster_id) {
            Relation::Successor => {
                hit!(replaced_member_ends);
                let address = self.links.get(&to).map(|link| link.address.to_string()).unwrap_or_default();
                fx.fatal = Some(format!(
                    "the quorum was recovered without this node, as the node at {address} reports, so this node cannot continue with its old metadata: {}",
                    remedy(theirs)
                ));
                Err("its quorum has replaced that of this node".to_owned())
            }
            Relation::Predecessor => {
                Err(format!("it has metadata from before the recovery of the quorum: stop it, and {}", remedy(self.own.cluster_id)))
            }
            Relation::Sibling => Err(
                "the quorum was recovered separately on that node and on this one: keep one cluster, and start the nodes of the other with empty data directories".to_owned(),
            ),
            Relation::Same | Relation::Unrelated => Ok(()),
        }
    }

    /// Handles the failure of a link.
    pub(crate) fn down(
        &mut self,
        now: Instant,
        id: LinkId,
        reason: LinkFailure,
        fx: &mut Effects,
    ) -> Option<LinkEvent<K>> {
        let to = self.by_id.get(&id).copied()?;
        Some(self.fail(now, to, reason, false, fx))
    }

    /// Closes a link that does not respond, and opens it again.
    pub(crate) fn reconnect(&mut self, now: Instant, to: K, fx: &mut Effects) -> LinkEvent<K> {
        self.fail(now, to, LinkFailure::Lost, true, fx)
    }

    fn fail(
        &mut self,
        now: Instant,
        to: K,
        reason: LinkFailure,
        closes: bool,
        fx: &mut Effects,
    ) -> LinkEvent<K> {
        let Some(link) = self.links.get_mut(&to) else {
            return LinkEvent::Down { to, reason, was_up: false };
        };
        let was_up = matches!(link.state, State::Up(_));
        let was_stable = matches!(link.state, State::Up(since) if now.since(since) >= STABLE_AFTER);
        if was_stable {
            link.failures = 0;
        }
        self.by_id.remove(&link.id);
        if closes {
            fx.close_links.push(link.id);
        }
        link.in_flight.clear();
        (link.hello_deadline, link.is_outdated) = (None, false);
        // A link that was stable is opened again at once: if that is refused, the process has ended.
        let pause = if was_stable { Span::ZERO } else { backoff(link.failures, &mut self.rng) };
        link.failures += 1;
        link.state = State::Backoff(now + pause);
        self.due.insert((now + pause, to));
        fx.wake(now + pause);
        LinkEvent::Down { to, reason, was_up }
    }

    /// Opens links again when it is time, and closes those without a response to the hello.
    pub(crate) fn tick(&mut self, now: Instant, fx: &mut Effects) -> Vec<LinkEvent<K>> {
        let mut events = Vec::new();
        while let Some((at, to)) = self.due.first().copied()
            && at <= now
        {
            self.due.pop_first();
            let Some(link) = self.links.get_mut(&to) else { continue };
            match link.state {
                State::Backoff(until) if until <= now => self.dial(to, fx),
                State::AwaitingHello(until) | State::LoggingIn(until, _) if until <= now => {
                    hit!(link_hello_timed_out);
                    events.push(self.fail(now, to, LinkFailure::Lost, true, fx));
                }
                State::Up(_) if link.is_outdated => {
                    events.push(self.fail(now, to, LinkFailure::Lost, true, fx))
                }
                State::Up(_) if link.hello_deadline.is_some_and(|until| until <= now) => {
                    hit!(link_without_hello_response);
                    events.push(self.fail(now, to, LinkFailure::Lost, true, fx));
                }
                State::Backoff(_)
                | State::LoggingIn(..)
                | State::AwaitingHello(_)
                | State::Connecting
                | State::Up(_) => {}
            }
        }
        if let Some((at, _)) = self.due.first() {
            fx.wake(*at);
        }
        events
    }

    fn open(&mut self, to: K, address: Address, fx: &mut Effects) {
        let (id, in_flight) = (LinkId(0), BTreeMap::new());
        let link = Link {
            id,
            address,
            state: State::Connecting,
            failures: 0,
            in_flight,
            hello_deadline: None,
            is_outdated: false,
            is_probe: false,
            refusal: None,
            salted: None,
            cluster_name: None,
            api_versions: BTreeMap::new(),
        };
        self.links.insert(to, link);
        self.dial(to, fx);
    }

    fn dial(&mut self, to: K, fx: &mut Effects) {
        let Some(link) = self.links.get_mut(&to) else { return };
        self.next_link += 1;
        link.id = LinkId(self.next_link);
        link.state = State::Connecting;
        self.by_id.insert(link.id, to);
        let Address { host, port, route } = link.address.clone();
        fx.dials.push(Dial { link: link.id, host, port, route });
    }
}

/// An exponential backoff with jitter.
fn backoff(failures: u32, rng: &mut Rng) -> Span {
    let doubled = (BACKOFF_MIN * (1 << failures.min(10))).min(BACKOFF_MAX).as_nanos() / 1_000;
    Span::from_micros(rng.between(doubled / 2, doubled))
}

/// The newest version that both ends support.
fn newest_common(own: &RangeInclusive<i16>, theirs: Option<&RangeInclusive<i16>>) -> Option<i16> {
    let version = *own.end().min(theirs?.end());
    (own.contains(&version) && theirs?.contains(&version)).then_some(version)
}

/// Finds the request that a response belongs to, and decodes the header.
fn match_response(
    frame: &Bytes,
    in_flight: &mut BTreeMap<i32, (ApiKey, i16)>,
) -> Option<(i32, ApiKey, i16, Reader)> {
    let number = i32::from_be_bytes(*frame.first_chunk()?);
    let (key, version) = in_flight.remove(&number)?;
    let mut body = Reader::new(frame.clone());
    decode_response_head(&mut body, key, version).ok()?;
    Some((number, key, version, body))
}

#[cfg(test)]
mod tests;
