//! Avro records as [rows](crate::row).

use super::tree::{Primitive, Shape, Tree, TypeId, Union};
use crate::json_text::JsonText;
use crate::protobuf::timestamp;
use crate::row::{Budget, RowType};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;

pub(super) fn row_type(tree: &Tree, id: TypeId, budget: &mut Budget<TypeId>) -> RowType {
    match tree.shape(id) {
        Shape::Array(element) => RowType::Array(Box::new(row_type(tree, *element, budget))),
        Shape::Map(value) => RowType::Map(Box::new(row_type(tree, *value, budget))),
        Shape::Union(union) => {
            only_branch(tree, union).map_or(RowType::Text, |branch| row_type(tree, branch, budget))
        }
        Shape::Record(record) => budget.row(id, record.fields.len(), |budget| {
            record
                .fields
                .iter()
                .map(|field| (field.name.clone(), row_type(tree, field.kind, budget)))
                .collect()
        }),
        Shape::Primitive(_) | Shape::Fixed(_) | Shape::Enum(_) => scalar_type(tree, id),
    }
}

/// The branch besides null, if there is just one.
fn only_branch(tree: &Tree, union: &Union) -> Option<TypeId> {
    let mut others = union
        .branches
        .iter()
        .filter(|branch| !matches!(tree.shape(**branch), Shape::Primitive(Primitive::Null)));
    others.next().copied().filter(|_| others.next().is_none())
}

fn scalar_type(tree: &Tree, id: TypeId) -> RowType {
    let properties = &tree.types[id].properties;
    if super::decimal::Decimal::of(tree, id).is_some() {
        let number =
            |name: &str| properties.get(name).map_or(Some(0), |number| u8::try_from(number.as_u64()?).ok());
        let digits = number("precision").filter(|precision| *precision <= 38).zip(number("scale"));
        return digits.map_or(RowType::Text, |(precision, scale)| RowType::Decimal { precision, scale });
    }
    let logical = properties.get("logicalType").and_then(|name| name.as_str()).unwrap_or_default();
    let time = |is_micros| RowType::Timestamp { is_micros, is_instant: !logical.starts_with("local-") };
    match (tree.shape(id), logical.trim_start_matches("local-")) {
        (Shape::Primitive(Primitive::Int), "date") => RowType::Date,
        (Shape::Primitive(Primitive::Long), "timestamp-millis") => time(false),
        (Shape::Primitive(Primitive::Long), "timestamp-micros") => time(true),
        (Shape::Primitive(Primitive::Boolean), _) => RowType::Boolean,
        (Shape::Primitive(Primitive::Int), _) => RowType::Int,
        (Shape::Primitive(Primitive::Long), _) => RowType::Long,
        (Shape::Primitive(Primitive::Float), _) => RowType::Float,
        (Shape::Primitive(Primitive::Double), _) => RowType::Double,
        (Shape::Primitive(Primitive::Bytes) | Shape::Fixed(_), _) => RowType::Bytes,
        _ => RowType::Text,
    }
}

/// Rewrites a value in Avro's JSON encoding, as the decoder has produced it.
pub(super) fn plain(tree: &Tree, id: TypeId, value: JsonText<'_>) -> String {
    let members = || value.members().into_iter().flatten();
    let object = |members: Vec<String>| format!("{{{}}}", members.join(","));
    match tree.shape(id) {
        _ if value.is_null() => value.raw().to_owned(),
        Shape::Array(element) => {
            let items: Vec<_> =
                value.items().into_iter().flatten().map(|item| plain(tree, *element, item)).collect();
            format!("[{}]", items.join(","))
        }
        Shape::Map(kind) => object(
            members().map(|(key, value)| format!("{}:{}", key.raw(), plain(tree, *kind, value))).collect(),
        ),
        Shape::Record(record) => {
            let fields = members().zip(&record.fields);
            object(
                fields
                    .map(|((key, value), field)| format!("{}:{}", key.raw(), plain(tree, field.kind, value)))
                    .collect(),
            )
        }
        Shape::Union(union) => {
            let branch = members()
                .next()
                .and_then(|(name, value)| Some((*union.positions.get(&*name.string()?)?, value)));
            branch.map_or_else(
                || value.raw().to_owned(),
                |(position, value)| plain(tree, union.branches[position], value),
            )
        }
        Shape::Primitive(_) | Shape::Fixed(_) | Shape::Enum(_) => text(&scalar_type(tree, id), value)
            .map_or_else(|| value.raw().to_owned(), |text| format!("\"{text}\"")),
    }
}

/// The text of bytes or of a time. `None` for other types, and for a time outside the years 1 to 9999.
fn text(row_type: &RowType, value: JsonText<'_>) -> Option<String> {
    if *row_type == RowType::Bytes {
        let bytes: Option<Vec<u8>> = value.string()?.chars().map(|c| u8::try_from(c).ok()).collect();
        return Some(BASE64_STANDARD.encode(bytes?));
    }
    if *row_type == RowType::Date {
        let time = timestamp(value.raw().parse::<i64>().ok()? * 86_400, 0)?;
        return Some(time.split_once('T')?.0.to_owned());
    }
    let RowType::Timestamp { is_micros, .. } = row_type else { return None };
    let (ticks, per_second) = (value.raw().parse::<i64>().ok()?, if *is_micros { 1_000_000 } else { 1_000 });
    timestamp(ticks.div_euclid(per_second), ticks.rem_euclid(per_second) * (1_000_000_000 / per_second))
}
