//! Verification of transactions (KIP-890): before a partition gets the first records of a transaction, the transaction
//! coordinator, here or on another node, has to have that partition among those of the transaction.
//!
//! The coordinator adds the partition on behalf of newer clients. Older clients have added it themselves, which is checked.
//! Without this, a delayed write could open a transaction that has no end.
//!
//! A check waits in a coordinator on this node as a client's request does. A coordinator on another node answers at once,
//! because the link is shared, and is asked again after a pause.

use super::{Context, UNAVAILABLE};
use crate::owner::mail::{AddOrVerify, Mail, PartitionsToAdd};
use crate::peer::InFlight;
use crate::runtime::Runtime;
use base::{BrokerId, Instant, PartitionIndex, Span, hit, planted};
use coordinator::Token;
use coordinator::group::TopicName;
use coordinator::transaction::{AddPartitions, Command, Reply, TransactionMachine, TransactionVersion};
use std::collections::{BTreeMap, BTreeSet};
use wire::ErrorCode;
use wire::add_partitions_to_txn::{
    AddPartitionsToTxnRequest, AddPartitionsToTxnResponse, AddPartitionsToTxnTopic,
    AddPartitionsToTxnTransaction,
};

/// How long another node may take to respond.
const TIMEOUT: Span = Span::from_secs(5);
/// The pause before a check is repeated is a quarter of the time that it has taken so far, and at least this.
const PAUSE_MIN: Span = Span::from_micros(500);

#[derive(Debug)]
struct Check {
    wanted: PartitionsToAdd,
    since: Instant,
}

/// All verifications in progress. Bounded by the requests in flight.
#[derive(Debug)]
pub(super) struct Verifications {
    checks: BTreeMap<u64, Check>,
    last: u64,
    /// Checks to send to their coordinator.
    ready: Vec<u64>,
    /// Checks that are tried again later.
    resting: BTreeSet<(Instant, u64)>,
    /// Requests to other coordinators, with the checks that each is for.
    in_flight: InFlight<Vec<u64>>,
    /// The results: a code for each partition.
    decided: Vec<(u64, Vec<ErrorCode>)>,
}

impl Default for Verifications {
    fn default() -> Self {
        Self {
            checks: BTreeMap::new(),
            last: 0,
            ready: Vec::new(),
            resting: BTreeSet::new(),
            in_flight: InFlight::new(TIMEOUT),
            decided: Vec::new(),
        }
    }
}

impl Verifications {
    pub(super) fn add(&mut self, wanted: PartitionsToAdd, now: Instant) {
        self.last += 1;
        self.checks.insert(self.last, Check { wanted, since: now });
        self.ready.push(self.last);
    }

    /// Sends checks to the coordinators, and passes on the results.
    pub(super) fn run_due(&mut self, runtime: &mut Runtime<TransactionMachine>, cx: &mut Context<'_>) {
        while let Some((at, _)) = self.resting.first()
            && *at <= cx.now.mono
            && let Some((_, number)) = self.resting.pop_first()
        {
            self.ready.push(number);
        }
        for unresponsive in self.in_flight.expire(cx.now.mono, cx.links, cx.fx) {
            hit!(coordinator_not_answering);
            self.lost(unresponsive);
        }
        let mut others: BTreeMap<BrokerId, Vec<u64>> = BTreeMap::new();
        for number in core::mem::take(&mut self.ready) {
            let Some(check) = self.checks.get(&number) else { continue };
            let coordinator = cx.view.transaction_partition(check.wanted.id.as_str());
            let coordinator = coordinator.and_then(|(shard, state)| Some((shard, state.leader?)));
            match coordinator {
                Some((shard, leader)) if leader == cx.view.node.config.node_id => {
                    if all_known(&check.wanted, cx) {
                        let command = |token| command(token, &check.wanted);
                        let until = check.since + cx.view.node.config.transaction_coordinator.retry_max;
                        runtime.command(cx.now, shard, (number, Some(until)), command, cx.fx);
                    } else {
                        self.fail(number);
                    }
                }
                Some((_, leader)) if cx.is_linked(leader) => others.entry(leader).or_default().push(number),
                Some(_) | None => self.fail(number),
            }
        }
        for (leader, numbers) in others {
            self.send_request(leader, numbers, cx);
        }
        for (number, codes) in core::mem::take(&mut self.decided) {
            self.pass_on(number, codes, cx);
        }
        if let Some((at, _)) = self.resting.first() {
            cx.fx.wake(*at);
        }
    }

    fn send_request(&mut self, leader: BrokerId, numbers: Vec<u64>, cx: &mut Context<'_>) {
        let wanted = numbers.iter().filter_map(|number| self.checks.get(number));
        let transactions = wanted.map(|check| transaction(&check.wanted)).collect();
        let request = AddPartitionsToTxnRequest { transactions, ..AddPartitionsToTxnRequest::default() };
        match cx.links.send_request(leader, &request, cx.fx) {
            Some(number) => self.in_flight.add(leader, number, numbers, cx.now.mono),
            None => numbers.into_iter().for_each(|number| self.fail(number)),
        }
    }

    /// The coordinator cannot be reached.
    fn fail(&mut self, number: u64) {
        let Some(check) = self.checks.get(&number) else { return };
        self.decided.push((number, vec![UNAVAILABLE; check.wanted.partitions.len()]));
    }

    /// The link to a node is lost: its requests will have no response.
    pub(super) fn lost(&mut self, to: BrokerId) {
        let lost = self.in_flight.remove_all(to).into_iter().flatten();
        lost.for_each(|number| self.fail(number));
    }

    /// The coordinator on this node has replied.
    pub(super) fn replied(&mut self, number: u64, outcome: Result<Reply, ErrorCode>) {
        let Some(check) = self.checks.get(&number) else { return };
        let count = check.wanted.partitions.len();
        let codes = match outcome {
            Ok(Reply::VerifyPartitions(found)) => {
                let find = |(topic, index): &(TopicName, PartitionIndex)| {
                    let mut found = found.iter();
                    let own = found.find(|(name, at, _)| name == topic && at == index);
                    own.and_then(|(_, _, error)| *error).map_or(ErrorCode::None, ErrorCode::from)
                };
                check.wanted.partitions.iter().map(find).collect()
            }
            Ok(Reply::AddPartitions(Err(error))) => vec![error.into(); count],
            Ok(_) => vec![ErrorCode::None; count],
            Err(code) => vec![code; count],
        };
        self.decided.push((number, codes));
    }

    /// Another node has replied.
    pub(super) fn handle_response(
        &mut self,
        from: BrokerId,
        number: u64,
        response: &AddPartitionsToTxnResponse,
    ) {
        let Some(numbers) = self.in_flight.remove(from, number) else { return };
        for number in numbers {
            let Some(check) = self.checks.get(&number) else { continue };
            let of = |it: &&wire::add_partitions_to_txn::AddPartitionsToTxnResult| {
                it.transactional_id.as_str() == check.wanted.id.as_str()
            };
            let topics = response.results_by_transaction.iter().filter(of).flat_map(|it| &it.topic_results);
            let topics: Vec<_> = topics.collect();
            let find = |(name, index): &(TopicName, PartitionIndex)| {
                let topics = topics.iter().filter(|topic| topic.name.as_str() == name.as_str());
                let mut parts = topics.flat_map(|topic| &topic.results_by_partition);
                let own = parts.find(|part| part.partition_index == index.0);
                match response.error_code {
                    0 => own.map_or(UNAVAILABLE, |part| ErrorCode::from_code(part.partition_error_code)),
                    code => ErrorCode::from_code(code),
                }
            };
            let codes = check.wanted.partitions.iter().map(find).collect();
            self.decided.push((number, codes));
        }
    }

    /// Returns the result, or tries again after a pause if the error may pass.
    fn pass_on(&mut self, number: u64, codes: Vec<ErrorCode>, cx: &mut Context<'_>) {
        let Some(check) = self.checks.get(&number) else { return };
        let config = &cx.view.node.config.transaction_coordinator;
        let waited = cx.now.mono.since(check.since);
        if waited < config.retry_max && codes.iter().any(|code| is_temporary(*code, check.wanted.what)) {
            let pause = Span::from_nanos(waited.as_nanos() / 4).max(PAUSE_MIN).min(config.retry_pause);
            self.resting.insert(((cx.now.mono + pause).min(check.since + config.retry_max), number));
            return;
        }
        if let Some(Check { wanted, .. }) = self.checks.remove(&number) {
            cx.fx.send_mail(wanted.from, Mail::PartitionsAdded { ticket: wanted.ticket, codes });
        }
    }
}

/// True for the result of a check that may succeed soon. An older client adds its partitions before it writes, so its write
/// belongs to the transaction that is ending, and must not wait for the next one.
fn is_temporary(code: ErrorCode, what: AddOrVerify) -> bool {
    use ErrorCode::{CoordinatorLoadInProgress, NotCoordinator, UnknownTopicOrPartition};
    matches!(code, UNAVAILABLE | CoordinatorLoadInProgress | NotCoordinator | UnknownTopicOrPartition)
        || (code == ErrorCode::ConcurrentTransactions && what == AddOrVerify::Add)
}

/// True if all partitions exist in this node's metadata. A coordinator adds no others, so that it can find their
/// leaders for the markers.
fn all_known(wanted: &PartitionsToAdd, cx: &Context<'_>) -> bool {
    planted!(C16)
        || wanted.partitions.iter().all(|(topic, index)| {
            cx.view.image.topic(topic.as_str()).is_some_and(|topic| topic.partition(*index).is_some())
        })
}

fn command(token: Token, wanted: &PartitionsToAdd) -> Command {
    let request = AddPartitions {
        id: wanted.id.clone(),
        producer: wanted.producer,
        partitions: wanted.partitions.iter().map(|(topic, index)| (topic, *index)).collect(),
        version: TransactionVersion::V2,
    };
    match wanted.what {
        AddOrVerify::Add => Command::AddPartitions(token, request),
        AddOrVerify::Verify => Command::VerifyPartitions(token, request),
    }
}

fn transaction(wanted: &PartitionsToAdd) -> AddPartitionsToTxnTransaction {
    let mut topics: Vec<AddPartitionsToTxnTopic> = Vec::new();
    for (name, index) in &wanted.partitions {
        match topics.iter_mut().find(|topic| topic.name.as_str() == name.as_str()) {
            Some(topic) => topic.partitions.push(index.0),
            None => topics.push(AddPartitionsToTxnTopic {
                name: name.as_str().into(),
                partitions: vec![index.0],
                ..AddPartitionsToTxnTopic::default()
            }),
        }
    }
    AddPartitionsToTxnTransaction {
        transactional_id: wanted.id.as_str().into(),
        producer_id: wanted.producer.id.0,
        producer_epoch: wanted.producer.epoch.0,
        verify_only: wanted.what == AddOrVerify::Verify,
        topics,
        ..AddPartitionsToTxnTransaction::default()
    }
}
