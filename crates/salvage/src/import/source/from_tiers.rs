//! Makes the source of an import from what a store has of tiered topics, and from directories that complete it.

use super::Source;
use crate::import::directories::data_dir::{DataDir, Witness};
use crate::import::directories::replica::Replica;
use crate::import::options::Import;
use crate::import::tiers::replica_files::ReplicaFiles;
use crate::import::tiers::report::TieredPartition;
use crate::import::tiers::{Tiers, namesakes};
use backup::{BackupError, Outcome, Progress, listed};
use std::collections::BTreeSet;
use std::sync::Arc;

impl Source {
    /// Checks every object, and every batch of the directories. Also returns what the store has.
    ///
    /// # Errors
    /// If records are lost or partitions have no upload, unless gaps are accepted, and if topics have the same name.
    pub async fn read_with_tiers(
        mut tiers: Tiers,
        how: &Import,
        progress: &dyn Fn(Progress),
    ) -> Outcome<(Self, Vec<TieredPartition>)> {
        let mut source = Self { has_store: true, ..Self::new(how) };
        let mut topics = source.find_topics(how)?;
        source.select(&mut topics, how)?;
        let stored: Arc<BTreeSet<_>> = Arc::new(source.dirs.values().flat_map(DataDir::all_tiers).collect());
        for replica in topics.values().flatten() {
            // Sorted, so the latest log start offset wins.
            let known: BTreeSet<_> = source.dirs.values().flat_map(|dir| dir.tiers(replica)).collect();
            let mut files =
                ReplicaFiles::new(replica, &source.bounds(replica)?, known.into_iter().collect())?;
            files.witness = source.witness(replica);
            files.known_tiers = replica.topic_id.map(|_| stored.clone()).unwrap_or_default();
            let own = source.dir_of(replica).filter(|_| files.witness == Witness::Metadata);
            let states = own.into_iter().flat_map(|dir| dir.tiers(replica));
            files.commits = states.filter_map(|(tier, state)| Some((tier, state?.manifest?))).collect();
            let partitions = tiers.replicas.entry(replica.name.topic().to_owned()).or_default();
            partitions.entry(replica.name.partition().0).or_default().push(files);
        }
        source.dirs.values().for_each(|dir| tiers.learn_from(dir));
        tiers.deleted = stored.iter().copied().filter(|tier| source.is_deleted(*tier)).collect();
        let is_live = |replica: &Replica| replica.topic_id.is_some_and(|id| source.is_live(id));
        tiers.live =
            topics.iter().filter(|(_, all)| all.iter().any(is_live)).map(|(name, _)| name.clone()).collect();
        tiers.unverified = Some(how.unverified);
        if let Some(originals) = &how.originals {
            tiers.follow(originals)?;
        }
        if let Some(id) = &how.orphans {
            tiers.orphans = Some(tiers.orphan_run(id).await?);
        }
        let report = tiers.read(&how.selection, progress).await?;
        source.notes.extend(namesakes::check(&tiers, &report.partitions, how.originals.is_some())?);
        let notes: Vec<_> = report.partitions.iter().flat_map(|partition| partition.notes.clone()).collect();
        if !report.damage.is_empty() && !how.accepts_gaps {
            return Err(BackupError::Damaged(format!(
                "nothing was imported, because records may be missing:\n  {}\nAdd the directory of a replica that has them, or --accept-gaps to go on without them",
                [report.damage, notes].concat().join("\n  ")
            )));
        }
        source.notes.extend(report.damage.iter().map(|text| format!("left out: {text}")).chain(notes));
        source.notes.extend(BTreeSet::from_iter(report.limitations));
        for partition in &report.partitions {
            topics.entry(partition.topic.clone()).or_default();
            source.doubts.extend(partition.doubts.iter().cloned());
        }
        if topics.is_empty() {
            return Err(BackupError::NotFound("the store has no topic that can be imported".to_owned()));
        }
        source.add_topics(topics, &report.partitions, how, progress)?;
        if how.originals.is_none() {
            source.notes.extend(source.note_of_deletions(&report.partitions));
        }
        let topics = report.partitions.chunk_by(|a, b| a.topic == b.topic);
        source.notes.extend(topics.filter_map(|found| tiers.note_of_retired(found)));
        let lacks_metadata = report.partitions.iter().any(|it| source.without_metadata.contains(&it.topic));
        source.notes.extend(lacks_metadata.then(|| {
            "a tier has no replication factor, committed offsets, schemas, users or ACLs. A topic keeps all records unless a retention or a cleanup.policy was set on it or its brokers".to_owned()
        }));
        Ok((source, report.partitions))
    }

    /// A deletion reaches the metadata at once, and a manifest only with the next commit.
    fn note_of_deletions(&self, partitions: &[TieredPartition]) -> Option<String> {
        let uncertain = partitions
            .iter()
            .filter(|it| it.content.start < it.content.end && !self.is_current(&it.topic, it.index));
        let names = listed(
            uncertain.map(|it| format!("{}-{} (from offset {})", it.topic, it.index, it.content.start)),
        );
        (!names.is_empty()).then(|| {
            format!(
                "records that were deleted after the last manifest can come back in {names}. Compare the first offsets with those of the original, or add the data directories of all brokers, from after a clean shutdown"
            )
        })
    }
}
