//! Simulated clients: they exchange encoded frames with the nodes, and record and check every response.

mod isolation;
mod reader;
mod writer;

use super::frames::{body, encode, version};
use crate::clients::route::Route;
use reader::{ReadPosition, Reading};
use writer::fresh_values;

use super::admin::Admin;
use super::group::Participant;
use super::operator::Operator;
use super::share::QueueClient;
use super::txn::Transactor;
use crate::history::transactions::checker::Found;
use crate::history::{History, Partition, base_name};
use crate::scenario::layout::Layout;
use base::{Instant, Rng, Span, Timestamp, Uuid};
use bytes::Bytes;
use std::collections::BTreeMap;
use wire::Request;
use wire::fetch::FetchRequest;
use wire::init_producer_id::InitProducerIdRequest;
use wire::list_offsets::ListOffsetsRequest;
use wire::metadata::{MetadataRequest, MetadataRequestTopic, MetadataResponse};
use wire::produce::ProduceRequest;

/// What a client waits for.
#[derive(Clone, Debug)]
enum PendingRequest {
    InitProducer,
    /// Metadata, to find the partition's leader.
    Leader(Partition),
    /// `era` is the incarnation of the topic that the batch was written to.
    Produce {
        partition: Partition,
        era: u32,
        values: Vec<u64>,
        sequence: i32,
    },
    Fetch(Reading),
    Earliest(Reading),
    /// The role of the client has the details.
    Own,
}

/// What a client is.
#[derive(Clone, Debug)]
enum Role {
    /// Creates topics, changes them, deletes them.
    Admin(Box<Admin>),
    /// Sends values to one partition, again and again until they are acknowledged.
    Producer { partition: Partition, id: Option<(i64, i16)>, sequence: i32, again: Option<(Vec<u64>, i32)> },
    /// Reads one partition from its beginning.
    Consumer { partition: Partition, reader: ReadPosition },
    /// Takes part in a consumer group, or commits offsets.
    Group(Box<Participant>),
    /// Gives nodes that have lost their disks their votes back.
    Operator(Operator),
    /// Writes in transactions.
    Transactor(Box<Transactor>),
    /// Feeds or consumes the queue of a share group.
    Queue(Box<QueueClient>),
}

/// One client and its connection.
#[derive(Debug)]
pub(crate) struct Client {
    pub(crate) name: u64,
    role: Role,
    pending: Option<(i32, i16, PendingRequest)>,
    correlation: i32,
    padding: usize,
    /// False while the client has no connection and cannot send.
    pub(crate) connected: bool,
    /// When it may send its next request.
    pub(crate) acts_at: Option<Instant>,
    pub(crate) route: Route,
    /// Its rack, if it has one.
    rack: Option<String>,
}

impl Client {
    pub(crate) fn admin(name: u64, trims: bool, topics: Option<u32>) -> Self {
        Self::new(name, Role::Admin(Box::new(Admin::new(name, trims, topics))))
    }

    /// A producer of records whose values have fewer than `padding` bytes.
    pub(crate) fn producer(name: u64, partition: Partition, padding: usize) -> Self {
        let role = Role::Producer { partition, id: None, sequence: 0, again: None };
        Self { padding, ..Self::new(name, role) }
    }

    pub(crate) fn consumer(name: u64, partition: Partition) -> Self {
        Self::new(name, Role::Consumer { partition, reader: ReadPosition::default() })
    }

    /// A consumer that reads committed records only.
    pub(crate) fn committed_consumer(name: u64, partition: Partition) -> Self {
        let reader = ReadPosition { is_committed: true, ..ReadPosition::default() };
        Self::new(name, Role::Consumer { partition, reader })
    }

    pub(crate) fn participant(name: u64, participant: Participant) -> Self {
        Self::new(name, Role::Group(Box::new(participant)))
    }

    pub(crate) const fn operator(name: u64) -> Self {
        Self::new(name, Role::Operator(Operator::new()))
    }

    pub(crate) fn transactor(name: u64, transactor: Transactor) -> Self {
        Self::new(name, Role::Transactor(Box::new(transactor)))
    }

    pub(crate) fn of_queue(name: u64, client: QueueClient) -> Self {
        Self::new(name, Role::Queue(Box::new(client)))
    }

    /// True for a client of the share group.
    pub(crate) const fn is_of_queue(&self) -> bool {
        matches!(self.role, Role::Queue(_))
    }

    const fn new(name: u64, role: Role) -> Self {
        let (route, rack) = (Route::new(1, 0, 0), None);
        Self {
            name,
            role,
            pending: None,
            correlation: 0,
            padding: 1,
            connected: false,
            acts_at: None,
            route,
            rack,
        }
    }

    /// The same client, standing there.
    pub(crate) fn in_rack(self, rack: Option<String>) -> Self {
        Self { rack, ..self }
    }

    /// The same client in a cluster of that layout, where partitions have so many replicas.
    pub(crate) fn among(self, layout: &Layout, replicas: i16) -> Self {
        let at = usize::try_from(self.name).unwrap_or(0);
        let mut among = Self { route: Route::new(layout.nodes, layout.first_broker(), at), ..self };
        if let Role::Group(participant) = &mut among.role {
            participant.is_in_cluster = among.route.is_in_cluster();
            participant.replicas = replicas;
        }
        among
    }

    /// The partition that it writes or reads.
    pub(crate) const fn partition(&self) -> Option<&Partition> {
        match &self.role {
            Role::Producer { partition, .. } | Role::Consumer { partition, .. } => Some(partition),
            Role::Admin(_) | Role::Group(_) | Role::Operator(_) | Role::Queue(_) | Role::Transactor(_) => {
                None
            }
        }
    }

    /// Its state as a participant of a group, if it is one.
    pub(crate) fn as_participant(&mut self) -> Option<&mut Participant> {
        match &mut self.role {
            Role::Group(participant) => Some(participant),
            Role::Admin(_)
            | Role::Producer { .. }
            | Role::Consumer { .. }
            | Role::Operator(_)
            | Role::Queue(_)
            | Role::Transactor(_) => None,
        }
    }

    /// True while it looks for the node to send its requests to.
    pub(crate) const fn is_looking(&self) -> bool {
        self.route.is_lost() && !matches!(self.role, Role::Admin(_) | Role::Operator(_))
    }

    /// The number of its latest request.
    pub(crate) const fn correlation(&self) -> i32 {
        self.correlation
    }

    /// True for a transactional producer.
    pub(crate) const fn is_transactor(&self) -> bool {
        matches!(self.role, Role::Transactor(_))
    }

    /// The time until its next request, if it wants to wait for longer than usual.
    pub(crate) fn take_rest(&mut self) -> Option<Span> {
        match &mut self.role {
            Role::Transactor(transactor) => transactor.take_rest(),
            Role::Admin(_)
            | Role::Producer { .. }
            | Role::Consumer { .. }
            | Role::Group(_)
            | Role::Operator(_)
            | Role::Queue(_) => None,
        }
    }

    /// True while a response is outstanding.
    pub(crate) const fn is_waiting(&self) -> bool {
        self.pending.is_some()
    }

    /// True once a consumer has reached the end of the log, or an auditor has the committed offsets.
    pub(crate) fn has_caught_up(&self) -> bool {
        match &self.role {
            Role::Consumer { reader, .. } => reader.caught_up,
            Role::Group(participant) => participant.is_done(),
            Role::Transactor(transactor) => transactor.is_done(),
            Role::Admin(_) | Role::Producer { .. } | Role::Operator(_) | Role::Queue(_) => false,
        }
    }

    /// Where a consumer's partition begins, and what it has found there.
    pub(crate) fn found(&self) -> Option<(&Partition, i64, &BTreeMap<i64, u64>)> {
        match &self.role {
            Role::Consumer { partition, reader } => Some((partition, reader.start, &reader.found)),
            Role::Admin(_)
            | Role::Producer { .. }
            | Role::Group(_)
            | Role::Operator(_)
            | Role::Queue(_)
            | Role::Transactor(_) => None,
        }
    }

    /// True for a reader of committed records.
    pub(crate) const fn reads_committed(&self) -> bool {
        matches!(&self.role, Role::Consumer { reader, .. } if reader.is_committed)
    }

    /// What a reader of committed records has found.
    pub(crate) fn committed(&self) -> Option<(&Partition, Found)> {
        match &self.role {
            Role::Consumer { partition, reader } if reader.is_committed => {
                Some((partition, reader.committed()))
            }
            Role::Consumer { .. }
            | Role::Admin(_)
            | Role::Producer { .. }
            | Role::Group(_)
            | Role::Operator(_)
            | Role::Queue(_)
            | Role::Transactor(_) => None,
        }
    }

    /// True if a consumer knows that its records are incomplete.
    pub(crate) const fn knows_of_damage(&self) -> bool {
        matches!(&self.role, Role::Consumer { reader, .. } if reader.knows_of_damage)
    }

    /// The connection is closed: the outcome of the outstanding request is unknown.
    pub(crate) fn disconnected(&mut self, history: &mut History) {
        self.connected = false;
        self.route.disconnected();
        match &mut self.role {
            Role::Group(participant) => participant.disconnected(&mut history.promises),
            Role::Admin(admin) => admin.disconnected(),
            Role::Operator(operator) => operator.disconnected(),
            Role::Transactor(transactor) => transactor.disconnected(),
            Role::Queue(client) => client.disconnected(&mut history.queue),
            Role::Producer { .. } | Role::Consumer { .. } => {}
        }
        if let (
            Some((_, _, PendingRequest::Produce { values, sequence, .. })),
            Role::Producer { again, .. },
        ) = (self.pending.take(), &mut self.role)
        {
            // An idempotent producer sends the same batch again under the same sequence.
            *again = Some((values, sequence));
        }
    }

    /// The next request, as a frame without its size.
    pub(crate) fn next_request(
        &mut self,
        rng: &mut Rng,
        now: Timestamp,
        history: &mut History,
    ) -> Option<Bytes> {
        if !self.connected || self.pending.is_some() {
            return None;
        }
        if !matches!(self.role, Role::Producer { .. } | Role::Consumer { .. }) {
            self.correlation += 1;
            let (version, frame) = self.ask_as_role(rng, now, history)?;
            self.pending = Some((self.correlation, version, PendingRequest::Own));
            return Some(frame);
        }
        if self.route.is_lost()
            && let Some(partition) = self.partition().cloned()
        {
            return self.look_for_leader(rng, history, partition);
        }
        match self.role.clone() {
            Role::Group(_) | Role::Admin(_) | Role::Operator(_) | Role::Queue(_) | Role::Transactor(_) => {
                None
            }
            Role::Producer { partition, id: None, .. } => {
                let _ = partition;
                let request = InitProducerIdRequest { transactional_id: None, ..Default::default() };
                let version = i16::try_from(rng.between(0, 4)).unwrap_or(0);
                self.frame(version, &request, PendingRequest::InitProducer)
            }
            Role::Producer { partition, id: Some(id), sequence, again } => {
                let (values, sequence) = again.unwrap_or_else(|| (fresh_values(rng), sequence));
                self.produce((rng, now), history, &partition, id, (values, sequence))
            }
            Role::Consumer { partition, reader } => self.read(rng, history, partition, &reader),
        }
    }

    fn ask_as_role(&mut self, rng: &mut Rng, now: Timestamp, history: &mut History) -> Option<(i16, Bytes)> {
        let (route, correlation) = (&mut self.route, self.correlation);
        match &mut self.role {
            Role::Group(participant) => {
                Some(participant.next_request(rng, &mut history.promises, correlation, route.is_lost()))
            }
            Role::Admin(admin) => Some(admin.next_request(rng, history, correlation)),
            Role::Operator(operator) => Some(operator.next_request(rng, correlation)),
            Role::Transactor(transactor) => transactor.next_request(now, history, correlation, route),
            Role::Queue(client) => Some(client.next_request(rng, &mut history.queue, correlation, route)),
            Role::Producer { .. } | Role::Consumer { .. } => None,
        }
    }

    fn look_for_leader(&mut self, rng: &mut Rng, history: &History, partition: Partition) -> Option<Bytes> {
        let topic = MetadataRequestTopic {
            name: Some(base_name(&partition.0).into()),
            ..MetadataRequestTopic::default()
        };
        let request = MetadataRequest {
            topics: Some(vec![topic]),
            allow_auto_topic_creation: false,
            ..MetadataRequest::default()
        };
        // From version 10 on the response has the topic's id.
        let least = if history.is_identified_by_id(&partition.0) { 10 } else { 4 };
        self.frame(version::<MetadataRequest>(rng, least), &request, PendingRequest::Leader(partition))
    }

    fn frame<R: Request>(&mut self, version: i16, request: &R, pending: PendingRequest) -> Option<Bytes> {
        self.correlation += 1;
        self.pending = Some((self.correlation, version, pending));
        Some(encode(self.correlation, version, request))
    }

    /// Takes a reply (without its size) and checks it against the history.
    pub(crate) fn reply(&mut self, frame: Bytes, history: &mut History) -> Result<(), String> {
        let Some((correlation, version, pending)) = self.pending.take() else {
            return Err(format!("client {} got a reply that it did not ask for", self.name));
        };
        let mut reader = wire::Reader::new(frame);
        match pending {
            PendingRequest::InitProducer => {
                let reply = body::<InitProducerIdRequest>(&mut reader, correlation, version)?;
                if let Role::Producer { id, sequence, again, .. } = &mut self.role
                    && reply.error_code == 0
                {
                    history.producer_made((reply.producer_id, reply.producer_epoch))?;
                    *id = Some((reply.producer_id, reply.producer_epoch));
                    *sequence = 0;
                    *again = None;
                }
                Ok(())
            }
            PendingRequest::Leader(partition) => {
                let reply = body::<MetadataRequest>(&mut reader, correlation, version)?;
                self.told_of_leader(&partition, &reply, history)
            }
            PendingRequest::Produce { partition, era, values, sequence } => {
                let reply = body::<ProduceRequest>(&mut reader, correlation, version)?;
                let part = &reply.responses[0].partition_responses[0];
                if era != history.era(&partition.0) {
                    self.begin_anew();
                    return Ok(());
                }
                self.produced(&partition, values, sequence, (part.error_code, part.base_offset), history)
            }
            PendingRequest::Own => self.answer_role(&mut reader, (correlation, version), history),
            PendingRequest::Earliest(reading) => {
                let reply = body::<ListOffsetsRequest>(&mut reader, correlation, version)?;
                let part = &reply.topics[0].partitions[0];
                if part.error_code == 0 && reading.era == history.era(&reading.partition.0) {
                    history.saw_start(&reading.partition, reading.trimmed, part.offset)?;
                    self.start_at(part.offset);
                } else if part.error_code != 0 {
                    self.route.lose();
                }
                Ok(())
            }
            PendingRequest::Fetch(reading) => {
                let reply = body::<FetchRequest>(&mut reader, correlation, version)?;
                let part = &reply.responses[0].partitions[0];
                if part.preferred_read_replica >= 0 {
                    return self.sent_nearer(part.preferred_read_replica);
                }
                self.fetched(&reading, part, history)
            }
        }
    }

    fn answer_role(
        &mut self,
        reader: &mut wire::Reader,
        (correlation, version): (i32, i16),
        history: &mut History,
    ) -> Result<(), String> {
        match &mut self.role {
            Role::Group(participant) => {
                let handle_response =
                    participant.handle_response(reader, (correlation, version), &mut history.promises);
                participant.find_way(&mut self.route)?;
                handle_response
            }
            Role::Admin(admin) => admin.handle_response(reader, (correlation, version), history),
            Role::Operator(operator) => operator.handle_response(reader, (correlation, version)),
            Role::Transactor(transactor) => {
                transactor.handle_response(reader, (correlation, version), history, &mut self.route)
            }
            Role::Queue(client) => {
                client.handle_response(reader, (correlation, version), &mut history.queue, &mut self.route)
            }
            Role::Producer { .. } | Role::Consumer { .. } => Ok(()),
        }
    }

    fn told_of_leader(
        &mut self,
        partition: &Partition,
        reply: &MetadataResponse,
        history: &mut History,
    ) -> Result<(), String> {
        if history.is_identified_by_id(&partition.0) {
            let id = reply.topics.first().map_or(Uuid::ZERO, |topic| topic.topic_id);
            if !history.is_life(&partition.0, id) {
                // The response is about an earlier or later topic with this name: that node has not applied the change
                // yet.
                return Ok(());
            }
            self.route.know_id(id);
        }
        self.route.look_up(reply, partition.1)
    }
}
