//! Records as JSON, by the rules that Protobuf has for it: names in camel case, numbers of 64 bits as strings, bytes in
//! base64. Fields that are not in the record are left out.

use super::known;
use super::layout::{FieldType, Form, Kind, Known, Layout, MessageType, Rule};
use super::validate::{mismatch, text};
use super::wire::{self, Fault};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Map, Number, Value};
use std::collections::BTreeMap;

/// The message of type `id` that `data` is.
pub(super) fn decode(layout: &Layout, id: u32, mut data: &[u8]) -> Result<Value, Fault> {
    Decoder { layout, written: false, fills: false }.message(id, &mut data, None, 0)
}

/// The same with the names of fields as they are written in the schema.
pub(super) fn decode_written(layout: &Layout, id: u32, mut data: &[u8]) -> Result<Value, Fault> {
    Decoder { layout, written: true, fills: false }.message(id, &mut data, None, 0)
}

/// The same with the defaults of the fields that a record cannot lack.
pub(super) fn decode_row(layout: &Layout, id: u32, mut data: &[u8]) -> Result<Value, Fault> {
    Decoder { layout, written: true, fills: true }.message(id, &mut data, None, 0)
}

#[derive(Clone, Copy)]
struct Decoder<'a> {
    layout: &'a Layout,
    written: bool,
    fills: bool,
}

/// The field that comes next, and how it is encoded.
#[derive(Clone, Copy)]
struct Next<'m> {
    rule: &'m Rule,
    field: &'m FieldType,
    form: u8,
}

/// The fields of a message that were read so far, by their places.
#[derive(Default)]
struct Found {
    values: BTreeMap<u32, Value>,
    /// The field that is set in a oneof.
    oneofs: BTreeMap<u32, u32>,
    required: u32,
}

impl Found {
    /// Notes that a field comes next. Of the fields of a oneof, the last one counts.
    fn begin(&mut self, rule: &Rule, field: &FieldType) {
        if rule.required != 0 && !self.values.contains_key(&rule.field) {
            self.required += 1;
        }
        if let Some(before) = field.oneof.and_then(|oneof| self.oneofs.insert(oneof, rule.field))
            && before != rule.field
        {
            self.values.remove(&before);
        }
    }

    fn list(&mut self, place: u32) -> &mut Vec<Value> {
        let value = self.values.entry(place).or_insert_with(|| Value::Array(Vec::new()));
        let Value::Array(list) = value else { unreachable!("a repeated field is a list") };
        list
    }

    fn map(&mut self, place: u32) -> &mut Map<String, Value> {
        let value = self.values.entry(place).or_insert_with(|| Value::Object(Map::new()));
        let Value::Object(map) = value else { unreachable!("a map is an object") };
        map
    }
}

impl Decoder<'_> {
    fn message(self, id: u32, data: &mut &[u8], group: Option<u32>, depth: usize) -> Result<Value, Fault> {
        wire::check_depth(depth)?;
        let message = self.layout.message(id);
        let mut found = Found::default();
        let mut closed = group.is_none();
        while !data.is_empty() {
            let (number, form) = wire::tag(data)?;
            if form == wire::GROUP_END {
                wire::end(group, number)?;
                closed = true;
                break;
            }
            match message.rule(number) {
                Some(rule) if rule.form != Form::Any => {
                    let field = &message.fields[rule.field as usize];
                    found.begin(rule, field);
                    let read = self.field(&mut found, Next { rule, field, form }, data, depth);
                    read.map_err(|fault| fault.within(&field.name))?;
                }
                _ => wire::skip(data, number, form, depth)?,
            }
        }
        if !closed {
            return Err(Fault::new("the group has no end"));
        }
        if found.required < message.required {
            return Err(missing(message, &found));
        }
        if self.fills && message.known == Known::None && !message.entry {
            self.fill(message, &mut found, depth)?;
        }
        self.object(message, found, depth)
    }

    fn fill(self, message: &MessageType, found: &mut Found, depth: usize) -> Result<(), Fault> {
        for (place, field) in (0..).zip(&message.fields) {
            if matches!(field.kind, Kind::Message(id) if self.layout.message(id).entry) {
                found.map(place);
            } else if field.many {
                found.list(place);
            } else if !field.explicit && !found.values.contains_key(&place) {
                found.values.insert(place, self.default(field.kind, depth)?);
            }
        }
        Ok(())
    }

    fn object(self, message: &MessageType, found: Found, depth: usize) -> Result<Value, Fault> {
        let named = found.values.into_iter().map(|(place, value)| {
            let field = &message.fields[place as usize];
            (if self.written { &field.name } else { &field.json }.clone(), value)
        });
        let mut object: Map<String, Value> = named.collect();
        match message.known {
            Known::None => Ok(Value::Object(object)),
            Known::Any => self.any(object, depth),
            Known::Wrapper => match (object.remove("value"), message.fields.first()) {
                (Some(value), _) => Ok(value),
                (None, Some(field)) => self.default(field.kind, depth),
                (None, None) => Ok(Value::Null),
            },
            Known::Timestamp
            | Known::Duration
            | Known::FieldMask
            | Known::Struct
            | Known::Value
            | Known::ListValue => known::to_json(message.known, object),
        }
    }

    fn field(self, found: &mut Found, next: Next<'_>, data: &mut &[u8], depth: usize) -> Result<(), Fault> {
        let Next { rule, field, form } = next;
        if form == wire::LENGTH && field.many && field.kind.packs() {
            let mut packed = wire::bytes(data)?;
            let list = found.list(rule.field);
            while !packed.is_empty() {
                list.push(self.number(field.kind, &mut packed)?);
            }
            return Ok(());
        }
        let value = self.value(next, data, depth)?;
        if let Kind::Message(id) = field.kind
            && self.layout.message(id).entry
        {
            let (key, value) = self.entry(self.layout.message(id), value, depth)?;
            found.map(rule.field).insert(key, value);
        } else if field.many {
            found.list(rule.field).push(value);
        } else {
            found.values.insert(rule.field, value);
        }
        Ok(())
    }

    fn value(
        self,
        Next { rule, field, form }: Next<'_>,
        data: &mut &[u8],
        depth: usize,
    ) -> Result<Value, Fault> {
        match (rule.form, form) {
            (Form::Varint, wire::VARINT)
            | (Form::Fixed32, wire::FIXED32)
            | (Form::Fixed64, wire::FIXED64) => self.number(field.kind, data),
            (Form::Text, wire::LENGTH) => Ok(text(wire::bytes(data)?)?.into()),
            (Form::Bytes, wire::LENGTH) if field.kind == Kind::Bytes => {
                Ok(STANDARD.encode(wire::bytes(data)?).into())
            }
            (Form::Bytes, wire::LENGTH) => Ok(String::from_utf8_lossy(wire::bytes(data)?).into()),
            (Form::Message, wire::LENGTH) => {
                self.message(rule.target, &mut wire::bytes(data)?, None, depth + 1)
            }
            (Form::Message, wire::GROUP) => self.message(rule.target, data, Some(rule.number), depth + 1),
            (wanted, found) => Err(mismatch(wanted, found)),
        }
    }

    fn number(self, kind: Kind, data: &mut &[u8]) -> Result<Value, Fault> {
        Ok(match kind {
            Kind::Bool => (wire::varint(data)? != 0).into(),
            Kind::Int32 => low(wire::varint(data)?).cast_signed().into(),
            Kind::Int64 => wire::varint(data)?.cast_signed().to_string().into(),
            Kind::Uint32 => low(wire::varint(data)?).into(),
            Kind::Uint64 => wire::varint(data)?.to_string().into(),
            Kind::Sint32 => wire::unzigzag(low(wire::varint(data)?).into()).into(),
            Kind::Sint64 => wire::unzigzag(wire::varint(data)?).to_string().into(),
            Kind::Enum(id) => self.symbol(id, low(wire::varint(data)?).cast_signed()),
            Kind::Fixed32 => u32::from_le_bytes(wire::fixed(data)?).into(),
            Kind::Fixed64 => u64::from_le_bytes(wire::fixed(data)?).to_string().into(),
            Kind::Sfixed32 => i32::from_le_bytes(wire::fixed(data)?).into(),
            Kind::Sfixed64 => i64::from_le_bytes(wire::fixed(data)?).to_string().into(),
            Kind::Float => float(f32::from_le_bytes(wire::fixed(data)?)),
            Kind::Double => double(f64::from_le_bytes(wire::fixed(data)?)),
            Kind::Text(_) | Kind::Bytes | Kind::Message(_) | Kind::Group(_) | Kind::Unknown => Value::Null,
        })
    }

    fn symbol(self, id: u32, number: i32) -> Value {
        let declared = &self.layout.enums[id as usize];
        match declared.names.get(&number) {
            _ if declared.name == known::NULL => Value::Null,
            Some(name) => name.as_str().into(),
            None => number.into(),
        }
    }

    /// Key and value of a map. Each is left out in the record if it is the default.
    fn entry(self, entry: &MessageType, value: Value, depth: usize) -> Result<(String, Value), Fault> {
        let Value::Object(mut object) = value else {
            return Err(Fault::new("the entry of the map is no message"));
        };
        let mut part = |name: &str, place: usize| match (object.remove(name), entry.fields.get(place)) {
            (Some(value), _) => Ok(value),
            (None, Some(field)) => self.default(field.kind, depth),
            (None, None) => Ok(Value::Null),
        };
        let key = part("key", 0)?;
        let key = key.as_str().map_or_else(|| key.to_string(), str::to_owned);
        Ok((key, part("value", 1)?))
    }

    fn default(self, kind: Kind, depth: usize) -> Result<Value, Fault> {
        if let Kind::Message(id) | Kind::Group(id) = kind {
            self.message(id, &mut [].as_slice(), None, depth + 1)
        } else if matches!(kind, Kind::Text(_) | Kind::Bytes) {
            Ok("".into())
        } else {
            self.number(kind, &mut [0; 8].as_slice())
        }
    }

    /// A message of any type, with the fields of that type if the schema has it.
    fn any(self, mut object: Map<String, Value>, depth: usize) -> Result<Value, Fault> {
        let Some(Value::String(url)) = object.remove("typeUrl") else { return Ok(Value::Object(object)) };
        let mut result = Map::new();
        let name = url.rsplit('/').next().unwrap_or_default();
        let id = self.layout.by_name(name);
        result.insert("@type".to_owned(), url.as_str().into());
        let value = object.remove("value");
        let Some(id) = id else {
            result.extend(value.map(|value| ("value".to_owned(), value)));
            return Ok(Value::Object(result));
        };
        let bytes = STANDARD.decode(value.as_ref().and_then(Value::as_str).unwrap_or_default());
        let bytes = bytes.map_err(|_| Fault::new("the value is not base64"))?;
        let inner = self
            .message(id, &mut bytes.as_slice(), None, depth + 1)
            .map_err(|fault| fault.within("value"))?;
        if self.layout.message(id).known == Known::None
            && let Value::Object(fields) = inner
        {
            result.extend(fields);
        } else {
            result.insert("value".to_owned(), inner);
        }
        Ok(Value::Object(result))
    }
}

#[cold]
fn missing(message: &MessageType, found: &Found) -> Fault {
    let absent = |rule: &&Rule| rule.required != 0 && !found.values.contains_key(&rule.field);
    let rule = message.rules.iter().find(absent);
    let name = rule.map_or("", |rule| message.fields[rule.field as usize].name.as_str());
    Fault::new(format!("the required field `{name}` is missing"))
}

/// Numbers of 32 bits may be encoded with 64; the upper ones do not count.
fn low(value: u64) -> u32 {
    let [a, b, c, d, ..] = value.to_le_bytes();
    u32::from_le_bytes([a, b, c, d])
}

/// With as many digits as a number of 32 bits needs.
fn float(value: f32) -> Value {
    double(value.to_string().parse().unwrap_or(f64::NAN))
}

fn double(value: f64) -> Value {
    match Number::from_f64(value) {
        Some(number) => Value::Number(number),
        None if value.is_nan() => "NaN".into(),
        None if value > 0.0 => "Infinity".into(),
        None => "-Infinity".into(),
    }
}
