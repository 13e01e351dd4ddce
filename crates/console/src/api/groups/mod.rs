//! Groups: how far each has read, by how much it is behind, and whether that gets better.

mod one;
mod reset;

pub(crate) use one::{delete, one};
pub(crate) use reset::reset;

use super::list::{self, Row};
use crate::http::problem::Problem;
use crate::http::query::Query;
use crate::node::Cluster;
use crate::session::Session;
use crate::state::Missing;
use crate::state::facts::Facts;
use crate::state::figures::Figures;
use crate::state::groups::{Committed, Group, behind};
use crate::state::load::{Load, number};
use crate::state::trend::Trend;
use crate::state::written::Position;
use cluster::Image;
use serde::Serialize;
use serde_json::{Value, json};
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

/// More than any lag.
const LAG_MAX: f64 = 1e15;

/// A group in a list.
pub(crate) type GroupRow = Arc<Group>;

/// A group in a response.
#[derive(Serialize)]
struct GroupSummary {
    name: String,
    #[serde(rename = "type")]
    kind: String,
    state: String,
    members: Members,
    topics: Vec<String>,
    /// In records. `None` if the lag in any partition is unknown.
    lag: Option<i64>,
    /// How long ago the next record was written.
    lag_s: Option<f64>,
    trend: Option<&'static str>,
    /// The number of partitions in which the group is stalled.
    stands: usize,
    /// The seconds until the group has caught up.
    done_s: Option<f64>,
    /// The seconds until unread records are deleted.
    expires_s: Option<f64>,
}

/// Lists of groups have the number of members. The response for one group has the members themselves.
#[derive(Serialize)]
#[serde(untagged)]
enum Members {
    Count(Option<usize>),
    Listed(Vec<Member>),
}

/// A member with the partitions that it reads.
#[derive(Serialize)]
struct Member {
    id: String,
    client: String,
    host: String,
    partitions: BTreeMap<String, Vec<i32>>,
}

impl Row for GroupRow {
    const ONLY: &'static [(&'static str, fn(&Self) -> bool)] = &[
        ("behind", |row| matches!(row.trend, Trend::Behind | Trend::Stands(_))),
        ("stands", |row| matches!(row.trend, Trend::Stands(_))),
        ("empty", |row| row.is_empty()),
        ("unattended", |row| row.is_empty() && row.lag > 0),
    ];

    fn name(&self) -> &str {
        &self.id
    }

    fn has(&self, word: &str) -> bool {
        let is_in = |text: &str| text.to_lowercase().contains(word);
        is_in(&self.id) || self.topics().any(is_in)
    }

    fn figure(&self, column: &str) -> Option<f64> {
        match column {
            // The lag in time is known for the rows on a page only.
            "lag" | "lag_s" => Some(number(self.lag)),
            // Groups that stand still, then those that fall behind, then all others with members.
            "need" => {
                let rank = match self.trend {
                    Trend::Stands(_) => 3.0,
                    Trend::Behind => 2.0,
                    Trend::KeepsUp | Trend::Steady | Trend::CatchesUp(_) | Trend::Unknown => 1.0,
                    Trend::NoMembers => 0.0,
                };
                Some(rank * LAG_MAX + number(self.lag).min(LAG_MAX / 2.0))
            }
            _ => None,
        }
    }
}

impl<C: Cluster> Session<C> {
    /// The rows of a page with what costs more: members and the lag in time.
    async fn group_summaries(
        &self,
        rows: &[GroupRow],
        load: &Load,
        missing: &mut Missing,
    ) -> Vec<GroupSummary> {
        let image = self.cluster.image();
        let facts = self.facts(&image);
        let members = self.member_counts(rows, missing).await;
        let wanted = rows.iter().flat_map(|row| behind(row, &image, load));
        let times = self.appended_at(&image, load, wanted.collect()).await;
        let summary = |group: &GroupRow| {
            let lag_s = lag_ms(group, (&image, load), &times, load.taken_at).map(|lag| number(lag) / 1_000.0);
            let is_lag_known = group.offsets.iter().all(|at| lag(&image, load, at).is_some());
            let count = members.get(&*group.id).copied().or_else(|| group.is_empty().then_some(0));
            GroupSummary {
                name: group.id.clone(),
                kind: group.kind.clone(),
                state: group.state.clone(),
                members: Members::Count(count),
                topics: group.topics().map(str::to_owned).collect(),
                lag: is_lag_known.then_some(group.lag),
                lag_s: lag_s.filter(|_| is_lag_known),
                trend: group.trend.name(),
                stands: group.trend.stands_in(),
                done_s: group.trend.done_in(),
                expires_s: expires(&facts, group.topics(), lag_s),
            }
        };
        rows.iter().map(summary).collect()
    }
}

/// The records that a group has not read in a partition.
fn lag(image: &Image, load: &Load, at: &Committed) -> Option<i64> {
    at.lag(image.topic(&at.topic)?.id, load)
}

/// By how many milliseconds a group is behind. `None` if that is not known.
fn lag_ms(
    group: &Group,
    (image, load): (&Image, &Load),
    times: &HashMap<Position, i64>,
    now: i64,
) -> Option<i64> {
    let behind = behind(group, image, load);
    if behind.is_empty() {
        return (!group.offsets.is_empty()).then_some(0);
    }
    behind.iter().filter_map(|position| times.get(position)).map(|written| (now - written).max(0)).max()
}

/// After how many seconds records that are not read are deleted.
fn expires<'a>(facts: &Facts, topics: impl Iterator<Item = &'a str>, lag_s: Option<f64>) -> Option<f64> {
    let kept = topics.filter_map(|topic| facts.of(topic).kept_ms).min()?;
    Some((number(i64::try_from(kept).ok()?) / 1_000.0 - lag_s?).max(0.0))
}

/// `GET groups`.
pub(crate) async fn list<C: Cluster>(session: &Session<C>, query: &Query) -> Result<Value, Problem> {
    let Figures { load, groups } = session.figures().await;
    let part = list::part(groups.all.clone(), query)?;
    let mut missing: Missing = groups.missing.union(&load.missing).copied().collect();
    let rows = session.group_summaries(&part.rows, &load, &mut missing).await;
    Ok(part.json(&rows, &missing, load.taken_at))
}

/// `GET topics/T/groups`: the groups that read a topic, with their lag in it.
pub(crate) async fn of_topic<C: Cluster>(session: &Session<C>, name: &str) -> Result<Value, Problem> {
    let image = session.cluster.image();
    session.topic(&image, name)?;
    let Figures { load, groups } = session.figures().await;
    let only_here = |group: &GroupRow| {
        let here = group.only_in(|topic| topic == name, (&image, &load));
        // It may stand still in another topic only.
        let trend = if matches!(group.trend, Trend::Stands(_)) { here.trend } else { group.trend };
        Arc::new(Group { trend, ..here })
    };
    let readers = groups.all.iter().filter(|group| group.topics().any(|topic| topic == name));
    let mut rows: Vec<GroupRow> = readers.map(only_here).collect();
    rows.sort_by_key(|row| std::cmp::Reverse(row.lag));
    let mut missing: Missing = groups.missing.union(&load.missing).copied().collect();
    let rows = session.group_summaries(&rows, &load, &mut missing).await;
    Ok(json!({ "rows": rows, "missing": missing }))
}

/// `GET topics/T/records/P/O/readers`: which groups have read a record.
pub(crate) async fn readers<C: Cluster>(
    session: &Session<C>,
    (name, partition, offset): (&str, i32, i64),
) -> Result<Value, Problem> {
    session.topic(&session.cluster.image(), name)?;
    let (groups, now) = (session.figures().await.groups, session.cluster.now());
    let (mut read, mut next, mut before) = (Vec::new(), Vec::new(), Vec::new());
    for group in &groups.all {
        let Some(at) = group.offsets.iter().find(|at| at.partition == partition && &*at.topic == name) else {
            continue;
        };
        match at.offset {
            committed if committed > offset => read.push(group.id.as_str()),
            committed if committed == offset => {
                next.push(json!({ "group": group.id, "since": at.moved_at(now) }));
            }
            committed => before.push(json!({ "group": group.id, "records": offset - committed })),
        }
    }
    Ok(json!({ "read": read, "next": next, "before": before, "missing": groups.missing }))
}
