//! Fetches of one partition.

use super::decode::{Walked, walk};
use super::show::{SINGLE_BYTES_MAX, record};
use crate::http::problem::Problem;
use crate::node::Cluster;
use crate::session::Session;
use crate::state::schemas::Schemas;
use admin::lag::fetch_request;
use base::{BrokerId, PartitionIndex, Span};
use broker::Target;
use bytes::Bytes;
use cluster::Topic;
use cluster::acl::{Operation, ResourceType};
use wire::fetch::{AbortedTransaction, FetchRequest};
use wire::{ErrorCode, Records};

/// A batch may be very large, and may have to be read from a slow disk.
const FETCH_TIMEOUT: Span = Span::from_secs(10);
const EMPTY_FETCHES_MAX: usize = 20;
const DOWNLOAD_WAIT_MS: i32 = 500;

/// The batches from an offset on.
#[derive(Clone, Debug, Default)]
pub(super) struct Fetched {
    pub(super) records: Bytes,
    pub(super) aborted: Vec<AbortedTransaction>,
    /// Up to where transactions have ended. Later records are not fetched.
    pub(super) stable_end: i64,
}

impl<C: Cluster> Session<C> {
    /// Fetches about so many bytes, and at least one batch if there is one.
    pub(super) async fn fetch(
        &self,
        topic: &Topic,
        (partition, offset): (i32, i64),
        bytes_max: i32,
    ) -> Result<Fetched, Problem> {
        // The topic may have another leader by now.
        let image = self.cluster.image();
        let latest = image.topic_by_id(topic.id);
        let state = latest.and_then(|topic| topic.partition(PartitionIndex(partition)));
        let leader = state.and_then(|state| state.leader);
        let leader = leader.ok_or_else(|| Problem::kafka(ErrorCode::LeaderNotAvailable, None))?;
        let mut request = fetch_request(topic, vec![(partition, offset)], bytes_max);
        for _ in 0..EMPTY_FETCHES_MAX {
            let fetched = self.fetch_once(leader, request.clone()).await?;
            if !fetched.records.is_empty() || offset >= fetched.stable_end {
                return Ok(fetched);
            }
            // The records exist, and are being downloaded from a tier.
            (request.min_bytes, request.max_wait_ms) = (1, DOWNLOAD_WAIT_MS);
        }
        Err(Problem::kafka(
            ErrorCode::RequestTimedOut,
            Some("The records are in tiered storage, which is slow. Try again"),
        ))
    }

    async fn fetch_once(&self, leader: BrokerId, request: FetchRequest) -> Result<Fetched, Problem> {
        let response = self.read_within(FETCH_TIMEOUT, Target::Broker(leader), request).await?;
        Problem::check(response.error_code, None)?;
        let partition =
            response.responses.into_iter().next().and_then(|topic| topic.partitions.into_iter().next());
        let Some(partition) = partition else { return Ok(Fetched::default()) };
        Problem::check(partition.error_code, None)?;
        let records = match partition.records {
            Some(Records::Bytes(bytes)) => bytes,
            Some(Records::Elsewhere { .. }) | None => Bytes::new(),
        };
        let aborted = partition.aborted_transactions.unwrap_or_default();
        Ok(Fetched { records, aborted, stable_end: partition.last_stable_offset })
    }
}

/// `GET topics/T/records/P/O`.
pub(crate) async fn one<C: Cluster>(
    session: &Session<C>,
    (name, partition, offset): (&str, i32, i64),
) -> Result<String, Problem> {
    let topic = session.topic(&session.cluster.image(), name)?;
    session.require(Operation::Read, ResourceType::Topic, name)?;
    let fetched = session.fetch(&topic, (partition, offset), 1).await?;
    let (mut schemas, mut found) = (Schemas::default(), None);
    let Walked { unreadable, .. } = loop {
        let walked = walk(&fetched.records, &fetched.aborted, (offset, offset + 1), |one| {
            found = Some(record((name, partition), one, &mut schemas, SINGLE_BYTES_MAX));
        });
        if schemas.is_complete() {
            break walked;
        }
        session.find_schemas(&mut schemas).await;
    };
    found.ok_or_else(|| {
        let text = if unreadable > 0 {
            "The batch of this record is damaged, or larger than the console decompresses"
        } else {
            "There is no record at this offset: it was compacted, aborted, or belongs to a transaction"
        };
        Problem::kafka(ErrorCode::OffsetOutOfRange, Some(text))
    })
}
