//! What is needed to read and write records: the fields of each message by number, with their types resolved.

use super::model::{Field, File, Group, Label, Message, Type, flag};
use super::names::{Definition, Types, What, join};
use super::wire;
use std::collections::{BTreeMap, HashMap, VecDeque};

/// All messages and enums that records of a schema can contain. Messages are known by their place in `messages`.
#[derive(Debug, Clone, Default)]
pub(super) struct Layout {
    pub(super) messages: Vec<MessageType>,
    pub(super) enums: Vec<EnumType>,
    /// The messages of the file that are not nested in others.
    pub(super) top: Vec<u32>,
    names: HashMap<String, u32>,
}

#[derive(Debug, Clone, Default)]
pub(super) struct MessageType {
    /// The full name.
    pub(super) name: String,
    /// As declared.
    pub(super) fields: Vec<FieldType>,
    /// One rule per field, by number.
    pub(super) rules: Vec<Rule>,
    /// How many fields are required.
    pub(super) required: u32,
    pub(super) nested: Vec<u32>,
    /// Whether this is an entry of a map.
    pub(super) entry: bool,
    pub(super) known: Known,
    /// Places of the fields by their names and by their names in JSON.
    by_name: Vec<u32>,
    by_json: Vec<u32>,
}

#[derive(Debug, Clone)]
pub(super) struct FieldType {
    pub(super) name: String,
    pub(super) json: String,
    pub(super) number: u32,
    pub(super) kind: Kind,
    pub(super) many: bool,
    pub(super) packed: bool,
    pub(super) required: bool,
    /// Whether a message without the field differs from one in which it has its default.
    pub(super) explicit: bool,
    pub(super) oneof: Option<u32>,
}

/// What validation must know of a field, in few bytes.
#[derive(Debug, Clone, Copy)]
pub(super) struct Rule {
    pub(super) number: u32,
    /// The place among the fields.
    pub(super) field: u32,
    /// The message that the field holds.
    pub(super) target: u32,
    /// The place among the required fields, from 1. 0: the field is not required.
    pub(super) required: u32,
    pub(super) form: Form,
    pub(super) many: bool,
}

/// How a value is encoded.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Form {
    Varint,
    Fixed32,
    Fixed64,
    /// Bytes that must be UTF-8.
    Text,
    Bytes,
    Message,
    /// The type is not known, so that everything is allowed.
    Any,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Bool,
    Int32,
    Int64,
    Uint32,
    Uint64,
    Sint32,
    Sint64,
    Fixed32,
    Fixed64,
    Sfixed32,
    Sfixed64,
    Float,
    Double,
    /// Whether it must be UTF-8.
    Text(bool),
    Bytes,
    Enum(u32),
    Message(u32),
    Group(u32),
    Unknown,
}

#[derive(Debug, Clone, Default)]
pub(super) struct EnumType {
    pub(super) name: String,
    pub(super) names: BTreeMap<i32, String>,
    pub(super) numbers: HashMap<String, i32>,
}

/// Messages that have a form of their own in JSON.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) enum Known {
    #[default]
    None,
    Any,
    Timestamp,
    Duration,
    FieldMask,
    Struct,
    Value,
    ListValue,
    /// One of the wrappers of scalar types.
    Wrapper,
}

impl Layout {
    /// All messages of the schema: those of `top` are what records can be, those of `files` may be in an `Any`.
    pub(super) fn of_schema<'a>(
        types: &Types<'a>,
        top: &File,
        files: impl Iterator<Item = &'a File>,
    ) -> Self {
        let mut compiler = Compiler::new(types);
        let messages = top.messages.iter().map(|message| join(top.scope(), &message.name));
        let ids: Vec<u32> = messages.filter_map(|name| compiler.named(name)).collect();
        for file in files {
            for message in &file.messages {
                compiler.named(join(file.scope(), &message.name));
            }
        }
        let mut layout = compiler.finish();
        layout.top = ids;
        layout
    }

    /// The message `name` and what it can contain.
    pub(super) fn of_message(types: &Types<'_>, name: &str) -> Self {
        let mut compiler = Compiler::new(types);
        let id = compiler.named(name.to_owned());
        let mut layout = compiler.finish();
        layout.top = id.into_iter().collect();
        layout
    }

    pub(super) fn message(&self, id: u32) -> &MessageType {
        &self.messages[id as usize]
    }

    pub(super) fn by_name(&self, name: &str) -> Option<u32> {
        self.names.get(name).copied()
    }

    /// The message at a path of indexes: the first one is that among the messages of the file.
    pub(super) fn at(&self, indexes: &[i32]) -> Option<u32> {
        let mut among = &self.top;
        let mut found = None;
        for &index in indexes {
            let id = *among.get(usize::try_from(index).ok()?)?;
            among = &self.message(id).nested;
            found = Some(id);
        }
        found
    }
}

impl MessageType {
    pub(super) fn rule(&self, number: u32) -> Option<&Rule> {
        // Most messages number their fields from 1 without gaps.
        let direct = self.rules.get((number as usize).wrapping_sub(1));
        if direct.is_some_and(|rule| rule.number == number) {
            return direct;
        }
        let place = self.rules.binary_search_by_key(&number, |rule| rule.number).ok()?;
        self.rules.get(place)
    }

    /// The place of the field that a key in JSON names.
    pub(super) fn field(&self, key: &str) -> Option<u32> {
        let json = self.by_json.binary_search_by(|&place| self.fields[place as usize].json.as_str().cmp(key));
        let place = json.map(|place| self.by_json[place]).ok();
        place.or_else(|| {
            let name =
                self.by_name.binary_search_by(|&place| self.fields[place as usize].name.as_str().cmp(key));
            name.map(|place| self.by_name[place]).ok()
        })
    }

    fn index(&mut self) {
        let mut places: Vec<u32> = (0..).take(self.fields.len()).collect();
        places.sort_by(|&a, &b| self.fields[a as usize].name.cmp(&self.fields[b as usize].name));
        self.by_name.clone_from(&places);
        places.sort_by(|&a, &b| self.fields[a as usize].json.cmp(&self.fields[b as usize].json));
        self.by_json = places;
        for (place, field) in (0..).zip(&self.fields) {
            let (form, target) = field.kind.form();
            let (number, many) = (field.number, field.many);
            self.rules.push(Rule { number, field: place, target, required: 0, form, many });
        }
        self.rules.sort_by_key(|rule| rule.number);
        self.rules.dedup_by_key(|rule| rule.number);
        for rule in self.rules.iter_mut().filter(|rule| self.fields[rule.field as usize].required) {
            self.required += 1;
            rule.required = self.required;
        }
    }
}

impl Kind {
    fn scalar(name: &str, proto3: bool) -> Option<Self> {
        Some(match name {
            "bool" => Self::Bool,
            "int32" => Self::Int32,
            "int64" => Self::Int64,
            "uint32" => Self::Uint32,
            "uint64" => Self::Uint64,
            "sint32" => Self::Sint32,
            "sint64" => Self::Sint64,
            "fixed32" => Self::Fixed32,
            "fixed64" => Self::Fixed64,
            "sfixed32" => Self::Sfixed32,
            "sfixed64" => Self::Sfixed64,
            "float" => Self::Float,
            "double" => Self::Double,
            "string" => Self::Text(proto3),
            "bytes" => Self::Bytes,
            _ => return None,
        })
    }

    /// How values are encoded, and the message that they are.
    fn form(self) -> (Form, u32) {
        match self {
            Self::Bool
            | Self::Int32
            | Self::Int64
            | Self::Uint32
            | Self::Uint64
            | Self::Sint32
            | Self::Sint64
            | Self::Enum(_) => (Form::Varint, 0),
            Self::Fixed32 | Self::Sfixed32 | Self::Float => (Form::Fixed32, 0),
            Self::Fixed64 | Self::Sfixed64 | Self::Double => (Form::Fixed64, 0),
            Self::Text(true) => (Form::Text, 0),
            Self::Text(false) | Self::Bytes => (Form::Bytes, 0),
            Self::Message(id) | Self::Group(id) => (Form::Message, id),
            Self::Unknown => (Form::Any, 0),
        }
    }

    /// The wire type with which single values are written.
    pub(super) fn wire(self) -> u8 {
        match self.form().0 {
            Form::Varint => wire::VARINT,
            Form::Fixed32 => wire::FIXED32,
            Form::Fixed64 => wire::FIXED64,
            Form::Message if matches!(self, Self::Group(_)) => wire::GROUP,
            Form::Text | Form::Bytes | Form::Message | Form::Any => wire::LENGTH,
        }
    }

    /// Whether several values can be packed together.
    pub(super) fn packs(self) -> bool {
        matches!(self.form().0, Form::Varint | Form::Fixed32 | Form::Fixed64)
    }
}

/// Gives each message a place before its fields are known, because messages can contain each other.
struct Compiler<'t, 'a> {
    types: &'t Types<'a>,
    layout: Layout,
    enums: HashMap<String, u32>,
    open: VecDeque<(u32, Definition<'a>)>,
}

/// Where a field is declared.
#[derive(Clone, Copy)]
struct FieldScope<'s> {
    scope: &'s str,
    proto3: bool,
    oneof: Option<usize>,
}

impl<'t, 'a> Compiler<'t, 'a> {
    fn new(types: &'t Types<'a>) -> Self {
        Self { types, layout: Layout::default(), enums: HashMap::new(), open: VecDeque::new() }
    }

    fn finish(mut self) -> Layout {
        while let Some((id, definition)) = self.open.pop_front() {
            let mut message = std::mem::take(&mut self.layout.messages[id as usize]);
            match definition.what {
                What::Message(declared) => self.message(&mut message, declared, definition.proto3),
                What::Group(declared) => {
                    let place = FieldScope { scope: &message.name, proto3: definition.proto3, oneof: None };
                    let fields = declared.fields.iter().map(|field| self.field(place, field));
                    message.fields = fields.collect();
                }
                What::Enum(_) => {}
            }
            message.index();
            self.layout.messages[id as usize] = message;
        }
        self.layout
    }

    fn named(&mut self, name: String) -> Option<u32> {
        let definition = self.types.definition(&name)?;
        Some(self.id(name, definition))
    }

    fn id(&mut self, name: String, definition: Definition<'a>) -> u32 {
        if let Some(&id) = self.layout.names.get(&name) {
            return id;
        }
        let id = self.push(MessageType { known: known(&name), name: name.clone(), ..MessageType::default() });
        self.layout.names.insert(name, id);
        self.open.push_back((id, definition));
        id
    }

    fn push(&mut self, message: MessageType) -> u32 {
        self.layout.messages.push(message);
        place_of_last(&self.layout.messages)
    }

    fn message(&mut self, message: &mut MessageType, declared: &'a Message, proto3: bool) {
        let name = message.name.clone();
        let place = FieldScope { scope: &name, proto3, oneof: None };
        for (oneof, field) in declared.members() {
            message.fields.push(self.field(FieldScope { oneof, ..place }, field));
        }
        for group in &declared.groups {
            message.fields.extend(self.group(place, group));
        }
        for (oneof, declared) in declared.oneofs.iter().enumerate() {
            let place = FieldScope { oneof: Some(oneof), ..place };
            message.fields.extend(declared.groups.iter().filter_map(|group| self.group(place, group)));
        }
        for extension in self.types.extensions_of(&name) {
            message.fields.extend(self.extension(&extension));
        }
        message.nested =
            declared.messages.iter().filter_map(|nested| self.named(join(&name, &nested.name))).collect();
        message.entry = declared.map_entry();
    }

    fn field(&mut self, place: FieldScope<'_>, field: &Field) -> FieldType {
        let kind = match &field.of {
            Type::Named(name) => self.kind(place, name),
            Type::Map(key, value) => Kind::Message(self.entry(place, &field.name, [key, value])),
        };
        let many = field.label == Some(Label::Repeated) || matches!(field.of, Type::Map(..));
        let message = matches!(kind, Kind::Message(_) | Kind::Group(_));
        FieldType {
            name: field.name.clone(),
            json: field.json_name.clone().unwrap_or_else(|| camel(&field.name)),
            number: field.number.unsigned_abs(),
            kind,
            many,
            packed: many && kind.packs() && flag(&field.options, "packed").unwrap_or(place.proto3),
            required: field.label == Some(Label::Required),
            explicit: !place.proto3
                || place.oneof.is_some()
                || message
                || field.label == Some(Label::Optional),
            oneof: place.oneof.and_then(|oneof| u32::try_from(oneof).ok()),
        }
    }

    fn kind(&mut self, place: FieldScope<'_>, name: &str) -> Kind {
        if let Some(kind) = Kind::scalar(name, place.proto3) {
            return kind;
        }
        let Some((name, definition)) = self.types.resolve(place.scope, name) else { return Kind::Unknown };
        match definition.what {
            What::Message(_) | What::Group(_) => Kind::Message(self.id(name, definition)),
            What::Enum(declared) => {
                if let Some(&id) = self.enums.get(&name) {
                    return Kind::Enum(id);
                }
                let mut compiled = EnumType { name: name.clone(), ..EnumType::default() };
                for value in &declared.values {
                    compiled.names.entry(value.number).or_insert_with(|| value.name.clone());
                    compiled.numbers.insert(value.name.clone(), value.number);
                }
                self.layout.enums.push(compiled);
                let id = place_of_last(&self.layout.enums);
                self.enums.insert(name, id);
                Kind::Enum(id)
            }
        }
    }

    /// The message that `map<…>` stands for.
    fn entry(&mut self, place: FieldScope<'_>, field: &str, of: [&String; 2]) -> u32 {
        let kinds = of.map(|name| self.kind(place, name));
        let fields = (1..).zip(["key", "value"]).zip(kinds).map(|((number, name), kind)| FieldType {
            name: name.to_owned(),
            json: name.to_owned(),
            number,
            kind,
            many: false,
            packed: false,
            required: false,
            explicit: true,
            oneof: None,
        });
        let name = join(place.scope, &entry_name(field));
        let mut entry = MessageType { name, fields: fields.collect(), entry: true, ..MessageType::default() };
        entry.index();
        self.push(entry)
    }

    fn group(&mut self, place: FieldScope<'_>, group: &'a Group) -> Option<FieldType> {
        let id = self.named(join(place.scope, &group.name))?;
        let name = group.name.to_lowercase();
        Some(FieldType {
            json: camel(&name),
            name,
            number: group.number.unsigned_abs(),
            kind: Kind::Group(id),
            many: group.label == Some(Label::Repeated),
            packed: false,
            required: group.label == Some(Label::Required),
            explicit: true,
            oneof: place.oneof.and_then(|oneof| u32::try_from(oneof).ok()),
        })
    }

    fn extension(&mut self, full: &str) -> Option<FieldType> {
        let extension = self.types.extension(full)?;
        let scope = full.rsplit_once('.').map_or("", |(scope, _)| scope);
        let field = self.field(FieldScope { scope, proto3: extension.proto3, oneof: None }, extension.field);
        let name = format!("[{full}]");
        Some(FieldType { json: name.clone(), name, explicit: true, ..field })
    }
}

fn place_of_last<T>(items: &[T]) -> u32 {
    u32::try_from(items.len() - 1).expect("a schema has less than 2³² types")
}

fn known(name: &str) -> Known {
    match name.strip_prefix("google.protobuf.") {
        Some("Any") => Known::Any,
        Some("Timestamp") => Known::Timestamp,
        Some("Duration") => Known::Duration,
        Some("FieldMask") => Known::FieldMask,
        Some("Struct") => Known::Struct,
        Some("Value") => Known::Value,
        Some("ListValue") => Known::ListValue,
        Some(
            "DoubleValue" | "FloatValue" | "Int64Value" | "UInt64Value" | "Int32Value" | "UInt32Value"
            | "BoolValue" | "StringValue" | "BytesValue",
        ) => Known::Wrapper,
        _ => Known::None,
    }
}

/// `order_id` as `orderId`.
pub(super) fn camel(name: &str) -> String {
    let mut upper = false;
    let mut result = String::with_capacity(name.len());
    for character in name.chars() {
        if character == '_' {
            upper = true;
        } else {
            result.push(if upper { character.to_ascii_uppercase() } else { character });
            upper = false;
        }
    }
    result
}

/// The name that protoc gives the entries of the map `field`.
pub(super) fn entry_name(field: &str) -> String {
    format!("{}Entry", camel(&format!("_{field}")))
}
