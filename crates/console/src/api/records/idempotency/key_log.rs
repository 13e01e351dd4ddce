//! Reads and appends to the internal topic of claims. A node reads it only for requests with a key.

use super::claims::{CLAIMS_MAX, Claim, Claims, Digest};
use crate::api::records::produce::request;
use crate::http::problem::Problem;
use crate::node::Cluster;
use crate::session::Session;
use admin::lag::{extents, fetch_request};
use base::{BrokerId, Instant, Span, TopicId};
use broker::Target;
use client::NewTopic;
use cluster::{IDEMPOTENCY_KEYS_TOPIC, Topic};
use std::sync::Arc;
use tokio::sync::Mutex;
use wire::ErrorCode;
use wire::record::{BatchBuilder, BatchMeta, RecordFields, Records, parse_batches};

const FETCH_BYTES: i32 = 1 << 20;
/// For how long a request waits for a leader of the topic, and how often it tries.
const PATIENCE: Span = Span::from_secs(5);
const RETRY_AFTER: Span = Span::from_millis(50);
/// A claim is kept for a day, like the state of its producer. The size limit leaves room for [`CLAIMS_MAX`] of them.
const CONFIGS: [(&str, &str); 6] = [
    ("cleanup.policy", "delete"),
    ("compression.type", "uncompressed"),
    ("retention.bytes", "536870912"),
    ("retention.ms", "86400000"),
    ("segment.bytes", "33554432"),
    ("segment.ms", "3600000"),
];

/// The claims as far as this node has read them.
#[derive(Debug, Default)]
pub(super) struct KeyLog(Mutex<Reader>);

#[derive(Debug, Default)]
struct Reader {
    /// The topic and the next offset to read; `None` if reading has to begin anew.
    position: Option<(TopicId, i64)>,
    claims: Claims,
    /// When the last fetch that reached the high watermark was sent.
    current_at: Option<Instant>,
}

impl KeyLog {
    /// The first claim of a key, as of now.
    pub(super) async fn find<C: Cluster>(
        &self,
        node: &Session<C>,
        key: Digest,
    ) -> Result<Option<Claim>, Problem> {
        let arrival = node.cluster.now().mono;
        // Requests that wait for the lock share the next fetch.
        self.read_until(node, key, |reader| reader.current_at.is_some_and(|at| at > arrival)).await
    }

    /// Appends a claim, and returns the first one of its key.
    pub(super) async fn append<C: Cluster>(
        &self,
        node: &Session<C>,
        key: Digest,
        claim: Claim,
    ) -> Result<Claim, Problem> {
        let (topic, leader) = led_topic(node).await?;
        let value = serde_json::json!([key, claim]).to_string();
        let mut batch = BatchBuilder::new(BatchMeta::default());
        let timestamp = node.cluster.now().wall.0;
        batch.push(&RecordFields { timestamp, key: None, value: Some(value.as_bytes()), headers: &[] });
        let response = node.change(Target::Broker(leader), request(&topic, vec![(0, batch)])).await?;
        let written =
            response.responses.first().and_then(|it| it.partition_responses.first()).ok_or_else(no_leader)?;
        Problem::check(written.error_code, written.error_message.as_deref())?;
        let has_read = |reader: &Reader| reader.position.is_some_and(|(_, next)| next > written.base_offset);
        self.read_until(node, key, has_read).await?.ok_or_else(|| Problem::invalid("its claim has expired"))
    }

    async fn read_until<C: Cluster>(
        &self,
        node: &Session<C>,
        key: Digest,
        is_done: impl Fn(&Reader) -> bool + Send + Sync,
    ) -> Result<Option<Claim>, Problem> {
        let mut deadline = node.cluster.now().mono + PATIENCE;
        let mut reader = self.0.lock().await;
        while !is_done(&reader) {
            let before = reader.position;
            let fetched = reader.fetch(node).await;
            let now = node.cluster.now().mono;
            if fetched.is_ok() && reader.position != before {
                deadline = now + PATIENCE;
            } else if !is_done(&reader) {
                if now >= deadline {
                    return Err(fetched.err().unwrap_or_else(no_leader));
                }
                node.cluster.sleep(RETRY_AFTER).await;
            }
        }
        Ok(reader.claims.get(key))
    }
}

impl Reader {
    async fn fetch<C: Cluster>(&mut self, node: &Session<C>) -> Result<(), Problem> {
        let (topic, leader) = led_topic(node).await?;
        let from = match self.position {
            Some((id, next)) if id == topic.id => next,
            Some(_) | None => {
                let logs = extents(&node.admin(), &node.cluster.image(), [(topic.id, 0)].into()).await;
                let log = logs.get(&(topic.id, 0)).ok_or_else(no_leader)?;
                let start = log.start.max(log.end - CLAIMS_MAX);
                *self = Self { position: Some((topic.id, start)), ..Self::default() };
                start
            }
        };
        let sent_at = node.cluster.now().mono;
        let response =
            node.change(Target::Broker(leader), fetch_request(&topic, vec![(0, from)], FETCH_BYTES)).await?;
        let fetched =
            response.responses.first().and_then(|it| it.partitions.first()).ok_or_else(no_leader)?;
        if fetched.error_code == ErrorCode::OffsetOutOfRange.code() {
            self.position = None;
        }
        Problem::check(fetched.error_code, None)?;
        let next = match &fetched.records {
            Some(wire::Records::Bytes(bytes)) => self.replay(bytes, from),
            Some(_) | None => from,
        };
        self.claims.forget_before(fetched.log_start_offset);
        self.position = Some((topic.id, next));
        if next >= fetched.high_watermark {
            self.current_at = Some(sent_at);
        }
        Ok(())
    }

    /// Returns the next offset. A response can end within a batch.
    fn replay(&mut self, bytes: &[u8], mut next: i64) -> i64 {
        for batch in parse_batches(bytes).map_while(|batch| batch.ok().filter(|it| it.check_crc().is_ok())) {
            let header = batch.header();
            for record in Records::new(batch.payload(), header.record_count).map_while(Result::ok) {
                if let Ok((key, claim)) = serde_json::from_slice(record.value.unwrap_or_default()) {
                    self.claims.replay(header.base_offset + i64::from(record.offset_delta), key, claim);
                }
            }
            next = header.end_offset().0;
        }
        next
    }
}

/// The topic and its leader. The first request with a key creates it.
async fn led_topic<C: Cluster>(node: &Session<C>) -> Result<(Arc<Topic>, BrokerId), Problem> {
    if node.cluster.image().topic(IDEMPOTENCY_KEYS_TOPIC).is_none() {
        let configs = CONFIGS.map(|(key, value)| (key.to_owned(), value.to_owned())).into();
        let topic = NewTopic { partitions: Some(1), configs, ..NewTopic::named(IDEMPOTENCY_KEYS_TOPIC) };
        match node.admin().create_topic(topic).await {
            Err(error) if error.code() != ErrorCode::TopicAlreadyExists => return Err(error.into()),
            Ok(_) | Err(_) => node.wait_until(|image| image.topic(IDEMPOTENCY_KEYS_TOPIC).is_some()).await,
        }
    }
    let topic = node.cluster.image().topic(IDEMPOTENCY_KEYS_TOPIC).cloned().ok_or_else(no_leader)?;
    let leader = topic.partitions.first().and_then(|state| state.leader).ok_or_else(no_leader)?;
    Ok((topic, leader))
}

fn no_leader() -> Problem {
    Problem::kafka(
        ErrorCode::LeaderNotAvailable,
        Some(&format!("the topic {IDEMPOTENCY_KEYS_TOPIC} is not available")),
    )
}
