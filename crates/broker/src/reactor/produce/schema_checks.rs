//! Checks the records of Produce requests against schemas, for topics that require it.
//!
//! A request with a schema that this node does not know waits until the registry has returned it. If a topic has dead letters, a
//! request also waits until the records that are not accepted are stored there; the others are then appended.

use super::PendingProduce;
use super::parked::Stage;
use crate::node::request::RawRequest;
use crate::owner::effects::Effects;
use crate::owner::mail::{DeadLetters, SchemaLookup, SchemasMail};
use crate::protocol::Access;
use crate::protocol::produce::Produce;
use crate::reactor::Reactor;
use crate::schema_check::known_schemas::SchemaRef;
use crate::schema_check::{DeadLetter, SchemaChecker, Violations};
use crate::security::caller::Caller;
use base::{Now, PartitionIndex};
use cluster::Topic;
use replica::ProduceError;
use std::collections::{BTreeMap, BTreeSet};
use wire::produce::ProduceRequest;
use wire::{ErrorCode, Records};

/// The result of the checks, by the places of topics and partitions in the request. Empty for most requests.
#[derive(Debug, Default)]
pub(super) struct SchemaVerdicts {
    /// Partitions that are refused.
    pub(super) refused: BTreeMap<(usize, usize), ProduceError>,
    /// The records to leave out, by their index in the batch.
    pub(super) dropped: BTreeMap<(usize, usize), Vec<i32>>,
    /// The same records, to be stored as dead letters first.
    dead_letters: BTreeMap<String, Vec<DeadLetter>>,
}

/// How many records of a batch are named in the response.
const NAMED_MAX: usize = 10;

impl Reactor {
    /// Checks the records of a request. Returns the schemas that have to be looked up first, if there are any.
    pub(super) fn check_schemas(
        &self,
        request: &ProduceRequest,
        raw: &RawRequest,
        now: Now,
    ) -> Result<SchemaVerdicts, BTreeSet<SchemaRef>> {
        let (mut verdicts, mut missing) = (SchemaVerdicts::default(), BTreeSet::new());
        let checker =
            SchemaChecker { known: &self.shared.schemas, looked_up: &raw.checks.schemas, now: now.mono };
        for (at, data) in request.topic_data.iter().enumerate() {
            let Some(topic) = self.view.topic_of(&data.name, data.topic_id) else { continue };
            for (nth, part) in data.partition_data.iter().enumerate() {
                let Some(replica) = self.view.replica(topic.id, PartitionIndex(part.index)) else { continue };
                let config = replica.config();
                let validation = raw.checks.batches.get(&(at, nth));
                let is_invalid = validation.is_some_and(|it| it.result.is_err());
                if config.schemas.is_empty() || is_invalid || !self.may_append(topic, part.index, &raw.caller)
                {
                    continue;
                }
                let Some(Records::Bytes(records)) = &part.records else { continue };
                let found = validation
                    .and_then(|it| it.violations.clone())
                    .unwrap_or_else(|| checker.check(&topic.name, part.index, records, &config));
                missing.extend(found.missing.iter().copied());
                verdicts.add((at, nth), topic, found, config.schemas.has_dead_letters);
            }
        }
        if missing.is_empty() { Ok(verdicts) } else { Err(missing) }
    }

    /// False if the request will be refused: then its records are not checked.
    fn may_append(&self, topic: &Topic, partition: i32, caller: &Caller) -> bool {
        let state = topic.partition(PartitionIndex(partition));
        let leader = state.and_then(|state| state.leader);
        leader == Some(self.view.node.config.node_id)
            && Access::of::<Produce>(&self.view, caller).topic(&topic.name).is_ok()
    }

    /// Parks a request until its schemas are looked up.
    pub(super) fn look_up_schemas(
        &mut self,
        mut produce: PendingProduce,
        schemas: BTreeSet<SchemaRef>,
        fx: &mut Effects,
    ) {
        let checks = &mut produce.raw.checks;
        checks.schemas.extend(&schemas);
        // A job that has lacked schemas runs again.
        checks.batches.retain(|_, it| it.violations.as_ref().is_none_or(|found| found.missing.is_empty()));
        let ticket = self.parked_produces.park(produce, Stage::Checks);
        let lookup = SchemaLookup { from: self.id, ticket, schemas };
        fx.send(SchemasMail::Lookup(lookup));
    }

    /// Parks a request until its dead letters are stored.
    pub(super) fn store_dead_letters(
        &mut self,
        produce: PendingProduce,
        mut verdicts: SchemaVerdicts,
        fx: &mut Effects,
    ) {
        let topics = core::mem::take(&mut verdicts.dead_letters);
        let ticket = self.parked_produces.park(produce, Stage::DeadLetters { verdicts });
        let letters = DeadLetters { from: self.id, ticket, topics };
        fx.send(SchemasMail::DeadLetters(letters));
    }
}

impl SchemaVerdicts {
    pub(super) fn has_dead_letters(&self) -> bool {
        !self.dead_letters.is_empty()
    }

    fn add(&mut self, place: (usize, usize), topic: &Topic, found: Violations, has_dead_letters: bool) {
        let Violations { invalid, letters, is_unavailable, .. } = found;
        if is_unavailable {
            self.refused.insert(place, unavailable("The schema registry cannot be reached at the moment"));
        } else if has_dead_letters && !invalid.is_empty() {
            self.dropped.insert(place, invalid.into_iter().map(|(index, _)| index).collect());
            self.dead_letters.entry(topic.name.to_string()).or_default().extend(letters);
        } else if !invalid.is_empty() {
            self.refused.insert(place, refusal(invalid));
        }
    }
}

fn refusal(mut invalid: Vec<(i32, String)>) -> ProduceError {
    let (count, first) = (invalid.len(), invalid[0].1.clone());
    invalid.truncate(NAMED_MAX);
    let message =
        if count == 1 { first } else { format!("{count} records are not accepted. The first one: {first}") };
    ProduceError { code: ErrorCode::InvalidRecord, log_start: None, records: invalid, message: Some(message) }
}

/// The client tries again.
fn unavailable(text: &str) -> ProduceError {
    let message = Some(text.to_owned());
    ProduceError { code: ErrorCode::RequestTimedOut, log_start: None, records: Vec::new(), message }
}
