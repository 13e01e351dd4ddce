//! Removes the files of deleted segments and topics when their delay is over, or their disk is short of space.

use crate::node::directories::Directories;
use crate::node::effects::{Level, LogLine};
use base::Now;
use seglog::disk::DiskError;

/// Also saves the list of deleted topics. Waits for the devices.
pub(super) fn run(directories: &Directories, now: Now) -> Vec<LogLine> {
    let mut lines = Vec::new();
    let left = |error: DiskError| LogLine {
        level: Level::Error,
        text: format!("Deleted files are left for the next start: {error}"),
    };
    lines.extend(directories.online().filter_map(|dir| dir.purge_segments(now.mono).err()).map(left));
    for removal in directories.take_replaced(|_, dir| dir.is_short_of_space()) {
        let text = format!("{} is removed early, because the disk is short of space", removal.path());
        lines.push(LogLine { level: Level::Warn, text });
        lines.extend(removal.run().err().map(left));
    }
    while let Some((topic, removals)) = directories.expire_one(now.wall) {
        if topic.expires_at_ms > now.wall.0 && !removals.is_empty() {
            let text = format!(
                "The files of the deleted topic {} are removed early, because the disk is short of space",
                topic.name
            );
            lines.push(LogLine { level: Level::Warn, text });
        }
        lines.extend(removals.iter().filter_map(|removal| removal.run().err()).map(left));
    }
    // The next purge tries again, unless the error has fenced the directory.
    let _unsaved = directories.save_trash();
    lines
}
