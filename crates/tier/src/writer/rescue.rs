//! Copies orphans into the folder of a tier that the metadata do not know. No broker deletes that, and an import reads it.

use crate::action::{Action, Asker, Rescued};
use crate::manifest::{Description, Entry, Manifest, Tail};
use crate::names::{Place, tier_folder};
use crate::request::Task;
use crate::situation::Situation;
use crate::unlisted::cover;
use base::{EndOffset, LeaderEpoch, PartitionIndex, Uuid};
use cluster::tier::{ManifestName, ObjectName, TierId};
use std::sync::Arc;
use wire::record::BatchHeader;

/// An orphan whose records the partition lacks.
#[derive(Clone, Copy, Debug)]
pub(super) struct Lacking {
    pub(super) entry: Entry,
    pub(super) last_batch: BatchHeader,
    /// Its records before this offset have been deleted.
    pub(super) from: EndOffset,
}

#[derive(Debug)]
pub(super) struct Rescue {
    requests: Vec<(Place, Task)>,
    next: usize,
    /// The orphans whose records it copies.
    pub(super) originals: Vec<ObjectName>,
    pub(super) result: Rescued,
}

impl Rescue {
    /// One for each range of offsets that a writer has uploaded.
    pub(super) fn plan(source: Place, mut all: Vec<Lacking>, situation: &Situation<'_>) -> Vec<Self> {
        all.sort_by_key(|it| it.entry.name);
        let mut rescues = Vec::new();
        for of_term in all.chunk_by(|one, next| one.entry.name.term == next.entry.name.term) {
            let pieces = cover(of_term.iter().map(|it| it.entry), EndOffset::ZERO..EndOffset(i64::MAX));
            for run in pieces.split(|(_, entry)| entry.is_none()) {
                let entries = run.iter().filter_map(|(_, entry)| *entry).collect();
                rescues.extend(Self::new(source, entries, of_term, situation));
            }
        }
        rescues
    }

    /// `entries` are adjacent. The others of their term within their offsets are repeated uploads of the same records.
    fn new(
        source: Place,
        entries: Vec<Entry>,
        of_term: &[Lacking],
        situation: &Situation<'_>,
    ) -> Option<Self> {
        let (first, last) = (*entries.first()?, *entries.last()?);
        let covered = || of_term.iter().filter(|it| first.first < it.entry.end && it.entry.end <= last.end);
        let originals: Vec<_> = covered().map(|it| it.entry.name).collect();
        let offsets = covered().map(|it| it.from).min()?..last.end;
        let last_batch = covered().find(|it| it.entry == last)?.last_batch;
        // A leader that repeats an interrupted rescue writes the same folder.
        let id = (u128::from(first.name.random) << 64 | u128::from(last.name.random)).swap_bytes();
        let tier = TierId(Uuid((id ^ u128::from_be_bytes(source.tier.0.0)).to_be_bytes()));
        let (target, mut requests) = (Place { tier, partition: PartitionIndex(0) }, Vec::new());
        for entry in &entries {
            requests.extend([(source, Task::Copy(*entry, target)), (target, Task::ReadBack(vec![*entry]))]);
        }
        let newest = entries.iter().map(|entry| entry.name).max()?;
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
            entries,
            tail: Tail { epochs: vec![epoch], ..Tail::at(offsets.end) },
            ..Manifest::default()
        };
        // The folder is reported as unknown, so an operator may delete it while a request is being retried.
        let checks = [Task::CheckSizes(manifest.entries.clone()), Task::ReadManifest(name), Task::ReadMarker]
            .map(|task| (target, task));
        requests.push((target, Task::WriteManifest(name, Arc::new(manifest))));
        requests.extend(checks.clone());
        requests.extend(originals.iter().map(|name| (source, Task::FlagRescued(*name))));
        requests.extend(checks);
        let has_expired = offsets.start < situation.facts.log_start;
        Some(Self { requests, next: 0, originals, result: Rescued { tier, offsets, has_expired } })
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
