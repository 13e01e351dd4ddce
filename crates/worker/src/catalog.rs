//! The tables of a script: the files of `--input`, or the topics of a cluster.

use crate::infer;
use crate::protocol::{Parent, Request};
use crate::schemas::Schemas;
use crate::source::{Cluster, Extent, File, Reader, Upserts};
use arrow::datatypes::{Field, Schema};
use sql::{Catalog, Error, Mode, Result, Table};
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

/// The records from which columns are inferred.
const SAMPLE: usize = 1_000;

pub(crate) struct Tables<'a> {
    files: &'a BTreeMap<String, String>,
    cluster: Option<Cluster>,
    pub(crate) schemas: Schemas<'a>,
    /// By table, the inferred columns that have both numbers and text.
    mixed: RefCell<BTreeMap<String, BTreeSet<String>>>,
}

impl<'a> Tables<'a> {
    pub(crate) fn new(request: &'a Request, parent: &'a Parent) -> Result<Self> {
        let cluster = request.cluster.as_ref().map(Cluster::new).transpose()?;
        Ok(Self { files: &request.inputs, cluster, schemas: Schemas::new(parent), mixed: RefCell::default() })
    }

    pub(crate) const fn are_files(&self) -> bool {
        self.cluster.is_none()
    }

    /// A warning for each of these columns that has both numbers and text.
    pub(crate) fn mixed_columns(&self, table: &Table, read: &Schema) -> impl Iterator<Item = String> {
        let mixed =
            self.mixed.borrow().get(&table.name).filter(|_| !table.is_declared).cloned().unwrap_or_default();
        let names = mixed.into_iter().filter(|name| read.column_with_name(name).is_some());
        names.map(|name| format!("`{name}` has both numbers and text, so it is a STRING and compares as text; TRY_CAST gives its numbers"))
    }

    /// Starts to read a table. A topic is read up to its present end, unless the query follows it.
    pub(crate) fn open(&self, table: &Table, is_upsert: bool, mode: Mode) -> Result<Box<dyn Reader + '_>> {
        let Some(cluster) = &self.cluster else {
            let missing = || Error::new(format!("`{0}` has no file: add --input {0}=FILE", table.name));
            return Ok(Box::new(File::open(self.files.get(&table.name).ok_or_else(missing)?)?));
        };
        let follows = mode == Mode::Follow && !table.is_bounded;
        let topic = cluster
            .read(&table.topic, Extent { last: table.starts_at_end.then_some(0), first: None, follows })?;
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
                let Some(mut topic) = cluster.read(name, Extent { first, last, follows: false })? else {
                    return Ok(None);
                };
                sample.extend(topic.take(SAMPLE / 2)?);
            }
        } else {
            let Some(file) = self.files.get(name) else { return Ok(None) };
            sample = File::sample(file, SAMPLE)?;
        }
        sample.retain(|record| record.value.is_some());
        self.schemas.fetch(sample.iter())?;
        let columns = infer::columns(&sample, &self.schemas);
        self.mixed.borrow_mut().insert(name.to_owned(), infer::mixed(&sample, &columns, &self.schemas));
        Ok(Some(columns))
    }

    fn is_upsert(&self, name: &str) -> Result<bool> {
        self.cluster.as_ref().map_or(Ok(false), |cluster| cluster.is_compacted(name))
    }
}
