//! Hands committed metadata to the storage owner, and holds back what must not overtake it.
//!
//! A reply waits until all owners have been sent the view with its change, and until the partitions that it creates are open: a
//! client can use a topic as soon as it knows that it exists.

use super::Metadata;
use super::forwarding::Requester;
use crate::node::effects::Effects;
use crate::node::mail::{Change, StorageMail, StorageProgress, Update};
use crate::node::view::View;
use base::{Now, hit};
use cluster::controller::{Reply, Token};
use std::collections::VecDeque;
use std::sync::Arc;

/// Replies with the update that each waits for. Bounded by the requests in flight.
type Held = VecDeque<(u64, Requester, Reply)>;

/// What the storage owner was sent, and has done.
#[derive(Debug, Default)]
pub(super) struct Handover {
    /// The number of the last update.
    sent: u64,
    /// That of the last one that deleted a topic.
    deleted_in: u64,
    progress: StorageProgress,
    until_published: Held,
    until_opened: Held,
}

impl Handover {
    /// True while partitions are being opened, or may have to be.
    pub(super) const fn is_opening(&self) -> bool {
        self.progress.published < self.sent || self.progress.is_opening
    }

    /// True while directories of deleted topics may exist (B11).
    pub(super) const fn keeps_deletions(&self) -> bool {
        self.progress.published < self.deleted_in || self.progress.keeps_deletions
    }
}

impl Metadata {
    /// Sends the committed metadata to the storage owner.
    pub(super) fn hand_over(&mut self, change: Change, fx: &mut Effects) {
        self.handover.sent += 1;
        if matches!(&change, Change::Metadata(delta) if !delta.removed.is_empty()) {
            self.handover.deleted_in = self.handover.sent;
        }
        let (image, departures) = (Arc::new(self.committed.clone()), self.departures.clone());
        self.view = Arc::new(View { image, departures, ..View::clone(&self.view) });
        fx.send(StorageMail::Update(Box::new(Update {
            number: self.handover.sent,
            image: self.committed.clone(),
            departures: self.departures.clone(),
            change,
            is_current: self.lifecycle.is_serving() || self.controller.is_active(),
            is_registered: self.lifecycle.is_known_to(&self.committed, self.node.config.node_id),
        })));
    }

    /// Delivers the replies to decisions that are committed, once the storage owner has caught up.
    pub(super) fn deliver_replies(&mut self, now: Now, replies: Vec<(Token, Reply)>, fx: &mut Effects) {
        for (token, reply) in replies {
            let Some((requester, _)) = self.controller.requesters.remove(&token) else { continue };
            let Handover { sent, until_published, until_opened, .. } = &mut self.handover;
            let makes_partitions = matches!(reply, Reply::Created(_) | Reply::Changed(_));
            if makes_partitions { until_opened } else { until_published }
                .push_back((*sent, requester, reply));
        }
        self.deliver_held(now, fx);
    }

    pub(super) fn storage_progressed(&mut self, now: Now, progress: StorageProgress, fx: &mut Effects) {
        self.handover.progress = progress;
        self.deliver_held(now, fx);
        if self.handover.until_opened.front().is_some_and(|(number, ..)| *number <= progress.published) {
            hit!(answer_waits_for_partitions);
        }
    }

    fn deliver_held(&mut self, now: Now, fx: &mut Effects) {
        loop {
            let Handover { progress, until_published, until_opened, .. } = &mut self.handover;
            let published = until_published.pop_front_if(|(number, ..)| *number <= progress.published);
            let next =
                published.or_else(|| until_opened.pop_front_if(|(number, ..)| *number <= progress.opened));
            let Some((_, requester, reply)) = next else { return };
            self.deliver(now, requester, reply, fx);
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::test_node::{Hold, TestNode};
    use wire::incremental_alter_configs::{
        AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
    };

    /// Appends an entry to the metadata log.
    fn set_retention(node: &mut TestNode, ms: usize) {
        let config = AlterableConfig {
            name: "retention.ms".into(),
            value: Some(ms.to_string().as_str().into()),
            ..Default::default()
        };
        let topic = AlterConfigsResource {
            resource_type: 2,
            resource_name: "kept".into(),
            configs: vec![config],
            ..Default::default()
        };
        let altered =
            node.latest(&IncrementalAlterConfigsRequest { resources: vec![topic], ..Default::default() });
        assert_eq!(altered.responses[0].error_code, 0);
    }

    #[test]
    fn no_snapshot_drops_a_deletion_whose_directories_still_exist() {
        let mut node = TestNode::new();
        node.create("kept", 1);
        node.hold = Hold::Removals;
        node.delete("t");
        let before = node.snapshots;
        (0..5_010).for_each(|ms| set_retention(&mut node, 60_000 + ms));
        node.advance(1);
        assert_eq!(node.snapshots, before);
        node.release();
        node.advance(1);
        assert_eq!(node.snapshots, before + 1);
    }
}
