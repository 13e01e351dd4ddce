//! Replaces each literal, operator and function in an expression by a call of a numbered [`Site`]. DataFusion then sees only
//! columns and calls, and applies none of its own typing rules.

use super::scope::Input;
use super::sites::Site;
use crate::functions::{self, clock::PROCTIME, literal};
use crate::parser::{CAST, call};
use crate::session::Mode;
use crate::{Error, Result, types};
use datafusion_sql::sqlparser::ast::{
    AccessExpr, CeilFloorKind, DuplicateTreatment, Expr, Function, FunctionArg, FunctionArgExpr,
    FunctionArguments, Ident, Spanned as _, Subscript, TrimWhereField, UnaryOperator, Value,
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
            return Ok(call(self.site(Site::Literal(value), span), Vec::new()));
        }
        let (name, mut arguments) = if let Expr::Nested(mut inner) = expression {
            return self.lower(&mut inner).map(|()| *inner);
        } else if let Expr::Identifier(name) = &expression {
            return self.column(std::slice::from_ref(name));
        } else if let Expr::CompoundIdentifier(parts) = &expression {
            return self.column(parts);
        } else if let Expr::Function(function) = expression {
            match functions::aggregate::named(&function.name.to_string().to_uppercase()) {
                Some(aggregate) => return self.aggregate(aggregate, function, span),
                None => scalar_call(function)?,
            }
        } else {
            operation(expression)?
        };
        functions::require(&name)?;
        arguments.iter_mut().try_for_each(|argument| self.lower(argument))?;
        Ok(call(self.site(Site::Scalar(name), span), arguments))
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
            let name = call(self.site(Site::Literal(value.as_str().into()), *span), Vec::new());
            call(self.site(Site::Scalar(functions::FIELD.to_owned()), *span), vec![row, name])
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

    fn aggregate(
        &mut self,
        aggregate: dataflow::Function,
        mut function: Function,
        span: Span,
    ) -> Result<Expr> {
        let is_star = function.args.to_string() == "(*)" && aggregate == dataflow::Function::Count;
        let mut values = if is_star && function.over.is_none() {
            vec![Expr::value(Value::Boolean(true))]
        } else {
            arguments(&function)?
        };
        let [value] = &mut values[..] else {
            return Err(Error::new(format!("{} takes one argument", function.name)));
        };
        self.lower(value)?;
        function.filter.iter_mut().try_for_each(|filter| self.lower_condition(filter))?;
        function.name = vec![self.site(Site::Aggregate(aggregate), span)].into();
        if let FunctionArguments::List(list) = &mut function.args {
            list.args = values.into_iter().map(|value| FunctionArg::Unnamed(value.into())).collect();
        }
        Ok(Expr::Function(function))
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

fn scalar_call(function: Function) -> Result<Applied> {
    let (name, mut arguments) = (function.name.to_string().to_uppercase(), arguments(&function)?);
    if super::window::is_window(&name) {
        return Err(Error::new(format!(
            "the group window {name} is not supported: select FROM {name}(TABLE …)"
        )));
    }
    functions::require(&name)?;
    let is_distinct = matches!(&function.args, FunctionArguments::List(list) if list.duplicate_treatment == Some(DuplicateTreatment::Distinct));
    if function.filter.is_some() || is_distinct {
        return Err(Error::new(format!(
            "{name} is not an aggregate function, so it takes no DISTINCT or FILTER"
        )));
    }
    if let ("TIMESTAMPADD" | "TIMESTAMPDIFF", Some(unit)) = (name.as_str(), arguments.first_mut()) {
        *unit = text(unit.to_string());
    }
    Ok((name, arguments))
}

fn applied<const N: usize>(name: &str, arguments: [Option<Box<Expr>>; N]) -> Applied {
    (name.to_owned(), arguments.into_iter().flatten().map(|argument| *argument).collect())
}

fn negate_if(is_negated: bool, (name, arguments): Applied) -> Applied {
    if !is_negated {
        return (name, arguments);
    }
    let span = arguments.first().map_or(Span::empty(), start);
    ("NOT".to_owned(), vec![call(Ident::with_span(span, name), arguments)])
}

/// The function behind an operator or a special syntax.
#[expect(clippy::wildcard_enum_match_arm, reason = "whatever sqlparser adds is not supported")]
fn operation(expression: Expr) -> Result<Applied> {
    let unit = |unit: &dyn ToString| Some(Box::new(text(unit.to_string())));
    Ok(match expression {
        Expr::BinaryOp { left, op, right } => applied(&op.to_string(), [Some(left), Some(right)]),
        Expr::UnaryOp {
            op: op @ (UnaryOperator::Not | UnaryOperator::Minus | UnaryOperator::Plus),
            expr,
        } => applied(&op.to_string(), [Some(expr)]),
        Expr::IsNull(value) | Expr::IsUnknown(value) => applied("IS NULL", [Some(value)]),
        Expr::IsNotNull(value) | Expr::IsNotUnknown(value) => {
            negate_if(true, applied("IS NULL", [Some(value)]))
        }
        Expr::IsTrue(value) => applied("IS TRUE", [Some(value)]),
        Expr::IsNotTrue(value) => negate_if(true, applied("IS TRUE", [Some(value)])),
        Expr::IsFalse(value) => applied("IS FALSE", [Some(value)]),
        Expr::IsNotFalse(value) => negate_if(true, applied("IS FALSE", [Some(value)])),
        Expr::IsDistinctFrom(a, b) => applied("IS DISTINCT FROM", [Some(a), Some(b)]),
        Expr::IsNotDistinctFrom(a, b) => negate_if(true, applied("IS DISTINCT FROM", [Some(a), Some(b)])),
        Expr::InList { expr, list, negated } => {
            negate_if(negated, ("IN".to_owned(), [*expr].into_iter().chain(list).collect()))
        }
        Expr::Between { expr, negated, low, high } => {
            negate_if(negated, applied("BETWEEN", [expr, low, high].map(Some)))
        }
        Expr::Like { negated, any: false, expr, pattern, escape_char } => {
            negate_if(negated, applied("LIKE", [Some(expr), Some(pattern), escape_char]))
        }
        Expr::Case { operand, conditions, else_result, .. } => {
            let name = if operand.is_some() { functions::SWITCH } else { "CASE" };
            let branches = conditions.into_iter().flat_map(|when| [when.condition, when.result]);
            let otherwise = else_result.map_or(Expr::value(Value::Null), |otherwise| *otherwise);
            (
                name.to_owned(),
                operand.map(|operand| *operand).into_iter().chain(branches).chain([otherwise]).collect(),
            )
        }
        Expr::Extract { field, expr, .. } => applied("EXTRACT", [unit(&field), Some(expr)]),
        Expr::Ceil { expr, field: CeilFloorKind::DateTimeField(to) } => {
            applied("CEIL", [Some(expr), rounding_unit(&to)])
        }
        Expr::Floor { expr, field: CeilFloorKind::DateTimeField(to) } => {
            applied("FLOOR", [Some(expr), rounding_unit(&to)])
        }
        Expr::Position { expr, r#in } => applied("POSITION", [Some(expr), Some(r#in)]),
        Expr::Substring { expr, substring_from: from @ Some(_), substring_for, .. } => {
            applied("SUBSTRING", [Some(expr), from, substring_for])
        }
        Expr::Trim { trim_where, trim_what, expr, trim_characters: None } => {
            let name = match trim_where {
                Some(TrimWhereField::Leading) => "LTRIM",
                Some(TrimWhereField::Trailing) => "RTRIM",
                Some(TrimWhereField::Both) | None => "TRIM",
            };
            applied(name, [Some(expr), trim_what])
        }
        Expr::Overlay { expr, overlay_what, overlay_from, overlay_for } => {
            applied("OVERLAY", [Some(expr), Some(overlay_what), Some(overlay_from), overlay_for])
        }
        Expr::Array(array) if array.named => ("ARRAY".to_owned(), array.elem),
        Expr::CompoundFieldAccess { root, access_chain } => access(*root, access_chain)?,
        Expr::Subquery(_) | Expr::InSubquery { .. } | Expr::Exists { .. } => {
            return Err(Error::new(
                "a subquery in an expression is not supported, except for IN and EXISTS between the ANDs of WHERE",
            ));
        }
        other => return Err(Error::unsupported(other)),
    })
}

fn rounding_unit(unit: &datafusion_sql::sqlparser::ast::DateTimeField) -> Option<Box<Expr>> {
    (*unit != datafusion_sql::sqlparser::ast::DateTimeField::NoDateTime).then(|| Box::new(text(unit)))
}

/// The last step of `a.b[1].c`, applied to those before it.
fn access(root: Expr, mut chain: Vec<AccessExpr>) -> Result<Applied> {
    let (name, argument) = match chain.pop() {
        Some(AccessExpr::Subscript(Subscript::Index { index })) => (functions::ITEM, index),
        Some(AccessExpr::Dot(Expr::Identifier(field))) => (functions::FIELD, text(field.value)),
        Some(other) => return Err(Error::unsupported(other)),
        None => return Err(Error::unsupported(root)),
    };
    let dotted = |step: &AccessExpr| {
        if let AccessExpr::Dot(Expr::Identifier(name)) = step { Some(name.clone()) } else { None }
    };
    let inner = match (root, chain.iter().map(dotted).collect::<Option<Vec<_>>>()) {
        (root, _) if chain.is_empty() => root,
        (Expr::Identifier(first), Some(rest)) => {
            Expr::CompoundIdentifier([first].into_iter().chain(rest).collect())
        }
        (root, _) => Expr::CompoundFieldAccess { root: Box::new(root), access_chain: chain },
    };
    Ok((name.to_owned(), vec![inner, argument]))
}
