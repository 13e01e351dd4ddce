//! Runs a job: restores its state, and then reads, computes and commits until it is stopped.

mod checkpoint;
mod group;
mod held;
mod index;
mod load;
mod log;
mod migration;
mod outbox;
mod pinned;
mod redrive;
mod replication;
mod report;
mod room;
mod running;
mod sender;
mod stale;
mod status;
mod store;
mod warnings;
mod widening;

use crate::cluster::Cluster;
use crate::definition::definition;
use crate::format::Schemas;
use crate::output::{Output, TopicTarget};
use crate::parent::Parent;
use crate::pipeline::Pipeline;
use crate::pipeline::downtime::Downtime;
use crate::pipeline::inputs::Storage;
use crate::pipeline::widening::Widener;
use crate::source::{Extent, Progress, Reader as _, Streams, Topic, stable_ends};
use crate::stop::Stop;
use crate::{clock, connector};
use base::planted;
use checkpoint::{Checkpoint, FORMAT, format_at};
use dataflow::State;
use group::Group;
use jobs::protocol::Task;
use jobs::{Frontier, state_gap};
use log::{Commit, Log};
use outbox::Outbox;
use report::Reporter;
use running::{COMMIT_BYTES, Cycle, Running, Target};
use sender::Sender;
use sql::{Definition, Job, Key, Replication, Secrets};
use status::Monitor;
use std::collections::{BTreeMap, BTreeSet};
use store::StoreConfig;

/// The most bytes in a batch of several records.
const BATCH_BYTES: usize = 512 << 10;
/// How many entries of the state a rebuild deletes in one commit.
const CLEARED_MAX: usize = 50_000;
const REBUILDING: &str = "discarding its state for a rebuild";
const REBUILD: &str = "To start over from what the inputs have now, run its statement with --rebuild";

pub(crate) fn run(task: &Task, cluster: &Cluster, parent: &Parent, memory_bytes: u64) -> Result<(), Stop> {
    let secrets =
        task.secrets.as_deref().and_then(|json| serde_json::from_str(json).ok()).unwrap_or_default();
    let definition = definition(&task.definition)?;
    let place = StoreConfig { directory: task.directory.clone().into(), memory_bytes };
    if let Some(options) = Replication::of(&definition, &secrets)? {
        let job = cdc::replication::Job { task, options, generation: definition.generation };
        return replication::run(job, &place, cluster, parent);
    }
    let job = definition.plan(&secrets)?;
    if !task.released.is_empty() {
        let mut released = job.inputs().filter(|table| task.released.contains(&table.topic));
        return released
            .try_for_each(|table| connector::of(table).map_or(Ok(()), |own| own.release(table, task)));
    }
    if task.is_guard {
        let tables = Vec::from_iter(job.inputs().filter(|table| !table.connector.is_topic()));
        // Only one connector reads.
        let connector = tables.first().and_then(|table| connector::of(table));
        return connector.map_or(Ok(()), |own| own.stand_by(&tables, task));
    }
    if task.is_index {
        return index::run(&job, (task, &place), cluster, parent);
    }
    let inputs: BTreeSet<String> = job.inputs().map(|table| table.topic.clone()).collect();
    let inputs = Vec::from_iter(inputs);
    let topic = (job.target.connector.is_topic() && !task.is_paused)
        .then(|| TopicTarget::open(&job, &inputs, cluster))
        .transpose()?;
    let batch_bytes =
        topic.as_ref().map_or(BATCH_BYTES, |topic| (topic.message_bytes_max / 2).min(BATCH_BYTES));
    let mut reporter = Reporter::new(parent);
    let log = Log::open(task, &place, cluster, batch_bytes, &mut reporter)?;
    let is_damaged = log.store.is_damaged.clone();
    let start = Start { task, cluster, parent, definition, secrets, inputs, memory_bytes, log, reporter };
    match start.run(job, topic, &Schemas::new(parent)) {
        Err(stop) if is_damaged.get() => {
            place.discard();
            Err(Stop::Retry(sql::Error::from(stop).message))
        }
        Err(Stop::Fail(error)) if error.message.contains("was deleted") => Err(Stop::fail(format!(
            "{error}. If `ottla topic restore` can bring back a deleted input, the job keeps its state when you resume it. {REBUILD}"
        ))),
        outcome => outcome,
    }
}

/// Restores the watermarks, and notes for how long the job was stopped.
fn resume_time(pipeline: &mut Pipeline<'_>, checkpoint: &Checkpoint) {
    let until_ms = clock::now_millis();
    pipeline.downtime = checkpoint.extension.committed_ms.map(|since_ms| Downtime { since_ms, until_ms });
    for &(source, partition, watermark) in &checkpoint.lanes {
        if pipeline.inputs.get(source).is_some_and(|input| input.has_watermark) {
            pipeline.watermarks.advance((source, partition), watermark);
        }
    }
}

/// A job whose store has all that is committed.
struct Start<'a> {
    task: &'a Task,
    cluster: &'a Cluster,
    parent: &'a Parent,
    definition: Definition,
    secrets: Secrets,
    /// The topics that it reads, by name.
    inputs: Vec<String>,
    memory_bytes: u64,
    log: Log<'a>,
    reporter: Reporter<'a>,
}

impl<'a> Start<'a> {
    fn run(mut self, job: Job, topic: Option<TopicTarget>, schemas: &'a Schemas<'a>) -> Result<(), Stop> {
        let mut state = self.complete_state()?;
        self.reporter.status.state_bytes = Some(self.log.store.bytes());
        let (mut checkpoint, is_new) = self.checkpoint(&job, &mut state)?;
        let monitor = Monitor::new(&self.task.name, &job, self.definition.clone());
        if self.task.is_paused {
            return self.report_paused(&job, &checkpoint, &monitor, &state);
        }
        let format = format_at(self.task.level);
        self.convert(&job, &mut checkpoint, &mut state)?;
        checkpoint
            .require_layout(&job.query.layout)
            .map_err(|cause| Stop::fail(format!("{cause}. {REBUILD}")))?;
        // The first flush then commits the new format and the layout.
        checkpoint.extension.is_flushed = false;
        if planted!(G3) {
            (checkpoint.watermark, checkpoint.lanes) = (dataflow::START, Vec::new());
        }
        let plan = dataflow::encoding::hash(&job.plan);
        checkpoint.is_replaced |= *checkpoint.first_plan.get_or_insert(plan) != plan;
        let mut output = Output::new(&job, self.definition.on_error, self.inputs.clone(), self.parent)?;
        let connector = connector::of(&job.target);
        let is_copy = job.query.is_updating && !job.is_stateful() && job.query.sources.len() == 1;
        output.versions = connector.filter(|own| own.needs_versions() && is_copy).map(|_| Vec::new());
        let captures = job.inputs().any(|table| !table.connector.is_topic());
        let Job { mut query, target: table, .. } = job;
        (query.dataflow.state, query.dataflow.tolerates_errors) = (state, true);
        query.dataflow.reports_deletions = checkpoint.is_replaced;
        let storage = if format < FORMAT { Storage::Format2 } else { Storage::Topics };
        let mut pipeline =
            Pipeline::new(query.dataflow, query.sources, schemas, storage, checkpoint.watermark)?;
        if let Some(warning) = migration::obstacle(&pipeline, &self.definition, &checkpoint)? {
            let stop = Stop::fail(warning.to_string());
            self.reporter.note(&checkpoint, false);
            self.reporter.status.warnings = vec![warning];
            return self.reporter.send(jobs::State::Starting, None).and(Err(stop));
        }
        resume_time(&mut pipeline, &checkpoint);
        pipeline.limit_memory(self.memory_bytes);
        pipeline.widener = Some(self.widener(&checkpoint));
        pipeline.keeps_rows = connector.is_some() || captures;
        if is_new {
            pipeline.push_single_rows(&mut output)?;
        }
        let mut streams = pipeline.open_streams(self.cluster, self.progress(&checkpoint)?)?;
        streams.capture(&pipeline.tables(), self.task)?;
        for table in pipeline.tables().into_iter().filter(|table| table.is_updating() && format == FORMAT) {
            streams.watch_tombstones(&table.topic)?;
        }
        if checkpoint.is_finished && !streams.is_finished() && pipeline.dataflow.waits_for_watermark() {
            return Err(Stop::fail(format!("it has finished, and closed all its windows. {REBUILD}")));
        }
        let target = self.target(&table, topic, &streams, &checkpoint, &pipeline.dataflow.state)?;
        let cycle = Cycle::new(self.definition.edition, format);
        let Self { task, cluster, log, reporter, .. } = self;
        Running {
            task,
            cluster,
            pipeline,
            streams,
            output,
            target,
            log,
            checkpoint,
            reporter,
            monitor,
            group: Group::new(cluster, task),
            cycle,
            redrive: None,
        }
        .run()
    }

    fn widener(&self, checkpoint: &Checkpoint) -> Widener<'a> {
        let own = widening::JobWidener {
            task: self.task,
            cluster: self.cluster,
            definition: self.definition.clone(),
            secrets: self.secrets.clone(),
            has_rejected: checkpoint.counts.dead_letters > 0,
        };
        Widener::new(Box::new(move |table, wider| own.widen(table, wider)))
    }

    /// Converts state that has the types from before the last widening. Each commit notes how far that has come.
    fn convert(&mut self, job: &Job, checkpoint: &mut Checkpoint, state: &mut State) -> Result<(), Stop> {
        let (Some(topics), Some(stored)) =
            (self.definition.narrower.clone(), checkpoint.extension.layout.clone())
        else {
            return Ok(());
        };
        let old = Definition { topics, ..self.definition.clone() }.plan(&self.secrets).ok();
        let Some(old) = old.filter(|old| old.query.layout == stored && stored != job.query.layout) else {
            return Ok(());
        };
        let mut cursor = Some(checkpoint.extension.converted_to.clone().unwrap_or_default());
        while let Some(from) = cursor {
            cursor = job.query.dataflow.convert(&old.query.dataflow, &from, state)?;
            checkpoint.extension.converted_to.clone_from(&cursor);
            if cursor.is_none() {
                checkpoint.extension.layout = Some(job.query.layout.clone());
            }
            checkpoint.write(state);
            self.commit(state, "converting its state to wider types")?;
        }
        Ok(())
    }

    fn target(
        &self,
        table: &sql::Table,
        topic: Option<TopicTarget>,
        streams: &Streams<'_>,
        checkpoint: &Checkpoint,
        state: &State,
    ) -> Result<Target, Stop> {
        let Some(connector) = connector::of(table) else {
            return Ok(Target::Topic(topic.expect("a job that is not paused has opened its topic")));
        };
        let (prefix, sink) = (connector.id_prefix(table, self.task), connector.open_sink(table, self.task)?);
        let ids = self.inputs.iter().map(|topic| format!("{prefix}-{}", streams.progress[topic].id));
        let outbox = Outbox::open(ids.chain([self.task.state_topic_id.clone()]).collect(), state)?;
        Ok(Target::Connector(Sender::new(sink, outbox, !table.key.is_empty(), &checkpoint.extension).into()))
    }

    /// That of this generation, and whether it is new.
    fn checkpoint(&mut self, job: &Job, state: &mut State) -> Result<(Checkpoint, bool), Stop> {
        let (stored, generation) = (Checkpoint::read(state)?, self.definition.generation);
        let is_new = stored.as_ref().is_none_or(|stored| stored.generation != generation);
        let mut checkpoint = match stored {
            Some(checkpoint) if checkpoint.generation == generation => checkpoint,
            Some(checkpoint) if checkpoint.generation > generation => {
                return Err(Stop::Retry(
                    "it has been rebuilt, and this node has its old definition".to_owned(),
                ));
            }
            Some(_) | None if self.task.is_paused || (stored.is_none() && generation == 0) => {
                Checkpoint::new(generation, self.task.level)
            }
            Some(_) | None => self.rebuild(job, state)?,
        };
        if is_new {
            checkpoint.extension.edition = self.definition.edition;
        }
        let format = format_at(self.task.level);
        migration::begin(job, &self.definition, &mut checkpoint, format);
        if format == FORMAT && checkpoint.extension.redriven_to.is_none() && !self.task.is_paused {
            checkpoint.extension.redriven_to = Some(redrive::end_of_letters(self.cluster, &self.task.name)?);
        }
        Ok((checkpoint, is_new))
    }

    fn report_paused(
        mut self,
        job: &Job,
        checkpoint: &Checkpoint,
        monitor: &Monitor,
        state: &State,
    ) -> Result<(), Stop> {
        let slots: BTreeMap<_, _> = job
            .inputs()
            .filter_map(|table| connector::of(table)?.slot(table, self.task))
            .map(|slot| (slot.name.clone(), slot))
            .collect();
        let pending = Outbox::stored_rows(state)? + checkpoint.extension.held[0];
        self.reporter.undelivered.pending = pending;
        let (status, is_written) = (&mut self.reporter.status, pending == 0);
        (status.slots, status.warnings) = (slots.into_values().collect(), monitor.warnings(checkpoint));
        let watermarks = monitor.watermarks(&job.query.dataflow, checkpoint.watermark);
        status.frontier = (checkpoint.extension.is_flushed && is_written)
            .then(|| Frontier { watermarks, ..Frontier::default() });
        self.reporter.note(checkpoint, is_written);
        self.reporter.send(jobs::State::Paused, None)
    }

    /// Fails if a repair has left a gap in the state of this generation, or if its beginning or its checkpoint is lost.
    fn complete_state(&self) -> Result<State, Stop> {
        let mut state = State::new(Box::new(self.log.store.clone()), self.definition.ttl_millis);
        state.set_time(clock::now_millis());
        let has_gap = state.get(&state_gap::KEY)? == Some(state_gap::value(&self.task.definition));
        let generation = self.definition.generation;
        let is_lost = match Checkpoint::read(&state)?.filter(|it| it.generation >= generation) {
            Some(checkpoint) => self.log.start > checkpoint.state_start,
            None if self.task.has_committed && !planted!(G5) => true,
            // Earlier releases did not record the first commit.
            None => generation == 0 && (self.log.start > 0 || state.get(&Checkpoint::key())?.is_some()),
        };
        if has_gap || is_lost {
            return Err(Stop::fail(format!(
                "its state topic {} has lost records, so its results would be wrong. {REBUILD}",
                self.task.state_topic
            )));
        }
        Ok(state)
    }

    /// Where the job continues. A restored input has a new id, and counts as the same if it has all that the job had read.
    fn progress(&self, checkpoint: &Checkpoint) -> Result<BTreeMap<String, Progress>, Stop> {
        let mut topics = checkpoint.topics.clone();
        for (name, own) in &mut topics {
            let Some((_, id)) = self.task.undeleted.iter().find(|(former, _)| *former == own.id) else {
                continue;
            };
            let Some(topic) = self.cluster.find(name)? else { continue };
            for (index, position) in &own.positions {
                let end = self.cluster.ask(async |admin| jobs::restored_end(admin, &topic, *index).await)?;
                if end < *position {
                    return Err(Stop::fail(format!(
                        "{name}-{index} is restored only up to offset {end}, and the job had read up to {position}. {REBUILD}"
                    )));
                }
            }
            own.id.clone_from(id);
        }
        Ok(topics)
    }

    /// Discards the state of an earlier generation, and notes the keys that the target has. The old checkpoint stays until all
    /// of that is committed, so that a crash repeats it.
    fn rebuild(&mut self, job: &Job, state: &mut State) -> Result<Checkpoint, Stop> {
        let (key, mut checkpoint) =
            (Checkpoint::key(), Checkpoint::new(self.definition.generation, self.task.level));
        checkpoint.state_start = self.log.start;
        while state.clear(CLEARED_MAX, |own| own == key)? > 0 {
            self.commit(state, REBUILDING)?;
        }
        if job.key == Key::None || !job.target.connector.is_topic() {
            return Ok(checkpoint);
        }
        let mut target = Topic::open(self.cluster, &job.target.topic, Extent::default())?;
        while let Some(records) = target.as_mut().map_or(Ok(None), Topic::next)? {
            records.iter().for_each(|record| stale::mark_stale(record, state));
            if state.changed_bytes() >= COMMIT_BYTES {
                self.commit(state, REBUILDING)?;
            }
        }
        let topics = job.inputs().filter(|table| table.connector.is_topic()).map(|table| &table.topic);
        let ends = topics.map(|topic| Ok((topic.clone(), stable_ends(self.cluster, topic)?)));
        checkpoint.rebuilds_until = Some(ends.collect::<Result<_, Stop>>()?);
        Ok(checkpoint)
    }

    fn commit(&mut self, state: &mut State, activity: &str) -> Result<(), Stop> {
        let mut commit = Commit::new(Vec::new(), state);
        self.log.transact(&mut commit, &mut self.reporter)?;
        self.log.store(&commit)?;
        self.reporter.send(jobs::State::Starting, Some(activity.to_owned()))
    }
}
