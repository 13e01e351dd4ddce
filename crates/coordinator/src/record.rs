//! Records as all coordinators append them.

use base::{ProducerEpoch, ProducerId};
use bytes::Bytes;
use wire::record::EndTxnMarker;

/// The producer of a transactional batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Producer {
    /// Its id.
    pub id: ProducerId,
    /// Its epoch, which the log checks.
    pub epoch: ProducerEpoch,
}

impl Producer {
    /// The producer of a request or of a batch.
    #[must_use]
    pub const fn new(id: i64, epoch: i16) -> Self {
        Self { id: ProducerId(id), epoch: ProducerEpoch(epoch) }
    }
}

/// A record as it is to be appended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Encoded {
    /// In an ordinary batch.
    Plain {
        /// The key.
        key: Bytes,
        /// The value, or none for a tombstone.
        value: Option<Bytes>,
    },
    /// In a transactional batch of this producer.
    Transactional {
        /// The producer of the batch.
        producer: Producer,
        /// The key.
        key: Bytes,
        /// The value.
        value: Bytes,
    },
    /// A control batch, which [`EndTxnMarker::batch`] builds.
    Marker {
        /// The producer whose transaction ends.
        producer: Producer,
        /// Whether it commits or aborts.
        marker: EndTxnMarker,
    },
}
