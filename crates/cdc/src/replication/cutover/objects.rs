//! Compares what two databases have around their tables: types, defaults, constraints, indexes, triggers, rules, policies and sequences.
//!
//! PostgreSQL does not record what a function or an application uses, so every other object of their schemas has to exist too.

use crate::replication::catalog;
use crate::replication::database::Database;
use crate::replication::halt::Halt;
use crate::replication::shape::Catalog;
use serde::Deserialize;
use std::collections::BTreeMap;

/// It continues a `WITH` that has the oids of the tables as `chosen`, and those of the schemas to list as `scope`.
const OBJECTS: &str = include_str!("objects.sql");
const ALL_SCHEMAS: &str =
    "SELECT oid FROM pg_namespace WHERE nspname !~ '^(pg_|information_schema$|_ottla(_guard)?$)'";
/// A schema whose tables are all left out belongs to another application.
const IS_OWN_SCHEMA: &str = "oid NOT IN (SELECT relnamespace FROM pg_class WHERE relkind IN ('r', 'p') \
    EXCEPT SELECT relnamespace FROM pg_class JOIN chosen ON id = oid)";
/// The rank of the objects that are only looked up by their names.
const BY_NAME: u8 = 0;
/// From this rank on, an object says that the materialized view with its name has no rows.
const UNPOPULATED: u8 = 100;
/// The temporary table on which a target prints an object of the source.
const STAND_IN: &str = "SELECT 'pg_temp._ottla'::regclass::oid";

/// By rank, owner and name, which is an order in which they can be created.
type Objects = BTreeMap<(u8, String, String), Object>;

/// A row of [`OBJECTS`].
#[derive(Deserialize)]
struct Object {
    rank: u8,
    /// The table or the domain that has it, or else the object itself.
    owner: String,
    name: String,
    /// The statement that creates it has the owner between these.
    before: String,
    after: String,
    /// `None` if creating it replaces another definition.
    removal: Option<String>,
    /// Whether a target that has it alone gives the same results.
    is_harmless: bool,
    /// Whether a table uses it directly. Only then does a statement create it.
    is_needed: bool,
    /// The statement that creates the stand-in for its owner, and the name of that.
    stand_in: Option<(String, String)>,
    sequence: Option<String>,
}

pub(super) struct Sequence {
    pub(super) in_source: String,
    pub(super) in_target: String,
}

/// The statements for the target, and the sequences that both have.
#[derive(Default)]
pub(super) struct Differences {
    pub(super) removals: Vec<String>,
    pub(super) additions: Vec<String>,
    pub(super) sequences: Vec<Sequence>,
    /// The kinds and names of the objects that only the source has, and that no statement here creates.
    pub(super) missing: Vec<String>,
}

impl Object {
    fn creation(&self, owner: &str) -> String {
        format!("{}{owner}{}", self.before, self.after)
    }

    fn has_definition_of(&self, other: &Self) -> bool {
        (&self.before, &self.after) == (&other.before, &other.after)
    }
}

fn read(database: &Database<'_>, chosen: &str, in_scope: &str) -> Result<Objects, Halt> {
    let all: Vec<Object> = database.json(&format!(
        "WITH RECURSIVE chosen(id) AS ({chosen}), scope AS ({ALL_SCHEMAS} AND {in_scope}), {OBJECTS}"
    ))?;
    Ok(all.into_iter().map(|own| ((own.rank, own.owner.clone(), own.name.clone()), own)).collect())
}

/// The target is in a transaction.
pub(super) fn compare(
    catalog: &Catalog,
    source: &Database<'_>,
    target: &Database<'_>,
) -> Result<Differences, Halt> {
    let chosen = catalog::named(catalog.keys());
    let (wanted, mut present) = (read(source, &chosen, IS_OWN_SCHEMA)?, read(target, &chosen, "true")?);
    present.retain(|(rank, _, name), _| {
        *rank < UNPOPULATED || wanted.contains_key(&(BY_NAME, String::new(), name.clone()))
    });
    let (mut differences, mut replaced) = (Differences::default(), Objects::new());
    for (key, object) in wanted {
        let Some(own) = present.remove(&key) else {
            match (object.rank, object.is_needed) {
                (BY_NAME, false) => differences.missing.push(object.name),
                (BY_NAME, true) | (_, false) => {}
                (_, true) => differences.additions.push(object.creation(&object.owner)),
            }
            continue;
        };
        if let Some((in_source, in_target)) = object.sequence.clone().zip(own.sequence.clone()) {
            differences.sequences.push(Sequence { in_source, in_target });
        }
        if !own.has_definition_of(&object) && !prints_as(&object, &own, target)? {
            differences.additions.push(object.creation(&object.owner));
            replaced.insert(key, own);
        }
    }
    replaced.extend(present.into_iter().filter(|(_, own)| !own.is_harmless));
    differences.removals = replaced.into_values().rev().filter_map(|own| own.removal).collect();
    Ok(differences)
}

/// Whether the target would have its own object after creating that of the source. The text of an expression depends on
/// the version of PostgreSQL, and can change when it is parsed again, as that of `IN` with `varchar` does.
fn prints_as(object: &Object, own: &Object, target: &Database<'_>) -> Result<bool, Halt> {
    let Some((statement, stand_in)) = &own.stand_in else { return Ok(false) };
    target.run("SAVEPOINT probe")?;
    let printed = match target.run(&format!("{statement}; {}", object.creation(stand_in))) {
        Err(Halt::Wait(_)) => Objects::new(),
        created => created.and_then(|()| read(target, STAND_IN, "false"))?,
    };
    target.run("ROLLBACK TO probe; RELEASE probe")?;
    let is_new = |new: &&Object| new.owner.ends_with(stand_in.trim_start_matches("pg_temp."));
    Ok(printed.values().filter(is_new).any(|new| new.has_definition_of(own)))
}
