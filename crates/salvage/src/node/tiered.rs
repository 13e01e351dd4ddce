//! What the repair of a tiered log needs. Damage below the tier end loses nothing: the node reads those records from the store.

use super::StoppedNode;
use base::EndOffset;
use cluster::Image;
use cluster::tier::TierPoint;
use seglog::stopped::{Spanning, Verified};
use server::ServerError;
use store::Store;
use tier::{Request, TierPartition, cluster_folder, read_outcomes};
use tokio::runtime::Runtime;

/// Whether a repair can read tiers.
#[derive(Clone, Copy, Debug)]
pub enum TierAccess<'a> {
    /// No, so it leaves the logs that need theirs.
    None,
    /// No, and the operator accepts that.
    Waived,
    /// Yes.
    Store(&'a TierStore),
}

/// The brokers' store, which a repair only reads.
#[derive(Debug)]
pub struct TierStore {
    store: Store,
    runtime: Runtime,
}

#[derive(Clone, Copy)]
pub(super) struct Tier {
    place: TierPartition,
    pub(super) point: TierPoint,
}

/// `None` if the log has no tier.
pub(super) fn tier_of(image: &Image, log: &Verified) -> Option<Tier> {
    let place = TierPartition { tier: image.tiers.active(log.topic?)?.id, partition: log.name.partition() };
    let point = image.tiers.point(place.tier, place.partition).copied();
    Some(Tier { place, point: point.unwrap_or(TierPoint::at(EndOffset::ZERO)) })
}

impl TierStore {
    /// `store` is that of `ottla.remote.storage.url`.
    ///
    /// # Errors
    /// If the process lacks the resources for network requests.
    pub fn new(store: Store) -> Result<Self, ServerError> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        Ok(Self { store, runtime: runtime.map_err(|error| ServerError(format!("cannot start: {error}")))? })
    }

    pub(super) fn transactions_at_end(
        &self,
        cluster_id: &str,
        Tier { place, point }: Tier,
    ) -> Result<Vec<Spanning>, String> {
        let outcomes = read_outcomes(&point, |task| {
            let request = Request { cluster: cluster_folder(cluster_id).into(), place, task };
            let response = self.runtime.block_on(self.store.apply(request.operation()));
            request.finish(response.map_err(|error| error.to_string()))
        });
        let outcomes =
            outcomes.map_err(|failure| format!("{failure}. Give the brokers' ottla.remote.storage.url"))?;
        let spanning = outcomes.into_iter().map(|it| Spanning {
            producer: it.producer,
            epoch: it.epoch,
            offsets: it.first.0..=it.last.0,
            end: it.is_certain.then_some(it.end),
        });
        Ok(spanning.collect())
    }
}

impl StoppedNode {
    /// The losses that remain with a tier that ends at an offset.
    pub(super) fn losses_above(
        &self,
        (log, at): (&Verified, usize),
        EndOffset(end): EndOffset,
    ) -> Vec<String> {
        let mut lost = log.clone();
        lost.losses.retain(|loss| loss.offsets.end > end);
        lost.losses.iter_mut().for_each(|loss| loss.offsets.start = loss.offsets.start.max(end));
        let is_replaced = log.losses.iter().any(|loss| loss.offsets.start < end);
        let replaced = is_replaced
            .then(|| format!("{} reads the damaged records before offset {end} from its tier", log.name));
        replaced.into_iter().chain(self.losses(&lost, at)).collect()
    }
}
