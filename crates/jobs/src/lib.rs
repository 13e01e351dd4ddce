//! What the command line, the node and the program `ottla-sql` share: the messages of a worker, and the requests about jobs.
//! It has no SQL.
#![forbid(unsafe_code)]

mod admin;
mod command;
pub mod commit;
#[cfg(feature = "process")]
pub mod process;
pub mod protocol;
pub mod state_gap;
mod status;
mod undeleted;
mod upstream;

pub use admin::{
    Action, Job, Output, alter, captured_outputs, delete, describe, describe_one, find_keys, outputs,
    outputs_of,
};
pub use command::{Command, Operation, Receipt};
pub use status::{Blocked, Position, Slot, State, Status, Warning, WarningKind};
pub use undeleted::restored_end;
pub use upstream::{Frontier, Upstream, Writer};
pub use wire::alter_sql_job::AlterSqlJobRequest;

/// The `ottla.version` from which definitions and job state have format 3. Below it, a job can fail over to release 0.2.0.
pub const REVISION_LEVEL: i16 = 17;

/// How long a job keeps a rejected row for a redrive.
pub const REJECTED_MILLIS: i64 = 7 * 86_400_000;

/// The name of a job's dead-letter topic.
#[must_use]
pub fn dead_letter_topic(job: &str) -> String {
    format!("dlq.sql.{job}")
}

/// The generation in a job's definition. Each rebuild raises it.
#[must_use]
pub fn generation(definition: &str) -> u64 {
    let definition: serde_json::Value = serde_json::from_str(definition).unwrap_or_default();
    definition["generation"].as_u64().unwrap_or_default()
}
