//! Passes records through a dataflow: resolves updates, decodes, and finds the records that fail. Queries and jobs share it.

pub(crate) mod chain;
pub(crate) mod downtime;
pub(crate) mod inputs;
pub(crate) mod widening;

use crate::clock;
use crate::cluster::{Cluster, Offsets};
use crate::connector::Stored;
use crate::format::Schemas;
use crate::source::{HoldCause, Progress, Record, Streams, stable_ends};
use crate::stop::Stop;
use crate::upsert::{Applied, Retention, stand_in};
use arrow::array::Int8Array;
use dataflow::{Changes, Dataflow, END, Lane, Output, START, State, Times, Watermarks};
use downtime::Downtime;
use inputs::{Input, Storage};
use sql::{Error, Reading, Result, Source, Table};
use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};
use widening::Widener;

/// How far an event time may be ahead of the clock.
const AHEAD_MILLIS_MAX: i64 = 3_600_000;
/// A partition is paused while its watermark is further ahead of one with a backlog, because its windows would pile up.
const DRIFT_MILLIS_MAX: i64 = 60_000;
/// About the most bytes of state whose windows one flush closes, and their share of a job's memory. Until their commit, small
/// rows take many times their size.
const CLOSED_BYTES_MAX: usize = 8 << 20;
const CLOSED_SHARE: u64 = 64;
const UNDELETED: &str =
    "; this is a deletion, so a row from before the job was replaced may remain: --rebuild removes it";
const INCOMPLETE: &str = "it is late, so rows that it would match or change may be final";
const LATE: &str = "it is late: the watermark has passed its event time";

/// What is left out of the result.
pub(crate) struct Rejected<'a> {
    pub(crate) subject: Subject<'a>,
    pub(crate) cause: String,
    pub(crate) reason: Reason,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Reason {
    Invalid,
    /// It is invalid, and has changed nothing, so the input with this number can get it again.
    Redrivable(usize),
    /// It is a change event that may mean several rows.
    Ambiguous,
    /// It cannot be decoded, and its table has `ignore-parse-errors`.
    Ignored,
    Late,
    /// It is late, and was processed as far as the state allowed.
    Incomplete,
}

impl Reason {
    fn of_undecodable(table: &Table) -> Self {
        if table.value.is("ignore-parse-errors") { Self::Ignored } else { Self::Invalid }
    }
}

pub(crate) enum Subject<'a> {
    /// A record, and its topic or file.
    Record(&'a Record, &'a str),
    /// A row that comes from state.
    Row(&'a Changes),
}

/// Where the output of a pipeline goes.
pub(crate) trait Receiver {
    /// The origins of the changes are positions in the records, which are of the topic.
    fn changes(&mut self, changes: &Changes, records: (&[Record], &str)) -> Result<()>;

    fn reject(&mut self, rejected: Rejected<'_>) -> Result<()>;
}

pub(crate) struct Pipeline<'a> {
    pub(crate) dataflow: Dataflow,
    pub(crate) inputs: Vec<Input>,
    pub(crate) watermarks: Watermarks,
    /// The sources without a table, which have one row each.
    single_rows: Vec<Source>,
    pub(crate) schemas: &'a Schemas<'a>,
    observed_at: Instant,
    closed_bytes_max: usize,
    /// Whether the tables for lookups have been read to their end.
    pub(crate) has_loaded: bool,
    /// Whether a rejected update leaves the previous version of its row in the result.
    pub(crate) keeps_rows: bool,
    /// Without one, inferred columns stay as they are.
    pub(crate) widener: Option<Widener<'a>>,
    /// The ends of the initial backlog in the topics with a watermark, until it is read.
    backlog: BTreeMap<String, Offsets>,
    pub(crate) downtime: Option<Downtime>,
}

impl Rejected<'_> {
    /// The cause, after where the record is.
    pub(crate) fn describe(&self) -> String {
        match self.subject {
            Subject::Record(record, name) => format!("{}: {}", record.place(name), self.cause),
            Subject::Row(_) => format!("a row of an intermediate result: {}", self.cause),
        }
    }
}

impl<'a> Pipeline<'a> {
    /// Begins at a watermark.
    pub(crate) fn new(
        mut dataflow: Dataflow,
        sources: Vec<Source>,
        schemas: &'a Schemas<'a>,
        storage: Storage,
        watermark: i64,
    ) -> Result<Self> {
        let (sources, single_rows): (Vec<_>, Vec<_>) =
            sources.into_iter().partition(|source| source.table.is_some());
        dataflow.state.has_format_2 = storage == Storage::Format2;
        let inputs = Input::all(sources, storage)?;
        let mut watermarks = Watermarks::new(
            watermark,
            inputs.iter().all(|input| !input.has_watermark || input.table.advances_when_idle),
        );
        for (source, input) in inputs.iter().enumerate() {
            watermarks.set_idleness(source, input.idleness);
        }
        Ok(Self {
            dataflow,
            inputs,
            watermarks,
            single_rows,
            schemas,
            closed_bytes_max: CLOSED_BYTES_MAX,
            observed_at: clock::now(),
            has_loaded: false,
            keeps_rows: false,
            widener: None,
            backlog: BTreeMap::new(),
            downtime: None,
        })
    }

    pub(crate) fn tables(&self) -> Vec<&Table> {
        self.inputs.iter().map(|input| &input.table).collect()
    }

    /// Begins to follow its topics, at `progress` or where their options say. The watermark does not advance
    /// until the initial backlog is read, so that the result for those records is that of a query that ends.
    pub(crate) fn open_streams<'c>(
        &mut self,
        cluster: &'c Cluster,
        progress: BTreeMap<String, Progress>,
    ) -> Result<Streams<'c>, Stop> {
        let mut streams = Streams::open(cluster, &self.tables(), progress)?;
        self.watermarked().for_each(|topic| streams.watch_writes(topic));
        for Input { table, has_watermark, .. } in &self.inputs {
            if *has_watermark
                && table.waits_for_backlog
                && table.connector.is_topic()
                && self.watermarks.current() == START
            {
                self.backlog.insert(table.topic.clone(), stable_ends(cluster, &table.topic)?);
            }
        }
        Ok(streams)
    }

    pub(crate) fn push_single_rows(&mut self, receiver: &mut dyn Receiver) -> Result<()> {
        for Source { node, schema, .. } in std::mem::take(&mut self.single_rows) {
            let row = Changes::new(schema, Vec::new(), Int8Array::from(vec![1]))?;
            let evaluated = self.dataflow.evaluate(node, row, Times::default())?;
            self.dataflow.apply(evaluated, &mut |output| Ok(forward(output, (&[], ""), receiver)?))?;
        }
        Ok(())
    }

    /// The deletions and insertions that some records of an input mean. A tombstone of a table without updates means none.
    pub(crate) fn resolve<'r>(
        &mut self,
        index: usize,
        (records, name): (&'r [Record], &str),
        receiver: &mut dyn Receiver,
    ) -> Result<Cow<'r, [Record]>, Stop> {
        let Input { decoder, upserts, table, .. } = &mut self.inputs[index];
        decoder.fetch(records.iter(), self.schemas)?;
        let Some(upserts) = upserts else { return Ok(decoder.rows(records)) };
        let Applied { changes, rejected, ambiguous } =
            upserts.apply(records, self.schemas, &mut self.dataflow.state)?;
        let rejected =
            rejected.into_iter().map(|(at, error)| (at, error.message, Reason::of_undecodable(table)));
        for (at, cause, reason) in
            rejected.chain(ambiguous.into_iter().map(|(at, cause)| (at, cause, Reason::Ambiguous)))
        {
            receiver.reject(Rejected { subject: Subject::Record(&records[at], name), cause, reason })?;
        }
        // A replaced record may have a schema that this process has not seen.
        decoder.fetch(changes.iter(), self.schemas)?;
        Ok(changes.into())
    }

    /// Processes changes of an input that advance no watermark.
    pub(crate) fn push(
        &mut self,
        index: usize,
        (changes, name): (&[Record], &str),
        receiver: &mut dyn Receiver,
    ) -> Result<(), Stop> {
        self.push_decoded((index, None), (changes, name), None, receiver)
    }

    /// With a partition, the changes come from its records.
    fn push_decoded(
        &mut self,
        source @ (index, _): (usize, Option<i32>),
        (changes, name): (&[Record], &str),
        decoded: Option<Changes>,
        receiver: &mut dyn Receiver,
    ) -> Result<(), Stop> {
        let (rows, mut start) = (self.dataflow.batch_rows(self.inputs[index].node), 0);
        while start < changes.len() {
            let end = self.boundary(changes, start + rows);
            let decoded = decoded.as_ref().map(|all| all.slice(start, end - start));
            self.process(source, (&changes[start..end], name), decoded, receiver)?;
            start = end;
        }
        Ok(())
    }

    /// The first place from `at` on that is not within an update.
    fn boundary(&self, changes: &[Record], at: usize) -> usize {
        let is_within = self.keeps_rows
            && matches!(changes.get(at - 1..=at), Some([old, new]) if old.is_updated && new.is_insert);
        (at + usize::from(is_within)).min(changes.len())
    }

    /// Processes an update of which one version fails.
    fn update(
        &mut self,
        source @ (index, _): (usize, Option<i32>),
        [old, new]: [&Record; 2],
        name: &str,
        receiver: &mut dyn Receiver,
    ) -> Result<(), Stop> {
        let old = stand_in::take(index, old, &mut self.dataflow.state)?.unwrap_or_else(|| old.clone());
        let Input { decoder, node, .. } = &self.inputs[index];
        decoder.fetch([&old].into_iter(), self.schemas)?;
        let decoded = decoder.changes(std::slice::from_ref(new), self.schemas);
        if decoded.is_ok_and(|changes| self.dataflow.evaluate(*node, changes, Times::default()).is_ok()) {
            self.process(source, (&[old], name), None, receiver)?;
        } else {
            stand_in::keep(index, &old, new, &mut self.dataflow.state);
        }
        self.process(source, (std::slice::from_ref(new), name), None, receiver)
    }

    /// One bad record fails a whole batch before any state has changed, so the halves are tried until it is found.
    fn process(
        &mut self,
        source @ (index, partition): (usize, Option<i32>),
        batch @ (records, name): (&[Record], &str),
        decoded: Option<Changes>,
        receiver: &mut dyn Receiver,
    ) -> Result<(), Stop> {
        let (input, lane) = (&self.inputs[index], partition.map(|partition| (index, partition)));
        if self.dataflow.is_satisfied(input.node) {
            return Ok(());
        }
        // A job has accepted the event times that it passes on in a header.
        let latest = if records.iter().all(|record| record.is_restamped) {
            END
        } else {
            clock::now_millis() + AHEAD_MILLIS_MAX
        };
        let times = Times {
            watermark: lane.map_or(self.watermarks.current(), |lane| self.watermarks.of(lane)),
            latest,
            limit: self.watermarks.limit(),
        };
        let decoded = decoded.map_or_else(|| input.decoder.changes(records, self.schemas), Ok);
        if let Some(widener) = &mut self.widener {
            widener.check(input, (records, decoded.as_ref().ok()), self.schemas)?;
        }
        let reason = if decoded.is_err() { Reason::of_undecodable(&input.table) } else { Reason::Invalid };
        let misfits =
            !input.table.is_declared && decoded.as_ref().is_err_and(|error| error.message.starts_with('`'));
        match (decoded.and_then(|changes| Ok(self.dataflow.evaluate(input.node, changes, times)?)), records) {
            (Ok(mut evaluated), _) => {
                if input.reading == Reading::Versions {
                    evaluated.set_lifetimes(
                        records
                            .iter()
                            .map(|record| record.deleted.map_or(0, |(_, lifetime)| lifetime))
                            .collect(),
                    );
                }
                if let Some(lane) = lane.filter(|_| input.has_watermark) {
                    self.watermarks.advance(lane, evaluated.watermark());
                }
                Ok(self.dataflow.apply(evaluated, &mut |output| Ok(forward(output, batch, receiver)?))?)
            }
            (Err(error), [record]) => {
                if !record.is_insert
                    && let Some(row) = stand_in::take(index, record, &mut self.dataflow.state)?
                {
                    input.decoder.fetch([&row].into_iter(), self.schemas)?;
                    return self.process(source, (&[row], name), None, receiver);
                }
                let remedy = match (record.is_insert, misfits) {
                    // A record that was rejected is not rejected again when it is replaced.
                    (false, _) if !self.dataflow.reports_deletions => return Ok(()),
                    (false, _) => UNDELETED,
                    (true, true) => {
                        "; this type is inferred from a sample, and CREATE TABLE can declare another"
                    }
                    (true, false) => "",
                };
                let cause = format!("{error}{remedy}");
                let is_redrivable = reason == Reason::Invalid && input.upserts.is_none();
                let reason = if is_redrivable { Reason::Redrivable(index) } else { reason };
                Ok(receiver.reject(Rejected { subject: Subject::Record(record, name), cause, reason })?)
            }
            (Err(_), _) => match records.split_at(self.boundary(records, records.len() / 2)) {
                ([old, new], []) => self.update(source, [old, new], name, receiver),
                (first, second) => [first, second]
                    .into_iter()
                    .try_for_each(|half| self.process(source, (half, name), None, receiver)),
            },
        }
    }

    /// Processes the next records of the topics, and advances the watermark. Returns their number.
    pub(crate) fn follow(
        &mut self,
        streams: &mut Streams<'_>,
        wait: Duration,
        receiver: &mut dyn Receiver,
    ) -> Result<u64, Stop> {
        streams.pause(self.held_back(streams));
        self.schemas.forget_missing();
        let stored = |name: &str| {
            let input = self.inputs.iter().find(|input| input.table.topic == name)?;
            Some(Stored(&input.upserts.as_ref()?.by_record, &self.dataflow.state))
        };
        self.backlog.retain(|topic, ends| !streams.progress[topic].has_reached(ends));
        let (batches, mut count) = (streams.poll(wait, stored)?, 0);
        self.watermarks.set_held(self.hold(streams).is_some() || !self.backlog.is_empty());
        for batch in &batches {
            let mut shared = None;
            for index in 0..self.inputs.len() {
                if self.inputs[index].table.topic == batch.topic {
                    if let Some(upserts) = &mut self.inputs[index].upserts {
                        let is_partitioned = streams.progress[&batch.topic].positions.len() > 1;
                        upserts.retention =
                            if is_partitioned { Retention::Expiring } else { Retention::None };
                    }
                    let changes = self.resolve(index, (&batch.records, &batch.topic), receiver)?;
                    let decoded = self.inputs[index].decode_shared(&changes, self.schemas, &mut shared);
                    self.push_decoded(
                        (index, Some(batch.records[0].partition)),
                        (&changes, &batch.topic),
                        decoded,
                        receiver,
                    )?;
                }
            }
            count += batch.records.len() as u64;
            self.downtime.iter_mut().for_each(|downtime| downtime.note(&batch.records));
        }
        let known: BTreeSet<Lane> = self.watermarks.lanes().map(|(lane, _)| lane).collect();
        for (index, input) in self.inputs.iter().enumerate().filter(|(_, input)| input.has_watermark) {
            let own =
                streams.progress[&input.table.topic].positions.keys().map(|partition| (index, *partition));
            let is_active = |lane: &Lane| {
                batches
                    .iter()
                    .any(|batch| batch.topic == input.table.topic && batch.records[0].partition == lane.1)
            };
            own.filter(|lane| !known.contains(lane) || is_active(lane))
                .for_each(|lane| self.watermarks.advance(lane, START));
        }
        let elapsed =
            Duration::from_millis(u64::try_from((clock::now() - self.observed_at).as_millis()).unwrap_or(0));
        self.observed_at += elapsed;
        let observe = |(index, partition): Lane| streams.observe(&self.inputs[index].table.topic, partition);
        self.downtime.take_if(|downtime| downtime.make_up(&mut self.watermarks, clock::now_millis()));
        self.watermarks.observe(i64::try_from(elapsed.as_millis()).unwrap_or(0), observe);
        Ok(count)
    }

    fn watermarked(&self) -> impl Iterator<Item = &str> {
        self.inputs.iter().filter(|input| input.has_watermark).map(|input| &*input.table.topic)
    }

    /// Whether an operator waits for the watermark of a topic.
    pub(crate) fn is_timed(&self, topic: &str) -> bool {
        self.inputs.iter().any(|input| input.is_timed && input.table.topic == topic)
    }

    /// A partition with a watermark whose producers may still have a backlog.
    pub(crate) fn hold(&self, streams: &Streams<'_>) -> Option<(&str, (i32, HoldCause))> {
        self.watermarked().find_map(|topic| Some((topic, streams.hold(topic)?)))
    }

    /// Forgets old deletions and rejects overdue ones, given that all inputs are read up to a wall-clock time.
    pub(crate) fn expire(
        &mut self,
        complete_ms: i64,
        streams: &Streams<'_>,
        receiver: &mut dyn Receiver,
    ) -> Result<()> {
        for input in &mut self.inputs {
            let (Some(upserts), topic) = (&mut input.upserts, &input.table.topic) else { continue };
            upserts.expire(complete_ms, &mut self.dataflow.state)?;
            let Some(Progress { positions, .. }) = streams.progress.get(topic) else { continue };
            let end = |(index, at): (&i32, &i64)| Some((*index, at + streams.backlog(topic, *index)?.0));
            let ends: Option<_> = positions.iter().map(end).collect();
            if let Some(time) = ends.and_then(|ends| upserts.settled(complete_ms, positions, ends)) {
                reject_overdue(input, time, self.schemas, &mut self.dataflow.state, receiver)?;
            }
        }
        Ok(())
    }

    /// All that has been read is at its end. Rejects some of the events that still wait for their old row, and returns whether none is left.
    pub(crate) fn reject_unmatched(&mut self, receiver: &mut dyn Receiver) -> Result<bool> {
        let state = &mut self.dataflow.state;
        self.inputs.iter_mut().try_fold(true, |is_done, input| {
            Ok(reject_overdue(input, END, self.schemas, state, receiver)? && is_done)
        })
    }

    /// The partitions that wait for a table for lookups, or for partitions with earlier event times.
    fn held_back(&mut self, streams: &Streams<'_>) -> BTreeSet<(String, i32)> {
        let is_lookup = |topic: &str| {
            self.inputs.iter().any(|input| input.reading == Reading::Lookup && input.table.topic == topic)
        };
        let is_read = |topic: &str, index| {
            streams.backlog(topic, index).is_some_and(|(_, has_records)| !has_records)
                && !streams.behind.contains(topic)
        };
        self.has_loaded = self.has_loaded
            || streams.partitions().all(|(topic, index, _)| !is_lookup(topic) || is_read(topic, index));
        if !self.has_loaded {
            return streams
                .partitions()
                .filter(|(topic, ..)| !is_lookup(topic))
                .map(|(topic, index, _)| (topic.to_owned(), index))
                .collect();
        }
        let lanes = || {
            self.watermarks.lanes().filter(|((index, _), _)| self.inputs[*index].is_timed).map(
                |((index, partition), watermark)| ((&self.inputs[index].table.topic, partition), watermark),
            )
        };
        let has_backlog = |(topic, partition): (&String, i32)| {
            streams.backlog(topic, partition).is_some_and(|(_, has_records)| has_records)
        };
        let Some((slowest, lowest)) =
            lanes().filter(|(lane, _)| has_backlog(*lane)).min_by_key(|(_, watermark)| *watermark)
        else {
            return BTreeSet::new();
        };
        let ahead = lanes().filter(|(lane, watermark)| {
            *lane != slowest && *watermark > lowest.saturating_add(DRIFT_MILLIS_MAX)
        });
        ahead.map(|((topic, partition), _)| (topic.clone(), partition)).collect()
    }

    /// Makes its flushes fit a memory limit.
    pub(crate) fn limit_memory(&mut self, bytes: u64) {
        self.closed_bytes_max =
            usize::try_from(bytes / CLOSED_SHARE).unwrap_or(usize::MAX).min(CLOSED_BYTES_MAX);
    }

    /// Outputs what has changed, and some of the windows that a watermark closes. Returns whether those were all.
    pub(crate) fn flush(&mut self, watermark: i64, receiver: &mut dyn Receiver) -> Result<bool> {
        self.dataflow.state.set_time(clock::now_millis());
        Ok(self.dataflow.flush(watermark, self.closed_bytes_max, &mut |output| {
            Ok(forward(output, (&[], ""), receiver)?)
        })?)
    }

    /// See [`Dataflow::restate`].
    pub(crate) fn restate(&mut self, from: &[u8], receiver: &mut dyn Receiver) -> Result<Option<Vec<u8>>> {
        Ok(self.dataflow.restate(from, &mut |output| Ok(forward(output, (&[], ""), receiver)?))?)
    }
}

/// Returns whether all events up to the time are checked.
fn reject_overdue(
    input: &mut Input,
    time: i64,
    schemas: &Schemas<'_>,
    state: &mut State,
    receiver: &mut dyn Receiver,
) -> Result<bool> {
    let Some(upserts) = &mut input.upserts else { return Ok(true) };
    let overdue = upserts.take_overdue(time, schemas, state)?;
    for (record, cause) in overdue.iter().flatten() {
        let subject = Subject::Record(record, &input.table.topic);
        receiver.reject(Rejected { subject, cause: cause.clone(), reason: Reason::Ambiguous })?;
    }
    Ok(overdue.is_none())
}

fn forward(
    output: Output,
    batch @ (records, name): (&[Record], &str),
    receiver: &mut dyn Receiver,
) -> Result<()> {
    let (row, cause, reason) = match output {
        Output::Changes(changes) => return receiver.changes(&changes, batch),
        Output::Late(row) => (row, LATE.to_owned(), Reason::Late),
        Output::Incomplete(row) => (row, INCOMPLETE.to_owned(), Reason::Incomplete),
        Output::Failed(row, error) => {
            let remedy = if row.signs.value(0) < 0 { UNDELETED } else { "" };
            (row, Error::from(error).message + remedy, Reason::Invalid)
        }
    };
    let subject = row
        .origin(0)
        .and_then(|at| records.get(at))
        .map_or(Subject::Row(&row), |record| Subject::Record(record, name));
    receiver.reject(Rejected { subject, cause, reason })
}
