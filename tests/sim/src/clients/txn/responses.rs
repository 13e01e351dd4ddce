//! What a transactional producer does after each response.

use super::{Batch, SentRequest, Step, TRIES_MAX, Target, Transactor};
use crate::clients::frames::body;
use crate::clients::route::Route;
use crate::history::History;
use crate::history::transactions::checker::Outcome;
use base::hit;
use wire::add_offsets_to_txn::AddOffsetsToTxnRequest;
use wire::add_partitions_to_txn::AddPartitionsToTxnRequest;
use wire::end_txn::EndTxnRequest;
use wire::find_coordinator::FindCoordinatorRequest;
use wire::init_producer_id::InitProducerIdRequest;
use wire::metadata::MetadataRequest;
use wire::offset_fetch::{OffsetFetchRequest, OffsetFetchResponse};
use wire::produce::{ProduceRequest, ProduceResponse};
use wire::record::EndTxn;
use wire::txn_offset_commit::TxnOffsetCommitRequest;
use wire::{ErrorCode, Reader};

/// What an error code means for a transaction. The order is from harmless to severe.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Verdict {
    Good,
    /// The request is repeated.
    Again,
    /// The node has to be found anew.
    Lost,
    /// The transaction can only be aborted.
    Abort,
    /// The producer cannot continue. Its application starts another one.
    Fatal,
}

#[expect(clippy::wildcard_enum_match_arm, reason = "Kafka's codes are many; all but these are findings")]
fn verdict(code: i16, is_write: bool) -> Result<Verdict, String> {
    let code = ErrorCode::from_code(code);
    Ok(match code {
        ErrorCode::None => Verdict::Good,
        ErrorCode::ConcurrentTransactions
        | ErrorCode::CoordinatorLoadInProgress
        | ErrorCode::OperationNotAttempted
        | ErrorCode::NotEnoughReplicas
        | ErrorCode::NotEnoughReplicasAfterAppend
        | ErrorCode::RequestTimedOut
        | ErrorCode::UnstableOffsetCommit => Verdict::Again,
        ErrorCode::NotCoordinator
        | ErrorCode::CoordinatorNotAvailable
        | ErrorCode::NotLeaderOrFollower
        | ErrorCode::LeaderNotAvailable
        | ErrorCode::KafkaStorageError
        | ErrorCode::UnknownTopicOrPartition
        | ErrorCode::UnknownTopicId
        | ErrorCode::InvalidReplicationFactor => Verdict::Lost,
        ErrorCode::TransactionAbortable => Verdict::Abort,
        ErrorCode::InvalidTxnState
        | ErrorCode::InvalidProducerEpoch
        | ErrorCode::OutOfOrderSequenceNumber
        | ErrorCode::UnknownProducerId
            if is_write =>
        {
            Verdict::Abort
        }
        ErrorCode::ProducerFenced | ErrorCode::InvalidProducerEpoch => {
            hit!(producer_fenced);
            Verdict::Fatal
        }
        ErrorCode::InvalidTxnState | ErrorCode::InvalidProducerIdMapping => Verdict::Fatal,
        _ => return Err(format!("refused with {code}")),
    })
}

/// The most severe of several codes for partitions.
fn worst(mut codes: impl Iterator<Item = i16>) -> Result<Verdict, String> {
    codes.try_fold(Verdict::Good, |worst, code| Ok(worst.max(verdict(code, false)?)))
}

impl Transactor {
    pub(crate) fn handle_response(
        &mut self,
        reader: &mut Reader,
        head: (i32, i16),
        history: &mut History,
        route: &mut Route,
    ) -> Result<(), String> {
        match std::mem::replace(&mut self.sent, SentRequest::None) {
            SentRequest::None => Err(format!("producer {}: a response without a request", self.name)),
            SentRequest::Node(target) => {
                self.found_node(target, reader, head, history, route)?;
                if route.is_lost() {
                    self.follow(Verdict::Again, history, route);
                }
                Ok(())
            }
            SentRequest::Step => {
                let verdict = self.handle_step_response(reader, head, history).map_err(|wrong| {
                    format!("producer {} ({}): {wrong}: {:?}", self.name, self.id, self.steps.front())
                })?;
                self.follow(verdict, history, route);
                Ok(())
            }
        }
    }

    fn found_node(
        &mut self,
        target: Target,
        reader: &mut Reader,
        (correlation, version): (i32, i16),
        history: &mut History,
        route: &mut Route,
    ) -> Result<(), String> {
        if let Target::Leader((topic, index)) = &target {
            let metadata = body::<MetadataRequest>(reader, correlation, version)?;
            let id = metadata.topics.first().map(|topic| topic.topic_id).unwrap_or_default();
            if history.is_identified_by_id(topic) && !history.is_life(topic, id) {
                return Ok(());
            }
            route.look_up(&metadata, *index)?;
        } else {
            let mut found = body::<FindCoordinatorRequest>(reader, correlation, version)?;
            if let Some(first) = found.coordinators.pop() {
                (found.error_code, found.node_id, found.host, found.port) =
                    (first.error_code, first.node_id, first.host, first.port);
            }
            if verdict(found.error_code, false)? != Verdict::Good {
                return Ok(());
            }
            route.found(found.node_id, &found.host, found.port)?;
        }
        if !route.is_lost() {
            self.nodes.insert(target, route.at());
        }
        Ok(())
    }

    /// Takes the response to the first step.
    fn handle_step_response(
        &mut self,
        reader: &mut Reader,
        (correlation, version): (i32, i16),
        history: &mut History,
    ) -> Result<Verdict, String> {
        match self.steps.front().cloned() {
            Some(Step::Init { .. }) => {
                let made = body::<InitProducerIdRequest>(reader, correlation, version)?;
                if made.error_code == 0 {
                    self.begin_epoch((made.producer_id, made.producer_epoch), history)?;
                }
                verdict(made.error_code, false)
            }
            Some(Step::AddPartitions(_)) => {
                let added = body::<AddPartitionsToTxnRequest>(reader, correlation, version)?;
                let topics = added.results_by_topic_v3_and_below.iter();
                let parts = topics.flat_map(|topic| &topic.results_by_partition);
                worst(parts.map(|part| part.partition_error_code))
            }
            Some(Step::Write(batches)) => {
                let response = body::<ProduceRequest>(reader, correlation, version)?;
                self.written(&batches, &response, history)
            }
            Some(Step::AddOffsets) => {
                verdict(body::<AddOffsetsToTxnRequest>(reader, correlation, version)?.error_code, false)
            }
            Some(Step::CommitOffset) => {
                let committed = body::<TxnOffsetCommitRequest>(reader, correlation, version)?;
                let parts = committed.topics.iter().flat_map(|topic| &topic.partitions);
                let verdict = worst(parts.map(|part| part.error_code))?;
                if let Some(current) = self.current.filter(|_| verdict == Verdict::Good) {
                    history.transactions.offset_acked(current);
                }
                Ok(verdict)
            }
            Some(Step::FetchOffset) => {
                self.offset_fetched(&body::<OffsetFetchRequest>(reader, correlation, version)?, history)
            }
            Some(Step::End(end)) => {
                let ended = body::<EndTxnRequest>(reader, correlation, version)?;
                let verdict = verdict(ended.error_code, false)?;
                if verdict == Verdict::Good {
                    if let Some(current) = self.current.filter(|_| end == EndTxn::Commit) {
                        hit!(transaction_committed);
                        history.transactions.ended(current, Outcome::Committed);
                    }
                    if self.is_new {
                        self.begin_epoch((ended.producer_id, ended.producer_epoch), history)?;
                    }
                }
                Ok(verdict)
            }
            Some(Step::Rest(_) | Step::Stop) | None => Err("a response without a request".into()),
        }
    }

    fn begin_epoch(&mut self, producer: (i64, i16), history: &mut History) -> Result<(), String> {
        history.transactions.producer_made(self.name, producer)?;
        self.producer = Some(producer);
        self.sequences.clear();
        Ok(())
    }

    /// Notes the acknowledged batches of the first step. The others remain in it.
    fn written(
        &mut self,
        batches: &[Batch],
        response: &ProduceResponse,
        history: &mut History,
    ) -> Result<Verdict, String> {
        let parts: Vec<_> = response.responses.iter().flat_map(|topic| &topic.partition_responses).collect();
        if parts.len() != batches.len() {
            return Err(format!("{} batches were sent, {} are answered", batches.len(), parts.len()));
        }
        let (mut left, mut result) = (Vec::new(), Verdict::Good);
        for (batch, part) in batches.iter().zip(parts) {
            let is_there = history.exists(&batch.partition.0) && history.era(&batch.partition.0) == batch.era;
            let verdict = if is_there { verdict(part.error_code, true)? } else { Verdict::Abort };
            result = result.max(verdict);
            if verdict != Verdict::Good {
                left.push(batch.clone());
                continue;
            }
            if batch.is_fenced == Some(true) {
                return Err(format!("{:?} was fenced and wrote {batch:?}", self.producer));
            }
            for (offset, value) in (part.base_offset..).zip(&batch.values) {
                history.acked_at(&batch.partition, *value, offset)?;
                history.transactions.written(*value, offset);
            }
            let next = self.sequences.entry(batch.partition.clone()).or_default();
            *next += i32::try_from(batch.values.len()).unwrap_or(0);
        }
        if let Some(Step::Write(batches)) = self.steps.front_mut() {
            *batches = left;
        }
        Ok(result)
    }

    fn offset_fetched(
        &mut self,
        fetched: &OffsetFetchResponse,
        history: &mut History,
    ) -> Result<Verdict, String> {
        let group = fetched.groups.first();
        let old = fetched.topics.iter().flat_map(|topic| &topic.partitions);
        let new = group.into_iter().flat_map(|group| &group.topics).flat_map(|topic| &topic.partitions);
        let mut all = old
            .map(|part| (part.error_code, part.committed_offset))
            .chain(new.map(|part| (part.error_code, part.committed_offset)));
        let code = group.map_or(fetched.error_code, |group| group.error_code);
        let (code, offset) = if code == 0 { all.next().ok_or("no offset")? } else { (code, 0) };
        let verdict = verdict(code, false)?;
        if verdict == Verdict::Good {
            history.transactions.found_offset(&self.group, (offset, self.asked_at));
            self.is_done = true;
        }
        Ok(verdict)
    }

    fn follow(&mut self, verdict: Verdict, history: &mut History, route: &mut Route) {
        match verdict {
            Verdict::Good => {
                self.steps.pop_front();
                self.tries = 0;
            }
            Verdict::Again | Verdict::Lost => {
                // As long as the longest pause of Kafka's client, or shorter.
                self.rest_up_to(10 << self.tries.min(6));
                if verdict == Verdict::Lost {
                    self.target().and_then(|target| self.nodes.remove(&target));
                    route.lose();
                    // The coordinator may have written the commit and lost its office after that.
                    self.is_in_doubt |= matches!(self.steps.front(), Some(Step::End(EndTxn::Commit)));
                }
                self.tries += 1;
                let may_abort =
                    !matches!(self.steps.front(), Some(Step::Init { .. } | Step::End(_) | Step::FetchOffset));
                let is_gone =
                    matches!(self.target(), Some(Target::Leader((topic, _))) if !history.exists(&topic));
                if (self.tries > TRIES_MAX && may_abort) || is_gone {
                    self.abort();
                }
            }
            Verdict::Abort => self.abort(),
            Verdict::Fatal => {
                let refused = matches!(self.steps.front(), Some(Step::End(EndTxn::Commit)));
                if let Some(current) = self.current.filter(|_| refused && !self.is_in_doubt) {
                    history.transactions.ended(current, Outcome::Aborted);
                }
                self.start_over();
                self.rest_up_to(if self.has_rival { 3_000 } else { 100 });
            }
        }
    }

    /// Ends the transaction after an error.
    fn abort(&mut self) {
        let is_added = !matches!(self.steps.front(), Some(Step::AddPartitions(_)));
        self.steps.clear();
        self.tries = 0;
        if self.is_new || is_added {
            self.steps.push_back(Step::End(EndTxn::Abort));
        }
        if !self.is_new {
            // Records may still be on their way: they must not be part of the next transaction.
            self.steps.push_back(Step::Init { continues: true });
        }
    }
}
