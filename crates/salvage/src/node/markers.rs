//! Decides the outcomes of transactions whose markers a repair finds lost.

use super::tiered::{Tier, TierAccess};
use super::{Repair, StoppedNode};
use crate::decision::{Decision, Verdict};
use seglog::stopped::{LostMarker, Verified};
use server::ServerError;
use wire::record::EndTxn;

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
    /// The transactions that need a decision, each with its remedy.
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
        for marker in lost.map_err(|error| self.failure(error))? {
            let is_in_tier = marker.first < tier_end && !has_asked;
            let is_unknown = marker.end.is_none()
                && is_lost_locally
                && marker.offset.is_none_or(|offset| offset >= tier_end || !marker.has_ended);
            if is_unknown && is_in_tier && !marker.is_followed {
                markers.deferred_from = markers.deferred_from.into_iter().chain(marker.offset).min();
                continue;
            }
            markers.needs_tier |= is_unknown && is_in_tier;
            if is_unknown {
                markers.decide(&format!("{}@{}", log.name, marker.first), marker, how.decisions);
            } else {
                markers.restored.push(marker);
            }
        }
        markers.needs_tier &= !has_asked;
        Ok(markers)
    }
}

impl Markers {
    fn decide(&mut self, id: &str, mut marker: LostMarker, decisions: &[Decision]) {
        let has_ended = marker.has_ended && marker.offset.is_some();
        let own = decisions.iter().find(|it| it.transaction.as_deref() == Some(id));
        let general = decisions
            .iter()
            .find(|it| it.transaction.is_none() && (it.verdict != Verdict::Continue) == has_ended);
        let decision = own.or(general).filter(|decision| {
            decision.verdict.marker().map_or(!has_ended, |end| marker.decide(end, &self.restored))
        });
        let subject = format!("the transaction {id} of producer {}", marker.producer);
        let otherwise = match marker.otherwise {
            Some(EndTxn::Commit) => "commits it",
            Some(EndTxn::Abort) => "aborts it",
            None => "leaves it to the producer's next marker, or to `ottla txn list --hanging`",
        };
        let Some(decision) = decision else {
            self.decided.extend(own.cloned());
            return self.undecided.push(match (has_ended, marker.offset) {
                (true, _) if marker.lacks_only_index => format!(
                    "{subject} has lost its outcome: add --commit {id} or --abort {id}. It was a commit, unless a .txnindex file is lost, alone or with its segment"
                ),
                (true, _) => format!("{subject} has lost its outcome: add --commit {id} or --abort {id}"),
                (false, Some(_)) => format!(
                    "{subject} may have ended in a gap: add --commit {id} or --abort {id} if you know its outcome, or else --continue {id}, which {otherwise}"
                ),
                (false, None) => format!(
                    "{subject} may have ended in a gap, but other markers take all of its offsets: use --continue for a transaction that went on after the gap. For {id}, that {otherwise}"
                ),
            });
        };
        self.warnings.push(match decision.verdict {
            Verdict::Commit | Verdict::Abort => format!("{subject} gets its outcome from {decision}"),
            Verdict::Continue => format!("{subject} may have ended in a gap, and {decision} {otherwise}"),
        });
        self.decided.push(decision.clone());
        self.restored.push(marker);
    }

    /// Why the log is not repaired, and the remedy.
    pub(super) fn obstacle(&self, how: Repair<'_>) -> Option<String> {
        if self.needs_tier && matches!(how.tier, TierAccess::None) {
            return Some(NEEDS_TIER.to_owned());
        }
        (!self.undecided.is_empty())
            .then(|| format!("it needs decisions.\n  {}", self.undecided.join("\n  ")))
    }
}
