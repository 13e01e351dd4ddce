//! Whether a new schema is compatible with those that a subject has.

use super::registering::Candidate;
use super::{Answer, Call, Failure, text};
use crate::registry::{Config, Content, Metadata, Version};
use crate::schema::{Difference, Reader};
use serde_json::json;
use std::collections::BTreeSet;

impl Call<'_> {
    pub(super) fn check_all(&mut self, subject: &str) -> Answer {
        let subject = self.resolve_alias(subject);
        self.check_given(&subject, None)
    }

    pub(super) fn check_one(&mut self, subject: &str, version: &str) -> Answer {
        let subject = self.resolve_alias(subject);
        let number = match super::parse_version(version)? {
            Some(number) => {
                let found = self.state.version(&subject, number).filter(|version| !version.is_deleted);
                found.ok_or_else(|| Failure::version_not_found(number))?;
                Some(number)
            }
            None => self.state.live_versions(&subject).next_back().map(|(number, _)| number),
        };
        // Without any version, there is nothing that the schema could contradict.
        self.check_given(&subject, Some(number.unwrap_or(0)))
    }

    fn check_given(&mut self, subject: &str, only: Option<i32>) -> Answer {
        let is_verbose = self.query.flag("verbose");
        let config = self.state.config_for(subject);
        let checked = self.parse_given(subject).and_then(|given| {
            let wanted = self.candidate(subject, &given, &config, true)?;
            self.check(subject, &config, &wanted, only)
        });
        let errors = match checked {
            Err(failure) if is_verbose && failure.code == 42201 => vec![failure.message],
            checked => checked?,
        };
        let mut answer = json!({"is_compatible": errors.is_empty()});
        if is_verbose {
            answer["messages"] = json!(errors);
        }
        text(&answer)
    }

    /// Why a schema does not fit the versions of a subject, or only one of them. Empty if it does.
    pub(super) fn check(
        &mut self,
        subject: &str,
        config: &Config,
        wanted: &Candidate,
        only: Option<i32>,
    ) -> Result<Vec<String>, Failure> {
        let level = config.level();
        let mut messages = self.reserved_names(subject, config, wanted, only);
        let group = |content: &Content| {
            let name = config.compatibility_group.as_ref()?;
            content.metadata.as_ref()?.properties.get(name).cloned()
        };
        let own_group = group(&wanted.content);
        let earlier = self.state.live_versions(subject).rev();
        let earlier = earlier.filter(|(number, version)| {
            only.is_none_or(|only| only == *number) && group(&version.content) == own_group
        });
        let earlier: Vec<(i32, Version)> = earlier
            .take(if level.is_transitive() { usize::MAX } else { 1 })
            .map(|(number, version)| (number, version.clone()))
            .collect();
        for (number, version) in earlier {
            let found = self.differences(subject, config, wanted, &version)?;
            if !found.is_empty() {
                messages.extend(found.iter().map(|found| wanted.parsed.message(found)));
                messages.push(format!("{{oldSchemaVersion: {number}}}"));
                messages.push(format!("{{oldSchema: '{}'}}", version.content.text));
                break;
            }
        }
        if !messages.is_empty() {
            let validates = config.validate_fields.unwrap_or(false);
            messages.push(format!("{{validateFields: '{validates}', compatibility: '{}'}}", level.name()));
        }
        Ok(messages)
    }

    /// With `validateFields`: names in the metadata that no field may have stay reserved, and no field has one.
    fn reserved_names(
        &self,
        subject: &str,
        config: &Config,
        wanted: &Candidate,
        only: Option<i32>,
    ) -> Vec<String> {
        if config.validate_fields != Some(true) {
            return Vec::new();
        }
        let reserved = |content: &Content| -> BTreeSet<String> {
            let names = content.metadata.iter().flat_map(Metadata::reserved);
            names.map(str::to_owned).collect()
        };
        let mut versions = self.state.live_versions(subject).rev();
        let previous = versions.find(|(number, _)| only.is_none_or(|only| only == *number));
        let before = previous.map(|(_, version)| reserved(&version.content)).unwrap_or_default();
        let (now, fields) = (reserved(&wanted.content), wanted.parsed.top_fields());
        let removed = before.difference(&now).map(|name| {
            format!(
                "The new schema has reserved field {name} removed from its metadata which is present in the old schema's metadata."
            )
        });
        let taken = now
            .iter()
            .filter(|name| fields.contains(name))
            .map(|name| format!("The new schema has field that conflicts with the reserved field {name}."));
        removed.chain(taken).collect()
    }

    fn differences(
        &mut self,
        subject: &str,
        config: &Config,
        wanted: &Candidate,
        version: &Version,
    ) -> Result<Vec<Difference>, Failure> {
        let (level, policy) = (config.level(), config.policy());
        if !level.is_backward() && !level.is_forward() {
            return Ok(Vec::new());
        }
        let old = self.cache.get(self.state, subject, &version.content);
        let old = old.map_err(|error| Failure::invalid_schema(format!("the registered schema: {error}")))?;
        let mut found = Vec::new();
        if level.is_backward() {
            found = wanted.parsed.differences(&old, Reader::New, policy);
        }
        if found.is_empty() && level.is_forward() {
            found = old.differences(&wanted.parsed, Reader::Old, policy);
        }
        Ok(found)
    }
}
