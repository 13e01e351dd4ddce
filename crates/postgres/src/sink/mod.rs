//! The connector `jdbc`, for PostgreSQL: upserts and deletions by key.
//!
//! A batch is one transaction. If a row fails it, the rows are written one by one, and each gets its own outcome.
//! The session holds an advisory lock, which keeps two workers of a job from writing at once.

mod deliveries;
mod statements;

pub use statements::table_name;

use crate::quoting::{SESSION, evict, lock_key};
use crate::server::{Allowed, Connection, Server, explain};
use crate::values::is_rounded_by;
use deliveries::Deliveries;
use formats::json_text::JsonText;
use jobs::protocol::Task;
use jobs::{Warning, WarningKind};
use sql::{Result, Table};
use statements::{Shape, Statements};
use std::cell::Cell;
use std::collections::{BTreeSet, HashSet};
use std::time::Duration;
use tokio::runtime::Runtime;
use tokio_postgres::Statement;
use tokio_postgres::types::Type;
use worker_base::clock;
use worker_base::finding::Finding;
use worker_base::sink::{Message, Outcome, Sent, Sink};
use worker_base::stop::Stop;

const TIMEOUT: Duration = Duration::from_secs(30);
/// Batches grow or shrink so that they take about this long.
const BATCH_TIME: Duration = Duration::from_secs(2);
const FIRST_BATCH_ROWS: usize = 100;
/// In each statement. Behind a pooler, the session that holds the lock may be serving another client.
const MARK: &str = "/* ottla */";
const POOLER: &str =
    "a pooler in transaction mode, such as PgBouncer, is not supported: connect directly, or in session mode";

/// Writes the rows of a job to a PostgreSQL table.
pub struct PostgresSink {
    runtime: Runtime,
    target: Target,
    session: Option<Session>,
    batch_rows: usize,
    /// The columns whose values were rounded, with their types.
    rounded: BTreeSet<(String, String)>,
}

struct Target {
    allowed: Allowed,
    table: Table,
    lock: String,
    /// The tables of this database into which jobs copy captured tables.
    peers: Vec<String>,
    /// `None` if rows have a key, or may be written twice.
    deliveries: Option<Deliveries>,
}

struct Session {
    connection: Connection,
    process: i32,
    shape: Shape,
    statements: Statements,
    /// The upsert, and with a key the deletion.
    prepared: Vec<Statement>,
    /// Whether a deletion has found no row while row security could hide it.
    has_missed: Cell<bool>,
}

enum Failure {
    OfRow(Outcome),
    OfTarget(String),
}

impl From<tokio_postgres::Error> for Failure {
    fn from(error: tokio_postgres::Error) -> Self {
        let cause = explain(&error);
        match error.as_db_error().map(|error| (error.code().code(), error.routine().unwrap_or_default())) {
            // Foreign keys, unique and exclusion constraints and triggers depend on other rows.
            Some(
                ("23001" | "23503" | "23505" | "23P01" | "P0001", _) | (_, "ExecFindPartition" | "enum_in"),
            ) => Self::OfRow(Outcome::Deferred(cause)),
            // Cardinality violations, invalid data, other constraints and exceeded limits.
            Some((code, _)) if matches!(code.get(..2), Some("21" | "22" | "23" | "54")) => {
                Self::OfRow(Outcome::Rejected(cause))
            }
            Some(_) | None => Self::OfTarget(cause),
        }
    }
}

/// The server that the options of a table name.
pub fn server(table: &Table) -> Result<Server> {
    Server::of_url("url", table.option("url"), table.option("username"), table.option("password"))
}

fn members(object: &[u8]) -> impl Iterator<Item = (JsonText<'_>, JsonText<'_>)> {
    std::str::from_utf8(object)
        .ok()
        .and_then(|text| JsonText::parse(text).ok()?.members())
        .into_iter()
        .flatten()
}

/// Those of some columns and types that would round their value in an object.
fn rounded<'a>(
    object: &'a [u8],
    narrowed: &'a [(String, String)],
) -> impl Iterator<Item = &'a (String, String)> {
    members(if narrowed.is_empty() { &[] } else { object }).filter_map(move |(name, value)| {
        let name = name.string()?;
        narrowed.iter().find(|(own, target)| name == *own && is_rounded_by(value, target))
    })
}

impl PostgresSink {
    /// It connects when it first sends.
    pub fn open(table: &Table, task: &Task) -> Result<Self, Stop> {
        let (allowed, lock) = (server(table)?.allowed_for(task)?, format!("ottla {}", task.state_topic_id));
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()
            .map_err(|error| Stop::Retry(error.to_string()))?;
        let is_exact = table.key.is_empty()
            && table.option(sql::DELIVERY_OPTION) != "at-least-once"
            && task.level >= jobs::REVISION_LEVEL;
        let deliveries = is_exact.then(|| Deliveries::new(table, &task.state_topic_id));
        let target = Target { allowed, table: table.clone(), lock, peers: Vec::new(), deliveries };
        Ok(Self { runtime, target, session: None, batch_rows: FIRST_BATCH_ROWS, rounded: BTreeSet::new() })
    }

    fn note_rounded(&mut self, messages: &[Message], outcomes: &[Outcome]) {
        let narrowed =
            self.session.as_ref().map(|open| open.shape.narrowed(&self.target.table)).unwrap_or_default();
        for (message, _) in
            messages.iter().zip(outcomes).filter(|(_, outcome)| matches!(outcome, Outcome::Written))
        {
            self.rounded.extend(rounded(message.value.as_deref().unwrap_or_default(), &narrowed).cloned());
        }
    }
}

impl Sink for PostgresSink {
    fn send(&mut self, messages: &[Message]) -> Result<Sent, Stop> {
        // NULL conflicts with nothing, so each update would add a row.
        let has_key = |message: &&Message| {
            self.target.table.key.is_empty() || !members(&message.key).any(|(_, value)| value.is_null())
        };
        let messages = &messages[..messages.iter().take(self.batch_rows).take_while(has_key).count()];
        if messages.is_empty() {
            return Ok(Sent::Done(vec![Outcome::Rejected("its key is NULL".to_owned())]));
        }
        let is_written = |message: &Message| {
            self.session.is_some() && self.target.deliveries.as_ref().is_some_and(|own| own.has(message))
        };
        let messages =
            messages.chunk_by(|one, other| is_written(one) == is_written(other)).next().unwrap_or_default();
        if is_written(&messages[0]) {
            return Ok(Sent::Done(vec![Outcome::Written; messages.len()]));
        }
        let (start, was_connected) = (clock::now(), self.session.is_some());
        let attempt = async {
            match &mut self.session {
                Some(open) => open.write(&mut self.target, messages).await.map(Sent::Done),
                None => Session::open(&mut self.target)
                    .await
                    .map(|new| self.session = Some(new))
                    .map(|()| Sent::Connected),
            }
        };
        let sent = self.runtime.block_on(async { tokio::time::timeout(TIMEOUT, attempt).await });
        let sent = sent.unwrap_or_else(|_| Err("it does not respond".to_owned()));
        self.batch_rows = match clock::now() - start {
            _ if !was_connected => self.batch_rows,
            // The next attempt shows whether the first row is the cause.
            _ if sent.is_err() => 1,
            time if time > 2 * BATCH_TIME => messages.len().div_ceil(2),
            time if time < BATCH_TIME / 2 => self.batch_rows.max(4 * messages.len()),
            _ => self.batch_rows,
        };
        if let Ok(Sent::Done(outcomes)) = &sent {
            self.note_rounded(messages, outcomes);
        }
        self.session.take_if(|_| sent.is_err());
        // The task of a dropped connection has to run to close it, and to free the lock.
        self.runtime.block_on(tokio::task::yield_now());
        let Server { host, port, .. } = &self.target.allowed.server;
        Ok(sent.unwrap_or_else(|cause| Sent::Unavailable(format!("PostgreSQL at {host}:{port}: {cause}"))))
    }

    fn take_findings(&mut self) -> Vec<Finding> {
        let finding = |(column, target): (String, String)| {
            let cause = format!(
                "values of `{column}` are rounded, because it is {target} in {}",
                table_name(&self.target.table)
            );
            let remedy =
                "Widen that column and run the job's statement with --rebuild, or round in the query"
                    .to_owned();
            (format!("target {column}"), Some(Warning { kind: WarningKind::DroppedFields, cause, remedy }))
        };
        let missed = self.session.as_ref().filter(|open| open.has_missed.take()).map(|_| {
            let cause = format!(
                "a deletion has found no row in {}, where row security may hide it",
                table_name(&self.target.table)
            );
            let remedy = "Let the user see all rows, and delete those that the job's result lacks".to_owned();
            ("target rows".to_owned(), Some(Warning { kind: WarningKind::NotReplicated, cause, remedy }))
        });
        std::mem::take(&mut self.rounded).into_iter().map(finding).chain(missed).collect()
    }

    fn records_deliveries(&self) -> bool {
        self.target.deliveries.is_some()
    }

    fn forget_deliveries(&mut self, below: i64) {
        self.target.deliveries.iter_mut().for_each(|own| own.obsolete_below = own.obsolete_below.max(below));
    }

    fn set_peers(&mut self, outputs: Vec<String>) {
        let database = format!("{} ", self.target.allowed.server);
        self.target.peers =
            outputs.iter().filter_map(|output| Some(output.strip_prefix(&database)?.to_owned())).collect();
    }
}

impl Session {
    async fn open(target: &mut Target) -> Result<Self, String> {
        let (connection, failed) = (target.allowed.connect().await?, |error| explain(&error));
        connection.client.batch_execute(SESSION).await.map_err(failed)?;
        let lock =
            format!("{MARK} SELECT pg_try_advisory_lock({}), pg_backend_pid()", lock_key(&target.lock));
        let row = connection.client.query_typed_one(&lock, &[]).await.map_err(failed)?;
        if !row.get::<_, bool>(0) {
            connection
                .client
                .batch_execute(&evict(&target.lock, &format!("query LIKE '{MARK}%'")))
                .await
                .map_err(failed)?;
            return Err(format!(
                "the previous worker of the job is still connected. If this stays, note that {POOLER}"
            ));
        }
        if let Some(deliveries) = &mut target.deliveries {
            deliveries.load(&connection.client, MARK).await?;
        }
        let (shape, statements, prepared, has_missed) = Default::default();
        Ok(Self { connection, process: row.get(1), shape, statements, prepared, has_missed })
    }

    async fn run(&self, sql: &str) -> Result<(), tokio_postgres::Error> {
        self.connection.client.batch_execute(&format!("{MARK} {sql}")).await
    }

    /// Begins a transaction, and follows changes of the table.
    async fn begin(&mut self, table: &Table) -> Result<(), String> {
        let (client, failed) = (&self.connection.client, |error| explain(&error));
        self.run("BEGIN").await.map_err(failed)?;
        let row = client
            .query_typed_one(&format!("{MARK} SELECT pg_backend_pid(), ({})", Shape::query(table)), &[])
            .await
            .map_err(failed)?;
        if row.get::<_, i32>(0) != self.process {
            return Err(POOLER.to_owned());
        }
        let shape = serde_json::from_str(row.get(1)).map_err(|error| error.to_string())?;
        if self.shape != shape {
            (self.statements, self.shape, self.prepared) =
                (Statements::new(table, &shape)?, shape, Vec::new());
            for sql in [self.statements.upsert()]
                .into_iter()
                .chain((!table.key.is_empty()).then(|| self.statements.delete()))
            {
                self.prepared.push(client.prepare(&format!("{MARK} {sql}")).await.map_err(failed)?);
            }
        }
        Ok(())
    }

    async fn write(&mut self, target: &mut Target, messages: &[Message]) -> Result<Vec<Outcome>, String> {
        self.begin(&target.table).await?;
        // A rounded key would overwrite another row.
        let mut keys = self.shape.narrowed(&target.table);
        keys.retain(|(name, _)| target.table.key.contains(name));
        let misfit = |message: &Message| {
            rounded(&message.key, &keys).next().filter(|_| message.value.is_some()).cloned()
        };
        if let Some((name, column_type)) = misfit(&messages[0]) {
            self.run("ROLLBACK").await.map_err(|error| explain(&error))?;
            return Ok(vec![Outcome::Rejected(format!(
                "its key `{name}` would be rounded to {column_type}"
            ))]);
        }
        let messages = &messages[..messages.iter().take_while(|message| misfit(message).is_none()).count()];
        let together = async {
            for rows in self.runs(target, messages) {
                self.execute(target, &rows).await?;
            }
            Ok(self.commit(target, messages.iter()).await?)
        };
        match together.await {
            Ok(()) => return Ok(vec![Outcome::Written; messages.len()]),
            Err(Failure::OfTarget(cause)) => return Err(cause),
            Err(Failure::OfRow(_)) => {}
        }
        let (mut outcomes, deadline, failed) =
            (Vec::new(), clock::now() + BATCH_TIME / 4, |error| explain(&error));
        self.run("ROLLBACK").await.map_err(failed)?;
        self.begin(&target.table).await?;
        self.run("SET CONSTRAINTS ALL IMMEDIATE; SAVEPOINT one").await.map_err(failed)?;
        while let Some(message) =
            messages.get(outcomes.len()).filter(|_| outcomes.is_empty() || clock::now() < deadline)
        {
            let (outcome, next) = match self.execute(target, &[message]).await {
                Ok(()) => (Outcome::Written, "RELEASE one; SAVEPOINT one"),
                Err(Failure::OfRow(outcome)) => (outcome, "ROLLBACK TO one"),
                Err(Failure::OfTarget(cause)) => return Err(cause),
            };
            outcomes.push(outcome);
            self.run(next).await.map_err(failed)?;
        }
        let written =
            messages.iter().zip(&outcomes).filter(|(_, outcome)| matches!(outcome, Outcome::Written));
        self.commit(target, written.map(|(message, _)| message)).await.map_err(failed)?;
        Ok(outcomes)
    }

    async fn commit(
        &self,
        target: &mut Target,
        written: impl Iterator<Item = &Message>,
    ) -> Result<(), tokio_postgres::Error> {
        let record = target.deliveries.as_mut().map(|own| own.record(written)).unwrap_or_default();
        self.run(&format!("{record}COMMIT")).await
    }

    /// The rows of each statement. Earlier versions matter only if they can free a unique value.
    fn runs<'a>(&self, target: &Target, messages: &'a [Message]) -> Vec<Vec<&'a Message>> {
        let (mut rows, mut keys, mut runs) =
            (Vec::from_iter(messages), HashSet::new(), Vec::<Vec<&Message>>::new());
        if target.table.key.is_empty() {
            return vec![rows];
        }
        if !self.shape.has_other_keys {
            rows = messages.iter().rev().filter(|message| keys.insert(&message.key)).collect();
            rows.reverse();
            // The target may take two spellings for one key.
            rows.sort_by_key(|message| message.value.is_some());
        }
        for row in rows {
            match runs
                .last_mut()
                .filter(|run| run[0].value.is_some() == row.value.is_some() && keys.insert(&row.key))
            {
                Some(run) => run.push(row),
                None => {
                    keys = HashSet::from([&row.key]);
                    runs.push(vec![row]);
                }
            }
        }
        runs
    }

    /// The rows are all upserts, or all deletions.
    async fn execute(&self, target: &Target, rows: &[&Message]) -> Result<(), Failure> {
        let (client, is_deletion) = (&self.connection.client, rows[0].value.is_none());
        let objects: Vec<&[u8]> = rows.iter().map(|row| &**row.value.as_ref().unwrap_or(&row.key)).collect();
        let array = format!("[{}]", String::from_utf8_lossy(&objects.join(&b',')));
        let count =
            async |sql: &str| client.execute_typed(&format!("{MARK} {sql}"), &[(&array, Type::TEXT)]).await;
        let guards = if is_deletion {
            self.statements.guards(&self.shape, &target.peers, !rows[0].is_retry)
        } else {
            Vec::new()
        };
        if !guards.is_empty() {
            count(&self.statements.lock()).await?;
        }
        for (table, query) in guards {
            if count(&query).await? > 0 {
                return Err(Failure::OfRow(Outcome::Deferred(format!(
                    "its deletion would cascade to rows of {table}, which a job writes"
                ))));
            }
        }
        let changed = client.execute(&self.prepared[usize::from(is_deletion)], &[&array]).await?;
        if is_deletion && self.shape.has_row_security && count(&self.statements.find()).await? > 0 {
            let cause = "row security has kept its row: the user needs a policy for DELETE";
            return Err(Failure::OfRow(Outcome::Rejected(cause.to_owned())));
        } else if is_deletion && self.shape.has_row_security && changed < rows.len() as u64 {
            self.has_missed.set(true);
        }
        Ok(())
    }
}
