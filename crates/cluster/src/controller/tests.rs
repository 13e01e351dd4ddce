use super::*;
use crate::config::ResourceKind;
use crate::partition::IsrChange;
use crate::record::Resource;
use alloc::string::ToString;
use alloc::vec;
use base::plant::{self, Bug};
use base::{LeaderEpoch, PartitionIndex, Timestamp};
use wire::ErrorCode;

struct World {
    image: Option<Image>,
    defaults: VolatileState,
}

impl World {
    /// A cluster with `brokers` brokers, numbered from zero.
    fn new(brokers: i32) -> Self {
        let defaults = VolatileState {
            num_partitions: 1,
            replication_factor: 3,
            internal_replication_factor: 3,
            transactions_replication_factor: 3,
            fixed: [("default.replication.factor".into(), "3".into())].into(),
            delete_topics: true,
            has_acls: true,
            rng: Some(Rng::new(1)),
            session_timeout: Span::from_millis(9_000),
            delegation: delegation::settings(),
            ..VolatileState::default()
        };
        let mut world = Self { image: Some(Image::new(Uuid([1; 16]))), defaults };
        (0..brokers).map(BrokerId).for_each(|id| world.start(id));
        let updates = alloc::vec![FeatureUpdate { name: OTTLA_VERSION.into(), level: 1 }];
        let finalized = world.execute(Command::UpdateFeatures { updates, validate_only: false });
        assert_eq!(finalized, Reply::Done(Ok(())));
        world
    }

    fn register(&mut self, id: BrokerId) -> i64 {
        self.register_on(id, vec![])
    }

    fn register_on(&mut self, id: BrokerId, directories: Vec<Uuid>) -> i64 {
        let register = Command::RegisterBroker(StartedBroker {
            id,
            incarnation: Uuid::ZERO,
            endpoints: vec![],
            peer_listener: String::new(),
            rack: None,
            directories,
            settings: Some(Default::default()),
            closed_in: -1,
        });
        let Reply::Registered { epoch } = self.execute(register) else { panic!("not registered") };
        epoch
    }

    fn start(&mut self, id: BrokerId) {
        let epoch = self.register(id);
        let alive = Reply::Heartbeat(HeartbeatReply { is_caught_up: true, is_fenced: false });
        assert_eq!(self.execute(ready(id, epoch)), alive);
    }

    fn partition(&self, topic: &str) -> crate::PartitionState {
        self.image.as_ref().unwrap().topic(topic).unwrap().partitions[0].as_ref().clone()
    }

    fn execute(&mut self, command: Command) -> Reply {
        self.ask_at(0, command)
    }

    /// Asks so many seconds after the beginning.
    fn ask_at(&mut self, seconds: u64, command: Command) -> Reply {
        let mono = Instant::from_nanos(seconds * 1_000_000_000);
        let now = Now { mono, wall: Timestamp(i64::try_from(seconds).unwrap() * 1_000) };
        let decided = Controller::decide(&self.image, &mut self.defaults, now, (7, command));
        for record in &decided.records {
            Controller::replay(&mut self.image, record);
        }
        let [(7, reply)] = decided.replies.as_slice() else { panic!("one reply to one asker") };
        reply.clone()
    }

    fn create(&mut self, topic: NewTopic) -> Outcome<CreatedTopic> {
        let Reply::Created(mut outcomes) =
            self.execute(Command::CreateTopics { topics: vec![topic], validate_only: false })
        else {
            panic!("not a creation")
        };
        outcomes.remove(0)
    }
}

fn topic(name: &str, partitions: i32, replication_factor: i16) -> NewTopic {
    NewTopic {
        name: name.to_string(),
        partitions,
        replication_factor,
        is_factor_minimum: false,
        assignments: vec![],
        configs: vec![],
    }
}

fn code<T: core::fmt::Debug>(outcome: Outcome<T>) -> ErrorCode {
    outcome.unwrap_err().code
}

#[test]
fn the_default_replication_factor_fits_the_cluster() {
    let mut world = World::new(1);
    let created = world.create(topic("a", 3, -1)).unwrap();
    assert_eq!((created.partitions, created.replication_factor), (3, 1));
    assert!(world.image.as_ref().unwrap().topic("a").unwrap().factor_source.is_implicit());
    assert_eq!(code(world.create(topic("b", 3, 2))), ErrorCode::InvalidReplicationFactor);
    assert_eq!(World::new(4).create(topic("a", 1, -1)).unwrap().replication_factor, 3);
}

#[test]
fn replicas_of_a_partition_are_distinct_and_leaders_spread() {
    let mut world = World::new(3);
    world.create(topic("a", 6, 2)).unwrap();
    let image = world.image.unwrap();
    let partitions = &image.topic("a").unwrap().partitions;
    for broker in (0..3).map(BrokerId) {
        assert_eq!(partitions.iter().filter(|p| p.leader == Some(broker)).count(), 2);
    }
    assert!(partitions.iter().all(|p| p.replicas[0] != p.replicas[1]));
}

#[test]
fn every_error_has_kafkas_code() {
    let mut world = World::new(1);
    world.create(topic("a.b", 1, 1)).unwrap();
    assert_eq!(code(world.create(topic("a.b", 1, 1))), ErrorCode::TopicAlreadyExists);
    assert_eq!(code(world.create(topic("a_b", 1, 1))), ErrorCode::InvalidTopicException);
    for name in ["", ".", "..", "ä", "a b", &"x".repeat(250)] {
        assert_eq!(code(world.create(topic(name, 1, 1))), ErrorCode::InvalidTopicException, "{name}");
    }
    assert_eq!(code(world.create(topic("c", 0, 1))), ErrorCode::InvalidPartitions);
    assert_eq!(code(world.create(topic("c", -2, 1))), ErrorCode::InvalidPartitions);
    assert_eq!(code(world.create(topic("c", 1, 0))), ErrorCode::InvalidReplicationFactor);
    let with = |key: &str, value: Option<&str>| NewTopic {
        configs: vec![(key.to_string(), value.map(ToString::to_string))],
        ..topic("c", 1, 1)
    };
    assert_eq!(code(world.create(with("no.such.key", Some("1")))), ErrorCode::InvalidConfig);
    assert_eq!(code(world.create(with("retention.ms", None))), ErrorCode::InvalidConfig);
    assert_eq!(code(world.create(with("retention.ms", Some("soon")))), ErrorCode::InvalidConfig);
    let assigned = |lists: Vec<(i32, Vec<i32>)>| NewTopic {
        assignments: lists.into_iter().map(|(i, l)| (i, l.into_iter().map(BrokerId).collect())).collect(),
        ..topic("c", -1, -1)
    };
    for lists in [
        vec![(1, vec![0])],
        vec![(0, vec![0]), (0, vec![0])],
        vec![(0, vec![])],
        vec![(0, vec![0, 0])],
        vec![(0, vec![9])],
    ] {
        assert_eq!(
            code(world.create(assigned(lists.clone()))),
            ErrorCode::InvalidReplicaAssignment,
            "{lists:?}"
        );
    }
    let both = NewTopic { partitions: 1, ..assigned(vec![(0, vec![0])]) };
    assert_eq!(code(world.create(both)), ErrorCode::InvalidRequest);
    let twice =
        Command::CreateTopics { topics: vec![topic("d", 1, 1), topic("d", 1, 1)], validate_only: false };
    let Reply::Created(outcomes) = world.execute(twice) else { panic!() };
    assert!(outcomes.into_iter().all(|outcome| code(outcome) == ErrorCode::InvalidRequest));
    assert!(world.image.unwrap().topic("d").is_none());
}

#[test]
fn validation_changes_nothing() {
    let mut world = World::new(1);
    let Reply::Created(outcomes) =
        world.execute(Command::CreateTopics { topics: vec![topic("a", 1, 1)], validate_only: true })
    else {
        panic!()
    };
    assert!(outcomes[0].is_ok());
    assert!(world.image.unwrap().topic("a").is_none());
}

#[test]
fn deleting_a_topic_removes_its_configs_and_frees_its_name() {
    let mut world = World::new(1);
    let configured =
        NewTopic { configs: vec![("retention.ms".into(), Some("1".into()))], ..topic("a", 1, 1) };
    let first = world.create(configured).unwrap().id;
    let delete = Command::DeleteTopics { topics: vec![TopicRef::Id(first), TopicRef::Name("b".into())] };
    let Reply::Deleted(outcomes) = world.execute(delete) else { panic!() };
    assert_eq!(outcomes[0].1, Ok(("a".into(), first)));
    assert_eq!(code(outcomes[1].1.clone()), ErrorCode::UnknownTopicOrPartition);
    assert_ne!(world.create(topic("a", 1, 1)).unwrap().id, first);
    assert!(world.image.unwrap().overrides(ResourceKind::Topic, "a").is_none());
}

#[test]
fn partitions_can_be_added_and_not_removed() {
    let mut world = World::new(1);
    world.create(topic("a", 2, 1)).unwrap();
    let mut grow = |total, assignments| {
        let wanted = GrowTopic { name: "a".into(), total, assignments };
        let Reply::Changed(mut outcomes) =
            world.execute(Command::GrowTopics { topics: vec![wanted], validate_only: false })
        else {
            panic!()
        };
        outcomes.remove(0)
    };
    assert_eq!(code(grow(2, None)), ErrorCode::InvalidPartitions);
    assert_eq!(code(grow(1, None)), ErrorCode::InvalidPartitions);
    assert_eq!(code(grow(4, Some(vec![vec![BrokerId(0)]]))), ErrorCode::InvalidReplicaAssignment);
    assert_eq!(grow(4, None), Ok(()));
    assert_eq!(world.image.unwrap().topic("a").unwrap().partitions.len(), 4);
}

fn alter(world: &mut World, kind: ResourceKind, name: &str, changes: &[(&str, ConfigOp)]) -> Outcome<()> {
    let changes =
        changes.iter().map(|(key, op)| ConfigChange { key: key.to_string(), op: op.clone() }).collect();
    let subject = Subject {
        resource: Resource { kind, name: name.into() },
        changes,
        replace: false,
        is_from_link: false,
    };
    let Reply::Changed(mut outcomes) =
        world.execute(Command::AlterConfigs { subjects: vec![subject], validate_only: false })
    else {
        panic!("not a change")
    };
    outcomes.remove(0)
}

#[test]
fn configs_change_together_or_not_at_all() {
    let mut world = World::new(1);
    world.create(topic("a", 1, 1)).unwrap();
    let set = |value: &str| ConfigOp::Set(value.into());
    let kind = ResourceKind::Topic;
    let bad = [("retention.ms", set("5")), ("segment.bytes", set("1"))];
    assert_eq!(code(alter(&mut world, kind, "a", &bad)), ErrorCode::InvalidConfig);
    assert!(world.image.as_ref().unwrap().overrides(kind, "a").is_none());

    assert_eq!(
        alter(&mut world, kind, "a", &[("cleanup.policy", ConfigOp::Append("compact".into()))]),
        Ok(())
    );
    let get =
        |world: &World| world.image.as_ref().unwrap().overrides(kind, "a").unwrap()["cleanup.policy"].clone();
    assert_eq!(get(&world), "delete,compact");
    assert_eq!(
        alter(&mut world, kind, "a", &[("cleanup.policy", ConfigOp::Subtract("delete".into()))]),
        Ok(())
    );
    assert_eq!(get(&world), "compact");
    assert_eq!(code(alter(&mut world, kind, "b", &[])), ErrorCode::UnknownTopicOrPartition);
    let read_only = [("num.partitions", set("2"))];
    assert_eq!(code(alter(&mut world, ResourceKind::Broker, "0", &read_only)), ErrorCode::InvalidRequest);
    assert_eq!(alter(&mut world, ResourceKind::Broker, "", &[("log.retention.ms", set("9"))]), Ok(()));
}

#[test]
fn a_snapshot_holds_everything() {
    let mut world = World::new(2);
    world.create(topic("a", 3, 2)).unwrap();
    alter(&mut world, ResourceKind::Topic, "a", &[("retention.ms", ConfigOp::Set("5".into()))]).unwrap();
    let _ = world.execute(Command::AllocateProducerIds { broker: BrokerId(0) });
    let mechanism = auth::sasl::scram::ScramMechanism::Sha256;
    let credential = auth::sasl::scram::Credential::of_salted(mechanism, b"salted", b"salt", 4_096);
    let user = ScramChange { user: "u".into(), mechanism: Some(mechanism), credential: Some(credential) };
    let _ = world.execute(Command::AlterScramUsers { changes: alloc::vec![user] });
    let _ = world.execute(Command::CreateAcls { acls: vec![Ok(acls::acl("a", "User:alice"))] });
    let _ = quotas::set(&mut world, "alice", &[("producer_byte_rate", Some(1.0))]);
    let _ = delegation::create(&mut world, "User:alice");
    let image = world.image.unwrap();
    assert!(!image.delegation_tokens.is_empty());
    assert!(image.quotas.has(crate::QuotaKey::ProducerByteRate));
    assert_eq!(image.acls.len(), 1);
    let mut copy = Image::new(image.cluster_id);
    for record in image.snapshot() {
        copy.replay(&record, &mut Delta::default());
    }
    assert!(copy.snapshot().eq(image.snapshot()));
    assert_eq!(copy.topic("a"), image.topic("a"));
}

#[test]
fn a_restarted_broker_leads_in_a_new_epoch() {
    let mut world = World::new(1);
    world.create(topic("t", 1, 1)).unwrap();
    let before = world.partition("t");
    let epoch = world.register(BrokerId(0));
    let between = world.partition("t");
    assert_eq!((between.leader, &between.isr[..], &between.elr[..]), (None, &[][..], &[BrokerId(0)][..]));
    world.execute(ready(BrokerId(0), epoch));
    let after = world.partition("t");
    assert_eq!((after.leader, after.isr, after.elr), (before.leader, before.isr, before.elr));
    assert!(before.leader_epoch < between.leader_epoch && between.leader_epoch < after.leader_epoch);
}

#[test]
fn another_replica_takes_over_and_the_restarted_one_has_to_catch_up() {
    let mut world = World::new(3);
    world.create(topic("t", 1, 3)).unwrap();
    let first = world.partition("t").leader.unwrap();
    world.start(first);
    let after = world.partition("t");
    assert!(after.leader.is_some_and(|leader| leader != first && after.isr.contains(&leader)));
    assert!(!after.isr.contains(&first) && after.elr.is_empty(), "two of three are enough: {after:?}");
}

/// A broker has replayed everything.
fn ready(broker: BrokerId, epoch: i64) -> Command {
    Command::Heartbeat(Heartbeat {
        broker,
        epoch,
        replayed: u64::MAX >> 1,
        wants_fence: false,
        unverified: None,
        load: None,
        traffic: None,
    })
}

#[test]
fn a_stopped_process_is_fenced_at_once_and_another_disk_may_use_its_id() {
    let mut world = World::new(2);
    world.create(topic("t", 1, 2)).unwrap();
    let leader = world.partition("t").leader.unwrap();
    let taken = |id| {
        Command::RegisterBroker(StartedBroker {
            id,
            incarnation: Uuid::ZERO,
            endpoints: vec![],
            peer_listener: String::new(),
            rack: None,
            directories: vec![Uuid([5; 16])],
            settings: Some(Default::default()),
            closed_in: -1,
        })
    };
    let Reply::Done(outcome) = world.execute(taken(leader)) else { panic!("taken from a broker that lives") };
    assert_eq!(code(outcome), ErrorCode::DuplicateBrokerRegistration);
    assert_eq!(world.execute(Command::FenceBroker { id: leader }), Reply::Done(Ok(())));
    assert!(world.partition("t").leader.is_some_and(|next| next != leader));
    let before = world.partition("t");
    assert_eq!(world.execute(Command::FenceBroker { id: leader }), Reply::Done(Ok(())));
    assert_eq!(world.partition("t"), before, "once is enough");
    assert!(matches!(world.execute(taken(leader)), Reply::Registered { .. }));
}

#[test]
fn after_an_unclean_shutdown_unflushed_records_do_not_count() {
    let mut world = World::new(2);
    let set = |key: &str, value: &str| (key.to_string(), Some(value.to_string()));
    let mut topic = topic("t", 1, 2);
    topic.configs = vec![set("min.insync.replicas", "2"), set("flush.messages", "9223372036854775807")];
    world.create(topic).unwrap();
    let leader = world.partition("t").leader.unwrap();
    let other = BrokerId(1 - leader.0);
    world.register(other);
    let after = world.partition("t");
    assert_eq!((after.isr, after.elr), (vec![leader], vec![]), "it was not closed: KIP-966");
}

/// True if a test notices the bug.
fn is_noticed(bug: Bug, test: fn()) -> bool {
    extern crate std;
    plant::arm(Some(bug));
    let noticed = std::panic::catch_unwind(test).is_err();
    plant::arm(None);
    noticed
}

#[test]
fn without_the_rules_a_restarted_replica_would_count_as_complete() {
    assert!(is_noticed(Bug::A12, after_an_unclean_shutdown_unflushed_records_do_not_count));
    assert!(is_noticed(Bug::E7, a_broker_with_a_new_disk_has_no_records_and_leads_nothing));
}

#[test]
fn a_broker_with_a_new_disk_has_no_records_and_leads_nothing() {
    let mut world = World::new(0);
    let disk = |byte| vec![Uuid([byte; 16])];
    for id in (0..3).map(BrokerId) {
        let epoch = world.register_on(id, disk(10));
        world.execute(ready(id, epoch));
    }
    let mut topic = topic("t", 1, 3);
    topic.configs = vec![("min.insync.replicas".into(), Some("2".into()))];
    world.create(topic).unwrap();
    // All are gone; the last of them was the last in sync, and another one holds all that is safe, too.
    for id in (0..3).map(BrokerId) {
        world.execute(Command::FenceBroker { id });
    }
    let holders = world.partition("t").elr;
    let [other, last] = holders[..] else { panic!("two may lead: {holders:?}") };
    let epoch = world.register_on(last, disk(11));
    world.execute(ready(last, epoch));
    let waits = world.partition("t");
    assert_eq!((waits.leader, waits.elr), (None, vec![other]), "its log is empty");
    // Whoever still has its disk does lead.
    let epoch = world.register_on(other, disk(10));
    world.execute(ready(other, epoch));
    assert_eq!(world.partition("t").leader, Some(other));
    // Where nobody else holds what is safe, nobody leads.
    world.execute(Command::FenceBroker { id: other });
    let epoch = world.register_on(other, disk(11));
    world.execute(ready(other, epoch));
    assert_eq!((world.partition("t").leader, world.partition("t").isr), (None, vec![]));
}

#[test]
fn the_difference_of_two_images_equals_the_changes_of_a_replay() {
    let mut world = World::new(2);
    world.create(topic("gone", 1, 1)).unwrap();
    world.create(topic("same", 1, 1)).unwrap();
    let earlier = world.image.clone().unwrap();
    world.create(topic("new", 2, 1)).unwrap();
    world.execute(Command::DeleteTopics { topics: vec![TopicRef::Name("gone".into())] });
    let resource = Resource { kind: ResourceKind::Topic, name: "same".into() };
    let config =
        Record::Config { resource: resource.clone(), key: "retention.ms".into(), value: Some("1".into()) };
    Controller::replay(&mut world.image, &config);
    world.register(BrokerId(7));
    let later = world.image.clone().unwrap();
    let delta = earlier.difference(&later);
    assert_eq!(delta.topics, [later.topic("new").unwrap().id]);
    assert_eq!(delta.removed, [(earlier.topic("gone").unwrap().id, "gone".into())]);
    assert_eq!((delta.configs, delta.brokers), (vec![resource], vec![BrokerId(7)]));
    assert!(later.difference(&later).is_empty());
    let back = later.difference(&earlier);
    assert_eq!((back.topics.len(), back.removed.len(), back.configs.len(), back.brokers.len()), (1, 1, 1, 1));
}

fn heartbeat(id: i32) -> Heartbeat {
    Heartbeat {
        broker: BrokerId(id),
        epoch: 1,
        replayed: 1,
        wants_fence: false,
        unverified: None,
        load: None,
        traffic: None,
    }
}

#[test]
fn a_broker_without_heartbeats_is_fenced_and_leads_nothing() {
    let mut world = World::new(3);
    world.create(topic("t", 1, 3)).unwrap();
    let leader = world.partition("t").leader.unwrap();
    // A new controller gives everybody a whole session.
    world.defaults.sessions.clear();
    assert_eq!(world.ask_at(100, Command::ExpireSessions), Reply::Expired(None));
    for id in (0..3).filter(|id| *id != leader.0) {
        let alive = Reply::Heartbeat(HeartbeatReply { is_caught_up: true, is_fenced: false });
        assert_eq!(world.ask_at(105, Command::Heartbeat(heartbeat(id))), alive);
    }
    assert_eq!(world.ask_at(108, Command::ExpireSessions), Reply::Expired(None));
    assert_eq!(world.ask_at(109, Command::ExpireSessions), Reply::Expired(Some(leader)));
    assert_eq!(world.ask_at(109, Command::ExpireSessions), Reply::Expired(None));
    let after = world.partition("t");
    assert!(after.leader.is_some_and(|next| next != leader) && !after.isr.contains(&leader));
    // It comes back by itself.
    let back = world.ask_at(110, Command::Heartbeat(heartbeat(leader.0)));
    assert_eq!(back, Reply::Heartbeat(HeartbeatReply { is_caught_up: true, is_fenced: false }));
}

#[test]
fn a_broker_marked_for_removal_is_unregistered_a_session_after_it_was_fenced() {
    let mut world = World::new(3);
    let marked = Resource { kind: ResourceKind::Broker, name: "2".into() };
    for (key, value) in [("cordoned.log.dirs", "*"), ("ottla.unregister.when.stopped", "true")] {
        let (resource, value) = (marked.clone(), Some(value.into()));
        Controller::replay(&mut world.image, &Record::Config { resource, key: key.into(), value });
    }
    world.defaults.sessions.clear();
    let stops = Heartbeat { wants_fence: true, ..heartbeat(2) };
    world.ask_at(100, Command::Heartbeat(stops));
    let mut expire = |seconds| {
        (0..2).for_each(|id| drop(world.ask_at(seconds, Command::Heartbeat(heartbeat(id)))));
        let reply = world.ask_at(seconds, Command::ExpireSessions);
        (reply, world.image.as_ref().unwrap().broker(BrokerId(2)).is_some())
    };
    assert_eq!(expire(108), (Reply::Expired(None), true), "its process may still run");
    assert_eq!(expire(109), (Reply::Expired(Some(BrokerId(2))), false));
    assert_eq!(expire(109), (Reply::Expired(None), false));
    let image = world.image.unwrap();
    assert!(image.overrides(marked.kind, &marked.name).is_none(), "the next broker 2 is an ordinary one");
}

#[test]
fn a_broker_marked_for_removal_that_holds_a_replica_stays_registered() {
    let mut world = World::new(3);
    world.create(topic("t", 1, 3)).unwrap();
    let resource = Resource { kind: ResourceKind::Broker, name: "2".into() };
    let key = "ottla.unregister.when.stopped".into();
    Controller::replay(&mut world.image, &Record::Config { resource, key, value: Some("true".into()) });
    world.execute(Command::FenceBroker { id: BrokerId(2) });
    world.ask_at(100, Command::ExpireSessions);
    world.ask_at(200, Command::ExpireSessions);
    assert!(world.image.unwrap().broker(BrokerId(2)).is_some());
}

#[test]
fn a_broker_is_unfenced_once_it_knows_its_own_registration() {
    let mut world = World::new(1);
    world.register(BrokerId(0));
    let early = Heartbeat { replayed: 0, ..heartbeat(0) };
    let waits = Reply::Heartbeat(HeartbeatReply { is_caught_up: false, is_fenced: true });
    assert_eq!(world.execute(Command::Heartbeat(early)), waits);
    let unready = Heartbeat { wants_fence: true, ..heartbeat(0) };
    assert_eq!(
        world.execute(Command::Heartbeat(unready)),
        Reply::Heartbeat(HeartbeatReply { is_caught_up: true, is_fenced: true })
    );
    let ready = Reply::Heartbeat(HeartbeatReply { is_caught_up: true, is_fenced: false });
    assert_eq!(world.execute(Command::Heartbeat(heartbeat(0))), ready);
    let other_life = Heartbeat { epoch: 7, ..heartbeat(0) };
    let Reply::Done(outcome) = world.execute(Command::Heartbeat(other_life)) else { panic!("not refused") };
    assert_eq!(code(outcome), ErrorCode::StaleBrokerEpoch);
}

#[test]
fn without_the_rule_an_earlier_incarnation_would_join_the_isr() {
    extern crate std;
    base::plant::arm(Some(base::plant::Bug::A10));
    let outcome = std::panic::catch_unwind(a_leader_changes_the_isr_and_every_error_has_kafkas_code);
    base::plant::arm(None);
    assert!(outcome.is_err());
}

#[test]
fn a_leader_changes_the_isr_and_every_error_has_kafkas_code() {
    let mut world = World::new(3);
    let created = world.create(topic("t", 1, 3)).unwrap();
    let state = world.partition("t");
    let leader = state.leader.unwrap();
    let good = IsrChange {
        confirms_handover: false,
        from: leader,
        leader_epoch: state.leader_epoch,
        partition_epoch: state.partition_epoch,
        isr: vec![(leader, 1)],
    };
    let mut alter = |topic: TopicId, change: &IsrChange| {
        let changes = vec![PartitionChange { topic, index: PartitionIndex(0), change: change.clone() }];
        let reply = world.execute(Command::AlterPartitions { broker: leader, epoch: 1, changes });
        let Reply::Partitions(mut outcomes) = reply else { panic!("{reply:?}") };
        outcomes.remove(0)
    };
    let epoch = |by: i32| LeaderEpoch(state.leader_epoch.0 + by);
    let bad = [
        (IsrChange { leader_epoch: epoch(-1), ..good.clone() }, ErrorCode::FencedLeaderEpoch),
        (IsrChange { leader_epoch: epoch(1), ..good.clone() }, ErrorCode::NotController),
        (
            IsrChange { partition_epoch: state.partition_epoch - 1, ..good.clone() },
            ErrorCode::InvalidUpdateVersion,
        ),
        (IsrChange { isr: vec![], ..good.clone() }, ErrorCode::InvalidRequest),
        (IsrChange { isr: vec![(leader, 1), (BrokerId(9), 1)], ..good.clone() }, ErrorCode::InvalidRequest),
        (IsrChange { isr: vec![(leader, 8)], ..good.clone() }, ErrorCode::IneligibleReplica),
    ];
    for (change, expected) in bad {
        assert_eq!(code(alter(created.id, &change)), expected, "{change:?}");
    }
    assert_eq!(code(alter(TopicId(Uuid([7; 16])), &good)), ErrorCode::UnknownTopicId);
    let changed = alter(created.id, &good).unwrap();
    assert_eq!((&changed.isr[..], changed.partition_epoch), (&[leader][..], state.partition_epoch + 1));
    assert_eq!(code(alter(created.id, &good)), ErrorCode::InvalidUpdateVersion, "once is enough");
    assert_eq!(world.partition("t"), changed);
}

mod acls;
mod balance;
mod cuts;
mod delegation;
mod handovers;
mod leaders;
mod moves;
mod producer_ids;
mod quotas;
mod roles;
mod scram;
mod settings;
