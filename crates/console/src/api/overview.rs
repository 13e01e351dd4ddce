//! Is the cluster healthy, and if not, why? And the picture of all partitions.

use super::groups::GroupRow;
use super::list::Row as _;
use super::plan;
use crate::http::problem::Problem;
use crate::http::query::Query;
use crate::node::Cluster;
use crate::session::Session;
use crate::state::Missing;
use crate::state::facts::Layout;
use crate::state::figures::Figures;
use crate::state::load::Rate;
use base::{BrokerId, TopicId};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use cluster::acl::{CLUSTER_NAME, Operation, ResourceType};
use cluster::health::{Check, NodeFinding};
use cluster::{Image, Topic};
use serde::Serialize;
use serde_json::{Value, json};
use std::collections::HashMap;
use std::sync::Arc;

/// A disk is nearly full from this share on, in percent.
const DISK_FULL: i64 = 90;
/// How many findings there are at most, and how many of them are groups.
const FINDINGS_MAX: usize = 8;
const GROUPS_MAX: usize = 4;
/// Something that is wrong.
struct Finding {
    is_bad: bool,
    kind: &'static str,
    what: String,
    why: String,
    go: String,
    /// Since when, if that was noted.
    since: Option<i64>,
}

/// Partitions that are not as they should be.
#[derive(Clone, Copy, Debug, Default)]
struct Partitions {
    all: usize,
    /// Fewer replicas are in sync than there are.
    lacking: usize,
    refusing: usize,
}

/// The response to `GET cluster`.
#[derive(Serialize)]
struct Picture<'a> {
    /// The offset of the metadata.
    offset: u64,
    brokers: Vec<BrokerRow<'a>>,
    /// The [`powers`] of all partitions in Base64.
    load: String,
    missing: &'a Missing,
    at: i64,
    /// Left out if the page already has the metadata at this offset.
    #[serde(flatten)]
    placement: Option<Placement>,
}

#[derive(Serialize)]
struct BrokerRow<'a> {
    id: i32,
    rack: Option<&'a str>,
    gone_since: Option<i64>,
    /// The used bytes and the total.
    disk: Option<(i64, i64)>,
    #[serde(rename = "in")]
    bytes_in: Option<f64>,
    controller: bool,
}

/// The topics, and the [`Layout`] of their partitions in Base64.
#[derive(Serialize)]
struct Placement {
    topics: Vec<String>,
    partitions: Vec<usize>,
    min_isr: Vec<usize>,
    width: usize,
    replicas: String,
    leader: String,
    isr: String,
}

/// `GET health`.
pub(crate) async fn health<C: Cluster>(session: &Session<C>) -> Result<Value, Problem> {
    let figures = session.figures().await;
    let Figures { load, groups } = &figures;
    let image = session.cluster.image();
    let (topics, facts) = (session.topics(&image), session.facts(&image));
    let mut partitions = Partitions::default();
    for topic in &topics {
        let faults = facts.faults(topic.id);
        partitions.all += topic.partitions.len();
        partitions.lacking += faults.lacking;
        partitions.refusing += faults.refusing;
    }
    let gone = image.brokers().filter(|broker| broker.fenced).map(|broker| broker.id);
    let gone: Vec<_> = gone.map(|id| (id, session.shared.changes.gone_since(id))).collect();
    let all = image.brokers().count();
    let mut findings = of_nodes(session, &image);
    let fault = findings.iter().find(|finding| finding.is_bad).map(|finding| finding.what.clone());
    findings.extend(of_partitions(partitions, &gone));
    findings.extend(load.disks.iter().filter_map(|(id, disk)| of_disk(*id, *disk)));
    findings.extend(of_groups(&groups.all));
    // What is worst comes first. The pages of topics, groups and brokers have the rest.
    findings.sort_by_key(|finding| !finding.is_bad);
    findings.truncate(FINDINGS_MAX);
    let keys: Vec<String> =
        findings.iter().map(|finding| format!("{} {}", finding.kind, finding.go)).collect();
    let since = session.shared.first_seen.note(session.cluster.now(), &keys);
    let shown = findings.iter().zip(since).map(|(finding, noted)| {
        json!({
            "level": if finding.is_bad { "bad" } else { "warn" },
            "kind": finding.kind,
            "what": finding.what,
            "why": finding.why,
            "since": finding.since.or(noted),
            "go": finding.go,
        })
    });
    let verdict = match (partitions.refusing, findings.is_empty()) {
        (0, true) => "healthy",
        (0, false) if fault.is_none() => "degraded",
        _ => "bad",
    };
    Ok(json!({
        "verdict": verdict,
        "says": fault.unwrap_or_else(|| says(partitions, gone.len(), all)),
        "findings": shown.collect::<Vec<_>>(),
        "counts": {
            "topics": topics.len(),
            "partitions": partitions.all,
            "groups": groups.all.len(),
            "brokers": [all - gone.len(), all],
        },
        "missing": figures.missing(),
        "at": load.taken_at,
    }))
}

fn says(partitions: Partitions, gone: usize, all: usize) -> String {
    match (partitions.refusing, gone) {
        (0, 0) if all == 1 => "The broker serves".to_owned(),
        (0, 0) => format!("All {all} brokers serve"),
        (0, 1) => "Everything is served, with one broker gone".to_owned(),
        (0, gone) => format!("Everything is served, with {gone} brokers gone"),
        (1, _) => "1 partition rejects writes".to_owned(),
        (refusing, _) => format!("{} partitions reject writes", grouped(refusing)),
    }
}

/// With commas between thousands.
fn grouped(number: usize) -> String {
    let digits = number.to_string();
    let mut text = String::new();
    for (at, digit) in digits.char_indices() {
        if at > 0 && (digits.len() - at).is_multiple_of(3) {
            text.push(',');
        }
        text.push(digit);
    }
    text
}

/// The findings of the health model. Disks that fill up and brokers that are gone have findings of their own.
fn of_nodes<C: Cluster>(session: &Session<C>, image: &Image) -> Vec<Finding> {
    let (own, mut all) = (session.cluster.node(), session.cluster.findings());
    let is_gone = |id| image.broker(id).is_some_and(|broker| broker.fenced);
    all.retain(|it| it.is_fault || (it.check != Check::Disk.name() && !is_gone(it.node)));
    if !all.is_empty() && !session.may(Operation::Describe, ResourceType::Cluster, CLUSTER_NAME) {
        return Vec::new();
    }
    let shown = |NodeFinding { node, check, is_fault, what, remedy, .. }| {
        let (what, why) = match image.broker(node) {
            _ if node == own && check == Check::Quorum.name() => (
                "The controller quorum is lost, so this page is stale".to_owned(),
                format!("{what}. {remedy}"),
            ),
            Some(_) => (format!("Broker {node}: {what}"), remedy),
            None => (format!("Node {node}: {what}"), remedy),
        };
        Finding {
            is_bad: is_fault,
            kind: "node",
            what,
            why,
            go: format!("/ui/brokers?at={node}"),
            since: None,
        }
    };
    all.into_iter().map(shown).collect()
}

fn of_partitions(partitions: Partitions, gone: &[(BrokerId, Option<i64>)]) -> Vec<Finding> {
    let mut findings = Vec::new();
    if partitions.refusing > 0 {
        findings.push(Finding {
            is_bad: true,
            kind: "refuses_writes",
            what: says(partitions, 0, 0),
            why: "Fewer replicas are in sync than min.insync.replicas demands, or there is no leader".into(),
            go: "/ui/topics?only=refuses-writes".into(),
            since: None,
        });
    }
    let lacking = match partitions.lacking {
        1 => "1 partition has a replica that is not in sync".to_owned(),
        lacking => format!("{} partitions have replicas that are not in sync", grouped(lacking)),
    };
    findings.extend(gone.iter().map(|(id, since)| Finding {
        is_bad: false,
        kind: "broker_gone",
        what: format!("Broker {id} is gone"),
        why: lacking.clone(),
        go: format!("/ui/brokers?at={id}"),
        since: *since,
    }));
    if gone.is_empty() && partitions.lacking > 0 {
        findings.push(Finding {
            is_bad: false,
            kind: "out_of_sync",
            what: lacking,
            why: "All brokers serve: the replicas are catching up, or cannot keep up".into(),
            go: "/ui/topics?only=replica-missing".into(),
            since: None,
        });
    }
    findings
}

/// The groups that are furthest behind, and how many others there are.
fn of_groups(rows: &[GroupRow]) -> Vec<Finding> {
    let is =
        |wanted: &str, row: &GroupRow| GroupRow::ONLY.iter().any(|(name, test)| *name == wanted && test(row));
    let mut behind: Vec<&GroupRow> = rows.iter().filter(|row| is("behind", row)).collect();
    behind.sort_by_cached_key(|row| std::cmp::Reverse(row.lag));
    let shown = if behind.len() <= GROUPS_MAX { behind.len() } else { GROUPS_MAX - 1 };
    let (shown, others) = behind.split_at(shown);
    let one = |row: &&GroupRow| {
        let (name, stands) = (row.name(), is("stands", row));
        Finding {
            is_bad: false,
            kind: if stands { "group_stands" } else { "group_behind" },
            what: format!("{name} {}", if stands { "is stalled" } else { "has growing lag" }),
            why: match row.lag {
                1 => "1 record is not read".to_owned(),
                lag => format!("{} records are not read", grouped(usize::try_from(lag).unwrap_or(0))),
            },
            go: format!("/ui/groups/{}", crate::http::query::encode(name)),
            since: None,
        }
    };
    let others = (!others.is_empty()).then(|| Finding {
        is_bad: false,
        kind: "groups_behind",
        what: format!("{} more groups are stalled or have growing lag", grouped(others.len())),
        why: "They read less than is written".into(),
        go: "/ui/groups?only=behind".into(),
        since: None,
    });
    shown.iter().map(one).chain(others).collect()
}

fn of_disk(id: BrokerId, (used, all): (i64, i64)) -> Option<Finding> {
    let percent = used.saturating_mul(100) / all.max(1);
    (percent >= DISK_FULL).then(|| Finding {
        is_bad: false,
        kind: "disk_full",
        what: format!("The disk of broker {id} is {percent} % full"),
        why: "Without room, the broker cannot write and leaves its partitions to others".into(),
        go: format!("/ui/brokers?at={id}"),
        since: None,
    })
}

/// `GET cluster`: every partition in a few bytes. With `since=OFFSET` and unchanged metadata, only the load.
pub(crate) async fn picture<C: Cluster>(session: &Session<C>, query: &Query) -> Result<Value, Problem> {
    let load = session.load().await;
    let image = session.cluster.image();
    let topics = session.topics(&image);
    let controller = crate::api::brokers::quorum(session).await.map(|quorum| quorum.leader);
    let now = session.cluster.now().wall.0;
    let is_unchanged = query.number::<u64>("since")? == Some(image.index);
    let brokers = image.brokers().map(|broker| BrokerRow {
        id: broker.id.0,
        rack: broker.rack.as_deref(),
        gone_since: broker.fenced.then(|| session.shared.changes.gone_since(broker.id).unwrap_or(now)),
        disk: load.disks.get(&broker.id).copied(),
        bytes_in: load.written.get(&broker.id).copied(),
        controller: controller == Some(broker.id),
    });
    Ok(plan::json(&Picture {
        offset: image.index,
        brokers: brokers.collect(),
        load: BASE64_STANDARD.encode(powers(topics.iter().flat_map(|topic| load.rates(topic)))),
        missing: &load.missing,
        at: now,
        placement: (!is_unchanged).then(|| placement(session, &image, &topics)),
    }))
}

/// The power of ten of the bytes per second of each partition, two in a byte.
fn powers(rates: impl Iterator<Item = Rate>) -> Vec<u8> {
    let steps: [f64; 14] = std::array::from_fn(|power| 10_f64.powi(i32::try_from(power).unwrap_or(0)));
    let power = |rate: Rate| {
        let bytes = rate.bytes.unwrap_or(0.0);
        let above = steps.iter().take_while(|step| bytes >= **step).count();
        u8::try_from(above).unwrap_or(0).max(u8::from(bytes > 0.0))
    };
    let all: Vec<u8> = rates.map(power).collect();
    all.chunks(2).map(|pair| pair[0] | (pair.get(1).copied().unwrap_or(0) << 4)).collect()
}

fn placement<C: Cluster>(session: &Session<C>, image: &Image, topics: &[&Arc<Topic>]) -> Placement {
    let facts = session.facts(image);
    let layout = if topics.len() == image.topic_count() {
        facts.layout.get_or_init(|| Layout::new(topics))
    } else {
        &Layout::new(topics)
    };
    let min_isr = topics.iter().map(|topic| {
        let facts = facts.of(&topic.name);
        topic.partitions.iter().map(|state| facts.required(state)).min().unwrap_or(1)
    });
    Placement {
        topics: topics.iter().map(|topic| topic.name.to_string()).collect(),
        partitions: topics.iter().map(|topic| topic.partitions.len()).collect(),
        min_isr: min_isr.collect(),
        width: layout.width,
        replicas: BASE64_STANDARD.encode(&layout.replicas),
        leader: BASE64_STANDARD.encode(&layout.leaders),
        isr: BASE64_STANDARD.encode(&layout.in_sync),
    }
}

/// `GET cluster/changes`. Partitions are numbered as in the picture.
pub(crate) fn changes<C: Cluster>(session: &Session<C>) -> String {
    session.shared.changes.to_json(|| first_numbers(session))
}

/// The number of the first partition of each topic in the picture.
fn first_numbers<C: Cluster>(session: &Session<C>) -> HashMap<TopicId, usize> {
    let (mut first, mut count) = (HashMap::new(), 0);
    for topic in session.topics(&session.cluster.image()) {
        first.insert(topic.id, count);
        count += topic.partitions.len();
    }
    first
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn loads_are_powers_of_ten() {
        let rate = |bytes| Rate { bytes: Some(bytes), records: None };
        assert_eq!(powers([rate(0.0), rate(0.5), rate(999.0)].into_iter()), [0x10, 3]);
    }

    #[test]
    fn thousands_are_grouped() {
        assert_eq!([7, 1_000, 1_234_567].map(grouped), ["7", "1,000", "1,234,567"]);
    }
}
