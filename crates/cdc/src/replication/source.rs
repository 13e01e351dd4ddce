//! Queries of the source: its catalog, its publications, and snapshots of its tables.

use super::catalog::{self, FINGERPRINT};
use super::context::Context;
use super::database::{Database, settings};
use super::feed;
use super::halt::Halt;
use super::shape::{Catalog, Column, Name, Shape};
use bytes::Bytes;
use futures_util::{Stream, StreamExt as _};
use jobs::{Warning, WarningKind};
use postgres::guard;
use postgres::quoting::{COMMIT_LOCALLY, HAS_IDENTITY, joined, literal, quote, quote_all};
use postgres::session::Session;
use postgres::values::sql_type;
use std::time::Duration;
use worker_base::clock;

/// About the most bytes that one read of a table returns.
const CHUNK_BYTES: usize = 256 << 10;
pub(super) const ROW_BYTES_MAX: usize = 64 << 20;
/// Marks the key of a larger row in an error.
const TOO_LARGE: &str = "<too large>";
/// Between the attempts to alter a publication that a migration has locked.
const LOCKED_PAUSE: Duration = Duration::from_millis(250);

pub(super) struct Source<'a>(pub(super) Database<'a>);

/// No DDL that the fingerprint lacks has committed before the LSN.
#[derive(Clone, Default)]
pub(super) struct Probe {
    pub(super) lsn: u64,
    /// Empty while tables are postponed.
    pub(super) fingerprint: String,
    /// Since 1970, before the probe.
    pub(super) millis: i64,
}

/// The selected tables at a moment.
pub(super) struct Survey {
    pub(super) catalog: Catalog,
    pub(super) omissions: Omissions,
    pub(super) probe: Probe,
    /// All DDL that the catalog shows has committed before this.
    pub(super) end_lsn: u64,
}

/// What is not replicated of the selected tables.
#[derive(Default)]
pub(super) struct Omissions {
    pub(super) warnings: Vec<Warning>,
    /// The tables that the catalog lacks.
    pub(super) left_out: Vec<Name>,
    /// A sentence for each pattern that selects no table.
    pub(super) unmatched: Vec<String>,
}

/// A transaction that sees exactly the transactions that have committed before an LSN.
pub(super) struct Snapshot<'a> {
    source: Source<'a>,
    pub(super) lsn: u64,
    /// A time of the source's clock before which none of the later transactions has committed.
    pub(super) millis: i64,
}

impl Survey {
    /// Leaves the tables that are not published yet to the next survey, and returns whether there are any.
    pub(super) fn postpone_unpublished(&mut self) -> bool {
        let is_new = |shape: &Shape| (0..2).any(|at| lacks_publication(shape, at));
        let has_new = self.catalog.values().any(is_new);
        if has_new {
            self.catalog.retain(|_, shape| !lacks_publication(shape, 0));
            self.probe.fingerprint.clear();
        }
        has_new
    }
}

/// Whether a table belongs to the publication at a place of [`Shape::published`].
const fn belongs(shape: &Shape, at: usize) -> bool {
    shape.is_leaf() && (at == 0 || shape.has_identity)
}

const fn lacks_publication(shape: &Shape, at: usize) -> bool {
    belongs(shape, at) && shape.is_owned && shape.published[at].is_none()
}

impl<'a> Source<'a> {
    pub(super) fn connect(cx: &'a Context<'a>) -> Result<Self, Halt> {
        let database = Database::connect(cx, "source", &cx.source)?;
        database.run(&format!("{}; {COMMIT_LOCALLY}", settings("SET"))).map(|()| Self(database))
    }

    pub(super) fn end_of_wal(&self) -> Result<u64, Halt> {
        let lsn = self.0.text("SELECT pg_current_wal_flush_lsn()")?;
        pg_walstream::parse_lsn(&lsn).map_err(|error| Halt::Wait(error.to_string()))
    }

    pub(super) fn probe(&self) -> Result<Probe, Halt> {
        let (millis, lsn) = (clock::now_millis(), self.end_of_wal()?);
        Ok(Probe { lsn, fingerprint: self.0.text(FINGERPRINT)?, millis })
    }

    pub(super) fn survey(&self) -> Result<Survey, Halt> {
        let (millis, lsn) = (clock::now_millis(), self.end_of_wal()?);
        self.0.run("BEGIN READ ONLY ISOLATION LEVEL REPEATABLE READ")?;
        let survey = self.read_survey(lsn, millis)?;
        self.0.run("COMMIT")?;
        Ok(Survey { end_lsn: self.end_of_wal()?, ..survey })
    }

    fn read_survey(&self, lsn: u64, millis: i64) -> Result<Survey, Halt> {
        let (options, fingerprint) = (&self.0.cx.options, self.0.text(FINGERPRINT)?);
        let mut catalog = catalog::of_source(&self.0)?;
        let append_only = catalog::append_only(&self.0)?;
        let omission = |shape: &Shape| omission(shape, options, append_only.contains(&shape.oid));
        let mut warnings = Vec::from_iter(catalog.values().filter_map(omission));
        let is_usable = |shape: &Shape| {
            shape.unsupported.is_none()
                && (shape.is_owned || !shape.is_leaf() || shape.published[0].is_some())
        };
        let left_out = catalog.extract_if(.., |_, shape| !is_usable(shape)).map(|(name, _)| name).collect();
        let unmatched = self.0.json::<usize>(&catalog::unmatched(&options.tables))?.into_iter();
        let unmatched = Vec::from_iter(
            unmatched.map(|at| format!("no table matches {} of 'tables'", options.tables[at])),
        );
        for cause in unmatched.iter().cloned() {
            let remedy = "Names are case-sensitive, and a partition is selected by its root".to_owned();
            warnings.push(Warning { kind: WarningKind::NotReplicated, cause, remedy });
        }
        Ok(Survey {
            catalog,
            omissions: Omissions { warnings, left_out, unmatched },
            probe: Probe { lsn, fingerprint, millis },
            end_lsn: lsn,
        })
    }

    /// The statements that make the publications fit a catalog. Each locks one table, and returns true if its publication was locked.
    pub(super) fn publication_changes(&self, catalog: &Catalog) -> Result<Vec<String>, Halt> {
        for (at, publication) in self.0.cx.publications.iter().enumerate() {
            if self.0.texts(&feed::is_intact(publication, at))?.is_empty() {
                return Err(Halt::lost(&feed::altered(publication)));
            }
        }
        let mut statements = Vec::new();
        if self.0.cx.options.publication.is_some() {
            return Ok(statements);
        }
        let updates = &self.0.cx.publications[1];
        // An upgrade to PostgreSQL 18 leaves it so, and that rejects updates of such a table with `REPLICA IDENTITY FULL`.
        let omits_generated = format!(
            "(SELECT to_jsonb(p) ->> 'pubgencols' FROM pg_publication p WHERE pubname = {}) = 'n'",
            literal(updates)
        );
        if catalog.values().any(|shape| shape.stored().count() < shape.columns.len())
            && self.0.holds(&omits_generated)?
        {
            let alter = |name: &String| {
                format!("ALTER PUBLICATION {} SET (publish_generated_columns = stored)", quote(name))
            };
            statements.push(joined(self.0.cx.publications.iter().map(alter), "; "));
        }
        for (at, publication) in self.0.cx.publications.iter().enumerate() {
            let members: Vec<(u32, Name)> = self.0.json(&format!(
                "SELECT json_build_array(c.oid::int8, ARRAY[nspname, relname]) FROM pg_publication p
                 JOIN pg_publication_rel ON prpubid = p.oid JOIN pg_class c ON c.oid = prrelid
                 JOIN pg_namespace n ON n.oid = relnamespace WHERE pubname = {}",
                literal(publication)
            ))?;

            let alter = |verb, name: &Name| {
                let (table, publication) = (name.quoted(), quote(publication));
                // DDL may remove the replica identity while this waits for the lock.
                let is_due = if verb == "ADD" && at == 1 {
                    format!(
                        "(SELECT {HAS_IDENTITY} FROM pg_class c WHERE oid = {}::regclass)",
                        literal(&table)
                    )
                } else {
                    "true".to_owned()
                };
                let body = format!(
                    "BEGIN {}; IF {is_due} THEN ALTER PUBLICATION {publication} {verb} TABLE ONLY {table}; END IF;
                     EXCEPTION WHEN lock_not_available THEN PERFORM set_config('ottla.locked', 't', true); END",
                    guard::lock(&table)
                );
                format!(
                    "BEGIN ISOLATION LEVEL READ COMMITTED; DO {}; SELECT current_setting('ottla.locked', true); COMMIT",
                    literal(&body)
                )
            };
            let removed = members.iter().filter(|(oid, name)| {
                !catalog
                    .get(name)
                    .is_some_and(|own| own.oid == *oid && belongs(own, at) && own.published[at].is_some())
            });
            statements.extend(removed.map(|(_, name)| alter("DROP", name)));
            let added = catalog.values().filter(|shape| lacks_publication(shape, at));
            statements.extend(added.map(|shape| alter("ADD", &shape.name)));
        }
        Ok(statements)
    }

    /// Before 15.14, 16.10 and 17.6, a transaction that overlaps `ADD TABLE` can make the WAL sender cache that the table
    /// is not published. So once those have ended, a publication is created, which clears that cache.
    pub(super) fn publish(&self, statements: &[String]) -> Result<(), Halt> {
        let cx = self.0.cx;
        cx.begin("publishing tables");
        self.0.run(&guard::installation())?;
        for sql in statements {
            while self.0.text(sql)? == "t" {
                cx.sleep(LOCKED_PAUSE)?;
            }
        }
        let next = literal(&self.0.text("SELECT pg_current_xact_id()")?);
        cx.wait_while("a new table needs the open write transactions of all databases to end: see backend_xid in the source's pg_stat_activity", || {
            self.0.holds(&format!("pg_snapshot_xmin(pg_current_snapshot()) <= {next}"))
        })?;
        self.0.run(&format!("CREATE PUBLICATION {0}; DROP PUBLICATION {0}", quote(&cx.slot)))
    }

    pub(super) fn is_empty(&self, shape: &Shape) -> Result<bool, Halt> {
        self.0.holds(&format!("NOT EXISTS (SELECT FROM {})", shape.relation()))
    }

    /// A transaction is decoded before it is visible, by as long as a synchronous standby takes.
    pub(super) fn await_visible(&self, xid: u32) -> Result<(), Halt> {
        self.0.cx.wait_while(
            "a commit in the source waits for its synchronous standby: see pg_stat_replication there",
            || self.0.holds(&format!("EXISTS (SELECT FROM pg_locks WHERE transactionid = '{xid}')")),
        )
    }

    /// The value that a column of a row has now. `None` if there is no such row or column.
    pub(super) fn reselect(
        &self,
        table: &Name,
        column: &str,
        condition: &str,
    ) -> Result<Option<String>, Halt> {
        // `format` prints a value as the WAL sender does, and a cast may not.
        let query = format!(
            "SELECT format('%s', {0}) FROM ONLY {1} WHERE {condition} AND NOT {0} IS NULL",
            quote(column),
            table.quoted()
        );
        match self.0.await_response(self.0.client().query_typed(&query, &[]))? {
            Ok(rows) => Ok(rows.first().map(|row| row.get(0))),
            // DDL has changed the table, which is then copied again.
            Err(error) if error.code().is_some_and(|code| is_about_shape(code.code())) => Ok(None),
            Err(error) => Err(self.0.failed(&error)),
        }
    }
}

/// Whether an error says that a schema, a table, a column or a type is not as a query expects.
fn is_about_shape(code: &str) -> bool {
    ["3F000", "42P01", "42703", "42704", "42883", "42804", "22P02"].contains(&code)
}

/// What a replication leaves out of a table.
fn omission(shape: &Shape, options: &sql::Replication, is_append_only: bool) -> Option<Warning> {
    let (name, quoted, user) = (&shape.name, shape.name.quoted(), &options.source.user);
    let (cause, remedy) = if let Some(why) = &shape.unsupported {
        (format!("{name} {why}, so it is not replicated"), "Add it to 'tables.exclude'".to_owned())
    } else if !shape.is_leaf() {
        return None;
    } else if let Some(publication) = options.publication.as_ref().filter(|_| shape.published[0].is_none()) {
        // Without a replica identity, PostgreSQL would reject the application's updates from then on.
        let identity = (!shape.has_identity).then(|| format!("ALTER TABLE {quoted} REPLICA IDENTITY FULL; "));
        let remedy = format!(
            "Run {}GRANT SELECT ON {quoted} TO {}; ALTER PUBLICATION {} ADD TABLE {quoted}, or add it to 'tables.exclude'",
            identity.unwrap_or_default(),
            quote(user),
            quote(publication)
        );
        (
            format!(
                "{name} is not replicated, because the publication {publication} lacks it, or filters it"
            ),
            remedy,
        )
    } else if !shape.is_owned && shape.published[usize::from(shape.has_identity)].is_none() {
        let remedy =
            format!("Run ALTER TABLE {quoted} OWNER TO {}, or add it to 'tables.exclude'", quote(user));
        (format!("{name} cannot be published, because {user} does not own it"), remedy)
    } else if !shape.has_identity && !is_append_only {
        let remedy = match (shape.key.is_empty(), shape.columns.iter().any(|column| column.is_virtual)) {
            (false, _) => format!("Run ALTER TABLE {quoted} REPLICA IDENTITY DEFAULT"),
            (true, false) => format!(
                "Run ALTER TABLE {quoted} REPLICA IDENTITY FULL, or add a primary key that is neither deferrable nor generated"
            ),
            (true, true) => {
                "Add a primary key, with REPLICA IDENTITY DEFAULT: FULL does not work with virtual columns"
                    .to_owned()
            }
        };
        (
            format!("{name} has no usable replica identity, so its updates and deletions are not replicated"),
            remedy,
        )
    } else {
        return None;
    };
    Some(Warning { kind: WarningKind::NotReplicated, cause, remedy })
}

impl<'a> Snapshot<'a> {
    /// It comes from a temporary slot, which is dropped at once.
    pub(super) fn take(cx: &'a Context<'a>) -> Result<(Self, Survey), Halt> {
        cx.begin(
            "taking a snapshot, which waits for the open write transactions in the source's pg_stat_activity",
        );
        let (source, allowed, millis) = (Source::connect(cx)?, cx.source.clone(), clock::now_millis());
        // The watch finds it by this name.
        source.0.run(&format!("SET application_name = {}", literal(&cx.slot)))?;
        let now =
            source.0.json("SELECT floor(extract(epoch FROM now()) * 1000)::int8")?.pop().unwrap_or(millis);
        let (subject, slot) = (source.0.subject.clone(), cx.slot.clone());
        let (_exporter, (lsn, name)) = cx.in_thread(move || {
            let mut session = Session::open(&allowed, &subject, true)?;
            session.export_snapshot(&slot).map(|exported| (session, exported))
        })?;
        source.0.run(&format!(
            "BEGIN READ ONLY ISOLATION LEVEL REPEATABLE READ; SET TRANSACTION SNAPSHOT {}; SAVEPOINT unlocked",
            literal(&name)
        ))?;
        let survey = source.read_survey(lsn, millis)?;
        source.0.run("ROLLBACK TO unlocked").map(|()| (Self { source, lsn, millis: now }, survey))
    }

    /// Runs something while a table is locked. The lock ends with it, so that DDL on the other tables does not wait.
    fn with_table<T>(&self, shape: &Shape, work: impl FnOnce() -> Result<T, Halt>) -> Result<T, Halt> {
        let (database, name) = (&self.source.0, shape.name.quoted());
        // A table that was rewritten or truncated since the snapshot looks empty to it.
        let is_same = format!(
            "to_regclass({}) = {} AND pg_relation_filenode({1}) = {}",
            literal(&name),
            shape.oid,
            shape.file
        );
        if database.text(&format!(
            "ROLLBACK TO unlocked; LOCK TABLE ONLY {name} IN ACCESS SHARE MODE; SELECT {is_same}"
        ))? != "t"
        {
            return Err(Halt::Wait(format!("{} was altered or truncated during the snapshot", shape.name)));
        }
        let value = work()?;
        database.run("ROLLBACK TO unlocked").map(|()| value)
    }

    pub(super) fn is_empty(&self, shape: &Shape) -> Result<bool, Halt> {
        self.with_table(shape, || self.source.is_empty(shape))
    }

    /// Passes on the rows of a table, as [`read_rows`] does.
    pub(super) fn read(
        &self,
        shape: &Shape,
        list: &str,
        take: impl FnMut(Vec<Bytes>) -> Result<(), Halt>,
    ) -> Result<(), Halt> {
        self.with_table(shape, || read_rows(&self.source.0, shape, list, take))
    }
}

/// Passes on a select list of each row of a table, as a line of `COPY`.
pub(super) fn read_rows(
    database: &Database<'_>,
    table: &Shape,
    list: &str,
    mut take: impl FnMut(Vec<Bytes>) -> Result<(), Halt>,
) -> Result<(), Halt> {
    let copy =
        format!("COPY (SELECT {list} FROM {} WHERE {}) TO STDOUT", table.relation(), size_guard(table));
    let mut lines = std::pin::pin!(database.wait(database.client().copy_out(&copy))?.fuse());
    loop {
        let chunk = database.await_response(next_chunk(&mut lines))?.map_err(|error| {
            let row = error.as_db_error().and_then(|error| error.message().split(TOO_LARGE).nth(1));
            row.map_or_else(
                || database.failed(&error),
                |key| Halt::Wait(too_large(&format!("the row ({key}) of {}", table.name))),
            )
        })?;
        if chunk.is_empty() {
            return Ok(());
        }
        database.cx.count_rows(chunk.len());
        take(chunk)?;
    }
}

/// A condition that fails for a row above the limit, with its key in the error. Such a row would exhaust the worker's memory.
fn size_guard(table: &Shape) -> String {
    let may_be_large = |column: &&Column| !sql_type(table.base_type(column).0).is_primitive();
    // Compression shrinks a value to no less than a 256th.
    let size = |column: &Column| {
        format!(
            " + CASE WHEN pg_column_size({0}) > 65536 THEN octet_length(format('%s', {0}))::int8 ELSE 0 END",
            quote(&column.name)
        )
    };
    let key = if table.key.is_empty() { "ctid".to_owned() } else { quote_all(&table.key) };
    format!(
        "CASE WHEN 0{} > {ROW_BYTES_MAX} THEN ('{TOO_LARGE}' || left(concat_ws(', ', {key}), 200) || '{TOO_LARGE}')::bool ELSE true END",
        joined(table.columns.iter().filter(may_be_large).map(size), "")
    )
}

pub(super) fn too_large(what: &str) -> String {
    format!(
        "{what} has more than {} MiB as text: shrink it, or add its table to 'tables.exclude'",
        ROW_BYTES_MAX >> 20
    )
}

async fn next_chunk<E>(lines: &mut (impl Stream<Item = Result<Bytes, E>> + Unpin)) -> Result<Vec<Bytes>, E> {
    let (mut chunk, mut bytes) = (Vec::new(), 0);
    while bytes < CHUNK_BYTES
        && let Some(line) = lines.next().await.transpose()?
    {
        bytes += line.len() + size_of::<Bytes>();
        chunk.push(line);
    }
    Ok(chunk)
}
