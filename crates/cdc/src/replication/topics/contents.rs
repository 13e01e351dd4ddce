//! The rows that the events of a topic leave, for comparing them with a table. They spill to disk, and are discarded
//! afterwards, so the job's state does not grow with its tables.

use crate::replication::context::Context;
use crate::replication::runtime::SpillStore;
use crate::replication::shape::Shape;
use bytes::Bytes;
use client::OffsetSpec;
use dataflow::State;
use dataflow::encoding::{Reader, digest, put_bytes, put_int};
use formats::json_text::JsonText;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use worker_base::record::Record;
use worker_base::stop::Stop;

const MEMORY_BYTES: usize = 16 << 20;
const POLL: Duration = Duration::from_millis(5);
/// What the keys of the store begin with.
const ROWS: [u8; 1] = [0];

pub(super) struct Contents {
    /// It reads from the store, so it has to be dropped first.
    rows: State,
    store: Box<dyn SpillStore>,
    /// The columns that count, because events keep those that the table has lost.
    columns: BTreeSet<String>,
}

/// A row, or without a key several equal ones.
#[derive(Default)]
pub(super) struct Held {
    pub(super) key: Option<Bytes>,
    /// The `before` of its deletion.
    pub(super) before: Vec<u8>,
    pub(super) partition: Option<String>,
    digest: [u8; 16],
    count: u64,
    /// How many of them the table has too.
    matched: u64,
    /// Whether the table has another row with its key.
    is_superseded: bool,
}

fn members(object: JsonText<'_>) -> BTreeMap<std::borrow::Cow<'_, str>, JsonText<'_>> {
    let all = object.members().into_iter().flatten().filter(|(_, value)| !value.is_null());
    all.filter_map(|(name, value)| Some((name.string()?, value))).collect()
}

fn parse(json: &[u8]) -> Option<JsonText<'_>> {
    JsonText::parse(std::str::from_utf8(json).ok()?).ok()
}

impl Contents {
    pub(super) fn new(cx: &Context<'_>, table: &Shape) -> Self {
        Self {
            rows: State::default(),
            store: cx.runtime.spill_store(),
            columns: table.stored().map(|column| column.name.clone()).collect(),
        }
    }

    /// Adds the rows of some partitions, and those that name none.
    pub(super) fn read(
        &mut self,
        cx: &Context<'_>,
        topic: &str,
        partitions: &BTreeSet<String>,
    ) -> Result<(), Stop> {
        // The markers of the last commit follow its response.
        let ends = cx.cluster.offsets(topic, OffsetSpec::Latest)?;
        while cx.runtime.stable_ends(topic)?.iter().any(|(index, stable)| ends.get(index) > Some(stable)) {
            cx.sleep(POLL)?;
        }
        cx.runtime.read_topic(topic, &mut |batch| {
            cx.count_rows(batch.len());
            cx.report()?;
            batch.into_iter().try_for_each(|record| self.add(record, partitions))
        })
    }

    fn add(&mut self, Record { key, value, .. }: Record, partitions: &BTreeSet<String>) -> Result<(), Stop> {
        let event = value.as_deref().and_then(parse).map(members).unwrap_or_default();
        let partition = event
            .get("source")
            .and_then(|source| Some(members(*source).get("partition")?.string()?.into_owned()));
        let is_wanted = partition.as_ref().is_none_or(|name| partitions.contains(name));
        let [before, after] = ["before", "after"].map(|name| event.get(name).copied().filter(|_| is_wanted));
        if let Some(key) = key {
            // Any record of another producer counts as a row.
            let is_row = after.is_some() || (value.is_some() && !event.contains_key("op"));
            let digest = after.map(|row| self.digest(row, partition.as_deref())).unwrap_or_default();
            let held = Held {
                key: Some(key.clone()),
                before: key.to_vec(),
                partition,
                digest,
                count: is_row.into(),
                ..Held::default()
            };
            return self.put(self::digest(&key), &held);
        }
        for (row, step) in before.zip(Some(-1)).into_iter().chain(after.zip(Some(1))) {
            let digest = self.digest(row, partition.as_deref());
            let count = self.get(digest)?.count.saturating_add_signed(step);
            self.put(
                digest,
                &Held {
                    before: row.raw().into(),
                    partition: partition.clone(),
                    digest,
                    count,
                    ..Held::default()
                },
            )?;
        }
        Ok(())
    }

    fn digest(&self, row: JsonText<'_>, partition: Option<&str>) -> [u8; 16] {
        let mut text = Vec::new();
        put_bytes(&mut text, partition.unwrap_or_default().as_bytes());
        for (name, value) in members(row).into_iter().filter(|(name, _)| self.columns.contains(&**name)) {
            [&*name, value.raw()].into_iter().for_each(|part| put_bytes(&mut text, part.as_bytes()));
        }
        digest(&text)
    }

    /// The place of a table's row, what the topic has there, and whether that is equal.
    fn find(
        &self,
        key: Option<&Bytes>,
        row: &[u8],
        partition: Option<&str>,
    ) -> Result<([u8; 16], Held, bool), Stop> {
        let own = parse(row).map(|row| self.digest(row, partition)).unwrap_or_default();
        let place = key.map_or(own, |key| digest(key));
        let held = self.get(place)?;
        let is_equal = held.digest == own;
        Ok((place, held, is_equal))
    }

    /// Notes a row of the table, and returns whether the topic has it.
    pub(super) fn mark(
        &mut self,
        key: Option<&Bytes>,
        row: &[u8],
        partition: Option<&str>,
    ) -> Result<bool, Stop> {
        let (place, mut held, is_equal) = self.find(key, row, partition)?;
        let has_it = is_equal && held.matched < held.count;
        if held.count > 0 {
            (held.matched, held.is_superseded) = (held.matched + u64::from(has_it), !is_equal);
            self.put(place, &held)?;
        }
        Ok(has_it)
    }

    /// In a second pass over the table, returns for as many rows as [`mark`](Self::mark) did that the topic has them.
    pub(super) fn unmark(
        &mut self,
        key: Option<&Bytes>,
        row: &[u8],
        partition: Option<&str>,
    ) -> Result<bool, Stop> {
        let (place, held, is_equal) = self.find(key, row, partition)?;
        let has_it = is_equal && held.matched > 0;
        if has_it && key.is_none() {
            self.put(place, &Held { matched: held.matched - 1, ..held })?;
        }
        Ok(has_it)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.rows.prefixed(&ROWS).next().is_none()
    }

    /// The rows that the table lacks, each with the number of its copies.
    pub(super) fn surplus(&self) -> impl Iterator<Item = Result<(Held, u64), Stop>> {
        let count = |held: Held| {
            let count = if held.is_superseded { 0 } else { held.count - held.matched };
            (held, count)
        };
        self.rows.prefixed(&ROWS).map(move |entry| Held::decode(&entry?.1).map(count))
    }

    fn get(&self, place: [u8; 16]) -> Result<Held, Stop> {
        self.rows
            .get(&[&ROWS[..], &place].concat())?
            .map_or_else(|| Ok(Held::default()), |value| Held::decode(&value))
    }

    fn put(&mut self, place: [u8; 16], held: &Held) -> Result<(), Stop> {
        let key = [&ROWS[..], &place].concat();
        if held.count == 0 {
            self.rows.delete(key)
        } else {
            self.rows.put(key, held.encode())
        }
        if self.rows.changed_bytes() >= MEMORY_BYTES {
            self.store.spill(&mut self.rows)?;
        }
        Ok(())
    }
}

impl Held {
    fn encode(&self) -> Vec<u8> {
        let mut value = Vec::new();
        [self.count, self.matched, self.is_superseded.into(), self.key.is_some().into()]
            .into_iter()
            .for_each(|number| put_int(&mut value, number));
        [&self.digest[..], &self.before, self.partition.as_deref().unwrap_or_default().as_bytes()]
            .into_iter()
            .for_each(|part| put_bytes(&mut value, part));
        value
    }

    fn decode(value: &[u8]) -> Result<Self, Stop> {
        let mut reader = Reader(value);
        let (count, matched, is_superseded, has_key) =
            (reader.int()?, reader.int()?, reader.int::<u8>()? == 1, reader.int::<u8>()? == 1);
        let (digest, before, partition) =
            (reader.bytes()?.try_into().unwrap_or_default(), reader.bytes()?.to_vec(), reader.bytes()?);
        let (key, partition) = (
            has_key.then(|| before.clone().into()),
            (!partition.is_empty()).then(|| String::from_utf8_lossy(partition).into_owned()),
        );
        Ok(Self { key, before, partition, digest, count, matched, is_superseded })
    }
}
