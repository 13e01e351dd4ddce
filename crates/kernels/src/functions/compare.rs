//! Comparisons and logical operators.

use super::call::{Call, Typed, unify};
use super::rows::{Bool, Double, each_row};
use super::{Rule, random};
use crate::{Error, Result, types, zone};
use arrow::datatypes::DataType;
use dataflow::Zone;
use datafusion_common::ScalarValue;
use datafusion_expr::{Case, Expr, Operator, binary_expr, case, lit};

pub(super) const RULES: &[(&str, Rule)] = &[
    ("=,<>,<,<=,>,>=,IS DISTINCT FROM", |name, arguments| {
        let is_order = matches!(name, "<" | "<=" | ">" | ">=");
        comparable(if is_order { orderable(arguments)? } else { arguments })?
            .and_then(|all| all.try_into().ok())
            .map(|[a, b]: [Typed; 2]| compare(name, a, b))
            .transpose()
    }),
    ("BETWEEN", |name, arguments| {
        let arguments = orderable(arguments)?;
        if arguments.len() == 3 && random::is_random(&arguments[0]) {
            return random::evaluated_once(name, arguments);
        }
        let Some([value, low, high]) =
            comparable(arguments)?.and_then(|all| <[Typed; 3]>::try_from(all).ok())
        else {
            return Ok(None);
        };
        logical(true, compare(">=", value.clone(), low)?, compare("<=", value, high)?).map(Some)
    }),
    ("IN", |_, arguments| {
        let is_number = arguments.first().is_some_and(|value| value.data_type.is_numeric());
        let arguments = if is_number { texts_as_numbers(arguments)? } else { arguments };
        let Some(all) = comparable(arguments)? else { return Ok(None) };
        let mut all = all.into_iter().map(|one| one.expr);
        Ok(all.next().map(|value| Typed::boolean(value.in_list(all.collect(), false))))
    }),
    ("AND,OR", |name, arguments| {
        let both = booleans(arguments)?.and_then(|all| all.try_into().ok());
        both.map(|[a, b]: [Typed; 2]| logical(name == "AND", a, b)).transpose()
    }),
    ("NOT,IS TRUE,IS FALSE", |name, arguments| {
        let Some([Typed { expr, .. }]) =
            booleans(arguments)?.and_then(|all| <[Typed; 1]>::try_from(all).ok())
        else {
            return Ok(None);
        };
        Ok(Some(Typed::boolean(match name {
            "NOT" => !expr,
            "IS TRUE" => expr.is_true(),
            _ => expr.is_false(),
        })))
    }),
    (super::CONDITION, |_, mut arguments| {
        let Some(condition) = arguments.pop() else { return Ok(None) };
        if !condition.is(&DataType::Boolean) {
            return Err(Error::new(format!(
                "a condition has to be BOOLEAN, and this is {}",
                types::name(&condition.data_type)
            )));
        }
        condition.to(&DataType::Boolean).map(Some)
    }),
    ("IS NULL", |_, mut arguments| Ok(arguments.pop().map(|value| Typed::boolean(value.expr.is_null())))),
];

fn booleans(arguments: Vec<Typed>) -> Result<Option<Vec<Typed>>> {
    let are_booleans = arguments.iter().all(|one| one.is(&DataType::Boolean));
    are_booleans.then(|| arguments.into_iter().map(|one| one.to(&DataType::Boolean)).collect()).transpose()
}

/// The conversions that Flink makes for `<` and its like, but not for `=`: text becomes a number, and an instant
/// beside a TIMESTAMP becomes a local time.
fn orderable(arguments: Vec<Typed>) -> Result<Vec<Typed>> {
    let is_local = zone::current() != Zone::UTC
        && arguments.iter().any(|one| matches!(one.data_type, DataType::Timestamp(_, None)));
    let localize = |one: Typed| {
        let (&DataType::Timestamp(unit, _), true) = (&one.data_type, is_local) else { return Ok(one) };
        one.to(&types::timestamp(unit, false))
    };
    texts_as_numbers(arguments)?.into_iter().map(localize).collect()
}

/// Text gets the common type of the numbers and BIGINT, so beside an integer it loses its fraction.
fn texts_as_numbers(arguments: Vec<Typed>) -> Result<Vec<Typed>> {
    let mut others = arguments.iter().map(|one| &one.data_type).filter(|one| **one != DataType::Utf8);
    let common = others.try_fold(DataType::Null, |common, one| types::common(&common, one));
    let Some(number) =
        common.filter(DataType::is_numeric).and_then(|number| types::common(&number, &DataType::Int64))
    else {
        return Ok(arguments);
    };
    texts_as(arguments, &number)
}

fn texts_as(arguments: Vec<Typed>, to: &DataType) -> Result<Vec<Typed>> {
    arguments
        .into_iter()
        .map(|one| if one.data_type == DataType::Utf8 { one.to(to) } else { Ok(one) })
        .collect()
}

/// Casts values to the type in which they are compared. Text is compared with a time as a time.
pub(super) fn comparable(mut arguments: Vec<Typed>) -> Result<Option<Vec<Typed>>> {
    let has = |is_meant: fn(&DataType) -> bool| arguments.iter().any(|one| is_meant(&one.data_type));
    if has(|one| *one == DataType::Date32) && has(|one| matches!(one, DataType::Timestamp(..))) {
        return Ok(None);
    }
    let is_time = |one: &DataType| types::is_time(one) || *one == types::TIME;
    if let Some(time) = arguments.iter().map(|one| one.data_type.clone()).find(is_time) {
        arguments = texts_as(arguments, &time)?;
    }
    if arguments.iter().all(|one| one.data_type.is_null()) {
        return booleans(arguments);
    }
    Ok(unify(arguments)?.filter(|all| all.iter().all(|one| !one.data_type.is_nested())))
}

/// Compares two values of one type.
pub(super) fn compare(name: &str, a: Typed, b: Typed) -> Result<Typed> {
    let (operator, holds): (_, fn(&f64, &f64) -> bool) = match name {
        "=" => (Operator::Eq, f64::eq),
        "<>" => (Operator::NotEq, f64::ne),
        "<" => (Operator::Lt, f64::lt),
        "<=" => (Operator::LtEq, f64::le),
        ">" => (Operator::Gt, f64::gt),
        ">=" => (Operator::GtEq, f64::ge),
        _ => return Ok(Typed::boolean(binary_expr(a.expr, Operator::IsDistinctFrom, b.expr))),
    };
    if !a.data_type.is_floating() {
        return Ok(Typed::boolean(binary_expr(a.expr, operator, b.expr)));
    }
    // Arrow would put NaN above all numbers.
    let call = Call::new(name, DataType::Boolean, move |arrays| {
        Ok(each_row!(arrays, (a: Double, b: Double) -> Bool, Some(holds(&a, &b))))
    });
    call.infallible().apply([a.to(&DataType::Float64)?, b.to(&DataType::Float64)?])
}

/// `AND` or `OR`. A right side that can fail is evaluated only for the rows that the left side leaves open.
fn logical(is_and: bool, left: Typed, right: Typed) -> Result<Typed> {
    let join = |left: Expr, right: Expr| if is_and { left.and(right) } else { left.or(right) };
    if !right.can_fail() {
        return Ok(Typed::boolean(join(left.expr, right.expr)));
    }
    let unknown = join(lit(ScalarValue::Boolean(None)), right.expr.clone());
    Ok(Typed::boolean(
        case(left.expr).when(lit(!is_and), lit(!is_and)).when(lit(is_and), right.expr).otherwise(unknown)?,
    ))
}

/// The parts of a condition that `AND` connects, in order.
pub fn conjuncts(condition: &Expr) -> Vec<Expr> {
    let both = if let Expr::BinaryExpr(both) = condition {
        (both.op == Operator::And).then_some([&both.left, &both.right])
    } else if let Expr::Case(Case { expr: Some(left), when_then_expr, else_expr: Some(unknown) }) = condition
        && let [(no, same), (yes, right)] = &when_then_expr[..]
    {
        let is_guard = [&**no, same, yes] == [&lit(false), &lit(false), &lit(true)]
            && **unknown == lit(ScalarValue::Boolean(None)).and((**right).clone());
        is_guard.then_some([left, right])
    } else {
        None
    };
    both.map_or_else(
        || vec![condition.clone()],
        |both| both.into_iter().flat_map(|part| conjuncts(part)).collect(),
    )
}

/// The inverse of [`conjuncts`]. `None` without any part.
pub fn conjunction(parts: Vec<Expr>) -> Result<Option<Expr>> {
    let mut parts = parts.into_iter().map(Typed::boolean);
    parts
        .next()
        .map(|first| Ok(parts.try_fold(first, |all, next| logical(true, all, next))?.expr))
        .transpose()
}
