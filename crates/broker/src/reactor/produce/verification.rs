//! Has the transaction coordinator verify a transaction before a partition gets its first records (KIP-890).

use super::PendingProduce;
use super::append::append_records;
use super::parked::Stage;
use super::schema_checks::SchemaVerdicts;
use crate::node::request::RawRequest;
use crate::owner::effects::Effects;
use crate::owner::mail::{AddOrVerify, PartitionsToAdd, TransactionsMail};
use crate::protocol::Access;
use crate::protocol::produce::{ADDS_PARTITIONS, Produce};
use crate::reactor::Reactor;
use base::{Now, PartitionIndex, TopicId};
use coordinator::Producer;
use coordinator::transaction::TransactionalId;
use replica::VerificationGuard;
use std::collections::BTreeMap;
use std::sync::Arc;
use wire::produce::ProduceRequest;
use wire::record::BatchHeader;
use wire::{ErrorCode, Records};

/// A partition that has no records of the transaction yet.
#[derive(Debug)]
pub(super) struct UnverifiedPartition {
    topic: TopicId,
    name: Arc<str>,
    index: i32,
    guard: VerificationGuard,
}

/// The result of the verification for each partition.
pub(super) type VerificationResults = BTreeMap<(TopicId, i32), (VerificationGuard, ErrorCode)>;

/// What is to be verified before a request can be carried out.
#[derive(Debug)]
struct Unverified {
    id: TransactionalId,
    producer: Producer,
    what: AddOrVerify,
    partitions: Vec<UnverifiedPartition>,
}

impl Reactor {
    /// Appends the records of a request, or parks it until its transaction is verified.
    pub(super) fn verify_and_append(
        &mut self,
        produce: PendingProduce,
        verdicts: SchemaVerdicts,
        now: Now,
        fx: &mut Effects,
    ) {
        match unverified_transaction(self, &produce.raw, &produce.request) {
            Ok(None) => append_records(self, produce, verdicts, Ok(&VerificationResults::new()), now, fx),
            Ok(Some(Unverified { id, producer, what, partitions })) => {
                let names =
                    partitions.iter().map(|it| ((&*it.name).into(), PartitionIndex(it.index))).collect();
                let ticket = self.parked_produces.park(produce, Stage::Transaction { verdicts, partitions });
                let to_add =
                    PartitionsToAdd { from: self.owner(), ticket, id, producer, partitions: names, what };
                fx.send(TransactionsMail::AddPartitions(to_add));
            }
            Err(code) => append_records(self, produce, verdicts, Err(code), now, fx),
        }
    }
}

/// Pairs the partitions with the coordinator's error codes, which are in the same order.
pub(super) fn verification_results(
    partitions: Vec<UnverifiedPartition>,
    codes: &[ErrorCode],
) -> VerificationResults {
    partitions.into_iter().zip(codes).map(|(it, code)| ((it.topic, it.index), (it.guard, *code))).collect()
}

/// The partitions that the transaction coordinator has to verify first: those without earlier records of the
/// transaction.
fn unverified_transaction(
    reactor: &Reactor,
    raw: &RawRequest,
    request: &ProduceRequest,
) -> Result<Option<Unverified>, ErrorCode> {
    let access = Access::of::<Produce>(&reactor.view, &raw.caller);
    if let Some(id) = &request.transactional_id {
        access.transactional_id(id)?;
    }
    let mut producer = None;
    let mut partitions = Vec::new();
    for data in &request.topic_data {
        let topic = access.find_topic(&data.name, data.topic_id);
        for part in &data.partition_data {
            let Some(Records::Bytes(records)) = &part.records else { continue };
            // Invalid batches are refused later, with their partition.
            let Ok(header) = BatchHeader::decode(records) else { continue };
            if !header.attributes.is_transactional() {
                continue;
            }
            let own = Producer::new(header.producer_id, header.producer_epoch);
            if request.transactional_id.is_none() {
                return Err(ErrorCode::TransactionalIdAuthorizationFailed);
            }
            if *producer.get_or_insert(own) != own {
                return Err(ErrorCode::InvalidProducerIdMapping);
            }
            let Ok(topic) = topic else { continue };
            let replica = reactor.view.replica(topic.id, PartitionIndex(part.index));
            if let Some(guard) = replica
                .and_then(|replica| replica.start_verification(own.id, own.epoch, header.base_sequence))
            {
                partitions.push(UnverifiedPartition {
                    topic: topic.id,
                    name: topic.name.clone(),
                    index: part.index,
                    guard,
                });
            }
        }
    }
    let Some((producer, id)) = producer.zip(request.transactional_id.as_ref()) else { return Ok(None) };
    if partitions.is_empty() {
        return Ok(None);
    }
    // For newer clients the broker adds the partition.
    let what = if raw.head.version >= ADDS_PARTITIONS { AddOrVerify::Add } else { AddOrVerify::Verify };
    Ok(Some(Unverified { id: id.as_str().into(), producer, what, partitions }))
}
