//! Applies retention to all partitions of the node, one after the other.

use crate::node::view::Replicas;
use crate::owner::effects::{Level, LogLine};
use base::Now;
use replica::Replica;
use std::sync::Arc;

/// A pass over the partitions.
#[derive(Debug)]
pub struct ApplyRetention {
    pub(crate) replicas: Replicas,
    pub(crate) now: Now,
}

/// The result of [`ApplyRetention`].
#[derive(Debug, Default)]
pub struct Retained {
    /// Partitions whose log start offset has advanced.
    pub(crate) moved: Vec<Arc<Replica>>,
    pub(crate) lines: Vec<LogLine>,
}

impl ApplyRetention {
    pub(crate) fn run(&self) -> Retained {
        let (mut retained, mut dirs) = (Retained::default(), Vec::new());
        for replica in self.replicas.values() {
            let dir = replica.dir();
            if !dirs.iter().any(|known| Arc::ptr_eq(known, &dir)) {
                dirs.push(dir);
            }
            match replica.apply_retention(self.now) {
                Ok(true) => retained.moved.push(replica.clone()),
                Ok(false) => {}
                Err(error) => {
                    let text = format!("Retention of {}-{} failed: {error}", replica.name, replica.index);
                    retained.lines.push(LogLine { level: Level::Error, text });
                }
            }
        }
        // On a full disk, the next pass tries again.
        for error in dirs.iter().filter_map(|dir| dir.save_arrivals().err()).filter(|it| !it.is_retriable()) {
            let text = format!("The arrival times of records cannot be stored: {error}");
            retained.lines.push(LogLine { level: Level::Error, text });
        }
        retained
    }
}
