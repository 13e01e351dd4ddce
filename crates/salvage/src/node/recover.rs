//! Describes the recovery of a lost quorum for the operator, and carries it out.

use super::repair::{LOST_CHANGES, adoptions};
use super::{Examination, StoppedNode};
use base::{BrokerId, Uuid};
use broker::stopped::{QuorumRecovery, RecoveredPartition, Recovery, Rejoin};
use broker::{MetadataRepair, StoppedMetadata};
use cluster::config::EPOCH_MARGIN;
use cluster::partition::Outlook;
use seglog::durable::{read_small, write_small};
use seglog::stopped::Verified;
use server::ServerError;
use std::collections::BTreeMap;

/// The next steps of the last recovery, one per line. The new metadata no longer have the former replication factors.
const STEPS_FILE: &str = "recovery-steps";

/// How to recover a directory.
#[derive(Clone, Copy, Debug)]
pub struct Recover<'a> {
    /// The brokers whose data is lost. `None` means the other voters.
    pub lost: Option<&'a [i32]>,
    /// Another survivor, whose metadata are used.
    pub source: Option<&'a StoppedNode>,
    /// They are used even if the node's own look newer.
    pub discards_newer: bool,
}

/// A change of a directory that has not been made yet.
#[derive(Debug)]
pub struct PlannedChange {
    /// What it does, and what may be lost.
    pub effects: Vec<String>,
    /// What the operator does afterwards.
    pub next_steps: Vec<String>,
    /// `None` if an earlier run has made it.
    change: Option<Change>,
}

#[derive(Debug)]
enum Change {
    Recover(Box<MetadataRepair>),
    Rejoin(Rejoin),
}

impl PlannedChange {
    /// Whether the directory is as it should be already.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.change.is_none()
    }
}

impl StoppedNode {
    /// Plans to make this node the only voter.
    ///
    /// # Errors
    /// If the metadata are not fit for that. The message says what to do instead.
    pub fn plan_recovery(&self, found: Examination, how: Recover<'_>) -> Result<PlannedChange, ServerError> {
        let damage = found.damaged_partitions().into_iter();
        let mut damage: Vec<_> = damage
            .map(|(name, what)| format!("{name} is damaged, and needs `ottla storage repair`: {what}"))
            .collect();
        damage.extend((!found.elsewhere.is_empty()).then(|| {
            format!(
                "{} partitions are in log directories that were not given, and are not checked",
                found.elsewhere.len()
            )
        }));
        let Examination { node, metadata, logs, .. } = found;
        let metadata =
            metadata.map_err(|cause| self.failure(format!("the metadata cannot be read: {cause}")))?;
        let (current, has_lost) =
            (metadata.image.cluster_id, how.source.is_none() && metadata.has_lost_entries);
        if has_lost {
            self.require_all_directories()?;
        }
        let losses = if how.source.is_none() { self.metadata_losses(&metadata) } else { Vec::new() };
        let split = metadata.split.as_ref().filter(|_| how.source.is_none()).map(|evidence| {
            format!(
                "node {node} has left its quorum: {evidence}. If its disk was restored from a snapshot, recover it with `--metadata-from OTHER_NODE --discard-newer-metadata`, or the changes since then are lost"
            )
        });
        let lost: Option<Vec<_>> = how.lost.map(|ids| ids.iter().copied().map(BrokerId).collect());
        let source = how.source.map(|source| self.metadata_of(source)).transpose()?;
        let recovery = Recovery {
            lost: lost.as_deref(),
            source,
            discards_newer: how.discards_newer,
            random: self.random_id()?,
            now: server::Clock::wall(),
        };
        let image = metadata.image.clone();
        let Some(plan) = metadata.plan_recovery(&logs, recovery).map_err(|error| self.failure(error))? else {
            let effects = vec![format!("node {node} is already the only voter")];
            let join = format!(
                "if it was recovered, each other broker that still has its data needs {}",
                join_command(current)
            );
            let next_steps = self.saved_steps(current)?.unwrap_or_else(|| vec![join]);
            return Ok(PlannedChange { effects, next_steps, change: None });
        };
        let mut effects = [overview(node, &plan), losses, partitions(node, &plan, (&logs, &image))].concat();
        effects.extend(adoptions(&plan.metadata));
        effects.extend(has_lost.then(|| LOST_CHANGES.to_owned()));
        effects.extend(split.into_iter().chain(damage));
        let next_steps = next_steps(node, &plan);
        Ok(PlannedChange { effects, next_steps, change: Some(Change::Recover(Box::new(plan.metadata))) })
    }

    /// Plans to let this node join a recovered quorum with its replicas.
    ///
    /// # Errors
    /// If that quorum does not replace this node's, or lacks some of its metadata and `discards_newer` is false.
    pub fn plan_rejoin(&self, quorum: Uuid, discards_newer: bool) -> Result<PlannedChange, ServerError> {
        let node = self.dir.identity().node_id;
        let change = Rejoin::plan(&self.dir, quorum, discards_newer).map_err(|error| self.failure(error))?;
        let effects = match change {
            None => vec![format!("node {node} is already a member of quorum {quorum}")],
            Some(_) => vec![
                format!("node {node} sets its metadata aside, keeps its replicas, and joins quorum {quorum} as an observer"),
                "when it starts, it removes the records that the leaders lack, and the replicas that are no longer assigned to it".to_owned(),
            ],
        };
        let start = format!(
            "start node {node}; its controller.quorum.voters or controller.quorum.bootstrap.servers must name the recovered node"
        );
        Ok(PlannedChange { effects, next_steps: vec![start], change: change.map(Change::Rejoin) })
    }

    /// Makes a change that was just planned. Waits for the device.
    ///
    /// # Errors
    /// As the disk. It can then be planned and made again.
    pub fn apply(&mut self, plan: PlannedChange) -> Result<(), ServerError> {
        let done = match plan.change {
            Some(Change::Recover(metadata)) => {
                let saved =
                    write_small(self.dir.disk(), STEPS_FILE, (plan.next_steps.join("\n") + "\n").as_bytes());
                saved.map_err(Into::into).and_then(|()| metadata.apply(&mut self.dir))
            }
            Some(Change::Rejoin(rejoin)) => rejoin.apply(&mut self.dir),
            None => Ok(()),
        };
        done.map_err(|error| self.failure(format!("{error}; run the command again once that is fixed")))
    }

    /// `None` unless the file is from the recovery that has made this quorum.
    fn saved_steps(&self, quorum: Uuid) -> Result<Option<Vec<String>>, ServerError> {
        let saved = read_small(self.dir.disk(), STEPS_FILE).map_err(|error| self.failure(error))?;
        let text = saved.and_then(|bytes| String::from_utf8(bytes).ok());
        Ok(text
            .filter(|text| text.contains(&join_command(quorum)))
            .map(|text| text.lines().map(str::to_owned).collect()))
    }

    fn metadata_of(&self, source: &Self) -> Result<StoppedMetadata, ServerError> {
        let [own, theirs] = [self, source].map(|node| &node.dir.identity().cluster_id);
        if own != theirs {
            return Err(source.failure(format!("it belongs to cluster {theirs}, not to {own}")));
        }
        StoppedMetadata::read(&source.dir).map_err(|error| source.failure(error))
    }
}

fn overview(node: BrokerId, plan: &QuorumRecovery) -> Vec<String> {
    vec![
        format!("node {node} becomes the only voter; other voters removed: {}", plan.other_voters),
        format!("the metadata end at {}; later changes are lost", plan.position),
        format!("brokers whose data is lost: {}", list(&plan.lost)),
        format!("other brokers that keep their replicas: {}", list(&plan.survivors)),
        format!(
            "producer ids continue at {}, and leader epochs skip ahead by {EPOCH_MARGIN}",
            plan.metadata.next_producer_id
        ),
    ]
}

fn partitions(
    node: BrokerId,
    plan: &QuorumRecovery,
    (logs, image): (&[Verified], &cluster::Image),
) -> Vec<String> {
    let ends: BTreeMap<_, _> =
        logs.iter().map(|log| ((log.topic, log.name.partition()), log.offsets.end)).collect();
    let describe = |RecoveredPartition { topic, index, outlook, state }: &RecoveredPartition| {
        let tier_end =
            super::missing::tier_end(image, seglog::dir::PartitionKey { topic: topic.id, partition: *index });
        let what = match (outlook, ends.get(&(Some(topic.id), *index))) {
            (Outlook::Complete, _) => return None,
            (Outlook::OutOfSync, end) if state.elr == [node] => {
                format!(
                    "may lose acknowledged records from offset {} on: this node was out of sync",
                    end.copied().max(tier_end).unwrap_or(0)
                )
            }
            (Outlook::OutOfSync, _) => format!(
                "may lose acknowledged records: it continues with the replica on {}, which was out of sync",
                list(&state.elr)
            ),
            (Outlook::Offline, _) => {
                format!("stays offline: all its replicas were on {}", list(&state.replicas))
            }
        };
        Some(format!("{}-{index} {what}", topic.name))
    };
    let complete = plan.partitions.iter().filter(|partition| partition.outlook == Outlook::Complete).count();
    let summary = format!(
        "{complete} of {} partitions have a surviving replica that was in sync; they lose only what the cluster accepted after it lost contact with the survivors",
        plan.partitions.len()
    );
    let shrunk = shrunk_topics(plan).into_iter().map(|(name, (_, is_implicit))| {
        let until = if is_implicit { "more brokers have joined" } else { "you raise its replication factor" };
        format!("topic {name} has fewer surviving replicas than min.insync.replicas: it accepts writes with only those until {until}")
    });
    [summary].into_iter().chain(plan.partitions.iter().filter_map(describe)).chain(shrunk).collect()
}

/// The topics that lose replicas, with their replication factor and whether the controller restores it.
fn shrunk_topics(plan: &QuorumRecovery) -> BTreeMap<&str, (usize, bool)> {
    let shrunk = plan.partitions.iter().filter_map(|RecoveredPartition { topic, index, state, .. }| {
        let before = topic.partition(*index).filter(|before| before.replicas != state.replicas)?;
        Some((&*topic.name, (before.target_replicas().len(), topic.factor_source.is_implicit())))
    });
    shrunk.collect()
}

fn next_steps(node: BrokerId, plan: &QuorumRecovery) -> Vec<String> {
    let mut steps =
        vec![format!("on each other broker that still has its data, run {}", join_command(plan.quorum))];
    if !plan.was_voter {
        steps.extend([
            format!(
                "in the config file of node {node}, add the role controller to process.roles, and have a controller listener in listeners, such as CONTROLLER://HOST:9093"
            ),
            "in the files of all nodes, replace controller.quorum.voters by controller.quorum.bootstrap.servers=HOST:9093, with the address of that listener"
                .to_owned(),
        ]);
    }
    steps.extend([
        format!("start node {node}, and those brokers"),
        "start the other nodes with empty data directories, and add voters with `ottla cluster add --voter ID`".to_owned(),
    ]);
    let explicit = shrunk_topics(plan).into_iter().filter(|(_, (_, is_implicit))| !is_implicit);
    steps.extend(explicit.map(|(name, (factor, _))| {
        format!("run `ottla topic alter {name} --replication-factor {factor} --wait`")
    }));
    if plan.partitions.iter().any(|partition| partition.outlook == Outlook::Offline) {
        steps.push("to continue an offline partition without its records, set unclean.leader.election.enable=true for its topic until it has a leader".to_owned());
    }
    steps
}

fn join_command(quorum: Uuid) -> String {
    format!("`ottla cluster recover DIR --join {quorum}`")
}

fn list(ids: &[BrokerId]) -> String {
    let ids: Vec<_> = ids.iter().map(ToString::to_string).collect();
    if ids.is_empty() { "none".to_owned() } else { ids.join(", ") }
}
