//! Makes the restored state of a SQL job fit the restored topics.
//!
//! A job's checkpoint has the ids of its topics, and the job fails if one of them changes. Restored topics have the same offsets
//! and new ids, so the checkpoint is written again with those.

use super::plan::Planned;
use crate::error::{BackupError, Outcome};
use crate::manifest::Resource;
use crate::run::Run;
use bytes::Bytes;
use client::{
    Consumer, ConsumerEvent, ConsumerSettings, Isolation, Producer, ProducerRecord, ProducerSettings, Seek,
    TopicPartition,
};
use cluster::config::SqlJob;
use std::time::Duration;

/// The key of the checkpoint in a state topic. Its value is JSON. The format of the state pins both.
const CHECKPOINT_KEY: [u8; 4] = [0; 4];
const RECORDS_MAX: usize = 10_000;

pub(super) async fn prepare(
    run: &Run<'_>,
    job: &Resource,
    topics: &[Planned<'_>],
    is_dry_run: bool,
) -> Outcome {
    let state = SqlJob::state_topic_name(&job.name);
    if !topics.iter().any(|topic| topic.name == state) {
        return Err(BackupError::Refused(format!(
            "its state topic {state} is not restored. --skip jobs leaves jobs out"
        )));
    }
    if job
        .configs
        .get("inputs")
        .into_iter()
        .flatten()
        .flat_map(|inputs| inputs.lines())
        .any(|input| !SqlJob::is_topic(input))
    {
        run.note(format!(
            "the job {} has lost its replication slot in PostgreSQL: delete it and create it again",
            job.name
        ));
    }
    if is_dry_run {
        return Ok(());
    }
    let Some(old) = checkpoint(run, &state).await? else { return Ok(()) };
    let old = String::from_utf8_lossy(&old);
    let quoted = |id: &dyn std::fmt::Display| format!("\"{id}\"");
    let new = topics
        .iter()
        .fold(old.to_string(), |json, topic| json.replace(&quoted(&topic.source.id), &quoted(&topic.id)));
    if new == old {
        return Ok(());
    }
    let cluster = client(run);
    let producer = Producer::new(ProducerSettings {
        request_bytes_max: 16 << 20,
        cluster,
        ..ProducerSettings::new(Vec::new())
    });
    let (key, value) = (Some(Bytes::from_static(&CHECKPOINT_KEY)), Some(new.into()));
    let record = ProducerRecord {
        topic: state.as_str().into(),
        partition: Some(0),
        key,
        value,
        headers: Vec::new(),
        timestamp: None,
    };
    let unwritten = |error: &dyn std::fmt::Display| {
        BackupError::Refused(format!("its checkpoint cannot be written: {error}"))
    };
    // A leader refuses the record until it has learned of the promotion.
    let patience = run.patience();
    while let Err(error) = producer.send(record.clone()).await.map_err(|error| unwritten(&error))?.await {
        patience.wait(|| unwritten(&error).to_string()).await?;
    }
    Ok(())
}

/// The last committed one.
async fn checkpoint(run: &Run<'_>, state: &str) -> Outcome<Option<Bytes>> {
    let consumer = Consumer::new(ConsumerSettings {
        cluster: client(run),
        isolation: Isolation::ReadCommitted,
        ..ConsumerSettings::new(Vec::new())
    });
    consumer.assign(&[(TopicPartition { topic: state.into(), partition: 0 }, Seek::Beginning)]);
    let (mut last, patience) = (None, Duration::from_nanos(run.settings.request_timeout.as_nanos()));
    loop {
        let polled = tokio::time::timeout(patience, consumer.poll(RECORDS_MAX)).await;
        let polled = polled.map_err(|_| {
            BackupError::Unready(format!("{state} cannot be read in time: run the command again"))
        })?;
        let own = polled.records.into_iter().rfind(|record| record.key.as_deref() == Some(&CHECKPOINT_KEY));
        last = own.map_or(last, |record| record.value);
        for event in polled.events {
            if let ConsumerEvent::Partition { error, .. } = &event {
                return Err(BackupError::Refused(format!("{state} cannot be read: {error}")));
            }
            if matches!(event, ConsumerEvent::End(_)) {
                return Ok(last);
            }
        }
    }
}

/// The settings of an ordinary client, whose records get their offsets from the broker.
fn client(run: &Run<'_>) -> client::ClusterSettings {
    client::ClusterSettings { client_id: None, ..run.settings.clone() }
}
