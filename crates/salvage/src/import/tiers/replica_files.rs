//! Finds the batches of a replica's directory that are intact and belong to its tier's history. A leader epoch and an
//! offset identify a batch, so the epochs in the manifest rule out what an unclean election has discarded.

use crate::import::directories::data_dir::{Bounds, TierState, Witness};
use crate::import::directories::divergence::Candidate;
use crate::import::directories::lineage::Lineage;
use crate::import::directories::replica::Replica;
use crate::import::directories::segment_walk::{self, SegmentFile};
use crate::import::directories::{log, log_start};
use backup::{BackupError, CHUNK_BYTES, Outcome, Segment, at, entries, read_batches};
use base::{EndOffset, LeaderEpoch};
use bytes::Bytes;
use cluster::tier::{ManifestName, TierId};
use seglog::stopped::{Piece, WholeBatch};
use seglog::{EpochCache, PartitionName};
use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use tier::Manifest;
use wire::record::{BatchHeader, parse_batches};

/// Adjacent batches of a file, which are read at once.
#[derive(Clone, Debug)]
struct Run {
    file: PathBuf,
    epoch: LeaderEpoch,
    bytes: Range<u64>,
    /// Including those that compaction has removed.
    offsets: Range<i64>,
    /// Nothing shows whether it is in the history of the replica that the import follows.
    is_unverified: bool,
}

#[derive(Clone, Debug)]
pub(crate) struct ReplicaFiles {
    pub(crate) path: PathBuf,
    name: PartitionName,
    /// Its replica has left the partition, so nothing shows that its records after the tier end were committed.
    pub(crate) is_retained: bool,
    leftovers: Vec<PathBuf>,
    in_sync_epoch: Option<i32>,
    /// Its high watermark.
    pub(crate) committed: Option<i64>,
    /// Its empty batches stand for lost records.
    pub(crate) is_repaired: bool,
    pub(crate) witness: Witness,
    lineage: Lineage,
    /// Where its log is known to have reached.
    pub(crate) end: i64,
    last_epoch: i32,
    /// Those of its checkpoint, and the later ones of its batches.
    pub(crate) epochs: EpochCache,
    /// The checkpoint lacks some, as after a crash.
    lacks_epochs: bool,
    /// The base offset of its first file.
    pub(crate) first: Option<i64>,
    /// The tiers that it is known to belong to.
    pub(crate) tiers: BTreeMap<TierId, Option<TierState>>,
    /// The last commit of each, according to the metadata of its own node.
    pub(crate) commits: BTreeMap<TierId, ManifestName>,
    /// All tiers in the metadata of the directories, if it has a topic id to compare with theirs.
    pub(crate) known_tiers: Arc<BTreeSet<TierId>>,
    /// The offset from which its batches are not those of the tier's history.
    pub(crate) diverges_at: Option<i64>,
    /// Its last file ends with more than a torn batch, so `end` may be too low.
    pub(crate) has_corrupt_end: bool,
    /// One of its batches has been compared with the tier's.
    pub(crate) is_compared: bool,
    runs: Vec<Run>,
}

/// What the batches are checked against.
struct History<'a> {
    manifest: &'a Manifest,
    epochs: EpochCache,
}

pub(crate) fn is_compacted(manifest: &Manifest) -> bool {
    let mut settings = manifest.description.settings.iter();
    manifest.cleaned_to > manifest.start
        || settings.any(|(key, value)| key == "cleanup.policy" && value.contains("compact"))
}

impl ReplicaFiles {
    /// `tiers` are those that the metadata have for its topic.
    pub(crate) fn new(
        replica: &Replica,
        &Bounds { flushed, committed, in_sync_epoch, .. }: &Bounds,
        mut tiers: BTreeMap<TierId, Option<TierState>>,
    ) -> Outcome<Self> {
        let path = replica.path.clone();
        let relied = std::fs::read_to_string(path.join(seglog::TIER_FILE)).ok();
        if let Some(id) = relied.and_then(|text| text.trim_start_matches('\u{feff}').trim().parse().ok()) {
            tiers.entry(TierId(id)).or_default();
        }
        let (first, epochs) =
            (entries(&path)?.iter().find_map(|file| log::base_offset(file)), log::epochs(&path)?);
        let is_repaired = path.join(seglog::REPAIRS_FILE).is_file();
        Ok(Self {
            path,
            name: replica.name.clone(),
            is_retained: replica.is_retained,
            leftovers: replica.leftovers.clone(),
            is_repaired,
            first,
            end: flushed,
            committed,
            in_sync_epoch,
            tiers,
            epochs,
            witness: Witness::None,
            lineage: Lineage::default(),
            last_epoch: 0,
            lacks_epochs: false,
            commits: BTreeMap::new(),
            known_tiers: Arc::default(),
            diverges_at: None,
            has_corrupt_end: false,
            is_compared: false,
            runs: Vec::new(),
        })
    }

    /// Whether it names other tiers only, and no batch has shown it to be of this one.
    pub(crate) fn is_foreign_to(&self, tier: TierId) -> bool {
        !self.is_compared && !self.tiers.is_empty() && !self.tiers.contains_key(&tier)
    }

    /// Fails if the metadata have a tier for another topic than this one, and no batch shows otherwise.
    pub(crate) fn require_topic_of(&self, tier: TierId) -> Outcome {
        if self.is_compared || !self.tiers.is_empty() || !self.known_tiers.contains(&tier) {
            return Ok(());
        }
        Err(BackupError::Refused(format!(
            "according to the metadata, {} and the store have different topics of that name, one of which was deleted. Import the directory without the URL, or the store without the directory, and the other topics with --exclude",
            self.path.display()
        )))
    }

    /// The warning, if only its name connects it with a tier.
    pub(crate) fn unproven(&self) -> Option<String> {
        let path = self.path.display();
        (!self.is_compared && self.tiers.is_empty()).then(|| {
            format!("{path} names no tier and shares no batch with the store, so it may belong to another topic of that name")
        })
    }

    /// A leader's epoch counts also before its first record.
    pub(crate) fn latest_epoch(&self) -> i32 {
        self.last_epoch.max(self.epochs.latest().map_or(0, |epoch| epoch.0))
    }

    /// The same, with the epoch in which its node last knew it to be in sync.
    pub(crate) fn elected_epoch(&self) -> i32 {
        self.latest_epoch().max(self.in_sync_epoch.unwrap_or(0))
    }

    pub(crate) fn candidate(&self) -> Candidate<'_> {
        let Self { path, lineage, end, witness, .. } = self;
        Candidate { path, lineage, end: *end, witness: *witness }
    }

    /// The offset before which its leader epochs show a deletion. Local retention deletes only whole segments.
    pub(crate) fn deleted_to(&self) -> Option<i64> {
        let (_, first) = self.lineage.starts().next()?;
        Some(log_start::by_epochs(&self.path, self.end)).filter(|start| first < *start)
    }

    pub(crate) const fn ends_like(&self, other: &Self) -> bool {
        self.end == other.end && (self.last_epoch == other.last_epoch || other.runs.is_empty())
    }

    /// Removes the batches that are not in the history of the first of `better`. Those of which its epochs say nothing are
    /// unverified, and stay only on request, and unless one of `better` has their offsets in a later epoch.
    pub(crate) fn follow(&mut self, better: &[Self], keeps_unverified: bool) {
        let Some(leader) = better.first() else { return };
        let known = if leader.lacks_epochs { &[] } else { leader.epochs.starts() };
        // Two logs that share a batch also share all before it.
        let mut is_shared = false;
        for run in self.runs.iter_mut().rev() {
            run.is_unverified = !is_shared && known.first().is_none_or(|first| run.epoch < first.epoch);
            let judges = if run.is_unverified { better } else { &better[..1] };
            let later = judges.iter().flat_map(|it| it.epochs.starts()).filter(|it| it.epoch > run.epoch);
            let is_kept = is_shared
                || known.iter().any(|it| it.epoch == run.epoch)
                || (run.is_unverified && keeps_unverified);
            run.offsets.end =
                later.map(|it| it.start.0).fold(if is_kept { run.offsets.end } else { 0 }, i64::min);
            is_shared |= !run.is_unverified && !run.offsets.is_empty();
        }
        self.runs.retain(|run| !run.offsets.is_empty());
    }

    /// Whether its next batch from an offset on is unverified.
    pub(crate) fn is_unverified_at(&self, offset: i64) -> bool {
        self.runs_after(offset).first().is_some_and(|run| run.is_unverified)
    }

    /// Reads all files.
    pub(crate) fn index(mut self, manifest: &Manifest) -> Outcome<Self> {
        let history = History { manifest, epochs: manifest.tail.epoch_cache() };
        let all = log::entries_without(&self.path, &self.leftovers)?;
        log::require_no_swap(&self.path, &all)?;
        let files =
            Vec::from_iter(all.iter().filter_map(|file| Some((log::base_offset(file)?, file.as_path()))));
        for (index, &(base, file)) in files.iter().enumerate() {
            self.end = self.end.max(base);
            self.index_file((base, file), &files[index + 1..], &history)?;
        }
        let latest = self.epochs.latest();
        self.lacks_epochs = latest < Some(LeaderEpoch(self.last_epoch));
        for run in self.runs.iter().filter(|run| self.lacks_epochs && Some(run.epoch) > latest) {
            self.epochs.assign(run.epoch, EndOffset(run.offsets.start));
        }
        Ok(self)
    }

    fn index_file(
        &mut self,
        file: SegmentFile<'_>,
        later: &[SegmentFile<'_>],
        history: &History<'_>,
    ) -> Outcome {
        // The offset that the next batch accounts for, or `None` after damage; and the last batch, with that offset.
        let (mut next, mut last) = (Some(file.0), None);
        let is_compacted = is_compacted(history.manifest);
        let tail = segment_walk::walk(&self.name.clone(), file, later, is_compacted, |piece| match piece {
            Piece::Loss(_) => next = None,
            Piece::Batch(WholeBatch { header, position, .. }) => {
                let first = next.replace(header.end_offset().0).unwrap_or(header.base_offset);
                if let Some(before) = last.replace((header, position, first)) {
                    self.take(file.1, before, history);
                }
            }
        })?;
        // No checksum covers a base offset, and no later batch confirms the last one.
        let is_raised = last.take_if(|(batch, _, first)| batch.base_offset > *first && !is_compacted);
        last.into_iter().for_each(|last| self.take(file.1, last, history));
        let is_torn = |tail| segment_walk::may_be_torn(file.1, &tail).unwrap_or(false);
        self.has_corrupt_end = is_raised.is_some() || next.is_none() || !tail.is_none_or(is_torn);
        Ok(())
    }

    /// A batch accounts for the offsets from `first` on, which include those that compaction has removed before it.
    fn take(
        &mut self,
        file: &Path,
        (batch, position, first): (BatchHeader, u64, i64),
        history: &History<'_>,
    ) {
        let (epoch, end) = (batch.partition_leader_epoch, batch.end_offset().0);
        if self.belongs(&batch, history) {
            self.add(file, LeaderEpoch(epoch), position..position + batch.total_bytes(), first..end);
        }
        self.lineage.add(&batch);
        (self.end, self.last_epoch) = (self.end.max(end), epoch);
    }

    fn belongs(&mut self, batch: &BatchHeader, History { manifest, epochs }: &History<'_>) -> bool {
        // After a deletion beyond the tier end, the tier continues at the log start offset, which can be within a batch.
        let is_uploaded = batch.base_offset.max(manifest.start.0) < manifest.tail.end.0;
        let epoch = batch.partition_leader_epoch;
        if batch.end_offset() <= manifest.start
            || (is_uploaded && self.is_repaired && batch.record_count == 0)
        {
            return false;
        }
        let uploaded = epochs.epoch_of(EndOffset(batch.last_offset().0));
        let agrees = match is_uploaded {
            true => batch.end_offset() <= manifest.tail.end && uploaded.is_none_or(|it| it.0 == epoch),
            false => self.diverges_at.is_none() && uploaded.is_none_or(|it| it.0 <= epoch),
        };
        self.diverges_at = (!agrees).then(|| self.diverges_at.unwrap_or(batch.base_offset));
        agrees
    }

    fn add(&mut self, file: &Path, epoch: LeaderEpoch, bytes: Range<u64>, offsets: Range<i64>) {
        match self.runs.last_mut() {
            Some(last) if offsets.start < last.offsets.end => {}
            Some(last)
                if last.bytes.end == bytes.start
                    && last.file == file
                    && last.epoch == epoch
                    && bytes.end - last.bytes.start <= CHUNK_BYTES.into() =>
            {
                (last.bytes.end, last.offsets.end) = (bytes.end, offsets.end);
            }
            _ => self.runs.push(Run { file: file.to_owned(), epoch, bytes, offsets, is_unverified: false }),
        }
    }

    fn runs_after(&self, offset: i64) -> &[Run] {
        &self.runs[self.runs.partition_point(|run| run.offsets.end <= offset)..]
    }

    /// The first of these offsets that it has.
    pub(crate) fn first_of(&self, offsets: &Range<i64>) -> Option<i64> {
        Some(self.runs_after(offsets.start).first()?.offsets.start.max(offsets.start))
            .filter(|it| *it < offsets.end)
    }

    pub(crate) fn has_all(&self, offsets: &Range<i64>) -> bool {
        let mut runs =
            self.runs_after(offsets.start).iter().take_while(|run| run.offsets.start < offsets.end);
        runs.try_fold(offsets.start, |next, run| (run.offsets.start <= next).then_some(run.offsets.end))
            >= Some(offsets.end)
    }

    /// Its first adjacent batches that end within these offsets, and an empty segment at their place.
    pub(crate) fn read(&self, offsets: &Range<i64>) -> Outcome<Option<(Segment, Bytes)>> {
        let Some((base, run)) = self.first_of(offsets).zip(self.runs_after(offsets.start).first()) else {
            return Ok(None);
        };
        let read = |file| read_batches(&file, run.bytes.start, run.bytes.end, Bytes::new());
        let batches = File::open(&run.file).and_then(read).map_err(at(&run.file))?;
        let [from, to] = [offsets.start, offsets.end.min(run.offsets.end)].map(|offset| {
            let before = parse_batches(&batches)
                .map_while(Result::ok)
                .take_while(|it| it.header().end_offset().0 <= offset);
            before.map(|batch| batch.bytes().len()).sum::<usize>()
        });
        let position = run.bytes.start + from as u64;
        let segment = Segment { path: run.file.clone(), position, ..Segment::after(None, base) };
        Ok((from < to).then(|| (segment, batches.slice(from..to))))
    }
}
