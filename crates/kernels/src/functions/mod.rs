//! Flink's operators and functions: for each, the types that it takes, the type that it returns, and its kernel.
//!
//! A function is listed only if `crates/worker/tests/flink` compares it with Flink.

pub mod aggregate;
mod arithmetic;
mod array;
mod backtracking;
mod call;
pub mod cast;
pub mod clock;
mod collection;
mod compare;
mod conditional;
pub mod derived;
mod encoding;
mod java_regex;
mod json;
pub mod literal;
mod matcher;
mod nested;
mod number;
pub mod pattern;
pub mod random;
mod regex;
mod regex_tree;
mod rows;
mod similar;
mod string;
mod time;
mod time_text;
mod url;

pub use call::{Typed, arguments_of, can_fail, marker, placeholder};
pub use compare::{conjunction, conjuncts};
pub use time::shifted;

use crate::{Error, Result, types};
use rows::Overload;
use std::collections::BTreeSet;

/// A predicate. Like the next four operations, it has no name in SQL.
pub const CONDITION: &str = "A CONDITION";
/// `CASE value WHEN`.
pub const SWITCH: &str = "CASE WITH A VALUE";
/// `a[i]`.
pub const ITEM: &str = "[]";
/// `a.b`.
pub const FIELD: &str = ".";
/// A time as TIMESTAMP(3), which for a point in time is that of UTC.
pub const IN_UTC: &str = "A TIME IN UTC";

/// Types a call by its name and its arguments. `Ok(None)` means that the function does not take these arguments.
type Rule = fn(&str, Vec<Typed>) -> Result<Option<Typed>>;

/// Functions whose types depend on their arguments. Each rule has a list of names, separated by commas.
const RULES: &[&[(&str, Rule)]] = &[
    arithmetic::RULES,
    array::RULES,
    cast::RULES,
    clock::RULES,
    collection::RULES,
    compare::RULES,
    conditional::RULES,
    derived::RULES,
    encoding::RULES,
    json::RULES,
    number::RULES,
    random::RULES,
    regex::RULES,
    similar::RULES,
    string::RULES,
    time::RULES,
    time_text::RULES,
];

/// Functions with fixed types.
const OVERLOADS: [&[Overload]; 4] =
    [encoding::OVERLOADS, number::OVERLOADS, string::OVERLOADS, url::OVERLOADS];

fn rules() -> impl Iterator<Item = (&'static str, Rule)> {
    let all = RULES.iter().copied().flatten();
    all.flat_map(|(names, rule)| names.split(',').map(|name| (name, *rule)))
}

fn overloads() -> impl Iterator<Item = (&'static str, &'static Overload)> {
    OVERLOADS
        .into_iter()
        .flatten()
        .flat_map(|overload| overload.names.split(',').map(move |name| (name, overload)))
}

fn all_names() -> impl Iterator<Item = &'static str> {
    rules().map(|(name, _)| name).chain(overloads().map(|(name, _)| name))
}

/// The functions and the operators that are a word.
pub fn names() -> BTreeSet<&'static str> {
    let all = all_names().chain(aggregate::names()).chain(literal::CURRENT);
    all.filter(|name| name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_')).collect()
}

/// Fails for a name that is not that of an operator or a scalar function.
pub fn require(name: &str) -> Result<()> {
    if all_names().any(|known| known == name) {
        return Ok(());
    }
    let unknown = Error::unknown("function or operator", name, names().into_iter());
    Err(Error::new(format!("{} (see SHOW FUNCTIONS)", unknown.message)))
}

/// The call of an operator or a scalar function.
pub fn apply(name: &str, arguments: Vec<Typed>) -> Result<Typed> {
    let found =
        arguments.iter().map(|argument| types::name(&argument.data_type)).collect::<Vec<_>>().join(", ");
    let typed = match overloads().find(|(known, overload)| *known == name && overload.takes(&arguments)) {
        Some((_, overload)) => Some(overload.apply(name, arguments)?),
        None => {
            rules().find(|(known, _)| *known == name).map_or(Ok(None), |(_, rule)| rule(name, arguments))?
        }
    };
    typed.ok_or_else(|| {
        let expected: Vec<_> =
            overloads().filter(|(known, _)| *known == name).map(|(_, one)| one.to_string()).collect();
        let remedy = if expected.is_empty() {
            "check the arguments, or use CAST".to_owned()
        } else {
            format!("expected {}", expected.join(" or "))
        };
        Error::new(format!("{name} does not apply to ({found}): {remedy}"))
    })
}
