//! Records that the source has deleted: the log start offset here follows, and records that were never copied are a gap.

use super::markers::{abort_all, abort_marker};
use super::{Copier, Fetched, LONG_PAUSE, PAUSE};
use crate::configs::{alter_each, altered};
use crate::node::{Node, TIMEOUT};
use crate::{offsets, source};
use base::{Span, Timestamp, planted};
use broker::loggers::MIRRORS;
use client::Transport as _;
use client::core::Target;
use client::{OffsetSpec, TopicPartition};
use cluster::config::{MIRROR_SKIPPED_KEY, MIRROR_TRIMMED_KEY, ResourceKind, items};
use std::collections::BTreeMap;
use wire::config_operation::{APPEND, SUBTRACT};
use wire::delete_records::{DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsTopic};

/// The producer of placeholder batches. No cluster assigns this id.
pub const PLACEHOLDER_PRODUCER: i64 = i64::MAX;
/// How often a source without log start offsets in its fetch responses is asked for them.
const ASK_EVERY: Span = Span::from_secs(5);
/// How many skipped ranges a topic records.
const SKIPPED_MAX: usize = 400;

/// A batch at `offset` that consumers skip. It moves the end of a log that has no record there.
#[must_use]
pub fn placeholder(offset: i64) -> Vec<u8> {
    abort_marker((PLACEHOLDER_PRODUCER, 0, 0), offset, Timestamp(0))
}

/// The error of a partition that begins later than its source.
pub(crate) fn deleted_here(source_start: i64, start: i64) -> String {
    format!(
        "offsets {source_start} to {} were deleted here, and only the source has them. Delete the mirror topic to copy it again",
        start - 1
    )
}

impl<N: Node> Copier<N> {
    pub(super) fn lost_start(&self, part: &TopicPartition) -> Option<String> {
        let (source_start, (start, _)) = (self.parts.get(part)?.source_start, self.extent(part)?);
        (0..start).contains(&source_start).then(|| deleted_here(source_start, start))
    }

    /// Deletes the records that the source has deleted, and reports those that only this cluster has deleted.
    pub(super) async fn follow_starts(&mut self) -> Result<(), String> {
        self.ask_for_starts().await;
        let follows = self.link.settings.follows_log_start() && !planted!(F9);
        let mut topics: BTreeMap<&str, Vec<DeleteRecordsPartition>> = BTreeMap::new();
        for (part, known) in
            self.parts.iter().filter(|(_, known)| known.is_matched && known.source_start >= 0)
        {
            let Some((start, end)) = self.extent(part) else { continue };
            let offset = if follows { known.source_start } else { known.first_start };
            if start > known.source_start {
                self.show(part, |copy| copy.deleted = Some(deleted_here(known.source_start, start)));
            } else if start < offset && offset <= end {
                let part =
                    DeleteRecordsPartition { partition_index: part.partition, offset, ..Default::default() };
                topics.entry(&known.topic.name).or_default().push(part);
            }
        }
        if topics.is_empty() {
            return Ok(());
        }
        let topic = |(name, partitions): (&str, _)| DeleteRecordsTopic {
            name: name.into(),
            partitions,
            ..Default::default()
        };
        // It does not wait for the followers. What has failed is found again after the next fetch.
        let request = DeleteRecordsRequest {
            topics: topics.into_iter().map(topic).collect(),
            timeout_ms: 0,
            ..Default::default()
        };
        self.link
            .node
            .gateway()
            .call(Target::Any, request, TIMEOUT)
            .await
            .map(drop)
            .map_err(|error| error.to_string())
    }

    async fn ask_for_starts(&mut self) {
        if self.starts_due.is_none_or(|due| due > self.responded_at) {
            return;
        }
        self.starts_due = Some(self.responded_at + ASK_EVERY);
        let parts = self.parts.keys().map(|part| (self.broker, part.topic.as_str(), part.partition));
        for ((topic, partition), start) in
            offsets::of_leaders(&self.source, parts, OffsetSpec::Earliest).await
        {
            if let Some(known) = self.parts.get_mut(&TopicPartition { topic: topic.into(), partition }) {
                known.source_start = start;
            }
        }
    }

    /// The source does not have the record that follows here: it has deleted it, or never had it. Returns a batch to store.
    /// If the source is empty, that is a marker, which consumers skip. Without it, the offsets of a promoted topic would go back.
    pub(super) async fn find_start(&mut self, part: &TopicPartition) -> Option<Fetched> {
        let found = self.next_after_gap(part).await;
        let (next, source_end) = found.map_err(|(error, pause)| self.fail(part, error, pause)).ok()?;
        self.parts.get_mut(part)?.next = Some(next);
        // The next response has to report the partition even if nothing has changed.
        self.reset_session();
        let (start, end) = self.extent(part)?;
        if start == end {
            self.parts.get_mut(part)?.first_start = next;
        }
        if next != source_end || end >= next {
            return None;
        }
        let records = match self.open_transactions(part).as_slice() {
            [] => Ok(placeholder(next - 1)),
            open => abort_all(part, open, end..next),
        };
        let records = records.map_err(|error| self.fail(part, error, LONG_PAUSE)).ok()?;
        Some(Fetched { part: part.clone(), source_end, records: records.into() })
    }

    /// The offset to go on from, and the end of the source.
    async fn next_after_gap(&self, part: &TopicPartition) -> Result<(i64, i64), (String, Span)> {
        let (earliest, latest) =
            source::extent(&self.source, self.broker, part).await.map_err(|error| (error, PAUSE))?;
        let (_, end) = self.extent(part).ok_or_else(|| ("the partition is not open".to_owned(), PAUSE))?;
        if latest < end {
            let text = format!(
                "the partition ends at offset {end} here and at {latest} in the source cluster, which has lost records or created the \
                 topic again. Delete the mirror topic to copy it again"
            );
            return Err((text, LONG_PAUSE));
        }
        let trimmed = self.setting(part, MIRROR_TRIMMED_KEY);
        let began_later =
            trimmed.is_none_or(|list| items(&list).any(|item| item.parse() == Ok(part.partition)));
        if earliest <= end || (end == 0 && began_later) {
            return Ok((earliest.max(end), latest));
        }
        self.note_source_end(part, latest);
        let gap = format!(
            "the source cluster has deleted the records from {end} to {} before they were copied",
            earliest - 1
        );
        if !self.link.settings.skips_gaps {
            return Err((format!("{gap}. Set gap.policy=skip to go on without them"), LONG_PAUSE));
        }
        self.record_skip(part, format!("{}:{end}-{}", part.partition, earliest - 1))
            .await
            .map_err(|error| (error, PAUSE))?;
        tracing::warn!(target: MIRRORS, link = %self.link.name, "{}-{}: {gap}", part.topic, part.partition);
        Ok((earliest, latest))
    }

    fn setting(&self, part: &TopicPartition, key: &str) -> Option<String> {
        self.link
            .node
            .view()
            .image
            .overrides(ResourceKind::Topic, &self.parts.get(part)?.topic.name)?
            .get(key)
            .cloned()
    }

    /// Edits the list instead of setting it, because the leaders of other partitions do so too.
    async fn record_skip(&self, part: &TopicPartition, range: String) -> Result<(), String> {
        let Some(known) = self.parts.get(part) else { return Ok(()) };
        let recorded = self.setting(part, MIRROR_SKIPPED_KEY).unwrap_or_default();
        let surplus = (items(&recorded).count() + 1).saturating_sub(SKIPPED_MAX);
        let oldest = items(&recorded).take(surplus).collect::<Vec<_>>().join(",");
        for (operation, list) in
            [(SUBTRACT, oldest), (APPEND, range)].into_iter().filter(|(_, list)| !list.is_empty())
        {
            let mut change = altered(&known.topic.name, vec![(MIRROR_SKIPPED_KEY.to_owned(), Some(list))]);
            change.configs[0].config_operation = operation;
            let mut rejected = alter_each(&self.link.node, vec![change]).await?.into_values();
            if let Some((_, reason)) = rejected.next() {
                return Err(format!("the gap cannot be recorded: {reason}"));
            }
        }
        Ok(())
    }
}
