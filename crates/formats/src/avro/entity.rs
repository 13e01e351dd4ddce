//! Finds the records and fields of a schema by their names, to list and change their tags.

use super::tree::{Shape, Tree};
use crate::tags::{Entity, EntityTags, EntityType, in_json};
use serde_json::Value;

/// The tags of the records that the schema itself defines, and of their fields.
pub(super) fn tags(tree: &Tree) -> Vec<EntityTags> {
    let mut found = Vec::new();
    for (_, kind) in tree.types.iter().enumerate().filter(|(id, _)| !tree.referenced.contains(id)) {
        let Shape::Record(record) = &kind.shape else { continue };
        let name = record.named.name.full();
        found.extend(EntityTags::new(EntityType::Record, &[name], in_json(&kind.properties)));
        for field in &record.fields {
            found.extend(EntityTags::new(
                EntityType::Field,
                &[name, ".", &field.name],
                in_json(&field.properties),
            ));
        }
    }
    found
}

/// The JSON of an entity: `namespace.Record`, or `namespace.Record.field`. The namespace can be left out.
pub(super) fn find<'v>(schema: &'v mut Value, entity: &Entity) -> Option<&'v mut Value> {
    let (record, field) = entity.parts();
    find_in(schema, "", record, field)
}

fn find_in<'v>(
    schema: &'v mut Value,
    enclosing: &str,
    record: &str,
    field: Option<&str>,
) -> Option<&'v mut Value> {
    if let Value::Array(branches) = schema {
        return branches.iter_mut().find_map(|branch| find_in(branch, enclosing, record, field));
    }
    let kind = schema.get("type")?.as_str().unwrap_or_default();
    let inner = match kind {
        "array" => "items",
        "map" => "values",
        "record" | "error" => "fields",
        _ => "type",
    };
    if inner != "fields" {
        return find_in(schema.get_mut(inner)?, enclosing, record, field);
    }
    let (namespace, name) = name_of(schema, enclosing)?;
    let is_wanted = record == name || record.strip_suffix(&name) == Some(&format!("{namespace}."));
    if is_wanted && field.is_none() {
        return Some(schema);
    }
    let mut fields = schema.get_mut("fields")?.as_array_mut()?.iter_mut();
    if is_wanted {
        return fields.find(|own| own.get("name").and_then(Value::as_str) == field);
    }
    fields.find_map(|own| find_in(own.get_mut("type")?, &namespace, record, field))
}

/// The namespace and the name of a record.
fn name_of(schema: &Value, enclosing: &str) -> Option<(String, String)> {
    let name = schema.get("name")?.as_str()?;
    let own = schema.get("namespace").and_then(Value::as_str).unwrap_or(enclosing);
    let (namespace, name) = name.rsplit_once('.').unwrap_or((own, name));
    Some((namespace.to_owned(), name.to_owned()))
}
