//! Decodes records into columns. A missing field is NULL, and a value that does not fit its column is an error.

use crate::schemas::Schemas;
use crate::source::Record;
use arrow::array::{
    Array, ArrayRef, BinaryArray, Int8Array, Int32Array, Int64Array, ListArray, MapArray, StringArray,
    StructArray,
};
use arrow::buffer::{NullBuffer, OffsetBuffer};
use arrow::compute::cast;
use arrow::datatypes::{DataType, FieldRef, Schema, SchemaRef};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use dataflow::Changes;
use formats::json_text::JsonText;
use sql::{Error, Format, Hidden, Result, Table, text, types};
use std::borrow::Cow;
use std::cell::{OnceCell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The values of one column. JSON's `null` is `None` too.
type Values<'a> = Vec<Option<JsonText<'a>>>;

/// Decodes the records of one source of a query.
pub(crate) struct Decoder {
    schema: SchemaRef,
    /// Whether the only column that is not hidden is the value.
    is_raw: bool,
    /// The columns that are not hidden.
    fields: Vec<FieldRef>,
    /// Whether each value has to be a JSON object or have a schema.
    pub(crate) parses_values: bool,
    /// Whether the query reads all inferred columns.
    reads_all: bool,
    /// `None` for a declared table.
    inferred: Option<Inferred>,
}

/// What the records have shown about inferred columns.
#[derive(Default)]
struct Inferred {
    /// A member that a type lacks, so that it is missing in the result.
    left_out: OnceCell<String>,
    /// The fields of the type STRING that have numbers.
    mixed: RefCell<BTreeSet<String>>,
}

impl Decoder {
    /// A query without fields still counts only valid records, unless it reads `$value` or its topic has no columns.
    pub(crate) fn new(schema: &SchemaRef, table: &Table, is_file: bool) -> Self {
        let is_raw = table.format == Format::Raw;
        let (hidden, fields): (Vec<_>, Vec<_>) = schema
            .fields()
            .iter()
            .cloned()
            .partition(|field| is_raw || Hidden::named(field.name()).is_some());
        let is_opaque = is_raw
            || hidden.iter().any(|field| Hidden::named(field.name()) == Some(Hidden::Value))
            || (table.field_count() == 0 && !is_file);
        let reads_all = !fields.is_empty() && fields.len() == table.field_count();
        Self {
            schema: schema.clone(),
            parses_values: !fields.is_empty() || !is_opaque,
            is_raw,
            reads_all,
            fields,
            inferred: (!table.is_declared).then(Inferred::default),
        }
    }

    /// One with the columns of several. `None` if one of them accepts records that another does not check.
    pub(crate) fn of_all<'a>(all: impl Iterator<Item = &'a Self> + Clone, table: &Table) -> Option<Self> {
        let mut fields: Vec<FieldRef> =
            all.clone().flat_map(|one| one.schema.fields().iter().cloned()).collect();
        fields.sort_by_key(|field| {
            (table.fields().iter().position(|own| own.name() == field.name()), field.name().clone())
        });
        fields.dedup_by_key(|field| field.name().clone());
        let shared = Self::new(&Arc::new(Schema::new(fields)), table, false);
        all.into_iter().all(|one| one.parses_values == shared.parses_values).then_some(shared)
    }

    /// Its columns of those that [`Decoder::of_all`] has decoded.
    pub(crate) fn project(&self, all: &Changes) -> Option<Changes> {
        let columns = self.schema.fields().iter().map(|field| all.rows.column_by_name(field.name()).cloned());
        Changes::new(self.schema.clone(), columns.collect::<Option<_>>()?, all.signs.clone()).ok()
    }

    /// Where the inferred columns of this table have not matched the records so far.
    pub(crate) fn warnings(&self, table: &str) -> Vec<String> {
        let Some(Inferred { left_out, mixed }) = &self.inferred else { return Vec::new() };
        let left_out = left_out.get().map(|field| {
            format!("`{table}` has fields that its sample lacks, such as `{field}`. They are left out; CREATE TABLE can declare them")
        });
        let as_text = |field| {
            format!(
                "`{field}` has numbers, but its inferred type is STRING, so they compare as text; TRY_CAST converts them"
            )
        };
        mixed.borrow().iter().map(as_text).chain(left_out).collect()
    }

    pub(crate) fn changes(&self, records: &[Record], schemas: &Schemas<'_>) -> Result<Changes> {
        let texts = records
            .iter()
            .filter(|_| self.parses_values)
            .map(|record| schemas.json(record))
            .collect::<Result<Vec<_>>>()?;
        let values = texts.iter().map(|text| object(text).map(Some)).collect::<Result<Values<'_>>>()?;
        let mut visible = members(&values, &self.fields, self.reads_all, self.inferred.as_ref())?.into_iter();
        let column =
            |field: &FieldRef| match Hidden::named(field.name()).or(self.is_raw.then_some(Hidden::Value)) {
                Some(hidden) => metadata(records, hidden, field.data_type()),
                None => Ok(visible.next().expect("there is one for each field")),
            };
        let columns = self.schema.fields().iter().map(column).collect::<Result<_>>()?;
        let signs =
            Int8Array::from_iter_values(records.iter().map(|record| if record.is_insert { 1 } else { -1 }));
        Ok(Changes::new(self.schema.clone(), columns, signs)?)
    }
}

fn object(text: &str) -> Result<JsonText<'_>> {
    let value = JsonText::parse(text).map_err(|error| {
        Error::new(format!("invalid JSON: {}", error.to_string().replace(" line 1 ", " ")))
    })?;
    if value.raw().starts_with('{') { Ok(value) } else { Err(misfit(value, "JSON object")) }
}

fn misfit(value: JsonText<'_>, expected: &str) -> Error {
    let shown: String = value.raw().chars().take(60).collect();
    Error::new(format!(
        "{shown}{} is not a valid {expected}",
        if shown.len() < value.raw().len() { "…" } else { "" }
    ))
}

fn present(value: JsonText<'_>) -> Option<JsonText<'_>> {
    (!value.is_null()).then_some(value)
}

/// A column for each field of some objects. Of members with the same name, the last one counts.
fn members(
    objects: &Values<'_>,
    fields: &[FieldRef],
    are_all: bool,
    inferred: Option<&Inferred>,
) -> Result<Vec<ArrayRef>> {
    let mut columns: Vec<Values<'_>> = vec![vec![None; objects.len()]; fields.len()];
    let has_escapes = fields.iter().any(|field| field.name().contains('\\'));
    for (row, object) in objects.iter().enumerate() {
        let Some(object) = *object else { continue };
        // Members mostly come in the order of the fields.
        let mut next = 0;
        for (key, value) in object.members().ok_or_else(|| misfit(object, "ROW"))? {
            let is_next = |field: &FieldRef| key.raw().get(1..key.raw().len() - 1) == Some(field.name());
            if fields.get(next).is_some_and(|field| is_next(field) && !has_escapes) {
                (columns[next][row], next) = (present(value), next + 1);
                continue;
            }
            let Some(key) = key.string() else { continue };
            if let Some(at) = (next..fields.len()).chain(0..next).find(|at| *fields[*at].name() == key) {
                (columns[at][row], next) = (present(value), at + 1);
            } else if let Some(inferred) = inferred.filter(|_| are_all && !value.is_null()) {
                inferred.left_out.get_or_init(|| key.into_owned());
            }
        }
    }
    let decode = |(values, field): (&Values<'_>, &FieldRef)| {
        column(values, field.name(), field.data_type(), inferred)
            .map_err(|error| Error::new(format!("`{}`: {}", field.name(), error.message)))
    };
    columns.iter().zip(fields).map(decode).collect()
}

fn column(
    values: &Values<'_>,
    name: &str,
    data_type: &DataType,
    inferred: Option<&Inferred>,
) -> Result<ArrayRef> {
    let nulls = || Some(NullBuffer::from_iter(values.iter().map(Option::is_some)));
    if let DataType::Struct(fields) = data_type {
        return Ok(Arc::new(StructArray::try_new(
            fields.clone(),
            members(values, fields, true, inferred)?,
            nulls(),
        )?));
    }
    if let DataType::List(element) = data_type {
        let (offsets, items) = flatten(values, "ARRAY", JsonText::items)?;
        let elements =
            column(&items.into_iter().map(present).collect(), name, element.data_type(), inferred)?;
        return Ok(Arc::new(ListArray::try_new(element.clone(), offsets, elements, nulls())?));
    }
    if let Some(value_type) = types::map_value(data_type) {
        let (offsets, entries) = flatten(values, "MAP", JsonText::members)?;
        let keys =
            column(&entries.iter().map(|(key, _)| Some(*key)).collect(), name, &DataType::Utf8, inferred)?;
        let mapped =
            column(&entries.iter().map(|(_, value)| present(*value)).collect(), name, value_type, inferred)?;
        return map(data_type, offsets, vec![keys, mapped], nulls());
    }
    let mut all = values.iter().flatten();
    let is_number =
        |value: &JsonText<'_>| value.raw().starts_with(|first: char| first == '-' || first.is_ascii_digit());
    match (inferred, data_type) {
        (Some(Inferred { mixed, .. }), DataType::Utf8) if all.any(is_number) => {
            mixed.borrow_mut().insert(name.to_owned());
        }
        // Only a declared scale rounds.
        (Some(_), DataType::Decimal128(_, scale)) => {
            if let Some(value) = all.find(|value| scale_of(value.raw().trim_matches('"')) > i64::from(*scale))
            {
                return Err(misfit(*value, &types::name(data_type)));
            }
        }
        _ => {}
    }
    scalars(values, data_type)
}

/// The digits after the point of a number, up to the last one that is not zero.
pub(crate) fn scale_of(number: &str) -> i64 {
    let (digits, exponent) = number.split_once(['e', 'E']).unwrap_or((number, "0"));
    let fraction = digits.split_once('.').map_or("", |(_, fraction)| fraction.trim_end_matches('0'));
    i64::try_from(fraction.len()).unwrap_or(i64::MAX).saturating_sub(exponent.parse().unwrap_or(0))
}

/// The children of all values, and where those of each begin.
fn flatten<'a, I: Iterator>(
    values: &Values<'a>,
    kind: &str,
    children: impl Fn(JsonText<'a>) -> Option<I>,
) -> Result<(OffsetBuffer<i32>, Vec<I::Item>)> {
    let (mut lengths, mut all) = (Vec::new(), Vec::new());
    for value in values {
        let before = all.len();
        all.extend(
            value
                .map(|value| children(value).ok_or_else(|| misfit(value, kind)))
                .transpose()?
                .into_iter()
                .flatten(),
        );
        lengths.push(all.len() - before);
    }
    Ok((OffsetBuffer::from_lengths(lengths), all))
}

fn map(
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

/// A number may be in quotes. As text, a value of another kind is its JSON.
fn scalars(values: &Values<'_>, data_type: &DataType) -> Result<ArrayRef> {
    let texts = values.iter().map(|value| {
        let value = (*value)?;
        if value.raw().starts_with('"') { value.string() } else { Some(Cow::Borrowed(value.raw())) }
    });
    let decoded: ArrayRef = if *data_type == DataType::Binary {
        Arc::new(texts.map(|text| BASE64_STANDARD.decode(&*text?).ok()).collect::<BinaryArray>())
    } else if let DataType::Timestamp(unit, _) = data_type {
        cast(
            &texts.map(|time| text::to_ticks(text::parse_timestamp(&time?)?, *unit)).collect::<Int64Array>(),
            data_type,
        )?
    } else if data_type.is_integer() {
        cast(&texts.map(|text| integer(&text?)).collect::<Int64Array>(), data_type)?
    } else {
        sql::try_cast(&(Arc::new(texts.collect::<StringArray>()) as ArrayRef), data_type)?
    };
    if decoded.null_count() == values.iter().filter(|value| value.is_none()).count() {
        return Ok(decoded);
    }
    let lost = values.iter().enumerate().find_map(|(row, value)| value.filter(|_| decoded.is_null(row)));
    lost.map_or(Ok(decoded), |value| Err(misfit(value, &types::name(data_type))))
}

/// Unlike a cast, this drops no fraction but zeros.
fn integer(text: &str) -> Option<i64> {
    text.parse().ok().or_else(|| {
        let (whole, fraction) = text.split_once('.')?;
        whole.parse().ok().filter(|_| fraction.bytes().all(|digit| digit == b'0'))
    })
}

fn metadata(records: &[Record], hidden: Hidden, data_type: &DataType) -> Result<ArrayRef> {
    let all = records.iter();
    let text = |bytes: &'_ [u8]| {
        std::str::from_utf8(bytes).map_or_else(|_| format!("0x{}", hex::encode(bytes)), str::to_owned)
    };
    Ok(match hidden {
        Hidden::Rowtime => cast(&all.map(|record| record.timestamp).collect::<Int64Array>(), data_type)?,
        Hidden::Key => Arc::new(all.map(|record| record.key.as_deref().map(text)).collect::<StringArray>()),
        Hidden::Value => {
            Arc::new(all.map(|record| record.value.as_deref().map(text)).collect::<StringArray>())
        }
        Hidden::Partition => Arc::new(Int32Array::from_iter_values(all.map(|record| record.partition))),
        Hidden::Offset => Arc::new(Int64Array::from_iter_values(all.map(|record| record.offset))),
        Hidden::Headers => {
            // Of headers with the same key, the last one counts.
            let headers: Vec<BTreeMap<_, _>> = all
                .map(|record| {
                    record.headers.iter().map(|header| (text(&header.key), header.value.as_deref())).collect()
                })
                .collect();
            let keys = Arc::new(headers.iter().flat_map(BTreeMap::keys).map(Some).collect::<StringArray>());
            let values = Arc::new(headers.iter().flat_map(BTreeMap::values).collect::<BinaryArray>());
            map(
                data_type,
                OffsetBuffer::from_lengths(headers.iter().map(BTreeMap::len)),
                vec![keys, values],
                None,
            )?
        }
    })
}
