//! Copies the start offsets and the settings of share groups.
//!
//! All records before a start offset are finished, so a group that continues here skips none. It gets the later ones again,
//! also those that it has finished. While the group has no members here, its offsets follow the source in both directions.

use super::Pass;
use crate::node::{Node, TIMEOUT};
use base::EndOffset;
use client::{
    Admin, AdminError, AlterOp, ConfigEntry, ConfigResource, ConfigSource, ErrorCode, GroupOffset, Transport,
};

impl<N: Node> Pass<'_, N> {
    pub(super) async fn copy_share_group(&mut self, group: &str) -> Result<(), String> {
        let node = &self.link.node;
        let mut theirs = match self.link.source.share_start_offsets(group).await {
            Err(error) if error.is_not_found() => return Ok(()),
            theirs => theirs.map_err(|error| error.to_string())?,
        };
        theirs.retain(|at| self.mirror(&node.view(), &at.topic).is_some());
        if theirs.is_empty() {
            return Ok(());
        }
        self.ask_for_ends(&node.view(), &theirs).await;
        if theirs.iter().all(|at| self.copied(&at.topic, at.partition, 0) == Ok(None)) {
            return Ok(());
        }
        let admin = Admin::over(node.gateway().clone(), TIMEOUT);
        // First, so that no member gets records without them. The offsets are copied even if this fails.
        let settings = copy_settings(&self.link.source, &admin, group).await;
        let settings = settings.map_err(|error| format!("its settings are not mirrored: {error}"));
        let here = admin.share_start_offsets(group).await.map_err(|error| error.to_string())?;
        // After a failover the high watermarks may include records that the source does not have.
        let view = node.view();
        let mut due = Vec::new();
        for at in theirs.into_iter().filter(|at| self.mirror(&view, &at.topic).is_some()) {
            let wanted = self.copied(&at.topic, at.partition, at.offset.0)?.map(EndOffset);
            due.extend(
                wanted
                    .map(|offset| GroupOffset { offset, ..at })
                    .filter(|wanted| here.binary_search(wanted).is_err()),
            );
        }
        if due.is_empty() {
            return settings;
        }
        match admin.set_share_offsets(group, &due).await {
            Err(error) if error.code() == ErrorCode::NonEmptyGroup => {
                due.into_iter()
                    .for_each(|at| self.kept.entry(at.topic).or_default().extend([group.to_owned()]));
                settings
            }
            outcome => outcome.map_err(|error| error.to_string()).and(settings),
        }
    }
}

/// Sets and removes what the source has set and removed. Keys that the source does not know stay.
async fn copy_settings(
    source: &Admin<impl Transport>,
    target: &Admin<impl Transport>,
    group: &str,
) -> Result<(), AdminError> {
    let group = ConfigResource::Group(group.to_owned());
    let (theirs, ours) =
        (source.describe_configs(&group, None).await?, target.describe_configs(&group, None).await?);
    let is_set = |entry: &ConfigEntry| entry.source == ConfigSource::Group;
    let change = |entry: ConfigEntry| match is_set(&entry) {
        true => (!ours.contains(&entry)).then_some((entry.name, AlterOp::Set(entry.value?))),
        false => ours
            .iter()
            .any(|own| own.name == entry.name && is_set(own))
            .then_some((entry.name, AlterOp::Delete)),
    };
    let due: Vec<_> = theirs.into_iter().filter_map(change).collect();
    if due.is_empty() { Ok(()) } else { target.alter_configs(&group, &due).await }
}
