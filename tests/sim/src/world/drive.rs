//! Runs the owners of the nodes: passes inputs to them and carries out their effects.

use super::network::Piece;
use super::queue::{Event, OwnerId, describe_input};
use super::{Span, World};
use base::Instant;
use broker::{ConnId, Effects, Input, Job, Mail, Owner};

/// How often in a row an owner may ask to run again at once.
const HURRIES_MAX: u32 = 1_000;

impl World {
    pub(super) fn owner_id(&self, node: usize, owner: Owner) -> OwnerId {
        OwnerId { node, incarnation: self.nodes[node].incarnation, owner }
    }

    /// True while the process runs that the seat is in.
    pub(super) fn is_alive(&self, owner_id: OwnerId) -> bool {
        let node = &self.nodes[owner_id.node];
        node.incarnation == owner_id.incarnation && node.is_listening()
    }

    pub(super) fn is_paused(&self, owner_id: OwnerId) -> bool {
        self.nodes[owner_id.node].paused_until > self.now
    }

    /// How long a job waits or takes.
    fn job_micros(&mut self, node: usize, high: u64) -> Span {
        let delay = self.some_micros(10, high);
        if self.now < self.nodes[node].slow_until { delay * self.schedule.between(5, 60) } else { delay }
    }

    /// The storage owner is sometimes busy, so that it lags behind the metadata owner.
    fn storage_delay(&mut self, node: usize, least: Span) -> Span {
        let busy = if self.schedule.chance(1, 8) { self.job_micros(node, 3_000) } else { least };
        let due = &mut self.nodes[node].storage_busy_until;
        *due = (*due).max(self.now + busy.max(least));
        due.since(self.now)
    }

    /// Gives an input to an owner, now or when its process resumes.
    pub(super) fn give(&mut self, owner_id: OwnerId, input: Input) -> Result<(), String> {
        if self.is_paused(owner_id) {
            self.queue.push(self.nodes[owner_id.node].paused_until, Event::Input(owner_id, input));
            return Ok(());
        }
        self.input(owner_id, input)
    }

    pub(super) fn input(&mut self, owner_id: OwnerId, input: Input) -> Result<(), String> {
        if !self.is_alive(owner_id) || !self.knows(owner_id, &input) {
            return Ok(());
        }
        self.trace.event(self.now.as_nanos(), "input", || describe_input(owner_id, &input));
        if owner_id.owner == Owner::Groups {
            self.watch_group_coordinator(owner_id, &input);
        }
        self.maybe_arm_crash(owner_id.node, 12);
        let now = self.node_now(owner_id.node);
        let node = &mut self.nodes[owner_id.node];
        let was_serving = node.is_serving();
        let Some(effects) = node.handle(owner_id.owner, now, input) else { return Ok(()) };
        if node.has_crashed() {
            self.report.count("crash inside a call");
            self.crash(owner_id.node);
            return Ok(());
        }
        if self.is_cluster() && owner_id.owner == Owner::Metadata {
            self.check_node_metadata(owner_id.node)?;
        }
        self.carry_out(owner_id, effects)?;
        if self.is_alive(owner_id) && self.nodes[owner_id.node].has_founded() {
            return self.become_member(owner_id.node);
        }
        if !was_serving && self.nodes[owner_id.node].is_serving() && !self.is_cluster() {
            let names: Vec<u64> = self.clients.keys().copied().collect();
            for name in names {
                self.connect(name);
            }
        }
        Ok(())
    }

    pub(super) fn carry_out(&mut self, owner_id: OwnerId, effects: Effects) -> Result<(), String> {
        for line in &effects.log {
            let node = owner_id.node + 1;
            if let Some(dir) = named_stray(&line.text) {
                self.strays.insert((owner_id.node, dir.to_owned()));
            }
            self.trace.event(self.now.as_nanos(), "log", || format!("n{node} {line:?}"));
        }
        if let Some(reason) = effects.fatal {
            return self.fatal(owner_id.node, &reason);
        }
        for job in effects.jobs {
            let delay = self.job_micros(owner_id.node, 3_000) + self.nodes[owner_id.node].disk_delay;
            self.at(delay, Event::Run(owner_id, job));
        }
        effects.objects.into_iter().for_each(|request| self.send_to_store(owner_id, request));
        for (to, mail) in effects.mail {
            // Mail between two owners keeps its order.
            let delay = if to == owner_id.owner { Span::ZERO } else { Span::from_micros(5) };
            let delay = if to == Owner::Storage { self.storage_delay(owner_id.node, delay) } else { delay };
            self.deliver(OwnerId { owner: to, ..owner_id }, mail, delay);
        }
        for (conn, reply) in effects.responses {
            let sent = self.send_reply(conn, &reply);
            if self.nodes[owner_id.node].has_crashed() {
                self.report.count("crash inside a call");
                self.crash(owner_id.node);
                return Ok(());
            }
            sent?;
        }
        for conn in effects.close {
            self.node_closes(conn, &effects.log)?;
        }
        for dial in effects.dials {
            self.dial(owner_id, &dial)?;
        }
        for (link, bytes) in effects.sends {
            self.send_over_link(owner_id, link, &bytes)?;
        }
        for link in effects.close_links {
            self.hang_up_link(owner_id, link);
        }
        self.note_wake(owner_id, effects.wake_at);
        self.check_for_busy_loop(owner_id, effects.wake_at)
    }

    /// Fails if an owner asks to run again at once too often: it would use a whole core.
    fn check_for_busy_loop(&mut self, owner_id: OwnerId, wake_at: Option<Instant>) -> Result<(), String> {
        let is_at_once = wake_at.is_some_and(|at| at <= self.now);
        let hurries = self.nodes[owner_id.node].hurries.entry(owner_id.owner).or_default();
        *hurries = if is_at_once { *hurries + 1 } else { 0 };
        if *hurries < HURRIES_MAX {
            return Ok(());
        }
        Err(format!("the owner {:?} of node {} turns in circles", owner_id.owner, owner_id.node + 1))
    }

    fn node_closes(&mut self, conn: ConnId, log: &[broker::LogLine]) -> Result<(), String> {
        match self.client_of(conn) {
            // A single node either has the data or is down.
            Some(name) if !self.is_cluster() => {
                Err(format!("the node closed the connection of client {name}: {log:?}"))
            }
            Some(_) | None => {
                self.close(conn);
                Ok(())
            }
        }
    }

    /// One pending wake per owner is enough; an earlier one replaces it.
    fn note_wake(&mut self, owner_id: OwnerId, wake_at: Option<Instant>) {
        let Some(at) = wake_at else { return };
        let now = self.now;
        let wakes = &mut self.nodes[owner_id.node].wakes;
        let pending =
            wakes.get(&owner_id.owner).filter(|(of, old)| *of == owner_id.incarnation && *old > now);
        if pending.is_none_or(|(_, old)| at < *old) {
            let delay = at.since(now).max(Span::from_micros(1));
            wakes.insert(owner_id.owner, (owner_id.incarnation, now + delay));
            self.at(delay, Event::Wake(owner_id));
        }
    }

    /// Skips a wake-up that was replaced by an earlier one. A pause may have delayed it.
    pub(super) fn wake(&mut self, owner_id: OwnerId) -> Result<(), String> {
        let wakes = &mut self.nodes[owner_id.node].wakes;
        let is_due = |(of, at): &(u64, Instant)| *of == owner_id.incarnation && *at <= self.now;
        if !wakes.get(&owner_id.owner).is_some_and(is_due) {
            return Ok(());
        }
        wakes.remove(&owner_id.owner);
        self.input(owner_id, Input::Tick)
    }

    pub(super) fn deliver(&mut self, to: OwnerId, mail: Mail, delay: Span) {
        self.at(delay, Event::Input(to, Input::Mail(mail)));
    }

    /// A node that ends itself has lost its disk, or found damage: both only by a fault that was injected. Or its quorum was
    /// recovered without it.
    fn fatal(&mut self, node: usize, reason: &str) -> Result<(), String> {
        self.report.count("process ended itself");
        if self.nodes[node].is_outdated && reason.contains("--join") {
            self.nodes[node].is_held = true;
        } else if !self.nodes[node].has_reason(reason) {
            return Err(format!("node {} ended itself without a fault: {reason}", node + 1));
        }
        self.crash(node);
        Ok(())
    }

    pub(super) fn run_job(&mut self, owner_id: OwnerId, job: Job) -> Result<(), String> {
        if !self.is_alive(owner_id) {
            return Ok(());
        }
        if self.nodes[owner_id.node].is_disk_hung {
            self.at(Span::from_millis(250), Event::Run(owner_id, job));
            return Ok(());
        }
        self.maybe_arm_crash(owner_id.node, 12);
        if matches!(job, Job::Trim(_) | Job::Partition(replica::Job::Delete { .. })) {
            self.maybe_strike_deletion(owner_id.node);
        }
        let shortens = matches!(job, Job::Truncate { .. });
        let node = &self.nodes[owner_id.node];
        let Some(done) = node.run(job) else { return Ok(()) };
        if node.has_crashed() {
            self.report.count("crash inside a job");
            self.crash(owner_id.node);
            return Ok(());
        }
        // What is cut is back soon, unless something happens just then.
        if shortens {
            self.check_safety()?;
        }
        let delay = self.job_micros(owner_id.node, 5_000);
        self.at(delay, Event::Done(owner_id, done));
        Ok(())
    }

    /// With some probability, lets the disk fail from a coming operation on: a crash inside a call.
    fn maybe_arm_crash(&mut self, node: usize, operations: u64) {
        if self.may_strike() && self.rng.chance(1, self.swarm.calls_per_crash) {
            self.fail_within(node, operations);
        }
    }

    /// A deletion moves a beginning and then takes files away: a crash in between must harm neither.
    fn maybe_strike_deletion(&mut self, node: usize) {
        if self.may_strike() && self.rng.chance(self.swarm.struck_deletions, 100) {
            self.fail_within(node, 10);
        }
    }

    /// The disk fails from one of the next operations on.
    pub(super) fn fail_within(&mut self, node: usize, operations: u64) {
        let disk = &self.nodes[node].disk;
        disk.fail_from(Some(disk.operations() + self.rng.between(1, operations)));
    }

    /// A connection's reply that cannot be read to its end ends the connection.
    pub(super) fn break_off(&mut self, conn: ConnId) {
        match self.client_of(conn) {
            Some(name) => self.hang_up(name),
            None => self.send(conn, super::network::Direction::Out, Piece::End),
        }
    }
}

/// The directory that a log line of a node reports as unknown and kept.
fn named_stray(line: &str) -> Option<&str> {
    Some(line.strip_prefix("The directory data/")?.split_once(" belongs to no topic; it is left alone")?.0)
}
