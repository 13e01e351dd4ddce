//! The form in which schemas are equal that differ only in how they were written: sorted by number or name, with full
//! names of types. The order of messages stays, because the indexes in records depend on it.

use super::model::{
    Enum, EnumValue, Extend, Extensions, Field, File, Group, Label, Message, Method, Oneof, Part, Reserved,
    Service, Setting, Stream, Syntax, Type, Value, is_scalar,
};
use super::names::{Definition, Extension, Types, What, join};
use std::collections::{BTreeMap, HashMap, HashSet};

pub(super) fn normalize(file: &File, types: &Types<'_>) -> File {
    let scope = Scope { types, name: file.scope().to_owned() };
    let sorted = |imports: &[String]| {
        let mut imports = imports.to_vec();
        imports.sort_unstable();
        imports.dedup();
        imports
    };
    File {
        syntax: file.syntax.filter(|syntax| *syntax == Syntax::Proto3),
        package: file.package.clone(),
        imports: sorted(&file.imports),
        public_imports: sorted(&file.public_imports),
        options: scope.settings(&file.options),
        messages: scope.messages(&file.messages),
        enums: scope.enums(&file.enums),
        extends: scope.extends(&file.extends),
        services: file.services.iter().map(|service| scope.service(service)).collect(),
    }
}

/// A place in the file: names are resolved from here.
struct Scope<'t, 'a> {
    types: &'t Types<'a>,
    name: String,
}

impl<'t, 'a> Scope<'t, 'a> {
    fn within(&self, name: &str) -> Self {
        Self { types: self.types, name: join(&self.name, name) }
    }

    /// The entries of maps are left out: their fields become maps again.
    fn messages(&self, messages: &[Message]) -> Vec<Message> {
        let written = messages.iter().filter(|message| !message.map_entry());
        written.map(|message| self.within(&message.name).message(message)).collect()
    }

    fn message(&self, message: &Message) -> Message {
        let mut oneofs: Vec<Oneof> = message.oneofs.iter().map(|oneof| self.oneof(oneof)).collect();
        oneofs.sort_by_key(|oneof| oneof.fields.first().map(|field| field.number));
        let mut extensions: Vec<Extensions> = Vec::new();
        for declared in &message.extensions {
            let options = self.settings(&declared.options);
            let single = single(&declared.ranges)
                .map(|range| Extensions { ranges: vec![range], options: options.clone() });
            extensions.extend(single);
        }
        extensions.sort_by_key(|extensions| extensions.ranges.first().map(start));
        Message {
            name: message.name.clone(),
            reserved: reserved(&message.reserved),
            options: self.settings(&message.options),
            fields: self.fields(&message.fields),
            oneofs,
            groups: self.groups(&message.groups),
            extensions,
            extends: self.extends(&message.extends),
            messages: self.messages(&message.messages),
            enums: self.enums(&message.enums),
        }
    }

    fn oneof(&self, oneof: &Oneof) -> Oneof {
        Oneof {
            name: oneof.name.clone(),
            options: self.settings(&oneof.options),
            fields: self.fields(&oneof.fields),
            groups: self.groups(&oneof.groups),
        }
    }

    fn groups(&self, groups: &[Group]) -> Vec<Group> {
        let mut groups: Vec<Group> = groups.to_vec();
        groups.iter_mut().for_each(|group| group.fields = self.within(&group.name).fields(&group.fields));
        groups.sort_by_key(|group| group.number);
        groups
    }

    fn fields(&self, fields: &[Field]) -> Vec<Field> {
        let mut fields: Vec<Field> = fields.iter().map(|field| self.field(field)).collect();
        fields.sort_by_key(|field| field.number);
        fields
    }

    fn field(&self, field: &Field) -> Field {
        let of = match &field.of {
            Type::Named(name) => self.type_of(name),
            Type::Map(key, value) => Type::Map(key.clone(), self.full(value)),
        };
        let label = field.label.filter(|_| matches!(of, Type::Named(_)));
        Field {
            label,
            of,
            name: field.name.clone(),
            number: field.number,
            default: None,
            json_name: None,
            options: self.settings(&field.settings()),
        }
    }

    fn type_of(&self, name: &str) -> Type {
        let resolved = if is_scalar(name) { None } else { self.types.resolve(&self.name, name) };
        let Some((full, definition)) = resolved else { return Type::Named(name.to_owned()) };
        if let What::Message(message) = definition.what
            && message.map_entry()
            && let [Field { of: Type::Named(key), .. }, Field { of: Type::Named(value), .. }] =
                message.fields.as_slice()
        {
            return Type::Map(key.clone(), Scope { types: self.types, name: full }.full(value));
        }
        Type::Named(format!(".{full}"))
    }

    fn full(&self, name: &str) -> String {
        let resolved = if is_scalar(name) { None } else { self.types.resolve(&self.name, name) };
        resolved.map_or_else(|| name.to_owned(), |(full, _)| format!(".{full}"))
    }

    fn enums(&self, enums: &[Enum]) -> Vec<Enum> {
        enums.iter().map(|declared| self.within(&declared.name).enumeration(declared)).collect()
    }

    fn enumeration(&self, declared: &Enum) -> Enum {
        let values = declared.values.iter().map(|value| EnumValue {
            name: value.name.clone(),
            number: value.number,
            options: self.settings(&value.options),
        });
        let mut values: Vec<EnumValue> = values.collect();
        values.sort_by(|a, b| (a.number, &a.name).cmp(&(b.number, &b.name)));
        Enum {
            name: declared.name.clone(),
            reserved: reserved(&declared.reserved),
            options: self.settings(&declared.options),
            values,
        }
    }

    /// The extensions of one message are declared together.
    fn extends(&self, extends: &[Extend]) -> Vec<Extend> {
        let mut joined: Vec<Extend> = Vec::new();
        let mut places = HashMap::new();
        for extend in extends.iter().filter(|extend| !extend.fields.is_empty()) {
            let target = self.full(&extend.target);
            let place = *places.entry(target.clone()).or_insert_with(|| {
                joined.push(Extend { target, fields: Vec::new() });
                joined.len() - 1
            });
            joined[place].fields.extend(extend.fields.iter().map(|field| self.field(field)));
        }
        joined.iter_mut().for_each(|extend| extend.fields.sort_by_key(|field| field.number));
        joined
    }

    fn service(&self, service: &Service) -> Service {
        let stream = |stream: &Stream| Stream { many: stream.many, of: self.full(&stream.of) };
        let methods = service.methods.iter().map(|method| Method {
            name: method.name.clone(),
            request: stream(&method.request),
            response: stream(&method.response),
            options: self.settings(&method.options),
        });
        Service {
            name: service.name.clone(),
            options: self.settings(&service.options),
            methods: methods.collect(),
        }
    }

    /// Sorted by name. What was written as several options of one name becomes one if the option is not repeated.
    fn settings(&self, settings: &[Setting]) -> Vec<Setting> {
        let mut known: BTreeMap<String, (Extension<'a>, Vec<Value>)> = BTreeMap::new();
        let mut all: Vec<Setting> = Vec::new();
        for setting in settings {
            let name = &setting.name.name;
            let extension =
                if setting.name.custom { self.types.resolve_extension(&self.name, name) } else { None };
            match extension {
                Some((full, extension)) => {
                    let (_, values) = known.entry(full).or_insert_with(|| (extension, Vec::new()));
                    values.push(folded(&setting.path, &setting.value));
                }
                None => all.push(Setting { value: self.value(&setting.value), ..setting.clone() }),
            }
        }
        for (name, (extension, values)) in known {
            let scope = name.rsplit_once('.').map_or("", |(scope, _)| scope);
            let scope = Scope { types: self.types, name: scope.to_owned() };
            let values =
                if repeated(extension.field) { values } else { vec![scope.merge(extension.field, values)] };
            all.extend(values.iter().map(|value| Setting {
                name: Part { name: name.clone(), custom: true },
                path: Vec::new(),
                value: self.value(value),
            }));
        }
        all.sort_by(|a, b| a.name.name.cmp(&b.name.name));
        all
    }

    /// The value of a field that was given several times.
    fn merge(&self, field: &Field, mut values: Vec<Value>) -> Value {
        let message = match &field.of {
            Type::Named(name) => self.types.resolve(&self.name, name),
            Type::Map(..) => None,
        };
        let first = values.iter().rposition(|value| !matches!(value, Value::Map(_)));
        let first = first.map_or(0, |last_other| (last_other + 1).min(values.len() - 1));
        let mut values = values.split_off(first);
        match (values.len(), message) {
            (1, _) => values.remove(0),
            (_, Some((full, Definition { what: What::Message(message), .. }))) => {
                Scope { types: self.types, name: full }.merge_fields(message, values)
            }
            _ => values.pop().unwrap_or(Value::Map(Vec::new())),
        }
    }

    fn merge_fields(&self, message: &Message, maps: Vec<Value>) -> Value {
        let mut fields: BTreeMap<String, Vec<Value>> = BTreeMap::new();
        for map in maps {
            let Value::Map(entries) = map else { continue };
            for (key, value) in entries {
                fields.entry(key).or_default().push(value);
            }
        }
        let merged = fields.into_iter().map(|(key, mut values)| {
            let value = match message.members().find(|(_, field)| field.name == key) {
                _ if values.len() == 1 => values.remove(0),
                Some((_, field)) if !repeated(field) => self.merge(field, values),
                _ => union(values),
            };
            (key, value)
        });
        Value::Map(merged.collect())
    }

    /// Sorts the fields of messages, and writes numbers and lists in one way.
    fn value(&self, value: &Value) -> Value {
        match value {
            Value::Number(number) => Value::Number(decimal(number)),
            Value::Map(entries) => {
                let mut sorted: BTreeMap<String, Value> = BTreeMap::new();
                for (key, value) in entries {
                    let extension = key.strip_prefix('[').and_then(|key| key.strip_suffix(']'));
                    let full = extension.and_then(|name| self.types.resolve_extension(&self.name, name));
                    let key = full.map_or_else(|| key.clone(), |(full, _)| format!("[{full}]"));
                    if let Some(value) = unwrapped(self.value(value)) {
                        sorted.entry(key).or_insert(value);
                    }
                }
                Value::Map(sorted.into_iter().collect())
            }
            Value::List(list) => Value::List(list.iter().map(|value| self.value(value)).collect()),
            Value::Text(_) | Value::Word(_) => value.clone(),
        }
    }
}

/// A list of one value is written as that value, an empty one not at all.
fn unwrapped(value: Value) -> Option<Value> {
    let Value::List(mut list) = value else { return Some(value) };
    if list.len() > 1 { Some(Value::List(list)) } else { list.pop() }
}

fn repeated(field: &Field) -> bool {
    field.label == Some(Label::Repeated) || matches!(field.of, Type::Map(..))
}

/// `a.b = 1` as `{ a: { b: 1 } }`, without the name of the option.
pub(super) fn folded(path: &[Part], value: &Value) -> Value {
    path.iter().rev().fold(value.clone(), |value, part| {
        let key = if part.custom { format!("[{}]", part.name) } else { part.name.clone() };
        Value::Map(vec![(key, value)])
    })
}

/// All values of a repeated field, each once.
pub(super) fn union(values: Vec<Value>) -> Value {
    let mut seen = HashSet::new();
    let all =
        values.into_iter().flat_map(|value| if let Value::List(list) = value { list } else { vec![value] });
    Value::List(all.filter(|value| seen.insert(value.clone())).collect())
}

/// One statement per number, range or name: numbers first.
fn reserved(all: &[Vec<Reserved>]) -> Vec<Vec<Reserved>> {
    let mut all: Vec<Reserved> = all.iter().flat_map(|reserved| single(reserved)).collect();
    all.sort_by(|a, b| start(a).cmp(&start(b)).then_with(|| name(a).cmp(name(b))));
    all.into_iter().map(|reserved| vec![reserved]).collect()
}

fn single(ranges: &[Reserved]) -> impl Iterator<Item = Reserved> {
    ranges.iter().map(|range| match range {
        Reserved::Range(first, last) if first == last => Reserved::Number(*first),
        Reserved::Name(_) | Reserved::Number(_) | Reserved::Range(..) => range.clone(),
    })
}

fn start(reserved: &Reserved) -> i32 {
    match reserved {
        Reserved::Name(_) => i32::MAX,
        Reserved::Number(first) | Reserved::Range(first, _) => *first,
    }
}

fn name(reserved: &Reserved) -> &str {
    match reserved {
        Reserved::Name(name) => name,
        Reserved::Number(_) | Reserved::Range(..) => "",
    }
}

/// A number without another base, suffix or exponent. Confluent cuts it after three digits behind the point; a default
/// would then change its value, so that all are kept here.
pub(super) fn decimal(number: &str) -> String {
    let (sign, digits) = number.strip_prefix('-').map_or(("", number), |digits| ("-", digits));
    let hexadecimal = digits.strip_prefix("0x").or_else(|| digits.strip_prefix("0X"));
    if let Some(digits) = hexadecimal {
        return u64::from_str_radix(digits, 16)
            .map_or_else(|_| number.to_owned(), |value| format!("{sign}{value}"));
    }
    if digits.len() > 1 && digits.starts_with('0') && digits.bytes().all(|byte| byte.is_ascii_digit()) {
        return u64::from_str_radix(digits, 8)
            .map_or_else(|_| number.to_owned(), |value| format!("{sign}{value}"));
    }
    if digits.bytes().all(|byte| byte.is_ascii_digit()) {
        return number.to_owned();
    }
    let plain = digits.trim_end_matches(['f', 'F', 'd', 'D', 'l', 'L']);
    match plain.parse::<f64>() {
        Ok(value) if value.is_finite() => format!("{sign}{value}"),
        _ => number.to_owned(),
    }
}
