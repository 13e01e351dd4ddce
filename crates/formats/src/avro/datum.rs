//! Reads Avro records as typed values, by the specification's rules for schema resolution.
//!
//! Fields get the names that the reader's schema has for them, and its defaults fill in for missing ones. Fields that the
//! reader lacks stay, and numbers keep the writer's type: the caller selects and promotes them. Beyond the specification,
//! the writer's aliases count too, so that a reader with an older schema follows a renamed field.

use super::decode::Input;
use super::row::scalar_type;
use super::tree::{Field, Primitive, Record, Shape, Tree, TypeId};
use super::{Misfit, encode, nests};
use crate::digits::Digits;
use crate::row::RowType;
use crate::schema::{DEPTH_MAX, RecordError};
use std::collections::HashSet;

/// A value of a record. A union is its branch.
#[derive(Clone, Debug, Default, PartialEq)]
#[non_exhaustive]
pub enum Datum<'a> {
    /// Null.
    #[default]
    Null,
    /// A boolean.
    Boolean(bool),
    /// An int or a long.
    Long(i64),
    /// A float.
    Float(f32),
    /// A double.
    Double(f64),
    /// A string, or the symbol of an enum.
    Text(&'a str),
    /// Bytes or a fixed.
    Bytes(&'a [u8]),
    /// The digits of a decimal.
    Decimal(String),
    /// Days since 1970.
    Date(i64),
    /// Ticks since 1970, and the ticks per second.
    Timestamp(i64, i64),
    /// The same for a type that a row has as a number: `time-micros`, or a timestamp with nanoseconds.
    Ticks(i64, i64),
    /// An array.
    List(Vec<Self>),
    /// A record or a map.
    Members(Vec<(&'a str, Self)>),
}

/// Reads the records of one writer's schema.
#[derive(Debug)]
pub struct Resolver {
    /// The writer's types, with the reader's names for fields and symbols.
    tree: Tree,
    /// The logical type of each type that is not nested.
    scalars: Vec<RowType>,
    decimals: Vec<Option<super::decimal::Decimal>>,
    /// For each record type, the fields that only the reader has.
    defaults: Vec<Vec<Missing>>,
    reader: Option<Box<Self>>,
}

#[derive(Clone, Debug)]
struct Missing {
    name: String,
    /// Its type in the reader's schema.
    kind: TypeId,
    /// Its default, in the binary encoding.
    data: Vec<u8>,
}

impl Resolver {
    /// Without a reader's schema, records are read as they were written.
    pub(super) fn new(writer: &Tree, reader: Option<&Tree>) -> Self {
        let (tree, ids) = (writer, 0..writer.types.len());
        let mut resolver = Self {
            tree: tree.clone(),
            scalars: ids.clone().map(|id| scalar_type(tree, id)).collect(),
            defaults: vec![Vec::new(); ids.len()],
            decimals: ids.map(|id| super::decimal::Decimal::of(tree, id)).collect(),
            reader: reader.map(|reader| Box::new(Self::new(reader, None))),
        };
        let Some(reader) = reader else { return resolver };
        let (mut open, mut seen) = (vec![(tree.root, reader.root)], HashSet::new());
        while let Some((written, read)) = open.pop() {
            if seen.insert(written) {
                open.extend(resolver.resolve(written, reader, read));
            }
        }
        resolver
    }

    /// The type of the written fields, under their resolved names.
    #[must_use]
    pub fn row_type(&self) -> RowType {
        super::row::row_type(&self.tree, self.tree.root, &mut crate::row::Budget::new())
    }

    /// Reads exactly one record.
    ///
    /// # Errors
    /// If the data does not fit the writer's schema.
    pub fn read<'a>(&'a self, data: &'a [u8]) -> Result<Datum<'a>, RecordError> {
        let mut input = Input::new(&self.tree, data);
        let datum = self.datum(&mut input, self.tree.root, 0)?;
        input.finish(datum)
    }

    /// Resolves one type, and returns the pairs of types inside it.
    fn resolve(&mut self, written: TypeId, reader: &Tree, read: TypeId) -> Vec<(TypeId, TypeId)> {
        if let Shape::Union(union) = self.tree.shape(written) {
            return union.branches.iter().map(|branch| (*branch, read)).collect();
        }
        let read = branch_for(self.tree.shape(written), reader, read);
        match (&mut self.tree.types[written].shape, reader.shape(read)) {
            (Shape::Array(own), Shape::Array(other)) | (Shape::Map(own), Shape::Map(other)) => {
                vec![(*own, *other)]
            }
            (Shape::Enum(own), Shape::Enum(other)) => {
                let unknown = own.symbols.iter_mut().filter(|symbol| !other.positions.contains_key(*symbol));
                unknown
                    .zip(other.default.iter().cycle())
                    .for_each(|(symbol, default)| symbol.clone_from(default));
                Vec::new()
            }
            (Shape::Record(own), Shape::Record(other)) => {
                let mut inner = Vec::new();
                for (index, field) in other.fields.iter().enumerate() {
                    let aliases = field.aliases.iter().filter(|alias| !other.positions.contains_key(*alias));
                    let named =
                        [&field.name].into_iter().chain(aliases).find_map(|name| own.positions.get(name));
                    let is_renamed = |written: &Field| {
                        written.aliases.contains(&field.name) && !other.positions.contains_key(&written.name)
                    };
                    match named.copied().or_else(|| own.fields.iter().position(is_renamed)) {
                        Some(at) => {
                            own.fields[at].name.clone_from(&field.name);
                            inner.push((own.fields[at].kind, field.kind));
                        }
                        None => self.defaults[written].extend(default_of(reader, other, index)),
                    }
                }
                inner
            }
            _ => Vec::new(),
        }
    }

    fn datum<'a>(&'a self, input: &mut Input<'a>, id: TypeId, depth: usize) -> Result<Datum<'a>, Misfit> {
        let shape = self.tree.shape(id);
        let depth = depth + usize::from(nests(shape));
        if depth > DEPTH_MAX {
            return Err(Misfit::new(format!("the record is nested more than {DEPTH_MAX} levels deep")));
        }
        Ok(match shape {
            Shape::Primitive(primitive) => self.primitive(input, id, *primitive)?,
            Shape::Fixed(fixed) => self.binary(id, input.fixed(fixed.size)?),
            Shape::Enum(own) => Datum::Text(&own.symbols[input.position(own.symbols.len(), "symbols")?]),
            Shape::Union(union) => {
                let branch = union.branches[input.position(union.branches.len(), "types")?];
                return self.datum(input, branch, depth);
            }
            Shape::Array(item) => {
                let mut items = Vec::new();
                input.blocks(|input| self.datum(input, *item, depth).map(|item| items.push(item)))?;
                Datum::List(items)
            }
            Shape::Map(value) => {
                let mut entries = Vec::new();
                input.blocks(|input| {
                    entries.push((input.string()?, self.datum(input, *value, depth)?));
                    Ok(())
                })?;
                Datum::Members(entries)
            }
            Shape::Record(record) => {
                let mut members = Vec::with_capacity(record.fields.len() + self.defaults[id].len());
                if record.fields.is_empty() {
                    input.count_empty()?;
                }
                for field in &record.fields {
                    let value =
                        self.datum(input, field.kind, depth).map_err(|misfit| misfit.at(&field.name))?;
                    members.push((field.name.as_str(), value));
                }
                for (Missing { name, kind, data }, reader) in
                    self.defaults[id].iter().zip(self.reader.iter().cycle())
                {
                    members.push((name, reader.datum(&mut Input::new(&reader.tree, data), *kind, depth)?));
                }
                Datum::Members(members)
            }
        })
    }

    fn primitive<'a>(
        &self,
        input: &mut Input<'a>,
        id: TypeId,
        primitive: Primitive,
    ) -> Result<Datum<'a>, Misfit> {
        Ok(match (primitive, &self.scalars[id]) {
            (Primitive::Null, _) => input.count_empty().map(|()| Datum::Null)?,
            (Primitive::Boolean, _) => Datum::Boolean(input.boolean()?),
            (Primitive::Int, RowType::Date) => Datum::Date(input.int()?.into()),
            (Primitive::Int, _) => Datum::Long(input.int()?.into()),
            (Primitive::Long, RowType::Timestamp { is_micros, .. }) => {
                Datum::Timestamp(input.long()?, if *is_micros { 1_000_000 } else { 1_000 })
            }
            (Primitive::Long, _) => {
                match self.tree.types[id].properties.get("logicalType").and_then(|name| name.as_str()) {
                    Some("time-micros") => Datum::Ticks(input.long()?, 1_000_000),
                    Some("timestamp-nanos" | "local-timestamp-nanos") => {
                        Datum::Ticks(input.long()?, 1_000_000_000)
                    }
                    Some(_) | None => Datum::Long(input.long()?),
                }
            }
            (Primitive::Float, _) => Datum::Float(f32::from_le_bytes(input.array_of()?)),
            (Primitive::Double, _) => Datum::Double(f64::from_le_bytes(input.array_of()?)),
            (Primitive::Bytes, _) => self.binary(id, input.bytes()?),
            (Primitive::String, _) => Datum::Text(input.string()?),
        })
    }

    fn binary<'a>(&self, id: TypeId, bytes: &'a [u8]) -> Datum<'a> {
        self.decimals[id]
            .and_then(|decimal| decimal.decode(bytes))
            .map_or(Datum::Bytes(bytes), Datum::Decimal)
    }
}

/// The reader's type for a written one: in a union, the branch with its name or an alias for it.
fn branch_for(written: &Shape, reader: &Tree, read: TypeId) -> TypeId {
    let Shape::Union(union) = reader.shape(read) else { return read };
    let is_alike = |branch: &&TypeId| {
        let names = written.named().zip(reader.shape(**branch).named());
        names.is_some_and(|(own, other)| {
            own.name.simple() == other.name.simple() || other.aliases.contains(&own.name)
        })
    };
    let exact = union.positions.get(written.name()).map(|at| &union.branches[*at]);
    exact.or_else(|| union.branches.iter().find(is_alike)).copied().unwrap_or(read)
}

/// The encoder fills in a default, so this encodes an empty object as a record with only that field.
fn default_of(tree: &Tree, record: &Record, index: usize) -> Option<Missing> {
    let field = &record.fields[index];
    field.default.as_ref().filter(|default| !default.is_null())?;
    let only =
        Record { fields: vec![field.clone()], positions: [(field.name.clone(), 0)].into(), ..record.clone() };
    let mut tree = Tree { root: tree.types.len(), ..tree.clone() };
    tree.types.push(super::tree::Type { shape: Shape::Record(only), properties: serde_json::Map::new() });
    let data = encode::encode(&tree, &serde_json::json!({}), &Digits::default()).ok()?;
    Some(Missing { name: field.name.clone(), kind: field.kind, data })
}

impl Datum<'_> {
    /// The value in a [row](crate::row). A time outside the years 1 to 9999 stays a number.
    #[must_use]
    pub fn to_json(&self) -> String {
        use base64::Engine as _;
        let quoted = |text: &str| serde_json::Value::from(text).to_string();
        let time = crate::protobuf::timestamp;
        match self {
            Self::Null => "null".to_owned(),
            Self::Boolean(value) => value.to_string(),
            Self::Long(number) | Self::Ticks(number, _) => number.to_string(),
            Self::Float(number) => super::decode::decimal(super::logical::widened(*number)).to_string(),
            Self::Double(number) => super::decode::decimal(*number).to_string(),
            Self::Text(text) => quoted(text),
            Self::Bytes(bytes) => quoted(&base64::prelude::BASE64_STANDARD.encode(bytes)),
            Self::Decimal(digits) => digits.clone(),
            Self::Date(days) => time(days * 86_400, 0)
                .and_then(|time| Some(quoted(time.split_once('T')?.0)))
                .unwrap_or_else(|| days.to_string()),
            Self::Timestamp(ticks, rate) => {
                time(ticks.div_euclid(*rate), ticks.rem_euclid(*rate) * (1_000_000_000 / rate))
                    .map_or_else(|| ticks.to_string(), |time| quoted(&time))
            }
            Self::List(items) => {
                format!("[{}]", items.iter().map(Self::to_json).collect::<Vec<_>>().join(","))
            }
            Self::Members(members) => {
                let members =
                    members.iter().map(|(name, value)| format!("{}:{}", quoted(name), value.to_json()));
                format!("{{{}}}", members.collect::<Vec<_>>().join(","))
            }
        }
    }
}
