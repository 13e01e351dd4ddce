//! Warnings before the disk is full, and when it is.

use broker::Shared;
use broker::health::{Check, Finding};
use broker::loggers::NODE;
use seglog::dir::reserve_bytes;
use std::sync::Arc;
use std::time::Duration;

/// How often the free space is looked at.
const LOOK_EVERY: Duration = Duration::from_secs(2);
/// With less than this beside the reserve, a batch may find no space.
const FULL: u64 = 1 << 20;
const REMEDY: &str = "Delete topics, lower their retention, or enlarge the disk";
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
        let full = reserve_bytes(total) + if before == Self::None { 2 * FULL } else { FULL };
        let little = if before == Self::Enough { total / 10 } else { total / 8 };
        if free < full {
            Self::None
        } else if free < little && free < ENOUGH {
            Self::Little
        } else {
            Self::Enough
        }
    }

    fn finding(self, free: u64, total: u64) -> Option<Finding> {
        match self {
            Self::Enough => None,
            Self::Little => Some(Finding::warning(
                format!("The disk has {} of {} MiB left", free >> 20, total >> 20),
                REMEDY,
            )),
            Self::None => Some(Finding::fault(
                "The disk is full: producers get errors until there is space again",
                REMEDY,
            )),
        }
    }
}

/// Logs each time that the disk gets fuller than before.
pub(crate) async fn watch(shared: Arc<Shared>) {
    let mut before = Room::Enough;
    loop {
        if let Some((free, total)) = shared.disk_space() {
            let room = Room::of(free, total, before);
            let finding = room.finding(free, total);
            tell(room, before, finding.as_ref());
            shared.health.set(Check::Disk, finding);
            before = room;
        }
        tokio::time::sleep(LOOK_EVERY).await;
    }
}

fn tell(room: Room, before: Room, finding: Option<&Finding>) {
    let text = finding.map(Finding::to_string).unwrap_or_default();
    match (before, room) {
        (Room::Enough | Room::Little, Room::None) => tracing::error!(target: NODE, "{text}"),
        (Room::Enough, Room::Little) => tracing::warn!(target: NODE, "{text}"),
        (Room::None, Room::Little | Room::Enough) => {
            tracing::info!(target: NODE, "The disk has space again: producers can write")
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
        let full = (256 << 20) + FULL;
        assert_eq!(Room::of(full - 1, 10 * GIB, Room::Little), Room::None);
        assert_eq!(Room::of(full + 1, 10 * GIB, Room::None), Room::None);
        assert_eq!(Room::of(full + FULL, 10 * GIB, Room::None), Room::Little);
    }
}
