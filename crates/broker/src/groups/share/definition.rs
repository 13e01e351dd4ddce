//! The share coordinator, for the runtime.

use crate::monitoring::counters::{Counters, LoadTimes};
use crate::node::view::View;
use crate::owner::Owner;
use crate::runtime::Coordinator;
use bytes::Bytes;
use cluster::SHARE_STATE_TOPIC;
use cluster::config::NodeConfig;
use coordinator::share::{StateCommand, StateMachine, StateRecord, codec};
use coordinator::{Encoded, Producer};
use wire::{DecodeError, EncodeError};

impl Coordinator for StateMachine {
    const TOPIC: &'static str = SHARE_STATE_TOPIC;
    const OWNER: Owner = Owner::Groups;
    const FIRST_TICKET: u64 = 1 << 61;
    type Config = ();

    fn config(_node: &NodeConfig) -> &() {
        &()
    }

    fn configure(_soft: &mut (), _view: &View, _batch_bytes_max: u32) {}

    fn load_times(counters: &Counters) -> &LoadTimes {
        &counters.share_loads
    }

    fn encode(record: &StateRecord) -> Result<Encoded, EncodeError> {
        codec::encode(record)
    }

    fn decode(
        key: Bytes,
        value: Option<Bytes>,
        _producer: Option<Producer>,
    ) -> Result<Option<StateRecord>, DecodeError> {
        codec::decode(key, value)
    }

    fn tick() -> StateCommand {
        None
    }

    fn resign() -> StateCommand {
        None
    }
}
