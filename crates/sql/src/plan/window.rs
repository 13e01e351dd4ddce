//! Plans the window functions `TUMBLE`, `HOP`, `CUMULATE` and `SESSION`.

use super::Planner;
use super::scope::Input;
use super::step::{Action, Step};
use crate::functions::literal;
use crate::parser::TABLE;
use crate::{Error, Result, types};
use arrow::datatypes::{DataType, Field, TimeUnit};
use dataflow::Windows;
use datafusion_common::ScalarValue;
use datafusion_expr::ExprSchemable as _;
use datafusion_sql::sqlparser::ast::{Expr, FunctionArg, FunctionArgExpr, FunctionArguments, Spanned as _};

/// The functions and the names of their arguments after `DATA` and `TIMECOL`.
const FUNCTIONS: [(&str, &[&str]); 4] = [
    ("TUMBLE", &["SIZE", "OFFSET"]),
    ("HOP", &["SLIDE", "SIZE", "OFFSET"]),
    ("CUMULATE", &["STEP", "SIZE", "OFFSET"]),
    ("SESSION", &["GAP"]),
];
const COLUMNS: [&str; 3] = ["window_start", "window_end", "window_time"];
/// The most windows that one time is in.
const OVERLAP_MAX: usize = 3_600;
/// The longest window, in milliseconds: a hundred years.
const LENGTH_MAX: i64 = 36_525 * 86_400_000;

pub(super) fn is_window(function: &str) -> bool {
    FUNCTIONS.iter().any(|(name, _)| name.eq_ignore_ascii_case(function))
}

/// The unnamed arguments of a call of this function.
pub(super) fn call_of(expression: &Expr, name: &str) -> Option<Vec<Expr>> {
    let Expr::Function(function) = expression else { return None };
    let FunctionArguments::List(list) = &function.args else { return None };
    let plain = |argument: &FunctionArg| {
        let FunctionArg::Unnamed(FunctionArgExpr::Expr(value)) = argument else { return None };
        Some(value.clone())
    };
    (list.clauses.is_empty() && function.name.to_string().eq_ignore_ascii_case(name))
        .then(|| list.args.iter().map(plain).collect())?
}

impl Planner<'_> {
    /// The rows of the function's table with their windows.
    pub(super) fn window(&mut self, function: &str, arguments: Vec<FunctionArg>) -> Result<Input> {
        let (function, names) =
            FUNCTIONS.into_iter().find(|(name, _)| name.eq_ignore_ascii_case(function)).unwrap_or_default();
        let usage = || {
            let lengths: Vec<_> =
                names.iter().filter(|name| **name != "OFFSET").map(|name| name.to_lowercase()).collect();
            Error::new(format!(
                "expected {function}(TABLE name, DESCRIPTOR(time column), {})",
                lengths.join(", ")
            ))
        };
        let arguments = in_order(arguments, names).ok_or_else(usage)?;
        let [data, time, lengths @ ..] = &arguments[..] else { return Err(usage()) };
        let (mut input, mut keys) = match (data, call_of(data, TABLE).as_deref()) {
            (Expr::Subquery(query), _) => (Input::derived(self.query(*query.clone())?, None), Vec::new()),
            (_, Some([Expr::Identifier(name), keys @ ..])) if keys.is_empty() || function == "SESSION" => {
                (self.named(name, &[])?, keys.to_vec())
            }
            _ => return Err(usage()),
        };
        let Some([time @ Expr::Identifier(_)]) =
            call_of(time, "DESCRIPTOR").and_then(|all| <[Expr; 1]>::try_from(all).ok())
        else {
            return Err(usage());
        };
        let action = match (function, &lengths.iter().map(length).collect::<Result<Vec<_>>>()?[..]) {
            ("SESSION", &[gap]) if gap > 0 => Action::Session(gap),
            ("TUMBLE", [size, offset @ ..]) => windows([*size, *size], offset, false)?,
            ("HOP" | "CUMULATE", [step, size, offset @ ..]) => {
                windows([*step, *size], offset, function == "CUMULATE")?
            }
            _ => return Err(usage()),
        };
        if let Some(taken) = input.columns.iter().find(|column| COLUMNS.contains(&column.name.as_str())) {
            return Err(Error::new(format!(
                "the input of {function} has a column `{}` already: rename it in a view",
                taken.name
            )));
        }
        keys.push(time);
        self.add_windows(action, keys, COLUMNS, &mut input)?;
        input.add_columns(false);
        Ok(input)
    }

    /// Appends the start, the end and the time of windows to the plan. The last of `keys` is the time.
    pub(super) fn add_windows(
        &mut self,
        action: Action,
        keys: Vec<Expr>,
        names: [&str; 3],
        input: &mut Input,
    ) -> Result<()> {
        let span = keys[keys.len() - 1].span();
        let (plan, expressions) = self.expressions(keys, input)?;
        let time_type = expressions[expressions.len() - 1].get_type(plan.schema())?;
        let DataType::Timestamp(_, zone) = &time_type else {
            let message = format!(
                "the time of a window has to be a timestamp, and this is {}: declare its type with CREATE TABLE, or use $rowtime",
                types::name(&time_type)
            );
            return Err(Error::new(message).at(span));
        };
        let field = |name| {
            Field::new(
                name,
                types::timestamp(TimeUnit::Millisecond, name == names[2] && zone.is_some()),
                true,
            )
        };
        input.plan = Step::plan(action, (plan, expressions), names.map(field).into())?;
        input.time = None;
        Ok(())
    }
}

/// The arguments by position. `None` if they are not the first ones of the function.
fn in_order(arguments: Vec<FunctionArg>, names: &[&str]) -> Option<Vec<Expr>> {
    let names = [&["DATA", "TIMECOL"], names].concat();
    let mut ordered = vec![None; names.len()];
    for (position, argument) in arguments.into_iter().enumerate() {
        let (position, value) = match argument {
            FunctionArg::Unnamed(value) => (position, value),
            FunctionArg::Named { name, arg, .. } => {
                (names.iter().position(|one| name.value.eq_ignore_ascii_case(one))?, arg)
            }
            FunctionArg::ExprNamed { .. } => return None,
        };
        let FunctionArgExpr::Expr(value) = value else { return None };
        ordered.get_mut(position)?.replace(value).is_none().then_some(())?;
    }
    while ordered.pop_if(|last| last.is_none()).is_some() {}
    ordered.into_iter().collect()
}

pub(super) fn length(interval: &Expr) -> Result<i64> {
    match literal::value(interval).map_err(|error| error.at(interval.span()))? {
        Some(ScalarValue::DurationMillisecond(Some(millis))) if millis.abs() <= LENGTH_MAX => Ok(millis),
        _ => Err(Error::new(
            "expected a literal INTERVAL of days, hours, minutes or seconds, of at most 100 years",
        )
        .at(interval.span())),
    }
}

pub(super) fn windows([step, size]: [i64; 2], offset: &[i64], is_cumulative: bool) -> Result<Action> {
    if step <= 0 || size <= 0 || (size % step != 0 && is_cumulative) {
        return Err(Error::new("the size of a window has to be positive, and a multiple of its step"));
    }
    let windows = Windows { size, step, offset: offset.first().copied().unwrap_or(0), is_cumulative };
    if windows.overlap() > OVERLAP_MAX {
        return Err(Error::new(format!(
            "a row would be in more than {OVERLAP_MAX} windows: use a longer slide or step"
        )));
    }
    Ok(Action::Windows(windows))
}
