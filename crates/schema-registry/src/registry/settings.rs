//! The settings of subjects, contexts and the whole registry: compatibility, metadata and rules for new schemas, modes.

use super::contract::{Metadata, RuleSet, null_is_default};
use super::names::{self, ALL_CONTEXTS};
use crate::schema::Policy;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use std::collections::BTreeMap;

/// Which earlier versions a new schema has to fit, and in which direction.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
#[expect(missing_docs, reason = "the names of Confluent's API")]
pub enum Level {
    None,
    Backward,
    BackwardTransitive,
    Forward,
    ForwardTransitive,
    Full,
    FullTransitive,
}

impl Level {
    /// Whether the new schema has to read older data.
    #[must_use]
    pub const fn is_backward(self) -> bool {
        matches!(self, Self::Backward | Self::BackwardTransitive | Self::Full | Self::FullTransitive)
    }

    /// Whether older schemas have to read new data.
    #[must_use]
    pub const fn is_forward(self) -> bool {
        matches!(self, Self::Forward | Self::ForwardTransitive | Self::Full | Self::FullTransitive)
    }

    /// Whether all versions count, and not only the last one.
    #[must_use]
    pub const fn is_transitive(self) -> bool {
        matches!(self, Self::BackwardTransitive | Self::ForwardTransitive | Self::FullTransitive)
    }

    /// The name in Confluent's API.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::None => "NONE",
            Self::Backward => "BACKWARD",
            Self::BackwardTransitive => "BACKWARD_TRANSITIVE",
            Self::Forward => "FORWARD",
            Self::ForwardTransitive => "FORWARD_TRANSITIVE",
            Self::Full => "FULL",
            Self::FullTransitive => "FULL_TRANSITIVE",
        }
    }
}

/// Which changes a subject takes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum Mode {
    /// All.
    #[serde(rename = "READWRITE")]
    ReadWrite,
    /// None.
    #[serde(rename = "READONLY")]
    ReadOnly,
    /// None.
    #[serde(rename = "READONLY_OVERRIDE")]
    ReadOnlyOverride,
    /// Schemas with ids from another registry.
    Import,
    /// Like import. It can only be set for all contexts.
    Forward,
}

impl Mode {
    /// Whether nothing can be changed.
    #[must_use]
    pub const fn is_read_only(self) -> bool {
        matches!(self, Self::ReadOnly | Self::ReadOnlyOverride)
    }

    /// Whether schemas come with their ids.
    #[must_use]
    pub const fn is_import(self) -> bool {
        matches!(self, Self::Import | Self::Forward)
    }
}

/// Settings for new schemas. What is `None` was not set.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
#[expect(missing_docs, reason = "the names of Confluent's API")]
pub struct Config {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub alias: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub alias_for_deks: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub normalize: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub validate_fields: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub validate_new_schemas: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub validate_rules: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub compatibility_level: Option<Level>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub compatibility_policy: Option<PolicyName>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub compatibility_group: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub default_metadata: Option<Metadata>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub override_metadata: Option<Metadata>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub default_rule_set: Option<RuleSet>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub override_rule_set: Option<RuleSet>,
}

/// The names of the policies in Confluent's API.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
#[expect(missing_docs, reason = "the names of Confluent's API")]
pub enum PolicyName {
    Strict,
    Lenient,
    Logical,
}

/// Why settings cannot be changed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ConfigError {
    /// The compatibility level does not exist.
    Level,
    /// A rule cannot be applied.
    Rules(String),
    /// A field has a value of another type.
    Field(String),
}

/// The name of the compatibility level in changes, and in responses to them.
const LEVEL_IN_CHANGES: &str = "compatibility";
/// The name everywhere else.
const LEVEL: &str = "compatibilityLevel";

impl Config {
    /// The level that holds.
    #[must_use]
    pub fn level(&self) -> Level {
        self.compatibility_level.unwrap_or(Level::Backward)
    }

    /// The policy that holds.
    #[must_use]
    pub fn policy(&self) -> Policy {
        match self.compatibility_policy {
            Some(PolicyName::Lenient) => Policy::Lenient,
            Some(PolicyName::Strict | PolicyName::Logical) | None => Policy::Strict,
        }
    }

    /// Whether new schemas get metadata or rules from the settings.
    #[must_use]
    pub const fn adds_contracts(&self) -> bool {
        self.default_metadata.is_some()
            || self.override_metadata.is_some()
            || self.default_rule_set.is_some()
            || self.override_rule_set.is_some()
    }

    /// The settings after a change: fields that it does not name stay, and those that are null are removed.
    ///
    /// # Errors
    /// When a value does not fit its field.
    pub fn changed(&self, change: &Map<String, Value>) -> Result<Self, ConfigError> {
        let field = |error: serde_json::Error| ConfigError::Field(error.to_string());
        let own = serde_json::to_value(self).map_err(field)?;
        let mut fields = own.as_object().cloned().unwrap_or_default();
        for (name, value) in change {
            let name = if name == LEVEL_IN_CHANGES { LEVEL } else { name };
            let level = value.as_str().filter(|_| name == LEVEL);
            let value = level.map_or_else(|| value.clone(), |level| level.to_ascii_uppercase().into());
            fields.insert(name.to_owned(), value);
        }
        if let Some(level) = fields.get(LEVEL)
            && Option::<Level>::deserialize(level).is_err()
        {
            return Err(ConfigError::Level);
        }
        let changed: Self = serde_json::from_value(Value::Object(fields)).map_err(field)?;
        for rules in [&changed.default_rule_set, &changed.override_rule_set].into_iter().flatten() {
            rules.check().map_err(ConfigError::Rules)?;
        }
        Ok(changed)
    }

    /// The settings as the response to a change shows them.
    #[must_use]
    pub fn shown_after_change(&self) -> Value {
        let shown = serde_json::to_value(self).unwrap_or_default();
        let Value::Object(fields) = shown else { return shown };
        let rename = |name: String| if name == LEVEL { LEVEL_IN_CHANGES.to_owned() } else { name };
        Value::Object(fields.into_iter().map(|(name, value)| (rename(name), value)).collect())
    }

    /// Adds what a subject takes from the settings of the whole registry, although it has its own.
    fn completed_by(mut self, global: &Self) -> Self {
        self.normalize = self.normalize.or(global.normalize);
        self.validate_fields = self.validate_fields.or(global.validate_fields);
        self.validate_new_schemas = self.validate_new_schemas.or(global.validate_new_schemas);
        self.validate_rules = self.validate_rules.or(global.validate_rules);
        self.compatibility_policy = self.compatibility_policy.or(global.compatibility_policy);
        self.compatibility_group = self.compatibility_group.or_else(|| global.compatibility_group.clone());
        self
    }
}

/// The mode of a record.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ModeValue {
    /// Which.
    #[serde(deserialize_with = "null_is_default")]
    pub mode: Option<Mode>,
}

/// The scope of the settings of the whole registry.
pub const GLOBAL: &str = "";

/// Where settings for a subject or a context can be, the nearest first.
fn scopes(subject: &str) -> impl Iterator<Item = String> {
    let (context, name) = names::split(subject);
    let own = (!name.is_empty()).then(|| names::normalized(subject));
    let of_context =
        if context == names::DEFAULT_CONTEXT { GLOBAL.to_owned() } else { names::join(context, "") };
    own.into_iter().chain([of_context, ALL_CONTEXTS.to_owned()])
}

/// The settings that hold for a subject or a context.
#[must_use]
pub fn effective_config(configs: &BTreeMap<String, Config>, subject: &str) -> Config {
    let own = configs.get(&names::normalized(subject)).filter(|_| !subject.is_empty());
    if let Some(own) = own {
        let global = configs.get(GLOBAL).cloned().unwrap_or_default();
        let complete = own.clone().completed_by(&global);
        return Config { compatibility_level: Some(complete.level()), ..complete };
    }
    let found = scopes(subject).find_map(|scope| configs.get(&scope)).cloned().unwrap_or_default();
    Config { compatibility_level: Some(found.level()), ..found }
}

/// The mode that holds for a subject or a context.
#[must_use]
pub fn effective_mode(modes: &BTreeMap<String, Mode>, subject: &str) -> Mode {
    scopes(subject).find_map(|scope| modes.get(&scope)).copied().unwrap_or(Mode::ReadWrite)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn change(text: &str) -> Map<String, Value> {
        serde_json::from_str(text).unwrap()
    }

    #[test]
    fn a_change_names_what_it_changes() {
        let config = Config::default().changed(&change(r#"{"compatibility":"full","alias":"a"}"#)).unwrap();
        assert_eq!((config.level(), config.alias.as_deref()), (Level::Full, Some("a")));
        assert_eq!(config.shown_after_change().to_string(), r#"{"alias":"a","compatibility":"FULL"}"#);
        let config = config.changed(&change(r#"{"alias":null,"normalize":true,"unknown":1}"#)).unwrap();
        assert_eq!(
            serde_json::to_string(&config).unwrap(),
            r#"{"normalize":true,"compatibilityLevel":"FULL"}"#
        );
    }

    #[test]
    fn a_change_that_does_not_fit_is_refused() {
        let refused = |text| Config::default().changed(&change(text)).unwrap_err();
        assert_eq!(refused(r#"{"compatibility":"NEVER"}"#), ConfigError::Level);
        assert!(matches!(refused(r#"{"normalize":"yes"}"#), ConfigError::Field(_)));
        assert!(matches!(refused(r#"{"defaultRuleSet":{"domainRules":[{}]}}"#), ConfigError::Rules(_)));
    }

    #[test]
    fn the_level_of_the_registry_does_not_hold_for_a_subject_with_settings_of_its_own() {
        let config = |text| Config::default().changed(&change(text)).unwrap();
        let configs = BTreeMap::from([
            (GLOBAL.to_owned(), config(r#"{"compatibility":"FULL","normalize":true}"#)),
            ("a".to_owned(), config(r#"{"alias":"b"}"#)),
            (":.c:".to_owned(), config(r#"{"compatibility":"NONE"}"#)),
            (ALL_CONTEXTS.to_owned(), config(r#"{"compatibility":"FORWARD"}"#)),
        ]);
        let level = |subject| effective_config(&configs, subject).level();
        assert_eq!((level("a"), level("b"), level("")), (Level::Backward, Level::Full, Level::Full));
        assert_eq!((level(":.c:x"), level(":.d:x")), (Level::None, Level::Forward));
        assert_eq!(effective_config(&configs, "a").normalize, Some(true));
    }

    #[test]
    fn a_subject_may_be_writable_in_a_registry_that_is_not() {
        let modes = BTreeMap::from([(GLOBAL.to_owned(), Mode::ReadOnly), ("a".to_owned(), Mode::ReadWrite)]);
        assert_eq!(effective_mode(&modes, "a"), Mode::ReadWrite);
        assert_eq!(effective_mode(&modes, "b"), Mode::ReadOnly);
        assert_eq!(effective_mode(&modes, ":.c:b"), Mode::ReadWrite);
    }
}
