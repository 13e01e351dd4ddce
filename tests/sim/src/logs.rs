//! The logs of the nodes, read from their disks. An offset of one epoch has the same content on every node at all
//! times, and committed records are on all replicas.

use base::{Rng, TopicId};
use core::ops::Range;
use seglog::disk::{Disk, MemDisk, OpenMode};
use seglog::text::decode_partition_metadata;
use std::collections::BTreeMap;
use wire::record::parse_batches;

/// The simulated disk tears writes at multiples of this.
const SECTOR_BYTES: u64 = 512;
/// A batch begins with its base offset and its length. With any more of it lost, it cannot be parsed.
const PREFIX_BYTES: u64 = 12;

/// A batch as it lies in a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Stored {
    pub(crate) base: i64,
    pub(crate) last: i64,
    pub(crate) epoch: i32,
    crc: u32,
}

/// A partition's log on one disk.
#[derive(Debug)]
pub(crate) struct LogOnDisk {
    pub(crate) topic: TopicId,
    pub(crate) name: String,
    pub(crate) index: i32,
    pub(crate) batches: Vec<Stored>,
    /// No batch of it is damaged.
    pub(crate) is_whole: bool,
}

impl LogOnDisk {
    /// Which offsets of which epochs there are.
    pub(crate) fn extent(&self) -> String {
        let mut text = format!("{}-{}:", self.name, self.index);
        for epoch in self.batches.chunk_by(|one, other| one.epoch == other.epoch) {
            let (first, last) = (epoch[0], epoch[epoch.len() - 1]);
            text += &format!(" {}..={} in {}", first.base, last.last, first.epoch);
        }
        text
    }
}

/// All logs on a disk as far as they are whole. The disk does not notice.
pub(crate) fn read_logs(disk: &MemDisk) -> Vec<LogOnDisk> {
    let copy = disk.crash_clone(&mut Rng::new(0), 100);
    let entries = copy.list("").unwrap_or_default();
    let dirs = entries.into_iter().filter(|entry| entry.is_dir);
    dirs.filter_map(|entry| read_log(&copy, &entry.name)).collect()
}

fn read_log(disk: &MemDisk, dir: &str) -> Option<LogOnDisk> {
    // What is set aside, or on its way out, has another name.
    let (name, index) = dir.rsplit_once('-')?;
    let topic = decode_partition_metadata(&content(disk, &format!("{dir}/partition.metadata"))?)?;
    let mut files: Vec<String> = disk.list(dir).ok()?.into_iter().map(|entry| entry.name).collect();
    files.retain(|file| file.ends_with(".log"));
    files.sort_unstable();
    let (mut batches, mut is_whole) = (Vec::new(), true);
    for file in files {
        is_whole &= read_segment(&content(disk, &format!("{dir}/{file}"))?, &mut batches);
    }
    Some(LogOnDisk { topic, name: name.to_owned(), index: index.parse().ok()?, batches, is_whole })
}

/// Adds the undamaged batches of a segment to `batches`. Returns true if it has no others.
fn read_segment(bytes: &[u8], batches: &mut Vec<Stored>) -> bool {
    let (mut position, mut previous_last, mut is_whole) = (0, i64::MIN, true);
    for batch in parse_batches(bytes) {
        let Ok(batch) = batch else { return false };
        let header = batch.header();
        let (base, epoch) = (header.base_offset, header.partition_leader_epoch);
        let last = base + i64::from(header.last_offset_delta);
        // The CRC does not cover the base offset. If the sector that ends with it is lost, the batch has a valid CRC and
        // too low an offset until the log is recovered.
        let is_torn = base <= previous_last && SECTOR_BYTES - position % SECTOR_BYTES < PREFIX_BYTES;
        if is_torn || batch.check_crc().is_err() {
            // A start passes damage in deleted records, and what follows it counts.
            is_whole = false;
        } else {
            batches.push(Stored { base, last, epoch, crc: header.crc });
        }
        position += header.total_bytes();
        previous_last = last;
    }
    is_whole
}

fn content(disk: &MemDisk, path: &str) -> Option<Vec<u8>> {
    let file = disk.open(path, OpenMode::Read).ok()?;
    let mut bytes = vec![0; usize::try_from(file.length().ok()?).ok()?];
    let read = file.read_at(&mut bytes, 0).ok()?;
    bytes.truncate(read);
    Some(bytes)
}

/// A partition, an epoch and an offset.
type RecordId = (TopicId, i32, i32, i64);

/// Everything that was ever found in a log.
#[derive(Debug, Default)]
pub(crate) struct Contents {
    known: BTreeMap<RecordId, Stored>,
}

impl Contents {
    /// Compares a log with all that were seen before.
    pub(crate) fn compare(&mut self, log: &LogOnDisk) -> Result<(), String> {
        for batch in &log.batches {
            let place = |offset| (log.topic, log.index, batch.epoch, offset);
            let overlapping = self.known.range(place(i64::MIN)..=place(batch.last)).next_back();
            match overlapping {
                Some((_, other)) if other == batch => {}
                Some((_, other)) if other.last >= batch.base => {
                    return Err(format!(
                        "{}-{} holds {batch:?} and held {other:?}: {:?}",
                        log.name, log.index, log.batches
                    ));
                }
                Some(_) | None => {
                    self.known.insert(place(batch.base), *batch);
                }
            }
        }
        Ok(())
    }
}

/// The first difference between two replicas of a partition in `read`, from the larger of their start offsets. Records
/// before it are deleted, but a replica keeps them until their segment is removed.
pub(crate) fn difference(one: &LogOnDisk, other: &LogOnDisk, read: &Range<i64>) -> Option<String> {
    let first = |log: &LogOnDisk| log.batches.first().map_or(read.end, |batch| batch.base);
    let start = first(one).max(first(other));
    let is_shared = |batch: &Stored| batch.base >= start && batch.last >= read.start && batch.last < read.end;
    let shared = |log: &LogOnDisk| -> Vec<Stored> { log.batches.iter().copied().filter(is_shared).collect() };
    let (one, other) = (shared(one), shared(other));
    let at = (0..one.len().max(other.len())).find(|at| one.get(*at) != other.get(*at))?;
    Some(format!("{:?} and {:?}", one.get(at), other.get(at)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use base::Uuid;
    use wire::record::{BatchBuilder, BatchMeta, RecordFields};

    /// A batch of one record that has `bytes` bytes in all.
    fn batch(base: i64, bytes: usize) -> Vec<u8> {
        let with_value = |length| {
            let mut builder = BatchBuilder::new(BatchMeta::default());
            builder.push(&RecordFields { value: Some(&vec![1; length]), ..RecordFields::default() });
            builder.finish()
        };
        let mut batch = (0..bytes).map(with_value).find(|batch| batch.len() == bytes).unwrap();
        batch[..8].copy_from_slice(&base.to_be_bytes());
        batch
    }

    fn log(batches: &[(i64, i64, i32, u32)]) -> LogOnDisk {
        let stored = |&(base, last, epoch, crc): &_| Stored { base, last, epoch, crc };
        let batches = batches.iter().map(stored).collect();
        LogOnDisk { topic: TopicId(Uuid([1; 16])), name: "t".into(), index: 0, batches, is_whole: true }
    }

    #[test]
    fn an_offset_of_an_epoch_has_one_content_and_another_epoch_may_have_another() {
        let mut contents = Contents::default();
        contents.compare(&log(&[(0, 4, 1, 7), (5, 5, 1, 8)])).unwrap();
        contents.compare(&log(&[(0, 4, 1, 7), (5, 5, 2, 9)])).unwrap();
        assert!(contents.compare(&log(&[(5, 5, 1, 9)])).is_err());
        assert!(contents.compare(&log(&[(3, 3, 1, 7)])).is_err(), "part of another batch");
    }

    #[test]
    fn a_base_offset_counts_as_torn_only_if_it_is_too_low_and_at_the_end_of_a_sector() {
        let read = |position, base| {
            let mut batches = Vec::new();
            let segment = [batch(51, position), batch(base, 100), batch(53, 100)].concat();
            let is_whole = read_segment(&segment, &mut batches);
            (batches.iter().map(|batch| batch.base).collect::<Vec<_>>(), is_whole)
        };
        assert_eq!(read(504, 0), (vec![51, 53], false));
        assert_eq!(read(504, 52), (vec![51, 52, 53], true));
        assert_eq!(read(500, 0), (vec![51, 0, 53], true));
        assert_eq!(read(512, 0), (vec![51, 0, 53], true));
    }

    #[test]
    fn replicas_that_begin_at_different_offsets_are_compared_where_both_are() {
        let (long, short) = (log(&[(0, 4, 1, 7), (5, 5, 1, 8), (6, 9, 2, 1)]), log(&[(5, 5, 1, 8)]));
        assert_eq!(difference(&long, &short, &(0..6)), None);
        assert!(difference(&long, &short, &(0..10)).is_some());
        let other_in_front = log(&[(0, 4, 0, 6), (5, 5, 1, 8)]);
        assert!(difference(&long, &other_in_front, &(4..6)).is_some());
        assert_eq!(difference(&long, &other_in_front, &(5..6)), None, "what is deleted may be another thing");
    }
}
