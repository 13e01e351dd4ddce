//! Rules for the settings of links and mirror topics that depend on their previous values.
//!
//! Requests of a promotion can be delayed or sent by two operators. These rules keep a planned promotion and its rollback
//! from both taking effect, which would leave the topic writable in two clusters. They also keep a link whose node has
//! outdated metadata from changing a topic that it no longer mirrors.

use super::{Outcome, Refusal, Subject};
use crate::config::{
    MIRROR_ADOPTING_KEY, MIRROR_LINK_KEY, MIRROR_PROMOTED_KEY, MIRROR_PROMOTING, MIRROR_PROMOTING_PLANNED,
    MIRROR_RESUMING_SOURCE, MIRROR_RETENTION_KEY, MIRROR_RETENTION_SOURCE, MIRROR_SOURCE_STOPPED,
    MIRROR_STATE_KEY, MIRROR_STOPPING_SOURCE, Mirroring, Overrides, ResourceKind, StopFence,
};
use alloc::format;
use base::planted;
use wire::ErrorCode;

/// Checks a change, and completes the settings that result from it.
pub(super) fn settle(
    Subject { resource, is_from_link, .. }: &Subject,
    before: &Overrides,
    after: &mut Overrides,
) -> Outcome<()> {
    if resource.kind == ResourceKind::MirrorLink {
        settle_link(before, after);
        return Ok(());
    }
    if resource.kind != ResourceKind::Topic {
        return Ok(());
    }
    let settled = if *is_from_link && !may_link_change(before, after) && !planted!(F10) {
        Err("was promoted, stopped or failed back after the link had read its settings")
    } else {
        settle_topic(before, after)
    };
    settled.map_err(|reason| Refusal::new(ErrorCode::InvalidRequest, format!("{} {reason}.", resource.name)))
}

/// New links follow their source. Links of earlier releases lack the key, and so delete nothing that they used to keep.
fn settle_link(before: &Overrides, after: &mut Overrides) {
    if after.keys().all(|key| key == MIRROR_RETENTION_KEY) && !before.is_empty() {
        // A client deletes a link by removing the keys that it has set.
        after.clear();
    } else if before.is_empty() && !after.is_empty() {
        after.entry(MIRROR_RETENTION_KEY.into()).or_insert_with(|| MIRROR_RETENTION_SOURCE.into());
    }
}

/// Whether a link makes such a change in the topic's present state.
fn may_link_change(before: &Overrides, after: &Overrides) -> bool {
    let stays_linked = after.contains_key(MIRROR_LINK_KEY);
    before == after
        || match Mirroring::of(before) {
            // It follows the source's settings, and confirms that the source is resumed.
            Mirroring::Copies => {
                stays_linked
                    && (state(before) == state(after) || state(before) == Some(MIRROR_RESUMING_SOURCE))
            }
            // It finishes the promotion.
            Mirroring::Ends => !stays_linked,
            // It finishes or begins the adoption of an empty topic.
            Mirroring::Stopped => before.contains_key(MIRROR_ADOPTING_KEY),
            Mirroring::Off => {
                after.contains_key(MIRROR_ADOPTING_KEY)
                    && state(before).is_none()
                    && !before.contains_key(MIRROR_PROMOTED_KEY)
            }
        }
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
    fn a_link_changes_only_what_the_state_of_a_topic_calls_for() {
        let link = (MIRROR_LINK_KEY, "east");
        let mirror = |state| set(&[link, (MIRROR_STATE_KEY, state)]);
        let (copying, ordinary, promoted) = (set(&[link]), set(&[]), set(&[(MIRROR_PROMOTED_KEY, "id:5")]));
        let adopting = set(&[link, (MIRROR_STATE_KEY, "stopped"), (MIRROR_ADOPTING_KEY, "true")]);
        let with = |topic: &Overrides, more: Overrides| topic.clone().into_iter().chain(more).collect();
        let follows = |topic| may_link_change(topic, &with(topic, set(&[("retention.ms", "1")])));
        let [stopping, promoting, stopped, comparing] =
            [MIRROR_STOPPING_SOURCE, MIRROR_PROMOTING, "stopped", "comparing"].map(mirror);
        assert_eq!([&copying, &stopping].map(follows), [true; 2]);
        assert_eq!([&ordinary, &promoted, &promoting, &stopped, &comparing].map(follows), [false; 5]);
        for (before, after, is_allowed) in [
            (&promoting, &promoted, true),
            (&promoted, &promoted, true),
            (&copying, &promoted, false),
            (&stopped, &promoted, false),
            (&mirror(MIRROR_RESUMING_SOURCE), &copying, true),
            (&stopping, &copying, false),
            (&ordinary, &adopting, true),
            (&adopting, &copying, true),
            (&adopting, &ordinary, true),
            (&copying, &adopting, false),
            (&promoted, &with(&promoted, adopting.clone()), false),
        ] {
            assert_eq!(may_link_change(before, after), is_allowed, "{before:?} to {after:?}");
        }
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
        let policy = |before: &Overrides| {
            let mut after = old.clone();
            settle_link(before, &mut after);
            after.remove(MIRROR_RETENTION_KEY)
        };
        assert_eq!(policy(&set(&[])).as_deref(), Some("source"));
        assert_eq!(policy(&old), None);
    }
}
