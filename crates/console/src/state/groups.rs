//! All groups with their committed offsets, and the part of them that a user may see.

use super::load::Load;
use super::trend::{self, Trend};
use crate::api::groups::{GroupRow, by_their_topics, lags, written};
use crate::http::problem::Problem;
use crate::node::Cluster;
use crate::session::{Missing, Session};
use admin::lag::{self, Position};
use base::{BrokerId, Instant, Now, TopicId};
use broker::{Operation, ResourceType, Target};
use client::SHARE_PROTOCOL;
use cluster::Image;
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::ops::Range;
use std::sync::Arc;
use wire::consumer_group_describe::ConsumerGroupDescribeRequest;
use wire::describe_groups::DescribeGroupsRequest;
use wire::describe_share_group_offsets::{
    DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsRequestGroup,
    DescribeShareGroupOffsetsResponseGroup,
};
use wire::list_groups::{ListGroupsRequest, ListedGroup};
use wire::offset_fetch::{OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchResponseGroup};
use wire::share_group_describe::ShareGroupDescribeRequest;
use wire::streams_group_describe::StreamsGroupDescribeRequest;

/// For how many groups the offsets are requested at a time. A coordinator serves no consumer while it handles a request.
const GROUPS_AT_ONCE: usize = 200;

/// The groups at one time.
#[derive(Debug)]
pub(crate) struct Groups {
    /// By id.
    pub(crate) all: Vec<Arc<Group>>,
    /// Brokers that have not answered.
    pub(crate) missing: Missing,
    /// By topic.
    pub(crate) readers: HashMap<Arc<str>, Readers>,
    /// How many committed offsets there are.
    pub(crate) offset_count: usize,
}

/// The groups that read a topic.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Readers {
    pub(crate) count: usize,
    /// The greatest lag of a group with members, with its partition and the committed offset there.
    pub(crate) worst: Option<(i64, i32, i64)>,
}

/// A group.
#[derive(Clone, Debug)]
pub(crate) struct Group {
    pub(crate) id: String,
    /// `consumer`, `classic` and so on.
    pub(crate) kind: String,
    pub(crate) state: String,
    pub(crate) coordinator: BrokerId,
    /// By topic and partition.
    pub(crate) offsets: Vec<Committed>,
    /// Two earlier times with the sum of all offsets then, to see how fast the group reads.
    pub(crate) speed_since: [(Instant, i64); 2],
    /// The records that it has not read.
    pub(crate) lag: i64,
    pub(crate) trend: Trend,
}

/// A committed offset.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Committed {
    pub(crate) topic: Arc<str>,
    pub(crate) partition: i32,
    pub(crate) offset: i64,
    /// The lag of a share group, which has finished some of the later records.
    pub(crate) unfinished: Option<i64>,
    /// The extent of the log, read after the offset, unless the offset was at its end.
    pub(crate) log: Option<Range<i64>>,
    /// Since when the offset is known to be the same.
    pub(crate) same_since: Instant,
    /// Whether it was another one before that.
    pub(crate) has_moved: bool,
}

impl Committed {
    /// The records after it. `topic` is the id of its topic.
    pub(crate) fn lag(&self, topic: TopicId, load: &Load) -> Option<i64> {
        let at_end = || (self.end(topic, load)? == self.offset).then_some(self.offset..self.offset);
        Position { offset: self.offset, unfinished: self.unfinished, log: self.log.clone().or_else(at_end)? }
            .lag()
    }

    /// The log end offset of its partition.
    pub(crate) fn end(&self, topic: TopicId, load: &Load) -> Option<i64> {
        self.log
            .as_ref()
            .map(|log| log.end)
            .or_else(|| load.partition(topic, usize::try_from(self.partition).ok()?).end)
    }

    /// When it was seen to move last.
    pub(crate) fn moved_at(&self, now: Now) -> Option<i64> {
        self.has_moved.then(|| now.wall.0 - now.mono.since(self.same_since).as_millis().cast_signed())
    }
}

impl Group {
    fn new(listed: &ListedGroup, coordinator: BrokerId, offsets: Vec<Committed>) -> Self {
        Self {
            id: listed.group_id.to_string(),
            kind: listed.group_type.to_lowercase(),
            state: listed.group_state.to_string(),
            coordinator,
            offsets,
            speed_since: [(Instant::ZERO, 0); 2],
            lag: 0,
            trend: Trend::Unknown,
        }
    }

    /// The group as if it read only some topics. Its speed in them is not known.
    pub(crate) fn only_in(&self, is_wanted: impl Fn(&str) -> bool, (image, load): (&Image, &Load)) -> Self {
        let mut group = self.clone();
        group.offsets.retain(|at| is_wanted(&at.topic));
        group.set_lag(None, (image, load));
        group
    }

    fn set_lag(&mut self, written: Option<f64>, (image, load): (&Image, &Load)) {
        let lags = lags(image, load, &self.offsets);
        self.lag = lags.iter().sum();
        self.trend = trend::of(self, &lags, written, load.at());
    }

    /// True without members.
    pub(crate) fn is_empty(&self) -> bool {
        matches!(&*self.state, "Empty" | "Dead")
    }

    /// The topics that it reads.
    pub(crate) fn topics(&self) -> impl Iterator<Item = &str> {
        by_their_topics(&self.offsets).map(|(name, _)| &**name)
    }

    pub(crate) fn committed(&self) -> i64 {
        self.offsets.iter().map(|at| at.offset).sum()
    }
}

impl Groups {
    /// Computes the lags once, for all pages that show them.
    pub(crate) fn with_lags(
        mut all: Vec<Arc<Group>>,
        missing: Missing,
        (image, load): (&Image, &Load),
    ) -> Self {
        for group in all.iter_mut().map(Arc::make_mut) {
            group.set_lag(written(image, load, &group.offsets), (image, load));
        }
        Self::new(all, missing, (image, load))
    }

    fn new(all: Vec<Arc<Group>>, missing: Missing, (image, load): (&Image, &Load)) -> Self {
        let mut readers: HashMap<Arc<str>, Readers> = HashMap::new();
        for group in &all {
            for (name, offsets) in by_their_topics(&group.offsets) {
                let readers = readers.entry(name.clone()).or_default();
                readers.count += 1;
                let Some(topic) = image.topic(name).filter(|_| !group.is_empty()) else { continue };
                let behind = |at: &Committed| Some((at.lag(topic.id, load)?, at.partition, at.offset));
                readers.worst = readers.worst.max(offsets.iter().filter_map(behind).max());
            }
        }
        let offset_count = all.iter().map(|group| group.offsets.len()).sum();
        Self { all, missing, readers, offset_count }
    }

    pub(crate) fn group(&self, id: &str) -> Option<&Arc<Group>> {
        let at = self.all.binary_search_by(|group| group.id.as_str().cmp(id)).ok()?;
        self.all.get(at)
    }
}

impl<C: Cluster> Session<C> {
    /// The groups and the offsets that OffsetFetch would return to the user.
    pub(crate) fn allowed_groups(&self, groups: Arc<Groups>, load: &Load) -> Arc<Groups> {
        let ids = self.hidden(ResourceType::Group, groups.all.iter().map(|group| &*group.id).collect());
        let topics = self.hidden(ResourceType::Topic, groups.readers.keys().map(|name| &**name).collect());
        if ids.is_empty() && topics.is_empty() {
            return groups;
        }
        let image = self.cluster.image();
        let is_allowed = |topic: &str| !topics.contains(topic);
        let allowed = |group: &Arc<Group>| {
            if group.topics().all(is_allowed) {
                group.clone()
            } else {
                Arc::new(group.only_in(is_allowed, (&image, load)))
            }
        };
        let all = groups.all.iter().filter(|group| !ids.contains(&*group.id)).map(allowed).collect();
        Arc::new(Groups::new(all, groups.missing.clone(), (&image, load)))
    }

    /// The names that the user may not describe.
    fn hidden<'a>(&self, resource: ResourceType, names: Vec<&'a str>) -> HashSet<&'a str> {
        let allowed = self.cluster.allows(&self.caller, Operation::Describe, resource, &names);
        names.into_iter().zip(allowed).filter(|(_, is_allowed)| !is_allowed).map(|(name, _)| name).collect()
    }

    /// Asks all coordinators, and returns the groups by id, without their lags. Movement is seen since `before`.
    pub(crate) async fn ask_for_groups(&self, before: Option<Arc<Groups>>) -> (Vec<Arc<Group>>, Missing) {
        let (image, mut missing, mut all) = (self.cluster.image(), Missing::new(), Vec::new());
        let brokers = image.brokers().filter(|broker| !broker.fenced).map(|broker| broker.id);
        let requests = brokers.map(|id| (id, ListGroupsRequest::default())).collect();
        for (coordinator, listed) in self.read_all(requests, &mut missing).await {
            for some in listed.groups.chunks(GROUPS_AT_ONCE) {
                let mut offsets = self.offsets_of((coordinator, some), &image, &mut missing).await;
                let now = self.cluster.now();
                for listed in some {
                    let mut group = Group::new(
                        listed,
                        coordinator,
                        offsets.remove(&*listed.group_id).unwrap_or_default(),
                    );
                    let earlier = before.as_ref().and_then(|before| before.group(&group.id));
                    trend::compare(&mut group, earlier.map(|earlier| &**earlier), now);
                    all.push(Arc::new(group));
                }
            }
        }
        all.sort_by(|a, b| a.id.cmp(&b.id));
        (all, missing)
    }

    /// Reads the extents of the logs in which groups are not at the end.
    pub(crate) async fn add_extents(&self, groups: &mut [Arc<Group>], load: &Load) {
        let (image, mut parts) = (self.cluster.image(), BTreeSet::new());
        for (name, offsets) in groups.iter().flat_map(|group| by_their_topics(&group.offsets)) {
            let Some(topic) = image.topic(name) else { continue };
            let away = offsets.iter().filter(|at| at.end(topic.id, load).is_some_and(|end| end != at.offset));
            parts.extend(away.map(|at| (topic.id, at.partition)));
        }
        let logs = lag::extents(&self.reader(), &image, parts).await;
        for group in groups.iter_mut().map(Arc::make_mut) {
            for same in group.offsets.chunk_by_mut(|a, b| a.topic == b.topic) {
                let Some(topic) = image.topic(&same[0].topic) else { continue };
                same.iter_mut().for_each(|at| at.log = logs.get(&(topic.id, at.partition)).cloned());
            }
        }
    }

    async fn offsets_of(
        &self,
        (coordinator, groups): (BrokerId, &[ListedGroup]),
        image: &Image,
        missing: &mut Missing,
    ) -> HashMap<String, Vec<Committed>> {
        let group = |group: &ListedGroup| OffsetFetchRequestGroup {
            group_id: group.group_id.clone(),
            topics: None,
            ..Default::default()
        };
        let shares = groups.iter().filter(|group| group.protocol_type == SHARE_PROTOCOL).map(|group| {
            DescribeShareGroupOffsetsRequestGroup {
                group_id: group.group_id.clone(),
                topics: None,
                ..Default::default()
            }
        });
        let shares = DescribeShareGroupOffsetsRequest { groups: shares.collect(), ..Default::default() };
        let request = OffsetFetchRequest { groups: groups.iter().map(group).collect(), ..Default::default() };
        let responses = self.read_all(vec![(coordinator, request)], missing).await;
        let groups = responses.into_iter().flat_map(|(_, response)| response.groups);
        let mut all: HashMap<_, _> =
            groups.map(|group| (group.group_id.to_string(), committed(image, group))).collect();
        if !shares.groups.is_empty() {
            let responses = self.read_all(vec![(coordinator, shares)], missing).await;
            let groups = responses.into_iter().flat_map(|(_, response)| response.groups);
            all.extend(groups.map(|group| (group.group_id.to_string(), start_offsets(image, &group))));
        }
        all
    }

    /// The offsets of one group, as they are now.
    pub(crate) async fn latest_offsets(&self, group: &str, image: &Image) -> Result<Vec<Committed>, Problem> {
        let asked = OffsetFetchRequestGroup { group_id: group.into(), topics: None, ..Default::default() };
        let request = OffsetFetchRequest { groups: vec![asked], ..Default::default() };
        let response = self.read(Target::Group(group.to_owned()), request).await?;
        let Some(group) = response.groups.into_iter().next() else { return Ok(Vec::new()) };
        Problem::check(group.error_code, None)?;
        Ok(committed(image, group))
    }

    /// How many members the groups of a page have.
    pub(crate) async fn member_counts(
        &self,
        rows: &[GroupRow],
        missing: &mut Missing,
    ) -> HashMap<String, usize> {
        let (mut consumer, mut classic) = (
            BTreeMap::<BrokerId, ConsumerGroupDescribeRequest>::new(),
            BTreeMap::<BrokerId, DescribeGroupsRequest>::new(),
        );
        let mut share = BTreeMap::<BrokerId, ShareGroupDescribeRequest>::new();
        let mut streams = BTreeMap::<BrokerId, StreamsGroupDescribeRequest>::new();
        for group in rows.iter().filter(|group| !group.is_empty()) {
            let id = group.id.as_str().into();
            match &*group.kind {
                "consumer" => consumer.entry(group.coordinator).or_default().group_ids.push(id),
                SHARE_PROTOCOL => share.entry(group.coordinator).or_default().group_ids.push(id),
                "streams" => streams.entry(group.coordinator).or_default().group_ids.push(id),
                _ => classic.entry(group.coordinator).or_default().groups.push(id),
            }
        }
        let mut counts = HashMap::new();
        macro_rules! count {
            ($($requests:ident)*) => {$(
                for (_, response) in self.read_all($requests.into_iter().collect(), missing).await {
                    let known = response.groups.into_iter().filter(|group| group.error_code == 0);
                    counts.extend(known.map(|group| (group.group_id.to_string(), group.members.len())));
                }
            )*};
        }
        count!(consumer classic share streams);
        counts
    }
}

/// The committed offsets of topics that exist.
fn committed(image: &Image, group: OffsetFetchResponseGroup) -> Vec<Committed> {
    let mut offsets = Vec::with_capacity(group.topics.iter().map(|topic| topic.partitions.len()).sum());
    for topic in group.topics {
        let known = if topic.topic_id.is_zero() {
            image.topic(&topic.name)
        } else {
            image.topic_by_id(TopicId(topic.topic_id))
        };
        let Some(name) = known.map(|topic| topic.name.clone()) else { continue };
        let set = topic.partitions.iter().filter(|partition| partition.committed_offset >= 0);
        offsets.extend(set.map(|partition| Committed {
            topic: name.clone(),
            partition: partition.partition_index,
            offset: partition.committed_offset,
            unfinished: None,
            log: None,
            same_since: Instant::ZERO,
            has_moved: false,
        }));
    }
    offsets.sort_by(|a, b| (&a.topic, a.partition).cmp(&(&b.topic, b.partition)));
    offsets
}

/// The start offsets of a share group, in topics that exist.
fn start_offsets(image: &Image, group: &DescribeShareGroupOffsetsResponseGroup) -> Vec<Committed> {
    let mut offsets = Vec::new();
    for (topic, known) in
        group.topics.iter().filter_map(|topic| Some((topic, image.topic(&topic.topic_name)?)))
    {
        offsets.extend(topic.partitions.iter().filter(|at| at.start_offset >= 0).map(|at| Committed {
            topic: known.name.clone(),
            partition: at.partition_index,
            offset: at.start_offset,
            unfinished: (at.lag >= 0).then_some(at.lag),
            log: None,
            same_since: Instant::ZERO,
            has_moved: false,
        }));
    }
    offsets.sort_by(|a, b| (&a.topic, a.partition).cmp(&(&b.topic, b.partition)));
    offsets
}
