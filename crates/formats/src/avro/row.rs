//! Avro records as [rows](crate::row).

use super::tree::{Primitive, Shape, Tree, TypeId, Union};
use crate::row::{Budget, RowType};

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

pub(super) fn scalar_type(tree: &Tree, id: TypeId) -> RowType {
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
