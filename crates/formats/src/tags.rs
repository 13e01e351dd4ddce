//! Tags inside the text of a schema, as `confluent:tags` in Avro and JSON Schema: clients' rules select fields by them.

use crate::schema::SchemaError;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

/// The property of a record or field that has its tags.
const PROPERTY: &str = "confluent:tags";

/// Whether a path leads to a record or to a field.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize, Serialize)]
#[expect(missing_docs, reason = "the names of Confluent's API")]
pub enum EntityType {
    #[serde(rename = "sr_record")]
    Record,
    #[serde(rename = "sr_field")]
    Field,
}

/// A record or a field of a schema.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Entity {
    /// Names, separated by dots. How they lead to the entity depends on the format.
    entity_path: String,
    entity_type: EntityType,
}

/// Tags of an entity.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct EntityTags {
    schema_entity: Entity,
    tags: Vec<String>,
}

/// Tags that a client adds and removes.
#[derive(Debug, Clone, Copy)]
pub struct TagChanges<'a> {
    /// These are added first …
    pub added: &'a [EntityTags],
    /// … and then these removed.
    pub removed: &'a [EntityTags],
}

impl EntityTags {
    /// `None` without tags.
    pub(crate) fn new(entity_type: EntityType, path: &[&str], tags: Vec<String>) -> Option<Self> {
        (!tags.is_empty())
            .then(|| Self { schema_entity: Entity { entity_path: path.concat(), entity_type }, tags })
    }

    /// Whether the entity has a tag. `*` stands for any.
    #[must_use]
    pub fn has(&self, tag: &str) -> bool {
        tag == "*" || self.tags.iter().any(|own| own == tag)
    }
}

/// The tags among the properties of a record or field.
pub(crate) fn in_json(properties: &Map<String, Value>) -> Vec<String> {
    let tags = properties.get(PROPERTY).and_then(Value::as_array).into_iter().flatten();
    tags.filter_map(Value::as_str).map(str::to_owned).collect()
}

impl Entity {
    /// The path without the dot with which it may begin.
    pub(crate) fn path(&self) -> &str {
        self.entity_path.strip_prefix('.').unwrap_or(&self.entity_path)
    }

    /// The path of the record and the name of the field, if this is a field.
    pub(crate) fn parts(&self) -> (&str, Option<&str>) {
        match self.entity_type {
            EntityType::Record => (self.path(), None),
            EntityType::Field => {
                let (record, field) = self.path().rsplit_once('.').unwrap_or(("", self.path()));
                (record, Some(field))
            }
        }
    }
}

impl TagChanges<'_> {
    /// Whether there is nothing to change.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.added.is_empty() && self.removed.is_empty()
    }

    /// Gives `edit` each entity with a function that changes its tags. `edit` returns `None` if the schema does not have it.
    pub(crate) fn apply(
        &self,
        mut edit: impl FnMut(&Entity, &dyn Fn(&mut Vec<String>)) -> Option<()>,
    ) -> Result<(), SchemaError> {
        let mut apply = |entity: &Entity, change: &dyn Fn(&mut Vec<String>)| {
            let path = &entity.entity_path;
            edit(entity, change)
                .ok_or_else(|| SchemaError::new(format!("No matching path '{path}' found in the schema")))
        };
        for EntityTags { schema_entity, tags } in self.added {
            apply(schema_entity, &|own| {
                for tag in tags {
                    if !own.contains(tag) {
                        own.push(tag.clone());
                    }
                }
            })?;
        }
        for EntityTags { schema_entity, tags } in self.removed {
            apply(schema_entity, &|own| own.retain(|tag| !tags.contains(tag)))?;
        }
        Ok(())
    }

    /// Changes the tags in a schema that is written as JSON. `find` returns the object of an entity.
    pub(crate) fn apply_to_json(
        &self,
        schema: &mut Value,
        find: impl for<'v> Fn(&'v mut Value, &Entity) -> Option<&'v mut Value>,
    ) -> Result<(), SchemaError> {
        self.apply(|entity, change| {
            let properties = find(schema, entity)?.as_object_mut()?;
            let mut tags = in_json(properties);
            change(&mut tags);
            if tags.is_empty() {
                properties.shift_remove(PROPERTY);
            } else {
                properties.insert(PROPERTY.to_owned(), tags.into());
            }
            Some(())
        })
    }
}
