//! The names of incompatible changes, and what Confluent's registry says about them.

use crate::schema::{Difference, Policy, Reader};

/// Whether the policy allows a change that is incompatible under the strict one.
pub(super) fn is_tolerated(kind: &str, policy: Policy) -> bool {
    const LENIENT: [&str; 9] = [
        "ADDITIONAL_PROPERTIES_NARROWED",
        "ADDITIONAL_PROPERTIES_REMOVED",
        "UNEVALUATED_PROPERTIES_NARROWED",
        "UNEVALUATED_PROPERTIES_REMOVED",
        "REQUIRED_PROPERTY_WITH_DEFAULT_ADDED_TO_OPEN_CONTENT_MODEL",
        "OPTIONAL_PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL",
        "PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL",
        "PROPERTY_ADDED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL",
        "PROPERTY_REMOVED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL",
    ];
    match policy {
        Policy::Strict => false,
        Policy::Lenient => LENIENT.contains(&kind),
    }
}

pub(super) fn new(kind: &'static str, path: &str, role: Reader) -> Difference {
    let (reader, writer) = role.names();
    let at = format!("at path '#/{path}'");
    let description = match kind {
        "TYPE_CHANGED"
        | "TYPE_NARROWED"
        | "COMBINED_TYPE_CHANGED"
        | "COMBINED_TYPE_SUBSCHEMAS_CHANGED"
        | "ENUM_ARRAY_CHANGED" => {
            format!("A type {at} is different between the {reader} schema and the {writer} schema")
        }
        "REQUIRED_PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL"
        | "REQUIRED_PROPERTY_WITH_DEFAULT_ADDED_TO_OPEN_CONTENT_MODEL"
        | "OPTIONAL_PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL"
        | "ITEM_ADDED_TO_OPEN_CONTENT_MODEL" => format!(
            "The {reader} schema has an open content model and has a property or item {at} which is missing in the \
             {writer} schema"
        ),
        "REQUIRED_PROPERTY_ADDED_TO_UNOPEN_CONTENT_MODEL" => format!(
            "The {reader} schema has an unopen content model and has a required property {at} which is missing in the \
             {writer} schema"
        ),
        _ if kind.ends_with("_REMOVED_FROM_CLOSED_CONTENT_MODEL") => format!(
            "The {reader} has a closed content model and is missing a property or item present {at} in the {writer} \
             schema"
        ),
        _ if kind.ends_with("_REMOVED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL") => format!(
            "A property or item is missing in the {reader} schema but present {at} in the {writer} schema and is not \
             covered by its partially open content model"
        ),
        _ if kind.ends_with("_ADDED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL") => format!(
            "The {reader} schema has a property or item {at} which is missing in the {writer} schema and is not covered \
             by its partially open content model"
        ),
        _ if kind.ends_with("_INCREASED") || kind == "MULTIPLE_OF_EXPANDED" => {
            format!("The value {at} in the {reader} schema is more than its value in the {writer} schema")
        }
        _ if kind.ends_with("_DECREASED") => {
            format!("The value {at} in the {reader} schema is less than its value in the {writer} schema")
        }
        _ if kind.ends_with("_CHANGED") => {
            format!("The value {at} is different between the {reader} and {writer} schema")
        }
        _ if kind.ends_with("_NARROWED") => format!(
            "An array or combined type {at} has fewer elements in the {reader} schema than the {writer} schema"
        ),
        _ if kind.ends_with("_EXTENDED") => format!(
            "An array or combined type {at} has more elements in the {reader} schema than the {writer} schema"
        ),
        // Keywords that were added, or that forbid what was allowed.
        _ => format!("The keyword {at} in the {reader} schema is not present in the {writer} schema"),
    };
    Difference { kind, description, info: String::new() }
}

/// Schemas that take too long to compare count as incompatible.
pub(super) fn too_complex(role: Reader) -> Difference {
    let (reader, writer) = role.names();
    let description = format!(
        "The {reader} and the {writer} schema have too many alternatives to be compared: reduce the branches of oneOf, \
         anyOf and allOf"
    );
    Difference { kind: "COMBINED_TYPE_CHANGED", description, info: String::new() }
}
