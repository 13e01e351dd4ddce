//! JSON and the formats of the schema registry. They differ in what they write; each reads a payload in the format that it has.

mod difference;
mod schema;

use super::infer::Mismatch;
use super::interface::{Context, Format, Writer};
use super::json::write::{Objects, Style};
use super::schemas::Payload;
use super::{avro, infer, json};
use arrow::array::{Array as _, ArrayRef};
use arrow::compute::interleave;
use arrow::datatypes::{DataType, FieldRef};
use difference::{difference, other_unit};
use formats::avro::{Resolver, Schema};
use formats::schema_id::SchemaRef;
use jobs::{Warning, WarningKind};
use schema_registry::parsed::Parsed;
use sql::{Encoding, Error, Result};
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
    /// The timestamp of its first record.
    since: Option<i64>,
    /// For Avro.
    resolver: Option<Resolver>,
    row: Option<DataType>,
    /// How the schema differs from the columns that are read.
    difference: Option<String>,
    /// Whether inferred columns would have to widen for that.
    is_wider: bool,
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
        (payload, previous): (Payload<'_>, Option<&DataType>),
        fields: &[FieldRef],
        cx: &Context<'_>,
    ) -> Result<Written> {
        cx.schemas.check_origin(id, cx.topic, &self.encoding)?;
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
        let is_other = self.encoding.reader_id.is_none_or(|reader| id != SchemaRef::Id(reader));
        let (columns, row) = (DataType::Struct(fields.into()), row_type.map(|row| infer::of_schema(&row)));
        let difference = row
            .as_ref()
            .filter(|_| is_other)
            .and_then(|row| difference("", [&columns, row], previous, cx.is_inferred));
        let is_wider = difference.is_some()
            && row.as_ref().is_some_and(|row| infer::widen(&columns, row, Mismatch::Lossy) != columns);
        Ok(Written { since: payload.timestamp(), resolver, row, difference, is_wider })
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
            let rank = (writers.get(&id).map_or_else(|| payloads[0].timestamp(), |own| own.since), id);
            let ranks = || writers.iter().map(|(id, written)| (written.since, *id));
            let order = |first: &_, second: &_| cx.schemas.order([*first, *second], cx.topic);
            let is_newest = ranks().all(|other| order(&other, &rank).is_le());
            let previous = ranks().filter(|other| order(other, &rank).is_lt()).max_by(order);
            let previous = previous.and_then(|(_, id)| writers[&id].row.clone());
            let Written { resolver, difference, is_wider, .. } = match writers.entry(id) {
                Entry::Occupied(known) => known.into_mut(),
                Entry::Vacant(new) => {
                    new.insert(self.written(id, (payloads[0], previous.as_ref()), fields, cx)?)
                }
            };
            let warning = |difference| Warning {
                kind: WarningKind::SchemaChange,
                cause: format!("in the schema {id} of `{}`, {difference}", cx.table),
                remedy: "Adapt the table or the query, and rebuild a job with --rebuild".to_owned(),
            };
            cx.has_omitted.update(|has| has || *is_wider);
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
        let is_protobuf = id.is_some() && cx.schemas.format_of(payloads[0]) == Some(sql::Format::Protobuf);
        let cx = Context { infers_from_values: cx.infers_from_values && !is_protobuf, ..*cx };
        json::read::rows(&texts.collect::<Result<Vec<_>>>()?, fields, &cx)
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
            (_, Some(given)) => {
                let types =
                    [DataType::Struct(self.fields.clone().into()), infer::of_schema(&given.row_type())];
                if let Some(cause) = other_unit("", types.each_ref()) {
                    return Err(Error::new(format!(
                        "the option 'schema' has another unit of time than the table: {cause}"
                    )));
                }
                ("AVRO", given.canonical())
            }
            (sql::Format::Avro, _) => ("AVRO", sql::avro_schema(&self.fields)?),
            (sql::Format::Protobuf, _) => ("PROTOBUF", self.protobuf()?.canonical()),
            (sql::Format::JsonSchema, _) => ("JSON", schema::json_schema(&self.fields).to_string()),
            _ => return Ok(None),
        }))
    }
}
