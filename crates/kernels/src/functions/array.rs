//! Functions that select, combine and reorder the elements of arrays. NULL equals NULL here.

use super::call::{Call, Typed, unify};
use super::collection::{element_type, list, ranges};
use super::{Rule, apply};
use crate::{Error, Result};
use arrow::array::{Array as _, ArrayRef, AsArray as _, UInt64Array};
use arrow::buffer::OffsetBuffer;
use arrow::compute::{interleave, take};
use arrow::datatypes::{DataType, Int64Type};
use arrow::row::{RowConverter, SortField};
use std::collections::BTreeSet;

pub(super) const RULES: &[(&str, Rule)] = &[
    ("ARRAY_APPEND,ARRAY_PREPEND,ARRAY_REMOVE", |name, arguments| {
        let Ok([array, element]) = <[Typed; 2]>::try_from(arguments) else { return Ok(None) };
        let single = apply("ARRAY", vec![element])?;
        let arrays = if name == "ARRAY_PREPEND" { vec![single, array] } else { vec![array, single] };
        let pick: Pick =
            if name == "ARRAY_REMOVE" { |all, _| filter(all, false) } else { |all, _| all.concat() };
        rearrange(name, arrays, Vec::new(), pick)
    }),
    ("ARRAY_CONCAT,ARRAY_DISTINCT,ARRAY_UNION,ARRAY_EXCEPT,ARRAY_INTERSECT,ARRAY_REVERSE", |name, arrays| {
        let pick: Pick = match (name, arrays.len()) {
            ("ARRAY_CONCAT", 1..) => |all, _| all.concat(),
            ("ARRAY_DISTINCT", 1) | ("ARRAY_UNION", 2) => |all, _| distinct(all.concat()),
            ("ARRAY_EXCEPT", 2) => |all, _| distinct(filter(all, false)),
            ("ARRAY_INTERSECT", 2) => |all, _| distinct(filter(all, true)),
            ("ARRAY_REVERSE", 1) => |all, _| all[0].iter().rev().copied().collect(),
            _ => return Ok(None),
        };
        rearrange(name, arrays, Vec::new(), pick)
    }),
    ("ARRAY_SLICE,ARRAY_SORT", |name, mut arrays| {
        let options = arrays.split_off(arrays.len().min(1));
        let pick: Pick = match (name, options.len()) {
            ("ARRAY_SLICE", 1 | 2) if options.iter().all(|one| one.data_type.is_integer()) => slice,
            ("ARRAY_SORT", ..=2) if options.iter().all(|one| one.is(&DataType::Boolean)) => sort,
            _ => return Ok(None),
        };
        rearrange(name, arrays, options, pick)
    }),
    ("ARRAY_MIN,ARRAY_MAX", |name, arguments| {
        let Ok([array]) = <[Typed; 1]>::try_from(arguments) else { return Ok(None) };
        let options = [name == "ARRAY_MIN", false].map(|option| Typed::literal(option.into()));
        let sorted = rearrange("ARRAY_SORT", vec![array], options.into(), sort)?;
        sorted.map(|sorted| apply(super::ITEM, vec![sorted, Typed::literal(1.into())])).transpose()
    }),
    ("ELEMENT", only_element),
];

#[derive(Clone, Copy)]
struct Element<'a> {
    /// In Arrow's row format, whose bytes compare like the values.
    value: Option<&'a [u8]>,
    /// The argument, and the index in its values.
    origin: (usize, usize),
}

/// Computes one result from the elements of each array, and from the other arguments as numbers.
type Pick = for<'a> fn(&[Vec<Element<'a>>], &[i64]) -> Vec<Element<'a>>;

fn rearrange(name: &str, arrays: Vec<Typed>, options: Vec<Typed>, pick: Pick) -> Result<Option<Typed>> {
    let Some(arrays) = unify(arrays)? else { return Ok(None) };
    let Some(element) = arrays.first().and_then(element_type) else { return Ok(None) };
    let (converter, count) = (RowConverter::new(vec![SortField::new(element)])?, arrays.len());
    let options = options.into_iter().map(|one| one.to(&DataType::Int64)).collect::<Result<Vec<_>>>()?;
    let call = Call::new(name, arrays[0].data_type.clone(), move |all| {
        pick_each_row(&converter, &all[..count], &all[count..], pick)
    });
    call.infallible().apply(arrays.into_iter().chain(options)).map(Some)
}

fn pick_each_row(
    converter: &RowConverter,
    arrays: &[ArrayRef],
    options: &[ArrayRef],
    pick: Pick,
) -> Result<ArrayRef> {
    let values: Vec<_> = arrays.iter().map(|array| array.as_list::<i32>().values().clone()).collect();
    let encoded =
        values.chunks(1).map(|one| converter.convert_columns(one)).collect::<Result<Vec<_>, _>>()?;
    let spans: Vec<Vec<_>> = arrays.iter().map(|array| ranges(array).collect()).collect();
    let element = |array: usize, at| Element {
        value: values[array].is_valid(at).then(|| encoded[array].row(at).data()),
        origin: (array, at),
    };
    let row = |row: usize| {
        let elements = |array: usize| Some(spans[array][row].clone()?.map(|at| element(array, at)).collect());
        let option = |one: &ArrayRef| one.is_valid(row).then(|| one.as_primitive::<Int64Type>().value(row));
        let all = (0..arrays.len()).map(elements).collect::<Option<Vec<_>>>()?;
        Some(pick(&all, &options.iter().map(option).collect::<Option<Vec<_>>>()?))
    };
    let rows: Vec<_> = (0..arrays[0].len()).map(row).collect();
    let origins: Vec<_> = rows.iter().flatten().flatten().map(|element| element.origin).collect();
    list(
        interleave(&values.iter().map(AsRef::as_ref).collect::<Vec<_>>(), &origins)?,
        OffsetBuffer::from_lengths(rows.iter().map(|row| row.as_ref().map_or(0, Vec::len))),
        Some(rows.iter().map(Option::is_some).collect()),
    )
}

fn distinct(mut elements: Vec<Element<'_>>) -> Vec<Element<'_>> {
    let mut seen = BTreeSet::new();
    elements.retain(|element| seen.insert(element.value));
    elements
}

/// The elements of the first array that the second one has, or lacks.
fn filter<'a>(arrays: &[Vec<Element<'a>>], is_shared: bool) -> Vec<Element<'a>> {
    let others: BTreeSet<_> = arrays[1].iter().map(|element| element.value).collect();
    arrays[0].iter().filter(|element| others.contains(&element.value) == is_shared).copied().collect()
}

/// Both positions are included. A negative one counts from the end, and 0 stands for 1.
fn slice<'a>(arrays: &[Vec<Element<'a>>], positions: &[i64]) -> Vec<Element<'a>> {
    let length = i64::try_from(arrays[0].len()).unwrap_or(0);
    let absolute = |position: i64| if position < 0 { length + 1 + position } else { position.max(1) };
    let kept = absolute(positions[0])..=positions.get(1).copied().map_or(length, absolute);
    (1..)
        .zip(&arrays[0])
        .filter(|(position, _)| kept.contains(position))
        .map(|(_, element)| *element)
        .collect()
}

fn sort<'a>(arrays: &[Vec<Element<'a>>], options: &[i64]) -> Vec<Element<'a>> {
    let is_ascending = options.first() != Some(&0);
    let is_null_first = options.get(1).map_or(is_ascending, |option| *option != 0);
    let mut sorted = arrays[0].clone();
    sorted.sort_by_key(|element| (element.value.is_none() && is_null_first != is_ascending, element.value));
    if !is_ascending {
        sorted.reverse();
    }
    sorted
}

fn only_element(name: &str, arguments: Vec<Typed>) -> Result<Option<Typed>> {
    let [array] = &arguments[..] else { return Ok(None) };
    let Some(element) = element_type(array) else { return Ok(None) };
    let call = Call::new(name, element, |arrays| {
        if ranges(&arrays[0]).flatten().any(|range| range.len() > 1) {
            return Err(Error::new("the array of ELEMENT has more than one element; array[1] is the first"));
        }
        let indexes: UInt64Array = ranges(&arrays[0]).map(|range| Some(range?.next()? as u64)).collect();
        Ok(take(arrays[0].as_list::<i32>().values(), &indexes, None)?)
    });
    call.apply(arguments).map(Some)
}
