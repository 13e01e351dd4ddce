//! The sources of a dataflow that read tables, and how each decodes its records.

use crate::decode::Decoder;
use crate::schemas::Schemas;
use crate::source::{Record, Upserts};
use crate::stop::Stop;
use arrow::array::RecordBatch;
use dataflow::{Changes, Dataflow, END, NodeId, START, Times};
use sql::{Format, Reading, Source, Table};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

/// A source that reads a table.
pub(crate) struct Input {
    pub(crate) node: NodeId,
    pub(crate) table: Table,
    pub(crate) decoder: Decoder,
    /// Decodes the columns of all sources that read its table.
    shared: Option<Rc<Decoder>>,
    pub(crate) upserts: Option<Upserts>,
    pub(crate) reading: Reading,
    pub(crate) is_timed: bool,
    /// The only keys that are needed.
    pub(crate) keys: Option<RecordBatch>,
}

impl Input {
    pub(crate) fn all(sources: Vec<Source>, are_files: bool) -> Vec<Self> {
        let input = |(number, Source { node, table, schema, is_timed, reading, keys }): (u16, Source)| {
            let table = table?;
            let upserts = table.is_updating().then(|| Upserts::new(number, &table, reading));
            Some(Self {
                node,
                decoder: Decoder::new(&schema, &table, are_files),
                shared: None,
                upserts,
                table,
                reading,
                is_timed,
                keys,
            })
        };
        let mut inputs: Vec<Self> = (0..).zip(sources).filter_map(input).collect();
        share_decoders(&mut inputs);
        inputs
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

    /// Makes tombstones of the records of an upsert table that its filter drops, so that only matching rows are kept.
    pub(crate) fn drop_filtered(
        &self,
        records: &mut [Record],
        dataflow: &Dataflow,
        schemas: &Schemas<'_>,
    ) -> Result<(), Stop> {
        let Self { node, table, decoder, .. } = self;
        if table.format == Format::Debezium || !dataflow.filters(*node) {
            return Ok(());
        }
        if decoder.parses_values {
            schemas.fetch(records.iter())?;
        }
        let mut rows: Vec<_> =
            records.iter_mut().filter(|record| record.key.is_some() && record.value.is_some()).collect();
        for chunk in rows.chunks_mut(dataflow.batch_rows(*node)) {
            let copies: Vec<Record> = chunk.iter().map(|record| Record::clone(record)).collect();
            let times = Times { watermark: START, latest: END };
            // A record that fails counts only if it is the latest of its key.
            let Ok(changes) = decoder.changes(&copies, schemas) else { continue };
            let Ok(evaluated) = dataflow.evaluate(*node, changes, times) else { continue };
            let kept: BTreeSet<usize> = evaluated.origins().collect();
            let dropped = chunk.iter_mut().enumerate().filter(|(at, _)| !kept.contains(at));
            dropped.for_each(|(_, record)| record.value = None);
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
        let shared =
            Decoder::of_all(readers.iter().map(|input| &input.decoder), &readers[0].table).map(Rc::new);
        readers.into_iter().for_each(|input| input.shared.clone_from(&shared));
    }
}
