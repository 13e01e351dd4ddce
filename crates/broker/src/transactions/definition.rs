//! The definition of the transaction coordinator for the runtime.

use crate::node::owner::Owner;
use crate::node::shared::{Counters, LoadTimes, Shared};
use crate::node::view::View;
use crate::runtime::Coordinator;
use base::Span;
use bytes::Bytes;
use cluster::TRANSACTIONS_TOPIC;
use cluster::config::{NodeConfig, TransactionCoordinatorConfig};
use coordinator::transaction::{
    Command, Record, Reply, TransactionConfig, TransactionMachine, Volatile, codec,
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

    fn has_more_to_expire(reply: &Reply) -> bool {
        matches!(reply, Reply::Expired { is_more: true })
    }

    fn take_log_lines(soft: &mut Volatile) -> Vec<String> {
        soft.take_events().iter().map(ToString::to_string).collect()
    }
}
