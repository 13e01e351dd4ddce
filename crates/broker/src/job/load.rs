//! Reads the shard of a coordinator back from its partition.

use base::{EndOffset, PartitionIndex};
use core::any::Any;
use replica::Replica;
use replica::scan::ScanError;
use std::sync::Arc;

/// A shard to load. The job does not depend on the type of the coordinator.
#[derive(Debug)]
pub struct Load {
    pub(crate) replica: Arc<Replica>,
    /// The partition of the coordinator's topic.
    pub(crate) shard: PartitionIndex,
    /// Distinguishes this load from earlier ones of the shard.
    pub(crate) number: u64,
    pub(crate) read: fn(&Replica) -> Result<Loaded, ScanError>,
}

/// The state that a log describes.
#[derive(Debug)]
pub struct Loaded {
    /// The `Hard` of the machine.
    pub(crate) state: Box<dyn Any + Send>,
    /// The end of what was read.
    pub(crate) end: EndOffset,
}

impl Load {
    /// Reads the whole partition. Waits for the device.
    pub(super) fn run(&self) -> Result<Loaded, ScanError> {
        (self.read)(&self.replica)
    }
}
