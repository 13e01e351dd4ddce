//! Splits a script into statements. sqlparser parses queries and expressions; Flink's other statements are parsed here.

mod data_type;
mod dialect;
mod table;

pub(crate) use data_type::parse_name;
pub(crate) use dialect::{CAST, TRY_CAST};
pub(crate) use table::{Column, Definition, Origin, Setting};

use crate::{Error, Result};
use datafusion_sql::sqlparser::ast::{
    Expr, Function, FunctionArg, FunctionArgumentList, FunctionArguments, Ident, Query,
};
use datafusion_sql::sqlparser::keywords::Keyword;
use datafusion_sql::sqlparser::parser::{IsOptional, Parser};
use datafusion_sql::sqlparser::tokenizer::{Span, Token, TokenWithSpan, Tokenizer};
use dialect::Flink;

/// The deepest nesting of parentheses and subqueries.
pub(crate) const NESTING_MAX: usize = 50;
/// The most words, literals and operators in a statement.
const TOKENS_MAX: usize = 20_000;

/// A parsed statement.
#[derive(Debug)]
pub struct Statement {
    pub(crate) kind: Kind,
    /// Its first word.
    pub(crate) span: Span,
}

#[derive(Debug)]
pub(crate) enum Kind {
    Query(Box<Query>),
    Explain(Box<Query>),
    Create { name: Ident, if_not_exists: bool, definition: Relation },
    Drop { name: Ident, if_exists: bool },
    Describe(Ident),
    ShowTables,
    ShowFunctions,
    Set(Setting),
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
    statements.filter(|tokens| !tokens.is_empty()).map(statement).collect()
}

fn statement(tokens: &[TokenWithSpan]) -> Result<Statement> {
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
    Ok(Statement { kind: kind.map_err(explain)?, span })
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
    } else if words(parser, &["SET"]) {
        Ok(Kind::Set(table::setting(parser)?))
    } else if is_about(parser, "CREATE", "TABLE") {
        create(parser, |parser| table::definition(parser).map(Relation::Table))
    } else if is_about(parser, "CREATE", "VIEW") {
        create(parser, |parser| {
            let columns = parser.parse_parenthesized_column_list(IsOptional::Optional, false)?;
            parser.expect_keyword(Keyword::AS)?;
            Ok(Relation::View(parser.parse_query()?, columns))
        })
    } else if is_about(parser, "DROP", "TABLE") || is_about(parser, "DROP", "VIEW") {
        let if_exists = words(parser, &["IF", "EXISTS"]);
        Ok(Kind::Drop { name: name(parser)?, if_exists })
    } else {
        let [a, b] = parser.peek_tokens();
        let known =
            "SELECT, CREATE TABLE, CREATE VIEW, DROP, DESCRIBE, EXPLAIN, SHOW TABLES, SHOW FUNCTIONS or SET";
        let start = if b == Token::EOF { a.to_string() } else { format!("{a} {b}") };
        Err(Error::new(format!("{start} is not supported: expected {known}")).at(first.span))
    }
}

fn is_about(parser: &mut Parser<'_>, verb: &str, object: &str) -> bool {
    words(parser, &[verb, object]) || words(parser, &[verb, "TEMPORARY", object])
}

fn create(parser: &mut Parser<'_>, body: impl FnOnce(&mut Parser<'_>) -> Result<Relation>) -> Result<Kind> {
    let if_not_exists = words(parser, &["IF", "NOT", "EXISTS"]);
    Ok(Kind::Create { name: name(parser)?, if_not_exists, definition: body(parser)? })
}

/// A name of one part.
fn name(parser: &mut Parser<'_>) -> Result<Ident> {
    let name = parser.parse_identifier()?;
    if matches!(parser.peek_token().token, Token::Period | Token::Minus) {
        return Err(Error::new("a name with a dot or a hyphen needs backticks: `like.this`").at(name.span));
    }
    Ok(name)
}

/// Consumes these words if they are next. Unlike sqlparser's keywords, they include Flink's.
fn words(parser: &mut Parser<'_>, words: &[&str]) -> bool {
    let is_next = words.iter().enumerate().all(|(index, expected)| {
        matches!(&parser.peek_nth_token_ref(index).token, Token::Word(word) if word.quote_style.is_none() && word.value.eq_ignore_ascii_case(expected))
    });
    if is_next {
        words.iter().for_each(|_| parser.advance_token());
    }
    is_next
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
