//! Records from JSON to Avro's binary encoding.

use serde_json::{Map, Value};

use super::decimal::{Decimal, reject_unconverted};
use super::default::NOT_FINITE;
use super::logical::narrowed;
use super::parse::shown;
use super::tree::{Field, Fixed, Primitive, Record, Shape, Tree, TypeId, Union};
use super::{Misfit, nests};
use crate::digits::{self, Digits};
use crate::schema::{DEPTH_MAX, RecordError};

/// Defaults can contain records whose fields have defaults, and so on, so that a record can become much larger than the
/// JSON that it comes from. This is how many values that are not in the JSON are looked at.
const ABSENT_MAX: usize = 1 << 22;

/// In unions with more types than this, each value has to name its type.
const PLAIN_TYPES_MAX: usize = 32;

pub(super) fn encode(tree: &Tree, value: &Value, digits: &Digits) -> Result<Vec<u8>, RecordError> {
    let mut output = Output { tree, digits, data: Vec::new(), absent: 0, in_default: false };
    output.value(tree.root, value, 0)?;
    Ok(output.data)
}

struct Output<'a> {
    tree: &'a Tree,
    digits: &'a Digits,
    data: Vec<u8>,
    absent: usize,
    /// Defaults never name the types of unions.
    in_default: bool,
}

impl Output<'_> {
    fn value(&mut self, id: TypeId, value: &Value, depth: usize) -> Result<(), Misfit> {
        let shape = self.tree.shape(id);
        let depth = depth + usize::from(nests(shape));
        if depth > DEPTH_MAX {
            return Err(Misfit::new(format!("the record is nested more than {DEPTH_MAX} levels deep")));
        }
        self.absent += usize::from(self.in_default);
        if let Some(decimal) = self.decimal(id) {
            let bytes = decimal.encode(value, self.digits)?;
            if decimal.size.is_none() {
                self.length(bytes.len());
            }
            self.data.extend(bytes);
            return Ok(());
        }
        if !self.in_default {
            reject_unconverted(self.tree, id, value)?;
        }
        match (shape, value) {
            (Shape::Union(union), _) => {
                let (position, value) = self.branch(union, value)?;
                self.length(position);
                return self.value(union.branches[position], value, depth);
            }
            (Shape::Primitive(primitive), _) => return self.primitive(*primitive, value),
            (Shape::Fixed(Fixed { size, .. }), Value::String(text)) => {
                let bytes = bytes(text).filter(|bytes| bytes.len() == *size);
                if let Some(bytes) = bytes {
                    self.data.extend(bytes);
                    return Ok(());
                }
            }
            (Shape::Enum(symbols), Value::String(symbol)) => {
                if let Some(position) = symbols.positions.get(symbol) {
                    self.length(*position);
                    return Ok(());
                }
            }
            (Shape::Array(items), Value::Array(values)) => {
                return self.blocks(values.iter().enumerate(), |output, (position, value)| {
                    output.value(*items, value, depth).map_err(|misfit| misfit.at(position))
                });
            }
            (Shape::Map(values), Value::Object(object)) => {
                return self.blocks(object.iter(), |output, (key, value)| {
                    output.bytes(key.as_bytes());
                    output.value(*values, value, depth).map_err(|misfit| misfit.at(key))
                });
            }
            (Shape::Record(record), Value::Object(object)) => return self.record(record, object, depth),
            _ => {}
        }
        Err(self.misfit(id, value))
    }

    /// Defaults of decimals are always written as bytes.
    fn decimal(&self, id: TypeId) -> Option<Decimal> {
        Decimal::of(self.tree, id).filter(|_| !self.in_default)
    }

    fn integer(&self, primitive: Primitive, value: &Value) -> Option<i64> {
        let number = value.as_i64().or_else(|| digits::integer(&self.digits.of(value)?))?;
        (primitive == Primitive::Long || i32::try_from(number).is_ok()).then_some(number)
    }

    fn primitive(&mut self, primitive: Primitive, value: &Value) -> Result<(), Misfit> {
        match (primitive, value) {
            (Primitive::Null, Value::Null) => {}
            (Primitive::Boolean, Value::Bool(value)) => self.data.push(u8::from(*value)),
            (Primitive::Int | Primitive::Long, _) => match self.integer(primitive, value) {
                Some(number) => self.long(number),
                None => return Err(self.misfit(primitive as TypeId, value)),
            },
            (Primitive::Float | Primitive::Double, _) => match decimal(value) {
                Some(number) if primitive == Primitive::Double => self.data.extend(number.to_le_bytes()),
                Some(number) if number.is_finite() && narrowed(number).is_infinite() => {
                    return Err(Misfit::new(format!("{number} is too large for a float")));
                }
                Some(number) => self.data.extend(narrowed(number).to_le_bytes()),
                None => return Err(self.misfit(primitive as TypeId, value)),
            },
            (Primitive::String, Value::String(text)) => self.bytes(text.as_bytes()),
            (Primitive::Bytes, Value::String(text)) => match bytes(text) {
                Some(bytes) => self.bytes(&bytes),
                None => return Err(Misfit::new("bytes are written as characters with codes up to 255")),
            },
            _ => return Err(self.misfit(primitive as TypeId, value)),
        }
        Ok(())
    }

    fn record(&mut self, record: &Record, object: &Map<String, Value>, depth: usize) -> Result<(), Misfit> {
        if let Some(unknown) = object.keys().find(|key| !record.positions.contains_key(*key)) {
            return Err(Misfit::new(format!("the record `{}` has no such field", record.named.name.full()))
                .at(unknown));
        }
        for field in &record.fields {
            match object.get(&field.name) {
                Some(value) => self.value(field.kind, value, depth),
                None => self.default(field, depth),
            }
            .map_err(|misfit| misfit.at(&field.name))?;
        }
        Ok(())
    }

    fn default(&mut self, field: &Field, depth: usize) -> Result<(), Misfit> {
        let Some(default) = &field.default else {
            return Err(Misfit::new("the field is missing and has no default"));
        };
        let start = self.data.len();
        let outer = std::mem::replace(&mut self.in_default, true);
        self.value(field.kind, default, depth)?;
        self.in_default = outer;
        // Long texts are quick to write, but take memory.
        self.absent += (self.data.len() - start) / 64;
        if self.absent > ABSENT_MAX {
            return Err(Misfit::new("the record becomes too large, because too many fields are missing"));
        }
        Ok(())
    }

    /// The type of the union to which the value belongs, and the value without that type's name.
    fn branch<'v>(&mut self, union: &Union, value: &'v Value) -> Result<(usize, &'v Value), Misfit> {
        let named = value
            .as_object()
            .filter(|object| object.len() == 1 && !self.in_default)
            .and_then(|object| object.iter().next())
            .and_then(|(name, inner)| Some((*union.positions.get(name)?, inner)));
        if let Some((position, inner)) = named
            && self.fits(union.branches[position], inner)
        {
            return Ok((position, inner));
        }
        if value.is_null()
            && let Some(position) = union.positions.get("null")
        {
            return Ok((*position, value));
        }
        if union.branches.len() > PLAIN_TYPES_MAX && !self.in_default {
            return named
                .ok_or_else(|| Misfit::new("the value has to name its type, as in {\"string\": \"x\"}"));
        }
        let positions = 0..union.branches.len();
        let fitting: Vec<usize> =
            positions.filter(|position| self.fits(union.branches[*position], value)).collect();
        match (fitting.as_slice(), named) {
            ([position], _) => Ok((*position, value)),
            ([position, ..], _) if self.in_default => Ok((*position, value)),
            ([], Some(named)) => Ok(named),
            ([], None) => {
                let names = self.names(union, 0..union.branches.len(), ", ");
                Err(Misfit::new(format!("{} fits none of [{names}]", shown(value))))
            }
            ([first, ..], _) => {
                let names = self.names(union, fitting.iter().copied(), " and ");
                let example = format!("{{\"{}\": …}}", self.tree.name(union.branches[*first]));
                Err(Misfit::new(format!("{} fits {names}: name the type, as in {example}", shown(value))))
            }
        }
    }

    fn names(&self, union: &Union, positions: impl Iterator<Item = usize>, separator: &str) -> String {
        let names = positions.take(PLAIN_TYPES_MAX).map(|position| self.tree.name(union.branches[position]));
        names.collect::<Vec<_>>().join(separator)
    }

    /// Whether the value can belong to the type, without a look at the values inside it.
    fn fits(&mut self, id: TypeId, value: &Value) -> bool {
        if let Some(decimal) = self.decimal(id) {
            return value.is_number() || decimal.encode(value, self.digits).is_ok();
        }
        match (self.tree.shape(id), value) {
            (Shape::Primitive(Primitive::Null), Value::Null)
            | (Shape::Primitive(Primitive::Boolean), Value::Bool(_))
            | (Shape::Primitive(Primitive::String), Value::String(_))
            | (Shape::Array(_), Value::Array(_))
            | (Shape::Map(_), Value::Object(_)) => true,
            (Shape::Primitive(primitive @ (Primitive::Int | Primitive::Long)), _) => {
                self.integer(*primitive, value).is_some()
            }
            // Otherwise the text "NaN" would fit both a string and a number.
            (Shape::Primitive(Primitive::Float | Primitive::Double), Value::String(_)) => {
                self.in_default && decimal(value).is_some()
            }
            (Shape::Primitive(Primitive::Float | Primitive::Double), _) => value.is_number(),
            (Shape::Primitive(Primitive::Bytes), Value::String(text)) => {
                text.chars().all(|c| u8::try_from(c).is_ok())
            }
            (Shape::Fixed(Fixed { size, .. }), Value::String(text)) => {
                bytes(text).is_some_and(|bytes| bytes.len() == *size)
            }
            (Shape::Enum(symbols), Value::String(symbol)) => symbols.positions.contains_key(symbol),
            (Shape::Record(record), Value::Object(object)) => {
                self.absent += record.fields.len().saturating_sub(object.len());
                object.keys().all(|key| record.positions.contains_key(key))
                    && record
                        .fields
                        .iter()
                        .all(|field| field.default.is_some() || object.contains_key(&field.name))
            }
            _ => false,
        }
    }

    fn blocks<T>(
        &mut self,
        items: impl ExactSizeIterator<Item = T>,
        mut item: impl FnMut(&mut Self, T) -> Result<(), Misfit>,
    ) -> Result<(), Misfit> {
        if items.len() > 0 {
            self.length(items.len());
            for value in items {
                item(self, value)?;
            }
        }
        self.long(0);
        Ok(())
    }

    fn bytes(&mut self, bytes: &[u8]) {
        self.length(bytes.len());
        self.data.extend_from_slice(bytes);
    }

    fn length(&mut self, length: usize) {
        self.long(i64::try_from(length).unwrap_or(i64::MAX));
    }

    #[expect(clippy::cast_possible_truncation, reason = "seven bits at a time")]
    fn long(&mut self, number: i64) {
        let mut rest = ((number << 1) ^ (number >> 63)).cast_unsigned();
        while rest > 0x7f {
            self.data.push(rest as u8 | 0x80);
            rest >>= 7;
        }
        self.data.push(rest as u8);
    }

    fn misfit(&self, id: TypeId, value: &Value) -> Misfit {
        Misfit::new(format!("{} does not fit the type {}", shown(value), self.tree.name(id)))
    }
}

fn decimal(value: &Value) -> Option<f64> {
    let text = value.as_str().filter(|text| NOT_FINITE.contains(text));
    value.as_f64().or_else(|| text?.parse().ok())
}

pub(super) fn bytes(text: &str) -> Option<Vec<u8>> {
    text.chars().map(|c| u8::try_from(c).ok()).collect()
}
