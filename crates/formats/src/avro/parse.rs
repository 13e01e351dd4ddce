//! JSON to a [`Tree`], with the checks of Avro 1.12: what it refuses is refused, and what it accepts is accepted.

use std::collections::{HashMap, HashSet};

use serde_json::{Map, Value};

use super::tree::{
    Enum, Field, Fixed, Name, Named, Order, Primitive, Record, Shape, Tree, Type, TypeId, Union,
};
use super::{default, same, text};
use crate::schema::{Referenced, SchemaError};

/// Attributes of a schema that are not custom properties, whatever its type.
const ATTRIBUTES: [&str; 10] =
    ["doc", "fields", "items", "name", "namespace", "size", "symbols", "values", "type", "aliases"];
const FIELD_ATTRIBUTES: [&str; 6] = ["default", "doc", "name", "order", "type", "aliases"];

type Object = Map<String, Value>;

pub(super) fn parse(text: &str, references: &[Referenced], strict: bool) -> Result<Tree, SchemaError> {
    let mut parser = Parser::new();
    let mut referenced = HashSet::new();
    for reference in references {
        let id = parser.text(&reference.text).map_err(|error| SchemaError {
            message: format!("in the reference `{}`: {error}", reference.name),
            position: None,
        })?;
        referenced.insert(id);
    }
    parser.strict = strict;
    parser.defaults.clear();
    let root = parser.text(text)?;
    let checked = std::mem::take(&mut parser.defaults);
    let tree = Tree { types: parser.finish()?, root, referenced };
    if strict {
        default::check(&tree, &checked)?;
    }
    Ok(tree)
}

struct Parser {
    slots: Vec<Slot>,
    names: HashMap<String, TypeId>,
    /// Whether the names of what is parsed now have to be ASCII.
    strict: bool,
    /// The field that is being parsed, for messages.
    place: String,
    /// The records whose defaults have to be checked as soon as all types are known.
    defaults: Vec<TypeId>,
}

/// A type can be used before it is defined.
enum Slot {
    Mentioned { name: String, place: String },
    Begun { name: String },
    Done(Type),
}

impl Parser {
    fn new() -> Self {
        let simple =
            |primitive| Slot::Done(Type { shape: Shape::Primitive(primitive), properties: Map::new() });
        Self {
            slots: Primitive::ALL.into_iter().map(simple).collect(),
            names: HashMap::new(),
            strict: false,
            place: String::new(),
            defaults: Vec::new(),
        }
    }

    fn text(&mut self, text: &str) -> Result<TypeId, SchemaError> {
        self.schema(&text::parse(text)?, "")
    }

    fn finish(self) -> Result<Vec<Type>, SchemaError> {
        let done = |slot| match slot {
            Slot::Done(kind) => Ok(kind),
            Slot::Begun { name } => Err(SchemaError::new(undefined(&name, ""))),
            Slot::Mentioned { name, place } => Err(SchemaError::new(undefined(&name, &place))),
        };
        self.slots.into_iter().map(done).collect()
    }

    /// `space` is the namespace of the enclosing type.
    fn schema(&mut self, schema: &Value, space: &str) -> Result<TypeId, SchemaError> {
        if let Some(name) = schema.as_str() {
            Ok(self.find(name, space))
        } else if let Some(branches) = schema.as_array() {
            self.union(branches, space)
        } else if let Some(object) = schema.as_object() {
            self.object(object, space)
        } else {
            Err(self.error(format!("a schema is a name, an object or a list, not {}", shown(schema))))
        }
    }

    /// A name without dots is looked up in the enclosing namespace, then among the types without one. A type that is
    /// not complete is not found there: Avro 1.12 refuses that, but earlier releases wrote such schemas.
    fn find(&mut self, name: &str, space: &str) -> TypeId {
        if let Some(primitive) = Primitive::named(name) {
            return primitive as TypeId;
        }
        let full = Name::new(name, space);
        let outside = self.names.get(name).filter(|id| match self.slots[**id] {
            Slot::Mentioned { .. } => false,
            Slot::Begun { .. } => !self.strict,
            Slot::Done(_) => true,
        });
        let known =
            self.names.get(full.full()).filter(|id| !matches!(self.slots[**id], Slot::Mentioned { .. }));
        if let Some(id) = known.or(outside) {
            return *id;
        }
        let slots = &mut self.slots;
        let place = &self.place;
        *self.names.entry(full.full().to_owned()).or_insert_with(|| {
            slots.push(Slot::Mentioned { name: full.full().to_owned(), place: place.clone() });
            slots.len() - 1
        })
    }

    fn union(&mut self, schemas: &[Value], space: &str) -> Result<TypeId, SchemaError> {
        let mut union = Union {
            branches: Vec::with_capacity(schemas.len()),
            positions: HashMap::with_capacity(schemas.len()),
        };
        for schema in schemas {
            if schema.is_array() {
                return Err(self.error("a union cannot contain another union"));
            }
            let id = self.schema(schema, space)?;
            if union.positions.insert(self.name(id).to_owned(), union.branches.len()).is_some() {
                return Err(self.error(format!("the union has the type `{}` twice", self.name(id))));
            }
            union.branches.push(id);
        }
        Ok(self.add(Shape::Union(union), Map::new()))
    }

    fn object(&mut self, object: &Object, space: &str) -> Result<TypeId, SchemaError> {
        let Some(kind) = object.get("type").and_then(Value::as_str) else {
            return Err(
                self.error(format!("the `type` of a schema has to be a name: {}", shown_object(object)))
            );
        };
        match kind {
            "record" | "error" => self.record(object, kind == "error", space),
            "enum" => self.enumeration(object, space),
            "fixed" => self.fixed(object, space),
            "array" | "map" => {
                let attribute = if kind == "array" { "items" } else { "values" };
                let Some(inner) = object.get(attribute) else {
                    return Err(self.error(format!("{} has no `{attribute}`", shown_object(object))));
                };
                let inner = self.schema(inner, space)?;
                let shape = if kind == "array" { Shape::Array(inner) } else { Shape::Map(inner) };
                Ok(self.add(shape, properties(object, &ATTRIBUTES)))
            }
            _ => match Primitive::named(kind) {
                Some(primitive) => Ok(self.primitive(primitive, object)),
                None => Ok(self.find(kind, space)),
            },
        }
    }

    fn primitive(&mut self, primitive: Primitive, object: &Object) -> TypeId {
        let properties = properties(object, &ATTRIBUTES);
        if properties.is_empty() {
            primitive as TypeId
        } else {
            self.add(Shape::Primitive(primitive), properties)
        }
    }

    fn record(&mut self, object: &Object, error: bool, space: &str) -> Result<TypeId, SchemaError> {
        let named = self.named(object, space)?;
        let Some(schemas) = object.get("fields").and_then(Value::as_array) else {
            return Err(self.error(format!("the record `{}` has no list of `fields`", named.name.full())));
        };
        let begun = self.begin(&named.name)?;
        let mut fields = Vec::with_capacity(schemas.len());
        let mut positions = HashMap::with_capacity(schemas.len());
        for schema in schemas {
            let field = self.field(schema, &named.name)?;
            if positions.insert(field.name.clone(), fields.len()).is_some() {
                let name = named.name.full();
                return Err(self.error(format!("the record `{name}` has the field `{}` twice", field.name)));
            }
            fields.push(field);
        }
        let shape = Shape::Record(Record { named, error, fields, positions });
        let id = self.define(begun, Type { shape, properties: properties(object, &ATTRIBUTES) })?;
        self.defaults.push(id);
        Ok(id)
    }

    fn field(&mut self, schema: &Value, record: &Name) -> Result<Field, SchemaError> {
        let Some((object, name)) =
            schema.as_object().and_then(|object| Some((object, object.get("name")?.as_str()?)))
        else {
            let message = format!("a field of the record `{}` has no name: {}", record.full(), shown(schema));
            return Err(self.error(message));
        };
        let outer = std::mem::replace(&mut self.place, format!("{}.{name}", record.full()));
        self.check_name(name)?;
        let Some(kind) = object.get("type") else {
            return Err(self.error("the field has no `type`"));
        };
        let kind = self.schema(kind, record.space())?;
        let field = Field {
            name: name.to_owned(),
            kind,
            doc: object.get("doc").and_then(Value::as_str).map(str::to_owned),
            default: object.get("default").map(|default| self.default(kind, default)).transpose()?,
            order: self.order(object)?,
            aliases: self.aliases(object)?.into_iter().map(str::to_owned).collect(),
            properties: properties(object, &FIELD_ATTRIBUTES),
        };
        self.place = outer;
        Ok(field)
    }

    /// Numbers with a decimal point can be given as strings, the only way to write NaN and the infinities.
    fn default(&self, kind: TypeId, default: &Value) -> Result<Value, SchemaError> {
        let decimal = matches!(
            &self.slots[kind],
            Slot::Done(Type { shape: Shape::Primitive(Primitive::Float | Primitive::Double), .. })
        );
        let Some(text) = default.as_str().filter(|text| decimal && !default::NOT_FINITE.contains(text))
        else {
            return Ok(default.clone());
        };
        let number = text.trim().parse().ok().and_then(serde_json::Number::from_f64);
        match number {
            Some(number) => Ok(Value::Number(number)),
            None if self.strict => Err(self.error(format!("the default {} is not a number", shown(default)))),
            None => Ok(default.clone()),
        }
    }

    fn order(&self, object: &Object) -> Result<Order, SchemaError> {
        let Some(given) = object.get("order") else { return Ok(Order::Ascending) };
        let name = given.as_str().unwrap_or_default().to_ascii_lowercase();
        [Order::Ascending, Order::Descending, Order::Ignore]
            .into_iter()
            .find(|order| order.name() == name)
            .ok_or_else(|| {
                self.error(format!("`order` is {}, but can be ascending, descending or ignore", shown(given)))
            })
    }

    fn enumeration(&mut self, object: &Object, space: &str) -> Result<TypeId, SchemaError> {
        let named = self.named(object, space)?;
        let name = named.name.full().to_owned();
        let Some(given) = object.get("symbols").and_then(Value::as_array) else {
            return Err(self.error(format!("the enum `{name}` has no list of `symbols`")));
        };
        let begun = self.begin(&named.name)?;
        let mut symbols = Vec::with_capacity(given.len());
        let mut positions = HashMap::with_capacity(given.len());
        for symbol in given {
            let Some(symbol) = symbol.as_str() else {
                return Err(self.error(format!("{} in the enum `{name}` is not a symbol", shown(symbol))));
            };
            self.check_name(symbol)?;
            if positions.insert(symbol.to_owned(), symbols.len()).is_some() {
                return Err(self.error(format!("the enum `{name}` has the symbol `{symbol}` twice")));
            }
            symbols.push(symbol.to_owned());
        }
        let default = object.get("default").and_then(Value::as_str).map(str::to_owned);
        if let Some(default) = default.as_ref().filter(|default| !positions.contains_key(*default)) {
            return Err(self.error(format!("the default `{default}` is not a symbol of the enum `{name}`")));
        }
        let mut properties = properties(object, &ATTRIBUTES);
        properties.retain(|name, _| name != "default");
        let shape = Shape::Enum(Enum { named, symbols, positions, default });
        self.define(begun, Type { shape, properties })
    }

    fn fixed(&mut self, object: &Object, space: &str) -> Result<TypeId, SchemaError> {
        let named = self.named(object, space)?;
        let size = object.get("size").and_then(Value::as_i64).and_then(|size| i32::try_from(size).ok());
        let Some(size) = size.and_then(|size| usize::try_from(size).ok()) else {
            let name = named.name.full();
            return Err(self
                .error(format!("the `size` of the fixed type `{name}` has to be a number from 0 to 2³¹−1")));
        };
        let begun = self.begin(&named.name)?;
        let shape = Shape::Fixed(Fixed { named, size });
        self.define(begun, Type { shape, properties: properties(object, &ATTRIBUTES) })
    }

    fn named(&self, object: &Object, space: &str) -> Result<Named, SchemaError> {
        let Some(name) = object.get("name").and_then(Value::as_str) else {
            return Err(self.error(format!("a type has no `name`: {}", shown_object(object))));
        };
        let name = Name::new(name, object.get("namespace").and_then(Value::as_str).unwrap_or(space));
        self.check_name(name.simple())?;
        if self.strict && !name.space().is_empty() {
            name.space().split('.').try_for_each(|part| self.check_name(part))?;
        }
        if Primitive::named(name.full()).is_some() {
            return Err(self.error(format!("`{}` is a type of Avro and cannot be defined", name.full())));
        }
        let aliases = self.aliases(object)?.into_iter().map(|alias| Name::new(alias, name.space()));
        let aliases: Vec<Name> = aliases.collect();
        aliases.iter().try_for_each(|alias| self.check_name(alias.simple()))?;
        Ok(Named { name, doc: object.get("doc").and_then(Value::as_str).map(str::to_owned), aliases })
    }

    fn aliases<'a>(&self, object: &'a Object) -> Result<Vec<&'a str>, SchemaError> {
        let Some(given) = object.get("aliases") else { return Ok(Vec::new()) };
        let names =
            given.as_array().and_then(|names| names.iter().map(Value::as_str).collect::<Option<Vec<_>>>());
        let Some(mut names) = names else {
            return Err(self.error(format!("`aliases` has to be a list of names, not {}", shown(given))));
        };
        let mut seen = HashSet::new();
        names.retain(|name| seen.insert(*name));
        Ok(names)
    }

    fn check_name(&self, name: &str) -> Result<(), SchemaError> {
        let letter =
            |c: char| c == '_' || if self.strict { c.is_ascii_alphabetic() } else { c.is_alphabetic() };
        let digit = |c: char| if self.strict { c.is_ascii_digit() } else { c.is_numeric() };
        if name.starts_with(letter) && name.chars().all(|c| letter(c) || digit(c)) {
            return Ok(());
        }
        Err(self.error(format!(
            "the name `{name}` is not allowed: names consist of letters, digits and `_`, and do not begin with a digit"
        )))
    }

    /// The slot of a new type, or `None` for a type that has been defined already.
    fn begin(&mut self, name: &Name) -> Result<Option<TypeId>, SchemaError> {
        let begun = Slot::Begun { name: name.full().to_owned() };
        let Some(&id) = self.names.get(name.full()) else {
            self.slots.push(begun);
            self.names.insert(name.full().to_owned(), self.slots.len() - 1);
            return Ok(Some(self.slots.len() - 1));
        };
        match &self.slots[id] {
            Slot::Mentioned { .. } => {
                self.slots[id] = begun;
                Ok(Some(id))
            }
            Slot::Begun { name } => Err(self.error(format!("the type `{name}` is defined inside itself"))),
            Slot::Done(_) => Ok(None),
        }
    }

    /// The same definition can occur twice, as it does where a schema contains a type of its references.
    fn define(&mut self, begun: Option<TypeId>, kind: Type) -> Result<TypeId, SchemaError> {
        if let Some(id) = begun {
            self.slots[id] = Slot::Done(kind);
            return Ok(id);
        }
        let name = kind.shape.name();
        let id = self.names.get(name).copied().unwrap_or_default();
        let types = |id: TypeId| match &self.slots[id] {
            Slot::Done(kind) => Some(kind),
            Slot::Mentioned { .. } | Slot::Begun { .. } => None,
        };
        match types(id) {
            Some(known) if same::same(known, &kind, &types) => Ok(id),
            _ => Err(self.error(format!("the type `{name}` is defined twice, and differently"))),
        }
    }

    fn add(&mut self, shape: Shape, properties: Object) -> TypeId {
        self.slots.push(Slot::Done(Type { shape, properties }));
        self.slots.len() - 1
    }

    fn name(&self, id: TypeId) -> &str {
        match &self.slots[id] {
            Slot::Mentioned { name, .. } | Slot::Begun { name } => name,
            Slot::Done(kind) => kind.shape.name(),
        }
    }

    fn error(&self, message: impl std::fmt::Display) -> SchemaError {
        let place = if self.place.is_empty() { String::new() } else { format!("{}: ", self.place) };
        SchemaError::new(format!("{place}{message}"))
    }
}

fn properties(object: &Object, attributes: &[&str]) -> Object {
    let custom = object.iter().filter(|(name, _)| !attributes.contains(&name.as_str()));
    custom.map(|(name, value)| (name.clone(), value.clone())).collect()
}

fn undefined(name: &str, place: &str) -> String {
    let place = if place.is_empty() { String::new() } else { format!("{place}: ") };
    let kind = name.rsplit('.').next().unwrap_or_default();
    if ["array", "map", "record", "enum", "fixed"].contains(&kind) {
        return format!(
            "{place}the type `{kind}` needs an object of its own: \"type\": {{\"type\": \"{kind}\", …}}"
        );
    }
    format!("{place}the type `{name}` is not defined")
}

/// A value for a message. Only its beginning is printed, since it may be large.
pub(super) fn shown(value: &Value) -> String {
    let mut beginning = Beginning(Vec::new());
    let complete = serde_json::to_writer(&mut beginning, value).is_ok();
    beginning.text(complete)
}

fn shown_object(object: &Object) -> String {
    let mut beginning = Beginning(Vec::new());
    let complete = serde_json::to_writer(&mut beginning, object).is_ok();
    beginning.text(complete)
}

/// Takes this many bytes and refuses the rest.
struct Beginning(Vec<u8>);

impl Beginning {
    const LENGTH: usize = 100;

    fn text(&self, complete: bool) -> String {
        let text = String::from_utf8_lossy(&self.0);
        if complete { text.into_owned() } else { format!("{}…", text.trim_end_matches('\u{fffd}')) }
    }
}

impl std::io::Write for Beginning {
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        let taken = bytes.len().min(Self::LENGTH - self.0.len());
        self.0.extend_from_slice(&bytes[..taken]);
        Ok(taken)
    }

    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}
