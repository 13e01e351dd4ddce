//! Bits flip in the files of a single node. The operator repairs it, and only the records of the damaged batches may be lost.

use super::ledger::values_of;
use super::{Disaster, World, examine, text};
use crate::history::Partition;
use crate::world::faults::is_covered;
use broker::StoppedMetadata;
use seglog::disk::Disk;
use seglog::durable::read_small;
use wire::record::parse_batches;

const METADATA_LOG: &str = "__cluster_metadata-0";
/// The bytes of a small file that have its version. Damage there passes for a later release, and is not repaired.
const VERSION: std::ops::Range<u64> = 4..8;

impl Disaster {
    /// Twice, because a repair also has to work on what an earlier one has left.
    pub(super) fn damage_and_repair(&mut self) -> Result<(), String> {
        for _ in 0..2 {
            // Damage beyond the flush point passes for the torn end of a crash, so the node shuts down cleanly.
            self.stop_all()?;
            self.start(0);
            self.until(World::unsettled)?;
            self.audit()?;
            self.world.nodes[0].is_held = true;
            self.world.stop_cleanly(0);
            let ends: Vec<_> =
                self.ledger.records.values().map(|values| values.keys().next_back().copied()).collect();
            for _ in 0..self.rng.between(1, 4) {
                self.damage()?;
            }
            self.repair()?;
            self.pass(super::Span::from_secs(1))?;
            self.start(0);
            self.until(World::unsettled)?;
            for (partition, last) in self.ledger.partitions().iter().zip(ends) {
                let offset =
                    self.insist(&format!("a write to {partition:?}"), |this| this.write(partition))?;
                if Some(offset) <= last {
                    return Err(format!("{partition:?}: offset {offset} is used again"));
                }
            }
            self.use_coordinators()?;
            self.work_with_faults(2_000)?;
        }
        self.stop_all()?;
        self.start(0);
        self.until(World::unsettled)?;
        self.audit().map(drop)
    }

    fn damage(&mut self) -> Result<(), String> {
        let partitions = self.ledger.partitions();
        let partition = &partitions[self.rng.index(partitions.len())];
        match self.rng.below(6) {
            0 => self.damage_file("quorum-state"),
            1 => self.damage_file("metadata-snapshot"),
            2 | 3 => self.damage_log(METADATA_LOG, None),
            _ => self.damage_log(&format!("{}-{}", partition.0, partition.1), Some(partition)),
        }
    }

    fn damage_file(&mut self, file: &'static str) -> Result<(), String> {
        let disk = &self.world.nodes[0].disk;
        let at = self.rng.below(read_small(disk, file).map_err(text)?.unwrap_or_default().len() as u64);
        if VERSION.contains(&at) {
            return Ok(());
        }
        self.world.report.count(file);
        disk.flip_bit(file, at * 8 + self.rng.below(8)).map_err(text)
    }

    /// Flips a bit that a checksum or a length covers, often in the last batch. The records of its batch leave the ledger.
    fn damage_log(&mut self, dir: &str, partition: Option<&Partition>) -> Result<(), String> {
        let disk = &self.world.nodes[0].disk;
        let mut files = disk.list(dir).map_err(text)?;
        files.retain(|file| file.name.ends_with(".log"));
        let is_at_end = self.rng.chance(1, 3);
        let file = if is_at_end { files.last() } else { files.get(self.rng.index(files.len().max(1))) };
        let Some(path) = file.map(|file| format!("{dir}/{}", file.name)) else { return Ok(()) };
        let content = read_small(disk, &path).map_err(text)?.unwrap_or_default();
        let length = content.len() as u64;
        let at = length.saturating_sub(1 + self.rng.below(if is_at_end { 40 } else { length.max(1) }));
        // After an earlier flip in a length, the batches of the file are unknown.
        let batches: Vec<_> = parse_batches(&content).map_while(Result::ok).collect();
        if !is_covered(&content, at) || batches.iter().any(|batch| batch.check_crc().is_err()) {
            return Ok(());
        }
        let mut end = 0;
        let struck = batches.iter().find(|batch| {
            end += batch.header().total_bytes();
            at < end
        });
        if let Some((values, batch)) =
            partition.and_then(|partition| self.ledger.records.get_mut(partition)).zip(struck)
        {
            let lost = values_of(batch);
            values.retain(|offset, _| !lost.contains_key(offset));
        }
        self.world.report.count(if partition.is_some() { "batch damaged" } else { "metadata entry damaged" });
        disk.flip_bit(&path, at * 8 + self.rng.below(8)).map_err(text)
    }

    /// The steps of `ottla storage repair`.
    fn repair(&mut self) -> Result<(), String> {
        self.offline(0, |this, dir| {
            let (metadata, logs) = (StoppedMetadata::read(dir).map_err(text)?, examine(dir)?);
            logs.iter()
                .filter(|log| !log.losses.is_empty())
                .try_for_each(|log| dir.repair(log))
                .map_err(text)?;
            match (metadata.is_damaged(), metadata.is_alone()) {
                (false, _) if metadata.log.losses.is_empty() => Ok(()),
                (false, _) => dir.repair(&metadata.log).map_err(text),
                (true, true) => {
                    metadata.plan(&logs, this.rng.uuid(), this.world.wall().wall).apply(dir).map_err(text)
                }
                (true, false) => Err("the metadata of a single node are not repaired".to_owned()),
            }
        })
    }
}
