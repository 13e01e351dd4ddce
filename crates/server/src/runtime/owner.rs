//! Runs the owners without client connections: one thread each, one input at a time.

use super::links::OwnLinks;
use super::router::Router;
use crate::process::clock::Clock;
use crate::process::lifecycle::End;
use base::Instant;
use broker::{Effects, Input, Owner, OwnerLoop};
use std::collections::VecDeque;
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::Duration;

/// Runs an owner until its mailbox closes.
pub(crate) fn run(
    (id, owner): (Owner, Box<dyn OwnerLoop>),
    mailbox: &Receiver<Input>,
    clock: Clock,
    router: &Router,
) {
    let mut shell = Shell { id, owner, clock, router, links: OwnLinks::default(), wake_at: None };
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
struct Shell<'a> {
    id: Owner,
    owner: Box<dyn OwnerLoop>,
    clock: Clock,
    router: &'a Router,
    links: OwnLinks,
    /// When the owner needs a tick.
    wake_at: Option<Instant>,
}

impl Shell<'_> {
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
            self.router.links(self.id, &mut effects);
            self.wake_at = self.wake_at.into_iter().chain(effects.wake_at).min();
            for (owner, mail) in std::mem::take(&mut effects.mail) {
                if owner == self.id {
                    let mut more = Effects::default();
                    self.owner.handle(self.clock.now(), Input::Mail(mail), &mut more);
                    queue.push_back(more);
                } else {
                    self.router.mail(owner, mail);
                }
            }
            self.router.pass_on(self.id, effects);
        }
    }
}
