//! Topics: the list, one topic, its partitions.

mod change;
mod configs;
mod producers;

pub(crate) use change::{create, delete};
pub(crate) use configs::{alter, config_rows, configs};
pub(crate) use producers::{abort, producers};

use super::list::{self, Row};
use crate::http::problem::Problem;
use crate::http::query::Query;
use crate::node::Cluster;
use crate::session::Session;
use crate::state::facts::{Facts, Faults, TopicFacts};
use crate::state::figures::Figures;
use crate::state::load::{EARLIEST, LATEST, Load, Rate, number};
use crate::state::written::Position;
use cluster::acl::{Operation, ResourceType};
use cluster::{PartitionState, Topic};
use serde_json::{Value, json};
use std::sync::Arc;

/// A topic with its figures.
struct TopicRow {
    topic: Arc<Topic>,
    facts: TopicFacts,
    faults: Faults,
    rate: Rate,
    read_rate: Option<f64>,
    bytes: Option<i64>,
    groups: usize,
}

impl Row for TopicRow {
    const ONLY: &'static [(&'static str, fn(&Self) -> bool)] = &[
        ("replica-missing", |row| row.faults != Faults::default()),
        ("refuses-writes", |row| row.faults.refusing > 0),
        ("not-read", |row| row.groups == 0),
        ("idle", |row| row.rate.records == Some(0.0)),
        ("compacted", |row| row.facts.is_compacted),
    ];

    fn name(&self) -> &str {
        &self.topic.name
    }

    fn figure(&self, column: &str) -> Option<f64> {
        match column {
            "rate" | "in" => self.rate.bytes.or(self.rate.records),
            "out" => self.read_rate,
            "records" => self.rate.records,
            "bytes" => self.bytes.map(number),
            "partitions" => Some(count(self.topic.partitions.len())),
            "groups" => Some(count(self.groups)),
            "kept_ms" => Some(self.facts.kept_ms.map_or(f64::MAX, |kept| number(kept.cast_signed()))),
            _ => None,
        }
    }
}

fn count(value: usize) -> f64 {
    number(i64::try_from(value).unwrap_or(i64::MAX))
}

impl TopicRow {
    fn new(topic: &Arc<Topic>, facts: &Facts, Figures { load, groups }: &Figures) -> Self {
        Self {
            topic: topic.clone(),
            facts: facts.of(&topic.name),
            faults: facts.faults(topic.id),
            rate: Rate::sum(load.rates(topic)),
            read_rate: load.read_rate(topic.id),
            bytes: load.bytes(topic),
            groups: groups.readers.get(&topic.name).map_or(0, |readers| readers.count),
        }
    }

    fn json(&self, load: &Load, lag_s: Option<f64>) -> Value {
        let partitions = self.topic.partitions.iter().zip(load.rates(&self.topic));
        let strip: String = partitions.map(|(state, rate)| mark(state, self.facts, rate)).collect();
        json!({
            "name": &*self.topic.name,
            "partitions": self.topic.partitions.len(),
            "strip": strip,
            "in": self.rate.bytes,
            "out": self.read_rate,
            "records": self.rate.records,
            "bytes": self.bytes,
            "kept_ms": self.facts.kept_ms,
            "compacted": self.facts.is_compacted,
            "groups": self.groups,
            "lag_s": lag_s,
        })
    }
}

/// The load of a partition, from idle to more than 100 kB per second, as a digit; as a letter if a replica is not in sync,
/// and as a capital if writes are refused.
fn mark(state: &PartitionState, facts: TopicFacts, rate: Rate) -> char {
    let heat = heat(rate);
    let marks = if facts.refuses_writes(state) {
        b"ABCDE"
    } else if state.isr.len() < state.replicas.len() {
        b"abcde"
    } else {
        b"01234"
    };
    char::from(marks[heat])
}

fn heat(rate: Rate) -> usize {
    let steps = [0.0, 1e3, 1e4, 1e5];
    let bytes = rate.bytes.unwrap_or(0.0).max(rate.records.unwrap_or(0.0));
    steps.iter().filter(|step| bytes > **step).count()
}

/// `GET topics`.
pub(crate) async fn list<C: Cluster>(session: &Session<C>, query: &Query) -> Result<Value, Problem> {
    let figures = session.figures().await;
    let image = session.cluster.image();
    let facts = session.facts(&image);
    let rows = session.topics(&image).into_iter().map(|topic| TopicRow::new(topic, &facts, &figures));
    let part = list::part(rows.collect(), query)?;
    let rows = rows_json(session, &part.rows, &figures).await;
    Ok(part.json(rows, &figures.missing(), figures.load.taken_at))
}

/// The rows of a page, with the seconds by which the last group of each topic is behind, as far as that is found soon.
async fn rows_json<C: Cluster>(
    session: &Session<C>,
    rows: &[TopicRow],
    Figures { load, groups }: &Figures,
) -> Vec<Value> {
    let worst = |row: &TopicRow| -> Option<(i64, Position)> {
        let (lag, partition, offset) = groups.readers.get(&row.topic.name)?.worst?;
        Some((lag, (row.topic.id, partition, offset)))
    };
    let behind =
        rows.iter().filter_map(worst).filter(|(lag, _)| *lag > 0).map(|(_, position)| position).collect();
    let times = session.appended_at(&session.cluster.image(), load, behind).await;
    let seconds = |row: &TopicRow| match worst(row)? {
        (0, _) => Some(0.0),
        (_, position) => Some(number((load.taken_at - times.get(&position)?).max(0)) / 1_000.0),
    };
    rows.iter().map(|row| row.json(load, seconds(row))).collect()
}

/// `GET topics/T`.
pub(crate) async fn one<C: Cluster>(session: &Session<C>, name: &str) -> Result<Value, Problem> {
    let image = session.cluster.image();
    let topic = session.topic(&image, name)?;
    let figures = session.figures().await;
    let row = TopicRow::new(&topic, &session.facts(&image), &figures);
    let mut body = rows_json(session, &[row], &figures).await.pop().unwrap_or_default();
    let may = |operation| session.may(operation, ResourceType::Topic, name);
    let may_change = |operation| !session.is_read_only && may(operation);
    body["id"] = topic.id.to_string().into();
    body["replication"] = topic.partitions.first().map_or(0, |state| state.replicas.len()).into();
    body["internal"] = topic.is_internal().into();
    if let Some(bytes) = figures.load.tiers(topic.id).map(|(_, tier)| tier.remote_bytes).reduce(|a, b| a + b)
    {
        body["remote_bytes"] = bytes.into();
    }
    body["may"] = json!({
        "read": may(Operation::Read),
        "write": may_change(Operation::Write),
        "alter": may_change(Operation::AlterConfigs),
        "delete": may_change(Operation::Delete),
    });
    body["missing"] = json!(figures.missing());
    body["at"] = figures.load.taken_at.into();
    Ok(body)
}

/// `GET topics/T/partitions`.
pub(crate) async fn partitions<C: Cluster>(session: &Session<C>, name: &str) -> Result<Value, Problem> {
    let image = session.cluster.image();
    let topic = session.topic(&image, name)?;
    let load = session.load().await;
    let mut missing = load.missing.clone();
    let indexes = 0..i32::try_from(topic.partitions.len()).unwrap_or(i32::MAX);
    let wanted: Vec<(Arc<Topic>, i32)> = indexes.map(|index| (topic.clone(), index)).collect();
    let starts = session.offsets_at(&wanted, EARLIEST, &mut missing).await;
    let ends = session.offsets_at(&wanted, LATEST, &mut missing).await;
    let rates: Vec<Rate> = load.rates(&topic).collect();
    let mut rows = Vec::with_capacity(wanted.len());
    for (index, (state, (_, id))) in topic.partitions.iter().zip(&wanted).enumerate() {
        let size = load.partition(topic.id, index);
        rows.push(json!({
            "id": id,
            "leader": state.leader.map_or(-1, |leader| leader.0),
            "replicas": state.replicas.iter().map(|id| id.0).collect::<Vec<_>>(),
            "isr": state.isr.iter().map(|id| id.0).collect::<Vec<_>>(),
            "from": starts.get(&(topic.id, *id)),
            "to": ends.get(&(topic.id, *id)),
            "bytes": size.bytes,
            "in": rates[index].bytes,
        }));
    }
    for (index, tier) in load.tiers(topic.id) {
        if let Some(row) = usize::try_from(index).ok().and_then(|index| rows.get_mut(index)) {
            row["tier"] = json!({ "remote_bytes": tier.remote_bytes, "upload_lag_bytes": tier.lag_bytes });
        }
    }
    Ok(json!({ "rows": rows, "missing": missing }))
}
