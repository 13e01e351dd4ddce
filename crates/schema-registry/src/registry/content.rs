//! The content of a schema: everything that makes it another schema if it differs.

use super::contract::{Metadata, Reference, Rule, RuleSet, VERSION_PROPERTY};
use crate::schema::SchemaType;
pub use formats::schema_id::Guid;
use md5::{Digest, Md5};

/// A schema as it is stored.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Content {
    /// The format.
    pub schema_type: SchemaType,
    /// The canonical text.
    pub text: String,
    /// The schemas that it refers to.
    pub references: Vec<Reference>,
    /// Tags and properties.
    pub metadata: Option<Metadata>,
    /// Rules for clients.
    pub rule_set: Option<RuleSet>,
}

impl Content {
    /// The hash of the content. Fields follow each other without separators, and the format does not count, because all
    /// registries have to agree.
    #[must_use]
    pub fn guid(&self) -> Guid {
        let mut hash = Md5::new();
        hash.update(&self.text);
        for reference in &self.references {
            hash.update(&reference.name);
            hash.update(&reference.subject);
            hash.update(reference.version.to_be_bytes());
        }
        if let Some(metadata) = &self.metadata {
            hash_metadata(&mut hash, metadata);
        }
        if let Some(rules) = &self.rule_set {
            hash.update([1]);
            let all = [&rules.migration_rules, &rules.domain_rules, &rules.encoding_rules];
            all.into_iter().flatten().for_each(|rule| hash_rule(&mut hash, rule));
            hash.update(rules.enable_at.as_deref().unwrap_or_default());
        }
        Guid::from_bytes(hash.finalize().into())
    }

    /// Whether a client that asks for `wanted` means this schema: it is the same, or the client left out the property with the
    /// version.
    #[must_use]
    pub fn answers(&self, wanted: &Self) -> bool {
        let has_same_text = self.schema_type == wanted.schema_type
            && self.text == wanted.text
            && self.references == wanted.references;
        if !has_same_text {
            return false;
        }
        // Contents with one hash share an id, for example one with empty metadata and one with an empty rule set.
        if self == wanted || self.guid() == wanted.guid() {
            return true;
        }
        let is_versioned =
            wanted.metadata.as_ref().is_some_and(|given| given.properties.contains_key(VERSION_PROPERTY));
        let rest = self.metadata.as_ref().and_then(Metadata::without_version);
        !is_versioned && self.rule_set == wanted.rule_set && rest == wanted.metadata
    }

    /// About how many bytes it takes.
    #[must_use]
    pub const fn size(&self) -> usize {
        self.text.len()
    }
}

fn hash_metadata(hash: &mut Md5, metadata: &Metadata) {
    hash.update([1]);
    for (path, tags) in &metadata.tags {
        hash.update(path);
        tags.iter().for_each(|tag| hash.update(tag));
    }
    for (name, value) in &metadata.properties {
        hash.update(name);
        hash.update(value);
    }
    metadata.sensitive.iter().for_each(|name| hash.update(name));
}

fn hash_rule(hash: &mut Md5, rule: &Rule) {
    let name = |value: Option<String>| value.unwrap_or_default().trim_matches('"').to_owned();
    hash.update(&rule.name);
    hash.update(rule.doc.as_deref().unwrap_or_default());
    hash.update(name(rule.kind.and_then(|kind| serde_json::to_string(&kind).ok())));
    hash.update(name(rule.mode.and_then(|mode| serde_json::to_string(&mode).ok())));
    hash.update(&rule.rule_type);
    rule.tags.iter().for_each(|tag| hash.update(tag));
    for (name, value) in &rule.params {
        hash.update(name);
        hash.update(value);
    }
    for text in [&rule.expr, &rule.on_success, &rule.on_failure] {
        hash.update(text.as_deref().unwrap_or_default());
    }
    if rule.disabled {
        hash.update([1]);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn avro(text: &str) -> Content {
        let (references, metadata, rule_set) = (Vec::new(), None, None);
        Content { schema_type: SchemaType::Avro, text: text.into(), references, metadata, rule_set }
    }

    #[test]
    fn the_guid_is_that_of_confluents_registry() {
        let content = avro(r#"{"type":"record","name":"A","fields":[{"name":"x","type":"int"}]}"#);
        let text = "ae0b2e64-33d5-3689-0cdb-9814614e3463";
        assert_eq!(content.guid().to_string(), text);
        assert_eq!(Guid::parse(text), Some(content.guid()));
        assert_eq!(Guid::parse("ae0b2e64"), None);
    }

    #[test]
    fn a_client_may_leave_out_the_version_in_the_metadata() {
        let metadata = |name: &str| {
            Some(Metadata { properties: [(name.to_owned(), "1".to_owned())].into(), ..Metadata::default() })
        };
        let versioned = Content { metadata: metadata(VERSION_PROPERTY), ..avro("\"int\"") };
        let owned = Content { metadata: metadata("owner"), ..avro("\"int\"") };
        assert!(versioned.answers(&avro("\"int\"")) && !owned.answers(&avro("\"int\"")));
        assert!(!avro("\"int\"").answers(&versioned));
    }
}
