//! Measures the lag of the groups that a node coordinates, for its metrics and its health findings.

use super::ages::{Oldest, Reader, RecentEnds};
use super::leaders::{self, Part};
use super::risks::{self, Incidents};
use super::{Position, shares};
use base::{Instant, Span, Timestamp, TopicId};
use broker::{GroupCensus, View};
use client::{Admin, Transport};
use cluster::config::{Mirroring, TopicConfig};
use cluster::health::Finding;
use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

/// How long a leader may take.
const LEADER_TIMEOUT: Span = Span::from_secs(2);
/// Longer than a group coordinator waits for share coordinators and leaders.
const COORDINATOR_TIMEOUT: Span = Span::from_secs(7);

/// The groups of a node at one time.
#[derive(Debug)]
pub struct Survey {
    /// Their states and members.
    pub census: GroupCensus,
    /// Their lag, by group and topic.
    pub topics: Vec<TopicLag>,
    /// Records that they have lost or may lose.
    pub findings: Vec<Finding>,
    /// For [`broker::health::Health::note_loss`].
    pub losses: risks::Losses,
}

/// A group in a topic.
#[derive(Debug)]
pub struct TopicLag {
    /// The id of the group.
    pub group: Arc<str>,
    /// The name of the topic.
    pub topic: Arc<str>,
    /// The partitions in which the group has an offset.
    pub partitions: Vec<PartitionLag>,
    pub(super) id: TopicId,
    pub(super) is_share: bool,
    has_members: bool,
    /// The settings of the topic, if the group is expected to process all of its records here.
    pub(super) watched: Option<Arc<TopicConfig>>,
}

/// A group in a partition. `None` stands for an unknown value.
#[derive(Debug, Default)]
pub struct PartitionLag {
    /// The partition.
    pub index: i32,
    /// The committed offset, or the start offset of a share group.
    pub offset: Option<i64>,
    /// The same with the extent of the log.
    pub position: Option<Position>,
    /// The age of the oldest record that the group has not processed.
    pub age: Option<Span>,
    /// The greater of that age and the size of the backlog, in percent of the topic's retention.
    pub retention_used: Option<u64>,
    /// How many offsets a consumer group has lost or would skip.
    pub missed: u64,
    unfinished: Option<i64>,
}

/// Takes surveys. Its memory is bounded by the offsets of the node's groups.
pub struct Surveyor<T> {
    leaders: Admin<T>,
    coordinator: Admin<T>,
    ends: RecentEnds,
    oldest: HashMap<Key, Oldest>,
    incidents: Incidents,
}

/// A group and a partition.
pub(super) type Key = (Arc<str>, Part);

impl PartitionLag {
    /// See [`Position::lag`].
    #[must_use]
    pub fn lag(&self) -> Option<i64> {
        self.position.as_ref()?.lag()
    }

    fn has_lost(&self) -> bool {
        self.position.as_ref().is_some_and(|position| position.lost().is_some())
    }
}

impl<T: Transport + Clone> Surveyor<T> {
    /// `transport` has the permissions of a node.
    pub fn new(transport: T) -> Self {
        Self {
            leaders: Admin::over(transport.clone(), LEADER_TIMEOUT),
            coordinator: Admin::over(transport, COORDINATOR_TIMEOUT),
            ends: RecentEnds::default(),
            oldest: HashMap::new(),
            incidents: Incidents::default(),
        }
    }

    /// `count` returns the groups of the node as they are now, or `None` if their owner does not respond.
    pub async fn survey(
        &mut self,
        view: &View,
        wall: Timestamp,
        count: impl AsyncFn() -> Option<GroupCensus>,
    ) -> Option<Survey> {
        let census = count().await?;
        let mut topics = self.offsets(view, &census).await;
        let logs = leaders::extents(&self.leaders, &view.image, parts(&topics, |_, _| true)).await;
        for topic in &mut topics {
            for it in &mut topic.partitions {
                let both = it.offset.zip(logs.get(&(topic.id, it.index)).cloned());
                it.position = both.map(|(offset, log)| Position { offset, unfinished: it.unfinished, log });
            }
        }
        if !parts(&topics, |topic, it| !topic.is_share && it.has_lost()).is_empty() {
            confirm_losses(&mut topics, &count().await?);
        }
        let now = self.leaders.transport().now();
        self.ends.add(&logs, now);
        let mut losses = Vec::new();
        let mut findings = self.incidents.update(&mut topics, &self.oldest, now, &mut losses);
        self.add_ages(view, &mut topics, (now, wall)).await;
        let is_limited =
            |topic: &TopicLag| topic.watched.as_ref().is_some_and(|it| it.retention_bytes.is_some());
        let limited = parts(&topics, |topic, it| is_limited(topic) && it.lag() > Some(0));
        let sizes = leaders::sizes(&self.leaders, &view.image, limited).await;
        findings.extend(risks::of_retention(&mut topics, &sizes));
        findings.extend(risks::of_queues(&census.queues, &mut losses));
        shares::wake(&self.leaders, view, unattended(&census, &topics)).await;
        Some(Survey { census, topics, findings, losses })
    }

    async fn offsets(&self, view: &View, census: &GroupCensus) -> Vec<TopicLag> {
        let ids: Vec<_> = census.groups.iter().filter(|it| it.is_share).map(|it| it.id.as_str()).collect();
        let mut starts = shares::start_offsets(&self.coordinator, view, &ids).await;
        let (mut all, mut configs) = (Vec::new(), HashMap::new());
        for group in &census.groups {
            let committed = group.offsets.iter().filter(|at| at.offset.0 >= 0).filter_map(|at| {
                Some(((view.image.topic(at.topic.as_str())?.id, at.partition.0), Some((at.offset.0, None))))
            });
            let offsets = starts.remove(&group.id).unwrap_or_else(|| committed.collect());
            for same in offsets.chunk_by(|(a, _), (b, _)| a.0 == b.0) {
                let Some(topic) = view.image.topic_by_id(same[0].0.0) else { continue };
                let config: &Arc<TopicConfig> = configs.entry(topic.id).or_insert_with(|| {
                    view.image.topic_config(&topic.name, view.node.config.node_id, &view.node.fixed).into()
                });
                // The offsets that a link copies trail those in the source cluster.
                let is_copied = config.mirroring != Mirroring::Off && group.members == 0;
                let partition = |((_, index), found): &shares::Offset| PartitionLag {
                    index: *index,
                    offset: found.map(|(offset, _)| offset),
                    unfinished: found.and_then(|(_, unfinished)| unfinished),
                    ..PartitionLag::default()
                };
                all.push(TopicLag {
                    group: group.id.as_str().into(),
                    topic: topic.name.clone(),
                    partitions: same.iter().map(partition).collect(),
                    id: topic.id,
                    is_share: group.is_share,
                    has_members: group.members > 0,
                    watched: (!is_copied && !broker::is_redrive_group(&group.id)).then(|| config.clone()),
                });
            }
        }
        all
    }

    /// Fetches first where the last fetch is longest ago. The others keep the timestamp of their earlier position meanwhile.
    async fn add_ages(&mut self, view: &View, topics: &mut [TopicLag], (now, wall): (Instant, Timestamp)) {
        let (mut before, mut behind) = (std::mem::take(&mut self.oldest), Vec::new());
        for topic in topics {
            for it in &mut topic.partitions {
                let key = (topic.group.clone(), (topic.id, it.index));
                let known = before.remove(&key);
                let Some(at) = it.position.clone().filter(|at| at.lag() > Some(0)) else {
                    it.age = it.lag().map(|_| Span::ZERO);
                    self.oldest.extend(known.filter(|_| it.position.is_none()).map(|known| (key, known)));
                    continue;
                };
                it.age = self.ends.age(key.1, at.next(), now).filter(|_| topic.has_members);
                behind.extend(it.age.is_none().then_some((key, at, known, &mut it.age)));
            }
        }
        behind.sort_by_key(|(_, _, known, _)| known.map(|known| known.read_at));
        let mut reader = Reader::new(self.leaders.transport().now());
        for (key, at, mut known, age) in behind {
            let current = known.filter(|known| known.from == at.next());
            if current.is_none_or(|it| it.timestamp.is_none() && it.offset < at.log.end) {
                let from = current.map_or(at.next(), |it| it.offset);
                let found = reader.oldest(&self.leaders, &view.image, (key.1, from)).await;
                known = found.map(|found| Oldest { from: at.next(), ..found }).or(known);
            }
            let Some(known) = known else { continue };
            *age = match known.timestamp {
                Some(written) => (written.0 >= 0).then(|| wall.since(written)),
                None => (known.offset >= at.log.end).then_some(Span::ZERO),
            };
            self.oldest.insert(key, known);
        }
    }
}

fn parts(topics: &[TopicLag], is_wanted: impl Fn(&TopicLag, &PartitionLag) -> bool) -> BTreeSet<Part> {
    let all = topics.iter().flat_map(|topic| topic.partitions.iter().map(move |it| (topic, it)));
    all.filter(|(topic, it)| is_wanted(topic, it)).map(|(topic, it)| (topic.id, it.index)).collect()
}

/// Kafka Streams deletes records right after it has committed them, so only an offset that is read later proves a loss.
fn confirm_losses(topics: &mut [TopicLag], later: &GroupCensus) {
    let groups: HashMap<&str, _> =
        later.groups.iter().map(|group| (group.id.as_str(), &group.offsets)).collect();
    for topic in topics {
        let Some(offsets) = groups.get(&*topic.group) else { continue };
        for it in topic.partitions.iter_mut().filter(|it| it.has_lost()) {
            let found = offsets
                .binary_search_by_key(&(&*topic.topic, it.index), |at| (at.topic.as_str(), at.partition.0));
            if let (Ok(found), Some(position)) = (found, &mut it.position) {
                position.offset = offsets[found].offset.0.clamp(position.offset, position.log.start);
            }
        }
    }
}

/// The share partitions with pending dead letters or deleted records.
fn unattended<'a>(census: &'a GroupCensus, topics: &'a [TopicLag]) -> Vec<(&'a str, Part)> {
    let letters =
        census.queues.pending_letters.iter().map(|key| (key.group.as_str(), (key.topic, key.partition.0)));
    let deleted = topics.iter().filter(|topic| topic.is_share && topic.watched.is_some()).flat_map(|topic| {
        topic.partitions.iter().filter(|it| it.has_lost()).map(|it| (&*topic.group, (topic.id, it.index)))
    });
    letters.chain(deleted).collect()
}
