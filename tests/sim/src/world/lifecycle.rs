//! Starts, crashes and shutdowns of nodes.

use super::faults::SparedFiles;
use super::queue::{Event, OwnerId};
use super::{Instant, SLOW, Span, World};
use crate::node::{Process, StartOutcome};
use broker::{Mail, MetadataMail, Owner};

/// How long a node that shuts down waits for its partitions to get other leaders.
const LEAVES_WITHIN: Span = Span::from_secs(5);
/// How often it is looked at meanwhile.
const LOOKS_EVERY: Span = Span::from_millis(50);

impl World {
    pub(super) fn start_node(&mut self, index: usize) -> Result<(), String> {
        if self.nodes[index].is_held {
            return Ok(());
        }
        let now = self.node_now(index);
        let strikes = self.may_strike();
        let node = &mut self.nodes[index];
        node.start_pending = false;
        let was_off = std::mem::replace(&mut node.is_off, false);
        if strikes && self.rng.chance(if node.start_crashed { 2 } else { 1 }, 3 * self.swarm.starts_per_crash)
        {
            self.fail_within(index, 80);
        }
        if was_off {
            self.resume_network();
        }
        let started = self.nodes[index].start(now, &mut self.rng);
        self.opened(index, started)
    }

    /// A node has joined its cluster: the process continues as a member.
    pub(super) fn become_member(&mut self, index: usize) -> Result<(), String> {
        self.break_links_of(index);
        let now = self.node_now(index);
        let started = self.nodes[index].open_as_member(now);
        self.opened(index, started)
    }

    fn opened(&mut self, index: usize, started: StartOutcome) -> Result<(), String> {
        match started {
            StartOutcome::Refused(_) if self.nodes[index].is_rotten => {
                self.replace_rotten(index);
                Ok(())
            }
            StartOutcome::Refused(reason) if self.nodes[index].has_reason(&reason) => {
                self.report.count("process ended itself");
                self.crash(index);
                Ok(())
            }
            StartOutcome::Refused(reason) => Err(format!("node {} does not start: {reason}", index + 1)),
            StartOutcome::Crashed => {
                self.crash_while_starting(index);
                Ok(())
            }
            StartOutcome::Running(effects) => {
                self.report.starts += 1;
                if self.slowness == SLOW {
                    self.history.promises.may_come_of_age();
                }
                self.trace.event(self.now.as_nanos(), "start", || format!("n{}", index + 1));
                let node = &self.nodes[index];
                if node.has_crashed() {
                    self.crash_while_starting(index);
                    return Ok(());
                }
                if node.crashed && node.claims_to_be_clean() {
                    return Err("after a crash the directory claims that it was closed".into());
                }
                self.nodes[index].has_served |= self.nodes[index].booted().is_some();
                self.started(index);
                self.trace_logs(index);
                self.carry_out(self.owner_id(index, Owner::Metadata), *effects)
            }
        }
    }

    fn started(&mut self, index: usize) {
        self.nodes[index].start_crashed = false;
        if self.rng.chance(1, 6 * self.swarm.starts_per_crash) {
            // What recovery has kept must be as durable as it looks.
            let delay = self.some_micros(5_000, 60_000);
            self.at(delay, Event::Crash(index, self.nodes[index].incarnation));
        }
    }

    fn crash_while_starting(&mut self, index: usize) {
        let again = self.nodes[index].start_crashed;
        self.report.count(if again { "crash in recovery, again" } else { "crash while starting" });
        self.nodes[index].start_crashed = true;
        self.crash(index);
    }

    /// Ends the process and may lose unflushed data; the node restarts a little later.
    pub(super) fn crash(&mut self, index: usize) {
        if self.nodes[index].start_pending {
            return;
        }
        self.nodes[index].start_pending = true;
        if self.is_cluster()
            && let Err(wrong) = self.check_node_logs(index)
        {
            self.oracle.wrong.get_or_insert(wrong);
        }
        let survive = u8::try_from(self.rng.below(101)).unwrap_or(0);
        self.trace.event(self.now.as_nanos(), "crash", || {
            format!("n{}: {survive}% of unsynced data survives", index + 1)
        });
        self.report.crashes += 1;
        // A process that dies is missed at once; a machine that dies with it is not.
        self.nodes[index].is_off = self.is_cluster() && self.rng.chance(1, 2);
        self.nodes[index].crash(&mut self.rng, survive);
        self.trace_logs(index);
        self.nodes[index].disk.set_capacity(None);
        self.start_again(index);
    }

    /// Closes all connections. The process starts a little later, after a reboot of the machine.
    pub(super) fn start_again(&mut self, index: usize) {
        self.lose_connections(index);
        let low = if self.nodes[index].is_off { 20_000 } else { 1_000 };
        let delay = self.some_micros(low, self.swarm.down_micros_max);
        self.at(delay, Event::Start(index));
        let node = &mut self.nodes[index];
        node.incarnation += 1;
        node.wall_ahead = Span::ZERO;
        node.paused_until = Instant::ZERO;
    }

    fn lose_connections(&mut self, index: usize) {
        if self.is_cluster() {
            self.break_links_of(index);
        } else {
            let names: Vec<u64> = self.clients.keys().copied().collect();
            for name in names {
                self.disconnect(name);
            }
        }
    }

    /// Shuts a node down. In a cluster it usually moves its leaderships to other nodes first, if that succeeds in time.
    pub(super) fn stop(&mut self, index: usize) {
        if !self.is_cluster() || self.rng.chance(1, 3) {
            return self.stop_cleanly(index);
        }
        let owner_id = self.owner_id(index, Owner::Metadata);
        if self.nodes[index].is_serving() {
            self.deliver(owner_id, Mail::Metadata(MetadataMail::ControlledShutdown), Span::ZERO);
            self.at(LOOKS_EVERY, Event::Leave(owner_id, self.now + LEAVES_WITHIN));
        }
    }

    /// Stops a node once it leads no partitions, or after the time limit.
    pub(super) fn leave(&mut self, owner_id: OwnerId, until: Instant) {
        let Some(booted) = self.nodes[owner_id.node].booted().filter(|_| self.is_alive(owner_id)) else {
            return;
        };
        let has_shut_down = booted.metadata.has_shut_down();
        if has_shut_down || self.now >= until {
            self.report.count(if has_shut_down { "left in good order" } else { "left in haste" });
            self.end_process(owner_id.node);
        } else {
            self.at(LOOKS_EVERY, Event::Leave(owner_id, until));
        }
    }

    /// SIGTERM: everything is flushed, and the directory gets the marker of a clean shutdown.
    pub(super) fn stop_cleanly(&mut self, index: usize) {
        let node = &mut self.nodes[index];
        let Some(booted) = node.booted() else { return };
        if !booted.metadata.is_serving() || node.paused_until > self.now {
            return;
        }
        self.end_process(index);
    }

    fn end_process(&mut self, index: usize) {
        let node = &mut self.nodes[index];
        let Some(booted) = node.booted() else { return };
        self.report.count("clean shutdown");
        self.trace.event(self.now.as_nanos(), "stop", || format!("n{}", index + 1));
        broker::close(&booted.shared, &booted.latest_view);
        let is_fenced = booted.shared.is_fenced();
        node.process = Process::None;
        self.trace_logs(index);
        // The process takes its jobs along, and with them the lock on its directory.
        self.queue.drop_node(index);
        let node = &mut self.nodes[index];
        // A failed flush keeps the directory closed until the machine reboots, which also drops cached pages that the disk has lost.
        if node.has_crashed() || is_fenced {
            return self.crash(index);
        }
        node.crashed = false;
        if !node.disk_faulted {
            // A start on a full disk fails with an error, and is repeated later.
            node.disk.clear_faults();
        }
        for _ in 0..self.rng.below(self.swarm.flips) {
            self.rot(index, SparedFiles::Nothing);
        }
        self.nodes[index].start_pending = true;
        self.start_again(index);
    }
}
