use super::*;
use crate::config::RegisteredSettings;
use crate::record::Registration;

fn replay(world: &mut World, record: &Record) {
    Controller::replay(&mut world.image, record);
}

/// Both brokers are registered as an earlier release does it, and `t` needs both.
fn upgraded() -> World {
    let mut world = World::new(2);
    for broker in world.image.clone().unwrap().brokers() {
        replay(&mut world, &Record::RegisterBroker(Registration { settings: None, ..(**broker).clone() }));
    }
    let configs = vec![("min.insync.replicas".into(), Some("2".into()))];
    world
        .create(NewTopic {
            is_factor_minimum: false,
            name: "t".into(),
            partitions: 1,
            replication_factor: 2,
            assignments: vec![],
            configs,
        })
        .unwrap();
    world
}

#[test]
fn a_crashed_broker_is_trusted_only_if_its_registration_has_settings() {
    for has_settings in [false, true] {
        let mut world = upgraded();
        for broker in world.image.clone().unwrap().brokers() {
            let settings = has_settings.then(RegisteredSettings::default);
            replay(&mut world, &Record::RegisterBroker(Registration { settings, ..(**broker).clone() }));
            world.execute(Command::Heartbeat(Heartbeat { wants_fence: true, ..heartbeat(broker.id.0) }));
        }
        world.start(BrokerId(0));
        assert_eq!(world.partition("t").leader.is_some(), has_settings);
    }
}

#[test]
fn a_topic_with_remote_storage_from_an_earlier_release_can_be_altered() {
    let mut world = upgraded();
    let (resource, key) = (Resource { kind: ResourceKind::Topic, name: "t".into() }, "remote.storage.enable");
    replay(
        &mut world,
        &Record::Config { resource: resource.clone(), key: key.into(), value: Some("true".into()) },
    );
    let set = |key: &str, value: &str| ConfigChange { key: key.into(), op: ConfigOp::Set(value.into()) };
    let subjects = vec![Subject {
        resource,
        changes: vec![set(key, "true"), set("retention.ms", "1")],
        replace: true,
        is_from_link: false,
    }];
    assert_eq!(
        world.execute(Command::AlterConfigs { subjects, validate_only: false }),
        Reply::Changed(vec![Ok(())])
    );
    assert_eq!(world.image.as_ref().unwrap().tiers.iter().count(), 0);
}

#[test]
fn a_release_below_the_finalized_level_does_not_serve() {
    let mut world = upgraded();
    let mut register_at = |level| {
        replay(&mut world, &Record::FeatureLevel { name: OTTLA_VERSION.into(), level });
        let reply = world.execute(Command::RegisterBroker(StartedBroker {
            id: BrokerId(0),
            incarnation: Uuid::ZERO,
            endpoints: vec![],
            peer_listener: String::new(),
            rack: None,
            directories: vec![],
            settings: None,
            closed_in: -1,
        }));
        (
            matches!(reply, Reply::Registered { .. }),
            unsupported_level(world.image.as_ref().unwrap()).is_none(),
        )
    };
    assert_eq!([3, 16, i16::MAX].map(&mut register_at), [(true, true), (false, true), (false, false)]);
}

#[test]
fn without_the_rule_an_earlier_release_would_register() {
    assert!(is_noticed(Bug::E14, a_release_below_the_finalized_level_does_not_serve));
}
