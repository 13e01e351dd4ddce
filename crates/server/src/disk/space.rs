//! Warnings before a disk is full, when it is, and when it has failed.

use broker::health::{Check, Finding};
use broker::loggers::NODE;
use broker::{Directory, Shared};
use seglog::dir::full_below;
use std::sync::Arc;
use std::time::Duration;

/// How often the free space is looked at.
const LOOK_EVERY: Duration = Duration::from_secs(2);
/// A disk that was full has space again with this much more.
const MARGIN: u64 = 1 << 20;
const REMEDY: &str = "Delete topics, or enlarge the disk. A lower retention takes effect within log.retention.check.interval.ms";
const REMEDY_WITH_STORE: &str = "Resolve the finding about tiered storage first: the node frees space as soon as it can upload. Otherwise enlarge the disk";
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
        let full = full_below(total) + if before == Self::None { MARGIN } else { 0 };
        let little = if before == Self::Enough { total / 10 } else { total / 8 };
        if free < full {
            Self::None
        } else if free < little && free < ENOUGH {
            Self::Little
        } else {
            Self::Enough
        }
    }

    fn finding(self, disk: &str, free: u64, total: u64, remedy: &str) -> Option<Finding> {
        match self {
            Self::Enough => None,
            Self::Little => Some(Finding::warning(
                format!("{disk} has {} of {} MiB left", free >> 20, total >> 20),
                remedy,
            )),
            Self::None => Some(Finding::fault(
                format!("{disk} is full: producers get errors until there is space again"),
                remedy,
            )),
        }
    }
}

/// Logs each time that a disk gets fuller than before, and refills its reserve.
pub(crate) async fn watch(shared: Arc<Shared>) {
    let all = shared.directories.all();
    let mut rooms = vec![Room::Enough; all.len()];
    loop {
        let remedy = if shared.health.is_store_failing() { REMEDY_WITH_STORE } else { REMEDY };
        let check = |(directory, before)| look_at(directory, all.len() > 1, remedy, before);
        shared.health.set(Check::Disk, all.iter().zip(&mut rooms).filter_map(check));
        tokio::time::sleep(LOOK_EVERY).await;
        shared.keep_disk_reserve();
    }
}

fn look_at(directory: &Directory, has_others: bool, remedy: &str, before: &mut Room) -> Option<Finding> {
    if let Some(why) = directory.failure() {
        return Some(Finding::fault(
            format!("The log directory {} is offline: {why}", directory.path),
            "Repair or replace its disk, or remove it from log.dirs, and restart the node",
        ));
    }
    let disk = if has_others { format!("The disk of {}", directory.path) } else { "The disk".to_owned() };
    let disk = if directory.look_for_quota() { format!("{disk}, or a quota on it,") } else { disk };
    let cluster::load::Room { free, total } = directory.room()?;
    let room = Room::of(free, total, *before);
    let finding = room.finding(&disk, free, total, remedy);
    tell(&disk, room, std::mem::replace(before, room), finding.as_ref());
    finding
}

fn tell(disk: &str, room: Room, before: Room, finding: Option<&Finding>) {
    let text = finding.map(Finding::to_string).unwrap_or_default();
    match (before, room) {
        (Room::Enough | Room::Little, Room::None) => tracing::error!(target: NODE, "{text}"),
        (Room::Enough, Room::Little) => tracing::warn!(target: NODE, "{text}"),
        (Room::None, Room::Little | Room::Enough) => {
            tracing::info!(target: NODE, "{disk} has space again: producers can write")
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
        let full = 257 << 20;
        assert_eq!(Room::of(full - 1, 10 * GIB, Room::Little), Room::None);
        assert_eq!(Room::of(full + 1, 10 * GIB, Room::None), Room::None);
        assert_eq!(Room::of(full + MARGIN, 10 * GIB, Room::None), Room::Little);
    }
}
