//! Requests about compatibility levels and modes.

use super::{Answer, Call, Failure, text};
use crate::registry::names::{self, ALL_CONTEXTS};
use crate::registry::settings::{ConfigError, GLOBAL};
use crate::registry::{Config, Mode, Record};
use serde::Deserialize;
use serde_json::{Map, Value, json};

impl Call<'_> {
    // --- compatibility ---

    pub(super) fn config(&self, scope: &str) -> Answer {
        let own = self.state.configs().get(scope);
        let config = match own {
            Some(own) if !self.query.flag("defaultToGlobal") => own.clone(),
            None if scope != GLOBAL && !self.query.flag("defaultToGlobal") => {
                return Err(Failure::no_config(scope));
            }
            Some(_) | None => self.state.config_for(scope),
        };
        text(&serde_json::to_value(config).unwrap_or_default())
    }

    pub(super) fn change_config(&mut self, scope: &str) -> Answer {
        let change: Map<String, Value> = self.parse_body()?;
        if !names::split(scope).1.is_empty() && !names::is_valid(scope) {
            return Err(Failure::invalid_subject(scope));
        }
        self.check_settings_writable(scope)?;
        let before = self.state.configs().get(scope).cloned().unwrap_or_default();
        let changed = before.changed(&change).map_err(|error| match error {
            ConfigError::Level => Failure::invalid_level(),
            ConfigError::Rules(reason) => Failure::invalid_rules(reason),
            ConfigError::Field(reason) => Failure::http(400, format!("Invalid request body: {reason}")),
        })?;
        let answer = text(&changed.shown_after_change());
        self.records.push(Record::Config { scope: scope.to_owned(), value: Some(Box::new(changed)) });
        answer
    }

    pub(super) fn delete_config(&mut self, scope: &str) -> Answer {
        let own = self.state.configs().get(scope).cloned();
        let before = match own {
            None if scope != GLOBAL => return Err(Failure::subject_not_found(scope)),
            None => {
                return text(&json!(Config {
                    compatibility_level: Some(Config::default().level()),
                    ..Config::default()
                }));
            }
            Some(own) => own,
        };
        self.check_settings_writable(scope)?;
        self.records.push(Record::Config { scope: scope.to_owned(), value: None });
        text(&serde_json::to_value(before).unwrap_or_default())
    }

    fn check_settings_writable(&self, scope: &str) -> Result<(), Failure> {
        if self.state.mode_for(scope).is_read_only() {
            let context = names::split(scope).0;
            return Err(Failure::not_permitted(format!(
                "Subject {scope} in context {context} is in read-only mode"
            )));
        }
        Ok(())
    }

    // --- modes ---

    pub(super) fn mode(&self, scope: &str) -> Answer {
        let own = self.state.modes().get(scope).copied();
        let mode = match own {
            Some(own) => own,
            None if scope == GLOBAL || self.query.flag("defaultToGlobal") => self.state.mode_for(scope),
            None => return Err(Failure::no_mode(scope)),
        };
        text(&json!({ "mode": mode }))
    }

    pub(super) fn change_mode(&mut self, scope: &str) -> Answer {
        let body: Map<String, Value> = self.parse_body()?;
        let name = body.get("mode").and_then(Value::as_str).unwrap_or_default().to_ascii_uppercase();
        let mode = Mode::deserialize(Value::from(name.clone()));
        let mode = mode.map_err(|_| {
            Failure::invalid_mode(
                "Valid values are READWRITE, READONLY, READONLY_OVERRIDE, IMPORT and FORWARD",
            )
        })?;
        if mode == Mode::Forward && scope != ALL_CONTEXTS {
            return Err(Failure::invalid_mode("Forward mode only supported on global level"));
        }
        if mode == Mode::Import && self.state.modes().get(scope) != Some(&Mode::Import) {
            self.prepare_import(scope)?;
        }
        self.records.push(Record::Mode { scope: scope.to_owned(), value: Some(mode) });
        text(&json!({ "mode": name }))
    }

    /// The subjects that the settings of a scope are for.
    fn subjects_in(&self, scope: &str) -> Vec<String> {
        let (context, name) = names::split(scope);
        let is_in = |subject: &&str| {
            let (own, _) = names::split(subject);
            if name.is_empty() { own == context || scope == ALL_CONTEXTS } else { *subject == scope }
        };
        self.state.subjects("").map(|(subject, _)| subject).filter(is_in).map(str::to_owned).collect()
    }

    /// Ids of another registry could be those of schemas that are here already.
    fn prepare_import(&mut self, scope: &str) -> Result<(), Failure> {
        let subjects = self.subjects_in(scope);
        let has_live = subjects.iter().any(|subject| self.state.live_versions(subject).next().is_some());
        if has_live && !self.query.flag("force") {
            return Err(Failure::not_permitted("Cannot import since found existing subjects"));
        }
        for subject in subjects {
            if self.state.versions(&subject).any(|(_, version)| version.is_deleted) {
                self.records.push(Record::ClearSubject { subject });
            }
        }
        Ok(())
    }

    pub(super) fn delete_mode(&mut self, scope: &str) -> Answer {
        let before = self.state.modes().get(scope).copied();
        let is_recursive = self.query.flag("recursive");
        if before.is_none() && !is_recursive && scope != GLOBAL {
            return Err(Failure::subject_not_found(scope));
        }
        let below = self.state.modes().keys().filter(|other| {
            let (context, name) = names::split(other);
            is_recursive
                && !name.is_empty()
                && context == names::split(scope).0
                && names::split(scope).1.is_empty()
        });
        let below: Vec<String> = below.cloned().collect();
        let own = before.map(|_| scope.to_owned());
        self.records.extend(own.into_iter().chain(below).map(|scope| Record::Mode { scope, value: None }));
        let shown = before.or_else(|| (scope == GLOBAL).then(|| self.state.mode_for(scope)));
        text(&json!({ "mode": shown }))
    }
}
