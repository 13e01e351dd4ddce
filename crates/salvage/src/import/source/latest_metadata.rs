//! What the latest metadata among the directories say about a topic and its replicas.

use super::{Source, Topics};
use crate::import::directories::data_dir::{DataDir, Run};
use crate::import::directories::replica::Replica;
use crate::import::options::Import;
use crate::import::tiers::report::TieredPartition;
use backup::{BackupError, Outcome, listed};
use base::TopicId;
use cluster::tier::TierId;
use std::collections::BTreeSet;
use std::path::PathBuf;

impl Source {
    /// The latest id of the topic that these partitions of a store belong to. A restore gives a topic another id, and keeps its tier.
    pub(crate) fn owner(&self, tiered: &[TieredPartition]) -> Option<TopicId> {
        self.topic_of(tiered.first()?.tier)
    }

    fn topic_of(&self, tier: TierId) -> Option<TopicId> {
        let known = self.dirs.values().filter_map(|dir| Some((dir.metadata_position, dir.topic_of(tier)?)));
        known.max().map(|(_, topic)| topic)
    }

    /// Whether the latest metadata have a topic.
    pub(crate) fn is_live(&self, topic: TopicId) -> bool {
        self.latest_dir(topic, |_| true).is_some_and(|latest| latest.has_topic(topic))
    }

    /// Whether a tier is of a topic that they no longer have.
    pub(crate) fn is_deleted(&self, tier: TierId) -> bool {
        self.topic_of(tier).is_some_and(|topic| !self.is_live(topic))
    }

    /// The directory with the latest metadata of the cluster that has had a topic.
    pub(crate) fn latest_dir(
        &self,
        topic: TopicId,
        is_wanted: impl Fn(&DataDir) -> bool,
    ) -> Option<&DataDir> {
        self.latest_beside(self.dirs.values().find(|dir| dir.has_had_topic(topic))?, is_wanted)
    }

    pub(crate) fn latest_beside(
        &self,
        own: &DataDir,
        is_wanted: impl Fn(&DataDir) -> bool,
    ) -> Option<&DataDir> {
        let of_cluster = self.dirs.values().filter(|dir| dir.is_of_cluster_of(own) && is_wanted(dir));
        of_cluster.max_by_key(|dir| dir.metadata_position)
    }

    /// The directories whose node also has metadata in another one. No position shows whether some continue the others,
    /// or are of a history that a snapshot or a recovery has ended.
    pub(crate) fn rivals(&self) -> impl Iterator<Item = (&PathBuf, &DataDir)> {
        let own = || self.dirs.iter().filter(|(_, dir)| dir.metadata_position.is_some());
        own().filter(move |(path, dir)| {
            own().any(|(other_path, other)| {
                other_path != *path && other.node() == dir.node() && other.is_of_cluster_of(dir)
            })
        })
    }

    pub(crate) fn note_of_rivals(&self) -> Option<String> {
        let paths = listed(self.rivals().map(|(path, _)| path.display()));
        (!paths.is_empty()).then(|| {
            format!(
                "{paths} are copies of the same nodes, and the metadata with the highest term are taken. If the cluster has returned to a snapshot or was recovered, they may be of the abandoned history: then name only the current directories"
            )
        })
    }

    /// Whether the latest metadata have it out of sync, or show it to be an outdated copy.
    pub(crate) fn is_stale(&self, replica: &Replica) -> bool {
        let own = self.dir_of(replica).filter(|dir| dir.node().is_some());
        let latest = replica.topic_id.and_then(|topic| self.latest_dir(topic, |_| true));
        own.zip(latest).is_some_and(|(own, latest)| {
            own.run == Run::Earlier || latest.in_sync_epoch(own, replica).is_none()
        })
    }

    /// Fails, or returns a note, if the latest metadata have selected topics of which the sources have nothing.
    pub(crate) fn check_complete(&self, found: &Topics, how: &Import) -> Outcome<Option<String>> {
        let whole = self.dirs.values().filter(|dir| dir.is_whole);
        let names = whole.filter_map(|dir| self.latest_beside(dir, |_| true)).flat_map(DataDir::topic_names);
        let is_missing =
            |name: &&str| how.selection.has_topic(name) && !how.skips(name) && !found.contains_key(*name);
        let missing = listed(BTreeSet::from_iter(names.filter(is_missing)));
        if missing.is_empty() {
            return Ok(None);
        }
        let text = format!("the metadata have topics of which no partition is given: {missing}");
        if how.accepts_gaps {
            return Ok(Some(format!("{text}. They are not imported")));
        }
        Err(BackupError::Refused(format!(
            "{text}. Add the directories that have them, select others with --topic or --exclude, or go on without them with --accept-gaps"
        )))
    }

    /// The refusal of directories with different topic ids.
    pub(crate) fn refusal_of_namesakes(&self, name: &str, replicas: &[Replica]) -> BackupError {
        let paths = listed(replicas.iter().map(|replica| replica.path.display()));
        let ids =
            BTreeSet::from_iter(replicas.iter().filter_map(|it| it.topic_id).filter(|id| self.is_live(*id)));
        let live = replicas.iter().filter(|it| ids.len() == 1 && it.topic_id.as_ref() == ids.first());
        let live = Some(listed(live.map(|replica| replica.path.display()))).filter(|it| !it.is_empty());
        let live =
            live.map(|paths| format!(". The latest metadata have that of {paths}")).unwrap_or_default();
        BackupError::Refused(format!(
            "these directories belong to different topics named {name}: {paths}. Name only those of one{live}"
        ))
    }

    /// Takes a topic that the latest metadata do not have.
    pub(crate) fn note_of_deleted(
        &self,
        name: &str,
        topic: Option<TopicId>,
        replicas: &[Replica],
    ) -> Option<String> {
        if topic.and_then(|id| self.latest_dir(id, |_| true)).is_some() {
            return Some(format!("{name}: the latest metadata do not have this topic, so it was deleted"));
        }
        // A log directory that was offline keeps a topic that no metadata have any more.
        let mut own = replicas.iter().filter(|it| it.topic_id.is_some()).filter_map(|it| self.dir_of(it));
        own.any(|dir| self.latest_beside(dir, |it| it.metadata_position.is_some()).is_some()).then(|| {
            format!("{name}: no metadata of its cluster have this topic, so it was deleted, unless they are older than it or of a newly formatted controller")
        })
    }
}
