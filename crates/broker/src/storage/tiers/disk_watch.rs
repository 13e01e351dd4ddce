//! Tracks how fast the fullest disk with a tiered replica fills.

use crate::job::FullestDisk;
use crate::owner::effects::{Effects, Level};
use crate::storage::partitions::Key;
use base::{Instant, Span};
use std::collections::VecDeque;

/// The period over which the growth of a disk is measured.
const GROWTH_OVER: Span = Span::from_secs(60);

#[derive(Debug, Default)]
pub(super) struct DiskWatch {
    /// Its free bytes, lately.
    free: VecDeque<(Instant, u64)>,
    /// Its size. The growth of another disk is measured anew.
    total: u64,
    pub(super) is_crowded: bool,
    /// Early deletion is logged once, until half of the disk is free again.
    deletes_early: bool,
    /// Since when more of its bytes wait for their upload than it has left, while it fills, and the partition with most of them.
    pub(super) backlog: Option<(Instant, Key)>,
}

impl DiskWatch {
    pub(super) fn note_room(&mut self, disk: FullestDisk, free_percent: u64, now: Instant, fx: &mut Effects) {
        let room = disk.room;
        // The size of a file system that shares a pool varies.
        if std::mem::replace(&mut self.total, room.total).abs_diff(room.total) > room.total / 10 {
            self.free.clear();
        }
        while self.free.pop_front_if(|(at, _)| now.since(*at) > GROWTH_OVER).is_some() {}
        if self.free.back().is_none_or(|(at, _)| now.since(*at) >= Span::from_secs(1)) {
            self.free.push_back((now, room.free.saturating_sub(seglog::dir::full_below(room.total))));
        }
        let (is_short, is_half_full) = (room.percent() < free_percent, room.free < room.total / 2);
        if is_short && !self.deletes_early {
            let text = format!(
                "A disk has less than {free_percent} % free, so tiered topics keep less on it than their local.retention.* asks for"
            );
            fx.log(Level::Warn, text);
        }
        self.deletes_early = is_short || (self.deletes_early && is_half_full);
        self.is_crowded = room.is_crowded() || (self.is_crowded && is_half_full);
        self.note_backlog(disk, now);
    }

    fn note_backlog(
        &mut self,
        FullestDisk { backlog_bytes, furthest_behind, .. }: FullestDisk,
        now: Instant,
    ) {
        let is_filling = |free: u64| free == 0 || self.free.iter().any(|(_, earlier)| *earlier > free);
        let is_too_large =
            self.free.back().is_some_and(|(_, free)| backlog_bytes > *free && is_filling(*free));
        self.backlog = is_too_large.then(|| (self.backlog.map_or(now, |(since, _)| since), furthest_behind));
    }

    /// When the disk is full at its present growth.
    pub(super) fn outlook(&self) -> String {
        let Some(((_, most), (now, free))) =
            self.free.iter().max_by_key(|(_, free)| *free).zip(self.free.back())
        else {
            return String::new();
        };
        let since = self.free.iter().find(|(_, free)| free == most).map_or(*now, |(at, _)| *at);
        match u128::from(*free) * u128::from(now.since(since).as_millis())
            / u128::from(most - free).max(1)
            / 1_000
        {
            _ if *free == 0 => ", and the disk is full".into(),
            _ if most == free => format!(", and the disk has {} MiB left and is not filling", free >> 20),
            seconds @ ..120 => format!(", and the disk is full in about {seconds} seconds"),
            seconds @ ..7_200 => format!(", and the disk is full in about {} minutes", seconds / 60),
            seconds @ ..172_800 => format!(", and the disk is full in about {} hours", seconds / 3_600),
            seconds => format!(", and the disk is full in about {} days", seconds / 86_400),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use base::{PartitionIndex, TopicId, Uuid};
    use cluster::load::Room;

    #[test]
    fn the_outlook_does_not_take_another_disk_for_growth() {
        let (mut watch, mut fx) = (DiskWatch::default(), Effects::default());
        for (second, total, free) in [(0, 100_000, 90_000), (1, 1_000, 600), (2, 999, 590)] {
            let room = Room { total: total << 20, free: (free << 20) + seglog::dir::full_below(total << 20) };
            watch.note_room(
                FullestDisk {
                    room,
                    backlog_bytes: 0,
                    furthest_behind: (TopicId(Uuid::ZERO), PartitionIndex(0)),
                },
                20,
                Instant::ZERO + Span::from_secs(second),
                &mut fx,
            );
        }
        assert_eq!(watch.outlook(), ", and the disk is full in about 59 seconds");
    }
}
