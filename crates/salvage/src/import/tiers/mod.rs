//! Reads tiered topics from their store alone: the newest manifest of each partition, and the objects that it lists.

mod assembly;
mod catalog;
mod inventory;
pub(crate) mod namesakes;
mod objects;
pub(crate) mod orphan_run;
pub(crate) mod orphans;
pub(crate) mod replica_files;
pub(crate) mod report;
mod uncataloged;

use crate::import::directories::data_dir::DataDir;
use crate::import::unverified::{Doubt, Unverified};
use assembly::Assembly;
use backup::{BackupError, Manifest, Outcome, Partition, Progress, Selection, blocking, each, listed};
use base::{EndOffset, PartitionIndex, Timestamp};
use catalog::{Commits, Weakness};
use cluster::config::{Cut, Cuts};
use cluster::tier::{ObjectName, TierId};
use inventory::Inventory;
use objects::{Item, Objects, POLL_EVERY};
use orphan_run::OrphanRun;
use replica_files::ReplicaFiles;
use report::{TierReport, TieredPartition};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use store::Store;
use tier::{Answer, Catalog, Failure, Task, TierPartition, parse_tier_folder};

/// How often a partition is read again if its cluster replaces the manifest meanwhile.
const ATTEMPTS: usize = 3;
/// How often a missing catalog is read again. A new cluster writes it about a second after its marker.
const CATALOG_POLLS: usize = 3;

/// The folder of a cluster in a store.
#[derive(Clone, Debug)]
pub struct Tiers {
    store: Store,
    cluster: Arc<str>,
    clock: fn() -> Timestamp,
    /// The tier that the URL names, if it names one.
    pub(crate) only: Option<TierId>,
    /// The tiers that the catalog has, by topic.
    pub(crate) current: BTreeMap<String, TierId>,
    /// The directories of an import, by topic and partition.
    pub(crate) replicas: BTreeMap<String, BTreeMap<i32, Vec<ReplicaFiles>>>,
    /// The tiers of deleted topics, according to the latest metadata of the directories.
    pub(crate) deleted: BTreeSet<TierId>,
    /// The topics that those have, and of which a directory is given.
    pub(crate) live: BTreeSet<String>,
    /// `None` unless it is read for an import.
    pub(crate) unverified: Option<Unverified>,
    /// The log start offsets that its cluster has now, by topic and partition.
    starts: BTreeMap<(String, i32), EndOffset>,
    /// Those in the metadata of the directories.
    stored_starts: BTreeMap<TierPartition, EndOffset>,
    /// The last failbacks that it or a directory knows of.
    cuts: BTreeMap<(String, i32), Cut>,
    pub(crate) commits: Commits,
    /// The orphans that an import takes instead of the topics.
    pub(crate) orphans: Option<OrphanRun>,
    pub(crate) has_catalog: bool,
}

/// Stands for a manifest that is lost, or that orphans never had.
fn manifest_without_objects(topic: &str) -> Arc<tier::Manifest> {
    let mut manifest = tier::Manifest::default();
    topic.clone_into(&mut manifest.description.topic);
    manifest.description.settings.push((cluster::config::TIERING_KEY.to_owned(), "true".to_owned()));
    Arc::new(manifest)
}

impl Tiers {
    fn new(store: Store, cluster: &str, only: Option<TierId>, clock: fn() -> Timestamp) -> Self {
        Self {
            store,
            cluster: cluster.into(),
            clock,
            only,
            current: BTreeMap::new(),
            deleted: BTreeSet::new(),
            live: BTreeSet::new(),
            replicas: BTreeMap::new(),
            unverified: None,
            starts: BTreeMap::new(),
            stored_starts: BTreeMap::new(),
            cuts: BTreeMap::new(),
            commits: Commits::default(),
            orphans: None,
            has_catalog: false,
        }
    }

    /// Takes what the metadata of a directory know.
    pub(crate) fn learn_from(&mut self, dir: &DataDir) {
        for (place, start) in dir.tier_starts() {
            self.stored_starts.entry(place).and_modify(|known| *known = start.max(*known)).or_insert(start);
        }
        dir.cuts().for_each(|(topic, cut)| self.add_cut(topic, cut));
    }

    fn add_cut(&mut self, topic: &str, cut: Cut) {
        let known = self.cuts.entry((topic.to_owned(), cut.partition.0)).or_insert(cut);
        *known = std::cmp::max_by_key(*known, cut, |it| it.epoch);
    }

    pub(crate) fn follow(&mut self, originals: &Manifest) -> Outcome {
        if tier::cluster_folder(&originals.cluster_id) != *self.cluster {
            return Err(BackupError::Refused(format!(
                "{self} belongs to another cluster than {}, so that has no original: leave --like-original out",
                originals.cluster_id
            )));
        }
        for topic in &originals.topics {
            let cuts = Cuts::of(&topic.explicit);
            for (index, partition) in (0..).zip(&topic.partitions) {
                self.starts.insert((topic.name.clone(), index), EndOffset(partition.start));
                cuts.get(PartitionIndex(index)).into_iter().for_each(|cut| self.add_cut(&topic.name, cut));
            }
        }
        Ok(())
    }

    /// Whether a directory, or a folder in it, has the marker of a cluster.
    #[must_use]
    pub fn are_in(directory: &std::path::Path) -> bool {
        let folders = std::fs::read_dir(directory).into_iter().flatten().flatten().map(|entry| entry.path());
        folders.chain([directory.to_owned()]).any(|folder| folder.join(tier::MARKER).is_file())
    }

    /// Finds the cluster's folder from the brokers' URL, from its own, or from that of a tier in it.
    ///
    /// # Errors
    /// If the store fails, or has the folders of no cluster or of several.
    pub async fn open(given: Store, clock: fn() -> Timestamp) -> Outcome<Self> {
        let tiers = Self::find(given, clock).await?;
        let (mut read_at, mut catalog) = (clock(), tiers.catalog().await?);
        for _ in 0..CATALOG_POLLS {
            if catalog.is_some() {
                break;
            }
            tokio::time::sleep(POLL_EVERY).await;
            (read_at, catalog) = (clock(), tiers.catalog().await?);
        }
        let current = catalog.iter().flat_map(|it| &it.tiers).map(|it| (it.topic.clone(), it.tier)).collect();
        Ok(Self { current, has_catalog: catalog.is_some(), commits: Commits::new(catalog, read_at), ..tiers })
    }

    async fn find(given: Store, clock: fn() -> Timestamp) -> Outcome<Self> {
        let has_tiers = async |store: &Store| {
            let folders = store.folders().await?;
            Outcome::Ok(
                folders.iter().any(|name| parse_tier_folder(name).is_some())
                    || store.size(tier::MARKER).await?.is_some(),
            )
        };
        if let Some((parent, name)) = given.parent() {
            if has_tiers(&given).await? {
                return Ok(Self::new(parent, &name, None, clock));
            }
            if let Some((tier, (store, cluster))) = parse_tier_folder(&name).zip(parent.parent()) {
                return Ok(Self::new(store, &cluster, Some(tier), clock));
            }
        }
        let found = each(given.folders().await?, async |name| {
            Ok(has_tiers(&given.folder(&name)?).await?.then_some(name))
        });
        match &found.await?.into_iter().flatten().collect::<Vec<_>>()[..] {
            [] => Err(BackupError::NotFound(format!(
                "{given} has no tiered storage: give the brokers' ottla.remote.storage.url. For a backup, use `ottla backup`"
            ))),
            [cluster] => Ok(Self::new(given, cluster, None, clock)),
            several => Err(BackupError::Refused(format!(
                "{given} has the tiered storage of several clusters. Add one of these folders to the URL: {}",
                listed(several)
            ))),
        }
    }

    /// Downloads and checks every object of the selected topics.
    ///
    /// # Errors
    /// If the store fails, or lacks a topic that is named.
    pub async fn read(&self, selection: &Selection, progress: &dyn Fn(Progress)) -> Outcome<TierReport> {
        progress(Progress::Stage("verifying", None));
        if let Some(run) = &self.orphans {
            let mut report = self.scan(run.place, manifest_without_objects(&run.topic), progress).await?;
            // They become a topic with one partition.
            report.partitions.iter_mut().for_each(|partition| partition.index = 0);
            return Ok(report);
        }
        let (expected, places) = (self.cataloged(selection).await?, self.places().await?);
        let read = async |place: TierPartition| {
            let is_expected = expected.as_ref().is_none_or(|expected| expected.contains_key(&place));
            let mut report = self.settled((place, is_expected), selection, progress).await?;
            let lacks_manifest = report.partitions.is_empty() && !report.damage.is_empty();
            if let Some(topic) = expected
                .as_ref()
                .and_then(|all| all.get(&place))
                .filter(|_| lacks_manifest && self.unverified.is_some())
            {
                self.salvage((place, topic), &mut report, progress).await?;
            }
            Ok((place.tier, report))
        };
        let lost = self.lost(expected.clone().unwrap_or_default(), &places, selection).await?;
        let mut found = each(places.iter().copied(), &read).await?;
        self.add_uncommitted(&mut found, selection, progress).await?;
        let uncataloged = found.iter().flat_map(|(_, one)| one.uncataloged.clone()).collect();
        let mut report = TierReport { damage: lost, uncataloged, ..TierReport::default() };
        // A partition without a readable manifest has no known topic.
        let selected: BTreeSet<_> =
            found.iter().filter(|(_, one)| !one.partitions.is_empty()).map(|(tier, _)| *tier).collect();
        let has_topic =
            |name: &String| found.iter().flat_map(|(_, one)| &one.partitions).any(|it| it.topic == *name);
        let has_all = !selection.topics.is_empty() && selection.topics.iter().all(has_topic);
        for (_, one) in found.into_iter().filter(|(tier, _)| !has_all || selected.contains(tier)) {
            report.partitions.extend(one.partitions);
            report.damage.extend(one.damage);
            report.limitations.extend(one.limitations);
        }
        let is_missing = |name: &&String| {
            !self.replicas.contains_key(*name) && !report.partitions.iter().any(|one| one.topic == **name)
        };
        if let Some(name) = selection.topics.iter().find(is_missing).filter(|_| report.damage.is_empty()) {
            return Err(BackupError::NotFound(format!("{self} has no upload of the topic {name}")));
        }
        self.check_catalog(&mut report);
        report.partitions.sort_by(|a, b| (&a.topic, &a.url, a.index).cmp(&(&b.topic, &b.url, b.index)));
        Ok(report)
    }

    /// An import does not depend on the catalog, so only a verification counts an outdated one as damage.
    fn check_catalog(&self, report: &mut TierReport) {
        let Some(Weakness { cause, is_damage }) = self.commits.weakness(&report.uncataloged) else { return };
        let list =
            if is_damage && self.unverified.is_none() { &mut report.damage } else { &mut report.limitations };
        list.push(format!(
            "in {self}, a partition whose folder was reverted may look intact, because {cause}. Check the ends and their times"
        ));
    }

    /// What is wrong with the objects that an import does not need.
    ///
    /// # Errors
    /// If the store fails.
    pub async fn damage_of_cluster(&self) -> Outcome<Vec<String>> {
        let mut damage = Vec::new();
        for (task, name, effect) in [
            (Task::ReadMarker, tier::MARKER, "the brokers stop tiering"),
            (
                Task::ReadCatalog,
                tier::CATALOG,
                "the loss of a partition or of its last commits would not be noticed. The cluster writes it again within an hour",
            ),
        ] {
            if self.ask(TierPartition::NONE, task).await?.is_err() {
                damage.push(format!("{self}/{name} is missing or corrupt, so {effect}"));
            }
        }
        Ok(damage)
    }

    async fn catalog(&self) -> Outcome<Option<Catalog>> {
        let answer = self.ask(TierPartition::NONE, Task::ReadCatalog).await?;
        Ok(if let Ok(Answer::Catalog(catalog)) = answer { Some(catalog) } else { None })
    }

    /// The selected partitions that have records according to the catalog, with their topics. `None` without a catalog.
    async fn cataloged(&self, selection: &Selection) -> Outcome<Option<BTreeMap<TierPartition, String>>> {
        let Some(catalog) = self.catalog().await? else { return Ok(None) };
        let selected = catalog.tiers.iter().filter(|entry| {
            self.only.is_none_or(|only| only == entry.tier) && selection.has_topic(&entry.topic)
        });
        let places = selected.flat_map(|entry| entry.places().map(|place| (place, entry.topic.clone())));
        Ok(Some(places.collect()))
    }

    /// Those of them that have no folder, in words.
    async fn lost(
        &self,
        mut expected: BTreeMap<TierPartition, String>,
        found: &BTreeSet<TierPartition>,
        selection: &Selection,
    ) -> Outcome<Vec<String>> {
        found.iter().for_each(|place| drop(expected.remove(place)));
        if !expected.is_empty() {
            // A topic may have been deleted meanwhile.
            let later = self.cataloged(selection).await?;
            expected.retain(|place, _| later.as_ref().is_none_or(|later| later.contains_key(place)));
        }
        let text = |(place, topic): (TierPartition, String)| {
            format!(
                "{topic}-{}: {self}/{} is missing, with all records of the partition",
                place.partition,
                place.folder()
            )
        };
        Ok(expected.into_iter().map(text).collect())
    }

    pub(crate) async fn places(&self) -> Outcome<BTreeSet<TierPartition>> {
        let cluster = self.store.folder(&self.cluster)?;
        let tiers = cluster.folders().await?.into_iter();
        let tiers = tiers.filter_map(|name| Some((parse_tier_folder(&name)?, name)));
        let places = each(
            tiers.filter(|(tier, _)| self.only.is_none_or(|only| only == *tier)),
            async |(tier, name)| {
                let folders = cluster.folder(&name)?.folders().await?;
                let place = |name: &String| {
                    Some(TierPartition { tier, partition: PartitionIndex(name.parse().ok()?) })
                };
                Ok(folders.iter().filter_map(place).collect::<Vec<_>>())
            },
        );
        Ok(places.await?.into_iter().flatten().collect())
    }

    /// Whether a tier is of a deleted topic, and the directories have its successor. The URL of that tier selects it anyway.
    fn is_replaced(&self, tier: TierId, topic: &str) -> bool {
        self.only.is_none() && self.deleted.contains(&tier) && self.live.contains(topic)
    }

    pub(crate) fn url(&self, tier: TierId) -> String {
        format!("{self}/{}", tier::tier_folder(tier))
    }

    pub(crate) fn objects(&self, place: TierPartition) -> Objects<'_> {
        let only = self.orphans.as_ref().map(|run| &run.names[..]);
        Objects { store: &self.store, cluster: &self.cluster, place, clock: self.clock, only }
    }

    async fn ask(&self, place: TierPartition, task: Task) -> Outcome<Result<Answer, Failure>> {
        self.objects(place).ask(task).await
    }

    /// A running cluster deletes what a later manifest no longer lists, which is not damage.
    async fn settled(
        &self,
        (place, is_expected): (TierPartition, bool),
        selection: &Selection,
        progress: &dyn Fn(Progress),
    ) -> Outcome<TierReport> {
        let (mut report, mut read) = (TierReport::default(), None);
        for _ in 0..ATTEMPTS {
            let newest = self.objects(place).newest_manifest().await?;
            if newest == read {
                break;
            }
            (report, read) = (TierReport::default(), newest);
            let Some(name) = newest else { break };
            match self.ask(place, Task::ReadManifest(name)).await? {
                Ok(Answer::Manifest(manifest)) => {
                    let topic = &manifest.description.topic;
                    if selection.has_topic(topic) && self.is_replaced(place.tier, topic) {
                        report.limitations.push(format!(
                            "{topic}: the store also has a deleted topic of that name, which is left out. To import that, give the URL {}",
                            self.url(place.tier)
                        ));
                    } else if selection.has_topic(topic) {
                        report = self.scan(place, manifest.clone(), progress).await?;
                    }
                    report.uncataloged.extend(self.commits.lacking(place, &manifest));
                    report.topic = Some(manifest.description.topic.clone());
                }
                Ok(_) => {}
                Err(failure) => report.damage.push(format!("in {self}, {failure}")),
            }
            if report.damage.is_empty() {
                break;
            }
        }
        if read.is_some() {
            return Ok(report);
        }
        let listed = self.ask(place, Task::ListPartition).await?;
        let has_data = matches!(&listed, Ok(Answer::Listing(all)) if !tier::data_objects(all).is_empty());
        if is_expected {
            // A purge removes the manifests first.
            let is_cataloged = self.cataloged(selection).await?.map(|later| later.contains_key(&place));
            let problem = match (matches!(listed, Ok(Answer::Listing(all)) if !all.is_empty()), is_cataloged)
            {
                (true, None | Some(true)) => Some("has objects but no manifest"),
                (false, Some(true)) => {
                    Some("is listed as empty, although the catalog says that it has records")
                }
                (_, Some(false)) | (false, None) => None,
            };
            report.damage.extend(problem.map(|problem| format!("{self}/{} {problem}", place.folder())));
        }
        report.uncommitted = (has_data && !(is_expected && self.has_catalog)).then_some(place);
        Ok(report)
    }

    /// Adds what a partition without a manifest has.
    pub(crate) async fn salvage(
        &self,
        (place, topic): (TierPartition, &str),
        report: &mut TierReport,
        progress: &dyn Fn(Progress),
    ) -> Outcome {
        let TierReport { partitions, damage, .. } =
            self.scan(place, manifest_without_objects(topic), progress).await?;
        let loss = |one: &TieredPartition| {
            let (index, Partition { start, end, .. }) = (one.index, &one.content);
            format!(
                "{topic}-{index}: any records before offset {start} and from {end} on, and the manifest's copy of the topic's settings and number of partitions"
            )
        };
        report.damage.extend(partitions.iter().map(loss).chain(damage));
        report.partitions = partitions;
        Ok(())
    }

    /// Also returns the manifest with what the objects, the directories and the cluster add to it.
    async fn inventory(
        &self,
        place: TierPartition,
        mut history: tier::Manifest,
        given: &[ReplicaFiles],
        corrupt: &BTreeSet<ObjectName>,
    ) -> Outcome<(Inventory, tier::Manifest)> {
        let key = (history.description.topic.clone(), place.partition.0);
        // Metadata may know of a later deletion than the store.
        let of_cluster = self.starts.get(&key).copied();
        let start = given
            .iter()
            .filter_map(|it| *it.tiers.get(&place.tier)?)
            .map(|it| it.start)
            .chain(of_cluster)
            .chain(self.stored_starts.get(&place).copied())
            .max();
        // So may the catalog. A verification still checks the objects that the manifest lists.
        let cataloged = self
            .commits
            .get(place)
            .filter(|it| Some(it.manifest) == history.name && self.unverified.is_some());
        history.start = history.start.max(start.max(cataloged.map(|it| it.start)).unwrap_or_default());
        if history.name.is_none() {
            let first = given.iter().filter_map(|it| it.first).min().unwrap_or(i64::MAX);
            history.tail.end = start.unwrap_or(EndOffset(first));
        }
        let local = given.iter().filter(|it| !it.is_retained).max_by_key(|it| (it.elected_epoch(), it.end));
        let mut inventory = Inventory::take(
            &self.objects(place),
            &mut history,
            self.unverified,
            (local, self.cuts.get(&key).copied()),
            corrupt,
        )
        .await?;
        inventory.doubts.extend((history.name.is_none() && start.is_none()).then(|| {
            Doubt::inseparable("its first records, which may be deleted. Without a manifest, only --like-original or a broker's data directory gives the log start offset".to_owned())
        }));
        if history.name.is_none() && inventory.items.is_empty() && self.unverified == Some(Unverified::Skip) {
            inventory.damage.push("all objects, since none is verified".to_owned());
        }
        Ok((inventory, history))
    }

    /// An import that meets corrupt objects reads the partition again, with orphans in their place.
    async fn scan(
        &self,
        place: TierPartition,
        manifest: Arc<tier::Manifest>,
        progress: &dyn Fn(Progress),
    ) -> Outcome<TierReport> {
        let mut corrupt = BTreeSet::new();
        let report = self.scan_once(place, manifest.clone(), &mut corrupt, progress).await?;
        if corrupt.is_empty() || self.unverified.is_none() {
            return Ok(report);
        }
        self.scan_once(place, manifest, &mut corrupt, progress).await
    }

    async fn scan_once(
        &self,
        place: TierPartition,
        manifest: Arc<tier::Manifest>,
        corrupt: &mut BTreeSet<ObjectName>,
        progress: &dyn Fn(Progress),
    ) -> Outcome<TierReport> {
        let (topic, index) = (manifest.description.topic.clone(), place.partition.0);
        // The import refuses such a namesake afterwards, and must not blame the directories of the current topic.
        let is_superseded =
            self.only.is_none() && self.current.get(&topic).is_some_and(|it| *it != place.tier);
        let given = self.replicas.get(&topic).filter(|_| !is_superseded);
        let given = given.and_then(|all| all.get(&index)).cloned().unwrap_or_default();
        let (objects, name) = (self.objects(place), format!("{topic}-{index}"));
        let (inventory, history) = self.inventory(place, (*manifest).clone(), &given, corrupt).await?;
        let named = |texts: &[String]| Vec::from_iter(texts.iter().map(|text| format!("{name}: {text}")));
        if history.name.is_none() && inventory.items.is_empty() {
            let damage = named(&[inventory.damage, inventory.notes].concat());
            return Ok(TierReport { damage, ..TierReport::default() });
        }
        let entries: Vec<_> = inventory.items.iter().filter_map(Item::entry).collect();
        // Consumers need range requests. A loss of this object is reported below.
        if let Some(first) = entries.first().filter(|_| self.unverified.is_none()) {
            let _footer = objects.ask(Task::ReadFooter(**first)).await?;
        }
        let copy = history.clone();
        let replicas = blocking(move || given.into_iter().map(|files| files.index(&copy)).collect()).await?;
        let mut assembly = Assembly::new(name.clone(), &history, replicas);
        (assembly.damage, assembly.notes) = (named(&inventory.damage), named(&inventory.notes));
        for item in &inventory.items {
            let known = assembly.damage.len();
            objects.read(item, &mut assembly).await?;
            if inventory.has_orphans && assembly.damage.len() > known {
                corrupt.extend(item.entry().map(|entry| entry.name));
            }
            progress(Progress::Bytes(item.entry().map_or(0, |entry| entry.bytes)));
        }
        assembly.finish(place.tier, self.unverified.unwrap_or_default())?;
        if history.name.is_some() && !self.starts.contains_key(&(topic.clone(), index)) {
            assembly.check_start(self.unverified.unwrap_or_default());
        }
        let Assembly { content, transactions, mut damage, mut notes, doubts, .. } = assembly;
        let found_end = [history.start, manifest.tail.end, inventory.orphans_end, EndOffset(content.end)];
        let found = history.start..found_end.into_iter().max().unwrap_or_default();
        let cataloged = self.commits.get(place);
        if let Some(lost) = objects.lost_commit(cataloged, manifest.name, found).await? {
            let list =
                if lost.affects_records || self.unverified.is_none() { &mut damage } else { &mut notes };
            list.extend(named(&[lost.text]));
        }
        let (start, end) = (manifest.start.0, manifest.tail.end.0.max(manifest.start.0));
        let partition = TieredPartition {
            topic,
            index,
            url: self.url(place.tier),
            start,
            end,
            written_ms: manifest.written_at.0,
            objects: entries.len(),
            later_objects: inventory.later,
            bytes: entries.iter().map(|entry| entry.bytes).sum(),
            tier: place.tier,
            commit: cataloged.map(|it| it.manifest).or(manifest.name),
            manifest,
            content,
            transactions,
            notes,
            doubts: inventory.doubts.iter().chain(&doubts).map(|doubt| doubt.of_partition(&name)).collect(),
        };
        Ok(TierReport { partitions: vec![partition], damage, ..TierReport::default() })
    }
}

/// The URL of the cluster's folder.
impl std::fmt::Display for Tiers {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.objects(TierPartition::NONE).fmt(f)
    }
}
