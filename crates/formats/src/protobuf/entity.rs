//! Finds messages and fields by their names, and lists and changes their tags: the option `(confluent.field_meta).tags`.

use super::model::{Field, File, Message, Part, Setting, Value};
use super::normalize::{folded, union};
use crate::tags::{Entity, EntityTags, EntityType};

/// The entry of the options that has the tags.
const TAGS: &str = "tags";
const MESSAGE_META: &str = "confluent.message_meta";
const FIELD_META: &str = "confluent.field_meta";

/// The tags of messages and of all that they contain. `scope` is the path to them with its last dot.
pub(super) fn tags(messages: &[Message], scope: &str) -> Vec<EntityTags> {
    let mut found = Vec::new();
    for message in messages {
        found.extend(EntityTags::new(
            EntityType::Record,
            &[scope, &message.name],
            tags_in(&message.options, MESSAGE_META),
        ));
        let scope = format!("{scope}{}.", message.name);
        for field in message.fields.iter().chain(message.oneofs.iter().flat_map(|oneof| &oneof.fields)) {
            found.extend(EntityTags::new(
                EntityType::Field,
                &[&scope, &field.name],
                tags_in(&field.options, FIELD_META),
            ));
        }
        found.extend(tags(&message.messages, &scope));
    }
    found
}

/// Changes the tags of `Message.Nested`, or of `Message.Nested.field`. The package is not part of the path, and the name of a
/// oneof can be before that of its field. `None` if there is no such message or field.
pub(super) fn edit(file: &mut File, entity: &Entity, change: &dyn Fn(&mut Vec<String>)) -> Option<()> {
    let (path, field) = entity.parts();
    let mut names: Vec<&str> = path.split('.').collect();
    let Some(field) = field else {
        change_tags(&mut message(&mut file.messages, &names)?.options, MESSAGE_META, change);
        return Some(());
    };
    let mut oneof = None;
    if message(&mut file.messages, &names).is_none() {
        oneof = names.pop();
    }
    let options = &mut find_field(message(&mut file.messages, &names)?, oneof, field)?.options;
    change_tags(options, FIELD_META, change);
    Some(())
}

fn message<'f>(messages: &'f mut [Message], names: &[&str]) -> Option<&'f mut Message> {
    let (name, rest) = names.split_first()?;
    let found = messages.iter_mut().find(|message| message.name == *name)?;
    if rest.is_empty() { Some(found) } else { message(&mut found.messages, rest) }
}

fn find_field<'f>(message: &'f mut Message, oneof: Option<&str>, name: &str) -> Option<&'f mut Field> {
    let single = message.fields.iter_mut().filter(|_| oneof.is_none());
    let oneofs = message.oneofs.iter_mut().filter(|own| oneof.is_none_or(|oneof| own.name == oneof));
    single.chain(oneofs.flat_map(|own| &mut own.fields)).find(|field| field.name == name)
}

/// The option may have been written in several parts. They become one.
fn change_tags(options: &mut Vec<Setting>, name: &str, change: &dyn Fn(&mut Vec<String>)) {
    let is_meta = |setting: &Setting| is_named(setting, name);
    let place = options.iter().position(is_meta).unwrap_or(options.len());
    let mut entries: Vec<(String, Value)> = Vec::new();
    for setting in options.extract_if(.., |setting| is_meta(setting)) {
        let Value::Map(parts) = folded(&setting.path, &setting.value) else { continue };
        for (key, value) in parts {
            match entries.iter_mut().find(|(known, _)| *known == key) {
                Some((_, known)) => *known = union(vec![known.clone(), value]),
                None => entries.push((key, value)),
            }
        }
    }
    let own = entries.iter().position(|(key, _)| key == TAGS);
    let mut tags = own.map_or_else(Vec::new, |own| texts(&entries[own].1));
    change(&mut tags);
    let list = Value::List(tags.iter().cloned().map(Value::Text).collect());
    match own {
        Some(own) if tags.is_empty() => drop(entries.remove(own)),
        Some(own) => entries[own].1 = list,
        None if tags.is_empty() => {}
        None => entries.push((TAGS.to_owned(), list)),
    }
    if !entries.is_empty() {
        let name = Part { name: name.to_owned(), custom: true };
        options.insert(place, Setting { name, path: Vec::new(), value: Value::Map(entries) });
    }
}

fn tags_in(options: &[Setting], name: &str) -> Vec<String> {
    let mut tags = Vec::new();
    for setting in options.iter().filter(|setting| is_named(setting, name)) {
        let Value::Map(entries) = folded(&setting.path, &setting.value) else { continue };
        tags.extend(entries.iter().filter(|(key, _)| key == TAGS).flat_map(|(_, value)| texts(value)));
    }
    tags
}

fn is_named(setting: &Setting, name: &str) -> bool {
    setting.name.custom && setting.name.name.strip_prefix('.').unwrap_or(&setting.name.name) == name
}

fn texts(value: &Value) -> Vec<String> {
    match value {
        Value::Text(text) => vec![text.clone()],
        Value::List(list) => list.iter().flat_map(texts).collect(),
        Value::Number(_) | Value::Word(_) | Value::Map(_) => Vec::new(),
    }
}
