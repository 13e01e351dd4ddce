//! Decodes JSON objects into columns. A number may be in quotes. As text, a value of another kind is its JSON.

use crate::format::columns::{self, Name, Value};
use crate::format::interface::{Context, misfit};
use arrow::array::ArrayRef;
use arrow::datatypes::{DataType, FieldRef};
use formats::json_text::JsonText;
use jobs::WarningKind;
use sql::{Error, Result};
use std::borrow::Cow;

pub(crate) fn rows(
    texts: &[Option<Cow<'_, str>>],
    fields: &[FieldRef],
    cx: &Context<'_>,
) -> Result<Vec<ArrayRef>> {
    let read = |texts: &[Option<Cow<'_, str>>]| -> Result<_> {
        let objects = texts.iter().map(|text| text.as_deref().map(object).transpose());
        Ok(columns::members(&objects.collect::<Result<Vec<_>>>()?, fields, cx))
    };
    read(texts).or_else(|error| {
        let escaped = Vec::from_iter(texts.iter().map(|text| text.as_deref().map(with_escaped_controls)));
        if escaped == texts { Err(error) } else { read(&escaped) }
    })?
}

/// Like Flink, the formats accept control characters within strings.
pub(crate) fn with_escaped_controls(json: &str) -> Cow<'_, str> {
    if json.bytes().all(|byte| byte >= b' ') {
        return json.into();
    }
    let (mut escaped, mut in_string, mut follows_backslash) = (String::new(), false, false);
    for c in json.chars() {
        if in_string && !follows_backslash && c < ' ' {
            escaped += &format!("\\u{:04x}", u32::from(c));
        } else {
            escaped.push(c);
        }
        in_string ^= c == '"' && !follows_backslash;
        follows_backslash = c == '\\' && !follows_backslash;
    }
    escaped.into()
}

fn object(text: &str) -> Result<JsonText<'_>> {
    let value = JsonText::parse(text).map_err(|error| {
        Error::new(format!("invalid JSON: {}", error.to_string().replace(" line 1 ", " ")))
    })?;
    if value.raw().starts_with('{') { Ok(value) } else { Err(misfit(value.raw(), "JSON object")) }
}

/// The items of an array of objects.
pub(crate) fn objects(array: &[u8]) -> Option<Vec<&[u8]>> {
    let items = JsonText::parse(str::from_utf8(array).ok()?).ok()?.items()?;
    items.map(|item| item.raw().starts_with('{').then(|| item.raw().as_bytes())).collect()
}

/// Valid JSON without whitespace and needless escapes. Unlike the canonical text of a JSON schema, it keeps the digits of
/// numbers and repeated keys, and takes any depth, because it does not recurse.
pub(crate) fn minified(json: &str) -> String {
    let unescaped = |token: &str| serde_json::to_string(&serde_json::from_str::<String>(token).ok()?).ok();
    formats::json_text::tokens(json)
        .map(|token| {
            token.contains('\\').then(|| unescaped(token)).flatten().map_or(Cow::Borrowed(token), Cow::Owned)
        })
        .collect()
}

/// Whether a sample with these values would have given another type, even if they can be converted to this one.
fn has_other_kind(values: &[Option<JsonText<'_>>], data_type: &DataType) -> bool {
    let mut all = values.iter().flatten().map(|value| JsonText::raw(*value));
    if data_type.is_integer() {
        all.any(|raw| !raw.bytes().all(|byte| byte == b'-' || byte.is_ascii_digit()))
    } else if *data_type == DataType::Boolean {
        all.any(|raw| !raw.starts_with(['t', 'f']))
    } else {
        data_type.is_numeric() && all.any(|raw| raw.starts_with('"'))
    }
}

fn present(value: JsonText<'_>) -> Option<JsonText<'_>> {
    (!value.is_null()).then_some(value)
}

impl<'a> Name<'a> for JsonText<'a> {
    fn raw(self) -> &'a str {
        &self.raw()[1..self.raw().len() - 1]
    }

    fn text(self) -> Option<Cow<'a, str>> {
        self.string()
    }
}

impl<'a> Value<'a> for JsonText<'a> {
    type Name = Self;

    fn members(self) -> Option<impl Iterator<Item = (Self, Option<Self>)>> {
        Some(self.members()?.map(|(name, value)| (name, present(value))))
    }

    fn items(self) -> Option<impl Iterator<Item = Option<Self>>> {
        Some(self.items()?.map(present))
    }

    fn shown(self) -> Cow<'a, str> {
        self.raw().into()
    }

    fn scalars(
        values: &[Option<Self>],
        name: &str,
        data_type: &DataType,
        cx: &Context<'_>,
    ) -> Result<ArrayRef> {
        let is_number = |value: &Self| {
            JsonText::raw(*value).starts_with(|first: char| first == '-' || first.is_ascii_digit())
        };
        if cx.is_inferred && cx.infers_from_values && has_other_kind(values, data_type) {
            cx.has_omitted.set(true);
        }
        if cx.is_inferred && *data_type == DataType::Utf8 && values.iter().flatten().any(is_number) {
            let cause =
                format!("`{name}` has numbers, but its inferred type is STRING, so they compare as text");
            cx.warn(
                &format!("`{name}`"),
                WarningKind::SchemaChange,
                cause,
                "TRY_CAST converts them, and CREATE TABLE can declare the type",
            );
        }
        let text = |value: Self| match value.raw().as_bytes()[0] {
            b'"' => value.string(),
            b'{' | b'[' => Some(minified(value.raw()).into()),
            _ => Some(value.raw().into()),
        };
        columns::parse(values.iter().map(|value| value.and_then(text)), data_type, cx)
    }
}
