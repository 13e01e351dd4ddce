//! The log start and log end offsets of partitions.

use admin::tasks;
use client::{Admin, AdminError, OffsetSpec};
use std::collections::BTreeMap;
use std::time::Duration;

/// How long a single partition may take after the lookup of all has failed.
const RETRY_TIMEOUT: Duration = Duration::from_secs(3);

type Extents = BTreeMap<i32, (i64, i64)>;

pub(super) async fn extents(admin: &Admin, topic: &str, partitions: &[i32]) -> Result<Extents, AdminError> {
    let starts = admin.list_offsets(topic, Some(partitions), OffsetSpec::Earliest).await?;
    let ends = admin.list_offsets(topic, Some(partitions), OffsetSpec::Latest).await?;
    let both = starts.iter().zip(&ends);
    Ok(both.filter_map(|(start, end)| Some((start.partition, (start.offset?.0, end.offset?.0)))).collect())
}

/// Those of the partitions whose leaders give them.
pub(super) async fn available_extents(admin: &Admin, topic: &str, partitions: &[i32]) -> Extents {
    let one = |index: i32| -> tasks::Boxed<'_, Option<Extents>> {
        Box::pin(async move {
            tokio::time::timeout(RETRY_TIMEOUT, extents(admin, topic, &[index])).await.ok()?.ok()
        })
    };
    let all = tasks::all(partitions.iter().copied().map(one).collect()).await;
    all.into_iter().flatten().flatten().collect()
}
