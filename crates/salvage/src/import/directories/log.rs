//! Checks the segment files of a replica, and describes them as a backup does its own.

use super::data_dir::Bounds;
use super::lineage::Lineage;
use super::replica::Replica;
use super::text::read_text;
use crate::import::markers::Transactions;
use crate::import::options::{DeletedSegments, Import};
use backup::{
    BackupError, Outcome, Partition, Progress, Segment, at, entries, listed, name_of, read_batches,
};
use seglog::disk::RealDisk;
use seglog::{EpochCache, EpochStart};
use std::fs::File;
use std::ops::Range;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use wire::record::{BatchHeader, Crc32c, HEADER_BYTES, parse_batches};

/// Where all message formats have their version.
const MAGIC_POSITION: usize = 16;

/// The bytes of a file after its last whole batch.
pub(crate) struct Rest {
    bytes: u64,
    cause: String,
    /// They may be what a crash leaves: a batch that the file ends in, or zeros.
    pub(crate) may_be_torn: bool,
}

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
    Replica { path: directory, leftovers, .. }: &Replica,
    mut bounds: Bounds,
    how: &Import,
    notes: &mut Vec<String>,
    progress: &dyn Fn(Progress),
) -> Outcome<(Partition, Transactions, Lineage)> {
    let (all, mut transactions) = (entries_without(directory, leftovers)?, Transactions::default());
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
    let mut lineage = Lineage::default();
    let mut gaps = Vec::from_iter(has_gap.then_some(bounds.start..first));
    for (place, (base, path)) in files.iter().enumerate() {
        require_no_overlap(partition.segments.last(), &files[place..])?;
        if *base > partition.end && *base > bounds.cleaned {
            gaps.push(partition.end..*base);
            transactions.gap(partition.end..*base);
        } else if *base > partition.end && transactions.has_open() {
            notes.push(note_of_cleaned_gap(directory, partition.end, *base));
        }
        let empty = Segment {
            path: (*path).to_owned(),
            ..Segment::after(partition.segments.last(), partition.end.max(*base))
        };
        let shifted = shifted_batches(directory, &files[place..]);
        let (segment, rest) = scan_file(empty, &shifted, (&mut transactions, &mut lineage), progress)?;
        // A failed write may have left bytes behind the last batch of a closed segment.
        if let Some(rest) = rest.filter(|_| files.get(place + 1).is_none_or(|(next, _)| *next != segment.end))
        {
            if place + 1 < files.len() || !rest.may_be_torn || segment.end < bounds.flushed {
                return Err(BackupError::Damaged(format!(
                    "{} is damaged at position {}, after offset {}: {}. Import another replica, or a copy that `ottla storage repair` or its broker has repaired",
                    path.display(),
                    segment.bytes,
                    segment.end - 1,
                    rest.cause
                )));
            }
            notes.push(format!(
                "{}: the last {} bytes are no whole batch, as after a crash, and are left out",
                path.display(),
                rest.bytes
            ));
        }
        partition.end = segment.end;
        partition.segments.extend((segment.bytes > 0).then_some(segment));
    }
    partition.end = partition.end.max(partition.start);
    if bounds.flushed > partition.end {
        gaps.push(partition.end..bounds.flushed);
        transactions.gap(partition.end..bounds.flushed);
    }
    partition.end = partition.end.max(bounds.flushed);
    report_gaps(directory, gaps, how, notes)?;
    notes.extend(note_of_uncommitted(directory, bounds.committed, partition.end));
    Ok((partition, transactions, lineage))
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

/// The positions of the batches that have moved within a gap from compaction, in the first of these segments.
pub(crate) fn shifted_batches(directory: &Path, files: &[(i64, &Path)]) -> Vec<u64> {
    let ([(base, _), later @ ..], Ok(disk)) = (files, RealDisk::open_root(directory)) else {
        return Vec::new();
    };
    seglog::shifted_batches(&disk, *base, later.first().map(|(next, _)| *next))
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

/// Nothing shows which of two overlapping segments is right: compaction even keeps the time of the file that it replaces.
fn require_no_overlap(before: Option<&Segment>, later: &[(i64, &Path)]) -> Outcome {
    let Some(Segment { path, end, .. }) = before else { return Ok(()) };
    let within =
        later.iter().take_while(|(base, _)| base < end).filter(|(_, file)| first_header(file).is_some());
    let names = listed(within.map(|(_, file)| name_of(file)));
    if names.is_empty() {
        return Ok(());
    }
    Err(BackupError::Damaged(format!(
        "{} overlaps {names}, as when a directory is copied over another copy. Copy it again into an empty folder, or import another replica. Otherwise import one copy without the first file and one without the others, under different names, and compare their records: either can have deleted ones",
        path.display()
    )))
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

/// Fills an empty segment with the whole batches at the beginning of its file.
fn scan_file(
    mut segment: Segment,
    shifted: &[u64],
    (transactions, lineage): (&mut Transactions, &mut Lineage),
    progress: &dyn Fn(Progress),
) -> Outcome<(Segment, Option<Rest>)> {
    let path = segment.path.clone();
    let file = File::open(&path).map_err(at(&path))?;
    let (size, mut crc) = (file.metadata().map_err(at(&path))?.len(), Crc32c::new());
    let (mut rest, mut batches) = (None, bytes::Bytes::new());
    while segment.bytes < size && rest.is_none() {
        batches = read_batches(&file, segment.bytes, size, batches).map_err(at(&path))?;
        if batches.is_empty() {
            rest = Some(unreadable(&file, &segment, size)?);
        }
        for batch in parse_batches(&batches).map_while(Result::ok) {
            let header = batch.header();
            let cause = match header.check().and_then(|()| batch.check_crc()) {
                Err(error) => error.to_string(),
                Ok(()) if header.base_offset < segment.end || shifted.contains(&segment.bytes) => {
                    format!("the next batch has the offset {}", header.base_offset)
                }
                Ok(()) => {
                    crc.update(&header.crc.to_be_bytes());
                    segment.add(header);
                    lineage.add(header);
                    transactions.batch(&batch, None);
                    continue;
                }
            };
            let bytes = size - segment.bytes;
            rest = Some(Rest { bytes, cause, may_be_torn: false });
            break;
        }
        progress(Progress::Bytes(batches.len() as u64));
    }
    Ok((Segment { crc32c: crc.finish(), ..segment }, rest))
}

/// Why no batch can be read behind those of a segment.
pub(crate) fn unreadable(file: &File, segment: &Segment, size: u64) -> Outcome<Rest> {
    let (mut head, bytes) = ([0; HEADER_BYTES], size - segment.bytes);
    let read = file.read_at(&mut head, segment.bytes).map_err(at(&segment.path))?;
    let is_blank = head == [0; HEADER_BYTES];
    if read > MAGIC_POSITION && !is_blank && head[MAGIC_POSITION] < 2 {
        return Err(BackupError::Refused(format!(
            "{} is damaged at position {}, or has records in a format from before Kafka 0.11. Copy such a topic with a consumer and a producer",
            segment.path.display(),
            segment.bytes
        )));
    }
    Ok(match BatchHeader::decode(&head[..read]) {
        Ok(_) => Rest { bytes, cause: "the file ends within a batch".to_owned(), may_be_torn: true },
        Err(error) => Rest { bytes, cause: error.to_string(), may_be_torn: is_blank || read < HEADER_BYTES },
    })
}
