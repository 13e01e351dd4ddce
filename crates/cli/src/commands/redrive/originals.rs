//! The records behind the dead letters of a share group that have no copy of them.

use super::{POLL_MAX, READ_TIMEOUT, header, is_own};
use crate::connect::Connect;
use crate::failure::{Done, Failure};
use base::EndOffset;
use client::{ConsumerEvent, ConsumerRecord, Seek, TopicPartition};
use std::collections::{BTreeMap, BTreeSet};

/// The partition and the offset of a letter's record, if the letter has nothing else of it.
fn position(letter: &ConsumerRecord) -> Option<(i32, i64)> {
    let is_bare = letter.key.is_none() && letter.value.is_none() && !letter.headers.iter().any(is_own);
    header(letter, "group").filter(|_| is_bare)?;
    Some((header(letter, "partition")?.parse().ok()?, header(letter, "offset")?.parse().ok()?))
}

/// Gives letters the key, value and headers of their records. Removes those whose records are gone, and returns their places.
pub(super) async fn fill_in(
    connect: &Connect,
    topic: &str,
    letters: &mut Vec<ConsumerRecord>,
) -> Done<Vec<(i32, i64)>> {
    let mut wanted: BTreeSet<(i32, i64)> = letters.iter().filter_map(position).collect();
    if wanted.is_empty() {
        return Ok(Vec::new());
    }
    let (consumer, _) = connect.clients()?;
    let mut found = BTreeMap::new();
    while let Some((partition, offset)) = wanted.first().copied() {
        let name = TopicPartition { topic: topic.into(), partition };
        consumer.assign(&[(name.clone(), Seek::Offset(EndOffset(offset)))]);
        let polled = tokio::time::timeout(READ_TIMEOUT, consumer.poll(POLL_MAX)).await;
        let polled =
            polled.map_err(|_| Failure::unhealthy(format!("{name} cannot be read at the moment")))?;
        let mut passed =
            polled.records.iter().filter(|it| it.partition == partition).map(|it| it.offset.0).max();
        for event in polled.events {
            match event {
                ConsumerEvent::End(ended) if ended == name && passed.is_none() => passed = Some(offset),
                ConsumerEvent::Partition { error, .. } if !error.is_retriable() => {
                    return Err(Failure::failed(format!("{name}: {error}")));
                }
                ConsumerEvent::End(_)
                | ConsumerEvent::Partition { .. }
                | ConsumerEvent::Assigned(_)
                | ConsumerEvent::Revoked(_)
                | ConsumerEvent::Lost(_)
                | ConsumerEvent::Refused(_)
                | ConsumerEvent::Committed { .. } => {}
            }
        }
        let records = polled.records.into_iter().map(|record| ((record.partition, record.offset.0), record));
        found.extend(records.filter(|(at, _)| wanted.contains(at)));
        // A log that ends before the offset is read from its start, so the offset counts as passed in any case.
        wanted.retain(|at| passed.is_none_or(|last| *at > (partition, last.max(offset))));
    }
    let id = connect.admin()?.describe_topics(&[topic]).await?.first().map(|topic| topic.id.to_string());
    let fill = |letter: &mut ConsumerRecord| {
        let Some(at) = position(letter) else { return true };
        let Some(record) = found.get(&at) else { return false };
        // A mirrored or restored topic has another id and the same records. A recreated one has later records.
        if header(letter, "topic.id") != id && record.timestamp > letter.timestamp {
            return false;
        }
        (letter.key, letter.value) = (record.key.clone(), record.value.clone());
        letter.headers.splice(..0, record.headers.iter().cloned());
        true
    };
    Ok(letters
        .extract_if(.., |letter| !fill(letter))
        .map(|letter| (letter.partition, letter.offset.0))
        .collect())
}
