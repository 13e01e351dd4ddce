//! Looks at the log directories: whether they are still there, how full they are, and which replica should leave a crowded one.

use crate::node::directories::{Directories, Key};
use crate::node::view::Replicas;
use base::Uuid;
use cluster::load::{LARGEST_MAX, Load, Room};
use seglog::dir::LogDir;
use std::cmp::Reverse;
use std::sync::Arc;

/// A look at all directories.
#[derive(Debug)]
pub struct Survey {
    pub(crate) replicas: Replicas,
    /// The ids of those that take new replicas.
    pub(crate) allowed: Vec<Uuid>,
}

/// The result of a [`Survey`].
#[derive(Debug)]
pub struct Surveyed {
    /// `None` if the space of no directory is known.
    pub(crate) load: Option<Load>,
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
            self.replicas.iter().map(|(key, replica)| (*key, replica.size_bytes())).collect();
        sizes.retain(|(_, bytes)| *bytes > 0);
        sizes.sort_unstable_by_key(|(key, bytes)| (Reverse(*bytes), *key));
        let is_crowded = |dir: &Arc<LogDir>| {
            rooms.iter().any(|((_, own), room)| Arc::ptr_eq(own, dir) && room.is_crowded())
        };
        let relief = sizes.iter().find_map(|(key, bytes)| {
            let ((target, _), _) =
                usable().filter(|(_, room)| room.has_room_for(*bytes)).max_by_key(|(_, room)| room.free)?;
            is_crowded(&self.replicas.get(key)?.dir()).then_some((*key, *target))
        });
        sizes.truncate(LARGEST_MAX);
        Surveyed {
            load: usable().map(|(_, room)| *room).reduce(sum).map(|room| Load { room, largest: sizes }),
            relief,
        }
    }
}
