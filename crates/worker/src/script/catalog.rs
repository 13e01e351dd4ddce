//! The tables of a script: the files of `--input`, or the topics of a cluster.

use crate::cluster::Cluster;
use crate::format::{Payload, Schemas, infer, untyped};
use crate::parent::Parent;
use crate::replicated;
use crate::source::{Extent, File, Reader, Record, Topic, start_offsets};
use crate::stop::Stop;
use jobs::protocol::Request;
use sql::{Catalog, Definition, Error, Format, Hidden, Result, Source, Table};
use std::collections::BTreeMap;

/// The records from which columns are inferred.
const SAMPLE: usize = 1_000;
/// Those against which the names of declared columns are checked.
const SPELLING_SAMPLE: usize = 100;

pub(crate) struct Tables<'a> {
    files: &'a BTreeMap<String, String>,
    pub(crate) cluster: Option<&'a Cluster>,
    pub(crate) schemas: Schemas<'a>,
    parent: &'a Parent,
}

impl<'a> Tables<'a> {
    pub(crate) const fn new(request: &'a Request, cluster: Option<&'a Cluster>, parent: &'a Parent) -> Self {
        Self { files: &request.inputs, cluster, schemas: Schemas::new(parent), parent }
    }

    /// Starts to read a table up to its present end.
    pub(crate) fn open(&self, table: &Table) -> Result<Box<dyn Reader + '_>, Stop> {
        let Some(cluster) = self.cluster else {
            let missing = || Error::new(format!("`{0}` has no file: add --input {0}=FILE", table.name));
            if table.record_key.is_exclusive && !table.key_names().is_empty() {
                return Err(Stop::fail(format!(
                    "`{}` has columns in its key, and the lines of a file have none",
                    table.name
                )));
            }
            if table.connector == sql::Connector::UpsertKafka {
                return Err(Stop::fail(format!(
                    "`{}` is an upsert table, and the lines of a file have no keys",
                    table.name
                )));
            }
            return Ok(Box::new(File::open(self.files.get(&table.name).ok_or_else(missing)?)?));
        };
        let extent = Extent { last: None, first: None, catches_up: table.is_updating() };
        let missing = || Stop::fail(format!("the topic {} of `{}` does not exist", table.topic, table.name));
        let mut topic = Topic::open(cluster, &table.topic, extent)?.ok_or_else(missing)?;
        if table.start != sql::Start::Earliest {
            topic.begin_at(&start_offsets(cluster, table)?);
        }
        Ok(Box::new(topic))
    }

    /// Fails if a query needs a declared column that the records spell in another case, because it would always be NULL.
    pub(crate) fn check_spelling(&self, Source { table, schema, .. }: &Source) -> Result<()> {
        let Some(table) = table.as_ref().filter(|table| {
            let names_fields = [Format::Json, Format::JsonSchema, Format::Avro, Format::Protobuf];
            table.is_declared
                && table.connector.is_topic()
                && names_fields.contains(&table.value.format)
                && table.value.option("schema").is_none()
        }) else {
            return Ok(());
        };
        // The query or the job reports why a table cannot be read.
        let Ok(records) = self.latest(table) else { return Ok(()) };
        let (found, declared) = (infer::columns(&records, None, &self.schemas).into(), table.fields().into());
        let mut needed = table.fields().iter().filter(|field| schema.index_of(field.name()).is_ok());
        needed.find_map(|field| infer::other_case(field, [&declared, &found])).map_or(Ok(()), |[own, other]| {
            Err(Error::new(format!(
                "`{}` declares `{own}`, and its records have `{other}`: names are case-sensitive, so declare that",
                table.name
            )))
        })
    }

    fn latest(&self, table: &Table) -> Result<Vec<Record>, Stop> {
        let extent = Extent { last: Some(SPELLING_SAMPLE), ..Extent::default() };
        let records = match self.cluster {
            Some(cluster) => Topic::open(cluster, &table.topic, extent)?
                .map_or(Ok(Vec::new()), |mut topic| topic.take(usize::MAX))?,
            None => self.open(table)?.take(SPELLING_SAMPLE)?,
        };
        self.schemas.fetch(records.iter().map(Payload::value)).map(|()| records)
    }

    fn sample(&self, name: &str) -> Result<Option<Vec<Record>>, Stop> {
        let Some(cluster) = self.cluster else {
            return self.files.get(name).map(|file| File::sample(file, SAMPLE)).transpose();
        };
        sample(cluster, name)
    }
}

/// A topic is sampled at both ends, because its fields may have changed. The order of fetches does not matter.
pub(crate) fn sample(cluster: &Cluster, name: &str) -> Result<Option<Vec<Record>>, Stop> {
    let (mut sample, half) = (Vec::new(), Some(SAMPLE / 2));
    for (first, last) in [(half, None), (None, half)] {
        let Some(mut topic) = Topic::open(cluster, name, Extent { first, last, catches_up: false })? else {
            return Ok(None);
        };
        sample.extend(topic.take(usize::MAX)?);
    }
    sample.sort_by_key(|record| (record.partition, record.offset));
    Ok(Some(sample))
}

/// The declaration of another job's table does not say which of its text fields are a stand-in, so a new job samples it.
pub(crate) fn note_untyped(
    cluster: &Cluster,
    parent: &Parent,
    definition: &mut Definition,
) -> Result<(), Stop> {
    let (outputs, schemas) = (cluster.ask(jobs::outputs)?, Schemas::new(parent));
    for (name, declaration) in definition.topics.iter().filter(|(name, _)| outputs.contains_key(*name)) {
        let mut table = sql::published(name, declaration)?;
        table.untyped = untyped::texts(table.fields());
        if table.value.format != Format::Json || table.untyped.is_empty() {
            continue;
        }
        // The job reports why a table cannot be read.
        let Ok(records) = sample(cluster, name) else { continue };
        let seen = infer::seen(records.iter().flatten(), None, &schemas);
        let open = untyped::typed(&table, &seen).untyped;
        table.untyped.retain(|path| open.contains(path));
        definition.untyped.extend((!table.untyped.is_empty()).then(|| (name.clone(), table.untyped)));
    }
    Ok(())
}

impl Catalog for Tables<'_> {
    fn names(&self) -> Result<Vec<String>> {
        Ok(self.cluster.map_or_else(|| Ok(self.files.keys().cloned().collect()), Cluster::topics)?)
    }

    fn topic(&self, name: &str) -> Result<Option<sql::Topic>> {
        let declared =
            self.cluster.map(|cluster| cluster.ask(jobs::outputs)).transpose().map_err(Stop::from)?;
        if let Some(output) = declared.and_then(|mut all| all.remove(name)) {
            return Ok(Some(sql::Topic::Declared(output.declaration)));
        }
        if let Some(table) =
            self.cluster.map_or(Ok(None), |cluster| replicated::description(cluster, name))?
        {
            let hidden = table.columns.iter().filter(|column| Hidden::named(&column.name).is_some());
            let hidden = hidden.map(|column| {
                format!("has a column `{}`, which the hidden one of that name covers", column.name)
            });
            let mut caveats = table.caveat.into_iter().chain(hidden);
            caveats.try_for_each(|caveat| self.parent.warn_once(format!("the topic {name} {caveat}")))?;
            return Ok(Some(sql::Topic::Declared(table.declaration)));
        }
        let Some(mut sample) = self.sample(name)? else { return Ok(None) };
        sample.retain(|record| record.value.is_some());
        self.schemas.fetch(sample.iter().map(Payload::value)).map_err(|stop| {
            Error::new(format!(
                "{} (for binary values without a schema, use CREATE TABLE and select $value)",
                Error::from(stop)
            ))
        })?;
        let is_compacted = self.cluster.map_or(Ok(Some(false)), |cluster| cluster.is_compacted(name))?.ok_or_else(|| {
            Error::new(format!(
                "the permission DescribeConfigs on {name} is needed to know whether it is compacted; without it, declare the table with CREATE TABLE"
            ))
        })?;
        let format = if sample.iter().any(|record| self.schemas.row_type(Payload::value(record)).is_some()) {
            Format::Avro
        } else {
            Format::Json
        };
        let reader_id = infer::reader_id(&sample, name, &self.schemas);
        let seen = infer::seen(sample.iter(), reader_id, &self.schemas);
        Ok(Some(sql::Topic::Inferred {
            untyped: untyped::among(&seen),
            columns: infer::settled(seen),
            is_compacted,
            format,
            reader_id,
        }))
    }
}
