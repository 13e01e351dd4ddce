//! The space that records leave free (rule B10), so that a node whose disk they have filled still starts, serves reads and deletes
//! topics.

use super::LogDir;
use crate::disk::{Disk, DiskError, DiskErrorKind, Operation, held_bytes, reserve_bytes};
use crate::names::PartitionName;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

/// What a write may take beyond its own bytes.
const BLOCK_BYTES: u64 = 4 << 10;

/// How much of the reserve a write may use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Priority {
    /// None of it.
    Records,
    /// Half of it: consumers need their groups, and the ends of transactions.
    Coordination,
    /// All of it.
    Metadata,
}

#[derive(Debug, Default)]
pub(super) struct Reserve {
    is_kept: AtomicBool,
    /// What may be written before the free space is looked at again.
    budget: AtomicU64,
    /// The file system has refused a write for lack of space since [`LogDir::look_for_quota`].
    has_refused: AtomicBool,
    is_over_quota: AtomicBool,
}

/// With less free space than this, a batch of the default maximum size may be refused.
#[must_use]
pub fn full_below(total: u64) -> u64 {
    reserve_bytes(total) + (1 << 20)
}

/// Sets space aside against other programs, if the reserve stays free.
pub(super) fn hold_space(disk: &dyn Disk) {
    let Ok(space) = disk.space() else { return };
    let bytes = held_bytes(space.total);
    if space.free >= reserve_bytes(space.total) + bytes {
        disk.hold_space(bytes);
    }
}

impl Priority {
    pub(crate) fn of(name: &PartitionName) -> Self {
        match name.topic() {
            crate::names::METADATA_TOPIC => Self::Metadata,
            "__consumer_offsets" | "__transaction_state" => Self::Coordination,
            _ => Self::Records,
        }
    }

    /// This one, or `Coordination` if that is higher.
    pub(crate) fn raised(self) -> Self {
        if self == Self::Records { Self::Coordination } else { self }
    }
}

impl Reserve {
    pub(super) fn keep(&self) {
        self.is_kept.store(true, Ordering::Relaxed);
    }

    pub(super) fn is_kept(&self) -> bool {
        self.is_kept.load(Ordering::Relaxed)
    }

    /// Fails like a full disk if a write would take more of the reserve than it may.
    pub(super) fn admit(
        &self,
        disk: &dyn Disk,
        path: &str,
        bytes: u64,
        priority: Priority,
    ) -> Result<(), DiskError> {
        let cost = bytes.saturating_add(BLOCK_BYTES);
        let spend = |budget: u64| budget.checked_sub(cost);
        if !self.is_kept()
            || priority == Priority::Metadata
            || self.budget.try_update(Ordering::Relaxed, Ordering::Relaxed, spend).is_ok()
        {
            return Ok(());
        }
        let Ok(space) = disk.space() else { return Ok(()) };
        let (reserve, left) = (reserve_bytes(space.total), space.free.saturating_sub(cost));
        // Other nodes may share the file system, so the budget is a small part of the reserve.
        self.budget.store(left.saturating_sub(reserve).min(reserve / 16), Ordering::Relaxed);
        if left < if priority == Priority::Records { reserve } else { reserve / 2 } {
            return Err(DiskError::new(DiskErrorKind::NoSpace, Operation::Write, path));
        }
        Ok(())
    }
}

impl LogDir {
    pub(crate) fn note_refusal(&self, error: &DiskError) {
        self.reserve.has_refused.fetch_or(error.kind == DiskErrorKind::NoSpace, Ordering::Relaxed);
    }

    /// True if the file system reports free space, and yet has refused writes since the previous call. Most quotas look like that.
    pub fn look_for_quota(&self) -> bool {
        let has_room = || self.disk.space().is_ok_and(|space| space.free >= full_below(space.total));
        let is_over_quota = self.reserve.has_refused.swap(false, Ordering::Relaxed) && has_room();
        self.reserve.is_over_quota.store(is_over_quota, Ordering::Relaxed);
        is_over_quota
    }

    /// The latest result of [`LogDir::look_for_quota`].
    #[must_use]
    pub fn is_over_quota(&self) -> bool {
        self.reserve.is_over_quota.load(Ordering::Relaxed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::{MemDisk, OpenMode};
    use std::io::IoSlice;

    #[test]
    fn each_priority_stops_at_its_part_of_the_reserve_until_there_is_space_again() {
        const TOTAL: u64 = 20 << 20;
        let (disk, reserve) = (MemDisk::new(), Reserve::default());
        disk.set_capacity(Some(TOTAL));
        reserve.keep();
        let file = disk.open("log", OpenMode::Create).unwrap();
        let fill = |priority| {
            while reserve.admit(&disk, "log", 10_000, priority).is_ok()
                && file.write_at(&mut [IoSlice::new(&[1; 10_000])], file.length().unwrap()).is_ok()
            {
            }
            disk.space().unwrap().free >> 16
        };
        assert_eq!([Priority::Records, Priority::Coordination, Priority::Metadata].map(fill), [16, 8, 0]);
        file.truncate(TOTAL / 2).unwrap();
        assert_eq!(fill(Priority::Records), 16);
    }
}
