//! Compares the rows of change events by the values of their declared columns, whatever their spelling.

use crate::format::UNCHANGED;
use arrow::datatypes::{DataType, FieldRef};
use dataflow::encoding::digest;
use formats::json_text::JsonText;
use std::borrow::Cow;
use std::collections::BTreeMap;

/// One text for each column. `None` if the row lacks it, or has Debezium's mark for an unchanged value.
pub(super) struct Content(Vec<Option<String>>);

impl Content {
    pub(super) fn of(row: &str, columns: &[FieldRef]) -> Self {
        let values = JsonText::parse(row).map(members).unwrap_or_default();
        let text = |column: &FieldRef| {
            let value =
                values.get(column.name().as_str()).filter(|value| !UNCHANGED.contains(&value.raw()))?;
            Some(canonical(*value, column.data_type()))
        };
        Self(columns.iter().map(text).collect())
    }

    /// A byte for each column, which is 1 if the row lacks it.
    pub(super) fn absences(&self) -> Vec<u8> {
        self.0.iter().map(|text| u8::from(text.is_none())).collect()
    }

    /// The digest of the first column, and that of all. A column that the row lacks counts as NULL.
    pub(super) fn digests(&self) -> Vec<u8> {
        let texts = Vec::from_iter(self.0.iter().map(|text| text.as_deref().unwrap_or("null")));
        [&head(texts.first().unwrap_or(&"null"))[..], &digest(texts.join(",").as_bytes())].concat()
    }
}

/// The values that a row has besides the declared columns, by name.
pub(super) struct Undeclared(BTreeMap<String, String>);

impl Undeclared {
    pub(super) fn of(row: &str, columns: &[FieldRef]) -> Self {
        let mut values = JsonText::parse(row).map(members).unwrap_or_default();
        values.retain(|name, value| {
            columns.iter().all(|own| own.name() != name)
                && !name.starts_with(sql::EVENT_METADATA)
                && !UNCHANGED.contains(&value.raw())
        });
        let text = |value| {
            let text = without_zeros(canonical(value, &DataType::Utf8).trim_matches('"')).to_owned();
            // MySQL spells a JSON column differently in its snapshot and in its log.
            if text.starts_with(['{', '[']) { text.replace(' ', "") } else { text }
        };
        Self(values.into_iter().map(|(name, value)| (name.into_owned(), text(value))).collect())
    }

    pub(super) fn digest(&self) -> Vec<u8> {
        head(&Vec::from_iter(self.0.iter().flat_map(|(name, text)| [name.as_str(), text])).join("\0"))
    }

    /// A digest of their names, and of the declared columns that the row lacks.
    pub(super) fn shape(&self, row: &Content) -> Vec<u8> {
        digest(
            &[Vec::from_iter(self.0.keys().map(String::as_str)).join("\0").into_bytes(), row.absences()]
                .concat(),
        )
        .to_vec()
    }

    /// Whether another row has the same values, where it has any.
    pub(super) fn agrees(&self, row: &str) -> bool {
        self.0.is_empty()
            || Self::of(row, &[]).0.iter().all(|(name, text)| self.0.get(name).is_none_or(|own| own == text))
    }
}

fn head(text: &str) -> Vec<u8> {
    digest(text.as_bytes())[..8].to_vec()
}

fn members(object: JsonText<'_>) -> BTreeMap<Cow<'_, str>, JsonText<'_>> {
    object.members().into_iter().flatten().filter_map(|(name, value)| Some((name.string()?, value))).collect()
}

fn canonical(value: JsonText<'_>, of: &DataType) -> String {
    let list = |texts: Vec<String>| format!("[{}]", texts.join(","));
    let is_object = value.raw().starts_with('{');
    if let (DataType::Struct(fields), true) = (of, is_object) {
        return list(Vec::from_iter(
            Content::of(value.raw(), fields).0.into_iter().map(|text| text.unwrap_or_else(|| "null".into())),
        ));
    } else if let (DataType::Map(entries, _), true) = (of, is_object)
        && let DataType::Struct(pair) = entries.data_type()
        && let Some(item) = pair.last()
    {
        let entry = |(name, value)| format!("{name:?}:{}", canonical(value, item.data_type()));
        return list(members(value).into_iter().map(entry).collect());
    } else if let (DataType::List(item), Some(items)) = (of, value.items()) {
        return list(items.map(|value| canonical(value, item.data_type())).collect());
    } else if value.is_null() {
        return "null".to_owned();
    }
    let text = value.string().unwrap_or_else(|| value.raw().into());
    if of.is_temporal() {
        let (time, zone) = text.split_at(text.trim_end_matches('Z').len());
        format!("{:?}{zone}", without_zeros(time).replacen('T', " ", 1))
    } else {
        format!("{:?}", if of.is_numeric() { without_zeros(&text) } else { &text })
    }
}

/// A wider type in the source adds zeros to the fraction.
fn without_zeros(number: &str) -> &str {
    let has_fraction =
        number.rsplit_once('.').is_some_and(|(_, digits)| digits.bytes().all(|byte| byte.is_ascii_digit()));
    if has_fraction { number.trim_end_matches('0').trim_end_matches('.') } else { number }
}
