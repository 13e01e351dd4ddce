//! The producer state of partitions, and which of their open transactions hang (KIP-664).

use super::{Admin, AdminError, OpenTransaction, Transport};
use crate::core::Target;
use base::{EndOffset, Timestamp};
use std::collections::{BTreeMap, BTreeSet};
use wire::describe_producers::{DescribeProducersRequest, ProducerState, TopicRequest};
use wire::describe_transactions::{DescribeTransactionsRequest, TransactionState};
use wire::list_transactions::ListTransactionsRequest;
use wire::{ErrorCode, Str};

const ONGOING: &str = "Ongoing";
/// The states of transactions that their coordinator will end.
const OPEN: [&str; 4] = [ONGOING, "PrepareCommit", "PrepareAbort", "PrepareEpochFence"];

/// Brokers that have not responded, or have responded with an error.
type Failures = Vec<(i32, AdminError)>;

/// The open transactions of the coordinators, by producer id. A producer has several while a former coordinator still responds.
type Coordinated = BTreeMap<i64, Vec<Listed>>;

/// An open transaction of a coordinator.
struct Listed {
    id: Str,
    /// `None` if it was not described.
    state: Option<TransactionState>,
}

/// The producers of some partitions.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ProducerListing {
    /// In order of topic, partition and producer id.
    pub producers: Vec<ActiveProducer>,
    /// The brokers whose part is missing, with the reason.
    pub failures: Vec<(i32, AdminError)>,
}

/// The state of a producer in one partition.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub struct ActiveProducer {
    /// The topic.
    pub topic: String,
    /// The partition.
    pub partition: i32,
    /// The producer.
    pub producer_id: i64,
    /// The producer's epoch.
    pub epoch: i32,
    /// The sequence number of its last record.
    pub last_sequence: Option<i32>,
    /// The timestamp of its last record.
    pub last_write: Option<Timestamp>,
    /// The first offset of its open transaction.
    pub open_from: Option<EndOffset>,
    /// Its transactional id, if a coordinator has an open transaction for it.
    pub transactional_id: Option<String>,
    is_hanging: bool,
    coordinator_epoch: i32,
}

impl ActiveProducer {
    /// Its open transaction, if no coordinator will end it. `None` as long as a coordinator does not respond.
    #[must_use]
    pub fn hanging(&self) -> Option<OpenTransaction> {
        Some(OpenTransaction {
            first_offset: self.open_from.filter(|_| self.is_hanging)?,
            topic: self.topic.clone(),
            partition: self.partition,
            last_write: self.last_write.unwrap_or(Timestamp(-1)),
            producer_id: self.producer_id,
            epoch: i16::try_from(self.epoch).unwrap_or(-1),
            coordinator_epoch: self.coordinator_epoch,
        })
    }

    /// Whether a coordinator's transaction may be the one that is open here, and not a later one of the producer.
    fn may_be_in(&self, listed: &Listed) -> bool {
        let ongoing = listed
            .state
            .as_ref()
            .filter(|it| it.producer_id == self.producer_id && it.transaction_state.as_str() == ONGOING);
        ongoing.is_none_or(|state| {
            i32::from(state.producer_epoch) <= self.epoch
                && state
                    .topics
                    .iter()
                    .any(|it| it.topic.as_str() == self.topic && it.partitions.contains(&self.partition))
        })
    }

    fn new(topic: &str, partition: i32, state: &ProducerState) -> Self {
        Self {
            topic: topic.to_owned(),
            partition,
            producer_id: state.producer_id,
            epoch: state.producer_epoch,
            last_sequence: Some(state.last_sequence).filter(|sequence| *sequence >= 0),
            last_write: Some(Timestamp(state.last_timestamp)).filter(|at| at.0 >= 0),
            open_from: Some(EndOffset(state.current_txn_start_offset)).filter(|offset| offset.0 >= 0),
            transactional_id: None,
            is_hanging: false,
            coordinator_epoch: state.coordinator_epoch,
        }
    }
}

impl<T: Transport> Admin<T> {
    /// The producers of a topic, without transactional ids and without a verdict on hanging transactions.
    ///
    /// # Errors
    /// When the topic does not exist, a partition has no leader, or a leader does not respond or rejects the request.
    pub async fn describe_producers(&self, topic: &str) -> Result<Vec<ActiveProducer>, AdminError> {
        let mut failures = Failures::new();
        let requests = self.producer_requests(Some(topic), &mut failures).await?;
        let producers = self.read_producers(&requests, &mut failures).await;
        failures
            .into_iter()
            .next()
            .map_or_else(|| Ok(producers.into_iter().collect()), |(_, error)| Err(error))
    }

    /// The producers of a topic, or of all topics. No request to a leader or a coordinator is repeated. A partition
    /// without a leader counts as a failure of its first replica.
    ///
    /// `coordinators` lists the open transactions. It needs the permission to describe all transactional ids: a
    /// transaction that it cannot list counts as hanging.
    ///
    /// # Errors
    /// When no broker returns the metadata, or the topic does not exist.
    pub async fn list_producers(
        &self,
        topic: Option<&str>,
        coordinators: &Self,
    ) -> Result<ProducerListing, AdminError> {
        let mut failures = Failures::new();
        let mut requests = self.producer_requests(topic, &mut failures).await?;
        let before = self.read_producers(&requests, &mut failures).await;
        if before.iter().all(|producer| producer.open_from.is_none()) {
            return Ok(ProducerListing { producers: before.into_iter().collect(), failures });
        }
        requests.retain(|leader, _| !is_unreachable(&failures, *leader));
        let open = before.iter().filter(|it| it.open_from.is_some()).map(|it| it.producer_id).collect();
        let (coordinated, is_complete) = coordinators.open_transactions(&open, &mut failures).await?;
        // A transaction may have ended or begun while the coordinators were listed. One that hangs has not changed.
        let after = self.read_producers(&requests, &mut failures).await;
        let judged = after.into_iter().map(|producer| {
            let listed = coordinated.get(&producer.producer_id).map_or(&[][..], Vec::as_slice);
            let transactional_id = listed.last().map(|it| it.id.to_string());
            let is_hanging =
                is_complete && !listed.iter().any(|it| producer.may_be_in(it)) && before.contains(&producer);
            ActiveProducer { transactional_id, is_hanging, ..producer }
        });
        Ok(ProducerListing { producers: judged.collect(), failures })
    }

    /// A request for each leader.
    async fn producer_requests(
        &self,
        topic: Option<&str>,
        failures: &mut Failures,
    ) -> Result<BTreeMap<i32, DescribeProducersRequest>, AdminError> {
        self.wait_for_metadata().await?;
        let (metadata, _) = self.metadata(topic.as_ref().map(std::slice::from_ref)).await?;
        let mut requests: BTreeMap<i32, DescribeProducersRequest> = BTreeMap::new();
        for (name, described) in metadata.topics {
            if topic.is_some() {
                AdminError::check(described.error.code(), &name, None)?;
            }
            let mut leaders: BTreeMap<i32, Vec<i32>> = BTreeMap::new();
            for partition in described.partitions {
                let Some(leader) = partition.leader else {
                    let subject = format!("{name}-{}", partition.index);
                    let error = AdminError::check(ErrorCode::LeaderNotAvailable.code(), &subject, None).err();
                    failures.extend(
                        error.map(|error| (partition.replicas.first().copied().unwrap_or(-1), error)),
                    );
                    continue;
                };
                leaders.entry(leader).or_default().push(partition.index);
            }
            for (leader, partition_indexes) in leaders {
                let led = TopicRequest { name: name.clone(), partition_indexes, ..TopicRequest::default() };
                requests.entry(leader).or_default().topics.push(led);
            }
        }
        Ok(requests)
    }

    async fn read_producers(
        &self,
        requests: &BTreeMap<i32, DescribeProducersRequest>,
        failures: &mut Failures,
    ) -> BTreeSet<ActiveProducer> {
        let mut producers = BTreeSet::new();
        for (leader, request) in requests {
            let response = self.call(Target::Broker(*leader), 0..=0, request.clone()).await;
            let response =
                response.map_err(|error| failures.push((*leader, error.into()))).unwrap_or_default();
            for topic in &response.topics {
                for part in &topic.partitions {
                    let subject = format!("{}-{}", topic.name, part.partition_index);
                    let checked = AdminError::check(part.error_code, &subject, part.error_message.as_ref());
                    failures.extend(checked.err().map(|error| (*leader, error)));
                    let states = part.active_producers.iter();
                    producers.extend(
                        states.map(|state| ActiveProducer::new(&topic.name, part.partition_index, state)),
                    );
                }
            }
        }
        producers
    }

    /// The open transactions, and whether all coordinators have listed theirs. Those of some producers are described.
    async fn open_transactions(
        &self,
        described: &BTreeSet<i64>,
        failures: &mut Failures,
    ) -> Result<(Coordinated, bool), AdminError> {
        let (mut all, mut is_complete) = (Coordinated::new(), true);
        for broker in self.brokers().await? {
            if is_unreachable(failures, broker) {
                is_complete = false;
                continue;
            }
            match self.open_transactions_of(Target::Broker(broker), described).await {
                Ok(open) => open.into_iter().for_each(|(id, listed)| all.entry(id).or_default().push(listed)),
                Err(error) => {
                    failures.push((broker, error));
                    is_complete = false;
                }
            }
        }
        Ok((all, is_complete))
    }

    async fn open_transactions_of(
        &self,
        broker: Target,
        described: &BTreeSet<i64>,
    ) -> Result<Vec<(i64, Listed)>, AdminError> {
        let state_filters = OPEN.map(Str::from_static).to_vec();
        let request = ListTransactionsRequest { state_filters, ..ListTransactionsRequest::default() };
        let listed = self.call(broker, 0..=2, request).await.map_err(AdminError::Call)?;
        AdminError::check(listed.error_code, "transactions", None)?;
        let wanted = listed.transaction_states.iter().filter(|it| described.contains(&it.producer_id));
        let transactional_ids = Vec::from_iter(wanted.map(|it| it.transactional_id.clone()));
        let mut states = BTreeMap::new();
        if !transactional_ids.is_empty() {
            let request =
                DescribeTransactionsRequest { transactional_ids, ..DescribeTransactionsRequest::default() };
            let response = self.call(broker, 0..=0, request).await.map_err(AdminError::Call)?;
            let known =
                response.transaction_states.into_iter().filter(|it| it.error_code == ErrorCode::None.code());
            states.extend(known.map(|state| (state.transactional_id.to_string(), state)));
        }
        let with_state = listed.transaction_states.into_iter().map(|it| {
            let state = states.remove(it.transactional_id.as_str());
            (it.producer_id, Listed { id: it.transactional_id, state })
        });
        Ok(with_state.collect())
    }
}

/// Whether a broker has not responded. Another request would wait for the timeout again.
fn is_unreachable(failures: &Failures, broker: i32) -> bool {
    failures.iter().any(|(id, error)| *id == broker && matches!(error, AdminError::Call(_)))
}
