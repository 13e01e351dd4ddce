//! `JSON_EXISTS`, `JSON_VALUE` and `JSON_QUERY`.
//!
//! After the text and the path, the parser passes each clause as two literals: its name and its content.

use super::path::{Found, Miss, Path};
use super::write::{array, normalize};
use crate::functions::call::{Call, Typed};
use crate::functions::cast::lenient;
use crate::functions::rows::{Bool, Text};
use crate::{Error, Result, types};
use arrow::array::{ArrayRef, AsArray as _, ListBuilder, StringBuilder};
use arrow::datatypes::DataType;
use formats::json_text::JsonText;
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;

/// A call, without its JSON.
struct Lookup {
    label: String,
    path: Path,
    /// The clauses that the function has not taken yet.
    clauses: BTreeMap<String, Typed>,
}

/// The results for a [`Miss`].
struct Fallbacks<T> {
    on_empty: Result<Option<T>>,
    on_error: Result<Option<T>>,
}

pub(super) fn exists(name: &str, arguments: Vec<Typed>) -> Result<Option<Typed>> {
    let Some((json, mut lookup)) = Lookup::new(name, arguments)? else { return Ok(None) };
    let choices = [("FALSE", Some(false)), ("TRUE", Some(true)), ("UNKNOWN", None)];
    let fallbacks = Fallbacks { on_empty: Ok(Some(false)), on_error: lookup.behavior("ON ERROR", &choices)? };
    lookup.call(json, DataType::Boolean, fallbacks.can_fail(), move |path, texts| {
        let rows =
            each(texts, |json| path.find(json).map_or_else(|miss| fallbacks.of(miss), |_| Ok(Some(true))));
        Ok(Arc::new(rows.collect::<Result<Bool>>()?))
    })
}

pub(super) fn value(name: &str, arguments: Vec<Typed>) -> Result<Option<Typed>> {
    let Some((json, mut lookup)) = Lookup::new(name, arguments)? else { return Ok(None) };
    let result =
        lookup.returning(&[DataType::Utf8, DataType::Boolean, DataType::Int32, DataType::Float64])?;
    let mut fallback = |event: &str| {
        let Some(default) = lookup.clauses.remove(&format!("DEFAULT {event}")) else {
            return lookup.behavior(event, &[("NULL", None)]);
        };
        let text = default.to(&result)?.to(&DataType::Utf8)?;
        let text = text.as_literal().and_then(|text| text.try_as_str());
        let invalid = || Error::new(format!("DEFAULT has to be a literal {}", types::name(&result)));
        text.map(|text| Ok(text.map(str::to_owned))).ok_or_else(invalid)
    };
    let fallbacks = Fallbacks { on_empty: fallback("ON EMPTY")?, on_error: fallback("ON ERROR")? };
    let can_fail = fallbacks.can_fail() || result != DataType::Utf8;
    lookup.call(json, result.clone(), can_fail, move |path, texts| {
        let rows = each(texts, |json| match path.find(json) {
            Ok(Found::One(value)) if !is_nested(value) => scalar(value, &result),
            other => Ok(fallbacks.of(other.err().unwrap_or(path.miss()))?.map(Cow::Owned)),
        });
        lenient(&(Arc::new(rows.collect::<Result<Text>>()?) as ArrayRef), &result)
    })
}

pub(super) fn query(name: &str, arguments: Vec<Typed>) -> Result<Option<Typed>> {
    let Some((json, mut lookup)) = Lookup::new(name, arguments)? else { return Ok(None) };
    let result = lookup.returning(&[DataType::Utf8, types::array(DataType::Utf8)])?;
    let (wrapper, is_list) = (lookup.take("WRAPPER")?, result.is_nested());
    let choices =
        [("NULL", None), ("EMPTY ARRAY", Some("[]".to_owned())), ("EMPTY OBJECT", Some("{}".to_owned()))];
    let choices = &choices[..if is_list { 2 } else { 3 }];
    let fallbacks = Fallbacks {
        on_empty: lookup.behavior("ON EMPTY", choices)?,
        on_error: lookup.behavior("ON ERROR", choices)?,
    };
    lookup.call(json, result, fallbacks.can_fail(), move |path, texts| {
        let find = |json| {
            let text = match path.find(json)? {
                Found::One(value) => normalize(value),
                Found::Many(values) => {
                    values.into_iter().map(normalize).collect::<Option<Vec<_>>>().map(array)
                }
            }
            .ok_or(Miss::Error)?;
            match (wrapper.as_deref(), text.chars().next()) {
                (Some("WITH CONDITIONAL" | "WITHOUT") | None, Some('[')) => Ok(text),
                (Some("WITHOUT") | None, Some('{')) => {
                    if is_list {
                        Err(Miss::Error)
                    } else {
                        Ok(text)
                    }
                }
                (Some("WITHOUT") | None, _) => Err(path.miss()),
                (Some(_), _) => Ok(array(vec![text])),
            }
        };
        let found: Text = each(texts, |json| find(json).map(Some).or_else(|miss| fallbacks.of(miss)))
            .collect::<Result<_>>()?;
        Ok(if is_list { lists(&found) } else { Arc::new(found) })
    })
}

impl Lookup {
    fn new(name: &str, mut arguments: Vec<Typed>) -> Result<Option<(Typed, Self)>> {
        let [json, path, rest @ ..] = &arguments[..] else { return Ok(None) };
        if !json.is(&DataType::Utf8) {
            return Ok(None);
        }
        let path = path.literal_text("path")?;
        let mut lookup =
            Self { label: format!("{name} '{path}'"), path: Path::new(path)?, clauses: BTreeMap::new() };
        for [clause, content] in rest.as_chunks().0 {
            let clause = clause.literal_text("clause")?;
            lookup.label += &format!(" {clause} {}", content.expr);
            lookup.clauses.insert(clause.to_owned(), content.clone());
        }
        Ok(Some((arguments.remove(0).to(&DataType::Utf8)?, lookup)))
    }

    fn take(&mut self, clause: &str) -> Result<Option<String>> {
        self.clauses.remove(clause).map(|content| content.literal_text(clause).map(str::to_owned)).transpose()
    }

    fn returning(&mut self, allowed: &[DataType]) -> Result<DataType> {
        let Some(name) = self.take("RETURNING")? else { return Ok(DataType::Utf8) };
        allowed.iter().find(|one| types::name(one) == name).cloned().ok_or_else(|| {
            let allowed: Vec<_> = allowed.iter().map(types::name).collect();
            Error::new(format!("RETURNING {name} is not supported: expected {}", allowed.join(" or ")))
        })
    }

    /// The result for the rows to which `ON EMPTY` or `ON ERROR` applies. The first choice is the default.
    fn behavior<T: Clone>(
        &mut self,
        event: &str,
        choices: &[(&str, Option<T>)],
    ) -> Result<Result<Option<T>>> {
        let chosen = self.take(event)?.unwrap_or_else(|| choices[0].0.to_owned());
        if chosen == "ERROR" {
            return Ok(Err(Error::new(format!(
                "the JSON has no suitable value at a path with ERROR {event}"
            ))));
        }
        choices.iter().find(|(name, _)| *name == chosen).map(|(_, value)| Ok(value.clone())).ok_or_else(
            || {
                let names: Vec<_> = choices.iter().map(|(name, _)| *name).collect();
                Error::new(format!(
                    "{chosen} {event} is not supported here: expected {} or ERROR",
                    names.join(", ")
                ))
            },
        )
    }

    fn call(
        self,
        json: Typed,
        result: DataType,
        can_fail: bool,
        kernel: impl Fn(&Path, &Text) -> Result<ArrayRef> + Send + Sync + 'static,
    ) -> Result<Option<Typed>> {
        if let Some(clause) = self.clauses.keys().next() {
            return Err(Error::unsupported(format!("{clause} in this function")));
        }
        let call = Call::new(self.label, result, move |arrays| kernel(&self.path, arrays[0].as_string()));
        if can_fail { call } else { call.infallible() }.apply([json]).map(Some)
    }
}

impl<T: Clone> Fallbacks<T> {
    fn of(&self, miss: Miss) -> Result<Option<T>> {
        match miss {
            Miss::Empty => self.on_empty.clone(),
            Miss::Error => self.on_error.clone(),
        }
    }

    const fn can_fail(&self) -> bool {
        self.on_empty.is_err() || self.on_error.is_err()
    }
}

fn each<'a, T>(
    texts: &'a Text,
    row: impl Fn(&'a str) -> Result<Option<T>>,
) -> impl Iterator<Item = Result<Option<T>>> {
    texts.iter().map(move |text| text.map_or(Ok(None), &row))
}

fn is_nested(value: JsonText<'_>) -> bool {
    value.raw().starts_with(['{', '['])
}

/// As in Flink, a value of another type than the result is an error that `ON ERROR` does not cover.
fn scalar<'a>(value: JsonText<'a>, result: &DataType) -> Result<Option<Cow<'a, str>>> {
    let raw = value.raw();
    let fits = *result == DataType::Utf8
        || (*result == DataType::Boolean && raw.parse::<bool>().is_ok())
        || (*result == DataType::Int32 && raw.parse::<i32>().is_ok())
        || (*result == DataType::Float64 && raw.parse::<f64>().is_ok());
    if !fits {
        let name = types::name(result);
        return Err(Error::new(format!(
            "{raw:.60} is not a JSON value of the type {name}; use TRY_CAST(JSON_VALUE(…) AS {name})"
        )));
    }
    Ok(unquoted(value))
}

fn unquoted(value: JsonText<'_>) -> Option<Cow<'_, str>> {
    value.string().or_else(|| (!value.raw().starts_with(['n', '"'])).then(|| value.raw().into()))
}

/// JSON arrays as `ARRAY<STRING>`.
fn lists(texts: &Text) -> ArrayRef {
    let mut lists = ListBuilder::new(StringBuilder::new());
    lists.extend(texts.iter().map(|text| Some(JsonText::parse(text?).ok()?.items()?.map(unquoted))));
    Arc::new(lists.finish())
}
