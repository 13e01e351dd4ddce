//! Throttles the first batches of new producers at the [limit of producer ids](crate::limits::producer_limit).
//!
//! Such a request waits with all later ones of its connection, or that is closed. An error response would let the
//! next batch overtake it, because a partition accepts any sequence number from an unknown producer.

use super::PendingProduce;
use super::parked::Resumption;
use crate::limits::Limit;
use crate::node::request::RawRequest;
use crate::owner::effects::Effects;
use crate::protocol::Access;
use crate::protocol::produce::Produce;
use crate::reactor::Reactor;
use base::{Instant, Now, PartitionIndex, ProducerId, Span, TopicId};
use std::collections::BTreeSet;
use wire::Records;
use wire::produce::ProduceRequest;
use wire::record::BatchHeader;

/// Below this percentage of the limit, producers are not attributed to their clients.
const WATCHED_FROM: usize = 5;

/// The tickets of the requests that wait, by their turn. Bounded by the longest delay.
pub(in crate::reactor) type Turns = BTreeSet<(Instant, u64)>;

/// When a request may continue.
#[derive(Clone, Copy, Debug)]
pub(super) enum Admission {
    Now,
    At(Instant),
    /// Never, because its connection is closed.
    Disconnected,
}

impl Reactor {
    /// Applies the limit of producer ids, once per request.
    pub(super) fn throttle_new_producer_ids(
        &mut self,
        PendingProduce { raw, request }: &mut PendingProduce,
        fx: &mut Effects,
    ) -> Admission {
        let is_exempt =
            core::mem::replace(&mut raw.checks.has_counted_producers, true) || raw.caller.node.is_some();
        if is_exempt || !self.shared.has_producers_over(WATCHED_FROM) {
            return Admission::Now;
        }
        let ids = self.new_producers(raw, request);
        if ids.is_empty() {
            return Admission::Now;
        }
        // It may have been queued behind a request that was refused.
        if !self.connections.contains_key(&raw.token.conn) {
            return Admission::Disconnected;
        }
        let is_full = self.shared.has_producers_over(100);
        let admission = match self.shared.producer_limit.admit(&raw.caller, &ids, is_full, self.now) {
            Some(Span::ZERO) => return Admission::Now,
            Some(delay) => Admission::At(self.now + delay),
            None => {
                self.refuse(raw.token.conn, "its client creates too many producer ids", fx);
                Admission::Disconnected
            }
        };
        self.shared.limits.note(Limit::ProducerIds);
        admission
    }

    pub(in crate::reactor) fn expire_turns(&mut self, now: Now, fx: &mut Effects) {
        while self.turns.first().is_some_and(|(at, _)| *at <= now.mono)
            && let Some((_, ticket)) = self.turns.pop_first()
        {
            self.resume_produce(ticket, Resumption::Checks, now, fx);
        }
    }

    /// The topic and the producer of each batch whose partition does not track that producer yet.
    fn new_producers(&self, raw: &RawRequest, request: &ProduceRequest) -> Vec<(TopicId, ProducerId)> {
        let (access, mut ids) = (Access::of::<Produce>(&self.view, &raw.caller).silent(), Vec::new());
        for data in &request.topic_data {
            let Ok(topic) = access.find_topic(&data.name, data.topic_id) else { continue };
            ids.extend(data.partition_data.iter().filter_map(|part| {
                let Some(Records::Bytes(records)) = &part.records else { return None };
                let header = BatchHeader::decode(records).ok().filter(BatchHeader::has_producer)?;
                let replica = self.view.replica(topic.id, PartitionIndex(part.index))?;
                Some((topic.id, ProducerId(header.producer_id))).filter(|(_, id)| !replica.has_producer(*id))
            }));
        }
        ids
    }
}
