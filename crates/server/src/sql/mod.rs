//! The SQL workers of a node: a process for each job whose state topic it leads, and for each script that arrives by HTTP.

mod first_commit;
mod indexes;
mod job;
mod release;
mod script;
mod socket;
mod supervisor;
mod upstream;
mod worker;

pub(crate) use script::{Scripts, run_script};
pub use supervisor::STORES;
pub(crate) use supervisor::start;
pub(crate) use worker::{Node, Registry};
