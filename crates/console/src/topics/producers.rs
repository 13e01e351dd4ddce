//! The producers of a topic: what its partitions remember of them, and transactions that no coordinator will end.

use crate::node::Cluster;
use crate::plan;
use crate::problem::Problem;
use crate::session::{Missing, Session};
use base::BrokerId;
use broker::{CLUSTER_NAME, Caller, Operation, ResourceType, Target};
use cluster::Topic;
use serde_json::{Value, json};
use std::cmp::Reverse;
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use wire::Str;
use wire::describe_producers::{DescribeProducersRequest, ProducerState, TopicRequest};
use wire::list_transactions::ListTransactionsRequest;
use wire::write_txn_markers::{WritableTxnMarker, WritableTxnMarkerTopic, WriteTxnMarkersRequest};

/// How many producers a page shows: those with open transactions, then those that wrote last.
const ROWS_MAX: usize = 1_000;
/// The states of transactions that their coordinators will end.
const OPEN: [&str; 4] = ["Ongoing", "PrepareCommit", "PrepareAbort", "PrepareEpochFence"];

/// A producer of a partition.
#[derive(Clone, Debug, PartialEq)]
struct Producer {
    partition: i32,
    state: ProducerState,
}

impl Producer {
    const fn is_open(&self) -> bool {
        self.state.current_txn_start_offset >= 0
    }

    /// What identifies its open transaction.
    fn transaction(&self) -> Value {
        let ProducerState { producer_id, producer_epoch, current_txn_start_offset, .. } = self.state;
        json!([self.partition, producer_id, producer_epoch, current_txn_start_offset])
    }
}

/// The producers of a topic and the open transactions of all coordinators.
struct Found {
    producers: Vec<Producer>,
    /// Transactional ids by producer. `None` if a coordinator has not responded.
    known: Option<HashMap<i64, String>>,
    missing: Missing,
}

impl Found {
    /// Whether a producer has a transaction that no coordinator knows. It is none as long as a coordinator is silent.
    fn hangs(&self, producer: &Producer) -> bool {
        let is_unknown = |known: &HashMap<_, _>| !known.contains_key(&producer.state.producer_id);
        producer.is_open() && self.known.as_ref().is_some_and(is_unknown)
    }
}

/// The partitions of a topic by their leaders.
fn by_leader(topic: &Topic, is_wanted: impl Fn(i32) -> bool) -> BTreeMap<BrokerId, Vec<i32>> {
    let mut leaders: BTreeMap<BrokerId, Vec<i32>> = BTreeMap::new();
    for (index, state) in (0..).zip(&topic.partitions).filter(|(index, _)| is_wanted(*index)) {
        if let Some(leader) = state.leader {
            leaders.entry(leader).or_default().push(index);
        }
    }
    leaders
}

impl<C: Cluster> Session<C> {
    async fn producers(&self, topic: &Topic, missing: &mut Missing) -> Vec<Producer> {
        let request = |(leader, partition_indexes)| {
            let name = (&*topic.name).into();
            let topics = vec![TopicRequest { name, partition_indexes, ..Default::default() }];
            (leader, DescribeProducersRequest { topics, ..Default::default() })
        };
        let requests = by_leader(topic, |_| true).into_iter().map(request).collect();
        let responses = self.read_all(requests, missing).await;
        let parts = responses.into_iter().flat_map(|(_, response)| response.topics);
        let parts = parts.flat_map(|topic| topic.partitions).filter(|part| part.error_code == 0);
        let of_part = |part: wire::describe_producers::PartitionResponse| {
            let partition = part.partition_index;
            part.active_producers.into_iter().map(move |state| Producer { partition, state })
        };
        parts.flat_map(of_part).collect()
    }

    async fn find_producers(&self, topic: &Topic) -> Found {
        let mut missing = Missing::new();
        let mut producers = self.producers(topic, &mut missing).await;
        if !producers.iter().any(Producer::is_open) {
            return Found { producers, known: None, missing };
        }
        // Users see only some transactional ids, and a transaction that they do not see does not hang.
        let caller = Arc::new(Caller::of_node(self.cluster.node()));
        let node = Self { caller, ..self.clone() };
        let request = || ListTransactionsRequest {
            state_filters: OPEN.map(Str::from_static).to_vec(),
            ..Default::default()
        };
        let image = self.cluster.image();
        let (all, mut silent) = (image.brokers().filter(|broker| !broker.fenced), Missing::new());
        let listed = node.read_all(all.map(|broker| (broker.id, request())).collect(), &mut silent).await;
        let is_whole = silent.is_empty() && listed.iter().all(|(_, listed)| listed.error_code == 0);
        let states = listed.into_iter().flat_map(|(_, listed)| listed.transaction_states);
        let known = states.map(|state| (state.producer_id, state.transactional_id.to_string())).collect();
        // A transaction that its coordinator has just ended is not open any more.
        producers = self.producers(topic, &mut missing).await;
        missing.append(&mut silent);
        Found { producers, known: is_whole.then_some(known), missing }
    }

    fn may_abort(&self) -> bool {
        let may = |operation| self.may(operation, ResourceType::Cluster, CLUSTER_NAME);
        may(Operation::Alter) || may(Operation::ClusterAction)
    }
}

/// `GET topics/T/producers`.
pub(crate) async fn producers<C: Cluster>(session: &Session<C>, name: &str) -> Result<Value, Problem> {
    let topic = session.topic(&session.cluster.image(), name)?;
    session.require(Operation::Read, ResourceType::Topic, name)?;
    let found = session.find_producers(&topic).await;
    let mut shown: Vec<(bool, &Producer)> =
        found.producers.iter().map(|producer| (found.hangs(producer), producer)).collect();
    shown.sort_by_key(|(hangs, producer)| {
        (Reverse(*hangs), Reverse(producer.is_open()), Reverse(producer.state.last_timestamp))
    });
    let row = |(hangs, producer): &(bool, &Producer)| {
        let (state, some) = (&producer.state, |value: i64| Some(value).filter(|value| *value >= 0));
        let id = found.known.as_ref().and_then(|known| known.get(&state.producer_id));
        let id = id.filter(|id| session.may(Operation::Describe, ResourceType::TransactionalId, id));
        json!({
            "partition": producer.partition,
            "producer": state.producer_id,
            "epoch": state.producer_epoch,
            "sequence": some(state.last_sequence.into()),
            "at": some(state.last_timestamp),
            "open_from": some(state.current_txn_start_offset),
            "id": id,
            "hanging": hangs,
        })
    };
    Ok(json!({
        "total": shown.len(),
        "hanging": shown.iter().filter(|(hangs, _)| *hangs).count(),
        "rows": shown.iter().take(ROWS_MAX).map(row).collect::<Vec<_>>(),
        "may": { "abort": !session.is_read_only && session.may_abort() },
        "missing": found.missing,
    }))
}

/// `POST topics/T/producers/abort`: ends the transactions that hang, as `ottla txn abort --hanging T` does.
pub(crate) async fn abort<C: Cluster>(
    session: &Session<C>,
    (name, body): (&str, &Value),
) -> Result<Value, Problem> {
    let topic = session.topic(&session.cluster.image(), name)?;
    session.require(Operation::Read, ResourceType::Topic, name)?;
    if !session.may_abort() {
        return Err(Problem::denied(&session.caller, Operation::Alter, ResourceType::Cluster, CLUSTER_NAME));
    }
    let found = session.find_producers(&topic).await;
    let hanging: Vec<&Producer> =
        found.producers.iter().filter(|producer| found.hangs(producer)).take(ROWS_MAX).collect();
    let transactions: Vec<Value> = hanging.iter().map(|producer| producer.transaction()).collect();
    let seen = json!({ "topic": topic.id.to_string(), "hanging": transactions });
    if body["plan"].as_str().map(plan::read).transpose()? != Some(seen.clone()) {
        let plan = json!({ "plan": plan::write(&seen), "transactions": hanging.len() });
        return if body["dry_run"] == true { Ok(plan) } else { Err(Problem::plan_changed(plan)) };
    }
    for (leader, partitions) in by_leader(&topic, |index| hanging.iter().any(|one| one.partition == index)) {
        let own = hanging.iter().filter(|producer| partitions.contains(&producer.partition));
        let markers = own.map(|producer| marker(&topic, producer)).collect();
        let request = WriteTxnMarkersRequest { markers, ..Default::default() };
        let response = session.change(Target::Broker(leader), request).await?;
        let topics = response.markers.iter().flat_map(|marker| &marker.topics);
        for result in topics.flat_map(|topic| &topic.partitions) {
            Problem::check(result.error_code, None)?;
        }
    }
    Ok(json!({ "transactions": hanging.len() }))
}

/// What its coordinator would write to abort the transaction.
fn marker(topic: &Topic, Producer { partition, state }: &Producer) -> WritableTxnMarker {
    let topic = WritableTxnMarkerTopic {
        name: (&*topic.name).into(),
        partition_indexes: vec![*partition],
        ..Default::default()
    };
    WritableTxnMarker {
        producer_id: state.producer_id,
        producer_epoch: i16::try_from(state.producer_epoch).unwrap_or(-1),
        transaction_result: false,
        topics: vec![topic],
        coordinator_epoch: state.coordinator_epoch.max(0),
        ..Default::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Method::Post;
    use crate::tests::{Fake, OPEN as ACCESS, ask, get};
    use wire::describe_producers::{DescribeProducersResponse, PartitionResponse, TopicResponse};
    use wire::list_transactions::{ListTransactionsResponse, TransactionState};

    /// Producer 7 has an open transaction in partition 0 of `orders`, and producer 8 has none.
    fn fake(coordinator_knows: i64) -> Fake {
        let fake = Fake::new();
        let producer = |producer_id, from| ProducerState {
            producer_id,
            last_timestamp: 5,
            current_txn_start_offset: from,
            ..Default::default()
        };
        let part = PartitionResponse {
            active_producers: vec![producer(8, -1), producer(7, 40)],
            ..Default::default()
        };
        let topic = TopicResponse { name: "orders".into(), partitions: vec![part], ..Default::default() };
        let response = DescribeProducersResponse { topics: vec![topic], ..Default::default() };
        fake.prepare::<DescribeProducersRequest>(&response);
        let state = TransactionState {
            transactional_id: "ledger".into(),
            producer_id: coordinator_knows,
            ..Default::default()
        };
        let response = ListTransactionsResponse { transaction_states: vec![state], ..Default::default() };
        fake.prepare::<ListTransactionsRequest>(&response);
        fake.prepare::<WriteTxnMarkersRequest>(&Default::default());
        fake
    }

    #[test]
    fn a_transaction_hangs_if_no_coordinator_knows_it() {
        let console = fake(7).console(ACCESS);
        let list = get(&console, "topics/orders/producers");
        let first = &list["rows"][0];
        assert_eq!(
            (&first["id"], &first["open_from"]),
            (&json!("ledger"), &json!(40)),
            "open ones are first"
        );
        assert_eq!(list["hanging"], 0);
        assert_eq!(get(&fake(9).console(ACCESS), "topics/orders/producers")["rows"][0]["hanging"], true);
        assert_eq!(ask(&console, crate::Method::Get, "topics/secret/producers", &Value::Null).0, 403);
    }

    #[test]
    fn only_transactions_that_were_shown_are_aborted() {
        let aborted = |fake: &Fake, plan: &Value| {
            fake.sent();
            let body = json!({ "plan": plan["plan"] });
            let (status, _) = ask(&fake.console(ACCESS), Post, "topics/orders/producers/abort", &body);
            (status, fake.sent().iter().filter(|sent| sent.contains("WritableTxnMarker")).count())
        };
        let hanging = fake(9);
        let wanted = json!({ "dry_run": true });
        let (_, plan) = ask(&hanging.console(ACCESS), Post, "topics/orders/producers/abort", &wanted);
        assert_eq!(plan["transactions"], 2, "both brokers of the fake report it");
        assert_eq!(aborted(&fake(7), &plan), (409, 0), "a coordinator ends it by now");
        assert_eq!(aborted(&hanging, &plan), (200, 1));
    }
}
