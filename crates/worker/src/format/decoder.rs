//! Decodes records into the columns that a source of a query needs: those of the value, of the key, and the hidden ones.

use super::columns::{self, map};
use super::infer;
use super::interface::{Context, Format};
use super::list;
use super::raw::text;
use super::schemas::{Payload, Schemas};
use crate::record::Record;
use crate::stop::Stop;
use arrow::array::{Array as _, ArrayRef, BinaryArray, Int8Array, Int32Array, Int64Array, StringArray};
use arrow::buffer::OffsetBuffer;
use arrow::compute::{cast, concat};
use arrow::datatypes::{DataType, Field, FieldRef, Schema, SchemaRef};
use dataflow::Changes;
use formats::json_text::JsonText;
use formats::schema_id;
use sql::{Error, Hidden, Result, Table, Wanted};
use std::borrow::Cow;
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::sync::Arc;
use worker_base::finding::Finding;

pub(crate) struct Decoder {
    schema: SchemaRef,
    table: Table,
    value: Box<dyn Format>,
    key: Box<dyn Format>,
    /// The needed columns of the value.
    fields: Vec<FieldRef>,
    /// All columns of the key, as its format has them.
    key_fields: Vec<FieldRef>,
    /// Whether each value has to be valid.
    parses_values: bool,
    wanted: Wanted,
    findings: RefCell<BTreeMap<String, Option<jobs::Warning>>>,
    has_omitted: Cell<bool>,
}

impl Decoder {
    /// A query without fields still counts only valid records, unless it reads `$value` or its topic has no columns.
    pub(crate) fn new(schema: &SchemaRef, table: &Table, is_file: bool) -> Result<Self> {
        let (all, key_fields) = (table.value_fields(), table.key_fields());
        let of_value: BTreeMap<_, _> =
            all.iter().chain(table.event_metadata()).map(|field| (field.name(), field)).collect();
        let needed = schema.fields().iter().filter(|field| of_value.contains_key(field.name()));
        let fields: Vec<FieldRef> = needed
            .map(|field| field.as_ref().clone().with_nullable(!table.key.contains(field.name())).into())
            .collect();
        let is_opaque =
            schema.index_of(Hidden::Value.name()).is_ok() || (table.field_count() == 0 && !is_file);
        Ok(Self {
            schema: schema.clone(),
            table: table.clone(),
            parses_values: !fields.is_empty() || !is_opaque,
            fields,
            key: list::open(&table.record_key.encoding, key_fields.clone())?,
            value: list::open(&table.value, all)?,
            key_fields,
            wanted: Wanted::default(),
            findings: RefCell::default(),
            has_omitted: Cell::default(),
        })
    }

    /// Notices the fields that the columns of an inferred table lack, where the query would get them.
    pub(crate) fn wanting(self, wanted: Wanted) -> Self {
        Self { wanted, ..self }
    }

    /// One with the columns of several. `None` if one of them accepts records that another does not check.
    pub(crate) fn of_all<'a>(all: impl Iterator<Item = &'a Self> + Clone, table: &Table) -> Option<Self> {
        let mut fields: Vec<FieldRef> =
            all.clone().flat_map(|one| one.schema.fields().iter().cloned()).collect();
        fields.sort_by_key(|field| {
            (table.fields().iter().position(|own| own.name() == field.name()), field.name().clone())
        });
        fields.dedup_by_key(|field| field.name().clone());
        let shared = Self::new(&Arc::new(Schema::new(fields)), table, false).ok()?;
        all.into_iter().all(|one| one.parses_values == shared.parses_values).then_some(shared)
    }

    /// Its columns of those that [`Decoder::of_all`] has decoded.
    pub(crate) fn project(&self, all: &Changes) -> Option<Changes> {
        let columns = self.schema.fields().iter().map(|field| all.rows.column_by_name(field.name()).cloned());
        let own =
            Changes::new(self.schema.clone(), columns.collect::<Option<_>>()?, all.signs.clone()).ok()?;
        Some(Changes { timestamps: all.timestamps.clone(), ..own })
    }

    /// Where the records have not matched the columns since the last call.
    pub(crate) fn take_findings(&self) -> impl Iterator<Item = Finding> + use<> {
        self.findings.take().into_iter()
    }

    /// Whether wider columns might keep more of the records since the last call.
    pub(crate) fn take_omission(&self) -> bool {
        self.has_omitted.take()
    }

    /// The fields of some records, as far as the query needs them.
    pub(crate) fn seen(&self, records: &[Record], schemas: &Schemas<'_>) -> Vec<Field> {
        let inserted = records.iter().filter(|record| record.is_insert && record.value.is_some());
        let mut seen = infer::seen(inserted, self.table.value.reader_id, schemas);
        seen.retain(|field| self.reads_all() || self.fields.iter().any(|own| own.name() == field.name()));
        seen
    }

    fn reads_all(&self) -> bool {
        self.wanted.has_wildcard && !self.fields.is_empty() && self.fields.len() == self.table.field_count()
    }

    /// Looks up the schemas that some records need.
    pub(crate) fn fetch<'r>(
        &self,
        records: impl Iterator<Item = &'r Record> + Clone,
        schemas: &Schemas<'_>,
    ) -> Result<(), Stop> {
        if self.parses_values && self.value.uses_registry() {
            schemas.fetch_all(self.table.value.reader_id.map(schema_id::SchemaRef::Id).into_iter())?;
            schemas.fetch(records.clone().map(Payload::value))?;
        }
        // A binary key can begin like the id of a schema. Without a declared format, it counts as one only if the value has one too.
        let has_schema = |record: &&Record| {
            self.table.record_key.encoding.format != sql::Format::Json
                || Payload::value(record).framed().is_some()
                || (record.value.is_none()
                    && record
                        .key
                        .as_ref()
                        .is_some_and(|key| key.starts_with(&[0, 0]) && !key.starts_with(&[0; 5])))
        };
        if !self.key_fields.is_empty() && self.key.uses_registry() {
            schemas.fetch(records.filter(has_schema).map(Payload::key))?;
        }
        Ok(())
    }

    /// One record for each row of a table without updates: none for a tombstone, and several for a JSON array of objects.
    pub(crate) fn rows<'r>(&self, records: &'r [Record]) -> Cow<'r, [Record]> {
        let splits =
            self.parses_values && self.table.is_declared && self.table.value.format == sql::Format::Json;
        let is_array = |value: &[u8]| splits && value.trim_ascii_start().starts_with(b"[");
        if records.iter().all(|record| record.value.as_ref().is_some_and(|value| !is_array(value))) {
            return records.into();
        }
        let mut rows = Vec::new();
        for record in records {
            let Some(value) = &record.value else { continue };
            let objects = is_array(value)
                .then(|| super::json::read::objects(value))
                .flatten()
                .unwrap_or_else(|| vec![value]);
            rows.extend(
                objects
                    .into_iter()
                    .map(|object| Record { value: Some(value.slice_ref(object)), ..record.clone() }),
            );
        }
        rows.into()
    }

    pub(crate) fn changes(&self, records: &[Record], schemas: &Schemas<'_>) -> Result<Changes> {
        let mut headers = records
            .iter()
            .take_while(|_| !self.table.connector.is_topic())
            .flat_map(|record| &record.headers);
        if let Some(header) = headers.find(|header| header.key == crate::record::REJECTED_HEADER) {
            return Err(Error::new(String::from_utf8_lossy(header.value.as_deref().unwrap_or_default())));
        }
        let payloads: Vec<_> = records.iter().filter(|_| self.parses_values).map(Payload::value).collect();
        let (cx, mut keys) = (self.context(schemas, &self.table.value), None);
        let mut values = self.value.read(&payloads, &self.fields, &cx)?.into_iter();
        let mut next = || values.next().expect("there is one for each field");
        let column = |field: &FieldRef| match (
            Hidden::named(field.name()),
            self.table.key_names().iter().position(|name| name == field.name()),
        ) {
            (Some(hidden), _) => metadata(records, hidden, field.data_type()),
            (None, Some(at)) if self.table.record_key.is_exclusive => {
                keys.get_or_insert_with(|| self.keys(records, schemas)).clone().map(|all| all[at].clone())
            }
            (None, Some(at)) if self.table.key.contains(field.name()) => {
                self.filled(next(), (field, at), records, schemas)
            }
            (None, _) => Ok(next()),
        };
        let columns = self.schema.fields().iter().map(column).collect::<Result<_>>()?;
        let signs =
            Int8Array::from_iter_values(records.iter().map(|record| if record.is_insert { 1 } else { -1 }));
        let timestamps = records.iter().map(|record| record.deleted.map(|(at, _)| at).or(record.timestamp));
        Ok(Changes::new(self.schema.clone(), columns, signs)?.stamped(timestamps))
    }

    /// The columns in the keys of some records. A single column may be the key itself, without an object around it.
    pub(crate) fn keys(&self, records: &[Record], schemas: &Schemas<'_>) -> Result<Vec<ArrayRef>> {
        let (payloads, mut cx): (Vec<_>, _) = (
            records.iter().map(Payload::key).collect(),
            self.context(schemas, &self.table.record_key.encoding),
        );
        (cx.requires_fields, cx.is_inferred) = (cx.requires_fields || !self.table.key.is_empty(), false);
        let bare = |key: &Payload<'_>| {
            if key.data.is_none() {
                return Some(None);
            }
            let text = schemas.json(*key).ok().filter(|text| !text.trim_start().starts_with('{'))?;
            Some(Some(
                JsonText::parse(&text)
                    .ok()
                    .and_then(JsonText::string)
                    .unwrap_or_else(|| text.clone())
                    .into_owned()
                    .into(),
            ))
        };
        let scalars = || {
            let [only] = &self.key_fields[..] else { return None };
            let texts =
                payloads.iter().map(bare).collect::<Option<Vec<_>>>().filter(|_| self.key.uses_registry())?;
            let missing = texts.iter().filter(|text| text.is_none()).count();
            Some(vec![
                columns::parse(texts.into_iter(), only.data_type(), &cx)
                    .ok()
                    .filter(|column| column.null_count() == missing)?,
            ])
        };
        self.key
            .read(&payloads, &self.key_fields, &cx)
            .or_else(|error| scalars().ok_or_else(|| Error::new(format!("its key: {error}"))))
    }

    /// Takes a column of the primary key from the record's key where the value lacks it.
    fn filled(
        &self,
        column: ArrayRef,
        (field, at): (&FieldRef, usize),
        records: &[Record],
        schemas: &Schemas<'_>,
    ) -> Result<ArrayRef> {
        if column.null_count() == 0 {
            return Ok(column);
        }
        if column.null_count() == records.len()
            && records.iter().all(|record| record.fills_key && record.key.is_some())
            && let Ok(keys) = self.keys(records, schemas)
        {
            return Ok(keys[at].clone());
        }
        let strict = Context {
            requires_fields: true,
            is_lenient: false,
            reads_all: false,
            ..self.context(schemas, &self.table.value)
        };
        let fill = |(row, record): (usize, &Record)| {
            if column.is_valid(row) || !record.fills_key {
                return Ok(column.slice(row, 1));
            }
            let of_key = record
                .key
                .as_ref()
                .and_then(|_| self.keys(std::slice::from_ref(record), schemas).ok())
                .map(|keys| keys[at].clone());
            let found = of_key.or_else(|| {
                self.value.read(&[Payload::value(record)], std::slice::from_ref(field), &strict).ok()?.pop()
            });
            found.ok_or_else(|| {
                Error::new(format!(
                    "neither its value nor its key has `{}` of the PRIMARY KEY: check 'key.format'",
                    field.name()
                ))
            })
        };
        let rows = records.iter().enumerate().map(fill).collect::<Result<Vec<_>>>()?;
        Ok(concat(&rows.iter().map(AsRef::as_ref).collect::<Vec<_>>())?)
    }

    fn context<'a>(&'a self, schemas: &'a Schemas<'a>, encoding: &sql::Encoding) -> Context<'a> {
        Context {
            schemas,
            table: &self.table.name,
            topic: &self.table.topic,
            findings: &self.findings,
            is_inferred: !self.table.is_declared,
            infers_from_values: !self.table.is_declared,
            whole_rows: &self.wanted.rows,
            has_omitted: &self.has_omitted,
            reads_all: self.reads_all(),
            is_lenient: encoding.is("ignore-parse-errors"),
            requires_fields: encoding.is("fail-on-missing-field"),
        }
    }
}

fn metadata(records: &[Record], hidden: Hidden, data_type: &DataType) -> Result<ArrayRef> {
    let all = records.iter();

    Ok(match hidden {
        Hidden::Rowtime => cast(&all.map(|record| record.timestamp).collect::<Int64Array>(), data_type)?,
        Hidden::Key => Arc::new(all.map(|record| record.key.as_deref().map(text)).collect::<StringArray>()),
        Hidden::Value => {
            Arc::new(all.map(|record| record.value.as_deref().map(text)).collect::<StringArray>())
        }
        Hidden::Partition => Arc::new(Int32Array::from_iter_values(all.map(|record| record.partition))),
        Hidden::Offset => Arc::new(Int64Array::from_iter_values(all.map(|record| record.offset))),
        Hidden::Headers => {
            // Of headers with the same key, the last one counts.
            let headers: Vec<BTreeMap<_, _>> = all
                .map(|record| {
                    record.headers.iter().map(|header| (text(&header.key), header.value.as_deref())).collect()
                })
                .collect();
            let keys = Arc::new(headers.iter().flat_map(BTreeMap::keys).map(Some).collect::<StringArray>());
            let values = Arc::new(headers.iter().flat_map(BTreeMap::values).collect::<BinaryArray>());
            map(
                data_type,
                OffsetBuffer::from_lengths(headers.iter().map(BTreeMap::len)),
                vec![keys, values],
                None,
            )?
        }
    })
}
