//! Why data of one schema cannot be read with another. Fields are compared by number, as Protobuf reads them; names
//! matter only for messages.

use super::model::{Field, File, Label, Message, Oneof, Type, is_scalar};
use super::names::{Definition, Origin, Types, What, join};
use crate::schema::{DEPTH_MAX, Difference, Reader};
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};

/// A schema with its types.
#[derive(Clone, Copy)]
pub(super) struct Side<'t, 'a> {
    pub(super) file: &'a File,
    pub(super) types: &'t Types<'a>,
}

/// `order` says which of the two schemas is the new one.
pub(super) fn differences(reader: Side<'_, '_>, writer: Side<'_, '_>, order: Reader) -> Vec<Difference> {
    let mut comparison = Comparison {
        reader: reader.types,
        writer: writer.types,
        order,
        found: Vec::new(),
        compared: HashMap::new(),
        later: Vec::new(),
    };
    let place =
        ComparisonScope { path: "", reader: reader.file.scope(), writer: writer.file.scope(), depth: 0 };
    if reader.file.package != writer.file.package {
        comparison.report(place, Change::Package);
    }
    comparison.messages(place, &reader.file.messages, &writer.file.messages);
    while let Some((reader, writer)) = comparison.later.pop() {
        comparison.referenced(0, reader, writer);
    }
    comparison.found
}

/// The changes that make schemas incompatible. All others are allowed.
#[derive(Debug, Clone, Copy)]
enum Change {
    Package,
    MessageRemoved,
    FieldKind,
    ScalarKind,
    NamedType,
    NumericLabel,
    RequiredAdded,
    RequiredRemoved,
    OneofFieldRemoved,
    MovedToOneof,
    MovedToExistingOneof,
}

impl Change {
    fn name(self) -> &'static str {
        match self {
            Self::Package => "PACKAGE_CHANGED",
            Self::MessageRemoved => "MESSAGE_REMOVED",
            Self::FieldKind => "FIELD_KIND_CHANGED",
            Self::ScalarKind => "FIELD_SCALAR_KIND_CHANGED",
            Self::NamedType => "FIELD_NAMED_TYPE_CHANGED",
            Self::NumericLabel => "FIELD_NUMERIC_LABEL_CHANGED",
            Self::RequiredAdded => "REQUIRED_FIELD_ADDED",
            Self::RequiredRemoved => "REQUIRED_FIELD_REMOVED",
            Self::OneofFieldRemoved => "ONEOF_FIELD_REMOVED",
            Self::MovedToOneof => "MULTIPLE_FIELDS_MOVED_TO_ONEOF",
            Self::MovedToExistingOneof => "FIELD_MOVED_TO_EXISTING_ONEOF",
        }
    }

    /// Confluent's sentence. `r` and `w` are "new" and "old", or the other way round.
    fn describe(self, path: &str, r: &str, w: &str) -> String {
        let at = format!("at path '{path}' in the");
        match self {
            Self::Package => {
                format!(
                    "The package at '{path}' in the {r} schema does not match the package in the {w} schema"
                )
            }
            Self::MessageRemoved => format!("The {r} schema is missing a MESSAGE type {at} {w} schema"),
            Self::FieldKind => format!("The type of a field {at} {r} schema does not match the {w} schema"),
            Self::ScalarKind => {
                format!(
                    "The kind of a SCALAR field {at} {r} schema does not match its kind in the {w} schema"
                )
            }
            Self::NamedType => {
                format!(
                    "The type of a MESSAGE field {at} {r} schema does not match its type in the {w} schema"
                )
            }
            Self::NumericLabel => {
                format!(
                    "The label for a NUMERIC field {at} {r} schema does not match its label in the {w} schema"
                )
            }
            Self::RequiredAdded => format!("A required field  {at} {r} schema is missing in the {w} schema"),
            Self::RequiredRemoved => {
                format!("The {r} schema is missing a required field at path: '{path}' in the {w} schema")
            }
            Self::OneofFieldRemoved => format!("The {r} schema is missing a oneof field {at} {w} schema"),
            Self::MovedToOneof => {
                format!("Multiple fields in the oneof {at} {r} schema are outside a oneof in the {w} schema")
            }
            Self::MovedToExistingOneof => {
                format!("A field in the oneof {at} {r} schema is outside an existing oneof in the {w} schema")
            }
        }
    }
}

/// Where the comparison is: the path that differences name, and the scope in which each schema's names are resolved.
#[derive(Clone, Copy)]
struct ComparisonScope<'p> {
    path: &'p str,
    reader: &'p str,
    writer: &'p str,
    depth: usize,
}

impl ComparisonScope<'_> {
    fn inner(&self, name: &str) -> String {
        if self.path.is_empty() { name.to_owned() } else { format!("{}/{name}", self.path) }
    }
}

/// A message with its full name.
type Named<'a> = (String, Definition<'a>);

struct Comparison<'t, 'a, 'b> {
    reader: &'t Types<'a>,
    writer: &'t Types<'b>,
    order: Reader,
    found: Vec<Difference>,
    /// Pairs of messages of references, and whether they are compatible. Those that are being compared count as
    /// compatible, so that recursive messages come to an end.
    compared: HashMap<(String, String), bool>,
    /// Pairs that were too deep to be compared at once.
    later: Vec<(Named<'a>, Named<'b>)>,
}

/// What the type of a field means.
enum Meaning<'a> {
    Scalar(Class),
    /// The types of key and value, and the scope of their names.
    Map([Type; 2], String),
    Message(Named<'a>),
    Undefined(String),
}

/// Types whose encodings are compatible.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Class {
    General,
    Signed,
    Text,
    Fixed32,
    Fixed64,
    Float,
    Double,
}

/// A field and the oneof to which it belongs.
#[derive(Clone, Copy)]
struct Member<'a> {
    field: &'a Field,
    oneof: Option<&'a Oneof>,
}

type Members<'a> = BTreeMap<i32, Member<'a>>;

impl<'a, 'b> Comparison<'_, 'a, 'b> {
    fn report(&mut self, place: ComparisonScope<'_>, change: Change) {
        let (reader, writer) = self.order.names();
        let description = change.describe(&format!("#/{}", place.path), reader, writer);
        self.found.push(Difference { kind: change.name(), description, info: String::new() });
    }

    fn messages(&mut self, place: ComparisonScope<'_>, reader: &'a [Message], writer: &'b [Message]) {
        let readers: HashMap<&str, &Message> =
            reader.iter().map(|message| (message.name.as_str(), message)).collect();
        for message in writer {
            let path = place.inner(&message.name);
            let scopes = [place.reader, place.writer].map(|scope| join(scope, &message.name));
            let [reader, writer] = &scopes;
            let inner = ComparisonScope { path: &path, reader, writer, depth: place.depth + 1 };
            match readers.get(message.name.as_str()) {
                Some(reader) => self.message(inner, reader, message),
                None if message.map_entry() => {}
                None => self.report(inner, Change::MessageRemoved),
            }
        }
    }

    fn message(&mut self, place: ComparisonScope<'_>, reader: &'a Message, writer: &'b Message) {
        let (new, old) = (members(reader), members(writer));
        self.oneofs(place, reader, &old);
        let gone = gone(reader, writer, &new);
        for number in new.keys().chain(old.keys()).copied().collect::<BTreeSet<_>>() {
            let (new_member, old_member) = (new.get(&number), old.get(&number));
            let oneof = new_member.or(old_member).and_then(|member| member.oneof);
            let path = match oneof {
                Some(oneof) => place.inner(&format!("{}/{number}", oneof.name)),
                None => place.inner(&number.to_string()),
            };
            let place = ComparisonScope { path: &path, ..place };
            match (new_member, old_member) {
                (Some(new), Some(old)) => {
                    let labels = [new, old].map(|member| member.field.label);
                    self.types(place, labels, &new.field.of, &old.field.of);
                }
                (Some(new), None) if is_required(new) => self.report(place, Change::RequiredAdded),
                (None, Some(Member { oneof: Some(oneof), .. })) if !gone.contains(oneof.name.as_str()) => {
                    self.report(place, Change::OneofFieldRemoved);
                }
                (None, Some(old)) if is_required(old) => self.report(place, Change::RequiredRemoved),
                _ => {}
            }
        }
        self.messages(place, &reader.messages, &writer.messages);
    }

    /// Fields that could be set together before must not exclude each other now.
    fn oneofs(&mut self, place: ComparisonScope<'_>, reader: &Message, old: &Members<'_>) {
        for oneof in &reader.oneofs {
            let members = oneof.fields.iter().filter_map(|field| old.get(&field.number));
            let single = members.clone().filter(|member| member.oneof.is_none()).count();
            let grouped: HashSet<&str> =
                members.filter_map(|member| member.oneof.map(|oneof| oneof.name.as_str())).collect();
            if single + grouped.len() > 1 {
                let change = if single > 1 { Change::MovedToOneof } else { Change::MovedToExistingOneof };
                self.report(ComparisonScope { path: &place.inner(&oneof.name), ..place }, change);
            }
        }
    }

    fn types(
        &mut self,
        place: ComparisonScope<'_>,
        labels: [Option<Label>; 2],
        reader: &Type,
        writer: &Type,
    ) {
        match (meaning(self.reader, place.reader, reader), meaning(self.writer, place.writer, writer)) {
            (Meaning::Scalar(reader), Meaning::Scalar(writer)) => {
                if reader != writer {
                    self.report(place, Change::ScalarKind);
                } else if reader != Class::Text
                    && matches!(labels, [Some(reader), Some(writer)] if reader != writer)
                {
                    self.report(place, Change::NumericLabel);
                }
            }
            (Meaning::Map(reader, reader_scope), Meaning::Map(writer, writer_scope)) => {
                let place = ComparisonScope { reader: &reader_scope, writer: &writer_scope, ..place };
                for (reader, writer) in reader.iter().zip(&writer) {
                    self.types(place, [None; 2], reader, writer);
                }
            }
            (Meaning::Message(reader), Meaning::Message(writer)) => self.named(place, reader, writer),
            (Meaning::Undefined(reader), Meaning::Undefined(writer)) if reader == writer => {}
            (Meaning::Undefined(_), Meaning::Undefined(_) | Meaning::Message(_))
            | (Meaning::Message(_), Meaning::Undefined(_)) => self.report(place, Change::NamedType),
            _ => self.report(place, Change::FieldKind),
        }
    }

    /// Messages of the two schemas themselves are compared in any case, so that only those of references are left.
    fn named(&mut self, place: ComparisonScope<'_>, reader: Named<'a>, writer: Named<'b>) {
        let same = local_name(&reader) == local_name(&writer);
        let origins = (reader.1.origin, writer.1.origin);
        let done = matches!(origins, (Origin::Own, Origin::Own) | (Origin::Builtin, Origin::Builtin));
        if !same || !done && !self.referenced(place.depth + 1, reader, writer) {
            self.report(place, Change::NamedType);
        }
    }

    /// Whether two messages of one name, of which a reference defines at least one, are compatible.
    fn referenced(&mut self, depth: usize, reader: Named<'a>, writer: Named<'b>) -> bool {
        let key = (reader.0.clone(), writer.0.clone());
        if let Some(compatible) = self.compared.get(&key) {
            return *compatible;
        }
        if depth > DEPTH_MAX {
            self.later.push((reader, writer));
            return true;
        }
        let (What::Message(new), What::Message(old)) = (reader.1.what, writer.1.what) else { return true };
        self.compared.insert(key.clone(), true);
        let before = self.found.len();
        let path = local_name(&writer).replace('.', "/");
        self.message(ComparisonScope { path: &path, reader: &reader.0, writer: &writer.0, depth }, new, old);
        let compatible = self.found.len() == before;
        self.compared.insert(key, compatible);
        compatible
    }
}

fn members(message: &Message) -> Members<'_> {
    let members = message.members();
    let members = members
        .map(|(oneof, field)| (field.number, Member { field, oneof: oneof.map(|at| &message.oneofs[at]) }));
    members.collect()
}

fn is_required(member: &Member<'_>) -> bool {
    member.field.label == Some(Label::Required)
}

/// The oneofs that were removed with all their fields, which is allowed.
fn gone<'w>(reader: &Message, writer: &'w Message, new: &Members<'_>) -> HashSet<&'w str> {
    let kept: HashSet<&str> = reader.oneofs.iter().map(|oneof| oneof.name.as_str()).collect();
    let removed = writer.oneofs.iter().filter(|oneof| !kept.contains(oneof.name.as_str()));
    let removed = removed.filter(|oneof| oneof.fields.iter().all(|field| !new.contains_key(&field.number)));
    removed.map(|oneof| oneof.name.as_str()).collect()
}

fn meaning<'a>(types: &Types<'a>, scope: &str, of: &Type) -> Meaning<'a> {
    let name = match of {
        Type::Map(key, value) => return map(key, value, scope),
        Type::Named(name) => name,
    };
    if is_scalar(name) {
        return Meaning::Scalar(class(name));
    }
    let Some((full, definition)) = types.resolve(scope, name) else {
        return Meaning::Undefined(name.clone());
    };
    match definition.what {
        What::Enum(_) => Meaning::Scalar(Class::General),
        What::Message(message) if message.map_entry() => match message.fields.as_slice() {
            [Field { of: Type::Named(key), .. }, Field { of: Type::Named(value), .. }] => {
                map(key, value, &full)
            }
            _ => Meaning::Message((full, definition)),
        },
        What::Message(_) | What::Group(_) => Meaning::Message((full, definition)),
    }
}

fn map<'a>(key: &str, value: &str, scope: &str) -> Meaning<'a> {
    Meaning::Map([key, value].map(|name| Type::Named(name.to_owned())), scope.to_owned())
}

fn class(name: &str) -> Class {
    match name {
        "sint32" | "sint64" => Class::Signed,
        "string" | "bytes" => Class::Text,
        "fixed32" | "sfixed32" => Class::Fixed32,
        "fixed64" | "sfixed64" => Class::Fixed64,
        "float" => Class::Float,
        "double" => Class::Double,
        _ => Class::General,
    }
}

/// The name without the package.
fn local_name<'n>((full, definition): &'n Named<'_>) -> &'n str {
    let local = full.strip_prefix(definition.package).and_then(|name| name.strip_prefix('.'));
    local.unwrap_or(full)
}
