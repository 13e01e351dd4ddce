//! Checks that the sources of an import belong to one topic. A store has a deleted topic until its purge, so a name does not
//! show that.

use super::Tiers;
use super::report::TieredPartition;
use backup::{BackupError, Outcome, listed};
use std::collections::{BTreeMap, BTreeSet};

/// Returns notes on the sources that cannot be checked. A directory of a partition that the store has is compared with its objects
/// instead.
pub(crate) fn check(tiers: &Tiers, found: &[TieredPartition], has_original: bool) -> Outcome<Vec<String>> {
    let by_name: BTreeMap<_, _> =
        found.chunk_by(|a, b| a.topic == b.topic).map(|own| (&own[0].topic, own)).collect();
    by_name.values().try_for_each(|own| require_one_tier(tiers, own, has_original))?;
    let unused = tiers.only.filter(|_| found.is_empty());
    let mut notes = Vec::from_iter(unused.map(|tier| format!("no record is taken from {}", tiers.url(tier))));
    for (topic, given) in &tiers.replicas {
        let own = by_name.get(topic).copied().unwrap_or_default();
        let of_name = || tiers.current.get(topic).copied();
        let Some(tier) = own.first().map(|one| one.tier).or(tiers.only).or_else(of_name) else { continue };
        let unmatched =
            given.iter().filter(|(index, _)| own.binary_search_by_key(*index, |one| one.index).is_err());
        for replica in unmatched.flat_map(|(_, replicas)| replicas) {
            if replica.is_foreign_to(tier) {
                return Err(BackupError::Refused(format!(
                    "{} has another tier than {}. Leave it out, select another topic with --topic, or give the URL of its tier",
                    replica.path.display(),
                    tiers.url(tier)
                )));
            }
            if !own.is_empty() {
                replica.require_topic_of(tier)?;
                notes.extend(replica.unproven());
            }
        }
    }
    Ok(notes)
}

/// Takes the partitions that the store has under one name.
fn require_one_tier(tiers: &Tiers, found: &[TieredPartition], has_original: bool) -> Outcome {
    let Some(TieredPartition { topic, tier, url, .. }) = found.first() else { return Ok(()) };
    // The folder of the current topic may be lost.
    let current = tiers.current.get(topic).filter(|current| *current != tier).map(|other| tiers.url(*other));
    let urls = found.iter().map(|one| &one.url).chain(current.iter().filter(|_| tiers.only.is_none()));
    let urls = BTreeSet::from_iter(urls);
    if urls.len() > 1 {
        let listing = tiers
            .current
            .get(topic)
            .map(|current| format!(" The catalog lists {} as the current one.", tiers.url(*current)));
        let listing = listing.unwrap_or_default();
        return Err(BackupError::Refused(format!(
            "the store has several topics named {topic}: {}.{listing} Import one with its URL and --topic {topic}, and the other topics with --exclude {topic}; `ottla storage verify` shows their contents",
            listed(urls)
        )));
    }
    current.filter(|_| has_original).map_or(Ok(()), |current| {
        Err(BackupError::Refused(format!(
            "{url} belongs to another topic than the current {topic}: leave --like-original out, or give {current}"
        )))
    })
}
