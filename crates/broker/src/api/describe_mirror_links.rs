//! DescribeMirrorLinks (20007, Ottla's own): how far this broker has copied the partitions that it leads from other clusters.

use super::{Api, Handled, Need, OnView, Operation, ResourceType, ViewContext};
use crate::node::mirrors::{Compared, CopyState, LinkState};
use crate::node::view::View;
use base::PartitionIndex;
use cluster::config::{Mirroring, ResourceKind};
use std::sync::Arc;
use wire::describe_mirror_links::{
    ComparedPartition, DescribeMirrorLinksRequest, DescribeMirrorLinksResponse, DescribedMirrorLink,
    DescribedMirrorPartition, MirrorConflict, PartitionEnd,
};

pub(super) struct DescribeMirrorLinks;

impl Api for DescribeMirrorLinks {
    type Request = DescribeMirrorLinksRequest;
    const NEEDS: &'static [Need] = &[Need::new(Operation::Describe, ResourceType::Cluster)];
}

impl OnView for DescribeMirrorLinks {
    fn handle(
        cx: &ViewContext<'_>,
        request: DescribeMirrorLinksRequest,
    ) -> Handled<DescribeMirrorLinksResponse> {
        if let Err(code) = cx.access::<Self>().cluster() {
            let error_code = code.code();
            return Handled::Response(DescribeMirrorLinksResponse {
                error_code,
                ..DescribeMirrorLinksResponse::default()
            });
        }
        let is_wanted = |name: &str| {
            request.links.as_ref().is_none_or(|links| links.iter().any(|link| link.as_str() == name))
        };
        let links = cx.mirrors.snapshot().into_iter().filter(|(name, _)| is_wanted(name));
        Handled::Response(DescribeMirrorLinksResponse {
            links: links.map(|(name, state)| described(&name, state)).collect(),
            stopped: stopped(cx.view),
            ..DescribeMirrorLinksResponse::default()
        })
    }
}

/// The partitions of stopped topics that this node leads.
fn stopped(view: &View) -> Vec<PartitionEnd> {
    let configs = view.image.configs_of(ResourceKind::Topic);
    let topics = configs.filter(|(_, set)| Mirroring::of(set) == Mirroring::Stopped);
    let mut ends = Vec::new();
    for topic in topics.filter_map(|(resource, _)| view.image.topic(&resource.name)) {
        let replicas = (0..).map(PartitionIndex).take(topic.partitions.len());
        let final_end = |index| view.replicas.get(&(topic.id, index))?.final_end();
        ends.extend(replicas.filter_map(|index| Some(end((&topic.name, index.0), final_end(index)?.0))));
    }
    ends
}

fn end((topic, index): (&str, i32), offset: i64) -> PartitionEnd {
    PartitionEnd {
        topic: topic.into(),
        partition_index: index,
        end_offset: offset,
        ..PartitionEnd::default()
    }
}

fn described(name: &str, state: LinkState) -> DescribedMirrorLink {
    let conflict = |(topic, reason): (String, String)| MirrorConflict {
        topic: topic.into(),
        reason: reason.into(),
        ..MirrorConflict::default()
    };
    let users = state.not_copied_users.into_iter().map(|(user, reason)| (format!("user {user}"), reason));
    let groups = state.groups_error.map(|reason| ("group offsets".to_owned(), reason));
    let mut link = DescribedMirrorLink {
        name: name.into(),
        error_message: state.error.map(Into::into),
        source_cluster_id: state.source_cluster.map(Into::into),
        partitions: state.partitions.into_iter().map(partition).collect(),
        source_ends: state.source_ends.iter().map(|((topic, index), at)| end((topic, *index), *at)).collect(),
        compared: state.compared.into_iter().map(compared).collect(),
        conflicts: state
            .conflicts
            .into_iter()
            .chain(state.not_stopped)
            .chain(users)
            .chain(groups)
            .map(conflict)
            .collect(),
        ..DescribedMirrorLink::default()
    };
    for (kind, notes) in state.notes {
        kind.field(&mut link).extend(notes.into_iter().map(conflict));
    }
    link
}

fn compared(((topic, index), found): ((Arc<str>, i32), Compared)) -> ComparedPartition {
    ComparedPartition {
        topic: (&*topic).into(),
        partition_index: index,
        end_offset: found.end,
        common_end_offset: found.common_end.as_ref().map_or(-1, |end| *end),
        is_stopped: found.is_stopped,
        error_message: found.common_end.err().map(Into::into),
        ..ComparedPartition::default()
    }
}

fn partition(((topic, index), copy): ((Arc<str>, i32), CopyState)) -> DescribedMirrorPartition {
    DescribedMirrorPartition {
        topic: (&*topic).into(),
        partition_index: index,
        end_offset: copy.end,
        source_end_offset: copy.source_end,
        lag_ms: copy.lag_ms,
        error_message: copy.error.or(copy.deleted).map(Into::into),
        ..DescribedMirrorPartition::default()
    }
}
