use super::layout::{Broker, BrokerState};
use super::throttle::Throttle;
use super::*;
use base::Rng;

/// Brokers from id 1 on, with a letter for each rack or `-` for none, and the partitions of the topic `t`.
fn layout(racks: &str, partitions: &[&[i32]]) -> Layout {
    let broker =
        |rack: char| Broker { rack: (rack != '-').then(|| rack.to_string()), state: BrokerState::Usable };
    let partition = |(index, replicas): (i32, &&[i32])| Partition {
        topic: "t".into(),
        index,
        replicas: replicas.to_vec(),
        removing: Vec::new(),
        isr: replicas.to_vec(),
    };
    Layout {
        brokers: (1..).zip(racks.chars().map(broker)).collect(),
        partitions: (0..).zip(partitions).map(partition).collect(),
    }
}

fn set_state(layout: &mut Layout, id: i32, state: BrokerState) {
    layout.brokers.get_mut(&id).unwrap().state = state;
}

fn targets(plan: Result<Plan, PlanError>) -> Vec<(i32, Vec<i32>)> {
    plan.unwrap().moves.into_iter().map(|one| (one.partition, one.then)).collect()
}

fn racks(layout: &Layout, replicas: &[i32]) -> usize {
    replicas.iter().map(|id| &layout.brokers[id].rack).collect::<BTreeSet<_>>().len()
}

#[test]
fn a_drained_replica_goes_to_the_broker_with_the_fewest_and_keeps_its_position() {
    let layout = layout("----", &[&[1, 2], &[2, 3], &[3, 1], &[2, 4]]);
    assert_eq!(targets(Plan::drain(&layout, 2)), [(0, vec![1, 4]), (1, vec![1, 3]), (3, vec![3, 4])]);
}

#[test]
fn without_another_broker_there_is_one_replica_less_but_never_none() {
    let mut layout = layout("---", &[&[1, 2, 3], &[3]]);
    let plan = Plan::drain(&layout, 3).unwrap();
    assert_eq!(plan.moves.iter().map(Move::shrinks).collect::<Vec<_>>(), [true, false]);
    assert_eq!(plan.added_by_broker(), BTreeMap::from([(1, 1)]));
    assert_eq!(targets(Ok(plan)), [(0, vec![1, 2]), (1, vec![1])]);
    set_state(&mut layout, 1, BrokerState::Fenced);
    set_state(&mut layout, 2, BrokerState::Cordoned);
    assert_eq!(Plan::drain(&layout, 3), Err(PlanError::NoOtherBroker(3)));
    assert_eq!(Plan::drain(&layout, 9), Err(PlanError::UnknownBroker(9)));
}

#[test]
fn a_factor_grows_beside_the_replicas_and_shrinks_by_those_out_of_sync() {
    let mut layout = layout("---", &[&[1], &[2, 3]]);
    assert_eq!(targets(Plan::replication_factor(&layout, "t", 2)), [(0, vec![1, 2])]);
    assert_eq!(Plan::replication_factor(&layout, "t", 4), Err(PlanError::TooFewBrokers(4)));
    layout.partitions[1].isr = vec![3];
    assert_eq!(targets(Plan::replication_factor(&layout, "t", 1)), [(1, vec![3])]);
}

#[test]
fn replicas_on_chosen_brokers_stay_and_the_others_go_there() {
    let layout = layout("----", &[&[1, 2], &[2, 1], &[3, 4]]);
    let plan = |partitions: &[i32], to: &[i32]| {
        Plan::to_brokers(
            &layout,
            "t",
            Some(&partitions.iter().copied().collect()),
            &to.iter().copied().collect(),
        )
    };
    assert_eq!(targets(plan(&[0, 2], &[2, 3, 4])), [(0, vec![3, 2])]);
    assert_eq!(plan(&[0], &[4]), Err(PlanError::TooFewBrokers(2)));
    assert_eq!(plan(&[0], &[4, 9]), Err(PlanError::UnusableBroker(9)));
}

#[test]
fn two_racks_keep_a_replica_each_in_a_drain_and_get_one_with_a_higher_factor() {
    let pairs: [&[i32]; 4] = [&[1, 3], &[3, 2], &[2, 4], &[4, 1]];
    let two = layout("aabb", &pairs.repeat(3));
    let drained = targets(Plan::drain(&two, 4));
    let one = layout("aabb", &pairs.map(|pair| &pair[..1]).repeat(3));
    let raised = targets(Plan::replication_factor(&one, "t", 2));
    assert_eq!((drained.len(), raised.len()), (6, 12));
    for (partition, replicas) in drained.iter().chain(&raised) {
        assert_eq!(racks(&two, replicas), 2, "{partition}: {replicas:?}");
    }
}

#[test]
fn a_lower_factor_keeps_the_racks_and_waits_for_a_lagging_replica() {
    let mut layout = layout("aab", &[&[1, 2, 3]]);
    assert_eq!(targets(Plan::replication_factor(&layout, "t", 2)), [(0, vec![1, 3])]);
    layout.partitions[0].isr = vec![1, 2];
    assert_eq!(Plan::replication_factor(&layout, "t", 2), Err(PlanError::OutOfSync("t".to_owned(), 0)));
    set_state(&mut layout, 3, BrokerState::Fenced);
    assert_eq!(Plan::replication_factor(&layout, "t", 2), Err(PlanError::OutOfSync("t".to_owned(), 0)));
    assert_eq!(targets(Plan::replication_factor(&layout, "t", 1)), [(0, vec![1])]);
}

#[test]
fn a_drain_of_the_only_broker_of_a_rack_loses_that_rack() {
    let layout = layout("aab", &[&[1, 3]]);
    let loses_rack = |broker| Plan::drain(&layout, broker).unwrap().moves[0].loses_rack(&layout);
    assert_eq!((loses_rack(1), loses_rack(3)), (false, true));
}

#[test]
fn a_move_of_an_unknown_partition_is_rejected() {
    let plan =
        Plan::to_brokers(&layout("--", &[&[1]]), "t", Some(&BTreeSet::from([0, 9])), &BTreeSet::from([2]));
    assert_eq!(plan, Err(PlanError::UnknownPartition("t".to_owned(), 9)));
}

#[test]
fn a_plan_is_confirmed_only_while_its_partitions_are_unchanged() {
    let layout = layout("---", &[&[1, 2]]);
    let confirm = |index, now: [i32; 2]| Plan::confirm(&layout, "t", [(index, now.to_vec(), vec![3, 2])]);
    assert_eq!(confirm(0, [1, 2]).unwrap().moves[0].then, [3, 2]);
    assert_eq!((confirm(0, [2, 1]), confirm(1, [1, 2])), (None, None));
}

#[test]
fn existing_replicas_are_throttled_as_leaders_and_new_ones_as_followers() {
    let layout = layout("----", &[&[1, 2], &[2, 3]]);
    let plan =
        Plan::confirm(&layout, "t", [(0, vec![1, 2], vec![1, 3]), (1, vec![2, 3], vec![2, 4])]).unwrap();
    let throttle = Throttle::plan(&plan.moves);
    assert_eq!(throttle.topics["t"].leaders.join(","), "0:1,0:2,1:2,1:3");
    assert_eq!(throttle.topics["t"].followers.join(","), "0:3,1:4");
    assert_eq!(throttle.brokers, BTreeSet::from([1, 2, 3, 4]));
}

/// Up to 7 brokers in up to 4 racks, some of them cordoned, and partitions on any of them.
fn random_layout(rng: &mut Rng) -> Layout {
    let (count, rack_count) = (2 + rng.index(6), 1 + rng.index(4));
    let names: String = (0..count).map(|_| ['a', 'b', 'c', '-'][rng.index(rack_count)]).collect();
    let replicas = |_| {
        let mut all: Vec<i32> = (1..).take(count).collect();
        (0..=rng.index(count.min(4))).map(|_| all.swap_remove(rng.index(all.len()))).collect()
    };
    let partitions: Vec<Vec<i32>> = (0..8).map(replicas).collect();
    let mut layout = layout(&names, &partitions.iter().map(Vec::as_slice).collect::<Vec<_>>());
    for broker in layout.brokers.values_mut().filter(|_| rng.chance(1, 6)) {
        broker.state = BrokerState::Cordoned;
    }
    layout
}

/// Checks a move against every set of as many `allowed` brokers that includes `kept`.
fn check_racks(layout: &Layout, one: &Move, kept: &[i32], allowed: &BTreeSet<i32>) {
    let subsets = (0..1_u32 << 8).map(|bits| (1..8).filter(|id| bits >> id & 1 == 1).collect::<Vec<i32>>());
    let valid: Vec<Vec<i32>> = subsets
        .filter(|set| set.len() == one.then.len() && kept.iter().all(|id| set.contains(id)))
        .filter(|set| set.iter().all(|id| kept.contains(id) || allowed.contains(id)))
        .collect();
    let mut sorted = one.then.clone();
    sorted.sort_unstable();
    assert!(valid.contains(&sorted), "{one:?} in {layout:?}");
    let best = valid.iter().map(|set| racks(layout, set)).max();
    assert_eq!(Some(racks(layout, &one.then)), best, "{one:?} in {layout:?}");
}

#[test]
fn no_other_choice_has_more_racks_than_a_plan() {
    let mut checked = [0; 3];
    for seed in base::seeds(500) {
        let mut rng = Rng::new(seed);
        let layout = random_layout(&mut rng);
        let mut usable: BTreeSet<i32> = layout.usable().collect();
        let factor = 1 + rng.index(4);
        for one in Plan::replication_factor(&layout, "t", factor).unwrap_or_default().moves {
            assert_eq!(one.then.len(), factor);
            let (kept, allowed) = if one.shrinks() {
                (&[][..], one.now.iter().copied().collect())
            } else {
                (&one.now[..], usable.clone())
            };
            check_racks(&layout, &one, kept, &allowed);
            checked[0] += 1;
        }
        let drained = *layout.brokers.keys().nth(rng.index(layout.brokers.len())).unwrap();
        usable.remove(&drained);
        for one in Plan::drain(&layout, drained).unwrap_or_default().moves {
            let kept: Vec<i32> = one.now.iter().copied().filter(|id| *id != drained).collect();
            assert_eq!(one.shrinks(), usable.iter().all(|id| kept.contains(id)));
            check_racks(&layout, &one, &kept, &usable);
            checked[1] += 1;
        }
        for one in Plan::to_brokers(&layout, "t", None, &usable).unwrap_or_default().moves {
            let kept: Vec<i32> = one.now.iter().copied().filter(|id| usable.contains(id)).collect();
            check_racks(&layout, &one, &kept, &usable);
            checked[2] += 1;
        }
    }
    assert!(checked.iter().all(|count| *count > 200), "{checked:?}");
}

#[test]
fn a_reassignment_is_finished_although_the_balancer_has_chosen_another_preferred_leader() {
    let plan = Plan::drain(&layout("----", &[&[1, 2, 4]]), 4).unwrap();
    assert_eq!(plan.unfinished(&layout("----", &[&[3, 1, 2]])), 0);
    assert_eq!(plan.unfinished(&layout("----", &[&[1, 2]])), 1);
}
