//! A producer's side of the transaction protocol: one request to a coordinator at a time.
//!
//! With `transaction.version` 2 (KIP-890), brokers add partitions themselves and every transaction has its own epoch. On
//! older clusters the producer adds them, and bumps its epoch after an abort or a retried EndTxn, so that no late request
//! becomes part of the next transaction.

mod error;
mod requests;

pub use error::TransactionError;

use super::batch::Stamp;
use super::{ProduceError, TransactionSettings};
use crate::core::CallId;
use crate::core::cluster::{Cluster, Completion};
use crate::core::consumer::ConsumedOffsets;
use crate::core::coordinator::Coordinator;
use crate::core::record::TopicPartition;
use base::{Instant, Now, Span};
use requests::Accepted;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::mem::{Discriminant, discriminant};
use std::ops::RangeInclusive;
use wire::{ErrorCode, Str};

/// The backoff while the coordinator writes the markers of the previous transaction.
const MARKERS_BACKOFF: Span = Span::from_millis(5);
/// The first version of Produce that adds its partitions to the transaction.
const PRODUCE_ADDS_PARTITIONS: i16 = 12;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum End {
    Commit,
    Abort,
}

/// A request to a coordinator.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Step {
    Features,
    Init,
    AddPartitions(Vec<TopicPartition>),
    AddGroup(Str),
    CommitOffsets(ConsumedOffsets),
    End(End),
}

/// The open transaction.
#[derive(Debug, Default)]
struct Open {
    /// A request has been sent for it, so the coordinator has to end it.
    has_begun: bool,
    partitions: BTreeSet<TopicPartition>,
    /// Partitions whose batches wait for AddPartitionsToTxn.
    new_partitions: BTreeSet<TopicPartition>,
    groups: BTreeSet<Str>,
    offsets: VecDeque<ConsumedOffsets>,
    /// The first failure of a record or an offset.
    failure: Option<ProduceError>,
    end: Option<End>,
    /// An EndTxn request has failed in a way that leaves open whether it took effect.
    is_end_uncertain: bool,
}

pub(super) struct Transaction {
    id: Str,
    timeout: Span,
    /// How long one step is retried.
    patience: Span,
    coordinator: Coordinator,
    group_coordinators: BTreeMap<Str, Coordinator>,
    /// Whether `transaction.version` is at least 2, once that is known.
    is_v2: Option<bool>,
    /// The producer id and the epoch.
    producer: Option<(i64, i16)>,
    needs_init: bool,
    /// The epoch has changed or is about to, so sequences start again.
    needs_restart: bool,
    open: Open,
    in_flight: Option<(CallId, Step)>,
    not_before: Instant,
    /// The kind of the present step, and when it is given up.
    deadline: Option<(Discriminant<Step>, Instant)>,
    last_error: Option<ProduceError>,
    outcome: Option<Result<(), TransactionError>>,
    fatal: Option<TransactionError>,
}

impl Transaction {
    pub(super) fn new(settings: &TransactionSettings, patience: Span) -> Self {
        Self {
            id: Str::from(&settings.id),
            timeout: settings.timeout,
            patience,
            coordinator: Coordinator::of_transaction(&settings.id),
            group_coordinators: BTreeMap::new(),
            is_v2: None,
            producer: None,
            needs_init: true,
            needs_restart: false,
            open: Open::default(),
            in_flight: None,
            not_before: Instant::ZERO,
            deadline: None,
            last_error: None,
            outcome: None,
            fatal: None,
        }
    }

    pub(super) fn id(&self) -> Str {
        self.id.clone()
    }

    pub(super) fn is_busy(&self) -> bool {
        self.outcome.is_some() || (self.fatal.is_none() && self.is_awaited())
    }

    /// Whether the caller waits for an outcome.
    const fn is_awaited(&self) -> bool {
        self.producer.is_none() || self.open.end.is_some()
    }

    pub(super) const fn take_outcome(&mut self) -> Option<Result<(), TransactionError>> {
        self.outcome.take()
    }

    pub(super) fn take_restart(&mut self) -> bool {
        std::mem::take(&mut self.needs_restart)
    }

    pub(super) fn check(&self) -> Result<(), TransactionError> {
        self.fatal.clone().map_or(Ok(()), Err)
    }

    /// Whether the open transaction cannot commit any more.
    pub(super) fn is_aborting(&self) -> bool {
        self.fatal.is_some() || self.open.failure.is_some() || self.open.end == Some(End::Abort)
    }

    pub(super) fn abort_for(&mut self, error: &ProduceError) {
        self.open.failure.get_or_insert_with(|| error.clone());
    }

    /// The stamp of a partition's first batch. `None` while no batch may be sent.
    pub(super) fn stamp(&self) -> Option<Stamp> {
        let (producer_id, epoch) = self.producer.filter(|_| !self.needs_init && !self.is_aborting())?;
        Some(Stamp { producer_id, epoch, sequence: 0, is_transactional: true })
    }

    /// Whether batches may be sent to a partition. If not, it is added to the transaction.
    pub(super) fn admits(&mut self, topic: &Str, partition: i32) -> bool {
        let partition = TopicPartition { topic: topic.clone(), partition };
        let is_added = self.is_v2() || self.open.partitions.contains(&partition);
        if !is_added {
            self.open.new_partitions.insert(partition);
        }
        is_added
    }

    /// Notes that a Produce request is sent, and returns the versions for it.
    pub(super) const fn produce(&mut self, newest: i16) -> RangeInclusive<i16> {
        self.open.has_begun = true;
        if self.is_v2() { PRODUCE_ADDS_PARTITIONS..=newest } else { 3..=PRODUCE_ADDS_PARTITIONS - 1 }
    }

    pub(super) fn add_offsets(&mut self, consumed: ConsumedOffsets) {
        if !consumed.offsets.is_empty() && !self.is_aborting() {
            self.open.offsets.push_back(consumed);
        }
    }

    pub(super) fn end(&mut self, end: End) {
        match &self.fatal {
            Some(fatal) => self.outcome = Some(Err(fatal.clone())),
            None => self.open.end = Some(end),
        }
    }

    const fn is_v2(&self) -> bool {
        matches!(self.is_v2, Some(true))
    }

    /// Sends the next request if it is due. `is_flushed` says that every record has its outcome. Returns when to call again.
    pub(super) fn advance(&mut self, now: Now, cluster: &mut Cluster, is_flushed: bool) -> Option<Instant> {
        if self.in_flight.is_some() {
            return None;
        }
        let Some(step) = self.next_step(is_flushed) else {
            self.deadline = None;
            return None;
        };
        if matches!(step, Step::End(_)) && !self.open.has_begun {
            self.finish();
            return None;
        }
        self.deadline.take_if(|(kind, _)| *kind != discriminant(&step));
        let (_, deadline) = *self.deadline.get_or_insert((discriminant(&step), now.mono + self.patience));
        if now.mono >= deadline {
            let last = self.last_error.take().map(|error| error.to_string());
            self.give_up(&step, ProduceError::TimedOut { uncertain: false, last });
            return Some(now.mono);
        }
        let not_before = self.not_before;
        let coordinator = self.coordinator_of(&step);
        coordinator.find(now, cluster);
        let Some(broker) = coordinator.id() else {
            return Some(coordinator.find_at().map_or(deadline, |at| at.min(deadline)));
        };
        let due = coordinator.not_before().max(not_before);
        if now.mono < due {
            return Some(due);
        }
        self.open.has_begun |= !matches!(step, Step::Features | Step::Init);
        self.in_flight = Some((self.send(now, cluster, broker, &step), step));
        None
    }

    fn next_step(&self, is_flushed: bool) -> Option<Step> {
        let open = &self.open;
        if self.fatal.is_some() {
            None
        } else if self.is_v2.is_none() {
            Some(Step::Features)
        } else if self.needs_init {
            Some(Step::Init)
        } else if self.is_aborting() {
            open.end.filter(|_| is_flushed).map(|_| Step::End(End::Abort))
        } else if !open.new_partitions.is_empty() {
            Some(Step::AddPartitions(open.new_partitions.iter().cloned().collect()))
        } else if let Some(consumed) = open.offsets.front() {
            let group = &consumed.member.group;
            let is_added = self.is_v2() || open.groups.contains(group);
            Some(if is_added { Step::CommitOffsets(consumed.clone()) } else { Step::AddGroup(group.clone()) })
        } else {
            open.end.filter(|_| is_flushed).map(Step::End)
        }
    }

    fn coordinator_of(&mut self, step: &Step) -> &mut Coordinator {
        let Step::CommitOffsets(consumed) = step else { return &mut self.coordinator };
        let group = &consumed.member.group;
        self.group_coordinators.entry(group.clone()).or_insert_with(|| Coordinator::of_group(group))
    }

    /// Handles a response if it is one of its own.
    pub(super) fn settle(&mut self, now: Now, done: &Completion, cluster: &mut Cluster) -> bool {
        if let Some((_, step)) = self.in_flight.take_if(|(call, _)| *call == done.call) {
            match requests::read(&step, done) {
                Ok(accepted) => self.succeed(step, accepted),
                Err(error) => self.retry_or_give_up(now, cluster, &step, error),
            }
            return true;
        }
        let settled = self.group_coordinators.values_mut().find_map(|one| one.settle(now, done, cluster));
        let Some(code) = settled.or_else(|| self.coordinator.settle(now, done, cluster)) else {
            return false;
        };
        if code != ErrorCode::None {
            let refused = ProduceError::Refused { code, message: None };
            let error =
                done.outcome.as_ref().map_or_else(|error| ProduceError::Call(error.clone()), |_| refused);
            match self.next_step(true).filter(|_| !code.is_retriable()) {
                Some(step) => self.give_up(&step, error),
                None => self.last_error = Some(error),
            }
        }
        true
    }

    fn succeed(&mut self, step: Step, accepted: Accepted) {
        self.coordinator_of(&step).succeeded();
        (self.deadline, self.last_error) = (None, None);
        let is_first = self.producer.is_none();
        match accepted {
            Accepted::Nothing => {}
            Accepted::Version(level) => self.is_v2 = Some(level >= 2),
            Accepted::Producer(id, epoch) => self.producer = Some((id, epoch)),
        }
        match step {
            Step::Features => {}
            Step::Init => {
                self.needs_init = false;
                if is_first {
                    self.outcome = Some(Ok(()));
                }
            }
            Step::AddPartitions(added) => {
                self.open.partitions.extend(added);
                let Open { partitions, new_partitions, .. } = &mut self.open;
                new_partitions.retain(|one| !partitions.contains(one));
            }
            Step::AddGroup(group) => drop(self.open.groups.insert(group)),
            Step::CommitOffsets(..) => drop(self.open.offsets.pop_front()),
            Step::End(end) => {
                self.needs_init = !self.is_v2() && (end == End::Abort || self.open.is_end_uncertain);
                self.needs_restart = self.is_v2() || self.needs_init;
                self.finish();
            }
        }
    }

    /// The transaction has ended.
    fn finish(&mut self) {
        let Open { failure, end, .. } = std::mem::take(&mut self.open);
        let failure = failure.filter(|_| end == Some(End::Commit));
        self.outcome = Some(failure.map_or(Ok(()), |error| Err(TransactionError::Aborted(error))));
        self.deadline = None;
    }

    fn retry_or_give_up(&mut self, now: Now, cluster: &Cluster, step: &Step, error: ProduceError) {
        let code = code_of(&error);
        if code == ErrorCode::ConcurrentTransactions {
            self.not_before = now.mono + MARKERS_BACKOFF;
        } else if code.is_retriable() {
            self.open.is_end_uncertain |= matches!(step, Step::End(_));
            self.coordinator_of(step).failed(now, code, cluster);
        } else if code == ErrorCode::InvalidTxnState && *step == Step::End(End::Abort) && !self.is_v2() {
            // No request of the transaction has taken effect.
            return self.succeed(step.clone(), Accepted::Nothing);
        } else {
            // After these, the coordinator may have done what was asked.
            self.open.is_end_uncertain |=
                matches!(step, Step::End(_)) && code == ErrorCode::UnknownServerError;
            return self.give_up(step, error);
        }
        self.last_error = Some(error);
    }

    fn give_up(&mut self, step: &Step, error: ProduceError) {
        (self.deadline, self.last_error) = (None, None);
        let code = code_of(&error);
        let fatal = match step {
            Step::End(End::Commit) if self.open.is_end_uncertain => TransactionError::OutcomeUnknown(error),
            _ if [ErrorCode::ProducerFenced, ErrorCode::InvalidProducerEpoch].contains(&code) => {
                TransactionError::Fenced
            }
            // With KIP-890, this is the response after the coordinator has aborted a transaction that timed out.
            Step::End(End::Commit) if code == ErrorCode::InvalidTxnState => TransactionError::Fenced,
            Step::End(End::Commit) if code == ErrorCode::TransactionAbortable => {
                return self.abort_for(&error);
            }
            Step::AddPartitions(_) | Step::AddGroup(_) | Step::CommitOffsets(..) => {
                return self.abort_for(&error);
            }
            Step::Features | Step::Init | Step::End(_) => TransactionError::Failed(error),
        };
        if self.is_awaited() {
            self.outcome = Some(Err(fatal.clone()));
        }
        self.fatal = Some(fatal);
    }
}

fn code_of(error: &ProduceError) -> ErrorCode {
    if let ProduceError::Refused { code, .. } = error {
        *code
    } else if let ProduceError::Call(error) = error {
        error.retry_code()
    } else {
        ErrorCode::RequestTimedOut
    }
}
