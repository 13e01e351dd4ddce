//! The decisions of the health model (`docs/internals/design/cluster.md`): which nodes
//! are degraded, and what that means for a partition. Nodes exchange their measurements and findings as [`Report`]s.

mod demotions;
mod diagnosis;
mod finding;
mod report;
mod symptoms;
#[cfg(test)]
mod tests;
mod vitals;

pub use demotions::{Demotions, ISR_MIN};
pub use diagnosis::Diagnosis;
pub use finding::{Check, Finding, NodeFinding};
pub use report::{ProbeSize, Report};
pub use symptoms::Nodes;
pub use vitals::{CLOCK_OFFSET_MAX, PAUSES_MIN, SLOW_FLUSH, STALLED_FLUSH, Vitals};
