//! The replication owner: it fetches the partitions that this node follows, and requests changes of the in-sync
//! replicas of those that it leads.
//!
//! There is a [`fetcher::Fetcher`] for each node that leads partitions of this node. It has one link for fetches, and
//! one to report flushed offsets, so that a fetch that waits does not delay reports. Idle partitions cost nothing:
//! their leader responds when they have records, and this owner checks them when they have made progress
//! ([`ReplicationMail::Progress`]). The positions of this node's own followers are noted where their fetches are handled;
//! changes of the in-sync replicas are decided here ([`isr_changes`]).

mod donors;
mod fetcher;
mod grouping;
mod isr_changes;
mod losses;
mod shutdown;
#[cfg(test)]
mod tests;

use crate::job::JobDone;
use crate::node::identity::Identity;
use crate::node::shared::Shared;
use crate::node::view::View;
use crate::owner::effects::{Effects, Input, Level, LinkFailure, OwnerLoop};
use crate::owner::mail::{Mail, ReplicationMail, StorageMail};
use crate::peer::{LinkEvent, Links};
use base::{BrokerId, EndOffset, LeaderEpoch, Now, PartitionIndex, Rng, TopicId, hit};
use cluster::config::{ResourceKind, Throttled};
use cluster::partition::Incarnation;
use cluster::{PartitionState, Topic};
use fetcher::{Context, Fetcher};
use isr_changes::IsrChanges;
use replica::Replica;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use wire::fetch::FetchResponse;
use wire::peer_progress::{PartitionProgress, PeerProgressRequest, TopicProgress};
use wire::{Message as _, Reader};

/// A partition.
type Key = (TopicId, PartitionIndex);

/// Partitions in one PeerProgress request.
const REPORTS_MAX: usize = 10_000;

/// A link by its purpose and node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Channel {
    Fetches(BrokerId),
    Reports(BrokerId),
}

/// Follows the leaders of the partitions that this node holds and does not lead.
#[derive(Debug)]
pub(crate) struct Replication {
    view: Arc<View>,
    shared: Arc<Shared>,
    links: Links<Channel>,
    /// The nodes that lead what this node follows.
    fetchers: BTreeMap<BrokerId, Fetcher>,
    /// The leader of each followed partition.
    followed: BTreeMap<Key, BrokerId>,
    /// Partitions whose progress is to be reported, by leader.
    reports: BTreeMap<BrokerId, BTreeSet<Key>>,
    isr_changes: IsrChanges,
    recoveries: donors::Recoveries,
    shutdown: Option<shutdown::AwaitingFollowers>,
    /// This broker's id and epoch; `None` before it is registered.
    own: Option<Incarnation>,
}

impl OwnerLoop for Replication {
    fn handle(&mut self, now: Now, input: Input, fx: &mut Effects) {
        match input {
            Input::Mail(Mail::View(view)) => self.new_view(now, view, fx),
            Input::Mail(Mail::Replication(ReplicationMail::Progress(replicas))) => {
                replicas.into_iter().for_each(|replica| self.replica_progressed(replica))
            }
            Input::Mail(Mail::Replication(ReplicationMail::Shutdown)) => {
                self.shutdown = Some(shutdown::AwaitingFollowers::new(now.mono));
            }
            Input::Mail(Mail::ControllerReply { ticket, reply }) => {
                self.isr_changes.handle_reply(now.mono, ticket, reply, fx)
            }
            Input::Mail(_) => {
                fx.fatal = Some("the replication owner was sent another owner's mail".into());
            }
            Input::JobDone(JobDone::Truncated { replica, outcome }) => {
                self.truncated(replica, outcome.err(), fx)
            }
            Input::JobDone(done) => self.shared.job_done(now, done, fx),
            Input::Tick => {}
            Input::LinkUp { link } => self.links.connected(now.mono, link, fx),
            Input::LinkFrame { link, frame } => {
                let event = self.links.frame(now.mono, link, &frame, fx);
                self.link_event(now, event, fx);
            }
            Input::LinkDown { link, reason } => {
                let event = self.links.down(now.mono, link, reason, fx);
                self.link_event(now, event, fx);
            }
            Input::Connected { .. } | Input::Frame { .. } | Input::Closed { .. } => {
                fx.fatal = Some("the replication owner was sent a connection".into());
            }
        }
        for event in self.links.tick(now.mono, fx) {
            self.link_event(now, Some(event), fx);
        }
        self.run_due(now, fx);
    }
}

impl Replication {
    pub(crate) fn new(view: Arc<View>, shared: Arc<Shared>, identity: Identity, rng: Rng) -> Self {
        Self {
            links: Links::new(identity, rng),
            view,
            shared,
            fetchers: BTreeMap::new(),
            followed: BTreeMap::new(),
            reports: BTreeMap::new(),
            isr_changes: IsrChanges::default(),
            recoveries: donors::Recoveries::default(),
            shutdown: None,
            own: None,
        }
    }

    /// A follower has flushed, or a follower of a partition led here has caught up.
    fn replica_progressed(&mut self, replica: Arc<Replica>) {
        let key = (replica.topic, replica.index);
        if replica.donor().is_some() {
            return self.recoveries.late.push(key);
        }
        match self.followed.get(&key) {
            Some(leader) => {
                self.reports.entry(*leader).or_default().insert(key);
                if let Some(fetcher) = self.fetchers.get_mut(leader) {
                    fetcher.check_log_start(key);
                }
            }
            None => self.isr_changes.check_soon(replica),
        }
    }

    // --- the view ---

    fn new_view(&mut self, now: Now, view: Arc<View>, fx: &mut Effects) {
        self.view = view.clone();
        let id = view.node.config.node_id;
        let own = view.image.broker(id).map(|broker| Incarnation { id, epoch: broker.epoch });
        let is_new_incarnation = own != self.own;
        if is_new_incarnation {
            // Leaders ignore what was reported in an earlier broker epoch.
            self.own = own;
            for (leader, fetcher) in &mut self.fetchers {
                fetcher.reset_session();
                self.reports.entry(*leader).or_default().extend(fetcher.keys());
            }
        }
        self.forget(&view.changes.removed.iter().map(|(id, _)| *id).collect());
        if is_new_incarnation {
            view.image.topics().for_each(|topic| self.follow_topic(&view, topic));
        } else {
            self.follow_partitions(&view, &view.changes.partitions);
        }
        self.throttle(&view);
        self.isr_changes.new_view(now.mono, &view);
        self.follow_nodes(&view, fx);
    }

    fn forget(&mut self, gone: &BTreeSet<TopicId>) {
        if gone.is_empty() {
            return;
        }
        let keys: Vec<Key> =
            self.followed.keys().filter(|(topic, _)| gone.contains(topic)).copied().collect();
        keys.into_iter().for_each(|key| self.unfollow(key));
        self.isr_changes.forget(gone);
    }

    fn unfollow(&mut self, key: Key) {
        let Some(leader) = self.followed.remove(&key) else { return };
        if let Some(fetcher) = self.fetchers.get_mut(&leader) {
            fetcher.drop_partition(key);
        }
        if let Some(due) = self.reports.get_mut(&leader) {
            due.remove(&key);
        }
    }

    fn follow_topic(&mut self, view: &View, topic: &Topic) {
        for (index, state) in (0..).map(PartitionIndex).zip(&topic.partitions) {
            self.follow_partition(view, topic, index, state);
        }
    }

    fn follow_partitions(&mut self, view: &View, keys: &[Key]) {
        for (topic, index) in keys {
            if let Some(topic) = view.image.topic_by_id(*topic)
                && let Some(state) = topic.partition(*index)
            {
                self.follow_partition(view, topic, *index, state);
            }
        }
    }

    fn follow_partition(
        &mut self,
        view: &View,
        topic: &Topic,
        index: PartitionIndex,
        state: &PartitionState,
    ) {
        let own = view.node.config.node_id;
        let pause_max = view.node.config.replication.fetch_backoff;
        let key = (topic.id, index);
        let replica = view.replica(topic.id, index);
        self.isr_changes.follow(key, replica.filter(|_| state.leader == Some(own)), state);
        let donor = replica.and_then(|replica| replica.donor());
        self.recoveries.running.extend(donor.map(|_| key));
        let Some((replica, (leader, epoch))) = replica.and_then(|it| Some((it, it.followed().or(donor)?)))
        else {
            return self.unfollow(key);
        };
        if self.followed.get(&key).is_some_and(|known| *known != leader) {
            self.unfollow(key);
        }
        self.followed.insert(key, leader);
        let fetcher = self.fetchers.entry(leader).or_insert_with(|| Fetcher::new(leader, pause_max));
        if fetcher.want(key, replica, epoch) {
            self.reports.entry(leader).or_default().insert(key);
        }
    }

    /// Sets the throttled partitions of each fetcher: those that are throttled and not in sync.
    fn throttle(&mut self, view: &View) {
        let own = view.node.config.node_id;
        let mut throttled = BTreeSet::new();
        if self.shared.throttles.follower.is_on() {
            for (resource, set) in view.image.configs() {
                let lists = Throttled::of_followers(set);
                if resource.kind != ResourceKind::Topic || lists == Throttled::Nobody {
                    continue;
                }
                let Some(topic) = view.image.topic(&resource.name) else { continue };
                let states = (0..).map(PartitionIndex).zip(&topic.partitions);
                let held = states.filter(|(index, it)| lists.holds(*index, own) && !it.isr.contains(&own));
                throttled.extend(held.map(|(index, _)| (topic.id, index)));
            }
        }
        self.fetchers.values_mut().for_each(|fetcher| fetcher.throttle(&throttled));
    }

    /// Opens links to all nodes that lead partitions of this one, and closes the others.
    fn follow_nodes(&mut self, view: &View, fx: &mut Effects) {
        self.fetchers.retain(|leader, fetcher| {
            if fetcher.is_empty() {
                self.links.close(Channel::Fetches(*leader), fx);
                self.links.close(Channel::Reports(*leader), fx);
                self.reports.remove(leader);
            }
            !fetcher.is_empty()
        });
        for leader in self.fetchers.keys() {
            let Some(address) = view.peer_address(*leader) else { continue };
            self.links.ensure(Channel::Fetches(*leader), &address, fx);
            self.links.ensure(Channel::Reports(*leader), &address, fx);
        }
    }

    // --- links ---

    fn link_event(&mut self, now: Now, event: Option<LinkEvent<Channel>>, fx: &mut Effects) {
        match event {
            Some(LinkEvent::Up { to, peer }) => {
                let (Channel::Fetches(leader) | Channel::Reports(leader)) = to;
                if peer.node != leader {
                    hit!(wrong_node_reached);
                    let down = self.links.reconnect(now.mono, to, fx);
                    return self.link_event(now, Some(down), fx);
                }
                self.channel_up(to);
            }
            Some(LinkEvent::Down {
                to: Channel::Fetches(leader),
                reason: LinkFailure::Refused | LinkFailure::Lost,
                ..
            }) => {
                if let Some(fetcher) = self.fetchers.get_mut(&leader) {
                    fetcher.reset_session();
                }
            }
            Some(LinkEvent::Response { to: Channel::Fetches(leader), number, version, body }) => {
                self.fetched(now, leader, number, (version, body), fx);
            }
            Some(
                LinkEvent::Down { to: Channel::Reports(_), .. }
                | LinkEvent::Response { to: Channel::Reports(_), .. },
            )
            | None => {}
        }
    }

    fn channel_up(&mut self, to: Channel) {
        match to {
            Channel::Fetches(leader) => {
                if let Some(fetcher) = self.fetchers.get_mut(&leader) {
                    fetcher.reset_session();
                }
            }
            // Reports over the earlier link may be lost.
            Channel::Reports(leader) => {
                let all = self.fetchers.get(&leader).into_iter().flat_map(Fetcher::keys);
                self.reports.entry(leader).or_default().extend(all);
            }
        }
    }

    fn fetched(
        &mut self,
        now: Now,
        leader: BrokerId,
        number: i32,
        (version, mut body): (i16, Reader),
        fx: &mut Effects,
    ) {
        let Some(fetcher) = self.fetchers.get_mut(&leader) else { return };
        match FetchResponse::decode(&mut body, version) {
            Ok(response) => {
                let due = self.reports.entry(leader).or_default();
                fetcher.handle_response(
                    number,
                    response,
                    &mut Context { now, shared: &self.shared, due, recoveries: &mut self.recoveries, fx },
                );
                self.report_damaged(leader, fx);
            }
            Err(error) => {
                fx.log(Level::Warn, format!("Broker {leader}: invalid Fetch response: {error}"));
                let down = self.links.reconnect(now.mono, Channel::Fetches(leader), fx);
                self.link_event(now, Some(down), fx);
            }
        }
    }

    /// Reports damaged batches to the leader that sent them. If the report is lost, the leader will send the batch
    /// again.
    fn report_damaged(&mut self, leader: BrokerId, fx: &mut Effects) {
        let damaged = self.fetchers.get_mut(&leader).map(Fetcher::damaged).unwrap_or_default();
        let Some(own) = self.own.filter(|_| !damaged.is_empty()) else { return };
        let topic = |((topic, index), epoch, offset): (Key, LeaderEpoch, EndOffset)| TopicProgress {
            topic_id: topic.0,
            partitions: vec![PartitionProgress {
                partition_index: index.0,
                leader_epoch: epoch.0,
                damaged_offset: offset.0,
                ..PartitionProgress::default()
            }],
            ..TopicProgress::default()
        };
        let topics = damaged.into_iter().map(topic).collect();
        self.links.send_one_way(Channel::Reports(leader), &progress(own, topics), fx);
    }

    fn truncated(&mut self, replica: Arc<Replica>, error: Option<seglog::OpenLogError>, fx: &mut Effects) {
        let key = (replica.topic, replica.index);
        if let Some(error) = error {
            hit!(truncation_failed);
            let text = format!(
                "Replica {}-{}: truncation failed, opening the log again: {error}",
                replica.name, replica.index
            );
            fx.log(Level::Warn, text);
            self.shared.end_if_fenced(fx);
            fx.send(StorageMail::Reopen(replica));
        }
        let fetcher = self.followed.get(&key).and_then(|leader| self.fetchers.get_mut(leader));
        if let Some(fetcher) = fetcher {
            fetcher.truncated(key);
        }
    }

    // --- periodic work ---

    /// Sends requests that are due, and reconnects to leaders that do not respond.
    fn run_due(&mut self, now: Now, fx: &mut Effects) {
        self.isr_changes.run_due(now.mono, &self.view, &self.shared.health.board, fx);
        self.advance_recoveries(now.mono, fx);
        self.advance_shutdown(now.mono, fx);
        let Some(own) = self.own else { return };
        self.report(own, fx);
        let config = &self.view.node.config.replication;
        let held_until = self.shared.throttles.follower.held_until(now.mono);
        for (leader, fetcher) in &mut self.fetchers {
            let channel = Channel::Fetches(*leader);
            if fetcher.is_overdue(now.mono) {
                hit!(fetch_not_answered);
                let _down = self.links.reconnect(now.mono, channel, fx);
                fetcher.reset_session();
            }
            if self.links.is_up(channel)
                && let Some(request) = fetcher.next_request(own, (now.mono, held_until), config)
            {
                let number = self.links.send_request(channel, &request, fx);
                fetcher.request_sent(number);
            }
            // Pauses matter only while there is a link.
            if self.links.is_up(channel)
                && let Some(at) = fetcher.wake_at()
            {
                fx.wake(at);
            }
        }
    }

    /// Reports flushed offsets to the leaders.
    fn report(&mut self, own: Incarnation, fx: &mut Effects) {
        for (leader, due) in &mut self.reports {
            let channel = Channel::Reports(*leader);
            if due.is_empty() || !self.links.is_up(channel) {
                continue;
            }
            let Some(fetcher) = self.fetchers.get(leader) else { continue };
            let all = core::mem::take(due);
            let mut topics: Vec<TopicProgress> = Vec::new();
            let mut count = 0;
            for key in &all {
                let Some((epoch, flushed)) = fetcher.replica(*key).and_then(|it| it.report(*leader)) else {
                    continue;
                };
                let part = PartitionProgress {
                    partition_index: key.1.0,
                    leader_epoch: epoch.0,
                    flushed_offset: flushed.0,
                    ..PartitionProgress::default()
                };
                match topics.last_mut().filter(|topic| topic.topic_id == key.0.0) {
                    Some(topic) => topic.partitions.push(part),
                    None => topics.push(TopicProgress {
                        topic_id: key.0.0,
                        partitions: vec![part],
                        ..TopicProgress::default()
                    }),
                }
                count += 1;
                if count % REPORTS_MAX == 0 {
                    self.links.send_one_way(channel, &progress(own, core::mem::take(&mut topics)), fx);
                }
            }
            if !topics.is_empty() {
                self.links.send_one_way(channel, &progress(own, topics), fx);
            }
        }
    }
}

fn progress(own: Incarnation, topics: Vec<TopicProgress>) -> PeerProgressRequest {
    PeerProgressRequest {
        replica_id: own.id.0,
        replica_epoch: own.epoch,
        topics,
        ..PeerProgressRequest::default()
    }
}
