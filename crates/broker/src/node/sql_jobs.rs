//! What the broker and the server exchange about the SQL jobs that run on this node: their status, and lookups by key.

use crate::node::request::{EncodedFrame, Malformed, RawRequest, Token};
use cluster::config::SqlJob;
use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};
use wire::ErrorCode;
use wire::find_sql_keys::{FindSqlKeysResponse, FoundSqlRecord};

type Indexes = Box<dyn Fn(KeyLookup) + Send + Sync>;

/// The latest status of each job, as JSON. The server writes it, and the broker passes it on.
#[derive(Default)]
pub struct JobStatuses {
    statuses: Mutex<BTreeMap<String, String>>,
    indexes: OnceLock<Indexes>,
}

/// A FindSqlKeys request that its caller may make.
#[derive(Debug)]
pub struct KeyLookup {
    /// It runs on this node.
    pub job: SqlJob,
    /// The keys to find in the topic that it writes.
    pub keys: Vec<String>,
    pub(crate) raw: RawRequest,
    pub(crate) encode: fn(&RawRequest, FindSqlKeysResponse) -> Result<bytes::Bytes, Malformed>,
}

impl KeyLookup {
    /// The response with partitions and offsets, or with the reason why there is no index.
    pub(crate) fn response(
        self,
        found: Result<Vec<(i32, i64)>, String>,
    ) -> (Token, Result<EncodedFrame, Malformed>) {
        let record = |(partition, offset)| FoundSqlRecord { partition, offset, ..Default::default() };
        let (code, error_message, records) = match found {
            Ok(found) => (ErrorCode::None, None, found.into_iter().map(record).collect()),
            Err(cause) => (ErrorCode::OffsetNotAvailable, Some(cause.into()), Vec::new()),
        };
        let response =
            FindSqlKeysResponse { error_code: code.code(), error_message, records, ..Default::default() };
        (self.raw.token, (self.encode)(&self.raw, response).map(EncodedFrame::bytes))
    }
}

impl std::fmt::Debug for JobStatuses {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.statuses.fmt(f)
    }
}

impl JobStatuses {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, String>> {
        self.statuses.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Sets what gets the lookups, once. It must not block.
    pub fn serve_lookups(&self, indexes: impl Fn(KeyLookup) + Send + Sync + 'static) {
        self.indexes.get_or_init(|| Box::new(indexes));
    }

    pub(crate) fn indexes(&self) -> Option<&Indexes> {
        self.indexes.get()
    }

    /// Sets the status of a job.
    pub fn set(&self, job: &str, status: String) {
        self.lock().insert(job.to_owned(), status);
    }

    /// Forgets a job that does not run here any more.
    pub fn remove(&self, job: &str) {
        self.lock().remove(job);
    }

    /// The status of a job.
    #[must_use]
    pub fn get(&self, job: &str) -> Option<String> {
        self.lock().get(job).cloned()
    }

    /// Those of all jobs.
    #[must_use]
    pub fn snapshot(&self) -> BTreeMap<String, String> {
        self.lock().clone()
    }
}
