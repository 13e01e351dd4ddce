//! A simulated cluster, and what probes can observe of it besides responses.

use crate::test_cluster::TestCluster;
use base::PartitionIndex;
use cluster::{Image, PartitionState};
use replica::ReplicaSnapshot;
use seglog::disk::Disk as _;
use std::ops::{Deref, DerefMut};

/// Keeps the internal topics small.
const BASE: &str = "offsets.topic.num.partitions=1 transaction.state.log.num.partitions=1 share.coordinator.state.topic.num.partitions=1";

pub(super) struct Site {
    cluster: TestCluster,
    /// The node that requests are sent to.
    pub(super) via: usize,
}

/// The settings of `KEY=VALUE KEY=VALUE`.
pub(super) fn pairs(text: &str) -> Vec<(&str, &str)> {
    text.split_whitespace().map(|pair| pair.split_once('=').unwrap()).collect()
}

impl Site {
    /// A node for each file. The first is the only voter.
    pub(super) fn start(files: &[&str]) -> Self {
        let mut cluster = TestCluster::new(1, &[pairs(BASE), pairs(files[0])].concat());
        cluster.all_serve();
        let mut site = Self { cluster, via: 1 };
        files[1..].iter().for_each(|file| site.join(file));
        site
    }

    /// Three voters with the same file.
    pub(super) fn of_voters(file: &str) -> Self {
        let mut cluster = TestCluster::new(3, &[pairs(BASE), pairs(file)].concat());
        cluster.all_serve();
        Self { cluster, via: 1 }
    }

    pub(super) fn join(&mut self, file: &str) {
        self.add(&[pairs(BASE), pairs(file)].concat());
        self.all_serve();
    }

    /// Kills a node without a loss of data, and waits until it is fenced.
    pub(super) fn take_down(&mut self, id: usize) {
        self.kill(id, 100);
        self.run(11_000);
    }

    /// Removes the segments of `t-0` with these base offsets and all files beside them, and repairs the log.
    pub(super) fn lose_and_repair(&self, id: usize, bases: impl std::ops::RangeBounds<i64>) {
        let disk = self.disk(id);
        let is_lost = |name: &String| {
            name.get(..20).and_then(|base| base.parse().ok()).is_some_and(|base| bases.contains(&base))
        };
        for file in disk.list("t-0").unwrap().into_iter().map(|file| file.name).filter(is_lost) {
            disk.remove(&format!("t-0/{file}")).unwrap();
        }
        let mut dir = seglog::stopped::StoppedDir::open(std::sync::Arc::new(disk.clone())).unwrap();
        let log = dir.verify(&seglog::PartitionName::parse("t-0").unwrap(), |_| {}).unwrap();
        assert!(!log.losses.is_empty());
        dir.repair(&log).unwrap();
    }

    pub(super) fn bring_up(&mut self, id: usize) {
        self.cluster.start(id);
        self.all_serve();
        self.run(1_000);
    }

    pub(super) fn now(&self) -> i64 {
        self.clock().wall.0
    }

    /// The simulated milliseconds that `work` takes.
    pub(super) fn timed<T>(&mut self, work: impl FnOnce(&mut Self) -> T) -> i64 {
        let start = self.now();
        work(self);
        self.now() - start
    }

    pub(super) fn image(&self) -> &Image {
        &self.node(1).unwrap().metadata.view().image
    }

    /// The partition of `t`.
    pub(super) fn partition(&self) -> &PartitionState {
        &self.image().topic("t").unwrap().partitions[0]
    }

    pub(super) fn leader(&self) -> Option<i32> {
        self.partition().leader.map(|id| id.0)
    }

    /// The partitions and the replication factor of a topic.
    pub(super) fn shape(&self, topic: &str) -> Option<(usize, usize)> {
        self.image().topic(topic).map(|topic| (topic.partitions.len(), topic.partitions[0].replicas.len()))
    }

    /// The replica of `t` on a node.
    pub(super) fn replica(&self, id: usize) -> ReplicaSnapshot {
        let view = self.node(id).unwrap().view();
        view.replica(view.image.topic("t").unwrap().id, PartitionIndex(0)).unwrap().snapshot().unwrap()
    }

    /// The segments of a topic's first partition on node 1.
    pub(super) fn segments(&self, topic: &str) -> usize {
        self.disk(1)
            .list(&format!("{topic}-0"))
            .unwrap()
            .iter()
            .filter(|file| file.name.ends_with(".log"))
            .count()
    }

    pub(super) fn has_logged(&self, text: &str) -> bool {
        self.log.iter().any(|line| line.contains(text))
    }
}

impl Deref for Site {
    type Target = TestCluster;

    fn deref(&self) -> &TestCluster {
        &self.cluster
    }
}

impl DerefMut for Site {
    fn deref_mut(&mut self) -> &mut TestCluster {
        &mut self.cluster
    }
}
