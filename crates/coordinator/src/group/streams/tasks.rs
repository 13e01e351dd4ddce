//! Sets of tasks, and their forms in the log and on the wire.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use wire::Str;
use wire::stored::streams_group::TaskIds;

/// A subtopology and a partition.
pub(super) type Task = (Str, i32);
/// Tasks, with the epoch in which a member got each.
pub(super) type Tasks = BTreeMap<Task, i32>;

/// Reads stored tasks. Those without an epoch of their own get `epoch`.
pub(super) fn load(stored: &[TaskIds], epoch: i32) -> Tasks {
    let tasks = stored.iter().flat_map(|ids| {
        ids.partitions.iter().enumerate().map(move |(at, partition)| {
            let own = ids.assignment_epochs.as_ref().and_then(|epochs| epochs.get(at));
            ((ids.subtopology_id.clone(), *partition), own.copied().unwrap_or(epoch))
        })
    });
    tasks.collect()
}

pub(super) fn store(tasks: &Tasks, with_epochs: bool) -> Vec<TaskIds> {
    let mut stored: Vec<TaskIds> = Vec::new();
    for ((subtopology, partition), epoch) in tasks {
        if stored.last().is_none_or(|last| last.subtopology_id != *subtopology) {
            let assignment_epochs = Some(Vec::new());
            stored.push(TaskIds {
                subtopology_id: subtopology.clone(),
                assignment_epochs,
                ..TaskIds::default()
            });
        }
        if let Some(last) = stored.last_mut() {
            last.partitions.push(*partition);
            last.assignment_epochs.iter_mut().filter(|_| with_epochs).for_each(|epochs| epochs.push(*epoch));
        }
    }
    stored
}

/// Stored tasks as the `TaskIds` of another message.
macro_rules! task_ids {
    ($stored:expr, $to:ty) => {{
        type To = $to;
        let one = |ids: &wire::stored::streams_group::TaskIds| To {
            subtopology_id: ids.subtopology_id.clone(),
            partitions: ids.partitions.clone(),
            ..To::default()
        };
        $stored.iter().map(one).collect::<alloc::vec::Vec<To>>()
    }};
}

pub(super) use task_ids;
