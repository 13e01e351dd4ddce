//! `ottla group describe` for a share group.

use super::{extents, group_json, note_problem, number, with_heading};
use crate::failure::Done;
use crate::output::{Json, Output, show, table};
use admin::lag::Position;
use admin::queues::{share_partitions, waits_for};
use client::{Admin, GroupDescription, ShareOffset};

pub(super) async fn describe(admin: &Admin, group: &GroupDescription, output: Output) -> Done {
    let offsets = admin.share_offsets(&group.id).await?;
    let mut topics: Vec<&str> = offsets.iter().map(|at| at.topic.as_str()).collect();
    topics.dedup();
    let partitions = share_partitions(admin, &group.id, &topics).await?;
    // A topic with a partition whose leader has not responded to the coordinator keeps the lag that is reported.
    topics.retain(|topic| offsets.iter().all(|at| at.topic != *topic || at.lag.is_some()));
    let logs = extents(admin, &topics).await?;
    let position = |at: &ShareOffset| {
        let log = logs.get(&(at.topic.clone(), at.partition))?.clone()?;
        Some(Position { offset: at.start?.0, unfinished: at.lag, log })
    };
    offsets.iter().for_each(|at| note_problem(&at.topic, at.partition, position(at)));
    let lag = |at: &ShareOffset| position(at).map_or(at.lag, |position| position.lag());
    let state = |at: &ShareOffset| partitions.get(&(at.topic.clone(), at.partition));
    let row = |at: &ShareOffset| {
        let counts =
            [at.start.map(|it| it.0), lag(at), state(at).map(|it| it.locked), state(at).map(|it| it.waiting)];
        let waits = state(at).and_then(waits_for).unwrap_or_else(|| "-".to_owned());
        [at.topic.clone(), at.partition.to_string()]
            .into_iter()
            .chain(counts.map(number))
            .chain([waits])
            .collect()
    };
    let json = |at: &ShareOffset| {
        Json::Object(vec![
            ("topic", at.topic.as_str().into()),
            ("partition", at.partition.into()),
            ("start_offset", at.start.map(|it| it.0).into()),
            ("lag", lag(at).into()),
            ("locked", state(at).map(|it| it.locked).into()),
            ("waiting", state(at).map(|it| it.waiting).into()),
            ("oldest_offset", state(at).map(|it| it.oldest_offset).filter(|offset| *offset >= 0).into()),
            ("oldest_state", state(at).map(|it| it.oldest_state.as_str()).filter(|it| !it.is_empty()).into()),
            ("waits_for", state(at).and_then(waits_for).as_deref().into()),
        ])
    };
    let columns = ["topic", "partition", "start offset", "lag", "locked", "waiting", "waits for"];
    show(
        output,
        || with_heading(group, &table(&columns, offsets.iter().map(row))),
        || group_json(group, offsets.iter().map(json).collect()),
    )
}
