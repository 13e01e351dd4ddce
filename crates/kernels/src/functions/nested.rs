//! Casts of ARRAY, MAP and ROW, and the lengths of text and bytes inside any type.

use crate::Result;
use crate::types::{self, syntax::Length};
use arrow::array::{
    Array as _, ArrayRef, AsArray as _, BinaryArray, BooleanArray, ListArray, MapArray, StringArray,
    StructArray,
};
use arrow::buffer::{NullBuffer, OffsetBuffer};
use arrow::compute::nullif;
use arrow::datatypes::DataType;
use arrow::datatypes::Field;

use std::ops::Range;
use std::sync::Arc;

/// Converts the children of an array.
type Cast<'a> = &'a dyn Fn(&ArrayRef, &DataType) -> Result<ArrayRef>;

/// The arrays with the types [`types::children`].
pub(super) fn children(array: &ArrayRef) -> &[ArrayRef] {
    match array.as_list_opt::<i32>() {
        Some(list) => std::slice::from_ref(list.values()),
        None => array
            .as_map_opt()
            .map(|map| map.entries())
            .or(array.as_struct_opt())
            .map_or(&[], StructArray::columns),
    }
}

/// Converts between nested types of one shape. A value becomes NULL if any part of it does not fit.
pub(super) fn convert(array: &ArrayRef, to: &DataType, cast: Cast<'_>) -> Result<ArrayRef> {
    let old = children(array);
    let new = old.iter().zip(types::children(to)).map(|(child, to)| cast(child, to));
    let new = new.collect::<Result<Vec<_>>>()?;
    let is_lost = |at| {
        old.iter()
            .zip(&new)
            .any(|(old, new)| new.is_null(at) && old.is_valid(at) && !old.data_type().is_null())
    };
    let lost: BooleanArray = ranges(array).map(|range| Some(range?.any(is_lost))).collect();
    Ok(nullif(&with_children(array, new, to)?, &lost)?)
}

/// `[1, NULL]`, `{key=1}` or `(1, text)`.
pub(super) fn print(array: &ArrayRef, cast: Cast<'_>) -> Result<ArrayRef> {
    let texts = children(array).iter().map(|child| cast(child, &DataType::Utf8));
    let texts = texts.collect::<Result<Vec<_>>>()?;
    let [open, between, close] = match (array.as_struct_opt(), array.as_map_opt()) {
        (Some(_), _) => ["(", ", ", ")"],
        (_, Some(_)) => ["{", "=", "}"],
        (None, None) => ["[", "", "]"],
    };
    let entry = |at| {
        let parts = texts
            .iter()
            .map(|text| if text.is_null(at) { "NULL" } else { text.as_string::<i32>().value(at) });
        parts.collect::<Vec<_>>().join(between)
    };
    let rows = ranges(array)
        .map(|range| Some([open, &range?.map(entry).collect::<Vec<_>>().join(", "), close].concat()));
    Ok(Arc::new(rows.collect::<StringArray>()))
}

/// Truncates and pads text and bytes. Each such part of the type takes the next length.
pub(super) fn fit(array: &ArrayRef, lengths: &mut std::slice::Iter<'_, Length>) -> Result<ArrayRef> {
    if let Some(texts) = array.as_string_opt::<i32>()
        && let Some(length) = lengths.next()
    {
        let fit = |text: &str| {
            text.chars()
                .chain(std::iter::repeat(' '))
                .take(length.clamp(text.chars().count()))
                .collect::<String>()
        };
        Ok(Arc::new(texts.iter().map(|text| text.map(fit)).collect::<StringArray>()))
    } else if let Some(values) = array.as_binary_opt::<i32>()
        && let Some(length) = lengths.next()
    {
        let fit = |bytes: &[u8]| {
            bytes
                .iter()
                .copied()
                .chain(std::iter::repeat(0))
                .take(length.clamp(bytes.len()))
                .collect::<Vec<_>>()
        };
        Ok(Arc::new(values.iter().map(|bytes| bytes.map(fit)).collect::<BinaryArray>()))
    } else if array.data_type().is_nested() {
        let fitted = children(array).iter().map(|child| fit(child, lengths)).collect::<Result<_>>()?;
        with_children(array, fitted, array.data_type())
    } else {
        Ok(array.clone())
    }
}

fn with_children(array: &ArrayRef, mut children: Vec<ArrayRef>, to: &DataType) -> Result<ArrayRef> {
    let nulls = array.nulls().cloned();
    if let DataType::Struct(fields) = to {
        Ok(Arc::new(StructArray::try_new_with_length(fields.clone(), children, nulls, array.len())?))
    } else if let Some(old) = array.as_map_opt() {
        map(children, old.offsets().clone(), nulls)
    } else {
        list(children.remove(0), array.as_list::<i32>().offsets().clone(), nulls)
    }
}

/// Where the parts of each array, map or row are in its child arrays. `None` for NULL.
pub(super) fn ranges(array: &ArrayRef) -> impl Iterator<Item = Option<Range<usize>>> {
    let offsets = array.as_map_opt().map(MapArray::offsets).or(array.as_list_opt().map(ListArray::offsets));
    let start = move |row: usize| offsets.map_or(row, |offsets| usize::try_from(offsets[row]).unwrap_or(0));
    (0..array.len()).map(move |row| array.is_valid(row).then(|| start(row)..start(row + 1)))
}

pub(super) fn list(
    values: ArrayRef,
    offsets: OffsetBuffer<i32>,
    nulls: Option<NullBuffer>,
) -> Result<ArrayRef> {
    let element = Arc::new(Field::new_list_field(values.data_type().clone(), true));
    Ok(Arc::new(ListArray::try_new(element, offsets, values, nulls)?))
}

/// The columns are the keys and the values.
pub(super) fn map(
    columns: Vec<ArrayRef>,
    offsets: OffsetBuffer<i32>,
    nulls: Option<NullBuffer>,
) -> Result<ArrayRef> {
    let entries = StructArray::try_new(types::map_entry(columns[1].data_type().clone()), columns, None)?;
    let field = Arc::new(Field::new("entries", entries.data_type().clone(), false));
    Ok(Arc::new(MapArray::try_new(field, offsets, entries, nulls, false)?))
}
