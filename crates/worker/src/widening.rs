//! Notices the records that contradict the inferred columns of a table, and proposes wider ones.

use crate::format::Schemas;
use crate::format::infer::Mismatch;
use crate::inputs::Input;
use crate::record::Record;
use crate::stop::Stop;
use sql::Table;

/// Gets a table, and the same with wider columns. It stops the query or the job if that has to use them.
pub(crate) type Proposal<'a> = Box<dyn FnMut(&Table, Table) -> Result<(), Stop> + 'a>;

/// The most declined proposals that are remembered, so that equal bad records are not planned again.
const DECLINED_MAX: usize = 100;

pub(crate) struct Widener<'a> {
    propose: Proposal<'a>,
    /// As declarations.
    declined: Vec<String>,
}

impl<'a> Widener<'a> {
    pub(crate) fn new(propose: Proposal<'a>) -> Self {
        Self { propose, declined: Vec::new() }
    }

    /// Checks records that were just decoded, before they have any effect.
    pub(crate) fn check(
        &mut self,
        Input { table, decoder, .. }: &Input,
        (records, is_decoded): (&[Record], bool),
        schemas: &Schemas<'_>,
    ) -> Result<(), Stop> {
        let mismatch = match (is_decoded, decoder.take_omission()) {
            _ if table.is_declared || table.envelope().is_some() => return Ok(()),
            (false, _) => Mismatch::Undecodable,
            (true, true) => Mismatch::Lossy,
            (true, false) => return Ok(()),
        };
        let wider = table.with_columns(decoder.widened(records, schemas, mismatch));
        let declaration = wider.declaration();
        if wider.fields() == table.fields() || self.declined.contains(&declaration) {
            return Ok(());
        }
        (self.propose)(table, wider)?;
        self.declined.truncate(DECLINED_MAX - 1);
        self.declined.insert(0, declaration);
        Ok(())
    }
}
