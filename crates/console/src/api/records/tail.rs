//! New records as they come. A browser that is too slow, or a topic that is too fast, gets fewer of them; those that are left out
//! are counted.

use super::decode::walk;
use super::filter::Filter;
use super::show::{LISTED_BYTES_MAX, record};
use crate::http::events::{Closed, Events, Sink};
use crate::http::problem::Problem;
use crate::http::query::Query;
use crate::node::Cluster;
use crate::session::Session;
use crate::state::Missing;
use crate::state::load::{LATEST, Offsets};
use crate::state::schemas::Schemas;
use crate::tasks;
use base::Span;
use cluster::Topic;
use cluster::acl::{Operation, ResourceType};
use serde_json::{Map, json};
use std::sync::Arc;

/// The time between two events.
const EVERY: Span = Span::from_millis(250);
/// Records in one event: of each partition, and of all.
const PARTITION_MAX: usize = 40;
const EVENT_MAX: usize = 200;
/// How many of the newest records of a partition are compared with a filter for one event.
const FILTERED_MAX: usize = 5_000;
/// Partitions that are read at a time, and bytes of each.
const AT_ONCE: usize = 16;
const FETCH_BYTES: i32 = 256 << 10;

/// New records of a partition.
struct News {
    partition: i32,
    from: i64,
    to: i64,
    left_out: i64,
    records: Vec<(i64, String)>,
}

/// `GET topics/T/tail`.
pub(crate) async fn tail<C: Cluster>(
    session: &Session<C>,
    (name, query): (&str, &Query),
) -> Result<Events, Problem> {
    let topic = session.topic(&session.cluster.image(), name)?;
    session.require(Operation::Read, ResourceType::Topic, name)?;
    let Ok(permit) = session.shared.tails.clone().try_acquire_owned() else {
        let text = "This broker has as many live views as it may: close another one";
        return Err(Problem::kafka(wire::ErrorCode::ThrottlingQuotaExceeded, Some(text)));
    };
    let only = query.number::<i32>("p")?;
    let filter = Filter::parse(query.text("q").unwrap_or_default());
    let session = session.clone();
    Ok(Events::new(permit, move |sink| follow(session, topic, (only, filter), sink)))
}

async fn follow<C: Cluster>(
    session: Session<C>,
    topic: Arc<Topic>,
    (only, filter): (Option<i32>, Filter),
    sink: Sink,
) -> Result<(), Closed> {
    let mut seen = Offsets::new();
    loop {
        let since = session.cluster.now().mono;
        // The topic may have got more partitions, and may be gone.
        let Some(latest) = session.cluster.image().topic_by_id(topic.id).cloned() else { return Ok(()) };
        let count = i32::try_from(latest.partitions.len()).unwrap_or(i32::MAX);
        let partitions = (0..count).filter(|index| only.is_none_or(|only| only == *index));
        let partitions: Vec<(Arc<Topic>, i32)> = partitions.map(|index| (latest.clone(), index)).collect();
        let mut missing = Missing::new();
        let ends = session.offsets_at(&partitions, LATEST, &mut missing).await;
        let news = news(&session, (&latest, &filter), (&mut seen, &ends)).await;
        sink.send("", &event(news, &missing)).await?;
        // At most a quarter of the time is spent here.
        let took = session.cluster.now().mono.since(since);
        session.cluster.sleep(EVERY.max(took * 3)).await;
    }
}

async fn news<C: Cluster>(
    session: &Session<C>,
    (topic, filter): (&Topic, &Filter),
    (seen, ends): (&mut Offsets, &Offsets),
) -> Vec<News> {
    let mut grown: Vec<(i32, i64, i64)> = Vec::new();
    for ((id, partition), end) in ends {
        // The first look only finds the ends.
        let from = *seen.entry((*id, *partition)).or_insert(*end);
        if *end > from {
            grown.push((*partition, from, *end));
        }
    }
    grown.sort_unstable();
    let most = (EVENT_MAX / grown.len().max(1)).clamp(1, PARTITION_MAX);
    let mut all: Vec<News> = Vec::new();
    for some in grown.chunks(AT_ONCE) {
        let look = |place: &(i32, i64, i64)| {
            Box::pin(partition_news(session, (topic, filter), *place, most)) as tasks::Boxed<'_, _>
        };
        all.extend(tasks::all(some.iter().map(look).collect()).await.into_iter().flatten());
    }
    for news in &all {
        seen.insert((topic.id, news.partition), news.to);
    }
    all
}

/// The latest records of a partition. `None` if it cannot be read now.
async fn partition_news<C: Cluster>(
    session: &Session<C>,
    (topic, filter): (&Topic, &Filter),
    (partition, from, end): (i32, i64, i64),
    most: usize,
) -> Option<News> {
    let looked_at = if *filter == Filter::default() { most } else { FILTERED_MAX };
    let start = from.max(end - i64::try_from(looked_at).unwrap_or(i64::MAX));
    let fetched = session.fetch(topic, (partition, start), FETCH_BYTES).await.ok()?;
    // Records of open transactions come later.
    let to = end.min(fetched.stable_end);
    if to <= from {
        return None;
    }
    let (mut schemas, mut records) = (Schemas::default(), Vec::new());
    let (walked, skipped) = loop {
        records.clear();
        let mut skipped = 0;
        let walked = walk(&fetched.records, &fetched.aborted, (start, to), |one| {
            if !filter.matches(&topic.name, one, &mut schemas) {
                skipped += i64::from(filter.skips(one));
                return;
            }
            if records.len() < most {
                let shown = record((&topic.name, partition), one, &mut schemas, LISTED_BYTES_MAX);
                records.push((one.timestamp, shown));
            } else {
                skipped += 1;
            }
        });
        if schemas.is_complete() {
            break (walked, skipped);
        }
        session.find_schemas(&mut schemas).await;
    };
    let read_to = walked.end.unwrap_or(start).clamp(start.min(to), to);
    // A batch that cannot be read may begin before `start`.
    let unreadable =
        walked.unreadable.cast_signed().min(read_to - start.min(to) - walked.records.cast_signed());
    let left_out = (start.min(to) - from) + skipped + unreadable + (to - read_to);
    Some(News { partition, from, to, left_out, records })
}

/// The page checks that each event continues the one before.
fn event(all: Vec<News>, missing: &Missing) -> String {
    let (mut from, mut to, mut left_out) = (Map::new(), Map::new(), Map::new());
    let mut records = Vec::new();
    for news in all {
        let partition = news.partition.to_string();
        from.insert(partition.clone(), news.from.into());
        to.insert(partition.clone(), news.to.into());
        if news.left_out > 0 {
            left_out.insert(partition, news.left_out.into());
        }
        records.extend(news.records);
    }
    records.sort_by_key(|(time, _)| std::cmp::Reverse(*time));
    let records: Vec<String> = records.into_iter().map(|(_, record)| record).collect();
    let rest = json!({ "from": from, "to": to, "left_out": left_out, "missing": missing }).to_string();
    format!("{{\"records\":[{}],{}", records.join(","), rest.trim_start_matches('{'))
}
