//! A table as PostgreSQL's catalog describes it. Destinations store the shapes that their rows have.

use postgres::quoting::quote;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;

pub(super) type Catalog = BTreeMap<Name, Shape>;

/// A schema and a table.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Name(pub(super) String, pub(super) String);

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Shape {
    pub(super) oid: u32,
    pub(super) name: Name,
    /// It changes with each rewrite and `TRUNCATE`.
    pub(super) file: u32,
    pub(super) columns: Vec<Column>,
    /// The highest number that a column has had.
    pub(super) last_column: i16,
    /// The columns of its replica identity index, or else of its primary key.
    pub(super) key: Vec<String>,
    /// The constraint that has that index.
    pub(super) key_constraint: Option<String>,
    /// Whether its updates and deletions can be published.
    pub(super) has_identity: bool,
    /// The partitioned tables above it, from its parent to its root.
    pub(super) ancestors: Vec<Name>,
    /// `FOR VALUES …` of a partition.
    pub(super) bound: Option<String>,
    /// The same for each ancestor but the root.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) ancestor_bounds: Vec<Option<String>>,
    /// What follows `PARTITION BY`.
    pub(super) partition_key: Option<String>,
    /// Its memberships in the publications of insertions and of updates. Changes may be missing between two memberships.
    /// One with a row filter or a column list does not count.
    pub(super) published: [Option<String>; 2],
    pub(super) is_owned: bool,
    pub(super) is_readable: bool,
    /// Why it cannot be replicated.
    pub(super) unsupported: Option<String>,
    /// Whether triggers or rules fire in a replica.
    pub(super) has_triggers: bool,
    /// The types that its columns need, each after its parts.
    pub(super) types: Vec<UserType>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Column {
    pub(super) number: i16,
    pub(super) name: String,
    pub(super) type_oid: u32,
    /// As SQL, with its length or precision.
    pub(super) type_name: String,
    /// As SQL, unless it is that of its type.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) collation: Option<String>,
    /// Creates that collation if it is missing, unless it is built in.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) collation_definition: Option<String>,
    /// The transaction that has last altered it.
    pub(super) version: String,
    /// Whether it was added with a default, which existing rows got without a rewrite.
    pub(super) has_missing: bool,
    /// The expression of a generated column.
    pub(super) generated: Option<String>,
    pub(super) is_virtual: bool,
    pub(super) is_required: bool,
    pub(super) has_default: bool,
    /// `GENERATED ALWAYS AS IDENTITY`.
    pub(super) is_always: bool,
}

/// A type that is not built in. Its texts are SQL.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct UserType {
    pub(super) oid: u32,
    pub(super) name: String,
    pub(super) schema: String,
    /// The types that it is made of.
    pub(super) parts: Vec<u32>,
    /// The type below a domain.
    pub(super) base: Option<(u32, String)>,
    /// `None` if PostgreSQL creates it with another type, or with a table.
    pub(super) definition: Option<String>,
    /// The oids and labels of an enum, in their order.
    pub(super) labels: Vec<(u32, String)>,
    /// Their oids, and the transactions that have last altered them. A label can be renamed and renamed back.
    pub(super) label_versions: Vec<(u32, String)>,
    /// The attributes of a composite type.
    pub(super) fields: Option<String>,
    /// The highest number that one of those has had.
    pub(super) last_field: Option<i16>,
    /// The operator `=`, if it has one of its own.
    pub(super) equality: Option<String>,
}

impl Name {
    pub(super) fn quoted(&self) -> String {
        format!("{}.{}", quote(&self.0), quote(&self.1))
    }

    /// The pattern that matches only this table, as one word of a shell.
    pub(super) fn as_argument(&self) -> String {
        let half = |name: &String| {
            if name.chars().all(|c| c.is_alphanumeric() || c == '_') { name.clone() } else { quote(name) }
        };
        format!("'{}'", format!("{}.{}", half(&self.0), half(&self.1)).replace('\'', r"'\''"))
    }
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.0, self.1)
    }
}

impl Shape {
    /// Whether it has rows of its own.
    pub(super) const fn is_leaf(&self) -> bool {
        self.partition_key.is_none()
    }

    /// Its name for statements that read or delete its rows, but not those of the tables that inherit from it.
    pub(super) fn relation(&self) -> String {
        format!("{}{}", if self.is_leaf() { "ONLY " } else { "" }, self.name.quoted())
    }

    pub(super) fn root(&self) -> &Name {
        self.ancestors.last().unwrap_or(&self.name)
    }

    /// Where the columns of its key are in the changes of a relation. `None` if those do not identify their rows in that way.
    pub(super) fn key_in(&self, relation: &postgres::pgoutput::Relation) -> Option<Vec<usize>> {
        let identity = relation.columns.iter().filter(|column| column.is_key() && !relation.is_full).count();
        let place = |name: &String| {
            let type_oid = self.column(name)?.type_oid;
            relation.columns.iter().position(|own| {
                *own.name == **name && own.type_id == type_oid && (identity == 0 || own.is_key())
            })
        };
        self.key
            .iter()
            .map(place)
            .collect::<Option<_>>()
            .filter(|_| identity == 0 || identity == self.key.len())
    }

    pub(super) fn column(&self, name: &str) -> Option<&Column> {
        self.columns.iter().find(|column| column.name == name)
    }

    /// The columns whose values are replicated.
    pub(super) fn stored(&self) -> impl Iterator<Item = &Column> {
        self.columns.iter().filter(|column| column.generated.is_none())
    }

    /// The type of a column below all domains, and its operator `=`.
    pub(super) fn base_type<'a>(&'a self, column: &'a Column) -> (&'a str, &'a str) {
        let (mut oid, mut name) = (column.type_oid, &column.type_name);
        loop {
            match self.types.iter().find(|own| own.oid == oid) {
                Some(UserType { base: Some(base), .. }) => (oid, name) = (base.0, &base.1),
                own => return (name, own.and_then(|own| own.equality.as_deref()).unwrap_or("=")),
            }
        }
    }
}
