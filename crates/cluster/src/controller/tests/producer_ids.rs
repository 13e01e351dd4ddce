use super::*;

fn allocate(world: &mut World, seconds: u64) -> core::ops::Range<i64> {
    let reply = world.ask_at(seconds, Command::AllocateProducerIds { broker: BrokerId(0) });
    let Reply::ProducerIds { first, count } = reply else { panic!("{reply:?}") };
    first.0..first.0 + count
}

#[test]
fn producer_ids_are_never_handed_out_twice_whatever_the_clock_does() {
    let mut world = World::new(1);
    let blocks = [0, 0, 9, 9, 2].map(|seconds| allocate(&mut world, seconds));
    assert!(blocks.is_sorted_by(|earlier, later| earlier.end <= later.start), "{blocks:?}");
}

#[test]
fn a_restored_controller_repeats_no_producer_id() {
    let mut world = World::new(1);
    allocate(&mut world, 1);
    let snapshot = world.image.clone();
    let lost = allocate(&mut world, 2);
    world.image = snapshot;
    assert!(allocate(&mut world, 3).start >= lost.end);
}

#[test]
fn without_its_rule_a_restored_controller_would_repeat_producer_ids() {
    plant::assert_caught(Bug::E24, a_restored_controller_repeats_no_producer_id);
}
