//! Finds the `ROW` types that a query uses as a whole. A field that such a type lacks changes the result, whereas a query
//! that only takes named fields from a row loses nothing.
//!
//! A column keeps its type while it is only passed on, so types stand in for the lineage of columns. Two columns with equal
//! types count as one.

use crate::Result;
use crate::functions::{ITEM, arguments_of};
use crate::plan::step::{Action, Step};
use arrow::datatypes::DataType;
use datafusion_common::tree_node::{TreeNode as _, TreeNodeRecursion};
use datafusion_expr::{Expr, ExprSchemable as _, LogicalPlan};

/// Those in the result, in a key or in an argument of a function, with the rows inside them.
pub(super) fn whole_rows(plan: &LogicalPlan) -> Result<Vec<DataType>> {
    let mut rows = Vec::new();
    plan.schema().fields().iter().for_each(|field| add_rows(field.data_type(), &mut rows));
    plan.apply(|node| {
        let passes_on = matches!(node, LogicalPlan::Projection(_))
            || Step::of(node).is_some_and(|step| matches!(step.action, Action::Unnest | Action::OuterUnnest));
        let mut add = |value: &Expr| {
            if matches!(value, Expr::Column(_)) || is_access(value) {
                let types = node.inputs().into_iter().filter_map(|input| value.get_type(input.schema()).ok());
                types.for_each(|of| add_rows(&of, &mut rows));
            }
            Ok(TreeNodeRecursion::Continue)
        };
        node.apply_expressions(|expression| {
            if !passes_on {
                add(expression)?;
            }
            expression.apply(|part| {
                if is_access(part) || matches!(part, Expr::Alias(_) | Expr::IsNull(_) | Expr::IsNotNull(_)) {
                    return Ok(TreeNodeRecursion::Continue);
                }
                part.apply_children(&mut add)
            })
        })
    })?;
    Ok(rows)
}

/// Whether it takes a field of a row, or an element of an array or a map.
fn is_access(expression: &Expr) -> bool {
    matches!(expression, Expr::ScalarFunction(call) if call.name().starts_with("FIELD `"))
        || arguments_of(expression, ITEM).is_some()
}

fn add_rows(of: &DataType, rows: &mut Vec<DataType>) {
    if let DataType::List(part) | DataType::Map(part, _) = of {
        add_rows(part.data_type(), rows);
    } else if let DataType::Struct(fields) = of
        && !rows.contains(of)
    {
        rows.push(of.clone());
        fields.iter().for_each(|field| add_rows(field.data_type(), rows));
    }
}
