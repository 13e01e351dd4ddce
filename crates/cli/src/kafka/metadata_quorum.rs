//! `kafka-metadata-quorum describe`

use super::connection::Connection;
use super::flags::Flags;
use super::report::{joined, table};
use crate::failure::{Done, Failure};
use crate::output::say;
use wire::describe_quorum::{Node, PartitionData, ReplicaState};

pub(super) const FLAGS: &[&str] =
    &["bootstrap-server|bootstrap-controller= command-config= status replication"];

pub(super) async fn run(mut flags: Flags) -> Done {
    flags.subcommand(&["describe"])?;
    let (view, _) = flags.one_of(&["status", "replication"])?;
    let admin = Connection::new(flags)?.wait_for(0).await?;
    let response = admin.quorum_response().await?;
    let quorum = response.topics.iter().flat_map(|topic| &topic.partitions).next();
    let leader =
        quorum.and_then(|it| it.current_voters.iter().find(|voter| voter.replica_id == it.leader_id));
    let (quorum, leader) =
        quorum.zip(leader).ok_or_else(|| Failure::unhealthy("the quorum has no leader"))?;
    if view == "replication" {
        return say(&replication(quorum, leader));
    }
    let last = quorum.current_voters.iter().min_by_key(|voter| voter.log_end_offset).unwrap_or(leader);
    let lag_ms = match (leader.last_caught_up_timestamp, last.last_caught_up_timestamp) {
        _ if last.replica_id == leader.replica_id => 0,
        (now @ 0.., then @ 0..) => now - then,
        _ => -1,
    };
    let members = |all: &[ReplicaState]| {
        format!("[{}]", joined(all.iter().map(|one| member(one, &response.nodes)), ", "))
    };
    let lines = [
        ("ClusterId:", admin.cluster_id().await?),
        ("LeaderId:", quorum.leader_id.to_string()),
        ("LeaderEpoch:", quorum.leader_epoch.to_string()),
        ("HighWatermark:", quorum.high_watermark.to_string()),
        ("MaxFollowerLag:", (leader.log_end_offset - last.log_end_offset).to_string()),
        ("MaxFollowerLagTimeMs:", lag_ms.to_string()),
        ("CurrentVoters:", members(&quorum.current_voters)),
        ("CurrentObservers:", members(&quorum.observers)),
    ];
    say(&joined(lines.map(|(name, value)| format!("{name:24}{value}")), "\n"))
}

fn replication(quorum: &PartitionData, leader: &ReplicaState) -> String {
    let row = |state: &ReplicaState, status: &str| {
        let lag = leader.log_end_offset - state.log_end_offset;
        let numbers = [state.log_end_offset, lag, state.last_fetch_timestamp, state.last_caught_up_timestamp];
        let ids = [state.replica_id.to_string(), state.replica_directory_id.to_string()];
        [&ids[..], &numbers.map(|number| number.to_string()), &[status.to_owned(), String::new()]].concat()
    };
    let followers = quorum.current_voters.iter().filter(|voter| voter.replica_id != leader.replica_id);
    let mut rows = vec![row(leader, "Leader")];
    rows.extend(followers.map(|state| row(state, "Follower")));
    rows.extend(quorum.observers.iter().map(|state| row(state, "Observer")));
    // Each line ends with a tab.
    let columns = "NodeId,DirectoryId,LogEndOffset,Lag,LastFetchTimestamp,LastCaughtUpTimestamp,Status,";
    table(&Vec::from_iter(columns.split(',').map(|name| (name, name.len()))), &rows, "\t")
}

fn member(state: &ReplicaState, nodes: &[Node]) -> String {
    let listeners =
        nodes.iter().filter(|node| node.node_id == state.replica_id).flat_map(|node| &node.listeners);
    let endpoints = joined(listeners.map(|it| format!("\"{}://{}:{}\"", it.name, it.host, it.port)), ", ");
    let directory = state.replica_directory_id;
    let fields = [
        Some(format!("\"id\": {}", state.replica_id)),
        (!directory.is_zero()).then(|| format!("\"directoryId\": \"{directory}\"")),
        (!endpoints.is_empty()).then(|| format!("\"endpoints\": [{endpoints}]")),
    ];
    format!("{{{}}}", joined(fields.into_iter().flatten(), ", "))
}
