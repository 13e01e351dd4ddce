//! The columns of a table that is not declared: those of its records' schemas, or else of their JSON.

use super::schemas::{Payload, Schemas};
use crate::record::Record;
use arrow::datatypes::{DataType, Field, FieldRef, Fields, TimeUnit};
use formats::json_text::JsonText;
use formats::row::RowType;
use formats::schema_id::SchemaRef;
use schema_registry::parsed::Parsed;
use sql::types;

/// An object with more members, or inside more others, is a MAP of text.
const FIELDS_MAX: usize = 1_000;
const DEPTH_MAX: usize = 20;

/// The columns in the order in which they first occur. A record that is no object has none.
pub(crate) fn columns(records: &[Record], reader_id: Option<i32>, schemas: &Schemas<'_>) -> Vec<Field> {
    settled(seen(records.iter(), reader_id, schemas))
}

pub(crate) fn settled(mut columns: Vec<Field>) -> Vec<Field> {
    columns.truncate(FIELDS_MAX);
    columns.into_iter().map(|column| Field::new(column.name(), settle(column.data_type()), true)).collect()
}

/// The same, with NULL for the types that the records leave open.
pub(crate) fn seen<'r>(
    records: impl Iterator<Item = &'r Record>,
    reader_id: Option<i32>,
    schemas: &Schemas<'_>,
) -> Vec<Field> {
    let (reader, mut seen) =
        (reader_id.and_then(|id| schemas.get(SchemaRef::Id(id)).ok()), std::collections::BTreeSet::new());
    let resolved = |record: Payload<'_>| match (&*schemas.get(record.framed()?.0).ok()?, reader.as_deref()) {
        (Parsed::Avro(writer), Some(Parsed::Avro(reader))) => Some(writer.resolver(Some(reader)).row_type()),
        _ => schemas.row_type(record),
    };
    let is_new = |record: &Payload<'_>| {
        schemas.format_of(*record) != Some(sql::Format::Avro)
            || seen.insert(record.framed().map(|(schema, _)| schema))
    };
    let of_record = |record: Payload<'_>| match resolved(record) {
        Some(row_type) => Some(of_schema(&row_type)),
        None => Some(of_json(JsonText::parse(&schemas.json(record).ok()?).ok()?, 0)),
    };
    let mut columns = Vec::new();
    for row in records.map(Payload::value).filter(is_new).filter_map(of_record) {
        if let DataType::Struct(fields) = row {
            add_fields(&mut columns, fields.iter().map(|field| Field::clone(field)));
        }
    }
    columns
}

/// What records have shown to be wrong about inferred columns.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Mismatch {
    /// A value cannot be read as its type.
    Undecodable,
    /// All can be read, but fields or digits would be lost.
    Lossy,
}

/// Columns that take the values of `seen` too. An undecodable value only widens types. A lossy one adds
/// fields too, but changes no type to text or to another integer, since all values can be read.
pub(crate) fn widened(known: &[FieldRef], seen: &[Field], mismatch: Mismatch) -> Vec<Field> {
    let other = |name: &str| seen.iter().find(|field| field.name() == name);
    let own = known.iter().map(|field| {
        let of = field.data_type();
        Field::new(
            field.name(),
            other(field.name()).map_or(of.clone(), |it| widen(of, it.data_type(), mismatch)),
            true,
        )
    });
    // A field that has only been null has no type yet.
    let is_new = |field: &&Field| {
        mismatch == Mismatch::Lossy
            && !field.data_type().is_null()
            && known.iter().all(|own| own.name() != field.name())
    };
    settled(own.chain(seen.iter().filter(is_new).cloned()).collect())
}

pub(super) fn widen(known: &DataType, seen: &DataType, mismatch: Mismatch) -> DataType {
    match (known, seen, types::map_value(known), types::map_value(seen)) {
        (DataType::Struct(known), DataType::Struct(seen), ..) => {
            let seen = Vec::from_iter(seen.iter().map(|field| Field::clone(field)));
            DataType::Struct(widened(known, &seen, mismatch).into())
        }
        (DataType::List(known), DataType::List(seen), ..) => {
            types::array(widen(known.data_type(), seen.data_type(), mismatch))
        }
        (.., Some(known), Some(seen)) => types::map(widen(known, seen, mismatch)),
        (_, DataType::Struct(_), Some(_), _) => known.clone(),
        _ => Some(merge(known, seen))
            .filter(|wider| {
                mismatch == Mismatch::Undecodable || !(*wider == DataType::Utf8 || wider.is_integer())
            })
            .unwrap_or_else(|| known.clone()),
    }
}

/// The name of a declared field or of one inside it that records lack, and their undeclared name that differs only in case.
pub(crate) fn other_case(field: &Field, [declared, found]: [&Fields; 2]) -> Option<[String; 2]> {
    let Some((_, same)) = found.find(field.name()) else {
        let is_variant =
            |name: &&String| name.eq_ignore_ascii_case(field.name()) && declared.find(name).is_none();
        return found
            .iter()
            .map(|other| other.name())
            .find(is_variant)
            .map(|name| [field.name().clone(), name.clone()]);
    };
    let (declared, found) = (row_of(field.data_type())?, row_of(same.data_type())?);
    declared.iter().find_map(|field| other_case(field, [declared, found]))
}

/// The fields of a row, or of the rows in an array.
fn row_of(data_type: &DataType) -> Option<&Fields> {
    if let DataType::List(element) = data_type {
        return row_of(element.data_type());
    }
    if let DataType::Struct(fields) = data_type { Some(fields) } else { None }
}

/// The newest Avro schema of some records of a topic. Older ones are resolved against it.
pub(crate) fn reader_id(records: &[Record], topic: &str, schemas: &Schemas<'_>) -> Option<i32> {
    let avro = records
        .iter()
        .map(Payload::value)
        .filter(|value| schemas.format_of(*value) == Some(sql::Format::Avro));
    let mut since = std::collections::BTreeMap::new();
    for value in avro {
        if let Some((SchemaRef::Id(id), _)) = value.framed() {
            let first = since.entry(id).or_insert(value.timestamp());
            *first = value.timestamp().min(*first);
        }
    }
    let rank = |(id, first): &(i32, Option<i64>)| (*first, SchemaRef::Id(*id));
    since
        .into_iter()
        .max_by(|first, second| schemas.order([first, second].map(rank), topic))
        .map(|(id, _)| id)
}

pub(super) fn of_schema(row_type: &RowType) -> DataType {
    match row_type {
        RowType::Boolean => DataType::Boolean,
        RowType::Int => DataType::Int32,
        RowType::Long => DataType::Int64,
        RowType::Float => DataType::Float32,
        RowType::Double => DataType::Float64,
        RowType::Decimal { precision, scale } => DataType::Decimal128(*precision, scale.cast_signed()),
        RowType::Text => DataType::Utf8,
        RowType::Bytes => DataType::Binary,
        RowType::Date => DataType::Date32,
        RowType::Timestamp { is_micros, is_instant } => types::timestamp(
            if *is_micros { TimeUnit::Microsecond } else { TimeUnit::Millisecond },
            *is_instant,
        ),
        RowType::Array(element) => types::array(of_schema(element)),
        RowType::Map(value) => types::map(of_schema(value)),
        RowType::Row(fields) => DataType::Struct(
            fields.iter().map(|(name, one)| Field::new(name, of_schema(one), true)).collect(),
        ),
    }
}

/// NULL stands for a type that is not known yet.
fn of_json(value: JsonText<'_>, depth: usize) -> DataType {
    let raw = value.raw();
    if value.is_null() {
        DataType::Null
    } else if depth >= DEPTH_MAX || raw.starts_with('"') {
        DataType::Utf8
    } else if let Some(members) = value.members() {
        let mut fields = Vec::new();
        add_fields(
            &mut fields,
            members
                .filter_map(|(key, value)| Some(Field::new(key.string()?, of_json(value, depth + 1), true))),
        );
        DataType::Struct(fields.into())
    } else if let Some(items) = value.items() {
        types::array(items.fold(DataType::Null, |all, item| merge(&all, &of_json(item, depth + 1))))
    } else if raw.starts_with(['t', 'f']) {
        DataType::Boolean
    } else if raw.contains(['.', 'e', 'E']) {
        DataType::Float64
    } else if raw.parse::<i64>().is_ok() {
        DataType::Int64
    } else if sql::text::parse_decimal(raw, types::DIGITS_MAX, 0).is_some() {
        DataType::Decimal128(types::DIGITS_MAX, 0)
    } else {
        DataType::Utf8
    }
}

/// Keeps one field more than the limit, which shows that it is exceeded.
fn add_fields(fields: &mut Vec<Field>, more: impl Iterator<Item = Field>) {
    for (place, field) in more.enumerate() {
        let same_place = fields.get(place).filter(|known| known.name() == field.name()).map(|_| place);
        match same_place.or_else(|| fields.iter().position(|known| known.name() == field.name())) {
            Some(at) => {
                fields[at] = field.clone().with_data_type(merge(fields[at].data_type(), field.data_type()))
            }
            None if fields.len() <= FIELDS_MAX => fields.push(field),
            None => return,
        }
    }
}

/// Text holds values of different kinds, as their JSON.
pub(super) fn merge(a: &DataType, b: &DataType) -> DataType {
    match (a, b, types::map_value(a).zip(types::map_value(b))) {
        _ if a == b => a.clone(),
        (DataType::Struct(a), DataType::Struct(b), _) => {
            let mut fields = a.iter().map(|field| Field::clone(field)).collect();
            add_fields(&mut fields, b.iter().map(|field| Field::clone(field)));
            DataType::Struct(fields.into())
        }
        (DataType::List(a), DataType::List(b), _) => types::array(merge(a.data_type(), b.data_type())),
        (_, _, Some((a, b))) => types::map(merge(a, b)),
        _ if a.is_numeric() && b.is_numeric() && (a.is_floating() || b.is_floating()) => DataType::Float64,
        _ => types::common(a, b).unwrap_or(DataType::Utf8),
    }
}

/// Replaces what is still unknown.
fn settle(data_type: &DataType) -> DataType {
    if let DataType::Struct(fields) = data_type {
        if fields.is_empty() || fields.len() > FIELDS_MAX {
            return types::map(DataType::Utf8);
        }
        DataType::Struct(
            fields.iter().map(|field| Field::new(field.name(), settle(field.data_type()), true)).collect(),
        )
    } else if let DataType::List(element) = data_type {
        types::array(settle(element.data_type()))
    } else if let Some(value) = types::map_value(data_type) {
        types::map(settle(value))
    } else if data_type.is_null() {
        DataType::Utf8
    } else {
        data_type.clone()
    }
}
