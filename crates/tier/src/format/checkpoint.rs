//! How far a partition has been scrubbed. It is kept in the store, so the next leader continues there.

use base::{EndOffset, Timestamp};
use cluster::fields;

/// The scrubber's state. Its loss only causes another pass.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Checkpoint {
    /// Every object has been uploaded or read since then.
    pub(crate) checked_at: Option<Timestamp>,
    pub(crate) pass: Option<Pass>,
}

/// A pass over the objects that existed when it began.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Pass {
    pub(crate) began: Timestamp,
    pub(crate) next: EndOffset,
    pub(crate) end: EndOffset,
}

fields!(Checkpoint { checked_at, pass });
fields!(Pass { began, next, end });
