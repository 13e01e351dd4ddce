//! Notices DDL that changes the rows of a captured table, which the WAL does not have as changes.

use super::table::Checked;
use postgres::quoting::{joined, literal};
use postgres::session::Session;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use worker_base::stop::Stop;

/// It is part of a job's checkpoint.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Storage {
    /// The file of the table, or of each partition, by its oid.
    files: BTreeMap<String, String>,
    /// The transactions that have last altered the declared columns.
    columns: String,
    /// The names of the others.
    pub(super) undeclared: Vec<String>,
    /// The oid of the job's own publication. A new snapshot replaces that, so another one shows that a snapshot was begun.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    publication: Option<String>,
    /// The labels of the enums in the declared columns and their versions, by their oids.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    labels: BTreeMap<String, String>,
}

/// The table with an oid, or else its partitions, as `c`. Unlike `pg_partition_tree`, it waits for no lock.
pub(super) fn leaves(oid: u32) -> String {
    format!(
        "pg_class c WHERE relkind = 'r' AND c.oid IN (
           WITH RECURSIVE tree(id) AS (SELECT {oid}::oid UNION SELECT inhrelid FROM pg_inherits, tree WHERE inhparent = id) TABLE tree)"
    )
}

impl Storage {
    pub(super) fn read(
        session: &mut Session,
        table: &Checked,
        publication: Option<&str>,
    ) -> Result<Self, Stop> {
        let declared = joined(table.columns.iter().map(|column| literal(column)), ", ");
        let [json] = session.row(&format!(
            "SELECT json_build_object('files', (SELECT coalesce(json_object_agg(c.oid, relfilenode), '{{}}') FROM {}),
               'publication', (SELECT oid::text FROM pg_publication WHERE pubname = {2}),
               'labels', (SELECT coalesce(json_object_agg(key, value), '{{}}')
                 FROM pg_enum e, LATERAL (VALUES (e.oid::text, enumlabel::text), (e.oid || ' xmin', e.xmin::text)) own(key, value) WHERE enumtypid IN (
                 WITH RECURSIVE used(id) AS (
                   SELECT atttypid FROM pg_attribute WHERE attrelid = {1} AND attname IN ({declared})
                   UNION SELECT part FROM used JOIN pg_type t ON t.oid = id, LATERAL (
                     VALUES (typbasetype), (typelem) UNION SELECT atttypid FROM pg_attribute WHERE attrelid = typrelid) parts(part))
                 TABLE used)),
               'columns', concat(array_agg(xmin ORDER BY attnum) FILTER (WHERE attname IN ({declared}))),
               'undeclared', coalesce(json_agg(attname ORDER BY attnum) FILTER (WHERE attname NOT IN ({declared})), '[]'))
             FROM pg_attribute WHERE attrelid = {} AND attnum > 0 AND NOT attisdropped", leaves(table.oid), table.oid, literal(publication.unwrap_or_default())))?.unwrap_or_default();
        serde_json::from_str(&json).map_err(|error| Stop::Retry(error.to_string()))
    }

    /// Whether the rows may have changed since `before`. `VACUUM FULL` gives a table a new file, but alters no column.
    /// The `TRUNCATE` of one partition is not published.
    pub(super) fn needs_snapshot(
        &self,
        before: &Self,
        table: &Checked,
        session: &mut Session,
    ) -> Result<bool, Stop> {
        if (before.publication.is_some() && before.publication != self.publication)
            || before.labels.iter().any(|(oid, label)| self.labels.get(oid).is_some_and(|now| now != label))
        {
            return Ok(true);
        }
        let is_partitioned = !self.files.contains_key(&table.oid.to_string());
        if before.files.iter().any(|(oid, file)| self.files.get(oid) != Some(file)) {
            return Ok(is_partitioned || self.columns != before.columns);
        }
        for added in self.files.keys().filter(|oid| !before.files.contains_key(*oid)) {
            if session
                .row(&format!("SELECT pg_relation_size({added}::oid)"))?
                .is_some_and(|[bytes]| bytes != "0")
            {
                return Ok(true);
            }
        }
        Ok(false)
    }
}
