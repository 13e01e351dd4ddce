//! The sources of a dataflow that read tables, and how each decodes its records.

use crate::format::{Decoder, Schemas};
use crate::record::Record;
use crate::stop::Stop;
use crate::upsert::Upserts;
use arrow::array::RecordBatch;
use dataflow::{Changes, Dataflow, Idleness, NodeId, Times};
use sql::{Reading, Result, Source, Table};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use worker_base::finding::Finding;

/// What the records of the sources come from, and how their state is stored.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Storage {
    Files,
    Topics,
    /// Topics, with job state that the previous release can take over.
    Format2,
}

/// A source that reads a table.
pub(crate) struct Input {
    pub(crate) node: NodeId,
    pub(crate) table: Table,
    pub(crate) decoder: Decoder,
    /// Decodes the columns of all sources that read its table.
    shared: Option<Rc<Decoder>>,
    pub(crate) upserts: Option<Upserts>,
    pub(crate) reading: Reading,
    /// Whether operators wait for its watermark.
    pub(crate) is_timed: bool,
    /// Whether it has a watermark, if only for the jobs that read the result.
    pub(crate) has_watermark: bool,
    pub(crate) idleness: Idleness,
    /// The only keys that are needed.
    pub(crate) keys: Option<RecordBatch>,
}

impl Input {
    pub(crate) fn all(sources: Vec<Source>, storage: Storage) -> Result<Vec<Self>> {
        let (has_timers, mut inputs) = (sources.iter().any(|source| source.is_timed), Vec::new());
        for (number, source) in (0..).zip(sources) {
            let idleness = source.idleness();
            let Source { node, table, schema, is_timed, reading, keys, wanted, .. } = source;
            let Some(table) = table else { continue };
            let upserts = table
                .is_updating()
                .then(|| Upserts::new(number, &table, &schema, reading, storage == Storage::Format2))
                .transpose()?;
            let (decoder, has_watermark) = (
                Decoder::new(&schema, &table, storage == Storage::Files)?.wanting(wanted),
                is_timed || (!has_timers && reading == Reading::Changes),
            );
            inputs.push(Self {
                node,
                decoder,
                shared: None,
                upserts,
                table,
                reading,
                is_timed,
                has_watermark,
                idleness,
                keys,
            });
        }
        share_decoders(&mut inputs);
        Ok(inputs)
    }

    /// Where its records have not matched its table since the last call.
    pub(crate) fn take_findings(&mut self) -> impl Iterator<Item = Finding> {
        let of_updates = self.upserts.as_mut().map(|upserts| std::mem::take(&mut upserts.findings));
        self.shared
            .as_deref()
            .into_iter()
            .chain([&self.decoder])
            .flat_map(Decoder::take_findings)
            .chain(of_updates.into_iter().flatten())
    }

    /// Its columns, if it shares a decoder with others and no record fails in that.
    pub(crate) fn decode_shared(
        &self,
        records: &[Record],
        schemas: &Schemas<'_>,
        decoded: &mut Option<(Rc<Decoder>, Option<Changes>)>,
    ) -> Option<Changes> {
        let Self { decoder, shared, .. } = self;
        let shared = shared.as_ref()?;
        decoded.take_if(|(by, _)| !Rc::ptr_eq(by, shared));
        let (_, all) = decoded.get_or_insert_with(|| (shared.clone(), shared.changes(records, schemas).ok()));
        decoder.project(all.as_ref()?)
    }

    /// Marks the records of an upsert table that its filter drops, so that only matching rows are kept.
    pub(crate) fn drop_filtered(
        &self,
        records: &mut [Record],
        dataflow: &Dataflow,
        schemas: &Schemas<'_>,
    ) -> Result<(), Stop> {
        let Self { node, table, decoder, .. } = self;
        if table.envelope().is_some() || !dataflow.filters(*node) {
            return Ok(());
        }
        decoder.fetch(records.iter(), schemas)?;
        let mut rows: Vec<_> =
            records.iter_mut().filter(|record| record.key.is_some() && record.value.is_some()).collect();
        for chunk in rows.chunks_mut(dataflow.batch_rows(*node)) {
            let copies: Vec<Record> =
                chunk.iter().map(|record| Record { fills_key: true, ..Record::clone(record) }).collect();
            let times = Times::default();
            // A record that fails counts only if it is the latest of its key.
            let Ok(changes) = decoder.changes(&copies, schemas) else { continue };
            let Ok(evaluated) = dataflow.evaluate(*node, changes, times) else { continue };
            let kept: BTreeSet<usize> = evaluated.origins().collect();
            let dropped = chunk.iter_mut().enumerate().filter(|(at, _)| !kept.contains(at));
            dropped.for_each(|(_, record)| record.is_filtered = true);
        }
        Ok(())
    }
}

/// Changes of a table with updates depend on the source, and inferred columns have warnings of their own.
fn share_decoders(inputs: &mut [Input]) {
    let mut tables: BTreeMap<String, Vec<&mut Input>> = BTreeMap::new();
    for input in inputs.iter_mut().filter(|input| input.upserts.is_none() && input.table.is_declared) {
        tables.entry(input.table.name.clone()).or_default().push(input);
    }
    for readers in tables.into_values().filter(|readers| readers.len() > 1) {
        // Hints can give them different options.
        if readers.iter().any(|input| {
            (&input.table.value, &input.table.record_key)
                != (&readers[0].table.value, &readers[0].table.record_key)
        }) {
            continue;
        }
        let shared =
            Decoder::of_all(readers.iter().map(|input| &input.decoder), &readers[0].table).map(Rc::new);
        readers.into_iter().for_each(|input| input.shared.clone_from(&shared));
    }
}
