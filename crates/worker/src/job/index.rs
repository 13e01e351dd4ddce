//! The index of the topic that a job writes: the offset of the latest committed record of each key.
//!
//! It is built from the topic, so it also has the records of other producers. A key that is not spelled as the job spells it may
//! belong to any row, so every lookup gets those records too.

use super::load::Load;
use super::room;
use super::store::{Mark, Store, StoreConfig};
use crate::cluster::Cluster;
use crate::parent::Parent;
use crate::source::{Extent, Reader as _, Record, Topic};
use crate::stop::Stop;
use arrow::datatypes::DataType;
use bytes::Bytes;
use dataflow::Store as _;
use dataflow::encoding::{Reader, bounded, put_int};
use jobs::protocol::{Event, Task};
use sql::{Job, Key};
use std::collections::{BTreeMap, BTreeSet};

/// What an entry begins with. The record's key and its partition follow.
const OWN: &[u8] = &[0];
const FOREIGN: &[u8] = &[1];
const END: &[u8] = &[2];
const FOREIGN_MAX: usize = 100;
/// An index is never continued by another worker.
const NO_MARK: Mark = Mark { offset: 0, millis: 0 };

/// Responds to lookups until it is stopped.
pub(super) fn run(
    job: &Job,
    (task, place): (&Task, &StoreConfig),
    cluster: &Cluster,
    parent: &Parent,
) -> Result<(), Stop> {
    let target = &job.target;
    let is_iso = |field: &arrow::datatypes::FieldRef| {
        target.record_key.encoding.has_iso_times()
            && target.key.contains(field.name())
            && matches!(field.data_type(), DataType::Timestamp(..))
    };
    if !matches!(job.key, Key::Columns(_)) || target.fields().iter().any(is_iso) {
        return Err(Stop::fail(
            "its job keeps the keys of its input, or writes keys with ISO 8601 timestamps",
        ));
    }
    let missing = || Stop::fail("the topic does not exist");
    let mut topic = Topic::open(cluster, &target.topic, Extent::default())?.ok_or_else(missing)?;
    let store = place.replace(None)?;
    let mut load = Load::new(&store, place.memory_bytes)?;
    while let Some(records) = topic.next()? {
        load.add(entries(records, &target.key)?, NO_MARK)?;
        room::check(&store, task)?;
    }
    load.flush()?;
    drop(load);
    loop {
        let keys = parent.keys()?;
        topic.extend()?;
        while let Some(records) = topic.next()? {
            store.write(BTreeMap::from_iter(entries(records, &target.key)?), NO_MARK)?;
            room::check(&store, task)?;
        }
        parent.send(&Event::Found(find(&store, &keys)?))?;
        parent.flush()?;
    }
}

fn entries(records: Vec<Record>, columns: &[String]) -> Result<Vec<(Bytes, Option<Bytes>)>, Stop> {
    let entry = |Record { key, value, partition, offset, timestamp, .. }| {
        let key =
            key.ok_or_else(|| Stop::fail(format!("partition {partition}, offset {offset} has no key")))?;
        let kind = if is_canonical(&key, columns) { OWN } else { FOREIGN };
        let mut place = Vec::new();
        [partition.into(), offset, value.is_some().into()]
            .into_iter()
            .for_each(|number| put_int(&mut place, number));
        Ok((
            [kind, &bounded(&key), &partition.to_be_bytes()].concat().into(),
            (value.is_some() || timestamp != Some(crate::record::CLEANUP_MILLIS)).then(|| place.into()),
        ))
    };
    records.into_iter().map(entry).collect()
}

/// Whether a key is the JSON object of these columns, in their order and without optional spaces and escapes.
fn is_canonical(key: &[u8], columns: &[String]) -> bool {
    let Ok(members) = serde_json::from_slice::<BTreeMap<String, serde_json::Value>>(key) else {
        return false;
    };
    let mut spelled = Vec::with_capacity(key.len());
    for (at, name) in columns.iter().enumerate() {
        let Some(value) = members.get(name) else { return false };
        spelled.push(if at == 0 { b'{' } else { b',' });
        let _infallible = serde_json::to_writer(&mut spelled, name);
        spelled.push(b':');
        let _infallible = serde_json::to_writer(&mut spelled, value);
    }
    key.strip_suffix(b"}") == Some(&spelled)
}

fn find(store: &Store, keys: &[String]) -> Result<Vec<(i32, i64)>, Stop> {
    let between = |from: &[u8], to: &[u8], count: usize| {
        let place = |(_, value): (Vec<u8>, Vec<u8>)| {
            let mut reader = Reader(&value);
            Ok::<_, Stop>(((reader.int()?, reader.int()?), reader.int::<u8>()? == 1))
        };
        store
            .range(from, to, false)
            .take(count)
            .map(|entry| place(entry?))
            .collect::<Result<BTreeSet<_>, _>>()
    };
    if keys.is_empty() {
        return Ok(Vec::new());
    }
    let mut found = between(FOREIGN, END, FOREIGN_MAX + 1)?;
    if found.len() > FOREIGN_MAX {
        return Err(Stop::fail(format!(
            "more than {FOREIGN_MAX} of its keys are not those that its job writes"
        )));
    }
    // A tombstone counts only against a row in another partition or spelling, and compaction may have removed it.
    let has_foreign_rows = found.iter().any(|(_, is_row)| *is_row);
    for key in keys {
        let [from, to] =
            [0, u32::MAX].map(|partition| [OWN, &bounded(key.as_bytes()), &partition.to_be_bytes()].concat());
        let own = between(&from, &to, usize::MAX)?;
        if has_foreign_rows || own.iter().any(|(_, is_row)| *is_row) {
            found.extend(own);
        }
    }
    Ok(found.into_iter().map(|(place, _)| place).collect())
}
