//! Changing the tags inside a schema, which makes a new version of its subject.

use super::registering::Given;
use super::{Answer, Call, Failure};
use crate::registry::contract::{VERSION_PROPERTY, null_is_default};
use crate::registry::{Metadata, RuleSet, names};
use crate::tags::{EntityTags, TagChanges};
use serde::Deserialize;

/// The body of the request.
#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Asked {
    #[serde(deserialize_with = "null_is_default")]
    new_version: i32,
    #[serde(deserialize_with = "null_is_default")]
    tags_to_add: Vec<EntityTags>,
    #[serde(deserialize_with = "null_is_default")]
    tags_to_remove: Vec<EntityTags>,
    metadata: Option<Metadata>,
    rule_set: Option<RuleSet>,
    rules_to_merge: Option<RuleSet>,
    rules_to_remove: Option<Vec<String>>,
}

impl Call<'_> {
    pub(super) fn change_tags(&mut self, subject: &str, version: &str) -> Answer {
        let asked: Asked = self.parse_body()?;
        if !names::is_valid(subject) {
            return Err(Failure::invalid_subject(subject));
        }
        let subject = self.locate(subject);
        let content = self.find_version(&subject, version, false)?.1.content.clone();
        let rule_set = self.changed_rules(&subject, &asked)?;
        let invalid = |error: crate::schema::SchemaError| Failure::invalid_schema(error.to_string());
        let parsed = self.cache.get(self.state, &subject, &content).map_err(invalid)?;
        let changes = TagChanges { added: &asked.tags_to_add, removed: &asked.tags_to_remove };
        let text = parsed.tagged(changes).map_err(invalid)?;
        let mut metadata = asked.metadata.or_else(|| content.metadata.clone()).unwrap_or_default();
        // Registering replaces it by the number that the version gets.
        metadata.properties.insert(VERSION_PROPERTY.to_owned(), asked.new_version.to_string());
        let given = Given::changed(&content, text, Some(metadata), rule_set, asked.new_version);
        self.register_given(&subject, given)
    }

    /// The rules of the new version. `None`: those of the latest one.
    fn changed_rules(&self, subject: &str, asked: &Asked) -> Result<Option<RuleSet>, Failure> {
        if asked.rules_to_merge.is_none() && asked.rules_to_remove.is_none() {
            return Ok(asked.rule_set.clone());
        }
        if asked.rule_set.is_some() {
            return Err(Failure::invalid_rules(
                "ruleSet should be omitted if specifying rulesToMerge or rulesToRemove",
            ));
        }
        let before = match asked.new_version {
            0 => self.state.live_versions(subject).next_back().map(|(_, version)| version),
            next => self.state.version(subject, next - 1).filter(|version| !version.is_deleted),
        };
        let own = before.and_then(|version| version.content.rule_set.clone());
        let parts = own.into_iter().chain(asked.rules_to_merge.clone());
        let mut rules = parts.reduce(|merged, later| merged.merged(&later));
        if let (Some(rules), Some(removed)) = (&mut rules, &asked.rules_to_remove) {
            rules.remove(removed);
        }
        Ok(rules)
    }
}
