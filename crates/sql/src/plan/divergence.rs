//! The steps of a plan for which Flink can give other rows.

use super::step::{Action, Step};
use crate::{Result, types};
use dataflow::Zone;
use datafusion_common::tree_node::TreeNode as _;
use datafusion_expr::utils::split_conjunction;
use datafusion_expr::{Expr, ExprSchemable as _, LogicalPlan};

/// Two instants at which a zone with daylight saving time has different offsets.
const JANUARY_AND_JULY: [i64; 2] = [1_767_225_600_000, 1_782_864_000_000];
const WINDOWS: &str = "Flink can lose rows of windows whose step does not divide the offset of the time zone";
const NULL_KEYS: &str = "Flink joins NULL with the NULL key of a versioned view, unless that reads only rows whose key IS NOT NULL";

pub(super) fn of(plan: &LogicalPlan, zone: Zone) -> Result<Vec<&'static str>> {
    let [offset, in_july] = JANUARY_AND_JULY.map(|instant| zone.to_local(instant) - instant);
    // Without daylight saving time, Flink flushes its buffered rows at the ends of windows in UTC.
    let is_misaligned = |step: &Step| {
        let Action::Windows(windows) = step.action else { return false };
        let time = step.expressions[0].get_type(step.input.schema().as_ref());
        time.is_ok_and(|time| types::has_instant(&time)) && offset == in_july && offset % windows.step != 0
    };
    let has_null_keys = |step: &Step| {
        step.action == Action::Versions && step.expressions.iter().any(|key| may_be_null(key, &step.input))
    };
    let has = |test: &dyn Fn(&Step) -> bool| plan.exists(|node| Ok(Step::of(node).is_some_and(test)));
    let all = [has(&is_misaligned)?.then_some(WINDOWS), has(&has_null_keys)?.then_some(NULL_KEYS)];
    Ok(all.into_iter().flatten().collect())
}

fn may_be_null(key: &Expr, input: &LogicalPlan) -> bool {
    let condition = Expr::Not(Box::new(key.clone().is_null()));
    let is_filtered = input.exists(|node| {
        Ok(matches!(node, LogicalPlan::Filter(filter) if split_conjunction(&filter.predicate).contains(&&condition)))
    });
    key.nullable(input.schema().as_ref()).unwrap_or(true) && !is_filtered.unwrap_or_default()
}
