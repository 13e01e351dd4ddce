//! Lists all groups. During a failover, Kafka leaves out those of a coordinator that has not taken over yet, without an error.

use super::unless_deleted;
use crate::error::{BackupError, Outcome};
use crate::run::{Run, each};
use client::{ErrorCode, GroupListing};
use cluster::OFFSETS_TOPIC;

/// The leader and the leader epoch of each partition of the offsets topic.
type Coordinators = Vec<(i32, i32)>;

/// Lists them while no coordinator changes.
pub(super) async fn list(run: &Run<'_>) -> Outcome<Vec<GroupListing>> {
    let patience = run.patience();
    loop {
        let before = coordinators(run).await?;
        await_loaded(run, before.len()).await?;
        let groups = run.admin.list_groups().await?;
        if coordinators(run).await? == before {
            return Ok(groups);
        }
        patience
            .wait(|| "the groups cannot be listed, because their coordinators keep changing".to_owned())
            .await?;
    }
}

/// Empty if the topic does not exist, or the user may not see it.
async fn coordinators(run: &Run<'_>) -> Outcome<Coordinators> {
    let described = match run.admin.describe_topics(&[OFFSETS_TOPIC]).await {
        Err(error) if error.code() == ErrorCode::TopicAuthorizationFailed => None,
        described => unless_deleted(described)?,
    };
    let shards = described.iter().flatten().flat_map(|topic| &topic.partitions);
    shards
        .map(|shard| {
            shard.leader.map(|leader| (leader, shard.leader_epoch)).ok_or_else(|| {
                BackupError::Unready(format!(
                    "{OFFSETS_TOPIC}-{} has no leader, so the backup would lack groups. `ottla doctor` shows why; --skip offsets leaves them out",
                    shard.index
                ))
            })
        })
        .collect()
}

/// Asks each coordinator for a group that does not exist, which waits until it has loaded its partition.
async fn await_loaded(run: &Run<'_>, partitions: usize) -> Outcome {
    each(probe_ids(partitions), async |id| match run.admin.group_offsets(&id).await {
        Err(error) if !error.is_not_found() && error.code() != ErrorCode::GroupAuthorizationFailed => {
            Err(error.into())
        }
        Ok(_) | Err(_) => Ok(()),
    })
    .await
    .map(drop)
}

/// One group id for each partition. Consecutive last characters give consecutive hash codes.
fn probe_ids(partitions: usize) -> impl Iterator<Item = String> {
    ('\u{100}'..).take(partitions).map(|last| format!("ottla-backup-{last}"))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    #[test]
    fn each_partition_gets_a_probe() {
        let java_hash = |id: String| {
            id.encode_utf16().fold(0_i32, |hash, unit| hash.wrapping_mul(31).wrapping_add(unit.into()))
        };
        for partitions in [1, 6, 50, 1_000] {
            let shards =
                super::probe_ids(partitions).map(|id| java_hash(id).unsigned_abs() as usize % partitions);
            assert_eq!(BTreeSet::from_iter(shards).len(), partitions);
        }
    }
}
