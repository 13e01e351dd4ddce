//! Reads a mirror topic and its source, and checks that the mirror has every offset that the source has.
//!
//! Batches are compared by their checksums. Each cluster compacts at other times, so compacted topics are compared by keys.

mod keys;

use super::{LOOK_EVERY, MirrorError, Outcome};
use crate::link::copier::deleted_here;
use crate::source;
use base::EndOffset;
use client::{Admin, ClusterSettings, ConfigResource, OffsetSpec, TopicPartition};
use std::collections::BTreeMap;
use std::time::Duration;
use wire::record::{BatchHeader, CheckedBatches};

/// Bytes of one fetch.
const FETCH_BYTES: i32 = 4 << 20;

/// Compares topics of two clusters.
pub struct Verifier {
    here: (Admin, ClusterSettings),
    there: (Admin, ClusterSettings),
    patience: Duration,
    /// How long the next partition gets to catch up.
    wait_left: std::cell::Cell<Duration>,
}

/// The result for one partition.
#[derive(Clone, Debug, Default)]
pub struct Verified {
    /// The partition.
    pub partition: i32,
    /// The first offset that both clusters have and the offset after the last one, if they are known.
    pub range: Option<(i64, i64)>,
    /// How many bytes were compared.
    pub bytes: u64,
    /// Whether the last values of keys were compared instead of batches.
    pub by_keys: bool,
    /// What differs or was not compared. Empty if the mirror has everything that the source has.
    pub failures: Vec<String>,
    /// The log start offset here, if the mirror keeps records that the source has deleted.
    pub kept_from: Option<i64>,
}

/// A topic in one of the clusters.
struct Side<'a> {
    admin: &'a Admin,
    settings: &'a ClusterSettings,
    topic: &'a str,
    /// What messages call it.
    name: &'static str,
    leaders: BTreeMap<i32, Option<i32>>,
    patience: Duration,
}

impl Verifier {
    /// `patience` limits the wait for lagging partitions, and for reads that make no progress.
    #[must_use]
    pub fn new(here: ClusterSettings, there: ClusterSettings, patience: Duration) -> Self {
        Self {
            here: (Admin::new(here.clone()), here),
            there: (Admin::new(there.clone()), there),
            patience,
            wait_left: patience.into(),
        }
    }

    /// Compares every partition of the source topic.
    ///
    /// # Errors
    /// If one of the topics cannot be described.
    pub async fn verify(&self, topic: &str, source_topic: &str) -> Outcome<Vec<Verified>> {
        let here = Side::new(&self.here, topic, "the mirror", self.patience).await?;
        let there = Side::new(&self.there, source_topic, "the source", self.patience).await?;
        let by_keys = match there.is_compacted().await {
            Ok(is_compacted) => is_compacted,
            Err(_) => here.is_compacted().await?,
        };
        let mut all = Vec::new();
        for partition in there.leaders.keys() {
            let mut found = Verified { partition: *partition, by_keys, ..Verified::default() };
            if let Err(error) = self.compare([&here, &there], &mut found).await {
                found.failures.push(format!("not verified: {error}"));
            }
            all.push(found);
        }
        for partition in here.leaders.keys().filter(|partition| !there.leaders.contains_key(partition)) {
            let failures = vec!["the source has no such partition".to_owned()];
            all.push(Verified { partition: *partition, failures, ..Verified::default() });
        }
        Ok(all)
    }

    async fn compare(&self, [here, there]: [&Side<'_>; 2], found: &mut Verified) -> Outcome {
        let partition = found.partition;
        here.leader(partition)?;
        let source_end = there.offset(partition, OffsetSpec::Latest).await?;
        let (mut end, mut wait) = (here.offset(partition, OffsetSpec::Latest).await?, self.wait_left.get());
        while end < source_end && !wait.is_zero() {
            tokio::time::sleep(LOOK_EVERY).await;
            (end, wait) =
                (here.offset(partition, OffsetSpec::Latest).await?, wait.saturating_sub(LOOK_EVERY));
        }
        if end < source_end {
            // Only a wait in vain counts, and each later partition still gets a moment.
            self.wait_left.set(LOOK_EVERY);
        }
        // In this order, a mirror that follows its source never seems to be ahead of it.
        let start = here.offset(partition, OffsetSpec::Earliest).await?;
        let source_start = there.offset(partition, OffsetSpec::Earliest).await?;
        let latest = there.offset(partition, OffsetSpec::Latest).await?;
        if start > source_start {
            found.failures.push(deleted_here(source_start, start));
        }
        if end < source_end {
            found.failures.push(format!("offsets {end} to {} of the source are not copied", source_end - 1));
        }
        if end > latest {
            found.failures.push(format!("offsets {latest} to {} are only in the mirror", end - 1));
        }
        found.kept_from = (start < source_start.min(end)).then_some(start);
        let range = (start.max(source_start), end.min(source_end).max(start.max(source_start)));
        found.range = Some(range);
        if !found.by_keys {
            compare_batches([here, there], range, found).await?;
        } else if end >= source_end {
            keys::compare([here, there], range, found).await?;
        }
        Ok(())
    }
}

async fn compare_batches(
    [here, there]: [&Side<'_>; 2],
    (mut next, end): (i64, i64),
    found: &mut Verified,
) -> Outcome {
    while next < end {
        let (own, theirs) =
            tokio::try_join!(here.batches(found.partition, next), there.batches(found.partition, next))?;
        for (own, theirs) in own.iter().zip(&theirs) {
            if !own.is_copy_of(theirs) {
                let at = own.base_offset.min(theirs.base_offset).max(next);
                found.failures.push(format!("differ from offset {at} on"));
                return Ok(());
            }
            found.bytes += own.total_bytes();
            next = own.end_offset().0;
        }
    }
    Ok(())
}

impl<'a> Side<'a> {
    async fn new(
        (admin, settings): &'a (Admin, ClusterSettings),
        topic: &'a str,
        name: &'static str,
        patience: Duration,
    ) -> Outcome<Self> {
        admin.connect().await?;
        let described = admin.describe_topics(&[topic]).await?;
        let leaders = described
            .iter()
            .flat_map(|topic| &topic.partitions)
            .map(|part| (part.index, part.leader))
            .collect();
        Ok(Self { admin, settings, topic, name, leaders, patience })
    }

    fn failure(&self, what: &str) -> MirrorError {
        MirrorError::Unready(format!("{} {what}", self.name))
    }

    fn leader(&self, partition: i32) -> Outcome<i32> {
        let leader =
            self.leaders.get(&partition).ok_or_else(|| self.failure("does not have the partition"))?;
        leader.ok_or_else(|| self.failure("has no leader"))
    }

    async fn is_compacted(&self) -> Outcome<bool> {
        let resource = ConfigResource::Topic(self.topic.to_owned());
        let set = self.admin.describe_configs(&resource, Some(&["cleanup.policy"])).await?;
        Ok(set.iter().any(|entry| entry.value.as_ref().is_some_and(|policy| policy.contains("compact"))))
    }

    async fn offset(&self, partition: i32, spec: OffsetSpec) -> Outcome<i64> {
        let found = self.admin.list_offsets(self.topic, Some(&[partition]), spec).await?;
        found
            .first()
            .and_then(|found| found.offset)
            .map(|offset| offset.0)
            .ok_or_else(|| self.failure("returns no offset"))
    }

    /// The headers of at least one batch from an offset on. Their checksums are right.
    async fn batches(&self, partition: i32, offset: i64) -> Outcome<Vec<BatchHeader>> {
        let unreadable = |why: String| self.failure(&format!("cannot be read at offset {offset}: {why}"));
        let (leader, part) =
            (self.leader(partition)?, TopicPartition { topic: self.topic.into(), partition });
        let bytes = source::records_within(self.patience, self.admin, leader, &part, (offset, FETCH_BYTES));
        let bytes = bytes.await.map_err(unreadable)?;
        let batches = CheckedBatches::from_leader(&bytes, EndOffset::ZERO)
            .map_err(|error| unreadable(error.to_string()))?;
        let batches = batches.ok_or_else(|| unreadable("the response is empty".to_owned()))?;
        Ok(batches.iter().map(|batch| *batch.header()).collect())
    }
}
