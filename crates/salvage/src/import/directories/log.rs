//! Checks the segment files of a replica, and describes them as a backup does its own.

use super::data_dir::Bounds;
use super::lineage::Lineage;
use super::replica::Replica;
use super::segment_walk::{self, SegmentFile};
use super::text::read_text;
use crate::import::markers::Transactions;
use crate::import::options::{DeletedSegments, Import};
use backup::{BackupError, Outcome, Partition, Progress, Segment, entries, name_of, read_batches};
use seglog::stopped::Piece;
use seglog::{EpochCache, EpochStart, PartitionName};
use std::fs::File;
use std::ops::Range;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use wire::record::{BatchError, BatchHeader, Crc32c, HEADER_BYTES, parse_batches};

const LEFTOVER: &str = "If the directory was copied over another copy, the segments before or after the gap can be of a deleted topic";

/// The base offset of a segment file.
pub(crate) fn base_offset(path: &Path) -> Option<i64> {
    name_of(path).strip_suffix(".log").filter(|digits| digits.len() == 20)?.parse().ok()
}

/// The same for a segment that waits for `file.delete.delay.ms`.
pub(crate) fn deleted_base_offset(path: &Path) -> Option<i64> {
    base_offset(name_of(path).strip_suffix(".deleted")?.as_ref())
}

pub(crate) fn scan(
    Replica { path: directory, name, leftovers, .. }: &Replica,
    mut bounds: Bounds,
    how: &Import,
    notes: &mut Vec<String>,
    progress: &dyn Fn(Progress),
) -> Outcome<(Partition, Transactions, Lineage)> {
    let all = entries_without(directory, leftovers)?;
    require_no_swap(directory, &all)?;
    let files = segment_files(&all, how.deleted, &mut bounds, notes)?;
    let files = &files[files.partition_point(|(base, _)| *base <= bounds.start).saturating_sub(1)..];
    let first = files.first().map_or(0, |(base, _)| *base);
    let mut partition = Partition { start: bounds.start.max(first), end: first, ..Partition::default() };
    let is_tiered = first > bounds.disabled_to && all.iter().any(|path| name_of(path) == seglog::TIER_FILE);
    match remote_records(directory, is_tiered, first, &bounds) {
        Some((text, remedy)) if !how.accepts_gaps => {
            return Err(BackupError::Refused(format!("{text}. {remedy}; --accept-gaps leaves them out")));
        }
        Some((text, _)) => notes.push(format!("{text}. They are left out")),
        None => notes.extend(note_of_start(directory, first, &bounds)),
    }
    let has_gap = bounds.is_start_exact && first > bounds.start && !is_tiered;
    let (transactions, lineage) = Default::default();
    let mut reader = Reader { partition: name, flushed: bounds.flushed, transactions, lineage, progress };
    let mut gaps = Vec::from_iter(has_gap.then_some(bounds.start..first));
    for (index, &(base, path)) in files.iter().enumerate() {
        if base > partition.end && base > bounds.cleaned {
            gaps.push(partition.end..base);
            reader.transactions.gap(partition.end..base);
        } else if base > partition.end && reader.transactions.has_open() {
            notes.push(note_of_cleaned_gap(directory, partition.end, base));
        }
        let empty = Segment {
            path: path.to_owned(),
            ..Segment::after(partition.segments.last(), partition.end.max(base))
        };
        let (segment, note) = reader.read(empty, (base, path), &files[index + 1..])?;
        notes.extend(note);
        partition.end = segment.end;
        partition.segments.extend((segment.bytes > 0).then_some(segment));
    }
    partition.end = partition.end.max(partition.start);
    if bounds.flushed > partition.end {
        gaps.push(partition.end..bounds.flushed);
        reader.transactions.gap(partition.end..bounds.flushed);
    }
    partition.end = partition.end.max(bounds.flushed);
    report_gaps(directory, gaps, how, notes)?;
    notes.extend(note_of_uncommitted(directory, bounds.committed, partition.end));
    Ok((partition, reader.transactions, reader.lineage))
}

pub(crate) fn note_of_uncommitted(directory: &Path, committed: Option<i64>, end: i64) -> Option<String> {
    let (shown, committed) = (directory.display(), committed.filter(|committed| *committed < end)?);
    Some(format!(
        "{shown}: the offsets from {committed} on are imported, although they may never have been acknowledged"
    ))
}

pub(crate) fn note_of_repair(directory: &Path) -> String {
    format!(
        "{} is imported, and may have gaps from a repair. If another replica has those records, import it too, under another name",
        directory.display()
    )
}

/// Empty without a checkpoint.
pub(crate) fn epochs(directory: &Path) -> Outcome<EpochCache> {
    Ok(EpochCache::new(epoch_checkpoint(directory)?.unwrap_or_default()))
}

pub(crate) fn epoch_checkpoint(directory: &Path) -> Outcome<Option<Vec<EpochStart>>> {
    // A file that is cut within its last offset would discard the records after that.
    let decode = |text: &[u8]| seglog::text::decode_epochs(text).filter(|_| text.ends_with(b"\n"));
    read_text(&directory.join(seglog::EPOCHS_FILE), decode)
}

/// Kafka records the deletion of whole segments only in its leader epochs, and not at once.
fn note_of_start(directory: &Path, first: i64, bounds: &Bounds) -> Option<String> {
    let start = epochs(directory).ok()?.starts().first()?.start.0.max(bounds.start);
    (start < first && !bounds.is_start_exact).then(|| {
        format!("{}: its leader epochs begin at offset {start}, and its files at {first}. Unless retention has just deleted those between, they are in Kafka's tiered storage, or a file is missing", directory.display())
    })
}

fn note_of_cleaned_gap(directory: &Path, from: i64, to: i64) -> String {
    format!(
        "{}: no file has the offsets {from} to {}, within a transaction. Compaction may have removed them; if a file is missing instead, that transaction may get another outcome",
        directory.display(),
        to - 1
    )
}

pub(crate) fn require_no_swap(directory: &Path, all: &[PathBuf]) -> Outcome {
    if all.iter().any(|path| name_of(path).ends_with(".log.swap")) {
        return Err(BackupError::Refused(format!(
            "{}: a compaction was interrupted. Start and stop its broker, which completes it",
            directory.display()
        )));
    }
    Ok(())
}

pub(crate) fn entries_without(directory: &Path, left_out: &[PathBuf]) -> Outcome<Vec<PathBuf>> {
    Ok(entries(directory)?.into_iter().filter(|path| !left_out.contains(path)).collect())
}

fn report_gaps(directory: &Path, gaps: Vec<Range<i64>>, how: &Import, notes: &mut Vec<String>) -> Outcome {
    let shown = directory.display();
    for gap in gaps {
        let text = format!("{shown}: no segment file has the offsets {} to {}", gap.start, gap.end - 1);
        if !how.accepts_gaps {
            return Err(BackupError::Damaged(format!(
                "{text}. Unless compaction has removed them, a file is missing or truncated. {LEFTOVER}. --accept-gaps goes on without them"
            )));
        }
        notes.push(format!("{text}. {LEFTOVER}"));
    }
    Ok(())
}

/// Describes the records that are in a tier and not in the files, with the way to get them.
fn remote_records(
    directory: &Path,
    is_tiered: bool,
    first: i64,
    bounds: &Bounds,
) -> Option<(String, &'static str)> {
    let (shown, start) = (directory.display(), bounds.start);
    if is_tiered {
        let text = format!("{shown}: the records before offset {first} are in tiered storage");
        return Some((text, "Add the URL of its store to import them too, unless that has lost them"));
    }
    (bounds.has_start_entry && start < first).then(|| {
        let text = format!(
            "{shown}: its log starts at offset {start}, and its files at {first}. Unless retention has just deleted the records between, they are in Kafka's tiered storage, or a file is missing"
        );
        (text, "A mirror link copies Kafka's remote records too")
    })
}

/// The base offset of the first batch in the files of a partition.
pub(crate) fn first_batch(content: &Partition) -> Option<i64> {
    Some(first_header(&content.segments.first()?.path)?.base_offset)
}

pub(crate) fn first_header(segment: &Path) -> Option<BatchHeader> {
    let mut head = [0; HEADER_BYTES];
    File::open(segment).ok()?.read_exact_at(&mut head, 0).ok()?;
    BatchHeader::decode(&head).ok()
}

/// The batch with an offset, if a directory has it intact. Reads its segment up to there.
pub(crate) fn batch_at(directory: &Path, offset: i64) -> Option<BatchHeader> {
    let all = entries(directory).ok()?;
    let path = all.iter().rfind(|path| base_offset(path).is_some_and(|base| base <= offset))?;
    let file = File::open(path).ok()?;
    let (size, mut position, mut batches) = (file.metadata().ok()?.len(), 0, bytes::Bytes::new());
    loop {
        batches = read_batches(&file, position, size, batches).ok().filter(|read| !read.is_empty())?;
        let mut read = parse_batches(&batches).map_while(Result::ok);
        if let Some(batch) = read.find(|batch| batch.header().end_offset().0 > offset) {
            return Some(*batch.header()).filter(|it| it.base_offset <= offset && batch.check_crc().is_ok());
        }
        position += batches.len() as u64;
    }
}

/// The segments among the files of a directory, by base offset. Lowers the log start offset if deleted ones are included.
fn segment_files<'a>(
    all: &'a [PathBuf],
    policy: DeletedSegments,
    bounds: &mut Bounds,
    notes: &mut Vec<String>,
) -> Outcome<Vec<(i64, &'a Path)>> {
    let with = |base: fn(&Path) -> Option<i64>| {
        all.iter().filter_map(move |path| Some((base(path)?, path.as_path())))
    };
    let live: Vec<_> = with(base_offset).collect();
    // Kafka gives the same suffix to segments that compaction has replaced or truncation has removed. Those are not before the log.
    let is_before = |(base, _): &(i64, &Path)| live.first().is_none_or(|(first, _)| base < first);
    let deleted: Vec<_> = with(deleted_base_offset).filter(is_before).collect();
    let Some((start, file)) = deleted.first() else {
        let kept =
            live.first().filter(|(base, _)| policy == DeletedSegments::Include && *base < bounds.start);
        notes.extend(kept.map(|(_, file)| format!(
            "the records before offset {} stay deleted, because {} is not a deleted segment. To get them, import a copy of its directory alone, with --include-unverified",
            bounds.start,
            file.display()
        )));
        return Ok(live);
    };
    let found =
        format!("{} has deleted segments from offset {start} on", file.parent().unwrap_or(file).display());
    match policy {
        DeletedSegments::Refuse => Err(BackupError::Refused(format!(
            "{found} (*.log.deleted): add --include-deleted to bring their records back, or --skip-deleted to leave them out"
        ))),
        DeletedSegments::Skip => {
            notes.push(format!("{found}, which are left out"));
            Ok(live)
        }
        DeletedSegments::Include => {
            notes.push(format!("{found}, which are imported"));
            // A lower one shows that a tier has earlier records.
            bounds.start = bounds.start.min(*start);
            Ok([deleted, live].concat())
        }
    }
}

/// Reads the segments of a replica in order.
struct Reader<'a> {
    partition: &'a PartitionName,
    /// The records before it were on the disk.
    flushed: i64,
    transactions: Transactions,
    lineage: Lineage,
    progress: &'a dyn Fn(Progress),
}

impl Reader<'_> {
    /// Fills an empty segment with the batches of its file. Fails at damage, unless it loses nothing: then there is a note if a
    /// crash has left it.
    fn read(
        &mut self,
        mut segment: Segment,
        file: SegmentFile<'_>,
        later: &[SegmentFile<'_>],
    ) -> Outcome<(Segment, Option<String>)> {
        let (path, mut crc, mut loss, mut failure) = (file.1, Crc32c::new(), None, None);
        let tail = segment_walk::walk(self.partition, file, later, true, |piece| match piece {
            _ if loss.is_some() => {}
            Piece::Loss(found) => loss = Some(found.clone()),
            Piece::Batch(batch) => {
                let header = &batch.header;
                crc.update(&header.crc.to_be_bytes());
                segment.add(header);
                self.lineage.add(header);
                match batch.outcome() {
                    Ok(outcome) => self.transactions.batch(header, outcome, None),
                    Err(error) => failure = Some(error),
                }
                (self.progress)(Progress::Bytes(header.total_bytes()));
            }
        })?;
        if let Some(error) = failure {
            return Err(BackupError::Refused(format!("{}: {error}", path.display())));
        }
        segment.crc32c = crc.finish();
        let (is_tail, damage) = (loss.is_none(), loss.and_then(|loss| loss.damage).or(tail));
        let Some(damage) = damage else { return Ok((segment, None)) };
        let may_be_torn = segment_walk::may_be_torn(path, &damage)?;
        // A failed write may have left bytes behind the last batch of a closed segment.
        if segment_walk::bound(later) == Some(segment.end) {
            return Ok((segment, None));
        }
        if is_tail && may_be_torn && segment.end >= self.flushed {
            let (shown, bytes) = (path.display(), damage.bytes.end - damage.bytes.start);
            let note = format!(
                "{shown}: the last {bytes} bytes are no whole batch, as after a crash, and are left out"
            );
            return Ok((segment, Some(note)));
        }
        let is_cut = matches!(damage.cause, BatchError::Truncated { .. });
        Err(BackupError::Damaged(format!(
            "{} is damaged at position {}, after offset {}: {}. Import another replica, or a copy that `ottla storage repair` or its broker has repaired",
            path.display(),
            damage.bytes.start,
            segment.end - 1,
            if is_cut { "the file ends within a batch".to_owned() } else { damage.cause.to_string() }
        )))
    }
}
