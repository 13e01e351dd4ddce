//! The body of `CREATE TABLE`.

use super::text::Script;
use super::tokens::is_synthetic;
use crate::{Error, Result};
use arrow::datatypes::DataType;
use datafusion_sql::sqlparser::ast::{Expr, Ident};
use datafusion_sql::sqlparser::keywords::Keyword;
use datafusion_sql::sqlparser::parser::{IsOptional, Parser};
use datafusion_sql::sqlparser::tokenizer::{Span, Token};
use kernels::types::syntax::{self as data_type, words};

/// A declared table.
#[derive(Clone, Debug, Default)]
pub(crate) struct Definition {
    pub(crate) columns: Vec<Column>,
    pub(crate) watermark: Option<Watermark>,
    /// The columns of its primary key.
    pub(crate) key: Vec<Ident>,
    pub(crate) options: Vec<Setting>,
}

#[derive(Clone, Debug)]
pub(crate) struct Watermark {
    pub(crate) column: Ident,
    pub(crate) expression: Box<Expr>,
    /// Where the expression is in the statement.
    pub(crate) span: Span,
    /// The whole element, as it was written.
    pub(super) text: String,
}

#[derive(Clone, Debug)]
pub(crate) struct Column {
    pub(crate) name: Ident,
    pub(crate) origin: Origin,
    /// Where its origin is in the statement.
    pub(crate) span: Span,
    /// Its name and its origin, as they were written.
    pub(super) text: String,
    /// Whether it is `NOT NULL`.
    pub(crate) is_required: bool,
    /// Whether a type inside its type is.
    pub(crate) has_required_parts: bool,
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

impl Setting {
    pub(crate) fn choose<T: Copy>(&self, allowed: &[(&str, T)]) -> Result<T> {
        let found = allowed.iter().find(|(name, _)| name.eq_ignore_ascii_case(&self.value));
        found.map(|(_, chosen)| *chosen).ok_or_else(|| {
            self.invalid(&allowed.iter().map(|(name, _)| *name).collect::<Vec<_>>().join(" or "))
        })
    }

    pub(crate) fn millis(&self) -> Result<i64> {
        let millis = input::millis(&self.value).ok().and_then(|time| i64::try_from(time.as_millis()).ok());
        millis.ok_or_else(|| self.invalid("a duration such as '12 h'"))
    }

    pub(crate) fn invalid(&self, expected: &str) -> Error {
        Error::new(format!("'{}' = '{}' is not supported: expected {expected}", self.key, self.value))
            .at(self.span)
    }
}

pub(super) fn definition(parser: &mut Parser<'_>, script: &Script<'_>) -> Result<Definition> {
    let has_elements = parser.peek_token_ref().token == Token::LParen;
    let mut table = if has_elements { elements(parser, script)? } else { Definition::default() };
    comment(parser)?;
    if words(parser, &["WITH"]) {
        table.options = list(parser, setting)?;
    }
    Ok(table)
}

pub(super) fn elements(parser: &mut Parser<'_>, script: &Script<'_>) -> Result<Definition> {
    let mut table = Definition::default();
    list(parser, |parser| element(parser, script, &mut table))?;
    Ok(table)
}

/// Items in parentheses, or a single one without them.
pub(super) fn list<T>(
    parser: &mut Parser<'_>,
    mut item: impl FnMut(&mut Parser<'_>) -> Result<T>,
) -> Result<Vec<T>> {
    let (is_enclosed, mut items) = (parser.consume_token(&Token::LParen), vec![item(parser)?]);
    if is_enclosed {
        while parser.consume_token(&Token::Comma) {
            items.push(item(parser)?);
        }
        parser.expect_token(&Token::RParen)?;
    }
    Ok(items)
}

/// From a token to the last one that was consumed.
pub(super) fn span_since(start: Span, parser: &Parser<'_>) -> Span {
    start.union(&parser.get_current_token().span)
}

/// The quote style of a name that was written with its database.
pub(super) const QUALIFIED: Option<char> = Some('[');
pub(crate) const DEFAULT_CATALOG: &str = "default_catalog";
pub(crate) const DEFAULT_DATABASE: &str = "default_database";

/// The name of a table, without a hint after it.
pub(super) fn name(parser: &mut Parser<'_>) -> Result<Ident> {
    let mut parts = vec![parser.parse_identifier()?];
    while let [Token::Period, Token::Word(next)] = parser.peek_tokens()
        && !is_synthetic(&next.to_ident(Span::empty()))
    {
        parser.advance_token();
        parts.push(parser.parse_identifier()?);
    }
    if parser.peek_token_ref().token == Token::Minus {
        return Err(Error::new("a name with a hyphen needs backticks: `like-this`").at(parts[0].span));
    }
    Ok(joined(&parts))
}

/// A database is a prefix of its tables' names. The default database has none.
pub(super) fn joined(parts: &[Ident]) -> Ident {
    if let [only] = parts {
        return only.clone();
    }
    let mut names: Vec<_> = parts.iter().map(|part| part.value.as_str()).collect();
    for default in [DEFAULT_CATALOG, DEFAULT_DATABASE] {
        names.drain(..usize::from(names.len() > 1 && names[0] == default));
    }
    Ident {
        value: names.join("."),
        quote_style: QUALIFIED,
        span: Span::union_iter(parts.iter().map(|part| part.span)),
    }
}

fn element(parser: &mut Parser<'_>, script: &Script<'_>, table: &mut Definition) -> Result<()> {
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
        let (first, expression) = (parser.peek_token_ref().span, Box::new(parser.parse_expr()?));
        let (span, text) = (span_since(first, parser), script.edited(span_since(start, parser), []));
        table.watermark = Some(Watermark { column, expression, span, text });
        return Ok(());
    }
    let name = parser.parse_identifier()?;
    if table.columns.iter().any(|column| column.name.value == name.value) {
        return Err(Error::new(format!("the column `{}` is declared twice", name.value)).at(name.span));
    }
    let (first, index) = (parser.peek_token_ref().span, parser.index());
    let origin = origin(parser, &name)?;
    nullability(parser);
    let (span, text) = (span_since(first, parser), script.edited(span_since(start, parser), []));
    let is_not = |at: usize| matches!((&origin, &parser.token_at(at).token), (Origin::Field(_), Token::Word(word)) if word.keyword == Keyword::NOT);
    let (is_required, has_required_parts) =
        (is_not(parser.index() - 2), (index..parser.index() - 2).any(is_not));
    if words(parser, &["PRIMARY", "KEY"]) {
        primary_key(parser, table, vec![name.clone()])?;
    }
    comment(parser)?;
    table.columns.push(Column { name, origin, span, text, is_required, has_required_parts });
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
    nullability(parser);
    if !words(parser, &["METADATA"]) {
        return Ok(Origin::Field(data_type));
    }
    let key = if words(parser, &["FROM"]) { text(parser)? } else { name.value.clone() };
    Ok(Origin::Metadata(data_type, key, words(parser, &["VIRTUAL"])))
}

fn nullability(parser: &mut Parser<'_>) {
    if !words(parser, &["NOT", "NULL"]) {
        words(parser, &["NULL"]);
    }
}

pub(super) fn comment(parser: &mut Parser<'_>) -> Result<()> {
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

/// The rest of `SET` or `RESET`, whose key and value need no quotes.
pub(super) fn assignment(parser: &mut Parser<'_>, script: &Script<'_>, has_value: bool) -> Result<Setting> {
    let part = |parser: &mut Parser<'_>| {
        let (first, is_end) = (parser.peek_token(), |token: &Token| matches!(token, Token::Eq | Token::EOF));
        if matches!(first.token, Token::SingleQuotedString(_)) || is_end(&first.token) {
            return text(parser);
        }
        while !is_end(&parser.peek_token_ref().token) {
            parser.advance_token();
        }
        Ok(script.edited(span_since(first.span, parser), []))
    };
    let (span, key) = (parser.peek_token_ref().span, part(parser)?);
    let value = if has_value {
        parser.expect_token(&Token::Eq)?;
        part(parser)?
    } else {
        String::new()
    };
    Ok(Setting { key, value, span })
}
