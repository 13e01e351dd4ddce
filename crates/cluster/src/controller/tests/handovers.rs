use super::*;
use crate::image::LEVEL_17;
use crate::record_codec::{decode_entry, encode_entry};

/// A topic on two brokers, whose leader has been asked to hand over at second 0.
fn handing_over() -> (World, PartitionState) {
    let mut world = World::new(2);
    Controller::replay(
        &mut world.image,
        &Record::FeatureLevel { name: OTTLA_VERSION.into(), level: LEVEL_17 },
    );
    world.defaults.session_timeout = Span::from_secs(1_000);
    world.create(topic("t", 1, 2)).unwrap();
    let before = world.partition("t");
    let moves =
        vec![Move { topic: "t".into(), index: PartitionIndex(0), to: Some(vec![before.replicas[1]]) }];
    world.execute(Command::ReassignPartitions { moves, may_change_factor: true });
    (world, before)
}

#[test]
fn the_controller_stops_waiting_for_a_leader_that_does_not_confirm() {
    for is_new_controller in [false, true] {
        let (mut world, before) = handing_over();
        if is_new_controller {
            world.defaults.forget();
        }
        for second in [0, 29] {
            world.ask_at(second, Command::ExpireSessions);
            let state = world.partition("t");
            assert_eq!((state.leader, state.leader_epoch), (before.leader, before.leader_epoch));
            assert_eq!(state.successor, Some(before.replicas[1]));
        }
        world.ask_at(30, Command::ExpireSessions);
        let state = world.partition("t");
        assert_eq!((state.leader, state.successor), (Some(before.replicas[1]), None));
        assert_eq!((state.replicas, state.leader_epoch), (vec![before.replicas[1]], LeaderEpoch(1)));
    }
}

#[test]
fn a_snapshot_has_a_pending_handover() {
    let image = handing_over().0.image.unwrap();
    let records: Vec<_> = image.snapshot().collect();
    assert_eq!(decode_entry(encode_entry(&records).unwrap()).unwrap(), records);
}
