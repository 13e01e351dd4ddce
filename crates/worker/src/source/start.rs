//! `scan.startup.mode`.

use super::topic::stable_ends;
use crate::cluster::{Cluster, Offsets};
use crate::stop::Stop;
use client::OffsetSpec;
use sql::{Start, Table};

/// The first offset to read in each partition.
pub(crate) fn start_offsets(cluster: &Cluster, Table { topic, start, .. }: &Table) -> Result<Offsets, Stop> {
    let earliest = cluster.offsets(topic, OffsetSpec::Earliest)?;
    let latest = if *start == Start::Earliest { earliest.clone() } else { stable_ends(cluster, topic)? };
    let (given, resets_to_end): (Offsets, _) = match start {
        Start::Earliest | Start::Latest => return Ok(latest),
        Start::Group { id, resets_to_end } => {
            let own = cluster
                .ask(async |admin| admin.group_offsets(id).await)?
                .into_iter()
                .filter(|at| at.topic == *topic);
            let is_usable =
                |(index, offset): &(i32, i64)| earliest.get(index).is_some_and(|first| first <= offset);
            (own.map(|at| (at.partition, at.offset.0)).filter(is_usable).collect(), *resets_to_end)
        }
        Start::Time(millis) => {
            let found = cluster.ask(async |admin| {
                admin.list_offsets(topic, None, OffsetSpec::At(base::Timestamp(*millis))).await
            })?;
            (found.into_iter().filter_map(|at| Some((at.partition, at.offset?.0))).collect(), Some(true))
        }
        Start::Offsets(offsets) => (offsets.clone(), Some(false)),
    };
    let ends = cluster.offsets(topic, OffsetSpec::Latest)?;
    if let Some((index, offset)) =
        given.iter().find(|(index, offset)| !(earliest.get(index)..=ends.get(index)).contains(&Some(offset)))
    {
        return Err(Stop::fail(format!(
            "{topic}-{index} has no offset {offset} to start at: `ottla topic describe {topic}` shows its offsets"
        )));
    }
    let first = |index: &i32| {
        let offset =
            given.get(index).or_else(|| if resets_to_end? { latest.get(index) } else { earliest.get(index) });
        offset.map(|offset| (*index, *offset)).ok_or_else(|| Stop::fail(format!("the group has no valid offset for {topic}-{index}: set 'properties.auto.offset.reset' to earliest or latest")))
    };
    earliest.keys().map(first).collect()
}
