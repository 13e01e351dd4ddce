//! What the registry knows, derived from its records alone.

use super::content::{Content, Guid};
use super::names;
use super::record::{Record, VersionRecord};
use super::settings::{self, Config, Mode};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;

/// A subject's full name and a version's number.
pub type VersionKey = (String, i32);

/// All subjects, schemas and settings.
#[derive(Debug, Clone, Default)]
pub struct State {
    subjects: BTreeMap<String, BTreeMap<i32, Version>>,
    /// The schemas by id, in each context.
    schemas: BTreeMap<String, Schemas>,
    /// Contexts with a record of their own.
    contexts: BTreeSet<String>,
    configs: BTreeMap<String, Config>,
    modes: BTreeMap<String, Mode>,
    /// The versions that refer to a version.
    referrers: BTreeMap<VersionKey, BTreeSet<VersionKey>>,
}

/// A version of a subject.
#[derive(Debug, Clone)]
pub struct Version {
    /// The id of its content.
    pub id: i32,
    /// Its content.
    pub content: Arc<Content>,
    /// The hash of the content.
    pub guid: Guid,
    /// Whether it is soft-deleted: readers still find it by its id.
    pub is_deleted: bool,
    /// The time of its record in milliseconds since 1970.
    pub registered_at: i64,
    /// The key of its record, if another registry has written it differently.
    pub other_key: Option<Vec<u8>>,
}

/// The schemas of a context.
#[derive(Debug, Clone, Default)]
struct Schemas {
    by_id: BTreeMap<i32, Schema>,
    /// The same content may have several ids after an import.
    by_guid: BTreeSet<(Guid, i32)>,
    /// Ids are never given out again, because stored records refer to them.
    greatest_id: i32,
}

#[derive(Debug, Clone)]
struct Schema {
    content: Arc<Content>,
    guid: Guid,
    versions: BTreeSet<VersionKey>,
}

impl State {
    // --- subjects ---

    /// The names of all subjects that begin with a prefix, in order, with all of their versions.
    pub fn subjects(&self, prefix: &str) -> impl Iterator<Item = (&str, &BTreeMap<i32, Version>)> {
        let from = (Bound::Included(prefix.to_owned()), Bound::Unbounded);
        let prefix = prefix.to_owned();
        let all = self.subjects.range(from).map(|(name, versions)| (name.as_str(), versions));
        all.take_while(move |(name, _)| name.starts_with(&prefix))
    }

    /// All versions of a subject, deleted ones included.
    pub fn versions(&self, subject: &str) -> impl DoubleEndedIterator<Item = (i32, &Version)> {
        self.subjects.get(subject).into_iter().flatten().map(|(number, version)| (*number, version))
    }

    /// The versions of a subject that are not deleted.
    pub fn live_versions(&self, subject: &str) -> impl DoubleEndedIterator<Item = (i32, &Version)> {
        self.versions(subject).filter(|(_, version)| !version.is_deleted)
    }

    /// One version, deleted or not.
    #[must_use]
    pub fn version(&self, subject: &str, number: i32) -> Option<&Version> {
        self.subjects.get(subject)?.get(&number)
    }

    /// The versions that refer to one.
    pub fn referrers(&self, key: &VersionKey) -> impl Iterator<Item = (&VersionKey, &Version)> {
        let all = self.referrers.get(key).into_iter().flatten();
        all.filter_map(|referrer| Some((referrer, self.version(&referrer.0, referrer.1)?)))
    }

    // --- schemas ---

    /// The content of an id, and the versions that have it.
    #[must_use]
    pub fn schema(&self, context: &str, id: i32) -> Option<(&Arc<Content>, &BTreeSet<VersionKey>)> {
        let schema = self.schemas.get(context)?.by_id.get(&id)?;
        Some((&schema.content, &schema.versions))
    }

    /// The hash of the content of an id.
    #[must_use]
    pub fn guid(&self, context: &str, id: i32) -> Option<Guid> {
        Some(self.schemas.get(context)?.by_id.get(&id)?.guid)
    }

    /// The least id of a content.
    #[must_use]
    pub fn id_of(&self, context: &str, guid: Guid) -> Option<i32> {
        let next = self.schemas.get(context)?.by_guid.range((guid, i32::MIN)..).next();
        next.filter(|(found, _)| *found == guid).map(|(_, id)| *id)
    }

    /// The greatest id that was ever given out in a context.
    #[must_use]
    pub fn greatest_id(&self, context: &str) -> i32 {
        self.schemas.get(context).map_or(0, |schemas| schemas.greatest_id)
    }

    /// The greatest ids of all contexts.
    #[must_use]
    pub fn greatest_ids(&self) -> BTreeMap<String, i32> {
        self.schemas.iter().map(|(context, schemas)| (context.clone(), schemas.greatest_id)).collect()
    }

    /// All contexts, the default one first.
    pub fn contexts(&self) -> impl Iterator<Item = &str> {
        let others = self.contexts.iter().map(String::as_str).filter(|name| *name != names::DEFAULT_CONTEXT);
        std::iter::once(names::DEFAULT_CONTEXT).chain(others)
    }

    // --- settings ---

    /// The settings of subjects, contexts and the whole registry, by scope.
    #[must_use]
    pub const fn configs(&self) -> &BTreeMap<String, Config> {
        &self.configs
    }

    /// The modes, by scope.
    #[must_use]
    pub const fn modes(&self) -> &BTreeMap<String, Mode> {
        &self.modes
    }

    /// The settings that hold for a subject.
    #[must_use]
    pub fn config_for(&self, subject: &str) -> Config {
        settings::effective_config(&self.configs, subject)
    }

    /// The mode that holds for a subject.
    #[must_use]
    pub fn mode_for(&self, subject: &str) -> Mode {
        settings::effective_mode(&self.modes, subject)
    }

    // --- records ---

    /// Applies a record.
    pub fn replay(&mut self, record: &Record) {
        match record {
            Record::Version { subject, version, value: Some(value), other_key } => {
                self.put(subject, *version, value, other_key.clone());
            }
            Record::Version { subject, version, value: None, .. } => self.remove(subject, *version),
            Record::DeleteSubject { subject, version } => {
                let versions = self.subjects.get_mut(subject).into_iter().flatten();
                versions
                    .filter(|(number, _)| *number <= version)
                    .for_each(|(_, deleted)| deleted.is_deleted = true);
            }
            Record::ClearSubject { subject } => {
                let deleted = self.versions(subject).filter(|(_, version)| version.is_deleted);
                let deleted: Vec<i32> = deleted.map(|(number, _)| number).collect();
                deleted.into_iter().for_each(|number| self.remove(subject, number));
            }
            Record::Config { scope, value: Some(value) } => {
                self.configs.insert(scope.clone(), (**value).clone());
            }
            Record::Config { scope, value: None } => drop(self.configs.remove(scope)),
            Record::Mode { scope, value: Some(value) } => drop(self.modes.insert(scope.clone(), *value)),
            Record::Mode { scope, value: None } => drop(self.modes.remove(scope)),
            Record::Context { context, exists: true } => drop(self.contexts.insert(context.clone())),
            Record::Context { context, exists: false } => drop(self.contexts.remove(context)),
            Record::GreatestIds(ids) => {
                for (context, id) in ids {
                    let schemas = self.schemas.entry(context.clone()).or_default();
                    schemas.greatest_id = schemas.greatest_id.max(*id);
                }
            }
            Record::Remove { .. } => {}
        }
    }

    fn put(&mut self, subject: &str, number: i32, record: &VersionRecord, other_key: Option<Vec<u8>>) {
        let VersionRecord { id, content, is_deleted, registered_at } = record;
        let context = names::split(subject).0.to_owned();
        let known = self.schemas.get(&context).and_then(|schemas| schemas.by_id.get(id));
        let is_other = |known: &Schema| *known.content != *content && known.guid != content.guid();
        if known.is_some_and(is_other) {
            // Stored records were written with the first schema of this id.
            return;
        }
        self.remove(subject, number);
        let key = (subject.to_owned(), number);
        let schemas = self.schemas.entry(context).or_default();
        schemas.greatest_id = schemas.greatest_id.max(*id);
        let schema = schemas.by_id.entry(*id).or_insert_with(|| {
            let content = Arc::new(content.clone());
            let guid = content.guid();
            Schema { content, guid, versions: BTreeSet::new() }
        });
        schema.versions.insert(key.clone());
        schemas.by_guid.insert((schema.guid, *id));
        let (content, guid) = (schema.content.clone(), schema.guid);
        for reference in &content.references {
            let referred = (names::relative(subject, &reference.subject), reference.version);
            self.referrers.entry(referred).or_default().insert(key.clone());
        }
        let version = Version {
            id: *id,
            content,
            guid,
            is_deleted: *is_deleted,
            registered_at: *registered_at,
            other_key,
        };
        self.subjects.entry(key.0).or_default().insert(number, version);
    }

    fn remove(&mut self, subject: &str, number: i32) {
        let Some(versions) = self.subjects.get_mut(subject) else { return };
        let Some(removed) = versions.remove(&number) else { return };
        if versions.is_empty() {
            self.subjects.remove(subject);
        }
        let key = (subject.to_owned(), number);
        for reference in &removed.content.references {
            let referred = (names::relative(subject, &reference.subject), reference.version);
            if let Some(referrers) = self.referrers.get_mut(&referred) {
                referrers.remove(&key);
                if referrers.is_empty() {
                    self.referrers.remove(&referred);
                }
            }
        }
        let Some(schemas) = self.schemas.get_mut(names::split(subject).0) else { return };
        let Some(schema) = schemas.by_id.get_mut(&removed.id) else { return };
        schema.versions.remove(&key);
        if schema.versions.is_empty()
            && let Some(schema) = schemas.by_id.remove(&removed.id)
        {
            schemas.by_guid.remove(&(schema.guid, removed.id));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::registry::contract::Reference;
    use crate::schema::SchemaType;

    fn version(subject: &str, number: i32, id: i32, text: &str) -> Record {
        let content = Content {
            schema_type: SchemaType::Avro,
            text: text.into(),
            references: Vec::new(),
            metadata: None,
            rule_set: None,
        };
        let value = Some(Box::new(VersionRecord { id, content, is_deleted: false, registered_at: 0 }));
        Record::Version { subject: subject.into(), version: number, value, other_key: None }
    }

    fn gone(subject: &str, version: i32) -> Record {
        Record::Version { subject: subject.into(), version, value: None, other_key: None }
    }

    fn state(records: &[Record]) -> State {
        let mut state = State::default();
        records.iter().for_each(|record| state.replay(record));
        state
    }

    #[test]
    fn an_id_is_gone_with_its_last_version_and_is_not_given_out_again() {
        let mut state = state(&[version("a", 1, 1, "\"int\""), version("b", 1, 1, "\"int\"")]);
        state.replay(&gone("a", 1));
        assert!(state.schema(".", 1).is_some());
        state.replay(&gone("b", 1));
        assert!(state.schema(".", 1).is_none() && state.subjects("").next().is_none());
        assert_eq!(state.greatest_id("."), 1);
        state.replay(&Record::GreatestIds([(".".to_owned(), 9)].into()));
        assert_eq!(state.greatest_id("."), 9);
    }

    #[test]
    fn another_schema_does_not_replace_that_of_an_id() {
        let state = state(&[version("a", 1, 1, "\"int\""), version("b", 1, 1, "\"long\"")]);
        assert_eq!(state.schema(".", 1).unwrap().0.text, "\"int\"");
        assert!(state.version("b", 1).is_none());
    }

    #[test]
    fn deleting_a_subject_spares_later_versions() {
        let deleted = Record::DeleteSubject { subject: "a".into(), version: 2 };
        let mut state =
            state(&[version("a", 1, 1, "1"), version("a", 2, 2, "2"), deleted, version("a", 3, 3, "3")]);
        assert_eq!(state.live_versions("a").map(|(number, _)| number).collect::<Vec<_>>(), [3]);
        state.replay(&Record::ClearSubject { subject: "a".into() });
        assert_eq!(state.versions("a").count(), 1);
    }

    #[test]
    fn the_same_content_may_have_two_ids() {
        let mut state = state(&[version("a", 1, 5, "1"), version("b", 1, 3, "1")]);
        let guid = state.schema(".", 5).unwrap().0.guid();
        assert_eq!(state.id_of(".", guid), Some(3));
        state.replay(&gone("b", 1));
        assert_eq!(state.id_of(".", guid), Some(5));
    }

    #[test]
    fn contexts_have_ids_of_their_own() {
        let state = state(&[version("a", 1, 1, "1"), version(":.c:a", 1, 1, "2")]);
        assert_eq!(state.schema(".c", 1).unwrap().0.text, "2");
        assert_eq!(state.subjects("").map(|(name, _)| name).collect::<Vec<_>>(), [":.c:a", "a"]);
    }

    #[test]
    fn references_are_found_from_both_ends() {
        let Record::Version { subject, version: number, value: Some(mut value), .. } =
            version("b", 1, 2, "2")
        else {
            panic!()
        };
        value.content.references = vec![Reference { name: "a".into(), subject: "a".into(), version: 1 }];
        let referrer = Record::Version { subject, version: number, value: Some(value), other_key: None };
        let mut state = state(&[version("a", 1, 1, "1"), referrer]);
        let key = ("a".to_owned(), 1);
        assert_eq!(state.referrers(&key).map(|((name, _), _)| name.as_str()).collect::<Vec<_>>(), ["b"]);
        state.replay(&gone("b", 1));
        assert_eq!(state.referrers(&key).count(), 0);
    }
}
