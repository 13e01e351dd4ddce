//! Whether two definitions of a type say the same. Documentation and aliases do not count.

use super::tree::{Field, Shape, Type, TypeId};

/// `types` finds types by their ids; it has no answer for those that are still being parsed.
///
/// Named types are equal if they are one, so that the comparison ends.
pub(super) fn same<'a>(a: &Type, b: &Type, types: &dyn Fn(TypeId) -> Option<&'a Type>) -> bool {
    let equal = |a: TypeId, b: TypeId| {
        a == b
            || types(a).zip(types(b)).is_some_and(|(a, b)| {
                a.shape.named().is_none() && b.shape.named().is_none() && same(a, b, types)
            })
    };
    let fields = |a: &Field, b: &Field| {
        a.name == b.name
            && a.default == b.default
            && a.order == b.order
            && a.properties == b.properties
            && equal(a.kind, b.kind)
    };
    let shapes = match (&a.shape, &b.shape) {
        (Shape::Primitive(a), Shape::Primitive(b)) => a == b,
        (Shape::Array(a), Shape::Array(b)) | (Shape::Map(a), Shape::Map(b)) => equal(*a, *b),
        (Shape::Union(a), Shape::Union(b)) => {
            a.branches.len() == b.branches.len()
                && a.branches.iter().zip(&b.branches).all(|(a, b)| equal(*a, *b))
        }
        (Shape::Fixed(a), Shape::Fixed(b)) => a.size == b.size,
        (Shape::Enum(a), Shape::Enum(b)) => a.symbols == b.symbols,
        (Shape::Record(a), Shape::Record(b)) => {
            a.fields.len() == b.fields.len() && a.fields.iter().zip(&b.fields).all(|(a, b)| fields(a, b))
        }
        _ => false,
    };
    shapes && a.properties == b.properties
}
