//! ListGroups, DescribeGroups, DeleteGroups.

use super::classic::{LiveGroup, Member};
use super::command::ListGroups;
use super::hard::{Hard, HardGroup};
use super::ids::{GroupId, Label, MemberId, ProtocolName};
use super::outcome::Outcome;
use super::record::Record;
use super::reply::{DeleteError, DescribedGroup, DescribedMember, ListedGroup};
use super::roster::tombstones;
use super::soft::Soft;
use super::status::{GroupKind, GroupState};
use alloc::vec::Vec;
use bytes::Bytes;

/// The state of a group that exists. A classic group without live state has no members.
pub(super) fn state_of(soft: &Soft, id: &GroupId, group: &HardGroup) -> GroupState {
    soft.census(id, group).0
}

pub(super) fn list(hard: &Hard, soft: &Soft, filter: &ListGroups) -> Vec<ListedGroup> {
    let types = &filter.types;
    let listed = hard.groups().map(|(id, group)| listed(soft, id, group));
    let states = &filter.states;
    listed
        .filter(|group| types.is_empty() || types.iter().any(|name| is_called(name, group.kind.name())))
        .filter(|group| states.is_empty() || states.iter().any(|name| is_called(name, group.state.name())))
        .collect()
}

fn is_called(filter: &Label, name: &str) -> bool {
    filter.as_str().trim().eq_ignore_ascii_case(name)
}

fn listed(soft: &Soft, id: &GroupId, group: &HardGroup) -> ListedGroup {
    let state = state_of(soft, id, group);
    let kinds = [
        (group.consumer_group().is_some(), GroupKind::Consumer),
        (group.share_group().is_some(), GroupKind::Share),
        (group.streams_group().is_some(), GroupKind::Streams),
    ];
    if let Some((_, kind)) = kinds.into_iter().find(|(is_it, _)| *is_it) {
        return ListedGroup { kind, group: id.clone(), protocol_type: Some(kind.name().into()), state };
    }
    let protocol_type = match soft.live(id) {
        Some(live) => live.protocol_type.clone(),
        None => group.metadata.as_ref().and_then(|metadata| metadata.protocol_type.clone()),
    };
    ListedGroup { kind: GroupKind::Classic, group: id.clone(), protocol_type, state }
}

pub(super) fn describe(hard: &Hard, soft: &Soft, ids: Vec<GroupId>) -> Vec<DescribedGroup> {
    ids.into_iter().map(|id| describe_one(hard, soft, id)).collect()
}

fn describe_one(hard: &Hard, soft: &Soft, id: GroupId) -> DescribedGroup {
    let group = hard.group(&id).filter(|group| group.is_classic());
    let Some(group) = group else {
        let state = GroupState::Dead;
        return DescribedGroup { group: id, state, protocol_type: None, protocol: None, members: Vec::new() };
    };
    let ListedGroup { kind: _, group: id, protocol_type, state } = listed(soft, &id, group);
    let live = soft.live(&id);
    // The protocol is final only when the group is stable.
    let protocol = live.filter(|_| state == GroupState::Stable).and_then(|live| live.protocol.clone());
    let members = live.map(|live| describe_members(live, protocol.as_ref())).unwrap_or_default();
    DescribedGroup { group: id, state, protocol_type, protocol, members }
}

fn describe_members(live: &LiveGroup, protocol: Option<&ProtocolName>) -> Vec<DescribedMember> {
    live.roster.iter().map(|(id, member)| describe_member(id, member, protocol)).collect()
}

fn describe_member(id: &MemberId, member: &Member, protocol: Option<&ProtocolName>) -> DescribedMember {
    DescribedMember {
        member: id.clone(),
        instance: member.instance.clone(),
        client_id: member.client_id.clone(),
        client_host: member.client_host.clone(),
        metadata: protocol.map_or(Bytes::new(), |_| member.metadata(protocol)),
        assignment: member.assignment.clone(),
    }
}

/// Deletes groups with their offsets. The records may be appended in several batches: a group with a part of its offsets is
/// a valid state.
pub(super) fn delete(
    hard: &Hard,
    soft: &mut Soft,
    ids: Vec<GroupId>,
    out: &mut Outcome,
) -> Vec<(GroupId, Result<(), DeleteError>)> {
    let mut results = Vec::<(GroupId, _)>::with_capacity(ids.len());
    for id in ids {
        let is_repeated = results.iter().any(|(done, result)| *done == id && matches!(result, Ok(())));
        let result =
            if is_repeated { Err(DeleteError::GroupIdNotFound) } else { delete_one(hard, soft, &id, out) };
        let retained = hard.retained_by(&id).filter(|_| result.is_ok());
        out.records.extend(retained.map(|(key, _)| Record::OffsetCommit { key: key.clone(), value: None }));
        results.push((id, result));
    }
    results
}

fn delete_one(hard: &Hard, soft: &mut Soft, id: &GroupId, out: &mut Outcome) -> Result<(), DeleteError> {
    let group = hard.group(id).ok_or(DeleteError::GroupIdNotFound)?;
    if state_of(soft, id, group) != GroupState::Empty {
        return Err(DeleteError::NonEmptyGroup);
    }
    if group.share_group().is_some_and(|share| share.has_states()) {
        // The request goes on when the share coordinators have deleted them.
        return Err(DeleteError::NotCoordinator);
    }
    out.records.extend(group.offset_tombstones(id));
    remove_group(soft, id, group, out);
    Ok(())
}

/// Writes the tombstones of a group without members and offsets.
pub(super) fn remove_group(soft: &mut Soft, id: &GroupId, group: &HardGroup, out: &mut Outcome) {
    if let Some(share) = group.share_group() {
        return out.records.extend(tombstones(id, share));
    }
    if let Some(streams) = group.streams_group() {
        return out.records.extend(tombstones(id, streams));
    }
    match group.consumer_group() {
        Some(consumers) => {
            let tombstones = consumers.tombstones();
            out.records.extend(tombstones.map(|record| Record::Consumer { group: id.clone(), record }));
            soft.consumers.forget(id, consumers);
        }
        None => {
            out.record(Record::GroupMetadata { group: id.clone(), metadata: None });
            soft.forget(id);
        }
    }
}
