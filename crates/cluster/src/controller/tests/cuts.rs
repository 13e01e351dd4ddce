//! Records that are removed because the other cluster never had them.

use super::*;
use crate::config::{MIRROR_CUTS_KEY, MIRROR_STATE_KEY, MIRROR_STOPPED};
use alloc::format;

fn alter(world: &mut World, topic: &str, set: &[(&str, &str)]) -> Outcome<()> {
    let change =
        |(key, value): &(&str, &str)| ConfigChange { key: (*key).into(), op: ConfigOp::Set((*value).into()) };
    let resource = Resource { kind: ResourceKind::Topic, name: topic.into() };
    let subject =
        Subject { resource, changes: set.iter().map(change).collect(), replace: false, is_from_link: false };
    let command = Command::AlterConfigs { subjects: vec![subject], validate_only: false };
    let Reply::Changed(mut outcomes) = world.execute(command) else { panic!("no outcome") };
    outcomes.remove(0)
}

#[test]
fn a_cut_begins_an_epoch_with_the_same_leader() {
    let mut world = World::new(2);
    world.create(topic("t", 1, 2)).unwrap();
    let before = world.partition("t");
    let cut = |epoch: i32| format!("0:12:{epoch}");
    let epoch = before.leader_epoch.0;
    let early = alter(&mut world, "t", &[(MIRROR_CUTS_KEY, &cut(epoch + 1))]);
    assert_eq!(code(early), ErrorCode::InvalidRequest, "clients may write");
    alter(&mut world, "t", &[(MIRROR_STATE_KEY, MIRROR_STOPPED)]).unwrap();
    let outdated = alter(&mut world, "t", &[(MIRROR_CUTS_KEY, &cut(epoch + 2))]);
    assert_eq!(code(outdated), ErrorCode::FencedLeaderEpoch);
    let set = [(MIRROR_CUTS_KEY, &*cut(epoch + 1)), (MIRROR_STATE_KEY, "copying")];
    alter(&mut world, "t", &set).unwrap();
    let after = world.partition("t");
    let expected = crate::PartitionState {
        leader_epoch: LeaderEpoch(epoch + 1),
        partition_epoch: before.partition_epoch + 1,
        ..before
    };
    assert_eq!(after, expected);
    // The same cut again changes nothing.
    alter(&mut world, "t", &[(MIRROR_CUTS_KEY, &cut(epoch + 1))]).unwrap();
    assert_eq!(world.partition("t"), after);
}

#[test]
fn a_new_topic_has_no_cuts() {
    let mut world = World::new(1);
    let configs = vec![(MIRROR_CUTS_KEY.into(), Some("0:0:5".into()))];
    assert_eq!(code(world.create(NewTopic { configs, ..topic("t", 1, 1) })), ErrorCode::InvalidConfig);
}
