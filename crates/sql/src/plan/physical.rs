//! Turns a logical plan into the operators of a dataflow.

use super::Planner;
use crate::functions::aggregate;
use crate::session::Mode;
use crate::{Error, Result, Table, types};
use arrow::compute::SortOptions;
use arrow::datatypes::{DataType, Field, Schema, SchemaRef};
use dataflow::{Aggregate, Call, Dataflow, Function, NodeId, Operator, Sort};
use datafusion_common::tree_node::TreeNode as _;
use datafusion_common::{DFSchema, ScalarValue};
use datafusion_expr::execution_props::ExecutionProps;
use datafusion_expr::physical_planning_context::PhysicalPlanningContext;
use datafusion_expr::{Expr, ExprSchemable as _, FetchType, LogicalPlan, SkipType, TableScan, lit, when};
use datafusion_physical_expr::{PhysicalExprRef, create_physical_expr};
use std::any::Any;
use std::sync::Arc;

/// A query that is ready to run.
pub struct Query {
    /// Its operators.
    pub dataflow: Dataflow,
    /// Its inputs. A table that it names twice is read twice.
    pub sources: Vec<Source>,
    /// The columns of its result.
    pub schema: SchemaRef,
    /// Whether its result can have deletions.
    pub is_updating: bool,
}

/// An input of a query.
pub struct Source {
    /// Where its rows enter the dataflow.
    pub node: NodeId,
    /// `None` is one row without columns.
    pub table: Option<Table>,
    /// Whether a record replaces the previous one with its key.
    pub is_upsert: bool,
    /// The columns that the query needs.
    pub schema: SchemaRef,
}

struct Builder<'a> {
    planner: &'a Planner<'a>,
    dataflow: Dataflow,
    sources: Vec<Source>,
}

impl Planner<'_> {
    pub(crate) fn build(&self, plan: &LogicalPlan) -> Result<Query> {
        if let Some(field) = plan.schema().fields().iter().find(|field| types::is_interval(field.data_type()))
        {
            return Err(Error::unsupported(format!("the INTERVAL `{}` in a result", field.name())));
        }
        let mut builder = Builder { planner: self, dataflow: Dataflow::default(), sources: Vec::new() };
        builder.add(plan, None, usize::MAX)?;
        let is_updating = builder.is_updating(plan)?;
        Ok(Query {
            dataflow: builder.dataflow,
            sources: builder.sources,
            schema: nullable(plan.schema()),
            is_updating,
        })
    }
}

impl Builder<'_> {
    /// Adds a plan, of which `parent` reads at most `needed` rows.
    #[expect(clippy::wildcard_enum_match_arm, reason = "the planner makes no other nodes")]
    fn add(&mut self, plan: &LogicalPlan, parent: Option<NodeId>, mut needed: usize) -> Result<()> {
        let inputs = plan.inputs();
        let operators = match plan {
            LogicalPlan::TableScan(scan) => return self.source(Some(table(scan)?), plan, parent),
            LogicalPlan::EmptyRelation(empty) if empty.produce_one_row => {
                return self.source(None, plan, parent);
            }
            LogicalPlan::SubqueryAlias(_) | LogicalPlan::Union(_) => Vec::new(),
            LogicalPlan::Projection(projection) => {
                vec![Operator::Project(
                    compile_all(&projection.expr, inputs[0].schema())?,
                    nullable(plan.schema()),
                )]
            }
            LogicalPlan::Filter(filter) => {
                vec![Operator::Filter(compile(&filter.predicate, inputs[0].schema())?)]
            }
            LogicalPlan::Aggregate(aggregate) => self.aggregate(aggregate)?,
            LogicalPlan::Sort(_) if self.planner.mode == Mode::Follow => {
                return Err(Error::unsupported("ORDER BY in a query that follows its input"));
            }
            LogicalPlan::Sort(sort) => {
                let key = |key: &datafusion_expr::SortExpr| {
                    let order = SortOptions { descending: !key.asc, nulls_first: key.nulls_first };
                    Ok((compile(&key.expr, inputs[0].schema())?, order))
                };
                vec![Operator::Sort(Sort::new(sort.expr.iter().map(key).collect::<Result<_>>()?, needed))]
            }
            LogicalPlan::Limit(_) if self.is_updating(plan)? => {
                return Err(Error::unsupported(
                    "LIMIT of an updating result in a query that follows its input",
                ));
            }
            LogicalPlan::Limit(limit) => {
                let (SkipType::Literal(skip), FetchType::Literal(fetch)) =
                    (limit.get_skip_type()?, limit.get_fetch_type()?)
                else {
                    return Err(Error::unsupported("a LIMIT that is not a number"));
                };
                let fetch = fetch.unwrap_or(usize::MAX);
                needed = skip.saturating_add(fetch);
                vec![Operator::Limit { skip, fetch }]
            }
            other => return Err(Error::unsupported(other.display())),
        };
        if !matches!(plan, LogicalPlan::Limit(_) | LogicalPlan::Projection(_) | LogicalPlan::SubqueryAlias(_))
        {
            needed = usize::MAX;
        }
        let parent =
            operators.into_iter().fold(parent, |parent, operator| Some(self.dataflow.add(operator, parent)));
        inputs.into_iter().try_for_each(|input| self.add(input, parent, needed))
    }

    fn source(&mut self, table: Option<&Table>, plan: &LogicalPlan, parent: Option<NodeId>) -> Result<()> {
        let is_upsert = table.map_or(Ok(false), |table| self.is_upsert(table))?;
        let node = self.dataflow.add(Operator::Merge, parent);
        self.sources.push(Source { node, table: table.cloned(), is_upsert, schema: nullable(plan.schema()) });
        Ok(())
    }

    fn is_upsert(&self, table: &Table) -> Result<bool> {
        Ok(!table.is_declared && self.planner.catalog.is_upsert(&table.topic)?)
    }

    /// A snapshot query emits each result once, at its end.
    fn is_updating(&self, plan: &LogicalPlan) -> Result<bool> {
        let updates = |plan: &LogicalPlan| {
            let LogicalPlan::TableScan(scan) = plan else {
                return Ok(matches!(plan, LogicalPlan::Aggregate(_)));
            };
            Ok(self.is_upsert(table(scan)?)?)
        };
        Ok(self.planner.mode == Mode::Follow && plan.exists(updates)?)
    }

    /// The aggregate, and below it a projection of its keys and arguments. `FILTER` makes an argument NULL.
    fn aggregate(&self, plan: &datafusion_expr::Aggregate) -> Result<Vec<Operator>> {
        let (schema, has_deletions) = (plan.input.schema(), self.is_updating(&plan.input)?);
        let (mut columns, mut calls) = (plan.group_expr.clone(), Vec::new());
        for expression in &plan.aggr_expr {
            let Expr::AggregateFunction(call) = expression.clone().unalias() else {
                return Err(Error::unsupported(expression));
            };
            let function =
                aggregate::named(call.func.name()).ok_or_else(|| Error::unsupported(expression))?;
            if matches!(function, Function::First | Function::Last) && (has_deletions || call.params.distinct)
            {
                return Err(Error::unsupported(format!(
                    "{} with DISTINCT or of an updating input",
                    call.func.name()
                )));
            }
            let argument = call.params.args[0].clone();
            let null = lit(ScalarValue::try_from(argument.get_type(schema)?)?);
            columns.push(match call.params.filter {
                Some(filter) => when(*filter, argument).otherwise(null)?,
                None => argument,
            });
            calls.push(Call { function, is_distinct: call.params.distinct });
        }
        let field = |column: &Expr| Ok(Field::new("", column.get_type(schema)?, true));
        let input = Schema::new(columns.iter().map(field).collect::<Result<Vec<_>>>()?);
        let aggregate = Aggregate::new(&calls, &input, nullable(&plan.schema), has_deletions)?;
        Ok(vec![
            Operator::Aggregate(Box::new(aggregate)),
            Operator::Project(compile_all(&columns, schema)?, Arc::new(input)),
        ])
    }
}

fn table(scan: &TableScan) -> Result<&Table> {
    (&*scan.source as &dyn Any).downcast_ref().ok_or_else(|| Error::unsupported(&scan.table_name))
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

fn compile_all(expressions: &[Expr], schema: &DFSchema) -> Result<Vec<PhysicalExprRef>> {
    expressions.iter().map(|expression| compile(expression, schema)).collect()
}
