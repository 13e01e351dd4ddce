//! Runs a query: reads its sources in turn, and sends the changes to its result.

use crate::catalog::Tables;
use crate::decode::Decoder;
use crate::protocol::{Column, Event, Parent};
use crate::source::{Reader, Record};
use crate::{clock, encode};
use arrow::array::Int8Array;
use dataflow::{Changes, Dataflow, NodeId};
use sql::{Error, Mode, Query, Result, Source, Table, types};
use std::time::Duration;

/// How often a query that follows its input emits its aggregates.
const FLUSH_INTERVAL: Duration = Duration::from_millis(100);

struct Run<'a> {
    dataflow: Dataflow,
    tables: &'a Tables<'a>,
    output: Output<'a>,
    /// How many records were skipped. `None` if a bad record fails the query.
    skipped: Option<u64>,
}

/// A table that is being read.
struct Input<'a> {
    node: NodeId,
    table: Table,
    reader: Box<dyn Reader + 'a>,
    decoder: Decoder,
}

struct Output<'a> {
    parent: &'a Parent,
    /// The rows of the result so far.
    rows: u64,
    /// Whether it has changed since the parent was told that it is current.
    has_changed: bool,
}

/// Returns the number of rows in the result.
pub(crate) fn run(
    query: Query,
    tables: &Tables<'_>,
    parent: &Parent,
    mode: Mode,
    skips_errors: bool,
) -> Result<u64> {
    let Query { dataflow, sources, schema, is_updating } = query;
    let output = Output { parent, rows: 0, has_changed: true };
    let mut run = Run { dataflow, tables, output, skipped: skips_errors.then_some(0) };
    let (mut inputs, mut single_rows) = (Vec::new(), Vec::new());
    for Source { node, table, is_upsert, schema } in sources {
        let Some(table) = table else {
            single_rows.push((node, Changes::new(schema, Vec::new(), Int8Array::from(vec![1]))?));
            continue;
        };
        let decoder = Decoder::new(&schema, &table, tables.are_files());
        inputs.push(Input { node, reader: tables.open(&table, is_upsert, mode)?, table, decoder });
    }
    let columns = schema
        .fields()
        .iter()
        .map(|field| Column { name: field.name().clone(), r#type: types::name(field.data_type()) });
    parent.send(&Event::Result { columns: columns.collect(), updating: is_updating })?;
    for (node, row) in single_rows {
        let evaluated = run.dataflow.evaluate(node, row)?;
        run.dataflow.apply(evaluated)?.map(|changes| run.output.send(&changes)).transpose()?;
    }
    let mut flushed_at = clock::now();
    while !inputs.is_empty() {
        for mut input in std::mem::take(&mut inputs) {
            if !run.dataflow.is_satisfied(input.node) && run.advance(&mut input)? {
                inputs.push(input);
            }
        }
        if mode == Mode::Follow && clock::now() - flushed_at >= FLUSH_INTERVAL {
            run.flush()?;
            flushed_at = clock::now();
        }
    }
    run.flush()?;
    if let Some(count @ 2..) = run.skipped {
        parent.send(&Event::Warning(&format!("{count} records were skipped in all")))?;
    }
    Ok(run.output.rows)
}

impl Run<'_> {
    /// Processes the next records of an input. Returns whether it may have more.
    fn advance(&mut self, input: &mut Input<'_>) -> Result<bool> {
        let Some(mut records) = input.reader.next()? else { return Ok(false) };
        input
            .reader
            .take_warning()
            .map(|warning| self.output.parent.send(&Event::Warning(&warning)))
            .transpose()?;
        // A tombstone is no row.
        records.retain(|record| record.value.is_some());
        if input.decoder.parses_values {
            self.tables.schemas.fetch(records.iter())?;
        }
        self.process(input, &records)?;
        input
            .decoder
            .warnings(&input.table.name)
            .into_iter()
            .try_for_each(|one| self.output.parent.warn_once(one))?;
        Ok(true)
    }

    /// One bad record fails a whole batch before any state has changed, so the halves are tried until it is found.
    fn process(&mut self, input: &Input<'_>, records: &[Record]) -> Result<()> {
        if records.is_empty() || self.dataflow.is_satisfied(input.node) {
            return Ok(());
        }
        let decoded = input.decoder.changes(records, &self.tables.schemas);
        let misfits =
            !input.table.is_declared && decoded.as_ref().is_err_and(|error| error.message.starts_with('`'));
        match (decoded.and_then(|changes| Ok(self.dataflow.evaluate(input.node, changes)?)), records) {
            (Ok(evaluated), _) => {
                self.dataflow.apply(evaluated)?.map_or(Ok(()), |changes| self.output.send(&changes))
            }
            (Err(error), [record]) => {
                let remedy = if misfits {
                    "; this type is inferred from a sample, and CREATE TABLE can declare another"
                } else {
                    ""
                };
                self.reject(record, &format!("{}: {error}{remedy}", record.place(input.reader.name())))
            }
            (Err(_), _) => {
                records.chunks(records.len().div_ceil(2)).try_for_each(|half| self.process(input, half))
            }
        }
    }

    fn reject(&mut self, record: &Record, cause: &str) -> Result<()> {
        let Some(count) = &mut self.skipped else {
            return Err(Error::new(format!(
                "{cause} (SET 'ottla.on-error' = 'skip' leaves such records out)"
            )));
        };
        // A record that was skipped is not counted again when it is replaced.
        *count += u64::from(record.is_insert);
        if record.is_insert && *count == 10u64.pow(count.ilog10()) {
            self.output.parent.send(&Event::Warning(&format!("skipped record {count}: {cause}")))?;
            self.output.has_changed = true;
        }
        Ok(())
    }

    fn flush(&mut self) -> Result<()> {
        self.dataflow.flush(|changes| self.output.send(&changes))?;
        if std::mem::take(&mut self.output.has_changed) {
            self.output.parent.send(&Event::Current {})?;
        }
        self.output.parent.flush()
    }
}

impl Output<'_> {
    fn send(&mut self, changes: &Changes) -> Result<()> {
        let columns = changes.rows.columns().iter().map(encode::values).collect::<Result<Vec<_>>>()?;
        for (row, sign) in changes.signs.values().iter().enumerate() {
            let values: Vec<&str> = columns.iter().map(|column| column[row].as_str()).collect();
            self.parent.send_row(*sign > 0, &format!("[{}]", values.join(",")))?;
            self.rows = self.rows.saturating_add_signed((*sign).into());
        }
        self.has_changed |= !changes.is_empty();
        Ok(())
    }
}
