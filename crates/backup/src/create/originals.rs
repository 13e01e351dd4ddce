//! Asks a running cluster for what a lost manifest no longer tells about its topics.

use super::{extents, with_settings};
use crate::error::Outcome;
use crate::manifest::{Manifest, Partition};
use crate::run::{Run, Selection};
use client::core::ClusterSettings;

/// The selected topics with their settings and offsets, and without records.
///
/// # Errors
/// If the cluster lacks one, or a partition has no leader.
pub async fn describe_originals(settings: ClusterSettings, selection: &Selection) -> Outcome<Manifest> {
    let run = Run::connect(settings, &|_| {}).await?;
    let mut manifest = Manifest { cluster_id: run.admin.cluster_id().await?, ..Manifest::default() };
    let names: Vec<_> = selection.topics.iter().map(String::as_str).collect();
    for described in run.admin.describe_topics(&names).await? {
        let mut topic = with_settings(&run, &described).await?;
        let offsets = extents(&run, &topic.name, None).await?.into_iter();
        topic.partitions =
            offsets.map(|(start, end)| Partition { start, end, ..Partition::default() }).collect();
        manifest.topics.push(topic);
    }
    Ok(manifest)
}
