//! Faults: crashes, clean shutdowns, broken connections, full, failing, corrupted or slow disks, and clock jumps.

use super::{Event, SLOW, World};
use crate::history::base_name;
use base::{BrokerId, Instant, PartitionIndex, Span};
use seglog::disk::{Disk, Fault, OpenMode, Operation};
use wire::record::{Batch, BatchError, parse_batches};

/// What of a batch's header no checksum covers, in Kafka's format: its base offset and its leader epoch.
const UNCOVERED: [std::ops::Range<u64>; 2] = [0..8, 12..16];
/// The time from the check of a response to its sending, at most.
const CHECKED_WITHIN: Span = Span::from_millis(100);

/// What does not rot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SparedFiles {
    Nothing,
    /// The files that are written to, and those that were until lately.
    Latest,
}

/// A bit that was flipped in a log.
#[derive(Debug)]
pub(super) struct Flip {
    partition: (String, i32),
    path: String,
    bit: u64,
    /// The byte before that.
    sound: u8,
    at: Instant,
}

impl World {
    pub(super) fn fault(&mut self) -> Result<(), String> {
        let mut again = None;
        self.faults += u32::from(!self.calm);
        let is_left_out = self.options.omissions.faults.contains(&self.faults);
        if !self.calm {
            for node in &self.nodes {
                node.disk.set_capacity(None);
                node.disk.set_open_files_max(None);
            }
        }
        if !self.calm && !is_left_out {
            let index = self.some_node();
            if self.is_cluster() && self.rng.chance(1, 2) {
                self.outage();
            } else {
                again = self.fault_of_one(index);
            }
        }
        // In a slow run there is time between faults.
        let delay = again.unwrap_or_else(|| {
            self.rng.between(50, self.swarm.fault_millis_max)
                * u64::from(if self.slowness == SLOW { SLOW.div_ceil(20) } else { 1 })
        });
        self.at(Span::from_millis(delay), Event::Fault);
        Ok(())
    }

    /// Partitions are created too seldom for random faults to meet that, so one in a hundred lone nodes lacks the space.
    pub(super) fn refuse_first_partition(&mut self) {
        if !self.is_cluster() && self.options.seed % 100 == 99 {
            self.nodes[0].is_starved = true;
            // The first directory is that of the metadata log.
            self.nodes[0].disk.inject(Operation::CreateDir, 1, Fault::NoSpace);
        }
    }

    /// Any node; where there is one, nothing is drawn.
    pub(super) fn some_node(&mut self) -> usize {
        if self.nodes.len() == 1 { 0 } else { self.rng.index(self.nodes.len()) }
    }

    /// Injects a fault into one node. Returns the time until the next one in milliseconds, if it is fixed.
    fn fault_of_one(&mut self, index: usize) -> Option<u64> {
        match self.rng.below(16) {
            0..=4 if !self.nodes[index].start_pending => {
                self.report.count("crash between calls");
                self.crash(index);
            }
            5 => self.break_connection(),
            6..=7 => self.stop(index),
            8 => return Some(self.fill_disk(index)),
            9 => {
                // One file's, or that of the whole file system.
                let at = if self.rng.chance(1, 4) { (Operation::SyncFs, 1) } else { (Operation::Sync, 5) };
                self.fail_disk(index, "fsync error", at, Fault::LostSync);
            }
            10 => self.fail_disk(index, "read error", (Operation::Read, 200), Fault::Io),
            11 => {
                self.report.count("slow disk");
                self.nodes[index].slow_until = self.now + Span::from_millis(self.rng.between(50, 1_500));
            }
            // A node that starts has no other clock to compare with: its clock is set by the operator.
            12 if self.nodes[index].booted().is_some() => {
                self.report.count("wall clock jump");
                self.nodes[index].wall_ahead = Span::from_secs(self.rng.between(61, 3_000));
            }
            13 if self.swarm.starves => {
                self.report.count("write without space");
                let skip = self.rng.below(60);
                self.nodes[index].is_starved = true;
                self.nodes[index].disk.inject(Operation::Write, skip, Fault::NoSpace);
            }
            14 if self.swarm.stops => self.stop(index),
            15 if self.rng.chance(1, 2) => return Some(self.use_up_open_files(index)),
            15 => self.use_up_memory(index),
            _ => {}
        }
        None
    }

    /// Until the next fault there is little room; that is soon.
    fn fill_disk(&mut self, index: usize) -> u64 {
        self.report.count("disk full");
        self.nodes[index].is_starved = true;
        let disk = &self.nodes[index].disk;
        let used = Disk::space(disk).map_or(0, |space| space.total - space.free);
        disk.set_capacity(Some(used + self.rng.below(64 << 10)));
        self.rng.between(20, 400)
    }

    /// Until the next fault few files can be opened besides those that are; that is soon.
    fn use_up_open_files(&mut self, index: usize) -> u64 {
        self.report.count("out of open files");
        self.nodes[index].is_starved = true;
        let disk = &self.nodes[index].disk;
        disk.set_open_files_max(Some(disk.open_files() + self.rng.index(5)));
        self.rng.between(20, 400)
    }

    /// Some operations find no memory. No flush is among them: that one would end the node.
    fn use_up_memory(&mut self, index: usize) {
        const STRUCK: [Operation; 8] = [
            Operation::Open,
            Operation::Read,
            Operation::Write,
            Operation::Length,
            Operation::List,
            Operation::CreateDir,
            Operation::Rename,
            Operation::Truncate,
        ];
        self.report.count("out of memory");
        self.nodes[index].is_starved = true;
        for _ in 0..self.rng.between(1, 10) {
            let (operation, skip) = (STRUCK[self.rng.index(STRUCK.len())], self.rng.below(30));
            self.nodes[index].disk.inject(operation, skip, Fault::NoMemory);
        }
    }

    fn fail_disk(&mut self, index: usize, name: &'static str, at: (Operation, u64), fault: Fault) {
        self.report.count(name);
        let skip = self.rng.below(at.1);
        let node = &mut self.nodes[index];
        node.disk_faulted = true;
        node.disk.inject(at.0, skip, fault);
    }

    /// Bits of a partition's files flip under a node that runs. What it writes to is spared: damage there, and a crash before
    /// the flush is on record, look like a torn tail.
    pub(super) fn rot_while_running(&mut self, index: usize) {
        for _ in 0..self.rng.between(1, 3) {
            let before = self.report.faults.get("bit flip").copied();
            self.rot(index, SparedFiles::Latest);
            if self.report.faults.get("bit flip").copied() != before {
                self.report.count("rot under a running node");
            }
        }
    }

    /// A bit of a partition's files flips, all of which was flushed.
    pub(super) fn rot(&mut self, index: usize, spared: SparedFiles) {
        let Some((dir, file)) = self.some_file(index, spared) else { return };
        let path = format!("{dir}/{file}");
        let disk = self.nodes[index].disk.clone();
        let Ok(opened) = disk.open(&path, OpenMode::Read) else { return };
        let mut content = vec![0; usize::try_from(opened.length().unwrap_or(0)).unwrap_or(0)];
        if content.is_empty() || opened.read_at(&mut content, 0) != Ok(content.len()) {
            return;
        }
        // The end is what a start looks at.
        let at_end = self.rng.chance(if self.swarm.flips_at_ends { 9 } else { 5 }, 10);
        let least = if at_end { content.len().saturating_sub(3_000) } else { 0 };
        let at = self.rng.between(least as u64, content.len() as u64 - 1);
        let is_log = file.ends_with(".log");
        if is_log && !is_covered(&content, at) {
            return;
        }
        self.report.count("bit flip");
        if self.is_cluster() {
            self.rotten = Some(index);
            self.trace
                .event(self.now.as_nanos(), "disk", || format!("n{}: {path} is rotten at {at}", index + 1));
        }
        let bit = at * 8 + self.rng.below(8);
        if disk.flip_bit(&path, bit).is_ok()
            && is_log
            && let Some((topic, index)) = dir.rsplit_once('-')
            && let Ok(index) = index.parse()
        {
            // Everything else is derived from the log: its damage must not show.
            self.history.damage((topic.to_owned(), index));
            let sound = content[usize::try_from(at).unwrap_or(0)];
            self.flips.push(Flip { partition: (topic.to_owned(), index), path, bit, sound, at: self.now });
        }
    }

    /// No node sends a batch with a wrong CRC, unless the bit has flipped since the job that checked it.
    pub(super) fn check_sent_batches(&self, batches: &[u8]) -> Result<(), String> {
        let is_corrupt = |batch: Result<Batch<'_>, _>| match batch {
            Ok(batch) => batch.check_crc().is_err(),
            // The last batch may be cut off.
            Err(error) => !matches!(error, BatchError::Truncated { .. }),
        };
        let has_just_flipped = self.flips.last().is_some_and(|flip| self.now.since(flip.at) < CHECKED_WITHIN);
        if !has_just_flipped && parse_batches(batches).any(is_corrupt) {
            return Err("a node sends a corrupt batch".into());
        }
        Ok(())
    }

    /// A damaged replica that cannot be opened stays offline if all others have left the in-sync replicas since. The operator then
    /// restores its files from a backup, as the log says, and restarts the node. True if that was needed.
    pub(super) fn restore_only_copies(&mut self) -> bool {
        let Some(index) = self.rotten else { return false };
        let Some(view) = self.nodes[index].booted().map(broker::Booted::view) else { return false };
        let is_offline = |(name, at): &(String, i32)| {
            let topic = view.image.topic(base_name(name))?;
            let is_closed = !view.replicas.contains_key(&(topic.id, PartitionIndex(*at)));
            Some(
                is_closed
                    && self.is_stuck(name, usize::try_from(*at).ok()?, topic.partition(PartitionIndex(*at))?),
            )
        };
        let disk = &self.nodes[index].disk;
        let mut is_restored = false;
        for Flip { path, bit, sound, .. } in
            self.flips.iter().filter(|flip| is_offline(&flip.partition) == Some(true))
        {
            // The file may have been replaced since.
            let mut byte = [0];
            let read = disk.open(path, OpenMode::Read).and_then(|file| file.read_at(&mut byte, bit / 8));
            let is_flipped = read == Ok(1) && byte[0] ^ sound == 1 << (bit % 8);
            is_restored |= is_flipped && disk.flip_bit(path, *bit).is_ok();
        }
        if is_restored {
            self.crash(index);
        }
        is_restored
    }

    /// A file of records, or of what is derived from them, of some topic of the clients.
    fn some_file(&mut self, index: usize, spared: SparedFiles) -> Option<(String, String)> {
        let disk = self.nodes[index].disk.clone();
        let dirs =
            disk.list("").ok()?.into_iter().filter(|entry| entry.is_dir && entry.name.starts_with('t'));
        let dirs: Vec<_> = dirs.filter(|entry| !entry.name.contains('.')).collect();
        let dir = dirs.get(self.rng.index(dirs.len().max(1)))?.name.clone();
        let is_known = dir.rsplit_once('-').is_some_and(|(topic, part)| {
            self.history.exists(topic) && (!self.is_cluster() || self.may_rot(index, (topic, part)))
        });
        let kinds = [".log", ".log", ".index", ".timeindex", ".snapshot"];
        let kind = kinds[self.rng.index(kinds.len())];
        let files = disk.list(&dir).ok()?.into_iter().filter(|entry| entry.name.ends_with(kind));
        let mut files: Vec<_> = files.collect();
        if spared == SparedFiles::Latest {
            files.truncate(files.len() / 2);
        }
        let at_end = self.swarm.flips_at_ends && self.rng.chance(1, 2);
        let at = if at_end { files.len().saturating_sub(1) } else { self.rng.index(files.len().max(1)) };
        let file = files.get(at)?.name.clone();
        is_known.then_some((dir, file))
    }

    /// True if other nodes have all committed records of a partition, and will keep them. Then the copy on one node per
    /// run may be corrupted.
    fn may_rot(&self, index: usize, (topic, part): (&str, &str)) -> bool {
        let is_alone = self.lost.is_none() && self.rotten.is_none_or(|rotten| rotten == index);
        let own = BrokerId(i32::try_from(index + 1).unwrap_or(0));
        let part = part.parse().map_or(PartitionIndex(-1), PartitionIndex);
        let has_others = |image: std::sync::Arc<cluster::Image>| {
            let state = image.topic(topic).and_then(|topic| topic.partition(part));
            state.is_some_and(|state| state.isr.iter().chain(&state.elr).any(|id| *id != own))
        };
        is_alone
            && self.history.traits(topic).is_flushed
            && self.nodes.iter().filter_map(super::oracle::image_of).all(has_others)
    }

    pub(super) fn break_connection(&mut self) {
        let names: Vec<u64> = self.clients.keys().copied().collect();
        let Some(name) = names.get(self.rng.index(names.len().max(1))).copied() else { return };
        self.report.count("connection broken");
        self.hang_up(name);
    }
}

/// True if a batch's checksum or length detects a change of this byte.
pub(super) fn is_covered(log: &[u8], at: u64) -> bool {
    let mut position = 0;
    for batch in parse_batches(log).map_while(Result::ok) {
        let bytes = batch.header().total_bytes();
        if at < position + bytes {
            return UNCOVERED.iter().all(|range| !range.contains(&(at - position)));
        }
        position += bytes;
    }
    false
}
