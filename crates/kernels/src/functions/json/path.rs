//! JSON paths: `$` followed by `.name`, `['name']`, `[index]` and `[*]`.

use crate::{Error, Result};
use formats::json_text::JsonText;

pub(super) struct Path {
    steps: Vec<Step>,
    is_lax: bool,
}

/// Which clause of a function applies if a path has no suitable value.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Miss {
    /// `ON EMPTY`.
    Empty,
    /// `ON ERROR`.
    Error,
}

pub(super) enum Found<'a> {
    /// A value other than `null`.
    One(JsonText<'a>),
    /// The matches of a path with `[*]`.
    Many(Vec<JsonText<'a>>),
}

enum Step {
    Member(String),
    Element(usize),
    All,
}

impl Path {
    pub(super) fn new(path: &str) -> Result<Self> {
        let unsupported = || {
            Error::new(format!(
                "the path '{path}' is not supported: expected steps such as $.name[0]['other name'][*]"
            ))
        };
        let plain = ["lax ", "strict "].iter().find_map(|mode| path.strip_prefix(mode)).unwrap_or(path);
        let (mut rest, mut steps) = (plain.trim().strip_prefix('$').ok_or_else(unsupported)?, Vec::new());
        while !rest.is_empty() {
            let (step, after) = next_step(rest).ok_or_else(unsupported)?;
            steps.push(step);
            rest = after;
        }
        Ok(Self { steps, is_lax: path.starts_with("lax ") })
    }

    pub(super) const fn miss(&self) -> Miss {
        if self.is_lax { Miss::Empty } else { Miss::Error }
    }

    pub(super) fn find<'a>(&self, json: &'a str) -> Result<Found<'a>, Miss> {
        let root = JsonText::parse(json).map_err(|_| self.miss())?;
        if root.is_null() {
            return Err(Miss::Error);
        }
        let mut runs = self.steps.split(|step| matches!(step, Step::All)).peekable();
        let start = runs.next().and_then(|steps| follow(root, steps));
        if runs.peek().is_none() {
            return start.filter(|value| !value.is_null()).map(Found::One).ok_or(self.miss());
        }
        if start.is_none() && !self.is_lax {
            return Err(Miss::Error);
        }
        Ok(Found::Many(runs.fold(Vec::from_iter(start), |all, steps| {
            all.into_iter().flat_map(children).filter_map(|child| follow(child, steps)).collect()
        })))
    }
}

fn next_step(path: &str) -> Option<(Step, &str)> {
    if let Some(rest) = path.strip_prefix("['") {
        let (name, rest) = rest.split_once("']").filter(|(name, _)| !name.contains(['\'', '\\']))?;
        return Some((Step::Member(name.to_owned()), rest));
    }
    if let Some(rest) = path.strip_prefix('[') {
        let (index, rest) = rest.split_once(']')?;
        return Some((if index == "*" { Step::All } else { Step::Element(index.parse().ok()?) }, rest));
    }
    let rest = path.strip_prefix('.')?;
    let (name, rest) = rest.split_at(rest.find(['.', '[']).unwrap_or(rest.len()));
    (!name.is_empty() && !name.contains(['*', '(', ' ', '"'])).then(|| (Step::Member(name.to_owned()), rest))
}

/// Of members with the same name, the last one counts.
fn follow<'a>(start: JsonText<'a>, steps: &[Step]) -> Option<JsonText<'a>> {
    steps.iter().try_fold(start, |value, step| match step {
        Step::Member(name) => {
            Some(value.members()?.filter(|(key, _)| key.string().is_some_and(|key| key == *name)).last()?.1)
        }
        Step::Element(index) => value.items()?.nth(*index),
        Step::All => None,
    })
}

fn children(value: JsonText<'_>) -> impl Iterator<Item = JsonText<'_>> {
    value.items().into_iter().flatten().chain(value.members().into_iter().flatten().map(|(_, value)| value))
}
