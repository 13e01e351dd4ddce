//! The calls of aggregate functions in a plan, as the dataflow takes them.

use crate::functions::aggregate;
use crate::{Error, Result};
use dataflow::Call;
use datafusion_common::ScalarValue;
use datafusion_expr::{Aggregate, Expr, ExprSchemable as _, lit, when};

/// Each call with its argument, which `FILTER` makes NULL.
pub(super) fn of(node: &Aggregate) -> Result<(Vec<Call>, Vec<Expr>)> {
    let split = |expression: &Expr| {
        let Expr::AggregateFunction(call) = expression.clone().unalias() else {
            return Err(Error::unsupported(expression));
        };
        let function = aggregate::named(call.func.name()).ok_or_else(|| Error::unsupported(expression))?;
        let argument = call.params.args[0].clone();
        let null = lit(ScalarValue::try_from(argument.get_type(node.input.schema())?)?);
        let argument = match call.params.filter {
            Some(filter) => when(*filter, argument).otherwise(null)?,
            None => argument,
        };
        Ok((Call { function, is_distinct: call.params.distinct }, argument))
    };
    node.aggr_expr.iter().map(split).collect()
}
