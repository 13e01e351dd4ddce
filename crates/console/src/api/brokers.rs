//! Brokers: what each carries, and which may be stopped.

use crate::http::problem::Problem;
use crate::node::Cluster;
use crate::session::Session;
use crate::state::facts::{Facts, ReplicaCounts};
use admin::reassignment::is_cordoned;
use base::BrokerId;
use broker::Target;
use cluster::{Image, Registration};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use wire::describe_quorum::{DescribeQuorumRequest, RequestPartitionData, RequestTopicData};

/// The members of the metadata quorum.
pub(crate) struct Quorum {
    pub(crate) leader: BrokerId,
    voters: BTreeSet<BrokerId>,
}

/// The name of the metadata log in requests.
const METADATA_TOPIC: &str = "__cluster_metadata";

/// `GET brokers`.
pub(crate) async fn list<C: Cluster>(session: &Session<C>) -> Result<Value, Problem> {
    let load = session.load().await;
    let image = session.cluster.image();
    let quorum = quorum(session).await;
    let facts = session.facts(&image);
    let shares = facts.shares.get_or_init(|| shares(&image, &facts));
    let row = |broker: &std::sync::Arc<Registration>| {
        let share = shares.get(&broker.id).copied().unwrap_or_default();
        let for_clients = broker.endpoints.iter().find(|endpoint| endpoint.listener != broker.peer_listener);
        let endpoint = for_clients.or(broker.endpoints.first());
        let if_it_serves = |value: Value| if broker.fenced { Value::Null } else { value };
        json!({
            "id": broker.id.0,
            "rack": broker.rack,
            "host": endpoint.map(|endpoint| &endpoint.host),
            "port": endpoint.map(|endpoint| endpoint.port),
            "state": if broker.fenced { "gone" } else { "serves" },
            "gone_since": session.shared.changes.gone_since(broker.id),
            "controller": quorum.as_ref().map(|quorum| quorum.leader == broker.id),
            "votes": quorum.as_ref().map(|quorum| quorum.voters.contains(&broker.id)),
            "leads": share.leads,
            "follows": share.follows,
            "out_of_sync": share.out_of_sync,
            "cordoned": is_cordoned(&image, broker.id),
            "moving": share.moving,
            "in": if_it_serves(json!(load.written.get(&broker.id))),
            "disk": load.disks.get(&broker.id),
            "stop_refuses": if_it_serves(json!(share.stop_refuses)),
        })
    };
    let rows: Vec<Value> = image.brokers().map(row).collect();
    Ok(json!({ "rows": rows, "missing": load.missing, "at": load.taken_at }))
}

fn shares(image: &Image, facts: &Facts) -> BTreeMap<BrokerId, ReplicaCounts> {
    let mut shares: BTreeMap<BrokerId, ReplicaCounts> = BTreeMap::new();
    for topic in image.topics() {
        let min_isr = facts.of(&topic.name).min_isr;
        for state in &topic.partitions {
            for id in &state.replicas {
                let share = shares.entry(*id).or_default();
                let is_in_sync = state.isr.contains(id);
                if state.leader == Some(*id) {
                    share.leads += 1;
                } else {
                    share.follows += 1;
                }
                share.out_of_sync += usize::from(!is_in_sync);
                share.moving += usize::from(state.removing.contains(id));
                share.stop_refuses += usize::from(is_in_sync && state.isr.len() <= min_isr.of(state));
            }
        }
    }
    shares
}

/// The metadata quorum. `None` without the right to see it.
pub(crate) async fn quorum<C: Cluster>(session: &Session<C>) -> Option<Quorum> {
    let partitions = vec![RequestPartitionData::default()];
    let topic = RequestTopicData { topic_name: METADATA_TOPIC.into(), partitions, ..Default::default() };
    let request = DescribeQuorumRequest { topics: vec![topic], ..Default::default() };
    let response =
        session.read(Target::Own, request).await.ok().filter(|response| response.error_code == 0)?;
    let partition = response.topics.into_iter().next()?.partitions.into_iter().next()?;
    let voters = partition.current_voters.iter().map(|voter| BrokerId(voter.replica_id)).collect();
    (partition.error_code == 0).then_some(Quorum { leader: BrokerId(partition.leader_id), voters })
}
