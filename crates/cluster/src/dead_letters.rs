//! The dead-letter topics that brokers create for share groups.
//!
//! There is one for each source topic, whichever groups read it. So its name says whose records it has, and the authorizer derives
//! the permission to read it from the name alone ([`crate::acl::Policy::decide`]).

use alloc::format;
use alloc::string::String;

const PREFIX: &str = "__dlq.";

/// The name of the dead-letter topic for the records of `source`.
#[must_use]
pub fn topic_of(source: &str) -> String {
    format!("{PREFIX}{source}")
}

/// The source of a dead-letter topic; `None` for other topics.
#[must_use]
pub fn source_of(topic: &str) -> Option<&str> {
    topic.strip_prefix(PREFIX).filter(|source| !source.is_empty())
}
