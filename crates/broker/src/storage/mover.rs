//! Moves replicas between log directories: one at a time, in steps, at the configured rate.

use super::{FULL_RETRY, Storage};
use crate::job::{Relocated, Relocation, Upkeep};
use crate::owner::effects::{Effects, Level};
use base::{Instant, Now, Span};
use replica::{MoveError, MoveStep};
use seglog::OpenLogError;
use std::sync::Arc;

const STEP_BYTES_MAX: u64 = 16 << 20;

#[derive(Debug, Default)]
pub(super) struct Mover {
    /// The move that waits for its next step.
    paused: Option<Relocation>,
    is_running: bool,
    /// When the last step began, and its bytes.
    last: (Instant, u64),
}

impl Mover {
    pub(super) const fn is_idle(&self) -> bool {
        !self.is_running && self.paused.is_none()
    }
}

impl Storage {
    pub(super) fn move_when_due(&mut self, now: Now, fx: &mut Effects) {
        if let Some(relocation) = self.mover.paused.take() {
            self.mover.paused = self.unless_cancelled(relocation, fx);
        }
        // The copy of an earlier attempt has the same name.
        if self.mover.is_idle() && self.local.has_swept && self.local.removals == 0 {
            (self.mover.paused, self.mover.last) = (self.begin_move(fx), Default::default());
        }
        let (rate, (began, bytes)) = (self.local.settings.upkeep.move_rate, self.mover.last);
        if self.mover.paused.is_none() || rate == 0 {
            return;
        }
        let due = began
            + if bytes == 0 { FULL_RETRY } else { Span::from_micros(bytes.saturating_mul(1_000_000) / rate) };
        match self.mover.paused.take_if(|_| now.mono >= due) {
            Some(relocation) => {
                (self.mover.is_running, self.mover.last) = (true, (now.mono, 0));
                fx.jobs.push(Upkeep::Relocate(relocation, (rate / 2).clamp(1, STEP_BYTES_MAX), now).into());
            }
            None => fx.wake(due),
        }
    }

    fn begin_move(&self, fx: &mut Effects) -> Option<Relocation> {
        let directories = &self.shared.directories;
        directories.targets().into_iter().find_map(|(key, target)| {
            let replica = self.view.replicas.get(&key)?.clone();
            let Some(target) =
                directories.by_id(target).filter(|target| !Arc::ptr_eq(target, &replica.dir()))
            else {
                directories.set_target(key, None);
                return None;
            };
            fx.log(
                Level::Info,
                format!(
                    "Replica {}-{} moves to {}",
                    replica.name,
                    replica.index,
                    directories.describe(target).1
                ),
            );
            Some(Relocation { copy: replica.begin_move(target.clone()), replica })
        })
    }

    fn unless_cancelled(&mut self, relocation: Relocation, fx: &mut Effects) -> Option<Relocation> {
        let (Relocation { replica, copy }, directories) = (&relocation, &self.shared.directories);
        let target = directories.target((replica.topic, replica.index)).and_then(|id| directories.by_id(id));
        if self.is_open(replica) && target.is_some_and(|target| Arc::ptr_eq(target, copy.target())) {
            return Some(relocation);
        }
        fx.log(Level::Info, format!("The move of {}-{} is cancelled", replica.name, replica.index));
        self.give_up(&relocation, fx);
        None
    }

    fn give_up(&mut self, Relocation { replica, copy }: &Relocation, fx: &mut Effects) {
        replica.cancel_move();
        self.shared.directories.note_copied(None);
        self.remove_files([copy.removal()], fx);
    }

    pub(super) fn relocated(
        &mut self,
        Relocated { relocation, outcome, effects }: Relocated,
        now: Now,
        fx: &mut Effects,
    ) {
        self.mover.is_running = false;
        fx.add_of_replica(effects);
        let (Relocation { replica, copy }, shared) = (&relocation, self.shared.clone());
        let (key, name) = ((replica.topic, replica.index), format!("{}-{}", replica.name, replica.index));
        let (target, path) = shared.directories.describe(copy.target());
        match outcome {
            Ok(MoveStep::Copied(bytes)) => {
                let (size, reached) = copy.progress();
                shared.directories.note_copied(Some((key, size, reached)));
                (self.mover.last.1, self.mover.paused) = (bytes, Some(relocation));
            }
            Ok(MoveStep::Moved(removal)) => {
                fx.log(Level::Info, format!("Replica {name} has moved to {path}"));
                shared.directories.note_copied(None);
                fx.with_replica(|fx| shared.data_dir.maintain(replica, now, fx));
                self.remove_files(removal, fx);
                self.close_offline_replicas(fx);
            }
            Err(MoveError::Failed(OpenLogError::Disk(error))) if error.lacks_resource() => {
                self.mover.paused = Some(relocation)
            }
            Err(error) => {
                if let MoveError::Failed(error) = error {
                    fx.log(
                        Level::Error,
                        format!("Replica {name} cannot move to {path}, and stays where it is: {error}"),
                    );
                }
                if shared.directories.target(key) == Some(target) {
                    shared.directories.set_target(key, None);
                }
                self.give_up(&relocation, fx);
            }
        }
    }
}
