//! For coordinators: reading a whole partition, and waiting until records are committed.

use crate::scan::CHUNK_BYTES;
use crate::{Replica, Waiter};
use base::{EndOffset, hit};
use cluster::config::TopicConfig;
use seglog::{ReadError, ReadSlice};
use std::sync::Arc;
use wire::ErrorCode;

impl Replica {
    /// The start and the end of the log. Records before the end may not be committed.
    #[must_use]
    pub fn extent(&self) -> (EndOffset, EndOffset) {
        let inner = self.inner();
        (inner.log_start().offset().min(inner.log.end()), inner.log.end())
    }

    /// The same for the records that this replica has on its disk.
    #[must_use]
    pub fn local_extent(&self) -> (EndOffset, EndOffset) {
        let inner = self.inner();
        (inner.log.start(), inner.log.end())
    }

    /// Batches between two offsets, committed or not, about [`CHUNK_BYTES`] at a time. The lock is not held while they are
    /// read.
    ///
    /// # Errors
    /// When the log cannot be read.
    pub fn slice(&self, from: EndOffset, to: EndOffset) -> Result<Option<ReadSlice>, ReadError> {
        self.inner().log.read(from, CHUNK_BYTES, to, true)
    }

    /// The topic's settings.
    #[must_use]
    pub fn config(&self) -> Arc<TopicConfig> {
        self.inner().config.clone()
    }

    /// True if all records before `end` are committed; otherwise `waiter` is notified when they are, or when they may never be.
    ///
    /// # Errors
    /// When this replica is not the leader.
    pub fn is_committed_or_wait(&self, end: EndOffset, waiter: Waiter) -> Result<bool, ErrorCode> {
        let mut inner = self.inner();
        let Some(leader) = inner.role.leader() else { return Err(ErrorCode::NotLeaderOrFollower) };
        let is_committed = leader.high_watermark() >= end;
        if !is_committed {
            hit!(shard_settles);
            inner.waiters.await_commit(end, waiter);
        }
        Ok(is_committed)
    }

    /// Checks whether a coordinator can append: this replica is the leader, and enough replicas are in sync.
    ///
    /// # Errors
    /// Why it cannot.
    pub fn check_appendable(&self) -> Result<(), ErrorCode> {
        let inner = self.inner();
        let leader = inner.role.leader().ok_or(ErrorCode::NotLeaderOrFollower)?;
        if leader.isr_len() < leader.required_isr() {
            return Err(ErrorCode::NotEnoughReplicas);
        }
        Ok(())
    }
}
