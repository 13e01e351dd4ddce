//! Why a statement fails, and where in its text.

use arrow::error::ArrowError;
use datafusion_common::{DataFusionError, SchemaError};
use datafusion_sql::sqlparser::parser::ParserError;
use datafusion_sql::sqlparser::tokenizer::{Span, TokenizerError};
use std::fmt;

/// The deepest nesting of parentheses and subqueries.
pub const NESTING_MAX: usize = 50;

/// The result of anything in SQL.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// A place in the text of a script. Both numbers count from 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Position {
    /// The line.
    pub line: u64,
    /// The character in it.
    pub column: u64,
}

/// An error for the author of a statement.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Error {
    /// The cause, and the remedy if there is one.
    pub message: String,
    /// Where the cause is.
    pub position: Option<Position>,
}

impl Error {
    /// An error without a position.
    pub fn new(message: impl Into<String>) -> Self {
        Self { message: message.into(), position: None }
    }

    /// Rejects a feature of SQL by name.
    pub fn unsupported(what: impl fmt::Display) -> Self {
        Self::new(format!("{what} is not supported"))
    }

    /// There is no such table, column or function. Suggests the most similar name.
    pub fn unknown<'a>(kind: &str, name: &str, known: impl Iterator<Item = &'a str>) -> Self {
        let distance = |other: &str| strsim::osa_distance(&name.to_lowercase(), &other.to_lowercase());
        let similar =
            known.min_by_key(|other| distance(other)).filter(|other| distance(other) <= name.len() / 3);
        Self::new(match similar {
            Some(other) => format!("unknown {kind} `{name}`; did you mean `{other}`?"),
            None => format!("unknown {kind} `{name}`"),
        })
    }

    /// Sets the position, unless there is a more precise one.
    pub fn at(self, span: Span) -> Self {
        let start = Position { line: span.start.line, column: span.start.column };
        Self { position: self.position.or((start.line > 0).then_some(start)), ..self }
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(Position { line, column }) = self.position {
            write!(f, "line {line}, column {column}: ")?;
        }
        f.write_str(&self.message)
    }
}

impl std::error::Error for Error {}

impl From<Error> for DataFusionError {
    fn from(error: Error) -> Self {
        Self::External(Box::new(error))
    }
}

impl From<DataFusionError> for Error {
    fn from(error: DataFusionError) -> Self {
        let root = error.find_root();
        if let DataFusionError::External(cause) = root
            && let Some(own) = cause.downcast_ref::<Self>()
        {
            return own.clone();
        }
        if let DataFusionError::SchemaError(cause, _) = root
            && let SchemaError::FieldNotFound { field, valid_fields } = &**cause
        {
            return Self::unknown(
                "column",
                &field.name,
                valid_fields.iter().map(|valid| valid.name.as_str()),
            );
        }
        match error.diagnostic() {
            Some(diagnostic) => Self {
                message: diagnostic.message.clone(),
                position: diagnostic
                    .span
                    .map(|span| Position { line: span.start.line, column: span.start.column }),
            },
            None => Self::new(root.message()),
        }
    }
}

impl From<ArrowError> for Error {
    fn from(error: ArrowError) -> Self {
        if let ArrowError::ArithmeticOverflow(cause) = &error {
            return Self::new(format!(
                "{}; cast to a wider type",
                cause.replace("Overflow happened on:", "overflow in")
            ));
        }
        Self::new(if matches!(error, ArrowError::DivideByZero) {
            "division by zero".to_owned()
        } else {
            error.to_string()
        })
    }
}

impl From<TokenizerError> for Error {
    fn from(TokenizerError { message, location }: TokenizerError) -> Self {
        Self::new(message).at(Span::new(location, location))
    }
}

impl From<ParserError> for Error {
    fn from(error: ParserError) -> Self {
        let text = match error {
            ParserError::TokenizerError(text) | ParserError::ParserError(text) => text,
            ParserError::RecursionLimitExceeded => {
                return Self::new(format!("the statement is nested more than {NESTING_MAX} levels deep"));
            }
        };
        // The parser has the position only in its text.
        let located = text.rsplit_once(" at Line: ").and_then(|(message, at)| {
            let (line, column) = at.split_once(", Column: ")?;
            Some((message, Position { line: line.parse().ok()?, column: column.parse().ok()? }))
        });
        let (message, position) = located.map_or((text.as_str(), None), |(message, at)| (message, Some(at)));
        let message = message
            .replacen("Expected: ", "expected ", 1)
            .replace("found: EOF", "found the end")
            .replace("found: ", "found ");
        Self { message, position }
    }
}
