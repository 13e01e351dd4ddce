//! A log that was closed by a clean shutdown has no later segment. If it has one, the folder mixes two copies.

use super::data_dir::Bounds;
use super::log;
use crate::import::unverified::Doubt;
use backup::{Outcome, entries, listed, name_of};
use std::path::{Path, PathBuf};

/// The segments after the clean shutdown, and the doubt about them.
pub(crate) fn find(directory: &Path, bounds: &Bounds) -> Outcome<Option<(Vec<PathBuf>, Doubt)>> {
    let first_epoch = log::epochs(directory).ok().and_then(|it| Some(it.starts().first()?.start.0));
    // A log that begins after its supposed end shows that the checkpoint is the outdated part.
    if !bounds.is_closed || first_epoch.unwrap_or(0).max(bounds.start) > bounds.flushed {
        return Ok(None);
    }
    let mut segments = entries(directory)?;
    segments.retain(|path| {
        log::base_offset(path).is_some_and(|base| base >= bounds.flushed) && log::first_header(path).is_some()
    });
    let doubt = Doubt::separable(format!(
        "the segments {} of {}: they follow offset {}, where the log ended at a clean shutdown. Either they or the file {} are left over from another copy in the same folder. If you can, copy the directory again into an empty folder",
        listed(segments.iter().map(|path| name_of(path))),
        directory.display(),
        bounds.flushed,
        seglog::CLEAN_SHUTDOWN_FILE
    ));
    Ok((!segments.is_empty()).then_some((segments, doubt)))
}
