//! Records from JSON. Accepts what Protobuf's own libraries accept: names of fields in both spellings, numbers as
//! strings, enums by name or number.

use super::known;
use super::layout::{FieldType, Kind, Known, Layout, MessageType};
use super::wire::{self, Fault};
use crate::digits::{self, Digits};
use base64::Engine as _;
use base64::alphabet::{STANDARD, URL_SAFE};
use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};
use serde_json::{Map, Value};
use std::collections::HashSet;

const LENIENT: GeneralPurposeConfig =
    GeneralPurposeConfig::new().with_decode_padding_mode(DecodePaddingMode::Indifferent);
const BASE64: GeneralPurpose = GeneralPurpose::new(&STANDARD, LENIENT);
const BASE64_URL: GeneralPurpose = GeneralPurpose::new(&URL_SAFE, LENIENT);

/// Appends `value` as a message of type `id` that `depth` others enclose.
pub(super) fn encode(
    layout: &Layout,
    id: u32,
    value: &Value,
    out: &mut Vec<u8>,
    depth: usize,
) -> Result<(), Fault> {
    Encoder { layout, digits: &Digits::default() }.message(id, value, out, depth)
}

/// Appends a record whose numbers were written with these digits.
pub(super) fn encode_record(
    layout: &Layout,
    id: u32,
    value: &Value,
    digits: &Digits,
    out: &mut Vec<u8>,
) -> Result<(), Fault> {
    Encoder { layout, digits }.message(id, value, out, 0)
}

#[derive(Clone, Copy)]
struct Encoder<'a> {
    layout: &'a Layout,
    digits: &'a Digits,
}

impl Encoder<'_> {
    fn message(self, id: u32, value: &Value, out: &mut Vec<u8>, depth: usize) -> Result<(), Fault> {
        wire::check_depth(depth)?;
        let message = self.layout.message(id);
        match (message.known, value) {
            (Known::Any, Value::Object(object)) => self.any(message, object, out, depth),
            (Known::Value, _) => self.json_value(message, value, out, depth),
            (Known::Struct, Value::Object(_)) => self.first_field(message, value, out, depth),
            (Known::ListValue, Value::Array(_)) | (Known::Wrapper, _) => {
                self.first_field(message, value, out, depth)
            }
            (known @ (Known::Timestamp | Known::Duration | Known::FieldMask), Value::String(text)) => {
                let fields = known::from_text(known, text)?;
                self.fields(message, fields.as_object().unwrap_or(&Map::new()), out, depth)
            }
            (Known::None, Value::Object(object)) => self.fields(message, object, out, depth),
            _ => Err(Fault::new(format!("{} cannot be {}", message.name, describe(value)))),
        }
    }

    fn fields<'v>(
        self,
        message: &MessageType,
        object: impl IntoIterator<Item = (&'v String, &'v Value)>,
        out: &mut Vec<u8>,
        depth: usize,
    ) -> Result<(), Fault> {
        let mut present: Vec<(&FieldType, &Value)> = Vec::new();
        let mut oneofs = HashSet::new();
        for (key, value) in object {
            let Some(place) = message.field(key) else {
                return Err(Fault::new(format!("{} has no field `{key}`", message.name)));
            };
            let field = &message.fields[place as usize];
            if value.is_null() && !self.takes_null(field) {
                continue;
            }
            if field.oneof.is_some_and(|oneof| !oneofs.insert(oneof)) {
                return Err(Fault::new(format!("`{key}` is not the only field of its oneof")));
            }
            present.push((field, value));
        }
        present.sort_by_key(|(field, _)| field.number);
        if let Some(pair) = present.windows(2).find(|pair| pair[0].0.number == pair[1].0.number) {
            return Err(Fault::new(format!("the field `{}` is given twice", pair[0].0.name)));
        }
        let required = present.iter().filter(|(field, _)| field.required).count();
        if required < message.required as usize {
            let given: HashSet<u32> = present.iter().map(|(field, _)| field.number).collect();
            let absent = message.fields.iter().find(|field| field.required && !given.contains(&field.number));
            let name = absent.map_or("", |field| &field.name);
            return Err(Fault::new(format!("the required field `{name}` is missing")));
        }
        for (field, value) in present {
            self.field(field, value, out, depth).map_err(|fault| fault.within(&field.name))?;
        }
        Ok(())
    }

    /// `null` means that a field is absent, except where it is a value.
    fn takes_null(self, field: &FieldType) -> bool {
        if let Kind::Message(id) = field.kind {
            self.layout.message(id).known == Known::Value && !field.many
        } else {
            matches!(field.kind, Kind::Enum(id) if self.layout.enums[id as usize].name == known::NULL)
        }
    }

    fn field(self, field: &FieldType, value: &Value, out: &mut Vec<u8>, depth: usize) -> Result<(), Fault> {
        if let Kind::Message(id) = field.kind
            && self.layout.message(id).entry
        {
            return self.map(field, id, value, out, depth);
        }
        if !field.many {
            let before = out.len();
            self.one(field, value, out, depth)?;
            if !field.explicit && is_default(&out[before..]) {
                out.truncate(before);
            }
            return Ok(());
        }
        let Value::Array(list) = value else { return Err(refused("a list", value)) };
        if !field.packed {
            return list.iter().try_for_each(|value| self.one(field, value, out, depth));
        }
        let mut packed = Vec::new();
        for value in list {
            self.scalar(field.kind, value, &mut packed)?;
        }
        if !packed.is_empty() {
            wire::write_tag(out, field.number, wire::LENGTH);
            wire::write_bytes(out, &packed);
        }
        Ok(())
    }

    /// Tag and value.
    fn one(self, field: &FieldType, value: &Value, out: &mut Vec<u8>, depth: usize) -> Result<(), Fault> {
        wire::write_tag(out, field.number, field.kind.wire());
        if let Kind::Message(id) = field.kind {
            let mut inner = Vec::new();
            self.message(id, value, &mut inner, depth + 1)?;
            wire::write_bytes(out, &inner);
        } else if let Kind::Group(id) = field.kind {
            self.message(id, value, out, depth + 1)?;
            wire::write_tag(out, field.number, wire::GROUP_END);
        } else {
            self.scalar(field.kind, value, out)?;
        }
        Ok(())
    }

    fn map(
        self,
        field: &FieldType,
        id: u32,
        value: &Value,
        out: &mut Vec<u8>,
        depth: usize,
    ) -> Result<(), Fault> {
        let Value::Object(object) = value else { return Err(refused("an object", value)) };
        let entry = self.layout.message(id);
        let [key_type, value_type] = entry.fields.as_slice() else {
            return Err(Fault::new(format!("{} is no entry of a map", entry.name)));
        };
        for (key, value) in object {
            let mut inner = Vec::new();
            let key_value = match (key_type.kind, key.as_str()) {
                (Kind::Bool, "true") => true.into(),
                (Kind::Bool, "false") => false.into(),
                _ => key.as_str().into(),
            };
            self.one(key_type, &key_value, &mut inner, depth + 1)
                .and_then(|()| self.one(value_type, value, &mut inner, depth + 1))
                .map_err(|fault| fault.within(key))?;
            wire::write_tag(out, field.number, wire::LENGTH);
            wire::write_bytes(out, &inner);
        }
        Ok(())
    }

    fn scalar(self, kind: Kind, value: &Value, out: &mut Vec<u8>) -> Result<(), Fault> {
        match kind {
            Kind::Bool => out.push(value.as_bool().ok_or_else(|| refused("true or false", value))?.into()),
            // Negative numbers are encoded as if they had 64 bits.
            Kind::Int32 => wire::write_varint(out, i64::from(self.integer::<i32>(value)?).cast_unsigned()),
            Kind::Int64 => wire::write_varint(out, self.integer::<i64>(value)?.cast_unsigned()),
            Kind::Uint32 => wire::write_varint(out, self.integer::<u32>(value)?.into()),
            Kind::Uint64 => wire::write_varint(out, self.integer(value)?),
            Kind::Sint32 => wire::write_varint(out, wire::zigzag(self.integer::<i32>(value)?.into())),
            Kind::Sint64 => wire::write_varint(out, wire::zigzag(self.integer(value)?)),
            Kind::Fixed32 => out.extend(self.integer::<u32>(value)?.to_le_bytes()),
            Kind::Fixed64 => out.extend(self.integer::<u64>(value)?.to_le_bytes()),
            Kind::Sfixed32 => out.extend(self.integer::<i32>(value)?.to_le_bytes()),
            Kind::Sfixed64 => out.extend(self.integer::<i64>(value)?.to_le_bytes()),
            Kind::Float => out.extend(real::<f32>(value, |value| value.is_finite())?.to_le_bytes()),
            Kind::Double => out.extend(real::<f64>(value, |value| value.is_finite())?.to_le_bytes()),
            Kind::Enum(id) => wire::write_varint(out, i64::from(self.symbol(id, value)?).cast_unsigned()),
            Kind::Text(_) => {
                wire::write_bytes(out, value.as_str().ok_or_else(|| refused("a text", value))?.as_bytes())
            }
            Kind::Bytes => {
                let text = value.as_str().ok_or_else(|| refused("bytes in base64", value))?;
                let bytes = BASE64.decode(text).or_else(|_| BASE64_URL.decode(text));
                wire::write_bytes(out, &bytes.map_err(|_| Fault::new("the text is not base64"))?);
            }
            Kind::Message(_) | Kind::Group(_) | Kind::Unknown => {
                return Err(Fault::new("the type of the field is not defined"));
            }
        }
        Ok(())
    }

    /// Numbers may be strings, and whole ones may be written as `1.0`.
    fn integer<T: std::str::FromStr>(self, value: &Value) -> Result<T, Fault> {
        let text = value.as_str().map(Into::into).or_else(|| self.digits.of(value));
        let text = text.ok_or_else(|| refused("a whole number", value))?;
        digits::integer(&text).ok_or_else(|| Fault::new(format!("`{text}` is no whole number of this type")))
    }

    fn symbol(self, id: u32, value: &Value) -> Result<i32, Fault> {
        let declared = &self.layout.enums[id as usize];
        if value.is_null() && declared.name == known::NULL {
            return Ok(0);
        }
        let Some(name) = value.as_str() else { return self.integer(value) };
        let number = declared.numbers.get(name).copied().or_else(|| name.parse().ok());
        number.ok_or_else(|| Fault::new(format!("{} has no value `{name}`", declared.name)))
    }

    /// A message whose form in JSON is that of its only field.
    fn first_field(
        self,
        message: &MessageType,
        value: &Value,
        out: &mut Vec<u8>,
        depth: usize,
    ) -> Result<(), Fault> {
        match message.fields.first() {
            Some(field) => self.field(field, value, out, depth),
            None => Err(Fault::new(format!("{} has no field", message.name))),
        }
    }

    /// Any JSON as a `google.protobuf.Value`.
    fn json_value(
        self,
        message: &MessageType,
        value: &Value,
        out: &mut Vec<u8>,
        depth: usize,
    ) -> Result<(), Fault> {
        let name = match value {
            Value::Null => "null_value",
            Value::Bool(_) => "bool_value",
            Value::Number(_) => "number_value",
            Value::String(_) => "string_value",
            Value::Array(_) => "list_value",
            Value::Object(_) => "struct_value",
        };
        match message.field(name) {
            Some(place) => self.one(&message.fields[place as usize], value, out, depth),
            None => Err(Fault::new(format!("{} has no field `{name}`", message.name))),
        }
    }

    /// The fields of a message next to its type, as `{"@type": "type.googleapis.com/sales.Order", "id": 7}`.
    fn any(
        self,
        message: &MessageType,
        object: &Map<String, Value>,
        out: &mut Vec<u8>,
        depth: usize,
    ) -> Result<(), Fault> {
        let Some(Value::String(url)) = object.get("@type") else {
            return if object.is_empty() { Ok(()) } else { Err(Fault::new("`@type` is missing")) };
        };
        let inner = match self.layout.by_name(url.rsplit('/').next().unwrap_or_default()) {
            Some(id) => {
                let mut inner = Vec::new();
                if self.layout.message(id).known == Known::None {
                    let fields = object.iter().filter(|(key, _)| *key != "@type");
                    wire::check_depth(depth + 1)?;
                    self.fields(self.layout.message(id), fields, &mut inner, depth + 1)?;
                } else {
                    self.message(id, object.get("value").unwrap_or(&Value::Null), &mut inner, depth + 1)?;
                }
                BASE64.encode(inner).into()
            }
            None => object.get("value").cloned().unwrap_or_default(),
        };
        let mut fields = Map::new();
        fields.insert("type_url".to_owned(), url.as_str().into());
        fields.insert("value".to_owned(), inner);
        self.fields(message, &fields, out, depth)
    }
}

/// Whether a field that was just written has the value that its absence means: all bits are zero. That of -0.0 is not.
fn is_default(mut written: &[u8]) -> bool {
    wire::tag(&mut written).is_ok() && written.iter().all(|&byte| byte == 0)
}

fn real<T: std::str::FromStr>(value: &Value, finite: fn(&T) -> bool) -> Result<T, Fault> {
    let text = digits(value).ok_or_else(|| refused("a number", value))?;
    let special = matches!(text.as_str(), "NaN" | "Infinity" | "-Infinity");
    let parsed = text.parse().ok().filter(|parsed| special || finite(parsed));
    parsed.ok_or_else(|| Fault::new(format!("`{text}` is no number of this type")))
}

fn digits(value: &Value) -> Option<String> {
    value.as_str().map(str::to_owned).or_else(|| value.as_number().map(ToString::to_string))
}

#[cold]
fn refused(wanted: &str, found: &Value) -> Fault {
    Fault::new(format!("expected {wanted}, found {}", describe(found)))
}

fn describe(value: &Value) -> &'static str {
    match value {
        Value::Null => "null",
        Value::Bool(_) => "true or false",
        Value::Number(_) => "a number",
        Value::String(_) => "a text",
        Value::Array(_) => "a list",
        Value::Object(_) => "an object",
    }
}
