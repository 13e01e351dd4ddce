//! Finds the orphans in a store without a broker, for `ottla storage gc` and for their import.
//!
//! An object is an orphan only if the newest manifest has passed it, no manifest in the store reaches it, and it is not on the
//! garbage list. That holds whichever of those manifests the cluster has committed.

use super::Tiers;
use super::objects::Objects;
use super::orphan_run::{OrphanRun, OrphanStatus};
use backup::{BackupError, Outcome, each};
use base::{Span, Timestamp};
use broker::health::shell_word;
use cluster::tier::ObjectName;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;
use std::sync::Arc;
use tier::{
    Answer, DuplicateCheck, FailureKind, Manifest, Task, TierPartition, Verdict, parse_manifest_path,
};

/// A running cluster may still be checking a younger orphan, or rebuilding a manifest with it.
const AGE_MIN: Span = Span::from_secs(24 * 3_600);

/// The orphans of a cluster.
#[derive(Debug, Default)]
pub struct Orphans {
    /// Those of the intact partitions.
    pub runs: Vec<OrphanRun>,
    /// Why the other partitions are left alone: an orphan can stand in for a lost object.
    pub damage: Vec<String>,
}

/// A partition's folder, compared with its manifests.
struct Folder {
    newest: Arc<Manifest>,
    /// The sizes of the orphans.
    orphans: BTreeMap<ObjectName, u64>,
    damage: Option<String>,
}

impl Objects<'_> {
    /// `None` before the first manifest. `Err` says why one cannot be read.
    async fn folder(&self) -> Outcome<Result<Option<Folder>, String>> {
        let listed = self.sizes(Task::ListPartition).await?;
        let names = BTreeSet::from_iter(listed.keys().filter_map(|path| parse_manifest_path(path)));
        let data = listed.iter().filter_map(|(path, size)| Some((tier::parse_data_path(path)?, *size)));
        let (sizes, mut found) = (BTreeMap::from_iter(data), None::<Folder>);
        let mut read_pages = BTreeSet::new();
        for name in names.into_iter().rev() {
            let manifest = match self.ask(Task::ReadManifest(name)).await? {
                Ok(Answer::Manifest(manifest)) => manifest,
                // A running cluster deletes superseded manifests.
                Err(failure) if failure.kind == FailureKind::Missing && found.is_some() => continue,
                Err(failure) => return Ok(Err(failure.to_string())),
                Ok(_) => continue,
            };
            let mut unread = Manifest::clone(&manifest);
            unread.pages.retain(|page| read_pages.insert(page.name));
            let (entries, lost_pages) = self.listed_by(&unread).await?;
            let folder = found.get_or_insert_with(|| {
                let lost = entries.iter().find(|entry| sizes.get(&entry.name) != Some(&entry.size()));
                let damage = lost.map(|lost| format!("{} is missing or corrupt", self.place.data(lost.name)));
                let orphans = sizes.range(..name.name).map(|(name, size)| (*name, *size)).collect();
                Folder { newest: manifest.clone(), orphans, damage }
            });
            folder.damage = folder.damage.take().or(lost_pages.into_iter().map(|(_, loss)| loss).next());
            let garbage = manifest.garbage.iter().flat_map(tier::GarbageList::names);
            entries
                .iter()
                .map(|entry| entry.name)
                .chain(garbage)
                .for_each(|name| _ = folder.orphans.remove(&name));
        }
        Ok(Ok(found))
    }

    /// `None` if the cluster has deleted it meanwhile.
    async fn check(&self, name: ObjectName, bytes: u64, newest: &Manifest) -> Outcome<Option<OrphanRun>> {
        let mut check = DuplicateCheck::new(name, bytes);
        let verdict = loop {
            match check.advance(newest) {
                ControlFlow::Continue(task) => {
                    check
                        .answered(self.ask(task).await?)
                        .map_err(|it| BackupError::Refused(it.to_string()))?;
                }
                ControlFlow::Break(verdict) => break verdict,
            }
        };
        let path = format!("{}/{}", self.cluster, self.place.data(name));
        let Some(modified) = self.store.modified_ms(&path).await? else { return Ok(None) };
        let status = match verdict {
            _ if (self.clock)().since(Timestamp(modified)) < AGE_MIN => OrphanStatus::Recent,
            Verdict::Duplicate => OrphanStatus::Duplicate,
            Verdict::BeyondTierEnd(_) | Verdict::Unproven | Verdict::Gone => OrphanStatus::Unverified,
        };
        let (topic, offsets) = (newest.description.topic.clone(), check.offsets());
        Ok(Some(OrphanRun { topic, offsets, bytes, status, place: self.place, names: vec![name] }))
    }

    async fn runs(&self, folder: &Folder) -> Outcome<Vec<OrphanRun>> {
        let mut runs: Vec<OrphanRun> = Vec::new();
        for (name, size) in &folder.orphans {
            let Some(next) = self.check(*name, *size, &folder.newest).await? else { continue };
            let Some(run) = runs.iter_mut().rfind(|run| run.is_continued_by(&next)) else {
                runs.push(next);
                continue;
            };
            run.offsets = run.offsets.take().zip(next.offsets).map(|(own, next)| own.start..next.end);
            (run.bytes, run.status) = (run.bytes + next.bytes, run.status.max(next.status));
            run.names.push(*name);
        }
        Ok(runs)
    }
}

impl Tiers {
    /// Finds the orphans, and compares them with the records of their topics.
    ///
    /// # Errors
    /// If the store fails.
    pub async fn orphans(&self) -> Outcome<Orphans> {
        let of_partition = async |place: TierPartition| {
            let (objects, commit) = (self.objects(place), self.commits.get(place).map(|it| it.manifest));
            let cause = match objects.folder().await? {
                Ok(None) if commit.is_none() => return Ok(Ok(Vec::new())),
                Ok(None) => "its manifests are missing".to_owned(),
                Err(cause) | Ok(Some(Folder { damage: Some(cause), .. })) => cause,
                Ok(Some(folder)) if folder.newest.name < commit => "its last manifest is missing".to_owned(),
                Ok(Some(folder)) => return Ok(Ok(objects.runs(&folder).await?)),
            };
            Ok(Err(format!("{self}/{} is left alone: {cause}", place.folder())))
        };
        let mut all = Orphans::default();
        for found in each(self.places().await?, of_partition).await? {
            match found {
                Ok(runs) => all.runs.extend(runs),
                Err(damage) => all.damage.push(damage),
            }
        }
        all.runs.sort_by_key(|run| (run.topic.clone(), run.place, run.names[0]));
        Ok(all)
    }

    /// Deletes the objects of a run.
    ///
    /// # Errors
    /// If the store fails.
    pub async fn delete(&self, run: &OrphanRun) -> Outcome {
        let paths = run.names.iter().map(|name| run.place.data(*name)).collect();
        self.objects(run.place).ask(Task::Delete(paths)).await.map(drop)
    }

    /// The command that copies the records of a run to a new topic. `None` if they cannot be read.
    #[must_use]
    pub fn import_command(&self, run: &OrphanRun) -> Option<String> {
        let (topic, url) = (&run.topic, self.url(run.place.tier));
        let name = format!(
            "{topic}-{}-orphans-{}-{}",
            run.place.partition,
            run.names[0].term,
            run.offsets.as_ref()?.start
        );
        Some(format!(
            "ottla storage import {} --orphans {} --topic {} --as {}",
            shell_word(&url),
            run.id(),
            shell_word(topic),
            shell_word(&name)
        ))
    }

    /// Finds the run that [`Self::import_command`] has named.
    pub(crate) async fn orphan_run(&self, id: &str) -> Outcome<OrphanRun> {
        let partition = id.split('/').next().and_then(|index| index.parse().ok()).map(base::PartitionIndex);
        if let Some((tier, partition)) = self.only.zip(partition) {
            let objects = self.objects(TierPartition { tier, partition });
            if let Ok(Some(folder)) = objects.folder().await?
                && let Some(run) = objects.runs(&folder).await?.into_iter().find(|run| run.id() == id)
            {
                return Ok(run);
            }
        }
        Err(BackupError::NotFound(format!(
            "no orphans begin with {id} there: use the URL and the value of --orphans that `ottla storage gc` prints"
        )))
    }
}
