//! Restores a manifest into a running cluster.
//!
//! All checks come before the first write. Each step can be repeated, and the settings of a topic show how far it is, so a run
//! that was killed is continued by the next one. Nothing that exists in the cluster is replaced.

mod jobs;
mod lost_offsets;
mod metadata;
mod offsets;
mod partitions;
mod plan;
mod records;
mod topics;

use crate::error::{BackupError, Outcome};
use crate::manifest::Manifest;
use crate::run::{Part, Progress, Report, Run, Selection, check, each};
use crate::segment::damage_of;
use base::Timestamp;
use client::core::Target;
use client::{AdminError, CallError, ClusterSettings, ErrorCode};
use cluster::config::{Overrides, PRODUCER_ID_MARGIN, RESTORE_CLIENT_ID};
use cluster::dead_letters;
use offsets::Destination;
use plan::{Planned, Stage};
use std::collections::BTreeSet;
use wire::restore_metadata::RestoreMetadataRequest;

/// How to restore.
#[derive(Clone, Debug, Default)]
pub struct Restore {
    /// What to restore.
    pub selection: Selection,
    /// Only these partitions of the only selected topic. If it is empty, all.
    pub partitions: BTreeSet<i32>,
    /// Another name for the only selected topic.
    pub new_name: Option<String>,
    /// That of all topics, instead of their own.
    pub replication_factor: Option<i16>,
    /// Settings of all topics, which replace their own.
    pub configs: Overrides,
    /// Keep `retention.ms` even if restored records exceed it.
    pub applies_retention: bool,
    /// Write no records, and give groups only the offsets that they lack in the cluster's own topics.
    pub is_offsets_only: bool,
    /// Change nothing.
    pub is_dry_run: bool,
}

/// Restores a generation of a backup, or what an import has found.
///
/// # Errors
/// If the files are damaged, a topic exists with other records, or the cluster fails. Parts besides topics that cannot be
/// restored are the failures of the report.
pub async fn restore(
    cluster: ClusterSettings,
    manifest: &Manifest,
    how: &Restore,
    now: Timestamp,
    progress: &dyn Fn(Progress),
) -> Outcome<Report> {
    let run =
        Run::connect(ClusterSettings { client_id: Some(RESTORE_CLIENT_ID.to_owned()), ..cluster }, progress)
            .await?;
    send(&run, "the restore", RestoreMetadataRequest::default()).await.map_err(unsupported)?;
    let mut selected = selected(manifest, &how.selection);
    if how.is_offsets_only {
        return lost_offsets::restore(run, &selected, how.is_dry_run).await;
    }
    let mut omissions = how.selection.omissions();
    if how.new_name.is_some() || !how.partitions.is_empty() {
        let companions =
            BTreeSet::from_iter(selected.topics.iter().map(|it| dead_letters::topic_of(&it.name)));
        for letters in selected.topics.extract_if(.., |topic| companions.contains(&topic.name)) {
            omissions.push(format!("the dead letters in {}", letters.name));
        }
    }
    if !how.partitions.is_empty() {
        partitions::select(&run, &mut selected, how).await?;
    }
    *run.report.borrow_mut() = selected.report();
    omissions.into_iter().for_each(|what| run.note(format!("not restored: {what}")));
    let mut planned = plan::plan(&run, &selected, how, now).await?;
    // An import has read its files already.
    if manifest.generation > 0 {
        require_whole(&planned, progress).await?;
    }
    if !how.is_dry_run {
        let highest = manifest
            .segments()
            .map(|segment| segment.producer_id + 1)
            .fold(manifest.next_producer_id, i64::max);
        let next_producer_id = highest.saturating_add(PRODUCER_ID_MARGIN);
        send(&run, "producer ids", RestoreMetadataRequest { next_producer_id, ..Default::default() }).await?;
        if planned.iter().any(|topic| topic.name == cluster::SCHEMAS_TOPIC && topic.stage < Stage::Promoting)
        {
            skip_schema_ids(&run, manifest).await?;
        }
        for topic in &mut planned {
            topics::prepare(&run, topic).await?;
        }
        records::write(&run, &planned).await?;
    }
    progress(Progress::Stage("finishing", None));
    // Consumers must find their offsets before producers can write.
    offsets::restore(&run, &selected, &planned.iter().map(Destination::of).collect(), how.is_dry_run).await?;
    if !how.is_dry_run {
        each(&planned, async |topic| topics::finish(&run, topic).await).await?;
        each(&planned, async |topic| topics::await_finished(&run, topic).await).await?;
    }
    metadata::restore(&run, &selected, &planned, how.is_dry_run).await?;
    let mut report = run.report.into_inner();
    for (topic, planned) in report.topics.iter_mut().zip(&planned) {
        (topic.name, topic.copied_bytes) = (planned.name.clone(), planned.copied_bytes.get());
    }
    Ok(report)
}

/// The part of a manifest that is restored.
fn selected(manifest: &Manifest, selection: &Selection) -> Manifest {
    let mut part = manifest.clone();
    part.topics.retain(|topic| selection.has_topic(&topic.name));
    for groups in [&mut part.groups, &mut part.share_groups] {
        groups.retain(|_, offsets| {
            offsets.retain(|one| {
                selection.has(Part::Offsets) && part.topics.iter().any(|topic| topic.name == one.topic)
            });
            !offsets.is_empty()
        });
    }
    part.resources.retain(|resource| selection.has(resource.part()));
    if !selection.has(Part::Credentials) {
        part.credentials.clear();
        part.resources.iter_mut().for_each(crate::manifest::Resource::remove_secrets);
    }
    part.acls.retain(|_| selection.has(Part::Acls));
    part.quotas.retain(|_| selection.has(Part::Quotas));
    part.omissions.retain(|_| selection.topics.is_empty());
    part
}

async fn skip_schema_ids(run: &Run<'_>, manifest: &Manifest) -> Outcome {
    let risk = "schema ids that were assigned after this copy of the schemas may be assigned again";
    if manifest.schema_ids.is_empty() {
        run.note(format!("in a new cluster, {risk}: restart the clients that have cached them"));
        return Ok(());
    }
    match repeat(run, async || crate::schema_ids::skip_ahead(run, manifest).await).await {
        // An earlier release does not have the key.
        Err(BackupError::Admin(error)) if error.code() == ErrorCode::InvalidRequest => {
            run.note(format!("{risk}: {error}"))
        }
        skipped => skipped?,
    }
    Ok(())
}

async fn require_whole(planned: &[Planned<'_>], progress: &dyn Fn(Progress)) -> Outcome {
    let unwritten = planned.iter().filter(|topic| topic.stage < Stage::Promoting);
    let damage = damage_of(unwritten.flat_map(|topic| topic.source.segments()).collect(), progress).await?;
    if damage.is_empty() {
        return Ok(());
    }
    Err(BackupError::Damaged(format!(
        "the backup is damaged, and nothing was restored:\n  {}\nCopy these files again, choose another --generation, or leave their topics out with --exclude",
        damage.join("\n  ")
    )))
}

/// Sends a RestoreMetadata request until the controller has decided on it.
async fn send(run: &Run<'_>, subject: &str, request: RestoreMetadataRequest) -> Outcome {
    repeat(run, async || {
        let response = run.admin.call(Target::Controller, 0..=0, request.clone()).await?;
        check(response.error_code, subject, response.error_message.as_ref())
    })
    .await
}

/// Repeats a request while it fails for a reason that passes, such as an election or a broker whose metadata lags.
async fn repeat<T>(run: &Run<'_>, attempt: impl AsyncFn() -> Result<T, AdminError>) -> Outcome<T> {
    let patience = run.patience();
    loop {
        match attempt().await {
            Err(error) if is_temporary(&error) => patience.wait(|| error.to_string()).await?,
            outcome => return Ok(outcome?),
        }
    }
}

fn is_temporary(error: &AdminError) -> bool {
    match error {
        AdminError::Call(call) => !matches!(
            call,
            CallError::UnsupportedVersion { .. } | CallError::Encode(_) | CallError::Decode(_)
        ),
        AdminError::Refused { code, .. } => code.is_retriable(),
    }
}

fn unsupported(error: BackupError) -> BackupError {
    let BackupError::Admin(cause) = &error else { return error };
    if matches!(cause, AdminError::Call(CallError::UnsupportedVersion { .. })) {
        return BackupError::Refused("this cluster cannot restore: it is not Ottla, or of an earlier release, which has to be upgraded".to_owned());
    }
    if cause.code() == ErrorCode::ClusterAuthorizationFailed {
        return BackupError::Refused("a restore needs the permission Alter on the cluster".to_owned());
    }
    error
}
