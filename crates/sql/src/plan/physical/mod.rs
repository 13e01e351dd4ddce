//! Turns a logical plan into the operators of a dataflow.

mod lookup;
mod stateful;

use super::Planner;
use super::properties::{Properties, Role, column_of, table};
use super::step::{Action, Step};
use crate::functions::{arguments_of, clock::PROCTIME};
use crate::session::Mode;
use crate::{Connector, Error, Result, Table, types};
use arrow::array::RecordBatch;
use arrow::compute::SortOptions;
use arrow::datatypes::{DataType, Field, Schema, SchemaRef};
use dataflow::{Dataflow, Edge, Limit, NodeId, Operator, Sort, Stateful, Stateless};
use datafusion_common::DFSchema;
use datafusion_common::tree_node::TreeNode as _;
use datafusion_expr::execution_props::ExecutionProps;
use datafusion_expr::physical_planning_context::PhysicalPlanningContext;
use datafusion_expr::{Expr, FetchType, LogicalPlan, SkipType};
use datafusion_physical_expr::{PhysicalExprRef, create_physical_expr};
use std::sync::Arc;

/// A query that is ready to run.
pub struct Query {
    /// Its operators.
    pub dataflow: Dataflow,
    /// Its inputs. A table that it names twice is here twice.
    pub sources: Vec<Source>,
    /// The columns of its result.
    pub schema: SchemaRef,
    /// Whether its result can have deletions.
    pub is_updating: bool,
    /// Whether its state can grow for ever.
    pub(crate) is_unbounded: bool,
    /// Whether it can make several rows of one without state.
    pub(crate) has_unnest: bool,
    /// The plans whose operators have state. That of one query fits another if these are equal.
    pub(crate) stateful: Vec<String>,
}

/// An input of a query.
pub struct Source {
    /// Where its rows enter the dataflow.
    pub node: NodeId,
    /// `None` is one row without columns.
    pub table: Option<Table>,
    /// The columns that the query needs.
    pub schema: SchemaRef,
    /// Whether operators wait for its watermark.
    pub is_timed: bool,
    /// What the query needs of its changes.
    pub reading: Reading,
    /// The only primary keys of an upsert table that a query that ends needs, if its filter names them.
    pub keys: Option<RecordBatch>,
}

/// What a query needs of the changes of a table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reading {
    /// An update is the deletion of the old row and the insertion of the new one.
    Changes,
    /// An update is only an insertion, and a deletion has the time of its tombstone.
    Versions,
    /// As `Versions`, and the table is read to its end before the others.
    Lookup,
}

/// What the operators above need of a plan.
#[derive(Clone, Copy)]
struct Needs {
    /// The most rows that they read.
    rows: usize,
    is_timed: bool,
    reading: Reading,
    /// Whether one of them has state.
    is_below_state: bool,
}

struct Builder {
    mode: Mode,
    query: Query,
    /// The number of operators with state so far.
    numbered: u16,
}

impl Planner<'_> {
    pub(crate) fn build(&self, plan: &LogicalPlan) -> Result<Query> {
        if let Some(field) = plan.schema().fields().iter().find(|field| types::is_interval(field.data_type()))
        {
            return Err(Error::unsupported(format!("the INTERVAL `{}` in a result", field.name())));
        }
        let query = Query {
            dataflow: Dataflow::default(),
            sources: Vec::new(),
            schema: nullable(plan.schema()),
            is_updating: Properties::of(plan, self.mode).is_updating,
            is_unbounded: false,
            has_unnest: plan
                .exists(|plan| Ok(Step::of(plan).is_some_and(|step| step.action == Action::Unnest)))?,
            stateful: Vec::new(),
        };
        let mut builder = Builder { mode: self.mode, query, numbered: 0 };
        builder.add(
            plan,
            None,
            Needs { rows: usize::MAX, is_timed: false, reading: Reading::Changes, is_below_state: false },
        )?;
        Ok(builder.query)
    }
}

impl Builder {
    fn add(&mut self, plan: &LogicalPlan, parent: Option<Edge>, mut needs: Needs) -> Result<()> {
        let inputs = plan.inputs();
        if !matches!(plan, LogicalPlan::Projection(_) | LogicalPlan::SubqueryAlias(_) | LogicalPlan::Sort(_))
        {
            needs.rows = usize::MAX;
        }
        let operator = match (plan, Step::of(plan)) {
            (_, Some(step)) => return self.step(plan, step, parent, needs),
            (LogicalPlan::Aggregate(aggregate), _) => return self.aggregate(plan, aggregate, parent, needs),
            (LogicalPlan::Join(join), _) => return self.join(plan, join, parent, needs),
            (LogicalPlan::TableScan(scan), _) => return self.source(table(scan), plan, parent, needs),
            (LogicalPlan::EmptyRelation(empty), _) if empty.produce_one_row => {
                return self.source(None, plan, parent, needs);
            }
            (LogicalPlan::SubqueryAlias(_) | LogicalPlan::Union(_), _) => {
                Operator::Stateless(Stateless::Merge)
            }
            (LogicalPlan::Projection(projection), _) => Operator::Stateless(Stateless::Project(
                self.compile_all(&projection.expr, inputs[0])?,
                nullable(plan.schema()),
            )),
            (LogicalPlan::Filter(filter), _) => Operator::Stateless(Stateless::Filter(
                self.compile_all(std::slice::from_ref(&filter.predicate), inputs[0])?.remove(0),
            )),
            (LogicalPlan::Sort(sort), _) => {
                Operator::Stateful(self.sort(sort, std::mem::replace(&mut needs.rows, usize::MAX))?)
            }
            (LogicalPlan::Limit(limit), _) => {
                let limit = self.limit(limit)?;
                needs.rows = limit.skip.saturating_add(limit.fetch);
                Operator::Stateful(Box::new(limit))
            }
            (other, _) => return Err(Error::unsupported(other.display())),
        };
        let parent = Some(Edge(self.query.dataflow.add(operator, parent), 0));
        inputs.into_iter().try_for_each(|input| self.add(input, parent, needs))?;
        if let LogicalPlan::Filter(filter) = plan
            && self.mode != Mode::Follow
            && needs.reading == Reading::Changes
            && let Some((keys, source)) = lookup::keys(filter).zip(self.query.sources.last_mut())
        {
            source.keys = Some(keys);
        }
        Ok(())
    }

    fn stateless(&mut self, operator: Stateless, parent: Option<Edge>) -> Option<Edge> {
        Some(Edge(self.query.dataflow.add(Operator::Stateless(operator), parent), 0))
    }

    fn source(
        &mut self,
        table: Option<&Table>,
        plan: &LogicalPlan,
        parent: Option<Edge>,
        needs: Needs,
    ) -> Result<()> {
        if let Some(sink) =
            table.filter(|table| !table.connector.is_topic() && table.connector != Connector::PostgresCdc)
        {
            return Err(Error::new(format!(
                "`{}` cannot be read: the connector {} only writes",
                sink.name,
                sink.connector.name()
            )));
        }
        let node = self.query.dataflow.add(Operator::Stateless(Stateless::Merge), parent);
        let Needs { is_timed, reading, .. } = needs;
        let is_timed = is_timed && self.mode == Mode::Follow;
        self.query.sources.push(Source {
            node,
            table: table.cloned(),
            schema: nullable(plan.schema()),
            is_timed,
            reading,
            keys: None,
        });
        Ok(())
    }

    fn step(&mut self, plan: &LogicalPlan, step: &Step, parent: Option<Edge>, needs: Needs) -> Result<()> {
        let (schema, output) = (step.input.schema(), nullable(plan.schema()));
        let time = || {
            column_of(&step.expressions[0], schema).ok_or_else(|| Error::new("the time has to be a column"))
        };
        let operator = match &step.action {
            Action::Watermark if needs.is_timed => {
                Stateless::Watermark(time()?, compile(&step.expressions[1], schema)?)
            }
            Action::Watermark => Stateless::Merge,
            Action::Windows(windows) => {
                self.require_event_time(&step.input, time()?, "a window")?;
                Stateless::Windows(*windows, time()?, output)
            }
            Action::Unnest => Stateless::Unnest(compile(&step.expressions[0], schema)?, output),
            Action::Session(gap) => return self.session(plan, step, *gap, (parent, needs)),
            Action::Rank { order, limit } => return self.rank(plan, step, (order, *limit), (parent, needs)),
        };
        let parent = self.stateless(operator, parent);
        self.add(&step.input, parent, needs)
    }

    /// A query that ends can use any time.
    fn require_event_time(&self, plan: &LogicalPlan, column: usize, user: &str) -> Result<()> {
        let (Properties { is_updating, roles, .. }, name) =
            (Properties::of(plan, self.mode), plan.schema().field(column).name());
        if is_updating {
            let message = format!(
                "{user} needs an input without updates; if it reads a compacted topic, declare that without a PRIMARY KEY to get each record"
            );
            return Err(Error::new(message));
        }
        match roles[column] {
            _ if self.mode != Mode::Follow => Ok(()),
            Some(Role::EventTime) => Ok(()),
            Some(Role::Proctime) => {
                Err(Error::new(format!("{user} by processing time is not supported: use $rowtime")))
            }
            Some(Role::WindowStart | Role::WindowEnd) | None => Err(Error::new(format!(
                "{user} needs an event time, and `{name}` has no watermark: use the column of the table's WATERMARK, or $rowtime if it declares none. \
                 After a window, use window_time; a join or an updating result has none"
            ))),
        }
    }

    fn sort(&self, sort: &datafusion_expr::Sort, needed: usize) -> Result<Box<dyn Stateful>> {
        if self.mode == Mode::Follow {
            return Err(Error::unsupported("ORDER BY in a job or a query that follows its input"));
        }
        let key = |key: &datafusion_expr::SortExpr| {
            Ok((
                compile(&key.expr, sort.input.schema())?,
                SortOptions { descending: !key.asc, nulls_first: key.nulls_first },
            ))
        };
        Ok(Box::new(Sort::new(sort.expr.iter().map(key).collect::<Result<_>>()?, needed)))
    }

    fn limit(&self, limit: &datafusion_expr::Limit) -> Result<Limit> {
        if Properties::of(&limit.input, self.mode).is_updating {
            return Err(Error::unsupported("LIMIT of an updating result in a query that follows its input"));
        }
        let (SkipType::Literal(skip), FetchType::Literal(fetch)) =
            (limit.get_skip_type()?, limit.get_fetch_type()?)
        else {
            return Err(Error::unsupported("a LIMIT that is not a number"));
        };
        Ok(Limit { skip, fetch: fetch.unwrap_or(usize::MAX) })
    }

    /// The deletion of a row has to give the same values as its insertion.
    fn refuse_clock(&self, expressions: &[Expr], input: &LogicalPlan) -> Result<()> {
        let reads_clock = |expression: &Expr| {
            expression.exists(|part| Ok(arguments_of(part, PROCTIME).is_some())).unwrap_or(true)
        };
        if expressions.iter().any(reads_clock) && Properties::of(input, self.mode).is_updating {
            return Err(Error::unsupported("NOW() or PROCTIME() of rows that can change"));
        }
        Ok(())
    }

    fn compile_all(&self, expressions: &[Expr], input: &LogicalPlan) -> Result<Vec<PhysicalExprRef>> {
        self.refuse_clock(expressions, input)?;
        expressions.iter().map(|expression| compile(expression, input.schema())).collect()
    }
}

/// Every column may be NULL, so that the inputs of a union have one schema.
fn nullable(schema: &DFSchema) -> SchemaRef {
    let field = |(name, data_type): (&String, &DataType)| Field::new(name, data_type.clone(), true);
    Arc::new(Schema::new(
        schema.fields().iter().map(|one| field((one.name(), one.data_type()))).collect::<Vec<_>>(),
    ))
}

fn compile(expression: &Expr, schema: &DFSchema) -> Result<PhysicalExprRef> {
    Ok(create_physical_expr(expression, schema, &ExecutionProps::new(), &PhysicalPlanningContext::default())?)
}
