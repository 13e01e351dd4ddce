//! The dead-letter topics that brokers create for share groups.
//!
//! There is one for each source topic, whichever groups read it. So its name says whose records it has, and the authorizer derives
//! the permission to read it from the name alone ([`crate::acl::Policy::decide`]).

use crate::config::{DEAD_LETTERS_ENABLE_KEY, ResourceKind};
use crate::image::{Image, Topic};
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

/// The dead-letter topic of `source`, if it exists. A user's topic that only has its name is none.
#[must_use]
pub fn find<'a>(image: &'a Image, source: &str) -> Option<&'a Topic> {
    let name = topic_of(source);
    let is_enabled = image.overrides(ResourceKind::Topic, &name)?.get(DEAD_LETTERS_ENABLE_KEY)? == "true";
    image.topic(&name).filter(|_| is_enabled).map(|topic| &**topic)
}
