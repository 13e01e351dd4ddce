//! Creates the topics of tables, and makes their rows equal to those of a snapshot by the fewest events.

use super::contents::Contents;
use super::event::{self, Layout, Origin};
use super::{Route, Topics, names};
use crate::clock;
use crate::connector::postgres::quoting::quote_all;
use crate::connector::postgres::wal::IDLE_EVERY;
use crate::output::RECORD_BYTES_MAX;
use crate::replication::books::BATCH_BYTES;
use crate::replication::halt::Halt;
use crate::replication::plan::is_same_table;
use crate::replication::register::{Entry, foreign_rows};
use crate::replication::shape::{Catalog, Name, Shape};
use crate::replication::source::Snapshot;
use crate::stop::Stop;
use bytes::Bytes;
use client::{AlterOp, ConfigResource, NewTopic, OffsetSpec, ProducerRecord};
use jobs::Blocked;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

/// The `max.message.bytes` of a topic whose settings the owner may not see.
const MESSAGE_BYTES: usize = 1 << 20;

#[derive(Clone)]
pub(super) struct Described {
    id: String,
    partitions: i32,
    pub(super) bytes_max: usize,
    /// The last one that this worker has written to the index.
    description: String,
}

impl Topics<'_> {
    fn topic_of(&self, shape: &Shape, catalog: &Catalog) -> String {
        names::topic(self.prefix, &names::owner(shape, catalog).name)
    }

    pub(in crate::replication) fn by_topic<'s>(
        &self,
        catalog: &Catalog,
        tables: &[&'s Shape],
    ) -> BTreeMap<String, Vec<&'s Shape>> {
        let mut all = BTreeMap::<_, Vec<_>>::new();
        tables.iter().for_each(|shape| all.entry(self.topic_of(shape, catalog)).or_default().push(*shape));
        all
    }

    /// Creates the topics, and chooses the tables to copy. Returns whether it needs a snapshot.
    /// `mismatched` may have tables that the source has dropped.
    pub(in crate::replication) fn plan(
        &mut self,
        catalog: &Catalog,
        forced: &BTreeSet<&Name>,
        mismatched: &BTreeSet<Name>,
    ) -> Result<bool, Halt> {
        names::check_names(self.prefix, catalog).map_err(Halt::Wait)?;
        let (mut owners, dropped) = (BTreeMap::new(), self.register.dropped(catalog));
        for shape in catalog.values() {
            self.register.learn(shape);
            owners.insert(self.topic_of(shape, catalog), names::owner(shape, catalog));
        }
        for (topic, owner) in &owners {
            self.open_topic(topic, owner)
                .map_err(|halt| halt.during(&format!("the topic {topic} of {}", owner.name)))?;
        }
        for entry in dropped.iter().filter(|entry| !owners.contains_key(&entry.topic)) {
            let described = self.describe(&entry.topic)?.filter(|own| own.id == entry.destination_id);
            self.known.extend(described.map(|own| (entry.topic.clone(), own.into())));
        }
        (self.copies, self.removals, self.routes) = (BTreeSet::new(), dropped, Default::default());
        for shape in catalog.values().filter(|shape| shape.is_leaf()) {
            let topic = self.topic_of(shape, catalog);
            let (id, entry) = (&self.known[&topic].id, self.register.get(&shape.name));
            if !forced.contains(&shape.name) && !self.register.needs_copy(shape, Some(id)) {
                continue;
            }
            self.copies.insert(shape.name.clone());
            self.removals.extend(entry.filter(|entry| entry.topic != topic && entry.shape.oid != 0).cloned());
            // An event without a key names its row by values, which DDL may have changed.
            if !entry.is_some_and(|entry| {
                entry.destination_id == *id && !shape.key.is_empty() && is_same_table(&entry.shape, shape)
            }) {
                self.register.update(&shape.name, |entry| entry.snapshot_lsn = None);
            }
            self.register.update(&shape.name, |entry| entry.is_stale = true);
        }
        for name in mismatched.iter().filter(|name| !catalog.contains_key(name)) {
            self.register.update(name, |entry| entry.snapshot_lsn = None);
        }
        // A topic whose table is gone stays as it is.
        self.removals.retain(|entry| owners.contains_key(&entry.topic));
        Ok(self.has_work())
    }

    pub(in crate::replication) fn has_work(&self) -> bool {
        !self.copies.is_empty() || !self.removals.is_empty()
    }

    fn describe(&self, topic: &str) -> Result<Option<Described>, Stop> {
        let Some(found) = self.cx.cluster.find(topic)? else { return Ok(None) };
        let limit = self.cx.cluster.config(topic, "max.message.bytes")?.and_then(|limit| limit.parse().ok());
        let (partitions, bytes_max) = (
            i32::try_from(found.partitions.len()).unwrap_or(1),
            limit.unwrap_or(MESSAGE_BYTES).min(RECORD_BYTES_MAX),
        );
        Ok(Some(Described { id: found.id.to_string(), partitions, bytes_max, description: String::new() }))
    }

    fn describe_or_create(&self, topic: &str, is_compacted: bool) -> Result<Described, Halt> {
        let cluster = self.cx.cluster;
        if let Some(described) = self.describe(topic).map_err(Halt::waiting)? {
            return Ok(described);
        }
        let policy = if is_compacted { "compact" } else { "delete" };
        let configs = [
            ("cleanup.policy", policy),
            ("retention.ms", "-1"),
            ("max.message.bytes", &RECORD_BYTES_MAX.to_string()),
        ];
        let configs = configs.map(|(key, value)| (key.to_owned(), value.to_owned())).into();
        let replication_factor = cluster.available_replicas(&self.cx.task.state_topic)?;
        cluster
            .create(NewTopic { partitions: Some(1), replication_factor, configs, ..NewTopic::named(topic) })
            .map_err(Halt::waiting)?;
        self.describe(topic)?.ok_or_else(|| Halt::Wait("it is not created yet".to_owned()))
    }

    /// Makes a topic fit a table, and describes it in the index ahead of its events.
    fn open_topic(&mut self, topic: &str, owner: &Shape) -> Result<(), Halt> {
        let (cx, description, index) =
            (self.cx, names::description(topic, owner), names::index_topic(self.prefix));
        if self.known.get(topic).is_some_and(|known| known.description == description) {
            return Ok(());
        }
        cx.begin(&format!("preparing the topic {topic}"));
        cx.report()?;
        if !self.known.contains_key(&index) {
            self.known.insert(index.clone(), self.describe_or_create(&index, true)?.into());
        }
        let described = self.describe_or_create(topic, !owner.key.is_empty())?;
        let is_own = self.register.owns(&described.id);
        if !is_own && !cx.options.replaces_rows && self.has_records(topic)? {
            return Err(foreign_rows("it"));
        } else if described.bytes_max < BATCH_BYTES {
            return Err(Halt::Wait(format!("raise its max.message.bytes to at least {BATCH_BYTES}")));
        } else if owner.key.is_empty() && cx.cluster.is_compacted(topic)? == Some(true) {
            // A compacted topic rejects records without a key.
            let changes = [("cleanup.policy".to_owned(), AlterOp::Set("delete".to_owned()))];
            let altered = cx.cluster.ask(async |admin| {
                admin.alter_configs(&ConfigResource::Topic(topic.to_owned()), &changes).await
            });
            altered.map_err(|error| {
                Halt::Wait(format!("the table has no key, so set cleanup.policy=delete: {error}"))
            })?;
        }
        let (key, value) = (Some(topic.to_owned().into()), Some(description.clone().into()));
        self.records.push(ProducerRecord {
            topic: index.as_str().into(),
            partition: Some(0),
            key,
            value,
            ..ProducerRecord::default()
        });
        self.known.insert(topic.to_owned(), Rc::new(Described { description, ..described }));
        Ok(())
    }

    fn has_records(&self, topic: &str) -> Result<bool, Stop> {
        Ok(self.cx.cluster.offsets(topic, OffsetSpec::Earliest)?
            != self.cx.cluster.offsets(topic, OffsetSpec::Latest)?)
    }

    /// Ends the worker if a topic was deleted. Its successor creates it, and copies its table.
    pub(in crate::replication) fn check(&mut self) -> Result<(), Stop> {
        if clock::now() - self.checked_at < IDLE_EVERY {
            return Ok(());
        }
        let names = Vec::from_iter(self.known.keys().map(String::as_str));
        let found = self.cx.cluster.ask(async |admin| admin.describe_topics(&names).await)?;
        self.checked_at = clock::now();
        let replaced = found.into_iter().find(|topic| topic.id.to_string() != self.known[&topic.name].id);
        replaced.map_or(Ok(()), |topic| {
            Err(Stop::Retry(format!("the topic {} was deleted and created again", topic.name)))
        })
    }

    /// Copies the tables at a barrier, where the topics have all changes before the snapshot.
    pub(in crate::replication) fn finish(
        &mut self,
        catalog: &Catalog,
        snapshot: Option<&Snapshot<'_>>,
    ) -> Result<(), Halt> {
        if let Some(snapshot) = snapshot {
            let origin = Origin {
                table: "",
                lsn: snapshot.lsn,
                xid: None,
                millis: clock::now_millis(),
                reselected: &[],
            };
            for entry in std::mem::take(&mut self.removals) {
                self.register.update(&entry.shape.name, |own| own.snapshot_lsn = None);
                self.truncate(&entry.shape.name, origin)?;
            }
            let copies = Vec::from_iter(std::mem::take(&mut self.copies).iter().map(|name| &catalog[name]));
            let all = self.by_topic(catalog, &copies);
            for (number, (topic, shapes)) in (1..).zip(&all) {
                self.cx.begin(&format!("copying to topic {number} of {}, {topic}", all.len()));
                self.copy(topic, shapes, snapshot, origin)?;
            }
        }
        self.register.dropped(catalog).into_iter().for_each(|entry| self.register.retire(entry));
        self.register.adopt(catalog);
        self.routes.clear();
        let is_first = !std::mem::replace(&mut self.is_loaded, true);
        Ok(self.commit(is_first, false)?)
    }

    /// The rows that a topic has of some tables.
    fn contents(&self, topic: &str, shapes: &[&Shape], may_have_rows: bool) -> Result<Contents, Stop> {
        let mut contents = Contents::new(self.cx, shapes[0]);
        if may_have_rows {
            contents.read(
                self.cx,
                topic,
                &shapes.iter().filter_map(|shape| event::partition(shape)).collect(),
            )?;
        }
        Ok(contents)
    }

    /// Deletes each row of a table, because a consumer of a compacted topic could miss an event for all of them.
    pub(super) fn truncate(&mut self, table: &Name, origin: Origin<'_>) -> Result<(), Halt> {
        let Some(entry) = self.register.get(table).cloned() else { return Ok(()) };
        self.commit(false, false)?;
        let contents = self.contents(&entry.topic, &[&entry.shape], true)?;
        self.delete_surplus(&entry, &contents, origin)
    }

    fn delete_surplus(&mut self, entry: &Entry, contents: &Contents, origin: Origin<'_>) -> Result<(), Halt> {
        let Some(route) = self.new_route(entry, Layout::of_shape(&entry.shape)) else { return Ok(()) };
        for surplus in contents.surplus() {
            let (held, count) = surplus?;
            for _ in 0..count {
                let origin = Origin { table: &self.members(entry, held.partition.as_deref()), ..origin };
                let is_row = held.before.starts_with(b"{");
                let deletion = is_row.then(|| {
                    (
                        held.key.clone(),
                        Some(event::event('d', [Some(&held.before), None], &origin, clock::now_millis())),
                    )
                });
                let records =
                    deletion.into_iter().chain(held.key.clone().map(|key| (Some(key), None))).collect();
                self.push(&route, records, 0, || blocked(&route, &held.before))?;
                self.commit_if_full()?;
            }
            self.cx.count_rows(1);
            self.cx.report()?;
        }
        Ok(())
    }

    /// Deletions come first: after a change of the key, a reader could take them for those of the new rows.
    fn copy(
        &mut self,
        topic: &str,
        shapes: &[&Shape],
        snapshot: &Snapshot<'_>,
        origin: Origin<'_>,
    ) -> Result<(), Halt> {
        let Described { id, partitions, .. } = &*self.known[topic].clone();
        let sibling =
            self.register.entries().find(|entry| entry.destination_id == *id).map(|entry| entry.partitions);
        let is_known =
            |shape: &&Shape| self.register.get(&shape.name).is_some_and(|entry| entry.destination_id == *id);
        let may_have_rows = (sibling.is_none() || shapes.iter().any(is_known)) && self.has_records(topic)?;
        let (destination_id, partitions) = (id.clone(), sibling.unwrap_or(*partitions));
        let entry = |shape: &&Shape| Entry {
            shape: Shape::clone(shape),
            destination_id: destination_id.clone(),
            topic: topic.to_owned(),
            partitions,
            ..Entry::default()
        };
        let entries = Vec::from_iter(shapes.iter().map(entry));
        entries.iter().for_each(|entry| self.register.put(entry.clone()));
        // From here on the records of the topic are the job's, also if their transaction is aborted.
        self.commit(false, false)?;
        if self.is_loaded || self.cx.options.copies_rows {
            let mut contents = self.contents(topic, shapes, may_have_rows)?;
            let is_empty = contents.is_empty();
            let lacks_rows = is_empty || mark(shapes, snapshot, &mut contents)? > 0;
            self.delete_surplus(&entries[0], &contents, origin)?;
            for entry in entries.iter().filter(|_| lacks_rows) {
                self.write_rows(entry, snapshot, origin, Some(&mut contents).filter(|_| !is_empty))?;
            }
        }
        shapes.iter().for_each(|shape| {
            self.register.update(&shape.name, |entry| entry.snapshot_lsn = Some(snapshot.lsn))
        });
        Ok(())
    }

    fn write_rows(
        &mut self,
        entry: &Entry,
        snapshot: &Snapshot<'_>,
        origin: Origin<'_>,
        mut contents: Option<&mut Contents>,
    ) -> Result<(), Halt> {
        let Some(route) = self.new_route(entry, Layout::of_shape(&entry.shape)) else { return Ok(()) };
        let (partition, origin) =
            (event::partition(&entry.shape), Origin { table: &route.members, ..origin });
        each_row(&entry.shape, snapshot, |key, row| {
            if contents
                .as_mut()
                .map_or(Ok(false), |own| own.unmark(key.as_ref(), row, partition.as_deref()))?
            {
                return Ok(());
            }
            let value = event::event('r', [None, Some(row)], &origin, clock::now_millis());
            self.cx.books.borrow_mut().head.records_in += u64::from(self.cx.target.is_none());
            self.push(&route, vec![(key.clone(), Some(value))], 0, || {
                blocked(&route, key.as_deref().unwrap_or(row))
            })?;
            Ok(self.commit_if_full()?)
        })
    }

    /// How a topic differs from the tables of a snapshot, if it does.
    pub(in crate::replication) fn verify(
        &self,
        topic: &str,
        shapes: &[&Shape],
        snapshot: &Snapshot<'_>,
    ) -> Result<Option<String>, Halt> {
        let mut contents = self.contents(topic, shapes, true)?;
        let lacked = mark(shapes, snapshot, &mut contents)?;
        let surplus = contents.surplus().map(|held| Ok(held?.1)).sum::<Result<u64, Stop>>()?;
        Ok((lacked + surplus > 0).then(|| {
            let (job, table) = (&self.cx.task.name, shapes[0].root().as_argument());
            format!("the topic {topic} lacks {lacked} rows or has other values for them, and has {surplus} that the source lacks: ottla job recopy {job} {table}")
        }))
    }
}

/// A row of a snapshot, by its key or its values.
fn blocked(Route { name, topic, .. }: &Route, identity: &[u8]) -> Blocked {
    let id =
        format!("row-{}", hex::encode(dataflow::encoding::digest(&[topic.as_bytes(), identity].concat())));
    Blocked::new(id, &format!("{name}: {}", String::from_utf8_lossy(&identity[..identity.len().min(1_000)])))
}

/// Passes on the key and the JSON of each row of a table.
fn each_row(
    shape: &Shape,
    snapshot: &Snapshot<'_>,
    mut take: impl FnMut(Option<Bytes>, &[u8]) -> Result<(), Halt>,
) -> Result<(), Halt> {
    let (layout, mut json) = (Layout::of_shape(shape), Vec::new());
    snapshot.read(shape, &quote_all(shape.stored().map(|column| &column.name)), |lines| {
        lines.iter().map(event::parse_line).try_for_each(|row| {
            json.clear();
            layout.row(&row, &mut json);
            take(layout.key(&row), &json)
        })
    })
}

/// Marks the rows of some tables, and returns how many of them the topic lacks.
fn mark(shapes: &[&Shape], snapshot: &Snapshot<'_>, contents: &mut Contents) -> Result<u64, Halt> {
    let mut lacked = 0;
    for shape in shapes {
        let partition = event::partition(shape);
        each_row(shape, snapshot, |key, row| {
            lacked += u64::from(!contents.mark(key.as_ref(), row, partition.as_deref())?);
            Ok(())
        })?;
    }
    Ok(lacked)
}
