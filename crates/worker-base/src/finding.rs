//! A warning that a format or a connector passes to its job.

use jobs::Warning;

/// A warning by its subject. `None` withdraws an earlier one.
pub type Finding = (String, Option<Warning>);
