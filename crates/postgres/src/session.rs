//! Blocking connections, and the creation and removal of replication slots.

use super::quoting::{
    COMMIT_LOCALLY, SESSION, SETTINGS, evict, literal, lock_key, quote, without_transaction_timeout,
};
use crate::relay;
use crate::server::{Allowed, Server};
use pg_walstream::{PgReplicationConnection, PgResult, ReplicationError, parse_lsn};
use std::time::Duration;
use tokio::runtime::Runtime;
use worker_base::clock;
use worker_base::stop::Stop;

pub(crate) const RESTORED: &str =
    "PostgreSQL lacks changes that the job has read, as after a restore from a backup";
/// PostgreSQL takes a moment to notice that a worker has ended.
const LOCK_ATTEMPTS: usize = 100;
const LOCK_PAUSE: Duration = Duration::from_millis(50);
/// One connection.
pub struct Session {
    pub(crate) connection: PgReplicationConnection,
    /// With a runtime of this kind the library reads on demand. Otherwise it buffers 16 messages of any size.
    pub(crate) runtime: Runtime,
    /// What errors begin with.
    pub(crate) subject: String,
}

/// An option of a publication, after a comma. From version 18 on, PostgreSQL rejects updates of a table with
/// `REPLICA IDENTITY FULL` unless its generated columns are published.
pub fn generated_columns(session: &Session) -> &'static str {
    if session.connection.server_version() >= 180_000 { ", publish_generated_columns = stored" } else { "" }
}

/// Anything that PostgreSQL rejects can be repaired there, so the job waits.
pub(crate) fn failed(subject: &str, error: &ReplicationError) -> Stop {
    let text = error.to_string();
    // The library's prefixes say nothing about the cause.
    let cause = ["Query execution failed: ", "COPY mode: ", "] ", ": "]
        .iter()
        .find_map(|prefix| Some(text.split_once(prefix)?.1))
        .unwrap_or(&text);
    let lines: Vec<_> = cause
        .trim_start_matches("Authentication failed: ")
        .lines()
        .filter(|line| !line.starts_with("ROUTINE:"))
        .collect();
    let is_pooler = cause.contains("unsupported startup parameter: replication");
    let remedy = if is_pooler { ". This is a pooler: give the address of PostgreSQL itself" } else { "" };
    Stop::Retry(format!("{subject}: {}{remedy}", lines.join(" ")))
}

impl Session {
    /// Connects to a server. Its errors begin with `subject`.
    pub fn open(allowed: &Allowed, subject: &str, is_replication: bool) -> Result<Self, Stop> {
        let Server { host, port, database, user, password, ssl } = &allowed.server;
        let addresses = allowed.targets.addresses(host, *port)?;
        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build();
        let runtime = runtime.map_err(|error| Stop::Retry(error.to_string()))?;
        let connect = async |negotiation| {
            let address = relay::open(host, &addresses, ssl, negotiation).await;
            let address = address.map_err(|cause| Stop::Retry(format!("{subject}: {cause}")))?;
            let settings = [("user", user), ("password", password), ("dbname", database)];
            let text = format!(
                "{}host={} port={} {}sslmode=disable connect_timeout=10 keepalives_idle=30 tcp_user_timeout=60000",
                String::from_iter(
                    settings.map(|(key, value)| format!("{key}='{}' ", value.replace('\'', "''")))
                ),
                if address.is_ipv6() { format!("[{}]", address.ip()) } else { address.ip().to_string() },
                address.port(),
                if is_replication { "replication=database " } else { "" },
            );
            PgReplicationConnection::connect(&text).map_err(|error| failed(subject, &error))
        };
        let connection = runtime.block_on(ssl.negotiate(connect))?;
        let mut session = Self { connection, runtime, subject: subject.to_owned() };
        session.run(&format!(
            "{SESSION}; {SETTINGS}; {COMMIT_LOCALLY}; {}; SET application_name = 'ottla-sql'",
            without_transaction_timeout(false)
        ))?;
        Ok(session)
    }

    /// A replication connection that has taken the place of any other with this lock.
    pub fn exclusive(allowed: &Allowed, subject: &str, lock: &str) -> Result<Self, Stop> {
        let mut session = Self::open(allowed, subject, true)?;
        for attempt in 0..LOCK_ATTEMPTS {
            if session
                .row(&format!("SELECT pg_try_advisory_lock({})", lock_key(lock)))?
                .is_some_and(|[is]| is == "t")
            {
                return Ok(session);
            }
            if attempt == LOCK_ATTEMPTS / 10 {
                session.run(&evict(lock, "true"))?;
            }
            clock::sleep(LOCK_PAUSE);
        }
        Err(Stop::Retry(format!(
            "{subject}: the previous worker of the job is still connected, or its WAL sender does not respond"
        )))
    }

    /// Runs some statements, and returns the result of the last.
    pub fn run(&mut self, sql: &str) -> Result<PgResult, Stop> {
        self.connection.exec(sql).map_err(|error| failed(&self.subject, &error))
    }

    /// NULL is empty.
    pub fn rows<const N: usize>(&mut self, sql: &str) -> Result<Vec<[String; N]>, Stop> {
        let result = self.run(sql)?;
        let row = |row| {
            let mut values = (0..).map(|column| result.get_value(row, column).unwrap_or_default());
            [(); N].map(|()| values.next().unwrap_or_default())
        };
        Ok((0..result.ntuples()).map(row).collect())
    }

    /// The last of those rows.
    pub fn row<const N: usize>(&mut self, sql: &str) -> Result<Option<[String; N]>, Stop> {
        Ok(self.rows(sql)?.pop())
    }

    /// Returns the LSN at which its changes begin. From PostgreSQL 17 on, standbys can synchronize it.
    pub fn create_slot(&mut self, slot: &str, uses_snapshot: bool) -> Result<u64, Stop> {
        let options = match (self.connection.server_version() >= 170_000, uses_snapshot) {
            (true, true) => "(SNAPSHOT 'use', FAILOVER)",
            (true, false) => "(SNAPSHOT 'nothing', FAILOVER)",
            (false, true) => "USE_SNAPSHOT",
            (false, false) => "NOEXPORT_SNAPSHOT",
        };
        self.create(&format!("{} LOGICAL pgoutput {options}", quote(slot))).map(|(lsn, _)| lsn)
    }

    /// The LSN and the name of a snapshot, which other sessions can import until this one ends.
    pub fn export_snapshot(&mut self, job_slot: &str) -> Result<(u64, String), Stop> {
        self.end_abandoned_snapshots(job_slot)?;
        let slot = format!("{job_slot}_{}", clock::now_millis());
        self.create(&format!("{} TEMPORARY LOGICAL pgoutput EXPORT_SNAPSHOT", quote(&slot)))
    }

    /// While the creation of a slot waits for open transactions, the server does not notice that its worker has ended.
    fn end_abandoned_snapshots(&mut self, id: &str) -> Result<(), Stop> {
        self.run(&format!(
            "SELECT pg_terminate_backend(pid) FROM pg_replication_slots JOIN pg_stat_activity ON pid = active_pid
             WHERE temporary AND confirmed_flush_lsn IS NULL AND strpos(slot_name, {}) > 0 AND usename = session_user",
            literal(id)
        ))
        .map(drop)
    }

    fn create(&mut self, arguments: &str) -> Result<(u64, String), Stop> {
        let [_, start, snapshot] =
            self.row(&format!("CREATE_REPLICATION_SLOT {arguments}"))?.unwrap_or_default();
        Ok((parse_lsn(&start).map_err(|error| failed(&self.subject, &error))?, snapshot))
    }

    /// Where the changes of a slot begin, or why it lacks some from a position on.
    pub fn check_slot(&mut self, slot: &str, position: u64) -> Result<Result<u64, String>, Stop> {
        let sql = format!(
            "SELECT confirmed_flush_lsn, coalesce(to_jsonb(s) ->> 'invalidation_reason', wal_status), pg_current_wal_flush_lsn()
             FROM pg_replication_slots s WHERE slot_name = {}",
            literal(slot)
        );
        Ok(match self.row(&sql)? {
            None => Err(format!("its replication slot {slot} is gone, so changes are lost")),
            Some([_, status, _]) if status == "lost" || status == "wal_removed" => Err(format!("PostgreSQL has removed WAL that the slot {slot} needs (max_slot_wal_keep_size)")),
            Some([_, status, _]) if status == "idle_timeout" => Err(format!("PostgreSQL has invalidated the unused slot {slot} (idle_replication_slot_timeout)")),
            Some([_, reason, _]) if !["", "reserved", "extended", "unreserved"].contains(&&*reason) => Err(format!("PostgreSQL has invalidated the slot {slot} ({reason})")),
            Some([_, _, end]) if parse_lsn(&end).is_ok_and(|end| end < position) => Err(RESTORED.to_owned()),
            Some([confirmed, ..]) => parse_lsn(&confirmed).ok().filter(|lsn| *lsn <= position)
                .ok_or_else(|| format!("another client has consumed changes from the slot {slot}, or the job's position is outdated, as after a restore from a backup or a return to an earlier target")),
        })
    }

    /// Drops the lasting slots whose names have an id, and such publications except some.
    pub fn drop_slots(&mut self, id: &str, kept: &[String]) -> Result<(), Stop> {
        self.end_abandoned_snapshots(id)?;
        for [slot] in self.rows(&format!(
            "SELECT slot_name FROM pg_replication_slots WHERE strpos(slot_name, {}) > 0 AND NOT temporary",
            literal(id)
        ))? {
            self.run(&format!("DROP_REPLICATION_SLOT {} WAIT", quote(&slot)))?;
        }
        self.drop_publications(id, kept)
    }

    /// Drops the publications whose names have an id, except some.
    pub fn drop_publications(&mut self, id: &str, kept: &[String]) -> Result<(), Stop> {
        let id = literal(id);
        for [publication] in
            self.rows(&format!("SELECT pubname FROM pg_publication WHERE strpos(pubname, {id}) > 0"))?
        {
            if !kept.contains(&publication) {
                self.run(&format!("DROP PUBLICATION {}", quote(&publication)))?;
            }
        }
        Ok(())
    }
}
