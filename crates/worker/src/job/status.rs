//! Derives the status of a job from its checkpoint and its inputs.

use super::checkpoint::Checkpoint;
use super::pinned::Pinned;
use super::report::Reporter;
use super::{migration, warnings};
use crate::clock;
use crate::pipeline::Pipeline;
use crate::pipeline::chain::Chain;
use crate::replicated::Drift;
use crate::source::Streams;
use crate::stop::Stop;
use dataflow::{Dataflow, Zone};
use jobs::{Frontier, State, Warning};
use sql::{Definition, Hidden, Job};
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// After this time without reaching the end of its inputs a job is behind, and after it without a fetch it waits.
const GRACE: Duration = Duration::from_secs(2);
/// How often a job that is busy with its connector looks up the ends of its inputs.
const LAG_EVERY: Duration = Duration::from_secs(1);
/// A watermark that is held back for this long is a warning.
const HELD_MAX: Duration = Duration::from_secs(30);

pub(super) struct Monitor {
    pub(super) chain: Chain,
    pub(super) drift: Drift,
    pub(super) pinned: Pinned,
    pub(super) depends_on_order: bool,
    name: String,
    /// Why its connector waits.
    pub(super) obstacle: Option<String>,
    definition: Definition,
    /// Whether its result has no key.
    appends: bool,
    event_times: Vec<String>,
    /// The zone in which the watermark is local.
    zone: Zone,
    /// When no input last had committed records left.
    pub(super) current_at: Option<Instant>,
    /// When the job last polled its inputs.
    read_at: Instant,
    /// The lag that it has looked up since, and when.
    looked_up: Option<(Option<i64>, Instant)>,
    /// When all inputs could last be read.
    reachable_at: Instant,
    /// The watermark while it is held back, and since when.
    held: Option<(i64, Instant)>,
    /// The partitions at an open transaction: their positions, and since when they have been there.
    blocked: BTreeMap<(String, i32), (i64, Instant)>,
}

impl Monitor {
    pub(super) fn new(name: &str, job: &Job, definition: Definition) -> Self {
        Self {
            chain: Chain::default(),
            drift: Drift::new(job),
            pinned: Pinned::new(job),
            depends_on_order: job.depends_on_order().unwrap_or(true),
            name: name.to_owned(),
            obstacle: None,
            definition,
            appends: job.key == sql::Key::None,
            event_times: job.event_times.clone(),
            zone: if job.query.has_local_times { job.zone } else { Zone::UTC },
            current_at: None,
            read_at: clock::now(),
            looked_up: None,
            reachable_at: clock::now(),
            held: None,
            blocked: BTreeMap::new(),
        }
    }

    pub(super) fn warnings(&self, checkpoint: &Checkpoint) -> Vec<Warning> {
        checkpoint
            .extension
            .warnings
            .current(clock::now_millis())
            .chain(migration::warnings(&self.definition, checkpoint))
            .chain(self.drift.warnings())
            .map(|mut warning| {
                if self.appends && warning.kind.may_need_rebuild() {
                    warning.remedy.push_str(
                        ". A rebuild needs a new target: this one has no key, so it would get every row twice",
                    );
                }
                warning
            })
            .chain(warnings::rejected(&self.name, checkpoint.extension.held[1]))
            .collect()
    }

    /// Those of the output, after a complete flush at a watermark.
    pub(super) fn watermarks(&self, dataflow: &Dataflow, watermark: i64) -> BTreeMap<String, i64> {
        let time = dataflow.output_watermark(watermark);
        let of = |column: &String| {
            if column == Hidden::Rowtime.name() { self.zone.to_instants(time)[0] } else { time }
        };
        self.event_times.iter().map(|column| (column.clone(), of(column))).collect()
    }

    /// An idle job that holds no rows publishes no watermark, so that it is left out as an idle partition is.
    pub(super) fn frontier(
        &mut self,
        pipeline: &Pipeline<'_>,
        streams: &Streams<'_>,
        checkpoint: &Checkpoint,
    ) -> Frontier {
        let (Pipeline { dataflow, watermarks, inputs, .. }, mut frontier) =
            (pipeline, self.chain.frontier(pipeline, streams));
        if !watermarks.is_idle() || dataflow.waits_for_watermark() || self.chain.has_watermarks {
            let is_timed = inputs.iter().any(|input| input.is_timed);
            frontier.watermarks =
                self.watermarks(dataflow, if is_timed { checkpoint.watermark } else { watermarks.current() });
        }
        let awaits_transaction =
            self.blocked_for(GRACE, clock::now()).is_some() || self.chain.blocked.is_some();
        Frontier { awaits_transaction, ..frontier }
    }

    /// A partition of a transactional producer nearly always has an open transaction, so the time starts again
    /// when its position advances.
    fn note_blocked(&mut self, streams: &Streams<'_>, now: Instant) {
        let all = streams.partitions().filter(|(topic, index, _)| streams.is_blocked(topic, *index));
        let entry = |(topic, index, position): (&str, i32, i64)| {
            let partition = (topic.to_owned(), index);
            let known = self.blocked.get(&partition).copied().filter(|(at, _)| *at == position);
            (partition, known.unwrap_or((position, now)))
        };
        self.blocked = all.map(entry).collect();
    }

    /// A partition that an open transaction has stopped for at least this long.
    fn blocked_for(&self, time: Duration, now: Instant) -> Option<&(String, i32)> {
        self.blocked.iter().find(|(_, (_, since))| now - *since >= time).map(|(partition, _)| partition)
    }

    pub(super) fn note_read(&mut self) {
        (self.read_at, self.looked_up) = (clock::now(), None);
    }

    /// The unread offsets and the `pending` rows. During a long delivery, the last fetch no longer shows the former.
    fn lag(&mut self, streams: &Streams<'_>, pending: u64, now: Instant) -> Option<i64> {
        let unread = if pending > 0 && now - self.read_at >= LAG_EVERY {
            self.looked_up.take_if(|(_, at)| now - *at >= LAG_EVERY);
            self.looked_up.get_or_insert_with(|| (streams.look_up_lag(LAG_EVERY), clock::now())).0
        } else {
            streams.lag()
        };
        unread.map(|unread| unread.saturating_add_unsigned(pending))
    }

    /// Sends the status, if that is due. A job does not fetch while it delivers rows to its connector.
    pub(super) fn report(
        &mut self,
        pipeline: &Pipeline<'_>,
        streams: &Streams<'_>,
        checkpoint: &Checkpoint,
        is_fetching: bool,
        reporter: &mut Reporter<'_>,
    ) -> Result<(), Stop> {
        let now = clock::now();
        if streams.partitions().all(|(topic, index, _)| {
            streams.backlog(topic, index).is_some_and(|(_, has_records)| !has_records)
        }) {
            self.current_at = Some(now);
        }
        if !reporter.is_due() {
            return Ok(());
        }
        let pending = reporter.undelivered.pending;
        reporter.status.lag = self.lag(streams, pending, now);
        // A short delivery does not explain an outage.
        let outage =
            streams.outage().filter(|_| is_fetching || (pending > 0 && now - self.read_at < LAG_EVERY));
        if outage.is_none() {
            self.reachable_at = now;
        }
        let (holder, watermark) =
            (warnings::holder(pipeline, streams, &self.chain), pipeline.watermarks.current());
        self.held = self
            .held
            .filter(|(at, _)| *at == watermark)
            .or(Some((watermark, now)))
            .filter(|_| holder.is_some());
        self.note_blocked(streams, now);
        let held_for = |time| {
            let held = holder.clone().filter(|_| self.held.is_some_and(|(_, since)| now - since >= time));
            held.or_else(|| self.blocked_for(time, now).map(warnings::blocked))
        };
        let (status, writers) = (&mut reporter.status, &reporter.upstream.writers);
        status.warnings = self.warnings(checkpoint);
        status.warnings.extend(held_for(HELD_MAX).into_iter().chain(streams.risks()));
        status.is_current = checkpoint.extension.is_flushed
            && streams.behind.is_empty()
            && (pending == 0 || now - self.read_at < GRACE)
            && self.current_at.is_some_and(|at| now - at < GRACE);
        let waits = !writers.is_empty()
            && writers.iter().all(|writer| writer.is_up)
            && pipeline.dataflow.waits_for_watermark();
        status.upstream_rounds = waits.then_some(self.chain.rounds);
        match (
            outage.filter(|_| now - self.reachable_at >= GRACE).or(self.obstacle.clone()),
            streams.activity(),
        ) {
            (Some(outage), _) => reporter.send(State::Waiting, Some(outage)),
            (None, Some((activity, false))) => reporter.send(State::Starting, Some(activity)),
            (None, activity) => reporter.send(
                State::Running,
                activity.map(|(text, _)| text).or(held_for(GRACE).map(|held| held.cause)),
            ),
        }
    }
}
