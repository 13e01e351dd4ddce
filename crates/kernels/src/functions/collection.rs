//! Functions of ARRAY, MAP and ROW.

use super::Rule;
use super::call::{Call, Typed, unify};
use super::cast::in_zone;
pub(super) use super::nested::{list, map, ranges};
use super::rows::{Bool, Int, Text};
use crate::{Error, Result, types, zone};
use arrow::array::{Array, ArrayRef, AsArray as _, StructArray, UInt64Array, make_comparator};
use arrow::buffer::OffsetBuffer;
use arrow::compute::{SortOptions, interleave, is_null, nullif, take};
use arrow::datatypes::{DataType, Field, Fields, Int64Type};
use std::ops::Range;
use std::sync::Arc;

pub(super) const RULES: &[(&str, Rule)] = &[
    (super::FIELD, field),
    (super::ITEM, item),
    ("ARRAY", array),
    ("MAP", map_of_pairs),
    ("ROW", row),
    ("CARDINALITY,MAP_KEYS,MAP_VALUES", summary),
    ("ARRAY_CONTAINS,ARRAY_POSITION", search),
    ("ARRAY_JOIN", join),
];

fn field(_: &str, arguments: Vec<Typed>) -> Result<Option<Typed>> {
    let Ok([row, name]) = <[Typed; 2]>::try_from(arguments) else { return Ok(None) };
    let name = name.literal_text("field")?;
    let DataType::Struct(fields) = &row.data_type else {
        return Err(Error::new(format!(
            "{} has no field `{name}`, because it is not a ROW",
            types::name(&row.data_type)
        )));
    };
    let unknown = || Error::unknown("field", name, fields.iter().map(|field| field.name().as_str()));
    let (index, field) = fields.find(name).ok_or_else(unknown)?;
    let call = Call::new(format!("FIELD `{name}`"), field.data_type().clone(), move |arrays| {
        Ok(nullif(arrays[0].as_struct().column(index), &is_null(&arrays[0])?)?)
    });
    call.infallible().apply([row]).map(Some)
}

pub(super) fn element_type(array: &Typed) -> Option<DataType> {
    if let DataType::List(element) = &array.data_type { Some(element.data_type().clone()) } else { None }
}

/// `array[index]` counts from 1. An index or a key that does not exist gives NULL.
fn item(name: &str, arguments: Vec<Typed>) -> Result<Option<Typed>> {
    let Ok([collection, key]) = <[Typed; 2]>::try_from(arguments) else { return Ok(None) };
    if let Some(value) = types::map_value(&collection.data_type).filter(|_| key.is(&DataType::Utf8)) {
        let call = Call::new(name, value.clone(), |arrays| {
            let (map, keys) = (arrays[0].as_map(), arrays[0].as_map().keys().as_string::<i32>());
            let find = |(range, key): (Option<Range<usize>>, Option<&str>)| {
                Some(range?.rfind(|at| Some(keys.value(*at)) == key)? as u64)
            };
            Ok(take(
                map.values(),
                &ranges(&arrays[0]).zip(arrays[1].as_string::<i32>()).map(find).collect::<UInt64Array>(),
                None,
            )?)
        });
        return call.infallible().apply([collection, key.to(&DataType::Utf8)?]).map(Some);
    }
    if matches!(collection.data_type, DataType::Struct(_)) {
        return field(name, vec![collection, key]);
    }
    let Some(element) = element_type(&collection).filter(|_| key.data_type.is_integer()) else {
        return Ok(None);
    };
    if key.literal_int("index").is_ok_and(|index| index < 1) {
        return Err(Error::new("the first element of an array has the index 1"));
    }
    let call = Call::new(name, element, |arrays| {
        let find = |(range, index): (Option<Range<usize>>, Option<i64>)| {
            Some(range?.nth(usize::try_from(index?).ok()?.checked_sub(1)?)? as u64)
        };
        let indexes: UInt64Array =
            ranges(&arrays[0]).zip(arrays[1].as_primitive::<Int64Type>()).map(find).collect();
        Ok(take(arrays[0].as_list::<i32>().values(), &indexes, None)?)
    });
    call.infallible().apply([collection, key.to(&DataType::Int64)?]).map(Some)
}

fn row(name: &str, arguments: Vec<Typed>) -> Result<Option<Typed>> {
    let field =
        |(index, one): (usize, &Typed)| Field::new(format!("EXPR${index}"), one.data_type.clone(), true);
    let fields: Fields = arguments.iter().enumerate().map(field).collect();
    let call = Call::new(name, DataType::Struct(fields.clone()), move |arrays| {
        Ok(Arc::new(StructArray::try_new(fields.clone(), arrays.to_vec(), None)?))
    });
    (!arguments.is_empty()).then(|| call.infallible().apply(arguments)).transpose()
}

/// Of equal keys, the last one counts.
fn map_of_pairs(name: &str, arguments: Vec<Typed>) -> Result<Option<Typed>> {
    let (pairs @ [_, ..], []) = arguments.as_chunks::<2>() else { return Ok(None) };
    let (keys, values): (Vec<_>, Vec<_>) = pairs.iter().cloned().map(|[key, value]| (key, value)).unzip();
    if keys.iter().any(|key| key.data_type != DataType::Utf8) {
        return Err(Error::new("the keys of a MAP have to be STRING: use CAST"));
    }
    let Some(values) = unify(values)? else { return Ok(None) };
    let call = Call::new(name, types::map(values[0].data_type.clone()), |arrays| {
        let arrays: Vec<&dyn Array> = arrays.iter().map(AsRef::as_ref).collect();
        let (keys, values) = arrays.split_at(arrays.len() / 2);
        if keys.iter().any(|key| key.null_count() > 0) {
            return Err(Error::new("NULL as the key of a MAP is not supported: use COALESCE"));
        }
        let entries = |row: usize| {
            let key = |pair: usize| keys[pair].as_string::<i32>().value(row);
            let is_last = |pair: &usize| (pair + 1..keys.len()).all(|later| key(later) != key(*pair));
            (0..keys.len()).filter(is_last).map(|pair| (pair, row)).collect::<Vec<_>>()
        };
        let rows: Vec<_> = (0..keys[0].len()).map(entries).collect();
        let (order, offsets) = (rows.concat(), OffsetBuffer::from_lengths(rows.iter().map(Vec::len)));
        map(vec![interleave(keys, &order)?, interleave(values, &order)?], offsets, None)
    });
    call.apply(keys.into_iter().chain(values)).map(Some)
}

fn array(name: &str, arguments: Vec<Typed>) -> Result<Option<Typed>> {
    let Some(elements) = unify(arguments)?.filter(|all| !all.is_empty()) else { return Ok(None) };
    let call = Call::new(name, types::array(elements[0].data_type.clone()), |arrays| {
        let (rows, columns) =
            (arrays[0].len(), arrays.iter().map(AsRef::as_ref).collect::<Vec<&dyn Array>>());
        let order: Vec<_> =
            (0..rows).flat_map(|row| (0..columns.len()).map(move |column| (column, row))).collect();
        list(interleave(&columns, &order)?, OffsetBuffer::from_lengths(vec![columns.len(); rows]), None)
    });
    call.infallible().apply(elements).map(Some)
}

fn summary(name: &str, arguments: Vec<Typed>) -> Result<Option<Typed>> {
    let Ok([collection]) = <[Typed; 1]>::try_from(arguments) else { return Ok(None) };
    let call = match (name, types::map_value(&collection.data_type)) {
        ("CARDINALITY", value) if value.is_some() || element_type(&collection).is_some() => {
            Call::new(name, DataType::Int32, |arrays| {
                Ok(Arc::new(
                    ranges(&arrays[0]).map(|range| i32::try_from(range?.len()).ok()).collect::<Int>(),
                ))
            })
        }
        ("MAP_KEYS" | "MAP_VALUES", Some(value)) => {
            let is_keys = name == "MAP_KEYS";
            Call::new(
                name,
                types::array(if is_keys { DataType::Utf8 } else { value.clone() }),
                move |arrays| {
                    let map = arrays[0].as_map();
                    list(
                        if is_keys { map.keys() } else { map.values() }.clone(),
                        map.offsets().clone(),
                        map.nulls().cloned(),
                    )
                },
            )
        }
        _ => return Ok(None),
    };
    call.infallible().apply([collection]).map(Some)
}

/// `ARRAY_CONTAINS` also finds NULL.
fn search(name: &str, arguments: Vec<Typed>) -> Result<Option<Typed>> {
    let Ok([array, wanted]) = <[Typed; 2]>::try_from(arguments) else { return Ok(None) };
    let Some(common) = element_type(&array).and_then(|element| types::common(&element, &wanted.data_type))
    else {
        return Ok(None);
    };
    let (wanted, is_position) = (wanted.to(&common)?, name == "ARRAY_POSITION");
    let zone = zone::of(&common);
    let call = Call::new(
        zone::label(name, zone),
        if is_position { DataType::Int32 } else { DataType::Boolean },
        move |arrays| {
            let compare = make_comparator(
                &in_zone(arrays[0].as_list::<i32>().values(), &common, zone)?,
                &arrays[1],
                SortOptions::default(),
            )?;
            let found = ranges(&arrays[0])
                .enumerate()
                .map(|(row, range)| Some(range?.position(|at| compare(at, row).is_eq())));
            if !is_position {
                return Ok(Arc::new(found.map(|found| Some(found?.is_some())).collect::<Bool>()));
            }
            let positions: Int =
                found.map(|found| i32::try_from(found?.map_or(0, |at| at + 1)).ok()).collect();
            Ok(nullif(&positions, &is_null(&arrays[1])?)?)
        },
    );
    call.infallible().apply([array, wanted]).map(Some)
}

/// A NULL element is left out, unless a third argument replaces it.
fn join(name: &str, arguments: Vec<Typed>) -> Result<Option<Typed>> {
    let is_valid = matches!(arguments.len(), 2 | 3)
        && element_type(&arguments[0]) == Some(DataType::Utf8)
        && arguments[1..].iter().all(|one| one.data_type == DataType::Utf8);
    let call = Call::new(name, DataType::Utf8, |arrays| {
        let text = |array: &'_ ArrayRef, at: usize| {
            array.is_valid(at).then(|| array.as_string::<i32>().value(at).to_owned())
        };
        let row = |(row, range): (usize, Option<Range<usize>>)| {
            let replacement = if arrays.len() == 3 { Some(text(&arrays[2], row)?) } else { None };
            let elements = range?.filter_map(|at| {
                text(arrays[0].as_list::<i32>().values(), at).or_else(|| replacement.clone())
            });
            Some(elements.collect::<Vec<_>>().join(&text(&arrays[1], row)?))
        };
        Ok(Arc::new(ranges(&arrays[0]).enumerate().map(row).collect::<Text>()))
    });
    is_valid.then(|| call.infallible().apply(arguments)).transpose()
}
