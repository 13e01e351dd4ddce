//! Whole nodes on one thread, from one seed: encoded frames in and out, a simulated disk that loses what was
//! not flushed, crashes at any point and inside any call, and oracles that look at everything.
//!
//! It links the node as it is (`broker` and below) and never the server or its runtime.
#![forbid(unsafe_code)]

mod clients;
mod earlier;
mod history;
#[cfg(test)]
mod jobs;
mod logs;
mod node;
mod report;
pub mod scale;
mod scenario;
pub mod script;
mod trace;
mod world;

pub use report::{CLUSTER_MARKS, Ends, FAULTS, MARKS, NOT_DEMANDED, OUTAGES, Report};
pub use scenario::omissions::Omissions;
pub use scenario::options::Options;
pub use world::{
    Cluster, ConnectError, LastingFault, Outcome, Process, nodes_of, run, run_disaster, run_lasting,
};
