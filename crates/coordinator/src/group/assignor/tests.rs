use super::*;
use alloc::collections::BTreeMap;
use base::Rng;
use std::println;
use std::time::Instant;

/// Members with these racks that all subscribe to topics of these sizes.
fn group(racks: &[Option<usize>], topics: &[usize]) -> Spec {
    let mut spec = Spec {
        members: racks.iter().map(|rack| rack.map(Rack)).collect(),
        subscriptions: vec![Subscription {
            members: (0..racks.len()).collect(),
            topics: (0..topics.len()).collect(),
        }],
        ..Spec::default()
    };
    topics.iter().for_each(|size| add_topic(&mut spec, *size));
    spec
}

fn add_topic(spec: &mut Spec, size: usize) {
    let start = spec.partitions.len();
    spec.partitions.resize(start + size, Partition::default());
    spec.topics.push(start..start + size);
}

fn add_member(spec: &mut Spec, rack: Option<usize>) {
    spec.subscriptions[0].members.push(spec.members.len());
    spec.members.push(rack.map(Rack));
}

/// Removes the first member, as if it had left.
fn remove_member(spec: &mut Spec) {
    spec.members.remove(0);
    for subscription in &mut spec.subscriptions {
        subscription.members.retain(|member| *member > 0);
        subscription.members.iter_mut().for_each(|member| *member -= 1);
    }
    for partition in &mut spec.partitions {
        partition.member = partition.member.and_then(|member| member.checked_sub(1));
    }
}

fn loads(spec: &Spec) -> Vec<usize> {
    let mut loads = vec![0; spec.members.len()];
    spec.partitions.iter().filter_map(|partition| partition.member).for_each(|member| loads[member] += 1);
    loads
}

fn moved(before: &Spec, after: &Spec) -> usize {
    before.partitions.iter().zip(&after.partitions).filter(|(old, new)| old.member != new.member).count()
}

fn count_far(spec: &Spec) -> usize {
    let is_far = |partition: &&Partition| {
        let rack = partition.member.and_then(|member| spec.members[member]);
        !partition.racks.is_empty() && rack.is_some_and(|rack| !partition.racks.contains(&rack))
    };
    spec.partitions.iter().filter(is_far).count()
}

/// What holds for every assignment.
fn check(assignor: Assignor, spec: &Spec) {
    for (topic, partitions) in spec.topics.iter().enumerate() {
        let mut of_topic = BTreeMap::<_, usize>::new();
        let subscribed = spec.subscriptions.iter().filter(|same| same.topics.contains(&topic));
        let subscribers: Vec<_> = subscribed.flat_map(|same| &same.members).collect();
        for partition in &spec.partitions[partitions.clone()] {
            assert_eq!(partition.member.is_some(), !subscribers.is_empty());
            if let Some(member) = &partition.member {
                assert!(subscribers.contains(&member), "a member has a topic to which it does not subscribe");
                *of_topic.entry(*member).or_default() += 1;
            }
        }
        if assignor == Assignor::Range && !subscribers.is_empty() {
            let least = partitions.len() / subscribers.len();
            assert!(of_topic.values().all(|count| (least..=least + 1).contains(count)), "a topic is uneven");
        }
    }
    if assignor == Assignor::Uniform && spec.subscriptions.len() == 1 {
        let loads = loads(spec);
        assert!(loads.iter().max().unwrap() - loads.iter().min().unwrap() <= 1, "uneven: {loads:?}");
    }
    let mut again = spec.clone();
    assignor.assign(&mut again);
    assert_eq!(again, *spec, "the same group gets another assignment");
}

#[test]
fn random_groups_are_assigned_evenly_and_once_and_for_all() {
    for seed in base::seeds(400) {
        let mut rng = Rng::new(seed);
        let assignor = Assignor::ALL[rng.index(2)];
        let racks = rng.between(0, 4);
        let rack = |rng: &mut Rng| (rng.below(5) < racks).then(|| rng.index(3));
        let members: Vec<_> = (0..rng.between(1, 9)).map(|_| rack(&mut rng)).collect();
        let topics: Vec<_> = (0..rng.below(6)).map(|_| rng.index(12)).collect();
        let mut spec = group(&members, &topics);
        for _ in 0..12 {
            match rng.below(6) {
                0 if spec.members.len() > 1 => remove_member(&mut spec),
                1 | 2 => add_member(&mut spec, rack(&mut rng)),
                3 => {
                    spec.subscriptions[0].topics.push(spec.topics.len());
                    add_topic(&mut spec, rng.index(12));
                }
                _ => {
                    for partition in &mut spec.partitions {
                        partition.racks = (0..rng.below(3)).map(|_| Rack(rng.index(4))).collect();
                    }
                }
            }
            assignor.assign(&mut spec);
            check(assignor, &spec);
        }
    }
}

#[test]
fn members_with_other_subscriptions_get_what_they_subscribe_to() {
    for seed in base::seeds(400) {
        let mut rng = Rng::new(seed);
        let assignor = Assignor::ALL[rng.index(2)];
        let mut spec = group(&[None; 8], &[3, 5, 7, 1, 4]);
        spec.subscriptions = (0..4)
            .map(|class| Subscription {
                members: vec![2 * class, 2 * class + 1],
                topics: (0..5).filter(|_| rng.chance(1, 2)).collect(),
            })
            .collect();
        assignor.assign(&mut spec);
        check(assignor, &spec);
    }
}

#[test]
fn topics_that_some_members_do_not_read_are_levelled_out_with_the_others() {
    let mut spec = group(&[None; 3], &[6, 3]);
    spec.subscriptions = vec![
        Subscription { members: vec![0, 1], topics: vec![0] },
        Subscription { members: vec![2], topics: vec![0, 1] },
    ];
    Assignor::Uniform.assign(&mut spec);
    assert_eq!(loads(&spec), [3, 3, 3]);
}

/// Only the partitions of the member that comes or leaves move.
#[test]
fn as_little_as_possible_moves() {
    for assignor in Assignor::ALL {
        let mut spec = group(&[None; 4], &[20, 20]);
        assignor.assign(&mut spec);
        let before = spec.clone();
        add_member(&mut spec, None);
        assignor.assign(&mut spec);
        assert_eq!((moved(&before, &spec), loads(&spec)), (8, vec![8; 5]), "{assignor:?}");
        remove_member(&mut spec);
        let before = spec.clone();
        assignor.assign(&mut spec);
        assert_eq!((moved(&before, &spec), loads(&spec)), (8, vec![10; 4]), "{assignor:?}");
    }
}

#[test]
fn range_gives_neighbours_and_the_same_numbers_of_all_topics() {
    let mut spec = group(&[None; 3], &[7, 7, 2]);
    Assignor::Range.assign(&mut spec);
    let members: Vec<_> = spec.partitions.iter().map(|partition| partition.member.unwrap()).collect();
    assert_eq!(members[..7], [0, 0, 1, 1, 2, 2, 2]);
    assert_eq!(members[..7], members[7..14]);
    assert_eq!(members[14..], [0, 1], "the members with fewer partitions get the others");
}

/// Three racks, and each partition in two of them: there is a way to have all of them near.
#[test]
fn partitions_are_read_from_the_own_rack() {
    for assignor in Assignor::ALL {
        let mut spec = group(&[Some(0)], &[30, 30]);
        for (number, partition) in spec.partitions.iter_mut().enumerate() {
            partition.racks = vec![Rack(number % 3), Rack((number + 1) % 3)];
        }
        assignor.assign(&mut spec);
        for rack in [1, 2, 0, 1, 2] {
            add_member(&mut spec, Some(rack));
            assignor.assign(&mut spec);
        }
        assert_eq!((count_far(&spec), loads(&spec)), (0, vec![10; 6]), "{assignor:?}");
        // The replicas move, and the members cannot all follow without exchanging partitions.
        for partition in &mut spec.partitions {
            partition.racks = vec![Rack((partition.racks[0].0 + 2) % 3)];
        }
        assignor.assign(&mut spec);
        assert_eq!((count_far(&spec), loads(&spec)), (0, vec![10; 6]), "{assignor:?}");
    }
}

/// The limit allows for a busy machine and a build without optimisation. It takes a few milliseconds otherwise.
#[test]
#[expect(clippy::disallowed_methods, reason = "the test measures time")]
fn a_thousand_members_and_ten_thousand_partitions_take_no_time() {
    let racks: Vec<_> = (0..1_000).map(|member| Some(member % 3)).collect();
    for (assignor, topics) in [
        (Assignor::Uniform, vec![10_000]),
        (Assignor::Uniform, vec![10; 1_000]),
        (Assignor::Range, vec![10; 1_000]),
        (Assignor::Range, vec![10_000]),
    ] {
        let mut spec = group(&racks, &topics);
        for (number, partition) in spec.partitions.iter_mut().enumerate() {
            partition.racks = vec![Rack(number % 3), Rack(number / 7 % 3)];
        }
        let start = Instant::now();
        assignor.assign(&mut spec);
        let first = start.elapsed();
        remove_member(&mut spec);
        assignor.assign(&mut spec);
        let both = start.elapsed();
        println!("{assignor:?} with {} topics: {first:?}, {:?}", topics.len(), both - first);
        assert!(both.as_secs() < 5, "{assignor:?}: {both:?}");
    }
}
