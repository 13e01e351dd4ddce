//! Recognizes a source topic that was deleted and restored: it has a new id, and the records that were copied.

use super::context::Link;
use crate::node::{Node, TIMEOUT};
use crate::{offsets, source};
use client::{Admin, OffsetSpec, TopicDescription, TopicPartition};
use cluster::Topic;

/// Whether each partition of the source continues the one here. At least one must still have the last batch that is here, and
/// none may have another one in its place. `None` if that cannot be found out now.
pub(crate) async fn continues<N: Node>(
    link: &Link<N>,
    here: &Topic,
    theirs: &TopicDescription,
) -> Option<bool> {
    let own = Admin::over(link.node.gateway().clone(), TIMEOUT);
    let starts = offsets::here(&link.node, &[here], OffsetSpec::Earliest).await;
    let ends = offsets::here(&link.node, &[here], OffsetSpec::Latest).await;
    if theirs.partitions.len() < here.partitions.len() {
        return Some(false);
    }
    let mut has_common_batch = false;
    for (state, other) in here.partitions.iter().zip(&theirs.partitions) {
        let key = (here.name.to_string(), other.index);
        let part = |topic: &str| TopicPartition { topic: topic.into(), partition: other.index };
        let (start, end) = (*starts.get(&key)?, *ends.get(&key)?);
        let (source_start, source_end) =
            source::extent(&link.source, other.leader?, &part(&theirs.name)).await.ok()?;
        if source_end < end {
            return Some(false);
        }
        if end > start.max(source_start) {
            let copy = source::batch(&own, state.leader?.0, &part(&here.name), end - 1).await.ok()??;
            let original =
                source::batch(&link.source, other.leader?, &part(&theirs.name), end - 1).await.ok()??;
            let is_compacted = copy.is_compacted() || original.is_compacted() || original.base_offset >= end;
            if !copy.is_copy_of(&original) && !is_compacted {
                return Some(false);
            }
            has_common_batch |= copy.is_copy_of(&original);
        }
    }
    Some(has_common_batch)
}
