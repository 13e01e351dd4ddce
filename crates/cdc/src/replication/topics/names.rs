//! The topic of each table, and the declaration with which SQL reads it.

use crate::replication::index::{self, Description};
use crate::replication::shape::{Catalog, Column, Name, Shape};
use postgres::quoting::joined;
use postgres::values::sql_type;
use sql::{Hidden, Start, types};
use std::collections::{BTreeMap, HashMap};
use std::fmt::Write as _;
use worker_base::cluster::Offsets;

/// Kafka's limit.
const NAME_BYTES_MAX: usize = 249;

/// A table that has a topic, which its partitions share.
#[derive(Clone)]
pub(super) struct Owner {
    /// It has a key only if all partitions have that key.
    pub(super) shape: Shape,
    /// Whether all its events have keys, so that the topic can be compacted.
    pub(super) has_keys: bool,
}

impl Owner {
    /// Whether the events of a partition need its name in their keys.
    pub(super) const fn scopes(&self, partition: &Shape) -> bool {
        self.shape.key.is_empty() && !partition.key.is_empty()
    }
}

/// By their topics.
pub(super) fn owners(prefix: &str, catalog: &Catalog) -> BTreeMap<String, Owner> {
    let (mut all, mut leaves) = (BTreeMap::new(), BTreeMap::<_, Vec<&Shape>>::new());
    for shape in catalog.values() {
        leaves.entry(shape.root()).or_default().extend(shape.is_leaf().then_some(shape));
    }
    for (name, leaves) in leaves {
        let Some(mut shape) = catalog.get(name).or(leaves.first().copied()).cloned() else { continue };
        let has_keys =
            leaves.iter().all(|leaf| !leaf.key.is_empty()) && !(leaves.is_empty() && shape.key.is_empty());
        if leaves.iter().any(|leaf| leaf.key != shape.key) {
            shape.key.clear();
        }
        all.insert(topic(prefix, name), Owner { shape, has_keys });
    }
    all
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
    for table in catalog.values().map(Shape::root) {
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

/// The value of a topic's record in the index. `starts` are the offsets from which its events fit the shape.
pub(super) fn description(topic: &str, shape: &Shape, starts: &Offsets, caveat: Option<String>) -> String {
    let column = |own: &Column| {
        let sql_type = types::name(&sql_type(shape.base_type(own).0));
        index::Column { name: own.name.clone(), r#type: own.type_name.clone(), sql_type }
    };
    // SQL cannot read a column with the name of a hidden one. Without a primary key, it follows the keys of the records.
    let is_visible = |name: &String| Hidden::named(name).is_none();
    let (columns, key) = (
        Vec::from_iter(shape.stored().map(column)),
        if shape.key.iter().all(is_visible) { shape.key.clone() } else { Vec::new() },
    );
    let elements = columns.iter().filter(|column| is_visible(&column.name));
    let elements = elements.map(|column| format!("{} {}", types::quote(&column.name), column.sql_type));
    let quoted = joined(key.iter().map(|name| types::quote(name)), ", ");
    let elements = joined(
        elements.chain((!key.is_empty()).then(|| format!("PRIMARY KEY ({quoted}) NOT ENFORCED"))),
        ", ",
    );
    let start = Start::Offsets(starts.clone()).options();
    let declaration = format!(
        "CREATE TABLE {} ({elements}) WITH ('connector' = 'kafka', 'format' = 'debezium-json'{start})",
        types::quote(topic)
    );
    let Name(schema, table) = shape.name.clone();
    serde_json::json!(Description { schema, table, columns, key, declaration, caveat }).to_string()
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
