//! Makes the rows of topics equal to those of a snapshot, by the fewest events.

use super::contents::Contents;
use super::event::{self, Layout, Origin};
use super::{Route, Topics};
use crate::replication::halt::Halt;
use crate::replication::register::Entry;
use crate::replication::shape::{Catalog, Name, Shape};
use crate::replication::source::Snapshot;
use bytes::Bytes;
use client::OffsetSpec;
use jobs::Blocked;
use postgres::quoting::quote_all;
use worker_base::clock;
use worker_base::cluster::Offsets;
use worker_base::stop::Stop;

impl Topics<'_> {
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
                millis: snapshot.millis,
                reselected: &[],
                unavailable: &[],
            };
            for entry in std::mem::take(&mut self.removals) {
                self.register.update(&entry.shape.name, |own| own.snapshot_lsn = None);
                self.truncate(&entry.shape.name, origin)?;
            }
            let copies = Vec::from_iter(std::mem::take(&mut self.copies).iter().map(|name| &catalog[name]));
            let all = self.by_topic(&copies);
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
                self.push(&route, records, (0, origin.millis), || blocked(&route, &held.before))?;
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
        let (id, partitions) = (self.known[topic].id.clone(), self.known[topic].partitions);
        let siblings = Vec::from_iter(self.register.entries().filter(|entry| entry.destination_id == id));
        let is_copied = |entry: &&Entry| shapes.iter().any(|shape| shape.name == entry.shape.name);
        // A table that returns to a topic finds the rows and the shape that it has left there.
        let returns = !siblings.is_empty() && siblings.iter().all(|entry| entry.has_no_table());
        let may_have_rows = (siblings.is_empty() || returns || siblings.iter().any(is_copied))
            && self.cx.cluster.has_records(topic)?;
        let is_whole = siblings.iter().all(|entry| entry.snapshot_lsn.is_none() || is_copied(entry));
        let is_restated =
            returns || (is_whole && siblings.iter().any(|entry| entry.is_restated && is_copied(entry)));
        // A rebuild has to correct the rows that the job has written, whatever `snapshot.mode` is.
        let copies_rows =
            self.is_loaded || self.cx.options.copies_rows || (self.cx.generation > 0 && !siblings.is_empty());
        let (partitions, starts) = siblings
            .first()
            .map_or((partitions, Offsets::new()), |first| (first.partitions, first.starts.clone()));
        let common = Entry {
            destination_id: id,
            topic: topic.to_owned(),
            partitions,
            starts,
            is_restated,
            ..Entry::default()
        };
        let entries = Vec::from_iter(shapes.iter().map(|shape| Entry {
            shape: Shape::clone(shape),
            is_scoped: self.owners[topic].scopes(shape),
            ..common.clone()
        }));
        entries.iter().for_each(|entry| self.register.put(entry.clone()));
        // From here on the records of the topic are the job's, also if their transaction is aborted.
        self.commit(false, false)?;
        if copies_rows {
            let mut contents = self.contents(topic, shapes, may_have_rows)?;
            let keeps_rows = !is_restated && !contents.is_empty();
            let lacks_rows = !keeps_rows || self.mark(topic, shapes, snapshot, &mut contents)? > 0;
            self.delete_surplus(&entries[0], &contents, origin)?;
            if is_restated {
                self.restate(&common)?;
            }
            for entry in entries.iter().filter(|_| lacks_rows) {
                self.write_rows(entry, snapshot, origin, keeps_rows.then_some(&mut contents))?;
            }
        }
        shapes.iter().for_each(|shape| {
            self.register.update(&shape.name, |entry| entry.snapshot_lsn = Some(snapshot.lsn))
        });
        Ok(())
    }

    /// Lets queries begin at the end of a topic whose rows are all deleted.
    fn restate(&mut self, Entry { topic, destination_id, .. }: &Entry) -> Result<(), Halt> {
        self.commit(false, false)?;
        let starts = self.cx.cluster.offsets(topic, OffsetSpec::Latest)?;
        let siblings = self.register.entries().filter(|entry| entry.destination_id == *destination_id);
        for name in Vec::from_iter(siblings.map(|entry| entry.shape.name.clone())) {
            self.register.update(&name, |entry| (entry.starts, entry.is_restated) = (starts.clone(), false));
        }
        self.begin_at(topic, &starts);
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
        each_row(&entry.shape, &route.layout, snapshot, |key, row| {
            if contents
                .as_mut()
                .map_or(Ok(false), |own| own.unmark(key.as_ref(), row, partition.as_deref()))?
            {
                return Ok(());
            }
            let value = event::event('r', [None, Some(row)], &origin, clock::now_millis());
            self.cx.state.borrow_mut().head.records_in += u64::from(self.cx.target.is_none());
            self.push(&route, vec![(key.clone(), Some(value))], (0, origin.millis), || {
                blocked(&route, key.as_deref().unwrap_or(row))
            })?;
            Ok(self.commit_if_full()?)
        })
    }

    /// Marks the rows of some tables, and returns how many of them their topic lacks.
    fn mark(
        &self,
        topic: &str,
        shapes: &[&Shape],
        snapshot: &Snapshot<'_>,
        contents: &mut Contents,
    ) -> Result<u64, Halt> {
        let mut lacked = 0;
        for shape in shapes {
            let partition = event::partition(shape);
            let layout = Layout::of_shape(shape)
                .scoped(partition.clone().filter(|_| self.owners[topic].scopes(shape)));
            each_row(shape, &layout, snapshot, |key, row| {
                lacked += u64::from(!contents.mark(key.as_ref(), row, partition.as_deref())?);
                Ok(())
            })?;
        }
        Ok(lacked)
    }

    /// How a topic differs from the tables of a snapshot, if it does.
    pub(in crate::replication) fn verify(
        &self,
        topic: &str,
        shapes: &[&Shape],
        snapshot: &Snapshot<'_>,
    ) -> Result<Option<String>, Halt> {
        let mut contents = self.contents(topic, shapes, true)?;
        let lacked = self.mark(topic, shapes, snapshot, &mut contents)?;
        let surplus = contents.surplus().map(|held| Ok(held?.1)).sum::<Result<u64, Stop>>()?;
        Ok((lacked + surplus > 0).then(|| {
            let (job, table) = (&self.cx.task.name, shapes[0].root().as_argument());
            let lacks = format!("lacks {lacked} rows or has other values for them");
            let remedy = format!("ottla job recopy {job} {table}");
            format!("the topic {topic} {lacks}, and has {surplus} that the source lacks: {remedy}")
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
    layout: &Layout,
    snapshot: &Snapshot<'_>,
    mut take: impl FnMut(Option<Bytes>, &[u8]) -> Result<(), Halt>,
) -> Result<(), Halt> {
    let mut json = Vec::new();
    snapshot.read(shape, &quote_all(shape.stored().map(|column| &column.name)), |lines| {
        lines.iter().map(event::parse_line).try_for_each(|row| {
            json.clear();
            layout.row(&row, &mut json);
            take(layout.key(&row), &json)
        })
    })
}
