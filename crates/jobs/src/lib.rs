//! What the command line, the node and the program `ottla-sql` share: the messages of a worker, and the requests about jobs.
//! It has no SQL.
#![forbid(unsafe_code)]

mod admin;
#[cfg(feature = "process")]
pub mod process;
pub mod protocol;
mod status;

pub use admin::{Action, Job, Output, alter, delete, describe, describe_one, find_keys, outputs};
pub use status::{Position, Slot, State, Status};
pub use wire::alter_sql_job::AlterSqlJobRequest;

/// The name of a job's dead-letter topic.
#[must_use]
pub fn dead_letter_topic(job: &str) -> String {
    format!("dlq.sql.{job}")
}
