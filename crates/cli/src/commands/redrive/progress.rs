//! Which dead letters are still to be sent. A group's offsets store that; their metadata lists earlier letters that have failed.

use crate::arguments::position::LogPosition;
use crate::failure::Done;
use base::EndOffset;
use client::{Admin, ConsumerRecord, GroupOffset};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

/// With this many failed letters in a partition, no new ones are tried. Twice as many fit into `offset.metadata.max.bytes`.
pub(super) const FAILED_MAX: usize = 100;
/// For letters that have failed.
pub(super) const REMEDY: &str = "The next redrive tries them again, unless it has --skip-refused";

/// The progress in a dead-letter topic.
pub(super) struct Progress {
    group: String,
    topic: String,
    partitions: BTreeMap<i32, Unsent>,
}

struct Unsent {
    failed: BTreeSet<i64>,
    new: Range<i64>,
}

impl Progress {
    pub(super) async fn read(admin: &Admin, topic: &str, group: String) -> Done<Self> {
        let described = admin.describe_topics(&[topic]).await?;
        let indexes: Vec<i32> =
            described.iter().flat_map(|topic| &topic.partitions).map(|p| p.index).collect();
        let starts = LogPosition::Beginning.offsets(admin, topic, &indexes).await?;
        let ends = LogPosition::End.offsets(admin, topic, &indexes).await?;
        let unsent = |((index, start), end): ((&i32, &i64), &i64)| {
            (*index, Unsent { failed: BTreeSet::new(), new: *start..*end })
        };
        let mut partitions: BTreeMap<_, _> = starts.iter().zip(ends.values()).map(unsent).collect();
        for committed in admin.group_offsets(&group).await?.into_iter().filter(|it| it.topic == topic) {
            let Some(Unsent { failed, new }) = partitions.get_mut(&committed.partition) else { continue };
            failed.extend(
                committed
                    .metadata
                    .split(',')
                    .filter_map(|it| it.parse::<i64>().ok())
                    .filter(|it| new.contains(it)),
            );
            new.start = new.start.max(committed.offset.0);
        }
        Ok(Self { group, topic: topic.to_owned(), partitions })
    }

    /// The offsets to read, by partition.
    pub(super) fn ranges(&self) -> BTreeMap<i32, Range<i64>> {
        let range = |it: &Unsent| it.failed.first().copied().unwrap_or(it.new.start)..it.new.end;
        self.partitions
            .iter()
            .map(|(index, it)| (*index, range(it)))
            .filter(|(_, range)| !range.is_empty())
            .collect()
    }

    pub(super) fn is_unsent(&self, letter: &ConsumerRecord) -> bool {
        let offset = &letter.offset.0;
        self.partitions
            .get(&letter.partition)
            .is_some_and(|it| it.new.contains(offset) || it.failed.contains(offset))
    }

    /// Whether a failure of this letter could be stored.
    pub(super) fn has_room_for(&self, letter: &ConsumerRecord) -> bool {
        self.partitions
            .get(&letter.partition)
            .is_some_and(|it| it.failed.len() < FAILED_MAX || it.failed.contains(&letter.offset.0))
    }

    /// Notes the outcome of a letter, and that all before it are dealt with.
    pub(super) fn tried(&mut self, (partition, offset): (i32, i64), has_failed: bool) {
        self.pass(partition, offset + 1);
        self.forget((partition, offset));
        self.partitions.entry(partition).and_modify(|it| it.failed.extend(has_failed.then_some(offset)));
    }

    /// A letter that has failed is not tried again.
    pub(super) fn forget(&mut self, (partition, offset): (i32, i64)) {
        if let Some(unsent) = self.partitions.get_mut(&partition) {
            unsent.failed.remove(&offset);
        }
    }

    /// Notes that the letters before an offset are dealt with.
    pub(super) fn pass(&mut self, partition: i32, offset: i64) {
        self.partitions
            .entry(partition)
            .and_modify(|it| it.new.start = it.new.start.max(offset.min(it.new.end)));
    }

    pub(super) async fn commit(&self, admin: &Admin) -> Done {
        let offset = |(index, it): (&i32, &Unsent)| GroupOffset {
            topic: self.topic.clone(),
            partition: *index,
            offset: EndOffset(it.new.start),
            metadata: it.failed.iter().map(i64::to_string).collect::<Vec<_>>().join(","),
        };
        Ok(admin.set_group_offsets(&self.group, &Vec::from_iter(self.partitions.iter().map(offset))).await?)
    }

    /// Gives up the letters that have failed, and returns their number.
    pub(super) fn forget_all(&mut self) -> usize {
        self.partitions.values_mut().map(|it| std::mem::take(&mut it.failed).len()).sum()
    }
}
