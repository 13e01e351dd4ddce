//! Adds a generation to the backup of a running cluster.
//!
//! The order gives the consistency. What refers to records is captured before them: committed offsets, and the state of jobs.
//! What records refer to is captured after them: the schemas. If the cluster has transactions, the committed offsets and the ends of
//! all other topics are read while its commits are paused.

mod groups;
mod metadata;
pub(crate) mod originals;
mod pause;
mod records;

pub(crate) use metadata::{offsets, with_settings};

use crate::error::{BackupError, Outcome};
use crate::generations::Backup;
use crate::location::Location;
use crate::manifest::{Manifest, Partition, Topic};
use crate::run::{Part, Progress, Report, Run, Selection, each, is_job_state, listed};
use base::{Instant, Span, Timestamp};
use client::{AdminError, ClusterSettings, OffsetAt, OffsetSpec, TopicDescription, Transport as _};
use cluster::SCHEMAS_TOPIC;
use pause::Coordinators;
use records::Copier;

/// How long a run waits for the transactions that are open when it begins.
const TRANSACTION_WAIT: Span = Span::from_secs(5);
const LOOK_EVERY: Span = Span::from_millis(50);
/// How often a run tries to end all partitions at one pause of the commits.
const CUTS_MAX: u32 = 8;
const NO_END_OFFSETS: &str = "the end offsets cannot be read";

/// The log start offset and the high watermark of each partition of some topics. A deleted topic has none.
type Extents = Vec<Option<Vec<(i64, i64)>>>;
/// The partitions of some topics in the backup. A deleted topic has none.
type Copied = Vec<Option<Vec<Partition>>>;

/// How to back up.
#[derive(Clone, Debug, Default)]
pub struct Create {
    /// What to back up.
    pub selection: Selection,
    /// Copy all records, also those that an earlier generation has.
    pub is_full: bool,
    /// Remove all but so many generations with this selection afterwards.
    pub keep: Option<u32>,
    /// Write nothing.
    pub is_dry_run: bool,
}

/// Adds a generation to the backup in a location. A directory is created if need be.
///
/// # Errors
/// If anything that is selected cannot be read or stored. The earlier generations stay as they are.
pub async fn create(
    cluster: ClusterSettings,
    location: Location,
    how: &Create,
    now: Timestamp,
    progress: &dyn Fn(Progress),
) -> Outcome<Report> {
    let run = Run::connect(cluster, progress).await?;
    let mut manifest = metadata::capture(&run, &how.selection).await?;
    let topics = metadata::topics(&run, &how.selection, &mut manifest).await?;
    let mut backup = Backup::open_for(location, &manifest.cluster_id, now, how.is_dry_run).await?;
    (manifest.generation, manifest.started_ms) = (backup.next_generation(), now.0);
    manifest.selection = how.selection.clone();
    if !how.is_dry_run {
        // After a full disk, this makes room. A damaged manifest is reported below.
        let _unremoved = backup.remove_unused().await;
    }
    let copier = Copier::new(&run, &backup, how).await?;
    progress(Progress::Stage("copying", None));
    let (schemas, mut topics): (Vec<_>, Vec<_>) =
        topics.into_iter().partition(|(topic, _)| topic.name == SCHEMAS_TOPIC);
    topics.sort_by_key(|(topic, _)| !is_job_state(&topic.name));
    let copied = copy_topics(&run, &copier, &topics, how, &mut manifest).await?;
    add_topics(&run, &topics, copied, &mut manifest).await?;
    add_topics(&run, &schemas, copy_stage(&run, &copier, &schemas).await?, &mut manifest).await?;
    manifest.topics.sort_by(|a, b| a.name.cmp(&b.name));
    let mut report = manifest.report();
    report.topics.iter_mut().for_each(|topic| topic.copied_bytes = copier.copied_bytes(&topic.name));
    let mut own = run.report.take();
    report.notes.append(&mut own.notes);
    report.failures.append(&mut own.failures);
    report.notes.extend(backup.lost_index());
    let open: Vec<String> = manifest.topics.iter().flat_map(Topic::open_transactions).collect();
    if !open.is_empty() {
        report.notes.push(format!("a restore aborts the transactions that are open in {}", listed(open)));
    }
    let dropped = match how.keep {
        Some(keep) => backup.surplus(keep, &how.selection).await?,
        None => Vec::new(),
    };
    if !dropped.is_empty() {
        report.notes.push(format!("--keep removes the generations {}", listed(&dropped)));
    }
    if !how.is_dry_run {
        backup.commit(&manifest, &dropped).await?;
        match backup.remove_unused().await {
            Ok(spared) => report.notes.extend(spared),
            Err(error) => report
                .failures
                .push(format!("the new generation is complete, but unused files are not removed: {error}")),
        }
    }
    Ok(report)
}

/// Copies topics, which begin with the state of jobs, up to offsets that divide no transaction if that is possible.
async fn copy_topics(
    run: &Run<'_>,
    copier: &Copier<'_>,
    topics: &[(Topic, TopicDescription)],
    how: &Create,
    manifest: &mut Manifest,
) -> Outcome<Copied> {
    let mut cause = String::new();
    for _ in 0..CUTS_MAX {
        let brokers = match Coordinators::find(run).await? {
            Coordinators::At(brokers) if !how.is_dry_run => brokers,
            Coordinators::Unsupported(reason) => {
                run.note(format!("a transaction that overlaps the run may be incomplete, because {reason}"));
                return copy_in_stages(run, copier, topics).await;
            }
            Coordinators::At(_) | Coordinators::Unused => {
                let copied = copy_in_stages(run, copier, topics).await?;
                // The first transaction may have begun meanwhile.
                if how.is_dry_run || Coordinators::find(run).await? == Coordinators::Unused {
                    return Ok(copied);
                }
                continue;
            }
        };
        let read = async || {
            if how.selection.has(Part::Offsets) {
                let capture = async || offsets(run, &how.selection, manifest).await;
                run.retried("the groups cannot be listed", capture).await?;
            }
            let (states, others) = topics.split_at(job_states(topics));
            Ok([read_extents(run, states).await?, read_extents(run, others).await?].concat())
        };
        match pause::paused(run, &brokers, read).await? {
            Ok(cut) => {
                let copied = copy_extents(copier, topics, &cut).await?;
                // A partition passes its end after an election, or to get the records that compaction has kept instead of
                // earlier ones. The next pass then copies only what is new.
                if ends_at(&copied, &cut) {
                    return Ok(copied);
                }
                "partitions were compacted or changed their leaders faster than they were copied"
                    .clone_into(&mut cause);
            }
            Err(reason) => cause = reason,
        }
    }
    run.fail(format!(
        "a transaction that overlaps the run may be incomplete: {cause}. Check the cluster with `ottla doctor`, and run the command again"
    ));
    copy_in_stages(run, copier, topics).await
}

fn job_states(topics: &[(Topic, TopicDescription)]) -> usize {
    topics.partition_point(|(topic, _)| is_job_state(&topic.name))
}

fn ends_at(copied: &Copied, cut: &Extents) -> bool {
    let mut both = copied.iter().zip(cut).filter_map(|(copied, cut)| copied.as_ref().zip(cut.as_ref()));
    both.all(|(partitions, extents)| partitions.iter().zip(extents).all(|(it, (_, end))| it.end == *end))
}

/// Copies the state of jobs, and then the other topics, without a pause.
async fn copy_in_stages(
    run: &Run<'_>,
    copier: &Copier<'_>,
    topics: &[(Topic, TopicDescription)],
) -> Outcome<Copied> {
    let (states, others) = topics.split_at(job_states(topics));
    let copied = [copy_stage(run, copier, states).await?, copy_stage(run, copier, others).await?].concat();
    // The output of a job that has committed during the run may be ahead of its state.
    for ((topic, _), partitions) in states.iter().zip(&copied) {
        let now = unless_deleted(extents(run, &topic.name, None).await)?.unwrap_or_default();
        if now.iter().zip(partitions.iter().flatten()).any(|((_, end), copied)| *end > copied.end) {
            run.note(format!(
                "the job of {} ran meanwhile, so it may write some results again after a restore",
                topic.name
            ));
        }
    }
    Ok(copied)
}

/// Fixes the ends of some topics, as close in time as possible, and copies up to them.
async fn copy_stage(
    run: &Run<'_>,
    copier: &Copier<'_>,
    topics: &[(Topic, TopicDescription)],
) -> Outcome<Copied> {
    let until = run.admin.transport().now() + TRANSACTION_WAIT;
    each(topics, async |(topic, _)| {
        let wait = async || unless_deleted(await_transactions(run, &topic.name, until).await);
        run.retried(NO_END_OFFSETS, wait).await
    })
    .await?;
    copy_extents(copier, topics, &read_extents(run, topics).await?).await
}

async fn read_extents(run: &Run<'_>, topics: &[(Topic, TopicDescription)]) -> Outcome<Extents> {
    each(topics, async |(topic, _)| {
        run.retried(NO_END_OFFSETS, async || unless_deleted(extents(run, &topic.name, None).await)).await
    })
    .await
}

async fn copy_extents(
    copier: &Copier<'_>,
    topics: &[(Topic, TopicDescription)],
    extents: &Extents,
) -> Outcome<Copied> {
    let parts =
        topics.iter().zip(extents).flat_map(|((topic, described), extents)| {
            described.partitions.iter().enumerate().map(move |(index, _)| {
                (topic, described, index, extents.as_ref().and_then(|all| all.get(index)))
            })
        });
    let copied = each(parts, async |(topic, described, index, extent)| match extent {
        Some(extent) => copier.copy(topic, described, index, *extent).await,
        None => Ok(None),
    });
    let mut copied = copied.await?.into_iter();
    let of_topic = |(_, described): &(Topic, TopicDescription)| {
        Vec::from_iter(copied.by_ref().take(described.partitions.len())).into_iter().collect()
    };
    Ok(topics.iter().map(of_topic).collect())
}

async fn add_topics(
    run: &Run<'_>,
    topics: &[(Topic, TopicDescription)],
    copied: Copied,
    manifest: &mut Manifest,
) -> Outcome {
    for ((topic, described), partitions) in topics.iter().zip(copied) {
        match partitions {
            Some(partitions) => manifest.topics.push(Topic { partitions, ..topic.clone() }),
            None => manifest.omissions.push(deleted(run, described).await?),
        }
    }
    Ok(())
}

/// Names a topic that could not be read, provided that it is really gone.
async fn deleted(run: &Run<'_>, topic: &TopicDescription) -> Outcome<String> {
    let name = &topic.name;
    match unless_deleted(run.admin.describe_topics(&[name]).await)? {
        None => Ok(format!("the topic {name}, which was deleted during the run")),
        Some(_) => Err(BackupError::Unready(format!(
            "the topic {name} was created again during the run, or its leaders do not serve it: run the command again"
        ))),
    }
}

/// Waits until each transaction that has records in a topic now has its marker too. Without that, one that is committed in
/// another partition, or whose offsets are, would be aborted by a restore.
async fn await_transactions(run: &Run<'_>, topic: &str, until: Instant) -> Result<(), AdminError> {
    let ends = run.admin.list_offsets(topic, None, OffsetSpec::Latest).await?;
    loop {
        let stable = run.admin.last_stable_offsets(topic).await?;
        if stable.iter().zip(&ends).all(|(stable, end)| stable.offset >= end.offset)
            || run.admin.transport().now() >= until
        {
            return Ok(());
        }
        run.admin.transport().sleep(LOOK_EVERY).await;
    }
}

/// The log start offset and the high watermark of some partitions of a topic, or of all.
pub(crate) async fn extents(
    run: &Run<'_>,
    topic: &str,
    partitions: Option<&[i32]>,
) -> Result<Vec<(i64, i64)>, AdminError> {
    let starts = run.admin.list_offsets(topic, partitions, OffsetSpec::Earliest).await?;
    let ends = run.admin.list_offsets(topic, partitions, OffsetSpec::Latest).await?;
    let offset = |at: &OffsetAt| at.offset.map_or(0, |offset| offset.0);
    Ok(starts.iter().zip(&ends).map(|(start, end)| (offset(start).min(offset(end)), offset(end))).collect())
}

fn unless_deleted<T>(result: Result<T, AdminError>) -> Outcome<Option<T>> {
    match result {
        Ok(value) => Ok(Some(value)),
        Err(error) if error.is_not_found() => Ok(None),
        Err(AdminError::Refused { code, subject, .. }) if code.is_retriable() => {
            Err(BackupError::Unready(format!(
                "{subject} has no leader that serves it, so the backup would lack its records: {code} `ottla doctor` shows why; --exclude leaves a topic out"
            )))
        }
        Err(error) => Err(error.into()),
    }
}
