//! Tells the intact batches of a segment file from its damage, by the same walk as `ottla storage verify`.

use backup::{BackupError, Outcome, at, listed, name_of};
use seglog::PartitionName;
use seglog::disk::RealDisk;
use seglog::stopped::{DamagedBytes, Piece, verify_segment};
use std::fs::File;
use std::os::unix::fs::FileExt as _;
use std::path::Path;
use wire::record::{BatchError, HEADER_BYTES};

/// Where all message formats have their version.
const MAGIC_POSITION: usize = 16;

/// The base offset of a segment, and its file.
pub(crate) type SegmentFile<'a> = (i64, &'a Path);

/// The base offset before which a segment has to end. An earlier copy in the same folder may have left empty files within it.
pub(crate) fn bound(later: &[SegmentFile<'_>]) -> Option<i64> {
    later.iter().find(|file| has_bytes(file)).or(later.last()).map(|(base, _)| *base)
}

fn has_bytes((_, path): &SegmentFile<'_>) -> bool {
    path.metadata().is_ok_and(|file| file.len() > 0)
}

/// Visits the batches and losses of a segment. Returns the bytes after the last whole batch of the log's last segment.
///
/// Fails if it overlaps a later segment. Nothing shows which of the two is right.
pub(crate) fn walk(
    partition: &PartitionName,
    (base, path): SegmentFile<'_>,
    later: &[SegmentFile<'_>],
    may_be_compacted: bool,
    mut visit: impl FnMut(Piece<'_>),
) -> Outcome<Option<DamagedBytes>> {
    // Compaction merges no segment into the last one, so a gap that reaches beyond it is a corrupt base offset.
    let gaps_end = later.last().filter(|_| may_be_compacted).map_or(0, |(last, _)| *last);
    let mut end = base;
    let mut visit = |piece: Piece<'_>| {
        match piece {
            Piece::Batch(batch) => end = end.max(batch.header.end_offset().0),
            Piece::Loss(loss) => {
                if let Some(BatchError::OffsetsNotIncreasing { expected, found }) =
                    loss.damage.as_ref().map(|it| it.cause)
                    && (expected..=expected.max(gaps_end)).contains(&found)
                {
                    end = end.max(found + 1);
                }
            }
        }
        visit(piece);
    };
    let tail = RealDisk::open_root(path.parent().unwrap_or(path))
        .and_then(|disk| verify_segment(&disk, partition, (base, name_of(path)), bound(later), &mut visit))
        .map_err(|error| BackupError::Refused(format!("{}: {error}", path.display())))?;
    let within =
        later.iter().filter(|file| file.0 < end && (has_bytes(file) || bound(later) == Some(file.0)));
    let names = listed(within.map(|(_, file)| name_of(file)));
    if names.is_empty() {
        return Ok(tail);
    }
    Err(BackupError::Damaged(format!(
        "{} overlaps {names}, as when a directory is copied over another copy. Copy it again into an empty folder, or import another replica. Otherwise import one copy without the first file and one without the others, under different names, and compare their records: either can have deleted ones",
        path.display()
    )))
}

/// Whether damage may be what a crash leaves: a batch that the file ends in, or zeros. Fails if it looks like an old message format.
pub(crate) fn may_be_torn(path: &Path, damage: &DamagedBytes) -> Outcome<bool> {
    let (mut head, position) = ([0; HEADER_BYTES], damage.bytes.start);
    let read = File::open(path).and_then(|file| file.read_at(&mut head, position)).map_err(at(path))?;
    let is_blank = head == [0; HEADER_BYTES];
    if read > MAGIC_POSITION && !is_blank && head[MAGIC_POSITION] < 2 {
        return Err(BackupError::Refused(format!(
            "{} is damaged at position {position}, or has records in a format from before Kafka 0.11. Copy such a topic with a consumer and a producer",
            path.display()
        )));
    }
    Ok(is_blank || read < HEADER_BYTES || matches!(damage.cause, BatchError::Truncated { .. }))
}
