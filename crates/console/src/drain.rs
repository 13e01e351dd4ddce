//! Draining a broker: all of its replicas move to other brokers, so that it can be taken out of the cluster.
//!
//! What is under way follows from the metadata alone: the broker takes no new replicas, and replicas are being removed from it.
//! So every node shows it and can end it. The node that has begun it plans a few moves at a time; if that node stops, the rest
//! stays where it is until someone drains the broker again.

use crate::load::Load;
use crate::node::Cluster;
use crate::plan;
use crate::problem::Problem;
use crate::session::Session;
use base::{BrokerId, Span};
use broker::{CLUSTER_NAME, Operation, ResourceType, Target};
use cluster::config::{CORDON_KEY, ResourceKind};
use cluster::{Image, PartitionState, Topic};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::sync::Arc;
use wire::alter_partition_reassignments::{
    AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse, ReassignablePartition,
    ReassignableTopic,
};

/// How many partitions move at a time: copies share the network with clients.
const MOVING_MAX: usize = 20;
/// How often it is looked up how far they are.
const LOOK_EVERY: Span = Span::from_millis(500);
/// After so many rounds in a row that have moved nothing, the rest stays where it is.
const FRUITLESS_MAX: usize = 20;
/// How often moves that were planned in the meantime are cancelled.
const CANCELS_MAX: usize = 5;

/// A partition, and the replicas that it shall have. `None` keeps those that it had before the latest move.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Move {
    pub(crate) topic: Arc<str>,
    pub(crate) partition: i32,
    pub(crate) replicas: Option<Vec<BrokerId>>,
}

/// Whether a replica is on the broker and not about to leave it.
fn stays(state: &PartitionState, id: BrokerId) -> bool {
    state.replicas.contains(&id) && !state.removing.contains(&id)
}

/// All partitions with their places.
fn partitions(image: &Image) -> impl Iterator<Item = (&Arc<Topic>, i32, &PartitionState)> {
    image
        .topics()
        .flat_map(|topic| (0..).zip(&topic.partitions).map(move |(index, state)| (topic, index, &**state)))
}

/// How many partitions are moving away from a broker.
fn leaving(image: &Image, id: BrokerId) -> usize {
    partitions(image).filter(|(_, _, state)| state.removing.contains(&id)).count()
}

/// Whether a broker serves but takes no new replicas.
pub(crate) fn is_cordoned(image: &Image, id: BrokerId) -> bool {
    image.broker(id).is_some_and(|broker| !broker.fenced && !image.takes_replicas(broker))
}

/// The next moves away from a broker. Each replica goes to the broker with the fewest that does not have the partition; if there
/// is none, the partition has one replica less. `None` if a partition would have no replica at all.
fn next_moves(image: &Image, id: BrokerId, most: usize) -> Option<Vec<Move>> {
    let usable = image.brokers().filter(|broker| broker.id != id && image.takes_replicas(broker));
    let mut counts: BTreeMap<BrokerId, usize> = usable.map(|broker| (broker.id, 0)).collect();
    for replica in partitions(image).flat_map(|(_, _, state)| &state.replicas) {
        if let Some(count) = counts.get_mut(replica) {
            *count += 1;
        }
    }
    let on_it = partitions(image).filter(|(_, _, state)| stays(state, id)).take(most);
    let planned = on_it.map(|(topic, partition, state)| {
        let free = counts.iter_mut().filter(|(other, _)| !state.replicas.contains(other));
        let other = free.min_by_key(|(other, count)| (**count, **other)).map(|(other, count)| {
            *count += 1;
            *other
        });
        let kept = state.replicas.iter().filter(|replica| !state.removing.contains(replica));
        let replicas: Vec<BrokerId> =
            kept.filter_map(|replica| if *replica == id { other } else { Some(*replica) }).collect();
        let topic = topic.name.clone();
        (!replicas.is_empty()).then_some(Move { topic, partition, replicas: Some(replicas) })
    });
    planned.collect()
}

/// `POST brokers/B/drain`.
pub(crate) async fn begin<C: Cluster>(
    session: &Session<C>,
    (name, body): (&str, &Value),
) -> Result<Value, Problem> {
    let image = session.cluster.image();
    let id = serving(&image, name)?;
    session.require(Operation::Alter, ResourceType::Cluster, CLUSTER_NAME)?;
    let moves = next_moves(&image, id, usize::MAX).ok_or_else(|| {
        Problem::invalid(format!("No other broker can take the replicas of broker {id}"))
            .advice("ottla cluster info")
    })?;
    let fewer = moves.iter().filter(|planned| has_fewer(&image, planned)).count();
    let seen = json!({ "drain": id.0, "partitions": moves.len(), "fewer": fewer });
    let is_planned = body["plan"].as_str().map(plan::read).transpose()?.is_some_and(|plan| plan == seen);
    if !is_planned {
        let shown = json!({
            "plan": plan::write(&seen),
            "partitions": moves.len(),
            "fewer": fewer,
            "bytes": bytes(&image, &*session.load().await, &moves),
            "to": targets(&image, &moves),
        });
        return if body["dry_run"] == true { Ok(shown) } else { Err(Problem::plan_changed(shown)) };
    }
    set_cordon(session, id, true).await?;
    let working = session.clone();
    session.cluster.spawn(async move { working.move_all(id).await });
    Ok(json!({}))
}

/// `DELETE brokers/B/drain`: replicas that have not moved stay, and the broker takes new ones again.
pub(crate) async fn cancel<C: Cluster>(session: &Session<C>, name: &str) -> Result<Value, Problem> {
    let id = serving(&session.cluster.image(), name)?;
    // This also ends the work of the node that has begun it.
    set_cordon(session, id, false).await?;
    for _ in 0..CANCELS_MAX {
        let image = session.cluster.image();
        let moving = partitions(&image).filter(|(_, _, state)| state.removing.contains(&id));
        let moving =
            moving.map(|(topic, partition, _)| Move { topic: topic.name.clone(), partition, replicas: None });
        let moving: Vec<Move> = moving.collect();
        if moving.is_empty() {
            break;
        }
        session.reassign(&moving).await?;
        session.cluster.sleep(LOOK_EVERY).await;
    }
    Ok(json!({}))
}

/// The broker of an address, which has to serve.
fn serving(image: &Image, name: &str) -> Result<BrokerId, Problem> {
    let found = name.parse().ok().and_then(|id| image.broker(BrokerId(id)));
    let broker = found.ok_or_else(|| Problem::not_found(&format!("brokers/{name}")))?;
    if broker.fenced {
        let says = format!("Broker {name} does not answer");
        return Err(Problem::invalid(says).advice(format!("ottla cluster drain {name}")));
    }
    Ok(broker.id)
}

/// Sets or removes the setting that keeps new replicas away from a broker.
async fn set_cordon<C: Cluster>(session: &Session<C>, id: BrokerId, is_set: bool) -> Result<(), Problem> {
    let change = (CORDON_KEY, is_set.then_some("*"));
    session.set((ResourceKind::Broker, &id.to_string()), &[change]).await?;
    session.wait_until(|image| is_cordoned(image, id) == is_set).await;
    Ok(())
}

fn has_fewer(image: &Image, planned: &Move) -> bool {
    let index = usize::try_from(planned.partition).unwrap_or(usize::MAX);
    let state = image.topic(&planned.topic).and_then(|topic| topic.partitions.get(index));
    let now = state.map_or(0, |state| state.replicas.len() - state.adding.len());
    planned.replicas.as_ref().is_some_and(|replicas| replicas.len() < now)
}

/// What has to be copied.
fn bytes(image: &Image, load: &Load, moves: &[Move]) -> i64 {
    let size = |planned: &Move| {
        let topic = image.topic(&planned.topic)?;
        load.partition(topic.id, usize::try_from(planned.partition).ok()?).bytes
    };
    moves.iter().filter(|planned| !has_fewer(image, planned)).filter_map(size).sum()
}

/// How many replicas each broker gets.
fn targets(image: &Image, moves: &[Move]) -> Vec<(i32, usize)> {
    let mut counts: BTreeMap<i32, usize> = BTreeMap::new();
    for planned in moves {
        let index = usize::try_from(planned.partition).unwrap_or(usize::MAX);
        let state = image.topic(&planned.topic).and_then(|topic| topic.partitions.get(index));
        let new = planned.replicas.iter().flatten();
        for id in new.filter(|id| state.is_some_and(|state| !state.replicas.contains(id))) {
            *counts.entry(id.0).or_default() += 1;
        }
    }
    counts.into_iter().collect()
}

impl<C: Cluster> Session<C> {
    /// Moves all replicas away from a broker, until it may get new ones again.
    async fn move_all(&self, id: BrokerId) {
        let (mut left, mut fruitless) = (usize::MAX, 0);
        while fruitless < FRUITLESS_MAX {
            let image = self.cluster.image();
            if !is_cordoned(&image, id) {
                return;
            }
            let moving = leaving(&image, id);
            let next = next_moves(&image, id, MOVING_MAX.saturating_sub(moving)).unwrap_or_default();
            if next.is_empty() && moving == 0 {
                return;
            }
            if !next.is_empty() {
                let now = partitions(&image).filter(|(_, _, state)| stays(state, id)).count();
                fruitless = if now < left { 0 } else { fruitless + 1 };
                left = now;
                // What was refused is planned again in the next round.
                drop(self.reassign(&next).await);
            }
            self.cluster.sleep(LOOK_EVERY).await;
        }
    }

    /// Begins moves, or ends them. Partitions that are refused are left out: one that has just arrived, or whose topic was
    /// deleted, needs nothing more.
    pub(crate) async fn reassign(&self, moves: &[Move]) -> Result<(), Problem> {
        self.send_moves(moves).await.map(drop)
    }

    /// Begins moves, and returns the first refusal. The others have begun.
    pub(crate) async fn reassign_all(&self, moves: &[Move]) -> Result<(), Problem> {
        let response = self.send_moves(moves).await?;
        for partition in response.responses.iter().flat_map(|topic| &topic.partitions) {
            Problem::check(partition.error_code, partition.error_message.as_deref())?;
        }
        Ok(())
    }

    async fn send_moves(&self, moves: &[Move]) -> Result<AlterPartitionReassignmentsResponse, Problem> {
        let mut topics: Vec<ReassignableTopic> = Vec::new();
        for planned in moves {
            let replicas = planned.replicas.as_ref().map(|all| all.iter().map(|id| id.0).collect());
            let partition_index = planned.partition;
            let partition = ReassignablePartition { partition_index, replicas, ..Default::default() };
            match topics.last_mut().filter(|topic| *topic.name == *planned.topic) {
                Some(topic) => topic.partitions.push(partition),
                None => topics.push(ReassignableTopic {
                    name: (&*planned.topic).into(),
                    partitions: vec![partition],
                    ..Default::default()
                }),
            }
        }
        let request = AlterPartitionReassignmentsRequest { topics, ..Default::default() };
        let response = self.change(Target::Own, request).await?;
        Problem::check(response.error_code, response.error_message.as_deref())?;
        Ok(response)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::Fake;
    use cluster::{Delta, Record, Registration};

    /// Two topics with two partitions, both on brokers 1 and 2.
    fn image(more: &[i32]) -> Image {
        let (mut image, mut delta) = ((*Fake::new().image()).clone(), Delta::default());
        for id in more {
            let other = (**image.broker(BrokerId(1)).unwrap()).clone();
            image.replay(&Record::RegisterBroker(Registration { id: BrokerId(*id), ..other }), &mut delta);
        }
        image
    }

    #[test]
    fn replicas_go_to_the_brokers_with_the_fewest_and_keep_their_places() {
        let moves = next_moves(&image(&[3, 4]), BrokerId(2), 3).unwrap();
        let found: Vec<_> = moves.iter().map(|planned| planned.replicas.clone().unwrap()).collect();
        assert_eq!(found, [[1, 3], [4, 1], [1, 3]].map(|ids| ids.map(BrokerId).to_vec()));
    }

    #[test]
    fn without_another_broker_there_is_one_replica_less_but_never_none() {
        let image = image(&[]);
        let moves = next_moves(&image, BrokerId(2), 1).unwrap();
        assert_eq!(moves[0].replicas, Some(vec![BrokerId(1)]));
        assert!(has_fewer(&image, &moves[0]) && targets(&image, &moves).is_empty());
        let (mut alone, mut delta) = (image.clone(), Delta::default());
        let gone = Registration { fenced: true, ..(**image.broker(BrokerId(1)).unwrap()).clone() };
        alone.replay(&Record::RegisterBroker(gone), &mut delta);
        let topic = image.topic("orders").unwrap();
        let state = PartitionState { replicas: vec![BrokerId(2)], ..(*topic.partitions[0]).clone() };
        let record = Record::Partition { topic: topic.id, index: base::PartitionIndex(0), state };
        alone.replay(&record, &mut delta);
        assert_eq!(next_moves(&alone, BrokerId(2), 9), None);
    }
}
