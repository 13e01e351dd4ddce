//! Sends the fetches of a copier. While partitions lag, the next fetch is sent before the records of the last one are stored.

use super::markers::headers;
use super::{Copier, Fetched};
use crate::link::context::SILENT;
use crate::node::Node;
use crate::source;
use client::core::Target;
use client::core::consumer::session::Asked;
use client::{CallError, TopicPartition};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::task::JoinSet;
use wire::fetch::{FetchRequest, FetchResponse};

/// How long a fetch waits for records, and how long after one that has found none.
const WAIT_MS: i32 = 500;
const IDLE_WAIT_MS: i32 = 5_000;
/// After this time without a response, the lag of a fetch's partitions is unknown.
const OVERDUE: Duration = Duration::from_secs(10);

/// From where each partition is fetched.
pub(super) type Positions = BTreeMap<TopicPartition, Asked>;

/// A fetch that was sent. Dropping it gives the fetch up, and the session then has to be reset.
pub(super) struct SentFetch {
    positions: Positions,
    /// Has one task.
    call: JoinSet<Result<FetchResponse, CallError>>,
}

impl<N: Node> Copier<N> {
    /// Fetches from the end of `fetched`, if the source has more and no limit holds the link back.
    pub(super) fn fetch_ahead(&mut self, fetched: &[Fetched]) {
        let end = |fetched: &Fetched| Some(headers(&fetched.records).last()?.1.end_offset().0);
        let lags = fetched.iter().any(|fetched| end(fetched).is_some_and(|end| end < fetched.source_end));
        if !lags || self.link.settings.rate_max.is_some() || self.quota.is_throttled(self.responded_at) {
            return;
        }
        let mut positions = self.positions();
        for fetched in fetched {
            if let Some((position, end)) = positions.get_mut(&fetched.part).zip(end(fetched)) {
                position.offset.0 = end;
            }
        }
        self.ahead = Some(self.send_fetch(positions));
    }

    /// The response to a fetch from these positions. The fetch that was sent ahead counts only if it has the same ones.
    pub(super) async fn fetch(&mut self, positions: Positions) -> Result<FetchResponse, String> {
        if self.ahead.as_ref().is_some_and(|ahead| ahead.positions != positions) {
            self.reset_session();
        }
        let mut sent = self.ahead.take().unwrap_or_else(|| self.send_fetch(positions));
        let (outcome, is_overdue) = match tokio::time::timeout(OVERDUE, sent.call.join_next()).await {
            Ok(outcome) => (outcome, false),
            Err(_) => {
                self.fail_all(SILENT);
                (sent.call.join_next().await, true)
            }
        };
        let outcome = outcome.and_then(Result::ok).ok_or("the fetch was cancelled")?;
        let response = outcome.map_err(|error| error.to_string())?;
        self.responded_at = self.link.node.now();
        self.link.responded_at.set(self.responded_at);
        if response.error_code != 0 || is_overdue {
            self.reset_session();
        } else {
            self.session.answered(response.session_id);
        }
        Ok(response)
    }

    /// The next request begins another session, whose first response has all partitions.
    pub(super) fn reset_session(&mut self) {
        self.ahead = None;
        self.session.reset();
    }

    fn send_fetch(&mut self, positions: Positions) -> SentFetch {
        let mut said = self.session.say(positions.clone());
        // Without a session, the broker fills a response in the order of the request.
        self.fetches = self.fetches.wrapping_add(1);
        let count = said.topics.len().max(1);
        said.topics.rotate_left(self.fetches % count);
        for topic in &mut said.topics {
            let first = self.fetches / count % topic.partitions.len().max(1);
            topic.partitions.rotate_left(first);
        }
        let request = FetchRequest {
            max_wait_ms: if self.is_idle { IDLE_WAIT_MS } else { WAIT_MS },
            min_bytes: 1,
            max_bytes: self.quota.fetch_bytes(),
            session_id: said.session_id,
            session_epoch: said.session_epoch,
            topics: said.topics,
            forgotten_topics_data: said.forgotten,
            ..FetchRequest::default()
        };
        let (admin, target) = (self.source.clone(), Target::Broker(self.broker));
        let mut call = JoinSet::new();
        call.spawn_local(async move { admin.call(target, source::FETCH_VERSIONS, request).await });
        SentFetch { positions, call }
    }
}
