//! The functions behind operators and special syntax.

use super::{Applied, start, text};
use crate::parser::call;
use crate::{Error, Result, functions};
use datafusion_sql::sqlparser::ast::{
    AccessExpr, CeilFloorKind, Expr, Ident, Subscript, TrimWhereField, UnaryOperator, Value,
};
use datafusion_sql::sqlparser::tokenizer::Span;

/// The function behind an operator or a special syntax.
#[expect(clippy::wildcard_enum_match_arm, reason = "whatever sqlparser adds is not supported")]
pub(super) fn operation(expression: Expr) -> Result<Applied> {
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
        Expr::SimilarTo { negated, expr, pattern, escape_char } => {
            negate_if(negated, applied("SIMILAR TO", [Some(expr), Some(pattern), escape_char]))
        }
        Expr::IsJson { expr, kind, unique_keys: None, negated } => {
            let kind = kind.map_or("VALUE".to_owned(), |kind| kind.to_string());
            negate_if(negated, applied(&format!("IS JSON {kind}"), [Some(expr)]))
        }
        other => return special_syntax(other),
    })
}

#[expect(clippy::wildcard_enum_match_arm, reason = "whatever sqlparser adds is not supported")]
fn special_syntax(expression: Expr) -> Result<Applied> {
    Ok(match expression {
        Expr::Case { operand, conditions, else_result, .. } => {
            let name = if operand.is_some() { functions::SWITCH } else { "CASE" };
            let branches = conditions.into_iter().flat_map(|when| [when.condition, when.result]);
            let otherwise = else_result.map_or(Expr::value(Value::Null), |otherwise| *otherwise);
            (
                name.to_owned(),
                operand.map(|operand| *operand).into_iter().chain(branches).chain([otherwise]).collect(),
            )
        }
        Expr::Extract { field, expr, .. } => applied("EXTRACT", [Some(Box::new(text(field))), Some(expr)]),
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
        Expr::Tuple(fields) => ("ROW".to_owned(), fields),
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
