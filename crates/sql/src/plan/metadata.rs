//! Finds the tables on whose metadata, such as a record's timestamp, the rows of a plan depend.

use super::properties::table;
use super::step::{Action, Step};
use datafusion_expr::{Expr, LogicalPlan};
use std::collections::BTreeSet;

type Tables = BTreeSet<String>;

/// A column that only gives a table its watermark does not count.
pub(super) fn readers(plan: &LogicalPlan) -> Tables {
    let mut used = Tables::new();
    let result = origins(plan, &mut used);
    used.into_iter().chain(result.into_iter().flatten()).collect()
}

/// For each column, the tables from whose metadata it is computed. Adds those whose metadata other operators get.
#[expect(clippy::wildcard_enum_match_arm, reason = "any other operator counts as using its input")]
fn origins(plan: &LogicalPlan, used: &mut Tables) -> Vec<Tables> {
    let inputs: Vec<_> = plan.inputs().into_iter().flat_map(|input| origins(input, used)).collect();
    let of = |expression: &Expr| -> Tables {
        let positions = expression.column_refs().into_iter();
        let positions =
            positions.filter_map(|column| plan.inputs().first()?.schema().maybe_index_of_column(column));
        positions.flat_map(|at| inputs[at].clone()).collect()
    };
    match plan {
        LogicalPlan::TableScan(scan) => {
            let origin = |name: &String| {
                let table = table(scan).filter(|table| table.fields().iter().all(|own| own.name() != name));
                table.map(|table| table.name.clone()).into_iter().collect()
            };
            return plan.schema().fields().iter().map(|field| origin(field.name())).collect();
        }
        LogicalPlan::Projection(node) => return node.expr.iter().map(of).collect(),
        LogicalPlan::SubqueryAlias(_) => return inputs,
        LogicalPlan::Filter(node) => {
            used.extend(of(&node.predicate));
            return inputs;
        }
        LogicalPlan::Aggregate(_) => used.extend(plan.expressions().iter().flat_map(of)),
        _ if Step::of(plan).is_some_and(|step| matches!(step.action, Action::Watermark)) => {
            return inputs
                .into_iter()
                .chain(std::iter::repeat_with(Tables::new))
                .take(plan.schema().fields().len())
                .collect();
        }
        _ => used.extend(inputs.into_iter().flatten()),
    }
    vec![Tables::new(); plan.schema().fields().len()]
}
