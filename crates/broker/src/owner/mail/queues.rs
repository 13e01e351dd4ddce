//! What is wrong with the share partitions of a node, for its metrics and health findings.

use base::Span;
use coordinator::share::ShareKey;
use core::ops::Range;

/// For how long lost records are reported.
pub const LOSS_REPORTED_FOR: Span = Span::from_secs(24 * 3_600);

/// The share partitions that need attention.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct QueueCensus {
    /// Those whose state on this node has dead letters to write.
    pub pending_letters: Vec<ShareKey>,
    /// Those that have lost records while this node led them, with the time since the last loss.
    pub losses: Vec<(QueueName, Loss, Span)>,
    /// Those for which this node has written dead letters in the last day, with their number.
    pub dead_letters: Vec<(QueueName, u64)>,
    /// Those that this node leads, and that more workers would not advance.
    pub blocked: Vec<(QueueName, Blockage)>,
}

/// A share partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QueueName {
    /// The group.
    pub group: String,
    /// The topic.
    pub topic: String,
    /// The partition.
    pub partition: i32,
}

/// Unfinished records that were deleted from their topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Loss {
    /// How many.
    pub count: u64,
    /// The offsets among which they were.
    pub range: Range<i64>,
}

/// What holds up a share partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Blockage {
    /// Its dead letters cannot be written, for this reason.
    DeadLetters(String),
    /// Too many records wait for their key.
    HotKey,
    /// Too many records wait for their next delivery.
    Retries,
    /// The delivery delay of this offset has not begun, because its timestamp is so far ahead.
    FutureTimestamp(i64, Span),
}

impl Blockage {
    /// Its label in metrics.
    #[must_use]
    pub const fn name(&self) -> &'static str {
        match self {
            Self::DeadLetters(_) => "dead_letters",
            Self::HotKey => "hot_key",
            Self::Retries => "retries",
            Self::FutureTimestamp(..) => "future_timestamp",
        }
    }
}
