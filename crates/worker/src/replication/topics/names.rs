//! The topic of each table, and the declaration with which SQL reads it.

use crate::cluster::Cluster;
use crate::connector::postgres::quoting::joined;
use crate::connector::postgres::values::sql_type;
use crate::replication::shape::{Catalog, Name, Shape};
use crate::source::{Extent, Reader as _, Topic};
use crate::stop::Stop;
use client::ErrorCode;
use sql::types;
use std::collections::HashMap;
use std::fmt::Write as _;

/// Kafka's limit.
const NAME_BYTES_MAX: usize = 249;

/// The compacted topic that describes the others.
pub(super) fn index_topic(prefix: &str) -> String {
    format!("{prefix}._tables")
}

/// The table whose topic has the rows of another: its root, unless that has another key.
pub(super) fn owner<'a>(shape: &'a Shape, catalog: &'a Catalog) -> &'a Shape {
    catalog.get(shape.root()).filter(|root| root.key == shape.key).unwrap_or(shape)
}

pub(super) fn topic(prefix: &str, Name(schema, table): &Name) -> String {
    let mut name = prefix.to_owned();
    for part in [schema, table] {
        name.push('.');
        for character in part.chars() {
            match character {
                _ if character.is_ascii_alphanumeric() || character == '-' => name.push(character),
                _ if character.is_ascii() => name.push('_'),
                _ => drop(write!(name, "_u{:04x}", u32::from(character))),
            }
        }
    }
    name
}

/// Fails if two tables would share a topic. Kafka also takes `.` and `_` for the same.
pub(in crate::replication) fn check_names(prefix: &str, catalog: &Catalog) -> Result<(), String> {
    const REMEDY: &str = "rename it, or add it to 'tables.exclude'";
    let mut seen = HashMap::new();
    for table in catalog.values().map(|shape| &owner(shape, catalog).name) {
        let name = topic(prefix, table);
        if name.len() > NAME_BYTES_MAX {
            return Err(format!(
                "the topic name of {table} would have more than {NAME_BYTES_MAX} characters: {REMEDY}"
            ));
        } else if let Some(other) = seen.insert(name.replace('.', "_"), table).filter(|other| *other != table)
        {
            return Err(format!(
                "the topic {name} of {} collides with that of {}: {REMEDY}",
                table.quoted(),
                other.quoted()
            ));
        }
    }
    Ok(())
}

/// The value of a table's record in the [index](index_topic).
pub(super) fn description(topic: &str, shape: &Shape) -> String {
    let column = |own: &crate::replication::shape::Column| {
        format!("{} {}", types::quote(&own.name), types::name(&sql_type(shape.base_type(own).0)))
    };
    let key = (!shape.key.is_empty()).then(|| {
        format!(
            "PRIMARY KEY ({}) NOT ENFORCED",
            joined(shape.key.iter().map(|name| types::quote(name)), ", ")
        )
    });
    let elements = joined(shape.stored().map(column).chain(key), ", ");
    let declaration = format!(
        "CREATE TABLE {} ({elements}) WITH ('connector' = 'kafka', 'format' = 'debezium-json')",
        types::quote(topic)
    );
    let columns = Vec::from_iter(
        shape.stored().map(|own| serde_json::json!({ "name": own.name, "type": own.type_name })),
    );
    let Name(schema, table) = &shape.name;
    serde_json::json!({ "schema": schema, "table": table, "columns": columns, "key": shape.key, "declaration": declaration }).to_string()
}

/// That of a topic which a replication has written.
pub(crate) fn declaration(cluster: &Cluster, topic: &str) -> Result<Option<String>, Stop> {
    let Some(index) = topic.rsplitn(3, '.').nth(2).map(index_topic) else { return Ok(None) };
    if cluster.describe(&index).is_err_and(|error| error.code() == ErrorCode::TopicAuthorizationFailed)
        || cluster.find(topic)?.is_none()
    {
        return Ok(None);
    }
    let (mut records, mut latest) =
        (Topic::open(cluster, &index, Extent { catches_up: true, ..Extent::default() })?, None);
    while let Some(batch) = records.as_mut().map_or(Ok(None), Topic::next)? {
        latest = batch.into_iter().rfind(|record| record.key.as_deref() == Some(topic.as_bytes())).or(latest);
    }
    let value = latest.and_then(|record| serde_json::from_slice::<serde_json::Value>(&record.value?).ok());
    Ok(value.and_then(|json| Some(json["declaration"].as_str()?.to_owned())))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_escaped_and_collisions_name_both_tables() {
        let name = |schema: &str, table: &str| Name(schema.into(), table.into());
        assert_eq!(topic("a.b", &name("my app", "Größe.x")), "a.b.my_app.Gr_u00f6_u00dfe_x");
        for pair in [[name("s", "a b"), name("s", "a_b")], [name("a_b", "c"), name("a", "b_c")]] {
            let catalog = pair.clone().map(|name| (name.clone(), Shape { name, ..Shape::default() })).into();
            let message = check_names("p", &catalog).unwrap_err();
            assert!(pair.iter().all(|name| message.contains(&name.quoted())), "{message}");
        }
    }
}
