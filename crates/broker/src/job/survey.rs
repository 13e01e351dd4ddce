//! Looks at the log directories: whether they are still there, how full they are, and which replica should leave a crowded one.
//! The same pass reads the traffic of the replicas.

use crate::directories::{Directories, Key};
use crate::node::view::View;
use base::{Instant, Uuid};
use cluster::load::{LARGEST_MAX, Load, Room};
use cluster::traffic::Traffic;
use replica::Replica;
use seglog::dir::{LogDir, full_below};
use std::cmp::Reverse;
use std::sync::Arc;

/// Fewer uploaded bytes than these may be in a segment that stays.
const DROPPABLE_MIN: u64 = 2 << 20;

/// A look at all directories.
#[derive(Debug)]
pub struct Survey {
    pub(crate) view: Arc<View>,
    pub(crate) now: Instant,
    /// The ids of those that take new replicas.
    pub(crate) allowed: Vec<Uuid>,
    /// With less of a disk free, its uploaded segments are deleted.
    pub(crate) free_percent: u64,
}

/// The result of a [`Survey`].
#[derive(Debug)]
pub struct Surveyed {
    /// `None` if the space of no directory is known.
    pub(crate) load: Option<Load>,
    pub(crate) traffic: Traffic,
    /// A directory with replicas has no space for records.
    pub(crate) is_full: bool,
    /// A replica in a crowded directory, and the directory that has room for it.
    pub(crate) relief: Option<(Key, Uuid)>,
}

impl Survey {
    /// Waits for the devices.
    pub(crate) fn run(&self, directories: &Directories) -> Surveyed {
        directories.online().filter(|dir| !directories.is_first(dir)).for_each(|dir| dir.probe());
        let rooms: Vec<_> = directories
            .all()
            .iter()
            .filter_map(|directory| directory.online().zip(directory.room()))
            .collect();
        let usable = || rooms.iter().filter(|((id, _), _)| self.allowed.contains(id));
        let sum = |all: Room, own: Room| Room {
            free: all.free.saturating_add(own.free),
            total: all.total.saturating_add(own.total),
        };
        let mut sizes: Vec<_> =
            self.view.replicas.iter().map(|(key, replica)| (*key, replica.size_bytes())).collect();
        sizes.retain(|(_, bytes)| *bytes > 0);
        sizes.sort_unstable_by_key(|(key, bytes)| (Reverse(*bytes), *key));
        let room_of = |dir: &Arc<LogDir>| {
            rooms.iter().find(|((_, own), _)| Arc::ptr_eq(own, dir)).map(|(_, room)| *room)
        };
        // A disk first drops the segments that are uploaded.
        let drops = |replica: &&Arc<Replica>| {
            let lag = replica.tier_metrics().and_then(|tier| tier.lag_bytes);
            lag.is_some_and(|lag| replica.size_bytes() > lag + DROPPABLE_MIN)
                && room_of(&replica.dir())
                    .is_some_and(|room| room.is_crowded() && room.percent() < self.free_percent)
        };
        let is_dropping = self.view.replicas.values().any(|replica| drops(&replica));
        let relief = sizes.iter().filter(|_| !is_dropping).find_map(|(key, bytes)| {
            let ((target, _), _) =
                usable().filter(|(_, room)| room.has_room_for(*bytes)).max_by_key(|(_, room)| room.free)?;
            room_of(&self.view.replicas.get(key)?.dir())?.is_crowded().then_some((*key, *target))
        });
        sizes.truncate(LARGEST_MAX);
        // A node whose only directory has lost all replicas must not get leaders either.
        let is_used =
            |dir| rooms.len() == 1 || self.view.replicas.values().any(|it| Arc::ptr_eq(&it.dir(), dir));
        let is_full = rooms.iter().any(|((_, dir), room)| room.free < full_below(room.total) && is_used(dir));
        let rates =
            self.view.replicas.iter().map(|(key, replica)| (*key, replica.meter.leader_rate(self.now)));
        Surveyed {
            traffic: Traffic::of(rates, |(topic, index)| self.view.led_replica(topic, index).is_some()),
            load: usable().map(|(_, room)| *room).reduce(sum).map(|room| Load { room, largest: sizes }),
            is_full,
            relief,
        }
    }
}
