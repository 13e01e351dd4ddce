//! Blocking connections, replication slots, and the stream of a slot's changes.

use super::quoting::{
    COMMIT_LOCALLY, SESSION, SETTINGS, evict, literal, lock_key, quote, without_transaction_timeout,
};
use super::server::{Allowed, Server};
use crate::clock;
use crate::connector::authorities;
use crate::stop::Stop;
use bytes::Bytes;
use pg_walstream::{
    CancellationToken, INVALID_XLOG_REC_PTR, PgReplicationConnection, PgResult, ReplicationError,
    parse_keepalive_message, parse_lsn,
};
use std::convert::Infallible;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering::Relaxed};
use std::time::Duration;
use tokio::runtime::Runtime;
use tokio::sync::mpsc;
use tokio::time::{MissedTickBehavior, interval};

pub(crate) const RESTORED: &str =
    "PostgreSQL lacks changes that the job has read, as after a restore from a backup";
/// A change with invalid UTF-8 would fail each time.
pub(crate) const INVALID_TEXT: &str = "SQLSTATE 22021";
/// How often the server is asked for the end of its WAL, and told what is committed.
pub(crate) const PROBE_EVERY: Duration = Duration::from_secs(1);
/// How often a position is committed that only the changes of other tables have moved.
pub(crate) const IDLE_EVERY: Duration = Duration::from_secs(10);
/// After this time without a response a job is waiting, and after the second it connects again.
pub(crate) const SILENT_MILLIS: i64 = 10_000;
const DEAD_MILLIS: i64 = 180_000;
/// The flushed WAL of an idle server can end within a record for 15 seconds.
const STALLED_MILLIS: i64 = 20_000;
/// PostgreSQL takes a moment to notice that a worker has ended.
const LOCK_ATTEMPTS: usize = 100;
const LOCK_PAUSE: Duration = Duration::from_millis(50);
/// The server sends each change by itself. After this pause, one read gets many.
const LINGER: Duration = Duration::from_millis(2);
/// The bytes before the message in a frame of WAL data: its type, two LSNs and a time.
const WAL_HEADER_BYTES: usize = 25;

/// One connection.
pub(crate) struct Session {
    connection: PgReplicationConnection,
    /// With a runtime of this kind the library reads on demand. Otherwise it buffers 16 messages of any size.
    runtime: Runtime,
    /// What errors begin with.
    subject: String,
}

pub(crate) enum Frame {
    /// A message of pgoutput.
    Message(Bytes),
    /// The server has decoded up to an LSN. It awaits a confirmation before it shuts down.
    Keepalive { lsn: u64, is_awaited: bool },
}

/// Collects frames into the messages for a job.
pub(crate) trait Collector {
    type Message;

    fn add(&mut self, frame: Frame) -> Result<(), Stop>;
    fn is_full(&self) -> bool;
    fn is_due(&mut self) -> bool;
    fn take(&mut self) -> Self::Message;

    fn may_confirm(&self) -> bool {
        true
    }
}

/// What a stream shares with other threads.
#[derive(Default)]
pub(crate) struct Link {
    confirmed: AtomicU64,
    /// When the stream last had a frame, or no room for one. 0 before it has begun.
    active_ms: AtomicI64,
    /// The end of the flushed WAL at the last probe.
    end: AtomicU64,
    /// When the stream last advanced, was at that end, or had no room.
    advanced_ms: AtomicI64,
    /// Ends the stream. A server does not shut down while it has sent changes that are not confirmed.
    pub(crate) closed: CancellationToken,
    /// Notified after each message.
    pub(crate) wake: std::sync::Arc<tokio::sync::Notify>,
}

/// PostgreSQL counts microseconds from 2000.
pub(crate) const fn millis(timestamp: i64) -> i64 {
    timestamp / 1_000 + 946_684_800_000
}

/// An option of a publication, after a comma. From version 18 on, PostgreSQL rejects updates of a table with
/// `REPLICA IDENTITY FULL` unless its generated columns are published.
pub(crate) fn generated_columns(session: &Session) -> &'static str {
    if session.connection.server_version() >= 180_000 { ", publish_generated_columns = stored" } else { "" }
}

/// The figures of an earlier probe would show no lag while the server is frozen.
pub(crate) fn is_recent(probed_ms: Option<i64>) -> bool {
    probed_ms.is_some_and(|at| clock::now_millis() - at < SILENT_MILLIS)
}

pub(crate) fn ended() -> Stop {
    Stop::Retry("the reader of PostgreSQL has ended".to_owned())
}

/// Anything that PostgreSQL rejects can be repaired there, so the job waits.
fn failed(subject: &str, error: &ReplicationError) -> Stop {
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

impl Link {
    /// Lets the server remove the WAL before an LSN.
    pub(crate) fn confirm(&self, lsn: u64) {
        self.confirmed.store(lsn, Relaxed);
    }

    /// Takes the result of `pg_current_wal_flush_lsn`.
    pub(crate) fn note_end(&self, lsn: &str) {
        self.end.store(parse_lsn(lsn).unwrap_or_default(), Relaxed);
    }

    pub(crate) fn outage(&self) -> Option<String> {
        let seconds_beyond = |at: &AtomicI64, limit| {
            let millis = clock::now_millis() - Some(at.load(Relaxed)).filter(|at| *at > 0)?;
            (millis > limit).then_some(millis / 1_000)
        };
        if let Some(seconds) = seconds_beyond(&self.active_ms, SILENT_MILLIS) {
            return Some(format!("its WAL sender has not responded for {seconds} s"));
        }
        seconds_beyond(&self.advanced_ms, STALLED_MILLIS).map(|seconds| {
            format!(
                "its WAL sender has not advanced for {seconds} s: a standby in synchronized_standby_slots may be down, \
                 or it decodes a large transaction. See its wait_event in pg_stat_activity"
            )
        })
    }
}

impl Session {
    /// The library resolves names itself, so it gets an address unless the name is allowed.
    pub(crate) fn open(
        Allowed { server, targets }: &Allowed,
        subject: &str,
        is_replication: bool,
    ) -> Result<Self, Stop> {
        let Server { host, port, database, user, password, has_tls, ca_file } = server.clone();
        let addresses = targets.addresses(&host, port)?;
        let address = addresses.first().filter(|_| !targets.names(&host, port));
        // The library would read a device or a pipe too.
        ca_file.as_deref().map(authorities::in_file).transpose().map_err(Stop::Retry)?;
        let roots = ca_file.map(Into::into).or_else(|| openssl_probe::probe().cert_file).filter(|_| has_tls);
        let settings = [
            ("host", Some(address.map_or(host, |address| address.ip().to_string()))),
            ("user", Some(user)),
            ("password", Some(password)),
            ("dbname", Some(database)),
            ("sslmode", Some(if has_tls { "verify-full" } else { "disable" }.to_owned())),
            ("sslrootcert", roots.map(|file| file.display().to_string())),
            ("replication", is_replication.then(|| "database".to_owned())),
        ];
        let setting =
            |(key, value): (&str, Option<String>)| Some(format!("{key}='{}' ", value?.replace('\'', "''")));
        let text = format!(
            "{}port={port} connect_timeout=10 keepalives_idle=30 tcp_user_timeout=60000",
            settings.into_iter().filter_map(setting).collect::<String>()
        );
        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build();
        let runtime = runtime.map_err(|error| Stop::Retry(error.to_string()))?;
        let connection = runtime
            .block_on(async { PgReplicationConnection::connect(&text) })
            .map_err(|error| failed(subject, &error))?;
        let mut session = Self { connection, runtime, subject: subject.to_owned() };
        session.run(&format!(
            "{SESSION}; {SETTINGS}; {COMMIT_LOCALLY}; {}; SET application_name = 'ottla-sql'",
            without_transaction_timeout(false)
        ))?;
        Ok(session)
    }

    /// A replication connection that has taken the place of any other with this lock.
    pub(crate) fn exclusive(allowed: &Allowed, subject: &str, lock: &str) -> Result<Self, Stop> {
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

    pub(crate) fn run(&mut self, sql: &str) -> Result<PgResult, Stop> {
        self.connection.exec(sql).map_err(|error| failed(&self.subject, &error))
    }

    /// NULL is empty.
    pub(crate) fn rows<const N: usize>(&mut self, sql: &str) -> Result<Vec<[String; N]>, Stop> {
        let result = self.run(sql)?;
        let row = |row| {
            let mut values = (0..).map(|column| result.get_value(row, column).unwrap_or_default());
            [(); N].map(|()| values.next().unwrap_or_default())
        };
        Ok((0..result.ntuples()).map(row).collect())
    }

    pub(crate) fn row<const N: usize>(&mut self, sql: &str) -> Result<Option<[String; N]>, Stop> {
        Ok(self.rows(sql)?.pop())
    }

    /// Returns the LSN at which its changes begin. From PostgreSQL 17 on, standbys can synchronize it.
    pub(crate) fn create_slot(&mut self, slot: &str, uses_snapshot: bool) -> Result<u64, Stop> {
        let options = match (self.connection.server_version() >= 170_000, uses_snapshot) {
            (true, true) => "(SNAPSHOT 'use', FAILOVER)",
            (true, false) => "(SNAPSHOT 'nothing', FAILOVER)",
            (false, true) => "USE_SNAPSHOT",
            (false, false) => "NOEXPORT_SNAPSHOT",
        };
        self.create(&format!("{} LOGICAL pgoutput {options}", quote(slot))).map(|(lsn, _)| lsn)
    }

    /// The LSN and the name of a snapshot, which other sessions can import until this one ends.
    pub(crate) fn export_snapshot(&mut self, job_slot: &str) -> Result<(u64, String), Stop> {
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
    pub(crate) fn check_slot(&mut self, slot: &str, position: u64) -> Result<Result<u64, String>, Stop> {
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
    pub(crate) fn drop_slots(&mut self, id: &str, kept: &[String]) -> Result<(), Stop> {
        self.end_abandoned_snapshots(id)?;
        for [slot] in self.rows(&format!(
            "SELECT slot_name FROM pg_replication_slots WHERE strpos(slot_name, {}) > 0 AND NOT temporary",
            literal(id)
        ))? {
            self.run(&format!("DROP_REPLICATION_SLOT {} WAIT", quote(&slot)))?;
        }
        self.drop_publications(id, kept)
    }

    pub(crate) fn drop_publications(&mut self, id: &str, kept: &[String]) -> Result<(), Stop> {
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

    /// Passes on the changes of a slot, and keeps the connection alive while the job is busy.
    pub(crate) fn stream<C: Collector>(
        &mut self,
        slot: &str,
        publications: &[String],
        link: &Link,
        mut next: C,
        sender: &mpsc::Sender<Result<C::Message, Stop>>,
    ) -> Result<Infallible, Stop> {
        let (Self { connection, runtime, subject }, names) = (self, super::quoting::quote_all(publications));
        let (failed, note_activity) =
            (|error| failed(subject, &error), || link.active_ms.store(clock::now_millis(), Relaxed));
        note_activity();
        connection
            .start_replication(
                slot,
                INVALID_XLOG_REC_PTR,
                &[("proto_version", "1"), ("publication_names", &names)],
            )
            .map_err(failed)?;
        runtime.block_on(async {
            let (mut ticks, never, mut has_frames) = (interval(PROBE_EVERY), CancellationToken::new(), false);
            let (mut decoded, mut has_advanced) = (0, true);
            ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
            loop {
                let (is_due, is_full) = (next.is_due(), next.is_full());
                tokio::select! {
                    biased;
                    _ = ticks.tick() => {
                        if std::mem::take(&mut has_frames) || is_full {
                            note_activity();
                        }
                        if std::mem::take(&mut has_advanced) || is_full || decoded >= link.end.load(Relaxed) {
                            link.advanced_ms.store(clock::now_millis(), Relaxed);
                        }
                        if link.closed.is_cancelled() || clock::now_millis() - link.active_ms.load(Relaxed) > DEAD_MILLIS {
                            return Err(Stop::Retry(format!("{subject}: PostgreSQL is shutting down, or does not respond")));
                        }
                        // What is only received is not reported, because the server may take that for flushed.
                        let lsn = if next.may_confirm() { link.confirmed.load(Relaxed) } else { INVALID_XLOG_REC_PTR };
                        connection.send_standby_status_update(lsn, lsn, lsn, true).await.map_err(failed)?;
                    }
                    frame = connection.get_copy_data_async(&never), if !is_full => {
                        has_frames = true;
                        let frame = frame.and_then(Frame::parse).map_err(failed)?;
                        has_advanced |= match frame {
                            Frame::Message(_) => true,
                            Frame::Keepalive { lsn, .. } => std::mem::replace(&mut decoded, lsn) != lsn,
                        };
                        next.add(frame)?;
                    }
                    permit = sender.reserve(), if is_due => {
                        permit.map_err(|_| ended())?.send(Ok(next.take()));
                        link.wake.notify_one();
                        if !is_full {
                            clock::sleep(LINGER);
                        }
                    }
                    () = sender.closed() => return Err(ended()),
                }
            }
        })
    }
}

impl Frame {
    fn parse(mut frame: Bytes) -> Result<Self, ReplicationError> {
        if frame.first() == Some(&b'k') {
            return parse_keepalive_message(&frame)
                .map(|it| Self::Keepalive { lsn: it.wal_end, is_awaited: it.reply_requested });
        }
        Ok(Self::Message(frame.split_off(WAL_HEADER_BYTES.min(frame.len()))))
    }
}
