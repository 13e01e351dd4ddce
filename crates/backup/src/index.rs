//! The index of a backup: the one file that says which generations exist.

use crate::directory::is_harmless;
use crate::error::{BackupError, Outcome};
use crate::layout::{self, INDEX, Kind};
use crate::location::Location;
use crate::manifest::Manifest;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Index {
    pub(crate) cluster_id: String,
    /// The checksum of each manifest.
    pub(crate) generations: BTreeMap<u32, u32>,
    /// The run that has written each manifest in a bucket.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) runs: BTreeMap<u32, u32>,
    /// The latest run that has begun in a bucket.
    #[serde(default, skip_serializing_if = "crate::manifest::is_zero")]
    pub(crate) run: u32,
    /// It tells that run from a rival that has chosen the same number.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub(crate) token: String,
    /// The runs that have begun with this index, and whose unused objects may be deleted. `None` from an earlier release.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) begun: Option<BTreeSet<u32>>,
    /// It was missing, and is derived from a listing.
    #[serde(skip)]
    pub(crate) is_rebuilt: bool,
}

impl Index {
    /// `None` if the location is no backup.
    pub(crate) async fn read(location: &Location) -> Outcome<Option<Self>> {
        match location.read(INDEX).await? {
            Some((_, index)) => Ok(Some(index)),
            None if matches!(location, Location::Directory(path) if !path.is_dir()) => Ok(None),
            None => Self::rebuild(location).await,
        }
    }

    /// That of a backup that has lost it. A manifest that is unreadable, or of another cluster than the first, counts as damaged.
    pub(crate) async fn rebuild(location: &Location) -> Outcome<Option<Self>> {
        let (mut cluster_id, mut index) = (None, Self::default());
        for (kind, run) in location.names().await?.iter().filter_map(|name| layout::parse(name)) {
            // An earlier run with the same generation has been fenced.
            if let Kind::Manifest(number) = kind {
                let latest = index.runs.entry(number).or_default();
                (*latest, index.run) = (run.max(*latest), run.max(index.run));
            }
        }
        for (number, run) in &index.runs {
            let found =
                unless_damaged(location, location.read::<Manifest>(&layout::manifest(*number, *run)).await)?
                    .flatten();
            let own = found.filter(|(_, manifest)| {
                *cluster_id.get_or_insert_with(|| manifest.cluster_id.clone()) == manifest.cluster_id
            });
            index.generations.insert(*number, own.map_or(0, |(crc, _)| crc));
        }
        index.runs.retain(|_, run| *run > 0);
        Ok(cluster_id.map(|cluster_id| Self { cluster_id, is_rebuilt: true, ..index }))
    }

    /// The index that a run for a cluster continues: the one that was found, or a new one if the location is empty.
    pub(crate) async fn for_run(found: Option<Self>, location: &Location, cluster_id: &str) -> Outcome<Self> {
        let Some(index) = found else {
            let is_left_over =
                |name: &str| is_harmless(name) || matches!(layout::parse(name), Some((Kind::Probe, _)));
            return match location.names().await?.iter().find(|name| !is_left_over(name)) {
                Some(name) => Err(BackupError::Refused(format!(
                    "{location} is not a backup, and not empty: it has {name}. Use a new {}",
                    location.kind()
                ))),
                None => Ok(Self { cluster_id: cluster_id.to_owned(), ..Self::default() }),
            };
        };
        if index.cluster_id != cluster_id {
            return Err(BackupError::Refused(format!(
                "{location} is a backup of the cluster {}, and this is the cluster {cluster_id}: use another {}",
                index.cluster_id,
                location.kind()
            )));
        }
        Ok(index)
    }

    pub(crate) fn next_generation(&self) -> u32 {
        self.generations.keys().next_back().map_or(1, |latest| latest.saturating_add(1))
    }

    /// The generations and runs of the manifests among these names that are later than all of its own.
    pub(crate) fn later<'a>(&self, names: impl IntoIterator<Item = &'a String>) -> Vec<(u32, u32)> {
        let later = |(kind, run)| match kind {
            Kind::Manifest(number) if number >= self.next_generation() => Some((number, run)),
            Kind::Manifest(_) | Kind::Unfinished | Kind::Segment | Kind::Probe => None,
        };
        names.into_iter().filter_map(|name| later(layout::parse(name)?)).collect()
    }

    pub(crate) fn manifest_name(&self, generation: u32) -> String {
        layout::manifest(generation, self.runs.get(&generation).copied().unwrap_or(0))
    }
}

/// `None` if a file is unreadable. A store that fails says nothing about its objects.
pub(crate) fn unless_damaged<T>(location: &Location, read: Outcome<T>) -> Outcome<Option<T>> {
    match read {
        Err(error) if location.store().is_none() || matches!(error, BackupError::Damaged(_)) => Ok(None),
        read => read.map(Some),
    }
}
