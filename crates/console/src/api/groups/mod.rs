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
use serde_json::{Value, json};
use std::collections::HashMap;
use std::sync::Arc;

/// More than any lag.
const LAG_MAX: f64 = 1e15;

/// A group in a list.
pub(crate) type GroupRow = Arc<Group>;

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
    pub(crate) async fn group_json(
        &self,
        rows: &[GroupRow],
        load: &Load,
        missing: &mut Missing,
    ) -> Vec<Value> {
        let image = self.cluster.image();
        let facts = self.facts(&image);
        let members = self.member_counts(rows, missing).await;
        let wanted = rows.iter().flat_map(|row| behind(row, &image, load));
        let times = self.appended_at(&image, load, wanted.collect()).await;
        let json = |row: &GroupRow| {
            let lag_ms = lag_ms(row, (&image, load), &times, load.taken_at);
            let mut json = row_json(row, members.get(&*row.id).copied(), lag_ms, &facts);
            if row.offsets.iter().any(|at| lag(&image, load, at).is_none()) {
                json["lag"] = Value::Null;
                json["lag_s"] = Value::Null;
            }
            json
        };
        rows.iter().map(json).collect()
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

fn row_json(group: &Group, members: Option<usize>, lag_ms: Option<i64>, facts: &Facts) -> Value {
    let topics: Vec<&str> = group.topics().collect();
    let seconds = |millis: i64| number(millis) / 1_000.0;
    json!({
        "name": group.id,
        "type": group.kind,
        "state": group.state,
        "members": members.or_else(|| group.is_empty().then_some(0)),
        "topics": topics,
        "lag": group.lag,
        "lag_s": lag_ms.map(seconds),
        "trend": group.trend.name(),
        "stands": group.trend.stands_in(),
        "done_s": group.trend.done_in(),
        "expires_s": expires(facts, topics.iter().copied(), lag_ms.map(seconds)),
    })
}

/// `GET groups`.
pub(crate) async fn list<C: Cluster>(session: &Session<C>, query: &Query) -> Result<Value, Problem> {
    let Figures { load, groups } = session.figures().await;
    let part = list::part(groups.all.clone(), query)?;
    let mut missing: Missing = groups.missing.union(&load.missing).copied().collect();
    let rows = session.group_json(&part.rows, &load, &mut missing).await;
    Ok(part.json(rows, &missing, load.taken_at))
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
    let rows = session.group_json(&rows, &load, &mut missing).await;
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
