//! The decisions of the health model (`docs/internals/design/cluster.md`): which nodes
//! are degraded, and what that means for a partition.

mod demotions;
mod diagnosis;
mod symptoms;
#[cfg(test)]
mod tests;
mod vitals;

pub use demotions::{Demotions, ISR_MIN};
pub use diagnosis::Diagnosis;
pub use symptoms::Nodes;
pub use vitals::{CLOCK_OFFSET_MAX, PAUSES_MIN, SLOW_FLUSH, STALLED_FLUSH, Vitals};
