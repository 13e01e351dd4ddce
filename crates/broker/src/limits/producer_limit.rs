//! The node's limit of producer ids (`docs/internals/design/requests.md`).
//!
//! A partition tracks each idempotent producer for a day. At the limit, the node evicts idle producers early, and
//! throttles the clients that keep creating ids. It never evicts an active producer, and so can exceed the limit.

use crate::monitoring::connected::label;
use crate::security::caller::Caller;
use base::{Instant, ProducerId, Span, TopicId};
use seglog::producer::CROWDED_FROM;
use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::net::IpAddr;
use std::sync::atomic::{AtomicU64, AtomicUsize};
use std::sync::{Mutex, MutexGuard, PoisonError};

/// A client churns if it has used this many new ids within the window.
const CHURN_IDS: usize = 100;
const CHURN_WINDOW: Span = Span::from_secs(600);
/// The maximum number of tracked clients. Any others share one overflow entry.
const CLIENTS_MAX: usize = 4_096;
/// The maximum number of tracked client ids per user and host, because they may be random.
const CLIENT_IDS_MAX: usize = 64;
/// A churning client may add so many ids to a topic unthrottled. Applications whose client ids look alike usually
/// differ in their topics.
const TOPIC_IDS_FREE: usize = 10;
/// The maximum number of tracked topics per churning client. Any others are throttled.
const TOPICS_MAX: usize = 64;
/// The clients that are named in findings and metrics.
const NAMED_MAX: usize = 5;
/// Three times the longest default of `delivery.timeout.ms`, within which a producer retries a batch.
pub(crate) const IDLE_MIN: Span = Span::from_secs(900);
/// At the limit, all churning clients together add a producer to a partition this often.
const PACE: Span = Span::from_millis(50);
/// A request that would wait longer is refused, because it occupies a connection and memory.
const DELAY_MAX: Span = Span::from_secs(10);

const _: () = assert!(
    CROWDED_FROM as u64 + IDLE_MIN.as_millis() / PACE.as_millis() < seglog::producer::PRODUCERS_MAX as u64
);

/// The origin of producer ids.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct ProducerClient {
    /// Such as `User:alice`.
    pub user: String,
    /// `None` stands for all clients beyond the table's size.
    pub host: Option<IpAddr>,
    /// With `*` for each word that has a digit, because libraries number their producers.
    pub client_id: String,
}

/// The limit, and the clients that use new ids.
#[derive(Debug)]
pub struct ProducerLimit {
    /// `ottla.producer.ids.max`.
    pub max: AtomicUsize,
    /// The producers that were evicted before their expiration.
    pub evicted: AtomicU64,
    clients: Mutex<Clients>,
}

#[derive(Debug, Default)]
struct Clients {
    all: BTreeMap<ProducerClient, Churn>,
    /// When the next throttled request may be appended.
    next_turn: Instant,
}

#[derive(Debug, Default)]
struct Churn {
    /// The latest new ids, oldest first.
    latest: VecDeque<(ProducerId, Instant)>,
    count: u64,
    /// While it churns: the first new ids of each topic, and when the topic got its latest one.
    topics: BTreeMap<TopicId, (Vec<ProducerId>, Instant)>,
}

impl Default for ProducerLimit {
    fn default() -> Self {
        Self { max: usize::MAX.into(), evicted: 0.into(), clients: Mutex::default() }
    }
}

impl ProducerLimit {
    /// The clients that churn most, each with its number of new ids.
    pub fn churning(&self, now: Instant) -> Vec<(ProducerClient, u64)> {
        let clients = self.clients();
        let mut all: Vec<_> = clients.all.iter().filter(|(_, churn)| churn.is_high(now)).collect();
        all.sort_by_key(|(_, churn)| std::cmp::Reverse(churn.count));
        all.into_iter().take(NAMED_MAX).map(|(client, churn)| (client.clone(), churn.count)).collect()
    }

    /// Notes the ids of a request's batches that are new to their partitions. Returns how long the request has to
    /// wait, or `None` if it is refused.
    pub(crate) fn admit(
        &self,
        caller: &Caller,
        ids: &[(TopicId, ProducerId)],
        is_full: bool,
        now: Instant,
    ) -> Option<Span> {
        let mut clients = self.clients();
        let churn = clients.of(caller);
        ids.iter().for_each(|(_, id)| churn.note(*id, now));
        let is_throttled = churn.is_high(now) && !churn.are_among_first(ids, now);
        if !is_full || !is_throttled {
            return Some(Span::ZERO);
        }
        let delay = Some(clients.next_turn.since(now)).filter(|delay| *delay <= DELAY_MAX)?;
        clients.next_turn = now + delay + PACE * ids.len() as u64;
        Some(delay)
    }

    pub(crate) fn forget_quiet_clients(&self, now: Instant) {
        let is_recent = |(_, at): &(ProducerId, Instant)| now.since(*at) < CHURN_WINDOW;
        self.clients().all.retain(|_, churn| {
            churn.topics.retain(|_, (_, at)| now.since(*at) < CHURN_WINDOW);
            churn.latest.back().is_some_and(is_recent)
        });
    }

    fn clients(&self) -> MutexGuard<'_, Clients> {
        self.clients.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Clients {
    fn of(&mut self, caller: &Caller) -> &mut Churn {
        let (user, host) = (label(&caller.principal.to_string()), Some(caller.host));
        let first = ProducerClient { user, host, client_id: String::new() };
        let client_id = without_numbers(&label(caller.client_id.as_deref().unwrap_or_default()));
        let mut client = ProducerClient { client_id, ..first.clone() };
        let siblings =
            self.all.range(&first..).take_while(|(it, _)| it.user == first.user && it.host == host);
        if !self.all.contains_key(&client) && siblings.count() >= CLIENT_IDS_MAX {
            client.client_id = "*".into();
        }
        if !self.all.contains_key(&client) && self.all.len() >= CLIENTS_MAX {
            client = ProducerClient::default();
        }
        self.all.entry(client).or_default()
    }
}

impl Churn {
    fn note(&mut self, id: ProducerId, now: Instant) {
        if self.latest.iter().rev().all(|(known, _)| *known != id) {
            if self.latest.len() == CHURN_IDS {
                self.latest.pop_front();
            }
            self.latest.push_back((id, now));
            self.count += 1;
        }
    }

    /// Notes the ids for their topics, and returns whether each is one of its topic's first.
    fn are_among_first(&mut self, ids: &[(TopicId, ProducerId)], now: Instant) -> bool {
        let mut are_first = true;
        for (topic, id) in ids {
            if self.topics.len() == TOPICS_MAX && !self.topics.contains_key(topic) {
                return false;
            }
            let (first, at) = self.topics.entry(*topic).or_default();
            if first.len() < TOPIC_IDS_FREE && !first.contains(id) {
                first.push(*id);
            }
            *at = now;
            are_first &= first.contains(id);
        }
        are_first
    }

    fn is_high(&self, now: Instant) -> bool {
        self.latest.len() == CHURN_IDS && now.since(self.latest[0].1) < CHURN_WINDOW
    }
}

impl fmt::Display for ProducerClient {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.host {
            Some(host) => write!(f, "client \"{}\" of {} at {host}", self.client_id, self.user),
            None => write!(f, "more than {CLIENTS_MAX} clients"),
        }
    }
}

fn without_numbers(client_id: &str) -> String {
    let client_id = without_uuids(client_id);
    let words = client_id.split_inclusive(|c: char| !c.is_alphanumeric()).flat_map(|word| {
        let (text, end) = word.split_at(word.trim_end_matches(|c: char| !c.is_alphanumeric()).len());
        let is_hexadecimal = text.len() >= 8 && text.bytes().all(|byte| byte.is_ascii_hexdigit());
        [if is_hexadecimal || text.contains(|c: char| c.is_ascii_digit()) { "*" } else { text }, end]
    });
    words.collect()
}

/// The short groups of a UUID can lack digits, and would then pass for words like `feed`.
fn without_uuids(mut rest: &str) -> String {
    const SHAPE: &[u8] = b"00000000-0000-0000-0000-000000000000";
    let fits =
        |(byte, shape): (u8, &u8)| if *shape == b'-' { byte == b'-' } else { byte.is_ascii_hexdigit() };
    let mut text = String::new();
    while let Some(next) = rest.chars().next() {
        let is_uuid = rest.len() >= SHAPE.len() && rest.bytes().zip(SHAPE).all(fits);
        text.push(if is_uuid { '0' } else { next });
        rest = &rest[if is_uuid { SHAPE.len() } else { next.len_utf8() }..];
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    fn caller(client_id: &str) -> Caller {
        Caller { client_id: Some(client_id.into()), ..Caller::new([10, 0, 0, 7].into(), "PLAINTEXT".into()) }
    }

    fn ids(topic: u8, id: i64, partitions: usize) -> Vec<(TopicId, ProducerId)> {
        vec![(TopicId(base::Uuid([topic; 16])), ProducerId(id)); partitions]
    }

    fn uuid(rng: &mut base::Rng) -> String {
        let [a, b, c, d, e, f, g, h] = [(); 8].map(|()| format!("{:04x}", rng.index(1 << 16)));
        format!("{a}{b}-{c}-{d}-{e}-{f}{g}{h}")
    }

    #[test]
    fn only_a_client_with_many_ids_waits_and_its_queue_is_bounded() {
        let (limit, now) = (ProducerLimit::default(), Instant::ZERO);
        let flood =
            |id, is_full| limit.admit(&caller(&format!("producer-{id}")), &ids(0, id, 50), is_full, now);
        assert!((0..200).all(|id| flood(id, false) == Some(Span::ZERO)));
        let delays = Vec::from_iter((200..206).map(|id| flood(id, true).map(Span::as_millis)));
        assert_eq!(delays, [Some(0), Some(2_500), Some(5_000), Some(7_500), Some(10_000), None]);
        assert_eq!(limit.admit(&caller("orders"), &ids(0, 999, 5_000), true, now), Some(Span::ZERO));
        let named =
            Vec::from_iter(limit.churning(now).iter().map(|(client, count)| format!("{client} {count}")));
        assert_eq!(named, ["client \"producer-*\" of User:ANONYMOUS at 10.0.0.7 206"]);
        limit.forget_quiet_clients(now + CHURN_WINDOW);
        assert!(limit.clients().all.is_empty());
    }

    #[test]
    fn a_client_with_uuids_leaves_its_neighbours_unthrottled() {
        let (limit, mut rng) = (ProducerLimit::default(), base::Rng::new(1));
        let admit =
            |name: &str, topic, id| limit.admit(&caller(name), &ids(topic, id, 6), true, Instant::ZERO);
        for id in 0..5_000 {
            admit(&uuid(&mut rng), 0, id);
            admit(&format!("feed-{}", uuid(&mut rng)), 0, 5_000 + id);
        }
        assert_eq!(admit(&uuid(&mut rng), 0, -1), None);
        assert_eq!(admit("orders", 0, -2), Some(Span::ZERO));
        assert_eq!(admit(&format!("cafe-{}", uuid(&mut rng)), 0, -3), Some(Span::ZERO));
        let of_another_topic = Vec::from_iter((-20..-9).map(|id| admit(&uuid(&mut rng), 1, id).is_some()));
        assert_eq!(of_another_topic, [&[true; 10][..], &[false]].concat());
    }

    #[test]
    fn many_topics_do_not_get_a_client_past_the_limit() {
        let limit = ProducerLimit::default();
        let admit = |(id, topic)| limit.admit(&caller("app"), &ids(topic, id, 1), true, Instant::ZERO);
        let free = (0..10_000).zip((0..=255).cycle()).map(admit).filter(|delay| *delay == Some(Span::ZERO));
        assert_eq!(free.count(), CHURN_IDS + TOPICS_MAX * TOPIC_IDS_FREE);
    }

    #[test]
    fn random_client_ids_count_as_one_client() {
        let limit = ProducerLimit::default();
        for id in 0..200_u8 {
            limit.admit(&caller(&"x".repeat(id.into())), &ids(0, id.into(), 1), false, Instant::ZERO);
        }
        assert_eq!(limit.churning(Instant::ZERO)[0].0.client_id, "*");
    }
}
