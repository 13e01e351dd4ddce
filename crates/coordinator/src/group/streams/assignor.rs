//! The assignor `sticky`: members get equal numbers of tasks, which stay where their state is.

use super::tasks::{self, Task, Tasks};
use super::{LiveStreams, Streams};
use crate::group::assignor::distribute;
use crate::group::roster::Roster;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use wire::Str;
use wire::stored::streams_group::StreamsGroupTargetAssignmentMemberValue as Target;

/// The members that have each task in some role.
type Holders = BTreeMap<Task, Vec<usize>>;

/// The targets of all members, in their order. `planned` has the number of tasks of each subtopology, and whether they have state.
pub(super) fn assign(
    group: &Roster<Streams>,
    live: &LiveStreams,
    planned: &BTreeMap<Str, (i32, bool)>,
    standbys: u64,
) -> Vec<Target> {
    let members = interleaved(group);
    let (mut was_active, mut was_standby, mut has_state) = (Holders::new(), Holders::new(), Holders::new());
    let ids: Vec<_> = group.members.keys().collect();
    for (bin, (member, _)) in members.iter().enumerate() {
        let add = |holders: &mut Holders, task| holders.entry(task).or_default().push(bin);
        let target = group.targets.get(ids[*member]).cloned().unwrap_or_default();
        tasks::load(&target.active_tasks, 0).into_keys().for_each(|task| add(&mut was_active, task));
        tasks::load(&target.standby_tasks, 0).into_keys().for_each(|task| add(&mut was_standby, task));
        let reported = live.offsets.get(ids[*member]).into_iter().flat_map(|[offsets, _]| offsets);
        reported.for_each(|it| add(&mut has_state, (it.subtopology_id.clone(), it.partition)));
    }
    let all: Vec<(Task, bool)> = planned
        .iter()
        .flat_map(|(id, (count, is_stateful))| (0..*count).map(|at| ((id.clone(), at), *is_stateful)))
        .collect();
    let of = |holders: &Holders, at: usize| holders.get(&all[at].0).cloned().unwrap_or_default();
    let preferences: [&dyn Fn(usize) -> Vec<usize>; 3] =
        [&|at| of(&was_active, at), &|at| of(&was_standby, at), &|at| of(&has_state, at)];
    let owners = distribute(all.len(), (members.len().max(1), 0), &preferences);

    let mut assigned = alloc::vec![[Tasks::new(), Tasks::new()]; members.len()];
    for ((task, _), bin) in all.iter().zip(&owners) {
        assigned[*bin][0].insert(task.clone(), 0);
    }
    let processes = members.iter().map(|(_, process)| process).collect::<BTreeSet<_>>().len();
    let copies = usize::try_from(standbys).unwrap_or(usize::MAX).min(processes.saturating_sub(1));
    let stateful: Vec<usize> = (0..all.len()).filter(|at| all[*at].1).collect();
    let quota = (all.len() + stateful.len() * copies).div_ceil(members.len().max(1));
    // The processes that have each task. A second copy in one of them would be of no use.
    let mut places: Vec<Vec<&Str>> = owners.iter().map(|bin| alloc::vec![members[*bin].1]).collect();
    for is_sticky in [true, false] {
        for at in stateful.iter().flat_map(|at| core::iter::repeat_n(*at, copies)) {
            let load = |bin: &usize| assigned[*bin].iter().map(Tasks::len).sum::<usize>();
            let candidates = if is_sticky {
                preferences
                    .iter()
                    .flat_map(|preferred| preferred(at))
                    .filter(|bin| load(bin) < quota)
                    .collect()
            } else {
                Vec::from_iter(0..members.len())
            };
            let free = candidates.into_iter().filter(|bin| !places[at].contains(&members[*bin].1));
            if let Some(bin) = free.min_by_key(load).filter(|_| places[at].len() <= copies) {
                assigned[bin][1].insert(all[at].0.clone(), 0);
                places[at].push(members[bin].1);
            }
        }
    }
    let mut targets = alloc::vec![Target::default(); members.len()];
    for ((member, _), [active, standby]) in members.iter().zip(&assigned) {
        targets[*member].active_tasks = tasks::store(active, false);
        targets[*member].standby_tasks = tasks::store(standby, false);
    }
    targets
}

/// The numbers of the members with their processes: first one of each process, so that processes are filled evenly.
fn interleaved(group: &Roster<Streams>) -> Vec<(usize, &Str)> {
    let mut threads = BTreeMap::<&Str, usize>::new();
    let mut ranked = Vec::new();
    for (number, member) in group.members.values().enumerate() {
        let rank = threads.entry(&member.process_id).or_default();
        ranked.push((*rank, &member.process_id, number));
        *rank += 1;
    }
    ranked.sort_unstable();
    ranked.into_iter().map(|(_, process, number)| (number, process)).collect()
}
