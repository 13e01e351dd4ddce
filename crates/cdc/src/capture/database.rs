//! The connections of `postgres-cdc`, and the names of its replication slot and its publication.

use dataflow::encoding::hash;
use jobs::protocol::Task;
use postgres::quoting::quote;
use postgres::server::{Allowed, Server};
use postgres::session::Session;
use postgres::ssl::{Mode, Ssl};
use sql::Table;
use worker_base::stop::Stop;

/// A table in PostgreSQL.
pub(super) struct Database {
    pub(super) table: Table,
    pub(super) slot: String,
    pub(super) publication: String,
    /// How the names of this job's slots and publications for the table end.
    pub(super) suffix: String,
    pub(super) allowed: Allowed,
}

fn suffix(table: &Table, task: &Task) -> String {
    format!("_{:016x}_{:08x}", hash(&task.state_topic_id), hash(&table.topic) & u64::from(u32::MAX))
}

pub(super) fn slot_name(table: &Table, task: &Task) -> String {
    format!("{}{}", table.option("slot.name"), suffix(table, task))
}

impl Database {
    pub(super) fn new(table: &Table, task: &Task) -> Result<Self, Stop> {
        let slot = slot_name(table, task);
        let publication = table.options.get("debezium.publication.name").unwrap_or(&slot).clone();
        let [host, database, user, password] =
            ["hostname", "database-name", "username", "password"].map(|key| table.option(key).to_owned());
        let ssl = Ssl {
            mode: Mode::named(table.option("debezium.database.sslmode")).unwrap_or_default(),
            ca_file: table.options.get("debezium.database.sslrootcert").cloned(),
        };
        let port = table.option("port").parse().unwrap_or_default();
        let allowed = Server { host, port, database, user, password, ssl }.allowed_for(task)?;
        Ok(Self { table: table.clone(), slot, publication, suffix: suffix(table, task), allowed })
    }

    /// `None` if the declaration names a publication of the user.
    pub(super) fn own_publication(&self) -> Option<&str> {
        (self.publication == self.slot).then_some(&self.publication)
    }

    /// With its schema, and in quotes.
    pub(super) fn table_name(&self) -> String {
        format!("{}.{}", quote(self.table.option("schema-name")), quote(self.table.option("table-name")))
    }

    /// A connection for queries.
    pub(super) fn connect(&self) -> Result<Session, Stop> {
        Session::open(&self.allowed, &self.table.topic, false)
    }

    /// A replication connection, once no other worker of the job has one.
    pub(super) fn connect_exclusively(&self) -> Result<Session, Stop> {
        Session::exclusive(&self.allowed, &self.table.topic, &self.suffix)
    }
}
