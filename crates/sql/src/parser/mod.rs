//! Splits a script into statements. sqlparser parses queries and expressions; Flink's other statements are parsed here.

mod dialect;
mod names;
mod table;
mod text;

pub(crate) use data_type::parse_name;
pub(crate) use dialect::{CAST, TABLE};
use kernels::NESTING_MAX;
pub(crate) use kernels::types::quote;
use kernels::types::syntax::{self as data_type, words};
pub(crate) use names::with_quoted_names;
pub(crate) use table::{Column, Definition, Origin, Setting};
use text::Script;
pub(crate) use text::literal;

use crate::{Error, Result};
use datafusion_sql::sqlparser::ast::{
    Expr, Function, FunctionArg, FunctionArgumentList, FunctionArguments, Ident, Query,
};
use datafusion_sql::sqlparser::keywords::Keyword;
use datafusion_sql::sqlparser::parser::{IsOptional, Parser};
use datafusion_sql::sqlparser::tokenizer::{Span, Token, TokenWithSpan, Tokenizer};
use dialect::Flink;

/// The most words, literals and operators in a statement.
const TOKENS_MAX: usize = 20_000;

/// A parsed statement.
#[derive(Debug)]
pub struct Statement {
    pub(crate) kind: Kind,
    /// Its first word.
    pub(crate) span: Span,
    /// All of it.
    extent: Span,
    /// As it was written, but without secrets.
    pub(crate) text: String,
}

/// A statement that starts a job.
#[derive(Clone, Debug)]
pub(crate) struct Write {
    pub(crate) target: Ident,
    /// The columns of the target that the query gives, if `INSERT INTO` names them.
    pub(crate) columns: Vec<Ident>,
    /// What `CREATE TABLE … AS` says about its table.
    pub(crate) created: Option<Definition>,
    pub(crate) query: Box<Query>,
    /// Where that is in the statement.
    pub(crate) query_span: Span,
}

/// What a statement does if its job exists.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IfExists {
    /// It fails.
    Fail,
    /// `IF NOT EXISTS`.
    Keep,
    /// `OR REPLACE`.
    Replace,
}

#[derive(Debug)]
pub(crate) enum Kind {
    Query(Box<Query>),
    Explain(Box<Query>),
    Create { name: Ident, if_not_exists: bool, definition: Relation },
    Write(Write, IfExists),
    Drop { name: Ident, if_exists: bool },
    Describe(Ident),
    ShowTables,
    ShowFunctions,
    ShowJobs,
    Set(Setting),
    Reset(Setting),
}

/// What `CREATE` defines.
#[derive(Clone, Debug)]
pub(crate) enum Relation {
    Table(Definition),
    /// With the names of its columns, if it gives them.
    View(Box<Query>, Vec<Ident>),
}

/// Parses statements that are separated by semicolons.
///
/// # Errors
/// The first syntax error, unsupported statement or exceeded limit.
pub fn parse(script: &str) -> Result<Vec<Statement>> {
    let mut tokens = Tokenizer::new(&Flink, script).tokenize_with_location()?;
    if let Some(hint) = tokens.iter().find(|token| token.to_string().starts_with("/*+")) {
        return Err(Error::unsupported("a hint").at(hint.span));
    }
    tokens.retain(|token| !matches!(token.token, Token::Whitespace(_)));
    let statements = tokens.split(|token| token.token == Token::SemiColon);
    let script = Script::new(script);
    statements.filter(|tokens| !tokens.is_empty()).map(|tokens| statement(tokens, &script)).collect()
}

/// Parses text that is known to be one statement.
pub(crate) fn parse_one(text: &str) -> Result<Statement> {
    let [statement] = parse(text)?.try_into().map_err(|_| Error::new("expected one statement"))?;
    Ok(statement)
}

pub(crate) fn parse_expression(text: &str) -> Result<Expr> {
    Ok(Parser::new(&Flink).try_with_sql(text)?.parse_expr()?)
}

fn statement(tokens: &[TokenWithSpan], script: &Script<'_>) -> Result<Statement> {
    let (span, last) = (tokens[0].span, tokens[tokens.len() - 1].span);
    if tokens.len() > TOKENS_MAX {
        return Err(Error::new(format!("the statement has more than {TOKENS_MAX} tokens")).at(span));
    }
    if let Some(quoted) =
        tokens.iter().find(|token| matches!(token.token, Token::DoubleQuotedString(_) | Token::Char('"')))
    {
        return Err(Error::new("double quotes are not supported: write 'text' or `name`").at(quoted.span));
    }
    let is_hyphenated = |three: &&[TokenWithSpan]| {
        matches!((&three[0].token, &three[1].token), (Token::Word(from), Token::Word(_)) if from.keyword == Keyword::FROM)
            && three[2].token == Token::Minus
    };
    let mut parser =
        Parser::new(&Flink).with_recursion_limit(2 * NESTING_MAX).with_tokens_with_locations(tokens.to_vec());
    let kind = kind(&mut parser).and_then(|kind| match parser.peek_token() {
        TokenWithSpan { token: Token::EOF, .. } => Ok(kind),
        other => Ok(parser.expected("the end of the statement", other)?),
    });
    let explain = |error: Error| match tokens.windows(3).find(is_hyphenated) {
        Some(from)
            if error.position.is_some_and(|at| {
                (at.line, at.column) == (from[2].span.start.line, from[2].span.start.column)
            }) =>
        {
            Error::new("a name with a hyphen needs backticks: `like-this`").at(from[1].span)
        }
        Some(_) | None => error.at(last),
    };
    Ok(Statement {
        kind: kind.map_err(explain)?,
        span,
        extent: span.union(&last),
        text: script.redacted(tokens),
    })
}

fn kind(parser: &mut Parser<'_>) -> Result<Kind> {
    let first = parser.peek_token();
    let is_query =
        [Keyword::SELECT, Keyword::WITH, Keyword::VALUES].into_iter().any(|word| parser.peek_keyword(word));
    if is_query || first.token == Token::LParen {
        Ok(Kind::Query(parser.parse_query()?))
    } else if words(parser, &["EXPLAIN", "PLAN", "FOR"]) || words(parser, &["EXPLAIN"]) {
        Ok(Kind::Explain(parser.parse_query()?))
    } else if words(parser, &["DESCRIBE"]) || words(parser, &["DESC"]) {
        Ok(Kind::Describe(name(parser)?))
    } else if words(parser, &["SHOW", "TABLES"]) {
        Ok(Kind::ShowTables)
    } else if words(parser, &["SHOW", "FUNCTIONS"]) {
        Ok(Kind::ShowFunctions)
    } else if words(parser, &["SHOW", "JOBS"]) {
        Ok(Kind::ShowJobs)
    } else if words(parser, &["SET"]) {
        Ok(Kind::Set(table::setting(parser)?))
    } else if words(parser, &["RESET"]) {
        Ok(Kind::Reset(Setting {
            span: parser.peek_token_ref().span,
            key: table::text(parser)?,
            value: String::new(),
        }))
    } else if words(parser, &["INSERT", "INTO"]) {
        insert(parser)
    } else if words(parser, &["CREATE", "OR", "REPLACE", "TABLE"]) {
        let (target, created) = (name(parser)?, table::definition(parser)?);
        parser.expect_keyword(Keyword::AS)?;
        create_as(parser, target, created, IfExists::Replace)
    } else if is_about(parser, "CREATE", "TABLE") {
        let (if_not_exists, name) = (words(parser, &["IF", "NOT", "EXISTS"]), name(parser)?);
        let definition = table::definition(parser)?;
        if words(parser, &["AS"]) {
            return create_as(
                parser,
                name,
                definition,
                if if_not_exists { IfExists::Keep } else { IfExists::Fail },
            );
        }
        Ok(Kind::Create { name, if_not_exists, definition: Relation::Table(definition) })
    } else if is_about(parser, "CREATE", "VIEW") {
        let (if_not_exists, name) = (words(parser, &["IF", "NOT", "EXISTS"]), name(parser)?);
        let columns = parser.parse_parenthesized_column_list(IsOptional::Optional, false)?;
        parser.expect_keyword(Keyword::AS)?;
        Ok(Kind::Create { name, if_not_exists, definition: Relation::View(parser.parse_query()?, columns) })
    } else if is_about(parser, "DROP", "TABLE") || is_about(parser, "DROP", "VIEW") {
        let if_exists = words(parser, &["IF", "EXISTS"]);
        Ok(Kind::Drop { name: name(parser)?, if_exists })
    } else {
        let [a, b] = parser.peek_tokens();
        let known = "SELECT, CREATE TABLE, CREATE VIEW, INSERT INTO, DROP, DESCRIBE, EXPLAIN, SHOW TABLES, SHOW JOBS, SHOW FUNCTIONS or SET";
        let start = if b == Token::EOF { a.to_string() } else { format!("{a} {b}") };
        Err(Error::new(format!("{start} is not supported: expected {known}")).at(first.span))
    }
}

fn is_about(parser: &mut Parser<'_>, verb: &str, object: &str) -> bool {
    words(parser, &[verb, object]) || words(parser, &[verb, "TEMPORARY", object])
}

fn insert(parser: &mut Parser<'_>) -> Result<Kind> {
    let target = name(parser)?;
    let is_query = matches!(&parser.peek_nth_token_ref(1).token, Token::Word(word) if [Keyword::SELECT, Keyword::WITH].contains(&word.keyword));
    let columns = if is_query {
        Vec::new()
    } else {
        parser.parse_parenthesized_column_list(IsOptional::Optional, false)?
    };
    let (start, query) = (parser.peek_token_ref().span, parser.parse_query()?);
    Ok(Kind::Write(
        Write { target, columns, created: None, query, query_span: span_since(start, parser) },
        IfExists::Fail,
    ))
}

fn create_as(
    parser: &mut Parser<'_>,
    target: Ident,
    created: Definition,
    if_exists: IfExists,
) -> Result<Kind> {
    if let Some(name) = created
        .columns
        .first()
        .map(|column| &column.name)
        .or(created.watermark.as_ref().map(|(time, _)| time))
    {
        return Err(Error::new(
            "CREATE TABLE … AS takes its columns from the query: declare the table, and use INSERT INTO",
        )
        .at(name.span));
    }
    let (start, query) = (parser.peek_token_ref().span, parser.parse_query()?);
    Ok(Kind::Write(
        Write {
            target,
            columns: Vec::new(),
            created: Some(created),
            query,
            query_span: span_since(start, parser),
        },
        if_exists,
    ))
}

/// From a token to the last one that was consumed.
fn span_since(start: Span, parser: &Parser<'_>) -> Span {
    start.union(&parser.get_current_token().span)
}

/// A name of one part.
fn name(parser: &mut Parser<'_>) -> Result<Ident> {
    let name = parser.parse_identifier()?;
    if matches!(parser.peek_token().token, Token::Period | Token::Minus) {
        return Err(Error::new("a name with a dot or a hyphen needs backticks: `like.this`").at(name.span));
    }
    Ok(name)
}

/// A call of a function with these arguments.
pub(crate) fn call(name: Ident, arguments: Vec<Expr>) -> Expr {
    let args = arguments.into_iter().map(|argument| FunctionArg::Unnamed(argument.into())).collect();
    Expr::Function(Function {
        name: vec![name].into(),
        uses_odbc_syntax: false,
        parameters: FunctionArguments::None,
        args: FunctionArguments::List(FunctionArgumentList {
            duplicate_treatment: None,
            args,
            clauses: Vec::new(),
        }),
        within_group: Vec::new(),
        filter: None,
        null_treatment: None,
        over: None,
    })
}
