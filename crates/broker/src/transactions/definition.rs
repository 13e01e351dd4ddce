//! The definition of the transaction coordinator for the runtime.

use crate::monitoring::counters::{Counters, LoadTimes};
use crate::node::shared::Shared;
use crate::node::view::View;
use crate::owner::Owner;
use crate::runtime::Coordinator;
use base::Span;
use bytes::Bytes;
use cluster::TRANSACTIONS_TOPIC;
use cluster::config::{NodeConfig, TransactionCoordinatorConfig};
use coordinator::transaction::{
    AddPartitionsError, Command, EndError, InitError, Record, Reply, TransactionConfig, TransactionMachine,
    TransactionalId, Volatile, codec,
};
use coordinator::{Encoded, Producer, Token};
use wire::{DecodeError, EncodeError};

/// What a batch needs besides its records at most, in bytes.
const BATCH_OVERHEAD: u32 = 1_024;

impl Coordinator for TransactionMachine {
    const TOPIC: &'static str = TRANSACTIONS_TOPIC;
    const OWNER: Owner = Owner::Transactions;
    type Config = TransactionCoordinatorConfig;

    fn config(node: &NodeConfig) -> &TransactionCoordinatorConfig {
        &node.transaction_coordinator
    }

    fn configure(soft: &mut Volatile, view: &View, batch_bytes_max: u32) {
        let config = Self::config(&view.node.config);
        soft.set_config(TransactionConfig {
            timeout_max: config.timeout_max,
            id_expiration: config.id_expiration,
            producer_id_floor: view.image.with_layers(
                view.node.config.node_id,
                &view.node.fixed,
                TransactionCoordinatorConfig::producer_id_floor,
            ),
            version: view.transaction_version(),
            record_bytes_max: batch_bytes_max.saturating_sub(BATCH_OVERHEAD) as usize,
        });
    }

    fn provide(soft: &mut Volatile, shared: &Shared) {
        soft.provide_producer_id(|| shared.producer_ids.next());
    }

    fn load_times(counters: &Counters) -> &LoadTimes {
        &counters.transaction_loads
    }

    fn encode(record: &Record) -> Result<Encoded, EncodeError> {
        codec::encode(record)
    }

    fn decode(
        key: Bytes,
        value: Option<Bytes>,
        _producer: Option<Producer>,
    ) -> Result<Option<Record>, DecodeError> {
        codec::decode(key, value)
    }

    fn tick() -> Command {
        Command::Tick
    }

    fn resign() -> Command {
        Command::Resign
    }

    fn expiry(config: &TransactionCoordinatorConfig, token: Token) -> Option<(Span, Command)> {
        Some((config.id_expiration_check_interval, Command::Expire(token)))
    }

    fn is_repeatable(command: &Command) -> bool {
        changed_id(command).is_some()
    }

    /// The previous transaction is not complete, or the node is getting more producer ids.
    fn is_temporary(reply: &Reply) -> bool {
        matches!(
            reply,
            Reply::Init(Err(InitError::ConcurrentTransactions | InitError::CoordinatorLoadInProgress))
                | Reply::AddPartitions(Err(AddPartitionsError::ConcurrentTransactions))
                | Reply::End(Err(EndError::ConcurrentTransactions | EndError::CoordinatorLoadInProgress))
        )
    }

    fn ends_wait(record: &Record, command: &Command) -> bool {
        changed_id(command) == Some(&record.id)
    }

    /// Before version 2, consecutive transactions share an epoch. A late duplicate of an EndTxn would end the next
    /// transaction if the command that opens it were decided first.
    fn is_repeated_first(command: &Command) -> bool {
        matches!(command, Command::End(..))
    }

    fn has_more_to_expire(reply: &Reply) -> bool {
        matches!(reply, Reply::Expired { is_more: true })
    }

    fn take_log_lines(soft: &mut Volatile) -> Vec<String> {
        soft.take_events().iter().map(ToString::to_string).collect()
    }
}

/// The transactional id that a producer's command changes.
const fn changed_id(command: &Command) -> Option<&TransactionalId> {
    match command {
        Command::Init(_, request) => Some(&request.id),
        Command::AddPartitions(_, request) => Some(&request.id),
        Command::End(_, request) => Some(&request.id),
        Command::VerifyPartitions(..)
        | Command::MarkersWritten { .. }
        | Command::Describe(..)
        | Command::List(..)
        | Command::Tick
        | Command::Expire(_)
        | Command::Resign => None,
    }
}
