//! Checks which topic a partition directory belongs to.
//!
//! The topic's id is in `partition.metadata`. It is written without a flush, because thousands of partitions may be
//! created at once, and becomes durable with the log's first flush. If a directory has no readable id and no recorded
//! flush, its batches have no known topic: they are set aside for the operator, not deleted (rule B11).

use crate::dir::LogDir;
use crate::disk::{Disk, DiskError, DiskFile, OpenMode};
use crate::durable::read_small;
use crate::log::OpenLogError;
use crate::names::{FileKind, PARTITION_METADATA, Stage, parse_segment_file};
use crate::page_cache::write_again;
use crate::text;
use base::{TopicId, hit, planted};
use std::io::IoSlice;
use std::sync::Arc;

/// Compares the directory's topic with the expected one. If the directory has no topic id, it is written, and the
/// batches are kept only if a log of that topic was flushed here. The returned file has to be flushed.
pub(in crate::log) fn claim(
    logs: &LogDir,
    dir: &str,
    topic: TopicId,
    was_flushed: bool,
) -> Result<Option<Arc<dyn DiskFile>>, OpenLogError> {
    let disk = &**logs.disk();
    let path = format!("{dir}/{PARTITION_METADATA}");
    let stored = read_small(disk, &path)?.unwrap_or_default();
    match text::decode_partition_metadata(&stored) {
        // An earlier attempt has written it, and has failed before the first flush.
        Some(found) if found == topic && !was_flushed => {
            let file = disk.open(&path, OpenMode::Write)?;
            write_again(&*file, &stored)?;
            return Ok(Some(file));
        }
        Some(found) if found == topic || planted!(E5) => return Ok(None),
        Some(found) => return Err(OpenLogError::WrongTopic { found }),
        None => {}
    }
    if !was_flushed && has_batches(disk, dir)? {
        hit!(stray_set_aside);
        logs.set_aside(dir, topic)?;
        disk.create_dir(dir)?;
    }
    let file = disk.open(&path, OpenMode::Replace)?;
    let text = text::encode_partition_metadata(topic);
    file.write_at(&mut [IoSlice::new(text.as_bytes())], 0)?;
    Ok(Some(file))
}

fn has_batches(disk: &dyn Disk, dir: &str) -> Result<bool, DiskError> {
    for entry in disk.list(dir)? {
        if let Some((_, FileKind::Log, Stage::Live)) = parse_segment_file(&entry.name)
            && disk.open(&format!("{dir}/{}", entry.name), OpenMode::Read)?.length()? > 0
        {
            return Ok(true);
        }
    }
    Ok(false)
}
