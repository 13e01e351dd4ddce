//! Plans `MATCH_RECOGNIZE`. Each navigation in `DEFINE` and `MEASURES`, such as `LAST(A.price)`, becomes a register.

use super::expression::{is_aggregate, start};
use super::group_window::{parts, replace_all};
use super::rank::direction;
use super::scope::{Input, reference};
use super::step::{Action, Define, Step};
use super::window::{call_of, length};
use super::{Planner, calls, join, over};
use crate::functions::{CONDITION, IN_UTC, clock::PROCTIME};
use crate::parser::{call, is_synthetic};
use crate::{Error, Result};
use arrow::datatypes::Field;
use dataflow::Frame;
use dataflow::pattern::{Navigation, Pattern, Skip, Variable};
use datafusion_expr::ExprSchemable as _;
use datafusion_sql::sqlparser::ast::{
    AfterMatchSkip, Expr, Ident, MatchRecognizePattern, MatchRecognizeSymbol, Measure, OrderByExpr,
    RepetitionQuantifier, SelectItem, SymbolDefinition, Value, VisitMut as _, VisitorMut,
};
use std::ops::ControlFlow;

/// The highest offset of `FIRST` and `LAST`.
const OFFSET_MAX: usize = 1_000;

/// The clauses of `MATCH_RECOGNIZE`.
pub(super) struct Clauses {
    pub(super) keys: Vec<Expr>,
    pub(super) order: Vec<OrderByExpr>,
    pub(super) measures: Vec<Measure>,
    pub(super) skip: Option<AfterMatchSkip>,
    pub(super) pattern: MatchRecognizePattern,
    pub(super) symbols: Vec<SymbolDefinition>,
}

#[derive(Clone, PartialEq)]
struct Register {
    /// `None` if the value is a call of an aggregate function.
    navigation: Option<Navigation>,
    variable: Option<usize>,
    value: Expr,
}

#[derive(Clone)]
struct Registers<'a> {
    variables: &'a [String],
    input: &'a Input,
    time: &'a Expr,
    all: Vec<Register>,
}

fn column_name(register: usize) -> String {
    format!("$register{register}")
}

impl Planner<'_> {
    pub(super) fn pattern(&mut self, mut input: Input, mut clauses: Clauses) -> Result<Input> {
        let (names, mut pattern) = shape(&clauses)?;
        self.unportable = self.unportable.or_else(|| unportable(terms(&clauses.pattern), &pattern.variables));
        let sorted = self.time_order(Vec::new(), &clauses.order, &input)?;
        let order = clauses.order[1..].iter().map(direction).collect();
        input.plan = Step::plan(
            Action::Over { order, frame: Frame::Rows(None), calls: Vec::new() },
            sorted,
            Vec::new(),
        )?;
        let mut registers =
            Registers { variables: &names, input: &input, time: &clauses.order[0].expr, all: Vec::new() };
        let conditions = (0..names.len())
            .map(|variable| registers.condition(variable, &clauses.symbols))
            .collect::<Result<Vec<_>>>()?;
        clauses.measures.iter_mut().try_for_each(|measure| registers.extract(&mut measure.expr))?;
        let (plan, mut expressions) = self.time_order(clauses.keys.clone(), &clauses.order[..1], &input)?;
        let mut added = Vec::new();
        for register in registers.all {
            let (navigation, argument, data_type) = self.register(&register, &input)?;
            pattern.registers.push((navigation, register.variable));
            added.push(Field::new(column_name(added.len()), data_type, true));
            expressions.push(argument);
        }
        // The conditions refer to the columns of the step that has them.
        let step = |conditions| {
            Step::plan(
                Action::Match(pattern.clone(), conditions),
                (plan.clone(), expressions.clone()),
                added.clone(),
            )
        };
        input.plan = step(Vec::new())?;
        input.add_columns(true);
        let conditions = conditions.into_iter().map(|(condition, of_row)| match of_row {
            Some(register) => Ok(Define::OfRow(register)),
            None => Ok(Define::OfRun(Box::new(join::unqualified(self.condition(condition, &input)?.1)?))),
        });
        input.plan = step(conditions.collect::<Result<_>>()?)?;
        let measures = clauses
            .measures
            .into_iter()
            .map(|Measure { expr, alias }| SelectItem::ExprWithAlias { expr, alias });
        let items = clauses.keys.into_iter().map(SelectItem::UnnamedExpr).chain(measures).collect();
        Ok(Input::derived(self.project(items, &input)?, None))
    }

    /// Its navigation, its argument and its type.
    fn register(
        &mut self,
        Register { navigation, value, .. }: &Register,
        input: &Input,
    ) -> Result<(Navigation, datafusion_expr::Expr, arrow::datatypes::DataType)> {
        if let Some(navigation) = navigation {
            let (plan, mut values) = self.expressions(vec![value.clone()], input)?;
            let data_type = values[0].get_type(plan.schema())?;
            return Ok((*navigation, values.remove(0), data_type));
        }
        let (node, results) = self.aggregates(vec![SelectItem::UnnamedExpr(value.clone())], input)?;
        let (calls, mut arguments) = calls::of(&node)?;
        if calls[0].is_distinct || super::properties::column_of(&results[0], &node.schema).is_none() {
            return Err(Error::new("this aggregate is not supported in a pattern: expected COUNT, SUM, AVG, MIN or MAX, without DISTINCT").at(start(value)));
        }
        Ok((
            Navigation::Aggregate(calls[0].function),
            arguments.remove(0),
            node.schema.field(0).data_type().clone(),
        ))
    }
}

fn terms(pattern: &MatchRecognizePattern) -> &[MatchRecognizePattern] {
    if let MatchRecognizePattern::Concat(terms) = pattern { terms } else { std::slice::from_ref(pattern) }
}

/// A quantifier with which Flink does not start a job.
fn unportable(terms: &[MatchRecognizePattern], variables: &[Variable]) -> Option<&'static str> {
    terms.iter().zip(variables).enumerate().find_map(|(at, (term, Variable { min, max, .. }))| {
        let quantifiers = quantifiers(term).1;
        let is_optional = *min == 0 && [1, u32::MAX].contains(max);
        match quantifiers[..] {
            [RepetitionQuantifier::AtMost(_), ..] => Some("the quantifier {,n}: write {0,n}"),
            [_, _] if is_optional && *max == 1 => Some("the reluctant quantifier ??"),
            _ if is_optional && variables[..at].last().is_some_and(|before| before.is_greedy) => {
                Some("patterns in which an optional variable follows a greedy one, as in A+ B? or A+ B*")
            }
            _ => None,
        }
    })
}

/// The names of the variables, and the pattern without its registers.
fn shape(Clauses { pattern, skip, symbols, .. }: &Clauses) -> Result<(Vec<String>, Pattern)> {
    let (idents, variables): (Vec<&Ident>, Vec<Variable>) =
        terms(pattern).iter().map(variable).collect::<Result<_>>()?;
    let names: Vec<_> = idents.iter().map(|name| name.value.clone()).collect();
    let find = |name: &Ident| {
        names.iter().position(|known| *known == name.value).ok_or_else(|| {
            Error::unknown("pattern variable", &name.value, names.iter().map(String::as_str)).at(name.span)
        })
    };
    for (at, (name, variable)) in idents.iter().zip(&variables).enumerate() {
        let problem = match () {
            () if find(name)? != at => {
                "a variable can occur only once in a pattern: DEFINE another with the same condition"
            }
            () if variable.is_greedy && at + 1 == names.len() => {
                "a pattern cannot end with a greedy quantifier: add a variable for the next row, or a `?`"
            }
            () if variables.iter().all(|one| one.min == 0) || variable.max < variable.min.max(1) => {
                "a pattern and its quantifiers have to match at least one row"
            }
            () => continue,
        };
        return Err(Error::new(problem).at(name.span));
    }
    // As in Flink, the search must not continue at a missing row, or at the start of the same match.
    let target = |name: &Ident, is_last: bool| {
        let at = find(name)?;
        let advances = variables[..at].iter().any(|one| one.min > 0) || (is_last && variables[at].min > 1);
        (advances && variables[at].min > 0).then_some(at).ok_or_else(|| {
            Error::new("AFTER MATCH SKIP TO needs a variable that always has a row after the first one")
                .at(name.span)
        })
    };
    let skip = match skip {
        Some(AfterMatchSkip::PastLastRow) => Skip::PastLastRow,
        Some(AfterMatchSkip::ToNextRow) | None => Skip::ToNextRow,
        Some(AfterMatchSkip::ToFirst(name)) => Skip::ToFirst(target(name, false)?),
        Some(AfterMatchSkip::ToLast(name)) => Skip::ToLast(target(name, true)?),
    };
    let (within, defined): (Vec<_>, Vec<_>) = symbols.iter().partition(|one| is_synthetic(&one.symbol));
    defined.into_iter().try_for_each(|one| find(&one.symbol).map(drop))?;
    let within = within.first().map(|one| length(&one.definition)).transpose()?;
    if within.is_some_and(|millis| millis <= 0) {
        return Err(Error::new("WITHIN needs a positive interval"));
    }
    Ok((names, Pattern { variables, registers: Vec::new(), within, skip }))
}

/// What a term repeats, and how. sqlparser takes the `?` of a reluctant quantifier for a second quantifier.
fn quantifiers(term: &MatchRecognizePattern) -> (&MatchRecognizePattern, Vec<&RepetitionQuantifier>) {
    let (mut inner, mut quantifiers) = (term, Vec::new());
    while let MatchRecognizePattern::Repetition(repeated, quantifier) = inner {
        inner = repeated;
        quantifiers.insert(0, quantifier);
    }
    (inner, quantifiers)
}

fn variable(term: &MatchRecognizePattern) -> Result<(&Ident, Variable)> {
    let (inner, quantifiers) = quantifiers(term);
    let (
        MatchRecognizePattern::Symbol(MatchRecognizeSymbol::Named(name)),
        [] | [_] | [_, RepetitionQuantifier::AtMostOne],
    ) = (inner, &quantifiers[..])
    else {
        return Err(Error::new(format!(
            "{term} in a pattern is not supported: expected a sequence of variables with quantifiers, such as A B+ C"
        )));
    };
    let (min, max) = quantifiers.first().map_or((1, 1), |quantifier| match **quantifier {
        RepetitionQuantifier::ZeroOrMore => (0, u32::MAX),
        RepetitionQuantifier::OneOrMore => (1, u32::MAX),
        RepetitionQuantifier::AtMostOne => (0, 1),
        RepetitionQuantifier::Exactly(count) => (count, count),
        RepetitionQuantifier::AtLeast(min) => (min, u32::MAX),
        RepetitionQuantifier::AtMost(max) => (0, max),
        RepetitionQuantifier::Range(min, max) => (min, max),
    });
    Ok((name, Variable { min, max, is_greedy: quantifiers.len() == 1 && max > min.max(1) }))
}

impl Registers<'_> {
    fn extract(&mut self, expression: &mut Expr) -> Result<()> {
        expression.visit(self).break_value().map_or(Ok(()), Err)
    }

    /// The condition of a variable over the registers. One that needs only the current row gets a register of its own.
    fn condition(&mut self, variable: usize, symbols: &[SymbolDefinition]) -> Result<(Expr, Option<usize>)> {
        let defined = symbols
            .iter()
            .rfind(|one| one.symbol.value == self.variables[variable] && !is_synthetic(&one.symbol));
        let mut condition = defined.map_or(Expr::value(Value::Boolean(true)), |one| one.definition.clone());
        let (mut own, mut of_row) = (Self { all: Vec::new(), ..*self }, condition.clone());
        own.extract(&mut of_row)?;
        if !own.all.iter().all(|one| {
            one.navigation == Some(Navigation::Last(0)) && one.variable.is_none_or(|other| other == variable)
        }) {
            return self.extract(&mut condition).map(|()| (condition, None));
        }
        replace_all(&mut of_row, |part| {
            Ok((0..own.all.len())
                .find(|at| *part == reference(&column_name(*at)))
                .map(|at| own.all[at].value.clone()))
        })?;
        let value = call(Ident::with_span(start(&condition), CONDITION), vec![of_row]);
        Ok((
            condition,
            Some(self.add(Register {
                navigation: Some(Navigation::First(0)),
                variable: Some(variable),
                value,
            })),
        ))
    }

    fn add(&mut self, register: Register) -> usize {
        let at = self.all.iter().position(|known| *known == register).unwrap_or(self.all.len());
        self.all.extend((at == self.all.len()).then_some(register));
        at
    }

    /// The variable of a name such as `A.price`.
    fn variable_of(&self, name: &[Ident]) -> Option<usize> {
        self.variables.iter().position(|variable| name.len() > 1 && *variable == name[0].value)
    }

    fn replacement(&mut self, expression: &Expr) -> Result<Option<Expr>> {
        let (navigation, mut value) = if let Some(name) = parts(expression) {
            if self.variable_of(name).is_none() && self.input.resolve(name)?.is_none() {
                return Ok(None);
            }
            (Some(Navigation::Last(0)), expression.clone())
        } else if let Expr::Function(function) = expression {
            let name = function.name.to_string().to_uppercase();
            match (name.as_str(), &call_of(expression, &name).unwrap_or_default()[..]) {
                ("MATCH_ROWTIME", [_]) => return Ok(Some(self.time.clone())),
                ("MATCH_ROWTIME", []) => return Ok(Some(call(IN_UTC.into(), vec![self.time_column()?]))),
                ("MATCH_PROCTIME", []) => return Ok(Some(call(PROCTIME.into(), Vec::new()))),
                ("FIRST" | "LAST", [value, offset @ ..]) if offset.len() < 2 => {
                    let offset = usize::try_from(offset.first().map_or(Ok(0), over::count)?)
                        .ok()
                        .filter(|offset| *offset <= OFFSET_MAX);
                    let offset = offset
                        .ok_or_else(|| Error::new(format!("the offset of {name} is at most {OFFSET_MAX}")))?;
                    (
                        Some(if name == "FIRST" {
                            Navigation::First(offset)
                        } else {
                            Navigation::Last(offset)
                        }),
                        value.clone(),
                    )
                }
                ("PREV" | "NEXT", _) => {
                    return Err(Error::new(format!("{name} is not supported: use LAST(A.column, 1)")));
                }
                _ if is_aggregate(&name) => (None, expression.clone()),
                _ => return Ok(None),
            }
        } else {
            return Ok(None);
        };
        let mut variable = None;
        replace_all(&mut value, |part| {
            let Some((name, own)) = parts(part).and_then(|name| Some((name, self.variable_of(name)?))) else {
                return Ok(None);
            };
            if *variable.get_or_insert(own) != own {
                return Err(Error::new("a navigation or an aggregate can use only one variable"));
            }
            Ok(Some(Expr::CompoundIdentifier(name[1..].to_vec())))
        })?;
        Ok(Some(reference(&column_name(self.add(Register { navigation, variable, value })))))
    }

    /// The time of the last row, which keeps its watermark.
    fn time_column(&self) -> Result<Expr> {
        let column = parts(self.time).map(|name| self.input.resolve(name)).transpose()?.flatten();
        column
            .map(|(column, _)| column.reference())
            .ok_or_else(|| Error::new("MATCH_ROWTIME needs ORDER BY a column"))
    }
}

impl VisitorMut for Registers<'_> {
    type Break = Error;

    fn pre_visit_expr(&mut self, expression: &mut Expr) -> ControlFlow<Error> {
        if parts(expression).is_some_and(|name| is_synthetic(&name[0])) {
            return ControlFlow::Continue(());
        }
        match self.replacement(expression) {
            Ok(new) => new.into_iter().for_each(|new| *expression = new),
            Err(error) => return ControlFlow::Break(error.at(start(expression))),
        }
        ControlFlow::Continue(())
    }
}
