//! `cargo xtask test`: what `cargo test` leaves out, in lanes that also run alone, and a table of how long each took.
//!
//! Each lane is a module. `runner` lists and schedules them, and `harness` has the nodes, clients and tools that they share.

pub(crate) mod clients;
mod console;
mod differential;
pub(crate) mod harness;
pub(crate) mod install;
pub(crate) mod manual;
mod mirrors;
pub(crate) mod process;
mod runner;
mod script;
pub(crate) mod sim;
mod soak;
mod sql;
mod starved;
mod streams;
mod unit;
mod uses;

pub(crate) use runner::{lane, lane_here, main};

/// How much a run does of what can be done for any length of time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Extent {
    Ordinary,
    Long,
}

impl Extent {
    /// The count for this run.
    const fn choose(self, ordinary: usize, long: usize) -> usize {
        match self {
            Self::Ordinary => ordinary,
            Self::Long => long,
        }
    }
}
