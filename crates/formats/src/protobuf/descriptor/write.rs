//! From a file to its descriptor. All types get their full names, because not all libraries resolve others.

use super::super::builtin::{FILE_DESCRIPTOR, descriptors};
use super::super::encode::encode;
use super::super::layout::{Kind, Layout, entry_name};
use super::super::model::{
    Enum, Extend, Field, File, Group, Label, Message, NUMBER_MAX, Part, Reserved, Service, Setting, Syntax,
    Type, Value,
};
use super::super::names::{Origin, Types, What, join};
use super::super::normalize::decimal;
use super::SCALARS;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Map, Value as Json, json};

/// More messages than this never enclose an option, so that an option that can be encoded at this depth can be encoded
/// wherever it stands.
const DEPTH_OF_OPTIONS: usize = 80;

/// The descriptor of `file`. `known`: whether there is a file at a path; clients cannot load imports without one.
pub(in super::super) fn write(file: &File, types: &Types<'_>, known: impl Fn(&str) -> bool) -> Vec<u8> {
    // A schema that describes descriptors itself says nothing about how to write its own.
    let builtin = types.definition(FILE_DESCRIPTOR).is_some_and(|found| found.origin == Origin::Builtin);
    let layout = if builtin { Layout::of_message(types, FILE_DESCRIPTOR) } else { descriptors().clone() };
    let id = layout.top.first().copied().unwrap_or_default();
    let writer = Writer { types, layout, proto3: file.proto3() };
    let json = writer.file(file, known);
    let mut bytes = Vec::new();
    match encode(&writer.layout, id, &json, &mut bytes, 0) {
        Ok(()) => bytes,
        Err(_) => Vec::new(),
    }
}

struct Writer<'t, 'a> {
    types: &'t Types<'a>,
    layout: Layout,
    proto3: bool,
}

impl Writer<'_, '_> {
    fn file(&self, file: &File, known: impl Fn(&str) -> bool) -> Json {
        let scope = file.scope();
        let imports: Vec<&String> = file.imports.iter().filter(|path| known(path)).collect();
        let public: Vec<&String> = file.public_imports.iter().filter(|path| known(path)).collect();
        let dependencies = [imports.as_slice(), &public].concat();
        let syntax = file.syntax.map(|syntax| match syntax {
            Syntax::Proto2 => "proto2",
            Syntax::Proto3 => "proto3",
        });
        json!({
            "name": "default",
            "package": file.package,
            "dependency": dependencies,
            "public_dependency": (imports.len()..imports.len() + public.len()).collect::<Vec<_>>(),
            "message_type": file.messages.iter().map(|message| self.message(scope, message)).collect::<Vec<_>>(),
            "enum_type": file.enums.iter().map(|declared| self.enumeration(scope, declared)).collect::<Vec<_>>(),
            "service": file.services.iter().map(|service| self.service(scope, service)).collect::<Vec<_>>(),
            "extension": self.extends(scope, &file.extends),
            "options": self.options(scope, &file.options, "FileOptions"),
            "syntax": syntax,
        })
    }

    fn message(&self, outer: &str, message: &Message) -> Json {
        let scope = &join(outer, &message.name);
        let mut fields = Vec::new();
        let mut nested: Vec<Json> =
            message.messages.iter().map(|nested| self.message(scope, nested)).collect();
        let mut oneofs: Vec<Json> = message.oneofs.iter().map(|oneof| {
            json!({ "name": oneof.name, "options": self.options(scope, &oneof.options, "OneofOptions") })
        }).collect();
        for (oneof, field) in message.members() {
            let mut json = self.field(scope, field);
            if let Some(oneof) = oneof {
                json["oneof_index"] = oneof.into();
            } else if self.proto3 && field.label == Some(Label::Optional) {
                json["oneof_index"] = oneofs.len().into();
                json["proto3_optional"] = true.into();
                oneofs.push(json!({ "name": format!("_{}", field.name) }));
            }
            if let Type::Map(key, value) = &field.of {
                nested.push(self.entry(scope, &field.name, [key, value]));
            }
            fields.push(json);
        }
        let grouped = message.oneofs.iter().enumerate();
        let grouped = grouped.flat_map(|(at, oneof)| oneof.groups.iter().map(move |group| (Some(at), group)));
        for (oneof, group) in message.groups.iter().map(|group| (None, group)).chain(grouped) {
            let (field, message) = self.group(scope, group, oneof);
            fields.push(field);
            nested.push(message);
        }
        let (ranges, names) = reserved(&message.reserved, 1);
        json!({
            "name": message.name,
            "field": fields,
            "extension": self.extends(scope, &message.extends),
            "nested_type": nested,
            "enum_type": message.enums.iter().map(|nested| self.enumeration(scope, nested)).collect::<Vec<_>>(),
            "extension_range": self.extension_ranges(scope, message),
            "oneof_decl": oneofs,
            "options": self.options(scope, &message.options, "MessageOptions"),
            "reserved_range": ranges,
            "reserved_name": names,
        })
    }

    fn extension_ranges(&self, scope: &str, message: &Message) -> Vec<Json> {
        let mut all = Vec::new();
        for extensions in &message.extensions {
            let options = self.options(scope, &extensions.options, "ExtensionRangeOptions");
            for mut range in extensions.ranges.iter().filter_map(|reserved| range(reserved, 1)) {
                range["options"] = options.clone().into();
                all.push(range);
            }
        }
        all
    }

    fn field(&self, scope: &str, field: &Field) -> Json {
        let (of, name) = match &field.of {
            Type::Named(name) => self.type_of(scope, name),
            Type::Map(..) => {
                (Some("TYPE_MESSAGE"), Some(format!(".{}", join(scope, &entry_name(&field.name)))))
            }
        };
        let repeated = matches!(field.of, Type::Map(..)) || field.label == Some(Label::Repeated);
        json!({
            "name": field.name,
            "number": field.number,
            "label": if repeated { "LABEL_REPEATED" } else { label(field.label) },
            "type": of,
            "type_name": name,
            "default_value": field.default,
            "json_name": field.json_name,
            "options": self.options(scope, &field.options, "FieldOptions"),
        })
    }

    fn type_of(&self, scope: &str, name: &str) -> (Option<&'static str>, Option<String>) {
        if let Some((_, scalar)) = SCALARS.iter().find(|(own, _)| *own == name) {
            return (Some(scalar), None);
        }
        match self.types.resolve(scope, name) {
            None => (None, Some(name.to_owned())),
            Some((full, definition)) => {
                let of = if matches!(definition.what, What::Enum(_)) { "TYPE_ENUM" } else { "TYPE_MESSAGE" };
                (Some(of), Some(format!(".{full}")))
            }
        }
    }

    fn entry(&self, scope: &str, field: &str, of: [&String; 2]) -> Json {
        let fields = (1..).zip(["key", "value"]).zip(of).map(|((number, name), of)| {
            let (of, type_name) = self.type_of(scope, of);
            json!({ "name": name, "number": number, "label": label(None), "type": of, "type_name": type_name })
        });
        json!({
            "name": entry_name(field),
            "field": fields.collect::<Vec<_>>(),
            "options": { "map_entry": true },
        })
    }

    /// The field that a group is, and its message.
    fn group(&self, outer: &str, group: &Group, oneof: Option<usize>) -> (Json, Json) {
        let scope = &join(outer, &group.name);
        let field = json!({
            "name": group.name.to_lowercase(),
            "number": group.number,
            "label": label(group.label),
            "type": "TYPE_GROUP",
            "type_name": format!(".{scope}"),
            "oneof_index": oneof,
        });
        let fields: Vec<Json> = group.fields.iter().map(|field| self.field(scope, field)).collect();
        (field, json!({ "name": group.name, "field": fields }))
    }

    fn extends(&self, scope: &str, extends: &[Extend]) -> Vec<Json> {
        let mut fields = Vec::new();
        for extend in extends {
            let target = self.type_of(scope, &extend.target).1;
            for field in &extend.fields {
                let mut json = self.field(scope, field);
                json["extendee"] = target.clone().into();
                if self.proto3 && field.label == Some(Label::Optional) {
                    json["proto3_optional"] = true.into();
                }
                fields.push(json);
            }
        }
        fields
    }

    fn enumeration(&self, scope: &str, declared: &Enum) -> Json {
        let (ranges, names) = reserved(&declared.reserved, 0);
        let values = declared.values.iter().map(|value| {
            let options = self.options(scope, &value.options, "EnumValueOptions");
            json!({ "name": value.name, "number": value.number, "options": options })
        });
        json!({
            "name": declared.name,
            "value": values.collect::<Vec<_>>(),
            "options": self.options(scope, &declared.options, "EnumOptions"),
            "reserved_range": ranges,
            "reserved_name": names,
        })
    }

    fn service(&self, scope: &str, service: &Service) -> Json {
        let methods = service.methods.iter().map(|method| {
            json!({
                "name": method.name,
                "input_type": self.type_of(scope, &method.request.of).1,
                "output_type": self.type_of(scope, &method.response.of).1,
                "options": self.options(scope, &method.options, "MethodOptions"),
                "client_streaming": method.request.many.then_some(true),
                "server_streaming": method.response.many.then_some(true),
            })
        });
        json!({
            "name": service.name,
            "method": methods.collect::<Vec<_>>(),
            "options": self.options(scope, &service.options, "ServiceOptions"),
        })
    }

    /// The options of an item, without those that nothing defines: that is no error, because they do not matter to
    /// records.
    fn options(&self, scope: &str, settings: &[Setting], message: &str) -> Option<Json> {
        let id = self.layout.by_name(&format!("google.protobuf.{message}"))?;
        let mut options = Map::new();
        for setting in settings {
            let plain =
                setting.name.name.split('.').map(|name| Part { name: name.to_owned(), custom: false });
            let first = if setting.name.custom { vec![setting.name.clone()] } else { plain.collect() };
            let path = [first, setting.path.clone()].concat();
            let Some(option) = self.option(scope, id, &path, &setting.value) else { continue };
            if encode(&self.layout, id, &Json::Object(option.clone()), &mut Vec::new(), DEPTH_OF_OPTIONS)
                .is_ok()
            {
                merge(&mut options, option);
            }
        }
        (!options.is_empty()).then_some(Json::Object(options))
    }

    /// `a.b = 1` as `{"a": {"b": 1}}`.
    fn option(&self, scope: &str, id: u32, path: &[Part], value: &Value) -> Option<Map<String, Json>> {
        let (part, rest) = path.split_first()?;
        let key = if part.custom { format!("[{}]", part.name) } else { part.name.clone() };
        let (key, kind, many) = self.field_of(scope, id, &key)?;
        let value = match (kind, rest) {
            (_, []) => self.value(scope, kind, value)?,
            (Kind::Message(inner), _) => Json::Object(self.option(scope, inner, rest, value)?),
            _ => return None,
        };
        let list = matches!(value, Json::Array(_) | Json::Object(_)) && self.is_map(kind);
        let value = if many && !value.is_array() && !list { json!([value]) } else { value };
        Some(Map::from_iter([(key, value)]))
    }

    /// The full key, kind and label of a field or extension.
    fn field_of(&self, scope: &str, id: u32, key: &str) -> Option<(String, Kind, bool)> {
        let message = self.layout.message(id);
        let key = match key.strip_prefix('[').and_then(|key| key.strip_suffix(']')) {
            Some(extension) => format!("[{}]", self.types.resolve_extension(scope, extension)?.0),
            None => key.to_owned(),
        };
        let field = &message.fields[message.field(&key)? as usize];
        Some((key, field.kind, field.many))
    }

    fn is_map(&self, kind: Kind) -> bool {
        matches!(kind, Kind::Message(id) if self.layout.message(id).entry)
    }

    fn value(&self, scope: &str, kind: Kind, value: &Value) -> Option<Json> {
        Some(match (value, kind) {
            (Value::List(list), _) if self.is_map(kind) => {
                let mut all = Map::new();
                for entry in list {
                    merge(&mut all, self.value(scope, kind, entry)?.as_object()?.clone());
                }
                Json::Object(all)
            }
            (Value::List(list), _) => {
                Json::Array(list.iter().map(|value| self.value(scope, kind, value)).collect::<Option<_>>()?)
            }
            (Value::Map(entries), Kind::Message(id)) => {
                let mut object = Map::new();
                for (key, value) in entries {
                    let (key, kind, many) = self.field_of(scope, id, key)?;
                    let value = self.value(scope, kind, value)?;
                    let single = many && !value.is_array() && !self.is_map(kind);
                    object.insert(key, if single { json!([value]) } else { value });
                }
                if !self.layout.message(id).entry {
                    return Some(Json::Object(object));
                }
                let key = object.remove("key").unwrap_or_default();
                let key = key.as_str().map_or_else(|| key.to_string(), str::to_owned);
                Json::Object(Map::from_iter([(key, object.remove("value").unwrap_or_default())]))
            }
            (Value::Text(text), Kind::Bytes) => STANDARD.encode(text).into(),
            (Value::Word(word), Kind::Bool) => word.parse::<bool>().ok()?.into(),
            (Value::Number(number), _) => decimal(number).into(),
            (Value::Text(word) | Value::Word(word), _) => word.as_str().into(),
            (Value::Map(_), _) => return None,
        })
    }
}

/// Adds `more` as if both had been written one after the other.
fn merge(object: &mut Map<String, Json>, more: Map<String, Json>) {
    for (key, value) in more {
        match (object.get_mut(&key), value) {
            (Some(Json::Object(old)), Json::Object(new)) => merge(old, new),
            (Some(Json::Array(old)), Json::Array(new)) => old.extend(new),
            (_, value) => drop(object.insert(key, value)),
        }
    }
}

fn label(label: Option<Label>) -> &'static str {
    match label {
        Some(Label::Required) => "LABEL_REQUIRED",
        Some(Label::Repeated) => "LABEL_REPEATED",
        Some(Label::Optional) | None => "LABEL_OPTIONAL",
    }
}

fn reserved(all: &[Vec<Reserved>], beyond: i32) -> (Vec<Json>, Vec<&String>) {
    let ranges = all.iter().flatten().filter_map(|reserved| range(reserved, beyond));
    let names = all.iter().flatten().filter_map(|reserved| match reserved {
        Reserved::Name(name) => Some(name),
        Reserved::Number(_) | Reserved::Range(..) => None,
    });
    (ranges.collect(), names.collect())
}

/// `beyond`: how far the end of a range is behind its last number, which differs between messages and enums.
fn range(reserved: &Reserved, beyond: i32) -> Option<Json> {
    let (first, last) = match reserved {
        Reserved::Name(_) => return None,
        Reserved::Number(number) => (*number, *number),
        Reserved::Range(first, NUMBER_MAX) if beyond == 0 => (*first, i32::MAX),
        Reserved::Range(first, last) => (*first, *last),
    };
    Some(json!({ "start": first, "end": last.saturating_add(beyond) }))
}
