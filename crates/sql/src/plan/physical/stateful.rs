//! Builds the operators that have state. Below each is a projection of what it needs, and one that drops late rows.

use super::{Builder, Needs, Reading, compile, nullable};
use crate::functions::{aggregate, conjunction};
use crate::plan::join::{Condition, Timing};
use crate::plan::properties::{Properties, Role, column_of};
use crate::plan::step::Step;
use crate::session::Mode;
use crate::{Error, Result};
use arrow::compute::SortOptions;
use arrow::datatypes::{Field, Schema, SchemaRef};
use dataflow::{
    Aggregate, Call, Edge, Expiry, First, Join, JoinKind, JoinShape, NodeId, Operator, Rank, Ranking,
    Session, Stateful, Stateless, Temporal,
};
use datafusion_common::ScalarValue;
use datafusion_expr::{Expr, ExprSchemable as _, JoinType, LogicalPlan, lit, when};
use std::sync::Arc;

/// The most rows per partition that `ROW_NUMBER()` keeps up to date.
const RANK_MAX: usize = 10_000;
/// A window is closed when the watermark reaches its last millisecond.
const CLOSED: i64 = -1;
/// An event time is late when the watermark has passed it.
const PASSED: i64 = 1;

/// An input of an operator with state.
struct Feed<'a> {
    plan: &'a LogicalPlan,
    columns: Vec<Expr>,
    /// A column of the plan, and what is added to it to find late rows.
    late: Option<(usize, i64)>,
}

impl<'a> Feed<'a> {
    /// Some expressions, and then all columns of the plan.
    fn with_all(plan: &'a LogicalPlan, first: Vec<Expr>, late: Option<(usize, i64)>) -> Self {
        Self {
            plan,
            columns: first.into_iter().chain(plan.schema().columns().into_iter().map(Expr::Column)).collect(),
            late,
        }
    }

    fn schema(&self) -> Result<SchemaRef> {
        let field = |column: &Expr| Ok(Field::new("", column.get_type(self.plan.schema())?, true));
        Ok(Arc::new(Schema::new(self.columns.iter().map(field).collect::<Result<Vec<_>>>()?)))
    }
}

impl Builder {
    fn next_number(&mut self) -> u16 {
        self.numbered += 1;
        self.numbered
    }

    fn stateful(
        &mut self,
        plan: &LogicalPlan,
        operator: impl Stateful + 'static,
        parent: Option<Edge>,
        needs: Needs,
    ) -> NodeId {
        if !needs.is_below_state && self.mode == Mode::Follow {
            self.query.stateful.push(plan.display_indent_schema().to_string());
        }
        self.query.dataflow.add(Operator::Stateful(Box::new(operator)), parent)
    }

    fn feed(&mut self, feed: &Feed<'_>, to: Edge, needs: Needs) -> Result<()> {
        let mut parent = self.stateless(
            Stateless::Project(self.compile_all(&feed.columns, feed.plan)?, feed.schema()?),
            Some(to),
        );
        if let Some((column, plus)) = feed.late {
            parent = self.stateless(Stateless::Late(column, plus), parent);
        }
        self.add(
            feed.plan,
            parent,
            Needs { is_timed: needs.is_timed || feed.late.is_some(), is_below_state: true, ..needs },
        )
    }

    /// The position of the window's end among some keys, and in the input.
    fn window_of(&self, keys: &[Expr], input: &LogicalPlan) -> Option<(usize, usize)> {
        let key = Properties::of(input, self.mode).project(keys, input.schema()).window_end()?;
        Some((key, column_of(&keys[key], input.schema())?))
    }

    /// `FILTER` makes an argument NULL.
    pub(super) fn aggregate(
        &mut self,
        plan: &LogicalPlan,
        node: &datafusion_expr::Aggregate,
        parent: Option<Edge>,
        needs: Needs,
    ) -> Result<()> {
        let has_deletions = Properties::of(&node.input, self.mode).is_updating;
        let (mut columns, mut calls) = (node.group_expr.clone(), Vec::new());
        for expression in &node.aggr_expr {
            let Expr::AggregateFunction(call) = expression.clone().unalias() else {
                return Err(Error::unsupported(expression));
            };
            let function =
                aggregate::named(call.func.name()).ok_or_else(|| Error::unsupported(expression))?;
            if !function.retracts() && (has_deletions || call.params.distinct) {
                return Err(Error::unsupported(format!(
                    "{} with DISTINCT or of an updating input",
                    call.func.name()
                )));
            }
            let argument = call.params.args[0].clone();
            let null = lit(ScalarValue::try_from(argument.get_type(node.input.schema())?)?);
            columns.push(match call.params.filter {
                Some(filter) => when(*filter, argument).otherwise(null)?,
                None => argument,
            });
            calls.push(Call { function, is_distinct: call.params.distinct });
        }
        let window = self.window_of(&node.group_expr, &node.input);
        self.query.is_unbounded |=
            window.is_none() && (!node.group_expr.is_empty() || calls.iter().any(|call| call.is_distinct));
        let feed = Feed { plan: &node.input, columns, late: window.map(|(_, end)| (end, CLOSED)) };
        let schemas = (&*feed.schema()?, nullable(plan.schema()));
        let operator =
            Aggregate::new(self.next_number(), &calls, schemas, has_deletions, window.map(|(key, _)| key))?;
        let node = self.stateful(plan, operator, parent, needs);
        self.feed(&feed, Edge(node, 0), needs)
    }

    pub(super) fn session(
        &mut self,
        plan: &LogicalPlan,
        step: &Step,
        gap: i64,
        (parent, needs): (Option<Edge>, Needs),
    ) -> Result<()> {
        let key_count = step.expressions.len() - 1;
        let time = column_of(&step.expressions[key_count], step.input.schema()).unwrap_or_default();
        self.require_event_time(&step.input, time, "a window")?;
        let feed = Feed::with_all(&step.input, step.expressions.clone(), None);
        let operator =
            Session::new(self.next_number(), gap, key_count, &*feed.schema()?, nullable(plan.schema()))?;
        let node = self.stateful(plan, operator, parent, needs);
        self.feed(&feed, Edge(node, 0), Needs { is_timed: true, ..needs })
    }

    fn first(&mut self, plan: &LogicalPlan, step: &Step, parent: Option<Edge>, needs: Needs) -> Result<()> {
        let key_count = step.expressions.len() - 1;
        let time = column_of(&step.expressions[key_count], step.input.schema()).unwrap_or_default();
        self.query.is_unbounded |= key_count > 0;
        let feed = Feed::with_all(&step.input, step.expressions.clone(), Some((time, PASSED)));
        let operator = First::new(self.next_number(), key_count, &*feed.schema()?, nullable(plan.schema()))?;
        let node = self.stateful(plan, operator, parent, needs);
        self.feed(&feed, Edge(node, 0), needs)
    }

    pub(super) fn rank(
        &mut self,
        plan: &LogicalPlan,
        step: &Step,
        (order, limit): (&[(bool, bool)], Option<usize>),
        (parent, needs): (Option<Edge>, Needs),
    ) -> Result<()> {
        if self.mode == Mode::Follow && limit.is_none_or(|limit| limit > RANK_MAX) {
            return Err(Error::new(format!(
                "ROW_NUMBER() needs an outer query whose WHERE keeps at most the first {RANK_MAX} rows"
            )));
        }
        let (input, key_count) =
            (Properties::of(&step.input, self.mode), step.expressions.len() - order.len());
        if self.mode == Mode::Follow && input.keeps_earliest(step) {
            return self.first(plan, step, parent, needs);
        }
        let (keys, sort_keys) = step.expressions.split_at(key_count);
        let (window, roles) =
            (self.window_of(keys, &step.input), input.project(sort_keys, step.input.schema()).roles);
        // The order of arrival needs no key, and holds if the clock goes back.
        let sorted = if roles == [Some(Role::Proctime)] { 0 } else { order.len() };
        let ranking = Ranking {
            key_count,
            order: order[..sorted]
                .iter()
                .map(|&(descending, nulls_first)| SortOptions { descending, nulls_first })
                .collect(),
            limit: limit.unwrap_or(usize::MAX),
            prefers_later: matches!(
                (&roles[..], order),
                ([Some(Role::EventTime | Role::Proctime)], [(true, _)])
            ) || (order.is_empty() && input.is_updating),
            has_deletions: input.is_updating,
            window_end: window.map(|(key, _)| key),
        };
        self.query.is_unbounded |= window.is_none() && (key_count > 0 || input.is_updating);
        let feed = Feed::with_all(
            &step.input,
            step.expressions[..key_count + sorted].to_vec(),
            window.map(|(_, end)| (end, CLOSED)),
        );
        let operator = Rank::new(self.next_number(), ranking, &*feed.schema()?, nullable(plan.schema()))?;
        let node = self.stateful(plan, operator, parent, needs);
        self.feed(&feed, Edge(node, 0), needs)
    }

    pub(super) fn join(
        &mut self,
        plan: &LogicalPlan,
        node: &datafusion_expr::Join,
        parent: Option<Edge>,
        needs: Needs,
    ) -> Result<()> {
        let inputs = [&*node.left, &*node.right];
        let [left, right] = inputs.map(|input| Properties::of(input, self.mode));
        let Condition { keys, rest, timing } =
            Condition::of(node, [&left, &right]).by_version(inputs[1], &right)?;
        let late = |side: usize| match timing {
            _ if self.mode != Mode::Follow => None,
            Timing::Window(ends) => Some((ends[side], CLOSED)),
            Timing::Interval(times, _) => Some((times[side], PASSED)),
            Timing::Temporal(Some(times)) if side == 0 => Some((times[0], PASSED)),
            Timing::Temporal(_) | Timing::Unbounded => None,
        };
        let feeds = [0, 1].map(|side| {
            Feed::with_all(inputs[side], keys.iter().map(|key| key[side].clone()).collect(), late(side))
        });
        self.refuse_clock(&rest, plan)?;
        let both = node.left.schema().join(node.right.schema())?;
        let shape = JoinShape {
            kind: kind(node.join_type)?,
            key_count: keys.len(),
            inputs: [feeds[0].schema()?, feeds[1].schema()?],
            condition: conjunction(rest)?.map(|condition| compile(&condition, &both)).transpose()?,
        };
        let (number, mut right_needs) = (self.next_number(), needs);
        let node = if let Timing::Temporal(times) = timing {
            if keys.is_empty() || left.is_updating {
                return Err(Error::new(
                    "FOR SYSTEM_TIME AS OF needs an equality in ON, and a left input without updates",
                ));
            }
            times
                .map(|[time, _]| self.require_event_time(inputs[0], time, "FOR SYSTEM_TIME AS OF"))
                .transpose()?;
            (right_needs.is_timed, right_needs.reading) =
                (times.is_some(), if times.is_some() { Reading::Versions } else { Reading::Lookup });
            self.stateful(plan, Temporal::new(number, shape, times)?, parent, needs)
        } else {
            self.query.is_unbounded |= timing == Timing::Unbounded;
            self.stateful(plan, Join::new(number, shape, self.expiries(timing))?, parent, needs)
        };
        self.feed(&feeds[0], Edge(node, 0), needs)?;
        self.feed(&feeds[1], Edge(node, 1), right_needs)
    }

    fn expiries(&self, timing: Timing) -> Option<[Expiry; 2]> {
        match timing {
            _ if self.mode != Mode::Follow => Some([Expiry::AtEnd; 2]),
            Timing::Window(ends) => Some(ends.map(|end| Expiry::After(end, CLOSED))),
            Timing::Interval([left, right], [least, most]) => Some([
                Expiry::After(left, most.saturating_add(PASSED)),
                Expiry::After(right, PASSED.saturating_sub(least)),
            ]),
            Timing::Temporal(_) | Timing::Unbounded => None,
        }
    }
}

#[expect(clippy::wildcard_enum_match_arm, reason = "the planner makes no other joins")]
fn kind(kind: JoinType) -> Result<JoinKind> {
    Ok(match kind {
        JoinType::Inner => JoinKind::Inner,
        JoinType::Left => JoinKind::Left,
        JoinType::Right => JoinKind::Right,
        JoinType::Full => JoinKind::Full,
        JoinType::LeftSemi => JoinKind::Semi,
        JoinType::LeftAnti => JoinKind::Anti,
        other => return Err(Error::unsupported(other)),
    })
}
