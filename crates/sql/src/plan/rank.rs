//! Plans `ROW_NUMBER()`, and finds the limit that an outer `WHERE` gives it.

use super::Planner;
use super::scope::Input;
use super::step::{Action, Step};
use super::window::call_of;
use crate::functions::conjuncts;
use crate::{Error, Result};
use arrow::datatypes::{DataType, Field};
use datafusion_common::ScalarValue;
use datafusion_common::tree_node::TreeNode as _;
use datafusion_expr::{BinaryExpr, Expr, LogicalPlan, Operator};
use datafusion_sql::sqlparser::ast::{self, Spanned as _, WindowSpec, WindowType};

/// The window of a call of `ROW_NUMBER()`.
pub(super) fn window_of(expression: &ast::Expr) -> Option<&WindowSpec> {
    let ast::Expr::Function(ast::Function {
        over: Some(WindowType::WindowSpec(window)), filter: None, ..
    }) = expression
    else {
        return None;
    };
    (call_of(expression, "ROW_NUMBER")?.is_empty()
        && window.window_frame.is_none()
        && window.window_name.is_none())
    .then_some(window)
}

impl Planner<'_> {
    /// Appends a hidden column with the row number to the input, and returns it.
    pub(super) fn rank(&mut self, window: &WindowSpec, input: &mut Input) -> Result<ast::Expr> {
        if window.order_by.is_empty() {
            let span = window.partition_by.first().map(|key| key.span());
            return Err(Error::new("ROW_NUMBER() needs ORDER BY")
                .at(span.unwrap_or_else(datafusion_sql::sqlparser::tokenizer::Span::empty)));
        }

        let action = Action::Rank { order: window.order_by.iter().map(direction).collect(), limit: None };
        let keys = window.partition_by.iter().chain(window.order_by.iter().map(|key| &key.expr));
        let planned = self.expressions(keys.cloned().collect(), input)?;
        let number = Field::new(format!("$rank{}", input.columns.len()), DataType::Int64, true);
        input.plan = Step::plan(action, planned, vec![number])?;
        input.add_columns(true);
        Ok(input.columns[input.columns.len() - 1].reference())
    }

    /// Tells the `ROW_NUMBER()` calls in an input how many rows a condition keeps.
    pub(super) fn limit_ranks(&mut self, condition: &ast::Expr, input: &mut Input) -> Result<()> {
        let is_unlimited = |plan: &LogicalPlan| {
            Ok(matches!(Step::of(plan), Some(Step { action: Action::Rank { limit: None, .. }, .. })))
        };
        if !input.plan.exists(is_unlimited)? {
            return Ok(());
        }
        let (plan, condition) = self.condition(condition.clone(), input)?;
        for (column, limit) in conjuncts(&condition).iter().filter_map(upper_bound) {
            if let Some(limited) = with_limit(&input.plan, plan.schema().index_of_column(column)?, limit) {
                input.plan = limited;
            }
        }
        Ok(())
    }
}

/// A column and the highest value that a condition allows for it.
#[expect(clippy::wildcard_enum_match_arm, reason = "other operators give no bound")]
fn upper_bound(condition: &Expr) -> Option<(&datafusion_common::Column, usize)> {
    let Expr::BinaryExpr(BinaryExpr { left, op, right }) = condition else { return None };
    let (column, op, bound) = match left.try_as_col() {
        Some(column) => (column, *op, right),
        None => (right.try_as_col()?, op.swap()?, left),
    };
    let Some(ScalarValue::Int64(Some(bound))) = bound.as_literal() else { return None };
    let highest = match op {
        Operator::Eq | Operator::LtEq => *bound,
        Operator::Lt => bound.saturating_sub(1),
        _ => return None,
    };
    Some((column, usize::try_from(highest).unwrap_or(0)))
}

/// The plan in which the row number that becomes a column has a limit. `None` if it is no row number.
fn with_limit(plan: &LogicalPlan, column: usize, highest: usize) -> Option<LogicalPlan> {
    if let Some(step @ Step { action: Action::Rank { order, limit }, .. }) = Step::of(plan) {
        let mut limited = step.clone();
        limited.action =
            Action::Rank { order: order.clone(), limit: Some(highest.min(limit.unwrap_or(highest))) };
        return (column == step.width()).then(|| limited.into());
    }
    let column = if let LogicalPlan::Projection(projection) = plan {
        super::properties::column_of(&projection.expr[column], projection.input.schema())?
    } else {
        matches!(plan, LogicalPlan::SubqueryAlias(_) | LogicalPlan::Filter(_)).then_some(column)?
    };
    plan.with_new_exprs(plan.expressions(), vec![with_limit(plan.inputs()[0], column, highest)?]).ok()
}

/// Whether a sort key is descending, and whether NULL comes first.
pub(super) fn direction(key: &ast::OrderByExpr) -> (bool, bool) {
    let is_descending = key.options.to_string().contains("DESC");
    (is_descending, key.options.nulls_first.unwrap_or(!is_descending))
}
