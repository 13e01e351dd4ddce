//! Requests all groups with their committed offsets, and selects the part that a user may see.

use super::Session;
use crate::http::problem::Problem;
use crate::node::Cluster;
use crate::state::groups::{Committed, Group, Groups, by_their_topics};
use crate::state::load::Load;
use crate::state::{Missing, trend};
use admin::lag::{self};
use base::{BrokerId, Instant, TopicId};
use broker::Target;
use client::SHARE_PROTOCOL;
use cluster::Image;
use cluster::acl::{Operation, ResourceType};
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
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
        rows: &[Arc<Group>],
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
