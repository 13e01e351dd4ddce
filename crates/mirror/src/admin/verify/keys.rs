//! Compares compacted partitions by the last committed value of each key. The keys of one partition are held in memory.

use super::{LOOK_EVERY, Outcome, Side, Verified};
use base::EndOffset;
use client::{
    Consumer, ConsumerEvent, ConsumerRecord, ConsumerSettings, Isolation, OffsetReset, OffsetSpec, Seek,
    TopicPartition,
};
use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use tokio::time::{Instant, timeout};

/// How often the comparison is extended to the source's new end.
const ROUNDS_MAX: usize = 4;
/// Records per poll.
const POLL_MAX: usize = 1_000;

/// The offset and the hash of each key's last record. Keys that end in a tombstone are absent.
type Table = BTreeMap<Option<Vec<u8>>, (i64, u64)>;

pub(super) async fn compare(
    [here, there]: [&Side<'_>; 2],
    (start, end): (i64, i64),
    found: &mut Verified,
) -> Outcome {
    let (mut own, mut theirs, mut range) = (Table::new(), Table::new(), (start, end));
    for round in 1.. {
        let (bytes, _) = tokio::try_join!(
            read(here, found.partition, range, &mut own),
            read(there, found.partition, range, &mut theirs)
        )?;
        (found.bytes, found.range) = (found.bytes + bytes, Some((start, range.1)));
        if own == theirs {
            return Ok(());
        }
        // One side may have compacted a value away for a record that was written during the comparison.
        range = (range.1, there.offset(found.partition, OffsetSpec::Latest).await?);
        if range.1 <= range.0 || round == ROUNDS_MAX {
            break;
        }
    }
    let differing: BTreeSet<_> =
        own.keys().chain(theirs.keys()).filter(|key| own.get(*key) != theirs.get(*key)).collect();
    if let Some(key) = differing.first() {
        let at = |table: &Table| {
            table.get(*key).map_or_else(|| "absent".to_owned(), |(offset, _)| format!("at offset {offset}"))
        };
        let name = key.as_deref().unwrap_or_default().escape_ascii().to_string();
        found.failures.push(format!(
            "{} keys differ; \"{name:.80}\" is {} in the mirror and {} in the source",
            differing.len(),
            at(&own),
            at(&theirs)
        ));
    }
    Ok(())
}

/// Applies the records of a range to a table, and returns their size.
async fn read(side: &Side<'_>, partition: i32, (start, end): (i64, i64), table: &mut Table) -> Outcome<u64> {
    let consumer = Consumer::new(ConsumerSettings {
        cluster: side.settings.clone(),
        isolation: Isolation::ReadCommitted,
        offset_reset: OffsetReset::Earliest,
        ..ConsumerSettings::new(side.settings.bootstrap.clone())
    });
    let part = TopicPartition { topic: side.topic.into(), partition };
    consumer.assign(&[(part.clone(), Seek::Offset(EndOffset(start)))]);
    let (mut next, mut moved_at, mut bytes) = (start, Instant::now(), 0);
    let mut why = "a transaction may be open".to_owned();
    while next < end {
        if let Ok(polled) = timeout(LOOK_EVERY, consumer.poll(POLL_MAX)).await {
            bytes += polled
                .records
                .iter()
                .filter(|record| record.offset.0 < end)
                .map(|record| apply(record, table))
                .sum::<u64>();
            if let Some(ConsumerEvent::Partition { error, .. }) = polled.events.last() {
                why = error.to_string();
            }
        }
        if let Some(position) = consumer.position(&part).filter(|position| position.0 > next) {
            (next, moved_at) = (position.0, Instant::now());
        } else if moved_at.elapsed() > side.patience {
            return Err(side.failure(&format!("cannot be read from offset {next} to {}: {why}", end - 1)));
        }
    }
    Ok(bytes)
}

fn apply(record: &ConsumerRecord, table: &mut Table) -> u64 {
    let key = record.key.as_deref().map(<[u8]>::to_vec);
    let bytes = [&record.key, &record.value].into_iter().flatten().map(|field| field.len() as u64).sum();
    if record.value.is_none() {
        table.remove(&key);
        return bytes;
    }
    let mut hasher = DefaultHasher::new();
    (&record.value, record.timestamp.0).hash(&mut hasher);
    record.headers.iter().for_each(|header| (&header.key, &header.value).hash(&mut hasher));
    table.insert(key, (record.offset.0, hasher.finish()));
    bytes
}
