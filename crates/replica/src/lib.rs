//! The replicas of partitions on one node: their logs, their roles as leader or follower, and what the partitions of a data
//! directory have in common ([`DataDir`]).
//!
//! Each [`Replica`] is behind a lock of its own. The lock is held while offsets are assigned and records are written, never
//! for a flush, and no two of them are held at once. What else follows from a call is returned as [`Effects`].
#![forbid(unsafe_code)]

mod append;
mod background;
mod coordinator;
mod data_dir;
mod effects;
mod flusher;
mod jobs;
mod log_start;
mod meter;
mod read;
mod replication;
mod role;
pub mod scan;
mod settings;
mod snapshot;
mod tiered;
mod wait;

pub use append::accept::{Accepted, Validated, Validator, codec_of, plain_records};
pub use append::verification::{Verification, VerificationGuard};
pub use background::Compaction;
pub use background::relocate::{MoveError, MoveStep};
pub use background::scrub::{ScrubCursor, ScrubStep};
pub use data_dir::{DataDir, JobDone};
pub use effects::{Effects, Event, Level, LogLine, Loss};
pub use flusher::{FLUSH_TRACKS, FlushDone, FlushTimes};
pub use jobs::{FlushTurn, Job};
pub use log_start::LogStart;
pub use meter::{Meter, Transfer};
pub use read::{Isolation, KnownProducer, LocalPartition, Position, Read, ReadError, ReadRequest};
pub use replication::follow::{Copied, Fetched, FetchedError, FollowerPosition, Stored, Truncation};
pub use replication::lead::FollowerFetch;
pub use snapshot::ReplicaSnapshot;
pub use tiered::{AWAITS_STORE, Downloads, Hold, Pressure, TierState, UploadError, rebuild_object};
pub use wait::{Notice, Waiter};

use append::accept::thin;
use append::refusal::{refusal, refused_batch};
use background::Background;
use background::Need;
use base::{
    EndOffset, LastOffset, LeaderEpoch, Now, PartitionIndex, ProducerId, Span, Timestamp, TopicId, planted,
};
use cluster::config::{Durability, TopicConfig};
use read::Bounds;
use role::Role;
pub use seglog::AbortedTransaction;
use seglog::dir::LogDir;
use seglog::{Log, OpenLogError, Origin, PartitionName, Unsettled};
use settings::{log_config, rules};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use wait::Waiters;
use wire::ErrorCode;
use wire::record::{Batch, BatchHeader, CheckedBatches, EndTxn};

/// When a produce request is answered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Acks {
    /// Never.
    None,
    /// When the leader has written the records.
    Leader,
    /// When the records are committed: the high watermark has passed them.
    All,
}

/// How a client's batch is to be appended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProduceParams<'a> {
    /// Records to leave out, by their index in the batch. They keep their offsets and sequence numbers, as after compaction.
    pub dropped: &'a [i32],
    /// When the request is answered.
    pub acks: Acks,
    /// Whether its transaction was verified.
    pub verification: Verification,
    /// The producer begins each transaction with sequence 0 (`transaction.version` 2).
    pub is_strict: bool,
}

impl From<Acks> for ProduceParams<'_> {
    fn from(acks: Acks) -> Self {
        Self { dropped: &[], acks, verification: Verification::Nothing, is_strict: false }
    }
}

/// This node's replica of a partition.
#[derive(Debug)]
pub struct Replica {
    /// The topic.
    pub topic: TopicId,
    /// The topic's name.
    pub name: Arc<str>,
    /// The partition.
    pub index: PartitionIndex,
    /// The traffic of its clients.
    pub meter: Meter,
    inner: Mutex<Inner>,
    /// Held while a removed segment is written back, and taken before `inner`.
    writing_back: Mutex<()>,
}

#[derive(Debug)]
struct Inner {
    log: Log,
    producers: seglog::producer::Share,
    role: Role,
    config: Arc<TopicConfig>,
    /// The node is about to stop.
    is_stopping: bool,
    waiters: Waiters,
    /// Transactions that are about to write to the partition.
    verifications: append::verification::Verifications,
    unwritten: append::unwritten::Unwritten,
    flush: flusher::FlushPhase,
    /// Bytes appended since the partition was opened, for fetches that wait for `fetch.min.bytes`.
    bytes: u64,
    /// Those of them that are committed: exact when all are, otherwise as if all records had the same size.
    committed_bytes: u64,
    /// The high watermark that they belong to.
    committed_to: EndOffset,
    /// The end of the last batch whose producer did not wait for the commit.
    acknowledged_to: EndOffset,
    /// The start of the log after a power loss.
    durable_start: EndOffset,
    background: Background,
    /// When a reader has last started a [`Job::Quarantine`].
    quarantined_at: Option<base::Instant>,
    /// `None` unless the topic has or had a tier.
    tier: Option<Box<tiered::Tiered>>,
    /// The state that makes this broker the leader, while its tier does not let it serve.
    held: Option<Box<(base::BrokerId, cluster::PartitionState)>>,
    tail: role::Tail,
    /// An [`Event::RecordsLost`] that is not sent yet.
    lost_tail: Option<Box<Loss>>,
}

/// The result of an append. It has to be passed to [`DataDir::appended`].
#[derive(Debug)]
pub struct Appended {
    /// The offset of the first record.
    pub base: LastOffset,
    /// The broker's time, if the topic has `message.timestamp.type=LogAppendTime`.
    pub log_append_time: Option<Timestamp>,
    /// The start of the log.
    pub log_start: LogStart,
    /// True if the waiter will be notified when the records are committed.
    pub waits: bool,
    /// Bytes written.
    pub bytes: u64,
    /// Records written.
    pub records: u64,
    needs_flush: bool,
    maintenance: Need,
    notices: Vec<(Waiter, Notice)>,
}

/// Why records were not appended.
#[derive(Clone, Debug)]
pub struct ProduceError {
    /// The error code for the client.
    pub code: ErrorCode,
    /// Details for the client.
    pub message: Option<String>,
    /// The invalid records, by their index in the batch.
    pub records: Vec<(i32, String)>,
    /// The start of the log, if Kafka returns it with this error.
    pub log_start: Option<LogStart>,
}

impl ProduceError {
    fn new(code: ErrorCode, message: impl Into<String>) -> Self {
        Self { code, message: Some(message.into()), records: Vec::new(), log_start: None }
    }

    /// Kafka returns the start of the log with most errors.
    #[expect(clippy::wildcard_enum_match_arm, reason = "Kafka's codes are many, these are the exceptions")]
    fn with_log_start(self, log_start: LogStart) -> Self {
        match self.code {
            ErrorCode::CorruptMessage
            | ErrorCode::MessageTooLarge
            | ErrorCode::RecordListTooLarge
            | ErrorCode::NotLeaderOrFollower
            | ErrorCode::NotEnoughReplicas
            | ErrorCode::TransactionalIdAuthorizationFailed
            | ErrorCode::KafkaStorageError => self,
            _ => Self { log_start: Some(log_start), ..self },
        }
    }
}

/// Why records were not deleted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TrimError {
    /// The offset is above the high watermark, or negative.
    BeyondHighWatermark,
    /// The topic has `cleanup.policy=compact`: records are deleted by tombstones only.
    CompactedOnly,
    /// Another broker is the leader.
    NotLeader,
    /// The disk failed.
    Storage,
}

impl From<TrimError> for ErrorCode {
    fn from(error: TrimError) -> Self {
        match error {
            TrimError::BeyondHighWatermark => Self::OffsetOutOfRange,
            TrimError::CompactedOnly => Self::PolicyViolation,
            TrimError::NotLeader => Self::NotLeaderOrFollower,
            TrimError::Storage => Self::KafkaStorageError,
        }
    }
}

/// What is needed to open a replica.
#[derive(Clone, Debug)]
pub struct Opening {
    /// The data directory.
    pub dir: Arc<LogDir>,
    /// The topic.
    pub topic: TopicId,
    /// The topic's name.
    pub name: Arc<str>,
    /// The partition.
    pub index: PartitionIndex,
    /// The topic's settings.
    pub config: Arc<TopicConfig>,
    /// After how long the state of an idle producer is removed.
    pub producer_expiration: Span,
    /// The high watermark at the last clean shutdown.
    pub high_watermark: EndOffset,
}

impl Opening {
    /// Recovers the log, or creates it. The log can be used once the directory has flushed it ([`LogDir::settle`]).
    ///
    /// # Errors
    /// When the log cannot be read, or belongs to another topic.
    pub fn recover(&self, now: Now) -> Result<Unsettled, OpenLogError> {
        let log_config = log_config(&self.config, self.producer_expiration);
        let partition = PartitionName::new(&self.name, self.index).ok_or(OpenLogError::Fenced)?;
        Log::create_unsettled(&self.dir, &partition, self.topic, log_config, now)
    }
}

impl Replica {
    /// A replica that is neither leader nor follower yet.
    #[must_use]
    pub fn new(opening: Opening, log: Log) -> Self {
        let Opening { topic, name, index, config, .. } = opening;
        // The other replicas have to report their progress again before more is known to be committed.
        let high_watermark = opening.high_watermark.clamp(log.start(), log.end());
        let durable_start = log.start();
        let inner = Inner {
            producers: seglog::producer::Share::new(log.dir().producers().clone(), log.producers().len()),
            log,
            role: Role::StandsBy { epoch: LeaderEpoch::UNKNOWN, high_watermark },
            config,
            is_stopping: false,
            waiters: Waiters::default(),
            verifications: append::verification::Verifications::default(),
            unwritten: append::unwritten::Unwritten::default(),
            flush: flusher::FlushPhase::Idle,
            bytes: 0,
            committed_bytes: 0,
            committed_to: high_watermark,
            acknowledged_to: EndOffset::ZERO,
            durable_start,
            background: Background::default(),
            tier: None,
            held: None,
            tail: role::Tail::Unconfirmed,
            lost_tail: None,
            quarantined_at: None,
        };
        Self {
            topic,
            name,
            index,
            meter: Meter::default(),
            inner: Mutex::new(inner),
            writing_back: Mutex::default(),
        }
    }

    fn inner(&self) -> MutexGuard<'_, Inner> {
        self.inner.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Appends a client's batch. It is validated here unless that has been done.
    ///
    /// # Errors
    /// When the batch is invalid or the replica cannot append it.
    pub fn produce<'p>(
        &self,
        records: &[u8],
        params: impl Into<ProduceParams<'p>>,
        now: Now,
        waiter: Waiter,
        validated: Option<Validated>,
    ) -> Result<Appended, ProduceError> {
        let ProduceParams { dropped, acks, verification, is_strict } = params.into();
        let (config, log_start) = {
            let inner = self.inner();
            (inner.config.clone(), inner.log_start())
        };
        let sent = CheckedBatches::from_produce(records).map_err(|error| refused_batch(error, log_start))?;
        let accepted =
            validated.unwrap_or_else(|| Validator::default().validate(&Batch::parse(records)?, &config, now));
        let accepted = accepted.map_err(|error| error.with_log_start(log_start))?;
        let rewritten;
        let checked = match accepted {
            Accepted::AsSent => sent,
            Accepted::Rewritten(bytes) => {
                rewritten = bytes;
                CheckedBatches::from_produce(&rewritten)?
            }
        };
        let thinned;
        let checked = if dropped.is_empty() {
            checked
        } else {
            thinned = thin(&checked, dropped, &config)?;
            CheckedBatches::from_thinned(&thinned)?
        };
        let (header, mut inner) = (BatchHeader::decode(records)?, self.inner());
        inner.role.leader().ok_or_else(not_leader)?;
        inner.check_no_handover(acks)?;
        inner.unwritten.check(&header, now.mono)?;
        let settled = if header.attributes.is_transactional() { inner.check_settled() } else { Ok(()) };
        let is_known = inner.log.producers().get(ProducerId(header.producer_id)).is_some();
        inner
            .check_isr(acks)
            .and(settled)
            // With transactions version 2, the log itself rejects an unknown producer's non-zero sequence.
            .and_then(|()| inner.unwritten.check_first(&header, is_known || is_strict, now.mono))
            .inspect_err(|error| inner.unwritten.note(&header, Some(error), now.mono))?;
        inner.check_is_no_copy()?;
        inner.check_transaction(&checked, verification).map_err(|error| error.with_log_start(log_start))?;
        let appended = inner.append(&checked, Origin::Client { strict: is_strict }, acks, now, waiter);
        inner.unwritten.note(&header, appended.as_ref().err(), now.mono);
        appended.map_err(|error| error.with_log_start(log_start))
    }

    /// Appends a batch of a coordinator, which waits until it is committed.
    ///
    /// # Errors
    /// When the replica cannot append it.
    pub fn append_as_broker(
        &self,
        batch: &CheckedBatches<'_>,
        now: Now,
        waiter: Waiter,
    ) -> Result<Appended, ProduceError> {
        let mut inner = self.inner();
        inner.check_transaction(batch, Verification::Any)?;
        inner.append(batch, Origin::Broker, Acks::All, now, waiter)
    }

    /// The log directory that the replica is in.
    #[must_use]
    pub fn dir(&self) -> Arc<LogDir> {
        self.inner().log.dir().clone()
    }

    /// The lock, unless the replica has moved to another directory.
    fn inner_in(&self, dir: &Arc<LogDir>) -> Option<MutexGuard<'_, Inner>> {
        Some(self.inner()).filter(|inner| Arc::ptr_eq(inner.log.dir(), dir))
    }

    /// Applies the topic's settings.
    pub fn configure(&self, config: Arc<TopicConfig>, producer_expiration: Span, fx: &mut Effects) {
        let mut inner = self.inner();
        inner.log.configure(log_config(&config, producer_expiration));
        let moved = inner.role.leader_mut().is_some_and(|leader| leader.set_rules(rules(&config)));
        inner.config = config;
        inner.background.reconsider_compaction();
        let notices = inner.notices_if(moved);
        drop(inner);
        fx.notify(notices);
    }

    /// The partition is deleted, or moved to other brokers: waiting requests are verification, and new ones refused.
    pub fn close(&self, fx: &mut Effects) {
        let mut inner = self.inner();
        (inner.role, inner.held) = (Role::Gone, None);
        let notices = inner.waiters.drain();
        drop(inner);
        fx.notify(notices);
    }

    /// After this call, no job accesses the files of a closed partition. Waits for jobs that do.
    pub fn abandon(&self) {
        self.inner().log.abandon();
    }

    /// Durably deletes all records before an offset (`None`: before the high watermark). Returns the start of the log. Waits
    /// for the disk. A tiered partition deletes them by its next commit.
    ///
    /// # Errors
    /// When the records cannot be deleted.
    pub fn trim(&self, to: Option<EndOffset>) -> Result<EndOffset, TrimError> {
        let inner = self.inner();
        if inner.role.leader().is_none() {
            return Err(TrimError::NotLeader);
        }
        if inner.config.cleanup.compact && !inner.config.cleanup.delete {
            return Err(TrimError::CompactedOnly);
        }
        self.trim_locked(inner, to)
    }

    fn trim_locked(
        &self,
        mut inner: MutexGuard<'_, Inner>,
        to: Option<EndOffset>,
    ) -> Result<EndOffset, TrimError> {
        let high_watermark = inner.high_watermark();
        let to = to.unwrap_or(high_watermark);
        if to > high_watermark || to < EndOffset::ZERO {
            return Err(TrimError::BeyondHighWatermark);
        }
        if let Some(start) = inner.want_start(to) {
            return Ok(start);
        }
        let job = inner.log.delete_records(to, high_watermark).map_err(|_| TrimError::Storage)?;
        let start = inner.log_start().offset();
        drop(inner);
        job.map_or(Ok(()), |job| self.delete_segments(job)).map_err(|_| TrimError::Storage)?;
        Ok(start)
    }

    /// Notifies `reader` when more records are committed. Returns how many bytes have been committed since there were `seen`.
    #[must_use]
    pub fn watch(&self, reader: Waiter, seen: u64) -> u64 {
        let mut inner = self.inner();
        let committed_bytes = inner.committed_bytes;
        inner.waiters.watch(reader, committed_bytes);
        committed_bytes.saturating_sub(seen)
    }

    /// Cancels the notification of a reader.
    pub fn unwatch(&self, reader: Waiter) {
        self.inner().waiters.unwatch(reader);
    }

    /// The start of the log has changed: readers look again, because responses contain it.
    pub fn notify_readers(&self, fx: &mut Effects) {
        let notices = self.inner().waiters.all_readers();
        fx.notify(notices);
    }
}

impl Inner {
    fn high_watermark(&self) -> EndOffset {
        self.role.high_watermark()
    }

    /// Tells the role how far the log is flushed. Returns the notices for waiters, and whether the leader has to be informed.
    fn note_flushed(&mut self) -> (Vec<(Waiter, Notice)>, bool) {
        let flushed = self.log.flushed();
        let moved = self.role.leader_mut().is_some_and(|leader| leader.flushed(flushed));
        (self.notices_if(moved), self.follower_flushed(flushed))
    }

    fn check_isr(&self, acks: Acks) -> Result<(), ProduceError> {
        let Some(leader) = self.role.leader() else { return Err(not_leader()) };
        let needed = leader.required_isr();
        if acks == Acks::All && leader.isr_len() < needed {
            let text = format!(
                "The size of the current ISR is {}, less than min.insync.replicas {needed}",
                leader.isr_len()
            );
            return Err(ProduceError::new(ErrorCode::NotEnoughReplicas, text));
        }
        Ok(())
    }

    fn append(
        &mut self,
        batches: &CheckedBatches<'_>,
        origin: Origin,
        acks: Acks,
        now: Now,
        waiter: Waiter,
    ) -> Result<Appended, ProduceError> {
        let is_handing_over = self.is_handing_over();
        let Some(leader) = self.role.leader_mut() else { return Err(not_leader()) };
        let committed = leader.high_watermark();
        let appended = self.log.append(batches, origin, leader.epoch, now);
        let appended = appended.map_err(|error| refusal(error, committed))?;
        let has_abort = !matches!(origin, Origin::Client { .. }) && has_abort_marker(batches);
        if has_abort {
            leader.require_flush(appended.end);
        }
        let moved = leader.appended(self.log.end());
        self.bytes += appended.bytes;
        let is_committed = leader.high_watermark() >= appended.end || planted!(D1);
        let waits = acks == Acks::All && !is_committed;
        if waits {
            self.waiters.await_commit(appended.end, waiter);
        } else if !is_committed && !is_handing_over {
            // Writes with acks=0 go on during a handover, and must not delay it.
            self.acknowledged_to = self.log.end();
        }
        let is_flushed = leader.durability() == Durability::Flushed;
        let needs_flush = (is_flushed || has_abort) && !appended.duplicate && self.flush.request();
        let maintenance = if appended.duplicate { Need::Nothing } else { self.note_write() };
        Ok(Appended {
            base: appended.base,
            log_append_time: appended.log_append_time,
            log_start: self.log_start(),
            waits,
            needs_flush,
            maintenance,
            bytes: appended.bytes,
            records: if appended.duplicate { 0 } else { (appended.end.0 - appended.base.0).unsigned_abs() },
            notices: if moved { self.notices_if(true) } else { self.waiters.followers(self.bytes) },
        })
    }

    /// The notices for waiters if the high watermark has moved.
    fn notices_if(&mut self, moved: bool) -> Vec<(Waiter, Notice)> {
        if !moved {
            return Vec::new();
        }
        let high_watermark = self.high_watermark();
        let committed = high_watermark.0 - self.committed_to.0;
        let all = self.log.end().0 - self.committed_to.0;
        if committed > 0 {
            let bytes =
                i128::from(self.bytes - self.committed_bytes) * i128::from(committed) / i128::from(all);
            self.committed_bytes += u64::try_from(bytes).unwrap_or(0);
            self.committed_to = high_watermark;
        }
        self.log.replicated_to(high_watermark);
        self.waiters.committed(high_watermark, self.committed_bytes, self.bytes)
    }
}

/// Whether batches have an abort marker, which even a `replicated` topic flushes (rule C20).
fn has_abort_marker(batches: &CheckedBatches<'_>) -> bool {
    batches.iter().filter_map(|batch| seglog::marker_of(&batch)).any(|marker| marker.end == EndTxn::Abort)
        && !planted!(C20)
}

fn not_leader() -> ProduceError {
    ProduceError::new(ErrorCode::NotLeaderOrFollower, "this broker does not lead the partition")
}
