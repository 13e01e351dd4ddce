//! The file of a journal. Its blocks are written directly, and it grows with its first pass.

use super::format::{self, BLOCKS_AT, Block};
use super::{JournalPlan, JournalSizes};
use crate::dir::{LogDir, Priority, Track};
use crate::disk::{DiskError, DiskFile};
use crate::durable::{Replacement, sync_parent};
use crate::names::JOURNAL;
use base::planted;
use std::io::IoSlice;
use std::sync::Arc;

/// A journal takes at most one part in so many of its file system.
const SHARE: u64 = 256;
/// A journal that this limit shrinks gets smaller rounds, so that about this many still fit.
const ROUNDS_MIN: u64 = 8;

#[derive(Debug)]
pub(super) struct JournalFile {
    file: Arc<dyn DiskFile>,
    stamp: u64,
    sizes: JournalSizes,
    /// The position of the next block.
    position: u64,
    /// The length of the file. A write within it changes no metadata, so its flush is faster.
    length: u64,
    /// The memory for a block, with slack for its alignment.
    memory: Vec<u8>,
}

impl JournalFile {
    pub(super) fn create(dir: &LogDir, track: &Track, plan: JournalPlan) -> Result<Self, DiskError> {
        let (disk, JournalPlan { mut sizes, stamp }) = (&*dir.disk, plan);
        if let Some(limit) =
            disk.space().ok().map(|space| space.total / SHARE).filter(|limit| *limit < sizes.file)
        {
            sizes.round = sizes.round.min(limit / ROUNDS_MIN).max(1).next_multiple_of(sizes.alignment);
            sizes.file = limit.max(1).next_multiple_of(sizes.round);
        }
        dir.admit(JOURNAL, BLOCKS_AT + sizes.round, Priority::Records)?;
        track.counted(dir.require_journal_support())?;
        let mut head = format::encode_head(stamp);
        head.resize(index(BLOCKS_AT), 0);
        let new = Replacement::write(disk, JOURNAL, &head)?;
        let file = Arc::clone(new.file());
        file.sync_data().inspect_err(|_| new.drop_file(disk))?;
        new.put_in_place(disk)?;
        track.counted(sync_parent(disk, JOURNAL))?;
        Ok(Self { file, stamp, sizes, position: BLOCKS_AT, length: BLOCKS_AT, memory: Vec::new() })
    }

    pub(super) const fn sizes(&self) -> JournalSizes {
        self.sizes
    }

    /// The bytes that are left for blocks.
    pub(super) const fn room(&self) -> u64 {
        (BLOCKS_AT + self.sizes.file).saturating_sub(self.position)
    }

    /// Writes and flushes a block of `size` bytes, whose entries `fill` adds. If `fill` returns false, nothing is written and the
    /// result is false. Waits for the device.
    pub(super) fn append(
        &mut self,
        (dir, track): (&LogDir, &Track),
        size: u64,
        fill: impl FnOnce(&mut Block<'_>) -> bool,
    ) -> Result<bool, DiskError> {
        let JournalSizes { round, alignment, .. } = self.sizes;
        let size = size.next_multiple_of(alignment);
        let mut end = self.position + size;
        if end > self.length {
            // Zeros follow the block, for later ones to overwrite.
            end = BLOCKS_AT + (end - BLOCKS_AT).next_multiple_of(round);
            dir.admit(JOURNAL, end - self.length, Priority::Records)?;
        }
        let written = index(end - self.position);
        self.memory.resize(self.memory.len().max(written + index(alignment)), 0);
        let start = self.memory.as_ptr().align_offset(index(alignment));
        let mut block = Block::new(&mut self.memory[start..][..written]);
        if !fill(&mut block) {
            return Ok(false);
        }
        self.file.write_direct(&mut [IoSlice::new(block.finish(self.stamp, index(size)))], self.position)?;
        if !planted!(B21) {
            track.counted(self.file.sync_data())?;
        }
        (self.position, self.length) = (self.position + size, self.length.max(end));
        Ok(true)
    }

    /// Invalidates all blocks. Waits for the device.
    pub(super) fn restart(&mut self) -> Result<(), DiskError> {
        (self.stamp, self.position) = (self.stamp.wrapping_add(1), BLOCKS_AT);
        self.file.write_at(&mut [IoSlice::new(&format::encode_head(self.stamp))], 0)?;
        self.file.sync_data()
    }

    pub(super) fn release_memory(&mut self) {
        self.memory = Vec::new();
    }
}

fn index(bytes: u64) -> usize {
    usize::try_from(bytes).expect("a block fits into memory")
}
