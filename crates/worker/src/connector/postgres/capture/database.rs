//! The connections of `postgres-cdc`, and what it creates in PostgreSQL: a replication slot and a publication.

use crate::clock;
use crate::connector::postgres::quoting::{SESSION, literal, quote};
use crate::connector::targets::Targets;
use crate::stop::Stop;
use dataflow::encoding::hash;
use jobs::protocol::Task;
use pg_walstream::{PgReplicationConnection, PgResult, ReplicationError};
use sql::Table;
use std::time::Duration;

/// Values have the same text whatever the server's defaults are, and row security fails a snapshot that it would filter.
const SETTINGS: &str = "SET DateStyle = ISO; SET IntervalStyle = postgres; SET extra_float_digits = 3; SET bytea_output = hex; \
    SET row_security = off; SET search_path = pg_catalog; SET statement_timeout = 0; SET lock_timeout = 0; \
    SET idle_in_transaction_session_timeout = 0";

/// PostgreSQL takes a moment to notice that a worker has ended.
const LOCK_ATTEMPTS: usize = 100;
const LOCK_PAUSE: Duration = Duration::from_millis(50);

/// A table in PostgreSQL.
pub(super) struct Database {
    pub(super) table: Table,
    pub(super) slot: String,
    pub(super) publication: String,
    /// How the names of this job's slots and publications for the table end.
    suffix: String,
    targets: Targets,
}

/// One connection.
pub(super) struct Session {
    pub(super) connection: PgReplicationConnection,
    input: String,
}

fn suffix(table: &Table, task: &Task) -> String {
    format!("_{:016x}_{:08x}", hash(&task.state_topic_id), hash(&table.topic) & u64::from(u32::MAX))
}

pub(super) fn slot_name(table: &Table, task: &Task) -> String {
    format!("{}{}", table.option("slot.name"), suffix(table, task))
}

/// Anything that PostgreSQL rejects can be repaired there, so the job waits.
pub(super) fn failed(input: &str, error: &ReplicationError) -> Stop {
    let text = error.to_string();
    // The library's prefixes say nothing about the cause.
    let cause = ["Query execution failed: ", "COPY mode: ", "] ", ": "]
        .iter()
        .find_map(|prefix| Some(text.split_once(prefix)?.1))
        .unwrap_or(&text);
    let lines: Vec<_> = cause.lines().filter(|line| !line.starts_with("ROUTINE:")).collect();
    Stop::Retry(format!("{input}: {}", lines.join(" ")))
}

impl Database {
    pub(super) fn new(table: &Table, task: &Task) -> Result<Self, Stop> {
        let slot = slot_name(table, task);
        let publication = table.options.get("debezium.publication.name").unwrap_or(&slot).clone();
        Ok(Self {
            table: table.clone(),
            slot,
            publication,
            suffix: suffix(table, task),
            targets: Targets::of(task)?,
        })
    }

    /// With its schema, and in quotes.
    pub(super) fn table_name(&self) -> String {
        format!("{}.{}", quote(self.table.option("schema-name")), quote(self.table.option("table-name")))
    }

    /// A connection for queries.
    pub(super) fn connect(&self) -> Result<Session, Stop> {
        self.open("")
    }

    /// A replication connection, once no other worker of the job has one.
    pub(super) fn connect_exclusively(&self) -> Result<Session, Stop> {
        let mut session = self.open("replication=database")?;
        let lock = format!("SELECT pg_try_advisory_lock(hashtextextended({}, 0))", literal(&self.suffix));
        for _ in 0..LOCK_ATTEMPTS {
            if session.row(&lock)?.is_some_and(|[is_locked]| is_locked == "t") {
                return Ok(session);
            }
            clock::sleep(LOCK_PAUSE);
        }
        Err(Stop::Retry(format!("{}: the previous worker of the job is still connected", session.input)))
    }

    /// The library resolves names itself, so it gets an address unless the name is allowed.
    fn open(&self, mode: &str) -> Result<Session, Stop> {
        let (table, input) = (&self.table, self.table.topic.clone());
        let (name, port) = (table.option("hostname"), table.option("port").parse().unwrap_or_default());
        let addresses = self.targets.addresses(name, port)?;
        let address = addresses.first().filter(|_| !self.targets.names(name, port));
        let host = address.map_or_else(|| name.to_owned(), |address| address.ip().to_string());
        let has_tls = table.option("debezium.database.sslmode") != "disable";
        let roots = openssl_probe::probe().cert_file.filter(|_| has_tls);
        let settings = [
            ("host", Some(host)),
            ("user", Some(table.option("username").to_owned())),
            ("password", Some(table.option("password").to_owned())),
            ("dbname", Some(table.option("database-name").to_owned())),
            ("sslmode", Some(if has_tls { "verify-full" } else { "disable" }.to_owned())),
            ("sslrootcert", roots.map(|file| file.display().to_string())),
        ];
        let setting =
            |(key, value): (&str, Option<String>)| Some(format!("{key}='{}' ", value?.replace('\'', "''")));
        let text = format!(
            "{}port={port} connect_timeout=10 keepalives_idle=30 tcp_user_timeout=60000 {mode}",
            settings.into_iter().filter_map(setting).collect::<String>()
        );
        let connection = PgReplicationConnection::connect(&text).map_err(|error| failed(&input, &error))?;
        let mut session = Session { connection, input };
        session.run(&format!("{SESSION}; {SETTINGS}; SET application_name = 'ottla-sql'"))?;
        Ok(session)
    }

    /// Drops the job's slots for the table, and its publications except one.
    pub(super) fn drop_slots(&self, session: &mut Session, kept: Option<&str>) -> Result<(), Stop> {
        let own =
            |column: &str| format!("right({column}, {}) = {}", self.suffix.len(), literal(&self.suffix));
        let slots = format!("SELECT slot_name FROM pg_replication_slots WHERE {}", own("slot_name"));
        for [slot] in session.rows(&slots)? {
            session.run(&format!("DROP_REPLICATION_SLOT {} WAIT", quote(&slot)))?;
        }
        let publications = format!("SELECT pubname FROM pg_publication WHERE {}", own("pubname"));
        for [publication] in session.rows(&publications)? {
            if Some(&*publication) != kept {
                session.run(&format!("DROP PUBLICATION {}", quote(&publication)))?;
            }
        }
        Ok(())
    }
}

impl Session {
    pub(super) fn failed(&self, error: &ReplicationError) -> Stop {
        failed(&self.input, error)
    }

    pub(super) fn run(&mut self, sql: &str) -> Result<PgResult, Stop> {
        self.connection.exec(sql).map_err(|error| failed(&self.input, &error))
    }

    /// NULL is empty.
    pub(super) fn rows<const N: usize>(&mut self, sql: &str) -> Result<Vec<[String; N]>, Stop> {
        let result = self.run(sql)?;
        let row = |row| {
            let mut values = (0..).map(|column| result.get_value(row, column).unwrap_or_default());
            [(); N].map(|()| values.next().unwrap_or_default())
        };
        Ok((0..result.ntuples()).map(row).collect())
    }

    pub(super) fn row<const N: usize>(&mut self, sql: &str) -> Result<Option<[String; N]>, Stop> {
        Ok(self.rows(sql)?.pop())
    }
}
