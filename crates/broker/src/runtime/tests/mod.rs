//! The runtime with a coordinator that has nothing to do with groups, in whole nodes.

mod counters;

use crate::job::Job;
use crate::owner::Owner;
use crate::owner::effects::{Effects, Input};
use crate::owner::mail::{Mail, MetadataMail};
use crate::runtime::Runtime;
use crate::test_cluster::TestCluster;
use base::plant::{Bug, arm};
use base::{Now, Rng};
use counters::{Counters, TOPIC};
use seglog::disk::Disk;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use wire::ErrorCode;
use wire::create_topics::{CreatableTopic, CreateTopicsRequest};
use wire::offset_delete::{OffsetDeleteRequest, OffsetDeleteRequestPartition, OffsetDeleteRequestTopic};

/// Names of counters that belong to both partitions of the topic.
const NAMES: [&str; 3] = ["a", "b", "c"];

/// The owner of the counters on one node.
struct Host {
    runtime: Runtime<Counters>,
    /// While true, shards are not loaded.
    holds_loads: bool,
    held: Vec<Job>,
}

impl Host {
    fn handle(&mut self, now: Now, input: Input, fx: &mut Effects) {
        self.runtime.handle(now, input, fx);
        if self.holds_loads {
            let is_load = |job: &mut Job| matches!(job, Job::LoadShard(_));
            self.held.extend(fx.jobs.extract_if(.., is_load));
        } else {
            fx.jobs.append(&mut self.held);
        }
    }
}

struct World {
    cluster: TestCluster,
    hosts: BTreeMap<usize, Rc<RefCell<Host>>>,
}

impl World {
    /// So many nodes with a replica each of two partitions of counters.
    fn new(nodes: usize) -> Self {
        let mut cluster = TestCluster::new(nodes, &[]);
        cluster.all_serve();
        let topic = CreatableTopic {
            name: TOPIC.into(),
            num_partitions: 2,
            replication_factor: i16::try_from(nodes).unwrap(),
            ..Default::default()
        };
        let request = CreateTopicsRequest { topics: vec![topic], timeout_ms: 1_000, ..Default::default() };
        assert_eq!(cluster.call(1, 7, &request).topics[0].error_code, 0);
        let mut world = Self { cluster, hosts: BTreeMap::new() };
        (1..=nodes).for_each(|id| world.host(id, false));
        world.cluster.run(500);
        world
    }

    /// Lets a node that runs coordinate counters in place of groups.
    fn host(&mut self, id: usize, holds_loads: bool) {
        let node = self.cluster.node(id).unwrap();
        let view = node.view();
        let runtime = Runtime::new(
            view.clone(),
            node.shared.clone(),
            |_| Some(Runtime::run::<counters::Add>),
            Rng::new(id as u64),
        );
        let host = Rc::new(RefCell::new(Host { runtime, holds_loads, held: Vec::new() }));
        self.hosts.insert(id, host.clone());
        let substitute = move |now, input, fx: &mut Effects| host.borrow_mut().handle(now, input, fx);
        self.cluster.replace_groups(id, Box::new(substitute));
        self.cluster.deliver(id, Owner::Groups, Input::Mail(Mail::View(view)));
    }

    /// Lets a node load the shards that were held back.
    fn release(&mut self, id: usize) {
        self.hosts[&id].borrow_mut().holds_loads = false;
        self.cluster.deliver(id, Owner::Groups, Input::Tick);
        self.cluster.run(10);
    }

    /// Adds to counters in one request to a node; returns the new totals.
    fn add(&mut self, id: usize, amounts: &[(&str, i32)]) -> BTreeMap<String, Result<i32, ErrorCode>> {
        let topic = |(name, amount): &(&str, i32)| OffsetDeleteRequestTopic {
            name: (*name).into(),
            partitions: vec![OffsetDeleteRequestPartition { partition_index: *amount }],
        };
        let topics = amounts.iter().map(topic).collect();
        let response = self.cluster.call(id, 0, &OffsetDeleteRequest { topics, ..Default::default() });
        let total = |topic: wire::offset_delete::OffsetDeleteResponseTopic| {
            let part = &topic.partitions[0];
            let error = ErrorCode::from_code(part.error_code);
            let total = if error == ErrorCode::None { Ok(part.partition_index) } else { Err(error) };
            (topic.name.to_string(), total)
        };
        response.topics.into_iter().map(total).collect()
    }

    /// The node that coordinates a counter.
    fn coordinator(&mut self, name: &str) -> usize {
        let ids: Vec<_> = self.hosts.keys().copied().filter(|id| self.cluster.node(*id).is_some()).collect();
        let is_here = |id: &usize| self.add(*id, &[(name, 0)])[name].is_ok();
        ids.into_iter().find(is_here).unwrap()
    }
}

fn totals(totals: [i32; 3]) -> BTreeMap<String, Result<i32, ErrorCode>> {
    NAMES.iter().zip(totals).map(|(name, total)| ((*name).to_owned(), Ok(total))).collect()
}

#[test]
fn replies_of_several_shards_become_one_response() {
    let mut world = World::new(1);
    assert_eq!(world.add(1, &[("a", 1), ("b", 2), ("c", 3)]), totals([1, 2, 3]));
    assert_eq!(world.add(1, &[("a", 10), ("b", 0), ("c", 10)]), totals([11, 2, 13]));
    assert_eq!(world.hosts[&1].borrow().runtime.states().count(), 2);
}

#[test]
fn requests_are_refused_until_the_state_is_loaded() {
    let mut world = World::new(1);
    world.add(1, &[("a", 1), ("b", 2), ("c", 3)]);
    world.cluster.kill(1, 0);
    world.cluster.start(1);
    world.cluster.all_serve();
    world.host(1, true);
    world.cluster.run(500);
    let refused = Err(ErrorCode::CoordinatorLoadInProgress);
    assert!(world.add(1, &[("a", 1), ("b", 1)]).values().all(|total| *total == refused));
    world.release(1);
    assert_eq!(world.add(1, &[("a", 0), ("b", 0), ("c", 0)]), totals([1, 2, 3]));
}

#[test]
fn the_next_leader_continues_and_the_previous_one_refuses() {
    let mut world = World::new(3);
    let first = world.coordinator("a");
    assert_eq!(world.add(first, &[("a", 5)])["a"], Ok(5));
    world.cluster.deliver(
        first,
        Owner::Metadata,
        Input::Mail(Mail::Metadata(MetadataMail::ControlledShutdown)),
    );
    world.cluster.wait("left", |cluster| cluster.node(first).unwrap().metadata.has_shut_down());
    world.cluster.run(500);
    let second = world.coordinator("a");
    assert_ne!(second, first);
    assert_eq!(world.add(second, &[("a", 1)])["a"], Ok(6));
    assert_eq!(world.add(first, &[("a", 1)])["a"], Err(ErrorCode::NotCoordinator));
    // The log now holds records of two leaders. The third one loads them after a crash of the second.
    world.cluster.kill(first, 0);
    world.cluster.start(first);
    world.cluster.all_serve();
    world.host(first, false);
    world.cluster.kill(second, 0);
    world.cluster.run(30_000);
    let third = world.coordinator("a");
    assert_eq!(world.add(third, &[("a", 1)])["a"], Ok(7));
}

#[test]
fn without_the_rule_a_failed_append_would_count() {
    let mut world = World::new(1);
    let disk = world.cluster.disk(1).clone();
    let used = disk.space().map(|space| space.total - space.free).unwrap();
    disk.set_capacity(Some(used));
    let long = "x".repeat(8_000);
    arm(Some(Bug::C7));
    assert!(world.add(1, &[(&long, 1)])[&long].is_err());
    disk.set_capacity(None);
    let total = world.add(1, &[(&long, 1)])[&long];
    arm(None);
    assert_eq!(total, Ok(2), "planted bug C7 does its harm");
}

#[test]
fn after_a_failed_append_the_state_is_that_of_the_log() {
    let mut world = World::new(1);
    world.add(1, &[("a", 1), ("b", 2), ("c", 3)]);
    let disk = world.cluster.disk(1).clone();
    let used = disk.space().map(|space| space.total - space.free).unwrap();
    disk.set_capacity(Some(used));
    let long = "x".repeat(8_000);
    assert!(world.add(1, &[(&long, 1)])[&long].is_err());
    // The shard has dropped its state, and reads it from the log after a second.
    assert_eq!(world.add(1, &[(&long, 0)])[&long], Err(ErrorCode::CoordinatorLoadInProgress));
    disk.set_capacity(None);
    world.cluster.run(2_000);
    assert_eq!(world.add(1, &[("a", 1), ("b", 1), ("c", 1)]), totals([2, 3, 4]));
    assert_eq!(world.add(1, &[(&long, 1)])[&long], Ok(1));
}
