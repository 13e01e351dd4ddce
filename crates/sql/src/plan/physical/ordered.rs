//! Builds the operators that process rows in the order of time: `ORDER BY`, `OVER` and `MATCH_RECOGNIZE`.

use super::stateful::{Feed, PASSED};
use super::{Builder, Needs, compile, nullable};
use crate::catalog::Mode;
use crate::plan::properties::{Properties, Role, column_of};
use crate::plan::step::{Action, Define, Step};
use crate::{Error, Result};
use arrow::compute::SortOptions;
use dataflow::pattern::{Condition, Matcher};
use dataflow::{Edge, Frame, Over, OverShape, Timeline};
use datafusion_common::DFSchema;
use datafusion_expr::{LogicalPlan, Sort};
use std::sync::Arc;

impl Builder {
    pub(super) fn sort_by_time(
        &mut self,
        Sort { expr: keys, input, .. }: &Sort,
        parent: Option<Edge>,
        needs: Needs,
    ) -> Result<()> {
        if !keys[0].asc || self.is_proctime(input, &keys[0].expr, "").is_err() {
            return Err(Error::new(
                "ORDER BY in a job or a query that follows its input needs a LIMIT, or has to begin with the ascending event time",
            ));
        }
        let order = keys[1..].iter().map(|key| (!key.asc, key.nulls_first)).collect();
        let action = Action::Over { order, frame: Frame::Rows(None), calls: Vec::new() };
        let expressions = keys.iter().map(|key| key.expr.clone()).collect();
        self.add(&Step::plan(action, (LogicalPlan::clone(input), expressions), Vec::new())?, parent, needs)
    }

    pub(super) fn over(
        &mut self,
        plan: &LogicalPlan,
        step: &Step,
        parent: Option<Edge>,
        needs: Needs,
    ) -> Result<()> {
        let Action::Over { order, frame, calls } = step.action.clone() else {
            unreachable!("the caller has matched it")
        };
        let (key_count, user) = (
            step.expressions.len() - calls.len() - order.len() - 1,
            if calls.is_empty() { "ORDER BY" } else { "OVER" },
        );
        let time = &step.expressions[key_count];
        self.require_appends(&step.input, user)?;
        let is_proctime = self.is_proctime(&step.input, time, user)?;
        // As in Flink, rows that arrive in the same millisecond are no peers in an unbounded frame.
        let by_arrival = Properties::of(&step.input, self.mode)
            .project(std::slice::from_ref(time), step.input.schema())
            .roles
            == [Some(Role::Proctime)];
        let frame = if by_arrival && frame == Frame::Range(None) { Frame::Rows(None) } else { frame };
        let late = column_of(time, step.input.schema()).filter(|_| !is_proctime && self.mode == Mode::Follow);
        let feed = Feed::with_all(&step.input, step.expressions.clone(), late.zip(Some(PASSED)));
        let number = self.number(&format!("over {key_count} keys, {frame:?}, {calls:?}"), &[&feed])?;
        self.query.is_unbounded |= key_count > 0 && !matches!(frame, Frame::Range(Some(_)));
        self.query.ignores_ttl |= matches!(frame, Frame::Rows(Some(_)));
        let order = order
            .into_iter()
            .map(|(descending, nulls_first)| SortOptions { descending, nulls_first })
            .collect();
        let shape = OverShape {
            key_count,
            order,
            frame,
            calls,
            input: feed.schema()?,
            output: nullable(plan.schema()),
        };
        let delay = shape.delay();
        self.query.awaits_ties |= delay > 0 && !is_proctime;
        let node = self.stateful(plan, Over::new(number, shape)?, parent, needs);
        self.query.dataflow.set_timeline(node, Timeline { is_proctime, ..Timeline::default() });
        self.query.dataflow.hold_back(node, delay);
        self.feed(&feed, Edge(node, 0), needs)
    }

    pub(super) fn pattern(
        &mut self,
        plan: &LogicalPlan,
        step: &Step,
        parent: Option<Edge>,
        needs: Needs,
    ) -> Result<()> {
        let Action::Match(pattern, defines) = &step.action else { unreachable!("the caller has matched it") };
        let (key_count, output) =
            (step.expressions.len() - pattern.registers.len() - 1, nullable(plan.schema()));
        let is_proctime = self.is_proctime(&step.input, &step.expressions[key_count], "MATCH_RECOGNIZE")?;
        let registers = output.project(&Vec::from_iter(step.width()..output.fields().len()))?;
        let condition = |define: &Define| match define {
            Define::OfRow(register) => Ok(Condition::OfRow(*register)),
            Define::OfRun(predicate) => {
                let is_used = |at: &usize| {
                    predicate.column_refs().iter().any(|column| column.name == *registers.field(*at).name())
                };
                let used: Vec<_> = (0..registers.fields().len()).filter(is_used).collect();
                let schema = Arc::new(registers.project(&used)?);
                Ok(Condition::OfRun(compile(predicate, &DFSchema::try_from(schema.clone())?)?, used, schema))
            }
        };
        let conditions = defines.iter().map(condition).collect::<Result<_>>()?;
        let feed = Feed::with_all(&step.input, step.expressions.clone(), None);
        let number = self.number(&format!("pattern {:?}", pattern.registers), &[&feed])?;
        let node = self.stateful(
            plan,
            Matcher::new(number, pattern.clone(), conditions, &feed.schema()?, output)?,
            parent,
            needs,
        );
        self.query.is_unbounded |= key_count > 0 && pattern.within.is_none();
        self.query.dataflow.set_timeline(node, Timeline { is_proctime, ..Timeline::default() });
        // A match can wait for an earlier run to time out, unless all runs have the same length.
        let can_overtake = pattern.variables.iter().any(|variable| variable.min < variable.max);
        self.query.dataflow.hold_back(node, pattern.within.filter(|_| can_overtake).unwrap_or(0));
        self.feed(&feed, Edge(node, 0), needs)
    }
}
