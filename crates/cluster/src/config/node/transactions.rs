//! The transaction coordinator: transactional producers and how their transactions end.

use crate::config::getter::Getter;
use crate::config::key::{ConfigError, ConfigKey, Effect, Kind, Update, Valid, row};
use crate::config::{Layers, PRODUCER_ID_FLOOR_KEY};
use base::{ProducerId, Span};

/// The settings of the transaction coordinator.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TransactionCoordinatorConfig {
    /// The longest transaction timeout that a producer may ask for.
    pub timeout_max: Span,
    /// How long an unused transactional id is kept.
    pub id_expiration: Span,
    /// How often expired transactional ids are removed.
    pub id_expiration_check_interval: Span,
    /// For how long a write waits for the end of the producer's last transaction.
    pub retry_max: Span,
    /// The pause between two tries.
    pub retry_pause: Span,
    /// The number of partitions of `__transaction_state`.
    pub topic_partitions: i32,
    /// The target replication factor of `__transaction_state`.
    pub topic_replication_factor: i16,
    /// The segment size of `__transaction_state`, in bytes.
    pub topic_segment_bytes: i32,
    /// `min.insync.replicas` of `__transaction_state`.
    pub topic_min_isr: i32,
}

impl TransactionCoordinatorConfig {
    /// A transactional id with a lower producer id gets a new one.
    #[must_use]
    pub fn producer_id_floor(layers: &Layers<'_>) -> ProducerId {
        ProducerId(Getter { layers }.checked_count(PRODUCER_ID_FLOOR_KEY).cast_signed())
    }

    pub(super) fn resolve(get: &Getter<'_>) -> Result<Self, ConfigError> {
        Ok(Self {
            timeout_max: get.span("transaction.max.timeout.ms")?,
            id_expiration: get.span("transactional.id.expiration.ms")?,
            id_expiration_check_interval: get
                .span("transaction.remove.expired.transaction.cleanup.interval.ms")?,
            retry_max: get.span("add.partitions.to.txn.retry.backoff.max.ms")?,
            retry_pause: get.span("add.partitions.to.txn.retry.backoff.ms")?,
            topic_partitions: get.int("transaction.state.log.num.partitions")?,
            topic_replication_factor: get.int("transaction.state.log.replication.factor")?,
            topic_segment_bytes: get.int("transaction.state.log.segment.bytes")?,
            topic_min_isr: get.int("transaction.state.log.min.isr")?,
        })
    }
}

/// The keys, sorted by name.
#[rustfmt::skip] // one row per key reads as the table it is
pub(super) const KEYS: &[ConfigKey] = &[
    row("add.partitions.to.txn.retry.backoff.max.ms", Kind::Int, Some("100"), Valid::AtLeast(0), Update::ReadOnly, None, Effect::Used("How long a write waits for its transaction coordinator, and for the producer's previous transaction to complete.")),
    row("add.partitions.to.txn.retry.backoff.ms", Kind::Int, Some("20"), Valid::AtLeast(1), Update::ReadOnly, None, Effect::Used("The longest backoff before a waiting write asks its transaction coordinator again.")),
    row("transaction.abort.timed.out.transaction.cleanup.interval.ms", Kind::Int, Some("10000"), Valid::Any, Update::ReadOnly, None, Effect::None),
    row("transaction.max.timeout.ms", Kind::Int, Some("900000"), Valid::AtLeast(1), Update::ReadOnly, None, Effect::Used("The maximum transaction timeout that a producer may request.")),
    row("transaction.partition.verification.enable", Kind::Boolean, Some("true"), Valid::Any, Update::Dynamic, None, Effect::None),
    row("transaction.remove.expired.transaction.cleanup.interval.ms", Kind::Int, Some("3600000"), Valid::AtLeast(1), Update::ReadOnly, None, Effect::Used("How often expired transactional ids are removed.")),
    row("transaction.state.log.load.buffer.size", Kind::Int, Some("5242880"), Valid::Any, Update::ReadOnly, None, Effect::None),
    row("transaction.state.log.min.isr", Kind::Int, Some("2"), Valid::AtLeast(1), Update::ReadOnly, None, Effect::Used("`min.insync.replicas` of `__transaction_state` when the topic is created. If neither key is set, it is 1 until the topic has three replicas.")),
    row("transaction.state.log.num.partitions", Kind::Int, Some("50"), Valid::AtLeast(1), Update::ReadOnly, None, Effect::Used("How many partitions `__transaction_state` is created with.")),
    row("transaction.state.log.replication.factor", Kind::Short, Some("3"), Valid::AtLeast(1), Update::ReadOnly, None, Effect::Used("The target replication factor of `__transaction_state`.")),
    row("transaction.state.log.segment.bytes", Kind::Int, Some("104857600"), Valid::AtLeast(1), Update::ReadOnly, None, Effect::Used("The segment size of `__transaction_state`, at least 1 MiB.")),
    row("transaction.two.phase.commit.enable", Kind::Boolean, Some("false"), Valid::Any, Update::ReadOnly, None, Effect::None),
    row("transactional.id.expiration.ms", Kind::Int, Some("604800000"), Valid::AtLeast(1), Update::ReadOnly, None, Effect::Used("How long an unused transactional id is kept.")),
];
