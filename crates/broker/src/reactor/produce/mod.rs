//! Produce requests, from their arrival to their response.
//!
//! A request passes these steps in order:
//!
//! 1. the limit of producer ids ([`new_producers`]);
//! 2. the [`validation`] of its compressed batches;
//! 3. the [`schema_checks`], and the storage of its dead letters;
//! 4. the [`verification`] of its transaction;
//! 5. the [`append`], after which the response is [`delayed`] until the records are committed.
//!
//! If one of the first four has to wait, the request is [`parked`]. Before all of them, it may wait for this node to become
//! the leader, as requests of other APIs do ([`super::awaiting_leaders`]).

mod append;
pub(crate) mod delayed;
mod new_producers;
mod parked;
mod schema_checks;
mod validation;
mod verification;

pub(super) use new_producers::Turns;
pub(super) use parked::{ParkedProduces, Resumption};

use super::Reactor;
use crate::node::request::RawRequest;
use crate::owner::effects::Effects;
use crate::protocol::produce::Produce;
use crate::protocol::{Malformed, decode};
use base::Now;
use new_producers::Admission;
use parked::Stage;
use wire::produce::ProduceRequest;

/// A decoded request whose records are not appended yet.
#[derive(Debug)]
struct PendingProduce {
    raw: RawRequest,
    request: ProduceRequest,
}

impl Reactor {
    /// Handles a client's Produce request, now or after the parked one of its connection.
    pub(crate) fn produce(&mut self, raw: RawRequest, now: Now, fx: &mut Effects) -> Result<(), Malformed> {
        if let Some(queue) = self.parked_produces.queue_of(raw.token.conn) {
            queue.push_back(raw);
            return Ok(());
        }
        let request = decode::<Produce>(&raw)?;
        self.check_produce(raw, request, now, fx);
        Ok(())
    }

    /// Takes a request through the steps until one has to wait. `raw.checks` has the results of an earlier attempt.
    fn check_produce(&mut self, raw: RawRequest, request: ProduceRequest, now: Now, fx: &mut Effects) {
        let partitions = request.topic_data.iter().flat_map(|topic| {
            topic.partition_data.iter().map(|part| (topic.name.as_str(), topic.topic_id, part.index))
        });
        let Some(raw) = self.unless_about_to_lead::<Produce>(raw, partitions) else { return };
        let mut produce = PendingProduce { raw, request };
        match self.throttle_new_producer_ids(&mut produce, fx) {
            Admission::Now => {}
            Admission::At(turn) => {
                let ticket = self.parked_produces.park(produce, Stage::Checks);
                self.turns.insert((turn, ticket));
                return;
            }
            Admission::Disconnected => return,
        }
        let large_batches = self.validate_inline(&mut produce, now);
        if !large_batches.is_empty() {
            return self.validate_in_job(produce, large_batches, now, fx);
        }
        match self.check_schemas(&produce.request, &produce.raw, now) {
            Err(missing) => self.look_up_schemas(produce, missing, fx),
            Ok(verdicts) if verdicts.has_dead_letters() => self.store_dead_letters(produce, verdicts, fx),
            Ok(verdicts) => self.verify_and_append(produce, verdicts, now, fx),
        }
    }
}
