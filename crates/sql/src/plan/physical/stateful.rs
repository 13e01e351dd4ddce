//! Builds the operators that have state. Below each is a projection of what it needs, and one that drops late rows.

use super::{Builder, Needs, Reading, compile, nullable};
use crate::catalog::Mode;
use crate::functions::conjunction;
use crate::plan::calls;
use crate::plan::join::{Condition, Timing};
use crate::plan::properties::{Properties, Role, column_of, zone_of};
use crate::plan::step::Step;
use crate::{Error, Result};
use arrow::compute::SortOptions;
use arrow::datatypes::{DataType, Field, Schema, SchemaRef};
use dataflow::{
    Aggregate, Edge, Expiry, First, Function, Join, JoinKind, JoinShape, NodeId, Operator, Rank, Ranking,
    Session, Stateful, Stateless, Temporal, Timeline, Zone,
};

use datafusion_expr::{Expr, ExprSchemable as _, JoinType, LogicalPlan};
use std::sync::Arc;

/// The most rows per partition that `ROW_NUMBER()` keeps up to date.
const RANK_MAX: usize = 10_000;
/// A window is closed when the watermark reaches its last millisecond.
const CLOSED: i64 = -1;
/// An event time is late when the watermark has passed it.
pub(super) const PASSED: i64 = 1;

/// An input of an operator with state.
pub(super) struct Feed<'a> {
    plan: &'a LogicalPlan,
    columns: Vec<Expr>,
    /// A column of the plan, and what is added to it to find late rows.
    late: Option<(usize, i64)>,
}

impl<'a> Feed<'a> {
    /// Some expressions, and then all columns of the plan.
    pub(super) fn with_all(plan: &'a LogicalPlan, first: Vec<Expr>, late: Option<(usize, i64)>) -> Self {
        Self {
            plan,
            columns: first.into_iter().chain(plan.schema().columns().into_iter().map(Expr::Column)).collect(),
            late,
        }
    }

    pub(super) fn schema(&self) -> Result<SchemaRef> {
        let field = |column: &Expr| Ok(Field::new("", column.get_type(self.plan.schema())?, true));
        Ok(Arc::new(Schema::new(self.columns.iter().map(field).collect::<Result<Vec<_>>>()?)))
    }
}

impl Builder {
    /// The number of the next operator, whose layout it records.
    pub(super) fn number(&mut self, kind: &str, feeds: &[&Feed<'_>]) -> Result<u16> {
        let types = |feed: &&Feed<'_>| {
            Ok(feed
                .schema()?
                .fields()
                .iter()
                .map(|field| crate::types::name(field.data_type()))
                .collect::<Vec<_>>()
                .join(", "))
        };
        self.query
            .layout
            .push(format!("{kind} ({})", feeds.iter().map(types).collect::<Result<Vec<_>>>()?.join("; ")));
        self.numbered += 1;
        Ok(self.numbered)
    }

    pub(super) fn stateful(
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

    pub(super) fn feed(&mut self, feed: &Feed<'_>, to: Edge, needs: Needs) -> Result<()> {
        let mut parent = self.stateless(
            Stateless::Project(self.compile_all(&feed.columns, feed.plan)?, feed.schema()?),
            Some(to),
        );
        let is_window = matches!(feed.late, Some((_, CLOSED)));
        let timeline =
            if is_window { Properties::of(feed.plan, self.mode).timeline } else { Timeline::default() };
        if is_window && to.1 == 0 {
            self.query.dataflow.set_timeline(to.0, timeline);
        }
        let late = feed.late.filter(|_| !timeline.is_proctime);
        if let Some((column, plus)) = late {
            let node = self.query.dataflow.add(Operator::Stateless(Stateless::Late(column, plus)), parent);
            self.query.dataflow.set_timeline(node, timeline);
            parent = Some(Edge(node, 0));
        }
        self.add(
            feed.plan,
            parent,
            Needs { is_timed: needs.is_timed || late.is_some(), is_below_state: true, ..needs },
        )
    }

    /// The position of the window's end among some keys, and in the input.
    fn window_of(&self, keys: &[Expr], input: &LogicalPlan) -> Option<(usize, usize)> {
        let key = Properties::of(input, self.mode).project(keys, input.schema()).window_end()?;
        Some((key, column_of(&keys[key], input.schema())?))
    }

    pub(super) fn aggregate(
        &mut self,
        plan: &LogicalPlan,
        node: &datafusion_expr::Aggregate,
        parent: Option<Edge>,
        needs: Needs,
    ) -> Result<()> {
        let has_deletions = Properties::of(&node.input, self.mode).is_updating;
        let (calls, arguments) = calls::of(node)?;
        let is_refused = |call: &dataflow::Call| {
            call.is_distinct && [Function::First, Function::Last].contains(&call.function)
        };
        if let Some(Expr::AggregateFunction(call)) =
            calls.iter().position(is_refused).map(|at| node.aggr_expr[at].clone().unalias())
        {
            return Err(Error::unsupported(format!("{} with DISTINCT", call.func.name())));
        }
        let columns = [node.group_expr.clone(), arguments].concat();
        let window = self.window_of(&node.group_expr, &node.input);
        self.query.is_unbounded |=
            window.is_none() && (!node.group_expr.is_empty() || calls.iter().any(|call| call.is_distinct));
        let feed = Feed { plan: &node.input, columns, late: window.map(|(_, end)| (end, CLOSED)) };
        let schemas = (&*feed.schema()?, nullable(plan.schema()));
        let names: Vec<_> = calls
            .iter()
            .map(|call| format!(" {:?}{}", call.function, if call.is_distinct { " distinct" } else { "" }))
            .collect();
        let kind = format!("{}aggregate{}", variant(window.is_some(), has_deletions), names.concat());
        let operator = Aggregate::new(
            self.number(&kind, &[&feed])?,
            &calls,
            schemas,
            has_deletions,
            window.map(|(key, _)| key),
        )?;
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
        let time = &step.expressions[key_count];
        self.require_appends(&step.input, "SESSION")?;
        let is_proctime = self.is_proctime(&step.input, time, "a window")?;
        let feed = Feed::with_all(&step.input, step.expressions.clone(), None);
        let mut operator = Session::new(
            self.number("session", &[&feed])?,
            gap,
            key_count,
            &*feed.schema()?,
            nullable(plan.schema()),
        )?;
        operator.zone = zone_of(time, step.input.schema());
        let node = self.stateful(plan, operator, parent, needs);
        self.query.dataflow.set_timeline(node, Timeline { is_proctime, ..Timeline::default() });
        self.feed(&feed, Edge(node, 0), Needs { is_timed: needs.is_timed || !is_proctime, ..needs })
    }

    fn first(&mut self, plan: &LogicalPlan, step: &Step, parent: Option<Edge>, needs: Needs) -> Result<()> {
        let key_count = step.expressions.len() - 1;
        let time = column_of(&step.expressions[key_count], step.input.schema()).unwrap_or_default();
        self.query.is_unbounded |= key_count > 0;
        let feed = Feed::with_all(&step.input, step.expressions.clone(), Some((time, PASSED)));
        let operator = First::new(
            self.number("first", &[&feed])?,
            key_count,
            &*feed.schema()?,
            nullable(plan.schema()),
        )?;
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
                "a LIMIT, or the WHERE of a query around ROW_NUMBER(), has to keep at most the first {RANK_MAX} rows"
            )));
        }
        let (input, key_count) =
            (Properties::of(&step.input, self.mode), step.expressions.len() - order.len());
        if self.mode == Mode::Follow && input.keeps_earliest(step) {
            return self.first(plan, step, parent, needs);
        }
        let (keys, sort_keys) = step.expressions.split_at(key_count);
        let (window, roles) = (
            self.window_of(keys, &step.input).filter(|_| !input.is_updating),
            input.project(sort_keys, step.input.schema()).roles,
        );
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
        let kind = format!(
            "{}rank by {key_count} keys and {sorted} sort keys",
            variant(window.is_some(), input.is_updating)
        );
        let operator =
            Rank::new(self.number(&kind, &[&feed])?, ranking, &*feed.schema()?, nullable(plan.schema()))?;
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
            Timing::Interval(..) | Timing::Temporal(_) | Timing::Unbounded => None,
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
        let retracts = left.is_updating && matches!(timing, Timing::Temporal(_));
        let number = self.number(
            &format!("{}{:?} join by {} keys, {timing:?}", variant(false, retracts), shape.kind, keys.len()),
            &[&feeds[0], &feeds[1]],
        )?;
        let is_by_time = matches!(timing, Timing::Interval(..) | Timing::Temporal(Some(_)));
        let needs = Needs {
            is_timed: needs.is_timed || is_by_time,
            is_joined_by_time: needs.is_joined_by_time || is_by_time,
            ..needs
        };
        let mut right_needs = needs;
        let node = if let Timing::Temporal(times) = timing {
            if keys.is_empty() {
                return Err(Error::new("FOR SYSTEM_TIME AS OF needs an equality in ON"));
            }
            self.query.is_unbounded |= retracts;
            self.query.ignores_ttl |= retracts;
            let mut operator = Temporal::new(number, shape, times, retracts)?;
            operator.zone = times.map_or(Ok(Zone::UTC), |times| self.zone_of_versions(inputs, times))?;
            (right_needs.is_timed, right_needs.reading) =
                (times.is_some(), if times.is_some() { Reading::Versions } else { Reading::Lookup });
            self.stateful(plan, operator, parent, needs)
        } else {
            self.query.is_unbounded |= timing == Timing::Unbounded;
            self.stateful(plan, Join::new(number, shape, self.expiries(timing))?, parent, needs)
        };
        if let Timing::Interval(_, [least, most]) = timing {
            self.query
                .dataflow
                .hold_back(node, most.max(least.saturating_neg()).max(0).saturating_add(PASSED));
        }
        self.feed(&feeds[0], Edge(node, 0), needs)?;
        self.feed(&feeds[1], Edge(node, 1), right_needs)
    }

    /// Checks the event time of a temporal join's left input, and returns the zone in which the right one is local.
    fn zone_of_versions(&self, [left, right]: [&LogicalPlan; 2], times: [usize; 2]) -> Result<Zone> {
        self.is_proctime(
            left,
            &Expr::from(left.schema().qualified_field(times[0])),
            "FOR SYSTEM_TIME AS OF",
        )?;
        let is_local = matches!(right.schema().field(times[1]).data_type(), DataType::Timestamp(_, None));
        Ok(if is_local { kernels::zone::current() } else { Zone::UTC })
    }

    fn expiries(&self, timing: Timing) -> Option<[Expiry; 2]> {
        match timing {
            _ if self.mode != Mode::Follow => Some([Expiry::AtEnd; 2]),
            Timing::Window(ends) => Some(ends.map(Expiry::WithWindow)),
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

fn variant(is_windowed: bool, has_deletions: bool) -> String {
    [if has_deletions { "retracting " } else { "" }, if is_windowed { "window " } else { "" }].concat()
}
