//! Decides which damage can be repaired on this node, and repairs it.

use super::coordinators::Forgotten;
use super::examination::Elsewhere;
use super::options::{Repair, Step};
use super::tiered::tier_of;
use super::{Examination, StoppedNode, dependents, shell_word};
use crate::decision::Decision;
use base::BrokerId;
use broker::{MetadataRepair, StoppedCatalog, StoppedMetadata};
use seglog::LogDamage;
use seglog::dir::JournalFault;
use seglog::stopped::{Filling, StoppedDir, StoppedError, Verified};
use server::ServerError;
use std::collections::BTreeSet;

const REJOIN: &str = "Move the data directory away, and start the node with an empty one: it copies the metadata and its replicas from the \
    other nodes. First check that those have another replica of each partition";
pub(super) const LOST_CHANGES: &str = "each lost offset of the metadata is a lost change. Check settings, ACLs, users and quotas; to do so before \
    retention deletes anything, start the node with a long log.retention.check.interval.ms";

const WITHOUT_TIER: &str = "transactions that span the tier end may get other outcomes in new mirrors, backups and imports than they have in the tier";

impl StoppedNode {
    /// Repairs what an examination has just found. Waits for the device.
    ///
    /// # Errors
    /// If the metadata is damaged and cannot be repaired, or as the disk.
    pub fn repair(
        &mut self,
        mut found: Examination,
        how: Repair<'_>,
        mut tell: impl FnMut(Step),
    ) -> Result<(), ServerError> {
        self.replay_journals(&found, how, &mut tell)?;
        let had_losses = Vec::from_iter(found.logs.iter().map(|log| !log.losses.is_empty()));
        self.renumber(&mut found, how, &mut tell)?;
        self.patch_from_copies(&mut found, how, &mut tell)?;
        for ((log, at), had_losses) in found.logs.iter().zip(&found.places).zip(had_losses) {
            if had_losses && log.losses.is_empty() && !how.is_dry_run {
                self.confirm((log, *at), &mut tell)?;
            }
        }
        let Examination { node, metadata, logs, places, elsewhere, unusable, journals: _ } = found;
        let metadata = metadata.map_err(|cause| {
            self.failure(format!("the metadata cannot be repaired: {cause}. On a single node, restore the directory from a backup. In a cluster: {REJOIN}"))
        })?;
        let is_damaged = metadata.is_damaged();
        if is_damaged && !metadata.is_alone() {
            return Err(self.failure(self.way_out(&metadata)));
        }
        if is_damaged {
            self.require_all_directories()?;
        }
        unusable.iter().try_for_each(|log| self.give_up_missing(log, &metadata.image, how, &mut tell))?;
        self.give_up(&elsewhere, &metadata.image, how, &mut tell)?;
        let given_up = elsewhere.iter().filter(|lost| how.last_replicas.contains(&lost.name));
        let warnings = given_up.filter_map(|lost| dependents::warning(&metadata.image, &lost.name));
        BTreeSet::from_iter(warnings).into_iter().for_each(|text| tell(Step::Warning(text)));
        let mut decided = Vec::new();
        let all = logs.iter().zip(places).chain((!is_damaged).then_some((&metadata.log, 0)));
        for (log, at) in all.filter(|(log, _)| !log.losses.is_empty() || log.diverged.is_some()) {
            let name = log.name.to_string();
            let remedy = divergence(log).or_else(|| other_replicas(&metadata, node, log));
            if let Some(remedy) = remedy.filter(|_| !how.last_replicas.contains(&name)) {
                tell(Step::Leaves(format!("{name} is not repaired: {remedy}")));
                continue;
            }
            decided.extend(self.repair_partition((log, at), &metadata, how, &mut tell)?);
        }
        for unused in how.decisions.iter().filter(|it| !decided.contains(it)) {
            tell(Step::Warning(format!("{unused} has no effect: it applies to no repaired transaction")));
        }
        if !is_damaged {
            return Ok(());
        }
        self.report_forgotten(&logs, &metadata.image, how, &mut tell)?;
        let (mut lines, has_lost) = (self.metadata_losses(&metadata), metadata.has_lost_entries);
        let plan = metadata.plan(&logs, self.random_id()?, server::Clock::wall());
        lines.extend(adoptions(&plan));
        lines.push(format!("producer ids continue at {}", plan.next_producer_id));
        tell(Step::Repairs(lines.join("\n")));
        if has_lost {
            tell(Step::Warning(LOST_CHANGES.to_owned()));
        }
        if how.is_dry_run { Ok(()) } else { plan.apply(&mut self.dir).map_err(|error| self.failure(error)) }
    }

    /// Returns the operator's decisions that apply.
    fn repair_partition(
        &mut self,
        (log, at): (&Verified, usize),
        metadata: &StoppedMetadata,
        how: Repair<'_>,
        mut tell: impl FnMut(Step),
    ) -> Result<Vec<Decision>, ServerError> {
        let (name, is_covered) = (log.name.to_string(), StoppedMetadata::is_log(&log.name));
        let tier = tier_of(&metadata.image, log);
        let (markers, tier) = (self.decide_markers((log, at), tier, how)?, tier.map(|tier| tier.point));
        if let Some(obstacle) = markers.obstacle(how) {
            tell(Step::Leaves(format!("{name} is not repaired: {obstacle}")));
            return Ok(markers.decided);
        }
        if !is_covered && log.losses.last().is_some_and(|loss| loss.offsets.end == log.offsets.end) {
            tell(Step::Warning(format!(
                "{name} loses its end. If the machine has also lost power, the last second may have had offsets from {} on, which are used again",
                log.offsets.end
            )));
        }
        if let Some(others) =
            other_brokers(metadata, self.dir.identity().node_id, log).filter(|_| !log.losses.is_empty())
        {
            tell(Step::Warning(format!(
                "if the brokers {others} return, they copy {name} again and delete the lost records. To keep those, save their directories {name} first"
            )));
        }
        let mut lines =
            tier.map_or_else(|| self.losses(log, at), |tier| self.losses_above((log, at), tier.end));
        lines
            .extend(is_covered.then(|| "the snapshot has these entries, so no metadata are lost".to_owned()));
        tell(Step::Repairs(lines.join("\n")));
        let warnings = [
            dependents::warning(&metadata.image, &name),
            markers.needs_tier.then(|| format!("in {name}, {WITHOUT_TIER}")),
        ];
        let forgotten = Forgotten::find(self.nth(at).1, log).map_err(|error| self.failure(error))?;
        warnings
            .into_iter()
            .flatten()
            .chain(forgotten.warnings())
            .chain(markers.warnings)
            .for_each(|text| tell(Step::Warning(text)));
        if !how.is_dry_run {
            let tier_end = tier.map(|tier| (tier.end, tier.last_epoch));
            self.repair_log(
                (log, at),
                Filling {
                    markers: &markers.restored,
                    records: &forgotten.tombstones(),
                    notice: None,
                    tier_end,
                },
                &metadata.image,
            )?;
            let removed =
                markers.deferred_from.map(|offset| self.nth(at).1.remove_snapshots_after(&log.name, offset));
            removed.transpose().map_err(|error| self.failure(error))?;
            self.confirm((log, at), tell)?;
        }
        Ok(markers.decided)
    }

    /// Reports the damage that a repair has left.
    fn confirm(&self, (log, at): (&Verified, usize), mut tell: impl FnMut(Step)) -> Result<(), ServerError> {
        let repaired = self.nth(at).1.conclude_repair(&log.name).map_err(|error| self.failure(error))?;
        if let Some(loss) = repaired.losses.first() {
            tell(Step::Leaves(format!("{} still has damage: {loss}. Repair it again", log.name)));
        }
        Ok(())
    }

    /// Completes the segments from the journals, so that other programs can read them. Fails if a directory must not be changed.
    fn replay_journals(
        &self,
        found: &Examination,
        how: Repair<'_>,
        mut tell: impl FnMut(Step),
    ) -> Result<(), ServerError> {
        for (at, (path, dir)) in self.dirs().enumerate() {
            let failure = |error: StoppedError| ServerError(format!("{}: {error}", path.display()));
            dir.require_writable().map_err(failure)?;
            for (log, _) in found.logs.iter().zip(&found.places).filter(|(_, place)| **place == at) {
                if dir.awaits_replay(&log.name).map_err(|error| failure(error.into()))? {
                    tell(Step::Repairs(format!("{} gets its latest records from the journal", log.name)));
                }
            }
        }
        for path in &found.journals {
            tell(Step::Repairs(format!("{path} is renamed to journal.*.damaged: {}", JournalFault::Damaged)));
        }
        if how.is_dry_run {
            return Ok(());
        }
        StoppedDir::replay_journals(&self.all_dirs()).map_err(|error| self.failure(error))
    }

    /// Lost metadata are derived from the directories of partitions, so a topic would lose those on a disk that is not given.
    pub(super) fn require_all_directories(&self) -> Result<(), ServerError> {
        let catalog = StoppedCatalog::read(self.dir.disk()).map_err(|error| self.failure(error))?;
        let given: Vec<_> = self.dirs().map(|(_, dir)| dir.identity().directory_id).collect();
        if !catalog.has_others_than(&given) {
            return Ok(());
        }
        Err(self.failure(
            "the metadata are damaged, and the node has partitions in other directories: give all of log.dirs, separated by commas. \
             If a disk is lost for good, delete the file replica-dirs, and check the number of partitions of each topic afterwards",
        ))
    }

    /// Lets the replicas on a lost disk begin again, if the operator has named them.
    fn give_up(
        &self,
        elsewhere: &[Elsewhere],
        image: &cluster::Image,
        how: Repair<'_>,
        mut tell: impl FnMut(Step),
    ) -> Result<(), ServerError> {
        let catalog = StoppedCatalog::read(self.dir.disk()).map_err(|error| self.failure(error))?;
        for replica @ Elsewhere { name, key, copy } in elsewhere {
            if !how.last_replicas.contains(name) {
                tell(Step::Leaves(format!("{name} is not repaired: {}", replica.remedy())));
                continue;
            }
            tell(Step::Repairs(match copy {
                Some(copy) => format!("{name} continues with the copy in {copy}; any later records are lost"),
                None => super::missing::loss_of_files(image, name, *key, "reset its consumer groups"),
            }));
            if !how.is_dry_run {
                self.record_lost_positions(name)?;
                catalog
                    .give_up((key.topic, key.partition), self.dir.disk())
                    .map_err(|error| self.failure(error))?;
            }
        }
        Ok(())
    }

    /// The remedy for damaged metadata of a node that is not alone.
    fn way_out(&self, metadata: &StoppedMetadata) -> String {
        let recover = format!(
            "stop all nodes, copy the metadata of another node here, and run `ottla cluster recover {} --metadata-from COPY --dry-run`",
            shell_word(&self.path.to_string_lossy())
        );
        if metadata.is_only_voter() {
            format!(
                "the metadata are damaged, and this is the only controller of several nodes. Each of them has the metadata too: {recover}"
            )
        } else {
            format!(
                "the metadata are damaged, and the cluster has other nodes. {REJOIN}. If they have no quorum without this node: {recover}"
            )
        }
    }

    pub(super) fn metadata_losses(&self, metadata: &StoppedMetadata) -> Vec<String> {
        let files =
            metadata.damaged_files.iter().map(|file| format!("{file} is rebuilt from the metadata log"));
        files.chain(self.losses(&metadata.log, 0)).collect()
    }

    pub(super) fn losses(&self, log: &Verified, at: usize) -> Vec<String> {
        let has_bytes = log.losses.iter().any(|loss| loss.damage.is_some());
        let aside = has_bytes.then(|| {
            format!(
                "its damaged bytes go to {}",
                self.nth(at).0.join(StoppedDir::damaged_dir(&log.name)).display()
            )
        });
        let accepted =
            log.diverged.map(|_| format!("{} continues with the records of the divergent replica", log.name));
        log.losses
            .iter()
            .map(|loss| match loss.offsets.end <= log.offsets.start {
                true => format!("{} loses nothing with the deleted {loss}", log.name),
                false => format!("{} loses {loss}", log.name),
            })
            .chain(aside)
            .chain(accepted)
            .collect()
    }
}

pub(super) fn adoptions(plan: &MetadataRepair) -> impl Iterator<Item = String> {
    let topics = plan.adopted_topics.iter().map(|topic| {
        format!("topic {topic} is adopted from its directories; its settings are lost, and it keeps all records until you set them")
    });
    let features = "the feature levels are lost, and are finalized at those of this release";
    let features = plan.finalizes_features.then(|| features.to_owned());
    features.into_iter().chain(topics).chain(
        plan.adopted_partitions.iter().map(|name| format!("partition {name} is adopted from its directory")),
    )
}

fn divergence(log: &Verified) -> Option<String> {
    Some(format!(
        "{}. Replace the directory with that of another replica. --last-replica {} accepts it, like an unclean election: \
         uncommitted records are served, and other replicas drop committed ones",
        LogDamage::Diverged { offset: log.diverged? },
        log.name
    ))
}

/// The other replicas of a partition, in words.
fn other_brokers(metadata: &StoppedMetadata, node: i32, log: &Verified) -> Option<String> {
    let state = metadata.image.topic_by_id(log.topic?)?.partition(log.name.partition())?;
    let others: Vec<_> = state.replicas.iter().filter(|id| id.0 != node).map(ToString::to_string).collect();
    (!others.is_empty()).then(|| others.join(", "))
}

/// Empty batches in one replica would hide records that another has.
fn other_replicas(metadata: &StoppedMetadata, node: BrokerId, log: &Verified) -> Option<String> {
    other_brokers(metadata, node.0, log).map(|others| {
        format!(
            "it has replicas on the brokers {}. If one of them is in sync, move the directory {1} away and start the node, which copies \
             it again. Otherwise copy their directories {1} and {1}.*-replaced to this machine, and repair with --from each of them. \
             Only then add --last-replica {1}, which can delete the lost offsets on all brokers",
            others, log.name
        )
    })
}
