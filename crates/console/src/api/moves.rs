//! Moving replicas of a topic to chosen brokers.
//!
//! All partitions of a plan begin at once, as with Kafka's own tool. So nothing but the metadata says what is under way, and
//! every node shows it and can end it. Only a throttle is removed by the node that has set it.

use super::plan::{self, Body};
use crate::http::problem::Problem;
use crate::node::Cluster;
use crate::session::Session;
use crate::state::Missing;
use crate::state::load::Load;
use admin::reassignment::throttle::Throttle;
use admin::reassignment::{self, Layout, Move, Options, Plan};
use base::{BrokerId, Span};
use cluster::acl::{CLUSTER_NAME, Operation, ResourceType};
use cluster::config::{FOLLOWER_THROTTLED_KEY, ResourceKind};
use cluster::{Image, PartitionState, Topic};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::num::NonZeroU64;
use std::ops::ControlFlow;
use std::sync::Arc;
use wire::describe_log_dirs::{DescribableLogDirTopic, DescribeLogDirsRequest};

/// How often it is looked up whether a throttle is still needed.
const LOOK_EVERY: Span = Span::from_secs(1);

#[derive(Clone, Debug, Deserialize, Serialize)]
struct Request {
    #[serde(default)]
    to: BTreeSet<i32>,
    partitions: Option<BTreeSet<i32>>,
    /// Bytes per second.
    throttle: Option<NonZeroU64>,
}

#[derive(Clone, Debug, Deserialize, Serialize)]
struct Row {
    partition: i32,
    now: Vec<i32>,
    then: Vec<i32>,
}

/// What the user has confirmed.
#[derive(Deserialize, Serialize)]
struct Planned {
    /// The topic's id.
    topic: String,
    rows: Vec<Row>,
    request: Request,
}

#[derive(Serialize)]
struct Shown {
    plan: String,
    rows: Vec<Row>,
    bytes: i64,
    /// The partitions that are in fewer racks afterwards.
    fewer_racks: usize,
}

#[derive(Serialize)]
struct Changed {
    partitions: usize,
}

fn ids(brokers: &[BrokerId]) -> Vec<i32> {
    brokers.iter().map(|id| id.0).collect()
}

/// `GET topics/T/moves`: what is under way.
pub(crate) async fn list<C: Cluster>(session: &Session<C>, name: &str) -> Result<Value, Problem> {
    let image = session.cluster.image();
    let topic = session.topic(&image, name)?;
    let moving: Vec<(i32, &PartitionState)> = (0..)
        .zip(&topic.partitions)
        .map(|(index, state)| (index, &**state))
        .filter(|(_, state)| state.is_moving())
        .collect();
    let mut missing = Missing::new();
    let copied = session.copied(&topic, &moving, &mut missing).await;
    let load = if moving.is_empty() { None } else { Some(session.load().await) };
    let row = |(partition, state): &(i32, &PartitionState)| {
        let index = usize::try_from(*partition).unwrap_or(usize::MAX);
        let size = load.as_ref().and_then(|load| load.partition(topic.id, index).bytes);
        let own = state.adding.iter().filter_map(|id| copied.get(&(*id, *partition)));
        json!({
            "partition": partition,
            "now": ids(&state.replicas.iter().filter(|id| !state.adding.contains(id)).copied().collect::<Vec<_>>()),
            "then": ids(&state.target_replicas()),
            "bytes": size.map(|size| size.saturating_mul(i64::try_from(state.adding.len()).unwrap_or(1))),
            "copied": size.map(|size| own.map(|copied| (*copied).min(size)).sum::<i64>()),
        })
    };
    let set = image.overrides(ResourceKind::Topic, name);
    let may = session.may(Operation::Alter, ResourceType::Cluster, CLUSTER_NAME);
    Ok(json!({
        "rows": moving.iter().map(row).collect::<Vec<_>>(),
        "throttled": set.is_some_and(|set| set.contains_key(FOLLOWER_THROTTLED_KEY)),
        "may": { "alter": may && !session.is_read_only },
        "missing": missing,
    }))
}

/// `POST topics/T/moves`.
pub(crate) async fn begin<C: Cluster>(
    session: &Session<C>,
    (name, body): (&str, &Value),
) -> Result<Value, Problem> {
    let image = session.cluster.image();
    let topic = session.topic(&image, name)?;
    session.require(Operation::Alter, ResourceType::Cluster, CLUSTER_NAME)?;
    let body = Body::<Request>::parse(body)?;
    let Some(Planned { topic: id, rows, request }) = body.planned()? else {
        return body.show(&make_plan(&image, &topic, &*session.load().await, &body.request)?);
    };
    let moves = rows.into_iter().map(|Row { partition, now, then }| (partition, now, then));
    let Some(plan) = Plan::confirm(&Layout::of(&image), name, moves).filter(|_| id == topic.id.to_string())
    else {
        return body.show(&make_plan(&image, &topic, &*session.load().await, &request)?);
    };
    let options = Options { batch: usize::MAX, throttle: request.throttle.map(NonZeroU64::get), wait: false };
    let throttle = plan.apply(&session.admin(), options, |_| ControlFlow::Continue(())).await?;
    let is_seen = |image: &Image| {
        plan.moves.iter().all(|one| one.target_in(image).is_none_or(|target| target == one.then))
    };
    session.wait_until(is_seen).await;
    if let Some(throttle) = throttle {
        let working = session.clone();
        session.cluster.spawn(async move { working.unthrottle_later(&throttle).await });
    }
    Ok(plan::json(&Changed { partitions: plan.moves.len() }))
}

/// `DELETE topics/T/moves`: replicas that are not complete are deleted, and those from before stay.
pub(crate) async fn cancel<C: Cluster>(session: &Session<C>, name: &str) -> Result<Value, Problem> {
    session.topic(&session.cluster.image(), name)?;
    let partitions = reassignment::cancel_topic(&session.admin(), name, None).await?;
    let is_over = |image: &Image| image.topic(name).is_none_or(|topic| !is_moving(topic));
    session.wait_until(is_over).await;
    Ok(plan::json(&Changed { partitions }))
}

/// The bytes that a plan has to copy.
pub(crate) fn bytes(image: &Image, load: &Load, plan: &Plan) -> i64 {
    let copied = |one: &Move| {
        let size = load.partition(image.topic(&one.topic)?.id, usize::try_from(one.partition).ok()?).bytes?;
        Some(size.saturating_mul(i64::try_from(one.added().count()).ok()?))
    };
    plan.moves.iter().filter_map(copied).sum()
}

fn is_moving(topic: &Topic) -> bool {
    topic.partitions.iter().any(|state| state.is_moving())
}

/// What a request would move where.
fn make_plan(image: &Image, topic: &Topic, load: &Load, request: &Request) -> Result<Shown, Problem> {
    if request.to.is_empty() {
        return Err(Problem::invalid("to: expected the ids of the brokers"));
    }
    let layout = Layout::of(image);
    let plan = Plan::to_brokers(&layout, &topic.name, request.partitions.as_ref(), &request.to)?;
    let (bytes, fewer_racks) = (bytes(image, load, &plan), plan.fewer_racks(&layout));
    let row = |Move { partition, now, then, .. }| Row { partition, now, then };
    let rows = plan.moves.into_iter().map(row).collect();
    let planned = Planned { topic: topic.id.to_string(), rows, request: request.clone() };
    Ok(Shown { plan: plan::write(&planned), rows: planned.rows, bytes, fewer_racks })
}

impl<C: Cluster> Session<C> {
    /// How much each broker has of the partitions that are copied to it.
    async fn copied(
        &self,
        topic: &Arc<Topic>,
        moving: &[(i32, &PartitionState)],
        missing: &mut Missing,
    ) -> HashMap<(BrokerId, i32), i64> {
        let mut wanted: BTreeMap<BrokerId, Vec<i32>> = BTreeMap::new();
        for (partition, state) in moving {
            for id in state.adding.iter().filter(|id| self.cluster.image().serves(**id)) {
                wanted.entry(*id).or_default().push(*partition);
            }
        }
        let request = |(id, partitions)| {
            let topic =
                DescribableLogDirTopic { topic: (&*topic.name).into(), partitions, ..Default::default() };
            (id, DescribeLogDirsRequest { topics: Some(vec![topic]), ..Default::default() })
        };
        let responses = self.read_all(wanted.into_iter().map(request).collect(), missing).await;
        let mut copied = HashMap::new();
        for (id, response) in responses {
            let topics = response.results.iter().flat_map(|directory| &directory.topics);
            for partition in topics.flat_map(|topic| &topic.partitions) {
                copied.insert((id, partition.partition_index), partition.partition_size);
            }
        }
        copied
    }

    /// Ends a throttle when nothing moves any more: other moves may use the same brokers.
    async fn unthrottle_later(&self, throttle: &Throttle) {
        while self.cluster.image().topics().any(|topic| is_moving(topic)) {
            self.cluster.sleep(LOOK_EVERY).await;
        }
        // If this fails, the page still says that the topic is throttled, and names the command that ends it.
        drop(throttle.release(&self.admin()).await);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Method::{Delete, Post};
    use crate::tests::{Fake, OPEN, ask, get};
    use base::PartitionIndex;
    use cluster::{Record, Registration};
    use wire::alter_partition_reassignments::AlterPartitionReassignmentsRequest;
    use wire::describe_configs::{DescribeConfigsRequest, DescribeConfigsResponse, DescribeConfigsResult};
    use wire::list_partition_reassignments::ListPartitionReassignmentsRequest;

    /// Four brokers. Both partitions of `orders` are on brokers 1 and 2.
    fn fake() -> Fake {
        let mut fake = Fake::new();
        let first = (**fake.image().broker(BrokerId(1)).unwrap()).clone();
        let more =
            [3, 4].map(|id| Record::RegisterBroker(Registration { id: BrokerId(id), ..first.clone() }));
        fake.replay(&more);
        fake.prepare::<AlterPartitionReassignmentsRequest>(&Default::default());
        fake.accept_configs();
        fake
    }

    #[test]
    fn replicas_move_as_planned_and_the_throttle_ends_with_them() {
        let fake = fake();
        let results = vec![DescribeConfigsResult::default()];
        fake.prepare::<DescribeConfigsRequest>(&DescribeConfigsResponse { results, ..Default::default() });
        fake.prepare::<ListPartitionReassignmentsRequest>(&Default::default());
        let console = fake.console(OPEN);
        let wanted = json!({ "dry_run": true, "to": [2, 3, 4], "throttle": 1_000 });
        let (_, plan) = ask(&console, Post, "topics/orders/moves", &wanted);
        assert_eq!(
            plan["rows"],
            json!([{ "partition": 0, "now": [1, 2], "then": [3, 2] }, { "partition": 1, "now": [2, 1], "then": [2, 4] }])
        );
        fake.sent();
        assert_eq!(ask(&console, Post, "topics/orders/moves", &json!({ "plan": plan["plan"] })).0, 200);
        let sent: Vec<_> =
            fake.sent().into_iter().filter(|sent| !sent.starts_with("DescribeConfigs")).collect();
        assert!(
            sent[0].contains("throttled.replicas") && sent.last().unwrap().contains("config_operation: 1")
        );
        let is_listed =
            |replicas| sent[0].contains(&format!("config_operation: 2, value: Some({replicas:?})"));
        assert!(is_listed("0:1,0:2,1:2,1:1") && is_listed("0:3,1:4"), "only the moved replicas: {}", sent[0]);
        assert_eq!(sent.iter().filter(|sent| sent.contains("ReassignablePartition")).count(), 1);
        assert_eq!(ask(&console, Post, "topics/orders/moves", &json!({ "to": [3, 4] })).0, 409, "no plan");
    }

    #[test]
    fn too_few_or_unknown_brokers_are_refused() {
        let console = fake().console(OPEN);
        for to in [json!([3]), json!([3, 9]), json!([]), json!(["x"])] {
            let wanted = json!({ "dry_run": true, "to": to });
            assert_eq!(ask(&console, Post, "topics/orders/moves", &wanted).0, 400, "{to}");
        }
    }

    #[test]
    fn what_moves_is_shown_and_cancelled() {
        let mut fake = fake();
        let topic = fake.image().topic("orders").unwrap().clone();
        let (replicas, adding, removing) =
            ([1, 2, 3].map(BrokerId).to_vec(), vec![BrokerId(3)], vec![BrokerId(1)]);
        let state = PartitionState { replicas, adding, removing, ..(*topic.partitions[0]).clone() };
        fake.replay(&[Record::Partition { topic: topic.id, index: PartitionIndex(0), state }]);
        let console = fake.console(OPEN);
        let rows = &get(&console, "topics/orders/moves")["rows"];
        assert_eq!((&rows[0]["now"], &rows[0]["then"]), (&json!([1, 2]), &json!([2, 3])));
        fake.sent();
        assert_eq!(ask(&console, Delete, "topics/orders/moves", &Value::Null).1["partitions"], 1);
        assert!(fake.sent()[0].contains("replicas: None"));
    }
}
