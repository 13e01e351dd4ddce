//! Replaces each literal, operator and function in an expression by a call of a numbered [`Site`]. DataFusion then sees only
//! columns and calls, and applies none of its own typing rules.

mod aggregate;
mod operator;

use super::scope::Input;
use super::sites::Site;
use crate::catalog::Mode;
use crate::functions::{self, clock::PROCTIME, literal};
use crate::parser::{CAST, call};
use crate::{Error, Result, types};
use datafusion_common::ScalarValue;
use datafusion_sql::sqlparser::ast::{
    DuplicateTreatment, Expr, Function, FunctionArg, FunctionArgExpr, FunctionArguments, Ident, Spanned as _,
    Value,
};
use datafusion_sql::sqlparser::tokenizer::Span;

/// The deepest expression. A chain such as `a + b + c` is as deep as it has operators.
const DEPTH_MAX: usize = 200;

pub(super) struct Lowering<'a> {
    mode: Mode,
    input: &'a Input,
    /// The names of the result's columns, and whether the present clause may use them. Only `ORDER BY` may.
    pub(super) aliases: (Vec<String>, bool),
    sites: Vec<(Site, Span)>,
    depth: usize,
}

/// A function and its arguments.
type Applied = (String, Vec<Expr>);

/// Whether a function is an aggregate, also if it is computed from others.
pub(super) fn is_aggregate(upper_case_name: &str) -> bool {
    functions::aggregate::names().any(|name| name == upper_case_name)
}

impl<'a> Lowering<'a> {
    pub(super) const fn new(mode: Mode, input: &'a Input) -> Self {
        Self { mode, input, aliases: (Vec::new(), false), sites: Vec::new(), depth: 0 }
    }

    pub(super) fn into_sites(self) -> Vec<(Site, Span)> {
        self.sites
    }

    /// Lowers an expression that has to be BOOLEAN.
    pub(super) fn lower_condition(&mut self, expression: &mut Expr) -> Result<()> {
        let span = start(expression);
        *expression = call(Ident::with_span(span, functions::CONDITION), vec![take(expression)]);
        self.lower(expression)
    }

    pub(super) fn lower(&mut self, expression: &mut Expr) -> Result<()> {
        let span = start(expression);
        self.depth += 1;
        if self.depth > DEPTH_MAX {
            let message =
                format!("the expression is more than {DEPTH_MAX} operators deep; use IN for long lists");
            return Err(Error::new(message).at(span));
        }
        *expression = self.lowered(take(expression), span).map_err(|error| error.at(span))?;
        self.depth -= 1;
        Ok(())
    }

    fn lowered(&mut self, expression: Expr, span: Span) -> Result<Expr> {
        let constant = match (Self::clock_name(&expression), self.mode) {
            (None, _) => literal::value(&expression)?,
            (Some(name), Mode::Snapshot { now }) => literal::current(&name, now),
            (Some(name), Mode::Follow) => {
                let data_type = literal::current(&name, 0).map(|value| types::name(&value.data_type()));
                let arguments = vec![
                    call(Ident::with_span(span, PROCTIME), Vec::new()),
                    text(data_type.unwrap_or_default()),
                ];
                return self.lowered(call(Ident::with_span(span, CAST), arguments), span);
            }
        };
        if let Some(value) = constant {
            return Ok(self.literal(value, span));
        }
        let (name, mut arguments) = if let Expr::Nested(mut inner) = expression {
            return self.lower(&mut inner).map(|()| *inner);
        } else if let Expr::Identifier(name) = &expression {
            return self.column(std::slice::from_ref(name));
        } else if let Expr::CompoundIdentifier(parts) = &expression {
            return self.column(parts);
        } else if let Expr::Function(function) = expression {
            let name = function.name.to_string().to_uppercase();
            if is_aggregate(&name) {
                return self.aggregate(&name, function, span);
            }
            scalar_call(function)?
        } else {
            operator::operation(expression)?
        };
        functions::require(&name)?;
        arguments.iter_mut().try_for_each(|argument| self.lower(argument))?;
        Ok(self.scalar(&name, arguments, span))
    }

    /// A column, or a field of one. It gets a qualifier, because DataFusion would prefer an alias of the same name.
    fn column(&mut self, parts: &[Ident]) -> Result<Expr> {
        let ((aliases, are_visible), input) = (&self.aliases, self.input);
        if let ([alias], true) = (parts, *are_visible && aliases.contains(&parts[0].value)) {
            return Ok(Expr::Identifier(alias.clone()));
        }
        let Some((column, fields)) = input.resolve(parts)? else { return Err(self.unknown_column(parts)) };
        let names =
            [&input.name, &column.planned].map(|name| Ident::with_quote_and_span('`', parts[0].span, name));
        Ok(fields.iter().fold(Expr::CompoundIdentifier(names.into()), |row, Ident { value, span, .. }| {
            let name = self.literal(value.as_str().into(), *span);
            self.scalar(functions::FIELD, vec![row, name], *span)
        }))
    }

    fn unknown_column(&self, parts: &[Ident]) -> Error {
        let is_qualified =
            parts.len() > 1 && self.input.columns.iter().any(|column| column.relation == parts[0].value);
        let Ident { value: name, span, .. } = &parts[usize::from(is_qualified)];
        let known =
            self.input.columns.iter().filter(|column| !is_qualified || column.relation == parts[0].value);
        let unknown = Error::unknown("column", name, known.map(|column| column.name.as_str()));
        let error = if self.aliases.0.contains(name) && !is_qualified {
            Error::new(format!("only ORDER BY can use the alias `{name}`: repeat its expression"))
        } else if self.input.is_inferred {
            Error::new(format!(
                "{unknown} (columns are inferred from a sample, and CREATE TABLE can declare others)"
            ))
        } else {
            unknown
        };
        error.at(*span)
    }

    fn literal(&mut self, value: ScalarValue, span: Span) -> Expr {
        call(self.site(Site::Literal(value), span), Vec::new())
    }

    /// A call whose arguments are lowered already.
    fn scalar(&mut self, name: &str, arguments: Vec<Expr>, span: Span) -> Expr {
        call(self.site(Site::Scalar(name.to_owned()), span), arguments)
    }

    fn site(&mut self, site: Site, span: Span) -> Ident {
        self.sites.push((site, span));
        Ident::with_span(span, format!("${}", self.sites.len() - 1))
    }

    /// The name of a function such as `NOW()`.
    #[expect(clippy::wildcard_enum_match_arm, reason = "all other expressions are alike here")]
    fn clock_name(expression: &Expr) -> Option<String> {
        let name = match expression {
            Expr::Function(function) if arguments(function).is_ok_and(|all| all.is_empty()) => {
                function.name.to_string()
            }
            Expr::Identifier(name) if name.quote_style.is_none() => name.value.clone(),
            _ => return None,
        };
        let (name, is_call) = (name.to_uppercase(), matches!(expression, Expr::Function(_)));
        Some(name).filter(|name| literal::CURRENT.contains(&&**name) && (is_call || name != "NOW"))
    }
}

fn take(expression: &mut Expr) -> Expr {
    std::mem::replace(expression, Expr::value(Value::Null))
}

/// Where an expression begins. sqlparser's span would visit all of a long chain of operators at each of them.
pub(super) fn start(mut expression: &Expr) -> Span {
    while let Expr::BinaryOp { left: inner, .. } | Expr::Nested(inner) = expression {
        expression = inner;
    }
    if let Expr::Function(function) = expression { function.name.span() } else { expression.span() }
}

fn text(text: impl ToString) -> Expr {
    Expr::value(Value::SingleQuotedString(text.to_string()))
}

/// The arguments of a call that has only the parts that any function may have.
fn arguments(function: &Function) -> Result<Vec<Expr>> {
    if function.over.is_some() {
        return Err(Error::new("OVER is not supported, except in a column that is only ROW_NUMBER()"));
    }
    let unsupported = || Error::unsupported(function);
    if !function.within_group.is_empty()
        || function.null_treatment.is_some()
        || function.parameters != FunctionArguments::None
    {
        return Err(unsupported());
    }
    let plain = |argument: &FunctionArg| {
        let FunctionArg::Unnamed(FunctionArgExpr::Expr(value)) = argument else { return Err(unsupported()) };
        Ok(value.clone())
    };
    match &function.args {
        FunctionArguments::None => Ok(Vec::new()),
        FunctionArguments::List(list) if list.clauses.is_empty() => list.args.iter().map(plain).collect(),
        FunctionArguments::List(_) | FunctionArguments::Subquery(_) => Err(unsupported()),
    }
}

fn is_distinct(function: &Function) -> bool {
    matches!(&function.args, FunctionArguments::List(list) if list.duplicate_treatment == Some(DuplicateTreatment::Distinct))
}

fn scalar_call(function: Function) -> Result<Applied> {
    let (name, mut arguments) = (function.name.to_string().to_uppercase(), arguments(&function)?);
    if super::window::is_window(&name) {
        return Err(Error::new(format!(
            "the group window {name} is not supported: select FROM {name}(TABLE …)"
        )));
    }
    functions::require(&name)?;
    if function.filter.is_some() || is_distinct(&function) {
        return Err(Error::new(format!(
            "{name} is not an aggregate function, so it takes no DISTINCT or FILTER"
        )));
    }
    if let ("TIMESTAMPADD" | "TIMESTAMPDIFF", Some(unit)) = (name.as_str(), arguments.first_mut()) {
        *unit = text(unit.to_string());
    }
    Ok((name, arguments))
}
