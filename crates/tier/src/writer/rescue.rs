//! Copies orphans into the folder of a tier that the metadata do not know. No broker deletes that, and an import reads it.

use crate::action::{Action, Asker, Rescued};
use crate::manifest::{Description, Entry, Manifest, Tail};
use crate::names::{Place, tier_folder};
use crate::request::Task;
use crate::situation::Situation;
use base::{EndOffset, LeaderEpoch, PartitionIndex, Uuid};
use cluster::tier::{ManifestName, ObjectName, TierId};
use std::sync::Arc;
use wire::record::BatchHeader;

/// An uncommitted data object.
#[derive(Clone, Copy, Debug)]
pub(super) struct Orphan {
    pub(super) entry: Entry,
    pub(super) last_batch: BatchHeader,
}

#[derive(Debug)]
pub(super) struct Rescue {
    requests: Vec<(Place, Task)>,
    next: usize,
    pub(super) result: Rescued,
}

impl Rescue {
    /// `orphans` are adjacent, the last first. `None` if they have no record from `from` on.
    pub(super) fn new(
        source: Place,
        orphans: &[Orphan],
        from: EndOffset,
        situation: &Situation<'_>,
    ) -> Option<Self> {
        let (first, Orphan { entry: last, last_batch }) = (orphans.last()?.entry, orphans.first()?);
        let offsets = Some(first.first.max(from)..last.end).filter(|offsets| !offsets.is_empty())?;
        // A leader that repeats an interrupted rescue writes the same folder.
        let id = (u128::from(first.name.random) << 64 | u128::from(last.name.random)).swap_bytes();
        let tier = TierId(Uuid((id ^ u128::from_be_bytes(source.tier.0.0)).to_be_bytes()));
        let (target, mut requests) = (Place { tier, partition: PartitionIndex(0) }, Vec::new());
        for Orphan { entry, .. } in orphans {
            requests.extend([(source, Task::Copy(*entry, target)), (target, Task::ReadBack(vec![*entry]))]);
        }
        let newest = orphans.iter().map(|orphan| orphan.entry.name).max()?;
        // It has to sort after the manifest of a failed attempt, which may be corrupt.
        let name =
            ObjectName { sequence: newest.sequence + 1, random: situation.latest.0.unsigned_abs(), ..newest };
        let name = ManifestName { name, generation: 1 };
        let topic = (situation.describe)().topic;
        let topic = format!("{topic:.200}-{}-rescued-{:.8}", source.partition, tier_folder(tier));
        let epoch = (LeaderEpoch(last_batch.partition_leader_epoch), EndOffset(last_batch.base_offset));
        let manifest = Manifest {
            name: Some(name),
            written_at: situation.latest,
            description: Description { topic, partitions: 1, settings: Vec::new() },
            start: offsets.start,
            entries: orphans.iter().rev().map(|orphan| orphan.entry).collect(),
            tail: Tail { epochs: vec![epoch], ..Tail::at(offsets.end) },
            ..Manifest::default()
        };
        // The folder is reported as unknown, so an operator may delete it while a request is being retried.
        let checks = [Task::CheckSizes(manifest.entries.clone()), Task::ReadManifest(name), Task::ReadMarker]
            .map(|task| (target, task));
        requests.push((target, Task::WriteManifest(name, Arc::new(manifest))));
        requests.extend(checks.clone());
        requests.extend(orphans.iter().map(|orphan| (source, Task::FlagRescued(orphan.entry.name))));
        requests.extend(checks);
        Some(Self { requests, next: 0, result: Rescued { tier, offsets } })
    }

    /// `None` when it is complete.
    pub(super) fn next_request(&self) -> Option<Action> {
        self.requests
            .get(self.next)
            .map(|(place, task)| Action::RequestAt(*place, Asker::Orphans, task.clone()))
    }

    pub(super) fn succeeded(&mut self) {
        self.next += 1;
    }

    /// Begins again after the loss of an object. False if that is an original.
    pub(super) fn restart(&mut self) -> bool {
        !matches!(self.requests.get(std::mem::take(&mut self.next)), Some((_, Task::Copy(..))))
    }
}
