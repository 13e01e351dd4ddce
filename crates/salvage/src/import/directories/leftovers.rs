//! Finds the segments that an earlier copy has left in a folder, when a later one is made over it. They can have deleted records,
//! or those of another topic. Only those after the flushed offsets can be told from the log; others are named if their times differ.

use super::data_dir::Bounds;
use super::log;
use crate::import::unverified::Doubt;
use backup::{Outcome, at, entries, listed, name_of};
use std::fs::Metadata;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

/// The last write to a segment can follow the first one to its successor by this much.
const ROLL_MS: i64 = 1_000;
/// A copy that sets new file times is assumed to spend no longer on a partition.
const COPY_MS: i64 = 60_000;

/// What the directory of a partition may have of another copy.
pub(crate) struct Leftovers {
    pub(crate) segments: Vec<PathBuf>,
    /// About those.
    pub(crate) doubt: Option<Doubt>,
    /// About the others.
    pub(crate) note: Option<String>,
}

struct SegmentFile {
    path: PathBuf,
    base: i64,
    modified_ms: i64,
    /// A copy or a compaction has set that time, instead of a write.
    is_time_kept: bool,
    /// The timestamp of its first batch. `None` if it is empty.
    first_time: Option<i64>,
}

impl SegmentFile {
    fn read(path: PathBuf, base: i64) -> Outcome<Self> {
        let file = path.metadata().map_err(at(&path))?;
        Ok(Self {
            base,
            modified_ms: modified_ms(&file),
            is_time_kept: file.ctime().abs_diff(file.mtime()) > 1,
            first_time: log::first_header(&path).map(|it| it.max_timestamp),
            path,
        })
    }

    /// File times alone can be changed by a copy, and timestamps alone are the producers' choice.
    fn is_older_than(&self, before: &Self, bounds: &Bounds) -> bool {
        let is_active = bounds.has_directory && before.base >= bounds.flushed;
        self.precedes(before, 1) && before.first_time.map_or(is_active, |time| self.first_time < Some(time))
    }

    /// Whether no log leaves such file times. Compaction gives a segment the time of the last one that it replaces.
    fn is_out_of_order(&self, before: &Self, bounds: &Bounds) -> bool {
        let may_be_merged =
            self.base < bounds.cleaned || (!bounds.has_directory && self.modified_ms % 1_000 != 0);
        // An archive may keep only whole seconds.
        let precision = if before.modified_ms % 1_000 == 0 { 1_000 } else { 1 };
        self.precedes(before, if may_be_merged { 1 - precision } else { ROLL_MS })
    }

    /// Whether it was modified at least so long before another, and not only in the course of one copy.
    fn precedes(&self, other: &Self, millis: i64) -> bool {
        let least = if self.is_time_kept || other.is_time_kept { millis } else { COPY_MS };
        other.modified_ms.saturating_sub(self.modified_ms) >= least
    }
}

fn modified_ms(file: &Metadata) -> i64 {
    file.mtime().saturating_mul(1_000).saturating_add(file.mtime_nsec() / 1_000_000)
}

pub(crate) fn find(directory: &Path, bounds: &Bounds) -> Outcome<Leftovers> {
    let files = entries(directory)?.into_iter().filter_map(|path| Some((log::base_offset(&path)?, path)));
    let files: Vec<_> = files.map(|(base, path)| SegmentFile::read(path, base)).collect::<Outcome<_>>()?;
    let first_epoch = log::epochs(directory).ok().and_then(|it| Some(it.starts().first()?.start.0));
    let start = first_epoch.unwrap_or(0).max(bounds.start);
    let files = &files[files.partition_point(|it| it.base <= start).saturating_sub(1)..];
    let is_closed =
        bounds.is_closed && start <= bounds.flushed && !has_stale_marker(directory, files, bounds);
    let (mut found, mut kept) = (Vec::new(), Vec::new());
    for file in files {
        let is_misplaced =
            is_closed || kept.last().is_some_and(|last: &&SegmentFile| file.is_older_than(last, bounds));
        if file.base >= bounds.flushed && file.first_time.is_some() && is_misplaced {
            found.push(file.path.clone());
        } else {
            kept.push(file);
        }
    }
    let doubt = (!found.is_empty()).then(|| doubt(directory, &found, is_closed.then_some(bounds.flushed)));
    Ok(Leftovers { segments: found, doubt, note: note_of_order(directory, &kept, bounds) })
}

/// Whether Kafka has written after its recovery point, so that the marker of the clean shutdown is the leftover.
fn has_stale_marker(directory: &Path, files: &[SegmentFile], bounds: &Bounds) -> bool {
    let marker = directory.with_file_name(seglog::CLEAN_SHUTDOWN_FILE).metadata();
    let last = files.iter().rfind(|it| it.base <= bounds.flushed && it.first_time.is_some());
    let is_later = |last: &SegmentFile| {
        last.base == bounds.flushed || marker.is_ok_and(|it| last.modified_ms > modified_ms(&it))
    };
    !bounds.is_start_exact && last.is_some_and(is_later)
}

fn doubt(directory: &Path, segments: &[PathBuf], closed_at: Option<i64>) -> Doubt {
    let evidence = closed_at.map_or_else(
        || "the files and their records are older than the segment before them".to_owned(),
        |end| format!("they follow offset {end}, where the log ended at a clean shutdown"),
    );
    Doubt::separable(format!(
        "the segments {} of {}: {evidence}, so they are probably left over from another copy in the same folder. They can be of a deleted topic: if you can, copy the directory again into an empty folder, with its file times",
        listed(segments.iter().map(|path| name_of(path))),
        directory.display()
    ))
}

fn note_of_order(directory: &Path, files: &[&SegmentFile], bounds: &Bounds) -> Option<String> {
    let is_suspect = |[before, file]: &&[&SegmentFile; 2]| {
        file.first_time.is_some() && file.is_out_of_order(before, bounds)
    };
    // A repair rewrites segments.
    let [before, file] =
        files.array_windows().find(is_suspect).filter(|_| !directory.join(seglog::REPAIRS_FILE).exists())?;
    Some(format!(
        "{} was not modified after {}. Unless a copy has changed their times, the folder has segments of two copies, which can bring back deleted records or those of a deleted topic: then copy the directory again into an empty folder, with its file times",
        file.path.display(),
        name_of(&before.path)
    ))
}
