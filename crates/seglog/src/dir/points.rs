//! Flush points: the part of each log that is known to be on the device.
//!
//! One file. Each round appends the points that it has reached, in the segments or in the journal, so a point never claims what is
//! not there. Every few rounds that flush segments, and [`super::LogDir::tidy`], make them durable. The file's torn end is dropped
//! on load: an older, lower point only means more to scan.

use crate::disk::{Disk, DiskError, DiskErrorKind, DiskFile, OpenMode};
use crate::durable::{read_small, replace, sync_parent, write_small};
use crate::names::FLUSH_POINTS;
use crate::page_cache::redirty;
use base::{EndOffset, LeaderEpoch, PartitionIndex, TopicId, Uuid, planted};
use std::collections::BTreeMap;
use std::io::IoSlice;
use std::sync::Arc;
use wire::record::{BatchHeader, crc32c};

const MAGIC: [u8; 4] = *b"OTFP";
const VERSION: u32 = 1;
/// Length and checksum of a block.
const BLOCK_HEAD_BYTES: usize = 8;
const ENTRY_BYTES: usize = 53;
/// In the six epoch bits of an entry: the epoch is the end offset of the previous entry, which has the same key
/// (`docs/internals/design/storage.md`).
const WIDE_EPOCH: u8 = 63;
/// Room kept ahead in the file, so that starts can be moved, and segments deleted, on a full disk.
const ROOM_BYTES: u64 = 64 << 10;
/// Rounds that flush segments from one record to the next. A record costs a flush of its own,
/// which a lone producer would wait for each time (measured: 284 µs a round with it, 167 µs without); without it
/// a crash means a few rounds more to check.
pub(crate) const RECORD_ROUNDS: u32 = 8;
/// The file is written anew when it is beyond this and mostly history.
const REWRITE_BYTES: u64 = 1 << 20;

/// A partition by identity: a topic that is created again under its old name has another.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct PartitionKey {
    /// The topic.
    pub topic: TopicId,
    /// The partition's number.
    pub partition: PartitionIndex,
}

/// How much of a segment's index files is complete and durable. Later entries may be missing, or belong to batches that
/// were removed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Indexed {
    /// The segment's base offset.
    pub base: i64,
    /// Entries of the offset index.
    pub offsets: u32,
    /// Entries of the time index.
    pub times: u32,
}

/// How far a log is on the device.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct FlushPoint {
    /// Everything from `start` to before this offset is durable.
    pub end: EndOffset,
    /// The log's first offset that counts; what is before it is deleted, even if it is still there.
    pub start: EndOffset,
    /// What of the active segment's index is durable.
    pub indexed: Indexed,
    /// The log had no producer state at this point, so that a scan for producers can start here.
    pub no_producers: bool,
    /// No batch from `start` to `end` is transactional.
    pub no_transactions: bool,
    /// The leader epoch of the batch before `end`, if it is known.
    pub last_epoch: Option<LeaderEpoch>,
}

impl FlushPoint {
    /// The point if everything from `start` to `end` is durable; `None` if it says so already.
    pub(crate) fn raised(self, start: EndOffset, end: EndOffset) -> Option<Self> {
        (self.end < end).then(|| Self {
            end,
            start: self.start.max(start),
            no_producers: false,
            no_transactions: false,
            last_epoch: None,
            ..self
        })
    }

    /// Whether a batch with the last durable offset has the recorded leader epoch. `None` for other batches, and if that is unknown.
    pub(crate) fn ends_with(self, batch: &BatchHeader) -> Option<bool> {
        // Empty batches are left by repairs and compaction, and may span several epochs.
        let is_last =
            batch.record_count > 0 && batch.base_offset < self.end.0 && self.end <= batch.end_offset();
        (is_last && batch.partition_leader_epoch >= 0)
            .then_some(self.last_epoch?.0 == batch.partition_leader_epoch)
    }

    /// The epoch plus one, zero if it is unknown, or [`WIDE_EPOCH`].
    fn epoch_bits(self) -> u8 {
        let bits = self.last_epoch.map_or(0, |epoch| epoch.0.saturating_add(1).max(0));
        u8::try_from(bits).unwrap_or(u8::MAX).min(WIDE_EPOCH)
    }
}

/// All flush points of a directory.
#[derive(Debug)]
pub(crate) struct FlushPoints {
    disk: Arc<dyn Disk>,
    file: Arc<dyn DiskFile>,
    /// The file was written anew and its name may not be durable.
    is_renamed: bool,
    /// The file still has points of deleted partitions.
    has_deleted: bool,
    /// The position of the next block.
    length: u64,
    /// Where the zeros behind it end.
    allocated: u64,
    /// The points in the file.
    recorded: BTreeMap<PartitionKey, FlushPoint>,
    /// Points that the last round reached and that are not in the file yet.
    unrecorded: BTreeMap<PartitionKey, FlushPoint>,
    /// Rounds since the file was last appended.
    rounds: u32,
    /// The generation of each log that was opened. A lowered point begins a new one: a round that began before must not raise it again.
    generations: BTreeMap<PartitionKey, u64>,
    /// No generation is used twice, so a deleted partition needs no entry.
    last_generation: u64,
}

impl FlushPoints {
    /// Reads the file, or makes one.
    pub(crate) fn open(disk: Arc<dyn Disk>) -> Result<Self, DiskError> {
        let file = match disk.open(FLUSH_POINTS, OpenMode::Write) {
            Err(error) if error.kind == DiskErrorKind::NotFound => {
                write_small(&*disk, FLUSH_POINTS, &file_head())?;
                disk.open(FLUSH_POINTS, OpenMode::Write)?
            }
            other => {
                let file = other?;
                // A block that the device lacks would hide all later ones after a reboot, lowered points among them.
                if !planted!(B29) {
                    redirty(&*file, 0..file.length()?)?;
                    file.sync_data()?;
                }
                file
            }
        };
        let Loaded { recorded, length, allocated } = load(&*file)?;
        let (unrecorded, generations) = (BTreeMap::new(), BTreeMap::new());
        let is_renamed = false;
        let mut points = Self {
            disk,
            file,
            is_renamed,
            has_deleted: false,
            length,
            allocated,
            recorded,
            unrecorded,
            rounds: 0,
            generations,
            last_generation: 0,
        };
        if points.length == 0 {
            // The head is damaged, so nothing in the file can be used.
            points.rewrite()?;
        }
        Ok(points)
    }

    /// The points in the file, which is not changed.
    pub(crate) fn read(disk: &dyn Disk) -> Result<BTreeMap<PartitionKey, FlushPoint>, DiskError> {
        let content = read_small(disk, FLUSH_POINTS)?.unwrap_or_default();
        Ok(decode(&content).map(|(recorded, _)| recorded).unwrap_or_default())
    }

    /// The flush points of all partitions.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (PartitionKey, FlushPoint)> {
        self.recorded.iter().map(|(key, point)| (*key, *point))
    }

    /// The flush point of a partition.
    pub(crate) fn get(&self, key: PartitionKey) -> Option<FlushPoint> {
        self.recorded.get(&key).copied()
    }

    /// The generation of a partition's log; zero if it has none.
    pub(crate) fn generation(&self, key: PartitionKey) -> u64 {
        self.generations.get(&key).copied().unwrap_or(0)
    }

    /// The generation of a log that is being opened.
    pub(crate) fn open_generation(&mut self, key: PartitionKey) -> u64 {
        *self.generations.entry(key).or_insert_with(|| {
            self.last_generation += 1;
            self.last_generation
        })
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.recorded.is_empty()
    }

    /// True if a round would have something to record although nothing is dirty.
    pub(crate) fn has_unrecorded(&self) -> bool {
        !self.unrecorded.is_empty()
    }

    /// Appends what earlier rounds reached; the caller flushes the returned file. `None` if there is nothing,
    /// if it can wait (`now` is false) and has not waited long, or if there is no room to record it.
    pub(crate) fn record(&mut self, now: bool) -> Result<Option<Arc<dyn DiskFile>>, DiskError> {
        self.rounds += 1;
        if self.unrecorded.is_empty() || !(now || self.rounds >= RECORD_ROUNDS) {
            return Ok(None);
        }
        self.rounds = 0;
        let entries: Vec<_> = self.unrecorded.iter().map(|(key, point)| (*key, *point)).collect();
        match self.append(&entries).and_then(|()| self.rewrite_if_large()) {
            Err(error) if error.is_retriable() => return Ok(None),
            other => other?,
        }
        self.unrecorded.clear();
        Ok(Some(Arc::clone(&self.file)))
    }

    /// Notes what a round has flushed, unless the point was lowered after the round's job was made.
    pub(crate) fn reached(&mut self, key: PartitionKey, mut point: FlushPoint, generation: u64) {
        if self.generation(key) != generation {
            return;
        }
        let recorded = self.get(key);
        point.start = point.start.max(recorded.unwrap_or_default().start);
        if recorded != Some(point) {
            self.unrecorded.insert(key, point);
        }
    }

    /// Writes what these logs have reached, without a flush. After a crash of the process, that tells the loss of acknowledged
    /// records from an unfinished write. The points stay unrecorded, because they are not durable yet.
    pub(crate) fn write_early(&mut self, keys: impl Iterator<Item = PartitionKey>) -> Result<(), DiskError> {
        let entries: Vec<_> = keys.filter_map(|key| Some((key, *self.unrecorded.get(&key)?))).collect();
        if entries.is_empty() {
            return Ok(());
        }
        let needed = (BLOCK_HEAD_BYTES + 2 * entries.len() * ENTRY_BYTES) as u64;
        // On a full disk, the remaining room is for moving starts.
        let written = self
            .keep_room(needed)
            .and_then(|()| if self.has_room(needed) { self.write(&entries) } else { Ok(()) });
        written.or_else(DiskError::unless_retriable)
    }

    /// Durably lowers a partition's point before its log is cut (rule B8). Waits for the device.
    pub(crate) fn lower(&mut self, key: PartitionKey, point: FlushPoint) -> Result<u64, DiskError> {
        self.outdate(key);
        let generation = self.open_generation(key);
        self.set(key, point)?;
        Ok(generation)
    }

    /// Jobs that were made before no longer move a partition's point, and stay out of the journal.
    pub(crate) fn outdate(&mut self, key: PartitionKey) {
        self.generations.remove(&key);
    }

    /// Moves a log's start. The caller flushes the returned file, without the lock that rounds need, before the data in
    /// front of the start is deleted (rule B15). That includes a start that a round has recorded and may still be flushing.
    pub(crate) fn set_start(
        &mut self,
        key: PartitionKey,
        start: EndOffset,
    ) -> Result<Arc<dyn DiskFile>, DiskError> {
        let recorded = self.get(key).unwrap_or_default();
        // No later round may come to record what the last one has reached.
        let point = self.unrecorded.get(&key).copied().unwrap_or(recorded);
        let file = Arc::clone(&self.file);
        if recorded.start < start {
            self.unrecorded.remove(&key);
            self.append(&[(key, FlushPoint { start: start.max(point.start), ..point })])?;
            self.rewrite_if_large().or_else(DiskError::unless_retriable)?;
        }
        Ok(file)
    }

    /// Records that everything from `start` to `end` is durable. The caller flushes the returned file, as for [`Self::set_start`].
    pub(crate) fn raise(
        &mut self,
        key: PartitionKey,
        start: EndOffset,
        end: EndOffset,
    ) -> Result<Arc<dyn DiskFile>, DiskError> {
        if let Some(point) = self.get(key).unwrap_or_default().raised(start, end) {
            self.unrecorded.remove(&key);
            self.append(&[(key, point)])?;
        }
        Ok(Arc::clone(&self.file))
    }

    /// Sets a point outside of a round. Waits for the device.
    pub(crate) fn set(&mut self, key: PartitionKey, point: FlushPoint) -> Result<(), DiskError> {
        self.unrecorded.remove(&key);
        self.append(&[(key, point)])?;
        self.file.sync_data()
    }

    /// Forgets a partition that is deleted; the file forgets it when it is next written anew.
    pub(crate) fn forget(&mut self, key: PartitionKey) {
        self.unrecorded.remove(&key);
        self.has_deleted |= self.recorded.remove(&key).is_some();
        self.outdate(key);
    }

    /// Removes deleted partitions from the file, so that one that returns does not count as damaged. Waits for the device.
    pub(crate) fn purge_deleted(&mut self) -> Result<(), DiskError> {
        if !self.has_deleted {
            return Ok(());
        }
        // Their directories must not come back without their start offsets.
        let purged = self.disk.sync_dir("").and_then(|()| self.rewrite()).and_then(|()| self.keep_room(0));
        purged.or_else(DiskError::unless_retriable)
    }

    fn append(&mut self, entries: &[(PartitionKey, FlushPoint)]) -> Result<(), DiskError> {
        self.write(entries).map(|()| self.recorded.extend(entries.iter().copied()))
    }

    fn write(&mut self, entries: &[(PartitionKey, FlushPoint)]) -> Result<(), DiskError> {
        if self.is_renamed {
            // Else what follows might be in a file that a crash replaces by the old one.
            sync_parent(&*self.disk, FLUSH_POINTS)?;
            self.is_renamed = false;
        }
        let block = encode_block(entries);
        self.keep_room(block.len() as u64)?;
        self.file.write_at(&mut [IoSlice::new(&block)], self.length)?;
        self.length += block.len() as u64;
        Ok(())
    }

    const fn has_room(&self, needed: u64) -> bool {
        self.allocated >= self.length + needed + ROOM_BYTES / 2
    }

    /// Writes zeros ahead of the blocks. A full disk is an error only if this block has no room either.
    fn keep_room(&mut self, needed: u64) -> Result<(), DiskError> {
        if self.has_room(needed) {
            return Ok(());
        }
        let room = self.allocated.saturating_sub(self.length);
        let zeros = vec![0; usize::try_from(needed + ROOM_BYTES - room).unwrap_or(0)];
        match self.file.write_at(&mut [IoSlice::new(&zeros)], self.allocated) {
            Ok(()) => self.allocated += zeros.len() as u64,
            Err(error) if error.is_retriable() && room >= needed => {}
            Err(error) => return Err(error),
        }
        Ok(())
    }

    fn rewrite_if_large(&mut self) -> Result<(), DiskError> {
        let live = self.recorded.len() * ENTRY_BYTES;
        if self.length > REWRITE_BYTES.max(4 * live as u64) { self.rewrite() } else { Ok(()) }
    }

    fn rewrite(&mut self) -> Result<(), DiskError> {
        let entries: Vec<_> = self.recorded.iter().map(|(key, point)| (*key, *point)).collect();
        let mut content = file_head().to_vec();
        for entries in entries.chunks(10_000) {
            content.extend_from_slice(&encode_block(entries));
        }
        self.file = replace(&*self.disk, FLUSH_POINTS, &content)?;
        self.length = content.len() as u64;
        (self.allocated, self.has_deleted) = (self.length, false);
        match sync_parent(&*self.disk, FLUSH_POINTS) {
            Err(error) if error.is_retriable() => self.is_renamed = true,
            synced => synced?,
        }
        Ok(())
    }
}

fn file_head() -> [u8; 8] {
    let mut head = [0; 8];
    head[..4].copy_from_slice(&MAGIC);
    head[4..].copy_from_slice(&VERSION.to_be_bytes());
    head
}

fn encode_block(entries: &[(PartitionKey, FlushPoint)]) -> Vec<u8> {
    let mut body = Vec::with_capacity(entries.len() * ENTRY_BYTES);
    for (key, point) in entries {
        if let Some(epoch) = point.last_epoch.filter(|_| point.epoch_bits() == WIDE_EPOCH) {
            encode_entry(
                &mut body,
                key,
                &FlushPoint { end: EndOffset(epoch.0.into()), ..FlushPoint::default() },
            );
        }
        encode_entry(&mut body, key, point);
    }
    let length = u32::try_from(body.len()).unwrap_or(u32::MAX);
    let mut block = Vec::with_capacity(BLOCK_HEAD_BYTES + body.len());
    block.extend_from_slice(&length.to_be_bytes());
    block.extend_from_slice(&crc32c(&body).to_be_bytes());
    block.extend_from_slice(&body);
    block
}

fn encode_entry(body: &mut Vec<u8>, key: &PartitionKey, point: &FlushPoint) {
    body.extend_from_slice(&key.topic.0.0);
    body.extend_from_slice(&key.partition.0.to_be_bytes());
    body.extend_from_slice(&point.end.0.to_be_bytes());
    body.extend_from_slice(&point.start.0.to_be_bytes());
    body.extend_from_slice(&point.indexed.base.to_be_bytes());
    body.extend_from_slice(&point.indexed.offsets.to_be_bytes());
    body.extend_from_slice(&point.indexed.times.to_be_bytes());
    body.push(
        u8::from(point.no_producers) | (u8::from(point.no_transactions) << 1) | (point.epoch_bits() << 2),
    );
}

struct Loaded {
    recorded: BTreeMap<PartitionKey, FlushPoint>,
    length: u64,
    allocated: u64,
}

/// All points up to the first damaged block, and its position. Anything but free space after it is cut off, so that no
/// stale block can follow a new one.
fn load(file: &dyn DiskFile) -> Result<Loaded, DiskError> {
    let mut content = vec![0; usize::try_from(file.length()?).unwrap_or(0)];
    let read = file.read_at(&mut content, 0)?;
    content.truncate(read);
    let Some((recorded, rest)) = decode(&content) else {
        return Ok(Loaded { recorded: BTreeMap::new(), length: 0, allocated: 0 });
    };
    let length = (content.len() - rest.len()) as u64;
    let mut allocated = content.len() as u64;
    if rest.iter().any(|byte| *byte != 0) {
        file.truncate(length)?;
        file.sync_data()?;
        allocated = length;
    }
    Ok(Loaded { recorded, length, allocated })
}

/// The points, and what follows the last whole block. `None` if the head is damaged.
fn decode(content: &[u8]) -> Option<(BTreeMap<PartitionKey, FlushPoint>, &[u8])> {
    let (mut recorded, mut rest) = (BTreeMap::new(), content.strip_prefix(&file_head()[..])?);
    while let Some((block, tail)) = decode_block(rest) {
        recorded.extend(block);
        rest = tail;
    }
    Some((recorded, rest))
}

type Block<'a> = (Vec<(PartitionKey, FlushPoint)>, &'a [u8]);

fn decode_block(bytes: &[u8]) -> Option<Block<'_>> {
    let (head, rest) = bytes.split_at_checked(BLOCK_HEAD_BYTES)?;
    let length = usize::try_from(u32::from_be_bytes(head[..4].try_into().ok()?)).ok()?;
    let stored = u32::from_be_bytes(head[4..].try_into().ok()?);
    let (body, tail) = rest.split_at_checked(length)?;
    // An empty block is what a hole of zeros looks like.
    if length == 0 || length % ENTRY_BYTES != 0 || stored != crc32c(body) {
        return None;
    }
    let mut entries = Vec::new();
    for entry in body.as_chunks::<ENTRY_BYTES>().0 {
        entries.push(decode_entry(entry, entries.last().map(|(_, point)| point))?);
    }
    Some((entries, tail))
}

fn decode_entry(entry: &[u8], previous: Option<&FlushPoint>) -> Option<(PartitionKey, FlushPoint)> {
    let (topic, rest) = entry.split_first_chunk::<16>()?;
    let (partition, rest) = rest.split_first_chunk::<4>()?;
    let (end, rest) = rest.split_first_chunk::<8>()?;
    let (start, rest) = rest.split_first_chunk::<8>()?;
    let (base, rest) = rest.split_first_chunk::<8>()?;
    let (offsets, rest) = rest.split_first_chunk::<4>()?;
    let (times, rest) = rest.split_first_chunk::<4>()?;
    let (offsets, times) = (u32::from_be_bytes(*offsets), u32::from_be_bytes(*times));
    let key = PartitionKey {
        topic: TopicId(Uuid(*topic)),
        partition: PartitionIndex(i32::from_be_bytes(*partition)),
    };
    let point = FlushPoint {
        end: EndOffset(i64::from_be_bytes(*end)),
        start: EndOffset(i64::from_be_bytes(*start)),
        indexed: Indexed { base: i64::from_be_bytes(*base), offsets, times },
        no_producers: rest.first()? & 1 == 1,
        no_transactions: rest.first()? & 2 == 2,
        last_epoch: match rest.first()? >> 2 {
            0 => None,
            WIDE_EPOCH => previous.and_then(|point| point.end.0.try_into().ok()).map(LeaderEpoch),
            bits => Some(LeaderEpoch(i32::from(bits) - 1)),
        },
    };
    Some((key, point))
}
