//! The threads that read a snapshot of a table and then its changes. They keep their connections alive while the job is busy.

use super::Position;
use super::changes::Changes;
use super::database::Database;
use super::pending::Pending;
use super::row::{Change, Layout, Value};
use super::storage::{Storage, leaves};
use super::table::Checked;
use dataflow::encoding::hash;
use pg_walstream::parse_lsn;
use postgres::guard::{self, IS_SYNCHRONOUS, Risks};
use postgres::ledger;
use postgres::quoting::{IS_BLOCKING, evict, literal, quote};
use postgres::session::Session;
use postgres::slot::{Collector, Frame, Link, PROBE_EVERY, SILENT_MILLIS, Slot, ended};
use std::collections::VecDeque;
use std::convert::Infallible;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use worker_base::clock;
use worker_base::record::BATCH_BYTES;
use worker_base::stop::Stop;

use tokio::sync::mpsc::error::TryRecvError;
use tokio::sync::{Notify, mpsc};

/// After this time without a response, the job connects again.
const SILENCE_MILLIS: i64 = 30_000;
const FETCH_ROWS_MAX: usize = 2_000;
const SNAPSHOT: &str = "To take a new snapshot and keep the state, replace the job with another 'slot.name'";

/// Changes, and what holds after them.
#[derive(Default)]
pub(super) struct Message {
    /// Each with the position after it.
    pub(super) changes: VecDeque<(Change, Option<Position>)>,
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
    /// That of the table at the last probe, or at the start of a snapshot.
    pub(super) storage: Option<Storage>,
    pub(super) risks: Risks,
}

struct Shared {
    facts: Mutex<Facts>,
    link: Link,
    started_ms: i64,
}

pub(super) struct Feed {
    receiver: mpsc::Receiver<Result<Message, Stop>>,
    shared: Arc<Shared>,
}

#[derive(Clone)]
struct Reader {
    database: Arc<Database>,
    sender: mpsc::Sender<Result<Message, Stop>>,
    shared: Arc<Shared>,
}

struct Stream<'a>(&'a Reader, Pending);

impl Shared {
    fn facts(&self) -> MutexGuard<'_, Facts> {
        self.facts.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Feed {
    /// Without a position, it begins with a snapshot.
    pub(super) fn start(
        database: Database,
        position: Option<Position>,
        storage: Option<Storage>,
        wake: Arc<Notify>,
    ) -> Result<Self, Stop> {
        let ((sender, receiver), mut link) = (mpsc::channel(2), Link::default());
        link.wake = wake;
        let shared = Arc::new(Shared { facts: Mutex::default(), link, started_ms: clock::now_millis() });
        let reader = Reader { database: Arc::new(database), sender, shared: shared.clone() };
        reader.spawn(move |reader| reader.run(position, storage)).map(|()| Self { receiver, shared })
    }

    pub(super) fn next(&mut self) -> Result<Option<Message>, Stop> {
        match self.receiver.try_recv() {
            Ok(message) => message.map(Some),
            Err(TryRecvError::Empty) if self.silent_millis() > SILENCE_MILLIS => {
                Err(Stop::Retry("PostgreSQL does not respond".to_owned()))
            }
            Err(TryRecvError::Empty) => Ok(None),
            Err(TryRecvError::Disconnected) => Err(ended()),
        }
    }

    fn silent_millis(&self) -> i64 {
        clock::now_millis() - self.facts().end.map_or(self.shared.started_ms, |end| end.millis)
    }

    pub(super) fn outage(&self) -> Option<String> {
        let limit = if self.facts().end.is_some() { SILENT_MILLIS } else { SILENT_MILLIS / 4 };
        (self.silent_millis() > limit)
            .then(|| "PostgreSQL does not respond".to_owned())
            .or_else(|| self.shared.link.outage())
    }

    pub(super) fn is_empty(&self) -> bool {
        self.receiver.is_empty()
    }

    pub(super) fn facts(&self) -> MutexGuard<'_, Facts> {
        self.shared.facts()
    }

    pub(super) fn confirm(&self, lsn: u64) {
        self.shared.link.confirm(lsn);
    }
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
            reader.shared.link.closed.cancel();
            reader.shared.facts().retained_bytes = None;
            let _gone = reader.sender.blocking_send(Err(stop));
            reader.shared.link.wake.notify_one();
        });
        thread.map(drop).map_err(|error| Stop::Retry(error.to_string()))
    }

    /// Changes are lost, or cannot be read.
    fn broken(&self, cause: &str) -> Stop {
        Stop::fail(format!("{}: {cause}. {SNAPSHOT}", self.database.table.topic))
    }

    fn run(&self, mut position: Option<Position>, storage: Option<Storage>) -> Result<Infallible, Stop> {
        let database = &self.database;
        let (mut session, mut probe) = (database.connect_exclusively()?, database.connect()?);
        self.guard(&mut probe)?;
        let (table, publication) =
            (database.check(&mut session)?, std::slice::from_ref(&database.publication));
        if position.is_some_and(|position| position.table_oid != table.oid) {
            return Err(self.broken("the table was dropped and created again"));
        }
        let now = Storage::read(&mut session, &table, database.own_publication())?;
        if storage.map_or(Ok(false), |before| now.needs_snapshot(&before, &table, &mut session))?
            || session.row::<0>(&format!("SELECT WHERE {}", database.is_unpublished(&table)))?.is_some()
        {
            position = None;
        }
        self.shared.facts().storage = Some(now);
        let confirmed = match position {
            Some(position) => {
                session.check_slot(&database.slot, position.at.lsn)?.map_err(|cause| self.broken(&cause))?
            }
            None => {
                session.drop_slots(&database.suffix, publication)?;
                database.publish(&mut session, &table)?;
                database.check_published(&mut session, &table)?;
                let published = Storage::read(&mut session, &table, database.own_publication())?;
                self.shared.facts().storage = Some(published);
                u64::MAX
            }
        };
        let (shape, probed) =
            (self.probe(&mut probe, &table, position.map(|position| position.shape))?, table.clone());
        self.spawn(move |reader| {
            loop {
                clock::sleep(PROBE_EVERY);
                reader.probe(&mut probe, &probed, Some(shape))?;
            }
        })?;
        let start = |lsn| Position { table_oid: table.oid, shape, at: ledger::Position::at(lsn) };
        let position = position.map_or_else(|| self.snapshot(&mut session, &table, start), Ok)?;
        let stream = Stream(
            self,
            Pending::new(Changes::new(position, confirmed, Layout::new(&database.table), table.columns)),
        );
        self.shared.facts().phase = Phase::Streaming;
        let slot = Slot { source: &database.allowed, name: &database.slot, publications: publication };
        Err(slot.read(session, &self.shared.link, stream, &self.sender))
    }

    fn guard(&self, session: &mut Session) -> Result<(), Stop> {
        self.database.own_publication().map_or(Ok(()), |publication| guard::unpublish(session, publication))
    }

    /// Asks for the end of the WAL, and checks that the table is as before. Returns its shape.
    fn probe(&self, session: &mut Session, table: &Checked, before: Option<u64>) -> Result<u64, Stop> {
        self.guard(session)?;
        self.database.require_identity(session, table)?;
        let is_unguarded = !self.database.own_publication().map_or(Ok(true), |_| guard::install(session))?
            && self.database.table.option("ottla.source.guard") != "optional";
        let is_reading = matches!(self.shared.facts().phase, Phase::Snapshot);
        if is_reading && session.row::<0>(&evict(&self.database.suffix, IS_BLOCKING))?.is_some() {
            return Err(Stop::Retry(format!(
                "{}: its snapshot has given way to DDL, and starts over",
                self.database.table.topic
            )));
        }
        let query = format!(
            "SELECT pg_current_wal_flush_lsn(), (SELECT pg_current_wal_lsn() - restart_lsn FROM pg_replication_slots WHERE slot_name = {}), {}, {}, {}, {IS_SYNCHRONOUS}",
            literal(&self.database.slot),
            self.database.is_unpublished(table),
            self.database.is_published(table),
            self.database.shape(table)
        );
        let millis = clock::now_millis();
        let [end, retained, is_unpublished, is_published, shape, is_synchronous] =
            session.row(&query)?.unwrap_or_default();
        if is_unpublished == "t" {
            return Err(self.rewritten());
        }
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
        let (storage, known) = (
            Storage::read(session, table, self.database.own_publication())?,
            self.shared.facts().storage.clone(),
        );
        if storage.needs_snapshot(&known.unwrap_or_default(), table, session)? {
            return Err(self.rewritten());
        }
        let mut facts = self.shared.facts();
        (facts.storage, facts.risks) =
            (Some(storage), Risks { is_synchronous: is_synchronous == "t", is_unguarded });
        facts.retained_bytes = retained.parse().ok();
        self.shared.link.note_end(&end);
        facts.end = parse_lsn(&end).ok().map(|lsn| End { millis, lsn });
        Ok(hash(&shape))
    }

    fn rewritten(&self) -> Stop {
        Stop::Retry(format!(
            "{}: DDL has changed its rows or partitions, so the job takes a new snapshot",
            self.database.table.topic
        ))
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
        let lsn = session.create_slot(&self.database.slot, true)?;
        self.shared.facts().phase = Phase::Snapshot;
        session.run(&format!("DECLARE snapshot NO SCROLL CURSOR FOR {select}"))?;
        // A table that was rewritten before this lock looks empty to the snapshot.
        let rewritten = format!(
            "SELECT FROM {} AND relfilenode IS DISTINCT FROM pg_relation_filenode(c.oid)",
            leaves(table.oid)
        );
        if session.row::<0>(&rewritten)?.is_some() {
            return Err(self.rewritten());
        }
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
            self.send(Message {
                changes: changes.into_iter().map(|change| (change, None)).collect(),
                ..Message::default()
            })?;
        }
        session.run("COMMIT")?;
        let position = at(lsn);
        let obsolete = Some(Obsolete::BeforeSnapshot);
        self.send(Message { position: Some(position), obsolete, ..Message::default() }).map(|()| position)
    }

    fn send(&self, message: Message) -> Result<(), Stop> {
        self.sender
            .blocking_send(Ok(message))
            .map(|()| self.shared.link.wake.notify_one())
            .map_err(|_| ended())
    }
}

impl Collector for Stream<'_> {
    type Message = Message;

    fn add(&mut self, frame: Frame) -> Result<(), Stop> {
        self.1.add(frame).map_err(|cause| self.0.broken(&cause))
    }

    fn is_full(&self) -> bool {
        self.1.is_full()
    }

    fn is_due(&mut self) -> bool {
        self.1.check(self.0.shared.facts().end);
        self.1.is_due()
    }

    fn take(&mut self) -> Message {
        self.1.take()
    }

    fn unreadable(&self, cause: &str) -> Stop {
        self.0.broken(cause)
    }

    fn may_confirm(&self) -> bool {
        !self.1.is_replaying()
    }
}
