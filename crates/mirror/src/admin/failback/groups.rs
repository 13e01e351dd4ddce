//! The group offsets of topics that become mirror topics again.

use super::{Found, LOOK_EVERY, MirrorError, Outcome};
use crate::group_list::GroupList;
use crate::link::groups::{is_accepted, mirrored};
use client::core::Target;
use client::{Admin, AdminError, ErrorCode, GroupOffset, SHARE_PROTOCOL, Transport as _};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::Instant;
use wire::find_coordinator::FindCoordinatorRequest;
use wire::offset_commit::{OffsetCommitRequest, OffsetCommitRequestTopic};

/// Members of a group would go on with offsets of records that are gone.
pub(super) async fn check(admin: &Admin, found: &Found, patience: Duration) -> Outcome {
    let until = Instant::now() + patience;
    let groups = loop {
        match GroupList::of(admin).await.map(|list| list.groups) {
            // A broker that has stopped is listed until it is fenced.
            Err(error) if error.code().is_retriable() && Instant::now() < until => {
                admin.transport().refresh();
                tokio::time::sleep(LOOK_EVERY).await;
            }
            groups => break groups?,
        }
    };
    for group in groups {
        let is_affected = match group.protocol_type.as_str() {
            SHARE_PROTOCOL => !share_offsets_after_cut(admin, &group.id, found).await?.is_empty(),
            _ => is_beyond_cut(&admin.group_offsets(&group.id).await?, found),
        };
        if is_affected && !admin.describe_group(&group.id).await?.members.is_empty() {
            return Err(has_members(&group.id));
        }
    }
    Ok(())
}

/// Moves groups back to where the clusters differ, and marks their offsets as mirrored, so that they follow the source.
pub(super) async fn hand_over(admin: &Admin, found: &Found, patience: Duration) -> Outcome {
    for group in GroupList::of(admin).await?.groups {
        if group.protocol_type == SHARE_PROTOCOL {
            let offsets = share_offsets_after_cut(admin, &group.id, found).await?;
            match if offsets.is_empty() { Ok(()) } else { admin.set_share_offsets(&group.id, &offsets).await }
            {
                Err(error) if error.code() == ErrorCode::NonEmptyGroup => return Err(has_members(&group.id)),
                outcome => outcome?,
            }
            continue;
        }
        let offsets = admin.group_offsets(&group.id).await?;
        let mut topics: BTreeMap<&str, Vec<_>> = BTreeMap::new();
        for at in &offsets {
            if let Some(part) = found.get(&(at.topic.clone(), at.partition)) {
                topics.entry(&at.topic).or_default().push(mirrored(
                    at.partition,
                    at.offset.0.min(part.common),
                    &at.metadata,
                ));
            }
        }
        if topics.is_empty() {
            continue;
        }
        let topic = |(name, partitions): (&str, _)| OffsetCommitRequestTopic {
            name: name.into(),
            partitions,
            ..Default::default()
        };
        let request = OffsetCommitRequest {
            group_id: group.id.as_str().into(),
            generation_id_or_member_epoch: -1,
            topics: topics.into_iter().map(topic).collect(),
            ..OffsetCommitRequest::default()
        };
        let until = Instant::now() + patience;
        let is_committed = loop {
            match commit(admin, &request).await {
                Err(error) if error.code().is_retriable() && Instant::now() < until => {
                    tokio::time::sleep(LOOK_EVERY).await
                }
                outcome => break outcome?,
            }
        };
        if !is_committed && is_beyond_cut(&offsets, found) {
            return Err(has_members(&group.id));
        }
    }
    Ok(())
}

/// The start offsets of a share group in the partitions that are cut. It may have finished removed records wherever it starts,
/// and must forget that.
async fn share_offsets_after_cut(
    admin: &Admin,
    group: &str,
    found: &Found,
) -> Result<Vec<GroupOffset>, AdminError> {
    let after_cut = |mut at: GroupOffset| {
        at.offset.0 = at.offset.0.min(found.get(&(at.topic.clone(), at.partition))?.cut()?);
        Some(at)
    };
    Ok(admin.share_start_offsets(group).await?.into_iter().filter_map(after_cut).collect())
}

/// False if the group has members.
async fn commit(admin: &Admin, request: &OffsetCommitRequest) -> Result<bool, AdminError> {
    let refused = |code| AdminError::Refused { code, subject: request.group_id.to_string(), message: None };
    let find = FindCoordinatorRequest { key: request.group_id.clone(), ..FindCoordinatorRequest::default() };
    let coordinator = admin.call(Target::Any, 1..=3, find).await?;
    if coordinator.error_code != 0 {
        return Err(refused(ErrorCode::from_code(coordinator.error_code)));
    }
    // These versions have leader epochs and topic names.
    is_accepted(&admin.call(Target::Broker(coordinator.node_id), 6..=9, request.clone()).await?)
        .map_err(refused)
}

fn is_beyond_cut(offsets: &[GroupOffset], found: &Found) -> bool {
    let cut = |at: &GroupOffset| found.get(&(at.topic.clone(), at.partition))?.cut();
    offsets.iter().any(|at| cut(at).is_some_and(|cut| at.offset.0 > cut))
}

fn has_members(group: &str) -> MirrorError {
    MirrorError::Refused(format!(
        "the group {group} has members in this cluster, and has read records that the failback removes: stop its members first"
    ))
}
