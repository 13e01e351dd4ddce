//! The transactions of a job, and its state topic.
//!
//! [`Protocol`] decides the order of its operations.

use std::collections::BTreeSet;
use std::time::Duration;

use super::load::Load;
use super::report::Reporter;
use super::room;
use super::store::{Mark, Store, StoreConfig};
use crate::clock;
use crate::cluster::Cluster;
use crate::record::RECORD_BYTES_MAX;
use crate::source::{Reader as _, Topic};
use crate::stop::Stop;
use base::Span;
use bytes::Bytes;
use client::{
    Admin, AdminError, ErrorCode, OffsetSpec, ProduceError, ProducerRecord, ProducerSettings,
    TransactionError, TransactionSettings, TransactionalProducer,
};
use datafusion_common::DataFusionError;
use jobs::State;
use jobs::commit::{Facts, Protocol, Step};
use jobs::protocol::Task;

/// Half of the `delete.retention.ms` of state topics. A store that is further behind may miss a deletion.
const STALE_AFTER_MILLIS: i64 = 12 * 3_600_000;
/// While a transaction waits.
const CHECK_TOPICS_EVERY: Duration = Duration::from_secs(5);
const WAITS: &str = "its transaction: a leader or the transaction coordinator is unavailable, a disk is full, or too few replicas are in sync (see `ottla doctor`)";

pub(crate) struct Log<'a> {
    cluster: &'a Cluster,
    topic: client::Str,
    producer: TransactionalProducer,
    pub(crate) store: Store,
    /// The log start offset of the state topic.
    pub(crate) start: i64,
    pub(crate) protocol: Protocol,
}

/// What one transaction writes.
pub(crate) struct Commit {
    records: Vec<ProducerRecord>,
    changes: Vec<(Bytes, Option<Bytes>)>,
    /// Once it has committed.
    mark: Option<Mark>,
}

impl Commit {
    /// Takes the changes of a state, which has some.
    pub(crate) fn new(records: Vec<ProducerRecord>, state: &mut dataflow::State) -> Self {
        let changes =
            state.take_changes().into_iter().map(|(key, value)| (key.into(), value.map(Bytes::from)));
        Self { records, changes: changes.collect(), mark: None }
    }
}

impl<'a> Log<'a> {
    /// Batches have at most `batch_bytes`, unless they have one record.
    pub(crate) fn open(
        task: &Task,
        place: &StoreConfig,
        cluster: &'a Cluster,
        batch_bytes: usize,
        reporter: &mut Reporter<'_>,
    ) -> Result<Self, Stop> {
        let settings = ProducerSettings {
            cluster: cluster.settings.clone(),
            batch_bytes,
            request_bytes_max: RECORD_BYTES_MAX,
            // A commit sends what it has at once.
            linger: Span::from_secs(1),
            ..ProducerSettings::new(Vec::new())
        };
        let (mut protocol, mut producer, mut restored) = (Protocol::default(), None, None);
        while producer.is_none() || restored.is_none() {
            if protocol.next(Duration::ZERO, &Facts::default()) == Step::Fence {
                producer = Some(fence(task, settings.clone(), cluster, reporter)?);
            } else {
                restored = Some(restore(task, place, cluster, reporter)?);
            }
        }
        let (producer, (store, start)) = producer.zip(restored).expect("the loop has ended");
        Ok(Self { cluster, topic: task.state_topic.as_str().into(), producer, store, start, protocol })
    }

    pub(crate) fn transact(&mut self, commit: &mut Commit, reporter: &mut Reporter<'_>) -> Result<(), Stop> {
        let (millis, records) = (clock::now_millis(), std::mem::take(&mut commit.records));
        let mut of_state = commit.changes.iter().map(|(key, value)| ProducerRecord {
            topic: self.topic.clone(),
            partition: Some(0),
            key: Some(key.clone()),
            value: value.clone(),
            ..ProducerRecord::default()
        });
        let outputs = BTreeSet::from_iter(
            records.chunk_by(|a, b| a.topic == b.topic).map(|run| run[0].topic.to_string()),
        );
        let transaction = async {
            let last = of_state.next_back();
            self.producer.send_all(records.into_iter().chain(of_state)).await?;
            let last = match last {
                Some(record) => Some(self.producer.send(record).await?),
                None => None,
            };
            self.producer.commit().await?;
            let Some(last) = last else { return Ok(None) };
            Ok(last.await.ok().and_then(|delivered| delivered.offset))
        };
        let watched = async {
            tokio::select! {
                biased;
                last = transaction => last.map_err(failed),
                topic = first_deleted(self.cluster, &outputs) => Err(Stop::Retry(format!("its output {topic} was deleted"))),
            }
        };
        let last = reporter.during(self.cluster, WAITS, watched)??;
        let last = last.ok_or_else(|| Stop::Retry("the offset of its checkpoint is unknown".to_owned()))?;
        commit.mark = Some(Mark { offset: last.0 + 1, millis });
        Ok(())
    }

    /// Without a mark of its own, the commit leaves that of the store.
    pub(crate) fn store(&self, Commit { changes, mark, .. }: &Commit) -> Result<(), Stop> {
        let mark = mark.map_or_else(|| self.store.mark(), |mark| Ok(Some(mark)))?;
        Ok(self.store.write(
            changes.iter().map(|(key, value)| (key, value.as_ref())),
            mark.unwrap_or(Mark { offset: 0, millis: clock::now_millis() }),
        )?)
    }
}

/// A producer would wait for a deleted topic until its records expire.
async fn first_deleted(cluster: &Cluster, topics: &BTreeSet<String>) -> String {
    // Most transactions end before the first check, and need no connection.
    let (names, mut admin) = (Vec::from_iter(topics.iter().map(String::as_str)), None);
    loop {
        tokio::time::sleep(CHECK_TOPICS_EVERY).await;
        let own = admin.get_or_insert_with(|| Admin::new(cluster.settings.clone()));
        match own.describe_topics(&names).await {
            Err(AdminError::Refused { code: ErrorCode::UnknownTopicOrPartition, subject, .. }) => {
                return subject;
            }
            // A client that has reached no broker may have given up for good.
            Err(AdminError::Call(_)) => admin = None,
            Ok(_) | Err(AdminError::Refused { .. }) => {}
        }
    }
}

fn fence(
    task: &Task,
    settings: ProducerSettings,
    cluster: &Cluster,
    reporter: &mut Reporter<'_>,
) -> Result<TransactionalProducer, Stop> {
    let producer = TransactionalProducer::init(settings, TransactionSettings::new(&task.client_name));
    let producer = reporter.during(cluster, WAITS, producer)?.map_err(failed)?;
    let id = cluster.describe(&task.state_topic)?.id.to_string();
    if id != task.state_topic_id && !task.undeleted.contains(&(task.state_topic_id.clone(), id)) {
        return Err(Stop::Retry("its state topic was replaced".to_owned()));
    }
    Ok(producer)
}

/// A topic that rejects a record would do so again, unless a permission is missing or its limits for timestamps have changed.
fn failed(error: TransactionError) -> Stop {
    let is_final = |code: &ErrorCode| {
        [
            ErrorCode::InvalidRecord,
            ErrorCode::MessageTooLarge,
            ErrorCode::RecordListTooLarge,
            ErrorCode::InvalidTopicException,
        ]
        .contains(code)
    };
    if matches!(&error, TransactionError::Aborted(ProduceError::Refused { code, .. }) if is_final(code)) {
        return Stop::fail(format!("a topic rejects its records: {error}"));
    }
    if matches!(error, TransactionError::Send(_)) {
        return Stop::fail(format!("an entry of its state or a dead letter is larger than 16 MiB: {error}"));
    }
    if matches!(
        &error,
        TransactionError::Aborted(ProduceError::Refused { code: ErrorCode::TopicAuthorizationFailed, .. })
    ) {
        return Stop::Retry(format!("{error}: the job's owner needs Write on all of its output topics"));
    }
    Stop::Retry(error.to_string())
}

/// The store with all that is committed, and the log start offset.
/// The previous worker is fenced, so no transaction is open below the high watermark.
fn restore(
    task: &Task,
    place: &StoreConfig,
    cluster: &Cluster,
    reporter: &mut Reporter<'_>,
) -> Result<(Store, i64), Stop> {
    let topic = &task.state_topic;
    let offset = |spec| Ok::<_, Stop>(cluster.offsets(topic, spec)?.get(&0).copied().unwrap_or(0));
    let (now, start, end) = (clock::now_millis(), offset(OffsetSpec::Earliest)?, offset(OffsetSpec::Latest)?);
    // After the last record there is only the marker of its transaction.
    let is_usable = |mark: &Mark| {
        (start..=end).contains(&mark.offset)
            && (end - mark.offset <= 1 || (0..STALE_AFTER_MILLIS).contains(&(now - mark.millis)))
    };
    let store = place.open()?;
    let (store, mut mark) = match store.mark() {
        Ok(None) => (store, Mark { offset: start, millis: now }),
        Ok(Some(mark)) if is_usable(&mark) => (store, mark),
        Ok(Some(_)) | Err(_) => (place.replace(Some(store))?, Mark { offset: start, millis: now }),
    };
    let mut records = Topic::range(cluster, topic, mark.offset..end)?;
    let unusable = |error: DataFusionError| Stop::Retry(error.to_string());
    let mut load = Load::new(&store, place.memory_bytes).map_err(unusable)?;
    while let Some(batch) = records.next()? {
        let Some(last) = batch.last() else { continue };
        mark.offset = last.offset + 1;
        // Other keys are not those of a job.
        let is_entry = |key: &Bytes| key.first().is_some_and(|first| *first < u8::MAX);
        let changes =
            batch.into_iter().filter_map(|record| Some((record.key.filter(is_entry)?, record.value)));
        load.add(changes, mark).map_err(unusable)?;
        if reporter.is_due() {
            room::require(&store, task, cluster, reporter)?;
            reporter.send(
                State::Starting,
                Some(format!("restoring its state: offset {} of {end}", mark.offset)),
            )?;
        }
    }
    load.flush().map_err(unusable)?;
    Ok((store, start))
}
