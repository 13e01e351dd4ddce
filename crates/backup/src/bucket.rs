//! A run in a bucket, which has no locks and no renames.
//!
//! A run increments the run number in the index when it begins, and adds its generation when it ends. Both writes are a
//! compare-and-swap on the index's version. So a later run fences an earlier one, and a killed run leaves no lock. No name is used by two runs.
//!
//! After its commit, a run deletes what no generation needs of its own objects and those of earlier runs. A later run begins from the
//! committed index, and ignores what runs for an earlier generation have left unfinished, so it needs none of them.
//!
//! An index can be lost or reverted, and a listing can omit objects. So a run spares what its index does not account for, and its number is
//! at least the time, which keeps it from reusing the names of such objects.

use crate::error::{BackupError, Outcome};
use crate::index::Index;
use crate::layout::{self, INDEX, Kind};
use crate::location::Location;
use crate::manifest::{Manifest, Segment};
use crate::sealed::{seal, unseal};
use base::Timestamp;
use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use store::{ErrorKind, Store, Version};

/// Run numbers count the seconds from this time, the start of 2026.
const RUNS_FROM: Timestamp = Timestamp(1_767_225_600_000);
/// It bounds how long run numbers stay ahead of the clock, in seconds.
const SKIPPED_MAX: u32 = 600;
/// So many runs stay in the index without an object, since an upload can land late.
const RECENT_RUNS: usize = 16;

#[derive(Debug)]
pub(crate) struct BucketRun {
    store: Store,
    pub(crate) number: u32,
    /// That of the index as this run has written it.
    version: Option<Version>,
    /// Those of all objects when it began.
    sizes: BTreeMap<String, u64>,
    /// How many names of segments it has given.
    copies: Cell<u32>,
}

/// The earlier runs whose unused objects may be deleted. A complete generation that the index lacks may have been committed.
fn known_runs(index: &Index, is_stored: bool, names: &BTreeMap<String, u64>) -> BTreeSet<u32> {
    let listed: BTreeSet<_> = names.keys().filter_map(|name| Some(layout::parse(name)?.1)).collect();
    let of_earlier_release = || listed.range(..=index.run).copied().filter(|_| is_stored).collect();
    let mut known = index.begun.clone().unwrap_or_else(of_earlier_release);
    if let Some(&recent) = known.iter().nth_back(RECENT_RUNS) {
        known.retain(|run| *run > recent || listed.contains(run));
    }
    index.later(names.keys()).into_iter().for_each(|(_, run)| _ = known.remove(&run));
    known
}

impl BucketRun {
    /// Fences all earlier runs, unless it is a dry run.
    pub(crate) async fn begin(
        store: &Store,
        cluster_id: &str,
        now: Timestamp,
        is_dry_run: bool,
    ) -> Outcome<(Self, Index)> {
        let (location, stored) = (Location::Bucket(store.clone()), store.get(INDEX).await?);
        let found = match &stored {
            Some((bytes, _)) => Some(unseal(bytes, &location.shown(INDEX))?.1),
            None => Index::rebuild(&location).await?,
        };
        let mut index = Index::for_run(found, &location, cluster_id).await?;
        let mut sizes = store.list(|_| true).await?;
        sizes.extend(store.sizes(vec![layout::manifest(index.next_generation(), index.run)]).await?);
        let mut begun = known_runs(&index, stored.is_some(), &sizes);
        // An index that was lost, or restored from an earlier version, is behind the objects.
        let runs = sizes.keys().filter_map(|name| layout::parse(name)).map(|(_, run)| run);
        index.run = runs.fold(index.run, u32::max).checked_add(1).ok_or_else(|| {
            BackupError::Refused(format!(
                "{store} has an object with the highest run number: use a new prefix"
            ))
        })?;
        // A clock that is far ahead must not use the numbers up.
        let seconds = i32::try_from(now.since(RUNS_FROM).as_millis() / 1_000).unwrap_or(0);
        index.token = store::unique_token()?;
        // Without an index, unlisted runs may be ahead of the clock.
        let skipped =
            if stored.is_none() { wire::record::crc32c(index.token.as_bytes()) % SKIPPED_MAX } else { 0 };
        index.run = index.run.max(seconds.cast_unsigned()).saturating_add(skipped);
        begun.insert(index.run);
        index.begun = Some(begun);
        let version = stored.map(|(_, version)| version);
        let mut run = Self { store: store.clone(), number: index.run, version, sizes, copies: Cell::new(0) };
        if !is_dry_run {
            if let Err(error) = store.require_conditions(&layout::probe(&index.token, index.run)).await {
                // A later run may have deleted the probe.
                let is_fenced = error.kind == ErrorKind::Refused
                    && store.get(INDEX).await?.map(|(_, version)| version) != run.version;
                return Err(if is_fenced { run.fenced() } else { error.into() });
            }
            run.version = Some(run.replace(&index).await?.ok_or_else(|| run.fenced())?);
        }
        Ok((run, index))
    }

    /// The name of the latest list of finished segments that another run has left.
    pub(crate) fn unfinished(&self) -> Option<String> {
        let all = self.sizes.keys().filter_map(|name| layout::parse(name));
        all.filter(|(kind, _)| *kind == Kind::Unfinished).map(|(_, run)| run).max().map(layout::unfinished)
    }

    /// Gives a new segment a name that no other object has had, so that a delayed upload replaces nothing.
    pub(crate) fn name(&self, segment: Segment) -> Segment {
        let copy = self.copies.replace(self.copies.get() + 1);
        Segment { store: Some(self.store.clone()), run: self.number, copy, ..segment }
    }

    /// Whether an object is there, with the right size. Those of this run are checked before its commit.
    pub(crate) async fn has(&self, segment: &Segment) -> Outcome<bool> {
        let name = segment.path.to_string_lossy();
        Ok(segment.run == self.number
            || self.sizes.get(&*name) == Some(&segment.bytes)
            || self.store.size(&name).await? == Some(segment.bytes))
    }

    /// Fails if a later run has begun.
    pub(crate) async fn require_latest(&self, index: &Index) -> Outcome {
        self.stored()
            .await?
            .filter(|stored| stored.token == index.token)
            .map(drop)
            .ok_or_else(|| self.fenced())
    }

    /// Fails unless the store has all segments of a manifest. A lifecycle rule or a later run may have deleted some.
    pub(crate) async fn require_segments(&self, manifest: &Manifest, index: &Index) -> Outcome {
        let sizes = self.store.list(|_| true).await?;
        self.require_latest(index).await?;
        let is_missing =
            |segment: &&Segment| sizes.get(&*segment.path.to_string_lossy()) != Some(&segment.bytes);
        manifest.segments().find(is_missing).map_or(Ok(()), |segment| {
            Err(BackupError::Damaged(format!(
                "{segment} has gone or changed during the run, which has added no generation. Check the lifecycle rules of the bucket, and run the command again"
            )))
        })
    }

    /// Writes the index with the generation of this run.
    pub(crate) async fn commit(&self, index: &Index, generation: u32) -> Outcome {
        // The response may be lost, and a later run may have continued from this index since.
        let is_committed = self.replace(index).await?.is_some()
            || self.stored().await?.is_some_and(|stored| stored.runs.get(&generation) == Some(&self.number));
        is_committed.then_some(()).ok_or_else(|| self.fenced())
    }

    /// For a run that has committed, and has dropped the generations with the `released` files. Returns the unused objects that may
    /// be deleted, and those that the index does not account for. It ignores those of later runs, and those that no run has written.
    pub(crate) async fn unused(
        &self,
        index: &Index,
        used: &BTreeSet<PathBuf>,
        released: &BTreeSet<PathBuf>,
    ) -> Outcome<(Vec<String>, Vec<String>)> {
        let (mut garbage, mut spared) = (Vec::new(), Vec::new());
        for name in
            self.store.list(|_| true).await?.into_keys().filter(|name| !used.contains(Path::new(name)))
        {
            let Some((kind, run)) = layout::parse(&name).filter(|(_, run)| *run <= self.number) else {
                continue;
            };
            let is_known = index.begun.as_ref().is_some_and(|begun| begun.contains(&run))
                || matches!(kind, Kind::Unfinished | Kind::Probe)
                || released.contains(Path::new(&name));
            if is_known { &mut garbage } else { &mut spared }.push(name);
        }
        Ok((garbage, spared))
    }

    async fn stored(&self) -> Outcome<Option<Index>> {
        Ok(Location::Bucket(self.store.clone()).read(INDEX).await?.map(|(_, index)| index))
    }

    async fn replace(&self, index: &Index) -> Outcome<Option<Version>> {
        Ok(self.store.replace(INDEX, self.version.as_ref(), seal(index, self.number)?.1).await?)
    }

    fn fenced(&self) -> BackupError {
        BackupError::Refused(format!(
            "another `ottla backup create` has taken over {}, so this run has added no generation. Start one run at a time",
            self.store
        ))
    }
}
