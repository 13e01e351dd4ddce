//! Topics as the destination of a replication. Their events, their position and their register are one Kafka transaction.

mod contents;
mod copies;
mod event;
mod names;
mod tables;

pub(super) use names::check_names;
pub(super) use tables::check_permissions;

use super::catalog::FIRST_OID;
use super::context::Context;
use super::halt::Halt;
use super::register::{Entry, Progress, Register};
use super::shape::Name;
use super::source::Source;
use bytes::Bytes;
use client::ProducerRecord;
use client::core::partitioner::partition_of_key;
use event::{Layout, Origin};
use jobs::Blocked;
use postgres::ledger::{Ledger, Position};
use postgres::pgoutput::{Change, Relation, Value};
use postgres::quoting::{joined, literal, quote};
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::rc::Rc;
use std::time::Instant;
use worker_base::clock;
use worker_base::record::RECORD_BYTES_MAX;
use worker_base::stop::Stop;

/// It commits within a transaction of the source once it has about so many bytes.
const COMMIT_BYTES: usize = 8 << 20;
/// What a batch needs besides the key and the value of its only record.
const OVERHEAD_BYTES: usize = 140;

pub(super) struct Topics<'a> {
    cx: &'a Context<'a>,
    prefix: &'a str,
    pub(super) ledger: Ledger,
    pub(super) register: Register,
    is_loaded: bool,
    records: Vec<ProducerRecord>,
    bytes: usize,
    /// The topics of its tables, and when they were last seen.
    known: BTreeMap<String, Rc<tables::Described>>,
    checked_at: Instant,
    /// Those of the latest catalog, by their topics.
    owners: BTreeMap<String, names::Owner>,
    /// The last transaction that is known to be visible in the source.
    visible_xid: Option<u32>,
    /// The tables that are copied at the next barrier, and those whose rows are deleted there.
    copies: BTreeSet<Name>,
    removals: Vec<Entry>,
    routes: HashMap<u32, (Rc<Relation>, Rc<Route>), foldhash::fast::FixedState>,
}

/// How the rows of a table become records.
struct Route {
    name: Name,
    topic: client::Str,
    /// A key stays in its partition when the topic gets more.
    partitions: i32,
    bytes_max: usize,
    layout: Layout,
    /// [`Origin::table`].
    members: String,
}

impl<'a> Topics<'a> {
    /// `None` if it has written nothing in this generation and with this prefix.
    pub(super) fn progress(cx: &Context<'_>) -> Option<Progress> {
        let (prefix, progress) = cx.state.borrow().head.topics.clone()?;
        (cx.options.topic_prefix == Some(prefix) && progress.generation == cx.generation).then_some(progress)
    }

    /// `None` if the replication writes no topics.
    pub(super) fn open(cx: &'a Context<'a>, confirmed: u64) -> Result<Option<Self>, Stop> {
        let (Some(prefix), progress) = (&cx.options.topic_prefix, Self::progress(cx)) else {
            return tables::abandon_all(cx).map(|()| None);
        };
        Ok(Some(Self {
            cx,
            prefix,
            ledger: Ledger::new(
                progress.as_ref().map_or(Position::at(confirmed), |own| own.position),
                confirmed,
                false,
            ),
            register: Register::new(cx.state.borrow().entries()?, progress.is_some()),
            is_loaded: progress.is_some_and(|own| own.is_loaded),
            records: Vec::new(),
            bytes: 0,
            known: BTreeMap::new(),
            checked_at: clock::now(),
            owners: BTreeMap::new(),
            visible_xid: None,
            copies: BTreeSet::new(),
            removals: Vec::new(),
            routes: HashMap::default(),
        }))
    }

    /// Commits if anything has changed, or with `saves_position` if that has moved.
    pub(super) fn commit(&mut self, is_forced: bool, saves_position: bool) -> Result<(), Stop> {
        let position = self.ledger.position;
        let has_changes = !self.records.is_empty() || self.register.has_changes();
        if !(is_forced || has_changes || (saves_position && position != self.ledger.committed)) {
            return Ok(());
        }
        let mut state = self.cx.state.borrow_mut();
        let progress = Progress { generation: self.cx.generation, position, is_loaded: self.is_loaded };
        state.head.topics = Some((self.prefix.to_owned(), progress));
        state.head.rows_out += self.records.len() as u64;
        drop(state);
        self.cx.commit(std::mem::take(&mut self.records), self.register.take_changes())?;
        (self.ledger.committed, self.bytes) = (position, 0);
        Ok(())
    }

    fn commit_if_full(&mut self) -> Result<(), Stop> {
        if self.bytes >= COMMIT_BYTES { self.commit(false, false) } else { Ok(()) }
    }

    pub(super) fn apply(&mut self, change: &Change, source: &Source<'_>) -> Result<(), Halt> {
        let is_admitted = self
            .register
            .live(change.relation.oid)
            .is_some_and(|(_, lsn)| self.ledger.admits(change.id, lsn));
        if is_admitted && let Some(route) = self.route(&change.relation)? {
            let origin = Origin {
                table: &route.members,
                lsn: change.id.commit_lsn,
                xid: Some(change.xid),
                millis: change.millis,
                reselected: &[],
                unavailable: &[],
            };
            if change.old.is_none() && change.new.is_none() {
                self.truncate(&route.name, origin)?;
            } else {
                self.write_change(&route, change, origin, source)?;
            }
        }
        self.ledger.pass(change.id);
        Ok(self.commit_if_full()?)
    }

    /// `None` if the changes of a table end here, because a copy will replace them.
    fn route(&mut self, relation: &Rc<Relation>) -> Result<Option<Rc<Route>>, Halt> {
        if let Some((_, route)) = self.routes.get(&relation.oid).filter(|(own, _)| Rc::ptr_eq(own, relation))
        {
            return Ok(Some(route.clone()));
        }
        let Some((entry, _)) = self.register.live(relation.oid) else { return Ok(None) };
        let (shape, types) = (&entry.shape, self.register.types(relation));
        let is_copied = self.copies.contains(&shape.name);
        let unknown = relation.columns.iter().zip(&types).filter(|(_, base)| base.is_none());
        let unknown = Vec::from_iter(unknown.map(|(column, _)| column.name.to_string()));
        let Some(key) = shape.key_in(relation).filter(|_| is_copied || types.iter().all(Option::is_some))
        else {
            let name = shape.name.clone();
            self.register.update(&name, |entry| entry.snapshot_lsn = None);
            return if is_copied { Ok(None) } else { Err(Halt::Mismatch(name)) };
        };
        let columns = relation
            .columns
            .iter()
            .zip(types)
            .enumerate()
            .map(|(place, (own, base))| (place, &*own.name, base.map_or("text", String::as_str)));
        let columns =
            columns.filter(|(_, name, _)| shape.column(name).is_none_or(|column| column.generated.is_none()));
        let route = self.new_route(entry, Layout::new(columns, key)).map(Rc::new);
        let name = shape.name.clone();
        self.register.update(&name, |entry| entry.former_columns.extend(unknown));
        self.routes.extend(route.clone().map(|route| (relation.oid, (relation.clone(), route))));
        Ok(route)
    }

    /// `None` if the topic of a dropped table is gone too.
    fn new_route(&self, entry: &Entry, layout: Layout) -> Option<Route> {
        let (Entry { shape, topic, partitions, .. }, bytes_max) =
            (entry, self.known.get(&entry.topic)?.bytes_max);
        let members = self.members(entry, event::partition(shape).as_deref());
        Some(Route {
            name: shape.name.clone(),
            topic: topic.as_str().into(),
            partitions: *partitions,
            bytes_max,
            layout: layout.scoped(event::partition(shape).filter(|_| entry.is_scoped)),
            members,
        })
    }

    fn members(&self, entry: &Entry, partition: Option<&str>) -> String {
        event::table_members(self.prefix, &self.cx.source.server.database, entry.shape.root(), partition)
    }

    /// As in Debezium, an update of the key is a deletion and an insertion.
    fn write_change(
        &mut self,
        route: &Route,
        change: &Change,
        origin: Origin<'_>,
        source: &Source<'_>,
    ) -> Result<(), Halt> {
        let (layout, now) = (&route.layout, clock::now_millis());
        let blocked = || {
            Blocked::new(
                format!("topic-{:x}-{}", change.id.commit_lsn, change.id.number),
                &change.describe(&route.name, &layout.key),
            )
        };
        // Its JSON could exhaust the memory.
        if change.new_bytes() > 2 * RECORD_BYTES_MAX {
            return self.refuse(route, change.id.commit_lsn, blocked());
        }
        let json = |row: &[Value]| {
            let mut out = Vec::with_capacity(row.iter().map(|value| value.as_bytes().len() + 24).sum());
            layout.row(row, &mut out);
            out
        };
        let (before, is_moved) = (change.old.as_deref().map(json), change.changes_key(&layout.key));
        let (mut records, mut names) = (Vec::with_capacity(3), [Vec::new(), Vec::new()]);
        if let Some(old) = change.old.as_deref().filter(|_| is_moved || change.new.is_none()) {
            let key = layout.key(old);
            records.push((key.clone(), Some(event::event('d', [before.as_deref(), None], &origin, now))));
            records.extend(key.map(|key| (Some(key), None)));
        }
        if let Some(new) = change.new.as_deref() {
            let completed = new
                .iter()
                .any(Value::is_unchanged)
                .then(|| self.reselect(route, change, source, &mut names))
                .transpose()?;
            let (after, origin) = (
                json(completed.as_deref().unwrap_or(new)),
                Origin { reselected: &names[0], unavailable: &names[1], ..origin },
            );
            let is_update = change.is_update && !is_moved;
            let before = before.as_deref().filter(|_| is_update && change.relation.is_full);
            records.push((
                layout.key(new),
                Some(event::event(if is_update { 'u' } else { 'c' }, [before, Some(&after)], &origin, now)),
            ));
        }
        self.push(route, records, (change.id.commit_lsn, change.millis), blocked)
    }

    /// Adds the records of one row, or none of them if one is too large.
    fn push(
        &mut self,
        route: &Route,
        records: Vec<(Option<Bytes>, Option<Bytes>)>,
        (commit_lsn, commit_millis): (u64, i64),
        blocked: impl FnOnce() -> Blocked,
    ) -> Result<(), Halt> {
        let size = |(key, value): &(Option<Bytes>, Option<Bytes>)| {
            key.iter().chain(value).map(Bytes::len).sum::<usize>() + OVERHEAD_BYTES
        };
        if records.iter().any(|record| size(record) > route.bytes_max) {
            return self.refuse(route, commit_lsn, blocked());
        }
        // A topic rejects timestamps that are far ahead, as those of a source with a wrong clock would be.
        let timestamp = Some(base::Timestamp(commit_millis.min(clock::now_millis())));
        for record in records {
            self.bytes += size(&record) + size_of::<ProducerRecord>();
            let partition = Some(record.0.as_ref().map_or(0, |key| partition_of_key(key, route.partitions)));
            self.records.push(ProducerRecord {
                topic: route.topic.clone(),
                partition,
                key: record.0,
                value: record.1,
                timestamp,
                ..ProducerRecord::default()
            });
        }
        Ok(())
    }

    /// Blocks the job with a row that is too large, unless an operator has skipped it.
    fn refuse(
        &mut self,
        Route { name, topic, bytes_max, .. }: &Route,
        commit_lsn: u64,
        change: Blocked,
    ) -> Result<(), Halt> {
        if self.cx.state.borrow().head.skips.contains(&change.id) {
            let doubt = "an operator has skipped a row that is too large for its topic";
            self.register.update(name, |entry| entry.doubt = Some(doubt.to_owned()));
            return Ok(());
        }
        let cause = format!(
            "an event of {name} is larger than the {bytes_max} bytes that the topic {topic} takes (max.message.bytes, up to 16 MiB)"
        );
        Err(Halt::Blocked { cause, change, commit_lsn })
    }

    /// The new row of an update, with the TOAST values that its table has now. Compaction may leave no other event of the row.
    fn reselect(
        &mut self,
        route: &Route,
        change: &Change,
        source: &Source<'_>,
        [reselected, unavailable]: &mut [Vec<String>; 2],
    ) -> Result<Vec<Value>, Halt> {
        if self.visible_xid.replace(change.xid) != Some(change.xid) {
            source.await_visible(change.xid)?;
        }
        let (mut row, columns) = (change.new.clone().unwrap_or_default(), &change.relation.columns);
        let shape = self.register.get(&route.name).map(|entry| &entry.shape);
        let equal = |place: &usize| {
            let (name, value) =
                (&columns[*place].name, literal(&String::from_utf8_lossy(row[*place].as_bytes())));
            // PostgreSQL gives a constant a built-in type by itself, also after DDL has widened that.
            let own = shape.and_then(|own| {
                Some(own.base_type(own.column(name).filter(|column| column.type_oid >= FIRST_OID)?))
            });
            own.map_or_else(
                || format!("{} = {value}", quote(name)),
                |(base, equality)| {
                    format!("CAST({} AS {base}) {equality} CAST({value} AS {base})", quote(name))
                },
            )
        };
        let condition = joined(route.layout.key.iter().map(equal), " AND ");
        for (value, column) in row.iter_mut().zip(columns).filter(|(value, _)| value.is_unchanged()) {
            if let Some(text) = source.reselect(&route.name, &column.name, &condition)? {
                *value = Value::text(text.into_bytes());
                reselected.push(column.name.to_string());
            } else if change.changes_key(&route.layout.key) {
                // The placeholder stands for the previous value, which a new key lacks.
                *value = Value::null();
                unavailable.push(column.name.to_string());
            }
        }
        Ok(row)
    }
}
