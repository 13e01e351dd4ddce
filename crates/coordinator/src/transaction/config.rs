//! The settings of the transaction coordinator.

use super::state::TransactionVersion;
use base::{ProducerId, Span};

/// The settings of the transaction machine. Keys and defaults are Kafka's.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TransactionConfig {
    /// `transaction.max.timeout.ms`
    pub timeout_max: Span,
    /// `transactional.id.expiration.ms`
    pub id_expiration: Span,
    /// `ottla.producer.id.floor`: the latest epochs of lower ids may be lost, while partitions still know them.
    pub producer_id_floor: ProducerId,
    /// The finalized level of `transaction.version`.
    pub version: TransactionVersion,
    /// What one record may need, in bytes: `max.message.bytes` of the topic less the overhead of a batch.
    pub record_bytes_max: usize,
}

impl Default for TransactionConfig {
    fn default() -> Self {
        Self {
            timeout_max: Span::from_secs(15 * 60),
            id_expiration: Span::from_secs(7 * 24 * 3_600),
            producer_id_floor: ProducerId(0),
            version: TransactionVersion::V2,
            record_bytes_max: 1_048_588 - 1_024,
        }
    }
}
