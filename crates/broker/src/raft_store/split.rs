//! The file of a node that has found its quorum without committed entries. The node does not start in that quorum again: it would
//! give up the last copy of those entries, or make others do so.

use super::StoreError;
use base::Uuid;
use seglog::disk::Disk;
use seglog::durable::{read_small, write_small};

const FILE: &str = "quorum-split";

fn refusal(evidence: &str) -> String {
    format!(
        "{evidence}: the controllers' disks are older than the cluster, as after a restore from a snapshot. Stop all nodes. Run `ottla cluster recover` \
         on the node with the newest metadata among those that have kept their disks (`--dry-run` shows them), or on a dedicated controller with `--metadata-from THAT_NODE --discard-newer-metadata`. \
         Until then, the file {FILE} keeps this node from starting"
    )
}

/// Returns the reason for the node's exit. Waits for the device.
pub(super) fn write(disk: &dyn Disk, quorum: Uuid, evidence: &str) -> String {
    match write_small(disk, FILE, format!("{quorum} {evidence}\n").as_bytes()) {
        Ok(()) => refusal(evidence),
        Err(error) => {
            format!("{}. It cannot be written, so do not start the node: {error}", refusal(evidence))
        }
    }
}

/// `None` unless the node has found this quorum without committed entries.
pub(super) fn evidence(disk: &dyn Disk, quorum: Uuid) -> Result<Option<String>, StoreError> {
    let content = read_small(disk, FILE)?.unwrap_or_default();
    Ok(String::from_utf8_lossy(&content)
        .strip_prefix(&format!("{quorum} "))
        .map(|it| it.trim_end().to_owned()))
}

/// A recovery or a join gives the node another quorum, which ends the refusal.
pub(super) fn check(disk: &dyn Disk, quorum: Uuid) -> Result<(), StoreError> {
    if read_small(disk, FILE)?.is_none() {
        return Ok(());
    }
    match evidence(disk, quorum)? {
        Some(evidence) => Err(StoreError::Split(refusal(&evidence))),
        None => Ok(disk.remove(FILE)?),
    }
}
