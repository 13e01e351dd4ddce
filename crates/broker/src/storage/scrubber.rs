//! Paces the scrubber: one step at a time, at the configured rate, and one pass per interval. Between its passes, inventories look
//! for missing segments.

use super::Storage;
use crate::job::{Inventoried, Pass, Scrub, Scrubbed, Upkeep};
use crate::monitoring::health::{Check, Finding};
use crate::node::view::Replicas;
use crate::owner::effects::{Effects, Level};
use base::{Instant, Now, Span, planted};
use replica::Replica;
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// How long after the start of the node the scrubber begins, unless its interval is shorter.
const AFTER_START: Span = Span::from_secs(60);
const SAVE_EVERY: Span = Span::from_secs(60);
const INVENTORY_PAUSE_MIN: Span = Span::from_secs(5);
const STEP_BYTES_MAX: u64 = 4 << 20;

#[derive(Debug)]
pub(super) struct Scrubber {
    state: State,
    /// When the last step began, or the node.
    stepped_at: Instant,
    /// The bytes of that step.
    cost: u64,
    saved_at: Instant,
    /// When the next full inventory is due; `None` while it runs.
    next_inventory: Option<Instant>,
    /// Replicas that could not be read, and when they get an inventory of their own.
    suspects: Option<(Instant, Replicas)>,
    is_taking_inventory: bool,
    /// When the first inventory becomes a finding; `None` once it has ended.
    overdue_at: Option<Instant>,
}

#[derive(Debug)]
enum State {
    /// The progress of the last process has not been read.
    Starting,
    /// A job runs.
    Busy,
    /// Between steps; `None` before the first pass.
    Idle(Option<Pass>),
}

impl Scrubber {
    pub(super) fn new(now: Now) -> Self {
        Self {
            state: State::Starting,
            stepped_at: now.mono,
            cost: 0,
            saved_at: now.mono,
            next_inventory: Some(now.mono),
            suspects: None,
            is_taking_inventory: false,
            overdue_at: Some(now.mono + INVENTORY_PAUSE_MIN),
        }
    }

    pub(super) fn suspect(&mut self, replica: Arc<Replica>, now: Now) {
        let (_, suspects) =
            self.suspects.get_or_insert_with(|| (now.mono + INVENTORY_PAUSE_MIN, Replicas::default()));
        suspects.insert_mut((replica.topic, replica.index), replica);
    }
}

impl Storage {
    pub(super) fn scrub_when_due(&mut self, now: Now, fx: &mut Effects) {
        let (rate, interval) =
            (self.local.settings.upkeep.scrub_rate, self.local.settings.upkeep.scrub_interval);
        let scrubber = &mut self.scrubber;
        if rate == 0 {
            return;
        }
        let paced = scrubber.stepped_at + Span::from_micros(scrubber.cost.saturating_mul(1_000_000) / rate);
        let due = match &scrubber.state {
            State::Busy => return,
            State::Starting => scrubber.stepped_at + AFTER_START.min(interval),
            // A start in the future means that the clock was set back.
            State::Idle(Some(pass)) if pass.is_complete() && pass.began <= now.wall => {
                paced.max(now.mono + pass.began.plus(interval).since(now.wall))
            }
            State::Idle(_) => paced,
        };
        if now.mono < due {
            return fx.wake(due);
        }
        let State::Idle(pass) = std::mem::replace(&mut scrubber.state, State::Busy) else {
            return fx.jobs.push(Upkeep::ResumeScrub.into());
        };
        let saves = now.mono.since(scrubber.saved_at) >= SAVE_EVERY;
        if saves {
            scrubber.saved_at = now.mono;
        }
        scrubber.stepped_at = now.mono;
        let pass = pass.filter(|pass| !pass.is_complete()).unwrap_or_else(|| Pass::new(now.wall));
        let (replicas, bytes) = (self.view.replicas.clone(), (rate / 2).clamp(1, STEP_BYTES_MAX));
        fx.jobs.push(Upkeep::Scrub(Scrub { replicas, pass, bytes, saves }).into());
    }

    /// The scrubber has a pass to go on with.
    pub(super) fn scrub_paused(&mut self, pass: Option<Pass>) {
        if let Some(pass) = pass.as_ref().filter(|pass| pass.is_complete()) {
            self.shared.counters.scrubbed_since.store(pass.began.0.unsigned_abs(), Ordering::Relaxed);
        }
        self.scrubber.state = State::Idle(pass);
    }

    pub(super) fn scrubbed(&mut self, scrubbed: Scrubbed, now: Now, fx: &mut Effects) {
        let Scrubbed { pass, bytes, cost, damaged, whole, unindexed, lines } = scrubbed;
        fx.log.extend(lines);
        self.shared.counters.scrubbed_bytes.fetch_add(bytes, Ordering::Relaxed);
        self.scrubber.cost = cost;
        self.scrub_paused(Some(pass));
        damaged.iter().for_each(|replica| self.found_damaged(replica, now, fx));
        whole.iter().for_each(|replica| self.found_whole(replica, fx));
        fx.with_replica(|fx| {
            unindexed.iter().for_each(|replica| self.shared.data_dir.maintain(replica, now, fx))
        });
    }

    /// When the node begins to serve, and then every `log.retention.check.interval.ms`.
    pub(super) fn take_inventory_when_due(&mut self, now: Now, fx: &mut Effects) {
        let scrubber = &mut self.scrubber;
        if !scrubber.is_taking_inventory {
            scrubber.overdue_at = scrubber.overdue_at.map(|_| now.mono + INVENTORY_PAUSE_MIN);
        }
        match scrubber.overdue_at {
            Some(at) if now.mono < at => fx.wake(at),
            Some(_) => {
                let finding = Finding::warning(
                    "Its check for missing segments after the start has not finished",
                    "Wait, and run `ottla doctor` again",
                );
                self.shared.health.set_part(Check::Damage, "inventory", [finding]);
            }
            None => {}
        }
        if scrubber.is_taking_inventory || planted!(B33) {
            return;
        }
        let all = scrubber.next_inventory.take_if(|at| *at <= now.mono).map(|_| self.view.replicas.clone());
        if let Some(replicas) = all.or_else(|| Some(scrubber.suspects.take_if(|(at, _)| *at <= now.mono)?.1))
        {
            scrubber.is_taking_inventory = true;
            return fx.jobs.push(Upkeep::Inventory(replicas).into());
        }
        scrubber
            .next_inventory
            .iter()
            .chain(scrubber.suspects.iter().map(|(at, _)| at))
            .for_each(|at| fx.wake(*at));
    }

    pub(super) fn inventoried(&mut self, done: Inventoried, now: Now, fx: &mut Effects) {
        (self.scrubber.is_taking_inventory, self.scrubber.overdue_at) = (false, None);
        self.shared.health.set_part(Check::Damage, "inventory", []);
        self.scrubber
            .next_inventory
            .get_or_insert(now.mono + self.node.config.log.retention_check_interval.max(INVENTORY_PAUSE_MIN));
        fx.log.extend(done.lines);
        for (replica, what) in done.damaged {
            if !self.damage.partitions().contains(&(replica.topic, replica.index)) {
                fx.log(Level::Error, what);
            }
            self.found_damaged(&replica, now, fx);
        }
    }

    fn found_damaged(&mut self, replica: &Arc<Replica>, now: Now, fx: &mut Effects) {
        self.damaged(replica, fx);
        if replica.has_unlinked() {
            fx.with_replica(|fx| self.shared.data_dir.maintain(replica, now, fx));
        }
    }
}
