//! Flink's lexical rules, and casts with Flink's type names.

use super::{data_type, words};
use crate::types;
use datafusion_sql::sqlparser::ast::{Expr, Ident, Value};
use datafusion_sql::sqlparser::dialect::Dialect;
use datafusion_sql::sqlparser::keywords::Keyword;
use datafusion_sql::sqlparser::parser::{IsOptional, Parser, ParserError};
use datafusion_sql::sqlparser::tokenizer::Token;

/// A cast is parsed as a call of one of these functions, with the value and the name of the type.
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
    let target = Expr::value(Value::SingleQuotedString(types::name(&data_type::parse(parser, 0)?)));
    parser.expect_token(&Token::RParen)?;
    Ok(crate::parser::call(name, vec![value, target]))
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
