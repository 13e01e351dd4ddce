//! The status of the SQL jobs that run on this node.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

/// The latest status of each job, as JSON. The server writes it, and the broker only passes it on.
#[derive(Debug, Default)]
pub struct JobStatuses(Mutex<BTreeMap<String, String>>);

impl JobStatuses {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, String>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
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
