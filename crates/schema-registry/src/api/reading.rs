//! Requests that read schemas and subjects.

use super::shown::Shown;
use super::{Answer, Call, Failure, text};
use crate::parsed::resolve;
use crate::registry::{Content, Guid, Version, names};
use serde_json::json;
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The most entries of a list of schemas, unless the client wants fewer.
const SCHEMAS_MAX: usize = 1_000;
/// Lists of names and numbers have no limit of their own.
const UNLIMITED: usize = usize::MAX;
/// The prefix of subjects in all contexts.
const ANY_CONTEXT: &str = ":*:";

/// Which versions a list has.
#[derive(Clone, Copy)]
enum Listed {
    Live,
    All,
    Deleted,
}

impl Listed {
    const fn has(self, version: &Version) -> bool {
        match self {
            Self::Live => !version.is_deleted,
            Self::All => true,
            Self::Deleted => version.is_deleted,
        }
    }
}

impl Call<'_> {
    fn listed(&self) -> Listed {
        match (self.query.flag("deletedOnly"), self.query.flag("deleted")) {
            (true, _) => Listed::Deleted,
            (false, true) => Listed::All,
            (false, false) => Listed::Live,
        }
    }

    /// Whether a list is about a subject. `default` is the prefix if the client names none.
    fn has_prefix(&self, subject: &str, context: Option<&str>, default: &str) -> bool {
        let prefix = self.query.get("subjectPrefix").unwrap_or(default);
        let (context, prefix) = match (context, prefix.strip_prefix(ANY_CONTEXT)) {
            (Some(context), rest) => (Some(context), rest.unwrap_or(prefix)),
            (None, Some(rest)) => (None, rest),
            (None, None) => {
                let (context, name) = names::split(prefix);
                (Some(context), name)
            }
        };
        let (own, name) = names::split(subject);
        context.is_none_or(|context| context == own) && name.starts_with(prefix)
    }

    /// With `aliases=true`, the aliases that have the prefix, by the subject that they stand for.
    fn aliases(&self, context: Option<&str>) -> BTreeMap<String, Vec<&str>> {
        let mut aliases: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for (name, config) in self.state.configs() {
            if config.alias.is_some() && self.query.flag("aliases") && self.has_prefix(name, context, "") {
                aliases.entry(self.resolve_alias(name)).or_default().push(name.as_str());
            }
        }
        aliases
    }

    /// Whether a schema has a rule of the type in `ruleType`, if that is given.
    fn has_rule_type(&self, content: &Content) -> bool {
        let lists = content
            .rule_set
            .iter()
            .flat_map(|set| [&set.migration_rules, &set.domain_rules, &set.encoding_rules]);
        let wanted = self.query.get("ruleType").unwrap_or_default();
        wanted.is_empty() || lists.flatten().any(|rule| rule.rule_type == wanted)
    }

    pub(super) fn list_subjects(&self, context: Option<&str>) -> Answer {
        let listed = self.listed();
        let is_listed = |versions: &BTreeMap<i32, Version>| match listed {
            Listed::Live => versions.values().any(|version| !version.is_deleted),
            Listed::All => true,
            Listed::Deleted => versions.values().all(|version| version.is_deleted),
        };
        let subjects =
            self.state.subjects("").filter(|(name, _)| self.has_prefix(name, context, ANY_CONTEXT));
        let names = subjects.filter(|(_, versions)| is_listed(versions)).map(|(name, _)| name);
        text(&json!(self.query.page(UNLIMITED)?.of(names)))
    }

    pub(super) fn schemas(&self, context: Option<&str>) -> Answer {
        let (listed, latest_only) = (self.listed(), self.query.flag("latestOnly"));
        let aliases = self.aliases(context);
        let subjects = self
            .state
            .subjects("")
            .filter(|(name, _)| self.has_prefix(name, context, "") || aliases.contains_key(*name));
        let versions = subjects.flat_map(|(subject, versions)| {
            let all = versions.iter().rev().filter(|(_, version)| listed.has(version));
            let mut chosen: Vec<_> = all.take(if latest_only { 1 } else { UNLIMITED }).collect();
            chosen.reverse();
            chosen.into_iter().map(move |(number, version)| (subject, *number, version))
        });
        let versions = versions.filter(|(_, _, version)| self.has_rule_type(&version.content));
        let page = self.query.page(SCHEMAS_MAX)?.of(versions);
        let shown = page.into_iter().map(|(subject, number, version)| Shown {
            aliases: aliases.get(subject).cloned().unwrap_or_default(),
            ..Shown::version(subject, number, version)
        });
        text(&shown.collect::<Vec<_>>())
    }

    pub(super) fn contexts(&self) -> Answer {
        let prefix = self.query.get("contextPrefix").unwrap_or_default();
        let names = self.state.contexts().filter(|context| context.starts_with(prefix));
        text(&json!(self.query.page(UNLIMITED)?.of(names)))
    }

    // --- by id ---

    /// The context and content of an id. The parameter `subject` names the context, or a subject that may be in any.
    fn find_id(&mut self, context: Option<&str>, id: i32) -> Result<(String, Arc<Content>), Failure> {
        let subject = self.query.get("subject").unwrap_or_default();
        let (named, name) = names::split(subject);
        let home = context.unwrap_or(named).to_owned();
        let has_it = |context: &str| {
            let (_, versions) = self.state.schema(context, id)?;
            let subject = names::join(context, name);
            (name.is_empty() || versions.iter().any(|(other, _)| *other == subject))
                .then(|| context.to_owned())
        };
        let elsewhere = || {
            self.state
                .contexts()
                .find_map(has_it)
                .filter(|_| home == names::DEFAULT_CONTEXT && !name.is_empty())
        };
        let found = has_it(&home).or_else(elsewhere).unwrap_or(home);
        let (content, versions) = self.state.schema(&found, id).ok_or_else(|| Failure::id_not_found(id))?;
        let mut subjects: Vec<String> = versions.iter().map(|(subject, _)| subject.clone()).collect();
        subjects.dedup();
        self.subjects = subjects;
        Ok((found, content.clone()))
    }

    /// The text of a schema in the form that the client wants.
    pub(super) fn form_of<'c>(
        &mut self,
        subject: &str,
        content: &'c Content,
    ) -> Result<Cow<'c, str>, Failure> {
        let Some(form) = self.query.get("format").filter(|form| !form.is_empty()) else {
            return Ok(Cow::Borrowed(&content.text));
        };
        let parsed = self.cache.get(self.state, subject, content);
        let parsed = parsed.map_err(|error| Failure::invalid_schema(error.to_string()))?;
        Ok(parsed.formatted(form).map_or(Cow::Borrowed(&*content.text), Cow::Owned))
    }

    pub(super) fn schema_by_id(&mut self, context: Option<&str>, id: i32) -> Answer {
        let (context, content) = self.find_id(context, id)?;
        let schema = self.form_of(&names::join(&context, ""), &content)?;
        let max_id = self.query.flag("fetchMaxId").then(|| self.state.greatest_id(&context));
        let place = self.query.get("subject").and_then(|subject| {
            let (_, versions) = self.state.schema(&context, id)?;
            let named = names::join(&context, names::split(subject).1);
            versions.iter().find(|(own, _)| *own == named).or(versions.first())
        });
        let guid = self.state.guid(&context, id).unwrap_or_else(|| content.guid());
        let mut shown = Shown { schema, max_id, ..Shown::content(&content, guid) };
        if let Some((subject, version)) = place {
            (shown.subject, shown.version) = (Some(subject.as_str()), Some(*version));
        }
        self.with_details(&names::join(&context, ""), &content, shown)
    }

    /// Responds with a schema, after applying `findTags` and `referenceFormat`.
    fn with_details(&mut self, subject: &str, content: &Content, mut shown: Shown<'_>) -> Answer {
        if self.query.get("findTags").is_some() {
            let parsed = self.cache.get(self.state, subject, content);
            shown.schema_tags = parsed.map_err(|error| Failure::invalid_schema(error.to_string()))?.tags();
            shown.schema_tags.retain(|entity| self.query.all("findTags").any(|tag| entity.has(tag)));
        }
        if self.query.get("referenceFormat").is_some_and(|format| format.eq_ignore_ascii_case("qualified")) {
            for reference in shown.references.to_mut() {
                if !reference.subject.starts_with(":.") {
                    reference.subject = names::relative(subject, &reference.subject);
                }
            }
        }
        shown.text()
    }

    pub(super) fn text_by_id(&mut self, context: Option<&str>, id: i32) -> Answer {
        let (context, content) = self.find_id(context, id)?;
        self.form_of(&names::join(&context, ""), &content).map(Cow::into_owned)
    }

    /// The versions that have an id.
    fn places(&mut self, context: Option<&str>, id: i32) -> Result<Vec<(String, i32)>, Failure> {
        let (context, _) = self.find_id(context, id)?;
        let listed = self.listed();
        let all = self.state.schema(&context, id).into_iter().flat_map(|(_, versions)| versions);
        let is_listed = |(subject, number): &&(String, i32)| {
            self.state.version(subject, *number).is_some_and(|version| listed.has(version))
        };
        Ok(all.filter(is_listed).cloned().collect())
    }

    pub(super) fn subjects_of_id(&mut self, context: Option<&str>, id: i32) -> Answer {
        let mut subjects: Vec<String> = self.places(context, id)?.into_iter().map(|(name, _)| name).collect();
        subjects.dedup();
        text(&json!(self.query.page(UNLIMITED)?.of(subjects.into_iter())))
    }

    pub(super) fn versions_of_id(&mut self, context: Option<&str>, id: i32) -> Answer {
        let places = self.places(context, id)?.into_iter();
        let shown = places.map(|(subject, version)| json!({"subject": subject, "version": version}));
        text(&json!(self.query.page(UNLIMITED)?.of(shown)))
    }

    pub(super) fn resolved_id(&mut self, context: Option<&str>, id: i32) -> Answer {
        let (context, content) = self.find_id(context, id)?;
        let references = resolve(self.state, &names::join(&context, ""), &content.references);
        let references = references.map_err(|error| Failure::invalid_schema(error.to_string()))?;
        let shown = references.iter().map(|other| json!({"name": other.name, "schema": other.text}));
        let versions = self.state.schema(&context, id).into_iter().flat_map(|(_, versions)| versions);
        let versions = versions.map(|(subject, version)| json!({"subject": subject, "version": version}));
        text(&json!({
            "schemaType": content.schema_type,
            "schema": content.text,
            "references": shown.collect::<Vec<_>>(),
            "subjects": self.subjects,
            "versions": versions.collect::<Vec<_>>(),
        }))
    }

    pub(super) fn resolved_guid(&mut self, guid: &str) -> Answer {
        let (context, id) = self.find_guid(guid)?;
        self.resolved_id(Some(&context), id)
    }

    fn find_guid(&self, guid: &str) -> Result<(String, i32), Failure> {
        let parsed = Guid::parse(guid).ok_or_else(|| Failure::id_not_found(guid))?;
        let id = |context: &str| Some((context.to_owned(), self.state.id_of(context, parsed)?));
        self.state.contexts().find_map(id).ok_or_else(|| Failure::id_not_found(guid))
    }

    pub(super) fn schema_by_guid(&mut self, guid: &str) -> Answer {
        let (context, id) = self.find_guid(guid)?;
        let (context, content) = self.find_id(Some(&context), id)?;
        let schema = self.form_of(&names::join(&context, ""), &content)?;
        Shown { schema, ..Shown::content(&content, content.guid()) }.text()
    }

    pub(super) fn ids_of_guid(&self, guid: &str) -> Answer {
        let ids = Guid::parse(guid).into_iter().flat_map(|guid| {
            let of = move |context| {
                self.state.id_of(context, guid).map(|id| json!({"context": context, "id": id}))
            };
            self.state.contexts().filter_map(of)
        });
        text(&json!(self.query.page(UNLIMITED)?.of(ids)))
    }

    // --- by subject ---

    pub(super) fn list_versions(&self, subject: &str) -> Answer {
        let subject = self.resolve_alias(subject);
        let (listed, as_negative) = (self.listed(), self.query.flag("deletedAsNegative"));
        let with_deleted = as_negative || !matches!(listed, Listed::Live);
        if !self.state.versions(&subject).any(|(_, version)| with_deleted || !version.is_deleted) {
            return Err(Failure::subject_not_found(subject));
        }
        let numbers = self.state.versions(&subject).filter(|(_, version)| as_negative || listed.has(version));
        let numbers =
            numbers.map(|(number, version)| if as_negative && version.is_deleted { -number } else { number });
        text(&json!(self.query.page(UNLIMITED)?.of(numbers)))
    }

    /// The version of a path with its subject.
    fn located_version(&self, subject: &str, version: &str) -> Result<(String, i32, Version), Failure> {
        let subject = self.locate(subject);
        let deleted = self.query.flag("deleted");
        let (number, version) = self.find_version(&subject, version, deleted)?;
        let version = version.clone();
        Ok((subject, number, version))
    }

    pub(super) fn one_version(&mut self, subject: &str, version: &str) -> Answer {
        let (subject, number, version) = self.located_version(subject, version)?;
        let schema = self.form_of(&subject, &version.content)?;
        let shown = Shown { schema, ..Shown::version(&subject, number, &version) };
        self.with_details(&subject, &version.content, shown)
    }

    pub(super) fn text_of_version(&mut self, subject: &str, version: &str) -> Answer {
        let (subject, _, version) = self.located_version(subject, version)?;
        self.form_of(&subject, &version.content).map(Cow::into_owned)
    }

    pub(super) fn referenced_by(&self, subject: &str, version: &str) -> Answer {
        let subject = self.resolve_alias(subject);
        let (number, _) = self.find_version(&subject, version, true)?;
        let listed = self.listed();
        let key = (subject, number);
        let referrers = self.state.referrers(&key);
        let mut ids: Vec<i32> =
            referrers.filter(|(_, version)| listed.has(version)).map(|(_, version)| version.id).collect();
        ids.sort_unstable();
        ids.dedup();
        text(&json!(self.query.page(UNLIMITED)?.of(ids.into_iter())))
    }

    /// The latest version whose metadata has all of the properties that the client names.
    pub(super) fn version_with_metadata(&mut self, subject: &str) -> Answer {
        let subject = self.locate(subject);
        let wanted: Vec<_> = self.query.all("key").zip(self.query.all("value")).collect();
        let deleted = self.query.flag("deleted");
        if self.state.versions(&subject).next().is_none() {
            return Err(Failure::subject_not_found(subject));
        }
        let has_all = |version: &Version| {
            let properties = version.content.metadata.as_ref().map(|metadata| &metadata.properties);
            let has = |(key, value): &(&str, &str)| {
                properties.and_then(|all| all.get(*key)).is_some_and(|own| own == value)
            };
            wanted.iter().all(has)
        };
        let found = self.state.versions(&subject).rev();
        let found =
            found.filter(|(_, version)| deleted || !version.is_deleted).find(|(_, version)| has_all(version));
        let (number, version) =
            found.map(|(number, version)| (number, version.clone())).ok_or_else(Failure::schema_not_found)?;
        let schema = self.form_of(&subject, &version.content)?;
        Shown { schema, ..Shown::version(&subject, number, &version) }.text()
    }
}
