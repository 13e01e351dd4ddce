//! Validates the compressed batches of Produce requests (`docs/internals/design/requests.md`).
//!
//! A few kilobytes can expand to gigabytes, so the reactor decompresses only so much for one request. A job does the rest, and the
//! connection is not read meanwhile. That bounds the jobs, and a client that closes it after `acks=0` loses nothing.

use super::PendingProduce;
use super::parked::{Resumption, Stage};
use crate::job::{Job, Unvalidated, Validate};
use crate::node::request::{Validation, Validations};
use crate::owner::effects::Effects;
use crate::protocol::Access;
use crate::protocol::produce::Produce;
use crate::reactor::Reactor;
use base::{Now, PartitionIndex};
use wire::Records;
use wire::record::{Batch, Compression};

/// The most bytes that a reactor decompresses for one request.
const INLINE_BYTES_MAX: u64 = 4 << 20;
/// The same for each byte of the request, because one read can bring hundreds of small ones.
const INLINE_RATIO_MAX: u64 = 64;

impl Reactor {
    /// Validates the compressed batches of a request within its budget, and returns those that exceed it.
    pub(super) fn validate_inline(
        &mut self,
        PendingProduce { raw, request }: &mut PendingProduce,
        now: Now,
    ) -> Vec<Unvalidated> {
        let mut budget = INLINE_BYTES_MAX.min(raw.body.len() as u64 * INLINE_RATIO_MAX);
        let mut batches = Vec::new();
        let access = Access::of::<Produce>(&self.view, &raw.caller).silent();
        for (at, data) in request.topic_data.iter().enumerate() {
            for (nth, part) in data.partition_data.iter().enumerate() {
                // The append refuses what is skipped here, or validates it without decompression.
                if let Some(Records::Bytes(records)) = &part.records
                    && let Ok(batch) = Batch::parse(records)
                    && batch.header().attributes.compression() != Ok(Compression::None)
                    && !raw.checks.batches.contains_key(&(at, nth))
                    && let Ok(topic) = access.find_topic(&data.name, data.topic_id)
                    && let Some(replica) = self.view.replica(topic.id, PartitionIndex(part.index))
                {
                    let (place, config) = ((at, nth), replica.config());
                    match self.validator.validate_within(&batch, &config, now, &mut budget) {
                        Some(result) => {
                            _ = raw.checks.batches.insert(place, Validation { result, violations: None })
                        }
                        None => batches.push(Unvalidated {
                            place,
                            records: records.clone(),
                            replica: replica.clone(),
                        }),
                    }
                }
            }
        }
        batches
    }

    /// Parks a request until a job has validated `batches`. Drops it if its connection is closed.
    pub(super) fn validate_in_job(
        &mut self,
        produce: PendingProduce,
        batches: Vec<Unvalidated>,
        now: Now,
        fx: &mut Effects,
    ) {
        let Some(connection) = self.connections.get_mut(&produce.raw.token.conn) else { return };
        connection.is_validating = true;
        let looked_up = produce.raw.checks.schemas.clone();
        let ticket = self.parked_produces.park(produce, Stage::Checks);
        fx.jobs.push(Job::Validate(Validate { ticket, batches, looked_up, now }));
    }

    /// The job of a request has ended.
    pub(in crate::reactor) fn validated(
        &mut self,
        ticket: u64,
        batches: Validations,
        now: Now,
        fx: &mut Effects,
    ) {
        let Some(raw) = self.parked_produces.request(ticket) else { return };
        raw.checks.batches.extend(batches);
        if let Some(connection) = self.connections.get_mut(&raw.token.conn) {
            connection.is_validating = false;
            fx.resumed.push(raw.token.conn);
        }
        self.resume_produce(ticket, Resumption::Checks, now, fx);
    }
}
