//! The progress of the jobs and mirrors that write a job's inputs.

use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// How complete a job's committed output is. Times are milliseconds since 1970.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Frontier {
    /// By output column, or `$rowtime`: only a late record can still give a row with an earlier time.
    pub watermarks: BTreeMap<String, i64>,
    /// All input that existed at this wall-clock time is processed, also by the jobs before it.
    pub complete_ms: Option<i64>,
    /// The same, and no partition's event time is behind what the others had reached then.
    pub aligned_ms: Option<i64>,
    /// Whether an open transaction keeps it, or a job before it, from reading on.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub awaits_transaction: bool,
}

/// A job that writes an input.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Writer {
    /// Its name.
    pub job: String,
    /// The input.
    pub topic: String,
    /// Whether it is running or finished.
    pub is_up: bool,
    /// Empty if its status is unknown.
    pub frontier: Frontier,
}

/// A node's response to the status of a job.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Upstream {
    /// The inputs that a job or a mirror is behind in writing.
    pub behind: BTreeSet<String>,
    /// The jobs that write inputs.
    pub writers: Vec<Writer>,
}

impl Frontier {
    /// That of a job that has processed all input up to a time.
    #[must_use]
    pub const fn at(millis: i64) -> Self {
        Self {
            watermarks: BTreeMap::new(),
            complete_ms: Some(millis),
            aligned_ms: Some(millis),
            awaits_transaction: false,
        }
    }
}
