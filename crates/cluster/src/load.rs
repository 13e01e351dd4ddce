//! How full disks are, and which replicas that lets go where. The rules hold between brokers, and between the log directories of one.
//!
//! A disk is relieved below a fifth of free space, and receives replicas down to three tenths. The gap keeps replicas from moving back
//! and forth. Disks that are about equally full, such as those of nodes on one machine, never keep a replica away from each other.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use base::{BrokerId, PartitionIndex, TopicId};

/// In percent of a disk.
const CROWDED_BELOW: u64 = 20;
const ROOMY_FROM: u64 = 30;
const ALIKE_WITHIN: u64 = 5;

/// How many of its largest replicas a broker reports.
pub const LARGEST_MAX: usize = 32;

/// The size of a disk or of several, and their free bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Room {
    /// What can still be written.
    pub free: u64,
    /// The size.
    pub total: u64,
}

/// What a broker reports of its disks.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Load {
    /// All of its log directories together.
    pub room: Room,
    /// Its largest replicas with their bytes, the largest first.
    pub largest: Vec<((TopicId, PartitionIndex), u64)>,
}

/// The reports by broker. Nothing is kept from a broker without one, and nothing is moved to it for its space.
#[derive(Clone, Debug, Default)]
pub struct Loads(pub BTreeMap<BrokerId, Load>);

impl Room {
    /// Whether replicas should move to a disk that has room.
    #[must_use]
    pub fn is_crowded(self) -> bool {
        self.percent() < CROWDED_BELOW
    }

    /// Whether there is enough space left after a replica of this size.
    #[must_use]
    pub fn has_room_for(self, bytes: u64) -> bool {
        self.after(bytes).percent() >= ROOMY_FROM
    }

    const fn after(self, bytes: u64) -> Self {
        Self { free: self.free.saturating_sub(bytes), ..self }
    }

    /// The free share.
    #[must_use]
    pub fn percent(self) -> u64 {
        let percent = (u128::from(self.free) * 100).checked_div(self.total.into());
        percent.map_or(100, |percent| u64::try_from(percent).unwrap_or(100))
    }
}

impl Load {
    /// The size of a replica. One that is not listed is no larger than the smallest that is.
    fn size_of(&self, key: (TopicId, PartitionIndex)) -> u64 {
        let listed = self.largest.iter().find(|(own, _)| *own == key);
        listed.or(self.largest.get(LARGEST_MAX - 1)).map_or(0, |(_, bytes)| *bytes)
    }
}

impl Loads {
    /// Whether a broker is crowded while one of `brokers` has room.
    pub(crate) fn is_avoided(&self, broker: BrokerId, brokers: &[BrokerId]) -> bool {
        self.0.get(&broker).is_some_and(|load| load.room.is_crowded())
            && brokers.iter().any(|other| self.has_room_for(*other, 0))
    }

    pub(crate) fn has_room_for(&self, broker: BrokerId, bytes: u64) -> bool {
        self.0.get(&broker).is_some_and(|load| load.room.has_room_for(bytes))
    }

    /// Whether a replica may move in order to even out the numbers of replicas.
    pub(crate) fn allows(&self, key: (TopicId, PartitionIndex), from: BrokerId, to: BrokerId) -> bool {
        let Some((from, to)) = self.0.get(&from).zip(self.0.get(&to)) else { return true };
        let bytes = from.size_of(key);
        to.room.has_room_for(bytes) || to.room.after(bytes).percent() + ALIKE_WITHIN >= from.room.percent()
    }

    /// Counts a planned move at its target.
    pub(crate) fn plan(&mut self, key: (TopicId, PartitionIndex), from: BrokerId, to: BrokerId) {
        let bytes = self.0.get(&from).map_or(0, |from| from.size_of(key));
        self.0.entry(to).and_modify(|to| to.room = to.room.after(bytes));
    }
}
