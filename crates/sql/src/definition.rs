//! The definition of a job, as the cluster stores it: its statement, and all that planning it needs.

use crate::catalog::{Catalog, Mode, Topic};
use crate::parser::{Kind, Write, parse_one};
use crate::plan::{Job, Planner, Relations};
use crate::settings::{OnError, Settings};
use crate::{Error, Result};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The secret options of a job's connectors.
pub type Secrets = BTreeMap<String, String>;

/// It has no secrets. Fields are only added, with a default.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Definition {
    /// `CREATE TABLE … AS`, `INSERT INTO` or `CREATE REPLICATION`.
    pub statement: String,
    /// The statements that define the tables and views that it uses.
    pub relations: Vec<String>,
    /// The columns of its undeclared topics, as `CREATE TABLE` statements by name.
    pub topics: BTreeMap<String, String>,
    /// What happens to bad records.
    pub on_error: OnError,
    /// `table.exec.state.ttl`.
    pub ttl_millis: Option<i64>,
    /// Counts rebuilds. The state of another generation is discarded.
    pub generation: u32,
    /// 2 if it was stored at `ottla.version` 9 or later, and 3 from 17 on. Earlier releases reject this field and the following ones.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub format: Option<u32>,
    /// The other settings that planning needs.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub settings: BTreeMap<String, String>,
    /// The id of the newest Avro schema that each topic had when the job was created.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub readers: BTreeMap<String, i32>,
    /// Whether it was created or rebuilt at `ottla.version` 9 or later. The migration of its state needs that.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub began_in_format_2: bool,
    /// Whether it is a [`Replication`](crate::Replication), which has no plan. From `ottla.version` 10 on.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_replication: bool,
    /// Counts the changes after which it writes all rows again from its state. From `ottla.version` 17 on, like the next fields.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub edition: Option<u32>,
    /// The `topics` before they were last widened. The state may still have their types.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub narrower: Option<BTreeMap<String, String>>,
    /// The [untyped](crate::Table::untyped) fields of its `topics`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub untyped: BTreeMap<String, Vec<Vec<String>>>,
}

impl Definition {
    /// The latest format.
    const FORMAT: u32 = 3;

    /// An empty one in that format.
    pub(crate) fn latest() -> Self {
        Self { format: Some(Self::FORMAT), began_in_format_2: true, ..Self::default() }
    }

    /// Plans the job.
    ///
    /// # Errors
    /// If the definition is invalid.
    pub fn plan(&self, secrets: &Secrets) -> Result<Job> {
        let (relations, write) = self.parse()?;
        let settings = Settings::restored(&self.settings)?;
        let mut job = kernels::zone::within(settings.zone, || {
            Planner::new(&relations, self, Mode::Follow, &settings).job(&write)
        })?;
        for (key, value) in job.secrets() {
            *value = secrets.get(&key).cloned().unwrap_or_default();
        }
        let inputs = job.query.sources.iter_mut().filter_map(|source| source.table.as_mut());
        for (key, value) in inputs.chain([&mut job.target]).flat_map(|table| &mut table.options) {
            self.migrate_option(key, value);
        }
        Ok(job)
    }

    /// Before format 3, every `sslmode` with TLS meant `verify-full`.
    pub(crate) fn migrate_option(&self, key: &str, value: &mut String) {
        for mode in ["require", "verify-ca"].into_iter().filter(|_| self.format < Some(Self::FORMAT)) {
            if key.ends_with("url") && value.contains("postgres") {
                *value = value.replace(&format!("sslmode={mode}"), "sslmode=verify-full");
            } else if key.ends_with(".sslmode") && value == mode {
                "verify-full".clone_into(value);
            }
        }
    }

    /// Makes the job write all rows again from its state.
    pub fn restate(&mut self) {
        self.edition = Some(self.edition.unwrap_or(0) + 1);
    }

    pub(crate) fn parse(&self) -> Result<(Relations, Write)> {
        if self.is_replication {
            return Err(Error::new("the job is a replication, which has no query"));
        }
        let (mut relations, invalid) =
            (Relations::new(), || Error::new("the definition of the job is invalid"));
        for text in &self.relations {
            let Kind::Create { name, definition, .. } = parse_one(text)?.kind else { return Err(invalid()) };
            relations.insert(name.value, (definition, text.clone()));
        }
        let Kind::Write(write, _) = parse_one(&self.statement)?.kind else { return Err(invalid()) };
        Ok((relations, write))
    }
}

impl Catalog for Definition {
    fn names(&self) -> Result<Vec<String>> {
        Ok(self.topics.keys().cloned().collect())
    }

    fn topic(&self, name: &str) -> Result<Option<Topic>> {
        let (reader_id, untyped) = (self.readers.get(name).copied(), self.untyped.get(name).cloned());
        let declaration = self.topics.get(name).cloned();
        Ok(declaration.map(|text| Topic::Pinned(text, reader_id, untyped.unwrap_or_default())))
    }
}
