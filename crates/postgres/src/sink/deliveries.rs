//! Rows without a key are written exactly once: the transaction that writes them also records their ids in the target, until the
//! job's state no longer has them. A new connection reads those ids, and skips their rows.

use crate::quoting::{literal, quote};
use crate::server::explain;
use sql::Table;
use std::collections::HashSet;
use tokio_postgres::Client;
use worker_base::sink::Message;

const NAME: &str = "_ottla_deliveries";

pub(super) struct Deliveries {
    /// With its schema, if the target table has one.
    table: String,
    /// A literal for the id of the job.
    job: String,
    /// Those that the target had at the start of the session.
    written: HashSet<String>,
    /// The next transaction deletes the records below this version.
    pub(super) obsolete_below: i64,
}

/// A rebuilt job has the same ids with other versions.
fn id(message: &Message) -> String {
    format!("{}/{}", message.version, message.id)
}

impl Deliveries {
    pub(super) fn new(target: &Table, job: &str) -> Self {
        let schema = target.option("table-name").split_once('.').map(|(schema, _)| quote(schema) + ".");
        let table = schema.unwrap_or_default() + NAME;
        Self { table, job: literal(job), written: HashSet::new(), obsolete_below: 0 }
    }

    /// Creates the table if it is missing, and reads it.
    pub(super) async fn load(&mut self, client: &Client, mark: &str) -> Result<(), String> {
        let Self { table, job, .. } = self;
        let create = format!(
            "CREATE TABLE {table} (job text, first_id text, version bigint, ids text[], PRIMARY KEY (job, first_id))"
        );
        let body = format!(
            "BEGIN IF to_regclass({}) IS NULL THEN {create}; END IF; INSERT INTO {table} SELECT WHERE false; DELETE FROM {table} WHERE false; END",
            literal(table)
        );
        let read = async {
            client.batch_execute(&format!("{mark} DO {}", literal(&body))).await?;
            client
                .query_typed(&format!("{mark} SELECT unnest(ids) FROM {table} WHERE job = {job}"), &[])
                .await
        };
        let rows = read.await.map_err(|error| {
            format!(
                "rows without a key need a table that records them, or a crash would write them twice: {}. Run {create}, and GRANT SELECT, INSERT, \
                 DELETE on it to the user. To accept duplicates instead, set '{}' = 'at-least-once'",
                explain(&error),
                sql::DELIVERY_OPTION
            )
        })?;
        self.written = rows.iter().map(|row| row.get(0)).collect();
        Ok(())
    }

    pub(super) fn has(&self, message: &Message) -> bool {
        !self.written.is_empty() && self.written.contains(&id(message))
    }

    /// The statements for the transaction that has written some messages.
    pub(super) fn record<'m>(&mut self, written: impl Iterator<Item = &'m Message>) -> String {
        let (ids, versions): (Vec<_>, Vec<_>) = written
            .map(|message| {
                (literal(&id(message)), if message.is_retry { i64::MAX - 1 } else { message.version })
            })
            .unzip();
        let Some((first, version)) = ids.first().zip(versions.iter().max()) else { return String::new() };
        let (below, Self { table, job, .. }) = (std::mem::take(&mut self.obsolete_below), &*self);
        format!(
            "DELETE FROM {table} WHERE job = {job} AND version < {below}; INSERT INTO {table} VALUES ({job}, {first}, {version}, ARRAY[{}]); ",
            ids.join(", ")
        )
    }
}
