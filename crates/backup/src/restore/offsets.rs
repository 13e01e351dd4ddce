//! Restores the committed offsets of groups.

use super::plan::{Planned, Stage};
use super::repeat;
use crate::error::{BackupError, Outcome};
use crate::manifest::{CommittedOffset, Manifest};
use crate::run::{Run, each, listed};
use base::EndOffset;
use client::{ErrorCode, GroupOffset};
use std::collections::BTreeMap;

/// The topic of the cluster that gets the offsets of a topic in the backup.
pub(super) struct Destination {
    pub(super) name: String,
    /// For each partition, the offset up to which it has the records of the backup.
    pub(super) ends: Vec<i64>,
    /// Whether groups may have read it already.
    pub(super) is_in_use: bool,
}

/// By the name in the backup.
pub(super) type Destinations<'a> = BTreeMap<&'a str, Destination>;

impl Destination {
    pub(super) fn of<'a>(planned: &'a Planned<'_>) -> (&'a str, Self) {
        let ends = planned.source.partitions.iter().map(|partition| partition.end).collect();
        (
            &planned.source.name,
            Self { name: planned.name.clone(), ends, is_in_use: planned.stage >= Stage::Promoting },
        )
    }
}

pub(super) async fn restore(
    run: &Run<'_>,
    manifest: &Manifest,
    topics: &Destinations<'_>,
    is_dry_run: bool,
) -> Outcome {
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
        let due = due(run, (group, offsets), &present, topics);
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
    topics: &Destinations<'_>,
) -> Vec<GroupOffset> {
    let (mut due, mut kept) = (Vec::new(), Vec::new());
    for one in offsets {
        let Some(topic) = topics.get(one.topic.as_str()) else { continue };
        let Some(&end) = usize::try_from(one.partition).ok().and_then(|index| topic.ends.get(index)) else {
            continue;
        };
        let (name, offset) = (format!("{}-{}", topic.name, one.partition), EndOffset(one.offset.min(end)));
        match present.iter().find(|own| own.topic == topic.name && own.partition == one.partition) {
            Some(own) if own.offset == offset => {}
            Some(own) if topic.is_in_use => {
                let differs = own.offset.0 != one.offset;
                kept.extend(differs.then(|| format!("{name} at {} (backup: {})", own.offset.0, one.offset)));
                continue;
            }
            Some(_) | None => due.push(GroupOffset {
                topic: topic.name.clone(),
                partition: one.partition,
                offset,
                metadata: one.metadata.clone(),
            }),
        }
        if one.offset > end {
            run.note(format!(
                "the group {group} continues {name} at its end, {end}, instead of {}",
                one.offset
            ));
        }
    }
    if !kept.is_empty() {
        run.note(format!("the group {group} keeps its own offsets: {}", listed(kept)));
    }
    due
}
