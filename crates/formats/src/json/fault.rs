//! Why a record does not fit its schema.

use serde_json::Value;

use super::rules::{Type, Types};
use super::scan::{Scanner, Stop};

#[derive(Clone, Copy)]
pub(super) struct Fault<'a> {
    /// The byte at which the value starts.
    pub(super) at: usize,
    pub(super) problem: Problem<'a>,
}

#[derive(Clone, Copy)]
pub(super) enum Problem<'a> {
    Stop(Stop),
    Never,
    Type(Types),
    Value,
    Keyword(&'static str),
    /// More than one branch of `oneOf` fits.
    Several,
    Format(&'static str),
    Missing(&'a str),
    Unknown,
}

impl<'a> Fault<'a> {
    /// Of the alternatives, the one that fitted longest is probably meant.
    pub(super) fn deeper(self, other: Self) -> Self {
        if other.at > self.at { other } else { self }
    }

    pub(super) fn describe(self, text: &str) -> String {
        let path = Scanner::path_to(text, self.at);
        let place = if path.is_empty() { "the record" } else { &path };
        match self.problem {
            Problem::Stop(Stop::Syntax) => match serde_json::from_str::<Value>(text) {
                Err(error) => format!("the record is not JSON: {error}"),
                Ok(_) => format!("the record is not JSON from byte {}", self.at),
            },
            Problem::Stop(Stop::Depth) => format!("{place} is nested too deeply"),
            Problem::Stop(Stop::Fuel) => {
                "the record takes too long to check: too many alternatives of the schema apply to it"
                    .to_owned()
            }
            Problem::Never => format!("{place} is not allowed by the schema"),
            Problem::Unknown => format!("{place} is not in the schema, which allows nothing else"),
            Problem::Type(types) => {
                let names: Vec<_> = types.iter().map(Type::name).collect();
                format!("{place} has to be of type {}", names.join(" or "))
            }
            Problem::Value => format!("{place} is not one of the values that the schema allows"),
            Problem::Keyword(keyword) => format!("{place} does not fulfil \"{keyword}\""),
            Problem::Several => format!("{place} fits more than one schema of \"oneOf\""),
            Problem::Format(name) => format!("{place} does not have the format \"{name}\""),
            Problem::Missing(name) => format!("{place} lacks the property \"{name}\""),
        }
    }
}
