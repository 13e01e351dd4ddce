//! Chooses the brokers for a partition's replicas. Topic creation, the balancer and all reassignments use it.
//!
//! Racks are decided here, and nothing else is: callers rank the candidates, by load or round robin. Brokers without
//! `broker.rack` count as one rack, so that the ranking alone decides in a cluster without racks.

use crate::image::Image;
use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use base::BrokerId;

/// A broker and its rack.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Location<'a> {
    /// The broker.
    pub id: BrokerId,
    /// Its `broker.rack`.
    pub rack: Option<&'a str>,
}

impl<'a> Location<'a> {
    /// The location of a broker in the metadata.
    #[must_use]
    pub fn of(image: &'a Image, id: BrokerId) -> Self {
        Self { id, rack: image.broker(id).and_then(|broker| broker.rack.as_deref()) }
    }
}

/// Appends candidates to `replicas` until there are `count`, or no candidate is left. Each one is the first candidate
/// in a rack with the fewest replicas, so the result has as many racks as the candidates allow.
#[must_use]
pub fn place<'a>(
    mut replicas: Vec<Location<'a>>,
    count: usize,
    candidates: impl Iterator<Item = Location<'a>> + Clone,
) -> Vec<Location<'a>> {
    while replicas.len() < count {
        let free = candidates.clone().filter(|candidate| replicas.iter().all(|has| has.id != candidate.id));
        let in_rack =
            |candidate: &Location<'_>| replicas.iter().filter(|has| has.rack == candidate.rack).count();
        let Some(next) = free.min_by_key(in_rack) else { break };
        replicas.push(next);
    }
    replicas
}

/// The number of racks that these replicas are in.
#[must_use]
pub fn rack_count(replicas: &[Location<'_>]) -> usize {
    replicas.iter().map(|replica| replica.rack).collect::<BTreeSet<_>>().len()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn placed(racks: &[Option<&str>], count: usize) -> Vec<i32> {
        let brokers = (1..).zip(racks).map(|(id, rack)| Location { id: BrokerId(id), rack: *rack });
        place(Vec::new(), count, brokers).iter().map(|replica| replica.id.0).collect()
    }

    #[test]
    fn replicas_are_spread_evenly_over_the_racks() {
        let racks = ["a", "a", "a", "b", "b"].map(Some);
        assert_eq!(placed(&racks, 2), [1, 4]);
        assert_eq!(placed(&racks, 4), [1, 4, 2, 5]);
        assert_eq!(placed(&racks, 9), [1, 4, 2, 5, 3], "no broker gets two");
    }

    #[test]
    fn without_racks_the_ranking_decides() {
        assert_eq!(placed(&[None; 4], 3), [1, 2, 3]);
    }
}
