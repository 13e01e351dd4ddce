//! The threads that read a snapshot of a table and then its changes. They keep their connections alive while the job is busy.

use super::Position;
use super::changes::{Changes, RESTORED};
use super::database::{Database, Session};
use super::pending::Pending;
use super::row::{Change, Layout, Value};
use super::table::Checked;
use crate::clock;
use crate::connector::postgres::quoting::{literal, quote};
use crate::record::BATCH_BYTES;
use crate::stop::Stop;
use dataflow::encoding::hash;
use pg_walstream::{CancellationToken, INVALID_XLOG_REC_PTR, parse_lsn};
use std::convert::Infallible;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::sync::mpsc::error::TryRecvError;
use tokio::sync::{Notify, mpsc};
use tokio::time::{MissedTickBehavior, interval};

/// How often the server is asked for the end of its WAL, and told what is committed.
const PROBE_EVERY: Duration = Duration::from_secs(1);
/// After this time without a response, the job connects again.
const SILENCE_MILLIS: i64 = 30_000;
/// A change with invalid UTF-8 would fail each time.
const INVALID_TEXT: &str = "SQLSTATE 22021";
const FETCH_ROWS_MAX: usize = 2_000;
const SNAPSHOT: &str = "To take a new snapshot and keep the state, replace the job with another 'slot.name'";

/// Changes, and what holds after them.
#[derive(Default)]
pub(super) struct Message {
    pub(super) changes: Vec<Change>,
    /// `None` within a snapshot.
    pub(super) position: Option<Position>,
    pub(super) obsolete: Option<Obsolete>,
    /// All changes before this time are read.
    pub(super) complete_ms: Option<i64>,
}

/// The rows that no longer exist.
#[derive(Clone, Copy)]
pub(super) enum Obsolete {
    BeforeSnapshot,
    All,
}

/// The end of the WAL at a time.
#[derive(Clone, Copy)]
pub(super) struct End {
    pub(super) millis: i64,
    pub(super) lsn: u64,
}

#[derive(Clone, Copy, Default)]
pub(super) enum Phase {
    #[default]
    Connecting,
    CreatingSlot,
    Snapshot,
    Streaming,
}

/// What the thread and the job tell each other.
#[derive(Default)]
pub(super) struct Facts {
    pub(super) phase: Phase,
    pub(super) retained_bytes: Option<u64>,
    pub(super) end: Option<End>,
    committed_lsn: u64,
}

#[derive(Default)]
struct Shared(Mutex<Facts>);

pub(super) struct Feed {
    receiver: mpsc::Receiver<Result<Message, Stop>>,
    shared: Arc<Shared>,
}

#[derive(Clone)]
struct Reader {
    database: Arc<Database>,
    sender: mpsc::Sender<Result<Message, Stop>>,
    shared: Arc<Shared>,
    wake: Arc<Notify>,
}

impl Shared {
    fn facts(&self) -> MutexGuard<'_, Facts> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Feed {
    /// Without a position, it begins with a snapshot.
    pub(super) fn start(
        database: Database,
        position: Option<Position>,
        wake: Arc<Notify>,
    ) -> Result<Self, Stop> {
        let ((sender, receiver), shared) = (mpsc::channel(2), Arc::<Shared>::default());
        let reader = Reader { database: Arc::new(database), sender, shared: shared.clone(), wake };
        reader.spawn(move |reader| reader.run(position)).map(|()| Self { receiver, shared })
    }

    pub(super) fn next(&mut self) -> Result<Option<Message>, Stop> {
        match self.receiver.try_recv() {
            Ok(message) => message.map(Some),
            Err(TryRecvError::Empty) => match self.facts().end {
                Some(end) if clock::now_millis() - end.millis > SILENCE_MILLIS => {
                    Err(Stop::Retry("PostgreSQL does not respond".to_owned()))
                }
                Some(_) | None => Ok(None),
            },
            Err(TryRecvError::Disconnected) => Err(ended()),
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.receiver.is_empty()
    }

    pub(super) fn facts(&self) -> MutexGuard<'_, Facts> {
        self.shared.facts()
    }

    pub(super) fn confirm(&self, lsn: u64) {
        self.facts().committed_lsn = lsn;
    }
}

fn ended() -> Stop {
    Stop::Retry("the reader of PostgreSQL has ended".to_owned())
}

impl Reader {
    /// Runs something in a thread until it fails, which stops the job.
    fn spawn(
        &self,
        work: impl FnOnce(&Self) -> Result<Infallible, Stop> + Send + 'static,
    ) -> Result<(), Stop> {
        let reader = self.clone();
        let thread = std::thread::Builder::new().name("capture".to_owned()).spawn(move || {
            let Err(stop) = work(&reader);
            let _gone = reader.sender.blocking_send(Err(stop));
            reader.wake.notify_one();
        });
        thread.map(drop).map_err(|error| Stop::Retry(error.to_string()))
    }

    /// Changes are lost, or cannot be read.
    fn broken(&self, cause: &str) -> Stop {
        Stop::fail(format!("{}: {cause}. {SNAPSHOT}", self.database.table.topic))
    }

    fn run(&self, position: Option<Position>) -> Result<Infallible, Stop> {
        let database = &self.database;
        let (mut session, mut probe) = (database.connect_exclusively()?, database.connect()?);
        let table = database.check(&mut session)?;
        let confirmed = match position {
            Some(position) => self.check_slot(&mut session, &table, position)?,
            None => {
                database.drop_slots(&mut session, Some(&database.publication))?;
                database.publish(&mut session, &table)?;
                database.check_published(&mut session, &table)?;
                u64::MAX
            }
        };
        let facts = format!(
            "SELECT pg_current_wal_flush_lsn(), (SELECT pg_current_wal_lsn() - restart_lsn FROM pg_replication_slots WHERE slot_name = {}), {}, {}",
            literal(&database.slot),
            database.is_published(&table),
            database.shape(&table)
        );
        let shape = self.probe(&mut probe, &facts, position.map(|position| position.shape))?;
        self.spawn(move |reader| {
            loop {
                clock::sleep(PROBE_EVERY);
                reader.probe(&mut probe, &facts, Some(shape))?;
            }
        })?;
        let start = |lsn| Position { table_oid: table.oid, shape, lsn, partial: None, last: None };
        let position = position.map_or_else(|| self.snapshot(&mut session, &table, start), Ok)?;
        let changes = Changes::new(position, confirmed, Layout::new(&database.table), table.columns);
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        runtime.map_err(|error| Stop::Retry(error.to_string()))?.block_on(self.stream(&mut session, changes))
    }

    /// Checks that the slot has all changes from the position on, and returns where its own begin.
    fn check_slot(&self, session: &mut Session, table: &Checked, position: Position) -> Result<u64, Stop> {
        let slot = &self.database.slot;
        let sql = format!(
            "SELECT confirmed_flush_lsn, wal_status, pg_current_wal_flush_lsn() FROM pg_replication_slots WHERE slot_name = {}",
            literal(slot)
        );
        let cause = match session.row(&sql)? {
            _ if table.oid != position.table_oid => "the table was dropped and created again".to_owned(),
            None => format!("its replication slot {slot} is gone, so changes are lost"),
            Some([_, status, _]) if status == "lost" => {
                format!("PostgreSQL has removed WAL that the slot {slot} needs (max_slot_wal_keep_size)")
            }
            Some([_, _, end]) if parse_lsn(&end).is_ok_and(|end| end < position.lsn) => RESTORED.to_owned(),
            Some([confirmed, ..]) => match parse_lsn(&confirmed) {
                Ok(lsn) if lsn <= position.lsn => return Ok(lsn),
                Ok(_) | Err(_) => format!("another client has consumed changes from the slot {slot}"),
            },
        };
        Err(self.broken(&cause))
    }

    /// Asks for the end of the WAL, and checks that the table is as before. Returns its shape.
    fn probe(&self, session: &mut Session, query: &str, before: Option<u64>) -> Result<u64, Stop> {
        let millis = clock::now_millis();
        let [end, retained, is_published, shape] = session.row(query)?.unwrap_or_default();
        if is_published != "t" {
            let name = &self.database.publication;
            return Err(self.broken(&format!(
                "the table was dropped, or the publication {name} has stopped publishing its changes"
            )));
        }
        if before.is_some_and(|before| before != hash(&shape)) {
            return Err(self.broken(
                "the table or a declared column was renamed or replaced, a table inherits from it, or its publication was altered",
            ));
        }
        let mut facts = self.shared.facts();
        facts.retained_bytes = retained.parse().ok();
        facts.end = parse_lsn(&end).ok().map(|lsn| End { millis, lsn });
        Ok(hash(&shape))
    }

    /// Creates the slot, and reads the rows as they are where its changes begin.
    fn snapshot(
        &self,
        session: &mut Session,
        table: &Checked,
        at: impl FnOnce(u64) -> Position,
    ) -> Result<Position, Stop> {
        let columns: Vec<_> = table.columns.iter().map(|column| quote(column)).collect();
        let select = format!("SELECT {} FROM {}", columns.join(", "), table.relation);
        // Without the permission to read, no slot is left behind.
        session.run(&format!("{select} LIMIT 0"))?;
        self.shared.facts().phase = Phase::CreatingSlot;
        session.run("BEGIN READ ONLY ISOLATION LEVEL REPEATABLE READ")?;
        let create =
            format!("CREATE_REPLICATION_SLOT {} LOGICAL pgoutput USE_SNAPSHOT", quote(&self.database.slot));
        let [_, start] = session.row(&create)?.unwrap_or_default();
        let lsn = parse_lsn(&start).map_err(|error| session.failed(&error))?;
        self.shared.facts().phase = Phase::Snapshot;
        session.run(&format!("DECLARE snapshot NO SCROLL CURSOR FOR {select}"))?;
        let (layout, millis, mut count) = (Layout::new(&self.database.table), clock::now_millis(), 1);
        loop {
            let rows = session.run(&format!("FETCH {count} FROM snapshot"))?;
            let change = |row| {
                let values = (0..rows.nfields())
                    .map(|column| rows.get_bytes(row, column).map_or(Value::Null, Value::Text));
                layout.row(&values.collect::<Vec<_>>(), millis)
            };
            let changes: Vec<Change> = (0..rows.ntuples()).map(change).collect();
            if changes.is_empty() {
                break;
            }
            let fitting = BATCH_BYTES * changes.len() / changes.iter().map(Change::size).sum::<usize>();
            count = fitting.clamp(1, (count * 4).min(FETCH_ROWS_MAX));
            self.send(Message { changes, ..Message::default() })?;
        }
        session.run("COMMIT")?;
        let position = at(lsn);
        let obsolete = Some(Obsolete::BeforeSnapshot);
        self.send(Message { position: Some(position), obsolete, ..Message::default() }).map(|()| position)
    }

    fn send(&self, message: Message) -> Result<(), Stop> {
        self.sender.blocking_send(Ok(message)).map(|()| self.wake.notify_one()).map_err(|_| ended())
    }

    async fn stream(&self, session: &mut Session, changes: Changes) -> Result<Infallible, Stop> {
        let publication = quote(&self.database.publication);
        let options = [("proto_version", "1"), ("publication_names", &publication)];
        let started =
            session.connection.start_replication(&self.database.slot, INVALID_XLOG_REC_PTR, &options);
        started.map_err(|error| session.failed(&error))?;
        self.shared.facts().phase = Phase::Streaming;
        let (mut next, never, mut ticks) =
            (Pending::new(changes), CancellationToken::new(), interval(PROBE_EVERY));
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            next.check(self.shared.facts().end);
            tokio::select! {
                biased;
                _ = ticks.tick() => {
                    // What is only received is not reported, because the server may take that for flushed.
                    let lsn = if next.is_replaying() { INVALID_XLOG_REC_PTR } else { self.shared.facts().committed_lsn };
                    let sent = session.connection.send_standby_status_update(lsn, lsn, lsn, true).await;
                    sent.map_err(|error| session.failed(&error))?;
                }
                frame = session.connection.get_copy_data_async(&never), if !next.is_full() => {
                    let frame = frame.map_err(|error| match session.failed(&error) {
                        Stop::Retry(cause) if cause.contains(INVALID_TEXT) => Stop::fail(format!("{cause}. {SNAPSHOT}")),
                        stop @ (Stop::Retry(_) | Stop::Fail(_)) => stop,
                    })?;
                    next.add(&frame).map_err(|cause| self.broken(&cause))?;
                }
                permit = self.sender.reserve(), if next.is_due() => {
                    permit.map_err(|_| ended())?.send(Ok(next.take()));
                    self.wake.notify_one();
                }
            }
        }
    }
}
