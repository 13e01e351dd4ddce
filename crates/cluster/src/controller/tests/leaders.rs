//! Balancing by traffic, beside the balancer by counts and preferred elections.

use super::balance::{balance_out, start_in};
use super::*;
use crate::config::{CORDON_KEY, DEMOTED_KEY};
use crate::partition::Preference;
use crate::traffic::{Key, Options, Plan};
use alloc::format;
use base::plant::{Bug, assert_caught};

const APPLY: Options = Options { is_dry_run: false, includes_manual: false };
type Rates = BTreeMap<Key, u64>;

/// Brokers in three racks, and topics with three replicas.
fn cluster(brokers: i32, topics: usize, partitions: i32) -> World {
    let mut world = World::new(0);
    (0..brokers).for_each(|id| start_in(&mut world, id, &format!("rack-{}", id % 3)));
    (0..topics).for_each(|number| drop(world.create(topic(&format!("t{number}"), partitions, 3)).unwrap()));
    rebalance(&mut world);
    world
}

fn rebalance(world: &mut World) {
    balance_out(world);
    world.ask_at(60, Command::Balance { leaders: true });
    world.execute(Command::ElectLeaders { election: Election::Preferred, partitions: None });
}

fn states(world: &World) -> BTreeMap<Key, PartitionState> {
    let topics = world.image.as_ref().unwrap().topics();
    topics
        .flat_map(|it| {
            (0..).zip(&it.partitions).map(|(at, state)| ((it.id, PartitionIndex(at)), (**state).clone()))
        })
        .collect()
}

fn leaders(world: &World, rates: &Rates) -> Vec<i32> {
    let states = states(world);
    rates.keys().map(|key| states[key].leader.unwrap().0).collect()
}

fn on_first_broker(world: &World) -> Rates {
    states(world)
        .iter()
        .filter(|(_, state)| state.leader == Some(BrokerId(0)))
        .map(|(key, _)| (*key, 1 << 20))
        .collect()
}

fn balance(world: &mut World, rates: &Rates, options: Options) -> Plan {
    let leaders = leaders(world, rates);
    for id in world.image.as_ref().unwrap().brokers().map(|broker| broker.id) {
        let own = rates.iter().zip(&leaders).filter(|(_, leader)| **leader == id.0);
        world.defaults.traffic.insert(id, Traffic::of(own.map(|((key, rate), _)| (*key, *rate)), |_| true));
    }
    let Reply::TrafficPlan(Ok(plan)) = world.execute(Command::BalanceTraffic(options)) else {
        panic!("no plan")
    };
    assert_eq!(Plan::decode(plan.encode().unwrap()), Ok(plan.clone()));
    plan
}

fn set(world: &mut World, broker: i32, key: &str, value: &str) {
    let resource = Resource { kind: ResourceKind::Broker, name: broker.to_string().into() };
    Controller::replay(
        &mut world.image,
        &Record::Config { resource, key: key.into(), value: Some(value.into()) },
    );
}

#[test]
fn four_busy_topics_spread_over_three_brokers_and_stay_there() {
    let mut world = cluster(3, 12, 1);
    let rates = on_first_broker(&world);
    let dry = balance(&mut world, &rates, Options { is_dry_run: true, ..APPLY });
    assert_eq!((leaders(&world, &rates), dry.moves.len(), dry.peaks()), (vec![0; 4], 2, [4 << 20, 2 << 20]));
    assert_eq!(balance(&mut world, &rates, APPLY), dry);
    let moved = leaders(&world, &rates);
    assert_eq!([0, 1, 2].map(|id| moved.iter().filter(|it| **it == id).count()), [2, 1, 1]);
    // As after a controller failover.
    world.defaults.traffic.clear();
    assert!(matches!(world.execute(Command::BalanceTraffic(APPLY)), Reply::TrafficPlan(Err(_))));
    rebalance(&mut world);
    assert_eq!((balance(&mut world, &rates, APPLY).moves, leaders(&world, &rates)), (vec![], moved));
}

#[test]
fn demoted_and_cordoned_brokers_get_no_leaders() {
    for (key, value) in [(DEMOTED_KEY, "true"), (CORDON_KEY, "*")] {
        let mut world = cluster(3, 12, 1);
        set(&mut world, 1, key, value);
        let rates = on_first_broker(&world);
        assert_eq!(Vec::from_iter(balance(&mut world, &rates, APPLY).moves.iter().map(|it| it.to.0)), [2, 2]);
    }
}

#[test]
fn a_cordoned_broker_does_not_get_its_preferred_partitions_back() {
    let mut world = cluster(3, 12, 1);
    let rates = on_first_broker(&world);
    for (&(topic, index), state) in states(&world).iter().filter(|(key, _)| rates.contains_key(key)) {
        let state = PartitionState { leader: Some(state.replicas[1]), ..state.clone() }.counted(state);
        Controller::replay(&mut world.image, &Record::Partition { topic, index, state });
    }
    set(&mut world, 0, CORDON_KEY, "*");
    balance(&mut world, &rates, APPLY);
    assert!(!leaders(&world, &rates).contains(&0));
}

#[test]
fn the_balancer_by_counts_moves_no_leader_while_traffic_is_unknown() {
    let mut world = cluster(3, 12, 1);
    let rates = on_first_broker(&world);
    balance(&mut world, &rates, APPLY);
    world.defaults.traffic.clear();
    let before = states(&world);
    rebalance(&mut world);
    assert_eq!(states(&world), before);
    balance(&mut world, &rates, APPLY);
    rebalance(&mut world);
    assert_ne!(states(&world), before, "idle partitions even out the counts");
}

#[test]
fn manual_assignments_move_only_on_request_and_a_drain_is_none() {
    let mut world = cluster(4, 2, 1);
    let replicas = |ids: [i32; 3]| Vec::from(ids.map(BrokerId));
    let reassign = |world: &mut World, name: &str, to: Vec<BrokerId>| {
        let moves = vec![Move { topic: name.into(), index: PartitionIndex(0), to: Some(to) }];
        world.execute(Command::ReassignPartitions { moves, may_change_factor: true });
        world.partition(name).preference
    };
    let assignments = (0..3).map(|index| (index, replicas([0, 1, 2]))).collect();
    let id = world.create(NewTopic { assignments, ..topic("fixed", -1, -1) }).unwrap().id;
    let rates = (0..3).map(|index| ((id, PartitionIndex(index)), 1 << 20)).collect();
    let kept = balance(&mut world, &rates, APPLY);
    assert_eq!((kept.moves.len(), kept.manual), (0, 3));
    assert_eq!(balance(&mut world, &rates, Options { includes_manual: true, ..APPLY }).moves.len(), 2);
    assert_eq!(reassign(&mut world, "t0", replicas([2, 1, 0])), Preference::Manual);
    set(&mut world, 1, CORDON_KEY, "*");
    assert_eq!(reassign(&mut world, "t1", replicas([0, 2, 3])), Preference::Count);
}

#[test]
fn a_hundred_brokers_settle_under_noisy_traffic() {
    let start = cluster(100, 100, 30);
    for seed in 0..3 {
        let (mut world, mut rng) =
            (World { image: start.image.clone(), defaults: start.defaults.clone() }, Rng::new(seed));
        let before = states(&world);
        // A tenth of the brokers has ten times the traffic, and a third of the other partitions is idle.
        let mut rate = |state: &PartitionState| {
            rng.between(50_000, 150_000) * if state.replicas[0].0 % 10 == 0 { 10 } else { rng.between(0, 2) }
        };
        let rates: Rates =
            before.iter().map(|(key, state)| (*key, rate(state))).filter(|it| it.1 > 0).collect();
        let mut round = |world: &mut World| {
            let noisy = rates.iter().map(|(key, rate)| (*key, rate * rng.between(95, 105) / 100)).collect();
            let plan = balance(world, &noisy, APPLY);
            let chosen = leaders(world, &rates);
            rebalance(world);
            assert_eq!(leaders(world, &rates), chosen, "seed {seed}: a move is undone");
            plan
        };
        let plans = [(); 12].map(|()| round(&mut world));
        let (first, last) = (plans[0].peaks()[0], plans[11].peaks()[1]);
        assert!(last < first * 2 / 5, "seed {seed}: from {first} to {last}");
        assert_eq!(plans.each_ref().map(|plan| plan.moves.len())[3..], [0; 9], "seed {seed}");
        let brokers = |state: &PartitionState| BTreeSet::from_iter(state.replicas.clone());
        assert!(states(&world).values().map(brokers).eq(before.values().map(brokers)), "no replica moves");
    }
}

#[test]
fn without_their_rules_leaders_would_flap() {
    assert_caught(Bug::I21, a_hundred_brokers_settle_under_noisy_traffic);
    assert_caught(Bug::I22, a_hundred_brokers_settle_under_noisy_traffic);
}

#[test]
fn a_fenced_broker_of_a_manual_assignment_is_not_in_sync() {
    let mut world = World::new(2);
    world.register(BrokerId(2));
    let assignments = vec![(0, [2, 1, 0].map(BrokerId).into())];
    world.create(NewTopic { assignments, ..topic("a", -1, -1) }).unwrap();
    let state = world.partition("a");
    assert_eq!(
        (state.leader, state.isr, state.replicas.len()),
        (Some(BrokerId(1)), vec![BrokerId(1), BrokerId(0)], 3)
    );
}
