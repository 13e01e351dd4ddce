//! Finds the coordinator of a group or a transactional id, and backs off while it is unavailable.

use super::cluster::{Cluster, Completion, Target};
use super::error::code_of;
use super::{Address, CallId};
use base::{Instant, Now};
use wire::find_coordinator::FindCoordinatorRequest;
use wire::{ErrorCode, Str};

#[derive(Debug)]
pub(crate) struct Coordinator {
    key: Str,
    key_type: i8,
    id: Option<i32>,
    finding: Option<CallId>,
    not_before: Instant,
    failures: u32,
}

impl Coordinator {
    pub(crate) fn of_group(group: &str) -> Self {
        Self::new(group, 0)
    }

    pub(crate) fn of_transaction(transactional_id: &str) -> Self {
        Self::new(transactional_id, 1)
    }

    fn new(key: &str, key_type: i8) -> Self {
        let key = Str::from(key);
        Self { key, key_type, id: None, finding: None, not_before: Instant::ZERO, failures: 0 }
    }

    /// Its broker, once that is known.
    pub(crate) const fn id(&self) -> Option<i32> {
        self.id
    }

    /// The end of the backoff.
    pub(crate) const fn not_before(&self) -> Instant {
        self.not_before
    }

    /// When [`Self::find`] sends its next request.
    pub(crate) fn find_at(&self) -> Option<Instant> {
        (self.id.is_none() && self.finding.is_none()).then_some(self.not_before)
    }

    /// Sends a FindCoordinator request if one is needed and due.
    pub(crate) fn find(&mut self, now: Now, cluster: &mut Cluster) {
        if self.find_at().is_some_and(|at| at <= now.mono) {
            let request = FindCoordinatorRequest {
                key: self.key.clone(),
                key_type: self.key_type,
                ..Default::default()
            };
            let timeout = cluster.settings().request_timeout;
            self.finding = Some(cluster.call(now, Target::Any, 1..=3, request, timeout));
        }
    }

    /// Returns the error code of a response to [`Self::find`], or `None` for any other. A retriable error is retried.
    pub(crate) fn settle(&mut self, now: Now, done: &Completion, cluster: &mut Cluster) -> Option<ErrorCode> {
        self.finding.take_if(|call| *call == done.call)?;
        let response = done.decode::<FindCoordinatorRequest>();
        let code = response
            .as_ref()
            .map_or_else(|error| error.retry_code(), |response| code_of(response.error_code));
        match response {
            Ok(response) if code == ErrorCode::None => {
                let port = u16::try_from(response.port).unwrap_or_default();
                cluster.learn_broker(response.node_id, Address { host: response.host.to_string(), port });
                self.id = Some(response.node_id);
                self.succeeded();
            }
            Ok(_) | Err(_) => self.failed(now, code, cluster),
        }
        Some(code)
    }

    pub(crate) const fn succeeded(&mut self) {
        self.failures = 0;
    }

    /// Backs off after a retriable error, and looks the coordinator up again if it may have moved.
    pub(crate) fn failed(&mut self, now: Now, code: ErrorCode, cluster: &Cluster) {
        self.failures += 1;
        self.not_before = now.mono + cluster.settings().retry_pause(self.failures);
        if code != ErrorCode::CoordinatorLoadInProgress {
            self.id = None;
        }
    }
}
