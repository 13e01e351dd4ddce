//! What protoc refuses although the grammar allows it: such a schema would be useless to all who generate code from it.
//! Stored schemas are not checked again.

use super::model::{Enum, Extend, Field, File, Label, Message, NUMBER_MAX, Reserved, Type, flag, is_scalar};
use super::names::{Types, What, join};
use crate::schema::SchemaError;
use std::collections::{HashMap, HashSet};

/// Protobuf's own fields have these numbers.
const INTERNAL: std::ops::RangeInclusive<i32> = 19_000..=19_999;

type Result = std::result::Result<(), SchemaError>;

pub(super) fn check(file: &File, types: &Types<'_>) -> Result {
    let check = Check { types, proto3: file.proto3() };
    let scope = file.scope();
    if !scope.is_empty() {
        scope.split('.').try_for_each(|part| identifier("package", part))?;
    }
    for path in file.imports.iter().chain(&file.public_imports) {
        if path.contains(|letter: char| letter.is_control() || matches!(letter, '"' | '\\')) {
            return fail(format!("the path {path:?} cannot be imported"));
        }
    }
    let mut names = Names::new(scope);
    check.types(scope, &mut names, &file.messages, &file.enums)?;
    check.extends(scope, &mut names, &file.extends)?;
    for service in &file.services {
        names.add("service", &service.name)?;
        for method in &service.methods {
            identifier("method", &method.name)?;
            for of in [&method.request.of, &method.response.of] {
                check.message_type(scope, of, &method.name)?;
            }
        }
    }
    Ok(())
}

struct Check<'t, 'a> {
    types: &'t Types<'a>,
    proto3: bool,
}

/// The names that are taken in one scope.
struct Names<'n> {
    scope: &'n str,
    taken: HashSet<&'n str>,
}

impl<'n> Names<'n> {
    fn new(scope: &'n str) -> Self {
        Self { scope, taken: HashSet::new() }
    }

    fn add(&mut self, what: &str, name: &'n str) -> Result {
        identifier(what, name)?;
        if self.taken.insert(name) {
            return Ok(());
        }
        let place = if self.scope.is_empty() { "this file" } else { self.scope };
        fail(format!("`{name}` is defined twice in {place}"))
    }
}

impl Check<'_, '_> {
    fn types<'n>(
        &self,
        scope: &str,
        names: &mut Names<'n>,
        messages: &'n [Message],
        enums: &'n [Enum],
    ) -> Result {
        for message in messages {
            names.add("message", &message.name)?;
            self.message(&join(scope, &message.name), message)?;
        }
        for declared in enums {
            names.add("enum", &declared.name)?;
            // The values of an enum are names beside it, not in it.
            declared.values.iter().try_for_each(|value| names.add("value", &value.name))?;
            self.enumeration(&join(scope, &declared.name), declared)?;
        }
        Ok(())
    }

    fn message(&self, full: &str, message: &Message) -> Result {
        let mut names = Names::new(full);
        self.types(full, &mut names, &message.messages, &message.enums)?;
        self.extends(full, &mut names, &message.extends)?;
        for oneof in &message.oneofs {
            names.add("oneof", &oneof.name)?;
            if oneof.fields.is_empty() && oneof.groups.is_empty() {
                return fail(format!("the oneof {full}.{} has no field", oneof.name));
            }
        }
        let mut numbers: Vec<(i32, &str)> = Vec::new();
        for (_, field) in message.members() {
            names.add("field", &field.name)?;
            self.field(full, field)?;
            numbers.push((field.number, &field.name));
        }
        let groups = message.groups.iter().chain(message.oneofs.iter().flat_map(|oneof| &oneof.groups));
        for group in groups {
            names.add("group", &group.name)?;
            let scope = join(full, &group.name);
            group.fields.iter().try_for_each(|field| self.field(&scope, field))?;
            numbers.push((group.number, &group.name));
        }
        unique(full, &mut numbers)?;
        let ranges = [
            message.reserved.concat(),
            message.extensions.iter().flat_map(|own| own.ranges.clone()).collect(),
        ];
        free(full, &numbers, &ranges.concat())
    }

    fn field(&self, scope: &str, field: &Field) -> Result {
        let Field { name, number, .. } = field;
        if !(1..=NUMBER_MAX).contains(number) || INTERNAL.contains(number) {
            let wrong = format!("{scope}.{name} has the number {number}");
            return fail(format!("{wrong}; allowed are 1 to {NUMBER_MAX} without 19000 to 19999"));
        }
        match &field.of {
            Type::Named(of) => self.type_of(scope, of, name)?,
            Type::Map(key, value) => {
                if !is_scalar(key) || matches!(key.as_str(), "bytes" | "float" | "double") {
                    return fail(format!("the keys of the map {scope}.{name} cannot be of type {key}"));
                }
                self.type_of(scope, value, name)?;
            }
        }
        match &field.default {
            Some(_) if self.proto3 => {
                fail(format!("{scope}.{name} has a default, which proto3 does not support"))
            }
            Some(default) => self.default(scope, field, default),
            None => Ok(()),
        }
    }

    fn type_of(&self, scope: &str, of: &str, user: &str) -> Result {
        if is_scalar(of) || self.types.resolve(scope, of).is_some() {
            return Ok(());
        }
        fail(format!("{scope}.{user} has the type `{of}`, which neither this schema nor a reference defines"))
    }

    fn message_type(&self, scope: &str, of: &str, user: &str) -> Result {
        match self.types.resolve(scope, of) {
            Some((_, definition)) if matches!(definition.what, What::Message(_)) => Ok(()),
            Some(_) => fail(format!("`{of}`, which {user} uses, is no message")),
            None => fail(format!(
                "`{of}`, which {user} uses, is defined neither in this schema nor in a reference"
            )),
        }
    }

    fn default(&self, scope: &str, field: &Field, default: &str) -> Result {
        let Type::Named(of) = &field.of else {
            return fail(format!("the map {scope}.{} has a default", field.name));
        };
        let number = super::normalize::decimal(default);
        let valid = match of.as_str() {
            "string" | "bytes" => true,
            "bool" => matches!(default, "true" | "false"),
            "float" | "double" => number.parse::<f64>().is_ok(),
            "int32" | "sint32" | "sfixed32" => number.parse::<i32>().is_ok(),
            "int64" | "sint64" | "sfixed64" => number.parse::<i64>().is_ok(),
            "uint32" | "fixed32" => number.parse::<u32>().is_ok(),
            "uint64" | "fixed64" => number.parse::<u64>().is_ok(),
            _ => self.types.resolve(scope, of).is_some_and(|(_, definition)| {
                matches!(definition.what, What::Enum(declared)
                    if declared.values.iter().any(|value| value.name == default))
            }),
        };
        if valid && field.label != Some(Label::Repeated) {
            return Ok(());
        }
        fail(format!("{scope}.{} of type {of} cannot have the default `{default}`", field.name))
    }

    fn extends<'n>(&self, scope: &str, names: &mut Names<'n>, extends: &'n [Extend]) -> Result {
        for extend in extends {
            self.message_type(scope, &extend.target, "an extension")?;
            for field in &extend.fields {
                names.add("extension", &field.name)?;
                self.field(scope, field)?;
            }
        }
        Ok(())
    }

    fn enumeration(&self, full: &str, declared: &Enum) -> Result {
        let Some(first) = declared.values.first() else {
            return fail(format!("the enum {full} has no value"));
        };
        if self.proto3 && first.number != 0 {
            return fail(format!("the first value of {full} must be 0 in proto3"));
        }
        let mut numbers: Vec<(i32, &str)> =
            declared.values.iter().map(|value| (value.number, value.name.as_str())).collect();
        if flag(&declared.options, "allow_alias") != Some(true) {
            unique(full, &mut numbers)?;
        }
        numbers.sort_unstable();
        free(full, &numbers, &declared.reserved.concat())
    }
}

fn fail(message: String) -> Result {
    Err(SchemaError::new(message))
}

fn identifier(what: &str, name: &str) -> Result {
    let valid = !name.starts_with(|first: char| first.is_ascii_digit())
        && !name.is_empty()
        && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_');
    if valid {
        Ok(())
    } else {
        fail(format!("`{name}` cannot be the name of a {what}: use letters, digits and `_`"))
    }
}

/// Sorts the numbers, and refuses those that are used twice.
fn unique(scope: &str, numbers: &mut [(i32, &str)]) -> Result {
    numbers.sort_unstable();
    match numbers.windows(2).find(|pair| pair[0].0 == pair[1].0) {
        Some(pair) => {
            fail(format!("{} and {} in {scope} have the same number {}", pair[0].1, pair[1].1, pair[0].0))
        }
        None => Ok(()),
    }
}

/// Refuses names and numbers that are reserved. `used` is sorted.
fn free(scope: &str, used: &[(i32, &str)], reserved: &[Reserved]) -> Result {
    let places: HashMap<&str, i32> = used.iter().map(|(number, name)| (*name, *number)).collect();
    for reserved in reserved {
        let (first, last) = match reserved {
            Reserved::Name(name) if places.contains_key(name.as_str()) => {
                return fail(format!("the name `{name}` is reserved in {scope}"));
            }
            Reserved::Name(name) => {
                identifier("reserved field or value", name)?;
                continue;
            }
            Reserved::Number(number) => (*number, *number),
            Reserved::Range(first, last) => (*first, *last),
        };
        let next = used.partition_point(|(number, _)| *number < first);
        if let Some((number, name)) = used.get(next).filter(|(number, _)| *number <= last) {
            return fail(format!("the number {number} of {name} is reserved in {scope}"));
        }
    }
    Ok(())
}
