//! What a schema carries besides its text: references, metadata and rules. The rules run in the clients; the registry merges,
//! checks and stores them.

use serde::{Deserialize, Deserializer, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// A reference to another schema.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Reference {
    /// The name that the schema uses for the other one.
    #[serde(deserialize_with = "null_is_default")]
    pub name: String,
    /// The subject of the other schema.
    #[serde(deserialize_with = "null_is_default")]
    pub subject: String,
    /// Its version there; -1 is the latest.
    #[serde(deserialize_with = "null_is_default")]
    pub version: i32,
}

/// Tags of fields, and properties of the schema.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Metadata {
    /// Tags by the path of a field.
    #[serde(deserialize_with = "null_is_default", skip_serializing_if = "BTreeMap::is_empty")]
    pub tags: BTreeMap<String, BTreeSet<String>>,
    /// Properties by name.
    #[serde(deserialize_with = "null_is_default", skip_serializing_if = "BTreeMap::is_empty")]
    pub properties: BTreeMap<String, String>,
    /// The names of properties that are secret.
    #[serde(deserialize_with = "null_is_default", skip_serializing_if = "BTreeSet::is_empty")]
    pub sensitive: BTreeSet<String>,
}

/// The property that has the version of the schema, if the client has asked for one.
pub const VERSION_PROPERTY: &str = "confluent:version";

/// The property with names that no field may have, separated by commas.
const RESERVED_PROPERTY: &str = "confluent:reserved";

impl Metadata {
    /// The names that fields may not have, if the settings say so (`validateFields`).
    pub fn reserved(&self) -> impl Iterator<Item = &str> {
        let names = self.properties.get(RESERVED_PROPERTY).into_iter().flat_map(|names| names.split(','));
        names.map(str::trim).filter(|name| !name.is_empty())
    }

    /// The metadata with the entries of `later`, which replace those of the same name.
    #[must_use]
    pub fn merged(mut self, later: &Self) -> Self {
        self.tags.extend(later.tags.clone());
        self.properties.extend(later.properties.clone());
        self.sensitive.extend(later.sensitive.iter().cloned());
        self
    }

    /// The same without [`VERSION_PROPERTY`]; `None` if nothing is left.
    #[must_use]
    pub fn without_version(&self) -> Option<Self> {
        let mut rest = self.clone();
        rest.properties.remove(VERSION_PROPERTY);
        (rest != Self::default()).then_some(rest)
    }
}

/// Whether a rule changes or checks.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
#[expect(missing_docs, reason = "the names of Confluent's API")]
pub enum RuleKind {
    Transform,
    Condition,
}

/// When a rule runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
#[expect(missing_docs, reason = "the names of Confluent's API")]
pub enum RuleMode {
    Upgrade,
    Downgrade,
    UpDown,
    Write,
    Read,
    WriteRead,
}

impl RuleMode {
    const fn is_migration(self) -> bool {
        matches!(self, Self::Upgrade | Self::Downgrade | Self::UpDown)
    }

    /// Whether it runs on two occasions, which may have two actions.
    const fn is_twofold(self) -> bool {
        matches!(self, Self::UpDown | Self::WriteRead)
    }
}

/// A rule that clients apply to records.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
#[expect(missing_docs, reason = "the names of Confluent's API")]
pub struct Rule {
    #[serde(deserialize_with = "null_is_default", skip_serializing_if = "String::is_empty")]
    pub name: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub doc: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub kind: Option<RuleKind>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mode: Option<RuleMode>,
    #[serde(rename = "type", deserialize_with = "null_is_default", skip_serializing_if = "String::is_empty")]
    pub rule_type: String,
    #[serde(deserialize_with = "null_is_default", skip_serializing_if = "BTreeSet::is_empty")]
    pub tags: BTreeSet<String>,
    #[serde(deserialize_with = "null_is_default", skip_serializing_if = "BTreeMap::is_empty")]
    pub params: BTreeMap<String, String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub expr: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub on_success: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub on_failure: Option<String>,
    #[serde(deserialize_with = "null_is_default")]
    pub disabled: bool,
}

/// The rules of a schema.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct RuleSet {
    /// Rules that run when a record is read with another version.
    #[serde(deserialize_with = "null_is_default", skip_serializing_if = "Vec::is_empty")]
    pub migration_rules: Vec<Rule>,
    /// Rules that run when a record is written or read.
    #[serde(deserialize_with = "null_is_default", skip_serializing_if = "Vec::is_empty")]
    pub domain_rules: Vec<Rule>,
    /// Rules about the encoding of a record.
    #[serde(deserialize_with = "null_is_default", skip_serializing_if = "Vec::is_empty")]
    pub encoding_rules: Vec<Rule>,
    /// Where the rules run.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub enable_at: Option<String>,
}

/// The longest name of a rule.
const RULE_NAME_MAX: usize = 256;

impl RuleSet {
    /// The rules with those of `later`. A later rule of the same name replaces the earlier one, at the end.
    #[must_use]
    pub fn merged(self, later: &Self) -> Self {
        let merge = |mut rules: Vec<Rule>, later: &[Rule]| {
            rules.retain(|rule| later.iter().all(|other| other.name != rule.name));
            rules.extend(later.iter().cloned());
            rules
        };
        Self {
            migration_rules: merge(self.migration_rules, &later.migration_rules),
            domain_rules: merge(self.domain_rules, &later.domain_rules),
            encoding_rules: merge(self.encoding_rules, &later.encoding_rules),
            enable_at: later.enable_at.clone().or(self.enable_at),
        }
    }

    /// Removes the rules with these names.
    pub fn remove(&mut self, names: &[String]) {
        for rules in [&mut self.migration_rules, &mut self.domain_rules, &mut self.encoding_rules] {
            rules.retain(|rule| !names.contains(&rule.name));
        }
    }

    /// Checks that clients can apply the rules.
    ///
    /// # Errors
    /// Names the first rule that they could not apply.
    pub fn check(&self) -> Result<(), String> {
        check_rules(&self.migration_rules, true)?;
        check_rules(&self.domain_rules, false)?;
        check_rules(&self.encoding_rules, false)
    }
}

fn check_rules(rules: &[Rule], is_migration: bool) -> Result<(), String> {
    let mut names = BTreeSet::new();
    for rule in rules {
        check_rule(rule, is_migration)?;
        if !names.insert(&rule.name) {
            return Err(format!("Found rule with duplicate name '{}'", rule.name));
        }
    }
    Ok(())
}

fn check_rule(rule: &Rule, is_migration: bool) -> Result<(), String> {
    let name = &rule.name;
    let is_first = |c: char| c.is_alphabetic() || c == '_';
    let is_next = |c: char| c.is_alphanumeric() || c == '_' || c == '-';
    let mut characters = name.chars();
    let starts_well = characters.next().is_some_and(is_first);
    if !starts_well || !characters.all(is_next) || name.len() > RULE_NAME_MAX {
        return Err(format!(
            "Invalid rule name '{name}': expected a letter or _, then letters, digits, _ and -"
        ));
    }
    if rule.rule_type.is_empty() {
        return Err(format!("Rule '{name}' has no type"));
    }
    let mode = rule.mode.unwrap_or(if is_migration { RuleMode::UpDown } else { RuleMode::WriteRead });
    if mode.is_migration() != is_migration {
        let expected = if is_migration { "UPGRADE, DOWNGRADE or UPDOWN" } else { "WRITE, READ or WRITEREAD" };
        return Err(format!("Rule '{name}' has the wrong mode: expected {expected}"));
    }
    let is_double = |action: &Option<String>| action.as_ref().is_some_and(|text| text.contains(','));
    if !mode.is_twofold() && (is_double(&rule.on_success) || is_double(&rule.on_failure)) {
        return Err(format!("Rule '{name}' has two actions, but runs on one occasion only"));
    }
    Ok(())
}

/// Java clients send `null` for what is not there.
pub(crate) fn null_is_default<'de, D: Deserializer<'de>, T: Default + Deserialize<'de>>(
    deserializer: D,
) -> Result<T, D::Error> {
    Ok(Option::deserialize(deserializer)?.unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rules(text: &str) -> RuleSet {
        serde_json::from_str(text).unwrap()
    }

    #[test]
    fn a_later_rule_replaces_the_earlier_one_at_the_end() {
        let first = rules(r#"{"domainRules":[{"name":"a","type":"CEL"},{"name":"b","type":"CEL"}]}"#);
        let second = rules(r#"{"domainRules":[{"name":"a","type":"CEL_FIELD"}]}"#);
        let merged = first.merged(&second);
        let shown: Vec<_> = merged.domain_rules.iter().map(|r| (&*r.name, &*r.rule_type)).collect();
        assert_eq!(shown, [("b", "CEL"), ("a", "CEL_FIELD")]);
    }

    #[test]
    fn rules_that_no_client_can_apply_are_refused() {
        for (text, reason) in [
            (r#"{"domainRules":[{"name":"1a","type":"CEL"}]}"#, "Invalid rule name"),
            (r#"{"domainRules":[{"name":"a"}]}"#, "no type"),
            (r#"{"domainRules":[{"name":"a","type":"CEL"},{"name":"a","type":"CEL"}]}"#, "duplicate"),
            (r#"{"domainRules":[{"name":"a","type":"CEL","mode":"UPGRADE"}]}"#, "wrong mode"),
            (r#"{"migrationRules":[{"name":"a","type":"JSONATA","mode":"READ"}]}"#, "wrong mode"),
            (
                r#"{"domainRules":[{"name":"a","type":"CEL","mode":"READ","onFailure":"NONE,DLQ"}]}"#,
                "two actions",
            ),
        ] {
            assert!(rules(text).check().unwrap_err().contains(reason), "{text}");
        }
        let fine = r#"{"domainRules":[{"name":"a","type":"CEL","mode":"WRITEREAD","onFailure":"DLQ,NONE"}]}"#;
        assert_eq!(rules(fine).check(), Ok(()));
    }

    #[test]
    fn null_means_that_nothing_is_there() {
        let metadata: Metadata = serde_json::from_str(r#"{"tags":null,"properties":{"a":"b"}}"#).unwrap();
        assert_eq!(serde_json::to_string(&metadata).unwrap(), r#"{"properties":{"a":"b"}}"#);
    }
}
