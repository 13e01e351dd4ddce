//! Plans `GROUP BY TUMBLE(…)`, `HOP(…)` and `SESSION(…)` as the window functions of the same names.

use super::Planner;
use super::expression::start;
use super::scope::{Input, reference};
use super::step::Action;
use super::window::{call_of, length, windows};
use crate::functions::clock::PROCTIME;
use crate::parser::call;
use crate::{Error, Result};
use datafusion_sql::sqlparser::ast::{Expr, GroupByExpr, Select, VisitMut, visit_expressions_mut};
use std::ops::ControlFlow;

const FUNCTIONS: [&str; 3] = ["TUMBLE", "HOP", "SESSION"];
const PROPERTIES: [&str; 4] = ["START", "END", "ROWTIME", PROCTIME];
const COLUMNS: [&str; 3] = ["$window_start", "$window_end", "$window_time"];

/// A group window: its function, its time column in the plan, and its intervals.
pub(super) type GroupWindow = (&'static str, String, Vec<i64>);

/// Replaces the expressions for which `replace` returns another, innermost first.
pub(super) fn replace_all(
    node: &mut impl VisitMut,
    mut replace: impl FnMut(&Expr) -> Result<Option<Expr>>,
) -> Result<()> {
    let flow = visit_expressions_mut(node, |expression| match replace(expression) {
        Ok(new) => {
            new.into_iter().for_each(|new| *expression = new);
            ControlFlow::Continue(())
        }
        Err(error) => ControlFlow::Break(error.at(start(expression))),
    });
    flow.break_value().map_or(Ok(()), Err)
}

impl Planner<'_> {
    /// Adds the window in `GROUP BY` to the input, and groups by its columns.
    pub(super) fn group_window(
        &mut self,
        select: &mut Select,
        input: &mut Input,
    ) -> Result<Option<GroupWindow>> {
        let GroupByExpr::Expressions(keys, _) = &mut select.group_by else { return Ok(None) };
        let is_window =
            |(at, key)| FUNCTIONS.into_iter().find_map(|name| Some((at, name, call_of(key, name)?)));
        let Some((at, function, arguments)) = keys.iter().enumerate().find_map(is_window) else {
            return Ok(None);
        };
        let span = start(&keys.remove(at));
        let window = identify(function, &arguments, input).map_err(|error| error.at(span))?;
        let (action, partition) = match (function, &window.2[..]) {
            ("TUMBLE", &[size]) => (windows([size, size], &[], false), Vec::new()),
            ("HOP", &[slide, size]) => (windows([slide, size], &[], false), Vec::new()),
            ("SESSION", &[gap]) if gap > 0 => (Ok(Action::Session(gap)), keys.clone()),
            _ => return Err(usage().at(span)),
        };
        keys.extend(COLUMNS.map(reference));
        self.apply_filter(select, input)?;
        let time = match call_of(&arguments[0], PROCTIME) {
            Some(_) => self.append(vec![arguments[0].clone()], input)?,
            None => vec![arguments[0].clone()],
        };
        self.add_windows(
            action.map_err(|error| error.at(span))?,
            [partition, time].concat(),
            COLUMNS,
            input,
        )?;
        input.add_columns(true);
        Ok(Some(window))
    }
}

/// The column for `TUMBLE_START` and its like.
pub(super) fn property(
    expression: &Expr,
    window: Option<&GroupWindow>,
    input: &Input,
) -> Result<Option<Expr>> {
    let Expr::Function(called) = expression else { return Ok(None) };
    let name = called.name.to_string().to_uppercase();
    let (function, property) = name.split_once('_').unwrap_or((&name, ""));
    let Some(function) = FUNCTIONS.into_iter().find(|known| *known == function) else { return Ok(None) };
    let own = identify(function, &call_of(expression, &name).unwrap_or_default(), input)?;
    let Some(property) =
        PROPERTIES.iter().position(|known| *known == property).filter(|_| window == Some(&own))
    else {
        return Err(Error::new(format!(
            "expected {function}_START, _END or _ROWTIME with the arguments of one {function}(…) in GROUP BY"
        )));
    };
    Ok(Some(
        COLUMNS.get(property).map_or_else(|| call(PROCTIME.into(), Vec::new()), |column| reference(column)),
    ))
}

fn identify(function: &'static str, arguments: &[Expr], input: &Input) -> Result<GroupWindow> {
    let (time, lengths) = arguments.split_first().ok_or_else(usage)?;
    let column = parts(time).map(|parts| input.resolve(parts)).transpose()?.flatten();
    let time = column.map_or_else(|| time.to_string().to_uppercase(), |(column, _)| column.planned.clone());
    Ok((function, time, lengths.iter().map(length).collect::<Result<_>>()?))
}

/// The parts of an expression that is a name.
pub(super) fn parts(expression: &Expr) -> Option<&[datafusion_sql::sqlparser::ast::Ident]> {
    if let Expr::CompoundIdentifier(parts) = expression {
        return Some(parts);
    }
    if let Expr::Identifier(name) = expression { Some(std::slice::from_ref(name)) } else { None }
}

fn usage() -> Error {
    Error::new("expected TUMBLE(time, size), HOP(time, slide, size) or SESSION(time, gap)")
}
