//! Performs the steps of a job's [commit protocol](jobs::commit) on its dataflow, its topics and its connector.

use super::checkpoint::{Checkpoint, FORMAT};
use super::group::Group;
use super::held::Class;
use super::log::{Commit, Log};
use super::migration::Migration;
use super::redrive::Redrive;
use super::report::Reporter;
use super::room;
use super::sender::Sender;
use super::stale::{mark_fresh, take_stale};
use super::status::Monitor;
use crate::clock;
use crate::cluster::Cluster;
use crate::output::{DeadLetter, Output, TopicTarget};
use crate::pipeline::Pipeline;
use crate::pipeline::inputs::Input;
use crate::record::RECORD_BYTES_MAX;
use crate::source::Streams;
use crate::stop::Stop;
use client::{NewTopic, ProducerRecord};
use dataflow::END;
use jobs::commit::{CATCH_UP_INTERVAL, Delivery, Facts, Step};
use jobs::protocol::Task;
use jobs::{Command, Operation, State};
use std::time::{Duration, Instant};

/// A job commits early once it has about so many bytes to write.
pub(super) const COMMIT_BYTES: usize = 8 << 20;
/// How often it reads the settings of its target again.
const REFRESH_EVERY: Duration = Duration::from_secs(30);
/// How often it commits a watermark that has only advanced with the clock, while windows are open.
const WATERMARK_EVERY: Duration = Duration::from_secs(60);
/// How often it shows its positions in its group, checks the disk and looks for expired state.
const UPKEEP_EVERY: Duration = Duration::from_secs(1);
const SWEPT_MAX: usize = 20_000;
const STALE_MAX: usize = 20_000;

pub(super) enum Target {
    Topic(TopicTarget),
    Connector(Box<Sender>),
}

/// What a worker keeps between steps.
pub(super) struct Cycle {
    committed_at: Instant,
    upkeep_at: Instant,
    refreshed_at: Instant,
    /// When the sink was told of the other jobs.
    peers_at: Option<Instant>,
    /// The records since the last commit.
    read: u64,
    /// Whether all results for the positions are committed.
    is_complete: bool,
    /// Whether all partitions were idle at the last commit.
    was_idle: bool,
    has_dead_letter_topic: bool,
    /// Whether a command is done, and its receipt is not yet reported.
    has_new_receipt: bool,
    prepared: Option<Commit>,
    delivery: Delivery,
    migration: Migration,
    /// That of the definition.
    edition: Option<u32>,
    /// The key of the state from which rows are yet to be written again. After a crash all are.
    restated_to: Vec<u8>,
}

impl Cycle {
    pub(super) fn new(edition: Option<u32>, format: u32) -> Self {
        let now = clock::now();
        Self {
            committed_at: now,
            upkeep_at: now,
            refreshed_at: now,
            peers_at: None,
            read: 0,
            is_complete: false,
            was_idle: false,
            has_dead_letter_topic: false,
            has_new_receipt: false,
            prepared: None,
            delivery: Delivery::Complete,
            migration: Migration::new(format),
            edition,
            restated_to: Vec::new(),
        }
    }
}

pub(super) struct Running<'a> {
    pub(super) task: &'a Task,
    pub(super) cluster: &'a Cluster,
    pub(super) pipeline: Pipeline<'a>,
    pub(super) streams: Streams<'a>,
    pub(super) output: Output,
    pub(super) target: Target,
    pub(super) log: Log<'a>,
    /// That of the last prepared commit.
    pub(super) checkpoint: Checkpoint,
    pub(super) reporter: Reporter<'a>,
    pub(super) monitor: Monitor,
    pub(super) group: Group,
    pub(super) cycle: Cycle,
    pub(super) redrive: Option<Redrive<'a>>,
}

impl Running<'_> {
    /// Returns when all input is bounded and processed.
    pub(super) fn run(mut self) -> Result<(), Stop> {
        self.begin_command();
        let start = clock::now();
        loop {
            let facts = self.facts();
            match self.log.protocol.next(clock::now() - start, &facts) {
                Step::Fence | Step::Replay => unreachable!("the log is open"),
                Step::Read(wait) => self.read(wait)?,
                Step::Prepare { is_forced } => self.cycle.prepared = self.prepare(is_forced)?,
                Step::Transact => self
                    .cycle
                    .prepared
                    .iter_mut()
                    .try_for_each(|commit| self.log.transact(commit, &mut self.reporter))?,
                Step::Store => self.cycle.prepared.iter().try_for_each(|commit| self.log.store(commit))?,
                Step::Confirm => {
                    self.cycle.prepared = None;
                    self.streams.confirm(&self.checkpoint.topics);
                    if let Target::Connector(sender) = &mut self.target {
                        sender.confirm(&self.pipeline.dataflow.state)?;
                    }
                }
                Step::Deliver => self.cycle.delivery = self.deliver()?,
                Step::BackOff(time) => self.cluster.sleep(time),
                Step::Report => self.report()?,
                Step::Finish => return self.finish(),
            }
        }
    }

    /// Takes the job's command, unless it is done. A redrive begins with the records, and ends with the rows of a connector.
    fn begin_command(&mut self) {
        let is_new = |command: &Command| {
            self.checkpoint.extension.receipt.as_ref().is_none_or(|last| last.id != command.id)
        };
        match (self.task.command.clone().filter(is_new), &mut self.target) {
            (Some(command @ Command { operation: Operation::Redrive | Operation::Dismiss, .. }), _) => {
                self.redrive = Some(Redrive::new(self.cluster, &self.task.name, command));
            }
            (Some(command), Target::Connector(sender)) => sender.begin(command, None),
            (Some(_) | None, _) => {}
        }
    }

    /// Processes a batch of dead letters again, and returns whether all are.
    fn redrive(&mut self, next: &mut Checkpoint) -> Result<bool, Stop> {
        let Some(mut redrive) = self.redrive.take() else { return Ok(true) };
        let (stored, depends_on_order) = (&mut next.extension, self.monitor.depends_on_order);
        match (
            redrive.step(&mut self.pipeline, &mut self.output, stored, depends_on_order)?,
            &mut self.target,
        ) {
            (None, _) => self.redrive = Some(redrive),
            (receipt, Target::Connector(sender)) => sender.begin(redrive.command, receipt),
            (receipt, Target::Topic(_)) => next.extension.receipt = receipt,
        }
        Ok(self.redrive.is_none())
    }

    fn facts(&self) -> Facts {
        let is_finished = self.checkpoint.is_finished;
        let stored = &self.checkpoint.extension;
        let is_unsaved =
            |sender: &Sender| sender.receipt != stored.receipt || sender.held.counts != stored.held;
        Facts {
            has_read: self.cycle.read > 0 || self.streams.progress != self.checkpoint.topics,
            is_catching_up: self.monitor.current_at.is_none_or(|at| clock::now() - at >= CATCH_UP_INTERVAL)
                && self.streams.has_records(),
            must_flush: self.uncommitted_bytes() >= COMMIT_BYTES
                || !self.cycle.is_complete
                || self.streams.is_finished(),
            is_prepared: self.cycle.prepared.is_some(),
            delivery: self.cycle.delivery,
            has_receipts: self.output.rejected > 0
                || matches!(&self.target, Target::Connector(sender) if is_unsaved(sender))
                || ((is_finished || self.cycle.delivery == Delivery::Unavailable)
                    && self.pipeline.dataflow.state.changed_bytes() > 0),
            is_finished,
        }
    }

    fn read(&mut self, wait: Duration) -> Result<(), Stop> {
        self.monitor.chain.follow(&self.reporter.upstream, &mut self.pipeline, &mut self.streams);
        let before = self.uncommitted_bytes();
        let count = self.pipeline.follow(&mut self.streams, wait, &mut self.output)?;
        self.cycle.read += count;
        self.monitor.note_read();
        // A poll is committed as a whole, and a join or a hopping window makes many rows of one record.
        if let Some(each) = (self.uncommitted_bytes().saturating_sub(before) as u64).checked_div(count) {
            self.streams.limit_polls(COMMIT_BYTES / usize::try_from(each).unwrap_or(usize::MAX).max(1));
        }
        Ok(())
    }

    fn uncommitted_bytes(&self) -> usize {
        self.output.bytes + self.pipeline.dataflow.changed_bytes()
    }

    /// Flushes the dataflow. `None` if nothing has changed.
    fn prepare(&mut self, is_forced: bool) -> Result<Option<Commit>, Stop> {
        let (now, is_finished) = (clock::now(), self.streams.is_finished());
        if self.cycle.read > 0 {
            self.monitor.drift.check(self.cluster)?;
            self.monitor.pinned.check(self.cluster, &mut self.pipeline.widener)?;
        }
        let mut next = Checkpoint { topics: self.streams.progress.clone(), ..self.checkpoint.clone() };
        let has_work = self.cycle.migration.step(&mut self.pipeline, &mut self.output, &mut next)?
            || !self.redrive(&mut next)?;
        let watermark = if is_finished { END } else { self.pipeline.watermarks.current() };
        let is_checked = !is_finished || self.pipeline.reject_unmatched(&mut self.output)?;
        self.cycle.is_complete = self.pipeline.flush(watermark, &mut self.output)?
            && !has_work
            && is_checked
            && self.restate(&mut next.extension.edition)?;
        let mut records = self.results(&mut next)?;
        next.counts.records_in += std::mem::take(&mut self.cycle.read);
        next.counts.dead_letters += std::mem::take(&mut self.output.rejected);
        (next.is_finished, next.extension.is_flushed) =
            (is_finished && self.cycle.is_complete, self.cycle.is_complete);
        records.extend(self.dead_letters()?);
        let (Pipeline { dataflow, watermarks, inputs, .. }, warnings) =
            (&mut self.pipeline, &mut next.extension.warnings);
        warnings.note_findings(
            inputs.iter_mut().flat_map(Input::take_findings).chain(self.streams.take_findings()),
            clock::now_millis(),
        );
        warnings.note_losses(&mut self.output, &self.task.name, clock::now_millis());
        let follows_clock = watermarks.is_idle()
            && (self.cycle.was_idle || !dataflow.waits_for_watermark())
            && !self.monitor.chain.has_watermarks;
        let saves_watermark = watermark != next.watermark
            && inputs.iter().any(|input| input.is_timed)
            && (!follows_clock
                || (dataflow.waits_for_watermark() && now - self.cycle.committed_at >= WATERMARK_EVERY));
        if !is_forced
            && !saves_watermark
            && next == self.checkpoint
            && records.is_empty()
            && dataflow.state.changed_bytes() == 0
        {
            return Ok(None);
        }
        next.lanes = watermarks
            .lanes()
            .map(|((source, partition), watermark)| (source, partition, watermark))
            .collect();
        // A job without timers can be replaced by one that is not bounded.
        let is_open = watermark == END && !inputs.iter().any(|input| input.is_timed);
        next.watermark = if next.lanes.is_empty() || is_open { dataflow::START } else { watermark };
        next.extension.committed_ms = (next.format == FORMAT).then(clock::now_millis);
        next.write(&mut dataflow.state);
        (self.checkpoint, self.cycle.committed_at, self.cycle.was_idle) = (next, now, watermarks.is_idle());
        Ok(Some(Commit::new(records, &mut dataflow.state)))
    }

    /// Outputs a batch of rows again, unless the target has those of the present edition. Returns whether it has them afterwards.
    fn restate(&mut self, written: &mut Option<u32>) -> Result<bool, Stop> {
        if *written != self.cycle.edition {
            match self.pipeline.restate(&self.cycle.restated_to, &mut self.output)? {
                Some(next) => self.cycle.restated_to = next,
                None => *written = self.cycle.edition,
            }
        }
        Ok(*written == self.cycle.edition)
    }

    /// The records for the rows since the last commit. Those for a connector go to the state.
    fn results(&mut self, next: &mut Checkpoint) -> Result<Vec<ProducerRecord>, Stop> {
        let (rows, state) = (self.output.take_rows(), &mut self.pipeline.dataflow.state);
        let topic = match &mut self.target {
            Target::Topic(topic) => topic,
            Target::Connector(sender) => {
                next.counts.rows_out = (next.counts.rows_out + rows.len() as u64)
                    .saturating_sub_signed(std::mem::take(&mut sender.rejected));
                sender.outbox.add(rows, &mut next.version, state);
                // Otherwise a restart would reject rows again that are committed as dead letters.
                if self.output.rejected > 0 {
                    sender.outbox.save(state);
                } else {
                    sender.outbox.save_when_due(state);
                }
                (next.extension.held, next.extension.receipt) = (sender.held.counts, sender.receipt.clone());
                next.extension
                    .warnings
                    .note_findings(sender.sink.take_findings().into_iter(), clock::now_millis());
                return Ok(Vec::new());
            }
        };
        next.placement = Some(topic.place_as(next.placement));
        next.target_id = topic.continuing(next.target_id.as_deref())?;
        let (mut records, now) = (Vec::with_capacity(rows.len()), clock::now_millis());
        for row in rows {
            if let Some(cause) = topic.refusal(&row) {
                self.output.reject_row(row, cause)?;
                continue;
            }
            let record = topic.record(row, now);
            if next.rebuilds_until.is_some() {
                mark_fresh(&record, state);
            }
            records.push(record);
        }
        let has_reached =
            |(name, ends): (&String, &crate::cluster::Offsets)| next.topics[name].has_reached(ends);
        let is_loaded =
            next.topics.values().filter_map(|own| own.captured.as_ref()).all(|one| one.is_loaded());
        if self.cycle.is_complete
            && is_loaded
            && next.rebuilds_until.as_ref().is_some_and(|until| until.iter().all(has_reached))
        {
            let stale = take_stale(topic, state, STALE_MAX)?;
            self.cycle.is_complete = stale.len() < STALE_MAX;
            next.rebuilds_until.take_if(|_| self.cycle.is_complete);
            records.extend(stale);
        }
        next.counts.rows_out += records.len() as u64;
        Ok(records)
    }

    fn dead_letters(&mut self) -> Result<Vec<ProducerRecord>, Stop> {
        let (letters, name) =
            (std::mem::take(&mut self.output.dead_letters), jobs::dead_letter_topic(&self.task.name));
        if !letters.is_empty() && !std::mem::replace(&mut self.cycle.has_dead_letter_topic, true) {
            let configs = [
                ("cleanup.policy", "delete".to_owned()),
                ("max.message.bytes", RECORD_BYTES_MAX.to_string()),
            ];
            let new = NewTopic {
                partitions: Some(1),
                replication_factor: self.cluster.replication_factor([&*self.task.state_topic])?,
                configs: configs.map(|(key, value)| (key.to_owned(), value)).into(),
                ..NewTopic::named(&name)
            };
            let created = self
                .cluster
                .find(&name)
                .and_then(|found| found.map_or_else(|| self.cluster.create(new), |_| Ok(())));
            created.map_err(|stop| {
                Stop::Retry(format!(
                    "it has a dead letter: {}. That needs enough brokers, and the permissions Create and Write",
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

    /// Makes one attempt to send committed rows to the connector.
    fn deliver(&mut self) -> Result<Delivery, Stop> {
        let Target::Connector(sender) = &mut self.target else { return Ok(Delivery::Complete) };
        let before = std::mem::replace(&mut self.reporter.undelivered, sender.undelivered());
        // The next attempt can take until the target's timeout.
        if self.reporter.undelivered.pending > before.pending {
            self.reporter.note(&self.checkpoint, false);
            self.reporter.out_of_turn(|reporter| {
                self.monitor.report(&self.pipeline, &self.streams, &self.checkpoint, false, reporter)
            })?;
        }
        if std::mem::take(&mut self.cycle.has_new_receipt) {
            self.reporter.note(&self.checkpoint, false);
            self.reporter.send(State::Running, None)?;
        }
        let (state, slots) = (&mut self.pipeline.dataflow.state, self.streams.slots());
        sender.outbox.advance(state)?;
        let has_rows = !sender.outbox.rest.is_empty() || sender.held.count(Class::Deferred) > 0;
        if has_rows
            && !slots.is_empty()
            && self.cycle.peers_at.is_none_or(|at| clock::now() - at >= UPKEEP_EVERY)
        {
            sender.sink.set_peers(self.cluster.ask(jobs::captured_outputs)?);
            self.cycle.peers_at = Some(clock::now());
        }
        let delivery = sender.deliver(state, &mut self.output)?;
        self.cycle.has_new_receipt = sender.receipt != self.checkpoint.extension.receipt;
        let delivery = match delivery {
            // The receipt is committed next.
            _ if self.cycle.has_new_receipt => Delivery::Complete,
            Delivery::Complete if self.checkpoint.is_finished && sender.held.count(Class::Deferred) > 0 => {
                Delivery::Unavailable
            }
            other @ (Delivery::Complete | Delivery::Connected | Delivery::Sent | Delivery::Unavailable) => {
                other
            }
        };
        (self.monitor.obstacle, self.reporter.status.blocked) = sender.obstacle(state)?.unzip();
        self.reporter.undelivered = sender.undelivered();
        self.reporter.note(&self.checkpoint, false);
        self.reporter.note_slots(slots, false);
        match delivery {
            Delivery::Complete | Delivery::Connected => {}
            Delivery::Sent => self.monitor.report(
                &self.pipeline,
                &self.streams,
                &self.checkpoint,
                false,
                &mut self.reporter,
            )?,
            Delivery::Unavailable => {
                self.reporter.status.warnings = self.monitor.warnings(&self.checkpoint);
                self.reporter.send(State::Waiting, self.monitor.obstacle.clone())?;
            }
        }
        Ok(delivery)
    }

    fn upkeep(&mut self) -> Result<(), Stop> {
        if clock::now() - self.cycle.upkeep_at < UPKEEP_EVERY {
            return Ok(());
        }
        self.cycle.upkeep_at = clock::now();
        self.pipeline.dataflow.state.sweep(SWEPT_MAX)?;
        if let Target::Connector(sender) = &mut self.target {
            sender.expire(&mut self.pipeline.dataflow.state, &mut self.output)?;
        }
        self.reporter
            .status
            .frontier
            .as_ref()
            .and_then(|own| own.complete_ms)
            .map(|time| self.pipeline.expire(time, &self.streams, &mut self.output))
            .transpose()?;
        // During an outage the request would delay the report of it.
        if let (Target::Topic(topic), None) = (&mut self.target, self.streams.outage()) {
            topic.watch(self.cluster)?;
            if self.cycle.committed_at.saturating_duration_since(self.cycle.refreshed_at) >= REFRESH_EVERY {
                topic.refresh(self.cluster);
                self.cycle.refreshed_at = clock::now();
            }
        }
        if self.streams.outage().is_none() {
            self.monitor.drift.refresh(self.cluster)?;
            self.monitor.pinned.refresh(self.cluster, &mut self.pipeline.widener)?;
        }
        self.group.show(self.cluster, &self.reporter.status.positions);
        room::require(&self.log.store, self.task, self.cluster, &mut self.reporter)
    }

    fn report(&mut self) -> Result<(), Stop> {
        let is_written = self.cycle.is_complete
            && self.checkpoint.rebuilds_until.is_none()
            && self.checkpoint.extension.held[0] == 0;
        self.reporter.note(&self.checkpoint, is_written);
        self.reporter.note_slots(self.streams.slots(), is_written);
        if self.cycle.is_complete {
            let count = self.streams.partitions().count();
            self.monitor.chain.keeps_partitions =
                matches!(&self.target, Target::Topic(topic) if topic.keeps_partitions(count));
            self.reporter.status.frontier =
                Some(self.monitor.frontier(&self.pipeline, &self.streams, &self.checkpoint));
        }
        self.reporter.status.state_bytes = Some(self.log.store.bytes());
        self.upkeep()?;
        if self.checkpoint.is_finished {
            self.reporter.status.warnings = self.monitor.warnings(&self.checkpoint);
            return Ok(());
        }
        self.monitor.report(
            &self.pipeline,
            &self.streams,
            &self.checkpoint,
            self.cycle.is_complete,
            &mut self.reporter,
        )
    }

    fn finish(mut self) -> Result<(), Stop> {
        self.group.finish(self.cluster, &mut self.reporter)?;
        (self.reporter.status.lag, self.reporter.status.state_bytes) =
            (Some(0), Some(self.log.store.bytes()));
        self.reporter.send(State::Finished, None)
    }
}
