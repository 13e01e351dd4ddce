//! JSON and the formats of the schema registry. They differ in what they write; each reads a payload in the format that it has.

mod schema;

use super::interface::{Context, Format, Writer};
use super::json::write::{Objects, Style};
use super::schemas::Payload;
use super::{avro, infer, json};
use arrow::array::{Array as _, ArrayRef};
use arrow::compute::interleave;
use arrow::datatypes::{DataType, FieldRef};
use formats::avro::{Resolver, Schema};
use formats::schema_id::SchemaRef;
use jobs::{Warning, WarningKind};
use schema_registry::parsed::Parsed;
use sql::{Encoding, Error, Result, types};
use std::cell::{OnceCell, RefCell};
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

pub(super) struct Registered {
    encoding: Encoding,
    fields: Vec<FieldRef>,
    /// The option `avro-confluent.schema`.
    given: Option<Schema>,
    protobuf: OnceCell<Result<formats::protobuf::Schema>>,
    /// The schemas of the payloads so far.
    writers: RefCell<BTreeMap<SchemaRef, Written>>,
}

struct Written {
    /// For Avro.
    resolver: Option<Resolver>,
    /// How the schema differs from the columns that are read.
    difference: Option<String>,
}

impl Registered {
    pub(super) fn new(encoding: &Encoding, fields: Vec<FieldRef>) -> Result<Self> {
        let given = encoding.option("schema").map(avro::parse).transpose()?;
        Ok(Self {
            encoding: encoding.clone(),
            fields,
            given,
            protobuf: OnceCell::new(),
            writers: RefCell::default(),
        })
    }

    fn written(
        &self,
        id: SchemaRef,
        payload: Payload<'_>,
        fields: &[FieldRef],
        cx: &Context<'_>,
    ) -> Result<Written> {
        let pinned = self.encoding.reader_id.map(|id| cx.schemas.get(SchemaRef::Id(id))).transpose()?;
        let reader = if let Some(Parsed::Avro(pinned)) = pinned.as_deref() {
            Some(pinned)
        } else {
            self.given.as_ref()
        };
        let resolver = if let Parsed::Avro(writer) = &*cx.schemas.get(id)? {
            Some(writer.resolver(reader))
        } else {
            None
        };
        let row_type = resolver.as_ref().map(Resolver::row_type).or_else(|| cx.schemas.row_type(payload));
        let is_newer = self.encoding.reader_id.is_none_or(|reader| id > SchemaRef::Id(reader));
        let difference = row_type
            .filter(|_| is_newer)
            .and_then(|row| difference("", &DataType::Struct(fields.into()), &infer::of_schema(&row), cx));
        Ok(Written { resolver, difference })
    }

    /// Reads payloads that have the same schema.
    fn read_alike(
        &self,
        id: Option<SchemaRef>,
        payloads: &[Payload<'_>],
        fields: &[FieldRef],
        cx: &Context<'_>,
    ) -> Result<Vec<ArrayRef>> {
        let mut writers = self.writers.borrow_mut();
        if let Some(id) = id {
            let is_newest = writers.last_key_value().is_none_or(|(newest, _)| id >= *newest);
            let Written { resolver, difference } = match writers.entry(id) {
                Entry::Occupied(known) => known.into_mut(),
                Entry::Vacant(new) => new.insert(self.written(id, payloads[0], fields, cx)?),
            };
            let warning = |difference| Warning {
                kind: WarningKind::SchemaChange,
                cause: format!("in the schema {id} of `{}`, {difference}", cx.table),
                remedy: "Adapt the table or the query, and rebuild a job with --rebuild".to_owned(),
            };
            if is_newest {
                cx.report(
                    &format!("schema {:?}", fields.first().map(|field| field.name())),
                    difference.as_ref().map(warning),
                );
            }
            if let Some(resolver) = resolver {
                let data: Vec<_> = payloads.iter().filter_map(|one| one.framed()).collect();
                let records = data.iter().map(|(_, data)| resolver.read(data)).collect::<Result<Vec<_>, _>>();
                return avro::read::rows(
                    &records.map_err(|error| {
                        Error::new(format!("the value does not fit its schema {id}: {error}"))
                    })?,
                    fields,
                    cx,
                );
            }
        }
        let texts = payloads.iter().map(|one| one.data.map(|_| cx.schemas.json(*one)).transpose());
        json::read::rows(&texts.collect::<Result<Vec<_>>>()?, fields, cx)
    }

    fn protobuf(&self) -> Result<&formats::protobuf::Schema> {
        let parse =
            || formats::protobuf::Schema::parse(&schema::protobuf(&self.fields)?, &[], true).map_err(failed);
        self.protobuf.get_or_init(parse).as_ref().map_err(Clone::clone)
    }
}

fn failed(error: impl std::fmt::Display) -> Error {
    Error::new(error.to_string())
}

/// The first column that a schema lacks, or has with a wider type than was inferred.
fn difference(name: &str, column: &DataType, written: &DataType, cx: &Context<'_>) -> Option<String> {
    match (column, written) {
        (DataType::Struct(columns), DataType::Struct(fields)) => {
            columns.iter().find_map(|column| match fields.find(column.name()) {
                Some((_, field)) => difference(column.name(), column.data_type(), field.data_type(), cx),
                // A column of the primary key may be in the record's key.
                None => column.is_nullable().then(|| format!("the column `{}` has gone", column.name())),
            })
        }
        (DataType::List(column), DataType::List(field))
        | (DataType::Map(column, _), DataType::Map(field, _)) => {
            difference(name, column.data_type(), field.data_type(), cx)
        }
        _ => (cx.is_inferred && infer::merge(column, written) != *column).then(|| {
            format!("`{name}` is {}, and its column is {}", types::name(written), types::name(column))
        }),
    }
}

impl Format for Registered {
    fn read(&self, payloads: &[Payload<'_>], fields: &[FieldRef], cx: &Context<'_>) -> Result<Vec<ArrayRef>> {
        let id_of = |payload: &Payload<'_>| payload.framed().map(|(id, _)| id);
        let first = payloads.first().and_then(id_of);
        if payloads.iter().all(|payload| id_of(payload) == first) {
            return self.read_alike(first, payloads, fields, cx);
        }
        let (mut groups, mut places) = (Vec::<(_, Vec<_>)>::new(), Vec::new());
        for payload in payloads {
            let id = id_of(payload);
            let at = groups.iter().position(|(known, _)| *known == id).unwrap_or(groups.len());
            groups.extend((at == groups.len()).then(|| (id, Vec::new())));
            places.push((at, groups[at].1.len()));
            groups[at].1.push(*payload);
        }
        let groups = groups
            .iter()
            .map(|(id, payloads)| self.read_alike(*id, payloads, fields, cx))
            .collect::<Result<Vec<_>>>()?;
        (0..fields.len())
            .map(|at| {
                Ok(interleave(&groups.iter().map(|columns| &*columns[at]).collect::<Vec<_>>(), &places)?)
            })
            .collect()
    }

    fn writer(&self, columns: &[ArrayRef]) -> Result<Writer<'_>> {
        let format = self.encoding.format;
        let style = match () {
            () if self.given.is_some() => Style::Avro,
            () if format == sql::Format::Avro => return avro::write::writer(&self.fields, columns),
            () if format == sql::Format::Protobuf => Style::Protobuf,
            () if self.encoding.has_iso_times() || format == sql::Format::JsonSchema => Style::Iso,
            () => Style::Sql,
        };
        let (objects, columns, mut json) =
            (Objects::new(&self.fields.clone().into(), columns, style)?, columns.to_vec(), String::new());
        let omits_nulls = self.encoding.is("encode.ignore-null-fields");
        Ok(Box::new(move |row| {
            json.clear();
            objects.write_part(
                row,
                (0..columns.len()).filter(|at| !omits_nulls || columns[*at].is_valid(row)),
                &mut json,
            );
            match &self.given {
                Some(avro) => avro.encode_json(&json).map_err(failed),
                None if style == Style::Protobuf => self.protobuf()?.encode_json(&json).map_err(failed),
                None => Ok(json.as_bytes().to_vec()),
            }
            .map(Some)
        }))
    }

    fn uses_registry(&self) -> bool {
        true
    }

    fn schema(&self) -> Result<Option<(&'static str, String)>> {
        Ok(Some(match (self.encoding.format, &self.given) {
            (_, Some(given)) => ("AVRO", given.canonical()),
            (sql::Format::Avro, _) => ("AVRO", sql::avro_schema(&self.fields)?),
            (sql::Format::Protobuf, _) => ("PROTOBUF", self.protobuf()?.canonical()),
            (sql::Format::JsonSchema, _) => ("JSON", schema::json_schema(&self.fields).to_string()),
            _ => return Ok(None),
        }))
    }
}
