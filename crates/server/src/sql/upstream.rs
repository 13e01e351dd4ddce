//! Finds the inputs of a job that another job or a mirror is behind in writing. They are not idle, however quiet they are.

use super::worker::Node;
use broker::View;
use client::core::Target;
use client::{Admin, Transport};
use cluster::config::{Mirroring, ResourceKind, SqlJob};
use jobs::State;
use std::collections::BTreeSet;
use wire::describe_mirror_links::DescribeMirrorLinksRequest;

/// The inputs that have such a writer.
pub(super) fn written(view: &View, inputs: &[String]) -> Vec<String> {
    let has_writer =
        |topic: &&String| SqlJob::writers(&view.image, topic).next().is_some() || is_mirrored(view, topic);
    inputs.iter().filter(has_writer).cloned().collect()
}

/// A writer whose state is unknown is behind.
pub(super) async fn behind(node: &Node, inputs: &[String]) -> Vec<String> {
    let (view, admin, mut behind) = (node.view(), node.admin(), Vec::new());
    for topic in written(&view, inputs) {
        let mut is_current = !is_mirrored(&view, &topic) || is_copied(&admin, &view, &topic).await;
        for writer in SqlJob::writers(&view.image, &topic).collect::<Vec<_>>() {
            let status = jobs::describe_one(&admin, writer).await.map(|job| job.status);
            is_current &= status.is_ok_and(|status| status.is_current || status.state == State::Finished);
        }
        behind.extend((!is_current).then_some(topic));
    }
    behind
}

fn is_mirrored(view: &View, topic: &str) -> bool {
    view.image
        .overrides(ResourceKind::Topic, topic)
        .is_some_and(|set| Mirroring::of(set) == Mirroring::Copies)
}

async fn is_copied(admin: &Admin<impl Transport>, view: &View, topic: &str) -> bool {
    let partitions = view.image.topic(topic).map(|topic| &topic.partitions[..]).unwrap_or_default();
    let mut copied = BTreeSet::new();
    for leader in partitions.iter().filter_map(|state| state.leader).collect::<BTreeSet<_>>() {
        let response =
            admin.call(Target::Broker(leader.0), 0..=0, DescribeMirrorLinksRequest::default()).await;
        let links = response
            .into_iter()
            .flat_map(|response| response.links)
            .filter(|link| link.error_message.is_none());
        let own = links
            .flat_map(|link| link.partitions)
            .filter(|one| &*one.topic == topic && one.error_message.is_none());
        copied.extend(
            own.filter(|one| (0..=one.end_offset).contains(&one.source_end_offset))
                .map(|one| one.partition_index),
        );
    }
    copied.len() == partitions.len()
}
