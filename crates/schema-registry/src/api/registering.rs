//! Registering schemas, and looking up which version a schema is.

use super::shown::Shown;
use super::{Answer, Call, Failure};
use crate::parsed::{Parsed, resolve};
use crate::registry::contract::{VERSION_PROPERTY, null_is_default};
use crate::registry::{Config, Content, Metadata, Record, Reference, RuleSet, Version, VersionRecord, names};
use crate::schema::{SchemaError, SchemaType};
use crate::tags::{EntityTags, TagChanges};
use serde::Deserialize;

/// The largest schema that the topic takes, with what belongs to its record.
pub(super) const SCHEMA_BYTES_MAX: usize = 1_000_000;
/// The value of `version` by which a client asks for the next one, and for its number in the metadata.
const NEXT_VERSION: i32 = -1;

/// The body of requests with a schema.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct Given {
    #[serde(deserialize_with = "null_is_default")]
    schema: String,
    schema_type: Option<String>,
    #[serde(deserialize_with = "null_is_default")]
    pub(super) references: Vec<Reference>,
    metadata: Option<Metadata>,
    rule_set: Option<RuleSet>,
    #[serde(deserialize_with = "null_is_default")]
    version: i32,
    id: Option<i32>,
    #[serde(deserialize_with = "null_is_default")]
    schema_tags_to_add: Vec<EntityTags>,
    #[serde(deserialize_with = "null_is_default")]
    schema_tags_to_remove: Vec<EntityTags>,
    #[serde(deserialize_with = "null_is_default")]
    propagate_schema_tags: bool,
}

impl Given {
    /// A version of a subject with another text, metadata and rules, to be registered as version `version`, or as the next one if
    /// that is 0.
    pub(super) fn changed(
        content: &Content,
        schema: String,
        metadata: Option<Metadata>,
        rule_set: Option<RuleSet>,
        version: i32,
    ) -> Self {
        let schema_type = Some(content.schema_type.name().to_owned());
        let references = content.references.clone();
        Self { schema, schema_type, references, metadata, rule_set, version, ..Self::default() }
    }

    fn id(&self) -> Option<i32> {
        self.id.filter(|id| *id >= 0)
    }

    fn schema_type(&self) -> Result<SchemaType, Failure> {
        match self.schema_type.as_deref() {
            None | Some("" | "AVRO") => Ok(SchemaType::Avro),
            Some("JSON") => Ok(SchemaType::Json),
            Some("PROTOBUF") => Ok(SchemaType::Protobuf),
            Some(other) => Err(Failure::invalid_schema(format!(
                "Invalid schema type {other}: expected AVRO, JSON or PROTOBUF"
            ))),
        }
    }
}

/// A schema that a client has sent, ready to be compared.
pub(super) struct Candidate {
    pub(super) content: Content,
    pub(super) parsed: Parsed,
}

impl Call<'_> {
    pub(super) fn normalizes(&self, config: &Config) -> bool {
        self.query.flag("normalize") || config.normalize == Some(true)
    }

    /// Reads the body of a request with a schema, and changes the tags inside as it says.
    pub(super) fn parse_given(&self, subject: &str) -> Result<Given, Failure> {
        let mut given: Given = self.parse_body()?;
        let changes = TagChanges { added: &given.schema_tags_to_add, removed: &given.schema_tags_to_remove };
        if !changes.is_empty() {
            let parsed = self.candidate(subject, &given, &Config::default(), false)?.parsed;
            given.schema =
                parsed.tagged(changes).map_err(|error| Failure::invalid_schema(error.to_string()))?;
            given.version = if given.version == 0 { NEXT_VERSION } else { given.version };
        }
        Ok(given)
    }

    /// Parses a schema that a client has sent. `is_new`: it is checked as strictly as a schema to be stored.
    pub(super) fn candidate(
        &self,
        subject: &str,
        given: &Given,
        config: &Config,
        is_new: bool,
    ) -> Result<Candidate, Failure> {
        let schema_type = given.schema_type()?;
        if given.schema.trim().is_empty() {
            return Err(Failure::invalid_schema("Empty schema"));
        }
        if given.schema.len() > SCHEMA_BYTES_MAX {
            return Err(Failure::too_large());
        }
        let references = self.numbered(subject, &given.references)?;
        let invalid = |error: SchemaError| {
            let name = schema_type.name();
            Failure::invalid_schema(format!("Invalid schema of type {name}, details: {error}"))
        };
        let needed = resolve(self.state, subject, &references).map_err(invalid)?;
        let is_strict = is_new && config.validate_new_schemas != Some(false);
        let parsed = Parsed::parse(schema_type, &given.schema, &needed, is_strict).map_err(invalid)?;
        if is_new && config.validate_fields == Some(true) {
            check_names(&parsed).map_err(invalid)?;
        }
        let normalizes = self.normalizes(config);
        let text = if normalizes { parsed.normalized() } else { parsed.canonical() };
        // A descriptor can hold names and values that have no form as text.
        if schema_type == SchemaType::Protobuf && text != given.schema && (is_new || given.id().is_some()) {
            Parsed::parse(schema_type, &text, &needed, false).map_err(|error| {
                invalid(SchemaError::new(format!("it cannot be stored as text: {error}")))
            })?;
        }
        let mut references = references;
        if normalizes {
            references.sort_by(|a, b| a.name.cmp(&b.name));
            references.dedup();
        }
        let (metadata, rule_set) = (given.metadata.clone(), given.rule_set.clone());
        Ok(Candidate { content: Content { schema_type, text, references, metadata, rule_set }, parsed })
    }

    /// The references with the numbers of the latest versions where a client has asked for those.
    fn numbered(&self, subject: &str, references: &[Reference]) -> Result<Vec<Reference>, Failure> {
        let number = |reference: &Reference| {
            if reference.version != -1 {
                return Ok(reference.clone());
            }
            let referred = names::relative(subject, &reference.subject);
            let latest = self.state.live_versions(&referred).next_back();
            let (version, _) = latest.ok_or_else(|| {
                Failure::invalid_schema(format!(
                    "No schema reference found for subject \"{referred}\" and version -1"
                ))
            })?;
            Ok(Reference { version, ..reference.clone() })
        };
        references.iter().map(number).collect()
    }

    /// The version of a subject that has a schema.
    fn find_same(
        &self,
        subject: &str,
        wanted: &Candidate,
        deleted: bool,
        latest_only: bool,
    ) -> Option<(i32, Version)> {
        let versions =
            self.state.versions(subject).rev().filter(|(_, version)| deleted || !version.is_deleted);
        let mut versions = versions.take(if latest_only { 1 } else { usize::MAX });
        let resolved = wanted.parsed.formatted("resolved");
        let is_same = |version: &Version| {
            version.content.answers(&wanted.content)
                || is_same_reprinted(&version.content, &wanted.content)
                || self.is_same_resolved(subject, version, wanted, resolved.as_ref())
        };
        versions.find(|(_, version)| is_same(version)).map(|(number, version)| (number, version.clone()))
    }

    /// Whether a version is the same schema once the schemas that it refers to are put into its text.
    fn is_same_resolved(
        &self,
        subject: &str,
        version: &Version,
        wanted: &Candidate,
        resolved: Option<&String>,
    ) -> bool {
        let own = &version.content;
        if own.references.is_empty()
            || !wanted.content.references.is_empty()
            || own.schema_type != SchemaType::Avro
        {
            return false;
        }
        let needed = resolve(self.state, subject, &own.references);
        let parsed = needed.and_then(|needed| Parsed::parse(own.schema_type, &own.text, &needed, false));
        parsed.is_ok_and(|parsed| parsed.formatted("resolved").as_ref() == resolved)
    }

    pub(super) fn look_up(&mut self, subject: &str) -> Answer {
        let subject = self.locate(subject);
        let given = self.parse_given(&subject)?;
        let deleted = self.query.flag("deleted");
        if !self.state.versions(&subject).any(|(_, version)| deleted || !version.is_deleted) {
            return Err(Failure::subject_not_found(subject));
        }
        let config = self.state.config_for(&subject);
        let wanted = self.candidate(&subject, &given, &config, false)?;
        let found = self.find_same(&subject, &wanted, deleted, false).or_else(|| {
            // What registering would have added from the latest version and from the settings.
            let latest = self.state.live_versions(&subject).next_back().map(|(_, version)| &version.content);
            let (metadata, rule_set) = contracts(&given, &config, latest.map(AsRef::as_ref));
            let content = Content { metadata, rule_set, ..wanted.content.clone() };
            self.find_same(&subject, &Candidate { content, parsed: wanted.parsed.clone() }, deleted, false)
        });
        let (number, version) = found.ok_or_else(Failure::schema_not_found)?;
        let schema = self.form_of(&subject, &version.content)?;
        Shown { schema, ..Shown::version(&subject, number, &version) }.text()
    }

    pub(super) fn register(&mut self, subject: &str) -> Answer {
        let mut given = self.parse_given(subject)?;
        if given.propagate_schema_tags && !given.schema.trim().is_empty() {
            self.propagate_tags(&self.resolve_alias(subject), &mut given)?;
        }
        self.register_given(subject, given)
    }

    /// Adds the tags of the latest version to a new schema.
    fn propagate_tags(&mut self, subject: &str, given: &mut Given) -> Result<(), Failure> {
        let Some((_, latest)) = self.state.live_versions(subject).next_back() else { return Ok(()) };
        let invalid = |error: SchemaError| Failure::invalid_schema(error.to_string());
        let tags = self.cache.get(self.state, subject, &latest.content).map_err(invalid)?.tags();
        if !tags.is_empty() {
            let parsed = self.candidate(subject, given, &Config::default(), false)?.parsed;
            let changes = TagChanges { added: &tags, removed: &given.schema_tags_to_remove };
            given.schema = parsed.tagged(changes).map_err(invalid)?;
        }
        Ok(())
    }

    pub(super) fn register_given(&mut self, subject: &str, mut given: Given) -> Answer {
        if let Some(rules) = &given.rule_set {
            rules.check().map_err(Failure::invalid_rules)?;
        }
        if !names::is_valid(subject) {
            return Err(Failure::invalid_subject(subject));
        }
        if given.version < NEXT_VERSION {
            return Err(Failure::invalid_version(given.version));
        }
        let subject = self.resolve_alias(subject);
        let config = self.state.config_for(&subject);
        if let Some((number, version)) = self.find_registered(&subject, &given, &config)? {
            return self.registered(&subject, number, version.id, &version.content);
        }
        self.check_mode(&subject, &given)?;
        let mode = self.state.mode_for(&subject);
        let next = self.state.versions(&subject).next_back().map_or(1, |(number, _)| number + 1);
        if !mode.is_import() {
            self.complete(&subject, &mut given, &config, next)?;
        }
        let wanted = self.candidate(&subject, &given, &config, given.id().is_none())?;
        if wanted.content.size() > SCHEMA_BYTES_MAX {
            return Err(Failure::too_large());
        }
        if given.version == 0
            && given.id().is_none()
            && let Some((number, version)) = self.find_same(&subject, &wanted, false, false)
        {
            return self.registered(&subject, number, version.id, &version.content);
        }
        if !mode.is_import() && !self.query.flag("force") {
            let errors = self.check(&subject, &config, &wanted, None)?;
            if !errors.is_empty() {
                return Err(Failure::incompatible(&subject, shown_list(&errors)));
            }
        }
        let number = if given.version > 0 { given.version } else { next };
        if number != next && !mode.is_import() {
            return Err(Failure::invalid_schema("Version is not one more than previous version"));
        }
        let id = self.id_for(&subject, &given, &wanted.content)?;
        self.store(&subject, number, id, wanted.content)
    }

    /// The version that a client gets without a change, whatever the mode is.
    fn find_registered(
        &self,
        subject: &str,
        given: &Given,
        config: &Config,
    ) -> Result<Option<(i32, Version)>, Failure> {
        if given.schema.trim().is_empty() || config.adds_contracts() {
            return Ok(None);
        }
        let wanted = self.candidate(subject, given, config, false)?;
        let found = self.find_same(subject, &wanted, false, given.version == NEXT_VERSION);
        Ok(found.filter(|(number, version)| {
            let is_id = given.id().is_none_or(|id| id == version.id);
            let is_version = given.version <= 0 || given.version == *number && given.id() == Some(version.id);
            is_id && is_version
        }))
    }

    fn check_mode(&self, subject: &str, given: &Given) -> Result<(), Failure> {
        let mode = self.state.mode_for(subject);
        let context = names::split(subject).0;
        let refuse = |what: &str| {
            Err(Failure::not_permitted(format!("Subject {subject} in context {context} is {what}")))
        };
        match given.id() {
            _ if mode.is_read_only() => refuse("in read-only mode"),
            Some(_) if !mode.is_import() => refuse("not in import mode"),
            None if mode.is_import() => refuse("not in read-write mode"),
            Some(_) | None => Ok(()),
        }
    }

    /// Adds what a schema takes from the latest version and from the settings.
    fn complete(&self, subject: &str, given: &mut Given, config: &Config, next: i32) -> Result<(), Failure> {
        let latest =
            self.state.live_versions(subject).next_back().map(|(_, version)| version.content.clone());
        let is_empty = given.schema.trim().is_empty();
        if is_empty {
            let latest = latest.as_ref().ok_or_else(|| Failure::invalid_schema("Empty schema"))?;
            given.schema.clone_from(&latest.text);
            given.schema_type = Some(latest.schema_type.name().to_owned());
            given.references.clone_from(&latest.references);
        }
        let (mut metadata, rule_set) = contracts(given, config, latest.as_deref());
        let is_versioned =
            metadata.as_ref().is_some_and(|metadata| metadata.properties.contains_key(VERSION_PROPERTY));
        if given.version != 0 || is_versioned {
            let properties = &mut metadata.get_or_insert_default().properties;
            properties.insert(VERSION_PROPERTY.to_owned(), next.to_string());
        }
        (given.metadata, given.rule_set) = (metadata, rule_set);
        Ok(())
    }

    /// The id of a new version: that of the same content, or the next one.
    fn id_for(&self, subject: &str, given: &Given, content: &Content) -> Result<i32, Failure> {
        let context = names::split(subject).0;
        let Some(id) = given.id() else {
            let known = self.state.id_of(context, content.guid());
            return Ok(known.unwrap_or_else(|| self.state.greatest_id(context) + 1));
        };
        match self.state.schema(context, id) {
            Some((other, _)) if **other != *content => Err(Failure::not_permitted(format!(
                "Overwrite new schema with id {id} in context {context} is not permitted."
            ))),
            Some(_) | None => Ok(id),
        }
    }

    fn store(&mut self, subject: &str, number: i32, id: i32, content: Content) -> Answer {
        let context = names::split(subject).0;
        if !self.state.contexts().any(|known| known == context) {
            self.records.push(Record::Context { context: context.to_owned(), exists: true });
        }
        let replaced = self.state.versions(subject).filter(|(other, version)| {
            let key = (subject.to_owned(), *other);
            version.is_deleted
                && version.id == id
                && *other < number
                && self.state.referrers(&key).next().is_none()
        });
        let replaced: Vec<_> = replaced.map(|(other, version)| (other, version.other_key.clone())).collect();
        for (other, other_key) in replaced {
            self.remove_version(subject, other, other_key);
        }
        let answer = self.registered(subject, number, id, &content)?;
        let value = VersionRecord { id, content, is_deleted: false, registered_at: self.now };
        let (subject, value) = (subject.to_owned(), Some(Box::new(value)));
        self.records.push(Record::Version { subject, version: number, value, other_key: None });
        Ok(answer)
    }

    fn registered(&mut self, subject: &str, number: i32, id: i32, content: &Content) -> Answer {
        let schema = self.form_of(subject, content)?;
        Shown { version: Some(number), id: Some(id), schema, ..Shown::content(content, content.guid()) }
            .text()
    }

    /// Removes a version for good, also if another registry has written its key differently.
    pub(super) fn remove_version(&mut self, subject: &str, number: i32, other_key: Option<Vec<u8>>) {
        self.records.extend(other_key.map(|key| Record::Remove { key }));
        let subject = subject.to_owned();
        self.records.push(Record::Version { subject, version: number, value: None, other_key: None });
    }
}

/// Stored Protobuf text may have exponents with a plus sign, which the canonical text has not.
fn is_same_reprinted(stored: &Content, wanted: &Content) -> bool {
    stored.schema_type == SchemaType::Protobuf
        && stored.text.contains("e+")
        && Parsed::parse(stored.schema_type, &stored.text, &[], false)
            .is_ok_and(|parsed| Content { text: parsed.canonical(), ..stored.clone() }.answers(wanted))
}

/// With `validateFields`, names of properties cannot begin like those that Confluent's clients add.
fn check_names(parsed: &Parsed) -> Result<(), SchemaError> {
    let Parsed::Json(schema) = parsed else { return Ok(()) };
    match schema.top_fields().iter().find(|name| name.starts_with("$$")) {
        Some(name) => {
            Err(SchemaError::new(format!("#/properties/{name}: Field names cannot start with $$ prefix")))
        }
        None => Ok(()),
    }
}

/// The metadata and the rules of a new schema: those of the client or else of the latest version, between the defaults and the
/// overrides of the settings.
fn contracts(
    given: &Given,
    config: &Config,
    latest: Option<&Content>,
) -> (Option<Metadata>, Option<RuleSet>) {
    let metadata = given.metadata.as_ref().or_else(|| latest?.metadata.as_ref());
    let parts = [config.default_metadata.as_ref(), metadata, config.override_metadata.as_ref()];
    let metadata = parts.into_iter().flatten().cloned().reduce(|merged, later| merged.merged(&later));
    let rules = given.rule_set.as_ref().or_else(|| latest?.rule_set.as_ref());
    let parts = [config.default_rule_set.as_ref(), rules, config.override_rule_set.as_ref()];
    (metadata, parts.into_iter().flatten().cloned().reduce(|merged, later| merged.merged(&later)))
}

/// Messages as Confluent's errors join them.
pub(super) fn shown_list(messages: &[String]) -> String {
    format!("[{}]", messages.join(", "))
}
