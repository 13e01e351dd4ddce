//! A PostgreSQL database as the destination of a replication.
//!
//! Each transaction also stores the position and the register, in the schema `_ottla`. It begins by raising the version of
//! that row, so a worker that has been replaced commits nothing. No state of the session is used, so a pooler may be between.

mod apply;
mod batch;
mod ddl;
mod tables;

use super::catalog::FINGERPRINT;
use super::database::{Database, settings};
use super::halt::Halt;
use super::register::{Entry, Progress, Register};
use super::shape::{Catalog, Name, Shape};
use super::source::Source;
use jobs::{Warning, WarningKind};
use postgres::ledger::{Ledger, Position};
use postgres::quoting::{evict, joined, literal, lock_key, quote};
use postgres::server::{Allowed, explain};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio_postgres::error::SqlState;
use worker_base::stop::Stop;

/// Differs between any two databases.
pub(super) const IDENTITY: &str =
    "SELECT extract(epoch FROM pg_postmaster_start_time()) || current_database()";
pub(super) const IS_SOURCE: &str = "the target is the source: name another database";
/// Foreign keys and ordinary triggers have had their effects in the source.
pub(super) const AS_REPLICA: &str = "SET LOCAL session_replication_role = replica";
/// The slot discards what the target has committed.
const DURABLY: &str = "SELECT set_config('synchronous_commit', 'local', true) WHERE current_setting('synchronous_commit') = 'off'";
const SCHEMA: &str = "
    CREATE SCHEMA IF NOT EXISTS _ottla;
    CREATE TABLE IF NOT EXISTS _ottla.replications (id text PRIMARY KEY, job text, version bigint NOT NULL, lsn pg_lsn, progress text);
    CREATE TABLE IF NOT EXISTS _ottla.tables (
      replication text, name text, entry text NOT NULL, PRIMARY KEY (replication, name),
      claim text GENERATED ALWAYS AS (CASE WHEN entry::json #>> '{shape,oid}' <> '0' THEN name END) STORED UNIQUE)";
const RELEASE_TIMEOUT: Duration = Duration::from_secs(10);
const EVICTION_PAUSE: Duration = Duration::from_millis(50);
const EVICTIONS_MAX: usize = 100;

/// What a target has stored for a job.
pub(super) struct Stored<'a> {
    database: Database<'a>,
    version: i64,
    pub(super) progress: Option<Progress>,
    entries: Vec<Entry>,
}

pub(super) struct Target<'a> {
    database: Database<'a>,
    pub(super) ledger: Ledger,
    register: Register,
    version: i64,
    is_loaded: bool,
    is_in_transaction: bool,
    /// Its own tables, and the fingerprint of its catalog before they were read.
    actual: Catalog,
    fingerprint: String,
    /// The tables that the next snapshot is for.
    copies: BTreeSet<Name>,
    /// The empty tables whose DDL has failed, with their oids, the LSNs at which they were empty, and the causes.
    stalled: BTreeMap<Name, (u32, u64, String)>,
    buffer: apply::Buffer,
}

fn begin_sql() -> String {
    format!("BEGIN ISOLATION LEVEL READ COMMITTED; {}; {AS_REPLICA}; {DURABLY}", settings("SET LOCAL"))
}

/// The statements that let other replications write the tables of one.
fn release_sql(id: &str) -> String {
    format!(
        "DELETE FROM _ottla.tables WHERE replication = {0}; DELETE FROM _ottla.replications WHERE id = {0}",
        literal(id)
    )
}

/// Removes what a deleted job has stored.
pub(super) async fn release(allowed: &Allowed, id: &str) -> Result<(), Stop> {
    let (sql, server) = (release_sql(id), &allowed.server);
    let release = async {
        match allowed.connect().await?.client.batch_execute(&sql).await {
            Err(error) if error.code() != Some(&SqlState::UNDEFINED_TABLE) => Err(explain(&error)),
            Ok(()) | Err(_) => Ok(()),
        }
    };
    let outcome = tokio::time::timeout(RELEASE_TIMEOUT, release).await;
    outcome.unwrap_or_else(|_| Err("it does not respond".to_owned())).map_err(|cause| {
        Stop::Retry(format!("its slot is dropped, but its tables stay claimed in the target {server} ({cause}). Run there: {sql}"))
    })
}

impl<'a> Stored<'a> {
    /// Takes the target from any other worker of the job, which may be frozen in a transaction.
    pub(super) fn open(Source(source): &Source<'a>, allowed: &Allowed) -> Result<Self, Halt> {
        let cx = source.cx;
        let (database, id) = (Database::connect(cx, "target", allowed)?, literal(&cx.task.state_topic_id));
        // A name can lead to another server after a failover.
        if database.text(IDENTITY)? == source.text(IDENTITY)? {
            return Err(Halt::Wait(IS_SOURCE.to_owned()));
        }
        database.run(&begin_sql())?;
        let mut evictions = 0..EVICTIONS_MAX;
        while !database.holds(&format!("pg_try_advisory_xact_lock({})", lock_key(&cx.slot)))? {
            evictions.next().ok_or_else(|| {
                Halt::Wait(format!("{}: the previous worker of the job is still connected", database.subject))
            })?;
            database.run(&format!("SELECT pg_stat_clear_snapshot(); {}", evict(&cx.slot, "true")))?;
            cx.sleep(EVICTION_PAUSE)?;
        }
        if database.holds("to_regclass('_ottla.tables') IS NULL")? {
            database.run(SCHEMA)?;
        }
        let claim = format!(
            "INSERT INTO _ottla.replications AS old (id, job, version) VALUES ({id}, {}, 0)
             ON CONFLICT (id) DO UPDATE SET version = old.version + 1 RETURNING json_build_array(version, progress::json)",
            literal(&cx.task.name)
        );
        let (version, progress): (i64, Option<Progress>) = database.json(&claim)?.pop().unwrap_or_default();
        let mut entries: Vec<Entry> =
            database.json(&format!("SELECT entry FROM _ottla.tables WHERE replication = {id}"))?;
        let progress = progress.filter(|own| own.generation == cx.generation);
        if progress.is_none() && cx.state.borrow().head.has_loaded(cx.generation, &allowed.server) {
            return Err(Halt::elsewhere(&format!("{} lacks the job's position", database.subject)));
        }
        database.run("COMMIT")?;
        // A rebuild takes its tables by name, because a restore gives them other oids.
        entries.iter_mut().filter(|_| progress.is_none()).for_each(|entry| entry.destination_id.clear());
        Ok(Self { database, version, progress, entries })
    }
}

impl<'a> Target<'a> {
    pub(super) fn new(Stored { database, version, progress, entries }: Stored<'a>, confirmed: u64) -> Self {
        Self {
            database,
            ledger: Ledger::new(
                progress.as_ref().map_or(Position::at(confirmed), |own| own.position),
                confirmed,
                true,
            ),
            register: Register::new(entries, progress.is_some()),
            version,
            is_loaded: progress.is_some_and(|own| own.is_loaded),
            is_in_transaction: false,
            actual: Catalog::new(),
            fingerprint: String::new(),
            copies: BTreeSet::new(),
            stalled: BTreeMap::new(),
            buffer: apply::Buffer::default(),
        }
    }

    /// Works on its database in a transaction of its own. All changes so far are committed.
    pub(super) fn transact<T>(&self, work: impl FnOnce(&Database<'a>) -> Result<T, Halt>) -> Result<T, Halt> {
        self.database.run(&begin_sql())?;
        let outcome = work(&self.database);
        self.database.run(if outcome.is_ok() { "COMMIT" } else { "ROLLBACK" }).and(outcome)
    }

    /// Its table with the name of one of the source.
    pub(super) fn table(&self, name: &Name) -> Option<&Shape> {
        self.actual.get(name)
    }

    /// The statements that remove the columns and tables that the source has dropped. A column that the job has
    /// never written may hold the operator's own data, so its statement is commented out.
    pub(super) fn leftovers(
        &self,
        catalog: &Catalog,
        Source(source): &Source<'_>,
    ) -> Result<Vec<String>, Halt> {
        let mut statements = Vec::new();
        for shape in catalog.values().filter(|shape| shape.ancestors.is_empty()) {
            let columns = self.table(&shape.name).into_iter().flat_map(|own| &own.columns);
            for own in columns.filter(|own| shape.column(&own.name).is_none()) {
                let drop =
                    format!("ALTER TABLE {} DROP COLUMN IF EXISTS {}", shape.name.quoted(), quote(&own.name));
                let was_replicated = self.register.entries().any(|entry| {
                    entry.shape.root() == &shape.name && entry.former_columns.contains(&own.name)
                });
                statements.push(if was_replicated {
                    drop
                } else {
                    format!("-- Only the target has this column. Add it to the source, or run: {drop}")
                        .replace(['\n', '\r'], " ")
                });
            }
        }
        for Entry { shape, destination_id, .. } in
            self.register.entries().filter(|entry| entry.shape.oid == 0)
        {
            let oid = format!("SELECT to_regclass({})::oid", literal(&shape.name.quoted()));
            if source.texts(&oid)?.is_empty()
                && self.database.texts(&oid)? == std::slice::from_ref(destination_id)
            {
                statements.push(format!("DROP TABLE {}", shape.name.quoted()));
            }
        }
        Ok(statements)
    }

    pub(super) fn is_altered(&self) -> Result<bool, Halt> {
        Ok(self.database.text(FINGERPRINT)? != self.fingerprint)
    }

    /// A `TRUNCATE` or a copy of one replication would delete the rows of the other.
    fn refuse_shared_tables(&self) -> Result<(), Halt> {
        let names =
            joined(self.copies.iter().map(|name| literal(&serde_json::json!(name).to_string())), ", ");
        let others: Vec<(String, String, Name)> = self.database.json(&format!(
            "SELECT json_build_array(id, job, claim::json) FROM _ottla.tables JOIN _ottla.replications ON id = replication
             WHERE id <> {} AND claim = ANY (ARRAY[{names}]::text[]) LIMIT 1",
            literal(&self.database.cx.task.state_topic_id)
        ))?;
        others.first().map_or(Ok(()), |(id, job, name)| {
            let remedy = format!(
                "Add it to 'tables.exclude', or delete that job. If it is gone, run there: {}",
                release_sql(id)
            );
            Err(Halt::Wait(format!(
                "the replication {job} writes {name} in {} already. {remedy}",
                self.database.subject
            )))
        })
    }

    pub(super) fn warnings(&self) -> impl Iterator<Item = Warning> {
        let stalled = self.stalled.values().map(|(_, _, cause)| Warning {
            kind: WarningKind::NotReplicated,
            cause: format!("{cause}. It has no rows, and its first one will make the job wait"),
            remedy: tables::REMEDY.to_owned(),
        });
        self.register.warnings(&self.database.cx.task.name).chain(stalled)
    }

    fn begin(&mut self) -> Result<(), Halt> {
        if std::mem::replace(&mut self.is_in_transaction, true) {
            return Ok(());
        }
        let (cx, version) = (self.database.cx, self.version);
        let claimed = self.database.text(&format!(
            "{}; SELECT pg_advisory_xact_lock({});
             UPDATE _ottla.replications SET version = version + 1 WHERE id = {} AND version = {version} RETURNING 'claimed'",
            begin_sql(),
            lock_key(&cx.slot),
            literal(&cx.task.state_topic_id)
        ))?;
        self.version += 1;
        let changed = || {
            Halt::Wait(format!(
                "{}: another worker, or a restore, has changed the job's position",
                self.database.subject
            ))
        };
        (claimed == "claimed").then_some(()).ok_or_else(changed)
    }

    /// Commits if anything has changed, or with `saves_position` if that has moved. Returns whether it has.
    pub(super) fn commit(&mut self, saves_position: bool) -> Result<bool, Halt> {
        self.flush()?;
        let position = self.ledger.position;
        if !(self.is_in_transaction
            || self.register.has_changes()
            || (saves_position && position != self.ledger.committed))
        {
            return Ok(false);
        }
        self.begin()?;
        let (cx, is_loaded) = (self.database.cx, self.is_loaded);
        let (id, progress) =
            (literal(&cx.task.state_topic_id), Progress { generation: cx.generation, position, is_loaded });
        let entry = |[name, entry]: [String; 2]| {
            format!(
                "INSERT INTO _ottla.tables VALUES ({id}, {}, {}) ON CONFLICT (replication, name) DO UPDATE SET entry = excluded.entry;",
                literal(&name),
                literal(&entry)
            )
        };
        self.database.run(&format!(
            "{} UPDATE _ottla.replications SET lsn = '{}', progress = {} WHERE id = {id}; COMMIT",
            joined(self.register.take_changes().into_iter().map(entry), ""),
            pg_walstream::format_lsn(position.lsn),
            literal(&serde_json::json!(progress).to_string())
        ))?;
        (self.is_in_transaction, self.ledger.committed) = (false, position);
        cx.state.borrow_mut().head.rows_out += std::mem::take(&mut self.buffer.written);
        Ok(true)
    }
}
