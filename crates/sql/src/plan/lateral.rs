//! Plans a `LATERAL` subquery as the right input of a join. Its `ORDER BY … LIMIT` becomes a Top-N for each outer key.

use super::Planner;
use super::expression::start;
use super::scope::Input;
use super::select::{body, name_columns, reject_clauses};
use crate::{Error, Result};
use datafusion_expr::LogicalPlan;
use datafusion_sql::sqlparser::ast::{
    BinaryOperator, Expr, GroupByExpr, Ident, LimitClause, OrderByKind, Query, SelectItem, WindowSpec,
};

const USAGE: &str = "this LATERAL subquery is not supported: expected SELECT … FROM … WHERE inner = outer [ORDER BY … LIMIT n], without aggregates";

pub(super) fn binary(left: Expr, op: BinaryOperator, right: Expr) -> Expr {
    Expr::BinaryOp { left: Box::new(left), op, right: Box::new(right) }
}

pub(super) fn all_of(parts: impl IntoIterator<Item = Expr>) -> Option<Expr> {
    parts.into_iter().reduce(|left, right| binary(left, BinaryOperator::And, right))
}

/// Adds the parts of a condition that `AND` connects.
pub(super) fn split(condition: Expr, parts: &mut Vec<Expr>) {
    let mut open = vec![condition];
    while let Some(next) = open.pop() {
        if let Expr::BinaryOp { left, op: BinaryOperator::And, right } = next {
            open.extend([*right, *left]);
        } else {
            parts.push(next);
        }
    }
}

impl Planner<'_> {
    /// The rows for all outer rows. Their last columns are hidden, and have to equal the returned outer expressions.
    pub(super) fn lateral(&mut self, mut query: Query) -> Result<(Input, Vec<Expr>)> {
        reject_clauses(&mut query)?;
        let (order, limit, has_with) =
            (query.order_by.take(), query.limit_clause.take(), query.with.is_some());
        let select = body(&mut query)?;
        let has_groups = !matches!(&select.group_by, GroupByExpr::Expressions(keys, _) if keys.is_empty());
        if has_with || has_groups || select.having.is_some() || select.distinct.is_some() {
            return Err(Error::new(USAGE));
        }
        let (mut input, mut parts) = (self.from(std::mem::take(&mut select.from))?, Vec::new());
        select.selection.take().into_iter().for_each(|condition| split(condition, &mut parts));
        let mut is_inner = |part: &Expr| self.expressions(vec![part.clone()], &input).is_ok();
        select.selection = all_of(parts.extract_if(.., |part| is_inner(part)));
        let correlate = |part: Expr| {
            let Expr::BinaryOp { left, op: BinaryOperator::Eq, right } = part else {
                return Err(Error::new(USAGE).at(start(&part)));
            };
            Ok(if is_inner(&left) { (*left, *right) } else { (*right, *left) })
        };
        let (inner, outer): (Vec<_>, Vec<_>) = parts.into_iter().map(correlate).collect::<Result<_>>()?;
        self.apply_filter(select, &mut input)?;
        let items = name_columns(std::mem::take(&mut select.projection), &input)?;
        match (order.map(|order| order.kind), limit) {
            (_, None) => {}
            (
                Some(OrderByKind::Expressions(mut order_by)),
                Some(LimitClause::LimitOffset { limit: Some(limit), offset: None, .. }),
            ) => {
                for key in &mut order_by {
                    let is_named = |(number, (_, alias)): &(usize, &(Expr, Ident))| {
                        [number.to_string(), alias.value.clone(), alias.to_string()]
                            .contains(&key.expr.to_string())
                    };
                    key.expr =
                        (1..).zip(&items).find(is_named).map_or(&key.expr, |(_, (item, _))| item).clone();
                }
                let window = WindowSpec {
                    window_name: None,
                    partition_by: inner.clone(),
                    order_by,
                    window_frame: None,
                };
                let is_kept = binary(self.rank(&window, &mut input)?, BinaryOperator::LtEq, limit);
                self.limit_ranks(&is_kept, &mut input)?;
                select.selection = Some(is_kept);
                self.apply_filter(select, &mut input)?;
            }
            (_, Some(_)) => return Err(Error::new(USAGE)),
        }
        let (width, keys) =
            (items.len(), inner.into_iter().zip((0..).map(|at| Ident::new(format!("$lateral{at}")))));
        let plan = self.project(
            items
                .into_iter()
                .chain(keys)
                .map(|(expr, alias)| SelectItem::ExprWithAlias { expr, alias })
                .collect(),
            &input,
        )?;
        if matches!(plan.inputs()[..], [LogicalPlan::Aggregate(_)]) {
            return Err(Error::new(USAGE));
        }
        let mut rows = Input::derived(plan, None);
        rows.columns[width..].iter_mut().for_each(|column| column.is_hidden = true);
        Ok((rows, outer))
    }
}
