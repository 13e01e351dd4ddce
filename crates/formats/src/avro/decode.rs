//! Records in Avro's binary encoding. Reading a record and checking it are the same code with another [`Outcome`], so
//! that what was checked can be read.

use serde_json::Value;

use super::decimal::Decimal;
use super::logical::widened;
use super::tree::{Primitive, Record, Shape, Tree, TypeId};
use super::{Misfit, nests};
use crate::schema::{DEPTH_MAX, RecordError};

/// Values without a byte, as `null`, cost the sender nothing: a record can have only this many more than it has bytes.
const EMPTY_MAX: usize = 1 << 16;

/// What becomes of the values: JSON text, or nothing.
pub(super) trait Outcome: Sized {
    type Items: Default;
    type Entries: Default;

    fn leaf(value: impl FnOnce() -> Value) -> Self;
    fn text(json: impl FnOnce() -> String) -> Self;
    fn push(list: &mut Self::Items, item: Self);
    fn insert(object: &mut Self::Entries, key: &str, value: Self);
    fn list(list: Self::Items) -> Self;
    fn object(object: Self::Entries) -> Self;
}

/// Exactly one record.
pub(super) fn decode<O: Outcome>(tree: &Tree, data: &[u8]) -> Result<O, RecordError> {
    let mut input = Input::new(tree, data);
    let value = input.value(tree.root, 0)?;
    input.finish(value)
}

pub(super) struct Input<'a> {
    tree: &'a Tree,
    rest: &'a [u8],
    /// How many more values without a byte are allowed.
    empty: usize,
}

impl<'a> Input<'a> {
    pub(super) const fn new(tree: &'a Tree, data: &'a [u8]) -> Self {
        Self { tree, rest: data, empty: data.len() + EMPTY_MAX }
    }

    pub(super) fn finish<T>(self, value: T) -> Result<T, RecordError> {
        match self.rest.len() {
            0 => Ok(value),
            rest => Err(RecordError(format!("{rest} bytes are left after the end of the record"))),
        }
    }

    pub(super) fn boolean(&mut self) -> Result<bool, Misfit> {
        match self.take(1)? {
            [value @ (0 | 1)] => Ok(*value == 1),
            other => Err(Misfit::new(format!("{other:?} is not a boolean"))),
        }
    }

    pub(super) fn int(&mut self) -> Result<i32, Misfit> {
        i32::try_from(self.long()?).map_err(|_| Misfit::new("the number is too large for an int"))
    }

    pub(super) fn fixed(&mut self, size: usize) -> Result<&'a [u8], Misfit> {
        if size == 0 {
            self.count_empty()?;
        }
        self.take(size)
    }

    fn value<O: Outcome>(&mut self, id: TypeId, depth: usize) -> Result<O, Misfit> {
        let tree = self.tree;
        let shape = tree.shape(id);
        let depth = depth + usize::from(nests(shape));
        if depth > DEPTH_MAX {
            return Err(Misfit::new(format!("the record is nested more than {DEPTH_MAX} levels deep")));
        }
        match shape {
            Shape::Primitive(primitive) => self.primitive(id, *primitive),
            Shape::Fixed(fixed) => {
                let bytes = self.fixed(fixed.size)?;
                Ok(O::text(|| binary(tree, id, bytes)))
            }
            Shape::Enum(symbols) => {
                let position = self.position(symbols.symbols.len(), "symbols")?;
                Ok(O::leaf(|| Value::from(symbols.symbols[position].as_str())))
            }
            Shape::Array(items) => self.array(*items, depth),
            Shape::Map(values) => self.map(*values, depth),
            Shape::Record(record) => self.record(record, depth),
            Shape::Union(union) => {
                let position = self.position(union.branches.len(), "types")?;
                let branch = union.branches[position];
                let value = self.value(branch, depth)?;
                if matches!(tree.shape(branch), Shape::Primitive(Primitive::Null)) {
                    return Ok(value);
                }
                let mut tagged = O::Entries::default();
                O::insert(&mut tagged, tree.name(branch), value);
                Ok(O::object(tagged))
            }
        }
    }

    fn primitive<O: Outcome>(&mut self, id: TypeId, primitive: Primitive) -> Result<O, Misfit> {
        Ok(match primitive {
            Primitive::Null => {
                self.count_empty()?;
                O::leaf(|| Value::Null)
            }
            Primitive::Boolean => {
                let value = self.boolean()?;
                O::leaf(|| Value::Bool(value))
            }
            Primitive::Int => {
                let number = self.int()?;
                O::leaf(|| Value::from(number))
            }
            Primitive::Long => {
                let number = self.long()?;
                O::leaf(|| Value::from(number))
            }
            Primitive::Float => {
                let number = f32::from_le_bytes(self.array_of()?);
                O::leaf(|| decimal(widened(number)))
            }
            Primitive::Double => {
                let number = f64::from_le_bytes(self.array_of()?);
                O::leaf(|| decimal(number))
            }
            Primitive::Bytes => {
                let bytes = self.bytes()?;
                O::text(|| binary(self.tree, id, bytes))
            }
            Primitive::String => {
                let text = self.string()?;
                O::leaf(|| Value::from(text))
            }
        })
    }

    fn record<O: Outcome>(&mut self, record: &Record, depth: usize) -> Result<O, Misfit> {
        if record.fields.is_empty() {
            self.count_empty()?;
        }
        let mut object = O::Entries::default();
        for field in &record.fields {
            let value = self.value(field.kind, depth).map_err(|misfit| misfit.at(&field.name))?;
            O::insert(&mut object, &field.name, value);
        }
        Ok(O::object(object))
    }

    fn array<O: Outcome>(&mut self, items: TypeId, depth: usize) -> Result<O, Misfit> {
        let mut list = O::Items::default();
        let mut position = 0_usize;
        self.blocks(|input| {
            let item = input.value(items, depth).map_err(|misfit| misfit.at(position))?;
            O::push(&mut list, item);
            position += 1;
            Ok(())
        })?;
        Ok(O::list(list))
    }

    fn map<O: Outcome>(&mut self, values: TypeId, depth: usize) -> Result<O, Misfit> {
        let mut object = O::Entries::default();
        self.blocks(|input| {
            let key = input.string()?;
            let value = input.value(values, depth).map_err(|misfit| misfit.at(key))?;
            O::insert(&mut object, key, value);
            Ok(())
        })?;
        Ok(O::object(object))
    }

    /// Arrays and maps come in blocks, each with its number of items. If that is negative, the block's size follows.
    pub(super) fn blocks(
        &mut self,
        mut item: impl FnMut(&mut Self) -> Result<(), Misfit>,
    ) -> Result<(), Misfit> {
        loop {
            let count = self.long()?;
            if count == 0 {
                return Ok(());
            }
            let end = if count < 0 {
                let size = self.length()?;
                Some(self.rest.len() - size)
            } else {
                None
            };
            for _ in 0..count.unsigned_abs() {
                item(self)?;
            }
            if end.is_some_and(|end| end != self.rest.len()) {
                return Err(Misfit::new("the size of a block is wrong"));
            }
        }
    }

    pub(super) fn position(&mut self, count: usize, of: &str) -> Result<usize, Misfit> {
        let position = self.long()?;
        usize::try_from(position)
            .ok()
            .filter(|position| *position < count)
            .ok_or_else(|| Misfit::new(format!("number {position} of {count} {of}")))
    }

    pub(super) fn string(&mut self) -> Result<&'a str, Misfit> {
        std::str::from_utf8(self.bytes()?).map_err(|_| Misfit::new("the text is not UTF-8"))
    }

    pub(super) fn bytes(&mut self) -> Result<&'a [u8], Misfit> {
        let length = self.length()?;
        self.take(length)
    }

    /// The length of something that follows.
    fn length(&mut self) -> Result<usize, Misfit> {
        let length = self.long()?;
        match usize::try_from(length) {
            Ok(length) if length <= self.rest.len() => Ok(length),
            Ok(length) => Err(self.short(length)),
            Err(_) => Err(Misfit::new(format!("the length {length} is negative"))),
        }
    }

    /// The lowest bit of the number is its sign, the highest bit of each byte says whether another one follows.
    pub(super) fn long(&mut self) -> Result<i64, Misfit> {
        let mut number = 0_u64;
        for (position, &byte) in self.rest.iter().take(10).enumerate() {
            number |= u64::from(byte & 0x7f) << (7 * position);
            if byte & 0x80 == 0 {
                if position == 9 && byte > 1 {
                    break;
                }
                self.rest = &self.rest[position + 1..];
                return Ok((number >> 1).cast_signed() ^ -(number & 1).cast_signed());
            }
        }
        Err(if self.rest.len() < 10 {
            self.short(self.rest.len() + 1)
        } else {
            Misfit::new("a number is too long")
        })
    }

    pub(super) fn array_of<const N: usize>(&mut self) -> Result<[u8; N], Misfit> {
        let (bytes, rest) = self.rest.split_first_chunk().ok_or_else(|| self.short(N))?;
        self.rest = rest;
        Ok(*bytes)
    }

    fn take(&mut self, length: usize) -> Result<&'a [u8], Misfit> {
        let (bytes, rest) = self.rest.split_at_checked(length).ok_or_else(|| self.short(length))?;
        self.rest = rest;
        Ok(bytes)
    }

    fn short(&self, length: usize) -> Misfit {
        Misfit::new(format!("the record ends early: {length} bytes are needed, {} are left", self.rest.len()))
    }

    pub(super) fn count_empty(&mut self) -> Result<(), Misfit> {
        let left = self.empty.checked_sub(1);
        self.empty = left.ok_or_else(|| Misfit::new("the record has too many values that take no space"))?;
        Ok(())
    }
}

/// The JSON of a `bytes` or a `fixed`.
fn binary(tree: &Tree, id: TypeId, bytes: &[u8]) -> String {
    Decimal::of(tree, id)
        .and_then(|decimal| decimal.decode(bytes))
        .unwrap_or_else(|| characters(bytes).to_string())
}

fn characters(bytes: &[u8]) -> Value {
    bytes.iter().map(|&byte| char::from(byte)).collect::<String>().into()
}

/// JSON has no numbers for these three, so Avro writes strings.
pub(super) fn decimal(number: f64) -> Value {
    match serde_json::Number::from_f64(number) {
        Some(number) => Value::Number(number),
        None if number.is_nan() => Value::from("NaN"),
        None if number > 0.0 => Value::from("Infinity"),
        None => Value::from("-Infinity"),
    }
}

/// Text, because a [`Value`] would round decimals.
impl Outcome for String {
    type Items = Self;
    type Entries = Self;

    fn leaf(value: impl FnOnce() -> Value) -> Self {
        value().to_string()
    }

    fn text(json: impl FnOnce() -> String) -> Self {
        json()
    }

    fn push(list: &mut Self, item: Self) {
        list.extend([if list.is_empty() { "" } else { "," }, &item]);
    }

    fn insert(object: &mut Self, key: &str, value: Self) {
        <Self as Outcome>::push(object, Value::from(key).to_string());
        object.extend([":", &value]);
    }

    fn list(list: Self) -> Self {
        ["[", &list, "]"].concat()
    }

    fn object(object: Self) -> Self {
        ["{", &object, "}"].concat()
    }
}

/// For records that are only checked.
impl Outcome for () {
    type Items = ();
    type Entries = ();

    fn leaf(_: impl FnOnce() -> Value) {}
    fn text(_: impl FnOnce() -> String) {}
    fn push((): &mut (), (): Self) {}
    fn insert((): &mut (), _: &str, (): Self) {}
    fn list((): ()) {}
    fn object((): ()) {}
}
