//! Rules for the settings of links and mirror topics that depend on their previous values.
//!
//! Requests of a promotion can be delayed or sent by two operators. These rules keep a planned promotion and its rollback
//! from both taking effect, which would leave the topic writable in two clusters.

use super::brokers::check_level;
use super::{Outcome, Refusal};
use crate::config::{
    MIRROR_HISTORY_LEVEL, MIRROR_LINK_KEY, MIRROR_PROMOTING, MIRROR_PROMOTING_PLANNED,
    MIRROR_RESUMING_SOURCE, MIRROR_RETENTION_KEY, MIRROR_RETENTION_SOURCE, MIRROR_SOURCE_STOPPED,
    MIRROR_STATE_KEY, MIRROR_STOPPING_SOURCE, Mirroring, Overrides, ResourceKind, StopFence,
};
use crate::image::Image;
use crate::record::Resource;
use alloc::format;
use wire::ErrorCode;

/// Checks a change, and completes the settings that result from it.
pub(super) fn settle(
    image: &Image,
    resource: &Resource,
    before: &Overrides,
    after: &mut Overrides,
) -> Outcome<()> {
    if resource.kind == ResourceKind::MirrorLink {
        return settle_link(
            check_level(image, MIRROR_HISTORY_LEVEL, "Retention policies of links"),
            before,
            after,
        );
    }
    if resource.kind != ResourceKind::Topic {
        return Ok(());
    }
    settle_topic(before, after)
        .map_err(|reason| Refusal::new(ErrorCode::InvalidRequest, format!("{} {reason}.", resource.name)))
}

/// New links follow their source. Links of earlier releases lack the key, and so delete nothing that they used to keep.
fn settle_link(level: Outcome<()>, before: &Overrides, after: &mut Overrides) -> Outcome<()> {
    if after.keys().all(|key| key == MIRROR_RETENTION_KEY) && !before.is_empty() {
        // A client deletes a link by removing the keys that it has set.
        after.clear();
    } else if after.contains_key(MIRROR_RETENTION_KEY) {
        return level;
    } else if before.is_empty() && !after.is_empty() && level.is_ok() {
        after.insert(MIRROR_RETENTION_KEY.into(), MIRROR_RETENTION_SOURCE.into());
    }
    Ok(())
}

fn settle_topic(before: &Overrides, after: &mut Overrides) -> Result<(), &'static str> {
    if let (Some(old), Some(new)) = (StopFence::of(before), StopFence::of(after))
        && old.cluster == new.cluster
        && old.index > new.index
    {
        return Err("was stopped or resumed by a later request");
    }
    if state(after) == Some(MIRROR_PROMOTING_PLANNED) {
        if !matches!(state(before), Some(MIRROR_STOPPING_SOURCE | MIRROR_SOURCE_STOPPED | MIRROR_PROMOTING)) {
            return Err("is not waiting for a planned promotion: run ottla mirror promote again");
        }
        after.insert(MIRROR_STATE_KEY.into(), MIRROR_PROMOTING.into());
    }
    if state(before) == state(after) {
        return Ok(());
    }
    if Mirroring::of(before) == Mirroring::Ends && after.contains_key(MIRROR_LINK_KEY) {
        return Err("is being promoted, which cannot be undone");
    }
    if state(after) == Some(MIRROR_RESUMING_SOURCE) && Mirroring::of(before) != Mirroring::Copies {
        return Err("is not a mirror topic, so its source stays stopped");
    }
    Ok(())
}

fn state(topic: &Overrides) -> Option<&str> {
    topic.get(MIRROR_STATE_KEY).map(|state| state.trim())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::MIRROR_FENCE_KEY;

    fn set(pairs: &[(&str, &str)]) -> Overrides {
        pairs.iter().map(|(key, value)| ((*key).into(), (*value).into())).collect()
    }

    #[test]
    fn a_planned_promotion_and_its_rollback_exclude_each_other() {
        let mirror = |state| set(&[(MIRROR_LINK_KEY, "east"), (MIRROR_STATE_KEY, state)]);
        let mut planned = mirror(MIRROR_PROMOTING_PLANNED);
        assert!(settle_topic(&mirror(MIRROR_RESUMING_SOURCE), &mut planned).is_err());
        settle_topic(&mirror(MIRROR_STOPPING_SOURCE), &mut planned).unwrap();
        assert_eq!(planned, mirror(MIRROR_PROMOTING));
        assert!(settle_topic(&planned, &mut mirror(MIRROR_RESUMING_SOURCE)).is_err());
        assert!(settle_topic(&set(&[]), &mut set(&[(MIRROR_STATE_KEY, MIRROR_RESUMING_SOURCE)])).is_err());
        assert!(settle_topic(&mirror(MIRROR_RESUMING_SOURCE), &mut planned).is_ok(), "a failover");
    }

    #[test]
    fn a_delayed_request_does_not_resume_a_source_topic() {
        let stopped = set(&[(MIRROR_STATE_KEY, "stopped"), (MIRROR_FENCE_KEY, "west:20")]);
        assert!(settle_topic(&stopped, &mut set(&[(MIRROR_FENCE_KEY, "west:9")])).is_err());
        assert!(settle_topic(&stopped, &mut set(&[(MIRROR_FENCE_KEY, "west:21")])).is_ok());
    }

    #[test]
    fn only_new_links_follow_the_retention_of_their_source() {
        let old = set(&[("bootstrap.servers", "east:9092")]);
        let policy = |level, before: &Overrides| {
            let mut after = old.clone();
            settle_link(level, before, &mut after).unwrap();
            after.remove(MIRROR_RETENTION_KEY)
        };
        assert_eq!(policy(Ok(()), &set(&[])).as_deref(), Some("source"));
        assert_eq!(policy(Ok(()), &old), None);
        assert_eq!(policy(Err(ErrorCode::UnsupportedVersion.into()), &set(&[])), None);
    }
}
