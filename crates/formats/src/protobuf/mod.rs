//! Schemas in Protocol Buffers, versions 2 and 3.
//!
//! Confluent's registry identifies a schema by a text that keeps how names, ranges and options were written. That text is
//! therefore printed from the parsed file ([`model`]), not from a descriptor, and the same parsed file is compiled into
//! the tables by which records are checked, read and written ([`layout`]).

mod builtin;
mod check;
mod compare;
mod decode;
mod descriptor;
mod encode;
mod entity;
mod known;
mod layout;
mod model;
mod names;
mod normalize;
mod parse;
mod print;
mod row;
mod scan;
mod validate;
mod wire;

#[cfg(test)]
mod tests;

pub use known::{parse_timestamp, timestamp};

use crate::digits::Digits;
use crate::row::{Budget, RowType};
use crate::schema::{DEPTH_MAX, Difference, Reader, RecordError, Referenced, SchemaError};
use crate::tags::{EntityTags, TagChanges};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use layout::Layout;
use model::File;
use names::Types;
use std::collections::HashSet;
use wire::Fault;

/// A schema with the schemas that it refers to.
#[derive(Debug, Clone)]
pub struct Schema {
    file: File,
    references: Vec<File>,
    /// The paths by which the references are imported.
    paths: HashSet<String>,
    layout: Layout,
}

impl Schema {
    /// Reads a schema, which is the text of a `.proto` file or the base64 of a `FileDescriptorProto`. `references` has
    /// the files that it imports, each after those that it imports itself; unused ones are allowed. `strict` refuses
    /// what protoc would refuse; without it, types that nothing defines are allowed, too.
    pub fn parse(text: &str, references: &[Referenced], strict: bool) -> Result<Self, SchemaError> {
        let file = read(text)?;
        let parsed = references.iter().map(|reference| {
            read(&reference.text).map_err(|error| {
                let message = format!("reference {}: {}", reference.name, error.message);
                SchemaError { message, position: error.position }
            })
        });
        let files = parsed.collect::<Result<Vec<File>, _>>()?;
        let paths: HashSet<String> = references.iter().map(|reference| reference.name.clone()).collect();
        let layout = {
            let types = Types::new(&file, &files);
            if strict {
                check::check(&file, &types)?;
            }
            let imported = file.public_imports.first().and_then(|path| {
                let place = references.iter().position(|reference| reference.name == *path);
                place.map(|place| &files[place]).or_else(|| builtin::file(path))
            });
            let top = imported.filter(|_| is_wrapper(&file)).unwrap_or(&file);
            Layout::of_schema(&types, top, std::iter::once(&file).chain(&files))
        };
        Ok(Self { file, references: files, paths, layout })
    }

    /// The text that the registry stores and compares. It is Confluent's: types keep the names by which they were
    /// written, which in a descriptor are full names with a leading dot.
    pub fn canonical(&self) -> String {
        print::print(&self.file)
    }

    /// The text with `normalize=true`, which is the same however the schema was written.
    pub fn normalized(&self) -> String {
        print::print(&normalize::normalize(&self.file, &self.types()))
    }

    /// The canonical text with other tags.
    pub fn tagged(&self, changes: TagChanges<'_>) -> Result<String, SchemaError> {
        let mut file = self.file.clone();
        changes.apply(|entity, change| entity::edit(&mut file, entity, change))?;
        Ok(print::print(&file))
    }

    /// The messages and fields that have tags.
    pub fn tags(&self) -> Vec<EntityTags> {
        entity::tags(&self.file.messages, "")
    }

    /// The names of the fields of the messages that are in no other one.
    pub fn top_fields(&self) -> impl Iterator<Item = &str> {
        let fields = self.file.messages.iter().flat_map(|message| &message.fields);
        fields.map(|field| field.name.as_str())
    }

    /// The base64 of the `FileDescriptorProto`.
    pub fn serialized(&self) -> String {
        let known = |path: &str| self.paths.contains(path) || builtin::file(path).is_some();
        STANDARD.encode(descriptor::write(&self.file, &self.types(), known))
    }

    /// Why data of `writer` cannot be read with this schema. Empty: it can.
    pub fn differences(&self, writer: &Self, reader: Reader) -> Vec<Difference> {
        let (own, other) = (self.types(), writer.types());
        let side = compare::Side { file: &self.file, types: &own };
        compare::differences(side, compare::Side { file: &writer.file, types: &other }, reader)
    }

    /// One record, which begins with the indexes of its message.
    pub fn decode(&self, data: &[u8]) -> Result<serde_json::Value, RecordError> {
        let (id, data) = self.begin(data)?;
        decode::decode(&self.layout, id, data).map_err(|fault| fault.record(&self.layout.message(id).name))
    }

    /// The type of the message that a record is, for [`Self::decode_row`].
    pub fn row_type(&self, data: &[u8]) -> Result<RowType, RecordError> {
        Ok(row::message(&self.layout, self.begin(data)?.0, &mut Budget::new()))
    }

    /// One record as a [row](crate::row). Fields have the names of the schema, and a field without presence has its default.
    pub fn decode_row(&self, data: &[u8]) -> Result<String, RecordError> {
        let (id, data) = self.begin(data)?;
        let row = decode::decode_row(&self.layout, id, data);
        row.map(|row| row.to_string()).map_err(|fault| fault.record(&self.layout.message(id).name))
    }

    /// A record with the indexes of its message: that with the full name `message`, or the first one of the schema.
    pub fn encode(&self, value: &serde_json::Value, message: Option<&str>) -> Result<Vec<u8>, RecordError> {
        self.encode_exactly(value, &Digits::default(), message)
    }

    /// A record of the first message, from JSON text.
    pub fn encode_json(&self, json: &str) -> Result<Vec<u8>, RecordError> {
        Digits::parse(json, |value, digits| self.encode_exactly(value, digits, None))
    }

    fn encode_exactly(
        &self,
        value: &serde_json::Value,
        digits: &Digits,
        message: Option<&str>,
    ) -> Result<Vec<u8>, RecordError> {
        let (id, indexes) = match message {
            Some(name) => {
                self.indexes(name).ok_or_else(|| RecordError(format!("the schema has no message {name}")))?
            }
            None => (self.first()?, vec![0]),
        };
        let mut data = Vec::new();
        if indexes == [0] {
            data.push(0);
        } else {
            let count = i64::try_from(indexes.len()).unwrap_or(i64::MAX);
            std::iter::once(count)
                .chain(indexes)
                .for_each(|index| wire::write_varint(&mut data, wire::zigzag(index)));
        }
        let encoded = encode::encode_record(&self.layout, id, value, digits, &mut data);
        encoded.map_err(|fault| fault.record(&self.layout.message(id).name))?;
        Ok(data)
    }

    /// Whether `data` is exactly one record of this schema, with the indexes of its message.
    pub fn validate(&self, data: &[u8]) -> Result<(), RecordError> {
        let (id, data) = self.begin(data)?;
        validate::validate(&self.layout, id, data)
            .map_err(|fault| fault.record(&self.layout.message(id).name))
    }

    /// The full name of the message that indexes stand for. No indexes mean the first message.
    pub fn message_at(&self, indexes: &[i32]) -> Option<String> {
        let id = self.layout.at(if indexes.is_empty() { &[0] } else { indexes })?;
        Some(self.layout.message(id).name.clone())
    }

    /// The full name of the message of a record, which begins with its indexes.
    pub fn message_name(&self, data: &[u8]) -> Option<String> {
        let (id, _) = self.begin(data).ok()?;
        Some(self.layout.message(id).name.clone())
    }

    fn types(&self) -> Types<'_> {
        Types::new(&self.file, &self.references)
    }

    fn first(&self) -> Result<u32, RecordError> {
        self.layout.top.first().copied().ok_or_else(|| RecordError("the schema has no message".to_owned()))
    }

    /// Reads the indexes that a record begins with.
    fn begin<'d>(&self, mut data: &'d [u8]) -> Result<(u32, &'d [u8]), RecordError> {
        if let [0, rest @ ..] = data {
            return Ok((self.first()?, rest));
        }
        let wrong = |fault: Fault| fault.record("the indexes of the message");
        let count = wire::unzigzag(wire::varint(&mut data).map_err(wrong)?);
        if !usize::try_from(count).is_ok_and(|count| count <= DEPTH_MAX) {
            return Err(RecordError(format!("the record begins with {count} indexes of a message")));
        }
        let mut indexes = Vec::new();
        for _ in 0..count {
            let index = wire::unzigzag(wire::varint(&mut data).map_err(wrong)?);
            indexes.push(i32::try_from(index).unwrap_or(-1));
        }
        let id = self.layout.at(&indexes);
        id.map(|id| (id, data)).ok_or_else(|| RecordError(format!("the schema has no message {indexes:?}")))
    }

    /// The message with this full name, and its indexes.
    fn indexes(&self, name: &str) -> Option<(u32, Vec<i64>)> {
        let wanted = self.layout.by_name(name)?;
        let mut among = &self.layout.top;
        let mut indexes = Vec::new();
        loop {
            let encloses = |id: &u32| {
                let rest = name.strip_prefix(self.layout.message(*id).name.as_str());
                rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
            };
            let place = among.iter().position(encloses)?;
            indexes.push(i64::try_from(place).ok()?);
            if among[place] == wanted {
                return Some((wanted, indexes));
            }
            among = &self.layout.message(among[place]).nested;
        }
    }
}

/// A file that consists of one public import stands for the imported file.
fn is_wrapper(file: &File) -> bool {
    file.public_imports.len() == 1
        && file.imports.is_empty()
        && file.messages.is_empty()
        && file.enums.is_empty()
        && file.services.is_empty()
        && file.extends.is_empty()
}

/// Text comes first: nothing that is base64 is a `.proto` file.
fn read(text: &str) -> Result<File, SchemaError> {
    let file = parse::parse(text).or_else(|error| match STANDARD.decode(text.trim()) {
        Ok(bytes) => descriptor::read(&bytes),
        Err(_) => Err(error),
    })?;
    names::check_lengths(&file)?;
    Ok(file)
}
