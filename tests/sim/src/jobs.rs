//! Drives the commit protocol of SQL jobs through crashes, frozen workers, lost stores and unknown outcomes.
//!
//! The job copies a sequence of numbers to a topic and to a connector. Its source discards what is confirmed, as a
//! replication slot does, and its target admits one connection, as the PostgreSQL sink's lock does.

use base::Rng;
use base::plant::{Bug, assert_caught};
use jobs::commit::{Delivery, Facts, Protocol, Step};
use std::time::Duration;

const RECORDS: u64 = 40;
const NODES: usize = 3;

#[derive(Clone, Copy, Default, PartialEq)]
struct Checkpoint {
    position: u64,
    /// The outbox has the rows from here to the position.
    delivered: u64,
}

#[derive(Default)]
struct World {
    epoch: u64,
    state_topic: Vec<Checkpoint>,
    output: Vec<u64>,
    discarded: u64,
    /// The epoch of the worker that is connected to the target, and of the last one that has written to it.
    connected: u64,
    writer: u64,
    /// The target has all rows below this one.
    received: u64,
    /// The content of each local store, and the offset at which its replay continues.
    stores: [(Checkpoint, usize); NODES],
}

#[derive(Default)]
struct Worker {
    protocol: Protocol,
    facts: Facts,
    epoch: u64,
    committed: Checkpoint,
    current: Checkpoint,
    offset: usize,
}

impl Worker {
    /// `None` if the step fails.
    fn perform(&mut self, step: Step, node: usize, world: &mut World, rng: &mut Rng) -> Option<()> {
        match step {
            Step::Fence => (world.epoch, self.epoch) = (world.epoch + 1, world.epoch + 1),
            Step::Replay => {
                let (stored, offset) = world.stores[node];
                self.current = world.state_topic[offset..].last().copied().unwrap_or(stored);
                (self.committed, self.offset) = (self.current, world.state_topic.len());
                world.stores[node] = (self.current, self.offset);
            }
            Step::Read(_) => {
                assert!(
                    self.epoch < world.epoch || self.current.position >= world.discarded,
                    "input is lost"
                );
                self.current.position = RECORDS.min(self.current.position + rng.below(3));
            }
            Step::Prepare { is_forced } => {
                self.facts.is_prepared = is_forced || self.current != self.committed
            }
            Step::Transact => {
                (self.epoch == world.epoch).then_some(())?;
                world.output.extend(self.committed.position..self.current.position);
                world.state_topic.push(self.current);
                (self.committed, self.offset) = (self.current, world.state_topic.len());
            }
            Step::Store => world.stores[node] = (self.current, self.offset),
            Step::Confirm => world.discarded = world.discarded.max(self.current.position),
            Step::Deliver => self.facts.delivery = self.deliver(world, rng),
            Step::BackOff(_) | Step::Report | Step::Finish => {}
        }
        self.facts.has_read = self.current.position > self.committed.position;
        self.facts.must_flush = self.current.position == RECORDS;
        self.facts.is_finished = self.committed.position == RECORDS;
        self.facts.has_receipts = self.facts.is_finished && self.current != self.committed;
        Some(())
    }

    fn deliver(&mut self, world: &mut World, rng: &mut Rng) -> Delivery {
        let row = self.current.delivered;
        if row == self.current.position {
            return Delivery::Complete;
        } else if rng.chance(1, 8) {
            return Delivery::Unavailable;
        } else if std::mem::replace(&mut world.connected, self.epoch) != self.epoch {
            return Delivery::Connected;
        }
        assert!(world.output.contains(&row), "the target gets an uncommitted row");
        assert!(self.epoch >= world.writer, "a fenced worker overwrites the rows of its successor");
        assert!(row <= world.received, "the target misses a row");
        (world.writer, world.received, self.current.delivered) =
            (self.epoch, world.received.max(row + 1), row + 1);
        Delivery::Sent
    }
}

fn run(seed: u64) {
    let (mut rng, mut world, mut now) = (Rng::new(seed), World::default(), Duration::ZERO);
    let (mut workers, mut node) = (<[Worker; NODES]>::default(), 0);
    for round in 0..5_000 {
        let has_faults = round < 400;
        // The other workers are frozen meanwhile.
        if has_faults && rng.chance(1, 12) {
            node = rng.index(NODES);
        }
        now += Duration::from_millis(rng.below(150));
        let worker = &mut workers[node];
        let step = worker.protocol.next(now, &worker.facts);
        if step == Step::Finish {
            assert_eq!((world.output, world.received), (Vec::from_iter(0..RECORDS), RECORDS), "seed {seed}");
            return;
        }
        // A crash after `Transact` is an unknown outcome.
        if worker.perform(step, node, &mut world, &mut rng).is_none() || (has_faults && rng.chance(1, 40)) {
            *worker = Worker::default();
            if rng.chance(1, 4) {
                world.stores[node] = Default::default();
            }
        }
    }
    panic!("the job does not finish with seed {seed}");
}

#[test]
fn each_record_counts_once() {
    base::seeds(2_000).for_each(run);
}

#[test]
fn each_misplaced_step_is_caught() {
    for bug in [Bug::G1, Bug::G2, Bug::G6, Bug::G7, Bug::G8] {
        assert_caught(bug, each_record_counts_once);
    }
}
