//! The options of `CREATE REPLICATION`.

use crate::parser::{Kind, Setting, parse_one};
use crate::{Definition, Error, Result, Secrets};
use input::sql_options::is_secret;
use std::collections::BTreeMap;

/// Leaves room for a schema and a table in a topic's name.
const PREFIX_BYTES_MAX: usize = 100;
const OPTIONS: [&str; 14] = [
    "source.url",
    "source.username",
    "source.password",
    "source.guard",
    "source.publication",
    "target.url",
    "target.username",
    "target.password",
    "tables",
    "tables.exclude",
    "tables.append-only",
    "topic.prefix",
    "existing-rows",
    "snapshot.mode",
];

/// What a replication reads and writes.
#[derive(Clone)]
pub struct Replication {
    /// The database that it reads.
    pub source: Login,
    /// The database that it writes.
    pub target: Option<Login>,
    /// The start of the names of the topics that it writes.
    pub topic_prefix: Option<String>,
    /// The tables that it reads.
    pub tables: Vec<TablePattern>,
    /// The tables that it leaves out.
    pub excluded: Vec<TablePattern>,
    /// The tables that need no replica identity, because they only get insertions.
    pub append_only: Vec<TablePattern>,
    /// Whether it replaces rows that it has not written.
    pub replaces_rows: bool,
    /// Whether it copies the rows that exist at its start.
    pub copies_rows: bool,
    /// A publication of the source's administrator. Otherwise the job creates its own, and has to own the tables.
    pub publication: Option<String>,
    /// Whether its source needs the event trigger that keeps the application's updates working.
    pub needs_guard: bool,
}

/// The options `SIDE.url`, `SIDE.username` and `SIDE.password`.
#[derive(Clone)]
pub struct Login {
    /// `source` or `target`.
    pub side: &'static str,
    /// The URL of the database.
    pub url: String,
    /// The user.
    pub user: String,
    /// Empty if there is none.
    pub password: String,
}

/// `SCHEMA.TABLE`. Each half is the texts between its wildcards.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TablePattern(pub [Vec<String>; 2]);

impl TablePattern {
    /// Parses patterns that are separated by commas. `*` matches any text, and double quotes protect `.`, `,` and `*`.
    ///
    /// # Errors
    /// If one is not `SCHEMA.TABLE`.
    pub fn parse_list(text: &str) -> Result<Vec<Self>> {
        let invalid = || {
            Error::new(format!(
                "'{text}' is not a list of patterns SCHEMA.TABLE, such as 'public.*, sales.orders'"
            ))
        };
        let (mut all, mut halves, mut parts) = (Vec::new(), Vec::new(), vec![String::new()]);
        let (mut characters, mut is_quoted, mut spaces) = (text.chars().chain([',']).peekable(), false, 0);
        while let Some(character) = characters.next() {
            let is_empty = parts.len() == 1 && parts[0].is_empty();
            let last = parts.len() - 1;
            if character.is_whitespace() && !is_quoted {
                spaces += usize::from(!is_empty);
                continue;
            }
            let pending = " ".repeat(std::mem::take(&mut spaces));
            if is_quoted || !".,".contains(character) {
                parts[last].push_str(&pending);
            }
            match character {
                '"' if is_quoted && characters.next_if_eq(&'"').is_some() => parts[last].push('"'),
                '"' => is_quoted = !is_quoted,
                '*' if !is_quoted => parts.push(String::new()),
                '.' | ',' if !is_quoted && is_empty => return Err(invalid()),
                '.' | ',' if !is_quoted => {
                    halves.push(std::mem::replace(&mut parts, vec![String::new()]));
                    if character == ',' {
                        all.push(Self(std::mem::take(&mut halves).try_into().map_err(|_| invalid())?));
                    }
                }
                '\0' => return Err(invalid()),
                other => parts[last].push(other),
            }
        }
        if is_quoted { Err(invalid()) } else { Ok(all) }
    }
}

impl std::fmt::Display for TablePattern {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}.{}", self.0[0].join("*"), self.0[1].join("*"))
    }
}

impl Replication {
    pub(crate) fn new(settings: &[Setting]) -> Result<Self> {
        let mut options = BTreeMap::new();
        for option in settings {
            let Setting { key, value, span } = option;
            if !OPTIONS.contains(&key.as_str()) {
                return Err(Error::unknown("option", key, OPTIONS.into_iter()).at(*span));
            } else if options.insert(key.as_str(), option).is_some() {
                return Err(Error::new(format!("the option '{key}' is given twice")).at(*span));
            } else if key.ends_with(".url") && (value.contains('@') || value.contains("password=")) {
                let message = format!(
                    "'{key}' is not stored encrypted: use the options for the username and the password"
                );
                return Err(Error::new(message).at(*span));
            }
        }
        if options.contains_key("source.publication") && options.contains_key("source.guard") {
            return Err(Error::new(
                "the guard protects only a job's own publications: remove 'source.guard'",
            ));
        }
        let patterns = |option: &&Setting| {
            TablePattern::parse_list(&option.value).map_err(|error| error.at(option.span))
        };
        let choice = |key, names: [&str; 2]| {
            options.get(key).map_or(Ok(false), |option| option.choose(&[(names[0], false), (names[1], true)]))
        };
        let replication = Self {
            source: login("source", &options)?.ok_or_else(|| missing("source.url"))?,
            target: login("target", &options)?,
            topic_prefix: options.get("topic.prefix").copied().map(prefix).transpose()?,
            tables: options.get("tables").map_or_else(|| TablePattern::parse_list("*.*"), patterns)?,
            excluded: options.get("tables.exclude").map_or(Ok(Vec::new()), patterns)?,
            append_only: options.get("tables.append-only").map_or(Ok(Vec::new()), patterns)?,
            replaces_rows: choice("existing-rows", ["refuse", "replace"])?,
            copies_rows: !choice("snapshot.mode", ["initial", "no_data"])?,
            publication: options.get("source.publication").map(|option| option.value.clone()),
            needs_guard: !choice("source.guard", ["required", "optional"])?
                && !options.contains_key("source.publication"),
        };
        match (&replication.target, &replication.topic_prefix) {
            (None, None) => Err(Error::new("a replication needs 'target.url', 'topic.prefix' or both")),
            (Some(_), _) if !replication.copies_rows => Err(Error::new(
                "'snapshot.mode' = 'no_data' is only for topics: a target needs the existing rows",
            )),
            _ => Ok(replication),
        }
    }

    /// The replication that a job runs. `None` if it runs a query.
    ///
    /// # Errors
    /// If the definition is invalid.
    pub fn of(definition: &Definition, secrets: &Secrets) -> Result<Option<Self>> {
        if !definition.is_replication {
            return Ok(None);
        }
        let Kind::Replicate { mut options, .. } = parse_one(&definition.statement)?.kind else {
            return Err(Error::new("the definition of the job is invalid"));
        };
        for option in options.iter_mut().filter(|option| is_secret(&option.key)) {
            option.value = secrets.get(&option.key).cloned().unwrap_or_default();
        }
        options.iter_mut().for_each(|option| definition.migrate_option(&option.key, &mut option.value));
        Self::new(&options).map(Some)
    }
}

fn missing(key: &str) -> Error {
    Error::new(format!("a replication needs the option '{key}'"))
}

fn login(side: &'static str, options: &BTreeMap<&str, &Setting>) -> Result<Option<Login>> {
    let keys = ["url", "username", "password"].map(|name| format!("{side}.{name}"));
    match keys.each_ref().map(|key| options.get(key.as_str()).map(|option| option.value.clone())) {
        [None, None, None] => Ok(None),
        [None, ..] => Err(missing(&keys[0])),
        [_, None, _] => Err(missing(&keys[1])),
        [Some(url), Some(user), password] => {
            Ok(Some(Login { side, url, user, password: password.unwrap_or_default() }))
        }
    }
}

fn prefix(option: &Setting) -> Result<String> {
    let text = &option.value;
    let is_valid = (1..=PREFIX_BYTES_MAX).contains(&text.len())
        && !text.starts_with("__")
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(&byte));
    let expected = || {
        option.invalid(&format!(
            "up to {PREFIX_BYTES_MAX} letters, digits, '.', '_' and '-', without a leading __"
        ))
    };
    is_valid.then(|| text.clone()).ok_or_else(expected)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quotes_protect_separators_and_wildcards() {
        let parsed = TablePattern::parse_list(r#" public.* , "a.b"."x,""*"*, my app.order items "#).unwrap();
        let expected: [[&[&str]; 2]; 3] =
            [[&["public"], &["", ""]], [&["a.b"], &["x,\"*", ""]], [&["my app"], &["order items"]]];
        assert_eq!(Vec::from_iter(parsed.into_iter().map(|pattern| pattern.0)), expected);
        for invalid in ["", "orders", "a.b.c", "a.", ".b", "a.b,", "\"a.b"] {
            assert!(TablePattern::parse_list(invalid).is_err(), "{invalid}");
        }
    }

    #[test]
    fn wrong_options_are_refused_by_name() {
        const SOURCE: &str = "'source.url' = 'postgresql://a/b', 'source.username' = 'u'";
        for (options, cause) in [
            ("'topic.prefix' = 'p', 'table' = 'a.b'", "tables"),
            ("'topic.prefix' = 'p', 'topic.prefix' = 'q'", "twice"),
            ("'topic.prefix' = 'a b'", "letters"),
            ("'tables' = 'a.b'", "'target.url', 'topic.prefix' or both"),
            ("'target.url' = 'postgresql://a/c'", "'target.username'"),
            ("'target.url' = 'postgresql://u:hunter2@a/c'", "not stored encrypted"),
            (
                "'target.url' = 'postgresql://a/c', 'target.username' = 'u', 'snapshot.mode' = 'no_data'",
                "only for topics",
            ),
        ] {
            let statement = parse_one(&format!("CREATE REPLICATION r WITH ({SOURCE}, {options})")).unwrap();
            let Kind::Replicate { options, .. } = statement.kind else { panic!("it is a replication") };
            let message = Replication::new(&options).err().unwrap().message;
            assert!(message.contains(cause) && !message.contains("hunter2"), "{message}");
        }
    }
}
