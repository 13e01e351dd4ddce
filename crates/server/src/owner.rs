//! Runs the owners without client connections: one thread each, one input at a time.

use crate::clock::Clock;
use crate::links::OwnLinks;
use crate::router::{End, Router};
use base::{Instant, Now};
use broker::loggers::{GROUPS, METADATA, NETWORK, REPLICATION, SCHEMAS, TRANSACTIONS};
use broker::{
    Effects, Gateway, Groups, Input, Level, LogLine, Metadata, Owner, Replication, Schemas, Transactions,
};
use std::collections::VecDeque;
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::Duration;

/// An owner that has a thread of its own.
pub(crate) trait OwnerLoop {
    const OWNER: Owner;
    fn start(&mut self, now: Now, fx: &mut Effects);
    fn handle(&mut self, now: Now, input: Input, fx: &mut Effects);
    /// True once the node serves clients.
    fn is_serving(&self) -> bool {
        false
    }
    /// True once a controlled shutdown is complete.
    fn has_shut_down(&self) -> bool {
        false
    }
}

impl OwnerLoop for Metadata {
    const OWNER: Owner = Owner::Metadata;
    fn start(&mut self, now: Now, fx: &mut Effects) {
        Self::start(self, now, fx);
    }
    fn handle(&mut self, now: Now, input: Input, fx: &mut Effects) {
        Self::handle(self, now, input, fx);
    }
    fn is_serving(&self) -> bool {
        Self::is_serving(self)
    }
    fn has_shut_down(&self) -> bool {
        Self::has_shut_down(self)
    }
}

impl OwnerLoop for Groups {
    const OWNER: Owner = Owner::Groups;
    fn start(&mut self, _now: Now, _fx: &mut Effects) {}
    fn handle(&mut self, now: Now, input: Input, fx: &mut Effects) {
        Self::handle(self, now, input, fx);
    }
}

impl OwnerLoop for Replication {
    const OWNER: Owner = Owner::Replication;
    fn start(&mut self, _now: Now, _fx: &mut Effects) {}
    fn handle(&mut self, now: Now, input: Input, fx: &mut Effects) {
        Self::handle(self, now, input, fx);
    }
}

impl OwnerLoop for Transactions {
    const OWNER: Owner = Owner::Transactions;
    fn start(&mut self, _now: Now, _fx: &mut Effects) {}
    fn handle(&mut self, now: Now, input: Input, fx: &mut Effects) {
        Self::handle(self, now, input, fx);
    }
}

impl OwnerLoop for Gateway {
    const OWNER: Owner = Owner::Gateway;
    fn start(&mut self, _now: Now, _fx: &mut Effects) {}
    fn handle(&mut self, now: Now, input: Input, fx: &mut Effects) {
        Self::handle(self, now, input, fx);
    }
}

impl OwnerLoop for Schemas {
    const OWNER: Owner = Owner::Schemas;
    fn start(&mut self, _now: Now, _fx: &mut Effects) {}
    fn handle(&mut self, now: Now, input: Input, fx: &mut Effects) {
        Self::handle(self, now, input, fx);
    }
}

/// Runs an owner until its mailbox closes.
pub(crate) fn run<D: OwnerLoop>(owner: D, mailbox: &Receiver<Input>, clock: Clock, router: &Router) {
    let mut shell = Shell { owner, clock, router, links: OwnLinks::default(), wake_at: None };
    let mut effects = Effects::default();
    shell.owner.start(clock.now(), &mut effects);
    shell.carry_out(effects);
    let (mut announced, mut left) = (false, false);
    loop {
        if !announced && shell.owner.is_serving() {
            announced = true;
            // The receiver is closed only when the process is ending already.
            let _ending = router.end.send(End::Serving);
        }
        if !left && shell.owner.has_shut_down() {
            left = true;
            let _ending = router.end.send(End::Left);
        }
        let Some(input) = next_input(mailbox, shell.wake_at, clock) else { return };
        shell.input(input);
        if shell.wake_at.is_some_and(|at| at <= clock.now().mono) {
            shell.wake_at = None;
            shell.input(Input::Tick);
        }
    }
}

fn next_input(mailbox: &Receiver<Input>, wake_at: Option<Instant>, clock: Clock) -> Option<Input> {
    let Some(at) = wake_at else { return mailbox.recv().ok() };
    match mailbox.recv_timeout(clock.until(at).max(Duration::from_micros(1))) {
        Ok(input) => Some(input),
        Err(RecvTimeoutError::Timeout) => Some(Input::Tick),
        Err(RecvTimeoutError::Disconnected) => None,
    }
}

/// An owner with the state of its thread.
struct Shell<'a, D> {
    owner: D,
    clock: Clock,
    router: &'a Router,
    links: OwnLinks,
    /// When the owner needs a tick.
    wake_at: Option<Instant>,
}

impl<D: OwnerLoop> Shell<'_, D> {
    fn input(&mut self, input: Input) {
        if !self.links.admit(&input) {
            return;
        }
        let mut effects = Effects::default();
        self.owner.handle(self.clock.now(), input, &mut effects);
        self.carry_out(effects);
    }

    /// Carries out effects. Messages of the owner to itself are handled at once.
    fn carry_out(&mut self, effects: Effects) {
        let mut queue = VecDeque::from([effects]);
        while let Some(mut effects) = queue.pop_front() {
            self.links.note(&effects);
            self.router.links(D::OWNER, &mut effects);
            self.wake_at = self.wake_at.into_iter().chain(effects.wake_at).min();
            for (owner, mail) in effects.mail {
                if owner == D::OWNER {
                    let mut more = Effects::default();
                    self.owner.handle(self.clock.now(), Input::Mail(mail), &mut more);
                    queue.push_back(more);
                } else {
                    self.router.mail(owner, mail);
                }
            }
            for job in effects.jobs {
                self.router.job(D::OWNER, job);
            }
            log(D::OWNER, &effects.log);
            if let Some(reason) = effects.fatal {
                self.router.fatal(reason);
            }
        }
    }
}

/// Writes an owner's lines to the log, under its logger.
pub(crate) fn log(owner: Owner, lines: &[LogLine]) {
    /// A logger's name is fixed where a line is written.
    macro_rules! write {
        ($logger:expr, $level:expr, $text:expr) => {
            match $level {
                Level::Error => tracing::error!(target: $logger, "{}", $text),
                Level::Warn => tracing::warn!(target: $logger, "{}", $text),
                Level::Info => tracing::info!(target: $logger, "{}", $text),
            }
        };
    }
    for LogLine { level, text } in lines {
        match owner {
            Owner::Reactor(_) => write!(NETWORK, level, text),
            Owner::Metadata => write!(METADATA, level, text),
            Owner::Groups => write!(GROUPS, level, text),
            Owner::Replication => write!(REPLICATION, level, text),
            Owner::Transactions => write!(TRANSACTIONS, level, text),
            Owner::Schemas => write!(SCHEMAS, level, text),
            Owner::Gateway => write!(NETWORK, level, text),
        }
    }
}
