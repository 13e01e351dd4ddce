//! Finds the primary keys to which a filter restricts an upsert table.

use super::compile;
use crate::functions::conjuncts;
use crate::plan::properties::{column_of, table};
use crate::plan::step::{Action, Step};
use crate::{Connector, Format, Table};
use arrow::array::{RecordBatch, RecordBatchOptions};
use arrow::datatypes::{DataType, Schema};
use datafusion_common::{DFSchema, ScalarValue};
use datafusion_expr::{BinaryExpr, Expr, Filter, LogicalPlan, Operator};
use std::sync::Arc;

/// The most keys of one lookup.
const KEYS_MAX: usize = 100;

/// One row for each key, with the columns of the primary key. No row with another key passes the filter.
pub(super) fn keys(filter: &Filter) -> Option<RecordBatch> {
    let (table, origins) = origins(&filter.input)?;
    if table.connector != Connector::UpsertKafka
        || table.record_key.encoding.format != Format::Json
        || !table.record_key.prefix.is_empty()
    {
        return None;
    }
    let (conditions, mut keys) = (conjuncts(&filter.predicate), vec![Vec::new()]);
    for name in &table.key {
        let is_column = |expression: &Expr| {
            column_of(expression, filter.input.schema()).is_some_and(|at| origins[at] == Some(name.as_str()))
        };
        let values = conditions.iter().find_map(|condition| allowed(condition, &is_column))?;
        if keys.len() * values.len() > KEYS_MAX {
            return None;
        }
        let longer = |key: &Vec<ScalarValue>| {
            values.iter().map(|value| [&key[..], std::slice::from_ref(value)].concat()).collect::<Vec<_>>()
        };
        keys = keys.iter().flat_map(longer).collect();
    }
    let column = |(at, name): (usize, &String)| {
        let values = ScalarValue::iter_to_array(keys.iter().map(|key| key[at].clone())).ok()?;
        has_one_spelling(values.data_type()).then_some((name.clone(), values))
    };
    RecordBatch::try_from_iter(table.key.iter().enumerate().map(column).collect::<Option<Vec<_>>>()?).ok()
}

/// Whether equal values are the same JSON, whatever library has written it.
fn has_one_spelling(data_type: &DataType) -> bool {
    data_type.is_integer()
        || matches!(
            data_type,
            DataType::Utf8 | DataType::Boolean | DataType::Date32 | DataType::Timestamp(..)
        )
}

/// The table whose rows a plan has, and for each column the one of the table that it equals.
fn origins(plan: &LogicalPlan) -> Option<(&Table, Vec<Option<&str>>)> {
    match (plan, Step::of(plan)) {
        (_, Some(step)) if step.action == Action::Watermark => origins(&step.input),
        (LogicalPlan::TableScan(scan), _) => Some((
            table(scan)?,
            plan.schema().fields().iter().map(|field| Some(field.name().as_str())).collect(),
        )),
        (LogicalPlan::SubqueryAlias(alias), _) => origins(&alias.input),
        (LogicalPlan::Filter(filter), _) => origins(&filter.input),
        (LogicalPlan::Projection(projection), _) => {
            let (table, below) = origins(&projection.input)?;
            let origin = |expression| below[column_of(expression, projection.input.schema())?];
            Some((table, projection.expr.iter().map(origin).collect()))
        }
        _ => None,
    }
}

/// The values that a condition allows for a column.
fn allowed(condition: &Expr, is_column: &impl Fn(&Expr) -> bool) -> Option<Vec<ScalarValue>> {
    if let Expr::InList(list) = condition {
        return (!list.negated && is_column(&list.expr)).then(|| list.list.iter().map(constant).collect())?;
    }
    let Expr::BinaryExpr(BinaryExpr { left, op, right }) = condition else { return None };
    if *op == Operator::Or {
        return Some([allowed(left, is_column)?, allowed(right, is_column)?].concat());
    }
    let (_, value) = [(left, right), (right, left)].into_iter().find(|(column, _)| is_column(column))?;
    (*op == Operator::Eq).then(|| constant(value).map(|value| vec![value]))?
}

fn constant(expression: &Expr) -> Option<ScalarValue> {
    let options = RecordBatchOptions::new().with_row_count(Some(1));
    let row = RecordBatch::try_new_with_options(Arc::new(Schema::empty()), Vec::new(), &options).ok()?;
    let values = compile(expression, &DFSchema::empty()).ok()?.evaluate(&row).ok()?.into_array(1).ok()?;
    ScalarValue::try_from_array(&values, 0).ok()
}
