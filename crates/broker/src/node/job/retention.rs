//! Applies retention to all partitions of the node, one after the other.

use crate::node::effects::{Level, LogLine};
use crate::node::view::Replicas;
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
        let mut retained = Retained::default();
        for replica in self.replicas.values() {
            match replica.apply_retention(self.now) {
                Ok(true) => retained.moved.push(replica.clone()),
                Ok(false) => {}
                Err(error) => {
                    let text = format!("Retention of {}-{} failed: {error}", replica.name, replica.index);
                    retained.lines.push(LogLine { level: Level::Error, text });
                }
            }
        }
        retained
    }
}
