//! Creates and describes the topics of tables, and chooses those that need a copy.

use super::Topics;
use super::names::{self, Owner};
use crate::replication::context::Context;
use crate::replication::halt::Halt;
use crate::replication::index::{Description, index_of, index_topic};
use crate::replication::plan::{is_readable_as, is_same_table};
use crate::replication::register::{Entry, foreign_rows};
use crate::replication::shape::{Catalog, Name, Shape};
use crate::replication::state::BATCH_BYTES;
use client::{AlterOp, ConfigResource, ErrorCode, NewTopic, Operation, ProducerRecord};
use postgres::slot::IDLE_EVERY;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use worker_base::clock;
use worker_base::cluster::Offsets;
use worker_base::record::RECORD_BYTES_MAX;
use worker_base::stop::Stop;

/// The `max.message.bytes` of a topic whose settings the owner may not see.
const MESSAGE_BYTES: usize = 1 << 20;

#[derive(Clone)]
pub(super) struct Described {
    pub(super) id: String,
    /// [`Owner::has_keys`].
    has_keys: bool,
    pub(super) partitions: i32,
    pub(super) bytes_max: usize,
    /// The last one that this worker has written to the index.
    description: String,
}

fn create(cx: &Context<'_>, topic: &str, is_compacted: bool) -> Result<(), Stop> {
    let policy = if is_compacted { "compact" } else { "delete" };
    let configs = [
        ("cleanup.policy", policy),
        ("retention.ms", "-1"),
        ("max.message.bytes", &RECORD_BYTES_MAX.to_string()),
    ];
    let configs = configs.map(|(key, value)| (key.to_owned(), value.to_owned())).into();
    let replication_factor = cx.cluster.replication_factor([&*cx.task.state_topic])?;
    cx.cluster.create(NewTopic { partitions: Some(1), replication_factor, configs, ..NewTopic::named(topic) })
}

/// A broker shows only the permissions for an existing topic, so this creates the index.
pub(in crate::replication) fn check_permissions(cx: &Context<'_>, prefix: &str) -> Result<(), Halt> {
    let index = index_topic(prefix);
    let created = cx.cluster.describe(&index).map(drop).or_else(|_| create(cx, &index, true));
    let allowed = cx.cluster.ask(async |admin| admin.topic_operations(&index).await);
    let needed = [Operation::Read, Operation::Write, Operation::DescribeConfigs];
    let is_denied = match (allowed, created) {
        (Ok(allowed), _) => !needed.iter().all(|operation| allowed.contains(operation)),
        (Err(error), _) if error.code() == ErrorCode::TopicAuthorizationFailed => true,
        // The broker's error names a missing permission too.
        (Err(_), Err(stop)) => return Err(Halt::waiting(stop)),
        (Err(_), Ok(())) => false,
    };
    if is_denied {
        return Err(Halt::Wait(format!(
            "its owner needs Create, Read, Write and DescribeConfigs on the topics with the prefix {prefix}."
        )));
    }
    Ok(())
}

/// Says in their index that the topics of a job without a prefix get no more changes.
pub(super) fn abandon_all(cx: &Context<'_>) -> Result<(), Stop> {
    if cx.state.borrow().head.topics.is_none() {
        return Ok(());
    }
    let (entries, mut records) = (cx.state.borrow().entries()?, Vec::new());
    let topics = BTreeSet::from_iter(entries.into_iter().map(|entry| entry.topic));
    for index in BTreeSet::from_iter(topics.iter().filter_map(|topic| index_of(topic))) {
        let own = cx.runtime.descriptions(&index, &|topic| topics.contains(topic))?.into_iter();
        records.extend(own.filter(|(_, old)| old.caveat.is_none()).map(|(topic, old)| {
            let caveat = Some("gets no more changes: its replication has no 'topic.prefix' now".to_owned());
            index_record(&topic, serde_json::json!(Description { caveat, ..old }).to_string())
        }));
    }
    cx.state.borrow_mut().head.topics = None;
    cx.commit(records, Vec::new())
}

fn index_record(topic: &str, description: String) -> ProducerRecord {
    ProducerRecord {
        topic: index_of(topic).unwrap_or_default().into(),
        partition: Some(0),
        key: Some(topic.to_owned().into()),
        value: Some(description.into()),
        ..ProducerRecord::default()
    }
}

impl Topics<'_> {
    fn topic_of(&self, shape: &Shape) -> String {
        names::topic(self.prefix, shape.root())
    }

    pub(in crate::replication) fn by_topic<'s>(
        &self,
        tables: &[&'s Shape],
    ) -> BTreeMap<String, Vec<&'s Shape>> {
        let mut all = BTreeMap::<_, Vec<_>>::new();
        tables.iter().for_each(|shape| all.entry(self.topic_of(shape)).or_default().push(*shape));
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
        let (owners, dropped) = (names::owners(self.prefix, catalog), self.register.dropped(catalog));
        catalog.values().for_each(|shape| self.register.learn(shape));
        let restated = self.register.entries().filter(|entry| !entry.starts.is_empty());
        let starts =
            BTreeMap::from_iter(restated.map(|entry| (entry.destination_id.clone(), entry.starts.clone())));
        for (topic, owner) in &owners {
            self.open_topic(topic, owner, &starts)
                .map_err(|halt| halt.during(&format!("the topic {topic} of {}", owner.shape.name)))?;
        }
        self.owners = owners;
        (self.copies, self.removals, self.routes) = (BTreeSet::new(), dropped, Default::default());
        for shape in catalog.values().filter(|shape| shape.is_leaf()) {
            self.plan_table(shape, &self.topic_of(shape), forced.contains(&shape.name));
        }
        for name in mismatched.iter().filter(|name| !catalog.contains_key(name)) {
            self.register.update(name, |entry| entry.snapshot_lsn = None);
        }
        for entry in
            Vec::from_iter(self.removals.extract_if(.., |entry| !self.owners.contains_key(&entry.topic)))
        {
            self.abandon(&entry, catalog)?;
        }
        Ok(self.has_work())
    }

    /// A topic whose table is gone keeps its rows, and the index says that it gets no more.
    fn abandon(
        &mut self,
        Entry { shape, topic, starts, destination_id, is_scoped, .. }: &Entry,
        catalog: &Catalog,
    ) -> Result<(), Stop> {
        let Some(described) = self.describe(topic)?.filter(|own| own.id == *destination_id) else {
            return Ok(());
        };
        // After a change of the prefix, that is not the job's present index.
        if index_of(topic).map_or(Ok(None), |index| self.cx.cluster.find(&index))?.is_none() {
            return Ok(());
        }
        let caveat = Some(match catalog.values().find(|other| other.oid == shape.oid) {
            Some(other) => {
                format!("gets no more changes: its rows now go to {}", self.topic_of(other))
            }
            None => "gets no more changes: its table was dropped, or is no longer replicated".to_owned(),
        });
        let shape = Shape { key: if *is_scoped { Vec::new() } else { shape.key.clone() }, ..shape.clone() };
        self.publish(
            topic,
            Described { description: names::description(topic, &shape, starts, caveat), ..described },
        );
        Ok(())
    }

    fn plan_table(&mut self, shape: &Shape, topic: &str, is_forced: bool) {
        let (id, entry) = (&self.known[topic].id, self.register.get(&shape.name));
        let own = entry.filter(|entry| entry.destination_id == *id);
        let is_restated = own.is_some_and(|own| {
            own.regains_column(shape)
                || !is_readable_as(&own.shape, shape)
                || own.is_scoped != self.owners[topic].scopes(shape)
        });
        if !is_forced && !is_restated && !self.register.needs_copy(shape, Some(id)) {
            return;
        }
        self.copies.insert(shape.name.clone());
        let moved = entry.filter(|entry| entry.topic != topic).cloned();
        self.removals.extend(moved.clone().filter(|entry| entry.shape.oid != 0));
        // An event without a key names its row by values, which DDL may have changed.
        let continues =
            !is_restated && !shape.key.is_empty() && own.is_some_and(|own| is_same_table(&own.shape, shape));
        self.register.update(&shape.name, |entry| {
            entry.snapshot_lsn.take_if(|_| !continues);
            (entry.is_stale, entry.is_restated) = (true, entry.is_restated || is_restated);
        });
        moved.into_iter().for_each(|entry| self.register.keep_topic(entry));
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
        Ok(Some(Described {
            id: found.id.to_string(),
            partitions,
            bytes_max,
            description: String::new(),
            has_keys: false,
        }))
    }

    fn describe_or_create(&self, topic: &str, is_compacted: bool) -> Result<Described, Halt> {
        if let Some(described) = self.describe(topic).map_err(Halt::waiting)? {
            return Ok(described);
        }
        create(self.cx, topic, is_compacted).map_err(Halt::waiting)?;
        self.describe(topic)?.ok_or_else(|| Halt::Wait("it is not created yet".to_owned()))
    }

    /// Makes a topic fit a table, and describes it in the index ahead of its events.
    /// `starts` has those of each topic, by its id.
    fn open_topic(
        &mut self,
        topic: &str,
        Owner { shape, has_keys }: &Owner,
        starts: &BTreeMap<String, Offsets>,
    ) -> Result<(), Halt> {
        let (cx, index) = (self.cx, index_topic(self.prefix));
        let description =
            |id: &String| names::description(topic, shape, starts.get(id).unwrap_or(&Offsets::new()), None);
        if self
            .known
            .get(topic)
            .is_some_and(|known| known.has_keys == *has_keys && known.description == description(&known.id))
        {
            return Ok(());
        }
        cx.begin(&format!("preparing the topic {topic}"));
        cx.report()?;
        if !self.known.contains_key(&index) {
            self.known.insert(index.clone(), self.describe_or_create(&index, true)?.into());
        }
        let described = self.describe_or_create(topic, *has_keys)?;
        let is_own = self.register.owns(&described.id);
        if !is_own && !cx.options.replaces_rows && cx.cluster.has_records(topic)? {
            return Err(foreign_rows("it"));
        } else if described.bytes_max < BATCH_BYTES {
            return Err(Halt::Wait(format!("raise its max.message.bytes to at least {BATCH_BYTES}")));
        } else if !has_keys && cx.cluster.is_compacted(topic)? == Some(true) {
            // A compacted topic rejects records without a key.
            let changes = [("cleanup.policy".to_owned(), AlterOp::Set("delete".to_owned()))];
            let altered = cx.cluster.ask(async |admin| {
                admin.alter_configs(&ConfigResource::Topic(topic.to_owned()), &changes).await
            });
            altered.map_err(|error| {
                Halt::Wait(format!("the table has no key, so set cleanup.policy=delete: {error}"))
            })?;
        }
        let description = description(&described.id);
        self.publish(topic, Described { description, has_keys: *has_keys, ..described });
        Ok(())
    }

    /// Says in the index that the events of a topic fit a shape only from some offsets on.
    pub(super) fn begin_at(&mut self, topic: &str, starts: &Offsets) {
        self.publish(
            topic,
            Described {
                description: names::description(topic, &self.owners[topic].shape, starts, None),
                ..Described::clone(&self.known[topic])
            },
        );
    }

    fn publish(&mut self, name: &str, described: Described) {
        self.records.push(index_record(name, described.description.clone()));
        self.known.insert(name.to_owned(), Rc::new(described));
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
}
