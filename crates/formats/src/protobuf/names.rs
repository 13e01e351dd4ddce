//! Types and extensions by their full names, and how names that are written in a file are resolved.

use super::builtin;
use super::model::{Enum, Extend, Field, File, Group, Message};
use crate::schema::SchemaError;
use std::collections::HashMap;

/// The longest full name and the most parts of one. Names are repeated per use, so that texts with huge ones would grow
/// without bound.
const NAME_MAX: usize = 512;
const PARTS_MAX: usize = 64;

/// All types that a schema can use.
pub(super) struct Types<'a> {
    definitions: HashMap<String, Definition<'a>>,
    extensions: HashMap<String, Extension<'a>>,
    /// The full names of the extensions of a message.
    extended: HashMap<String, Vec<String>>,
    /// Consulted for what the files do not define.
    builtin: Option<&'static Types<'static>>,
}

#[derive(Clone, Copy)]
pub(super) struct Definition<'a> {
    pub(super) what: What<'a>,
    pub(super) package: &'a str,
    pub(super) proto3: bool,
    pub(super) origin: Origin,
}

#[derive(Clone, Copy)]
pub(super) enum What<'a> {
    Message(&'a Message),
    Enum(&'a Enum),
    Group(&'a Group),
}

/// Which file defines a type.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Origin {
    /// The schema itself.
    Own,
    Reference,
    /// One of the files that need no reference.
    Builtin,
}

#[derive(Clone, Copy)]
pub(super) struct Extension<'a> {
    pub(super) field: &'a Field,
    pub(super) proto3: bool,
}

impl<'a> Types<'a> {
    /// The types of `file` and of those that it refers to.
    pub(super) fn new(file: &'a File, references: &'a [File]) -> Self {
        let mut types = Self::empty(Some(builtin::types()));
        for reference in references {
            types.add(reference, Origin::Reference);
        }
        types.add(file, Origin::Own);
        types.link(references.iter().chain([file]));
        types
    }

    /// The types of the files that need no reference.
    pub(super) fn builtin(files: &'a [File]) -> Self {
        let mut types = Self::empty(None);
        files.iter().for_each(|file| types.add(file, Origin::Builtin));
        types.link(files.iter());
        types
    }

    fn empty(builtin: Option<&'static Types<'static>>) -> Self {
        Self { definitions: HashMap::new(), extensions: HashMap::new(), extended: HashMap::new(), builtin }
    }

    fn add(&mut self, file: &'a File, origin: Origin) {
        let place = FileScope { package: file.scope(), proto3: file.proto3(), origin };
        self.scope(place, file.scope(), &file.messages, &file.enums);
        self.extends(place, file.scope(), &file.extends);
    }

    fn scope(&mut self, place: FileScope<'a>, scope: &str, messages: &'a [Message], enums: &'a [Enum]) {
        for enumeration in enums {
            self.define(place, join(scope, &enumeration.name), What::Enum(enumeration));
        }
        for message in messages {
            let name = join(scope, &message.name);
            self.scope(place, &name, &message.messages, &message.enums);
            self.extends(place, &name, &message.extends);
            for group in message.groups.iter().chain(message.oneofs.iter().flat_map(|oneof| &oneof.groups)) {
                self.define(place, join(&name, &group.name), What::Group(group));
            }
            self.define(place, name, What::Message(message));
        }
    }

    /// Clients also send the files that need no reference, in the versions that they have. Ours are at least as new.
    fn define(&mut self, place: FileScope<'a>, name: String, what: What<'a>) {
        let FileScope { package, proto3, origin } = place;
        let ours = self.builtin.is_some_and(|types| types.definitions.contains_key(&name));
        if origin == Origin::Reference && ours {
            return;
        }
        self.definitions.insert(name, Definition { what, package, proto3, origin });
    }

    fn extends(&mut self, place: FileScope<'a>, scope: &str, extends: &'a [Extend]) {
        for field in extends.iter().flat_map(|extend| &extend.fields) {
            self.extensions.insert(join(scope, &field.name), Extension { field, proto3: place.proto3 });
        }
    }

    /// Notes which messages are extended, when all types are known.
    fn link(&mut self, files: impl Iterator<Item = &'a File>) {
        let mut extended: HashMap<String, Vec<String>> = HashMap::new();
        for file in files {
            let mut open: Vec<(String, &[Extend], &[Message])> =
                vec![(file.scope().to_owned(), &file.extends, &file.messages)];
            while let Some((scope, extends, messages)) = open.pop() {
                for extend in extends {
                    let Some((target, _)) = self.resolve(&scope, &extend.target) else { continue };
                    let names = extend.fields.iter().map(|field| join(&scope, &field.name));
                    extended.entry(target).or_default().extend(names);
                }
                for message in messages.iter().filter(|message| !message.extends.is_empty() || nests(message))
                {
                    open.push((join(&scope, &message.name), &message.extends, &message.messages));
                }
            }
        }
        self.extended = extended;
    }

    pub(super) fn definition(&self, full: &str) -> Option<Definition<'a>> {
        let own = self.definitions.get(full).copied();
        own.or_else(|| self.builtin.and_then(|types| types.definition(full)))
    }

    pub(super) fn extension(&self, full: &str) -> Option<Extension<'a>> {
        let own = self.extensions.get(full).copied();
        own.or_else(|| self.builtin.and_then(|types| types.extension(full)))
    }

    /// The full names of the extensions of the message `full`.
    pub(super) fn extensions_of(&self, full: &str) -> Vec<String> {
        let mut names = self.builtin.map(|types| types.extensions_of(full)).unwrap_or_default();
        names.extend(self.extended.get(full).into_iter().flatten().cloned());
        names.sort_unstable();
        names.dedup();
        names
    }

    /// The type that `name` means in `scope`, with its full name.
    pub(super) fn resolve(&self, scope: &str, name: &str) -> Option<(String, Definition<'a>)> {
        find(scope, name, |full| self.definition(full))
    }

    /// The same for an extension.
    pub(super) fn resolve_extension(&self, scope: &str, name: &str) -> Option<(String, Extension<'a>)> {
        find(scope, name, |full| self.extension(full))
    }
}

/// The properties that all types of a file share.
#[derive(Clone, Copy)]
struct FileScope<'a> {
    package: &'a str,
    proto3: bool,
    origin: Origin,
}

fn nests(message: &Message) -> bool {
    !message.messages.is_empty()
}

/// Tries `name` in `scope` and then in each scope around it.
fn find<T>(scope: &str, name: &str, get: impl Fn(&str) -> Option<T>) -> Option<(String, T)> {
    if let Some(full) = name.strip_prefix('.') {
        return get(full).map(|found| (full.to_owned(), found));
    }
    let mut scope = scope;
    loop {
        let full = join(scope, name);
        if let Some(found) = get(&full) {
            return Some((full, found));
        }
        if scope.is_empty() {
            return None;
        }
        scope = scope.rsplit_once('.').map_or("", |(outer, _)| outer);
    }
}

pub(super) fn join(scope: &str, name: &str) -> String {
    if scope.is_empty() { name.to_owned() } else { format!("{scope}.{name}") }
}

/// Refuses names that are too long to be repeated. Must be asked before the types of a file are collected.
pub(super) fn check_lengths(file: &File) -> Result<(), SchemaError> {
    let package = file.scope();
    check_length(package.len(), package.split('.').count(), package)?;
    check_messages(package.len(), package.split('.').count(), &file.messages)
}

fn check_messages(length: usize, parts: usize, messages: &[Message]) -> Result<(), SchemaError> {
    for message in messages {
        let (length, parts) = (length + 1 + message.name.len(), parts + 1);
        check_length(length, parts, &message.name)?;
        check_messages(length, parts, &message.messages)?;
    }
    Ok(())
}

fn check_length(length: usize, parts: usize, name: &str) -> Result<(), SchemaError> {
    if length <= NAME_MAX && parts <= PARTS_MAX {
        return Ok(());
    }
    let shown: String = name.chars().take(40).collect();
    let message =
        format!("the full name of `{shown}` has more than {NAME_MAX} characters or {PARTS_MAX} parts");
    Err(SchemaError::new(message))
}
