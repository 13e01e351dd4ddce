//! Copies the partitions that one broker of the other cluster leads.
//!
//! One fetch is under way at a time. Its records are stored in one request, and the next fetch continues where the logs here
//! end, or will end after that request. A partition that begins anew first fetches the last batch that is here already: the log compares the two.

mod fetches;
mod log_start;
mod markers;
mod pause;
mod quota;
mod stalls;
mod store;

pub(crate) use log_start::deleted_here;
pub use log_start::{PLACEHOLDER_PRODUCER, placeholder};

use super::context::Link;
use crate::node::Node;
use crate::views::NewViews;
use base::{EndOffset, Instant, PartitionIndex, Span, Uuid};
use broker::loggers::MIRRORS;
use bytes::Bytes;
use client::core::consumer::session::{Asked, Session};
use client::{Admin, ErrorCode, TopicPartition};
use cluster::Topic;
use cluster::mirror_link::LinkNote;
use fetches::{Positions, SentFetch};
use quota::Quota;
use stalls::Stall;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use wire::Records;
use wire::fetch::PartitionData;
use wire::record::FetchCheck;

/// The most bytes of one partition in a fetch.
const PARTITION_BYTES_MAX: i32 = 1 << 20;
/// The pause after a failure that passes by itself, and after one that may need an operator.
const PAUSE: Span = Span::from_millis(500);
const LONG_PAUSE: Span = Span::from_secs(10);

/// Partitions of the other cluster, with the topics that they are copied to.
pub(crate) type Parts = BTreeMap<TopicPartition, Arc<Topic>>;

/// A partition that is copied.
struct Part {
    /// Where it is copied to.
    topic: Arc<Topic>,
    /// From where it is fetched next; `None` if the log here has to be asked.
    next: Option<i64>,
    /// It is not fetched before this time.
    not_before: Option<Instant>,
    /// Raised for a batch that is larger.
    bytes_max: i32,
    /// The log start offset of the source. Negative if it is unknown.
    source_start: i64,
    /// Where the source began when the log here was empty. Its first batch may have records before that.
    first_start: i64,
    /// The log here is known to be a prefix of the source.
    is_matched: bool,
    /// It had all records at the latest response.
    is_caught_up: bool,
    stall: Option<Stall>,
    check: FetchCheck,
}

struct Copier<N> {
    link: Arc<Link<N>>,
    /// A connection of its own, which fetches may keep busy.
    source: Rc<Admin>,
    broker: i32,
    session: Session,
    /// The next fetch, if it was sent already.
    ahead: Option<SentFetch>,
    views: NewViews,
    parts: BTreeMap<TopicPartition, Part>,
    /// The last fetch has found nothing, and no partition waits for anything else.
    is_idle: bool,
    /// When the broker last responded.
    responded_at: Instant,
    /// When to ask for log start offsets, if the fetch responses lack them.
    starts_due: Option<Instant>,
    quota: Quota,
    /// The number of fetches so far.
    fetches: usize,
}

/// Copies until the sender of `wanted` is dropped. Another node may copy from then on, so that even a fetch is given up.
pub(crate) async fn run<N: Node>(link: Arc<Link<N>>, broker: i32, wanted: watch::Receiver<Arc<Parts>>) {
    let ended = async |mut wanted: watch::Receiver<Arc<Parts>>| while wanted.changed().await.is_ok() {};
    tokio::select! {
        biased;
        () = ended(wanted.clone()) => {}
        () = copy(link.clone(), broker, wanted) => {}
    }
    link.node.links().update(&link.name, |state| {
        state.notes.entry(LinkNote::Throttled).or_default().remove(&throttle_subject(broker));
    });
}

async fn copy<N: Node>(link: Arc<Link<N>>, broker: i32, mut wanted: watch::Receiver<Arc<Parts>>) {
    let source = Rc::new(Admin::new(link.settings.source.clone()));
    let mut copier = Copier {
        responded_at: link.node.now(),
        starts_due: None,
        quota: Quota::default(),
        fetches: 0,
        ahead: None,
        views: link.views.clone(),
        link,
        source,
        broker,
        session: Session::default(),
        parts: BTreeMap::new(),
        is_idle: false,
    };
    let mut is_connected = false;
    loop {
        let parts = wanted.borrow_and_update().clone();
        copier.adopt(&parts);
        let copier_is_idle = copier.is_idle;
        let outcome = async {
            if !is_connected {
                copier.source.connect().await.map_err(|error| error.to_string())?;
            }
            copier.round().await
        };
        let outcome = if copier_is_idle {
            tokio::select! {
                biased;
                outcome = outcome => outcome,
                // Other partitions have to be fetched at once. What this fetch may have found is fetched again.
                _ = wanted.changed() => {
                    copier.reset_session();
                    continue;
                }
            }
        } else {
            outcome.await
        };
        is_connected = outcome.is_ok();
        if let Err(error) = outcome {
            copier.reset_session();
            copier.is_idle = false;
            // The source may come back with other records, so the last batch is compared again.
            copier.parts.values_mut().for_each(|part| part.next = None);
            copier.fail_all(&error);
            // Its partitions may have other leaders by now.
            copier.link.is_outdated.notify_one();
            rest(PAUSE).await;
        }
    }
}

impl<N: Node> Copier<N> {
    fn adopt(&mut self, wanted: &Parts) {
        self.parts.retain(|part, known| wanted.get(part).is_some_and(|topic| topic.id == known.topic.id));
        for (part, topic) in wanted {
            let new = || Part {
                topic: topic.clone(),
                next: None,
                not_before: None,
                bytes_max: PARTITION_BYTES_MAX,
                source_start: -1,
                first_start: -1,
                is_matched: false,
                is_caught_up: false,
                stall: None,
                check: FetchCheck::default(),
            };
            self.parts.entry(part.clone()).or_insert_with(new);
        }
    }

    /// One fetch, and what follows from it.
    async fn round(&mut self) -> Result<(), String> {
        let asked = self.positions();
        if asked.is_empty() {
            // A session would not report partitions that are unchanged when they return.
            self.reset_session();
            // The replicas are not open yet, or the partitions pause after an error.
            let _elapsed = tokio::time::timeout(Duration::from_millis(100), self.views.next()).await;
            return Ok(());
        }
        let response = self.fetch(asked).await?;
        let is_empty = response.responses.is_empty();
        let throttled = self.quota.responded(response.throttle_time_ms, is_empty, self.responded_at);
        self.note_throttling();
        let mut records = Vec::new();
        for topic in response.responses {
            for data in topic.partitions {
                let part = TopicPartition { topic: topic.topic.clone(), partition: data.partition_index };
                if let Some(found) = self.take(&part, data).await {
                    records.push(found);
                }
            }
        }
        let waits = |part: &Part| part.next.is_none() || part.not_before.is_some() || !part.is_caught_up;
        self.is_idle = records.is_empty() && !self.parts.values().any(waits);
        let bytes: usize = records.iter().map(|fetched| fetched.records.len()).sum();
        let has_room = throttled == Span::ZERO
            && i32::try_from(bytes).is_ok_and(|bytes| bytes <= self.quota.fetch_bytes() / 2);
        self.note_stalls(&records, has_room);
        if !records.is_empty() {
            self.fetch_ahead(&records);
            self.store(records).await?;
        }
        self.follow_starts().await?;
        let pause = self.link.throttle.copied(bytes as u64, self.link.node.now());
        if throttled > pause {
            // The source does not respond meanwhile.
            rest(throttled).await;
        } else {
            self.watch_ends(pause).await;
        }
        Ok(())
    }

    /// What to fetch: each partition from where its log here ends.
    fn positions(&mut self) -> Positions {
        let view = self.link.node.view();
        let now = self.link.node.now();
        let mut asked = BTreeMap::new();
        for (part, known) in &mut self.parts {
            if known.not_before.is_some_and(|at| at > now) {
                continue;
            }
            known.not_before = None;
            let (topic, index) = (known.topic.id, PartitionIndex(part.partition));
            let Some(replica) = view.replicas.get(&(topic, index)) else { continue };
            // Records that cannot be stored yet would count against the throttle.
            if known.next.is_none() && view.led_replica(topic, index).is_none() {
                continue;
            }
            let next = known.next.unwrap_or_else(|| {
                let (start, end) = replica.extent();
                if end > start { end.0 - 1 } else { end.0 }
            });
            known.next = Some(next);
            let position = Asked {
                topic_id: Uuid::ZERO,
                offset: known.check.fetch_offset(EndOffset(next)),
                leader_epoch: -1,
                last_epoch: -1,
                bytes_max: known.bytes_max,
            };
            asked.insert(part.clone(), position);
        }
        asked
    }

    /// Takes the records of a partition out of a response.
    #[expect(clippy::wildcard_enum_match_arm, reason = "Kafka's codes are many, these are the exceptions")]
    async fn take(&mut self, part: &TopicPartition, data: PartitionData) -> Option<Fetched> {
        let known = self.parts.get_mut(part)?;
        if data.error_code != 0 {
            known.check = FetchCheck::default();
        }
        match ErrorCode::from_code(data.error_code) {
            ErrorCode::None => {}
            ErrorCode::OffsetOutOfRange => {
                known.is_matched = false;
                return self.find_start(part).await;
            }
            ErrorCode::NotLeaderOrFollower
            | ErrorCode::UnknownTopicOrPartition
            | ErrorCode::FencedLeaderEpoch => {
                self.link.is_outdated.notify_one();
                self.set_error(part, "the source partition changes its leader".to_owned(), PAUSE);
                return None;
            }
            code => {
                if code == ErrorCode::KafkaStorageError {
                    known.stall = Some(Stall::after_storage_error(self.responded_at));
                }
                self.fail(part, format!("the source cluster returns {code}"), LONG_PAUSE);
                return None;
            }
        }
        if data.log_start_offset >= 0 {
            known.source_start = data.log_start_offset;
        } else {
            self.starts_due.get_or_insert(self.responded_at);
        }
        let records = self.usable(part, data.records, EndOffset(data.high_watermark))?;
        let known = self.parts.get_mut(part)?;
        if records.is_empty() {
            let next = known.next;
            let (_, end) = self.extent(part)?;
            if next < Some(end) && next >= Some(data.high_watermark) {
                // The source lacks exactly the last record here.
                return self.find_start(part).await;
            }
            self.parts.get_mut(part)?.is_matched = next >= Some(end);
            self.note(part, end, data.high_watermark, 0);
            return None;
        }
        // Brokers cut off the last batch where the limit is, which may be the first one.
        let needed = first_batch_bytes(&records).unwrap_or(0);
        if needed > records.len() {
            known.bytes_max = i32::try_from(needed).unwrap_or(i32::MAX).saturating_add(PARTITION_BYTES_MAX);
            return None;
        }
        let records = self.with_lost_markers(part, records).await;
        let records = records.map_err(|(error, pause)| self.fail(part, error, pause)).ok()?;
        Some(Fetched { part: part.clone(), source_end: data.high_watermark, records })
    }

    /// The batches whose base offsets are confirmed. `None` if the first one has to be fetched again.
    fn usable(&mut self, part: &TopicPartition, records: Option<Records>, end: EndOffset) -> Option<Bytes> {
        let records = match records {
            Some(Records::Bytes(bytes)) => bytes,
            Some(Records::Elsewhere { .. }) | None => Bytes::new(),
        };
        let known = self.parts.get_mut(part)?;
        let from = EndOffset(known.next.unwrap_or(0));
        match known.check.usable(&records, from, end) {
            Ok(0) if !records.is_empty() => known.is_caught_up = false,
            Ok(length) => return Some(records.slice(..length)),
            Err(_) => {
                let error = format!(
                    "a batch of the source at offset {from} has a corrupt base offset. Make another replica the leader there"
                );
                self.note_source_end(part, end.0);
                self.fail(part, error, LONG_PAUSE);
            }
        }
        None
    }

    /// The log start offset and the log end offset here.
    fn extent(&self, part: &TopicPartition) -> Option<(i64, i64)> {
        let key = (self.parts.get(part)?.topic.id, PartitionIndex(part.partition));
        self.link
            .node
            .view()
            .replicas
            .get(&key)
            .map(|replica| replica.extent())
            .map(|(start, end)| (start.0, end.0))
    }

    // --- what others see ---

    fn show(&self, part: &TopicPartition, change: impl FnOnce(&mut broker::CopyState)) {
        let Some(known) = self.parts.get(part) else { return };
        let key = (known.topic.name.clone(), part.partition);
        self.link.node.links().update(&self.link.name, |state| {
            if let Some(copy) = state.partitions.get_mut(&key) {
                change(copy);
                copy.age(self.link.node.now());
            }
        });
    }

    fn note(&mut self, part: &TopicPartition, end: i64, source_end: i64, bytes: u64) {
        let Some(known) = self.parts.get_mut(part) else { return };
        known.is_caught_up = end >= source_end;
        let error = known.stall.filter(|_| !known.is_caught_up).and_then(Stall::error);
        let deleted = self.lost_start(part);
        self.show(part, |copy| {
            (copy.end, copy.source_end, copy.error, copy.lag_ms) = (end, source_end, error, 0);
            copy.deleted = deleted;
            copy.behind_since = (end < source_end).then(|| copy.behind_since.unwrap_or(self.responded_at));
            copy.bytes += bytes;
        });
    }

    /// The source has responded, but its records cannot be stored.
    fn note_source_end(&self, part: &TopicPartition, source_end: i64) {
        let end = self.extent(part).map_or(-1, |(_, end)| end);
        self.show(part, |copy| {
            (copy.end, copy.source_end) = (end, source_end);
            copy.behind_since.get_or_insert(self.responded_at);
        });
    }

    fn note_throttling(&self) {
        let subject = throttle_subject(self.broker);
        self.link.node.links().update(&self.link.name, |state| {
            let notes = state.notes.entry(LinkNote::Throttled).or_default();
            if self.quota.is_throttled(self.responded_at) {
                notes
                    .insert(subject, "its consumer_byte_rate or request quota throttles the link".to_owned());
            } else {
                notes.remove(&subject);
            }
        });
    }

    fn fail(&mut self, part: &TopicPartition, error: String, pause: Span) {
        let warning = format!("{}-{} is not copied: {error}", part.topic, part.partition);
        if self.set_error(part, error, pause) {
            tracing::warn!(target: MIRRORS, link = %self.link.name, "{warning}");
        }
    }

    /// Nothing can be fetched from the broker.
    fn fail_all(&mut self, error: &str) {
        let parts: Vec<TopicPartition> = self.parts.keys().cloned().collect();
        let mut count = 0;
        for part in &parts {
            count += usize::from(self.set_error(part, error.to_owned(), Span::ZERO));
        }
        if count > 0 {
            let broker = self.broker;
            tracing::warn!(target: MIRRORS, link = %self.link.name, "{count} partitions are not copied from broker {broker}: {error}");
        }
    }

    /// True if the partition had another error, or none.
    fn set_error(&mut self, part: &TopicPartition, error: String, pause: Span) -> bool {
        let Some(known) = self.parts.get_mut(part) else { return false };
        let now = self.link.node.now();
        known.not_before = Some(now + pause);
        (known.is_matched, known.is_caught_up) = (false, false);
        let mut is_new = false;
        self.show(part, |copy| {
            if copy.lag_ms >= 0 {
                copy.behind_since.get_or_insert(self.responded_at);
            }
            is_new = copy.error.as_ref() != Some(&error);
            copy.error = Some(error);
        });
        is_new
    }
}

async fn rest(span: Span) {
    tokio::time::sleep(Duration::from_nanos(span.as_nanos())).await;
}

fn throttle_subject(broker: i32) -> String {
    format!("source broker {broker}")
}

/// Records that came in a response.
struct Fetched {
    part: TopicPartition,
    source_end: i64,
    records: Bytes,
}

/// The size of the first batch, by its header.
fn first_batch_bytes(records: &[u8]) -> Option<usize> {
    let length = i32::from_be_bytes(*records.get(8..12)?.first_chunk()?);
    Some(usize::try_from(length).ok()? + 12)
}

#[cfg(test)]
mod tests {
    use super::first_batch_bytes;

    #[test]
    fn the_size_of_a_batch_that_is_cut_off_is_known() {
        let mut head = [0; 40];
        head[8..12].copy_from_slice(&1_000_i32.to_be_bytes());
        assert_eq!(first_batch_bytes(&head), Some(1_012));
        assert_eq!(first_batch_bytes(&head[..11]), None);
    }
}
