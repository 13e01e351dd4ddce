//! ListGroups, DescribeGroups, DeleteGroups.

use super::classic::{LiveGroup, Member};
use super::command::ListGroups;
use super::consumer::ConsumerGroup;
use super::hard::{Hard, HardGroup};
use super::ids::{GroupId, Label, MemberId, ProtocolName, ProtocolType};
use super::machine::Outcome;
use super::record::Record;
use super::reply::{DeleteError, DescribedGroup, DescribedMember, GroupKind, GroupState, ListedGroup};
use super::soft::Soft;
use alloc::vec::Vec;
use bytes::Bytes;

/// The state of a group that exists. A classic group without live state has no members.
pub(super) fn state_of(soft: &Soft, id: &GroupId, group: &HardGroup) -> GroupState {
    let classic = || soft.live(id).map_or(GroupState::Empty, LiveGroup::state);
    group.consumer_group().map_or_else(classic, ConsumerGroup::state)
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
    if group.consumer_group().is_some() {
        let protocol_type = Some(ProtocolType::from(ProtocolType::CONSUMER));
        return ListedGroup { kind: GroupKind::Consumer, group: id.clone(), protocol_type, state };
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
    let group = hard.group(&id).filter(|group| group.consumer_group().is_none());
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
        results.push((id, result));
    }
    results
}

fn delete_one(hard: &Hard, soft: &mut Soft, id: &GroupId, out: &mut Outcome) -> Result<(), DeleteError> {
    let group = hard.group(id).ok_or(DeleteError::GroupIdNotFound)?;
    if state_of(soft, id, group) != GroupState::Empty {
        return Err(DeleteError::NonEmptyGroup);
    }
    out.records.extend(group.offset_tombstones(id));
    remove_group(soft, id, group, out);
    Ok(())
}

/// Writes the tombstones of a group without members and offsets.
pub(super) fn remove_group(soft: &mut Soft, id: &GroupId, group: &HardGroup, out: &mut Outcome) {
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
