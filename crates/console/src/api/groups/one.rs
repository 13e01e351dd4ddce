//! One group with its members and partitions.

use super::{GroupRow, GroupSummary, Member, Members, expires, lag};
use crate::api::plan;
use crate::api::topics::{ConfigRow, config_rows};
use crate::http::problem::Problem;
use crate::http::query::Query;
use crate::node::Cluster;
use crate::session::Session;
use crate::state::figures::Figures;
use crate::state::groups::{Committed, Group};
use crate::state::load::{Load, number};
use crate::state::{Missing, written};
use admin::queues::{share_partitions, waits_for};
use base::TopicId;
use broker::Target;
use client::{GroupDescription, SHARE_PROTOCOL};
use cluster::Image;
use cluster::acl::{Operation, ResourceType};
use cluster::config::ResourceKind;
use serde::Serialize;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::sync::Arc;
use wire::consumer_group_describe::ConsumerGroupDescribeRequest;
use wire::consumer_protocol::ConsumerProtocolAssignment;
use wire::delete_groups::DeleteGroupsRequest;
use wire::describe_groups::DescribeGroupsRequest;
use wire::stored::consumer_protocol_from_bytes;
use wire::{ErrorCode, Str};

#[derive(Serialize)]
struct GroupDetails<'a> {
    #[serde(flatten)]
    summary: GroupSummary,
    protocol: String,
    coordinator: i32,
    partitions: Vec<PartitionRow<'a>>,
    #[serde(flatten)]
    share_group: Option<ShareGroupDetails>,
    may: Permissions,
    missing: Missing,
    at: i64,
}

#[derive(Serialize)]
struct PartitionRow<'a> {
    topic: &'a str,
    partition: i32,
    committed: i64,
    end: Option<i64>,
    /// In a share group, the records that workers hold.
    locked: Option<i64>,
    /// In a share group, the records that wait for a retry, their key or the dead-letter topic.
    waiting: Option<i64>,
    waits_for: Option<String>,
    lag: Option<i64>,
    lag_s: Option<f64>,
    /// The seconds until the next record is deleted.
    expires_s: Option<f64>,
    member: Option<String>,
    /// When the committed offset was seen to move.
    moved_at: Option<i64>,
}

#[derive(Serialize)]
struct ShareGroupDetails {
    /// `None` without `DescribeConfigs` on the group.
    configs: Option<Vec<ConfigRow>>,
}

#[derive(Serialize)]
struct Permissions {
    reset: bool,
    delete: bool,
}

/// `GET groups/G`.
pub(crate) async fn one<C: Cluster>(session: &Session<C>, name: &str) -> Result<Value, Problem> {
    let (group, load) = row(session, name).await?;
    let image = session.cluster.image();
    let mut missing: Missing = load.missing.clone();
    let summary = session.group_summaries(std::slice::from_ref(&group), &load, &mut missing).await.remove(0);
    let (protocol, members) = members(session, &group, &image).await?;
    let position = |at: &Committed| -> Option<written::Position> {
        let is_behind = lag(&image, &load, at).is_some_and(|lag| lag > 0);
        Some((image.topic(&at.topic).filter(|_| is_behind)?.id, at.partition, at.offset))
    };
    let behind = group.offsets.iter().filter_map(position).collect();
    let times = session.appended_at(&image, &load, behind).await;
    let mut queues = BTreeMap::new();
    if group.kind == SHARE_PROTOCOL {
        queues = share_partitions(&session.reader(), name, &Vec::from_iter(group.topics())).await?;
    }
    let (facts, now) = (session.facts(&image), session.cluster.now());
    let partitions = group.offsets.iter().map(|at| {
        let lag = lag(&image, &load, at);
        let written = position(at).and_then(|position| times.get(&position));
        let lag_s = match lag {
            Some(0) => Some(0.0),
            Some(_) | None => written.map(|written| number((load.taken_at - written).max(0)) / 1_000.0),
        };
        let reads = |member: &&Member| {
            member.partitions.get(&*at.topic).is_some_and(|own| own.contains(&at.partition))
        };
        let queue = queues.get(&(at.topic.to_string(), at.partition));
        PartitionRow {
            topic: &at.topic,
            partition: at.partition,
            committed: at.offset,
            end: image.topic(&at.topic).and_then(|topic| at.end(topic.id, &load)),
            locked: queue.map(|queue| queue.locked),
            waiting: queue.map(|queue| queue.waiting),
            waits_for: queue.and_then(waits_for),
            lag,
            lag_s,
            expires_s: expires(&facts, std::iter::once(&*at.topic), lag_s),
            member: members.iter().find(reads).map(|member| member.id.clone()),
            moved_at: at.moved_at(now),
        }
    });
    let partitions = partitions.collect();
    let share_group = if group.kind == SHARE_PROTOCOL {
        Some(ShareGroupDetails { configs: queue_configs(session, name).await? })
    } else {
        None
    };
    let may_change = |operation| !session.is_read_only && session.may(operation, ResourceType::Group, name);
    Ok(plan::json(&GroupDetails {
        summary: GroupSummary { members: Members::Listed(members), ..summary },
        protocol,
        coordinator: group.coordinator.0,
        partitions,
        share_group,
        may: Permissions { reset: may_change(Operation::Read), delete: may_change(Operation::Delete) },
        missing,
        at: load.taken_at,
    }))
}

/// The settings that apply to a share group, if the user may read them.
async fn queue_configs<C: Cluster>(
    session: &Session<C>,
    name: &str,
) -> Result<Option<Vec<ConfigRow>>, Problem> {
    if !session.may(Operation::DescribeConfigs, ResourceType::Group, name) {
        return Ok(None);
    }
    let mut rows = config_rows(session, ResourceKind::Group, name).await?;
    rows.retain(|row| row.name.contains("share.") || row.name.starts_with("errors."));
    Ok(Some(rows))
}

/// The group of this name, and the partitions at the same time.
pub(super) async fn row<C: Cluster>(
    session: &Session<C>,
    name: &str,
) -> Result<(GroupRow, Arc<Load>), Problem> {
    session.require(Operation::Describe, ResourceType::Group, name)?;
    let find = |Figures { load, groups }| Some((groups.group(name)?.clone(), load));
    if let Some(found) = find(session.figures().await) {
        return Ok(found);
    }
    // The group may be newer than the figures.
    if session.latest_offsets(name, &session.cluster.image()).await.is_ok_and(|offsets| !offsets.is_empty()) {
        session.shared.figures.outdate(session.user());
    }
    let missing = || Problem::kafka(ErrorCode::GroupIdNotFound, Some(&format!("There is no group {name}")));
    find(session.figures().await).ok_or_else(missing)
}

/// The assignor or protocol of a group, and its members.
pub(super) async fn members<C: Cluster>(
    session: &Session<C>,
    group: &Arc<Group>,
    image: &Image,
) -> Result<(String, Vec<Member>), Problem> {
    let (id, target): (Str, _) = (group.id.as_str().into(), Target::Group(group.id.clone()));
    if group.kind == SHARE_PROTOCOL {
        return Ok(members_of(session.reader().describe_share_group(&id).await?));
    }
    if group.kind == "streams" {
        return Ok(members_of(session.reader().describe_streams_group(&id).await?));
    }
    if group.kind == "consumer" {
        let request = ConsumerGroupDescribeRequest { group_ids: vec![id], ..Default::default() };
        let response = session.read(target, request).await?;
        let Some(group) = response.groups.into_iter().next() else { return Ok(Default::default()) };
        Problem::check(group.error_code, group.error_message.as_deref())?;
        let member = |member: wire::consumer_group_describe::Member| {
            let assigned = member.assignment.topic_partitions.into_iter().map(|topic| {
                let known = image.topic_by_id(TopicId(topic.topic_id)).map(|topic| topic.name.to_string());
                (known.unwrap_or_else(|| topic.topic_name.to_string()), topic.partitions)
            });
            Member {
                id: member.member_id.to_string(),
                client: member.client_id.to_string(),
                host: host(&member.client_host),
                partitions: assigned.collect(),
            }
        };
        return Ok((group.assignor_name.to_string(), group.members.into_iter().map(member).collect()));
    }
    let request = DescribeGroupsRequest { groups: vec![id], ..Default::default() };
    let response = session.read(target, request).await?;
    let Some(group) = response.groups.into_iter().next() else { return Ok(Default::default()) };
    if group.error_code != ErrorCode::GroupIdNotFound.code() {
        Problem::check(group.error_code, group.error_message.as_deref())?;
    }
    let member = |member: wire::describe_groups::DescribedGroupMember| {
        // Other users of the protocol, such as Kafka Connect, have assignments of their own form.
        let assignment = consumer_protocol_from_bytes::<ConsumerProtocolAssignment>(member.member_assignment);
        let assigned = assignment.map(|own| own.assigned_partitions).unwrap_or_default();
        Member {
            id: member.member_id.to_string(),
            client: member.client_id.to_string(),
            host: host(&member.client_host),
            partitions: assigned.into_iter().map(|own| (own.topic.to_string(), own.partitions)).collect(),
        }
    };
    Ok((group.protocol_data.to_string(), group.members.into_iter().map(member).collect()))
}

fn members_of(group: GroupDescription) -> (String, Vec<Member>) {
    let member = |member: client::GroupMember| {
        let mut partitions = BTreeMap::<_, Vec<_>>::new();
        member
            .partitions
            .into_iter()
            .for_each(|(topic, index)| partitions.entry(topic).or_default().push(index));
        Member { host: host(&member.host), id: member.id, client: member.client_id, partitions }
    };
    (group.protocol, group.members.into_iter().map(member).collect())
}

/// Kafka writes a slash before addresses.
fn host(text: &str) -> String {
    text.trim_start_matches('/').to_owned()
}

/// `DELETE groups/G`.
pub(crate) async fn delete<C: Cluster>(
    session: &Session<C>,
    (name, query): (&str, &Query),
) -> Result<Value, Problem> {
    let (group, _) = row(session, name).await?;
    let seen = json!({ "delete": name, "offsets": group.offsets.len() });
    let planned = || json!({ "plan": plan::write(&seen), "partitions": group.offsets.len() });
    if query.has("dry_run") {
        return Ok(planned());
    }
    if plan::read(query.text("plan").unwrap_or_default())? != seen {
        return Err(Problem::plan_changed(planned()));
    }
    let request = DeleteGroupsRequest { groups_names: vec![name.into()], ..Default::default() };
    let response = session.change(Target::Group(name.to_owned()), request).await?;
    for result in &response.results {
        Problem::check(result.error_code, result.error_message.as_deref())?;
    }
    session.shared.figures.outdate(session.user());
    Ok(json!({}))
}
