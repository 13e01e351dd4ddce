//! Records from a time or an offset on, newest or oldest first, merged by time, with a filter.
//!
//! Each partition is read in pieces. A record is sent once no other partition can have one that comes before it. Searching takes a
//! quarter of a core at most and pauses while the browser does not read.

use super::decode::walk;
use super::fetch::Fetched;
use super::filter::Filter;
use super::show::{LISTED_BYTES_MAX, record};
use crate::http::events::{Closed, Events, Sink};
use crate::http::problem::Problem;
use crate::http::query::Query;
use crate::node::Cluster;
use crate::session::Session;
use crate::state::Missing;
use crate::state::load::{EARLIEST, LATEST};
use crate::state::schemas::Schemas;
use crate::tasks;
use base::{Instant, Span};
use cluster::Topic;
use cluster::acl::{Operation, ResourceType};
use serde_json::json;
use std::collections::VecDeque;
use std::sync::Arc;

/// How many records a page gets without a wish, and at most.
const RECORDS: usize = 300;
const RECORDS_MAX: usize = 1_000;
/// Partitions that are read at a time, and bytes of each: 16 MiB together.
const AT_ONCE: usize = 16;
const FETCH_BYTES: i32 = 1 << 20;
/// How many offsets a piece has at first, and at most.
const PIECE_MIN: i64 = 32;
const PIECE_MAX: i64 = 100_000;
/// Bytes of records that wait to be sent: in all, and at least and at most for each partition.
const FOUND_BYTES: usize = 48 << 20;
const FOUND_BYTES_MIN: usize = 64 << 10;
const FOUND_BYTES_MAX: usize = 4 << 20;
/// How often the page learns how far the search has come.
const PROGRESS_EVERY: Span = Span::from_millis(250);
/// After this time the page has to ask again.
const TIME_MAX: Span = Span::from_secs(300);
/// Reading a page's worth of records is not slowed down.
const UNLIMITED: Span = Span::from_millis(100);

/// Numbers above this are times in milliseconds, others offsets.
const TIMES_FROM: i64 = 1_000_000_000_000;

/// The state of one partition.
#[derive(Debug)]
struct Head {
    partition: i32,
    /// What is still to be read: from the first offset up to before the second.
    left: (i64, i64),
    /// How many offsets the next piece has.
    piece: i64,
    /// Records that match and were not sent, with their time and offset.
    found: VecDeque<(i64, i64, String)>,
    /// The time up to which the partition was read.
    reached: Option<i64>,
}

impl Head {
    const fn is_read(&self) -> bool {
        self.left.0 >= self.left.1
    }
}

/// A search under way.
struct Search<C> {
    session: Session<C>,
    topic: Arc<Topic>,
    filter: Filter,
    is_backward: bool,
    limit: usize,
    /// How many bytes of records may wait for those of other partitions, for each partition.
    found_bytes_max: usize,
    heads: Vec<Head>,
    schemas: Schemas,
    searched: u64,
    unreadable: u64,
    missing: Missing,
    started: Instant,
    /// When the page was last told.
    told: Instant,
    busy: Span,
}

/// `GET topics/T/records`.
pub(crate) async fn search<C: Cluster>(
    session: &Session<C>,
    (name, query): (&str, &Query),
) -> Result<Events, Problem> {
    let topic = session.topic(&session.cluster.image(), name)?;
    session.require(Operation::Read, ResourceType::Topic, name)?;
    let Ok(permit) = session.shared.searches.clone().try_acquire_owned() else {
        let text = "This broker runs as many searches as it may: stop another one, or try again";
        return Err(Problem::kafka(wire::ErrorCode::ThrottlingQuotaExceeded, Some(text)));
    };
    let at = query.text("at").unwrap_or("newest");
    let is_backward = at == "newest";
    let mut missing = Missing::new();
    let heads = heads(session, &topic, (at, query), &mut missing).await?;
    let now = session.cluster.now().mono;
    let search = Search {
        session: session.clone(),
        topic,
        filter: Filter::parse(query.text("q").unwrap_or_default()),
        is_backward,
        limit: query.number("limit")?.unwrap_or(RECORDS).clamp(1, RECORDS_MAX),
        found_bytes_max: (FOUND_BYTES / heads.len().max(1)).clamp(FOUND_BYTES_MIN, FOUND_BYTES_MAX),
        heads,
        schemas: Schemas::default(),
        searched: 0,
        unreadable: 0,
        missing,
        started: now,
        told: now,
        busy: Span::ZERO,
    };
    Ok(Events::new(permit, |sink| search.run(sink)))
}

/// The offsets that each partition is searched in.
async fn heads<C: Cluster>(
    session: &Session<C>,
    topic: &Arc<Topic>,
    (at, query): (&str, &Query),
    missing: &mut Missing,
) -> Result<Vec<Head>, Problem> {
    let only = query.number::<i32>("p")?;
    let count = i32::try_from(topic.partitions.len()).unwrap_or(i32::MAX);
    let partitions: Vec<(Arc<Topic>, i32)> = (0..count)
        .filter(|index| only.is_none_or(|only| only == *index))
        .map(|index| (topic.clone(), index))
        .collect();
    let starts = session.offsets_at(&partitions, EARLIEST, missing).await;
    let ends = session.offsets_at(&partitions, LATEST, missing).await;
    let number = match at {
        "newest" | "oldest" => None,
        text => Some(text.parse::<i64>().map_err(|_| {
            Problem::invalid(format!(
                "at={text}: expected newest, oldest, an offset, or a time in milliseconds"
            ))
        })?),
    };
    let times = match number.filter(|number| *number >= TIMES_FROM) {
        Some(time) => session.offsets_at(&partitions, time, missing).await,
        None => Default::default(),
    };
    let mut after = std::collections::HashMap::new();
    for place in query.text("after").unwrap_or_default().split(',').filter(|place| !place.is_empty()) {
        let place =
            place.split_once(':').and_then(|(p, o)| Some((p.parse::<i32>().ok()?, o.parse::<i64>().ok()?)));
        after.extend(Some(
            place.ok_or_else(|| Problem::invalid("after: expected what an answer had as more"))?,
        ));
    }
    let head = |(_, partition): &(Arc<Topic>, i32)| {
        let key = (topic.id, *partition);
        let start = *starts.get(&key)?;
        let end = start.max(*ends.get(&key)?);
        let from = match number {
            // No record is as late.
            Some(time) if time >= TIMES_FROM => times.get(&key).copied().filter(|at| *at >= 0).unwrap_or(end),
            Some(offset) => offset.clamp(start, end),
            None => start,
        };
        let left = match after.get(partition) {
            Some(offset) if at == "newest" => (start, (*offset).clamp(start, end)),
            Some(offset) => ((*offset).clamp(start, end), end),
            None => (from, end),
        };
        Some(Head { partition: *partition, left, piece: PIECE_MIN, found: VecDeque::new(), reached: None })
    };
    Ok(partitions.iter().filter_map(head).collect())
}

impl<C: Cluster> Search<C> {
    async fn run(mut self, sink: Sink) -> Result<(), Closed> {
        // A topic with few partitions has to give more of each.
        let share = i64::try_from(self.limit / self.heads.len().max(1)).unwrap_or(PIECE_MAX);
        self.heads.iter_mut().for_each(|head| head.piece = share.clamp(PIECE_MIN, PIECE_MAX));
        let mut sent = 0;
        while sent < self.limit {
            let is_late = self.session.cluster.now().mono.since(self.started) > TIME_MAX;
            let Some(at) = self.next(is_late) else {
                if is_late || self.heads.iter().all(Head::is_read) {
                    break;
                }
                self.read_on().await;
                self.tell(&sink, false).await?;
                continue;
            };
            if let Some((_, _, record)) = self.heads[at].found.pop_front() {
                sink.send("record", &record).await?;
                sent += 1;
            }
        }
        self.tell(&sink, true).await?;
        let is_over = self.heads.iter().all(|head| head.is_read() && head.found.is_empty());
        let mut done = json!({ "searched": self.searched, "missing": self.missing });
        if self.unreadable > 0 {
            done["unreadable"] = self.unreadable.into();
        }
        if !is_over {
            done["more"] = self.cursor().into();
        }
        sink.send("done", &done).await
    }

    /// True if a time comes before another one in the order of this search.
    const fn comes_before(&self, a: i64, b: i64) -> bool {
        if self.is_backward { a > b } else { a < b }
    }

    /// The partition that has the next record. `None` if another one has to be read first that could have an earlier one.
    fn next(&self, takes_any: bool) -> Option<usize> {
        let first = |head: &Head| head.found.front().map(|(time, ..)| *time);
        let best = (0..self.heads.len()).filter_map(|at| Some((at, first(&self.heads[at])?))).reduce(
            |best, other| {
                if self.comes_before(other.1, best.1) { other } else { best }
            },
        )?;
        let could_be_earlier = |head: &Head| {
            head.found.is_empty()
                && !head.is_read()
                && head.reached.is_none_or(|reached| self.comes_before(reached, best.1))
        };
        (takes_any || !self.heads.iter().any(could_be_earlier)).then_some(best.0)
    }

    /// Reads a piece of the partitions that have nothing to send: those first that are least far.
    async fn read_on(&mut self) {
        let mut empty: Vec<usize> = (0..self.heads.len())
            .filter(|at| self.heads[*at].found.is_empty() && !self.heads[*at].is_read())
            .collect();
        let is_backward = self.is_backward;
        empty.sort_by_key(|at| match self.heads[*at].reached {
            None => i64::MIN,
            Some(time) if is_backward => -time,
            Some(time) => time,
        });
        empty.truncate(AT_ONCE);
        let pieces: Vec<(usize, (i64, i64))> =
            empty.iter().map(|at| (*at, self.piece(&self.heads[*at]))).collect();
        let fetch = |(at, (from, _)): &(usize, (i64, i64))| {
            let (session, topic, place) = (&self.session, &self.topic, (self.heads[*at].partition, *from));
            Box::pin(async move { session.fetch(topic, place, FETCH_BYTES).await }) as tasks::Boxed<'_, _>
        };
        let fetched = tasks::all(pieces.iter().map(fetch).collect()).await;
        for ((at, piece), fetched) in pieces.into_iter().zip(fetched) {
            let since = self.session.cluster.now().mono;
            match fetched {
                Ok(fetched) => {
                    while !self.take(at, piece, &fetched) {
                        self.session.find_schemas(&mut self.schemas).await;
                    }
                }
                Err(_) => {
                    // The remaining records of the partition are skipped. The response names the broker.
                    self.missing.extend(self.leader(at));
                    self.heads[at].left.1 = self.heads[at].left.0;
                }
            }
            let took = self.session.cluster.now().mono.since(since);
            self.busy = self.busy + took;
            if self.busy > UNLIMITED {
                self.session.cluster.sleep(took * 3).await;
            }
        }
    }

    fn leader(&self, at: usize) -> Option<i32> {
        let index = usize::try_from(self.heads[at].partition).ok()?;
        self.topic.partitions.get(index)?.leader.map(|id| id.0)
    }

    /// The offsets to read next.
    fn piece(&self, head: &Head) -> (i64, i64) {
        let (from, until) = head.left;
        if self.is_backward { (from.max(until - head.piece), until) } else { (from, until) }
    }

    /// Takes the records that match from what was fetched. Returns false if schemas have to be looked up first.
    fn take(&mut self, at: usize, (from, until): (i64, i64), fetched: &Fetched) -> bool {
        let head = &mut self.heads[at];
        let (partition, filter, schemas) = (head.partition, &self.filter, &mut self.schemas);
        let name = &*self.topic.name;
        let (mut found, mut found_bytes, mut times) = (VecDeque::new(), 0, None);
        // The first record for which there is no room.
        let mut full_at = None;
        let mut skipped = 0;
        let walked = walk(&fetched.records, &fetched.aborted, (from, until), |one| {
            if full_at.is_some() {
                return;
            }
            if found_bytes > self.found_bytes_max {
                full_at = Some(one.offset);
                return;
            }
            times = Some((times.map_or(one.timestamp, |(first, _)| first), one.timestamp));
            skipped += u64::from(filter.skips(one));
            if filter.matches(name, one, schemas) {
                let text = record((name, partition), one, schemas, LISTED_BYTES_MAX);
                found_bytes += text.len();
                found.push_back((one.timestamp, one.offset, text));
            }
        });
        if !self.schemas.is_complete() {
            return false;
        }
        // Without a batch, there is nothing up to the end.
        let end = full_at.or(walked.end).unwrap_or(until).clamp(from + 1, until);
        if self.is_backward && end < until {
            // The records next to the end of the piece come first, so a smaller piece has to be read.
            head.piece = ((end - from) / 2).max(1);
            return true;
        }
        self.searched += walked.records;
        self.unreadable += walked.unreadable + skipped;
        if let Some((first, last)) = times {
            head.reached = Some(if self.is_backward { first } else { last });
        }
        if self.is_backward {
            found.make_contiguous().reverse();
            head.left.1 = from;
            head.piece = head.piece.saturating_mul(2).min(PIECE_MAX);
        } else {
            head.left.0 = end;
        }
        head.found = found;
        true
    }

    /// How far the search has come.
    async fn tell(&mut self, sink: &Sink, is_end: bool) -> Result<(), Closed> {
        let now = self.session.cluster.now().mono;
        if !is_end && now.since(self.told) < PROGRESS_EVERY {
            return Ok(());
        }
        self.told = now;
        let reached = self.heads.iter().filter(|head| !head.is_read()).filter_map(|head| head.reached);
        let reached = if self.is_backward { reached.max() } else { reached.min() };
        sink.send("progress", &json!({ "searched": self.searched, "back_to": reached })).await
    }

    /// Where the next page goes on.
    fn cursor(&self) -> String {
        let place = |head: &Head| {
            let next = match (head.found.front(), self.is_backward) {
                (Some((_, offset, _)), true) => offset + 1,
                (Some((_, offset, _)), false) => *offset,
                (None, true) => head.left.1,
                (None, false) => head.left.0,
            };
            format!("{}:{next}", head.partition)
        };
        self.heads.iter().map(place).collect::<Vec<_>>().join(",")
    }
}
