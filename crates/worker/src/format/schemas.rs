//! The schemas of the registry that keys and values name.

use crate::clock;
use crate::parent::Parent;
use crate::record::Record;
use crate::stop::Stop;
use formats::row::RowType;
use formats::schema::Referenced;
use formats::schema_id::{self, KEY_HEADER, SchemaRef, VALUE_HEADER, split};
use jobs::protocol::SchemaReply;
use schema_registry::parsed::Parsed;
use serde_json::Value;
use sql::{Encoding, Error, Format, Result};
use std::borrow::Cow;
use std::cell::{Cell, RefCell};
use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::{Duration, Instant};

/// The most schemas that one script looks up. Binary values without a schema can name any number.
const SCHEMAS_MAX: usize = 1_000;
const MISSING_FOR: Duration = Duration::from_secs(1);

/// The key or the value of a record.
#[derive(Clone, Copy)]
pub(crate) struct Payload<'a> {
    pub(crate) data: Option<&'a [u8]>,
    record: &'a Record,
    header: &'static [u8],
}

impl<'a> Payload<'a> {
    pub(crate) fn key(record: &'a Record) -> Self {
        Self { data: record.key.as_deref(), record, header: KEY_HEADER }
    }

    pub(crate) fn value(record: &'a Record) -> Self {
        Self { data: record.value.as_deref(), record, header: VALUE_HEADER }
    }

    pub(super) fn is_key(self) -> bool {
        self.header == KEY_HEADER
    }

    pub(super) const fn timestamp(self) -> Option<i64> {
        self.record.timestamp
    }

    /// Its schema, and the data after that.
    pub(crate) fn framed(self) -> Option<(SchemaRef, Cow<'a, [u8]>)> {
        let headers = self.record.headers.iter().map(|header| (&*header.key, header.value.as_deref()));
        split(self.data.filter(|_| self.record.line.is_none())?, schema_id::header(self.header, headers))
    }
}

/// The subjects that have a schema, each with the schema's version there. The registry of an earlier release sends no versions.
type Subjects = BTreeMap<String, Option<i64>>;

/// The schemas that records have named so far.
pub(crate) struct Schemas<'a> {
    parent: &'a Parent,
    known: RefCell<BTreeMap<SchemaRef, Result<Rc<Parsed>>>>,
    /// It has an entry if the registry has named the subjects.
    subjects: RefCell<BTreeMap<SchemaRef, Subjects>>,
    /// The ids whose subjects were read again since missing schemas were last forgotten.
    refreshed: RefCell<BTreeSet<SchemaRef>>,
    resolvers: RefCell<BTreeMap<SchemaRef, formats::avro::Resolver>>,
    /// When missing schemas were last forgotten.
    forgotten_at: Cell<Option<Instant>>,
}

impl<'a> Schemas<'a> {
    pub(crate) const fn new(parent: &'a Parent) -> Self {
        Self {
            parent,
            known: RefCell::new(BTreeMap::new()),
            subjects: RefCell::new(BTreeMap::new()),
            refreshed: RefCell::new(BTreeSet::new()),
            resolvers: RefCell::new(BTreeMap::new()),
            forgotten_at: Cell::new(None),
        }
    }

    /// Missing schemas may be registered later. From the first call on, they do not count for the limit.
    pub(crate) fn forget_missing(&self) {
        let mut known = self.known.borrow_mut();
        if known.len() >= SCHEMAS_MAX
            || self.forgotten_at.get().is_none_or(|at| clock::now() - at >= MISSING_FOR)
        {
            known.retain(|_, parsed| parsed.is_ok());
            self.refreshed.borrow_mut().clear();
            self.forgotten_at.set(Some(clock::now()));
        }
    }

    /// Looks up the schemas of some records. It fails if the registry does, which says nothing about the records.
    pub(crate) fn fetch<'r>(&self, payloads: impl Iterator<Item = Payload<'r>>) -> Result<(), Stop> {
        self.fetch_all(payloads.filter_map(|payload| Some(payload.framed()?.0)))
    }

    pub(super) fn fetch_all(&self, schemas: impl Iterator<Item = SchemaRef>) -> Result<(), Stop> {
        let mut known = self.known.borrow_mut();
        for schema in schemas {
            if known.contains_key(&schema) {
                continue;
            }
            let counts = |parsed: &&Result<_>| parsed.is_ok() || self.forgotten_at.get().is_none();
            if known.len() >= SCHEMAS_MAX && known.values().filter(counts).count() >= SCHEMAS_MAX {
                return Err(Stop::Retry(format!("the records name more than {SCHEMAS_MAX} schemas")));
            }
            let path = match schema {
                SchemaRef::Id(id) => format!("ids/{id}"),
                SchemaRef::Guid(guid) => format!("guids/{guid}"),
            };
            let parsed = match self.parent.schema(path)? {
                SchemaReply::Found(found) => {
                    self.note_subjects(schema, &found);
                    parse(&found).map(Rc::new)
                }
                SchemaReply::Missing(cause) => Err(cause),
                SchemaReply::Failed(cause) => {
                    return Err(Stop::Retry(format!("the schema {schema} cannot be read: {cause}")));
                }
            };
            known.insert(schema, parsed.map_err(|cause| Error::new(format!("the schema {schema}: {cause}"))));
        }
        Ok(())
    }

    fn note_subjects(&self, schema: SchemaRef, found: &Value) {
        let Some(names) = found["subjects"].as_array() else { return };
        let mut subjects =
            Subjects::from_iter(names.iter().filter_map(|name| Some((name.as_str()?.to_owned(), None))));
        let versions = found["versions"].as_array().into_iter().flatten();
        subjects.extend(
            versions.filter_map(|one| Some((one["subject"].as_str()?.to_owned(), one["version"].as_i64()))),
        );
        self.subjects.borrow_mut().insert(schema, subjects);
    }

    /// Orders two schemas of some topics by their versions, because a later version can have a lower id. Without a common
    /// subject, the timestamps of their first records decide.
    pub(super) fn order(&self, [first, second]: [(Option<i64>, SchemaRef); 2], topics: &str) -> Ordering {
        let all = self.subjects.borrow();
        let by_version = all.get(&first.1).zip(all.get(&second.1)).and_then(|(own, other)| {
            let common = own.iter().filter(|(subject, _)| other.contains_key(*subject));
            let (subject, version) = common.max_by_key(|(subject, _)| is_of_topic(subject, topics))?;
            Some((*version)?.cmp(&other[subject]?))
        });
        by_version.unwrap_or_else(|| first.cmp(&second))
    }

    /// Fails if a table names a registry, and a schema belongs to none of its topics here. Each registry assigns its own ids,
    /// so the record would probably be decoded by an unrelated schema.
    pub(super) fn check_origin(&self, schema: SchemaRef, topics: &str, encoding: &Encoding) -> Result<()> {
        let is_own =
            |subject: &String| encoding.option("subject") == Some(subject) || is_of_topic(subject, topics);
        let is_foreign = || self.subjects.borrow().get(&schema).is_some_and(|all| !all.keys().any(is_own));
        let SchemaRef::Id(id) = schema else { return Ok(()) };
        if !encoding.names_registry || !is_foreign() {
            return Ok(());
        }
        // A schema keeps its id when it is registered for another subject.
        if self.refreshed.borrow_mut().insert(schema)
            && let Ok(SchemaReply::Found(found)) = self.parent.schema(format!("ids/{id}"))
        {
            self.note_subjects(schema, &found);
        }
        if is_foreign() {
            return Err(Error::new(format!(
                "in this cluster's registry the schema {schema} is not one of the topic {topics}, so the id may be that of the registry \
                 that the table names. Import its schemas with their ids, or remove the option 'url' if this is the right schema"
            )));
        }
        Ok(())
    }

    /// The value as JSON text, which is not checked unless a schema has produced it. Its schema has been fetched.
    pub(crate) fn json<'r>(&self, payload: Payload<'r>) -> Result<Cow<'r, str>> {
        let Some((schema, data)) = payload.framed() else {
            let text = input::text::of_line(payload.data.unwrap_or_default());
            return text
                .map(Cow::Borrowed)
                .map_err(|cause| Error::new(cause.split(';').next().unwrap_or(cause)));
        };
        let json = match &*self.get(schema)? {
            Parsed::Avro(avro) => self
                .resolvers
                .borrow_mut()
                .entry(schema)
                .or_insert_with(|| avro.resolver(None))
                .read(&data)
                .map(|row| row.to_json()),
            Parsed::Protobuf(protobuf) => protobuf.decode_row(&data),
            Parsed::Json(_) => String::from_utf8(data.into_owned())
                .map_err(|error| formats::schema::RecordError(error.to_string())),
        };
        json.map(Cow::Owned)
            .map_err(|error| Error::new(format!("the value does not fit its schema {schema}: {error}")))
    }

    /// The type of a value whose schema determines it.
    pub(crate) fn row_type(&self, payload: Payload<'_>) -> Option<RowType> {
        let (schema, data) = payload.framed()?;
        match &*self.get(schema).ok()? {
            Parsed::Avro(avro) => Some(avro.row_type()),
            Parsed::Protobuf(protobuf) => protobuf.row_type(&data).ok(),
            Parsed::Json(_) => None,
        }
    }

    /// The format of a payload with a known schema.
    pub(crate) fn format_of(&self, payload: Payload<'_>) -> Option<Format> {
        Some(match &*self.get(payload.framed()?.0).ok()? {
            Parsed::Avro(_) => Format::Avro,
            Parsed::Protobuf(_) => Format::Protobuf,
            Parsed::Json(_) => Format::JsonSchema,
        })
    }

    /// Whether the Avro schema with an id has aliases, or defaults other than null.
    pub(crate) fn fills_fields(&self, id: i32) -> Result<bool, Stop> {
        self.fetch_all([SchemaRef::Id(id)].into_iter())?;
        Ok(matches!(&*self.get(SchemaRef::Id(id))?, Parsed::Avro(avro) if avro.fills_fields()))
    }

    pub(super) fn get(&self, schema: SchemaRef) -> Result<Rc<Parsed>> {
        self.known
            .borrow()
            .get(&schema)
            .cloned()
            .unwrap_or_else(|| Err(Error::new(format!("the schema {schema} was not fetched"))))
    }
}

fn is_of_topic(subject: &str, topics: &str) -> bool {
    let topic = subject.strip_suffix("-value").or_else(|| subject.strip_suffix("-key"));
    topics.split(';').any(|own| Some(own) == topic)
}

fn parse(found: &Value) -> Result<Parsed, String> {
    let text = |value: &Value, name: &str| value[name].as_str().unwrap_or_default().to_owned();
    let schema_type =
        serde_json::from_value(found["schemaType"].clone()).map_err(|error| error.to_string())?;
    let references = found["references"].as_array().into_iter().flatten();
    let references: Vec<_> = references
        .map(|other| Referenced { name: text(other, "name"), text: text(other, "schema") })
        .collect();
    Parsed::parse(schema_type, &text(found, "schema"), &references, false).map_err(|error| error.to_string())
}
