//! Copies the committed offsets of consumer groups, which mean the same here because the records have the same offsets.
//!
//! An offset that the link has committed follows the source in both directions, and never goes beyond what is copied. An
//! offset that a client has committed here changes only when the group advances past it at the source. The coordinator
//! refuses offsets for groups that have members here.

mod share;

use super::context::Link;
use crate::configs::{TOPICS_MAX, altered, rejected};
use crate::group_list::GroupList;
use crate::node::{Node, TIMEOUT, coordinator, is_in_charge};
use crate::offsets::{self, Offsets};
use base::{TopicId, planted};
use broker::loggers::MIRRORS;
use broker::{MIRRORED_OFFSET_EPOCH, View};
use client::Transport as _;
use client::core::Target;
use client::{ErrorCode, GroupOffset, OffsetSpec};
use cluster::config::{MIRROR_LINK_KEY, Mirroring, ResourceKind};
use cluster::mirror_link::LinkNote;
use cluster::{OFFSETS_TOPIC, Topic};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::time::Instant;
use wire::find_coordinator::FindCoordinatorRequest;
use wire::incremental_alter_configs::IncrementalAlterConfigsRequest;
use wire::offset_commit::{OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use wire::offset_fetch::{OffsetFetchRequest, OffsetFetchRequestGroup};

/// How often the offsets are copied.
const COPY_EVERY: Duration = Duration::from_secs(5);
const SLOW: &str = "they are out of date: a broker or a group coordinator is down or slow";
/// Passes that fail or hang for this long are shown with the link.
const REPORTED_AFTER: Duration = Duration::from_secs(15);
/// One in this many passes also checks offsets that are unchanged at the source, which may be gone here.
const FULL_EVERY: u32 = 12;
/// One in this many passes, about one an hour, commits mirrored offsets again, so that they do not expire here.
const RENEW_EVERY: u32 = 60 * FULL_EVERY;
/// How many groups a note names.
const NAMED_MAX: usize = 20;

type Key = (TopicId, i32);

/// An offset in this cluster.
#[derive(Clone, Copy, Debug)]
struct Committed {
    offset: i64,
    is_mirrored: bool,
}

/// Copies offsets while this node is in charge. Never returns.
pub(crate) async fn follow<N: Node>(link: &Link<N>) -> String {
    let mut copied_at = Instant::now();
    loop {
        let mut failure = None;
        if is_in_charge(&link.node.view()) {
            let mut pass = std::pin::pin!(sync(link, None));
            // A request to a dead broker fails only at its timeout.
            failure = match tokio::time::timeout(REPORTED_AFTER, &mut pass).await {
                Ok(outcome) => outcome.err(),
                Err(_) => {
                    link.node.links().update(&link.name, |state| state.groups_error = Some(SLOW.to_owned()));
                    pass.await.err()
                }
            };
        } else {
            link.group_sync.lock().await.groups.clear();
        }
        match &failure {
            Some(error) => {
                tracing::warn!(target: MIRRORS, link = %link.name, "the offsets of groups are not copied: {error}")
            }
            None => copied_at = Instant::now(),
        }
        let lasting = failure.filter(|_| copied_at.elapsed() >= REPORTED_AFTER);
        link.node.links().update(&link.name, |state| state.groups_error = lasting);
        tokio::time::sleep(COPY_EVERY).await;
    }
}

/// Copies the offsets of all groups once. With `promoted`, it succeeds only if every offset of these topics was handled.
pub(crate) async fn sync<N: Node>(link: &Link<N>, promoted: Option<&BTreeSet<String>>) -> Result<(), String> {
    if !link.settings.copies_offsets || !link.settings.prefix.is_empty() {
        return Ok(());
    }
    let mut synced = link.group_sync.lock().await;
    let list = match promoted {
        Some(_) => GroupList::of(&link.source).await,
        None => link.source.list_groups().await.map(|groups| GroupList { groups, omissions: Vec::new() }),
    };
    let GroupList { mut groups, omissions } = list.map_err(|error| error.to_string())?;
    groups.retain(|group| link.settings.groups.has(&group.id));
    if link.node.view().image.topic(OFFSETS_TOPIC).is_none() {
        create_offsets_topic(&link.node).await?;
    }
    synced.passes = (synced.passes + 1) % RENEW_EVERY;
    let mut pass = Pass {
        number: synced.passes,
        link,
        promoted,
        ends: Offsets::new(),
        asked: BTreeSet::new(),
        kept: BTreeMap::new(),
    };
    let (mut before, mut outcome) = (std::mem::take(&mut synced.groups), Ok(()));
    for group in groups {
        let mut handled = before.remove(&group.id).unwrap_or_default();
        let copied = match group.protocol_type.as_str() {
            client::SHARE_PROTOCOL => pass.copy_share_group(&group.id).await,
            _ => pass.copy_group(&group.id, &mut handled).await,
        };
        if let Err(error) = copied {
            outcome = Err(format!("group {}: {error}", group.id));
        }
        synced.groups.insert(group.id, handled);
    }
    if let Some(promoted) = promoted {
        let topics = promoted.iter().chain(pass.kept.keys());
        let notes = topics
            .filter_map(|topic| Some((topic.clone(), note(pass.kept.get(topic), &omissions)?)))
            .collect();
        link.node.links().update(&link.name, |state| drop(state.notes.insert(LinkNote::Groups, notes)));
    }
    outcome
}

/// The groups whose offsets of a promoted topic may differ from the source's.
fn note(kept: Option<&BTreeSet<String>>, omissions: &[String]) -> Option<String> {
    let kept = kept.map(|groups| {
        let named = groups.iter().take(NAMED_MAX).map(String::as_str).collect::<Vec<_>>().join(", ");
        format!("{} groups have members or commits here and keep their own offsets: {named}", groups.len())
    });
    let omitted = omissions.iter().map(|what| format!("the link has not mirrored {what}"));
    Some(Vec::from_iter(kept.into_iter().chain(omitted)).join("; ")).filter(|note| !note.is_empty())
}

/// The first FindCoordinator request for a group creates `__consumer_offsets`.
async fn create_offsets_topic<N: Node>(node: &N) -> Result<(), String> {
    let request =
        FindCoordinatorRequest { coordinator_keys: vec!["".into()], ..FindCoordinatorRequest::default() };
    node.gateway().call(Target::Any, request, TIMEOUT).await.map(drop).map_err(|error| error.to_string())
}

/// One pass over the groups.
struct Pass<'a, N> {
    link: &'a Link<N>,
    promoted: Option<&'a BTreeSet<String>>,
    /// Counts up to [`RENEW_EVERY`].
    number: u32,
    /// The high watermarks here, of the topics in `asked`.
    ends: Offsets,
    asked: BTreeSet<TopicId>,
    /// The groups whose offsets differ from the source and stay, by topic.
    kept: BTreeMap<String, BTreeSet<String>>,
}

impl<N: Node> Pass<'_, N> {
    fn is_promoted(&self, topic: &str) -> bool {
        self.promoted.is_some_and(|topics| topics.contains(topic))
    }

    fn mirror<'v>(&self, view: &'v View, topic: &str) -> Option<&'v Topic> {
        let set = view.image.overrides(ResourceKind::Topic, topic)?;
        let is_mirror =
            Mirroring::of(set) == Mirroring::Copies && **set.get(MIRROR_LINK_KEY)? == *self.link.name;
        view.image.topic(topic).filter(|_| is_mirror).map(|topic| &**topic)
    }

    /// Adds the high watermarks of the mirror topics among these offsets. This node and the coordinator may both have missed a
    /// promotion, so the controller has to confirm afterwards that the topics have only copied records.
    async fn ask_for_ends(&mut self, view: &View, offsets: &[GroupOffset]) {
        let mut topics: Vec<&Topic> = offsets.iter().filter_map(|at| self.mirror(view, &at.topic)).collect();
        topics.retain(|topic| self.asked.insert(topic.id));
        let (node, link) =
            (&self.link.node, vec![(MIRROR_LINK_KEY.to_owned(), Some(self.link.name.to_string()))]);
        for some in topics.chunks(TOPICS_MAX) {
            let ends = offsets::here(node, some, OffsetSpec::Latest).await;
            let resources = some.iter().map(|topic| altered(&topic.name, link.clone())).collect();
            let request =
                IncrementalAlterConfigsRequest { resources, validate_only: true, ..Default::default() };
            match node.gateway().call(Target::Any, request, TIMEOUT).await.map(rejected) {
                Ok(promoted) => {
                    self.ends.extend(ends.into_iter().filter(|((topic, _), _)| !promoted.contains_key(topic)))
                }
                Err(error) => {
                    tracing::warn!(target: MIRRORS, link = %self.link.name, "the offsets of groups are not copied: {error}")
                }
            }
        }
    }

    /// An offset of the source, as far as its records are copied. `None` if that is not known now.
    fn copied(&self, topic: &str, partition: i32, offset: i64) -> Result<Option<i64>, String> {
        match self.ends.get(&(topic.to_owned(), partition)) {
            None if self.is_promoted(topic) => {
                Err(format!("{topic}-{partition} has no leader, or there is no controller"))
            }
            end => Ok(end.map(|end| offset.min(*end))),
        }
    }

    async fn copy_group(&mut self, group: &str, handled: &mut BTreeMap<Key, i64>) -> Result<(), String> {
        let node = &self.link.node;
        let mut theirs = match self.link.source.group_offsets(group).await {
            Err(error) if error.is_not_found() => return Ok(()),
            theirs => theirs.map_err(|error| error.to_string())?,
        };
        let view = node.view();
        handled.retain(|(id, _), _| {
            view.image.topic_by_id(*id).is_some_and(|topic| self.mirror(&view, &topic.name).is_some())
        });
        theirs.retain(|at| {
            self.mirror(&view, &at.topic).is_some_and(|topic| {
                self.number.is_multiple_of(FULL_EVERY)
                    || self.is_promoted(&at.topic)
                    || handled.get(&(topic.id, at.partition)) != Some(&at.offset.0)
            })
        });
        if theirs.is_empty() {
            return Ok(());
        }
        self.ask_for_ends(&view, &theirs).await;
        let here = offsets_here(node, group).await?;
        // After a failover the high watermarks may include records that the source does not have.
        let view = node.view();
        let mut commits: BTreeMap<String, Vec<OffsetCommitRequestPartition>> = BTreeMap::new();
        let (mut done, mut differing) = (Vec::new(), Vec::new());
        for GroupOffset { topic, partition, offset, metadata } in theirs {
            let Some(key) = self.mirror(&view, &topic).map(|topic| (topic.id, partition)) else { continue };
            let Some(wanted) = self.copied(&topic, partition, offset.0)? else { continue };
            done.push((key, wanted));
            let own = here.get(&key).copied();
            let follows = is_to_commit(own, wanted, handled.get(&key).copied());
            if own.is_none_or(|own| own.offset != wanted) {
                differing.push((topic.clone(), follows));
            }
            if follows || (self.number == 0 && own.is_some_and(|own| own.is_mirrored)) {
                commits.entry(topic).or_default().push(mirrored(partition, wanted, &metadata));
            }
        }
        let is_committed = commits.is_empty() || commit(node, &view, group, commits).await?;
        if is_committed {
            handled.extend(done);
        }
        for (topic, _) in differing.into_iter().filter(|(_, follows)| !(*follows && is_committed)) {
            self.kept.entry(topic).or_default().insert(group.to_owned());
        }
        Ok(())
    }
}

/// Whether the link commits `wanted`. `previous` is what it was in the pass before.
fn is_to_commit(here: Option<Committed>, wanted: i64, previous: Option<i64>) -> bool {
    match here {
        None => true,
        Some(here) if planted!(F6) => wanted > here.offset,
        Some(here) if here.is_mirrored => wanted != here.offset,
        // Earlier releases did not mark their commits, so an equal offset counts as mirrored at first sight.
        Some(here) => previous.map_or(wanted == here.offset, |previous| wanted > previous.max(here.offset)),
    }
}

/// An offset that follows the source from now on.
pub(crate) fn mirrored(partition: i32, offset: i64, metadata: &str) -> OffsetCommitRequestPartition {
    OffsetCommitRequestPartition {
        partition_index: partition,
        committed_offset: offset,
        committed_leader_epoch: MIRRORED_OFFSET_EPOCH,
        committed_metadata: Some(metadata.into()),
        ..OffsetCommitRequestPartition::default()
    }
}

/// Whether a commit was accepted. False if the group has members.
pub(crate) fn is_accepted(response: &wire::offset_commit::OffsetCommitResponse) -> Result<bool, ErrorCode> {
    let mut codes = response.topics.iter().flat_map(|topic| &topic.partitions).map(|part| part.error_code);
    match codes.find(|code| *code != 0).map(ErrorCode::from_code) {
        None => Ok(true),
        Some(ErrorCode::UnknownMemberId | ErrorCode::IllegalGeneration | ErrorCode::RebalanceInProgress) => {
            Ok(false)
        }
        Some(code) => Err(code),
    }
}

/// False if the group has members here.
async fn commit<N: Node>(
    node: &N,
    view: &View,
    group: &str,
    topics: BTreeMap<String, Vec<OffsetCommitRequestPartition>>,
) -> Result<bool, String> {
    // The newest version of the request names topics by id.
    let topic = |(name, partitions): (String, _)| {
        let topic_id = view.image.topic(&name)?.id.0;
        Some(OffsetCommitRequestTopic { topic_id, partitions, ..OffsetCommitRequestTopic::default() })
    };
    let request = OffsetCommitRequest {
        group_id: group.into(),
        generation_id_or_member_epoch: -1,
        topics: topics.into_iter().filter_map(topic).collect(),
        ..OffsetCommitRequest::default()
    };
    let response = node.gateway().call(coordinator(node, group), request, TIMEOUT).await;
    let response = response.map_err(|error| error.to_string())?;
    is_accepted(&response).map_err(|code| code.to_string())
}

async fn offsets_here<N: Node>(node: &N, group: &str) -> Result<BTreeMap<Key, Committed>, String> {
    let groups = vec![OffsetFetchRequestGroup {
        group_id: group.into(),
        topics: None,
        ..OffsetFetchRequestGroup::default()
    }];
    let request = OffsetFetchRequest { groups, ..OffsetFetchRequest::default() };
    let response = node.gateway().call(coordinator(node, group), request, TIMEOUT).await;
    let response = response.map_err(|error| error.to_string())?;
    let Some(found) = response.groups.into_iter().next() else { return Ok(BTreeMap::new()) };
    let code = ErrorCode::from_code(found.error_code);
    if !code.is_none() && code != ErrorCode::GroupIdNotFound {
        return Err(format!("the offsets of {group} here: {code}"));
    }
    let topics = found.topics.into_iter().flat_map(|topic| {
        topic.partitions.into_iter().filter(|part| part.committed_offset >= 0).map(move |part| {
            let is_mirrored = part.committed_leader_epoch == MIRRORED_OFFSET_EPOCH;
            (
                (TopicId(topic.topic_id), part.partition_index),
                Committed { offset: part.committed_offset, is_mirrored },
            )
        })
    });
    Ok(topics.collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_mirrored_offsets_move_back() {
        let at = |offset, is_mirrored| Some(Committed { offset, is_mirrored });
        assert!(is_to_commit(at(90, true), 20, None));
        assert!(!is_to_commit(at(90, false), 20, Some(80)));
        assert!(!is_to_commit(at(20, false), 90, None), "a reset here survives a restart");
        assert!(is_to_commit(at(20, false), 95, Some(90)), "the group is still active at the source");
    }
}
