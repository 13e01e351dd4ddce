//! Makes topics ready for their records, and writable afterwards.

use super::plan::{Planned, Stage};
use super::{repeat, send};
use crate::error::{BackupError, Outcome};
use crate::run::{Run, check};
use client::core::Target;
use client::{AlterOp, ConfigResource, ErrorCode, NewTopic};
use cluster::config::{
    EPOCH_MARGIN, MIRROR_ADOPTING_KEY, MIRROR_FOLLOWS_START_KEY, MIRROR_LINK_KEY, MIRROR_PROMOTED_KEY,
    MIRROR_PROMOTING, MIRROR_SOURCE_ID_KEY, MIRROR_STATE_KEY, MIRROR_STOPPED, RESTORE_LINK,
};
use std::collections::BTreeMap;
use wire::describe_mirror_links::DescribeMirrorLinksRequest;
use wire::restore_metadata::{RestoreMetadataRequest, RestoredTopic};

/// While a topic is written, nothing may remove its records. A log that has lost its end would be continued with a gap.
const WHILE_WRITING: [(&str, &str); 4] = [
    ("cleanup.policy", "delete"),
    ("retention.bytes", "-1"),
    ("retention.ms", "-1"),
    ("unclean.leader.election.enable", "false"),
];

/// A topic of which only some partitions are restored keeps its settings, and has its retention suspended.
fn while_writing(topic: &Planned<'_>) -> &'static [(&'static str, &'static str)] {
    if topic.only.is_empty() { &WHILE_WRITING } else { &[(MIRROR_FOLLOWS_START_KEY, "true")] }
}

/// Brings a topic to [`Stage::Writing`], with leader epochs above those of its source.
pub(super) async fn prepare(run: &Run<'_>, topic: &mut Planned<'_>) -> Outcome {
    let token = topic.incomplete_token();
    let own = [(MIRROR_LINK_KEY, RESTORE_LINK), (MIRROR_SOURCE_ID_KEY, &token)];
    let mut settings = topic.settings.clone();
    settings.retain(|key, _| !key.starts_with("ottla.mirror."));
    settings.extend(
        while_writing(topic).iter().chain(&own).map(|(key, value)| ((*key).to_owned(), (*value).to_owned())),
    );
    let partitions = i32::try_from(topic.source.partitions.len()).unwrap_or(i32::MAX);
    match topic.stage {
        Stage::Promoting | Stage::Finished => return Ok(()),
        Stage::Writing => {}
        Stage::Empty => {
            let set = settings.into_iter().map(|(key, value)| (key, AlterOp::Set(value)));
            adopt(run, topic, set.chain([(MIRROR_PROMOTED_KEY.to_owned(), AlterOp::Delete)]).collect())
                .await?
        }
        Stage::Missing => {
            let (name, configs) = (topic.name.clone(), settings.into_iter().collect());
            let new = NewTopic {
                name,
                partitions: Some(partitions),
                replication_factor: topic.replication_factor,
                configs,
            };
            let create = async || match topic.is_factor_explicit {
                true => run.admin.create_topic(new.clone()).await,
                false => run.admin.create_derived_topic(new.clone()).await,
            };
            topic.id = match repeat(run, create).await {
                Err(BackupError::Admin(error)) if error.code() == ErrorCode::TopicAlreadyExists => {
                    return Err(BackupError::Refused(format!(
                        "the topic {} was created meanwhile: run the command again",
                        topic.name
                    )));
                }
                created => created?.id,
            };
        }
    }
    if topic.stage != Stage::Missing {
        match repeat(run, async || run.admin.create_partitions(&topic.name, partitions).await).await {
            // It has them already.
            Err(BackupError::Admin(error)) if error.code() == ErrorCode::InvalidPartitions => {}
            grown => grown?,
        }
    }
    let epochs = topic.source.partitions.iter().map(|partition| partition.leader_epoch);
    let highest = epochs.chain(topic.source.segments().map(|segment| segment.last_batch.1)).fold(0, i32::max);
    let raised = RestoredTopic {
        topic_id: topic.id,
        leader_epoch: highest.saturating_add(EPOCH_MARGIN),
        ..RestoredTopic::default()
    };
    send(
        run,
        &topic.name,
        RestoreMetadataRequest { topics: vec![raised], ..RestoreMetadataRequest::default() },
    )
    .await
}

/// A client may write to an empty topic at any moment. So it is stopped first, and taken only if it is still empty then.
async fn adopt(run: &Run<'_>, topic: &Planned<'_>, settings: Vec<(String, AlterOp)>) -> Outcome {
    let stop = [(MIRROR_STATE_KEY, MIRROR_STOPPED), (MIRROR_ADOPTING_KEY, "true")];
    alter(run, topic, stop.map(|(key, value)| (key.to_owned(), AlterOp::Set(value.to_owned()))).into())
        .await?;
    let is_empty = is_finally_empty(run, topic).await;
    let resume = stop.map(|(key, _)| (key.to_owned(), AlterOp::Delete));
    alter(run, topic, settings.into_iter().filter(|_| is_empty == Ok(true)).chain(resume).collect()).await?;
    if is_empty? {
        return Ok(());
    }
    Err(BackupError::Refused(format!(
        "a client has written to the topic {} meanwhile: stop it, and restore under another name with --as",
        topic.name
    )))
}

async fn is_finally_empty(run: &Run<'_>, topic: &Planned<'_>) -> Outcome<bool> {
    let patience = run.patience();
    loop {
        let mut ends = BTreeMap::new();
        for broker in run.admin.brokers().await? {
            let response =
                run.admin.call(Target::Broker(broker), 0..=0, DescribeMirrorLinksRequest::default()).await?;
            check(response.error_code, &topic.name, None)?;
            let own = response.stopped.iter().filter(|end| end.topic.as_str() == topic.name);
            ends.extend(own.map(|end| (end.partition_index, end.end_offset)));
        }
        let partitions =
            run.admin.describe_topics(&[&topic.name]).await?.pop().map_or(0, |found| found.partitions.len());
        let has_records = ends.iter().any(|(index, end)| topic.restores(*index) && *end > 0);
        // The other partitions have to be stopped too: the promotion would abort their open transactions.
        if ends.len() == partitions || has_records {
            return Ok(!has_records);
        }
        patience
            .wait(|| {
                format!("not all leaders of {} have stopped it, or it has open transactions", topic.name)
            })
            .await?;
    }
}

/// Gives a topic its own settings. Unless it is a mirror topic, the brokers then promote it: they abort its open transactions,
/// and forget its producers.
pub(super) async fn finish(run: &Run<'_>, topic: &Planned<'_>) -> Outcome {
    if topic.stage >= Stage::Promoting || current_stage(run, topic).await? >= Stage::Promoting {
        return Ok(());
    }
    let mut changes: BTreeMap<String, AlterOp> =
        while_writing(topic).iter().map(|(key, _)| ((*key).to_owned(), AlterOp::Delete)).collect();
    if topic.is_mirror() {
        changes.insert(MIRROR_SOURCE_ID_KEY.to_owned(), AlterOp::Delete);
    } else {
        changes.insert(MIRROR_SOURCE_ID_KEY.to_owned(), AlterOp::Set(topic.token.clone()));
        changes.insert(MIRROR_STATE_KEY.to_owned(), AlterOp::Set(MIRROR_PROMOTING.to_owned()));
    }
    changes.extend(topic.settings.iter().map(|(key, value)| (key.clone(), AlterOp::Set(value.clone()))));
    alter(run, topic, changes.into_iter().collect()).await
}

pub(super) async fn await_finished(run: &Run<'_>, topic: &Planned<'_>) -> Outcome {
    let patience = run.patience();
    while current_stage(run, topic).await? < Stage::Finished {
        patience
            .wait(|| format!("the topic {} has all its records, but is not writable yet", topic.name))
            .await?;
    }
    Ok(())
}

/// Fails if the topic is no longer the one that this run has prepared.
pub(super) async fn current_stage(run: &Run<'_>, topic: &Planned<'_>) -> Outcome<Stage> {
    let patience = run.patience();
    loop {
        let found = repeat(run, async || {
            Ok((run.admin.describe_topics(&[&topic.name]).await?, topic.marks(run).await?))
        });
        let (described, marks) = found.await?;
        match topic.stage_of(&marks).filter(|_| described.iter().all(|found| found.id == topic.id)) {
            Some(stage) => return Ok(stage),
            // The metadata of this broker may lag.
            None => {
                patience
                    .wait(|| format!("the topic {} was replaced or changed during the restore", topic.name))
                    .await?
            }
        }
    }
}

async fn alter(run: &Run<'_>, topic: &Planned<'_>, changes: Vec<(String, AlterOp)>) -> Outcome {
    repeat(run, async || run.admin.alter_configs(&ConfigResource::Topic(topic.name.clone()), &changes).await)
        .await
}
