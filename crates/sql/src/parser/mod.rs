//! Splits a script into statements. sqlparser parses queries and expressions; Flink's other statements are parsed here.

mod alter;
mod comments;
mod databases;
mod dialect;
mod names;
mod table;
mod text;
mod tokens;

pub(crate) use alter::{Alteration, create_table, primary_key};
pub(crate) use data_type::parse_name;
use databases::Qualifier;
pub(crate) use dialect::{CAST, TABLE};
use kernels::NESTING_MAX;
pub(crate) use kernels::types::quote;
use kernels::types::syntax::{self as data_type, words};
pub(crate) use names::Rewriting;
pub(crate) use table::{Column, DEFAULT_CATALOG, DEFAULT_DATABASE, Definition, Origin, Setting, Watermark};
use table::{name, span_since};
use text::Script;
pub(crate) use text::literal;
pub(crate) use tokens::{SUBQUERY, is_synthetic};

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
const EXECUTE_SET: [&str; 4] = ["EXECUTE", "STATEMENT", "SET", "BEGIN"];

/// A parsed statement.
#[derive(Debug)]
pub struct Statement {
    pub(crate) kind: Kind,
    /// Its first word.
    pub(crate) span: Span,
    /// All of it.
    extent: Span,
    /// As it was written, but without secrets.
    pub text: String,
    /// About its hints.
    pub(crate) warnings: Vec<String>,
}

impl Statement {
    /// Whether it is an `INSERT INTO` or a `CREATE TABLE … AS`.
    #[must_use]
    pub const fn writes(&self) -> bool {
        matches!(self.kind, Kind::Write(..))
    }

    /// Resolves the names of tables in the current database.
    pub(crate) fn qualify(
        &mut self,
        database: Option<&str>,
        is_defined: &dyn Fn(&str) -> bool,
    ) -> Result<()> {
        let edits = |kind: &mut Kind| {
            let mut qualifier = Qualifier::new(database, is_defined);
            kind.qualify(&mut qualifier);
            qualifier.edits
        };
        if !edits(&mut self.kind).is_empty() {
            // Its positions are those of the script, not of its own text.
            let mut own = parse_one(&self.text)?;
            self.text = Script::new(&self.text).edited(own.extent, edits(&mut own.kind));
        }
        Ok(())
    }
}

impl Kind {
    fn qualify(&mut self, qualifier: &mut Qualifier<'_>) {
        let (new, known, query) = match self {
            Self::Query(query) | Self::Explain(query) => (None, None, Some(query)),
            Self::Create { name, definition: Relation::View(query, _), .. }
            | Self::Write(Write { target: name, created: Some(_), query, .. }, _) => {
                (Some(name), None, Some(query))
            }
            Self::Create { name, like, .. } => (Some(name), like.as_mut().map(|(other, _)| other), None),
            Self::Write(Write { target, query, .. }, _) => (None, Some(target), Some(query)),
            Self::Alter { name, alteration: Alteration::Rename(new), .. } => (Some(new), Some(name), None),
            Self::Alter { name, .. }
            | Self::Drop { name, .. }
            | Self::Describe(name)
            | Self::ShowCreate(name) => (None, Some(name), None),
            Self::Replicate { .. }
            | Self::Show(_)
            | Self::Set(_)
            | Self::Reset(_)
            | Self::Use(_)
            | Self::CreateDatabase(_)
            | Self::DropDatabase(_)
            | Self::BeginSet
            | Self::EndSet
            | Self::Ignored(_) => return,
        };
        for (name, is_new) in new.zip(Some(true)).into_iter().chain(known.zip(Some(false))) {
            qualifier.name(name, is_new);
        }
        query.into_iter().for_each(|query| qualifier.query(query));
    }
}

/// A statement that starts a job.
#[derive(Clone, Debug)]
pub(crate) struct Write {
    pub(crate) target: Ident,
    /// The options of a hint on the target.
    pub(crate) options: Vec<Setting>,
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
    /// `like` has a table, and the parts of it that are excluded.
    Create {
        name: Ident,
        if_exists: IfExists,
        definition: Relation,
        like: Option<(Ident, Vec<&'static str>)>,
    },
    Alter {
        name: Ident,
        if_exists: bool,
        alteration: Alteration,
    },
    Write(Write, IfExists),
    Replicate {
        name: Ident,
        if_exists: IfExists,
        options: Vec<Setting>,
    },
    Drop {
        name: Ident,
        if_exists: bool,
    },
    Describe(Ident),
    Show(Listing),
    ShowCreate(Ident),
    Use(Ident),
    CreateDatabase(Ident),
    DropDatabase(Ident),
    BeginSet,
    EndSet,
    /// A statement without an effect, and a warning about it.
    Ignored(Option<&'static str>),
    Set(Setting),
    Reset(Setting),
}

/// What `SHOW` lists.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Listing {
    Tables,
    Views,
    Functions,
    Jobs,
    Databases,
    Catalogs,
    CurrentDatabase,
    /// Jars or user-defined functions, of which there are none.
    Extensions,
    Modules,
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
    let script = &*comments::with_dashes(script);
    let mut tokens = Tokenizer::new(&Flink, script).tokenize_with_location()?;
    tokens.retain(|one| !matches!(one.token, Token::Whitespace(_)) || tokens::hint(&one.token).is_some());
    // No semicolon follows the start of a statement set.
    let statements = tokens.split(|token| token.token == Token::SemiColon).flat_map(|tokens| {
        let start = tokens.iter().take(EXECUTE_SET.len()).map(|token| token.to_string().to_uppercase());
        <[_; 2]>::from(tokens.split_at(if start.eq(EXECUTE_SET) { EXECUTE_SET.len() } else { 0 }))
    });
    let script = Script::new(script);
    statements.filter(|tokens| !tokens.is_empty()).map(|tokens| statement(tokens, &script)).collect()
}

/// Parses text that is known to be one statement.
pub(crate) fn parse_one(text: &str) -> Result<Statement> {
    let [statement] = parse(text)?.try_into().map_err(|_| Error::new("expected one statement"))?;
    Ok(statement)
}

/// Where a text has `<>` or `!=`. Flink lacks the second.
fn unequal_signs(text: &str) -> Result<impl Iterator<Item = Span>> {
    Ok(Tokenizer::new(&Flink, text)
        .tokenize_with_location()?
        .into_iter()
        .filter(|one| one.token == Token::Neq)
        .map(|one| one.span))
}

/// The options of a hint.
pub(crate) fn hint_options(hint: &Ident) -> Result<Vec<Setting>> {
    let parse = || {
        let mut parser = Parser::new(&Flink).try_with_sql(&hint.value)?;
        parser.expect_keyword(Keyword::OPTIONS)?;
        let options = table::list(&mut parser, table::setting)?;
        parser.expect_token(&Token::EOF)?;
        Ok(options.into_iter().map(|option| Setting { span: hint.span, ..option }).collect())
    };
    parse().map_err(|error: Error| Error::new(format!("in the hint: {}", error.message)).at(hint.span))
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
    let (rewritten, warnings) = tokens::rewritten(tokens)?;
    let mut parser =
        Parser::new(&Flink).with_recursion_limit(2 * NESTING_MAX).with_tokens_with_locations(rewritten);
    let kind = kind(&mut parser, script).and_then(|kind| match parser.peek_token() {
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
        warnings,
    })
}

fn kind(parser: &mut Parser<'_>, script: &Script<'_>) -> Result<Kind> {
    let first = parser.peek_token();
    let is_query =
        [Keyword::SELECT, Keyword::WITH, Keyword::VALUES].into_iter().any(|word| parser.peek_keyword(word));
    if is_query || first.token == Token::LParen {
        Ok(Kind::Query(parser.parse_query()?))
    } else if words(parser, &["EXPLAIN", "PLAN", "FOR"]) || words(parser, &["EXPLAIN"]) {
        Ok(Kind::Explain(if words(parser, &["INSERT", "INTO"]) {
            insert(parser)?.query
        } else {
            parser.parse_query()?
        }))
    } else if words(parser, &["DESCRIBE"]) || words(parser, &["DESC"]) {
        Ok(Kind::Describe(name(parser)?))
    } else if words(parser, &["INSERT", "INTO"]) || words(parser, &["EXECUTE", "INSERT", "INTO"]) {
        Ok(Kind::Write(insert(parser)?, IfExists::Fail))
    } else if words(parser, &["CREATE", "OR", "REPLACE", "TABLE"]) {
        let (target, created) = (name(parser)?, table::definition(parser, script)?);
        if words(parser, &["AS"]) {
            return create_as(parser, target, created, IfExists::Replace);
        }
        Ok(Kind::Create {
            name: target,
            if_exists: IfExists::Replace,
            definition: Relation::Table(created),
            like: None,
        })
    } else if is_about(parser, "CREATE", "TABLE") {
        let (if_exists, name) = (if_exists(parser), name(parser)?);
        let definition = table::definition(parser, script)?;
        if words(parser, &["AS"]) {
            return create_as(parser, name, definition, if_exists);
        }
        let like = if words(parser, &["LIKE"]) {
            Some((table::name(parser)?, alter::excluded(parser)?))
        } else {
            None
        };
        Ok(Kind::Create { name, if_exists, definition: Relation::Table(definition), like })
    } else if is_about(parser, "CREATE", "VIEW") {
        let (if_exists, name) = (if_exists(parser), name(parser)?);
        let columns = parser.parse_parenthesized_column_list(IsOptional::Optional, false)?;
        table::comment(parser)?;
        parser.expect_keyword(Keyword::AS)?;
        let definition = Relation::View(parser.parse_query()?, columns);
        Ok(Kind::Create { name, if_exists, definition, like: None })
    } else if words(parser, &["ALTER", "TABLE"]) {
        let if_exists = words(parser, &["IF", "EXISTS"]);
        Ok(Kind::Alter { name: name(parser)?, if_exists, alteration: alter::parse(parser, script)? })
    } else if is_about(parser, "DROP", "TABLE") || is_about(parser, "DROP", "VIEW") {
        let if_exists = words(parser, &["IF", "EXISTS"]);
        Ok(Kind::Drop { name: name(parser)?, if_exists })
    } else if is_about(parser, "CREATE", "FUNCTION") || words(parser, &["CREATE", "TEMPORARY", "SYSTEM"]) {
        Err(Error::new("user-defined functions are not supported: SHOW FUNCTIONS lists the built-in ones")
            .at(first.span))
    } else {
        session_statement(parser, script)
    }
}

fn session_statement(parser: &mut Parser<'_>, script: &Script<'_>) -> Result<Kind> {
    const LISTINGS: [(&[&str], Listing); 11] = [
        (&["TABLES"], Listing::Tables),
        (&["VIEWS"], Listing::Views),
        (&["FUNCTIONS"], Listing::Functions),
        (&["JOBS"], Listing::Jobs),
        (&["DATABASES"], Listing::Databases),
        (&["CATALOGS"], Listing::Catalogs),
        (&["CURRENT", "CATALOG"], Listing::Catalogs),
        (&["CURRENT", "DATABASE"], Listing::CurrentDatabase),
        (&["JARS"], Listing::Extensions),
        (&["USER", "FUNCTIONS"], Listing::Extensions),
        (&["MODULES"], Listing::Modules),
    ];
    Ok(
        if let Some((_, listing)) =
            LISTINGS.into_iter().find(|(name, _)| words(parser, &[&["SHOW"], *name].concat()))
        {
            Kind::Show(listing)
        } else if ["TABLE", "VIEW"].iter().any(|object| words(parser, &["SHOW", "CREATE", object])) {
            Kind::ShowCreate(name(parser)?)
        } else if words(parser, &["SHOW", "COLUMNS", "FROM"]) || words(parser, &["SHOW", "COLUMNS", "IN"]) {
            Kind::Describe(name(parser)?)
        } else if words(parser, &["CREATE", "OR", "REPLACE", "REPLICATION"]) {
            replication(parser, IfExists::Replace)?
        } else if words(parser, &["CREATE", "REPLICATION"]) {
            let if_exists = if_exists(parser);
            replication(parser, if_exists)?
        } else if words(parser, &["SET"]) {
            Kind::Set(table::assignment(parser, script, true)?)
        } else if words(parser, &["RESET"]) {
            Kind::Reset(table::assignment(parser, script, false)?)
        } else if words(parser, &EXECUTE_SET) || words(parser, &["BEGIN", "STATEMENT", "SET"]) {
            Kind::BeginSet
        } else if words(parser, &["END"]) {
            Kind::EndSet
        } else if words(parser, &["USE", "CATALOG"]) {
            let catalog = parser.parse_identifier()?;
            if catalog.value != DEFAULT_CATALOG {
                return Err(Error::new(format!("catalogs are not supported: expected {DEFAULT_CATALOG}"))
                    .at(catalog.span));
            }
            Kind::Ignored(None)
        } else if words(parser, &["USE"]) {
            Kind::Use(name(parser)?)
        } else if words(parser, &["CREATE", "DATABASE"]) {
            words(parser, &["IF", "NOT", "EXISTS"]);
            let name = name(parser)?;
            table::comment(parser)?;
            Kind::CreateDatabase(name)
        } else if words(parser, &["DROP", "DATABASE"]) {
            words(parser, &["IF", "EXISTS"]);
            let name = name(parser)?;
            words(parser, &["CASCADE"]);
            Kind::DropDatabase(name)
        } else if words(parser, &["ADD", "JAR"]) {
            table::text(parser)?;
            Kind::Ignored(Some("ADD JAR has no effect: connectors, formats and functions are built in"))
        } else {
            let [a, b] = parser.peek_tokens();
            let known = "SELECT, CREATE TABLE, CREATE VIEW, CREATE REPLICATION, INSERT INTO, EXECUTE STATEMENT SET, ALTER TABLE, DROP, DESCRIBE, EXPLAIN, SHOW, USE or SET";
            let start = if b == Token::EOF { a.to_string() } else { format!("{a} {b}") };
            return Err(Error::new(format!("{start} is not supported: expected {known}"))
                .at(parser.peek_token_ref().span));
        },
    )
}

fn replication(parser: &mut Parser<'_>, if_exists: IfExists) -> Result<Kind> {
    let name = name(parser)?;
    parser.expect_keyword(Keyword::WITH)?;
    Ok(Kind::Replicate { name, if_exists, options: table::list(parser, table::setting)? })
}

fn if_exists(parser: &mut Parser<'_>) -> IfExists {
    if words(parser, &["IF", "NOT", "EXISTS"]) { IfExists::Keep } else { IfExists::Fail }
}

fn is_about(parser: &mut Parser<'_>, verb: &str, object: &str) -> bool {
    words(parser, &[verb, object]) || words(parser, &[verb, "TEMPORARY", object])
}

fn insert(parser: &mut Parser<'_>) -> Result<Write> {
    let target = name(parser)?;
    let options = if parser.consume_token(&Token::Period) {
        hint_options(&parser.parse_identifier()?)?
    } else {
        Vec::new()
    };
    let is_query = matches!(&parser.peek_nth_token_ref(1).token, Token::Word(word) if [Keyword::SELECT, Keyword::WITH].contains(&word.keyword));
    let columns = if is_query {
        Vec::new()
    } else {
        parser.parse_parenthesized_column_list(IsOptional::Optional, false)?
    };
    let (start, query) = (parser.peek_token_ref().span, parser.parse_query()?);
    Ok(Write { target, options, columns, created: None, query, query_span: span_since(start, parser) })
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
        .or(created.watermark.as_ref().map(|watermark| &watermark.column))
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
            options: Vec::new(),
            columns: Vec::new(),
            created: Some(created),
            query,
            query_span: span_since(start, parser),
        },
        if_exists,
    ))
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
