//! Restores committed offsets into topics that have survived the loss of those offsets.

use super::offsets::{self, Destination, Destinations};
use super::repeat;
use crate::error::Outcome;
use crate::manifest::{Manifest, Topic};
use crate::run::{Report, Run, check, each};
use client::AdminError;
use client::core::Target;
use std::collections::BTreeSet;
use wire::ErrorCode;
use wire::offset_for_leader_epoch::{
    OffsetForLeaderEpochRequest, OffsetForLeaderPartition, OffsetForLeaderTopic,
};

pub(super) async fn restore(run: Run<'_>, manifest: &Manifest, is_dry_run: bool) -> Outcome<Report> {
    let all = manifest.groups.values().chain(manifest.share_groups.values()).flatten();
    let read = BTreeSet::from_iter(all.map(|offset| &offset.topic));
    let topics = Vec::from_iter(manifest.topics.iter().filter(|topic| read.contains(&topic.name)));
    let ends = each(topics.iter().copied(), async |topic| {
        repeat(&run, async || shared_ends(&run, topic).await).await
    });
    let mut destinations = Destinations::new();
    for (topic, ends) in topics.iter().zip(ends.await?) {
        let name = topic.name.clone();
        match ends {
            Some(ends) => drop(destinations.insert(&topic.name, Destination { name, ends, is_in_use: true })),
            None => {
                run.note(format!("not restored: the offsets in {name}, which was deleted after the backup"))
            }
        }
    }
    offsets::restore(&run, manifest, &destinations, is_dry_run).await?;
    let counts = vec![("groups", manifest.groups.len() + manifest.share_groups.len())];
    Ok(Report { generation: manifest.generation, counts, ..run.report.into_inner() })
}

/// The offset up to which each partition has the history of the backup: where the backup's leader epoch ends in it. A partition
/// that has lost records uses their offsets again in a later epoch. `None` if the cluster no longer has the topic.
async fn shared_ends(run: &Run<'_>, topic: &Topic) -> Result<Option<Vec<i64>>, AdminError> {
    let described = match run.admin.describe_topics(&[&topic.name]).await {
        Err(error) if error.is_not_found() => None,
        described => described?.pop().filter(|it| it.id.to_string() == topic.id),
    };
    let Some(described) = described else { return Ok(None) };
    let mut ends = Vec::new();
    for (index, (saved, present)) in (0..).zip(topic.partitions.iter().zip(&described.partitions)) {
        let subject = format!("{}-{index}", topic.name);
        let Some(leader) = present.leader else {
            return Err(AdminError::Refused { code: ErrorCode::LeaderNotAvailable, subject, message: None });
        };
        let partition = OffsetForLeaderPartition {
            partition: index,
            leader_epoch: saved.leader_epoch,
            ..Default::default()
        };
        let asked = OffsetForLeaderTopic {
            topic: topic.name.as_str().into(),
            partitions: vec![partition],
            ..Default::default()
        };
        let request =
            OffsetForLeaderEpochRequest { replica_id: -1, topics: vec![asked], ..Default::default() };
        let response = run.admin.call(Target::Broker(leader), 3..=4, request).await?;
        let found = response.topics.into_iter().flat_map(|topic| topic.partitions).next();
        check(
            found.as_ref().map_or(ErrorCode::UnknownServerError.code(), |it| it.error_code),
            &subject,
            None,
        )?;
        ends.push(found.map_or(0, |it| it.end_offset.max(0)));
    }
    Ok(Some(ends))
}
