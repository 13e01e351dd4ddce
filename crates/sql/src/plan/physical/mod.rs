//! Turns a logical plan into the operators of a dataflow.

mod lookup;
mod ordered;
mod stateful;
mod uses;

use super::Planner;
use super::properties::{Properties, Role, column_of, table, zone_of};
use super::step::{Action, Step};
use crate::catalog::Mode;
use crate::functions::{arguments_of, clock::PROCTIME};
use crate::{Connector, Error, Result, Table, types};
use arrow::array::RecordBatch;
use arrow::compute::SortOptions;
use arrow::datatypes::{DataType, Field, Schema, SchemaRef};
use dataflow::{Dataflow, Edge, Idleness, Limit, NodeId, Operator, Sort, Stateful, Stateless};
use datafusion_common::DFSchema;
use datafusion_common::tree_node::TreeNode as _;
use datafusion_expr::execution_props::ExecutionProps;
use datafusion_expr::physical_planning_context::PhysicalPlanningContext;
use datafusion_expr::{Expr, FetchType, LogicalPlan, SkipType, lit};
use datafusion_physical_expr::{PhysicalExprRef, create_physical_expr};
use datafusion_sql::sqlparser::ast;
use std::collections::BTreeMap;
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
    /// The kind and the column types of each operator with state, in the order of their numbers.
    pub layout: Vec<String>,
    /// Whether its event times have no zone.
    pub has_local_times: bool,
    /// Whether it has state for each key that a TTL does not expire.
    pub(crate) ignores_ttl: bool,
    /// Whether an `OVER` window or a sort keeps the rows at the watermark, because more with their time can arrive.
    pub(crate) awaits_ties: bool,
    pub(crate) plan: LogicalPlan,
    /// Unless it is that of a job: what was planned, and the tables of the catalog with which it was.
    pub(crate) origin: Option<(Box<ast::Query>, BTreeMap<String, Table>)>,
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
    /// Whether an interval join or a temporal join is among those.
    pub is_joined_by_time: bool,
    /// What the query needs of its changes.
    pub reading: Reading,
    /// The only primary keys of an upsert table that a query that ends needs, if its filter names them.
    pub keys: Option<RecordBatch>,
    /// Where the query would get more fields if its inferred columns had them.
    pub wanted: Wanted,
}

impl Source {
    /// When its partitions are idle. If a join passed an empty partition early, the records that arrive there
    /// would miss their matches, so it waits for that as for any other.
    #[must_use]
    pub fn idleness(&self) -> Idleness {
        let own = self.table.as_ref().map_or(Idleness::SHORT, Table::idleness);
        if self.is_joined_by_time { Idleness { empty_millis: own.millis, ..own } } else { own }
    }
}

/// The parts of an inferred table of which a query asks for all fields, and not only for some by name.
#[derive(Clone, Default)]
pub struct Wanted {
    /// Whether a `*` stands for its columns.
    pub has_wildcard: bool,
    /// The `ROW` types that are used as a whole.
    pub rows: Vec<DataType>,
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
    is_joined_by_time: bool,
    reading: Reading,
    /// Whether one of them has state.
    is_below_state: bool,
    /// Whether they are only projections of a result whose rows are replaced by key, and not retracted by value.
    is_upserted: bool,
}

struct Builder {
    mode: Mode,
    query: Query,
    /// The number of operators with state so far.
    numbered: u16,
}

impl Planner<'_> {
    pub(crate) fn build(&self, plan: &LogicalPlan, is_upserted: bool) -> Result<Query> {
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
            has_unnest: plan.exists(|plan| {
                Ok(Step::of(plan)
                    .is_some_and(|step| matches!(step.action, Action::Unnest | Action::OuterUnnest)))
            })?,
            stateful: Vec::new(),
            layout: Vec::new(),
            has_local_times: false,
            ignores_ttl: false,
            awaits_ties: false,
            plan: plan.clone(),
            origin: None,
        };
        let mut builder = Builder { mode: self.mode, query, numbered: 0 };
        builder.add(
            plan,
            None,
            Needs {
                rows: usize::MAX,
                is_timed: false,
                is_joined_by_time: false,
                reading: Reading::Changes,
                is_below_state: false,
                is_upserted,
            },
        )?;
        if self.settings.is_batch
            && self.mode == Mode::Follow
            && builder.query.sources.iter().any(|source| source.table.is_some())
        {
            return Err(Error::new(
                "'execution.runtime-mode' = 'batch' is only supported for a query that ends: for a job, use 'scan.bounded.mode'",
            ));
        }
        for source in &mut builder.query.sources {
            let Some(table) = source.table.as_ref().filter(|table| !table.is_declared) else { continue };
            let is_nested = source.schema.fields().iter().any(|field| field.data_type().is_nested());
            source.wanted = Wanted {
                has_wildcard: self.expanded.contains(&table.name),
                rows: if is_nested { uses::whole_rows(plan)? } else { Vec::new() },
            };
        }
        Ok(builder.query)
    }
}

impl Builder {
    fn add(&mut self, plan: &LogicalPlan, parent: Option<Edge>, mut needs: Needs) -> Result<()> {
        let inputs = plan.inputs();
        if !matches!(plan, LogicalPlan::Projection(_) | LogicalPlan::SubqueryAlias(_) | LogicalPlan::Sort(_))
        {
            (needs.rows, needs.is_upserted) = (usize::MAX, false);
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
            (LogicalPlan::Projection(projection), _) => {
                Operator::Stateless(self.projection(projection, needs)?)
            }
            (LogicalPlan::Sort(sort), _) if self.mode == Mode::Follow => {
                return self.sort_by_time(sort, parent, needs);
            }
            (LogicalPlan::Filter(filter), _) => Operator::Stateless(Stateless::Filter(
                self.compile_all(std::slice::from_ref(&filter.predicate), inputs[0])?.remove(0),
            )),
            (LogicalPlan::Sort(sort), _) => {
                Operator::Stateful(Self::sort(sort, std::mem::replace(&mut needs.rows, usize::MAX))?)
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

    fn projection(&self, node: &datafusion_expr::Projection, needs: Needs) -> Result<Stateless> {
        if !needs.is_upserted {
            self.refuse_clock(&node.expr, &node.input)?;
        }
        let columns = node.expr.iter().map(|column| compile(column, node.input.schema()));
        Ok(Stateless::Project(columns.collect::<Result<_>>()?, nullable(&node.schema)))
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
        let Needs { is_timed, is_joined_by_time, reading, .. } = needs;
        let is_timed = is_timed && self.mode == Mode::Follow;
        self.query.sources.push(Source {
            node,
            table: table.cloned(),
            schema: nullable(plan.schema()),
            is_timed,
            is_joined_by_time,
            reading,
            keys: None,
            wanted: Wanted::default(),
        });
        Ok(())
    }

    fn step(
        &mut self,
        plan: &LogicalPlan,
        step: &Step,
        parent: Option<Edge>,
        mut needs: Needs,
    ) -> Result<()> {
        let (schema, output) = (step.input.schema(), nullable(plan.schema()));
        let time = || {
            column_of(&step.expressions[0], schema).ok_or_else(|| Error::new("the time has to be a column"))
        };
        let operator = match &step.action {
            Action::Watermark if needs.is_timed => {
                self.query.has_local_times |=
                    matches!(schema.field(time()?).data_type(), DataType::Timestamp(_, None));
                Stateless::Watermark(time()?, compile(&step.expressions[1], schema)?)
            }
            Action::Watermark => Stateless::Observe(compile(&step.expressions[1], schema)?),
            Action::CurrentWatermark => {
                needs.is_timed |=
                    !self.is_proctime(&step.input, &step.expressions[0], "CURRENT_WATERMARK")?;
                self.require_appends(&step.input, "CURRENT_WATERMARK")?;
                Stateless::CurrentWatermark(output)
            }
            Action::Windows(windows) => {
                self.is_proctime(&step.input, &step.expressions[0], "a window")?;
                Stateless::Windows(*windows, zone_of(&step.expressions[0], schema), time()?, output)
            }
            Action::Unnest | Action::OuterUnnest => Stateless::Unnest {
                nested: compile(&step.expressions[0], schema)?,
                is_outer: step.action == Action::OuterUnnest,
                output,
            },
            Action::Versions => {
                // Its input has no updates, so it needs no versions of its own.
                needs.reading =
                    if needs.reading == Reading::Lookup { Reading::Lookup } else { Reading::Changes };
                let columns = schema.columns().into_iter().map(Expr::Column).chain([lit(1i64)]);
                Stateless::Project(self.compile_all(&Vec::from_iter(columns), &step.input)?, output)
            }
            Action::Over { .. } => return self.over(plan, step, parent, needs),
            Action::Match(..) => return self.pattern(plan, step, parent, needs),
            Action::Session(gap) => return self.session(plan, step, *gap, (parent, needs)),
            Action::Rank { order, limit } => return self.rank(plan, step, (order, *limit), (parent, needs)),
        };
        let parent = self.stateless(operator, parent);
        self.add(&step.input, parent, needs)
    }

    fn require_appends(&self, plan: &LogicalPlan, user: &str) -> Result<()> {
        if !Properties::of(plan, self.mode).is_updating {
            return Ok(());
        }
        Err(Error::new(format!(
            "{user} needs an input without updates; if it reads a compacted topic, declare that without a PRIMARY KEY to get each record"
        )))
    }

    /// Fails unless it is the processing time or an event time. A query that ends can use any time.
    fn is_proctime(&self, plan: &LogicalPlan, time: &Expr, user: &str) -> Result<bool> {
        let name = time
            .try_as_col()
            .map_or_else(|| "this expression".to_owned(), |column| format!("`{}`", column.name));
        match Properties::of(plan, self.mode).project(std::slice::from_ref(time), plan.schema()).roles[0] {
            _ if self.mode != Mode::Follow => Ok(false),
            Some(Role::EventTime | Role::Delayed) => Ok(false),
            Some(Role::Proctime) => Ok(true),
            Some(Role::WindowStart | Role::WindowEnd) | None => Err(Error::new(format!(
                "{user} needs an event time, and {name} has no watermark: use the column of the table's WATERMARK, or $rowtime if it declares none. \
                 After a window, use window_time; a regular join, a Top-N or an aggregate without a window has none"
            ))),
        }
    }

    fn sort(sort: &datafusion_expr::Sort, needed: usize) -> Result<Box<dyn Stateful>> {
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
        if expressions.iter().any(reads_clock) && Properties::of(input, self.mode).is_updating {
            return Err(Error::new(
                "RAND(), NOW() or PROCTIME() of rows that can change is not supported, except as a result column of a job whose target has a PRIMARY KEY and no change events",
            ));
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

pub(super) fn reads_clock(expression: &Expr) -> bool {
    expression.exists(|part| Ok(arguments_of(part, PROCTIME).is_some())).unwrap_or(true)
}
