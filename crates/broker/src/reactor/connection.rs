//! Sends the responses of a connection in the order of its requests.

use super::Receiver;
use crate::monitoring::connected::Counted;
use crate::node::request::{EncodedFrame, RawRequest};
use crate::security::caller::Caller;
use crate::session::Session;
use base::Instant;
use bytes::Bytes;
use std::collections::VecDeque;
use std::sync::Arc;
use wire::{ApiKey, Str};

/// Requests of one connection that may wait for their replies. The shell stops reading beyond it.
pub const IN_FLIGHT_MAX: usize = 64;
/// What a request counts as, in bytes. A smaller produce request counts as its size, but at least as `WEIGHT_MIN`:
/// librdkafka sends one for each batch, and a flush round would otherwise cover little data.
const WEIGHT_MAX: usize = 128 << 10;
const WEIGHT_MIN: usize = 8 << 10;

/// One client's connection.
#[derive(Debug)]
pub(crate) struct Connection {
    /// The client, as of its latest request.
    caller: Arc<Caller>,
    /// For the metrics, if there is a socket.
    pub(crate) counted: Option<Counted>,
    /// Its login, on a listener that demands one.
    pub(crate) session: Option<Session>,
    /// What its response is for, if there is no socket.
    pub(crate) receiver: Option<Receiver>,
    /// Whether the log says already that the client uses an old record format.
    pub(crate) has_logged_old_records: bool,
    /// Whether the groups owner has to learn of its end.
    pub(crate) has_share_session: bool,
    /// Whether a job validates one of its requests.
    pub(crate) is_validating: bool,
    /// Frames that wait for the responses to earlier requests; at most those of one read.
    pub(crate) deferred: VecDeque<Bytes>,
    /// The slot of the oldest request whose response was not sent.
    first: u64,
    waiting: VecDeque<PendingResponse>,
    /// The sum of their weights.
    weight: usize,
}

/// A request without a response, or a response that waits for those before it.
#[derive(Debug)]
struct PendingResponse {
    arrival: Arrival,
    weight: usize,
    slot: Slot,
}

/// The API, version and time of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Arrival {
    /// The API key, which may be unknown.
    pub(crate) api_key: i16,
    pub(crate) version: i16,
    pub(crate) at: Instant,
}

#[derive(Debug)]
enum Slot {
    Empty,
    /// The request waits for the controller or for leaders, and is handled again afterwards.
    Retry(Box<RawRequest>),
    Ready(EncodedFrame),
}

impl Connection {
    pub(crate) fn new(caller: Caller) -> Self {
        Self {
            caller: Arc::new(caller),
            counted: None,
            session: None,
            receiver: None,
            has_logged_old_records: false,
            has_share_session: false,
            is_validating: false,
            deferred: VecDeque::new(),
            first: 0,
            waiting: VecDeque::new(),
            weight: 0,
        }
    }

    pub(crate) const fn caller(&self) -> &Arc<Caller> {
        &self.caller
    }

    /// The client that sends a request under this `client.id`, which it seldom changes.
    pub(crate) fn caller_as(&mut self, client_id: Option<&Str>) -> Arc<Caller> {
        if self.caller.client_id.as_ref() != client_id {
            self.change_caller(|caller| caller.client_id = client_id.map(Str::detached));
        }
        self.caller.clone()
    }

    /// Updates what is known about the client. Earlier requests keep the old values.
    pub(crate) fn change_caller(&mut self, change: impl FnOnce(&mut Caller)) {
        change(Arc::make_mut(&mut self.caller));
        if let Some(counted) = &mut self.counted {
            counted.change(&self.caller);
        }
    }

    /// Adds a message of a login, which has no version.
    pub(crate) fn open_slot(&mut self, api_key: i16, at: Instant) -> u64 {
        self.open(Arrival { api_key, version: 0, at }, WEIGHT_MAX)
    }

    /// Adds a request of so many bytes.
    pub(crate) fn open(&mut self, arrival: Arrival, bytes: usize) -> u64 {
        let is_produce = arrival.api_key == ApiKey::Produce.code();
        let weight = if is_produce { bytes.clamp(WEIGHT_MIN, WEIGHT_MAX) } else { WEIGHT_MAX };
        self.weight += weight;
        self.waiting.push_back(PendingResponse { arrival, weight, slot: Slot::Empty });
        self.first + self.waiting.len() as u64 - 1
    }

    /// Requests without a reply.
    pub(crate) fn in_flight(&self) -> usize {
        self.waiting.len()
    }

    /// True if the client may send another request.
    pub(crate) fn has_room(&self) -> bool {
        self.weight < IN_FLIGHT_MAX * WEIGHT_MAX && self.deferred.is_empty() && !self.is_validating
    }

    /// The API keys of the requests without a reply, oldest first.
    pub(crate) fn apis_in_flight(&self) -> impl Iterator<Item = i16> {
        self.waiting.iter().map(|waiting| waiting.arrival.api_key)
    }

    /// The position of a request among those in flight.
    fn place(&self, slot: u64) -> Option<usize> {
        usize::try_from(slot.checked_sub(self.first)?).ok()
    }

    fn slot(&mut self, slot: u64) -> Option<&mut Slot> {
        let at = self.place(slot)?;
        self.waiting.get_mut(at).map(|waiting| &mut waiting.slot)
    }

    /// A request without a response.
    pub(crate) fn arrival(&self, slot: u64) -> Option<Arrival> {
        self.waiting.get(self.place(slot)?).map(|waiting| waiting.arrival)
    }

    /// Keeps a request that is to be handled again.
    pub(crate) fn keep(&mut self, raw: RawRequest) {
        if let Some(place) = self.slot(raw.token.slot) {
            *place = Slot::Retry(Box::new(raw));
        }
    }

    /// Removes a request that was kept.
    pub(crate) fn take_kept(&mut self, slot: u64) -> Option<RawRequest> {
        let place = self.slot(slot)?;
        match core::mem::replace(place, Slot::Empty) {
            Slot::Retry(raw) => Some(*raw),
            other @ (Slot::Empty | Slot::Ready(_)) => {
                *place = other;
                None
            }
        }
    }

    /// Adds a response and returns all that can be sent now.
    pub(crate) fn complete(&mut self, slot: u64, response: EncodedFrame) -> Vec<(Arrival, EncodedFrame)> {
        if let Some(place) = self.slot(slot) {
            *place = Slot::Ready(response);
        }
        let mut ready = Vec::new();
        while let Some(PendingResponse { arrival, weight, slot: Slot::Ready(response) }) =
            self.waiting.front_mut()
        {
            self.weight -= *weight;
            ready.push((*arrival, core::mem::take(response)));
            self.waiting.pop_front();
            self.first += 1;
        }
        ready
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::Ipv4Addr;

    fn connection() -> Connection {
        Connection::new(Caller::new(Ipv4Addr::LOCALHOST.into(), "PLAINTEXT".into()))
    }

    #[test]
    fn responses_are_sent_in_the_order_of_requests() {
        let response = |text: &'static str| EncodedFrame::bytes(Bytes::from_static(text.as_bytes()));
        let mut connection = connection();
        let arrival = |at| Arrival { api_key: 3, version: 0, at: Instant::from_nanos(at) };
        let slots: Vec<u64> = (0..3).map(|at| connection.open(arrival(at), 100)).collect();
        assert!(connection.complete(slots[2], response("c")).is_empty());
        assert!(connection.complete(slots[1], response("b")).is_empty());
        let left: Vec<_> =
            connection.complete(slots[0], response("a")).iter().map(|(arrival, _)| *arrival).collect();
        assert_eq!(left, [arrival(0), arrival(1), arrival(2)]);
        assert_eq!(connection.in_flight(), 0);
        assert!(connection.complete(slots[0], response("late")).is_empty(), "a late reply is dropped");
    }

    #[test]
    fn more_requests_may_be_in_flight_if_they_are_small_produce_requests() {
        let limit = |api: ApiKey, bytes| {
            let mut connection = connection();
            let arrival = Arrival { api_key: api.code(), version: 0, at: Instant::from_nanos(0) };
            while connection.has_room() {
                connection.open(arrival, bytes);
            }
            let limit = connection.in_flight();
            connection.complete(0, EncodedFrame::default());
            assert!(connection.has_room());
            limit
        };
        assert_eq!(limit(ApiKey::Metadata, 100), 64);
        assert_eq!([100, 16 << 10, 1 << 20].map(|bytes| limit(ApiKey::Produce, bytes)), [1024, 512, 64]);
    }

    #[test]
    fn requests_share_their_caller_until_it_changes() {
        let mut connection = connection();
        let id = Str::from("a");
        let first = connection.caller_as(Some(&id));
        assert!(Arc::ptr_eq(&first, &connection.caller_as(Some(&id))));
        let second = connection.caller_as(Some(&"b".into()));
        assert_eq!((first.client_id.as_deref(), second.client_id.as_deref()), (Some("a"), Some("b")));
    }
}
