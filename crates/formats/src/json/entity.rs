//! Finds the objects and properties of a schema by Confluent's paths, to list and change their tags.
//!
//! A path names the kind of each schema on the way, and then the property or the position in it: `object.address.object.city`,
//! `object.items.array.object`, `oneof.1.object.name`.

use crate::tags::{Entity, EntityTags, EntityType, in_json};
use serde_json::Value;

/// The tags of all entities that a path can name.
pub(super) fn tags(schema: &Value) -> Vec<EntityTags> {
    let mut found = Vec::new();
    collect(schema, &[], false, &mut found);
    found
}

/// `path` has the parts of the path to `schema`, and ends with a dot unless it is empty.
fn collect(schema: &Value, path: &[&str], is_field: bool, found: &mut Vec<EntityTags>) {
    let Some(keywords) = schema.as_object() else { return };
    found.extend(if is_field {
        EntityTags::new(EntityType::Field, &path[..path.len() - 1], in_json(keywords))
    } else {
        EntityTags::new(EntityType::Record, &[path, &["object"]].concat(), in_json(keywords))
    });
    let mut visit =
        |schema, steps: &[&str], is_field| collect(schema, &[path, steps, &["."]].concat(), is_field, found);
    for (keyword, inner) in keywords {
        let members = inner.as_object().into_iter().flatten();
        match keyword.as_str() {
            "properties" => members.for_each(|(name, member)| visit(member, &["object.", name], true)),
            "definitions" | "$defs" => {
                members.for_each(|(name, member)| visit(member, &["object.", keyword, ".", name], false))
            }
            "items" => visit(inner, &["array"], false),
            "not" => visit(inner, &["not"], false),
            "if" | "then" | "else" => visit(inner, &["allof.0.conditional.", keyword], false),
            "anyOf" | "allOf" | "oneOf" => {
                let mut branches: Vec<&Value> = inner.as_array().into_iter().flatten().collect();
                branches.sort_by_cached_key(|branch| rank(branch));
                for (position, branch) in branches.into_iter().enumerate() {
                    visit(branch, &[&format!("{}.{position}", keyword.to_lowercase())], false);
                }
            }
            _ => {}
        }
    }
}

/// The JSON of an entity.
pub(super) fn find<'v>(schema: &'v mut Value, entity: &Entity) -> Option<&'v mut Value> {
    let is_field = entity.parts().1.is_some();
    let steps: Vec<&str> = entity.path().split('.').collect();
    follow(schema, &steps, is_field)
}

fn follow<'v>(schema: &'v mut Value, steps: &[&str], is_field: bool) -> Option<&'v mut Value> {
    let (kind, steps) = steps.split_first()?;
    match (*kind, steps) {
        ("object", []) => (!is_field).then_some(schema),
        ("object", [group @ ("definitions" | "$defs"), steps @ ..]) => {
            member(schema.get_mut(*group)?, steps, is_field)
        }
        ("object", steps) => member(schema.get_mut("properties")?, steps, is_field),
        ("array", steps) => follow(schema.get_mut("items")?, steps, is_field),
        ("not", steps) => follow(schema.get_mut("not")?, steps, is_field),
        // An `if` with its branches, which Confluent's library reads as an `allOf`.
        ("allof", [_, "conditional", branch, steps @ ..]) if schema.get("allOf").is_none() => {
            follow(schema.get_mut(*branch)?, steps, is_field)
        }
        (kind @ ("anyof" | "allof" | "oneof"), [position, steps @ ..]) => {
            let keyword = match kind {
                "anyof" => "anyOf",
                "allof" => "allOf",
                _ => "oneOf",
            };
            if schema.get(keyword).is_none() {
                // A list of types, which is read as an `anyOf`.
                return follow(schema, steps, is_field);
            }
            let mut branches: Vec<&mut Value> = schema.get_mut(keyword)?.as_array_mut()?.iter_mut().collect();
            branches.sort_by_cached_key(|branch| rank(branch));
            follow(branches.into_iter().nth(position.parse().ok()?)?, steps, is_field)
        }
        _ => None,
    }
}

/// A property, whose name can have dots of its own.
fn member<'v>(members: &'v mut Value, steps: &[&str], is_field: bool) -> Option<&'v mut Value> {
    let used = (1..=steps.len()).find(|used| members.get(steps[..*used].join(".")).is_some())?;
    let found = members.get_mut(steps[..used].join("."))?;
    if used == steps.len() { Some(found) } else { follow(found, &steps[used..], is_field) }
}

/// Confluent counts the branches in this order: by kind, then by title and description.
fn rank(branch: &Value) -> (&'static str, String, String) {
    let text = |name: &str| branch.get(name).and_then(Value::as_str).unwrap_or_default().to_owned();
    let has = |names: &[&str]| names.iter().any(|name| branch.get(name).is_some());
    let kind = match text("type").as_str() {
        _ if has(&["$ref"]) => "reference",
        _ if has(&["const"]) => "const",
        _ if has(&["enum"]) => "enum",
        _ if has(&["anyOf", "allOf", "oneOf"]) || branch.get("type").is_some_and(Value::is_array) => {
            "combined"
        }
        "array" => "array",
        "boolean" => "boolean",
        "null" => "null",
        "integer" | "number" => "number",
        "object" => "object",
        "string" => "string",
        _ if has(&["if"]) => "conditional",
        _ if has(&["not"]) => "not",
        _ if has(&["properties"]) => "object",
        _ => "empty",
    };
    (kind, text("title"), text("description"))
}
