//! Simulated transactional producers. Each repeats: write to some partitions, perhaps commit an offset of its group, then commit
//! or abort. They handle errors as Kafka's Java client does.
//!
//! Producers with the same transactional id fence each other. Some stop in the middle of a transaction, which the coordinator
//! has to abort after its timeout. Half of them use the protocol before KIP-890.

mod requests;
mod responses;

use crate::history::transactions::Number;

use crate::clients::route::Route;
use crate::history::transactions::checker::Outcome;
use crate::history::{History, Partition};
use base::{Rng, Span, Timestamp, Uuid};
use bytes::Bytes;
use requests::Call;
use std::collections::{BTreeMap, VecDeque};
use wire::record::EndTxn;

/// How often a request is repeated before the producer aborts its transaction.
const TRIES_MAX: u32 = 30;

/// A request: its version and its frame.
type Frame = (i16, Bytes);

/// A transactional producer.
#[derive(Clone, Debug)]
pub(crate) struct Transactor {
    /// The number of its client.
    name: u64,
    rng: Rng,
    id: String,
    group: String,
    /// Another client has the same transactional id.
    has_rival: bool,
    /// It uses the protocol of KIP-890: each transaction has an epoch of its own, and brokers add its partitions.
    is_new: bool,
    timeout_ms: i32,
    /// Producer id and epoch.
    producer: Option<(i64, i16)>,
    /// The next sequence of each partition in this epoch.
    sequences: BTreeMap<Partition, i32>,
    /// What it is going to do.
    steps: VecDeque<Step>,
    /// The current transaction.
    current: Option<Number>,
    sent: SentRequest,
    /// The nodes that it has found.
    nodes: BTreeMap<Target, usize>,
    /// The time until its next request, if that is longer than usual.
    rest: Option<Span>,
    /// How often the current step was tried.
    tries: u32,
    /// A commit was requested, and no response came.
    is_in_doubt: bool,
    /// The partition whose committed offset it reads, if it does nothing else.
    audits: Option<Partition>,
    /// When its latest request was sent.
    asked_at: Timestamp,
    is_done: bool,
}

/// What a producer does next.
#[derive(Clone, Debug)]
enum Step {
    /// InitProducerId. A producer that continues after an error keeps its id and gets a later epoch.
    Init {
        continues: bool,
    },
    AddPartitions(Vec<Partition>),
    Write(Vec<Batch>),
    AddOffsets,
    CommitOffset,
    End(EndTxn),
    /// Reads the committed offset of its group.
    FetchOffset,
    Rest(Span),
    /// The process ends without a word. Another one begins later.
    Stop,
}

/// Records for one partition.
#[derive(Clone, Debug)]
struct Batch {
    partition: Partition,
    values: Vec<u64>,
    /// The id of its topic, if there may be another one with the same name; else zero.
    topic_id: Uuid,
    /// How often the topic had been deleted when the batch was planned.
    era: u32,
    /// True if another producer had a later epoch when the batch was sent first.
    is_fenced: Option<bool>,
}

/// The node that a request has to go to.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Target {
    /// Coordinates the transactional id.
    Coordinator,
    /// Coordinates the group.
    Group,
    Leader(Partition),
}

#[derive(Clone, Debug)]
enum SentRequest {
    None,
    Node(Target),
    /// The first of the steps.
    Step,
}

impl Transactor {
    /// A producer with the transactional id of this name. A transaction may take `timeout_ms`.
    pub(crate) fn new(name: u64, id: &str, has_rival: bool, timeout_ms: i32, mut rng: Rng) -> Self {
        Self {
            name,
            id: id.to_owned(),
            group: format!("{id}-group"),
            has_rival,
            is_new: rng.chance(1, 2),
            timeout_ms,
            rng,
            producer: None,
            sequences: BTreeMap::new(),
            steps: VecDeque::new(),
            current: None,
            sent: SentRequest::None,
            nodes: BTreeMap::new(),
            rest: None,
            tries: 0,
            is_in_doubt: false,
            audits: None,
            asked_at: Timestamp::NONE,
            is_done: false,
        }
    }

    /// Reads the committed offset of a group at the end.
    pub(crate) fn auditor(name: u64, group: &str, source: &Partition, rng: Rng) -> Self {
        let (group, audits) = (group.to_owned(), Some(source.clone()));
        Self { group, audits, ..Self::new(name, "", false, 0, rng) }
    }

    /// True once an auditor has its offset.
    pub(crate) const fn is_done(&self) -> bool {
        self.is_done
    }

    /// The time until the next request, if that is longer than usual.
    pub(crate) const fn take_rest(&mut self) -> Option<Span> {
        self.rest.take()
    }

    /// The next request. There is none if the producer rests, or has to connect to another node first.
    pub(crate) fn next_request(
        &mut self,
        now: Timestamp,
        history: &mut History,
        correlation: i32,
        route: &mut Route,
    ) -> Option<Frame> {
        if self.rest.is_some() {
            return None;
        }
        if self.steps.is_empty() {
            self.plan(history);
        }
        let Some(target) = self.target() else {
            self.pause();
            return None;
        };
        // A single node leads all partitions. Looking for a coordinator also creates its topic.
        let is_known = self.nodes.contains_key(&target)
            || (matches!(target, Target::Leader(_)) && !route.is_in_cluster());
        if route.is_lost() || !is_known {
            let mut rng = self.rng.fork(u64::from(correlation.unsigned_abs()));
            let frame = self.call(correlation).find(&mut rng, &target);
            self.sent = SentRequest::Node(target);
            return Some(frame);
        }
        if let Some(node) = self.nodes.get(&target).filter(|node| **node != route.at()) {
            route.go_to(*node);
            return None;
        }
        (self.sent, self.asked_at) = (SentRequest::Step, now);
        Some(self.send(now, history, correlation))
    }

    /// Where the request of the first step has to go. Steps without a request have no target.
    fn target(&self) -> Option<Target> {
        match self.steps.front()? {
            Step::Init { .. } | Step::AddPartitions(_) | Step::AddOffsets | Step::End(_) => {
                Some(Target::Coordinator)
            }
            Step::CommitOffset | Step::FetchOffset => Some(Target::Group),
            Step::Write(batches) => Some(Target::Leader(batches.first()?.partition.clone())),
            Step::Rest(_) | Step::Stop => None,
        }
    }

    fn pause(&mut self) {
        match self.steps.pop_front() {
            Some(Step::Rest(span)) => self.rest = Some(span),
            Some(Step::Stop) => {
                self.start_over();
                self.rest_up_to(self.timeout_ms.unsigned_abs() * 2);
            }
            Some(_) | None => {}
        }
    }

    fn rest_up_to(&mut self, millis: u32) {
        self.rest = Some(Span::from_millis(self.rng.between(1, millis.into())));
    }

    fn call(&self, correlation: i32) -> Call<'_> {
        let producer = self.producer.unwrap_or((-1, -1));
        Call { correlation, id: &self.id, group: &self.group, producer, is_new: self.is_new }
    }

    /// The request of the first step.
    fn send(&mut self, now: Timestamp, history: &mut History, correlation: i32) -> Frame {
        let mut rng = self.rng.fork(u64::from(correlation.unsigned_abs()));
        let mut steps = std::mem::take(&mut self.steps);
        let call = self.call(correlation);
        let frame = match steps.front_mut() {
            Some(Step::Init { continues }) => call.init(&mut rng, self.timeout_ms, *continues),
            Some(Step::AddPartitions(partitions)) => call.add_partitions(&mut rng, partitions),
            Some(Step::Write(batches)) => {
                let is_fenced = history.transactions.is_fenced(call.producer);
                batches.iter_mut().for_each(|batch| _ = batch.is_fenced.get_or_insert(is_fenced));
                let sequence = |batch: &Batch| self.sequences.get(&batch.partition).copied().unwrap_or(0);
                let batches: Vec<_> = batches.iter().map(|batch| (batch, sequence(batch))).collect();
                call.write((&mut rng, now), &batches)
            }
            Some(Step::AddOffsets) => call.add_offsets(&mut rng),
            Some(Step::CommitOffset) => {
                let (source, offset) = self.next_offset(now, history);
                call.commit_offset(&mut rng, &source, offset)
            }
            Some(Step::FetchOffset) => {
                let source = self.audits.clone().unwrap_or_default();
                call.fetch_offset(&mut rng, &source)
            }
            Some(Step::End(end)) => {
                if let (EndTxn::Commit, Some(current)) = (*end, self.current) {
                    history.transactions.ended(current, Outcome::Unknown);
                }
                call.end(&mut rng, *end)
            }
            Some(Step::Rest(_) | Step::Stop) | None => unreachable!("these steps send nothing"),
        };
        self.steps = steps;
        frame
    }

    /// The offset that the current transaction commits.
    fn next_offset(&self, now: Timestamp, history: &mut History) -> (Partition, i64) {
        let source = history.transactions.source(&self.group, &Partition::default());
        let offset =
            self.current.map_or(0, |current| history.transactions.commits_offset(current, &self.group, now));
        (source, offset)
    }

    /// The connection is closed, and the response is lost.
    pub(crate) fn disconnected(&mut self) {
        if !matches!(std::mem::replace(&mut self.sent, SentRequest::None), SentRequest::Step) {
            return;
        }
        let is_old_producer = !self.is_new && self.audits.is_none();
        if is_old_producer && !matches!(self.steps.back(), Some(Step::Init { .. })) {
            // The lost request may arrive late, and be taken for one of the next transaction if that has the same epoch. Kafka's
            // client takes that risk; KIP-890 removes it.
            self.steps.push_back(Step::Init { continues: true });
        }
        if let Some(Step::End(end)) = self.steps.front() {
            self.is_in_doubt |= *end == EndTxn::Commit;
            if self.rng.chance(1, 8) {
                self.start_over();
            }
        }
    }

    /// Begins as a new process, whatever the state of its transaction.
    fn start_over(&mut self) {
        self.steps.clear();
        self.sequences.clear();
        (self.producer, self.current, self.is_in_doubt, self.tries) = (None, None, false, 0);
    }
}

/// Planning.
impl Transactor {
    fn plan(&mut self, history: &mut History) {
        if self.audits.is_some() {
            return self.steps.push_back(Step::FetchOffset);
        }
        if self.producer.is_none() {
            return self.steps.push_back(Step::Init { continues: false });
        }
        let partitions = self.choose_partitions(history);
        if partitions.is_empty() {
            return self.rest_up_to(300);
        }
        let source = partitions.iter().find(|(topic, _)| !history.traits(topic).is_doomed);
        let current = history.transactions.begin(self.name);
        (self.current, self.is_in_doubt) = (Some(current), false);
        if !self.is_new {
            self.steps.push_back(Step::AddPartitions(partitions.clone()));
        }
        for _ in 0..self.rng.between(1, 2) {
            self.plan_writes(&partitions, current, history);
        }
        if let Some(source) = source.filter(|_| self.rng.chance(1, 2)) {
            history.transactions.source(&self.group, source);
            if !self.is_new {
                self.steps.push_back(Step::AddOffsets);
            }
            self.steps.push_back(Step::CommitOffset);
        }
        let end = if self.rng.chance(3, 4) { EndTxn::Commit } else { EndTxn::Abort };
        self.steps.push_back(Step::End(end));
        let at = self.rng.index(self.steps.len());
        match self.rng.below(16) {
            0 => {
                self.steps.truncate(at);
                self.steps.push_back(Step::Stop);
            }
            1 => {
                let longest = u64::from(self.timeout_ms.unsigned_abs()) * 3 / 2;
                self.steps.insert(at, Step::Rest(Span::from_millis(self.rng.between(1, longest))));
            }
            _ => {}
        }
    }

    /// Partitions of topics that keep what is written to them, unless they are deleted. If a topic is not flushed, a crash of all its
    /// replicas can take the marker of a transaction and leave its records: the transaction then stays open, as in Kafka.
    fn choose_partitions(&mut self, history: &History) -> Vec<Partition> {
        let is_kept = |topic: &str| {
            let traits = history.traits(topic);
            // Only newer requests name a topic by its id.
            let is_named = !history.is_identified_by_id(topic)
                || (self.is_new && history.incarnations.id(topic).is_some());
            traits.is_flushed && !traits.is_compacted && is_named
        };
        let topics = history.topics().filter(|(topic, _)| is_kept(topic));
        let mut all: Vec<Partition> =
            topics.flat_map(|(topic, count)| (0..count).map(|index| (topic.clone(), index))).collect();
        let count = usize::try_from(self.rng.between(1, 3)).unwrap_or(1).min(all.len());
        let is_newest = |(topic, _): &Partition| history.newest() == Some(topic);
        let newest = all.iter().position(is_newest).filter(|_| self.rng.chance(1, 3));
        let mut chosen = Vec::from_iter(newest.map(|at| all.swap_remove(at)));
        while chosen.len() < count {
            chosen.push(all.swap_remove(self.rng.index(all.len())));
        }
        chosen
    }

    /// One batch for each partition. A single node gets them in one request.
    fn plan_writes(&mut self, partitions: &[Partition], current: Number, history: &mut History) {
        let mut batches = Vec::new();
        for partition in partitions {
            let values: Vec<u64> = (0..self.rng.between(1, 3)).map(|_| self.rng.next_u64()).collect();
            for value in &values {
                history.sent(partition, *value);
                history.transactions.writes(current, partition, *value);
            }
            let id =
                history.incarnations.id(&partition.0).filter(|_| history.is_identified_by_id(&partition.0));
            let (topic_id, era) = (id.unwrap_or_default(), history.era(&partition.0));
            let partition = partition.clone();
            batches.push(Batch { partition, values, topic_id, era, is_fenced: None });
        }
        if history.is_of_cluster() {
            self.steps.extend(batches.into_iter().map(|batch| Step::Write(vec![batch])));
        } else {
            self.steps.push_back(Step::Write(batches));
        }
    }
}
