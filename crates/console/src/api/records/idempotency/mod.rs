//! `Idempotency-Key`: a request writes its records once, whichever nodes receive it and however often.
//!
//! Before a request writes, it appends a [`Claim`] to an internal topic, which every node reads ([`key_log`]). The first claim
//! of a key counts (C22). It fixes the batches of the request and the id and epoch of their idempotent producer. Every
//! repetition sends the same batches, and the partitions' leaders drop those that they have. So a write with an unknown
//! outcome is as safe to repeat as any other. A partition can forget a producer, for example with its records, so a request that
//! is complete also stores that, and its repetitions send nothing.
//!
//! A producer id per request would exhaust the partitions' limit of producers. So a node uses an id again with the next epoch,
//! but only after all batches of its request are acknowledged. A repetition that is refused for its old epoch is therefore
//! complete.

mod claims;
mod key_log;

pub(super) use claims::{Claim, Digest, Layout, Producer};

use crate::http::problem::Problem;
use crate::node::Cluster;
use crate::session::Session;
use broker::{Caller, Target};
use key_log::KeyLog;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use wire::init_producer_id::InitProducerIdRequest;

/// The most idle producers that a node keeps.
const IDLE_PRODUCERS_MAX: usize = 1_024;

/// A node's copy of the claims, and its idle producers.
#[derive(Debug, Default)]
pub(crate) struct IdempotencyKeys {
    log: KeyLog,
    idle: Mutex<Vec<Producer>>,
}

impl IdempotencyKeys {
    /// The claim of an earlier request with this key.
    pub(super) async fn find<C: Cluster>(
        &self,
        session: &Session<C>,
        key: Digest,
    ) -> Result<Option<Claim>, Problem> {
        self.log.find(&as_node(session), key).await.map_err(unavailable)
    }

    /// Stores a claim. Returns the first one of the key, which is another one if a concurrent request was faster.
    pub(super) async fn claim<C: Cluster>(
        &self,
        session: &Session<C>,
        key: Digest,
        claim: Claim,
    ) -> Result<Claim, Problem> {
        self.log.append(&as_node(session), key, claim).await.map_err(unavailable)
    }

    /// Stores that all records of a claim are acknowledged. If that fails, the partitions still drop a repetition.
    pub(super) async fn complete<C: Cluster>(&self, session: &Session<C>, key: Digest, claim: Claim) {
        drop(self.log.append(&as_node(session), key, Claim { is_complete: true, ..claim }).await);
    }

    /// A producer id and epoch that no request has used.
    pub(super) async fn take_producer<C: Cluster>(&self, session: &Session<C>) -> Result<Producer, Problem> {
        let idle = self.idle().pop();
        if let Some(producer) = idle {
            return Ok(producer);
        }
        let request = InitProducerIdRequest { transactional_id: None, ..Default::default() };
        let response = as_node(session).change(Target::Own, request).await.map_err(unavailable)?;
        Problem::check(response.error_code, None).map_err(unavailable)?;
        Ok(Producer { id: response.producer_id, epoch: response.producer_epoch })
    }

    /// Lets another request use the id of a producer that has no unacknowledged batches.
    pub(super) fn release_producer(&self, producer: Producer) {
        let mut idle = self.idle();
        if producer.epoch < i16::MAX - 1 && idle.len() < IDLE_PRODUCERS_MAX {
            idle.push(Producer { epoch: producer.epoch + 1, ..producer });
        }
    }

    fn idle(&self) -> MutexGuard<'_, Vec<Producer>> {
        self.idle.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The user has no permissions on the internal topic, and needs none.
fn as_node<C: Cluster>(session: &Session<C>) -> Session<C> {
    Session { caller: Arc::new(Caller::of_node(session.cluster.node())), ..session.clone() }
}

#[expect(clippy::needless_pass_by_value, reason = "it is an argument of map_err")]
fn unavailable(cause: Problem) -> Problem {
    let cause = cause.says().trim_end_matches('.');
    Problem::new(
        503,
        "IDEMPOTENCY_KEYS_UNAVAILABLE",
        format!("The Idempotency-Key cannot be checked: {cause}. Nothing was written. Try again"),
    )
}
