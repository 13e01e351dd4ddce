//! Transactions: as their coordinators know them, and as partitions hold them open.

use super::retry::Failed;
use super::{Admin, AdminError};
use crate::core::Target;
use crate::core::error::code_of;
use base::{EndOffset, Timestamp};
use std::collections::{BTreeMap, BTreeSet};
use wire::Str;
use wire::describe_producers::{DescribeProducersRequest, ProducerState, TopicRequest};
use wire::describe_transactions::DescribeTransactionsRequest;
use wire::init_producer_id::InitProducerIdRequest;
use wire::list_transactions::ListTransactionsRequest;
use wire::write_txn_markers::{WritableTxnMarker, WritableTxnMarkerTopic, WriteTxnMarkersRequest};

type PartitionsByLeader = BTreeMap<i32, BTreeMap<Str, Vec<i32>>>;

/// The key type of transactional ids for FindCoordinator.
const TRANSACTIONAL_ID: i8 = 1;
/// What FindCoordinator and DescribeProducers write where there is no epoch or offset.
const NONE: i64 = -1;

/// A transactional id in a list.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct TransactionListing {
    /// The transactional id.
    pub id: String,
    /// `Empty`, `Ongoing`, `PrepareCommit`, `CompleteCommit` …
    pub state: String,
    /// The producer that uses it.
    pub producer_id: i64,
    /// The broker that coordinates it.
    pub coordinator: i32,
}

impl TransactionListing {
    /// True while the coordinator has a transaction to bring to its end.
    fn is_open(&self) -> bool {
        matches!(self.state.as_str(), "Ongoing" | "PrepareCommit" | "PrepareAbort" | "PrepareEpochFence")
    }
}

/// The latest transaction of a transactional id.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TransactionDescription {
    /// The transactional id, its state, producer and coordinator.
    pub listing: TransactionListing,
    /// The producer's epoch.
    pub epoch: i16,
    /// After how many milliseconds the coordinator aborts a transaction.
    pub timeout_ms: i32,
    /// When the transaction began, if one is open.
    pub started: Option<Timestamp>,
    /// The partitions in it.
    pub partitions: Vec<(String, i32)>,
}

/// A transaction that keeps a partition's last stable offset where it is.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct OpenTransaction {
    /// The topic.
    pub topic: String,
    /// The partition.
    pub partition: i32,
    /// Its first record there.
    pub first_offset: EndOffset,
    /// When its producer last wrote there.
    pub last_write: Timestamp,
    /// The producer.
    pub producer_id: i64,
    /// The producer's epoch.
    pub epoch: i16,
    /// The epoch of the last coordinator that wrote a marker for this producer.
    coordinator_epoch: i32,
}

impl Admin {
    /// The transactional ids of all coordinators, in order.
    ///
    /// # Errors
    /// When a broker does not answer.
    pub async fn list_transactions(&self) -> Result<Vec<TransactionListing>, AdminError> {
        let mut all = Vec::new();
        for broker in self.brokers().await? {
            let request = ListTransactionsRequest::default();
            let answer =
                self.call_until(Target::Broker(broker), 0..=2, request, |r| code_of(r.error_code)).await?;
            AdminError::check(answer.error_code, "transactions", None)?;
            all.extend(answer.transaction_states.iter().map(|state| TransactionListing {
                id: state.transactional_id.to_string(),
                state: state.transaction_state.to_string(),
                producer_id: state.producer_id,
                coordinator: broker,
            }));
        }
        all.sort();
        Ok(all)
    }

    /// The latest transaction of a transactional id.
    ///
    /// # Errors
    /// `TRANSACTIONAL_ID_NOT_FOUND`.
    pub async fn describe_transaction(&self, id: &str) -> Result<TransactionDescription, AdminError> {
        let request = DescribeTransactionsRequest {
            transactional_ids: vec![id.into()],
            ..DescribeTransactionsRequest::default()
        };
        let attempt = async || {
            let coordinator = self.coordinator(TRANSACTIONAL_ID, id).await?;
            let response = self.call(Target::Broker(coordinator), 0..=0, request.clone()).await?;
            let state = response.transaction_states.into_iter().next();
            let state = state.ok_or_else(|| AdminError::silent(id))?;
            AdminError::check(state.error_code, id, None).map_err(Failed::answered)?;
            Ok((coordinator, state))
        };
        let (coordinator, state) = self.repeat(attempt).await?;
        let partitions = state
            .topics
            .iter()
            .flat_map(|topic| topic.partitions.iter().map(|partition| (topic.topic.to_string(), *partition)));
        Ok(TransactionDescription {
            listing: TransactionListing {
                id: id.to_owned(),
                state: state.transaction_state.to_string(),
                producer_id: state.producer_id,
                coordinator,
            },
            epoch: state.producer_epoch,
            timeout_ms: state.transaction_timeout_ms,
            started: Some(Timestamp(state.transaction_start_time_ms)).filter(|at| at.0 != NONE),
            partitions: partitions.collect(),
        })
    }

    /// Shuts the producer of a transactional id out and aborts the transaction that it has open.
    ///
    /// # Errors
    /// `TRANSACTIONAL_ID_NOT_FOUND`; `CONCURRENT_TRANSACTIONS` if markers are not written in time.
    pub async fn fence_producer(&self, id: &str) -> Result<(), AdminError> {
        // An id that does not exist would be created. The next producer chooses a timeout of its own.
        let transaction_timeout_ms = self.describe_transaction(id).await?.timeout_ms;
        let request = InitProducerIdRequest {
            transactional_id: Some(id.into()),
            transaction_timeout_ms,
            producer_id: NONE,
            producer_epoch: -1,
            ..InitProducerIdRequest::default()
        };
        let attempt = async || {
            let coordinator = self.coordinator(TRANSACTIONAL_ID, id).await?;
            let response = self.call(Target::Broker(coordinator), 2..=5, request.clone()).await?;
            AdminError::check(response.error_code, id, None).map_err(Failed::answered)
        };
        self.repeat(attempt).await
    }

    /// The open transactions of a topic, or of all, that no coordinator will end (KIP-664). Partitions without a leader are
    /// left out.
    ///
    /// # Errors
    /// When a broker does not answer, or the topic does not exist.
    pub async fn hanging_transactions(
        &self,
        topic: Option<&str>,
    ) -> Result<Vec<OpenTransaction>, AdminError> {
        let before = self.open_transactions(topic).await?;
        if before.is_empty() {
            return Ok(before);
        }
        let all = self.list_transactions().await?;
        let known: BTreeSet<i64> =
            all.iter().filter(|one| one.is_open()).map(|one| one.producer_id).collect();
        // A transaction that its coordinator has just ended is not open any more.
        let after = self.open_transactions(topic).await?;
        let is_hanging = |one: &OpenTransaction| !known.contains(&one.producer_id) && after.contains(one);
        Ok(before.into_iter().filter(is_hanging).collect())
    }

    async fn open_transactions(&self, topic: Option<&str>) -> Result<Vec<OpenTransaction>, AdminError> {
        self.wait_for_metadata().await?;
        let attempt = async || {
            let mut open = Vec::new();
            for (leader, topics) in self.partitions_by_leader(topic).await? {
                for (name, partitions) in topics {
                    open.extend(self.open_transactions_of(leader, &name, partitions).await?);
                }
            }
            open.sort();
            Ok(open)
        };
        self.repeat(attempt).await
    }

    /// The partitions that each broker leads, by topic.
    async fn partitions_by_leader(&self, topic: Option<&str>) -> Result<PartitionsByLeader, AdminError> {
        let (metadata, _) = self.metadata(topic.as_ref().map(std::slice::from_ref)).await?;
        let mut leaders = PartitionsByLeader::new();
        for (name, described) in metadata.topics {
            if topic.is_some() {
                AdminError::check(described.error.code(), &name, None)?;
            }
            for partition in described.partitions {
                let Some(leader) = partition.leader else { continue };
                leaders.entry(leader).or_default().entry(name.clone()).or_default().push(partition.index);
            }
        }
        Ok(leaders)
    }

    async fn open_transactions_of(
        &self,
        leader: i32,
        topic: &Str,
        partition_indexes: Vec<i32>,
    ) -> Result<Vec<OpenTransaction>, Failed> {
        let asked = TopicRequest { name: topic.clone(), partition_indexes, ..TopicRequest::default() };
        let request = DescribeProducersRequest { topics: vec![asked], ..DescribeProducersRequest::default() };
        let response = self.call(Target::Broker(leader), 0..=0, request).await?;
        let mut open = Vec::new();
        for partition in response.topics.iter().flat_map(|topic| &topic.partitions) {
            let index = partition.partition_index;
            AdminError::check(
                partition.error_code,
                &format!("{topic}-{index}"),
                partition.error_message.as_ref(),
            )
            .map_err(Failed::answered)?;
            let producers = partition.active_producers.iter();
            open.extend(producers.filter_map(|producer| open_transaction(topic, index, producer)));
        }
        Ok(open)
    }

    /// Writes the marker that its coordinator has not written: the transaction counts as aborted on this partition.
    ///
    /// # Errors
    /// `INVALID_PRODUCER_EPOCH` if the producer has gone on since, `NOT_LEADER_OR_FOLLOWER` …
    pub async fn abort_hanging(&self, hanging: &OpenTransaction) -> Result<(), AdminError> {
        let OpenTransaction { topic, partition, producer_id, epoch, coordinator_epoch, .. } = hanging;
        let subject = format!("{topic}-{partition}");
        let marker = WritableTxnMarker {
            producer_id: *producer_id,
            producer_epoch: *epoch,
            transaction_result: false,
            topics: vec![WritableTxnMarkerTopic {
                name: topic.as_str().into(),
                partition_indexes: vec![*partition],
                ..WritableTxnMarkerTopic::default()
            }],
            coordinator_epoch: (*coordinator_epoch).max(0),
            ..WritableTxnMarker::default()
        };
        let request = WriteTxnMarkersRequest { markers: vec![marker], ..WriteTxnMarkersRequest::default() };
        let attempt = async || {
            let leaders = self.leaders(topic, Some(&[*partition])).await?;
            let leader = *leaders.keys().next().ok_or_else(|| AdminError::silent(&subject))?;
            let response = self.call(Target::Broker(leader), 1..=1, request.clone()).await?;
            let results = response.markers.iter().flat_map(|marker| &marker.topics);
            let result = results.flat_map(|topic| &topic.partitions).next();
            let result = result.ok_or_else(|| AdminError::silent(&subject))?;
            AdminError::check(result.error_code, &subject, None).map_err(Failed::answered)
        };
        self.repeat(attempt).await
    }
}

fn open_transaction(topic: &str, partition: i32, producer: &ProducerState) -> Option<OpenTransaction> {
    (producer.current_txn_start_offset != NONE).then(|| OpenTransaction {
        topic: topic.to_owned(),
        partition,
        first_offset: EndOffset(producer.current_txn_start_offset),
        last_write: Timestamp(producer.last_timestamp),
        producer_id: producer.producer_id,
        epoch: i16::try_from(producer.producer_epoch).unwrap_or(-1),
        coordinator_epoch: producer.coordinator_epoch,
    })
}
