//! Flink's lexical rules, and the expressions that sqlparser lacks or reads differently.

mod json;

use super::{data_type, words};
use crate::types;
use datafusion_sql::sqlparser::ast::{Expr, Ident, Value};
use datafusion_sql::sqlparser::dialect::Dialect;
use datafusion_sql::sqlparser::keywords::Keyword;
use datafusion_sql::sqlparser::parser::{IsOptional, Parser, ParserError};
use datafusion_sql::sqlparser::tokenizer::Token;

/// A cast is parsed as a call of one of these functions, with the value, the name of the type and its lengths.
pub(crate) const CAST: &str = "CAST";
pub(crate) const TRY_CAST: &str = "TRY_CAST";
/// The argument `TABLE name PARTITION BY keys` of a window function is parsed as a call with the table and the keys.
pub(crate) const TABLE: &str = "TABLE";

#[derive(Debug)]
pub(super) struct Flink;

impl Dialect for Flink {
    fn is_delimited_identifier_start(&self, ch: char) -> bool {
        ch == '`'
    }

    fn is_identifier_start(&self, ch: char) -> bool {
        ch.is_alphabetic() || ch == '_' || ch == '$'
    }

    fn is_identifier_part(&self, ch: char) -> bool {
        self.is_identifier_start(ch) || ch.is_ascii_digit()
    }

    fn supports_filter_during_aggregation(&self) -> bool {
        true
    }

    fn supports_window_function_null_treatment_arg(&self) -> bool {
        true
    }

    fn require_interval_qualifier(&self) -> bool {
        true
    }

    fn supports_group_by_expr(&self) -> bool {
        true
    }

    fn supports_table_versioning(&self) -> bool {
        true
    }

    fn supports_match_recognize(&self) -> bool {
        true
    }

    /// Otherwise an error inside `CASE` would be reported at its `WHEN`.
    fn is_reserved_for_identifier(&self, keyword: Keyword) -> bool {
        [Keyword::CASE, Keyword::EXISTS, Keyword::INTERVAL].contains(&keyword)
    }

    fn parse_prefix(&self, parser: &mut Parser<'_>) -> Option<Result<Expr, ParserError>> {
        let span = parser.peek_token_ref().span;
        if parser.parse_keyword(Keyword::TABLE) {
            return Some(table(parser, Ident::with_span(span, TABLE)));
        }
        if let Some(name) = trim_of_spaces(parser) {
            let value =
                parser.parse_expr().and_then(|value| parser.expect_token(&Token::RParen).map(|_| value));
            return Some(value.map(|value| crate::parser::call(Ident::with_span(span, name), vec![value])));
        }
        let is_call = parser.peek_nth_token_ref(1).token == Token::LParen;
        if let Some(name) = json::FUNCTIONS.into_iter().find(|name| is_call && words(parser, &[name])) {
            return Some(json::function(parser, Ident::with_span(span, name)));
        }
        if is_map(parser) {
            return Some(map(parser, Ident::with_span(span, "MAP")));
        }
        let name = [CAST, TRY_CAST].into_iter().find(|name| is_call && words(parser, &[name]))?;
        Some(cast(parser, Ident::with_span(span, name)))
    }
}

fn table(parser: &mut Parser<'_>, name: Ident) -> Result<Expr, ParserError> {
    let mut arguments = vec![Expr::Identifier(parser.parse_identifier()?)];
    if parser.parse_keywords(&[Keyword::PARTITION, Keyword::BY]) {
        let keys = match parser.peek_token_ref().token == Token::LParen {
            true => parser.parse_parenthesized_column_list(IsOptional::Mandatory, false)?,
            false => vec![parser.parse_identifier()?],
        };
        arguments.extend(keys.into_iter().map(Expr::Identifier));
    }
    Ok(crate::parser::call(name, arguments))
}

fn cast(parser: &mut Parser<'_>, name: Ident) -> Result<Expr, ParserError> {
    parser.expect_token(&Token::LParen)?;
    let value = parser.parse_expr()?;
    parser.expect_keyword(Keyword::AS)?;
    let (target, lengths) = data_type::parse_target(parser)?;
    parser.expect_token(&Token::RParen)?;
    let bounds = lengths.iter().flat_map(|length| [length.min, length.max]);
    let bounds = bounds.map(|bound| Expr::value(Value::Number(bound.to_string(), false)));
    Ok(crate::parser::call(name, [value, text(&types::name(&target))].into_iter().chain(bounds).collect()))
}

/// Whether `MAP[key,` is next. Without the comma, it is a subscript of a column with that name.
fn is_map(parser: &Parser<'_>) -> bool {
    let mut tokens = (0..).map(|index| &parser.peek_nth_token_ref(index).token);
    if !matches!(tokens.next(), Some(Token::Word(word)) if word.keyword == Keyword::MAP)
        || tokens.next() != Some(&Token::LBracket)
    {
        return false;
    }
    let mut depth = 0;
    let end = tokens.find(|token| {
        depth += i32::from(matches!(token, Token::LBracket | Token::LParen));
        depth -= i32::from(matches!(token, Token::RBracket | Token::RParen));
        matches!((depth, token), (..0, _) | (0, Token::Comma) | (_, Token::EOF))
    });
    end == Some(&Token::Comma)
}

fn map(parser: &mut Parser<'_>, name: Ident) -> Result<Expr, ParserError> {
    parser.expect_keyword(Keyword::MAP)?;
    parser.expect_token(&Token::LBracket)?;
    let arguments = parser.parse_comma_separated(Parser::parse_expr)?;
    parser.expect_token(&Token::RBracket)?;
    Ok(crate::parser::call(name, arguments))
}

fn text(text: &str) -> Expr {
    Expr::value(Value::SingleQuotedString(text.to_owned()))
}

/// Consumes `TRIM(LEADING FROM` and its like, which sqlparser lacks, and returns the function that does the same.
fn trim_of_spaces(parser: &mut Parser<'_>) -> Option<&'static str> {
    let keyword = |index| {
        if let Token::Word(word) = &parser.peek_nth_token_ref(index).token {
            Some(word.keyword)
        } else {
            None
        }
    };
    let sides = [(Keyword::LEADING, "LTRIM"), (Keyword::TRAILING, "RTRIM"), (Keyword::BOTH, "TRIM")];
    let (_, name) = sides.into_iter().find(|(side, _)| keyword(2) == Some(*side))?;
    let is_trim = [keyword(0), keyword(3)] == [Some(Keyword::TRIM), Some(Keyword::FROM)]
        && parser.peek_nth_token_ref(1).token == Token::LParen;
    is_trim.then(|| (0..4).for_each(|_| parser.advance_token())).map(|()| name)
}
