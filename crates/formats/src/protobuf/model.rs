//! A `.proto` file as it was written. The canonical text keeps how names, ranges and options were spelled, so that a
//! descriptor, in which all names are resolved, does not hold enough.

use std::borrow::Cow;

/// The greatest number of a field. Ranges up to it are written as `to max`.
pub(super) const NUMBER_MAX: i32 = 536_870_911;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Syntax {
    Proto2,
    Proto3,
}

#[derive(Debug, Clone, Default)]
pub(super) struct File {
    /// None: the file does not say it, which means version 2.
    pub(super) syntax: Option<Syntax>,
    pub(super) package: Option<String>,
    pub(super) imports: Vec<String>,
    pub(super) public_imports: Vec<String>,
    pub(super) options: Vec<Setting>,
    pub(super) messages: Vec<Message>,
    pub(super) enums: Vec<Enum>,
    pub(super) extends: Vec<Extend>,
    pub(super) services: Vec<Service>,
}

#[derive(Debug, Clone, Default)]
pub(super) struct Message {
    pub(super) name: String,
    pub(super) reserved: Vec<Vec<Reserved>>,
    pub(super) options: Vec<Setting>,
    pub(super) fields: Vec<Field>,
    pub(super) oneofs: Vec<Oneof>,
    pub(super) groups: Vec<Group>,
    pub(super) extensions: Vec<Extensions>,
    pub(super) extends: Vec<Extend>,
    pub(super) messages: Vec<Message>,
    pub(super) enums: Vec<Enum>,
}

/// What one statement reserves, or what extensions may use. Both ends of a range are included.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Reserved {
    Name(String),
    Number(i32),
    Range(i32, i32),
}

#[derive(Debug, Clone)]
pub(super) struct Extensions {
    pub(super) ranges: Vec<Reserved>,
    pub(super) options: Vec<Setting>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Label {
    Required,
    Optional,
    Repeated,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Type {
    /// A scalar type, or a message or enum as it was written.
    Named(String),
    /// The types of key and value.
    Map(String, String),
}

#[derive(Debug, Clone)]
pub(super) struct Field {
    pub(super) label: Option<Label>,
    pub(super) of: Type,
    pub(super) name: String,
    pub(super) number: i32,
    pub(super) default: Option<String>,
    pub(super) json_name: Option<String>,
    pub(super) options: Vec<Setting>,
}

#[derive(Debug, Clone, Default)]
pub(super) struct Oneof {
    pub(super) name: String,
    pub(super) options: Vec<Setting>,
    pub(super) fields: Vec<Field>,
    pub(super) groups: Vec<Group>,
}

#[derive(Debug, Clone)]
pub(super) struct Group {
    pub(super) label: Option<Label>,
    pub(super) name: String,
    pub(super) number: i32,
    pub(super) fields: Vec<Field>,
}

#[derive(Debug, Clone, Default)]
pub(super) struct Enum {
    pub(super) name: String,
    pub(super) reserved: Vec<Vec<Reserved>>,
    pub(super) options: Vec<Setting>,
    pub(super) values: Vec<EnumValue>,
}

#[derive(Debug, Clone)]
pub(super) struct EnumValue {
    pub(super) name: String,
    pub(super) number: i32,
    pub(super) options: Vec<Setting>,
}

#[derive(Debug, Clone)]
pub(super) struct Extend {
    pub(super) target: String,
    pub(super) fields: Vec<Field>,
}

#[derive(Debug, Clone, Default)]
pub(super) struct Service {
    pub(super) name: String,
    pub(super) options: Vec<Setting>,
    pub(super) methods: Vec<Method>,
}

#[derive(Debug, Clone)]
pub(super) struct Method {
    pub(super) name: String,
    pub(super) request: Stream,
    pub(super) response: Stream,
    pub(super) options: Vec<Setting>,
}

/// What a method takes or returns: one message, or a stream of them.
#[derive(Debug, Clone)]
pub(super) struct Stream {
    pub(super) many: bool,
    pub(super) of: String,
}

/// An option with its value: `(custom.name).path.to.it = value`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Setting {
    pub(super) name: Part,
    pub(super) path: Vec<Part>,
    pub(super) value: Value,
}

/// A part of the name of an option.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Part {
    pub(super) name: String,
    /// Whether it stands in parentheses: the name of an extension.
    pub(super) custom: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) enum Value {
    Text(String),
    /// As it was written: `0x10`, `1.0f`.
    Number(String),
    /// The name of an enum's value, `true` or `false`.
    Word(String),
    Map(Vec<(String, Value)>),
    List(Vec<Value>),
}

impl File {
    pub(super) fn proto3(&self) -> bool {
        self.syntax == Some(Syntax::Proto3)
    }

    /// The package, "" if there is none.
    pub(super) fn scope(&self) -> &str {
        self.package.as_deref().unwrap_or_default()
    }
}

impl Message {
    /// Whether this is what `map<…>` stands for. Texts that clients make from descriptors write it out.
    pub(super) fn map_entry(&self) -> bool {
        flag(&self.options, "map_entry") == Some(true)
    }

    /// All fields, with the place of their oneof.
    pub(super) fn members(&self) -> impl Iterator<Item = (Option<usize>, &Field)> {
        let single = self.fields.iter().map(|field| (None, field));
        let grouped = self.oneofs.iter().enumerate();
        single.chain(grouped.flat_map(|(at, oneof)| oneof.fields.iter().map(move |field| (Some(at), field))))
    }
}

impl Field {
    /// The options with the two that are no options in a descriptor, in the order in which they are printed.
    pub(super) fn settings(&self) -> Cow<'_, [Setting]> {
        if self.default.is_none() && self.json_name.is_none() {
            return Cow::Borrowed(&self.options);
        }
        let mut all = self.options.clone();
        if let Some(default) = &self.default {
            all.push(Setting::plain("default", self.default_value(default)));
        }
        if let Some(name) = &self.json_name {
            all.push(Setting::plain("json_name", Value::Text(name.clone())));
        }
        Cow::Owned(all)
    }

    /// Confluent prints defaults of type `bytes` without quotes, which protoc cannot read.
    fn default_value(&self, text: &str) -> Value {
        let name = match &self.of {
            Type::Named(name) => name.rsplit('.').next().unwrap_or_default(),
            Type::Map(..) => "",
        };
        match name {
            "string" | "bytes" => Value::Text(text.to_owned()),
            name if is_number(name) => Value::Number(text.to_owned()),
            _ => Value::Word(text.to_owned()),
        }
    }
}

impl Setting {
    /// An option of `descriptor.proto`.
    pub(super) fn plain(name: &str, value: Value) -> Self {
        Self { name: Part { name: name.to_owned(), custom: false }, path: Vec::new(), value }
    }
}

/// The value of the option `name` if it is a truth value.
pub(super) fn flag(options: &[Setting], name: &str) -> Option<bool> {
    let found = options.iter().rfind(|option| !option.name.custom && option.name.name == name)?;
    match &found.value {
        Value::Word(word) => word.parse().ok(),
        Value::Text(_) | Value::Number(_) | Value::Map(_) | Value::List(_) => None,
    }
}

pub(super) fn is_scalar(name: &str) -> bool {
    matches!(name, "bool" | "string" | "bytes") || is_number(name)
}

fn is_number(name: &str) -> bool {
    matches!(
        name,
        "double"
            | "float"
            | "int32"
            | "int64"
            | "uint32"
            | "uint64"
            | "sint32"
            | "sint64"
            | "fixed32"
            | "fixed64"
            | "sfixed32"
            | "sfixed64"
    )
}
