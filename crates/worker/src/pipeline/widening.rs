//! Notices the records that contradict the inferred columns of a table, and proposes wider ones.

use super::inputs::Input;
use crate::format::infer::{self, Mismatch};
use crate::format::{Schemas, untyped};
use crate::record::Record;
use crate::stop::Stop;
use dataflow::Changes;
use sql::Table;
use std::collections::BTreeMap;

/// Gets a table, and the same with wider columns. It stops the query or the job if that has to use them.
pub(crate) type Proposal<'a> = Box<dyn FnMut(&Table, Table) -> Result<(), Stop> + 'a>;

/// The most declined proposals that are remembered, so that equal bad records are not planned again.
const DECLINED_MAX: usize = 100;

pub(crate) struct Widener<'a> {
    propose: Proposal<'a>,
    /// As declarations.
    declined: Vec<String>,
    /// The fields that are still untyped, for each table in which some have got a value.
    untyped: BTreeMap<String, Vec<Vec<String>>>,
}

impl<'a> Widener<'a> {
    pub(crate) fn new(propose: Proposal<'a>) -> Self {
        Self { propose, declined: Vec::new(), untyped: BTreeMap::new() }
    }

    /// Checks records that were just decoded, before they have any effect.
    pub(crate) fn check(
        &mut self,
        Input { table, decoder, .. }: &Input,
        (records, decoded): (&[Record], Option<&Changes>),
        schemas: &Schemas<'_>,
    ) -> Result<(), Stop> {
        if table.is_declared || table.envelope().is_some() {
            return Ok(());
        }
        let open = self.untyped.get(&table.name).unwrap_or(&table.untyped);
        if decoded.is_some_and(|changes| open.iter().any(|path| untyped::has_value(&changes.rows, path))) {
            let mut known = table.clone();
            known.untyped.clone_from(open);
            let typed = untyped::typed(&known, &decoder.seen(records, schemas));
            self.untyped.insert(table.name.clone(), typed.untyped.clone());
            (self.propose)(table, typed)?;
        }
        // If the query cannot use text for a column, it may still use further fields.
        let mismatches = match (decoded, decoder.take_omission()) {
            (None, _) => &[Mismatch::Undecodable][..],
            (Some(_), true) => &[Mismatch::Undecodable, Mismatch::Lossy],
            (Some(_), false) => return Ok(()),
        };
        let seen = decoder.seen(records, schemas);
        for mismatch in mismatches {
            let mut wider = table.with_columns(infer::widened(table.fields(), &seen, *mismatch));
            wider.untyped.extend(untyped::gained(table.fields(), wider.fields(), &seen));
            let declaration = wider.declaration();
            if wider.fields() != table.fields() && !self.declined.contains(&declaration) {
                (self.propose)(table, wider)?;
                self.declined.truncate(DECLINED_MAX - 1);
                self.declined.insert(0, declaration);
            }
        }
        Ok(())
    }

    /// Lets a job take the columns that the writer of a table declares.
    pub(crate) fn follow(&mut self, table: &Table) -> Result<(), Stop> {
        (self.propose)(table, table.clone())
    }
}
