//! The tables of a script: the files of `--input`, or the topics of a cluster.

use crate::infer;
use crate::protocol::{Parent, Request};
use crate::schemas::Schemas;
use crate::source::{Cluster, Extent, File, Reader, Upserts};
use arrow::datatypes::Field;
use sql::{Catalog, Error, Mode, Result, Table};
use std::collections::BTreeMap;

/// The records from which columns are inferred.
const SAMPLE: usize = 1_000;

pub(crate) struct Tables<'a> {
    files: &'a BTreeMap<String, String>,
    cluster: Option<Cluster>,
    pub(crate) schemas: Schemas<'a>,
}

impl<'a> Tables<'a> {
    pub(crate) fn new(request: &'a Request, parent: &'a Parent) -> Result<Self> {
        let cluster = request.cluster.as_ref().map(Cluster::new).transpose()?;
        Ok(Self { files: &request.inputs, cluster, schemas: Schemas::new(parent) })
    }

    pub(crate) const fn are_files(&self) -> bool {
        self.cluster.is_none()
    }

    /// Starts to read a table. A topic is read up to its present end, unless the query follows it.
    pub(crate) fn open(&self, table: &Table, is_upsert: bool, mode: Mode) -> Result<Box<dyn Reader + '_>> {
        let Some(cluster) = &self.cluster else {
            let missing = || Error::new(format!("`{0}` has no file: add --input {0}=FILE", table.name));
            return Ok(Box::new(File::open(self.files.get(&table.name).ok_or_else(missing)?)?));
        };
        let follows = mode == Mode::Follow && !table.is_bounded;
        let topic = cluster.read(
            &table.topic,
            Extent {
                last: table.starts_at_end.then_some(0),
                first: None,
                follows,
                catches_up: is_upsert && !follows,
            },
        )?;
        let topic = topic.ok_or_else(|| {
            Error::new(format!("the topic {} of `{}` does not exist", table.topic, table.name))
        })?;
        Ok(if is_upsert { Box::new(Upserts::new(topic, follows)) } else { Box::new(topic) })
    }
}

impl Catalog for Tables<'_> {
    fn names(&self) -> Result<Vec<String>> {
        self.cluster.as_ref().map_or_else(|| Ok(self.files.keys().cloned().collect()), Cluster::topics)
    }

    /// A topic is sampled at both ends, because its fields may have changed.
    fn columns(&self, name: &str) -> Result<Option<Vec<Field>>> {
        let mut sample = Vec::new();
        if let Some(cluster) = &self.cluster {
            let half = Some(SAMPLE / 2);
            for (first, last) in [(half, None), (None, half)] {
                let Some(mut topic) =
                    cluster.read(name, Extent { first, last, follows: false, catches_up: false })?
                else {
                    return Ok(None);
                };
                sample.extend(topic.take(SAMPLE / 2)?);
            }
        } else {
            let Some(file) = self.files.get(name) else { return Ok(None) };
            sample = File::sample(file, SAMPLE)?;
        }
        sample.retain(|record| record.value.is_some());
        self.schemas.fetch(sample.iter()).map_err(|error| {
            Error::new(format!(
                "{error} (for binary values without a schema, use CREATE TABLE and select $value)"
            ))
        })?;
        Ok(Some(infer::columns(&sample, &self.schemas)))
    }

    fn is_upsert(&self, name: &str) -> Result<bool> {
        self.cluster.as_ref().map_or(Ok(false), |cluster| cluster.is_compacted(name))
    }
}
