//! The schema registry as a coordinator: its log is the only partition of `_schemas`.

use crate::monitoring::counters::{Counters, LoadTimes};
use crate::monitoring::health::Finding;
use crate::node::view::View;
use crate::owner::Owner;
use crate::runtime::{Coordinator, StoredRecord};
use base::{Decision, EndOffset, Machine, Now, PartitionIndex, planted};
use bytes::Bytes;
use cluster::SCHEMAS_TOPIC;
use cluster::config::{NodeConfig, SchemaIds};
use coordinator::{Encoded, Producer, Token};
use schema_registry::api::{self, Instance, Request, Response};
use schema_registry::parsed::Cache;
use schema_registry::registry::{Record, State};
use std::sync::Arc;
use wire::{DecodeError, EncodeError};

/// How many damaged records are named.
const DAMAGED_MAX: usize = 20;

/// The machine of the registry.
#[derive(Debug)]
pub(crate) struct RegistryMachine;

/// What the topic says.
#[derive(Debug, Default)]
pub(crate) struct Stored {
    state: State,
    /// Records that were skipped because they cannot be read.
    damaged: Vec<String>,
}

/// What can be made again at any time.
#[derive(Debug, Default)]
pub(crate) struct Memory {
    cache: Cache,
    instance: Instance,
    /// Why the topic would lose schemas, if it would.
    pub(super) unsafe_topic: Option<Finding>,
    /// The log start offset when the topic was loaded.
    pub(super) loaded_from: Option<EndOffset>,
    /// The copy of the highest ids in the metadata.
    used_ids: SchemaIds,
    /// The highest ids that were lost when ids last skipped ahead.
    pub(super) skipped: SchemaIds,
    has_started: bool,
    lines: Vec<String>,
}

#[derive(Clone, Debug)]
pub(crate) enum Command {
    /// A request to the registry.
    Call(Token, Arc<Request>),
    /// The machine has no deadlines. The first one comes right after the log was loaded.
    Tick,
    /// No request waits in the machine.
    Resign,
}

impl Stored {
    pub(super) fn ids(&self) -> SchemaIds {
        SchemaIds(self.state.greatest_ids())
    }

    /// The contexts in which a higher id was used than the topic has.
    fn lost_ids(&self, used: &SchemaIds) -> Option<SchemaIds> {
        let mut lost = used.clone();
        lost.0.retain(|context, id| self.state.greatest_id(context) < *id);
        (!lost.0.is_empty()).then_some(lost)
    }
}

/// The response of an empty registry to a request that writes nothing, if the missing topic once had schemas. A new topic would
/// be in the way of `ottla topic restore`.
pub(super) fn answer_after_deletion(view: &View, request: &Request, now: Now) -> Option<Response> {
    if SchemaIds::of(&view.image).0.is_empty() {
        return None;
    }
    let outcome = api::handle(&State::default(), &mut Cache::default(), &instance(view), request, now.wall.0);
    outcome.records.is_empty().then_some(outcome.response)
}

pub(super) fn log_start(view: &View) -> Option<EndOffset> {
    Some(view.replica(view.image.topic(SCHEMAS_TOPIC)?.id, PartitionIndex(0))?.extent().0)
}

fn instance(view: &View) -> Instance {
    Instance { cluster_id: view.node.cluster_id.clone(), version: env!("CARGO_PKG_VERSION").to_owned() }
}

impl Machine for RegistryMachine {
    type Hard = Stored;
    type Soft = Memory;
    type Command = Command;
    type Record = Record;
    type Reply = Response;
    type Token = Token;

    fn decide(
        hard: &Stored,
        soft: &mut Memory,
        now: Now,
        command: Command,
    ) -> Decision<Record, Token, Response> {
        let (token, request) = match command {
            Command::Call(token, request) => (token, request),
            Command::Tick => {
                if !core::mem::replace(&mut soft.has_started, true) {
                    soft.lines.extend(hard.damaged.iter().cloned());
                }
                return Decision::default();
            }
            Command::Resign => return Decision::default(),
        };
        let mut outcome = api::handle(&hard.state, &mut soft.cache, &soft.instance, &request, now.wall.0);
        // Only a request that writes anyway records the skip: the topic may be a mirror topic, or wait for its restore.
        if !outcome.records.is_empty()
            && !planted!(I15)
            && let Some(lost) = hard.lost_ids(&soft.used_ids)
        {
            soft.lines.push(format!(
                "Schema ids skip ahead, because {SCHEMAS_TOPIC} may have lost schemas up to {}",
                lost.encode()
            ));
            soft.skipped = lost.clone().lost_from(&hard.ids());
            let (skip, mut state) =
                (Record::GreatestIds(hard.ids().merged(lost.with_margin()).0), hard.state.clone());
            state.replay(&skip);
            outcome = api::handle(&state, &mut soft.cache, &soft.instance, &request, now.wall.0);
            outcome.records.insert(0, skip);
        }
        if let Some(reason) = soft.unsafe_topic.as_ref().filter(|_| !outcome.records.is_empty()) {
            return Decision::reply(token, api::Failure::unavailable(50001, &reason.to_string()).into());
        }
        Decision { records: outcome.records, ..Decision::reply(token, outcome.response) }
    }

    fn replay(hard: &mut Stored, record: &Record) {
        hard.state.replay(record);
    }
}

impl Coordinator for RegistryMachine {
    const TOPIC: &'static str = SCHEMAS_TOPIC;
    const OWNER: Owner = Owner::Schemas;
    const HAS_OTHER_WRITERS: bool = true;
    type Config = ();

    fn config(_node: &NodeConfig) -> &() {
        &()
    }

    fn configure(soft: &mut Memory, view: &View, _batch_bytes_max: u32) {
        let node = &view.node;
        (soft.instance, soft.used_ids) = (instance(view), SchemaIds::of(&view.image));
        let config = view.image.topic_config(SCHEMAS_TOPIC, node.config.node_id, &node.fixed);
        soft.unsafe_topic = config.cleanup.delete.then(|| {
            Finding::warning(
                format!("The topic {SCHEMAS_TOPIC} deletes old records, and with them schemas"),
                format!("Run `ottla config set --topic {SCHEMAS_TOPIC} cleanup.policy=compact`"),
            )
        });
        soft.loaded_from = soft.loaded_from.or_else(|| log_start(view));
    }

    fn load_times(counters: &Counters) -> &LoadTimes {
        &counters.schema_loads
    }

    fn encode(record: &Record) -> Result<Encoded, EncodeError> {
        let (key, value) = record.encode();
        Ok(Encoded::Plain { key: key.into(), value: value.map(Bytes::from) })
    }

    /// Replaced by [`Self::load`].
    fn decode(
        key: Bytes,
        value: Option<Bytes>,
        _producer: Option<Producer>,
    ) -> Result<Option<Record>, DecodeError> {
        Ok(Record::decode(&key, value.as_deref(), 0).ok().flatten())
    }

    /// Other programs may have written to the topic: one record that cannot be read does not take the others with it.
    fn load(hard: &mut Stored, record: StoredRecord) -> Result<(), String> {
        let StoredRecord { offset, timestamp, key, value, .. } = record;
        let decoded = key.ok_or_else(|| "it has no key".to_owned());
        match decoded.and_then(|key| Record::decode(&key, value.as_deref(), timestamp.0)) {
            Ok(Some(record)) => hard.state.replay(&record),
            Ok(None) => {}
            Err(reason) if hard.damaged.len() < DAMAGED_MAX => {
                hard.damaged
                    .push(format!("The record of {SCHEMAS_TOPIC} at offset {offset} was skipped: {reason}"));
            }
            Err(_) => {}
        }
        Ok(())
    }

    fn tick() -> Command {
        Command::Tick
    }

    fn resign() -> Command {
        Command::Resign
    }

    fn take_log_lines(soft: &mut Memory) -> Vec<String> {
        core::mem::take(&mut soft.lines)
    }
}
