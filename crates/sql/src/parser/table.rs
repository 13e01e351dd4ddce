//! The body of `CREATE TABLE`.

use super::{data_type, span_since, words};
use crate::{Error, Result};
use arrow::datatypes::DataType;
use datafusion_sql::sqlparser::ast::{Expr, Ident};
use datafusion_sql::sqlparser::keywords::Keyword;
use datafusion_sql::sqlparser::parser::{IsOptional, Parser};
use datafusion_sql::sqlparser::tokenizer::{Span, Token};

/// A declared table.
#[derive(Clone, Debug, Default)]
pub(crate) struct Definition {
    pub(crate) columns: Vec<Column>,
    /// The event time and its watermark.
    pub(crate) watermark: Option<(Ident, Box<Expr>)>,
    /// Where that is in the statement.
    pub(crate) watermark_span: Option<Span>,
    /// The columns of its primary key.
    pub(crate) key: Vec<Ident>,
    pub(crate) options: Vec<Setting>,
    pub(crate) has_not_null: bool,
}

#[derive(Clone, Debug)]
pub(crate) struct Column {
    pub(crate) name: Ident,
    pub(crate) origin: Origin,
    /// Its name and its origin in the statement.
    pub(crate) span: Span,
}

/// Where the values of a column come from.
#[derive(Clone, Debug)]
pub(crate) enum Origin {
    /// The field of the record's value with the same name.
    Field(DataType),
    /// Flink's metadata with this key, and whether it is `VIRTUAL`: only read.
    Metadata(DataType, String, bool),
    Computed(Box<Expr>),
}

/// `'key' = 'value'`.
#[derive(Clone, Debug)]
pub(crate) struct Setting {
    pub(crate) key: String,
    pub(crate) value: String,
    pub(crate) span: Span,
}

pub(super) fn definition(parser: &mut Parser<'_>) -> Result<Definition> {
    let mut table = Definition::default();
    if parser.consume_token(&Token::LParen) {
        element(parser, &mut table)?;
        while parser.consume_token(&Token::Comma) {
            element(parser, &mut table)?;
        }
        parser.expect_token(&Token::RParen)?;
    }
    comment(parser)?;
    if words(parser, &["WITH"]) {
        parser.expect_token(&Token::LParen)?;
        table.options.push(setting(parser)?);
        while parser.consume_token(&Token::Comma) {
            table.options.push(setting(parser)?);
        }
        parser.expect_token(&Token::RParen)?;
    }
    Ok(table)
}

fn element(parser: &mut Parser<'_>, table: &mut Definition) -> Result<()> {
    if words(parser, &["CONSTRAINT"]) {
        parser.parse_identifier()?;
    }
    if words(parser, &["PRIMARY", "KEY"]) {
        let key = parser.parse_parenthesized_column_list(IsOptional::Mandatory, false)?;
        return primary_key(parser, table, key);
    }
    let start = parser.peek_token_ref().span;
    if words(parser, &["WATERMARK", "FOR"]) {
        let column = parser.parse_identifier()?;
        parser.expect_keyword(Keyword::AS)?;
        table.watermark = Some((column, Box::new(parser.parse_expr()?)));
        table.watermark_span = Some(span_since(start, parser));
        return Ok(());
    }
    let name = parser.parse_identifier()?;
    if table.columns.iter().any(|column| column.name.value == name.value) {
        return Err(Error::new(format!("the column `{}` is declared twice", name.value)).at(name.span));
    }
    let (origin, span) = (origin(parser, &name)?, span_since(start, parser));
    table.has_not_null |= words(parser, &["NOT", "NULL"]);
    words(parser, &["NULL"]);
    if words(parser, &["PRIMARY", "KEY"]) {
        primary_key(parser, table, vec![name.clone()])?;
    }
    comment(parser)?;
    table.columns.push(Column { name, origin, span });
    Ok(())
}

fn primary_key(parser: &mut Parser<'_>, table: &mut Definition, key: Vec<Ident>) -> Result<()> {
    if let Some(first) = key.first().filter(|_| !table.key.is_empty()) {
        return Err(Error::new("the table has a PRIMARY KEY already").at(first.span));
    }
    table.key = key;
    Ok(parser.expect_keywords(&[Keyword::NOT, Keyword::ENFORCED])?)
}

fn origin(parser: &mut Parser<'_>, name: &Ident) -> Result<Origin> {
    if words(parser, &["AS"]) {
        return Ok(Origin::Computed(Box::new(parser.parse_expr()?)));
    }
    let data_type = data_type::parse_column(parser)?;
    if !words(parser, &["METADATA"]) {
        return Ok(Origin::Field(data_type));
    }
    let key = if words(parser, &["FROM"]) { text(parser)? } else { name.value.clone() };
    Ok(Origin::Metadata(data_type, key, words(parser, &["VIRTUAL"])))
}

fn comment(parser: &mut Parser<'_>) -> Result<()> {
    if words(parser, &["COMMENT"]) { text(parser).map(drop) } else { Ok(()) }
}

pub(super) fn setting(parser: &mut Parser<'_>) -> Result<Setting> {
    let (span, key) = (parser.peek_token_ref().span, text(parser)?);
    parser.expect_token(&Token::Eq)?;
    Ok(Setting { key, value: text(parser)?, span })
}

pub(super) fn text(parser: &mut Parser<'_>) -> Result<String> {
    let next = parser.next_token();
    let Token::SingleQuotedString(text) = next.token else {
        return Ok(parser.expected("text in single quotes", next)?);
    };
    Ok(text)
}
