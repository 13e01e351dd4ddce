//! Finds how far other jobs and mirrors have written the inputs of a job.

use super::worker::Node;
use broker::View;
use client::core::Target;
use client::{Admin, Transport};
use cluster::config::{Mirroring, ResourceKind, SqlJob};
use jobs::{Status, Upstream};
use std::collections::BTreeSet;
use wire::describe_mirror_links::DescribeMirrorLinksRequest;

/// What holds until a survey has succeeded: every writer is behind.
pub(super) fn unknown(view: &View, job: &SqlJob) -> Upstream {
    let mut upstream = Upstream::default();
    for topic in &job.inputs {
        upstream.behind.extend(is_mirrored(view, topic).then(|| topic.clone()));
        writers(view, job, topic).iter().for_each(|writer| upstream.add(writer, topic, Status::default()));
    }
    upstream
}

pub(super) async fn survey(node: &Node, job: &SqlJob) -> Upstream {
    let (view, admin, mut upstream) = (node.view(), node.admin(), Upstream::default());
    for topic in &job.inputs {
        if is_mirrored(&view, topic) && !is_copied(&admin, &view, topic).await {
            upstream.behind.insert(topic.clone());
        }
        for writer in writers(&view, job, topic) {
            let status = jobs::describe_one(&admin, &writer).await.map(|job| job.status);
            upstream.add(&writer, topic, status.unwrap_or_default());
        }
    }
    upstream
}

/// Leaves out those that depend on the job, because jobs in a cycle would wait for each other.
fn writers(view: &View, job: &SqlJob, topic: &str) -> Vec<String> {
    let of_topic = |topic: &str| SqlJob::writers(&view.image, topic).map(str::to_owned).collect::<Vec<_>>();
    let is_independent = |writer: &String| {
        let (mut open, mut seen) = (vec![writer.clone()], BTreeSet::new());
        while let Some(name) = open.pop() {
            if let Some(other) = SqlJob::of(&view.image, &name).filter(|_| seen.insert(name)) {
                open.extend(other.inputs.iter().flat_map(|input| of_topic(input)));
            }
        }
        !seen.contains(&job.name)
    };
    of_topic(topic).into_iter().filter(is_independent).collect()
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
