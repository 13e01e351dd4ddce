//! Lets another survivor join a recovered quorum. It keeps its replicas and the id of its directory, and gives up its metadata.
//!
//! Its next start is that of a node without a cluster, which only the recovered quorum can admit.

use super::{RecoveryError, StoppedMetadata};
use crate::raft_store::files::{SNAPSHOT_FILE, STATE_FILE};
use crate::raft_store::{StoreError, TOPIC_ID, charter, has_entry, has_log, log_name};
use base::{Uuid, planted};
use quorum::lineage::{self, LogPosition, Relation};
use seglog::stopped::StoppedDir;

/// The change that binds a directory to a recovered quorum.
#[derive(Debug)]
pub struct Rejoin {
    quorum: Uuid,
}

impl Rejoin {
    /// `None` if the directory is a member of that quorum already. Changes nothing.
    ///
    /// # Errors
    /// If the quorum does not replace that of the directory, or lacks some of its metadata and `discards_newer` is false.
    pub fn plan(dir: &StoppedDir, quorum: Uuid, discards_newer: bool) -> Result<Option<Self>, RecoveryError> {
        let promised = charter::read(dir.disk()).ok().flatten().and_then(|file| file.successor);
        if let (Some(promised), false) = (promised, has_entry(dir.disk(), STATE_FILE)?) {
            // An earlier run has given up the metadata.
            return match lineage::relation(quorum, promised) {
                Relation::Same | Relation::Successor | Relation::Sibling => Ok(Some(Self { quorum })),
                Relation::Predecessor | Relation::Unrelated => Err(RecoveryError::OtherCluster),
            };
        }
        let own = StoppedMetadata::read(dir)?;
        if own.image.cluster_id.is_zero() {
            let why = "metadata-snapshot is damaged, so the node's cluster is unknown: start the node with an empty data directory";
            return Err(StoreError::Scan(why.to_owned()).into());
        }
        // Controllers that were restored from a snapshot raise their term with each election, so that proves nothing.
        let kept = LogPosition::kept_by(quorum);
        let may_be_restored =
            own.position.term < kept.term && (own.position.index > kept.index || own.split.is_some());
        match lineage::relation(quorum, own.image.cluster_id) {
            Relation::Same => Ok(None),
            Relation::Predecessor | Relation::Unrelated => Err(RecoveryError::OtherCluster),
            // Both have skipped to the same leader epochs, so replication would not notice that their logs differ.
            Relation::Sibling if own.has_run_since_recovery() => Err(RecoveryError::Diverged),
            Relation::Successor | Relation::Sibling
                if own.position.is_beyond(quorum) && !discards_newer && !planted!(E20) =>
            {
                Err(RecoveryError::Newer { own: own.position, kept })
            }
            Relation::Successor if may_be_restored && !discards_newer => {
                Err(RecoveryError::Conflicting { own: own.position, kept })
            }
            Relation::Successor | Relation::Sibling => Ok(Some(Self { quorum })),
        }
    }

    /// Takes effect when `quorum-state` is removed. From then on the node does not start until the log is set aside too. Waits
    /// for the device.
    ///
    /// # Errors
    /// As the disk. It can then be planned and applied again.
    pub fn apply(self, dir: &mut StoppedDir) -> Result<(), StoreError> {
        let log = log_name()?;
        [SNAPSHOT_FILE, STATE_FILE].iter().try_for_each(|file| dir.save_file(&log, file))?;
        charter::promise_to_join(dir.disk(), dir.identity().directory_id, self.quorum)?;
        if has_entry(dir.disk(), STATE_FILE)? {
            dir.disk().remove(STATE_FILE)?;
        }
        dir.disk().sync_dir("")?;
        if has_log(dir.disk())? {
            dir.discard(&log, TOPIC_ID)?;
        }
        Ok(())
    }
}
