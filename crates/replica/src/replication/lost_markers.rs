//! Keeps a transaction whose abort marker is lost from being committed by its producer's next marker
//! (`docs/internals/design/replication.md`).

use crate::effects::{Effects, Event, Loss};
use crate::role::Role;
use crate::{Inner, ProduceError, Replica, not_leader};
use base::{EndOffset, ProducerEpoch, ProducerId, planted};
use wire::ErrorCode;
use wire::record::EndTxn;

const REMEDY: &str = "If its producer had committed it, produce its records again. \
    Consumers with isolation.level=read_uncommitted still get them";

impl Replica {
    /// The outcome to write for a coordinator's marker. That may belong to a later transaction than one that is in doubt, which is
    /// then aborted, and reported as a loss.
    ///
    /// # Errors
    /// When this replica cannot append markers.
    pub fn outcome_for(
        &self,
        (id, epoch): (ProducerId, ProducerEpoch),
        (end, transaction_version): (EndTxn, i16),
        fx: &mut Effects,
    ) -> Result<EndTxn, ProduceError> {
        let inner = self.inner();
        inner.role.leader().ok_or_else(not_leader)?;
        inner.check_settled()?;
        let Some((first, own)) = inner.in_doubt(id).filter(|_| inner.takes_marker(id)) else {
            return Ok(end);
        };
        // From version 2 on, a commit has the epoch after that of its transaction. An abort may also fence an older client.
        let is_its_commit =
            transaction_version >= 2 && end == EndTxn::Commit && own.0.checked_add(1) == Some(epoch.0);
        if is_its_commit || epoch < own {
            return Ok(end);
        }
        let cause = format!(
            "the transaction of producer {} from offset {first} on is aborted, because an unclean election may have lost its marker",
            id.0
        );
        fx.events.push(Event::RecordsLost(Box::new(Loss {
            name: inner.log.name().clone(),
            cause,
            remedy: REMEDY,
        })));
        Ok(EndTxn::Abort)
    }

    /// Whether a producer has to abort its transaction before it can write here.
    #[must_use]
    pub fn is_in_doubt(&self, id: ProducerId) -> bool {
        self.inner().in_doubt(id).is_some()
    }
}

impl Inner {
    /// Refuses records that would join a transaction in doubt.
    pub(crate) fn check_not_in_doubt(&self, id: ProducerId) -> Result<(), ProduceError> {
        let text = "An unclean leader election may have lost a marker of this producer. Abort the transaction, and repeat it.";
        self.in_doubt(id).map_or(Ok(()), |_| Err(ProduceError::new(ErrorCode::InvalidTxnState, text)))
    }

    /// The first offset and the producer epoch of a transaction that has been open since before an unclean election (rule C21).
    fn in_doubt(&self, id: ProducerId) -> Option<(i64, ProducerEpoch)> {
        let Role::Leads(leads) = &self.role else { return None };
        let producer = self.log.producers().get(id)?;
        let first = producer.txn_first_offset?;
        let last = producer.batches().last().map_or(first, |batch| batch.last_offset.max(first));
        let written_in = self.log.epochs().epoch_of(EndOffset(last))?;
        (written_in < leads.unclean_epoch && !planted!(C21)).then_some((first, producer.epoch))
    }
}
