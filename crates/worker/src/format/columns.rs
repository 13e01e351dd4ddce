//! Builds columns from the values of any format that has objects, lists and scalars.

use super::interface::Context;
use arrow::array::{Array, ArrayRef, BinaryArray, Int64Array, ListArray, MapArray, StringArray, StructArray};
use arrow::buffer::{NullBuffer, OffsetBuffer};
use arrow::compute::cast;
use arrow::datatypes::{DataType, FieldRef};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use sql::{Error, Result, text, types};
use std::borrow::Cow;
use std::sync::Arc;

/// A value that is not null.
pub(super) trait Value<'a>: Copy {
    type Name: Name<'a>;

    /// `None` if it is no object.
    fn members(self) -> Option<impl Iterator<Item = (Self::Name, Option<Self>)>>;

    /// `None` if it is no list.
    fn items(self) -> Option<impl Iterator<Item = Option<Self>>>;

    /// As an error shows it.
    fn shown(self) -> Cow<'a, str>;

    /// A column of a type that is not nested, with NULL for the values that do not fit.
    fn scalars(
        values: &[Option<Self>],
        name: &str,
        data_type: &DataType,
        cx: &Context<'_>,
    ) -> Result<ArrayRef>;
}

/// The name of a member.
pub(super) trait Name<'a>: Copy {
    /// As it is encoded, which is cheaper to compare. It may have backslash escapes.
    fn raw(self) -> &'a str;

    fn text(self) -> Option<Cow<'a, str>> {
        Some(self.raw().into())
    }
}

impl<'a> Name<'a> for &'a str {
    fn raw(self) -> &'a str {
        self
    }
}

/// A column for each field of some objects. Of members with the same name, the last one counts.
pub(super) fn members<'a, V: Value<'a>>(
    objects: &[Option<V>],
    fields: &[FieldRef],
    cx: &Context<'_>,
) -> Result<Vec<ArrayRef>> {
    let (mut columns, mut left_out) = (vec![vec![None; objects.len()]; fields.len()], None);
    let has_escapes = fields.iter().any(|field| field.name().contains('\\'));
    for (row, object) in objects.iter().enumerate() {
        let Some(object) = *object else { continue };
        let Some(members) = object.members() else {
            cx.misfit(&object.shown(), "ROW")?;
            continue;
        };
        // Members mostly come in the order of the fields.
        let mut next = 0;
        for (name, value) in members {
            if fields.get(next).is_some_and(|field| name.raw() == field.name() && !has_escapes) {
                (columns[next][row], next) = (value, next + 1);
            } else if let Some(name) = name.text() {
                match (next..fields.len()).chain(0..next).find(|at| *fields[*at].name() == name) {
                    Some(at) => (columns[at][row], next) = (value, at + 1),
                    None if value.is_some() && left_out.is_none() => left_out = Some(name),
                    None => {}
                }
            }
        }
        let lacks = |field: &FieldRef| {
            object
                .members()
                .into_iter()
                .flatten()
                .all(|(name, _)| name.text().as_deref() != Some(field.name()))
        };
        if cx.requires_fields
            && let Some((field, _)) =
                fields.iter().zip(&columns).find(|(field, values)| values[row].is_none() && lacks(field))
        {
            return Err(Error::new(format!("the field `{}` is missing", field.name())));
        }
    }
    left_out.filter(|_| cx.is_inferred && cx.reads_all).inspect(|name| cx.left_out(name));
    columns.iter().zip(fields).map(|(values, field)| field_column(values, field, cx)).collect()
}

pub(super) fn field_column<'a, V: Value<'a>>(
    values: &[Option<V>],
    field: &FieldRef,
    cx: &Context<'_>,
) -> Result<ArrayRef> {
    column(values, field.name(), field.data_type(), cx)
        .map_err(|error| Error::new(format!("`{}`: {}", field.name(), error.message)))
}

fn column<'a, V: Value<'a>>(
    values: &[Option<V>],
    name: &str,
    data_type: &DataType,
    cx: &Context<'_>,
) -> Result<ArrayRef> {
    let objects =
        || Some(NullBuffer::from_iter(values.iter().map(|value| value.and_then(V::members).is_some())));
    if let DataType::Struct(fields) = data_type {
        let columns =
            members(values, fields, &Context { reads_all: cx.whole_rows.contains(data_type), ..*cx })?;
        return Ok(Arc::new(StructArray::try_new_with_length(
            fields.clone(),
            columns,
            objects(),
            values.len(),
        )?));
    }
    let decoded = if let DataType::List(element) = data_type {
        let (offsets, items) = flatten(values, V::items);
        let lists = NullBuffer::from_iter(values.iter().map(|value| value.and_then(V::items).is_some()));
        Arc::new(ListArray::try_new(
            element.clone(),
            offsets,
            column(&items, name, element.data_type(), cx)?,
            Some(lists),
        )?)
    } else if let Some(value_type) = types::map_value(data_type) {
        let (offsets, entries) = flatten(values, |object| entries(object));
        let (keys, mapped): (Vec<_>, Vec<_>) = entries.into_iter().unzip();
        map(
            data_type,
            offsets,
            vec![Arc::new(StringArray::from_iter(keys)), column(&mapped, name, value_type, cx)?],
            objects(),
        )?
    } else {
        V::scalars(values, name, data_type, cx)?
    };
    if decoded.null_count() != values.iter().filter(|value| value.is_none()).count()
        && let Some(lost) =
            values.iter().enumerate().find_map(|(row, value)| value.filter(|_| decoded.is_null(row)))
    {
        cx.misfit(&lost.shown(), types::name(data_type).split('<').next().unwrap_or_default())?;
    }
    Ok(decoded)
}

/// The children of all values, and where those of each begin.
fn flatten<V: Copy, I: Iterator>(
    values: &[Option<V>],
    children: impl Fn(V) -> Option<I>,
) -> (OffsetBuffer<i32>, Vec<I::Item>) {
    let mut all = Vec::new();
    let lengths = values.iter().map(|value| {
        let before = all.len();
        all.extend(value.and_then(&children).into_iter().flatten());
        all.len() - before
    });
    (OffsetBuffer::from_lengths(lengths), all)
}

/// Parses values from their text. Those that do not fit are NULL. Only a declared scale rounds.
pub(super) fn parse<'a>(
    texts: impl Iterator<Item = Option<Cow<'a, str>>>,
    data_type: &DataType,
    cx: &Context<'_>,
) -> Result<ArrayRef> {
    Ok(if *data_type == DataType::Binary {
        Arc::new(texts.map(|text| BASE64_STANDARD.decode(&*text?).ok()).collect::<BinaryArray>())
    } else if let DataType::Timestamp(unit, _) = data_type {
        cast(
            &texts.map(|time| text::to_ticks(text::parse_timestamp(&time?)?, *unit)).collect::<Int64Array>(),
            data_type,
        )?
    } else if data_type.is_integer() {
        cast(&texts.map(|text| integer(&text?)).collect::<Int64Array>(), data_type)?
    } else {
        let rounds = |text: &str| matches!(data_type, DataType::Decimal128(_, scale) if cx.is_inferred && sql::text::scale_of(text) > i64::from(*scale));
        let texts: StringArray = texts.map(|text| text.filter(|text| !rounds(text))).collect();
        sql::try_cast(&(Arc::new(texts) as ArrayRef), data_type)?
    })
}

/// Unlike a cast, this drops no fraction but zeros.
fn integer(text: &str) -> Option<i64> {
    text.parse().ok().or_else(|| {
        let (digits, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
        let (whole, fraction) = digits.split_once('.').unwrap_or((digits, ""));
        let (fraction, exponent) = (fraction.trim_end_matches('0'), exponent.parse::<u8>().ok()?.into());
        let is_whole = fraction.len() <= exponent && whole.ends_with(|last: char| last.is_ascii_digit());
        format!("{whole}{fraction:0<exponent$}").parse().ok().filter(|_| is_whole)
    })
}

pub(super) fn map(
    data_type: &DataType,
    offsets: OffsetBuffer<i32>,
    entries: Vec<ArrayRef>,
    nulls: Option<NullBuffer>,
) -> Result<ArrayRef> {
    if let DataType::Map(entry, _) = data_type
        && let DataType::Struct(fields) = entry.data_type()
    {
        let entries = StructArray::try_new(fields.clone(), entries, None)?;
        return Ok(Arc::new(MapArray::try_new(entry.clone(), offsets, entries, nulls, false)?));
    }
    Err(Error::new(format!("{data_type} is not a MAP")))
}

/// The entries of a MAP. Of a repeated key the last counts.
fn entries<'a, V: Value<'a>>(
    object: V,
) -> Option<impl Iterator<Item = (Option<Cow<'a, str>>, Option<V>)> + use<'a, V>> {
    let mut all = Vec::from_iter(object.members()?.map(|(key, value)| (key.text(), value)));
    if all.len() > 1 {
        let mut seen = foldhash::HashSet::default();
        all.reverse();
        all.retain(|(key, _)| seen.insert(key.clone()));
        all.reverse();
    }
    Some(all.into_iter())
}
