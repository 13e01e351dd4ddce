//! Topics: the list, one topic, its partitions.

mod change;
mod configs;
mod producers;

pub(crate) use change::{create, delete};
pub(crate) use configs::{ConfigRow, alter, config_rows, configs};
pub(crate) use producers::{abort, producers};

use super::list::{self, Row};
use super::plan;
use crate::http::problem::Problem;
use crate::http::query::Query;
use crate::node::Cluster;
use crate::session::Session;
use crate::state::Missing;
use crate::state::facts::{Facts, Faults, TopicFacts};
use crate::state::figures::Figures;
use crate::state::load::{EARLIEST, LATEST, Load, Rate, number};
use crate::state::written::Position;
use cluster::acl::{Operation, ResourceType};
use cluster::{PartitionState, Topic};
use serde::Serialize;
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

/// A topic in a response. Rates are per second.
#[derive(Serialize)]
struct TopicSummary {
    name: String,
    partitions: usize,
    /// The [`mark`] of each partition.
    strip: String,
    #[serde(rename = "in")]
    bytes_in: Option<f64>,
    #[serde(rename = "out")]
    bytes_out: Option<f64>,
    #[serde(rename = "records")]
    records_in: Option<f64>,
    /// The size of one replica of each partition.
    bytes: Option<i64>,
    /// The retention. `None` is unlimited.
    kept_ms: Option<u64>,
    compacted: bool,
    groups: usize,
    /// The lag of the group that is furthest behind.
    lag_s: Option<f64>,
}

#[derive(Serialize)]
struct TopicDetails {
    #[serde(flatten)]
    summary: TopicSummary,
    id: String,
    replication: usize,
    internal: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    remote_bytes: Option<u64>,
    may: Permissions,
    missing: Missing,
    at: i64,
}

#[derive(Serialize)]
#[expect(clippy::struct_excessive_bools, reason = "each permission is independent")]
struct Permissions {
    read: bool,
    write: bool,
    alter: bool,
    delete: bool,
}

#[derive(Serialize)]
struct PartitionRow {
    id: i32,
    /// -1 without a leader.
    leader: i32,
    replicas: Vec<i32>,
    isr: Vec<i32>,
    /// The log start offset.
    from: Option<i64>,
    /// The end offset.
    to: Option<i64>,
    bytes: Option<i64>,
    #[serde(rename = "in")]
    bytes_in: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    tier: Option<TierSizes>,
}

#[derive(Serialize)]
struct TierSizes {
    remote_bytes: u64,
    upload_lag_bytes: Option<u64>,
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

    fn summary(&self, load: &Load, lag_s: Option<f64>) -> TopicSummary {
        let partitions = self.topic.partitions.iter().zip(load.rates(&self.topic));
        TopicSummary {
            name: self.topic.name.to_string(),
            partitions: self.topic.partitions.len(),
            strip: partitions.map(|(state, rate)| mark(state, self.facts, rate)).collect(),
            bytes_in: self.rate.bytes,
            bytes_out: self.read_rate,
            records_in: self.rate.records,
            bytes: self.bytes,
            kept_ms: self.facts.kept_ms,
            compacted: self.facts.is_compacted,
            groups: self.groups,
            lag_s,
        }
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
    let rows = summaries(session, &part.rows, &figures).await;
    Ok(part.json(&rows, &figures.missing(), figures.load.taken_at))
}

/// The rows of a page, with the seconds by which the last group of each topic is behind, as far as that is found soon.
async fn summaries<C: Cluster>(
    session: &Session<C>,
    rows: &[TopicRow],
    Figures { load, groups }: &Figures,
) -> Vec<TopicSummary> {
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
    rows.iter().map(|row| row.summary(load, seconds(row))).collect()
}

/// `GET topics/T`.
pub(crate) async fn one<C: Cluster>(session: &Session<C>, name: &str) -> Result<Value, Problem> {
    let image = session.cluster.image();
    let topic = session.topic(&image, name)?;
    let figures = session.figures().await;
    let row = TopicRow::new(&topic, &session.facts(&image), &figures);
    let summary = summaries(session, &[row], &figures).await.remove(0);
    let may = |operation| session.may(operation, ResourceType::Topic, name);
    let may_change = |operation| !session.is_read_only && may(operation);
    Ok(plan::json(&TopicDetails {
        summary,
        id: topic.id.to_string(),
        replication: topic.partitions.first().map_or(0, |state| state.replicas.len()),
        internal: topic.is_internal(),
        remote_bytes: figures.load.tiers(topic.id).map(|(_, tier)| tier.remote_bytes).reduce(|a, b| a + b),
        may: Permissions {
            read: may(Operation::Read),
            write: may_change(Operation::Write),
            alter: may_change(Operation::AlterConfigs),
            delete: may_change(Operation::Delete),
        },
        missing: figures.missing(),
        at: figures.load.taken_at,
    }))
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
    let mut rows: Vec<PartitionRow> = Vec::with_capacity(wanted.len());
    for (index, (state, (_, id))) in topic.partitions.iter().zip(&wanted).enumerate() {
        rows.push(PartitionRow {
            id: *id,
            leader: state.leader.map_or(-1, |leader| leader.0),
            replicas: state.replicas.iter().map(|id| id.0).collect(),
            isr: state.isr.iter().map(|id| id.0).collect(),
            from: starts.get(&(topic.id, *id)).copied(),
            to: ends.get(&(topic.id, *id)).copied(),
            bytes: load.partition(topic.id, index).bytes,
            bytes_in: rates[index].bytes,
            tier: None,
        });
    }
    for (index, tier) in load.tiers(topic.id) {
        if let Some(row) = usize::try_from(index).ok().and_then(|index| rows.get_mut(index)) {
            row.tier = Some(TierSizes { remote_bytes: tier.remote_bytes, upload_lag_bytes: tier.lag_bytes });
        }
    }
    Ok(json!({ "rows": rows, "missing": missing }))
}
