//! Decides the outcomes of transactions whose markers a repair finds lost.

use super::tiered::{Tier, TierAccess};
use super::{Repair, StoppedNode};
use crate::ServerError;
use seglog::stopped::{LostMarker, Verified};
use std::fmt;
use wire::record::EndTxn;

/// The outcome that the operator gives the transactions whose own is unknown.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Decision {
    /// Its partition and first offset, as in `orders-0@42`. `None` for all that have ended, and have no decision of their own.
    pub transaction: Option<String>,
    /// Otherwise they are aborted.
    pub commits: bool,
}

const NEEDS_TIER: &str = "it may have lost the markers of transactions whose outcomes only its tier has. Add --tier with the brokers' \
    ottla.remote.storage.url, or --without-tier if the store is lost";

/// What a repair does about the lost markers of a log.
#[derive(Default)]
pub(super) struct Markers {
    pub(super) restored: Vec<LostMarker>,
    /// The first offset for a marker that is left to the leader, because only the tier has its outcome.
    pub(super) deferred_from: Option<i64>,
    /// The operator's decisions that apply.
    pub(super) decided: Vec<Decision>,
    /// The transactions that have ended with an unknown outcome, in words.
    undecided: Vec<String>,
    /// Only the tier has an outcome, and the leader's marker would come after the producer's next transaction.
    pub(super) needs_tier: bool,
    pub(super) warnings: Vec<String>,
}

impl StoppedNode {
    pub(super) fn decide_markers(
        &self,
        (log, at): (&Verified, usize),
        tier: Option<Tier>,
        how: Repair<'_>,
    ) -> Result<Markers, ServerError> {
        let (dir, tier) = (self.nth(at).1, tier.filter(|tier| tier.point.has_records()));
        let (tier_end, mut markers) = (tier.map_or(0, |tier| tier.point.end.0), Markers::default());
        let mut above = log.losses.iter().filter(|loss| loss.offsets.end > tier_end).peekable();
        let is_lost_locally = above.peek().is_some();
        let (lost, has_asked) = match (tier, how.tier) {
            (Some(tier), TierAccess::Store(store)) if is_lost_locally && dir.may_have_transactions(log) => {
                let open =
                    store.transactions_at_end(&self.dir.identity().cluster_id, tier).map_err(|cause| {
                        self.failure(format!("the tier of {} cannot be read: {cause}", log.name))
                    })?;
                (dir.lost_markers_after(log, tier_end, open.into_iter()), true)
            }
            _ => (dir.lost_markers(log), false),
        };
        // A loss below the tier end can hide which transactions are open there.
        markers.needs_tier = log.has_transactions
            && log.losses.iter().any(|loss| loss.offsets.start < tier_end)
            && above.any(|loss| loss.offsets.end < log.offsets.end);
        for mut marker in lost.map_err(|error| self.failure(error))? {
            let is_in_tier = marker.first < tier_end && !has_asked;
            let id = format!("{}@{}", log.name, marker.first);
            let decision = |wanted| how.decisions.iter().find(|it| it.transaction.as_ref() == wanted);
            let decision = decision(Some(&id)).or(decision(None).filter(|_| marker.has_ended));
            let is_unknown = marker.end.is_none()
                && is_lost_locally
                && marker.offset.is_none_or(|offset| offset >= tier_end || !marker.has_ended);
            if is_unknown && is_in_tier && !marker.is_followed {
                markers.deferred_from = markers.deferred_from.into_iter().chain(marker.offset).min();
                continue;
            }
            markers.needs_tier |= is_unknown && is_in_tier;
            let subject = format!("the transaction {id} of producer {}", marker.producer);
            match (is_unknown, marker.offset, decision) {
                (false, ..) => {}
                (true, Some(_), Some(decision)) => {
                    marker.end = Some(if decision.commits { EndTxn::Commit } else { EndTxn::Abort });
                    markers.decided.push(decision.clone());
                    markers.warnings.push(format!("{subject} gets its outcome from {decision}"));
                }
                (true, Some(_), None) if marker.has_ended => markers.undecided.push(subject),
                (true, ..) => markers.warnings.push(format!(
                    "{subject} may have lost its marker. It then gets the outcome of the producer's next transaction, or appears in `ottla txn list --hanging`"
                )),
            }
            markers.restored.push(marker);
        }
        markers.needs_tier &= !has_asked;
        Ok(markers)
    }
}

impl Markers {
    /// Why the log is not repaired, and the remedy.
    pub(super) fn obstacle(&self, how: Repair<'_>) -> Option<String> {
        if self.needs_tier && matches!(how.tier, TierAccess::None) {
            return Some(NEEDS_TIER.to_owned());
        }
        (!self.undecided.is_empty()).then(|| {
            format!(
                "it has lost the outcome of {}. Add --commit or --abort, each with a transaction or `all`. A segment without aborts has no \
                 .txnindex file: if you have removed none, and the damaged segment exists and is not compacted, the outcome was a commit",
                self.undecided.join(", and of ")
            )
        })
    }
}

impl fmt::Display for Decision {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let option = if self.commits { "--commit" } else { "--abort" };
        write!(f, "{option} {}", self.transaction.as_deref().unwrap_or("all"))
    }
}
