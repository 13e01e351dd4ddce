//! From the bytes of a descriptor to a file as Confluent prints it: types with their full names and a leading dot, maps
//! as messages.

use super::super::builtin;
use super::super::decode::decode_written;
use super::super::layout::{FieldType, Kind, Layout};
use super::super::model::{
    Enum, EnumValue, Extend, Extensions, Field, File, Label, Message, Method, Oneof, Part, Reserved, Service,
    Setting, Stream, Syntax, Type, Value,
};
use super::super::parse::NO_EDITIONS;
use super::SCALARS;
use crate::schema::SchemaError;
use serde_json::Value as Json;
use std::collections::{HashMap, HashSet};

/// Options that Confluent leaves out.
const HIDDEN: &[&str] = &[
    "message_set_wire_format",
    "deprecated_legacy_json_field_conflicts",
    "lazy",
    "unverified_lazy",
    "weak",
    "enforce_naming_style",
    "default_symbol_visibility",
    "uninterpreted_option",
];

/// The file that `bytes` describe.
pub(in super::super) fn read(bytes: &[u8]) -> Result<File, SchemaError> {
    let layout = builtin::descriptors();
    let id = layout.top.first().copied().unwrap_or_default();
    let json = decode_written(layout, id, bytes).map_err(|fault| {
        let error = fault.record("the descriptor");
        SchemaError::new(error.0)
    })?;
    let syntax = match text(&json, "syntax").as_str() {
        "proto2" => Some(Syntax::Proto2),
        "proto3" => Some(Syntax::Proto3),
        "editions" => return Err(SchemaError::new(NO_EDITIONS)),
        _ => None,
    };
    Ok(Reader { layout, proto3: syntax == Some(Syntax::Proto3) }.file(&json, syntax))
}

struct Reader {
    layout: &'static Layout,
    proto3: bool,
}

impl Reader {
    fn file(&self, json: &Json, syntax: Option<Syntax>) -> File {
        let places = |name| list(json, name).iter().filter_map(Json::as_u64).collect::<HashSet<_>>();
        let (public, weak) = (places("public_dependency"), places("weak_dependency"));
        let mut file = File {
            syntax,
            package: optional(json, "package").filter(|package| !package.is_empty()),
            options: self.options(json, "FileOptions"),
            messages: list(json, "message_type").iter().map(|message| self.message(message)).collect(),
            enums: list(json, "enum_type").iter().map(|declared| self.enumeration(declared)).collect(),
            extends: self.extends(json),
            services: list(json, "service").iter().map(|service| self.service(service)).collect(),
            ..File::default()
        };
        for (place, import) in (0..).zip(list(json, "dependency")) {
            let import = import.as_str().unwrap_or_default().to_owned();
            if public.contains(&place) {
                file.public_imports.push(import);
            } else if !weak.contains(&place) {
                file.imports.push(import);
            }
        }
        file
    }

    fn message(&self, json: &Json) -> Message {
        let mut message = Message {
            name: text(json, "name"),
            reserved: reserved(json, 1),
            options: self.options(json, "MessageOptions"),
            extensions: list(json, "extension_range").iter().map(|range| self.extensions(range)).collect(),
            extends: self.extends(json),
            messages: list(json, "nested_type").iter().map(|nested| self.message(nested)).collect(),
            enums: list(json, "enum_type").iter().map(|nested| self.enumeration(nested)).collect(),
            ..Message::default()
        };
        let oneofs = list(json, "oneof_decl").iter().map(|oneof| {
            let options = self.options(oneof, "OneofOptions");
            Oneof { name: text(oneof, "name"), options, ..Oneof::default() }
        });
        message.oneofs = oneofs.collect();
        for field in list(json, "field") {
            let place = number(field, "oneof_index").and_then(|place| usize::try_from(place).ok());
            let place = place.filter(|_| !is_true(field, "proto3_optional"));
            match place.and_then(|place| message.oneofs.get_mut(place)) {
                Some(oneof) => oneof.fields.push(Field { label: None, ..self.field(field) }),
                None => message.fields.push(self.field(field)),
            }
        }
        // An optional field of proto3 has a oneof of its own, which is not written.
        message.oneofs.retain(|oneof| !oneof.fields.is_empty());
        message
    }

    fn extensions(&self, json: &Json) -> Extensions {
        Extensions { ranges: vec![range(json, 1)], options: self.options(json, "ExtensionRangeOptions") }
    }

    fn extends(&self, json: &Json) -> Vec<Extend> {
        let mut extends: Vec<Extend> = Vec::new();
        let mut places = HashMap::new();
        for field in list(json, "extension") {
            let target = text(field, "extendee");
            let place = *places.entry(target.clone()).or_insert_with(|| {
                extends.push(Extend { target, fields: Vec::new() });
                extends.len() - 1
            });
            extends[place].fields.push(self.field(field));
        }
        extends
    }

    fn field(&self, json: &Json) -> Field {
        let label = match text(json, "label").as_str() {
            _ if is_true(json, "proto3_optional") => Some(Label::Optional),
            "LABEL_REPEATED" => Some(Label::Repeated),
            _ if self.proto3 => None,
            "LABEL_REQUIRED" => Some(Label::Required),
            _ => Some(Label::Optional),
        };
        let of = optional(json, "type_name").unwrap_or_else(|| {
            let name = text(json, "type");
            SCALARS.iter().find(|(_, own)| *own == name).map_or(name, |(own, _)| (*own).to_owned())
        });
        // As in text, exponents have no plus sign.
        let is_real = matches!(of.as_str(), "float" | "double");
        let default =
            optional(json, "default_value").map(|text| if is_real { text.replace('+', "") } else { text });
        Field {
            label,
            of: Type::Named(of),
            name: text(json, "name"),
            number: number(json, "number").unwrap_or_default(),
            default: default.filter(|_| !self.proto3),
            json_name: optional(json, "json_name"),
            options: self.options(json, "FieldOptions"),
        }
    }

    fn enumeration(&self, json: &Json) -> Enum {
        let values = list(json, "value").iter().map(|value| EnumValue {
            name: text(value, "name"),
            number: number(value, "number").unwrap_or_default(),
            options: self.options(value, "EnumValueOptions"),
        });
        Enum {
            name: text(json, "name"),
            reserved: reserved(json, 0),
            options: self.options(json, "EnumOptions"),
            values: values.collect(),
        }
    }

    fn service(&self, json: &Json) -> Service {
        let stream = |method: &Json, of: &str, many: &str| Stream {
            many: is_true(method, many),
            of: text(method, of),
        };
        let methods = list(json, "method").iter().map(|method| Method {
            name: text(method, "name"),
            request: stream(method, "input_type", "client_streaming"),
            response: stream(method, "output_type", "server_streaming"),
            options: self.options(method, "MethodOptions"),
        });
        Service {
            name: text(json, "name"),
            options: self.options(json, "ServiceOptions"),
            methods: methods.collect(),
        }
    }

    /// The options of an item. Of the custom ones, only Confluent's own are known here.
    fn options(&self, json: &Json, message: &str) -> Vec<Setting> {
        let Some(Json::Object(options)) = json.get("options") else { return Vec::new() };
        let Some(id) = self.layout.by_name(&format!("google.protobuf.{message}")) else { return Vec::new() };
        let mut settings = Vec::new();
        for (key, value) in options.iter().filter(|(key, _)| !HIDDEN.contains(&key.as_str())) {
            let message = self.layout.message(id);
            let Some(field) = message.field(key).map(|place| &message.fields[place as usize]) else {
                continue;
            };
            let custom = key.strip_prefix('[').and_then(|key| key.strip_suffix(']'));
            let name = Part { name: custom.unwrap_or(key).to_owned(), custom: custom.is_some() };
            let values =
                if let Json::Array(list) = value { list.as_slice() } else { std::slice::from_ref(value) };
            for value in values {
                let value = self.value(field.kind, value);
                if value != Value::Map(Vec::new()) || !name.custom {
                    settings.push(Setting { name: name.clone(), path: Vec::new(), value });
                }
            }
        }
        settings
    }

    fn value(&self, kind: Kind, json: &Json) -> Value {
        match (kind, json) {
            (Kind::Message(id), Json::Object(fields)) => {
                let message = self.layout.message(id);
                let fields = fields.iter().filter(|(key, _)| !HIDDEN.contains(&key.as_str()));
                let values = fields.filter_map(|(key, value)| {
                    let field = message.field(key)?;
                    Some((key.clone(), self.values(&message.fields[field as usize], value)))
                });
                Value::Map(values.collect())
            }
            (Kind::Text(_) | Kind::Bytes, Json::String(text)) => Value::Text(text.clone()),
            (_, Json::Number(number)) => Value::Number(number.to_string()),
            (_, Json::String(word)) => Value::Word(word.clone()),
            (_, other) => Value::Word(other.to_string()),
        }
    }

    fn values(&self, field: &FieldType, json: &Json) -> Value {
        if let Json::Array(list) = json {
            Value::List(list.iter().map(|value| self.value(field.kind, value)).collect())
        } else if let Json::Object(entries) = json
            && field.many
        {
            // The only maps in options are parameters of Confluent's, whose keys and values are texts.
            Value::List(entries.iter().map(parameter).collect())
        } else {
            self.value(field.kind, json)
        }
    }
}

/// Confluent prints the value first where older releases did.
fn parameter((key, value): (&String, &Json)) -> Value {
    let mut pair = vec![
        ("key".to_owned(), Value::Text(key.clone())),
        ("value".to_owned(), Value::Text(value.as_str().unwrap_or_default().to_owned())),
    ];
    if matches!(key.as_str(), "precision" | "scale") {
        pair.reverse();
    }
    Value::Map(pair)
}

/// `beyond`: how far the end of a range is behind its last number, which differs between messages and enums.
fn reserved(json: &Json, beyond: i32) -> Vec<Vec<Reserved>> {
    let ranges = list(json, "reserved_range").iter().map(|json| range(json, beyond));
    let names = list(json, "reserved_name").iter().filter_map(Json::as_str);
    ranges.chain(names.map(|name| Reserved::Name(name.to_owned()))).map(|reserved| vec![reserved]).collect()
}

fn range(json: &Json, beyond: i32) -> Reserved {
    let first = number(json, "start").unwrap_or_default();
    let last = number(json, "end").unwrap_or_default().saturating_sub(beyond);
    if first == last { Reserved::Number(first) } else { Reserved::Range(first, last) }
}

fn list<'a>(json: &'a Json, name: &str) -> &'a [Json] {
    json.get(name).and_then(Json::as_array).map_or(&[], Vec::as_slice)
}

fn optional(json: &Json, name: &str) -> Option<String> {
    json.get(name).and_then(Json::as_str).map(str::to_owned)
}

fn text(json: &Json, name: &str) -> String {
    optional(json, name).unwrap_or_default()
}

fn number(json: &Json, name: &str) -> Option<i32> {
    json.get(name).and_then(Json::as_i64).and_then(|number| i32::try_from(number).ok())
}

fn is_true(json: &Json, name: &str) -> bool {
    json.get(name) == Some(&Json::Bool(true))
}
