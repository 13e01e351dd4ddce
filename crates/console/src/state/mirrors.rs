//! The status of mirroring.

use super::Missing;
use mirror::admin::Status;

/// The links and mirror topics, merged from the responses of all brokers.
#[derive(Debug, Default)]
pub(crate) struct Mirrors {
    pub(crate) status: Status,
    pub(crate) missing: Missing,
    pub(crate) taken_at: i64,
}
