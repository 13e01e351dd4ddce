//! How a member gets from the tasks that it has to those that it shall have.
//!
//! It gives up tasks before it enters the next epoch. It gets an active task only when no other member has it, and no task that
//! another thread of its process still has, because they share the state directory.

use super::Streams;
use super::tasks::{self, Task, Tasks};
use crate::group::ids::{Epoch, MemberId};
use crate::group::roster::Roster;
use alloc::collections::BTreeSet;
use wire::stored::streams_group::StreamsGroupCurrentMemberAssignmentValue as Assignment;

/// Kafka's numbers for the states of a member.
const STABLE: i8 = 1;
pub(super) const UNREVOKED: i8 = 2;
const UNRELEASED: i8 = 3;

/// The active tasks that a member says it has, and the others.
pub(super) type Reported = [BTreeSet<Task>; 2];

pub(super) fn is_done(member: &Assignment, target: Epoch) -> bool {
    member.state == STABLE && member.member_epoch == target.0
}

/// The next step of a member, which may be none.
pub(super) fn next(group: &Roster<Streams>, id: &MemberId, reported: Option<&Reported>) -> Assignment {
    let member = group.assignment(id);
    let load = |stored: &[_]| tasks::load(stored, member.member_epoch);
    let still_has = |role: usize, tasks: &Tasks| {
        !tasks.is_empty()
            && reported.is_none_or(|reported| tasks.keys().any(|task| reported[role].contains(task)))
    };
    if still_has(0, &load(&member.active_tasks_pending_revocation))
        || still_has(1, &load(&member.standby_tasks_pending_revocation))
    {
        return (*member).clone();
    }
    let target = group.targets.get(id).cloned().unwrap_or_default();
    let wanted = [load(&target.active_tasks), load(&target.standby_tasks)];
    let mut kept = [load(&member.active_tasks), load(&member.standby_tasks)];
    let excess: [Tasks; 2] =
        [0, 1].map(|role| kept[role].extract_if(.., |task, _| !wanted[role].contains_key(task)).collect());
    let mut next = Assignment {
        member_epoch: member.member_epoch,
        previous_member_epoch: member.previous_member_epoch,
        ..Default::default()
    };
    if still_has(0, &excess[0]) || still_has(1, &excess[1]) {
        next.state = UNREVOKED;
        next.active_tasks_pending_revocation = tasks::store(&excess[0], true);
        next.standby_tasks_pending_revocation = tasks::store(&excess[1], false);
    } else {
        let (epoch, taken) = (group.target_epoch().epoch.0, taken(group, id));
        next.state = STABLE;
        for role in [0, 1] {
            for task in wanted[role].keys() {
                if kept[role].contains_key(task) || !taken[role].contains(task) {
                    kept[role].entry(task.clone()).or_insert(epoch);
                } else {
                    next.state = UNRELEASED;
                }
            }
        }
        if epoch != member.member_epoch {
            (next.member_epoch, next.previous_member_epoch) = (epoch, member.member_epoch);
        }
    }
    Assignment {
        active_tasks: tasks::store(&kept[0], true),
        standby_tasks: tasks::store(&kept[1], false),
        ..next
    }
}

/// The tasks that a member cannot get as active ones, and as standby ones.
fn taken(group: &Roster<Streams>, id: &MemberId) -> [BTreeSet<Task>; 2] {
    let process = |id| group.members.get(id).map(|member| &member.process_id);
    let [mut active, mut standby] = [BTreeSet::new(), BTreeSet::new()];
    for (other, has) in group.assignments.iter().filter(|(other, _)| *other != id) {
        let actives = [&has.active_tasks, &has.active_tasks_pending_revocation];
        active.extend(actives.iter().flat_map(|stored| tasks::load(stored, 0).into_keys()));
        if process(other) == process(id) {
            let all = actives.into_iter().chain([&has.standby_tasks, &has.standby_tasks_pending_revocation]);
            standby.extend(all.flat_map(|stored| tasks::load(stored, 0).into_keys()));
        }
    }
    active.extend(standby.iter().cloned());
    [active, standby]
}
