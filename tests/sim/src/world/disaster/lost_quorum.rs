//! Most voters are lost. The operator recovers one of the others, lets the other survivors join it, and replaces the lost nodes.

use super::ledger::{Values, missing, values_of};
use super::{Disaster, Span, World, examine, text};
use crate::history::Partition;
use crate::node::VOTERS;
use crate::scenario::swarm::Kind;
use crate::world::network::Endpoint;
use crate::world::oracle::image_of;
use base::{BrokerId, PartitionIndex, Uuid};
use broker::StoppedMetadata;
use broker::stopped::{Recovery, RecoveryError, Rejoin};
use cluster::{Image, PartitionState};
use seglog::stopped::{Piece, StoppedDir};
use std::collections::BTreeMap;
use wire::record::Batch;

/// For each partition, the logs of the survivors that may lead it.
type Candidates = BTreeMap<Partition, Vec<Values>>;

impl World {
    /// Whether a partition has no replica that may lead it, as long as the nodes that are down stay so.
    pub(super) fn is_offline(&self, state: &PartitionState) -> bool {
        let is_down = |id: &BrokerId| self.nodes.iter().any(|node| id_of(node.index) == *id && node.is_held);
        state.leader.is_none() && state.isr.iter().chain(&state.elr).all(is_down)
    }

    /// Why the nodes that run are not at rest.
    fn unrecovered(&self) -> Option<String> {
        let mut running = self.nodes.iter().filter(|node| !node.is_held);
        if let Some(idle) = running.find(|node| !node.is_serving()) {
            return Some(format!("node {} does not serve", idle.index + 1));
        }
        let is_in_sync = |state: &PartitionState| {
            let expected = self.nodes.iter().filter(|node| !node.is_held && state.is_on(id_of(node.index)));
            state.leader.is_some() && state.isr.len() == expected.count()
        };
        self.nodes.iter().filter_map(image_of).find_map(|image| {
            let mut all =
                image.topics().flat_map(|topic| topic.partitions.iter().map(|state| (&topic.name, state)));
            let (name, state) = all.find(|(_, state)| !self.is_offline(state) && !is_in_sync(state))?;
            Some(format!("a partition of {name} is not whole: {state:?}"))
        })
    }
}

impl Disaster {
    pub(super) fn lose_quorum(&mut self) -> Result<(), String> {
        let (nodes, chosen) = (self.world.nodes.len(), self.rng.index(VOTERS));
        let survives =
            |index: &usize| *index == chosen || self.rng.chance(if *index < VOTERS { 1 } else { 3 }, 4);
        let mut survivors: Vec<_> = (0..nodes).filter(survives).collect();
        if !survivors.iter().any(|index| self.world.layout.is_broker(*index)) {
            survivors.push(nodes - 1);
        }
        if self.rng.chance(1, 2) {
            self.work_without(chosen)?;
        }
        for index in 0..nodes {
            if self.rng.chance(1, 3) {
                self.world.nodes[index].is_held = true;
                self.world.stop_cleanly(index);
            }
        }
        self.stop_all()?;
        let (recovered, candidates) = self.recover(chosen, &survivors)?;
        // The only voter stays the controller when it is isolated.
        self.world.swarm.outages.retain(|kind| *kind != Kind::Isolation);
        survivors.iter().for_each(|index| self.start(*index));
        self.world.calm = self.rng.chance(1, 2);
        self.pass(Span::from_secs(1))?;
        self.check_survivors(&candidates)?;
        self.replace((0..nodes).filter(|index| !survivors.contains(index)).collect(), &recovered)?;
        self.work_with_faults(4_000)?;
        self.come_to_rest().map(drop)
    }

    /// The others go on without a node, so that its metadata and its replicas fall behind.
    fn work_without(&mut self, index: usize) -> Result<(), String> {
        let others = (0..self.world.nodes.len()).filter(|other| *other != index).map(Endpoint::Node);
        for pair in others.flat_map(|other| [(Endpoint::Node(index), other), (other, Endpoint::Node(index))])
        {
            *self.world.net.cuts.entry(pair).or_default() += 1;
        }
        self.work_with_faults(12_000)
    }

    /// Runs the commands, and removes from the ledger what they may lose.
    fn recover(&mut self, chosen: usize, survivors: &[usize]) -> Result<(Image, Candidates), String> {
        let positions =
            survivors.iter().map(|index| Ok((self.metadata_of(*index)?.position, *index == chosen, *index)));
        let newest = positions.collect::<Result<Vec<_>, String>>()?.into_iter().max().map(|newest| newest.2);
        let own = self.metadata_of(chosen)?.image;
        self.note_uploads()?;
        let moved = survivors.iter().map(|index| self.has_given_up_replicas(*index, &own));
        let must = moved.collect::<Result<Vec<_>, _>>()?.contains(&true);
        let source = newest.filter(|newest| *newest != chosen && (must || self.rng.chance(2, 3)));
        let before = self.metadata_of(source.unwrap_or(chosen))?;
        let lost = before.image.brokers().map(|broker| broker.id);
        let lost: Vec<_> = lost.filter(|id| survivors.iter().all(|index| id_of(*index) != *id)).collect();
        let voters = (0..VOTERS).filter(|index| *index != chosen && self.world.layout.is_broker(*index));
        let named = (!voters.map(id_of).eq(lost.iter().copied())).then_some(&lost[..]);
        self.offline(chosen, |this, dir| {
            let source = source.map(|index| this.metadata_of(index)).transpose()?;
            let how = Recovery {
                lost: named,
                source,
                discards_newer: false,
                random: this.rng.uuid(),
                now: this.world.wall().wall,
            };
            let plan =
                StoppedMetadata::read(dir).map_err(text)?.plan_recovery(&examine(dir)?, how).map_err(text)?;
            plan.map_or(Ok(()), |plan| plan.metadata.apply(dir).map_err(text))
        })?;
        let after = self.metadata_of(chosen)?.image;
        for index in survivors.iter().filter(|index| **index != chosen) {
            let is_newer = self.metadata_of(*index)?.position > before.position;
            let refusal = Rejoin::plan(&self.open(*index)?, after.cluster_id, false).err();
            if matches!(refusal, Some(RecoveryError::Newer { .. })) != is_newer {
                return Err(format!(
                    "node {} has newer metadata: {is_newer}; the refusal: {refusal:?}",
                    index + 1
                ));
            }
            self.world.report.count(if is_newer { "newer metadata discarded" } else { "survivor joined" });
            self.rejoin(*index, after.cluster_id)?;
        }
        let is_current = (before.position.term, before.position.index) >= self.world.oracle.newest;
        self.world.report.count(if is_current {
            "recovered with all metadata"
        } else {
            "recovered with old metadata"
        });
        self.world.oracle.follow_recovery(&after)?;
        if !is_current {
            self.world.oracle.safety.distrust_eligible(&after);
        }
        let candidates = self.write_off(&before.image, &after, &lost, is_current)?;
        Ok((after, candidates))
    }

    /// What any node knows to be in the store must survive, even if that node is lost.
    fn note_uploads(&mut self) -> Result<(), String> {
        for index in (0..self.world.nodes.len()).filter(|_| self.world.options.has_tier).collect::<Vec<_>>() {
            let image = self.metadata_of(index)?.image;
            for partition in self.ledger.partitions() {
                let topic = image.topic(&partition.0).map(|topic| topic.id);
                let tier = image.tiers.iter().find(|tier| Some(tier.topic) == topic);
                let point = tier.and_then(|tier| image.tiers.point(tier.id, PartitionIndex(partition.1)));
                let known = self.ledger.uploaded.entry(partition).or_default();
                *known = point.map_or(0, |point| point.end.0).max(*known);
            }
        }
        Ok(())
    }

    fn metadata_of(&self, index: usize) -> Result<StoppedMetadata, String> {
        StoppedMetadata::read(&self.open(index)?).map_err(text)
    }

    /// Whether a node has deleted replicas that older metadata still assign to it. If it joined with those, it would report the
    /// replicas as damaged and wait for the operator.
    fn has_given_up_replicas(&self, index: usize, older: &Image) -> Result<bool, String> {
        let (own, id) = (self.metadata_of(index)?.image, id_of(index));
        Ok(older.topics().any(|topic| {
            let later = own.topic_by_id(topic.id).into_iter().flat_map(|topic| &topic.partitions);
            topic.partitions.iter().zip(later).any(|(old, new)| old.is_on(id) && !new.is_on(id))
        }))
    }

    fn rejoin(&mut self, index: usize, quorum: Uuid) -> Result<(), String> {
        self.offline(index, |_, dir| {
            Rejoin::plan(dir, quorum, true)
                .map_err(text)?
                .map_or(Ok(()), |plan| plan.apply(dir).map_err(text))
        })
    }

    /// Acknowledged records stay in the ledger if no metadata are lost, and a replica that was in sync or eligible survives. Uploaded
    /// ones always do.
    fn write_off(
        &mut self,
        before: &Image,
        after: &Image,
        lost: &[BrokerId],
        is_current: bool,
    ) -> Result<Candidates, String> {
        let mut candidates = Candidates::new();
        for partition in self.ledger.partitions() {
            let state_in =
                |image: &Image| image.topic(&partition.0)?.partition(PartitionIndex(partition.1)).cloned();
            let Some((old, new)) = state_in(before).zip(state_in(after)) else {
                if is_current {
                    return Err(format!("{partition:?} was created, and is not in the metadata"));
                }
                self.ledger.records.remove(&partition);
                continue;
            };
            let is_complete = old.isr.iter().chain(&old.elr).any(|id| !lost.contains(id));
            self.world.report.count(if is_complete {
                "in-sync replica survived"
            } else {
                "no in-sync replica survived"
            });
            if !is_current || !is_complete {
                let uploaded = self.ledger.uploaded.get(&partition).copied().unwrap_or(0);
                self.ledger
                    .records
                    .entry(partition.clone())
                    .or_default()
                    .retain(|offset, _| *offset < uploaded);
            }
            let may_lead = (0..self.world.nodes.len()).filter(|index| new.elr.contains(&id_of(*index)));
            let logs =
                may_lead.map(|index| on_disk(&self.open(index)?, &partition)).collect::<Result<_, _>>()?;
            candidates.insert(partition, logs);
        }
        Ok(candidates)
    }

    /// Whatever the metadata lacked, each partition has the whole log of one of the survivors, unless that diverges from its tier.
    fn check_survivors(&mut self, candidates: &Candidates) -> Result<(), String> {
        for (partition, found) in self.come_to_rest()? {
            let logs = &candidates[&partition];
            let uploaded = self.ledger.uploaded.get(&partition).copied().unwrap_or(0);
            if logs.iter().all(|log| missing(log, &found).is_some_and(|(offset, _)| offset >= uploaded)) {
                return Err(format!("{partition:?} has {found:?}, and the survivors had {logs:?}"));
            }
            self.ledger.records.insert(partition, found);
        }
        Ok(())
    }

    /// The lost nodes may first come back as they were. Then they get empty disks, or join with their replicas.
    fn replace(&mut self, lost: Vec<usize>, recovered: &Image) -> Result<(), String> {
        if self.rng.chance(1, 2) {
            for index in &lost {
                self.world.nodes[*index].is_outdated = true;
                self.start(*index);
            }
            self.until(|world| {
                let running = lost.iter().find(|index| !world.nodes[**index].is_held);
                running.map(|index| format!("node {} runs with its old metadata", index + 1))
            })?;
            self.pass(Span::from_secs(11))?;
        }
        for index in lost {
            if self.rng.chance(1, 2) || self.has_given_up_replicas(index, recovered)? {
                self.world.report.count("lost node replaced");
                self.world.nodes[index].lose_disk();
            } else {
                self.world.report.count("lost node joined with its replicas");
                self.rejoin(index, recovered.cluster_id)?;
            }
            self.world.nodes[index].is_outdated = false;
            self.start(index);
        }
        self.come_to_rest().map(drop)
    }

    fn come_to_rest(&mut self) -> Result<BTreeMap<Partition, Values>, String> {
        self.world.end_faults();
        self.until(World::unrecovered)?;
        self.use_coordinators()?;
        self.audit()
    }
}

fn on_disk(dir: &StoppedDir, (topic, index): &Partition) -> Result<Values, String> {
    let (names, mut values) = (dir.partitions().map_err(text)?, Values::new());
    for name in names.iter().filter(|name| name.topic() == topic && name.partition().0 == *index) {
        let read = dir.verify(name, |piece| match piece {
            Piece::Batch(batch) => {
                values.extend(Batch::parse(&batch.read().unwrap_or_default()).iter().flat_map(values_of));
            }
            Piece::Loss(_) => {}
        });
        read.map_err(text)?;
    }
    Ok(values)
}

fn id_of(index: usize) -> BrokerId {
    BrokerId(i32::try_from(index + 1).unwrap_or(0))
}
