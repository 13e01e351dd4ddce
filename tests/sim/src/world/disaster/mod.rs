//! Runs in which a cluster loses more than it can tolerate, and the operator uses the offline commands.
//!
//! The faults of an ordinary run come before and after. The client is one of its own, which waits for each response: those of an
//! ordinary run would take every loss for a bug.

mod calls;
mod lasting;
mod ledger;
mod lost_quorum;
mod repair;
mod undelete;

use super::queue::Event;
use super::{Outcome, Span, World};
use crate::node::arm;
use crate::scenario::options::Options;
use base::Rng;
use broker::StoppedMetadata;
pub use lasting::{LastingFault, run_lasting};
use ledger::Ledger;
use seglog::disk::Disk;
use seglog::stopped::{StoppedDir, StoppedError, Verified};
use std::sync::Arc;

/// How long a cluster without faults may take for anything.
const PATIENCE: Span = Span::from_secs(40);

/// A world, with what its client has written.
struct Disaster {
    world: World,
    ledger: Ledger,
    rng: Rng,
    /// A broker that gets no request that any broker can answer.
    avoided: Option<base::BrokerId>,
}

/// Runs one seed. A single node gets damaged files and is repaired; a cluster loses its quorum and is recovered.
#[must_use]
pub fn run_disaster(options: Options) -> Outcome {
    Disaster::run(World::new(options), Disaster::play)
}

impl Disaster {
    fn run(world: World, play: impl FnOnce(&mut Self) -> Result<(), String>) -> Outcome {
        arm(world.options.bug);
        let _earlier = base::marks::take();
        let rng = Rng::new(world.options.seed).fork(10);
        let mut disaster = Self { world, ledger: Ledger::default(), rng, avoided: None };
        let failure = play(&mut disaster).err();
        arm(None);
        let Self { mut world, ledger, .. } = disaster;
        if failure.is_some() {
            (0..world.nodes.len()).for_each(|node| world.trace_logs(node));
        }
        (world.report.marks, world.report.acked) = (base::marks::take(), ledger.len());
        let failure = failure.map(|reason| format!("{reason}\n{}", world.trace.recent()));
        Outcome { report: world.report, hash: world.trace.hash(), files: None, failure }
    }

    fn play(&mut self) -> Result<(), String> {
        let world = &mut self.world;
        world.swarm.spare_disks();
        (world.swarm.fault_millis_max, world.steps_max, world.calm) = (2_000, 5_000_000, true);
        (0..world.nodes.len()).for_each(|node| world.at(Span::ZERO, Event::Start(node)));
        world.at(Span::ZERO, Event::Fault);
        self.until(|world| world.unsettled())?;
        self.insist("a first topic", Self::create_topic)?;
        self.use_coordinators()?;
        self.until(|world| world.unsettled())?;
        if self.world.options.has_tier && self.world.options.seed.is_multiple_of(3) {
            self.delete_and_restore()?;
        }
        self.work_with_faults(8_000)?;
        if self.world.is_cluster() { self.lose_quorum() } else { self.damage_and_repair() }
    }

    /// Writes for up to so many milliseconds. The faults go on afterwards.
    fn work_with_faults(&mut self, millis_max: u64) -> Result<(), String> {
        self.world.calm = false;
        let until = self.world.now + Span::from_millis(self.rng.between(millis_max / 4, millis_max));
        while self.world.now < until {
            self.work()?;
            let pause = self.rng.between(1, 200);
            self.pass(Span::from_millis(pause))?;
        }
        Ok(())
    }

    fn pass(&mut self, time: Span) -> Result<(), String> {
        let until = self.world.now + time;
        while self.world.queue.next_at().is_some_and(|next| next <= until) {
            self.world.step()?;
        }
        self.world.now = until;
        Ok(())
    }

    /// Waits until `missing` returns `None`.
    fn until(&mut self, missing: impl Fn(&World) -> Option<String>) -> Result<(), String> {
        let until = self.world.now + PATIENCE;
        while let Some(reason) = missing(&self.world) {
            if self.world.now > until {
                return Err(format!("{reason}, after {PATIENCE:?} without faults"));
            }
            self.pass(Span::from_millis(20))?;
        }
        Ok(())
    }

    /// Repeats an attempt until it succeeds.
    fn insist<T>(
        &mut self,
        what: &str,
        attempt: impl Fn(&mut Self) -> Result<Option<T>, String>,
    ) -> Result<T, String> {
        let until = self.world.now + PATIENCE;
        while self.world.now < until {
            if let Some(done) = attempt(self)? {
                return Ok(done);
            }
            self.pass(Span::from_millis(100))?;
        }
        Err(format!("{what} has not succeeded after {PATIENCE:?} without faults"))
    }

    /// Ends all processes, and keeps them down.
    fn stop_all(&mut self) -> Result<(), String> {
        for index in 0..self.world.nodes.len() {
            self.world.nodes[index].is_held = true;
            self.world.crash(index);
        }
        self.world.end_faults();
        // Outages end, and the starts that are under way come to nothing.
        self.pass(Span::from_secs(16))?;
        for node in &mut self.world.nodes {
            // After a failed flush the commands require a reboot and a start, which removes this file.
            let _absent = node.disk.remove("fenced").and_then(|()| node.disk.sync_dir(""));
            node.disk_faulted = false;
        }
        Ok(())
    }

    fn start(&mut self, index: usize) {
        self.world.nodes[index].is_held = false;
        let delay = self.rng.between(1, 500);
        self.world.at(Span::from_millis(delay), Event::Start(index));
    }

    fn open(&self, index: usize) -> Result<StoppedDir, String> {
        StoppedDir::open(Arc::new(self.world.nodes[index].disk.clone())).map_err(text)
    }

    /// Runs an offline command. The power may fail during it a few times, and it is then run again.
    fn offline<T>(
        &mut self,
        index: usize,
        command: impl Fn(&mut Self, &mut StoppedDir) -> Result<T, String>,
    ) -> Result<T, String> {
        loop {
            let mut dir = self.open(index)?;
            // The commands read much more than they write.
            let node = &self.world.nodes[index];
            let before = node.disk.operations();
            let reads = examine(&dir).map(|_| node.disk.operations() - before)?;
            if self.rng.chance(2, 3) {
                node.disk.fail_from(Some(node.disk.operations() + reads + self.rng.between(1, 120)));
            }
            let outcome = command(self, &mut dir);
            drop(dir);
            let (node, survive) =
                (&mut self.world.nodes[index], u8::try_from(self.rng.below(101)).unwrap_or(0));
            let is_interrupted = node.has_crashed();
            // What a command has completed is durable.
            node.crash(&mut self.rng, survive);
            if !is_interrupted {
                return outcome;
            }
            self.world.report.count("offline command interrupted");
        }
    }
}

/// The partitions of a stopped node, without the metadata log and those whose compaction was interrupted.
fn examine(dir: &StoppedDir) -> Result<Vec<Verified>, String> {
    let names = dir.partitions().map_err(text)?.into_iter().filter(|name| !StoppedMetadata::is_log(name));
    let logs =
        names.map(|name| dir.verify(&name, |_| {})).filter(|log| *log != Err(StoppedError::Compacting));
    logs.collect::<Result<_, _>>().map_err(text)
}

fn text(error: impl std::fmt::Display) -> String {
    error.to_string()
}
