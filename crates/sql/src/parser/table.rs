//! The body of `CREATE TABLE`.

use super::{data_type, words};
use crate::{Error, Result};
use arrow::datatypes::DataType;
use datafusion_sql::sqlparser::ast::{Expr, Ident};
use datafusion_sql::sqlparser::keywords::Keyword;
use datafusion_sql::sqlparser::parser::Parser;
use datafusion_sql::sqlparser::tokenizer::{Span, Token};

/// A declared table.
#[derive(Clone, Debug)]
pub(crate) struct Definition {
    pub(crate) columns: Vec<Column>,
    /// The event time and its watermark.
    pub(crate) watermark: Option<(Ident, Box<Expr>)>,
    pub(crate) options: Vec<Setting>,
}

#[derive(Clone, Debug)]
pub(crate) struct Column {
    pub(crate) name: Ident,
    pub(crate) origin: Origin,
}

/// Where the values of a column come from.
#[derive(Clone, Debug)]
pub(crate) enum Origin {
    /// The field of the record's value with the same name.
    Field(DataType),
    /// Flink's metadata with this key.
    Metadata(DataType, String),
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
    let mut table = Definition { columns: Vec::new(), watermark: None, options: Vec::new() };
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
    reject(parser, &["AS"], "CREATE TABLE … AS")?;
    if table.columns.is_empty() {
        parser.expected::<()>("a list of columns", parser.peek_token())?;
    }
    Ok(table)
}

fn element(parser: &mut Parser<'_>, table: &mut Definition) -> Result<()> {
    reject(parser, &["PRIMARY", "KEY"], "PRIMARY KEY")?;
    reject(parser, &["CONSTRAINT"], "CONSTRAINT")?;
    if words(parser, &["WATERMARK", "FOR"]) {
        let column = parser.parse_identifier()?;
        parser.expect_keyword(Keyword::AS)?;
        table.watermark = Some((column, Box::new(parser.parse_expr()?)));
        return Ok(());
    }
    let name = parser.parse_identifier()?;
    if table.columns.iter().any(|column| column.name.value == name.value) {
        return Err(Error::new(format!("the column `{}` is declared twice", name.value)).at(name.span));
    }
    let origin = origin(parser, &name)?;
    reject(parser, &["NOT", "NULL"], "NOT NULL")?;
    reject(parser, &["PRIMARY", "KEY"], "PRIMARY KEY")?;
    comment(parser)?;
    table.columns.push(Column { name, origin });
    Ok(())
}

fn origin(parser: &mut Parser<'_>, name: &Ident) -> Result<Origin> {
    if words(parser, &["AS"]) {
        return Ok(Origin::Computed(Box::new(parser.parse_expr()?)));
    }
    let data_type = data_type::parse(parser, 0)?;
    if !words(parser, &["METADATA"]) {
        return Ok(Origin::Field(data_type));
    }
    let key = if words(parser, &["FROM"]) { text(parser)? } else { name.value.clone() };
    // It only matters for writes.
    words(parser, &["VIRTUAL"]);
    Ok(Origin::Metadata(data_type, key))
}

fn reject(parser: &mut Parser<'_>, next: &[&str], what: &str) -> Result<()> {
    let span = parser.peek_token_ref().span;
    if words(parser, next) { Err(Error::unsupported(what).at(span)) } else { Ok(()) }
}

fn comment(parser: &mut Parser<'_>) -> Result<()> {
    if words(parser, &["COMMENT"]) { text(parser).map(drop) } else { Ok(()) }
}

pub(super) fn setting(parser: &mut Parser<'_>) -> Result<Setting> {
    let (span, key) = (parser.peek_token_ref().span, text(parser)?);
    parser.expect_token(&Token::Eq)?;
    Ok(Setting { key, value: text(parser)?, span })
}

fn text(parser: &mut Parser<'_>) -> Result<String> {
    let next = parser.next_token();
    let Token::SingleQuotedString(text) = next.token else {
        return Ok(parser.expected("text in single quotes", next)?);
    };
    Ok(text)
}
