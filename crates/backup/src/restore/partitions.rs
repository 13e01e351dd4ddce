//! Restores single partitions of a topic whose other partitions are intact.
//!
//! The manifest is narrowed to them, and the topic then passes through the stages of any restore. It keeps its own settings
//! throughout, so that an interrupted run cannot lose them.

use super::Restore;
use crate::create::{offsets, with_settings};
use crate::error::{BackupError, Outcome};
use crate::manifest::{Manifest, Partition};
use crate::run::{Part, Run, Selection};

/// Empties the other partitions of the manifest's only topic. If the cluster has the topic, its settings and committed offsets
/// replace those of the backup. A group without an offset in a restored partition gets that of the backup.
pub(super) async fn select(run: &Run<'_>, manifest: &mut Manifest, how: &Restore) -> Outcome {
    let [topic] = &mut manifest.topics[..] else {
        return Err(BackupError::Refused("partitions are restored for one topic at a time".to_owned()));
    };
    let lacking = |count: usize| {
        how.partitions.iter().find(|index| !usize::try_from(**index).is_ok_and(|index| index < count))
    };
    if let Some(index) = lacking(topic.partitions.len()) {
        return Err(BackupError::NotFound(format!("the backup has no partition {}-{index}", topic.name)));
    }
    for (_, other) in (0..).zip(&mut topic.partitions).filter(|(index, _)| !how.partitions.contains(index)) {
        *other = Partition::default();
    }
    let name = how.new_name.clone().unwrap_or_else(|| topic.name.clone());
    let described = match run.admin.describe_topics(&[&name]).await {
        Err(error) if error.is_not_found() => None,
        described => described?.pop(),
    };
    let mut present = Manifest::default();
    if let Some(described) = described {
        if let Some(index) = lacking(described.partitions.len()) {
            return Err(BackupError::NotFound(format!("the cluster has no partition {name}-{index}")));
        }
        let own = with_settings(run, &described).await?;
        // An unclean election during the restore would leave a gap.
        if own.effective.get("unclean.leader.election.enable").is_some_and(|value| value == "true") {
            return Err(BackupError::Refused(format!(
                "nothing was restored: first run `ottla config set --topic {name} unclean.leader.election.enable=false`"
            )));
        }
        topic.partitions.truncate(described.partitions.len());
        (topic.explicit, topic.effective, topic.replication_factor) = (own.explicit, own.effective, None);
        if how.selection.has(Part::Offsets) {
            offsets(run, &Selection { topics: [name].into(), ..Selection::default() }, &mut present).await?;
        }
    }
    topic.explicit.retain(|key, _| !key.starts_with("ottla.mirror."));
    // Offsets beyond the end of the backup are lowered later, or their groups would skip new records.
    for (groups, own) in
        [(&mut manifest.groups, present.groups), (&mut manifest.share_groups, present.share_groups)]
    {
        for (group, mut offsets) in own {
            let saved = groups.entry(group).or_default();
            saved.retain(|saved| offsets.iter().all(|own| own.partition != saved.partition));
            saved.append(&mut offsets);
        }
        groups.retain(|_, offsets| {
            offsets.retain(|one| how.partitions.contains(&one.partition));
            offsets.iter_mut().for_each(|one| one.topic.clone_from(&topic.name));
            !offsets.is_empty()
        });
    }
    Ok(())
}
