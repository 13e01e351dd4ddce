//! Carries the state and the result of a dataflow over to another query, or to wider column types.

use super::{Above, Dataflow, Edge, Node, Operator, Output, Receiver, Run, path};
use crate::START;
use crate::changes::{self, Changes};
use crate::operators::aggregate::Aggregate;
use crate::operators::stateless::Stateless;
use crate::state::State;
use arrow::array::{Int8Array, new_null_array};
use datafusion_common::{DataFusionError, Result};
use std::any::Any;

/// Where a conversion continues: the position of an aggregate among those that it converts, and a key of the state.
pub type Cursor = (usize, Vec<u8>);

impl Dataflow {
    /// The number of operators whose state [`Self::convert`] takes over from the same query with narrower types.
    #[must_use]
    pub fn count_convertible(&self, old: &Self) -> usize {
        self.convertible(old).count()
    }

    /// Converts a batch of that state, and returns where the next begins, or `None` after the last.
    ///
    /// # Errors
    /// If the store fails, or a sum exceeds its new type.
    pub fn convert(&self, old: &Self, (at, from): &Cursor, state: &mut State) -> Result<Option<Cursor>> {
        let Some((own, old)) = self.convertible(old).nth(*at) else { return Ok(None) };
        Ok(Some(own.convert(old, from, state)?.map_or((at + 1, Vec::new()), |next| (*at, next))))
    }

    fn convertible<'a>(&'a self, old: &'a Self) -> impl Iterator<Item = (&'a Aggregate, &'a Aggregate)> {
        let [own, old] = [self, old].map(|one| one.nodes.iter().filter_map(aggregate));
        own.zip(old).filter(|(own, old)| own.widens(old))
    }

    /// After a flush, outputs a batch of the result again, from the groups of the topmost aggregate. A group for which an
    /// expression fails is reported and deleted. Returns the key at which the next batch begins, or `None` after the last.
    ///
    /// # Errors
    /// If the store or the receiver fails, or the dataflow has no aggregate.
    pub fn restate(&mut self, from: &[u8], receiver: Receiver<'_>) -> Result<Option<Vec<u8>>> {
        let (pass, top) = (self.pass(), self.nodes.iter().position(|node| aggregate(node).is_some()));
        let (above, rest) = self.nodes.split_at_mut(top.unwrap_or(0));
        let (Node { parent, timeline, .. }, Some(top)) = (&rest[0], aggregate(&rest[0])) else {
            return Err(DataFusionError::Internal("only an aggregate can restate its rows".to_owned()));
        };
        let mut failed = Vec::new();
        let mut note = |output: Output| {
            if let Output::Failed(row, _) = &output {
                failed.push(row.clone());
            }
            receiver(output)
        };
        let mut run = Run {
            state: &mut self.state,
            receiver: &mut note,
            tolerates_errors: true,
            reports_deletions: false,
            pass,
            watermark: START,
            share: None,
        };
        let next = top.restate(
            from,
            &mut Above { nodes: above, parent: *parent, timeline: *timeline, run: &mut run },
        )?;
        for row in failed {
            receiver(Output::Changes(deletion(above, *parent, row)?))?;
        }
        Ok(next)
    }
}

fn aggregate(node: &Node) -> Option<&Aggregate> {
    let Operator::Stateful(operator) = &node.operator else { return None };
    (&**operator as &dyn Any).downcast_ref()
}

/// Deletes the key of a row. The columns that cannot be computed are NULL, and no key is among them.
fn deletion(nodes: &[Node], from: Option<Edge>, mut row: Changes) -> Result<Changes> {
    for step in path(nodes, from) {
        let Operator::Stateless(Stateless::Project(expressions, schema)) = step else { continue };
        let columns = expressions.iter().zip(schema.fields()).map(|(expression, field)| {
            changes::evaluate(expression, &row.rows).unwrap_or_else(|_| new_null_array(field.data_type(), 1))
        });
        row = row.with_columns(schema, columns.collect())?;
    }
    Ok(Changes { signs: Int8Array::from(vec![-1]), ..row })
}
