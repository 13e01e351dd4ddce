//! Work on the files of partitions, as jobs: opening, discarding, retention, and directories that nothing uses.
//!
//! No owner opens, lists, reads or deletes a file itself. The metadata owner decides which partitions are to be here; what
//! that means for the disk runs on a job thread, and its end is an input of that owner.

mod discard;
mod leftovers;
mod open;
mod retention;

pub(crate) use discard::{Discard, Discarded};
pub(crate) use leftovers::{FindLeftovers, Leftovers};
pub(crate) use open::Wanted;
pub(crate) use open::{OpenPartitions, OpenedPartitions};
pub(crate) use retention::{ApplyRetention, Retained};
