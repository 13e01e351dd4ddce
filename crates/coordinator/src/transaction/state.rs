//! The durable state of one transactional id.

use super::partitions::Partitions;
use crate::Producer;
use base::{ProducerEpoch, ProducerId, Span, Timestamp};
use wire::record::EndTxn;

/// The level of `transaction.version` by which a client or the cluster runs transactions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum TransactionVersion {
    /// Clients before KIP-890: the epoch stays the same from one transaction to the next.
    #[default]
    V0,
    /// The same with extensible records.
    V1,
    /// KIP-890: each transaction has an epoch of its own.
    V2,
}

impl TransactionVersion {
    /// The version of a feature level.
    #[must_use]
    pub const fn from_level(level: i16) -> Self {
        match level {
            ..=0 => Self::V0,
            1 => Self::V1,
            2.. => Self::V2,
        }
    }

    /// The feature level.
    #[must_use]
    pub const fn level(self) -> i16 {
        self as i16
    }

    /// True if the end of a transaction begins a new epoch.
    #[must_use]
    pub fn bumps_epoch(self) -> bool {
        self >= Self::V2
    }
}

/// Where a transactional id stands, with Kafka's names and numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum State {
    /// There has been no transaction in this epoch.
    Empty = 0,
    /// Partitions have been added.
    Ongoing = 1,
    /// The transaction will be committed; markers are being written.
    PrepareCommit = 2,
    /// The transaction will be aborted; markers are being written.
    PrepareAbort = 3,
    /// All markers of a committed transaction are written.
    CompleteCommit = 4,
    /// All markers of an aborted transaction are written.
    CompleteAbort = 5,
}

impl State {
    /// All states.
    pub const ALL: [Self; 6] = [
        Self::Empty,
        Self::Ongoing,
        Self::PrepareCommit,
        Self::PrepareAbort,
        Self::CompleteCommit,
        Self::CompleteAbort,
    ];

    /// Kafka's name.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Empty => "Empty",
            Self::Ongoing => "Ongoing",
            Self::PrepareCommit => "PrepareCommit",
            Self::PrepareAbort => "PrepareAbort",
            Self::CompleteCommit => "CompleteCommit",
            Self::CompleteAbort => "CompleteAbort",
        }
    }

    /// How the transaction ends whose markers are being written.
    #[must_use]
    pub const fn prepared(self) -> Option<EndTxn> {
        match self {
            Self::PrepareCommit => Some(EndTxn::Commit),
            Self::PrepareAbort => Some(EndTxn::Abort),
            Self::Empty | Self::Ongoing | Self::CompleteCommit | Self::CompleteAbort => None,
        }
    }

    pub(super) const fn preparing(end: EndTxn) -> Self {
        match end {
            EndTxn::Commit => Self::PrepareCommit,
            EndTxn::Abort => Self::PrepareAbort,
        }
    }

    pub(super) const fn completed(end: EndTxn) -> Self {
        match end {
            EndTxn::Commit => Self::CompleteCommit,
            EndTxn::Abort => Self::CompleteAbort,
        }
    }
}

/// What the log says of one transactional id.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Transaction {
    /// The producer that may write now. While markers are written, its epoch is that of the markers.
    pub producer: Producer,
    /// The producer id before the last change of the record; none if there was none.
    pub previous_id: Option<ProducerId>,
    /// The producer id that follows once the markers are written, if the epochs of this one are used up.
    pub next_id: Option<ProducerId>,
    /// How long a transaction may be open.
    pub timeout: Span,
    /// Where it stands.
    pub state: State,
    /// The partitions of the current transaction.
    pub partitions: Partitions,
    /// When the current or last transaction began; [`Timestamp::NONE`] before the first one.
    pub started_at: Timestamp,
    /// When the record was last written.
    pub updated_at: Timestamp,
    /// The version of the client that wrote the current or last transaction.
    pub version: TransactionVersion,
}

/// The last epoch that a client may have. The one after it is left for fencing.
pub(super) const LAST_EPOCH: ProducerEpoch = ProducerEpoch(i16::MAX - 1);

/// True if a client with this epoch cannot get a later one of the same producer id.
pub(super) fn is_exhausted(epoch: ProducerEpoch) -> bool {
    epoch >= LAST_EPOCH
}

impl Transaction {
    /// The producer that continues once the markers are written.
    #[must_use]
    pub fn next_producer(&self) -> Producer {
        self.next_id.map_or(self.producer, |id| Producer { id, epoch: ProducerEpoch(0) })
    }

    /// The same transactional id at a later time, in a new state.
    pub(super) fn moved(&self, state: State, now: Timestamp) -> Self {
        Self { state, updated_at: now, previous_id: Some(self.producer.id), ..self.clone() }
    }

    /// The state after all markers are written.
    pub(super) fn complete(&self, end: EndTxn, now: Timestamp) -> Self {
        Self {
            producer: self.next_producer(),
            next_id: None,
            partitions: Partitions::default(),
            ..self.moved(State::completed(end), now)
        }
    }
}
