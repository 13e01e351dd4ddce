//! Sets the committed offsets of a group: first as a plan that lists each partition, then exactly as planned.

use super::one;
use crate::api::plan::{self, Body};
use crate::http::problem::Problem;
use crate::node::Cluster;
use crate::session::Session;
use admin::offset_reset::{Change, Members, Partition, Plan, Position, Scope};
use base::Timestamp;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::BTreeMap;

#[derive(Clone, Debug, Deserialize, Serialize)]
struct Request {
    to: Option<To>,
    /// By topic. Default: all with a committed offset.
    partitions: Option<BTreeMap<String, Vec<i32>>>,
}

/// The first field that is set counts.
#[derive(Clone, Debug, Deserialize, Serialize)]
struct To {
    time: Option<i64>,
    shift: Option<i64>,
    earliest: Option<bool>,
    latest: Option<bool>,
    offsets: Option<BTreeMap<String, TopicOffsets>>,
}

#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(untagged)]
enum TopicOffsets {
    ByPartition(BTreeMap<String, Option<i64>>),
    InOrder(Vec<Option<i64>>),
}

/// What the user has confirmed.
#[derive(Deserialize, Serialize)]
struct Planned {
    group: String,
    request: Request,
    /// The topic, the partition, the committed offset and the new one.
    changes: Vec<(String, i32, i64, i64)>,
}

#[derive(Serialize)]
struct Shown {
    plan: String,
    rows: Vec<Row>,
    members: usize,
    /// Whether members continue at the new offsets without a restart.
    rejoins: bool,
}

#[derive(Serialize)]
struct Row {
    topic: String,
    partition: i32,
    now: i64,
    then: i64,
    /// The timestamp of the record at the new offset.
    written_at: Option<i64>,
}

#[derive(Serialize)]
struct Applied {
    done: bool,
}

/// `POST groups/G/reset`.
pub(crate) async fn reset<C: Cluster>(
    session: &Session<C>,
    (name, body): (&str, &Value),
) -> Result<Value, Problem> {
    let body = Body::<Request>::parse(body)?;
    let Some(Planned { group, request, changes }) = body.planned()? else {
        return Ok(plan::json(&make_plan(session, name, body.request).await?));
    };
    let admin = session.admin();
    let changes = changes
        .into_iter()
        .map(|(topic, index, now, then)| ((topic, index), Some(now), Some(then)))
        .collect();
    let Some(plan) = Plan::confirm(&admin, name, changes).await?.filter(|_| group == name) else {
        return body.show(&make_plan(session, name, request).await?);
    };
    plan.apply(&admin, Members::Rebalance).await?;
    session.shared.figures.outdate(session.user());
    Ok(plan::json(&Applied { done: true }))
}

/// What a reset would do.
async fn make_plan<C: Cluster>(session: &Session<C>, name: &str, request: Request) -> Result<Shown, Problem> {
    let (group, _) = one::row(session, name).await?;
    let position = request.to.as_ref().and_then(To::position);
    let position = position.ok_or_else(|| {
        Problem::invalid(
            "to: expected time, shift, earliest, latest, or offsets by topic and partition number",
        )
    })?;
    let plan = Plan::new(&session.reader(), name, &request.scope(), &position).await?;
    let image = session.cluster.image();
    let record = |change: &Change| {
        let (topic, index) = &change.partition;
        let offset = change.new.filter(|new| change.log.is_some_and(|(_, end)| *new < end))?;
        Some((image.topic(topic)?.id, *index, offset))
    };
    let times = session.written_at(&image, plan.changes.iter().filter_map(record).collect()).await;
    let row = |change: &Change| {
        let (topic, partition) = change.partition.clone();
        let written_at = record(change).and_then(|record| times.get(&record).copied());
        Some(Row { topic, partition, now: change.old?, then: change.new?, written_at })
    };
    let rows: Vec<Row> = plan.changes.iter().filter_map(row).collect();
    let changes = rows.iter().map(|row| (row.topic.clone(), row.partition, row.now, row.then)).collect();
    let text = plan::write(&Planned { group: name.to_owned(), request, changes });
    let (_, members) = one::members(session, &group, &image).await?;
    Ok(Shown { plan: text, rows, members: members.len(), rejoins: true })
}

impl Request {
    fn scope(&self) -> Scope {
        let Some(topics) = &self.partitions else { return Scope::Committed };
        let all =
            topics.iter().flat_map(|(topic, indexes)| indexes.iter().map(|index| (topic.clone(), *index)));
        Scope::CommittedAmong(all.collect())
    }
}

impl To {
    fn position(&self) -> Option<Position> {
        match self {
            Self { time: Some(time), .. } => Some(Position::Time(Timestamp(*time))),
            Self { shift: Some(count), .. } => Some(Position::Shift(*count)),
            Self { earliest: Some(true), .. } => Some(Position::Earliest),
            Self { latest: Some(true), .. } => Some(Position::BeforeEnd(0)),
            Self { offsets, .. } => {
                let topics = offsets.as_ref()?.iter().map(|(topic, offsets)| offsets.of(topic));
                Some(Position::Offsets(topics.collect::<Option<Vec<_>>>()?.into_iter().flatten().collect()))
            }
        }
    }
}

impl TopicOffsets {
    /// A partition with `null` keeps its committed offset. `None` if a key is not a partition number.
    fn of(&self, topic: &str) -> Option<Vec<(Partition, Option<i64>)>> {
        let all: Vec<(i32, &Option<i64>)> = match self {
            Self::ByPartition(all) => all
                .iter()
                .map(|(index, offset)| Some((index.parse().ok()?, offset)))
                .collect::<Option<_>>()?,
            Self::InOrder(all) => (0..).zip(all).collect(),
        };
        let set = all.into_iter().filter(|(_, offset)| offset.is_some());
        Some(set.map(|(index, offset)| ((topic.to_owned(), index), *offset)).collect())
    }
}
