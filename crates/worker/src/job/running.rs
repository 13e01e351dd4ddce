//! The loop of a job.

use super::checkpoint::Checkpoint;
use super::group::Group;
use super::log::{Log, RECORD_BYTES_MAX};
use super::outbox::Outbox;
use super::output::{DeadLetter, Output, Row};
use super::report::Reporter;
use super::room;
use super::topic_target::{TopicTarget, mark_fresh};
use crate::clock;
use crate::cluster::Cluster;
use crate::pipeline::Pipeline;
use crate::sink::{Message, Sent};
use crate::source::Streams;
use crate::stop::Stop;
use client::{NewTopic, ProducerRecord};
use dataflow::END;
use jobs::State;
use jobs::protocol::Task;
use std::time::{Duration, Instant};

/// A job commits so often if anything has changed, and earlier once it has about so many bytes to write.
const COMMIT_EVERY: Duration = Duration::from_millis(100);
/// While it has had a backlog for this long, it commits only so often, which merges more updates of its state.
const CATCH_UP_EVERY: Duration = Duration::from_secs(1);
pub(super) const COMMIT_BYTES: usize = 8 << 20;
/// How long it waits for records while it has nothing to commit.
const IDLE_POLL: Duration = Duration::from_millis(250);
/// How often it commits a watermark that has only advanced with the clock, while windows are open.
const WATERMARK_EVERY: Duration = Duration::from_secs(60);
/// How often it shows its positions in its group, checks the disk and looks for expired state.
const UPKEEP_EVERY: Duration = Duration::from_secs(1);
const SWEPT_MAX: usize = 20_000;
const STALE_MAX: usize = 20_000;
/// After this time without reaching the end of its inputs a job is behind, and after it without a fetch it waits.
const GRACE: Duration = Duration::from_secs(2);
/// The pause after a connector has failed, which doubles up to the longest one.
const PAUSE_MIN: Duration = Duration::from_millis(200);
const PAUSE_MAX: Duration = Duration::from_secs(5);

pub(super) enum Target {
    Topic(TopicTarget),
    Connector(Outbox),
}

/// When things have last happened.
struct Times {
    flush: Instant,
    commit: Instant,
    upkeep: Instant,
    /// No input had committed records left.
    current: Option<Instant>,
    /// All inputs could be read.
    reachable: Instant,
}

pub(super) struct Running<'a> {
    task: &'a Task,
    cluster: &'a Cluster,
    pipeline: Pipeline<'a>,
    streams: Streams<'a>,
    output: Output,
    target: Target,
    log: Log<'a>,
    /// That of the last commit.
    checkpoint: Checkpoint,
    reporter: Reporter<'a>,
    /// The records since then.
    read: u64,
    /// Whether all results for the positions are committed.
    is_complete: bool,
    has_dead_letter_topic: bool,
    last: Times,
    group: Group,
}

impl<'a> Running<'a> {
    pub(super) fn new(
        (task, cluster): (&'a Task, &'a Cluster),
        (pipeline, streams): (Pipeline<'a>, Streams<'a>),
        (output, target): (Output, Target),
        (log, checkpoint): (Log<'a>, Checkpoint),
        reporter: Reporter<'a>,
    ) -> Self {
        let now = clock::now();
        let last = Times { flush: now, commit: now, upkeep: now, current: None, reachable: now };
        let group = Group::new(cluster, task);
        Self {
            task,
            cluster,
            pipeline,
            streams,
            output,
            target,
            log,
            checkpoint,
            reporter,
            read: 0,
            is_complete: false,
            has_dead_letter_topic: false,
            last,
            group,
        }
    }

    /// Returns when all input is bounded and processed.
    pub(super) fn run(mut self) -> Result<(), Stop> {
        loop {
            let has_changed = self.read > 0 || self.streams.progress != self.checkpoint.topics;
            let is_behind = self.last.current.is_none_or(|at| clock::now() - at >= CATCH_UP_EVERY);
            let period = if is_behind && self.streams.has_records() { CATCH_UP_EVERY } else { COMMIT_EVERY };
            let is_due = clock::now() - self.last.flush >= period || self.uncommitted_bytes() >= COMMIT_BYTES;
            if is_due || !self.is_complete || self.streams.is_finished() {
                self.commit(false)?;
                self.streams.confirm(&self.checkpoint.topics);
                self.deliver()?;
                let is_written = self.is_complete && self.checkpoint.rebuilds_until.is_none();
                self.reporter.note(&self.checkpoint, is_written);
                self.reporter.note_slots(self.streams.slots(), is_written);
                self.upkeep()?;
                if self.checkpoint.is_finished {
                    return self.finish();
                }
                self.report()?;
                if !self.is_complete || self.streams.is_finished() {
                    continue;
                }
            }
            let wait =
                if has_changed { period.saturating_sub(clock::now() - self.last.flush) } else { IDLE_POLL };
            self.pipeline.dataflow.state.set_time(clock::now_millis());
            let before = self.uncommitted_bytes();
            let count = self.pipeline.follow(&mut self.streams, wait, &mut self.output)?;
            self.read += count;
            // A poll is committed as a whole, and a join or a hopping window makes many rows of one record.
            if let Some(each) = (self.uncommitted_bytes().saturating_sub(before) as u64).checked_div(count) {
                self.streams.limit_polls(COMMIT_BYTES / usize::try_from(each).unwrap_or(usize::MAX).max(1));
            }
        }
    }

    fn uncommitted_bytes(&self) -> usize {
        self.output.bytes + self.pipeline.dataflow.changed_bytes()
    }

    /// Flushes the dataflow, and commits if anything has changed.
    fn commit(&mut self, is_forced: bool) -> Result<(), Stop> {
        let (now, is_finished) = (clock::now(), self.streams.is_finished());
        let watermark = if is_finished { END } else { self.pipeline.watermarks.current() };
        (self.is_complete, self.last.flush) = (self.pipeline.flush(watermark, &mut self.output)?, now);
        let mut next = Checkpoint { topics: self.streams.progress.clone(), ..self.checkpoint.clone() };
        let mut records = self.results(&mut next)?;
        next.counts.records_in += std::mem::take(&mut self.read);
        next.counts.dead_letters += std::mem::take(&mut self.output.rejected);
        next.is_finished = is_finished && self.is_complete;
        records.extend(self.dead_letters()?);
        let dataflow = &mut self.pipeline.dataflow;
        let saves_watermark = watermark != next.watermark
            && dataflow.waits_for_watermark()
            && now - self.last.commit >= WATERMARK_EVERY;
        if !is_forced
            && !saves_watermark
            && next == self.checkpoint
            && records.is_empty()
            && dataflow.state.changed_bytes() == 0
        {
            return Ok(());
        }
        next.lanes = self
            .pipeline
            .watermarks
            .lanes()
            .map(|((source, partition), watermark)| (source, partition, watermark))
            .collect();
        next.watermark = if next.lanes.is_empty() { dataflow::START } else { watermark };
        next.write(&mut dataflow.state);
        self.log.commit(records, &mut dataflow.state, &mut self.reporter)?;
        (self.checkpoint, self.last.commit) = (next, now);
        Ok(())
    }

    /// The records for the rows since the last commit. Those for a connector go to the state.
    fn results(&mut self, next: &mut Checkpoint) -> Result<Vec<ProducerRecord>, Stop> {
        let (rows, state) = (self.output.take_rows(), &mut self.pipeline.dataflow.state);
        let topic = match &mut self.target {
            Target::Topic(topic) => topic,
            Target::Connector(outbox) => {
                next.counts.rows_out += rows.len() as u64;
                outbox.add(rows, &mut next.version, state);
                return Ok(Vec::new());
            }
        };
        next.placement = Some(topic.place_as(next.placement));
        next.target_id = topic.continuing(next.target_id.as_deref())?;
        let mut records = Vec::with_capacity(rows.len());
        for row in rows {
            let record = match topic.value(&row) {
                Ok(value) => topic.record(Row { value, ..row }),
                Err(cause) => {
                    // The previous row of its key no longer holds.
                    let deletion = self.output.is_keyed().then(|| Row { value: None, ..row.clone() });
                    self.output.reject_row(row, cause)?;
                    let Some(deletion) = deletion.filter(|row| topic.value(row).is_ok()) else { continue };
                    topic.record(deletion)
                }
            };
            if next.rebuilds_until.is_some() {
                mark_fresh(&record, state);
            }
            records.push(record);
        }
        let has_reached = |(name, ends): (&String, &crate::cluster::Offsets)| {
            let own = &next.topics[name];
            ends.iter().all(|(index, end)| {
                own.positions.get(index).is_none_or(|at| {
                    at >= end || own.ends.as_ref().is_some_and(|bound| Some(at) >= bound.get(index))
                })
            })
        };
        let is_loaded =
            next.topics.values().filter_map(|own| own.captured.as_ref()).all(|one| one.is_loaded());
        if self.is_complete
            && is_loaded
            && next.rebuilds_until.as_ref().is_some_and(|until| until.iter().all(has_reached))
        {
            let stale = topic.take_stale(state, STALE_MAX)?;
            self.is_complete = stale.len() < STALE_MAX;
            next.rebuilds_until.take_if(|_| self.is_complete);
            records.extend(stale);
        }
        next.counts.rows_out += records.len() as u64;
        Ok(records)
    }

    fn dead_letters(&mut self) -> Result<Vec<ProducerRecord>, Stop> {
        let (letters, name) =
            (std::mem::take(&mut self.output.dead_letters), jobs::dead_letter_topic(&self.task.name));
        if !letters.is_empty() && !std::mem::replace(&mut self.has_dead_letter_topic, true) {
            let configs = [
                ("cleanup.policy", "delete".to_owned()),
                ("max.message.bytes", RECORD_BYTES_MAX.to_string()),
            ];
            let new = NewTopic {
                partitions: Some(1),
                replication_factor: self.cluster.replication_factor([self.task.state_topic.as_str()])?,
                configs: configs.map(|(key, value)| (key.to_owned(), value)).into(),
                ..NewTopic::named(&name)
            };
            let created = self
                .cluster
                .find(&name)
                .and_then(|found| found.map_or_else(|| self.cluster.create(new), |_| Ok(())));
            created.map_err(|stop| {
                Stop::Retry(format!(
                    "it has a dead letter, and needs the permissions Create and Write for it: {}",
                    sql::Error::from(stop)
                ))
            })?;
        }
        let record = |letter: DeadLetter| {
            let headers = letter.headers(&self.task.name);
            ProducerRecord {
                topic: name.as_str().into(),
                partition: Some(0),
                key: letter.record.key,
                value: letter.record.value,
                headers,
                timestamp: None,
            }
        };
        Ok(letters.into_iter().map(record).collect())
    }

    /// Sends the committed rows to the connector, for as long as that takes. No input is read meanwhile.
    fn deliver(&mut self) -> Result<(), Stop> {
        let mut pause = PAUSE_MIN;
        while let Target::Connector(outbox) = &mut self.target
            && let Some(((version, rest), sink)) = outbox.next(&mut self.pipeline.dataflow.state)?
        {
            match sink.send(rest.make_contiguous(), *version)? {
                // A worker that has been fenced ends here, before it overwrites the rows of its successor.
                Sent::Connected => self.commit(true)?,
                Sent::Done { count, rejected } => {
                    let done: Vec<Message> = rest.drain(..count).collect();
                    for (index, cause) in rejected {
                        let Message { key, value, .. } = done[index].clone();
                        self.output.reject_row(
                            Row { key: Some(key).filter(|key| !key.is_empty()), value, origin: None },
                            cause,
                        )?;
                    }
                    pause = PAUSE_MIN;
                    if clock::now() - self.last.flush >= UPKEEP_EVERY {
                        self.commit(false)?;
                        self.reporter.note(&self.checkpoint, false);
                    }
                    self.report()?;
                }
                Sent::Unavailable(cause) => {
                    self.reporter.note_slots(self.streams.slots(), false);
                    self.reporter.send(State::Waiting, Some(cause))?;
                    self.cluster.sleep(pause);
                    pause = (pause * 2).min(PAUSE_MAX);
                }
            }
        }
        // Rejected rows count before the positions are reported.
        if self.output.rejected > 0
            || (self.checkpoint.is_finished && self.pipeline.dataflow.state.changed_bytes() > 0)
        {
            self.commit(false)?;
        }
        Ok(())
    }

    fn upkeep(&mut self) -> Result<(), Stop> {
        if clock::now() - self.last.upkeep < UPKEEP_EVERY {
            return Ok(());
        }
        self.last.upkeep = clock::now();
        self.pipeline.dataflow.state.sweep(SWEPT_MAX)?;
        // During an outage the request would delay the report of it.
        if let (Target::Topic(topic), None) = (&self.target, self.streams.outage()) {
            topic.watch(self.cluster)?;
        }
        self.group.show(self.cluster, &self.reporter.status.positions);
        room::require(&self.log.store, self.task, self.cluster, &mut self.reporter)
    }

    fn report(&mut self) -> Result<(), Stop> {
        let (now, streams) = (clock::now(), &self.streams);
        if streams.partitions().all(|(topic, index, _)| {
            streams.backlog(topic, index).is_some_and(|(_, has_records)| !has_records)
        }) {
            self.last.current = Some(now);
        }
        if !self.reporter.is_due() {
            return Ok(());
        }
        // The job itself does not fetch while it waits for its connector.
        let outage = streams.outage().filter(|_| now - self.last.flush < GRACE);
        if outage.is_none() {
            self.last.reachable = now;
        }
        let status = &mut self.reporter.status;
        (status.lag, status.state_bytes) = (streams.lag(), Some(self.log.store.bytes()));
        status.is_current = self.is_complete
            && streams.behind.is_empty()
            && self.last.current.is_some_and(|at| now - at < GRACE);
        let waiter = match () {
            () if !self.pipeline.has_loaded => Some("lookup join"),
            () => self.pipeline.dataflow.waits_for_watermark().then_some("watermark"),
        };
        let held = waiter.zip(streams.behind.first());
        let held = held
            .map(|(what, topic)| format!("its {what} waits for the job or the mirror that writes {topic}"));
        match (outage.filter(|_| now - self.last.reachable >= GRACE), streams.activity()) {
            (Some(outage), _) => self.reporter.send(State::Waiting, Some(outage))?,
            (None, Some((activity, false))) => self.reporter.send(State::Starting, Some(activity))?,
            (None, activity) => {
                self.reporter.send(State::Running, activity.map(|(text, _)| text).or(held))?
            }
        }
        self.streams.behind.clone_from(&self.reporter.behind);
        Ok(())
    }

    fn finish(mut self) -> Result<(), Stop> {
        self.group.finish(self.cluster, &mut self.reporter)?;
        (self.reporter.status.lag, self.reporter.status.state_bytes) =
            (Some(0), Some(self.log.store.bytes()));
        self.reporter.send(State::Finished, None)
    }
}
