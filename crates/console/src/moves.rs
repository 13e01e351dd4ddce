//! Moving replicas of a topic to chosen brokers.
//!
//! All partitions of a plan begin at once, as with Kafka's own tool. So nothing but the metadata says what is under way, and
//! every node shows it and can end it. Only a throttle is removed by the node that has set it.

use crate::drain::Move;
use crate::load::Load;
use crate::node::Cluster;
use crate::plan;
use crate::problem::Problem;
use crate::session::{Missing, Session};
use base::{BrokerId, Span};
use broker::{CLUSTER_NAME, Operation, ResourceType};
use cluster::config::{
    FOLLOWER_RATE_KEY, FOLLOWER_THROTTLED_KEY, LEADER_RATE_KEY, LEADER_THROTTLED_KEY, ResourceKind,
};
use cluster::{Image, PartitionState, Topic};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use wire::describe_log_dirs::{DescribableLogDirTopic, DescribeLogDirsRequest};

/// How often it is looked up whether a throttle is still needed.
const LOOK_EVERY: Span = Span::from_secs(1);

/// The replicas that a partition has when its move is over.
fn settled(state: &PartitionState) -> Vec<BrokerId> {
    state.replicas.iter().filter(|id| !state.removing.contains(id)).copied().collect()
}

fn is_moving(state: &PartitionState) -> bool {
    !state.adding.is_empty() || !state.removing.is_empty()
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
        .filter(|(_, state)| is_moving(state))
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
            "then": ids(&settled(state)),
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
    let Some(planned) = body["plan"].as_str().map(plan::read).transpose()? else {
        let plan = make_plan(&image, &topic, &*session.load().await, body)?;
        return if body["dry_run"] == true { Ok(plan) } else { Err(Problem::plan_changed(plan)) };
    };
    let rows = planned["rows"].as_array().map(Vec::as_slice).unwrap_or_default();
    let is_same = |row: &Value| {
        let index = row["partition"].as_u64().and_then(|index| usize::try_from(index).ok());
        let state = index.and_then(|index| topic.partitions.get(index));
        state.is_some_and(|state| json!(ids(&settled(state))) == row["now"])
    };
    if planned["topic"] != topic.id.to_string() || !rows.iter().all(is_same) {
        let plan = make_plan(&image, &topic, &*session.load().await, &planned["request"])?;
        return Err(Problem::plan_changed(plan));
    }
    let moves: Vec<Move> = rows.iter().filter_map(|row| planned_move(&topic, row)).collect();
    let throttle = planned["request"]["throttle"].as_i64();
    let brokers = if throttle.is_some() { involved(&image, &topic, &moves) } else { Vec::new() };
    if let Some(rate) = throttle {
        session.throttle(name, &brokers, Some(&rate.to_string())).await?;
    }
    session.reassign_all(&moves).await?;
    let is_seen = |image: &Image| {
        let now = image.topic(name).map(|topic| topic.partitions.clone()).unwrap_or_default();
        moves.iter().all(|one| {
            let state = usize::try_from(one.partition).ok().and_then(|index| now.get(index));
            state.is_none_or(|state| Some(settled(state)) == one.replicas)
        })
    };
    session.wait_until(is_seen).await;
    if throttle.is_some() {
        let (working, name) = (session.clone(), name.to_owned());
        session.cluster.spawn(async move { working.unthrottle_later(&name, &brokers).await });
    }
    Ok(json!({ "partitions": moves.len() }))
}

/// `DELETE topics/T/moves`: replicas that are not complete are deleted, and those from before stay.
pub(crate) async fn cancel<C: Cluster>(session: &Session<C>, name: &str) -> Result<Value, Problem> {
    let topic = session.topic(&session.cluster.image(), name)?;
    let moving = (0..).zip(&topic.partitions).filter(|(_, state)| is_moving(state));
    let moves: Vec<Move> =
        moving.map(|(partition, _)| Move { topic: topic.name.clone(), partition, replicas: None }).collect();
    if !moves.is_empty() {
        // A partition that has arrived in the meantime stays where it is.
        session.reassign(&moves).await?;
        let is_over = |image: &Image| {
            image.topic(name).is_none_or(|topic| !topic.partitions.iter().any(|state| is_moving(state)))
        };
        session.wait_until(is_over).await;
    }
    Ok(json!({ "partitions": moves.len() }))
}

/// What a request would move where.
fn make_plan(image: &Image, topic: &Topic, load: &Load, request: &Value) -> Result<Value, Problem> {
    let numbers = |key: &str| -> Option<BTreeSet<i32>> {
        let items = request[key].as_array()?.iter();
        items.map(|item| item.as_i64().and_then(|item| i32::try_from(item).ok())).collect()
    };
    let to = numbers("to").filter(|to| !to.is_empty());
    let to = to.ok_or_else(|| Problem::invalid("to: expected the ids of the brokers"))?;
    let partitions = numbers("partitions");
    if partitions.is_none() && !request["partitions"].is_null() {
        return Err(Problem::invalid("partitions: expected numbers"));
    }
    let throttle = &request["throttle"];
    if !throttle.is_null() && throttle.as_i64().is_none_or(|rate| rate < 1) {
        return Err(Problem::invalid("throttle: expected bytes per second"));
    }
    let moves = places(image, topic, &to, partitions.as_ref())?;
    let (mut bytes, mut rows) = (0, Vec::new());
    for (partition, now, then) in &moves {
        let index = usize::try_from(*partition).unwrap_or(usize::MAX);
        let new = i64::try_from(then.iter().filter(|id| !now.contains(id)).count()).unwrap_or(1);
        bytes += load.partition(topic.id, index).bytes.unwrap_or(0).saturating_mul(new);
        rows.push(json!({ "partition": partition, "now": ids(now), "then": ids(then) }));
    }
    let kept = json!({ "to": to, "partitions": partitions, "throttle": throttle });
    let text = plan::write(&json!({ "topic": topic.id.to_string(), "rows": rows, "request": kept }));
    Ok(json!({ "plan": text, "rows": rows, "bytes": bytes }))
}

/// A partition, its replicas now, and those that it gets.
type Place = (i32, Vec<BrokerId>, Vec<BrokerId>);

/// Replicas that are on chosen brokers stay. Each other one goes to the chosen broker with the fewest replicas.
fn places(
    image: &Image,
    topic: &Topic,
    to: &BTreeSet<i32>,
    partitions: Option<&BTreeSet<i32>>,
) -> Result<Vec<Place>, Problem> {
    let usable = |id: &i32| image.broker(BrokerId(*id)).is_some_and(|broker| image.takes_replicas(broker));
    if let Some(id) = to.iter().find(|id| !usable(id)) {
        return Err(Problem::invalid(format!("Broker {id} takes no replicas")).advice("ottla cluster info"));
    }
    let mut counts: BTreeMap<BrokerId, usize> = to.iter().map(|id| (BrokerId(*id), 0)).collect();
    let all = image.topics().flat_map(|topic| &topic.partitions).flat_map(|state| &state.replicas);
    for id in all {
        if let Some(count) = counts.get_mut(id) {
            *count += 1;
        }
    }
    let mut moves = Vec::new();
    for (index, state) in (0..).zip(&topic.partitions) {
        if partitions.is_some_and(|partitions| !partitions.contains(&index)) {
            continue;
        }
        let now = settled(state);
        let mut then = now.clone();
        for place in 0..then.len() {
            if counts.contains_key(&then[place]) {
                continue;
            }
            let free = counts.iter_mut().filter(|(id, _)| !then.contains(id));
            let (id, count) = free.min_by_key(|(id, count)| (**count, **id)).ok_or_else(|| {
                let says = format!("Partition {index} has {} replicas, and needs as many brokers", now.len());
                Problem::invalid(says)
            })?;
            *count += 1;
            then[place] = *id;
        }
        if now != then {
            moves.push((index, now, then));
        }
    }
    Ok(moves)
}

fn planned_move(topic: &Topic, row: &Value) -> Option<Move> {
    let partition = i32::try_from(row["partition"].as_i64()?).ok()?;
    let broker = |id: &Value| i32::try_from(id.as_i64()?).ok().map(BrokerId);
    let replicas: Option<Vec<BrokerId>> = row["then"].as_array()?.iter().map(broker).collect();
    Some(Move { topic: topic.name.clone(), partition, replicas: Some(replicas?) })
}

/// The brokers that copy from or to, without those that do not serve.
fn involved(image: &Image, topic: &Topic, moves: &[Move]) -> Vec<BrokerId> {
    let now = moves.iter().filter_map(|one| topic.partitions.get(usize::try_from(one.partition).ok()?));
    let now = now.flat_map(|state| state.replicas.iter().copied());
    let then = moves.iter().flat_map(|one| one.replicas.iter().flatten().copied());
    let all: BTreeSet<BrokerId> = now.chain(then).collect();
    all.into_iter().filter(|id| image.serves(*id)).collect()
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

    /// Limits what brokers copy of a topic in a second, or ends that.
    async fn throttle(&self, topic: &str, brokers: &[BrokerId], rate: Option<&str>) -> Result<(), Problem> {
        let all = rate.map(|_| "*");
        let lists = [(LEADER_THROTTLED_KEY, all), (FOLLOWER_THROTTLED_KEY, all)];
        self.set((ResourceKind::Topic, topic), &lists).await?;
        for id in brokers {
            let rates = [(LEADER_RATE_KEY, rate), (FOLLOWER_RATE_KEY, rate)];
            self.set((ResourceKind::Broker, &id.to_string()), &rates).await?;
        }
        Ok(())
    }

    /// Ends a throttle when nothing moves any more: other moves may use the same brokers.
    async fn unthrottle_later(&self, topic: &str, brokers: &[BrokerId]) {
        let moves =
            |image: &Image| image.topics().flat_map(|topic| &topic.partitions).any(|state| is_moving(state));
        while moves(&self.cluster.image()) {
            self.cluster.sleep(LOOK_EVERY).await;
        }
        // If this fails, the page still says that the topic is throttled, and names the command that ends it.
        drop(self.throttle(topic, brokers, None).await);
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
    use wire::incremental_alter_configs::IncrementalAlterConfigsRequest;

    /// Four brokers. Both partitions of `orders` are on brokers 1 and 2.
    fn fake() -> Fake {
        let mut fake = Fake::new();
        let first = (**fake.image().broker(BrokerId(1)).unwrap()).clone();
        let more =
            [3, 4].map(|id| Record::RegisterBroker(Registration { id: BrokerId(id), ..first.clone() }));
        fake.replay(&more);
        fake.prepare::<AlterPartitionReassignmentsRequest>(&Default::default());
        fake.prepare::<IncrementalAlterConfigsRequest>(&Default::default());
        fake
    }

    #[test]
    fn replicas_move_as_planned_and_the_throttle_ends_with_them() {
        let fake = fake();
        let console = fake.console(OPEN);
        let wanted = json!({ "dry_run": true, "to": [2, 3, 4], "throttle": 1_000 });
        let (_, plan) = ask(&console, Post, "topics/orders/moves", &wanted);
        assert_eq!(
            plan["rows"],
            json!([{ "partition": 0, "now": [1, 2], "then": [3, 2] }, { "partition": 1, "now": [2, 1], "then": [2, 4] }])
        );
        fake.sent();
        assert_eq!(ask(&console, Post, "topics/orders/moves", &json!({ "plan": plan["plan"] })).0, 200);
        let sent = fake.sent();
        assert!(
            sent[0].contains("throttled.replicas") && sent.last().unwrap().contains("config_operation: 1")
        );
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
