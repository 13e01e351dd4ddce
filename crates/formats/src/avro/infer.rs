//! A schema for records that have none.

use std::collections::{HashMap, HashSet};

use serde_json::{Map, Value, json};

use super::Schema;
use super::tree::Primitive;

/// Deeper values are proposed as strings: a schema with many more levels could not be parsed.
const DEPTH_MAX: usize = 40;

/// An object with at least this many different keys, most of them rare, is a map.
const MAP_KEYS_MIN: usize = 20;

/// Proposes a schema that fits all `records`; `name` is that of the record, with or without a namespace.
///
/// Fields that are missing or null in some records can be null in the schema. Objects whose keys look like data instead
/// of names become maps. Characters that names cannot have are replaced by `_`.
pub fn infer(records: &[Value], name: &str) -> String {
    let mut seen = Seen::default();
    records.iter().for_each(|record| seen.add(record, 0));
    let parts: Vec<String> = name.split('.').filter(|part| !part.is_empty()).map(valid).collect();
    let mut name = if parts.is_empty() { "Record".to_owned() } else { parts.join(".") };
    if Primitive::named(&name).is_some() {
        name = capitalized(&name);
    }
    let text = seen.schema(&name, "", &mut HashSet::new()).to_string();
    Schema::parse(&text, &[], true).map_or(text, |schema| schema.canonical())
}

/// What the values at one place have been.
#[derive(Default)]
struct Seen {
    null: bool,
    boolean: bool,
    number: Option<Number>,
    string: bool,
    items: Option<Box<Seen>>,
    fields: Option<Fields>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Number {
    Int,
    Long,
    Double,
}

#[derive(Default)]
struct Fields {
    /// How many objects there were.
    objects: usize,
    /// In the order in which they were first seen.
    list: Vec<Field>,
    positions: HashMap<String, usize>,
}

struct Field {
    key: String,
    /// How many objects have it.
    count: usize,
    seen: Seen,
}

impl Seen {
    fn add(&mut self, value: &Value, depth: usize) {
        match value {
            Value::Null => self.null = true,
            Value::Bool(_) => self.boolean = true,
            Value::Number(number) => {
                let kind = match number.as_i64() {
                    Some(number) if i32::try_from(number).is_ok() => Number::Int,
                    Some(_) => Number::Long,
                    None => Number::Double,
                };
                self.number = self.number.max(Some(kind));
            }
            Value::Array(values) if depth < DEPTH_MAX => {
                let items = self.items.get_or_insert_default();
                values.iter().for_each(|value| items.add(value, depth + 1));
            }
            Value::Object(object) if depth < DEPTH_MAX => {
                self.fields.get_or_insert_default().add(object, depth + 1)
            }
            Value::String(_) | Value::Array(_) | Value::Object(_) => self.string = true,
        }
    }

    fn merge(&mut self, other: Self) {
        self.null |= other.null;
        self.boolean |= other.boolean;
        self.number = self.number.max(other.number);
        self.string |= other.string;
        if let Some(items) = other.items {
            self.items.get_or_insert_default().merge(*items);
        }
        if let Some(fields) = other.fields {
            self.fields.get_or_insert_default().merge(fields);
        }
    }

    /// `name` and `outer` are for records: that of the field, and that of the record around it. `taken` are the names
    /// of the other records.
    fn schema(self, name: &str, outer: &str, taken: &mut HashSet<String>) -> Value {
        let number = self.number.map(|number| match number {
            Number::Int => "int",
            Number::Long => "long",
            Number::Double => "double",
        });
        let simple = [self.boolean.then_some("boolean"), number, self.string.then_some("string")];
        let mut types: Vec<Value> = simple.into_iter().flatten().map(Value::from).collect();
        if let Some(items) = self.items {
            types.push(json!({"type": "array", "items": items.schema(name, outer, taken)}));
        }
        if let Some(fields) = self.fields {
            types.push(fields.schema(name, outer, taken));
        }
        if types.is_empty() {
            // There were only nulls or empty lists.
            types.push("string".into());
        }
        if self.null {
            types.insert(0, "null".into());
        }
        if types.len() == 1 { types.remove(0) } else { Value::Array(types) }
    }

    /// One bit for each kind of value, apart from null.
    fn kinds(&self) -> u8 {
        let kinds =
            [self.boolean, self.number.is_some(), self.string, self.items.is_some(), self.fields.is_some()];
        kinds.iter().fold(0, |bits, kind| bits << 1 | u8::from(*kind))
    }
}

impl Fields {
    fn add(&mut self, object: &Map<String, Value>, depth: usize) {
        self.objects += 1;
        for (key, value) in object {
            let field = self.field(key);
            field.count += 1;
            field.seen.add(value, depth);
        }
    }

    fn merge(&mut self, other: Self) {
        self.objects += other.objects;
        for Field { key, count, seen } in other.list {
            let field = self.field(&key);
            field.count += count;
            field.seen.merge(seen);
        }
    }

    fn field(&mut self, key: &str) -> &mut Field {
        let position = match self.positions.get(key) {
            Some(position) => *position,
            None => {
                self.positions.insert(key.to_owned(), self.list.len());
                self.list.push(Field { key: key.to_owned(), count: 0, seen: Seen::default() });
                self.list.len() - 1
            }
        };
        &mut self.list[position]
    }

    fn is_map(&self) -> bool {
        let digits = self.list.iter().all(|field| field.key.starts_with(|c: char| c.is_ascii_digit()));
        let present: usize = self.list.iter().map(|field| field.count).sum();
        let rare = self.list.len() >= MAP_KEYS_MIN && present * 10 < self.list.len() * self.objects;
        let kinds = self.list.iter().fold(0, |kinds, field| kinds | field.seen.kinds());
        digits || rare && kinds.count_ones() <= 1
    }

    fn schema(self, name: &str, outer: &str, taken: &mut HashSet<String>) -> Value {
        if self.is_map() {
            let mut values = Seen::default();
            self.list.into_iter().for_each(|field| values.merge(field.seen));
            return json!({"type": "map", "values": values.schema(name, outer, taken)});
        }
        let record = record_name(name, outer, taken);
        let mut names = HashSet::new();
        let mut fields = Vec::with_capacity(self.list.len());
        for Field { key, count, mut seen } in self.list {
            let name = free(valid(&key), &mut names);
            seen.null |= count < self.objects;
            let nullable = seen.null;
            let mut field = json!({"name": name, "type": seen.schema(&name, &record, taken)});
            if nullable {
                field["default"] = Value::Null;
            }
            fields.push(field);
        }
        json!({"type": "record", "name": record, "fields": fields})
    }
}

/// The outermost record is named as the caller wants, others after their fields: `address` is an `Address`, and the
/// next one, in a `Customer`, a `CustomerAddress`.
fn record_name(name: &str, outer: &str, taken: &mut HashSet<String>) -> String {
    if outer.is_empty() {
        return free(name.to_owned(), taken);
    }
    let short = capitalized(name);
    if taken.insert(short.clone()) {
        return short;
    }
    let outer = outer.rsplit('.').next().unwrap_or_default();
    free(format!("{}{short}", capitalized(outer)), taken)
}

/// The name, with a number if it is taken.
fn free(name: String, taken: &mut HashSet<String>) -> String {
    let numbered = (2..).map(|number| format!("{name}_{number}"));
    let free =
        std::iter::once(name.clone()).chain(numbered).find(|name| !taken.contains(name)).unwrap_or(name);
    taken.insert(free.clone());
    free
}

fn valid(name: &str) -> String {
    let digit = name.is_empty() || name.starts_with(|c: char| c.is_ascii_digit());
    let characters = name.chars().map(|c| if c.is_ascii_alphanumeric() { c } else { '_' });
    digit.then_some('_').into_iter().chain(characters).collect()
}

fn capitalized(name: &str) -> String {
    let mut characters = name.chars();
    characters.next().map(|first| first.to_ascii_uppercase()).into_iter().chain(characters).collect()
}
