//! The types of Protobuf messages as [rows](crate::row).

use super::layout::{FieldType, Kind, Known, Layout};
use crate::row::{Budget, RowType};

pub(super) fn message(layout: &Layout, id: u32, budget: &mut Budget<u32>) -> RowType {
    let message = layout.message(id);
    match (message.known, message.fields.first()) {
        (Known::None, _) => budget.row(id, message.fields.len(), |budget| {
            message.fields.iter().map(|one| (one.name.clone(), field(layout, one, budget))).collect()
        }),
        (Known::Timestamp, _) => RowType::Timestamp { is_micros: true, is_instant: true },
        (Known::Wrapper, Some(value)) => kind(layout, value.kind, budget),
        _ => RowType::Text,
    }
}

fn field(layout: &Layout, field: &FieldType, budget: &mut Budget<u32>) -> RowType {
    if let Kind::Message(id) = field.kind
        && let (true, [_, value]) = (layout.message(id).entry, &layout.message(id).fields[..])
    {
        return RowType::Map(Box::new(kind(layout, value.kind, budget)));
    }
    let one = kind(layout, field.kind, budget);
    if field.many { RowType::Array(Box::new(one)) } else { one }
}

fn kind(layout: &Layout, kind: Kind, budget: &mut Budget<u32>) -> RowType {
    match kind {
        Kind::Bool => RowType::Boolean,
        Kind::Int32 | Kind::Sint32 | Kind::Sfixed32 => RowType::Int,
        Kind::Int64 | Kind::Sint64 | Kind::Sfixed64 | Kind::Uint32 | Kind::Fixed32 => RowType::Long,
        Kind::Uint64 | Kind::Fixed64 => RowType::Decimal { precision: 20, scale: 0 },
        Kind::Float => RowType::Float,
        Kind::Double => RowType::Double,
        Kind::Bytes => RowType::Bytes,
        Kind::Text(_) | Kind::Enum(_) | Kind::Unknown => RowType::Text,
        Kind::Message(id) | Kind::Group(id) => message(layout, id, budget),
    }
}
