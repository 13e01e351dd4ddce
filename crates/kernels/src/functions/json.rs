//! Functions of JSON in text. A path is `$` followed by `.name`, `['name']` and `[index]`.

use super::Rule;
use super::call::{Call, Typed};
use super::rows::{Bool, Text, each_row};
use super::string::texts;
use crate::{Error, Result};
use arrow::datatypes::DataType;
use formats::json_text::JsonText;
use std::borrow::Cow;

pub(super) const RULES: &[(&str, Rule)] = &[("JSON_VALUE,JSON_EXISTS", |name, arguments| {
    let Some(Ok([json, path])) = texts(arguments)?.map(<[Typed; 2]>::try_from) else { return Ok(None) };
    let path = path.literal_text("path")?;
    let (label, steps) = (format!("{name} '{path}'"), parse_path(path)?);
    let call = if name == "JSON_VALUE" {
        Call::new(label, DataType::Utf8, move |arrays| {
            Ok(each_row!(arrays, (json: Text) -> Text, scalar(find(json, &steps)?)))
        })
    } else {
        Call::new(label, DataType::Boolean, move |arrays| {
            Ok(
                each_row!(arrays, (json: Text) -> Bool, Some(find(json, &steps).is_some_and(|found| !found.is_null()))),
            )
        })
    };
    call.infallible().apply([json]).map(Some)
})];

enum Step {
    Member(String),
    Element(usize),
}

fn parse_path(path: &str) -> Result<Vec<Step>> {
    let unsupported = || {
        Error::new(format!(
            "the path '{path}' is not supported: expected steps such as $.name[0]['other name']"
        ))
    };
    let plain = ["lax ", "strict "].iter().find_map(|mode| path.strip_prefix(mode)).unwrap_or(path);
    let (mut rest, mut steps) = (plain.trim().strip_prefix('$').ok_or_else(unsupported)?, Vec::new());
    while !rest.is_empty() {
        let (step, after) = next_step(rest).ok_or_else(unsupported)?;
        steps.push(step);
        rest = after;
    }
    Ok(steps)
}

fn next_step(path: &str) -> Option<(Step, &str)> {
    if let Some(rest) = path.strip_prefix("['") {
        let (name, rest) = rest.split_once("']").filter(|(name, _)| !name.contains(['\'', '\\']))?;
        return Some((Step::Member(name.to_owned()), rest));
    }
    if let Some(rest) = path.strip_prefix('[') {
        let (index, rest) = rest.split_once(']')?;
        return Some((Step::Element(index.parse().ok()?), rest));
    }
    let rest = path.strip_prefix('.')?;
    let (name, rest) = rest.split_at(rest.find(['.', '[']).unwrap_or(rest.len()));
    (!name.is_empty() && !name.contains(['*', '(', ' ', '"'])).then(|| (Step::Member(name.to_owned()), rest))
}

/// The value at a path. Of members with the same name, the last one counts.
fn find<'a>(json: &'a str, steps: &[Step]) -> Option<JsonText<'a>> {
    let step = |value: JsonText<'a>, step: &Step| match step {
        Step::Member(name) => {
            Some(value.members()?.filter(|(key, _)| key.string().is_some_and(|key| key == *name)).last()?.1)
        }
        Step::Element(index) => value.items()?.nth(*index),
    };
    steps.iter().try_fold(JsonText::parse(json).ok()?, step)
}

/// The text of a string, a number or a boolean.
fn scalar(value: JsonText<'_>) -> Option<Cow<'_, str>> {
    value.string().or_else(|| (!value.raw().starts_with(['{', '[', 'n', '"'])).then(|| value.raw().into()))
}
