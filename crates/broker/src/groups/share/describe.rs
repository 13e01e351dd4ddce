//! What the share partitions of a group wait for, for operators.

use super::partition::HostedSharePartition;
use super::{Context, Queues};
use base::Instant;
use coordinator::group::GroupId;
use coordinator::share::{RecordState, SharePartition};
use wire::describe_share_partitions::SharePartition as Described;

impl Queues {
    /// The share partitions of a group that are loaded.
    pub(crate) fn describe(&self, group: &GroupId, cx: &Context<'_>) -> Vec<Described> {
        let all = self.partition_numbers(group).filter_map(|number| self.partitions.get(&number));
        all.filter_map(|partition| Some(describe(partition, partition.queue.as_ref()?, cx.now.mono)))
            .collect()
    }
}

fn describe(partition: &HostedSharePartition, queue: &SharePartition, now: Instant) -> Described {
    let oldest = queue.oldest();
    let (state, member, until) = match oldest.map(|run| &run.state) {
        Some(RecordState::Available) => ("available", None, None),
        Some(RecordState::Locked(member, until)) => ("locked", Some(member), Some(*until)),
        Some(RecordState::BackingOff(until)) => ("backoff", None, Some(*until)),
        Some(RecordState::Blocked) => ("ordered", None, None),
        Some(RecordState::Archiving(_)) => ("dead-letter", None, None),
        None if queue.delayed_until().is_some() => ("delayed", None, None),
        Some(RecordState::Finished) | None => ("", None, None),
    };
    let number = |count: u64| i64::try_from(count).unwrap_or(i64::MAX);
    Described {
        topic_name: (&*partition.replica.name).into(),
        partition_index: partition.key.partition.0,
        locked: number(queue.locked()),
        waiting: number(queue.waiting()),
        is_full: queue.is_full(),
        oldest_offset: if state.is_empty() { -1 } else { queue.start() },
        oldest_state: state.into(),
        oldest_delivery_count: oldest.map_or(0, |run| run.count),
        oldest_member_id: member.map(|id| id.as_str().into()),
        oldest_remaining_ms: until.map_or(-1, |until| number(until.since(now).as_millis())),
        problem: partition.letters.problem.as_deref().map(Into::into),
        ..Described::default()
    }
}
