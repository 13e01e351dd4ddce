//! Runs a query, and sends the changes to its result.

use super::catalog::Tables;
use super::lookup;
use crate::clock;
use crate::cluster::Cluster;
use crate::format::{Style, Values, enclose};
use crate::parent::{Parent, row_line};
use crate::pipeline::chain::Chain;
use crate::pipeline::inputs::{Input, Storage};
use crate::pipeline::widening::Widener;
use crate::pipeline::{Pipeline, Reason, Receiver, Rejected};
use crate::source::{Reader, Record, Streams};
use crate::stop::Stop;
use crate::upsert::Retention;
use arrow::datatypes::Field;
use dataflow::{Changes, Dataflow, END, START};
use jobs::Upstream;
use jobs::protocol::{Column, Event};
use sql::{Error, Mode, OnError, Query, Reading, Result, Session, Source, Table, types};
use std::collections::BTreeMap;
use std::mem::take;
use std::time::Duration;

/// How often a query that follows its input emits its aggregates.
const FLUSH_INTERVAL: Duration = Duration::from_millis(100);
const SURVEY_INTERVAL: Duration = Duration::from_millis(500);
const POLL: Duration = Duration::from_millis(50);

/// How much of its result a query holds back, so that it can begin again with wider columns.
const HELD_BYTES_MAX: usize = 16 << 20;

struct Output<'a> {
    parent: &'a Parent,
    on_error: OnError,
    /// The rows of the result so far.
    rows: u64,
    skipped: u64,
    /// Whether it has changed since the parent was told that it is current.
    has_changed: bool,
    /// The lines for the parent, while they are held back.
    held: Option<String>,
}

/// Returns the number of rows in the result. A query that ends begins again if a record needs wider inferred columns.
pub(crate) fn run(
    mut query: Query,
    session: &Session,
    tables: &Tables<'_>,
    parent: &Parent,
    mode: Mode,
) -> Result<u64> {
    let is_defined =
        |source: &&Source| source.table.as_ref().is_some_and(|table| session.defines(&table.name));
    query.sources.iter().filter(is_defined).try_for_each(|source| tables.check_spelling(source))?;
    let inferred =
        query.sources.iter().filter_map(|source| source.table.as_ref()).filter(|table| !table.is_declared);
    let sampled: BTreeMap<_, _> = inferred.map(|table| (table.name.clone(), table.field_count())).collect();
    let may_widen = mode != Mode::Follow && !sampled.is_empty();
    loop {
        let (parts, mut next) = ((take(&mut query.dataflow), take(&mut query.sources)), None);
        let propose = |table: &Table, wider: Table| {
            if wider.fields() == table.fields() {
                return Ok(());
            }
            // The order in which partitions are read must not decide that of the columns.
            let mut columns = Vec::from_iter(wider.fields().iter().map(|field| Field::clone(field)));
            columns[sampled[&table.name]..].sort_by(|a, b| a.name().cmp(b.name()));
            let Ok(new) = session.plan_again(&query, wider.with_columns(columns), tables, mode) else {
                return Ok(());
            };
            if new.parses_more_text(&query)? {
                return Ok(());
            }
            next = Some(new);
            Err(Stop::fail(format!(
                "the rows so far have narrower columns than a later record needs: put this before the query, and run it again: {};",
                wider.declaration()
            )))
        };
        let (on_error, held) = (session.on_error(), may_widen.then(String::new));
        let mut output = Output { parent, on_error, rows: 0, skipped: 0, has_changed: true, held };
        let widener = may_widen.then(|| Widener::new(Box::new(propose)));
        let outcome = attempt(parts, &query, (tables, mode), widener, &mut output);
        match next.filter(|_| output.held.is_some()) {
            Some(wider) => query = wider,
            None => return output.release().and(outcome).map(|()| output.rows),
        }
    }
}

fn attempt<'a>(
    (mut dataflow, sources): (Dataflow, Vec<Source>),
    Query { schema, is_updating, .. }: &Query,
    (tables, mode): (&'a Tables<'_>, Mode),
    widener: Option<Widener<'a>>,
    output: &mut Output<'_>,
) -> Result<()> {
    let mut inputs = sources.iter().filter_map(|source| source.table.as_ref());
    if let Some(table) = inputs.find(|table| tables.cluster.is_some() && !table.connector.is_topic()) {
        return Err(Error::new(format!(
            "only a job reads the connector {}: CREATE TABLE name AS SELECT * FROM `{}`, and query that",
            table.connector.name(),
            table.name
        )));
    }
    dataflow.tolerates_errors = output.on_error == OnError::Skip;
    let storage = if tables.cluster.is_some() { Storage::Topics } else { Storage::Files };
    let mut pipeline = Pipeline::new(dataflow, sources, &tables.schemas, storage, START)?;
    pipeline.widener = widener;
    let streams = tables
        .cluster
        .filter(|_| mode == Mode::Follow)
        .map(|cluster| pipeline.open_streams(cluster, BTreeMap::new()))
        .transpose()?;
    let readers = pipeline
        .inputs
        .iter()
        .filter(|_| streams.is_none())
        .map(|input| {
            lookup::open(input, tables.cluster, output.parent)?.map_or_else(|| tables.open(&input.table), Ok)
        })
        .collect::<Result<Vec<_>, Stop>>()?;
    let columns = schema
        .fields()
        .iter()
        .map(|field| Column { name: field.name().clone(), r#type: types::name(field.data_type()) });
    output.send(&Event::Result { columns: columns.collect(), updating: *is_updating })?;
    pipeline.push_single_rows(output)?;
    match streams.zip(tables.cluster) {
        Some((streams, cluster)) => follow(&mut pipeline, streams, cluster, output)?,
        None => read(&mut pipeline, readers, output)?,
    }
    output.release()?;
    output.flush(&mut pipeline, END)?;
    if output.skipped > 1 {
        output.send(&Event::Warning(format!("{} records were skipped in all", output.skipped)))?;
    }
    Ok(())
}

/// Reads each table to its end, those for lookups first. Of a table with updates only the final rows count.
fn read(
    pipeline: &mut Pipeline<'_>,
    readers: Vec<Box<dyn Reader + '_>>,
    output: &mut Output<'_>,
) -> Result<(), Stop> {
    let mut readers: Vec<_> = readers.into_iter().enumerate().collect();
    readers.sort_by_key(|(index, _)| pipeline.inputs[*index].reading != Reading::Lookup);
    for (index, mut reader) in readers {
        let (node, name) = (pipeline.inputs[index].node, reader.name().to_owned());
        if let Some(upserts) = &mut pipeline.inputs[index].upserts {
            upserts.retention = if reader.is_partitioned() { Retention::ToEnd } else { Retention::None };
        }
        let waits_for_end =
            pipeline.inputs[index].upserts.is_some() && pipeline.inputs[index].reading == Reading::Changes;
        while !pipeline.dataflow.is_satisfied(node)
            && let Some(mut records) = reader.next()?
        {
            if waits_for_end {
                pipeline.inputs[index].drop_filtered(&mut records, &pipeline.dataflow, pipeline.schemas)?;
            }
            let changes = pipeline.resolve(index, (&records, &name), output)?;
            if !waits_for_end {
                pipeline.push(index, (&changes, &name), output)?;
            }
        }
        while !pipeline.dataflow.is_satisfied(node) && !pipeline.reject_unmatched(output)? {}
        while let Some(upserts) = pipeline.inputs[index].upserts.as_ref().filter(|_| waits_for_end)
            && let latest @ [_, ..] = &upserts.take_latest(&mut pipeline.dataflow.state)?[..]
        {
            pipeline.push(index, (latest, &name), output)?;
        }
    }
    Ok(())
}

fn follow(
    pipeline: &mut Pipeline<'_>,
    mut streams: Streams<'_>,
    cluster: &Cluster,
    output: &mut Output<'_>,
) -> Result<(), Stop> {
    let (mut flushed_at, mut surveyed_at, mut chain) = (clock::now(), clock::now(), Chain::default());
    let mut upstream = writers(pipeline, cluster).unwrap_or_default();
    while !streams.is_finished()
        && !pipeline.inputs.iter().all(|input| pipeline.dataflow.is_satisfied(input.node))
    {
        if clock::now() - surveyed_at >= SURVEY_INTERVAL && streams.outage().is_none() {
            (upstream, surveyed_at) = (writers(pipeline, cluster).unwrap_or(upstream), clock::now());
            chain
                .frontier(pipeline, &streams)
                .complete_ms
                .map(|time| pipeline.expire(time, &streams, output))
                .transpose()?;
            for writer in upstream.writers.iter().filter(|writer| !writer.is_up) {
                output.parent.warn_once(format!(
                    "the watermark waits for the job {}, which is not running",
                    writer.job
                ))?;
            }
        }
        chain.follow(&upstream, pipeline, &mut streams);
        pipeline.follow(&mut streams, POLL, output)?;
        streams
            .take_warnings()
            .into_iter()
            .try_for_each(|warning| output.parent.send(&Event::Warning(warning)))?;
        if clock::now() - flushed_at >= FLUSH_INTERVAL {
            output.flush(pipeline, pipeline.watermarks.current())?;
            flushed_at = clock::now();
        }
    }
    while streams.is_finished() && !pipeline.reject_unmatched(output)? {}
    Ok(())
}

/// The jobs that write the timed inputs, as far as the user may see them. `None` if the cluster does not say.
fn writers(pipeline: &Pipeline<'_>, cluster: &Cluster) -> Option<Upstream> {
    let (mut upstream, timed) =
        (Upstream::default(), || pipeline.inputs.iter().filter(|input| input.is_timed));
    timed().next()?;
    let all = cluster.ask(async |admin| jobs::describe(admin, None).await).ok()?;
    all.into_iter()
        .filter(|job| timed().any(|input| input.table.topic == job.output))
        .for_each(|job| upstream.add(&job.name, &job.output, job.status));
    Some(upstream)
}

impl Output<'_> {
    fn send(&mut self, event: &Event) -> Result<()> {
        self.send_lines(&event.to_line())
    }

    fn send_lines(&mut self, lines: &str) -> Result<()> {
        let Some(held) = &mut self.held else { return self.parent.send_lines(lines) };
        held.push_str(lines);
        if held.len() > HELD_BYTES_MAX { self.release() } else { Ok(()) }
    }

    fn release(&mut self) -> Result<()> {
        self.held.take().map_or(Ok(()), |held| self.parent.send_lines(&held))
    }

    fn flush(&mut self, pipeline: &mut Pipeline<'_>, watermark: i64) -> Result<()> {
        pipeline
            .inputs
            .iter_mut()
            .flat_map(Input::take_findings)
            .filter_map(|(_, warning)| Some(warning?.to_string()))
            .try_for_each(|one| self.parent.warn_once(one))?;
        while !pipeline.flush(watermark, self)? {}
        if take(&mut self.has_changed) {
            self.parent.send(&Event::Current {})?;
        }
        self.parent.flush()
    }
}

impl Receiver for Output<'_> {
    fn changes(&mut self, changes: &Changes, _: (&[Record], &str)) -> Result<()> {
        let columns = changes
            .rows
            .columns()
            .iter()
            .map(|column| Values::new(column, Style::Sql))
            .collect::<Result<Vec<_>>>()?;
        for (row, sign) in changes.signs.values().iter().enumerate() {
            self.send_lines(&row_line(*sign > 0, |line| {
                enclose(['[', ']'], columns.iter(), line, |column, out| column.write(row, out));
            }))?;
            self.rows = self.rows.saturating_add_signed((*sign).into());
        }
        self.has_changed = true;
        Ok(())
    }

    fn reject(&mut self, rejected: Rejected<'_>) -> Result<()> {
        let is_fatal = match rejected.reason {
            Reason::Invalid | Reason::Redrivable(_) | Reason::Ambiguous => self.on_error != OnError::Skip,
            Reason::Late => self.on_error == OnError::Fail,
            Reason::Ignored => false,
            Reason::Incomplete => {
                return self.parent.warn_once(format!("a record may lack results: {}", rejected.cause));
            }
        };
        if is_fatal {
            return Err(Error::new(format!(
                "{} (SET 'ottla.on-error' = 'skip' leaves such records out)",
                rejected.describe()
            )));
        }
        self.skipped += 1;
        if self.skipped == 10u64.pow(self.skipped.ilog10()) {
            self.send(&Event::Warning(format!("skipped record {}: {}", self.skipped, rejected.describe())))?;
            self.has_changed = true;
        }
        Ok(())
    }
}
