//! What a job can keep when its query or the types of its inferred columns change.

use super::step::{Action, Step};
use super::{Job, Key, Query};
use crate::encoding::Format;
use crate::functions::ITEM;
use crate::table::Connector;
use crate::{Result, Table};
use arrow::datatypes::{DataType, FieldRef};
use datafusion_common::tree_node::{TreeNode as _, TreeNodeRecursion};
use datafusion_expr::utils::merge_schema;
use datafusion_expr::{Expr, ExprSchemable as _, LogicalPlan};

/// The functions that take values of any type, and only count them or pass them on.
const NEUTRAL: [&str; 6] = ["COUNT", "FIRST_VALUE", "LAST_VALUE", "ARRAY_AGG", "ROW", ITEM];
/// The aggregates whose result depends on the order of their values.
const ORDERED: [&str; 3] = ["FIRST_VALUE", "LAST_VALUE", "ARRAY_AGG"];
/// Those whose result for a number has the same value in a wider type. That of `/` and `AVG` does not.
const EXACT: [&str; 16] = [
    "+", "-", "*", "NEGATE", "ABS", "=", "<>", "<", "<=", ">", ">=", "GREATEST", "LEAST", "SUM", "MIN", "MAX",
];

/// What a job has to do before it continues with wider columns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Widening {
    /// Whether its state has to be [converted](dataflow::Dataflow::convert).
    pub converts: bool,
    /// Whether its rows have to be [restated](dataflow::Dataflow::restate).
    pub restates: bool,
}

/// A call of a function that computes with its arguments.
#[derive(PartialEq)]
struct Computation {
    name: String,
    arguments: Vec<DataType>,
}

impl Query {
    /// Whether it converts text where the same query with narrower columns has had numbers or other values. The text that
    /// has made a column wider would then be a bad record all the same.
    ///
    /// # Errors
    /// If a plan is inconsistent.
    pub fn parses_more_text(&self, narrower: &Self) -> Result<bool> {
        let is_cast = |call: &Computation| call.name.contains("CAST AS ");
        Ok(self.count_texts(is_cast)? > narrower.count_texts(is_cast)?)
    }

    /// The number of the arguments of some calls that are text.
    fn count_texts(&self, counts: impl Fn(&Computation) -> bool) -> Result<usize> {
        let arguments = computations(&self.plan)?.into_iter().filter(counts).flat_map(|call| call.arguments);
        Ok(arguments.filter(|argument| *argument == DataType::Utf8).count())
    }
}

impl Job {
    /// Whether it can continue with the state and the positions of another job.
    #[must_use]
    pub fn continues(&self, other: &Self) -> bool {
        let place =
            |table: &Table| (table.topic.clone(), table.connector, table.value.format, table.start.clone());
        let spelling = |table: &Table| {
            (table.record_key.encoding.format, table.record_key.prefix.clone(), table.writes_one_partition)
        };
        let sources = |job: &Self| {
            // The key of a table with updates is that of its rows in the state.
            let input = |table: &Table| (place(table), table.key.clone());
            job.query.sources.iter().map(|source| source.table.as_ref().map(input)).collect::<Vec<_>>()
        };
        let key = |job: &Self| {
            job.target
                .fields()
                .iter()
                .filter(|field| job.target.key.contains(field.name()))
                .cloned()
                .collect::<Vec<_>>()
        };
        // Rows that wait for a connector have the old names of their columns.
        let has_all = |one: &Self, of: &Self| {
            of.target.fields().iter().all(|field| one.target.fields().contains(field))
        };
        // The stored rows of a table with updates are decoded again when they are deleted.
        let keeps_types = |(own, other): (&Table, &Table)| {
            let is_retyped = |field: &FieldRef| {
                other.fields().iter().any(|old| old.name() == field.name() && old != field)
            };
            let decodes_alike = own.value.reader_id == other.value.reader_id
                && (!(own.has_layout_options() || other.has_layout_options())
                    || own.declaration() == other.declaration());
            !own.is_updating() || (decodes_alike && !own.fields().iter().any(is_retyped))
        };
        self.query.stateful == other.query.stateful
            && self.inputs().zip(other.inputs()).all(keeps_types)
            && (self.target.connector.is_topic() || has_all(self, other) || has_all(other, self))
            && self.deletions == other.deletions
            && (self.zone == other.zone || !(self.is_stateful() || self.query.is_updating))
            && (self.key == Key::None || spelling(&self.target) == spelling(&other.target))
            && sources(self) == sources(other)
            && (place(&self.target), key(self)) == (place(&other.target), key(other))
    }

    /// Whether the rows that a job which it [continues](Self::continues) has written are its own too, or become so by themselves.
    #[must_use]
    pub fn has_rows_of(&self, other: &Self) -> bool {
        let columns =
            |job: &Self| Vec::from_iter(job.query.sources.iter().map(|source| source.schema.clone()));
        // A captured table that gains a column takes a new snapshot, in which all rows have changed.
        let gains_column = |(own, old): (&Table, &Table)| {
            own.connector == Connector::PostgresCdc
                && own.fields().iter().any(|new| !old.fields().contains(new))
        };
        (&self.plan, columns(self)) == (&other.plan, columns(other))
            || (!self.is_stateful() && self.inputs().zip(other.inputs()).all(gains_column))
    }

    /// Whether it can write all of its rows again from its state: each is a group of an aggregate, and replaces the row of its key.
    #[must_use]
    pub fn can_restate(&self) -> bool {
        let is_passed = |step: &LogicalPlan| is_projection(step) || matches!(step, LogicalPlan::Filter(_));
        matches!(first_step(&self.query.plan, is_passed), LogicalPlan::Aggregate(_))
            && self.query.layout.first().is_some_and(|top| !top.contains("window aggregate"))
            && self.key != Key::None
            && self.target.envelope().is_none()
    }

    /// Whether its result can depend on the order of its records, so that none can be added later.
    ///
    /// # Errors
    /// If a plan is inconsistent.
    pub fn depends_on_order(&self) -> Result<bool> {
        let keeps_latest = self.key != Key::None || self.target.connector == Connector::UpsertKafka;
        Ok((keeps_latest && !self.query.is_updating) || self.query.plan.exists(follows_order)?)
    }

    /// How it takes over from the same statement with narrower columns. `None` if the state or the rows of that would be wrong.
    ///
    /// # Errors
    /// If a plan is inconsistent.
    pub fn widening(&self, narrower: &Self) -> Result<Option<Widening>> {
        let (own, old) = (&self.query, &narrower.query);
        let changed = own.layout.iter().zip(&old.layout).filter(|(own, old)| own != old).count();
        let restates = inexact(&own.plan)? != inexact(&old.plan)?;
        let names_fields =
            [Format::Json, Format::JsonSchema, Format::Avro].contains(&self.target.value.format);
        let is_possible = own.layout.len() == old.layout.len()
            && own.count_texts(|_| true)? <= old.count_texts(|_| true)?
            && own.dataflow.count_convertible(&old.dataflow) == changed
            && (!restates || (self.can_restate() && unrestated(&own.plan)? == unrestated(&old.plan)?))
            && (names_fields || self.target.fields() == narrower.target.fields())
            && self.target.key_fields() == narrower.target.key_fields();
        Ok(is_possible.then_some(Widening { converts: changed > 0, restates }))
    }
}

fn follows_order(plan: &LogicalPlan) -> datafusion_common::Result<bool> {
    if let LogicalPlan::Aggregate(aggregate) = plan {
        let is_ordered = |part: &Expr| {
            Ok(matches!(part, Expr::AggregateFunction(call) if ORDERED.contains(&call.func.name())))
        };
        return aggregate.aggr_expr.iter().try_fold(false, |any, call| Ok(any || call.exists(is_ordered)?));
    }
    let Some(Step { action, input, expressions, .. }) = Step::of(plan) else { return Ok(false) };
    let is_time =
        |key: &Expr| key.get_type(input.schema()).is_ok_and(|of| matches!(of, DataType::Timestamp(..)));
    Ok(match action {
        Action::Rank { order, .. } => {
            order.is_empty() || expressions.iter().rev().take(order.len()).any(is_time)
        }
        Action::Versions | Action::Over { .. } | Action::Match(..) => true,
        Action::Watermark
        | Action::Windows(_)
        | Action::Session(_)
        | Action::Unnest
        | Action::OuterUnnest
        | Action::CurrentWatermark => false,
    })
}

const fn is_projection(step: &LogicalPlan) -> bool {
    matches!(step, LogicalPlan::Projection(_) | LogicalPlan::SubqueryAlias(_))
}

fn first_step(mut plan: &LogicalPlan, is_passed: impl Fn(&LogicalPlan) -> bool) -> &LogicalPlan {
    while is_passed(plan) {
        plan = plan.inputs()[0];
    }
    plan
}

/// The inexact calls whose results are in the state, or have decided which rows exist. An average is stored as a sum and a count.
fn unrestated(plan: &LogicalPlan) -> Result<Vec<Computation>> {
    let top = first_step(plan, is_projection);
    let mut calls = calls_of(top)?;
    calls.retain(|call| !call.is_exact() && call.name != "AVG");
    for input in top.inputs() {
        calls.extend(inexact(input)?);
    }
    Ok(calls)
}

/// The calls of a plan whose results can depend on the types of numbers.
fn inexact(plan: &LogicalPlan) -> Result<Vec<Computation>> {
    Ok(computations(plan)?.into_iter().filter(|call| !call.is_exact()).collect())
}

impl Computation {
    fn is_exact(&self) -> bool {
        let target =
            self.name.split_once("CAST AS ").and_then(|(_, name)| crate::parser::parse_name(name).ok());
        EXACT.contains(&&*self.name) || target.is_some_and(|of| of.is_numeric())
    }
}

fn computations(plan: &LogicalPlan) -> Result<Vec<Computation>> {
    let mut calls = calls_of(plan)?;
    for input in plan.inputs() {
        calls.extend(computations(input)?);
    }
    Ok(calls)
}

/// Those of one step.
#[expect(clippy::wildcard_enum_match_arm, reason = "other expressions only compare or choose")]
fn calls_of(step: &LogicalPlan) -> Result<Vec<Computation>> {
    let (schema, mut calls) = (merge_schema(&step.inputs()), Vec::new());
    let mut visit = |part: &Expr| {
        let (name, arguments) = match part {
            Expr::ScalarFunction(call) => (call.name(), &call.args),
            Expr::AggregateFunction(call) => (call.func.name(), &call.params.args),
            _ => return Ok(TreeNodeRecursion::Continue),
        };
        if !NEUTRAL.contains(&name) && !name.starts_with("FIELD `") {
            let arguments = arguments.iter().map(|one| one.get_type(&schema)).collect::<Result<_, _>>()?;
            calls.push(Computation { name: name.to_owned(), arguments });
        }
        Ok(TreeNodeRecursion::Continue)
    };
    step.apply_expressions(|expression| expression.apply(&mut visit))?;
    Ok(calls)
}
