//! Restores the committed offsets of groups.

use super::plan::{Planned, Stage};
use super::repeat;
use crate::error::{BackupError, Outcome};
use crate::manifest::{CommittedOffset, Manifest};
use crate::run::{Run, each, listed};
use base::EndOffset;
use client::{ErrorCode, GroupOffset};
use std::collections::BTreeMap;

pub(super) async fn restore(
    run: &Run<'_>,
    manifest: &Manifest,
    topics: &[Planned<'_>],
    is_dry_run: bool,
) -> Outcome {
    let topics: BTreeMap<&str, &Planned<'_>> =
        topics.iter().map(|topic| (topic.source.name.as_str(), topic)).collect();
    let all =
        manifest.groups.iter().map(|it| (it, false)).chain(manifest.share_groups.iter().map(|it| (it, true)));
    let restored = each(all, async |((group, offsets), is_share)| {
        let read = async || match is_share {
            true => run.admin.share_start_offsets(group).await,
            false => run.admin.group_offsets(group).await,
        };
        let present = match repeat(run, read).await {
            Err(BackupError::Admin(error)) if error.is_not_found() => Vec::new(),
            Err(BackupError::Admin(error)) => return Ok(Some((group, error))),
            present => present?,
        };
        let due = due(run, (group, offsets), &present, &topics);
        if due.is_empty() || is_dry_run {
            return Ok(None);
        }
        let set = async || match is_share {
            true => run.admin.set_share_offsets(group, &due).await,
            false => run.admin.set_group_offsets(group, &due).await,
        };
        match repeat(run, set).await {
            Err(BackupError::Admin(error)) => Ok(Some((group, error))),
            set => set.map(|()| None),
        }
    });
    for (group, error) in restored.await?.into_iter().flatten() {
        run.fail(match matches!(error.code(), ErrorCode::UnknownMemberId | ErrorCode::NonEmptyGroup) {
            true => format!("the offsets of the group {group} are not restored, because it has members: stop them, and run the command again"),
            false => format!("the offsets of the group {group} are not restored: {error}"),
        });
    }
    Ok(())
}

/// An offset that the group has committed in a topic that is in use already stays.
fn due(
    run: &Run<'_>,
    (group, offsets): (&str, &[CommittedOffset]),
    present: &[GroupOffset],
    topics: &BTreeMap<&str, &Planned<'_>>,
) -> Vec<GroupOffset> {
    let (mut due, mut kept) = (Vec::new(), Vec::new());
    for one in offsets {
        let Some(topic) = topics.get(one.topic.as_str()) else { continue };
        let Some(partition) =
            usize::try_from(one.partition).ok().and_then(|index| topic.source.partitions.get(index))
        else {
            continue;
        };
        let (name, offset) =
            (format!("{}-{}", topic.name, one.partition), EndOffset(one.offset.min(partition.end)));
        if one.offset > partition.end {
            run.note(format!(
                "the group {group} continues {name} at its end, {}, instead of {}",
                partition.end, one.offset
            ));
        }
        match present.iter().find(|own| own.topic == topic.name && own.partition == one.partition) {
            Some(own) if own.offset == offset => {}
            Some(own) if topic.stage >= Stage::Promoting => {
                kept.push(format!("{name} at {} (backup: {})", own.offset.0, offset.0))
            }
            Some(_) | None => due.push(GroupOffset {
                topic: topic.name.clone(),
                partition: one.partition,
                offset,
                metadata: one.metadata.clone(),
            }),
        }
    }
    if !kept.is_empty() {
        run.note(format!("the group {group} keeps its own offsets: {}", listed(kept)));
    }
    due
}
