//! A step of moving a replica to another log directory.

use crate::directories::Directories;
use base::Now;
use replica::{MoveError, MoveStep, Replica};
use seglog::LogCopy;
use seglog::disk::{DiskError, DiskErrorKind, Operation};
use std::sync::Arc;

/// A move that is under way.
#[derive(Debug)]
pub struct Relocation {
    pub(crate) replica: Arc<Replica>,
    pub(crate) copy: LogCopy,
}

/// The result of a step.
#[derive(Debug)]
pub struct Relocated {
    pub(crate) relocation: Relocation,
    pub(crate) outcome: Result<MoveStep, MoveError>,
    pub(crate) effects: replica::Effects,
}

impl Relocation {
    /// Copies about so many bytes. Waits for the devices.
    pub(crate) fn step(mut self, directories: &Directories, limits: (u64, Now)) -> Relocated {
        let (replica, target, mut effects) =
            (&self.replica, self.copy.target().clone(), replica::Effects::default());
        let commit = || directories.commit_move((replica.topic, replica.index), &target);
        let outcome = if target.is_short_after(replica.size_bytes().saturating_sub(self.copy.progress().0)) {
            let path = directories.describe(&target).1.into();
            Err(DiskError { kind: DiskErrorKind::NoSpace, operation: Operation::Write, path }.into())
        } else {
            // So that the next start knows of the requested moves.
            let saved = directories.save_catalog().map_err(MoveError::from);
            saved.and_then(|()| replica.move_step(&mut self.copy, limits, commit, &mut effects))
        };
        Relocated { relocation: self, outcome, effects }
    }
}
