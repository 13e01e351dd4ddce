//! Copying a partition from another cluster: its batches keep their offsets, and nobody else writes.
//!
//! The topic's settings say whether it is a copy. They are checked with the lock held, so that no record is copied after
//! clients may write, and no client writes before.

use super::refusal::refusal;
use crate::background::Need;
use crate::{Acks, Appended, Inner, Opening, ProduceError, Replica, TrimError, Waiter, not_leader};
use base::{EndOffset, LastOffset, LeaderEpoch, Now, ProducerId, planted};
use cluster::config::{Cut, Durability, Mirroring, TopicConfig};
use seglog::disk::DiskError;
use seglog::{Log, OpenLogError, Origin, ReadError};
use std::collections::BTreeMap;
use wire::ErrorCode;
use wire::record::{BatchError, BatchHeader, CheckedBatches, EndTxn, EndTxnMarker, forget_producers};

impl Replica {
    /// Appends batches of another cluster. The first ones may be in the log already, and are compared with it. Returns the end
    /// of the log as the base of the append.
    ///
    /// # Errors
    /// When the topic is no copy, the batches do not continue the log, or the replica cannot append them.
    pub fn copy(&self, records: &[u8], now: Now, waiter: Waiter) -> Result<Appended, ProduceError> {
        // The CRC is checked without the lock.
        let batches = CheckedBatches::from_leader(records, EndOffset::ZERO)?;
        let batches = batches.ok_or(BatchError::NotOneBatch { found: 0 })?;
        let mut inner = self.inner();
        inner.check_isr(Acks::All)?;
        inner.check_mirroring(Mirroring::Copies)?;
        let (known, new) = batches.split_at(inner.log.end());
        if let Some(known) = known {
            inner.compare(&known)?;
        }
        match new {
            Some(new) => inner.append_copy(&new, now, waiter),
            None => Ok(inner.append_nothing(waiter)),
        }
    }

    /// Aborts the transactions that are open in the copy, and forgets its producers, whose ids belong to another cluster. May be
    /// repeated. Afterwards the topic can become an ordinary one. The base of the append is the end of the copied records.
    ///
    /// # Errors
    /// When the topic's settings do not end the copying, or the replica cannot append.
    pub fn end_copying(&self, now: Now, waiter: Waiter) -> Result<Appended, ProduceError> {
        let mut inner = self.inner();
        inner.check_isr(Acks::All)?;
        inner.check_mirroring(Mirroring::Ends)?;
        inner.check_settled()?;
        if inner.log.producers().is_empty() || planted!(F3) {
            return Ok(Appended { base: LastOffset(inner.copied_end().0), ..inner.append_nothing(waiter) });
        }
        let mut batches = Vec::new();
        for (id, producer) in inner.log.producers().iter() {
            if producer.txn_first_offset.is_some() {
                let marker =
                    EndTxnMarker { end: EndTxn::Abort, coordinator_epoch: producer.coordinator_epoch.max(0) };
                batches.extend(marker.batch(id.0, producer.epoch.0, now.wall));
            }
        }
        batches.extend(forget_producers(now.wall));
        let batches = CheckedBatches::from_broker(&batches)?;
        inner.append(&batches, Origin::Broker, Acks::All, now, waiter)
    }

    /// Moves the log start offset to that of the source, whatever the cleanup policy is. Waits for the disk.
    ///
    /// # Errors
    /// When this replica does not lead a mirror partition, or the records cannot be deleted.
    pub fn trim_copy(&self, to: Option<EndOffset>) -> Result<EndOffset, TrimError> {
        let inner = self.inner();
        if inner.role.leader().is_none() || inner.config.mirroring != Mirroring::Copies {
            return Err(TrimError::NotLeader);
        }
        self.trim_locked(inner, to)
    }
}

/// Records that the other cluster never had, in a topic that is copied from it again.
impl Replica {
    /// The header of the first batch that ends after an offset, to be compared with the other cluster's.
    ///
    /// # Errors
    /// When it cannot be read, which does not mean that it differs.
    pub fn batch_at(&self, offset: EndOffset) -> Result<Option<BatchHeader>, ReadError> {
        match self.inner().log.header_at(offset) {
            Err(ReadError::OutOfRange { .. }) => Ok(None),
            read => read,
        }
    }

    /// The final end offset of a stopped topic's partition. `None` as long as clients can write, a record is not committed, or a
    /// transaction has no marker yet: without it, the copy would abort what was committed.
    #[must_use]
    pub fn final_end(&self) -> Option<EndOffset> {
        let inner = self.inner();
        let leader = inner.role.leader().filter(|_| inner.config.mirroring == Mirroring::Stopped)?;
        let end = inner.log.end();
        (leader.high_watermark() == end && inner.last_stable_offset() == end).then_some(end)
    }

    /// Whether such records are still there. The replica then has to be opened anew before it takes a role in `epoch`.
    /// True also if the disk fails, so that the opening decides.
    #[must_use]
    pub fn has_to_be_cut(&self, config: &TopicConfig, epoch: LeaderEpoch) -> bool {
        let Some(cut) = config.cuts.get(self.index) else { return false };
        let mut inner = self.inner();
        // In an epoch that it knows it was cut before.
        inner.role.epoch().is_none_or(|known| known < epoch)
            && has_to_be_cut(&mut inner.log, cut, config.mirroring).unwrap_or(true)
    }
}

/// Records of later epochs were copied after the cut, and stay.
fn has_to_be_cut(log: &mut Log, cut: Cut, mirroring: Mirroring) -> Result<bool, DiskError> {
    let epoch = if planted!(F4) { LeaderEpoch(i32::MAX) } else { cut.epoch };
    if log.start() == log.end() {
        // Retention has deleted them, but their offsets are needed for the records of the source.
        return Ok(log.end() > cut.offset && log.last_epoch().is_some_and(|last| last < epoch));
    }
    if log.end() <= cut.offset {
        return Ok(false);
    }
    // Nothing is appended before the cut, so the first batch, the last one and the file of epochs agree. No checksum covers
    // an epoch, so the majority decides.
    let (last, mut epochs) = (EndOffset(log.end().0 - 1), BTreeMap::new());
    for offset in [cut.offset.max(log.start()), last] {
        match log.header_at(offset) {
            Ok(header) => {
                epochs.extend(header.map(|it| (it.base_offset, LeaderEpoch(it.partition_leader_epoch))))
            }
            Err(ReadError::Disk(error)) => return Err(error),
            Err(ReadError::OutOfRange { .. } | ReadError::Damaged(_)) => {}
        }
    }
    let (older, newer): (Vec<_>, Vec<_>) =
        epochs.into_values().chain(log.epochs().epoch_of(last)).partition(|it| *it < epoch);
    // In a tie, only a topic that is mirrored gets the batch back.
    Ok(older.len() + usize::from(mirroring == Mirroring::Copies) > newer.len())
}

impl Opening {
    /// Removes such records from the log that was opened. Waits for the disk.
    ///
    /// # Errors
    /// When the disk fails, or damage hides where they begin.
    pub fn cut(&self, mut log: Log, now: Now) -> Result<Log, OpenLogError> {
        if let Some(cut) = self.config.cuts.get(self.index)
            && has_to_be_cut(&mut log, cut, self.config.mirroring)?
        {
            log.truncate_to(cut.offset, now)?;
        }
        Ok(log)
    }
}

impl Inner {
    /// Refuses clients that write to a copy.
    pub(crate) fn check_is_no_copy(&self) -> Result<(), ProduceError> {
        if planted!(F1) {
            return Ok(());
        }
        let text = match self.config.mirroring {
            Mirroring::Off => return Ok(()),
            Mirroring::Copies | Mirroring::Ends => {
                "The topic is copied from another cluster: write to it there, or end the copying with ottla mirror promote. \
                 If it is being restored or imported, let that command finish."
            }
            Mirroring::Stopped => {
                "The topic is stopped, because producers write to it in another cluster now. ottla mirror failback \
                 copies it from there."
            }
        };
        Err(ProduceError::new(ErrorCode::InvalidRequest, text))
    }

    /// No transaction of this cluster has written to a mirror topic. A stopped topic takes the markers of its open
    /// transactions, which would hang otherwise, and no others, so that its final end stays final.
    pub(crate) fn takes_marker(&self, producer: ProducerId) -> bool {
        match self.config.mirroring {
            Mirroring::Off => true,
            Mirroring::Copies | Mirroring::Ends => false,
            Mirroring::Stopped => {
                self.log.producers().get(producer).is_some_and(|state| state.txn_first_offset.is_some())
            }
        }
    }

    /// The end of the log without what an earlier call of [`Replica::end_copying`] has appended: control batches with one
    /// timestamp, the last of which has no producer.
    fn copied_end(&mut self) -> EndOffset {
        let (mut end, mut written_at) = (self.log.end(), None);
        while end > self.log.start()
            && let Ok(Some(last)) = self.log.header_at(EndOffset(end.0 - 1))
            && last.attributes.is_control()
            && last.base_offset < end.0
            && written_at.map_or(!last.has_producer(), |at| at == last.max_timestamp)
        {
            (end, written_at) = (EndOffset(last.base_offset), Some(last.max_timestamp));
        }
        end
    }

    fn check_mirroring(&self, expected: Mirroring) -> Result<(), ProduceError> {
        if self.config.mirroring == expected {
            return Ok(());
        }
        Err(ProduceError::new(ErrorCode::InvalidRequest, "The topic is not being copied."))
    }

    /// Compares a batch with the one in the log at the same offset. Compaction may have changed either.
    fn compare(&mut self, theirs: &BatchHeader) -> Result<(), ProduceError> {
        let last = theirs.last_offset().0;
        // The source may be compacted although this topic is not.
        if self.config.cleanup.compact || theirs.is_compacted() || last < self.log.start().0 || planted!(F2) {
            return Ok(());
        }
        let unreadable = |error: String| ProduceError::new(ErrorCode::KafkaStorageError, error);
        let own = self.log.header_at(EndOffset(last)).map_err(|error| unreadable(error.to_string()))?;
        if own.is_some_and(|own| own.is_compacted() || own.is_copy_of(theirs)) {
            Ok(())
        } else {
            Err(differs(last))
        }
    }

    fn append_copy(
        &mut self,
        batches: &CheckedBatches<'_>,
        now: Now,
        waiter: Waiter,
    ) -> Result<Appended, ProduceError> {
        let Some(leader) = self.role.leader_mut() else { return Err(not_leader()) };
        if batches.first().base_offset < self.log.end().0 {
            return Err(differs(batches.first().base_offset));
        }
        let committed = leader.high_watermark();
        let appended = self.log.append_copy(batches, leader.epoch, now);
        let appended = appended.map_err(|error| refusal(error, committed))?;
        let moved = leader.appended(self.log.end());
        let needs_flush = leader.durability() == Durability::Flushed && self.flush.request();
        self.bytes += appended.bytes;
        let maintenance = self.note_write();
        let notices = if moved { self.notices_if(true) } else { self.waiters.followers(self.bytes) };
        let records = (appended.end.0 - appended.base.0).unsigned_abs();
        let done = Appended { needs_flush, maintenance, notices, records, ..self.append_nothing(waiter) };
        Ok(Appended { bytes: appended.bytes, ..done })
    }

    /// What an append returns that had nothing to write, once all that is in the log is committed.
    pub(crate) fn append_nothing(&mut self, waiter: Waiter) -> Appended {
        let end = self.log.end();
        let waits = self.high_watermark() < end;
        if waits {
            self.waiters.await_commit(end, waiter);
        }
        Appended {
            base: LastOffset(end.0),
            log_append_time: None,
            log_start: self.log_start(),
            waits,
            bytes: 0,
            records: 0,
            needs_flush: false,
            maintenance: Need::Nothing,
            notices: Vec::new(),
        }
    }
}

fn differs(offset: i64) -> ProduceError {
    let text = format!(
        "The record at offset {offset} is not the one in the source cluster, which has lost records or was written to after a \
         fail-over. Delete the topic here to copy it anew."
    );
    ProduceError::new(ErrorCode::InvalidRecord, text)
}
