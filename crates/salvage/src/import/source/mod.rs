//! Chooses the records and settings of each topic among the sources, and makes a manifest of them.

mod best_replica;
mod from_tiers;
mod latest_metadata;
mod settings;
mod staleness;

use crate::import::directories::data_dir::{Bounds, DataDir, Witness};
use crate::import::directories::replica::{Replica, set_aside};
use crate::import::directories::{leftovers, log, log_start};
use crate::import::markers::Markers;
use crate::import::options::{DeletedSegments, Import};
use crate::import::tiers::report::TieredPartition;
use crate::import::unverified::{Doubt, Unverified};
use backup::{
    BackupError, Manifest, Outcome, Partition, Progress, Selection, Topic, at, entries, listed, name_of,
};
use base::TopicId;
use cluster::SCHEMAS_TOPIC;
use cluster::config::Mirroring;
use seglog::PartitionName;
use seglog::stopped::is_backup_segment;
use staleness::{Stale, Staleness};
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

/// The most partitions of a topic that may have no directory.
const MISSING_MAX: usize = 10_000;

type Topics = BTreeMap<String, Vec<Replica>>;

/// The directories of an import. No broker can start on them while this exists.
#[derive(Debug)]
pub struct Source {
    /// Their topics, for [`restore`](crate::restore).
    pub manifest: Manifest,
    /// What is left out or unknown.
    pub notes: Vec<String>,
    dirs: BTreeMap<PathBuf, DataDir>,
    markers: Markers,
    doubts: Vec<Doubt>,
    /// By the directory with their latest metadata.
    stale_clusters: BTreeMap<PathBuf, Staleness>,
    /// By topic.
    stale: BTreeMap<String, Stale>,
    /// The topics that the latest metadata do not have.
    without_metadata: BTreeSet<String>,
    /// The topics with records in a partition whose log start offset is unknown.
    unknown_starts: BTreeSet<String>,
    /// Those with a retention limit, whose cleanup policy only the brokers' config files can have.
    unknown_policies: BTreeSet<String>,
    has_store: bool,
}

impl Source {
    /// Locks the directories, and checks every batch in them.
    ///
    /// # Errors
    /// If a directory is in use or damaged, or a topic lacks a partition.
    pub fn read(how: &Import, progress: &dyn Fn(Progress)) -> Outcome<Self> {
        let mut source = Self::new(how);
        let mut topics = source.find_topics(how)?;
        if let Some(name) = how.selection.topics.iter().find(|name| !topics.contains_key(*name)) {
            return Err(BackupError::NotFound(format!(
                "the directories have no partition of the topic {name}: check its name, or add the directories that have it"
            )));
        }
        source.select(&mut topics, how)?;
        if topics.is_empty() {
            return Err(BackupError::NotFound(
                "the directories have no topic that can be imported".to_owned(),
            ));
        }
        progress(Progress::Stage("verifying", None));
        source.add_topics(topics, &[], how, progress)?;
        Ok(source)
    }

    fn new(how: &Import) -> Self {
        let (manifest, notes, dirs, doubts, unknown_starts, unknown_policies) = Default::default();
        Self {
            manifest,
            notes,
            dirs,
            doubts,
            unknown_starts,
            unknown_policies,
            stale_clusters: BTreeMap::new(),
            stale: BTreeMap::new(),
            without_metadata: BTreeSet::new(),
            markers: Markers::new(&how.decisions),
            has_store: false,
        }
    }

    fn find_topics(&mut self, how: &Import) -> Outcome<Topics> {
        let mut topics = Topics::new();
        for path in &how.paths {
            for mut replica in self.find(path, &how.selection)? {
                replica.complete_name(&how.selection);
                topics.entry(replica.name.topic().to_owned()).or_default().push(replica);
            }
        }
        DataDir::rank_quorums(&mut self.dirs);
        DataDir::share_metadata(&mut self.dirs);
        DataDir::date_runs(&mut self.dirs);
        Ok(topics)
    }

    /// Chooses the topics, and their segments.
    fn select(&mut self, topics: &mut Topics, how: &Import) -> Outcome {
        topics.retain(|name, _| how.selection.has_topic(name));
        let internal = listed(topics.keys().filter(|name| how.skips(name)));
        if !internal.is_empty() {
            self.notes
                .push(format!("not imported: {internal}, and so no committed offsets, users, ACLs or jobs"));
        }
        topics.retain(|name, _| !how.skips(name));
        let mut doubts = Vec::new();
        for replica in topics.values_mut().flatten() {
            if let Some((segments, doubt)) = leftovers::find(&replica.path, &self.bounds(replica)?)? {
                replica.leftovers.extend(segments.into_iter().filter(|_| how.unverified == Unverified::Skip));
                doubts.push(doubt);
            }
        }
        // A scan would report them as gaps.
        self.notes.extend(how.unverified.decide(&doubts)?);
        Ok(())
    }

    /// `tiered` is sorted by topic.
    fn add_topics(
        &mut self,
        topics: Topics,
        tiered: &[TieredPartition],
        how: &Import,
        progress: &dyn Fn(Progress),
    ) -> Outcome {
        self.notes.extend(self.check_complete(&topics, how)?);
        self.stale_clusters = self.stale_clusters(tiered);
        for (name, replicas) in topics {
            let own =
                tiered.partition_point(|it| it.topic < name)..tiered.partition_point(|it| it.topic <= name);
            let topic = self.topic(name, (&replicas, &tiered[own]), how, progress)?;
            self.manifest.topics.push(topic);
        }
        self.manifest.next_producer_id = self.dirs.values().map(DataDir::next_producer_id).fold(0, i64::max);
        self.notes.extend(staleness::notes(&self.stale));
        self.notes.extend(self.note_of_rivals());
        self.notes.extend(log_start::note_of_unknown(&self.unknown_starts));
        self.notes.extend(settings::note_of_unknown_policies(&self.unknown_policies, &how.configs));
        self.notes.extend(settings::note_of_compacted(&self.manifest.topics, &how.configs));
        self.notes.extend(how.unverified.decide(&self.doubts)?);
        self.notes.extend(std::mem::take(&mut self.markers).finish()?);
        Ok(())
    }

    /// What its data directory knows of a replica.
    fn bounds(&self, replica: &Replica) -> Outcome<Bounds> {
        let Some(dir) = self.dir_of(replica).filter(|_| !replica.is_retained) else {
            return Ok(Bounds::default());
        };
        dir.require_replayed(replica)?;
        Ok(dir.bounds(replica))
    }

    fn dir_of(&self, replica: &Replica) -> Option<&DataDir> {
        self.dirs.get(replica.path.parent()?)
    }

    fn witness(&self, replica: &Replica) -> Witness {
        self.dir_of(replica).map_or(Witness::None, |dir| dir.witness(replica, &self.dirs))
    }

    /// The replicas at a path, whose data directory is locked from now on.
    fn find(&mut self, given: &Path, selection: &Selection) -> Outcome<Vec<Replica>> {
        if !given.is_dir() {
            return Err(BackupError::NotFound(format!(
                "{} is not a directory: name a data directory, or that of a partition",
                given.display()
            )));
        }
        let path = given.canonicalize().map_err(at(given))?;
        // No broker writes to it, so it needs no lock.
        if let Some(retained) = Replica::retained(&path) {
            return Ok(vec![retained]);
        }
        let inside = entries(&path)?;
        if path.join("ottla-backup").is_file() || inside.iter().any(|file| is_backup_segment(name_of(file))) {
            return Err(BackupError::Refused(format!(
                "{} is a backup, or a part of one: use `ottla backup restore`",
                given.display()
            )));
        }
        let is_partition =
            inside.iter().any(|file| log::base_offset(file).or(log::deleted_base_offset(file)).is_some());
        let root = if is_partition { path.parent().unwrap_or(&path) } else { &path };
        let dir = match self.dirs.entry(root.to_owned()) {
            Entry::Vacant(vacant) => vacant.insert(DataDir::open(root)?),
            Entry::Occupied(occupied) => occupied.into_mut(),
        };
        dir.is_whole |= !is_partition;
        if is_partition {
            if name_of(&path).ends_with("-future") {
                self.notes.push(format!(
                    "{} is the target of an unfinished move, and probably lacks the latest records",
                    given.display()
                ));
            }
            let name = PartitionName::parse(name_of(&path)).or_else(|| set_aside(&path));
            let unnamed = || {
                BackupError::Refused(format!(
                    "{} is not named as a partition: rename it to TOPIC-N",
                    given.display()
                ))
            };
            return Ok(vec![Replica::at(&path, name.ok_or_else(unnamed)?)?]);
        }
        let directories = || inside.iter().filter(|path| path.is_dir());
        let is_left = |path: &Path| {
            set_aside(path).is_some_and(|name| selection.has_topic(name.topic()))
                || (!self.has_store && Replica::retained(path).is_some())
        };
        let deleted = listed(directories().filter(|path| is_left(path)).map(|path| name_of(path)));
        if !deleted.is_empty() {
            self.notes.push(format!(
                "not imported unless they are named, because the broker has set them aside: {deleted}"
            ));
        }
        let named = directories().filter_map(|path| Some((path, PartitionName::parse(name_of(path))?)));
        let mut replicas: Vec<Replica> =
            named.map(|(path, name)| Replica::at(path, name)).collect::<Outcome<_>>()?;
        replicas.extend(directories().filter(|_| self.has_store).filter_map(|path| Replica::retained(path)));
        // A broker's log directory may have no partition.
        if replicas.is_empty() && !path.join("meta.properties").is_file() {
            return Err(BackupError::Refused(format!(
                "{} has neither segment files nor directories of partitions, such as orders-0",
                given.display()
            )));
        }
        Ok(replicas)
    }

    fn topic(
        &mut self,
        name: String,
        (replicas, tiered): (&[Replica], &[TieredPartition]),
        how: &Import,
        progress: &dyn Fn(Progress),
    ) -> Outcome<Topic> {
        let ids: BTreeSet<TopicId> = replicas.iter().filter_map(|replica| replica.topic_id).collect();
        // A restored topic has another id, and the same tier.
        let has_tier = |replica: &Replica| tiered.iter().any(|it| it.index == replica.name.partition().0);
        if ids.len() > 1 && !replicas.iter().all(has_tier) {
            return Err(self.refusal_of_namesakes(&name, replicas));
        }
        let newest = tiered.iter().max_by_key(|it| it.written_ms);
        let id = newest.map(|it| tier::tier_folder(it.tier)).or(ids.first().map(|id| id.0.to_string()));
        let original = how.originals.iter().flat_map(|all| &all.topics).find(|topic| topic.name == name);
        let latest_id = self.owner(tiered).or(ids.first().copied());
        let is_current = self.check_current((&name, latest_id), replicas, tiered);
        let (known, origin) = original
            .map(|topic| (topic.clone(), None))
            .or_else(|| self.latest_settings((&name, latest_id), tiered, is_current))
            .unzip();
        let mut found: BTreeMap<_, _> =
            tiered.iter().map(|it| (it.index, (it.content.clone(), it.transactions.clone()))).collect();
        let others: Vec<_> =
            replicas.iter().filter(|it| !found.contains_key(&it.name.partition().0)).collect();
        found.extend(self.scan_replicas((&others, original.is_some()), how, progress)?);
        for (index, now) in (0..).zip(original.iter().flat_map(|topic| &topic.partitions)) {
            if now.start == now.end || found.contains_key(&index) {
                found.entry(index).or_default().0.trim(now.start);
            }
        }
        let is_mirror =
            !how.renames && known.as_ref().is_some_and(|it| Mirroring::of(&it.explicit) == Mirroring::Copies);
        let mut partitions = BTreeMap::new();
        for (index, (mut partition, transactions)) in found {
            self.markers.write(&format!("{name}-{index}"), &mut partition, transactions, is_mirror);
            partitions.insert(usize::try_from(index).unwrap_or(0), partition);
        }
        let count = partitions
            .keys()
            .next_back()
            .map_or(0, |last| last + 1)
            .max(known.as_ref().map_or(0, |topic| topic.partitions.len()));
        self.fill_missing(&name, &mut partitions, count, how)?;
        let mut topic = known.unwrap_or_else(|| {
            self.notes.push(format!("{name}: its settings and its number of partitions are unknown (found: {count}), and so is whether it was deleted, or a directory is out of sync, outdated or mixed with another copy. It keeps all records unless --config sets a limit"));
            let explicit = (name == SCHEMAS_TOPIC).then(|| ("cleanup.policy".to_owned(), "compact".to_owned()));
            Topic { explicit: explicit.into_iter().collect(), ..Topic::default() }
        });
        for (partition, known) in partitions.values_mut().zip(&topic.partitions) {
            partition.leader_epoch = partition.leader_epoch.max(known.leader_epoch);
        }
        if how.deleted == DeletedSegments::Include {
            self.notes.push(format!("{name}: retention.ms and retention.bytes are -1 unless --config sets them, so that the records are not deleted again"));
            for set in [&mut topic.explicit, &mut topic.effective] {
                set.extend(["retention.ms", "retention.bytes"].map(|key| (key.to_owned(), "-1".to_owned())));
            }
        }
        if let Some(origin) = origin.flatten().filter(|_| partitions.values().any(|it| it.start < it.end)) {
            self.note_cleanup(&name, origin, &topic.explicit, &how.configs);
        }
        topic.id = id.unwrap_or_default();
        Ok(Topic { name, partitions: partitions.into_values().collect(), ..topic })
    }

    /// Adds empty partitions for those of a topic that no directory has.
    fn fill_missing(
        &mut self,
        name: &str,
        partitions: &mut BTreeMap<usize, Partition>,
        count: usize,
        how: &Import,
    ) -> Outcome {
        let missing: Vec<_> =
            (0..count).filter(|index| !partitions.contains_key(index)).take(MISSING_MAX + 1).collect();
        if missing.is_empty() {
            return Ok(());
        }
        let names = listed(missing.iter().map(|index| format!("{name}-{index}")));
        if missing.len() > MISSING_MAX {
            return Err(BackupError::Refused(format!(
                "more than {MISSING_MAX} partitions are missing: {names}"
            )));
        }
        if !how.accepts_gaps && self.has_store {
            return Err(BackupError::Refused(format!(
                "the store has nothing of {names}, so they never had an upload, or their objects are lost: add the data directory that has them, leave the topic out with --exclude, or let them begin empty with --accept-gaps"
            )));
        }
        if !how.accepts_gaps {
            return Err(BackupError::Refused(format!(
                "the directories lack {names}: add the data directory that has them, leave the topic out with --exclude, or let them begin empty with --accept-gaps"
            )));
        }
        let what = if self.has_store { "upload" } else { "directory" };
        self.notes.push(format!("these partitions have no {what}, and begin empty: {names}"));
        partitions.extend(missing.into_iter().map(|index| (index, Partition::default())));
        Ok(())
    }
}
