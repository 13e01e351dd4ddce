//! Why an operation on a log is refused.

use crate::disk::DiskError;
use crate::producer::ProducerError;
use crate::scan::{Damage, ScanError};
use base::{EndOffset, TopicId};
use std::fmt;

/// Durable data of the log is missing or damaged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LogDamage {
    /// A batch cannot be read.
    Batch {
        /// Base offset of its segment.
        segment: i64,
        /// Where in the segment, and what is wrong.
        damage: Damage,
    },
    /// The log ends before its flush point.
    Short {
        /// Where the log ends.
        end: EndOffset,
        /// Everything before this offset was durable.
        flushed: EndOffset,
    },
    /// The log begins after its start offset.
    Beheaded {
        /// Where the log begins.
        first: EndOffset,
        /// Where it should.
        start: EndOffset,
    },
    /// Its files are those of a replica with another history.
    Diverged {
        /// The last durable offset, which has another leader epoch now.
        offset: i64,
    },
    /// Its directory is gone, with its disk perhaps.
    Missing,
    /// The scrubber has found batches damaged.
    Quarantined {
        /// Their first offset.
        start: i64,
        /// The offset after them.
        end: i64,
    },
}

/// Why a log cannot be created or opened.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum OpenLogError {
    /// The partition directory belongs to another topic of the same name.
    #[error("the directory belongs to the topic with id {found}")]
    WrongTopic {
        /// The topic that the directory belongs to.
        found: TopicId,
    },
    /// Durable data is missing or damaged. Nothing was changed; the log has to be restored from another replica (B9).
    #[error("{0}")]
    Damaged(LogDamage),
    /// The data directory is fenced.
    #[error("the data directory is fenced")]
    Fenced,
    /// The disk failed.
    #[error(transparent)]
    Disk(DiskError),
}

/// Why an append is refused. Nothing was written, or what was written has been cut off again.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AppendError {
    /// A batch is larger than `max.message.bytes` (`MESSAGE_TOO_LARGE`).
    #[error("batch of {bytes} bytes exceeds the maximum of {max}")]
    BatchTooLarge {
        /// Bytes of the batch.
        bytes: u64,
        /// The limit.
        max: u32,
    },
    /// All batches together are larger than a segment (`RECORD_LIST_TOO_LARGE`).
    #[error("batches of {bytes} bytes exceed a segment of {max}")]
    BatchesTooLarge {
        /// Bytes of the batches.
        bytes: u64,
        /// The limit.
        max: u32,
    },
    /// The producer's state does not allow it.
    #[error(transparent)]
    Producer(ProducerError),
    /// What a leader sent does not follow the end of the log.
    #[error("batch at offset {found} does not follow the log's end {expected}")]
    UnexpectedOffset {
        /// The end of the log.
        expected: EndOffset,
        /// First offset of the batches.
        found: i64,
    },
    /// The disk is full, or something else is missing to write now (a retriable error, such as `KAFKA_STORAGE_ERROR`).
    #[error(transparent)]
    Unavailable(DiskError),
    /// The data directory is fenced (`KAFKA_STORAGE_ERROR`): nothing is acknowledged any more (B1, B2).
    #[error("the data directory is fenced: {0}")]
    Fenced(DiskError),
    /// The last flush before a shutdown has begun (`NOT_LEADER_OR_FOLLOWER`).
    #[error("the node is shutting down")]
    ShuttingDown,
}

/// Why a read is refused.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReadError {
    /// Before the start or after the end (`OFFSET_OUT_OF_RANGE`).
    #[error("offset is not within {start} and {end}")]
    OutOfRange {
        /// The first offset that can be read.
        start: EndOffset,
        /// The end of the log.
        end: EndOffset,
    },
    /// The log is damaged there.
    #[error("{0}")]
    Damaged(LogDamage),
    /// The disk failed.
    #[error(transparent)]
    Disk(DiskError),
}

impl OpenLogError {
    pub(crate) fn scan(segment: i64, error: ScanError) -> Self {
        match error {
            ScanError::Disk(error) => Self::Disk(error),
            ScanError::Damaged(damage) => Self::Damaged(LogDamage::Batch { segment, damage }),
        }
    }
}

impl ReadError {
    pub(crate) fn scan(segment: i64, error: ScanError) -> Self {
        match error {
            ScanError::Disk(error) => Self::Disk(error),
            ScanError::Damaged(damage) => Self::Damaged(LogDamage::Batch { segment, damage }),
        }
    }
}

impl From<DiskError> for OpenLogError {
    fn from(error: DiskError) -> Self {
        Self::Disk(error)
    }
}

impl From<DiskError> for ReadError {
    fn from(error: DiskError) -> Self {
        Self::Disk(error)
    }
}

impl From<ProducerError> for AppendError {
    fn from(error: ProducerError) -> Self {
        Self::Producer(error)
    }
}

impl From<DiskError> for AppendError {
    fn from(error: DiskError) -> Self {
        if error.is_retriable() { Self::Unavailable(error) } else { Self::Fenced(error) }
    }
}

impl fmt::Display for LogDamage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Batch { segment, damage: Damage { position, cause } } => {
                write!(f, "damaged batch at byte {position} of segment {segment}: {cause}")
            }
            Self::Short { end, flushed } => {
                write!(f, "log ends at offset {end} although it was durable up to {flushed}")
            }
            Self::Beheaded { first, start } => {
                write!(f, "log begins at offset {first} although it should begin at {start}")
            }
            Self::Diverged { offset } => write!(
                f,
                "offset {offset} has another leader epoch than this node has written: the files are those of a divergent replica"
            ),
            Self::Missing => f.write_str("its directory is missing, or the log directory that had it"),
            Self::Quarantined { start, end } => write!(f, "offsets {start} to {} are damaged", end - 1),
        }
    }
}
