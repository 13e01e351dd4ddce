//! What ShareFetch and ShareAcknowledge have in common.

use super::{Access, share_group_heartbeat};
use crate::groups::share::{Acknowledgements, NEEDS, Part, ShareResponse};
use crate::node::request::RawRequest;
use crate::node::view::{BrokerEndpoint, View};
use base::{BrokerId, LeaderEpoch};
use coordinator::group::{GroupId, MemberId};
use coordinator::share::Acknowledgement;
use std::collections::{BTreeMap, BTreeSet};
use wire::{ErrorCode, Str};

/// The length of a UUID as text, which is Kafka's limit.
const MEMBER_ID_BYTES_MAX: usize = 36;

/// The group and the member of a request, if the client may use them.
pub(super) fn session_of(
    view: &View,
    raw: &RawRequest,
    group: Option<&Str>,
    member: Option<&Str>,
) -> Result<(GroupId, MemberId), ErrorCode> {
    share_group_heartbeat::check_enabled(&view.image)?;
    let group = group.filter(|name| !name.is_empty() && name.len() <= wire::limits::STRING_BYTES_MAX);
    let group = group.ok_or(ErrorCode::InvalidRequest)?;
    Access::new(NEEDS, view, &raw.caller).group(group)?;
    let member = member.filter(|id| is_member_id(id)).ok_or(ErrorCode::InvalidRequest)?;
    Ok((group.as_str().into(), member.as_str().into()))
}

pub(super) fn is_member_id(id: &str) -> bool {
    !id.trim().is_empty() && id.len() <= MEMBER_ID_BYTES_MAX
}

/// Adds a batch of acknowledgements: its first and last offset, and one type for all of them or for each.
pub(super) fn add_batch(
    all: &mut BTreeMap<Part, Acknowledgements>,
    part: Part,
    (first, last, types): (i64, i64, &[i8]),
    may_renew: bool,
) {
    let entry = all.entry(part).or_insert(Ok(Vec::new()));
    let Ok(ranges) = entry else { return };
    let is_ordered =
        ranges.last().map_or(0, |(range, _)| range.end) <= first && first <= last && last < i64::MAX;
    let is_each = last.abs_diff(first).saturating_add(1) == types.len() as u64;
    let kind = |code: &i8| {
        Acknowledgement::from_code(*code).filter(|kind| may_renew || *kind != Acknowledgement::Renew)
    };
    if !is_ordered || !(is_each || types.len() == 1) || types.iter().any(|code| kind(code).is_none()) {
        *entry = Err(ErrorCode::InvalidRequest);
        return;
    }
    let mut start = first;
    for same in types.chunk_by(|a, b| a == b) {
        let end = if is_each { start.saturating_add_unsigned(same.len() as u64) } else { last + 1 };
        ranges.extend(kind(&same[0]).map(|kind| (start..end, kind)));
        start = end;
    }
}

/// The leader of a partition whose error sends the client there (KIP-951).
pub(super) fn leader_for(
    view: &View,
    (topic, index): Part,
    error: Option<ErrorCode>,
) -> Option<(BrokerId, LeaderEpoch)> {
    error.filter(|code| matches!(code, ErrorCode::NotLeaderOrFollower | ErrorCode::FencedLeaderEpoch))?;
    let (leader, epoch) = view.leader_of(view.image.topic_by_id(topic)?, index)?;
    Some((leader.unwrap_or(BrokerId(-1)), epoch))
}

/// The addresses of the leaders in a response.
pub(super) fn endpoints<'a>(
    view: &'a View,
    raw: &'a RawRequest,
    response: &ShareResponse,
) -> Vec<BrokerEndpoint<'a>> {
    let leaders = response
        .partitions
        .iter()
        .filter_map(|(part, it)| leader_for(view, *part, it.fetch_error.or(it.acknowledge_error)));
    let leaders: BTreeSet<BrokerId> = leaders.map(|(id, _)| id).collect();
    leaders.into_iter().filter_map(|id| view.endpoint_of(id, &raw.caller.listener)).collect()
}

pub(super) fn code_of(error: Option<ErrorCode>) -> i16 {
    error.unwrap_or(ErrorCode::None).code()
}

/// The partitions of a response by topic.
pub(super) fn by_topic<P>(partitions: impl Iterator<Item = (Part, P)>) -> BTreeMap<base::TopicId, Vec<P>> {
    let mut topics = BTreeMap::<_, Vec<P>>::new();
    partitions.for_each(|((topic, _), partition)| topics.entry(topic).or_default().push(partition));
    topics
}
