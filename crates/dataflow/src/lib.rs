//! The operators of SQL queries. They process changes to tables as Arrow batches, and use no clock and no I/O.
//!
//! A [`Dataflow`] is a tree with the sources at its leaves. A batch first passes the stateless operators
//! ([`Dataflow::evaluate`]), where a bad row fails it without a trace, so that the caller can try its halves. Only then does it
//! change state ([`Dataflow::apply`]).
#![forbid(unsafe_code)]

mod accumulator;
mod aggregate;
mod changes;
mod sort;
#[cfg(test)]
mod tests;

pub use accumulator::{Function, divide_half_up};
pub use aggregate::{Aggregate, Call};
pub use changes::Changes;
pub use sort::Sort;

use arrow::array::AsArray as _;
use arrow::datatypes::SchemaRef;
use datafusion_common::Result;
use datafusion_physical_expr::PhysicalExprRef;

/// The most rows in a batch that an operator emits from its state.
const BATCH_ROWS: usize = 4_096;

/// A step of a query.
pub enum Operator {
    /// Passes on all of its inputs: a source, or `UNION ALL`.
    Merge,
    /// Keeps the rows for which a predicate is true.
    Filter(PhysicalExprRef),
    /// Computes the columns of a schema.
    Project(Vec<PhysicalExprRef>, SchemaRef),
    /// `GROUP BY`.
    Aggregate(Box<Aggregate>),
    /// `ORDER BY`. Its input has no deletions.
    Sort(Sort),
    /// `OFFSET` and `LIMIT`, which count down. Its input has no deletions.
    Limit {
        /// The rows still to drop.
        skip: usize,
        /// The rows still to pass on.
        fetch: usize,
    },
}

/// The position of an operator in its dataflow.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NodeId(usize);

struct Node {
    operator: Operator,
    /// It receives the output. The root has none.
    parent: Option<NodeId>,
}

/// Changes on their way to the first operator that has state.
pub struct Evaluated {
    next: Option<NodeId>,
    changes: Changes,
}

/// A running query.
#[derive(Default)]
pub struct Dataflow {
    /// Parents come before their inputs.
    nodes: Vec<Node>,
}

impl Dataflow {
    /// Adds an input of `parent`, or the root.
    pub fn add(&mut self, operator: Operator, parent: Option<NodeId>) -> NodeId {
        self.nodes.push(Node { operator, parent });
        NodeId(self.nodes.len() - 1)
    }

    /// Runs the stateless operators above a source.
    ///
    /// # Errors
    /// If an expression fails for any row.
    pub fn evaluate(&self, source: NodeId, changes: Changes) -> Result<Evaluated> {
        self.run_stateless(Some(source), changes)
    }

    /// Changes the state, and returns the changes to the result that need no [flush](Self::flush).
    ///
    /// # Errors
    /// If an operator fails. The dataflow cannot continue.
    pub fn apply(&mut self, mut evaluated: Evaluated) -> Result<Option<Changes>> {
        loop {
            let Evaluated { next, mut changes } = evaluated;
            let Some(id) = next else { return Ok(Some(changes)) };
            let node = &mut self.nodes[id.0];
            match &mut node.operator {
                Operator::Aggregate(aggregate) => return aggregate.push(&changes).map(|()| None),
                Operator::Sort(sort) => return sort.push(changes.rows).map(|()| None),
                Operator::Limit { skip, fetch } => {
                    let skipped = changes.len().min(*skip);
                    changes = changes.slice(skipped, (changes.len() - skipped).min(*fetch));
                    (*skip, *fetch) = (*skip - skipped, *fetch - changes.len());
                }
                Operator::Merge | Operator::Filter(_) | Operator::Project(..) => {}
            }
            let parent = node.parent;
            evaluated = self.run_stateless(parent, changes)?;
        }
    }

    /// Emits what has changed in the aggregates since the last flush, and all sorted rows. Afterwards the result is that of
    /// the query over all input so far. A dataflow that sorts is flushed once, at the end.
    ///
    /// # Errors
    /// If an operator or `emit` fails.
    pub fn flush<E: From<datafusion_common::DataFusionError>>(
        &mut self,
        mut emit: impl FnMut(Changes) -> Result<(), E>,
    ) -> Result<(), E> {
        for index in (0..self.nodes.len()).rev() {
            while let Some(changes) = self.nodes[index].operator.pull()? {
                let evaluated = self.run_stateless(self.nodes[index].parent, changes)?;
                self.apply(evaluated)?.map(&mut emit).transpose()?;
            }
        }
        Ok(())
    }

    /// Whether more input from a source cannot change the result, because a `LIMIT` above it is reached.
    #[must_use]
    pub fn is_satisfied(&self, source: NodeId) -> bool {
        let mut path = std::iter::successors(Some(source), |id| self.nodes[id.0].parent);
        path.any(|id| matches!(self.nodes[id.0].operator, Operator::Limit { fetch: 0, .. }))
    }

    fn run_stateless(&self, mut next: Option<NodeId>, mut changes: Changes) -> Result<Evaluated> {
        while let Some(node) = next.map(|id| &self.nodes[id.0]) {
            changes = match &node.operator {
                Operator::Aggregate(_) | Operator::Sort(_) | Operator::Limit { .. } => break,
                Operator::Merge => changes,
                Operator::Filter(predicate) => {
                    changes.filter(changes::evaluate(predicate, &changes.rows)?.as_boolean())?
                }
                Operator::Project(columns, schema) => {
                    let columns = columns.iter().map(|column| changes::evaluate(column, &changes.rows));
                    Changes::new(schema.clone(), columns.collect::<Result<_>>()?, changes.signs.clone())?
                }
            };
            next = node.parent;
        }
        Ok(Evaluated { next, changes })
    }
}

impl Operator {
    /// The next batch that the operator has held back.
    fn pull(&mut self) -> Result<Option<Changes>> {
        match self {
            Self::Aggregate(aggregate) => aggregate.pull(),
            Self::Sort(sort) => sort.pull(),
            Self::Merge | Self::Filter(_) | Self::Project(..) | Self::Limit { .. } => Ok(None),
        }
    }
}
