//! The producers of a topic: what its partitions remember of them, and transactions that no coordinator will end.

use crate::api::plan::{self, Body, Empty};
use crate::http::problem::Problem;
use crate::node::Cluster;
use crate::session::Session;
use crate::state::Missing;
use admin::transactions::Plan;
use broker::Caller;
use client::{ActiveProducer, OpenTransaction, ProducerListing};
use cluster::acl::{CLUSTER_NAME, Operation, ResourceType};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::cmp::Reverse;
use std::sync::Arc;

/// How many producers a page shows: those with open transactions, then those that wrote last.
const ROWS_MAX: usize = 1_000;

#[derive(Serialize)]
struct Producers {
    total: usize,
    hanging: usize,
    rows: Vec<Row>,
    may: May,
    missing: Missing,
}

#[derive(Serialize)]
struct Row {
    partition: i32,
    producer: i64,
    epoch: i32,
    sequence: Option<i32>,
    at: Option<i64>,
    open_from: Option<i64>,
    /// The transactional id, if the user may describe it.
    id: Option<String>,
    hanging: bool,
}

#[derive(Serialize)]
struct May {
    abort: bool,
}

/// What the user has confirmed.
#[derive(Debug, PartialEq, Eq, Deserialize, Serialize)]
struct Planned {
    /// The topic's id.
    topic: String,
    /// The partition, the producer id, the epoch and the first offset.
    hanging: Vec<(i32, i64, i16, i64)>,
}

#[derive(Serialize)]
struct Shown {
    plan: String,
    transactions: usize,
}

#[derive(Serialize)]
struct Aborted {
    transactions: usize,
}

impl<C: Cluster> Session<C> {
    async fn list_producers(&self, topic: &str) -> Result<ProducerListing, Problem> {
        // Users see only some transactional ids, and a transaction that they do not see does not hang.
        let node = Self { caller: Arc::new(Caller::of_node(self.cluster.node())), ..self.clone() };
        Ok(self.reader().list_producers(Some(topic), &node.reader()).await?)
    }

    fn may_abort(&self) -> bool {
        let may = |operation| self.may(operation, ResourceType::Cluster, CLUSTER_NAME);
        may(Operation::Alter) || may(Operation::ClusterAction)
    }
}

/// `GET topics/T/producers`.
pub(crate) async fn producers<C: Cluster>(session: &Session<C>, name: &str) -> Result<Value, Problem> {
    session.topic(&session.cluster.image(), name)?;
    session.require(Operation::Read, ResourceType::Topic, name)?;
    let listing = session.list_producers(name).await?;
    let row = |producer: &ActiveProducer| Row {
        partition: producer.partition,
        producer: producer.producer_id,
        epoch: producer.epoch,
        sequence: producer.last_sequence,
        at: producer.last_write.map(|at| at.0),
        open_from: producer.open_from.map(|offset| offset.0),
        id: producer
            .transactional_id
            .clone()
            .filter(|id| session.may(Operation::Describe, ResourceType::TransactionalId, id)),
        hanging: producer.hanging().is_some(),
    };
    let mut rows: Vec<Row> = listing.producers.iter().map(row).collect();
    rows.sort_by_key(|row| Reverse((row.hanging, row.open_from.is_some(), row.at)));
    let (total, hanging) = (rows.len(), rows.iter().filter(|row| row.hanging).count());
    rows.truncate(ROWS_MAX);
    let may = May { abort: !session.is_read_only && session.may_abort() };
    let missing = listing.failures.iter().map(|(broker, _)| *broker).collect();
    Ok(plan::json(&Producers { total, hanging, rows, may, missing }))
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
    let body = Body::<Empty>::parse(body)?;
    let listing = session.list_producers(name).await?;
    // Without a response of each leader and coordinator, it is unknown what hangs.
    if let Some((_, error)) = listing.failures.first() {
        return Err(error.clone().into());
    }
    let mut plan = Plan::of(&listing);
    plan.hanging.truncate(ROWS_MAX);
    let identity = |one: &OpenTransaction| (one.partition, one.producer_id, one.epoch, one.first_offset.0);
    let seen = Planned { topic: topic.id.to_string(), hanging: plan.hanging.iter().map(identity).collect() };
    let transactions = plan.hanging.len();
    if body.planned()?.as_ref() != Some(&seen) {
        return body.show(&Shown { plan: plan::write(&seen), transactions });
    }
    plan.apply(&session.admin(), |_| {}).await?;
    Ok(plan::json(&Aborted { transactions }))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Method::Post;
    use crate::tests::{Fake, OPEN as ACCESS, ask, get};
    use serde_json::json;
    use wire::describe_producers::{
        DescribeProducersRequest, DescribeProducersResponse, PartitionResponse, ProducerState, TopicResponse,
    };
    use wire::describe_transactions::{
        self, DescribeTransactionsRequest, DescribeTransactionsResponse, TopicData,
    };
    use wire::list_transactions::{ListTransactionsRequest, ListTransactionsResponse, TransactionState};
    use wire::write_txn_markers::{
        WritableTxnMarkerPartitionResult, WritableTxnMarkerResult, WritableTxnMarkerTopicResult,
        WriteTxnMarkersRequest, WriteTxnMarkersResponse,
    };

    /// Producer 7 has an open transaction in partition 0 of `orders`, and producer 8 has none.
    fn fake(coordinator_knows: i64) -> Fake {
        let fake = Fake::new();
        report(&fake, [40, -1]);
        fake.after("WritableTxnMarker", |fake| report(fake, [-1, -1]));
        let state = TransactionState {
            transactional_id: "ledger".into(),
            producer_id: coordinator_knows,
            ..Default::default()
        };
        let response = ListTransactionsResponse { transaction_states: vec![state], ..Default::default() };
        fake.prepare::<ListTransactionsRequest>(&response);
        describe(&fake, "Ongoing", 0, 0);
        let partitions = vec![WritableTxnMarkerPartitionResult::default()];
        let topics = vec![WritableTxnMarkerTopicResult { partitions, ..Default::default() }];
        let markers = vec![WritableTxnMarkerResult { topics, ..Default::default() }];
        fake.prepare::<WriteTxnMarkersRequest>(&WriteTxnMarkersResponse { markers, ..Default::default() });
        fake
    }

    /// The coordinator's transaction of producer 7, which has one partition of `orders`.
    fn describe(fake: &Fake, state: &str, producer_epoch: i16, partition: i32) {
        let state = describe_transactions::TransactionState {
            transactional_id: "ledger".into(),
            transaction_state: state.into(),
            producer_id: 7,
            producer_epoch,
            topics: vec![TopicData {
                topic: "orders".into(),
                partitions: vec![partition],
                ..Default::default()
            }],
            ..Default::default()
        };
        let response = DescribeTransactionsResponse { transaction_states: vec![state], ..Default::default() };
        fake.prepare::<DescribeTransactionsRequest>(&response);
    }

    /// `first_offsets` are those of the open transactions of producers 7 and 8.
    fn report(fake: &Fake, first_offsets: [i64; 2]) {
        let producer = |producer_id, from| ProducerState {
            producer_id,
            last_timestamp: 5,
            current_txn_start_offset: from,
            ..Default::default()
        };
        let part = PartitionResponse {
            active_producers: vec![producer(8, first_offsets[1]), producer(7, first_offsets[0])],
            ..Default::default()
        };
        let topic = TopicResponse { name: "orders".into(), partitions: vec![part], ..Default::default() };
        let response = DescribeProducersResponse { topics: vec![topic], ..Default::default() };
        fake.prepare::<DescribeProducersRequest>(&response);
    }

    #[test]
    fn a_transaction_that_begins_after_the_coordinators_are_listed_does_not_hang() {
        let fake = fake(7);
        fake.after("ListTransactionsRequest", |fake| report(fake, [40, 41]));
        let list = get(&fake.console(ACCESS), "topics/orders/producers");
        assert_eq!((&list["rows"][1]["open_from"], &list["hanging"]), (&json!(41), &json!(0)), "{list}");
    }

    #[test]
    fn nothing_hangs_while_a_coordinator_does_not_respond() {
        let fake = fake(9);
        fake.silence_broker_2();
        let list = get(&fake.console(ACCESS), "topics/orders/producers");
        assert_eq!((&list["total"], &list["hanging"], &list["missing"]), (&json!(2), &json!(0), &json!([2])));
    }

    #[test]
    fn only_the_coordinators_are_listed_with_the_permissions_of_the_node() {
        let fake = fake(9);
        let console = fake.console(ACCESS);
        let (_, plan) = ask(&console, Post, "topics/orders/producers/abort", &json!({ "dry_run": true }));
        assert_eq!(
            ask(&console, Post, "topics/orders/producers/abort", &json!({ "plan": plan["plan"] })).0,
            200
        );
        assert_eq!(fake.sent_by_others_than("jana"), [wire::ApiKey::ListTransactions]);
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
    fn a_transaction_hangs_if_its_coordinator_has_a_later_one() {
        for (state, epoch, partition, hanging) in
            [("Ongoing", 0, 0, 0), ("Ongoing", 1, 0, 1), ("Ongoing", 0, 1, 1), ("PrepareCommit", 1, 1, 0)]
        {
            let fake = fake(7);
            describe(&fake, state, epoch, partition);
            let list = get(&fake.console(ACCESS), "topics/orders/producers");
            assert_eq!(list["hanging"], hanging, "{state}, epoch {epoch}, partition {partition}");
        }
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
        assert_eq!(plan["transactions"], 1, "both brokers of the fake report it, and it counts once");
        assert_eq!(aborted(&fake(7), &plan), (409, 0), "a coordinator ends it by now");
        assert_eq!(aborted(&hanging, &plan), (200, 1));
        report(&hanging, [40, -1]);
        assert_eq!(aborted(&hanging, &plan), (400, 1), "a mirror topic does not store the marker");
    }
}
