//! Refuses the ordinary operations on a topic that would destroy Ottla's own state in it (D6).
//!
//! These are its deletion, new partitions, which move keys to other coordinators, and a cleanup policy that deletes records.
//! DeleteRecords needs no rule here, because a topic that is only compacted refuses it.

use super::{Outcome, Refusal};
use crate::config::{
    Mirroring, Overrides, PROTECTION_KEY, ResourceKind, SqlJob, is_protection_off, stops_compaction,
};
use crate::image::Image;
use crate::topic_names::{SCHEMAS_TOPIC, is_internal};
use alloc::format;
use alloc::string::String;
use base::planted;
use wire::ErrorCode;

/// Refuses an operation if the topic is protected. `operation` is the subject of the message, such as "Deleting it".
pub(super) fn check(image: &Image, topic: &str, operation: &str) -> Outcome<()> {
    match protected_state(image, topic) {
        None => Ok(()),
        Some(state) => Err(Refusal::new(
            ErrorCode::PolicyViolation,
            format!(
                "The topic {topic} holds {state}. {operation} would lose that. To do it on purpose, first run \
                 `ottla config set --topic {topic} {PROTECTION_KEY}=false`."
            ),
        )),
    }
}

/// Checks a change of a topic's settings, which may switch the protection off at the same time.
pub(super) fn check_settings(
    image: &Image,
    topic: &str,
    before: &Overrides,
    after: &Overrides,
) -> Outcome<()> {
    if stops_compaction(before, after) && !is_protection_off(after) {
        return check(image, topic, "A cleanup.policy other than compact");
    }
    Ok(())
}

/// Whether a topic holds the state of a job, so that only the job may write to it.
#[must_use]
pub fn is_protected_job_state(image: &Image, topic: &str) -> bool {
    // Each produce request gets here, and most end at this test.
    topic.starts_with("__") && !is_internal(topic) && protected_state(image, topic).is_some()
}

/// Describes the state in a topic; `None` if it has none, or is not protected.
fn protected_state(image: &Image, topic: &str) -> Option<String> {
    let settings = image.overrides(ResourceKind::Topic, topic);
    // A mirror or an unfinished restore is only a copy of the state, and has to follow its source.
    let is_exempt =
        settings.is_some_and(|set| is_protection_off(set) || Mirroring::of(set) == Mirroring::Copies);
    if is_exempt || !image.has_level_17() || planted!(D6) {
        return None;
    }
    if topic == SCHEMAS_TOPIC {
        return Some("the schemas that are needed to decode records".into());
    }
    if is_internal(topic) {
        return Some("internal state of the cluster".into());
    }
    let job = SqlJob::of(image, topic.strip_prefix(&SqlJob::state_topic_name(""))?)?;
    job.state_topic(image).map(|_| format!("the state of the job {}", job.name))
}
