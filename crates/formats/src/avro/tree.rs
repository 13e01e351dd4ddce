//! The tree into which a schema is parsed. Types are numbered, so that a type can refer to itself.

use std::collections::{HashMap, HashSet};

use serde_json::{Map, Value};

/// The place of a type in a [`Tree`].
pub(super) type TypeId = usize;

/// A schema with all types that it uses.
#[derive(Debug, Clone)]
pub(super) struct Tree {
    /// First the primitive types without properties, in the order of [`Primitive`].
    pub(super) types: Vec<Type>,
    pub(super) root: TypeId,
    /// The types that references define, and that the stored text therefore only names.
    pub(super) referenced: HashSet<TypeId>,
}

#[derive(Debug, Clone)]
pub(super) struct Type {
    pub(super) shape: Shape,
    /// What the schema says beyond Avro's own attributes.
    pub(super) properties: Map<String, Value>,
}

#[derive(Debug, Clone)]
pub(super) enum Shape {
    Primitive(Primitive),
    Array(TypeId),
    Map(TypeId),
    Union(Union),
    Fixed(Fixed),
    Enum(Enum),
    Record(Record),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Primitive {
    Null,
    Boolean,
    Int,
    Long,
    Float,
    Double,
    Bytes,
    String,
}

#[derive(Debug, Clone)]
pub(super) struct Union {
    pub(super) branches: Vec<TypeId>,
    /// Positions of the branches by [`Tree::name`].
    pub(super) positions: HashMap<String, usize>,
}

#[derive(Debug, Clone)]
pub(super) struct Fixed {
    pub(super) named: Named,
    pub(super) size: usize,
}

#[derive(Debug, Clone)]
pub(super) struct Enum {
    pub(super) named: Named,
    pub(super) symbols: Vec<String>,
    pub(super) positions: HashMap<String, usize>,
    pub(super) default: Option<String>,
}

#[derive(Debug, Clone)]
pub(super) struct Record {
    pub(super) named: Named,
    /// The schema says `error` instead of `record`.
    pub(super) error: bool,
    pub(super) fields: Vec<Field>,
    pub(super) positions: HashMap<String, usize>,
}

#[derive(Debug, Clone)]
pub(super) struct Field {
    pub(super) name: String,
    pub(super) kind: TypeId,
    pub(super) doc: Option<String>,
    pub(super) default: Option<Value>,
    pub(super) order: Order,
    pub(super) aliases: Vec<String>,
    pub(super) properties: Map<String, Value>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Order {
    Ascending,
    Descending,
    Ignore,
}

/// What records, enums and fixed types have in common.
#[derive(Debug, Clone)]
pub(super) struct Named {
    pub(super) name: Name,
    pub(super) doc: Option<String>,
    pub(super) aliases: Vec<Name>,
}

/// A name with its namespace.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct Name {
    full: String,
    /// Where the name without the namespace begins.
    simple: usize,
}

impl Tree {
    /// The name by which a union refers to the type.
    pub(super) fn name(&self, id: TypeId) -> &str {
        self.types[id].shape.name()
    }

    /// The type for a message.
    pub(super) fn described(&self, id: TypeId) -> String {
        const BRANCHES: usize = 10;
        let Shape::Union(union) = self.shape(id) else { return self.name(id).to_owned() };
        let names: Vec<&str> =
            union.branches.iter().take(BRANCHES).map(|branch| self.name(*branch)).collect();
        format!("[{}{}]", names.join(", "), if union.branches.len() > BRANCHES { ", …" } else { "" })
    }

    pub(super) fn shape(&self, id: TypeId) -> &Shape {
        &self.types[id].shape
    }
}

impl Shape {
    pub(super) fn name(&self) -> &str {
        match self {
            Self::Primitive(primitive) => primitive.name(),
            Self::Array(_) => "array",
            Self::Map(_) => "map",
            Self::Union(_) => "union",
            Self::Fixed(fixed) => fixed.named.name.full(),
            Self::Enum(symbols) => symbols.named.name.full(),
            Self::Record(record) => record.named.name.full(),
        }
    }

    /// The word of the specification for this kind of type.
    pub(super) fn kind(&self) -> &'static str {
        match self {
            Self::Primitive(primitive) => primitive.name(),
            Self::Array(_) => "array",
            Self::Map(_) => "map",
            Self::Union(_) => "union",
            Self::Fixed(_) => "fixed",
            Self::Enum(_) => "enum",
            Self::Record(_) => "record",
        }
    }

    pub(super) fn named(&self) -> Option<&Named> {
        match self {
            Self::Fixed(Fixed { named, .. })
            | Self::Enum(Enum { named, .. })
            | Self::Record(Record { named, .. }) => Some(named),
            Self::Primitive(_) | Self::Array(_) | Self::Map(_) | Self::Union(_) => None,
        }
    }
}

impl Primitive {
    pub(super) const ALL: [Self; 8] = [
        Self::Null,
        Self::Boolean,
        Self::Int,
        Self::Long,
        Self::Float,
        Self::Double,
        Self::Bytes,
        Self::String,
    ];

    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Null => "null",
            Self::Boolean => "boolean",
            Self::Int => "int",
            Self::Long => "long",
            Self::Float => "float",
            Self::Double => "double",
            Self::Bytes => "bytes",
            Self::String => "string",
        }
    }

    pub(super) fn named(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|primitive| primitive.name() == name)
    }

    /// The types of writers whose data a reader with this type accepts.
    pub(super) fn reads(self, writer: Self) -> bool {
        match self {
            Self::Null | Self::Boolean | Self::Int => self == writer,
            Self::Long => matches!(writer, Self::Int | Self::Long),
            Self::Float => matches!(writer, Self::Int | Self::Long | Self::Float),
            Self::Double => matches!(writer, Self::Int | Self::Long | Self::Float | Self::Double),
            Self::Bytes | Self::String => matches!(writer, Self::Bytes | Self::String),
        }
    }
}

impl Order {
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Ascending => "ascending",
            Self::Descending => "descending",
            Self::Ignore => "ignore",
        }
    }
}

impl Name {
    /// A name that contains dots brings its own namespace.
    pub(super) fn new(name: &str, space: &str) -> Self {
        match name.rsplit_once('.') {
            Some(("", simple)) => Self { full: simple.to_owned(), simple: 0 },
            Some((space, _)) => Self { full: name.to_owned(), simple: space.len() + 1 },
            None if space.is_empty() => Self { full: name.to_owned(), simple: 0 },
            None => Self { full: format!("{space}.{name}"), simple: space.len() + 1 },
        }
    }

    pub(super) fn full(&self) -> &str {
        &self.full
    }

    pub(super) fn simple(&self) -> &str {
        &self.full[self.simple..]
    }

    /// The namespace, or an empty string.
    pub(super) fn space(&self) -> &str {
        &self.full[..self.simple.saturating_sub(1)]
    }

    /// How a type in the namespace `space` refers to this one.
    pub(super) fn within(&self, space: &str) -> &str {
        let taken = Primitive::named(self.simple()).is_some()
            || ["record", "enum", "array", "map", "union", "fixed"].contains(&self.simple());
        if self.space() == space && !taken { self.simple() } else { self.full() }
    }
}
