//! Warnings before the disk is full, and when it is.

use broker::Shared;
use broker::loggers::NODE;
use std::sync::Arc;
use std::time::Duration;

/// How often the free space is looked at.
const LOOK_EVERY: Duration = Duration::from_secs(10);
/// With less than this, a write may find no space at any time.
const FULL: u64 = 16 << 20;
/// With more than this there is time, however large the disk is.
const ENOUGH: u64 = 64 << 30;

/// How much room there is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Room {
    Enough,
    /// Less than a tenth of the disk, and less than [`ENOUGH`].
    Little,
    None,
}

impl Room {
    /// There has to be some more than before until a warning is repeated.
    fn of(free: u64, total: u64, before: Self) -> Self {
        let full = if before == Self::None { 2 * FULL } else { FULL };
        let little = if before == Self::Enough { total / 10 } else { total / 8 };
        if free < full {
            Self::None
        } else if free < little && free < ENOUGH {
            Self::Little
        } else {
            Self::Enough
        }
    }
}

/// Logs each time that the disk gets fuller than before.
pub(crate) async fn watch(shared: Arc<Shared>) {
    let mut before = Room::Enough;
    loop {
        if let Some((free, total)) = shared.disk_space() {
            let room = Room::of(free, total, before);
            tell(room, before, free, total);
            before = room;
        }
        tokio::time::sleep(LOOK_EVERY).await;
    }
}

fn tell(room: Room, before: Room, free: u64, total: u64) {
    let (free, total) = (free >> 20, total >> 20);
    match (before, room) {
        (Room::Enough | Room::Little, Room::None) => tracing::error!(
            target: NODE,
            "the disk is full: producers get errors until there is space again. Delete topics, lower their retention, or enlarge the disk"
        ),
        (Room::Enough, Room::Little) => tracing::warn!(
            target: NODE,
            "the disk has {free} of {total} MiB left: delete topics, lower their retention, or enlarge the disk"
        ),
        (Room::None, Room::Little | Room::Enough) => {
            tracing::info!(target: NODE, "the disk has {free} MiB of space again: producers can write");
        }
        (Room::Enough | Room::Little, Room::Enough)
        | (Room::Little, Room::Little)
        | (Room::None, Room::None) => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_warning_is_repeated_only_after_there_was_more_room() {
        const GIB: u64 = 1 << 30;
        assert_eq!(Room::of(GIB, 10 * GIB, Room::Enough), Room::Enough);
        assert_eq!(Room::of(GIB - 1, 10 * GIB, Room::Enough), Room::Little);
        assert_eq!(Room::of(GIB + 1, 10 * GIB, Room::Little), Room::Little);
        assert_eq!(Room::of(2 * GIB, 10 * GIB, Room::Little), Room::Enough);
        assert_eq!(Room::of(FULL - 1, 10 * GIB, Room::Little), Room::None);
        assert_eq!(Room::of(FULL + 1, 10 * GIB, Room::None), Room::None);
        assert_eq!(Room::of(2 * FULL, 10 * GIB, Room::None), Room::Little);
    }
}
