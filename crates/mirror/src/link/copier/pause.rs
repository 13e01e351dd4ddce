//! Keeps the lag current while the link's throttle holds the next fetch back.

use super::{Copier, PAUSE, rest};
use crate::link::context::SILENT;
use crate::node::Node;
use crate::offsets;
use base::Span;
use client::{OffsetSpec, TopicPartition};
use std::collections::BTreeSet;
use std::time::Duration;

/// After this time without a response, the lag is unknown.
const OVERDUE: Duration = Duration::from_secs(2);

impl<N: Node> Copier<N> {
    pub(super) async fn watch_ends(&mut self, pause: Span) {
        let until = self.link.node.now() + pause;
        let mut healthy = None;
        while self.link.node.now() + PAUSE < until {
            rest(PAUSE).await;
            let healthy = healthy.get_or_insert_with(|| self.healthy());
            self.ask_for_ends(healthy).await;
        }
        let left = until.since(self.link.node.now());
        if left > Span::ZERO {
            rest(left).await;
        }
    }

    /// The partitions without an error.
    fn healthy(&self) -> BTreeSet<TopicPartition> {
        let healthy =
            self.parts.iter().filter(|(_, known)| known.next.is_some() && known.not_before.is_none());
        healthy.map(|(part, _)| part.clone()).collect()
    }

    /// Partitions that were `healthy` when the pause began have an error only while the source is silent. The others keep
    /// theirs until the next fetch.
    async fn ask_for_ends(&mut self, healthy: &BTreeSet<TopicPartition>) {
        let parts: Vec<TopicPartition> = self.parts.keys().cloned().collect();
        let asked = parts.iter().map(|part| (self.broker, part.topic.as_str(), part.partition));
        let ends = offsets::of_leaders(&self.source, asked, OffsetSpec::Latest);
        let ends = tokio::time::timeout(OVERDUE, ends).await.unwrap_or_default();
        if !ends.is_empty() {
            self.responded_at = self.link.node.now();
            self.link.responded_at.set(self.responded_at);
        }
        for part in parts {
            let source_end = ends.get(&(part.topic.to_string(), part.partition)).copied();
            if !healthy.contains(&part) {
                if let Some(source_end) = source_end {
                    self.note_source_end(&part, source_end);
                }
            } else if let Some(((_, end), source_end)) = self.extent(&part).zip(source_end) {
                self.note(&part, end, source_end, 0);
            } else {
                self.set_error(&part, SILENT.to_owned(), Span::ZERO);
                // The next response has to report the partition even if nothing has changed.
                self.reset_session();
            }
        }
    }
}
