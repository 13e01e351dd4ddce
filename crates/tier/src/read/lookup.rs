//! Finds records in a tier by offset or by time. A lookup never waits: it queues what it lacks, and is repeated.

use crate::format::manifest::{Entry, Manifest, after, before};
use crate::format::names::TierPartition;
use crate::format::object::{Block, Footer};
use crate::read::cache::{Cache, RUN_BYTES_MAX, Stop};
use crate::store::request::{Answer, Task};
use base::{EndOffset, Instant, LastOffset, Timestamp, planted};
use bytes::Bytes;
use cluster::tier::{ObjectName, TierPoint};
use seglog::disk::BufferFile;
use seglog::{AbortedTransaction, ReadSlice, RecordCodec, SliceEnd, TimeHit, batch_times};
use std::ops::Range;
use std::sync::Arc;
use wire::record::{BatchHeader, parse_batches};

/// What an object counts as at least, so that a run of small ones is not prefetched all at once.
const OBJECT_COST_MIN: u64 = 512 << 10;
/// A window is requested in at least so many runs of blocks, so that several requests are in flight.
const RUNS_PER_WINDOW: u64 = 8;

/// One reader's view of a tier.
pub struct Lookup<'a, W> {
    /// The cache of the node.
    pub cache: &'a mut Cache<W>,
    /// The partition.
    pub place: TierPartition,
    /// Its committed point.
    pub point: &'a TierPoint,
    /// The manifest that the replica has in memory.
    pub manifest: Option<&'a Arc<Manifest>>,
    /// The waiter to notify when a [`Stop::Pending`] download completes.
    pub waiter: Option<W>,
}

/// Batches of one block.
#[derive(Debug)]
pub struct Found {
    /// The batches, in a file that is the block.
    pub slice: ReadSlice,
    /// The size of the block.
    pub size: u64,
    /// The aborted transactions among them.
    pub aborted: Vec<AbortedTransaction>,
}

/// Decides by its greatest timestamp and its first offset whether a search looks into a page, an object or a block.
type Descends<'f> = &'f mut dyn FnMut(Timestamp, EndOffset) -> bool;

impl<W: Copy + Ord> Lookup<'_, W> {
    fn get(&mut self, task: Task, is_demanded: bool) -> Result<Answer, Stop> {
        self.cache.get(self.place, task, self.waiter, is_demanded)
    }

    /// The committed manifest.
    ///
    /// # Errors
    /// Until it is in memory.
    pub fn manifest(&mut self) -> Result<Arc<Manifest>, Stop> {
        if let Some(held) = self.manifest.filter(|held| held.name == self.point.manifest) {
            return Ok(held.clone());
        }
        let name = self.point.manifest.ok_or(Stop::Failed)?;
        let Answer::Manifest(manifest) = self.get(Task::ReadManifest(name), true)? else {
            return Err(Stop::Failed);
        };
        Ok(manifest)
    }

    fn page(&mut self, page: &Entry, is_demanded: bool) -> Result<Arc<Vec<Entry>>, Stop> {
        let Answer::Page(entries) = self.get(Task::ReadPage(*page), is_demanded)? else {
            return Err(Stop::Failed);
        };
        Ok(entries)
    }

    fn footer(&mut self, entry: &Entry, is_demanded: bool) -> Result<Arc<Footer>, Stop> {
        let Answer::Footer(footer) = self.get(Task::ReadFooter(*entry), is_demanded)? else {
            return Err(Stop::Failed);
        };
        Ok(footer)
    }

    fn block(&mut self, entry: &Entry, block: &Block) -> Result<Bytes, Stop> {
        let Answer::Blocks(mut blocks) = self.get(Task::ReadBlocks(*entry, vec![*block]), true)? else {
            return Err(Stop::Failed);
        };
        blocks.pop().and_then(Result::ok).ok_or(Stop::Failed)
    }

    /// The first object that ends after an offset. So a reader goes on after a gap.
    fn entry(&mut self, manifest: &Manifest, offset: EndOffset, is_demanded: bool) -> Result<Entry, Stop> {
        let found = match after(&manifest.pages, offset).first() {
            Some(page) => after(&self.page(page, is_demanded)?, offset).first().copied(),
            None => after(&manifest.entries, offset).first().copied(),
        };
        found.ok_or(Stop::Failed)
    }

    /// The first block that ends after an offset, with its object.
    fn locate(
        &mut self,
        manifest: &Manifest,
        offset: EndOffset,
    ) -> Result<(Entry, Arc<Footer>, Block), Stop> {
        let entry = self.entry(manifest, offset, true)?;
        let footer = self.footer(&entry, true)?;
        let block = *footer.blocks.iter().find(|block| block.end > offset).ok_or(Stop::Failed)?;
        Ok((entry, footer, block))
    }

    /// The header of the first batch that ends after an offset below the tier end.
    ///
    /// # Errors
    /// Until its block is in memory.
    pub fn header_at(&mut self, offset: EndOffset) -> Result<Option<BatchHeader>, Stop> {
        let manifest = self.manifest()?;
        let (entry, _, block) = self.locate(&manifest, offset)?;
        let content = self.block(&entry, &block)?;
        self.cache.consumed(self.place, entry.name, block.position);
        let mut headers = parse_batches(&content).map_while(Result::ok).map(|batch| *batch.header());
        Ok(headers.find(|header| header.end_offset() > offset))
    }

    /// Downloads the block at an offset again if it still depends on this page or object. False if it does not.
    fn retry(&mut self, name: ObjectName, offset: EndOffset) -> Result<bool, Stop> {
        let manifest = self.manifest()?;
        let is_page = after(&manifest.pages, offset).first().is_some_and(|page| page.name == name);
        if !is_page && self.entry(&manifest, offset, true)?.name != name {
            return Ok(false);
        }
        self.header_at(offset).map(|_| true)
    }

    /// The last object that ends at or before an offset, or the sums of its page.
    fn last_before(&mut self, manifest: &Manifest, offset: EndOffset) -> Result<Option<Entry>, Stop> {
        let within = match after(&manifest.pages, offset).first() {
            Some(page) => before(&self.page(page, true)?, offset).last().copied(),
            None => before(&manifest.entries, offset).last().copied(),
        };
        Ok(within.or(before(&manifest.pages, offset).last().copied()))
    }

    /// Where the log has to be cut if its records from `diverges_at` on are replaced: at the end of an object, and before every
    /// uploaded transaction whose marker may be among them, because a footer says whether it was aborted.
    ///
    /// # Errors
    /// Until the pages around that offset are in memory.
    pub fn cut_for(&mut self, diverges_at: EndOffset) -> Result<EndOffset, Stop> {
        let manifest = self.manifest()?;
        let last = self.last_before(&manifest, diverges_at)?;
        let settled_to =
            last.map_or(EndOffset::ZERO, |last| if planted!(T21) { last.end } else { last.settled_to });
        if settled_to >= self.point.end {
            return Ok(diverges_at);
        }
        Ok(self.last_before(&manifest, settled_to)?.map_or(EndOffset::ZERO, |last| last.end))
    }

    /// The batches from the start of `offsets` on that end within them. `None` if not even one does, or fits.
    ///
    /// # Errors
    /// Until their block is in memory.
    pub fn read(
        &mut self,
        offsets: Range<EndOffset>,
        bytes_max: u64,
        whole_batch: bool,
    ) -> Result<Option<Found>, Stop> {
        let (manifest, from) = (self.manifest()?, offsets.start);
        let (entry, footer, block) = self.locate(&manifest, from)?;
        if planted!(T9) && block.first > from {
            return Ok(None);
        }
        let content = self.block(&entry, &block)?;
        let (mut position, mut length, mut first, mut to) = (0, 0, None, from);
        for header in parse_batches(&content).map_while(Result::ok).map(|batch| *batch.header()) {
            let fits = length + header.total_bytes() <= bytes_max || (length == 0 && whole_batch);
            if header.end_offset() <= from {
                position += header.total_bytes();
            } else if fits && header.end_offset() <= offsets.end {
                (length, first, to) =
                    (length + header.total_bytes(), first.or(Some(header)), header.end_offset());
            } else {
                break;
            }
        }
        let Some(first) = first else { return Ok(None) };
        if to == block.end {
            self.cache.consumed(self.place, entry.name, block.position);
        }
        if let Some(waiter) = self.waiter {
            let window = self.cache.advance((self.place, waiter), (from, to), length);
            let _until_a_page_arrives = self.prefetch(&manifest, block.end, window);
        }
        let aborted =
            footer.aborted().filter(|it| it.marker.0 >= first.base_offset && it.first.0 < to.0).collect();
        let (file, base) = (Arc::new(BufferFile(content)), LastOffset(first.base_offset));
        let slice = ReadSlice {
            file,
            position,
            length,
            base,
            end: SliceEnd::Boundary,
            begins_empty: first.record_count == 0,
            unchecked: None,
        };
        Ok(Some(Found { slice, size: block.bytes, aborted }))
    }

    /// Requests the runs of blocks that begin in a window, and the footers up to one object beyond it.
    fn prefetch(&mut self, manifest: &Manifest, mut from: EndOffset, window: u64) -> Result<(), Stop> {
        let run_bytes = (window / RUNS_PER_WINDOW).next_power_of_two().min(RUN_BYTES_MAX);
        let mut left = Some(window.saturating_sub(run_bytes)).filter(|window| *window > 0);
        while let Some(budget) = left.filter(|_| from < self.point.end) {
            let (entry, mut bytes) = (self.entry(manifest, from, false)?, 0);
            match self.footer(&entry, false) {
                Ok(footer) => {
                    let ahead = &footer.blocks[footer.blocks.partition_point(|block| block.end <= from)..];
                    for run in
                        ahead.chunk_by(|one, next| one.position / run_bytes == next.position / run_bytes)
                    {
                        for block in run.iter().filter(|_| bytes < budget) {
                            let _pending = self.get(Task::ReadBlocks(entry, vec![*block]), false);
                        }
                        bytes += run.iter().map(|block| block.bytes).sum::<u64>();
                    }
                }
                Err(_) => bytes = entry.bytes,
            }
            (from, left) =
                (entry.end, (budget > 0).then(|| budget.saturating_sub(bytes.max(OBJECT_COST_MIN))));
        }
        Ok(())
    }

    /// The first block within `offsets` that a search descends to, with its end.
    fn descend(
        &mut self,
        offsets: &Range<EndOffset>,
        descends: Descends<'_>,
    ) -> Result<Option<(Bytes, EndOffset)>, Stop> {
        let manifest = self.manifest()?;
        for page in after(&manifest.pages, offsets.start).iter().take_while(|page| page.first < offsets.end) {
            if descends(page.greatest, page.first) {
                let entries = self.page(page, true)?;
                if let Some(found) = self.descend_objects(&entries, offsets, descends)? {
                    return Ok(Some(found));
                }
            }
        }
        self.descend_objects(&manifest.entries, offsets, descends)
    }

    fn descend_objects(
        &mut self,
        entries: &[Entry],
        offsets: &Range<EndOffset>,
        descends: Descends<'_>,
    ) -> Result<Option<(Bytes, EndOffset)>, Stop> {
        for entry in after(entries, offsets.start).iter().take_while(|entry| entry.first < offsets.end) {
            if !descends(entry.greatest, entry.first) {
                continue;
            }
            let footer = self.footer(entry, true)?;
            let mut blocks =
                footer.blocks.iter().filter(|block| block.end > offsets.start && block.first < offsets.end);
            if let Some(block) = blocks.find(|block| descends(block.greatest, block.first)) {
                let content = self.block(entry, block)?;
                self.cache.consumed(self.place, entry.name, block.position);
                return Ok(Some((content, block.end)));
            }
        }
        Ok(None)
    }

    /// The next block within `offsets` that may have a record that is not older than `target`, with its end.
    ///
    /// # Errors
    /// Until it is in memory.
    pub fn block_since(
        &mut self,
        offsets: &Range<EndOffset>,
        target: Timestamp,
    ) -> Result<Option<(Bytes, EndOffset)>, Stop> {
        if self.point.greatest < target || offsets.is_empty() {
            return Ok(None);
        }
        self.descend(offsets, &mut |greatest, _| greatest >= target)
    }

    /// The greatest timestamp from the start of `offsets` on. The sums of what lies partly before it do not count, so it also
    /// returns the block in which that offset lies.
    ///
    /// # Errors
    /// Until that is in memory.
    pub fn greatest(&mut self, offsets: &Range<EndOffset>) -> Result<(Timestamp, Option<Bytes>), Stop> {
        let (mut whole, mut from, mut partial) = (Timestamp::NONE, offsets.start, None);
        loop {
            let mut descends = |greatest: Timestamp, first: EndOffset| {
                whole = if first < from { whole } else { whole.max(greatest) };
                first < from
            };
            let Some((content, end)) = self.descend(&(from..offsets.end), &mut descends)? else {
                return Ok((whole, partial));
            };
            (from, partial) = (end, Some(content));
        }
    }
}

/// Repeats the failed reads that are due. `point_of` returns the point of a partition on this node.
pub fn retry_failed_reads<W: Copy + Ord>(
    cache: &mut Cache<W>,
    now: Instant,
    point_of: impl Fn(TierPartition) -> Option<TierPoint>,
) {
    for (key @ (place, name, _), offset) in cache.failures.due(now) {
        let Some(point) = point_of(place) else { continue };
        let mut lookup = Lookup { cache, place, point: &point, manifest: None, waiter: None };
        if lookup.retry(name, offset.max(point.start)) == Ok(false) {
            cache.failures.0.remove(&key);
        }
    }
}

/// Visits the records of a block from an offset on that are not older than `since`, as long as `visit` returns true.
pub fn block_times(
    block: &[u8],
    from: EndOffset,
    since: Timestamp,
    codec: &dyn RecordCodec,
    mut visit: impl FnMut(TimeHit) -> bool,
) {
    let mut goes_on = true;
    for batch in parse_batches(block).map_while(Result::ok) {
        if goes_on && (batch.header().max_timestamp >= since.0 || seglog::is_untimed(batch.header())) {
            batch_times(&batch, from, codec, |hit| {
                goes_on = goes_on && (hit.timestamp < since || visit(hit))
            });
        }
    }
}
