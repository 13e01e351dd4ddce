//! Recognises a data directory of Apache Kafka without changing it.
//!
//! Both brokers name most of their files alike, but cannot read each other's metadata. A node would take Kafka's
//! partitions for strays, and leave the directory unusable for Kafka.

use crate::disk::{DirEntry, Disk, DiskError};
use crate::names::{self, PartitionName};

/// Files of Kafka's. Where a node has them too, it writes them after [`names::FORMAT`].
const KAFKA_FILES: [&str; 5] = [
    names::META_PROPERTIES,
    "bootstrap.checkpoint",
    names::CLEAN_SHUTDOWN,
    names::RECOVERY_POINTS,
    names::HIGH_WATERMARKS,
];
const METADATA_LOG: &str = "__cluster_metadata-0";
/// Kafka keeps this file in the directory of its metadata log; ours is in the root.
const QUORUM_STATE: &str = "quorum-state";

/// The path of a file that shows the root of `disk` to be a data directory of Kafka, if there is one.
///
/// # Errors
/// As the disk.
pub fn find_kafka_file(disk: &dyn Disk) -> Result<Option<String>, DiskError> {
    let entries = disk.list("")?;
    // Earlier releases added their files to such a directory before they failed to read its metadata log.
    if has(&entries, METADATA_LOG) && has(&disk.list(METADATA_LOG)?, QUORUM_STATE) {
        return Ok(Some(format!("{METADATA_LOG}/{QUORUM_STATE}")));
    }
    if has(&entries, names::FORMAT) || has(&entries, names::FLUSH_POINTS) {
        return Ok(None);
    }
    if let Some(name) = KAFKA_FILES.into_iter().find(|name| has(&entries, name)) {
        return Ok(Some(name.into()));
    }
    for partition in
        entries.iter().filter(|entry| entry.is_dir && PartitionName::parse(&entry.name).is_some())
    {
        if has(&disk.list(&partition.name)?, names::LEADER_EPOCHS) {
            return Ok(Some(format!("{}/{}", partition.name, names::LEADER_EPOCHS)));
        }
    }
    Ok(None)
}

fn has(entries: &[DirEntry], name: &str) -> bool {
    entries.iter().any(|entry| entry.name == name)
}
