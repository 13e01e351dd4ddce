//! Hands committed metadata to the storage owner, and holds back what must not overtake it.
//!
//! A reply waits until all owners have been sent the view with its change, and until the partitions that it creates are open: a
//! client can use a topic as soon as it knows that it exists.
//!
//! If the storage owner stalls, replies no longer wait, so that the controller still serves the other brokers. This broker
//! stops sending heartbeats instead: it cannot take over partitions, and has to be fenced.

use super::Metadata;
use super::forwarding::Requester;
use crate::limits::Limit;
use crate::node::view::View;
use crate::owner::effects::{Effects, Level};
use crate::owner::mail::{Change, StorageMail, StorageProgress, Update};
use base::{Instant, Now, Span, hit};
use cluster::controller::{Refusal, Reply, Token};
use std::collections::VecDeque;
use std::sync::Arc;
use wire::ErrorCode;

/// The storage owner has stalled if it publishes no update for this long. Well below `broker.session.timeout.ms`.
const STALL: Span = Span::from_secs(3);
/// The node stops if this many updates wait for the storage owner.
const BACKLOG_MAX: u64 = 100_000;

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
    /// Since when an update waits without any being published.
    waiting_since: Option<Instant>,
    is_stalled: bool,
    until_published: Held,
    until_opened: Held,
}

impl Handover {
    /// True while partitions are being opened, or may have to be.
    pub(super) const fn is_opening(&self) -> bool {
        self.progress.published < self.sent || self.progress.is_opening
    }

    /// True from [`STALL`] without progress until the next update is published.
    pub(super) const fn is_stalled(&self) -> bool {
        self.is_stalled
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
        if self.handover.sent - self.handover.progress.published > BACKLOG_MAX {
            fx.fatal = Some(format!(
                "{BACKLOG_MAX} metadata changes are not applied to the partitions; check the disk"
            ));
        }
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
            if violates_policy(&reply) {
                self.shared.limits.note(Limit::ControllerPolicy);
            }
            let Handover { sent, until_published, until_opened, .. } = &mut self.handover;
            let makes_partitions = matches!(reply, Reply::Created(_) | Reply::Changed(_));
            if makes_partitions { until_opened } else { until_published }
                .push_back((*sent, requester, reply));
        }
        self.deliver_held(now, fx);
    }

    pub(super) fn storage_progressed(&mut self, now: Now, progress: StorageProgress, fx: &mut Effects) {
        if progress.published > self.handover.progress.published {
            (self.handover.waiting_since, self.handover.is_stalled) = (None, false);
        }
        self.handover.progress = progress;
        self.deliver_held(now, fx);
        if self.handover.until_opened.front().is_some_and(|(number, ..)| *number <= progress.published) {
            hit!(answer_waits_for_partitions);
        }
    }

    /// Notices that the storage owner has stalled.
    pub(super) fn watch_storage(&mut self, now: Now, fx: &mut Effects) {
        let handover = &mut self.handover;
        if handover.is_stalled || handover.progress.published == handover.sent {
            return;
        }
        if now.mono.since(*handover.waiting_since.get_or_insert(now.mono)) >= STALL {
            handover.is_stalled = true;
            let text = "Metadata changes are not being applied to the partitions. The node sends no heartbeats until they are; check the disk";
            fx.log(Level::Warn, text.to_owned());
            self.deliver_held(now, fx);
        }
    }

    fn deliver_held(&mut self, now: Now, fx: &mut Effects) {
        loop {
            let Handover { progress, is_stalled, until_published, until_opened, .. } = &mut self.handover;
            let due =
                |held: &mut Held, done| held.pop_front_if(|(number, ..)| *is_stalled || *number <= done);
            let next =
                due(until_published, progress.published).or_else(|| due(until_opened, progress.opened));
            let Some((_, requester, reply)) = next else { return };
            self.deliver(now, requester, reply, fx);
        }
    }
}

fn violates_policy(reply: &Reply) -> bool {
    let is_one = |refusal: Option<&Refusal>| refusal.is_some_and(|it| it.code == ErrorCode::PolicyViolation);
    matches!(reply, Reply::Created(all) if all.iter().any(|one| is_one(one.as_ref().err())))
        || matches!(reply, Reply::Changed(all) if all.iter().any(|one| is_one(one.as_ref().err())))
        || matches!(reply, Reply::Done(one) if is_one(one.as_ref().err()))
}

#[cfg(test)]
mod tests {
    use crate::metadata::tests::create;
    use crate::test_cluster::TestCluster;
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

    #[test]
    fn only_the_broker_whose_storage_owner_stalls_is_fenced() {
        for distance in [0, 1] {
            let mut cluster = TestCluster::new(3, &[]);
            cluster.all_serve();
            let controller = cluster.controller().unwrap();
            let [stalled, healthy] = [distance, 2].map(|step| (controller - 1 + step) % 3 + 1);
            let serving = |cluster: &TestCluster| -> Vec<usize> {
                let view = cluster.node(healthy).unwrap().view();
                (1..=3).filter(|id| view.image.serves(base::BrokerId(i32::try_from(*id).unwrap()))).collect()
            };
            let others: Vec<usize> = (1..=3).filter(|id| *id != stalled).collect();
            cluster.stall_storage(stalled, true);
            assert_eq!(create(&mut cluster, healthy, "t"), 0);
            for _ in 0..30 {
                cluster.run(1_000);
                assert!(others.iter().all(|id| serving(&cluster).contains(id)), "{:#?}", cluster.log);
            }
            assert_eq!(serving(&cluster), others, "{:#?}", cluster.log);
            cluster.stall_storage(stalled, false);
            cluster.wait("it is unfenced", |cluster| serving(cluster).len() == 3);
        }
    }
}
