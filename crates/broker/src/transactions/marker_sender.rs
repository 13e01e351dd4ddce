//! The markers that the transaction coordinators of this node have to write: each is sent to the leader of its partition until
//! that leader has appended it.
//!
//! Only the latest request for the markers of a transactional id counts. When another node becomes the coordinator, this one
//! stops, and the new one sends all markers that may be missing. A partition that does not exist any more needs no marker.
//! That is certain: a coordinator adds a partition to a transaction only if its own node knows the partition, and the metadata
//! that made this node the coordinator are at least as new as those of the previous coordinator.

use super::Context;
use crate::peer::InFlight;
use crate::runtime::Runtime;
use base::{BrokerId, Instant, LeaderEpoch, PartitionIndex, Span, hit};
use coordinator::Producer;
use coordinator::group::TopicName;
use coordinator::transaction::{Markers as Wanted, TransactionMachine, TransactionalId};
use std::collections::{BTreeMap, BTreeSet};
use wire::ErrorCode;
use wire::record::EndTxn;
use wire::write_txn_markers::{
    WritableTxnMarker, WritableTxnMarkerTopic, WriteTxnMarkersRequest, WriteTxnMarkersResponse,
};

/// How long after a failure a marker is requested again.
const RETRY_AFTER: Span = Span::from_millis(50);
/// How long another node may take to append markers.
const TIMEOUT: Span = Span::from_secs(30);
/// The same after it has lost the leadership. A hung or isolated node does not learn of that, and never responds.
const FORMER_LEADER_TIMEOUT: Span = Span::from_secs(1);

type Partition = (TopicName, PartitionIndex);

/// A transaction that has all of its markers: the shard that coordinates it, its id and its producer.
pub(super) type Written = (PartitionIndex, TransactionalId, Producer);

/// The markers of one transaction.
#[derive(Debug)]
struct Job {
    /// Distinguishes it from earlier ones of the same transactional id, whose responses may come late.
    number: u64,
    shard: PartitionIndex,
    epoch: LeaderEpoch,
    wanted: Wanted,
    /// Partitions whose marker is to be requested.
    due: BTreeSet<Partition>,
    /// Partitions whose marker is requested and not acknowledged.
    requested: BTreeSet<Partition>,
}

/// The markers of one transaction in a WriteTxnMarkers request.
#[derive(Debug)]
struct Sent {
    id: TransactionalId,
    /// The number of the job.
    job: u64,
    partitions: Vec<Partition>,
}

/// A WriteTxnMarkers request, by producer id.
type Request = BTreeMap<i64, Sent>;

/// All markers that are to be written.
#[derive(Debug)]
pub(super) struct MarkerSender {
    jobs: BTreeMap<TransactionalId, Job>,
    /// Jobs with partitions that are due.
    ready: BTreeSet<TransactionalId>,
    /// Jobs that are looked at again later.
    resting: BTreeSet<(Instant, TransactionalId)>,
    /// Requests to other nodes.
    in_flight: InFlight<Request>,
    /// Requests to this node itself, which waits until its partitions have decided.
    own: BTreeMap<u64, Request>,
    /// Transactions whose markers are all written.
    written: Vec<Written>,
    /// Numbers jobs and requests to this node itself.
    last: u64,
}

impl Default for MarkerSender {
    fn default() -> Self {
        Self {
            jobs: BTreeMap::new(),
            ready: BTreeSet::new(),
            resting: BTreeSet::new(),
            in_flight: InFlight::new(TIMEOUT),
            own: BTreeMap::new(),
            written: Vec::new(),
            last: 0,
        }
    }
}

impl MarkerSender {
    /// Adds the markers of a transaction.
    pub(super) fn add(&mut self, shard: PartitionIndex, epoch: LeaderEpoch, wanted: Wanted) {
        let id = wanted.id.clone();
        let due = wanted.partitions.iter().map(|(topic, index)| (topic.clone(), index)).collect();
        self.last += 1;
        let job = Job { number: self.last, shard, epoch, wanted, due, requested: BTreeSet::new() };
        self.jobs.insert(id.clone(), job);
        self.ready.insert(id);
    }

    /// Drops what another node coordinates now, and stops waiting for former leaders.
    pub(super) fn new_view(&mut self, runtime: &Runtime<TransactionMachine>, now: Instant) {
        self.jobs.retain(|_, job| runtime.leads(job.shard, job.epoch));
        let image = &runtime.view().image;
        let leader = |(topic, index): &Partition| image.topic(topic.as_str())?.partition(*index)?.leader;
        self.in_flight.expire_by(now + FORMER_LEADER_TIMEOUT, |to, request| {
            request.values().flat_map(|sent| &sent.partitions).filter_map(leader).any(|leader| leader != to)
                && !base::planted!(I18)
        });
        self.retry_now(now);
    }

    /// Ends all pauses, because a leader has changed or can be reached now.
    pub(super) fn retry_now(&mut self, now: Instant) {
        self.wake(now + RETRY_AFTER);
    }

    fn wake(&mut self, until: Instant) {
        while let Some((at, _)) = self.resting.first()
            && *at <= until
            && let Some((_, id)) = self.resting.pop_first()
        {
            self.ready.insert(id);
        }
    }

    pub(super) fn is_requested(&self, of: BrokerId, number: u64) -> bool {
        self.in_flight.contains(of, number)
    }

    /// Transactions whose markers are all written.
    pub(super) fn take_written(&mut self) -> Vec<Written> {
        core::mem::take(&mut self.written)
    }

    /// Sends requests that are due. Returns those to this node itself.
    pub(super) fn run_due(&mut self, cx: &mut Context<'_>) -> Vec<(u64, WriteTxnMarkersRequest)> {
        self.wake(cx.now.mono);
        for unresponsive in self.in_flight.expire(cx.now.mono, cx.links, cx.fx) {
            hit!(markers_not_answered);
            self.lost(unresponsive, cx.now.mono);
        }
        let mut leaders: BTreeMap<BrokerId, (Vec<WritableTxnMarker>, Request)> = BTreeMap::new();
        for id in core::mem::take(&mut self.ready) {
            let Some(job) = self.jobs.get_mut(&id) else { continue };
            let mut by_leader: BTreeMap<BrokerId, Vec<Partition>> = BTreeMap::new();
            let mut rests = false;
            for partition in core::mem::take(&mut job.due) {
                match leader(&partition, cx) {
                    Leader::Gone => {
                        hit!(marker_of_deleted_partition);
                    }
                    Leader::Is(leader) => {
                        job.requested.insert(partition.clone());
                        by_leader.entry(leader).or_default().push(partition);
                    }
                    Leader::Unknown => {
                        rests = true;
                        job.due.insert(partition);
                    }
                }
            }
            for (leader, partitions) in by_leader {
                let (markers, request) = leaders.entry(leader).or_default();
                markers.push(marker(job, &partitions));
                let sent = Sent { id: id.clone(), job: job.number, partitions };
                request.insert(job.wanted.producer.id.0, sent);
            }
            if rests {
                self.resting.insert((cx.now.mono + RETRY_AFTER, id.clone()));
            }
            self.finish_if_done(&id);
        }
        let own = self.send(leaders, cx);
        if let Some((at, _)) = self.resting.first() {
            cx.fx.wake(*at);
        }
        own
    }

    fn send(
        &mut self,
        leaders: BTreeMap<BrokerId, (Vec<WritableTxnMarker>, Request)>,
        cx: &mut Context<'_>,
    ) -> Vec<(u64, WriteTxnMarkersRequest)> {
        let mut own = Vec::new();
        for (leader, (markers, sent)) in leaders {
            let request = WriteTxnMarkersRequest { markers, ..WriteTxnMarkersRequest::default() };
            if leader == cx.view.node.config.node_id {
                self.last += 1;
                self.own.insert(self.last, sent);
                own.push((self.last, request));
                continue;
            }
            match cx.links.send_request(leader, &request, cx.fx) {
                Some(number) => self.in_flight.add(leader, number, sent, cx.now.mono),
                None => self.again(sent, cx.now.mono),
            }
        }
        own
    }

    /// The link to a node is lost: its requests will have no response.
    pub(super) fn lost(&mut self, to: BrokerId, now: Instant) {
        self.in_flight.remove_all(to).into_iter().for_each(|request| self.again(request, now));
    }

    /// Requests all markers of a request again later.
    fn again(&mut self, request: Request, now: Instant) {
        for sent in request.into_values() {
            self.decided(sent, |_| ErrorCode::NotLeaderOrFollower, now);
        }
    }

    /// This node itself has responded to a request.
    pub(super) fn answered_here(&mut self, number: u64, response: &WriteTxnMarkersResponse, now: Instant) {
        let request = self.own.remove(&number);
        request.into_iter().for_each(|request| self.finish(request, response, now));
    }

    /// A node has answered a request.
    pub(super) fn handle_response(
        &mut self,
        from: BrokerId,
        number: u64,
        response: &WriteTxnMarkersResponse,
        now: Instant,
    ) {
        let request = self.in_flight.remove(from, number);
        request.into_iter().for_each(|request| self.finish(request, response, now));
    }

    fn finish(&mut self, request: Request, response: &WriteTxnMarkersResponse, now: Instant) {
        let mut codes = BTreeMap::new();
        for marker in &response.markers {
            for topic in &marker.topics {
                let code = |part: &wire::write_txn_markers::WritableTxnMarkerPartitionResult| {
                    let index = PartitionIndex(part.partition_index);
                    ((marker.producer_id, topic.name.as_str(), index), ErrorCode::from_code(part.error_code))
                };
                codes.extend(topic.partitions.iter().map(code));
            }
        }
        for (producer, sent) in request {
            let code = |(topic, index): &Partition| {
                let code = codes.get(&(producer, topic.as_str(), *index));
                code.copied().unwrap_or(ErrorCode::UnknownServerError)
            };
            self.decided(sent, code, now);
        }
    }

    /// Notes the result for each partition, unless the request belongs to an earlier job.
    #[expect(clippy::wildcard_enum_match_arm, reason = "Kafka's codes are many, these are the exceptions")]
    fn decided(&mut self, sent: Sent, code: impl Fn(&Partition) -> ErrorCode, now: Instant) {
        let Sent { id, job: number, partitions } = sent;
        let Some(job) = self.jobs.get_mut(&id).filter(|job| job.number == number) else { return };
        for partition in partitions {
            job.requested.remove(&partition);
            match code(&partition) {
                // A producer with a later epoch has written there: the transaction was ended before.
                ErrorCode::None | ErrorCode::InvalidProducerEpoch => {}
                // Another node is the coordinator, and continues.
                ErrorCode::TransactionCoordinatorFenced => return drop(self.jobs.remove(&id)),
                _ => {
                    hit!(marker_asked_for_again);
                    job.due.insert(partition);
                }
            }
        }
        if job.due.is_empty() {
            self.finish_if_done(&id);
        } else {
            self.resting.insert((now + RETRY_AFTER, id));
        }
    }

    /// Tells the coordinator when no marker of a transaction is missing.
    fn finish_if_done(&mut self, id: &TransactionalId) {
        let is_done = |job: &&Job| job.requested.is_empty() && job.due.is_empty();
        let Some(job) = self.jobs.get(id).filter(is_done) else { return };
        self.written.push((job.shard, id.clone(), job.wanted.producer));
        self.jobs.remove(id);
    }
}

enum Leader {
    /// The partition was deleted.
    Gone,
    /// It has no leader, or the leader cannot be reached.
    Unknown,
    Is(BrokerId),
}

fn leader((topic, index): &Partition, cx: &mut Context<'_>) -> Leader {
    let Some(topic) = cx.view.image.topic(topic.as_str()) else { return Leader::Gone };
    let Some(state) = topic.partition(*index) else { return Leader::Gone };
    match state.leader {
        Some(leader) if leader == cx.view.node.config.node_id || cx.is_linked(leader) => Leader::Is(leader),
        Some(_) | None => Leader::Unknown,
    }
}

fn marker(job: &Job, partitions: &[Partition]) -> WritableTxnMarker {
    let mut topics: Vec<WritableTxnMarkerTopic> = Vec::new();
    for (name, index) in partitions {
        match topics.last_mut().filter(|topic| topic.name.as_str() == name.as_str()) {
            Some(topic) => topic.partition_indexes.push(index.0),
            None => topics.push(WritableTxnMarkerTopic {
                name: name.as_str().into(),
                partition_indexes: vec![index.0],
                ..WritableTxnMarkerTopic::default()
            }),
        }
    }
    WritableTxnMarker {
        producer_id: job.wanted.producer.id.0,
        producer_epoch: job.wanted.producer.epoch.0,
        transaction_result: job.wanted.end == EndTxn::Commit,
        topics,
        coordinator_epoch: job.epoch.0,
        transaction_version: i8::try_from(job.wanted.version.level()).unwrap_or_default(),
        ..WritableTxnMarker::default()
    }
}
