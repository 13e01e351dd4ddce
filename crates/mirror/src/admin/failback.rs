//! A topic that clients have written to is copied from the other cluster again. What both clusters have stays, and what only
//! this one has is set aside.

mod groups;
mod torn;

use super::{Compared, LOOK_EVERY, MirrorError, Outcome, link};
use crate::link::topics::{BOTH_EMPTY, PROMOTED};
use base::{EndOffset, LeaderEpoch, PartitionIndex};
use client::{
    Admin, AdminError, AlterOp, ConfigResource, Consumer, ConsumerRecord, ErrorCode, Header, NewTopic,
    Producer, ProducerRecord, Seek, TopicPartition,
};
use cluster::config::{
    Cut, MIRROR_COMPARING, MIRROR_CUTS_KEY, MIRROR_LINK_KEY, MIRROR_NOT_A_COPY, MIRROR_STATE_KEY,
    MIRROR_STOPPED,
};
use cluster::mirror_link::LinkNote;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::time::Instant;

/// How long to wait for records that are there.
const READ_TIMEOUT: Duration = Duration::from_secs(30);
/// Records per poll.
const POLL_MAX: usize = 1_000;
/// How often the cut is tried if a leader changes meanwhile.
const CUTS_MAX: usize = 5;

/// What both clusters have, by topic and partition.
pub type Found = BTreeMap<(String, i32), Compared>;

/// Topics that are to be copied again.
#[derive(Clone, Debug)]
pub struct Failback {
    /// The link to the cluster that has the records from now on.
    pub link: String,
    /// The topics. None: all that both clusters have and that are no copies.
    pub topics: BTreeSet<String>,
    /// Records that only this cluster has are deleted, instead of written to `TOPIC.diverged`.
    pub discards: bool,
    /// How long to wait for the brokers.
    pub patience: Duration,
}

/// What has been done.
#[derive(Debug)]
pub enum Step<'a> {
    /// The clusters have been compared.
    Compared(&'a Found),
    /// An open transaction was aborted: its transactional id, or its producer.
    Aborted(&'a str),
    /// So many records were written to these topics.
    SetAside(usize, &'a BTreeSet<String>),
    /// The topic is copied from now on.
    Copied(&'a str),
}

impl Failback {
    /// Compares the clusters. Unless `clients` is `None`, the topics are then copied again.
    ///
    /// # Errors
    /// If the clusters cannot be compared, or groups have members here that have read what will be gone. Topics that are not
    /// copied yet are what they were before.
    pub async fn run(
        &self,
        admin: &Admin,
        clients: Option<(Consumer, Producer)>,
        mut report: impl FnMut(Step),
    ) -> Outcome {
        let topics = self.topics(admin).await?;
        let mut stopped = BTreeSet::new();
        for topic in &topics {
            if state_of(admin, topic).await?.as_deref() == Some(MIRROR_STOPPED) {
                stopped.insert(topic.clone());
            }
        }
        for topic in &topics {
            let mut changes = vec![set(MIRROR_LINK_KEY, &self.link)];
            if !stopped.contains(topic) {
                changes.push(set(MIRROR_STATE_KEY, MIRROR_COMPARING));
            }
            alter(admin, topic, &changes).await?;
        }
        let mut not_copied = topics.clone();
        let is_plan = clients.is_none();
        let done = self.copy_again(admin, clients, &mut not_copied, &mut report).await;
        if is_plan || done.is_err() {
            // These topics become what they were.
            for topic in &not_copied {
                let mut changes = vec![(MIRROR_LINK_KEY.to_owned(), AlterOp::Delete)];
                if !stopped.contains(topic) {
                    changes.push((MIRROR_STATE_KEY.to_owned(), AlterOp::Delete));
                }
                alter(admin, topic, &changes).await?;
            }
        }
        done
    }

    /// Waits until a new link has looked at the source cluster.
    async fn topics(&self, admin: &Admin) -> Outcome<BTreeSet<String>> {
        let until = Instant::now() + self.patience;
        loop {
            let link = link(admin, &self.link).await?;
            if !self.topics.is_empty() {
                return Ok(self.topics.clone());
            }
            let reasons = link.conflicts.clone().into_iter().chain(link.notes(LinkNote::Omitted));
            let of_both = reasons
                .filter(|(_, reason)| [MIRROR_NOT_A_COPY, PROMOTED, BOTH_EMPTY].contains(&reason.as_str()));
            // Those that are compared are left over from an interrupted failback.
            let topics: BTreeSet<String> = of_both
                .map(|(topic, _)| topic)
                .chain(link.compared.keys().map(|(topic, _)| topic.clone()))
                .collect();
            if !topics.is_empty() {
                return Ok(topics);
            }
            if Instant::now() > until {
                return Err(match link.errors.values().next() {
                    Some(error) => MirrorError::Unready(format!("link {}: {error}", self.link)),
                    None => MirrorError::NotFound(format!(
                        "the link {} finds no topic that both clusters have and that is not mirrored",
                        self.link
                    )),
                });
            }
            tokio::time::sleep(LOOK_EVERY).await;
        }
    }

    /// Removes topics from `not_copied` as soon as their records are copied from the other cluster.
    async fn copy_again(
        &self,
        admin: &Admin,
        clients: Option<(Consumer, Producer)>,
        not_copied: &mut BTreeSet<String>,
        report: &mut impl FnMut(Step),
    ) -> Outcome {
        let topics = not_copied.clone();
        let mut found = self.compared(admin, &topics, |_| true).await?;
        torn::count(admin, &mut found).await;
        report(Step::Compared(&found));
        let Some(clients) = clients else { return Ok(()) };
        groups::check(admin, &found, self.patience).await?;
        for topic in &topics {
            alter(admin, topic, &[set(MIRROR_STATE_KEY, MIRROR_STOPPED)]).await?;
        }
        abort_transactions(admin, &topics, report).await?;
        // Records may have been written until now.
        let found = self.compared(admin, &topics, |part| part.is_stopped).await?;
        let only_here: Found = found.clone().into_iter().filter(|(_, part)| part.only_here() > 0).collect();
        if !self.discards && !only_here.is_empty() {
            let count = set_aside(admin, clients, &only_here).await?;
            let topics = only_here.keys().map(|(topic, _)| name_aside(topic)).collect();
            report(Step::SetAside(count, &topics));
        }
        groups::hand_over(admin, &found, self.patience).await?;
        for topic in &topics {
            cut(admin, topic, &found).await?;
            not_copied.remove(topic);
            report(Step::Copied(topic));
        }
        Ok(())
    }

    /// Waits until the leaders of all partitions have compared them.
    async fn compared(
        &self,
        admin: &Admin,
        topics: &BTreeSet<String>,
        is_ready: impl Fn(&Compared) -> bool,
    ) -> Outcome<Found> {
        let names: Vec<&str> = topics.iter().map(String::as_str).collect();
        let described = admin.describe_topics(&names).await?;
        let count: usize = described.iter().map(|topic| topic.partitions.len()).sum();
        let until = Instant::now() + self.patience;
        loop {
            let (mut found, errors) = match link(admin, &self.link).await {
                Ok(link) => (link.compared, link.errors),
                // A broker may have stopped, and is not one of the serving ones soon.
                Err(_) if Instant::now() <= until => {
                    tokio::time::sleep(LOOK_EVERY).await;
                    continue;
                }
                Err(error) => return Err(error),
            };
            found.retain(|(topic, _), _| topics.contains(topic));
            if found.len() == count && found.values().all(|part| part.error.is_none() && is_ready(part)) {
                return Ok(found);
            }
            if Instant::now() > until {
                let mut parts = found.iter();
                let error = parts.find_map(|((topic, index), part)| {
                    let unready = "it has an open transaction (see `ottla txn list`) or unreplicated records";
                    let error = part.error.as_deref().or((!is_ready(part)).then_some(unready))?;
                    Some(format!("{topic}-{index}: {error}"))
                });
                let of_link =
                    || errors.iter().next().map(|(broker, error)| format!("broker {broker}: {error}"));
                let text = error.or_else(of_link).unwrap_or_else(|| {
                    format!("{} of {count} partitions are compared: --timeout allows more time", found.len())
                });
                return Err(MirrorError::Unready(text));
            }
            tokio::time::sleep(LOOK_EVERY).await;
        }
    }
}

/// Aborts the transactions that are open in stopped topics. Their producers cannot write there any more.
async fn abort_transactions(
    admin: &Admin,
    topics: &BTreeSet<String>,
    report: &mut impl FnMut(Step),
) -> Outcome {
    for open in admin.list_transactions().await?.iter().filter(|listed| listed.state == "Ongoing") {
        if admin
            .describe_transaction(&open.id)
            .await?
            .partitions
            .iter()
            .any(|(topic, _)| topics.contains(topic))
        {
            admin.fence_producer(&open.id).await?;
            report(Step::Aborted(&open.id));
        }
    }
    for topic in topics {
        for hanging in admin.hanging_transactions(Some(topic)).await? {
            admin.abort_hanging(&hanging).await?;
            report(Step::Aborted(&format!("producer {}", hanging.producer_id)));
        }
    }
    Ok(())
}

/// Writes the records that only this cluster has to other topics, and returns how many there are.
async fn set_aside(
    admin: &Admin,
    (consumer, producer): (Consumer, Producer),
    only_here: &Found,
) -> Outcome<usize> {
    for topic in only_here.keys().map(|(topic, _)| topic).collect::<BTreeSet<_>>() {
        create_aside(admin, topic).await?;
    }
    let name = |(topic, partition): &(String, i32)| TopicPartition {
        topic: topic.as_str().into(),
        partition: *partition,
    };
    let (mut starts, mut torn) = (Vec::new(), BTreeMap::new());
    for (key, part) in only_here {
        let (batches, earliest) = torn::batches(admin, &name(key), part).await?;
        let first = batches.first().map_or(part.common, |batch| batch.start);
        // From an offset that retention has deleted, the consumer would jump to the end.
        starts.push((
            name(key),
            if earliest >= first { Seek::Beginning } else { Seek::Offset(EndOffset(first)) },
        ));
        torn.insert(name(key), (batches, part.common));
    }
    let is_only_here = |record: &ConsumerRecord| {
        let (part, offset) =
            (TopicPartition { topic: record.topic.clone(), partition: record.partition }, record.offset.0);
        torn.get(&part).is_none_or(|(batches, common)| {
            let batch = batches.get(batches.partition_point(|batch| batch.end <= offset));
            offset >= *common || batch.is_some_and(|batch| batch.contains(&offset))
        })
    };
    consumer.assign(&starts);
    let (mut open, mut count, mut read_at) = (only_here.clone(), 0, Instant::now());
    while !open.is_empty() {
        // A poll does not return for transaction markers alone.
        let polled = tokio::time::timeout(LOOK_EVERY, consumer.poll(POLL_MAX)).await;
        let records = polled.map(|polled| polled.records).unwrap_or_default();
        if !records.is_empty() {
            read_at = Instant::now();
        } else if read_at.elapsed() > READ_TIMEOUT {
            let text = "the records that only this cluster has cannot be read: see `ottla doctor`. If they are lost, add --discard";
            return Err(MirrorError::Unready(text.to_owned()));
        }
        let mut sent = Vec::new();
        for record in records.into_iter().filter(is_only_here) {
            sent.push(producer.send(aside(record)).await?);
        }
        count += sent.len();
        for delivery in sent {
            delivery.await?;
        }
        open.retain(|key, part| consumer.position(&name(key)).is_none_or(|at| at.0 < part.end));
    }
    Ok(count)
}

fn set(key: &str, value: &str) -> (String, AlterOp) {
    (key.to_owned(), AlterOp::Set(value.to_owned()))
}

async fn alter(admin: &Admin, topic: &str, changes: &[(String, AlterOp)]) -> Result<(), AdminError> {
    admin.alter_configs(&ConfigResource::Topic(topic.to_owned()), changes).await
}

/// The value of `ottla.mirror.state`. A topic that is a copy is refused.
async fn state_of(admin: &Admin, topic: &str) -> Outcome<Option<String>> {
    let keys = [MIRROR_LINK_KEY, MIRROR_STATE_KEY];
    let set = admin.describe_configs(&ConfigResource::Topic(topic.to_owned()), Some(&keys)).await?;
    let value = |key: &str| {
        let set = set.iter().find(|entry| entry.name == key && entry.source == client::ConfigSource::Topic);
        set.and_then(|entry| entry.value.clone())
    };
    let state = value(MIRROR_STATE_KEY);
    let is_unfinished = matches!(state.as_deref(), Some(MIRROR_COMPARING | MIRROR_STOPPED));
    match value(MIRROR_LINK_KEY) {
        Some(link) if !is_unfinished => {
            Err(MirrorError::Refused(format!("{topic} is copied over {link} already")))
        }
        Some(_) | None => Ok(state),
    }
}

async fn create_aside(admin: &Admin, topic: &str) -> Outcome {
    // It has to accept and keep every record, whatever the defaults of the brokers are.
    let configs = [
        ("cleanup.policy", "delete".to_owned()),
        ("retention.ms", "-1".to_owned()),
        ("retention.bytes", "-1".to_owned()),
        ("max.message.bytes", i32::MAX.to_string()),
        ("message.timestamp.before.max.ms", i64::MAX.to_string()),
        ("message.timestamp.after.max.ms", i64::MAX.to_string()),
    ];
    let configs = configs.map(|(key, value)| (key.to_owned(), value)).into();
    // It gets the only copy of its records. A replication factor would be refused while a broker is down.
    let described = admin.describe_topics(&[topic]).await?;
    let partitions = described.iter().flat_map(|topic| &topic.partitions);
    let replicas = Vec::from_iter(partitions.map(|part| part.replicas.clone()).max_by_key(Vec::len));
    match admin.create_topic_on(NewTopic { configs, ..NewTopic::named(&name_aside(topic)) }, &replicas).await
    {
        Err(AdminError::Refused { code: ErrorCode::TopicAlreadyExists, .. }) | Ok(_) => Ok(()),
        Err(error) => Err(error.into()),
    }
}

fn name_aside(topic: &str) -> String {
    format!("{topic}.diverged")
}

/// The record with its place in its headers.
fn aside(record: ConsumerRecord) -> ProducerRecord {
    let header = |key: &str, value: i64| Header {
        key: key.as_bytes().to_vec().into(),
        value: Some(value.to_string().into_bytes().into()),
    };
    let mut headers = record.headers;
    headers.push(header("ottla.partition", record.partition.into()));
    headers.push(header("ottla.offset", record.offset.0));
    ProducerRecord {
        topic: name_aside(record.topic.as_str()).into(),
        partition: None,
        key: record.key,
        value: record.value,
        headers,
        timestamp: Some(record.timestamp),
    }
}

/// Removes the records that only this cluster has, and begins to copy.
async fn cut(admin: &Admin, topic: &str, found: &Found) -> Outcome {
    for attempt in 1.. {
        let mut cuts = Vec::new();
        for part in admin.describe_topics(&[topic]).await?.iter().flat_map(|topic| &topic.partitions) {
            let compared = found.get(&(topic.to_owned(), part.index));
            if let Some((compared, offset)) = compared.zip(compared.and_then(Compared::cut)) {
                let cut = Cut {
                    partition: PartitionIndex(part.index),
                    offset: EndOffset(offset),
                    epoch: LeaderEpoch(part.leader_epoch + 1),
                    is_for_tier: compared.tier_cut.is_some(),
                };
                cuts.push(cut.to_string());
            }
        }
        let mut changes = vec![(MIRROR_STATE_KEY.to_owned(), AlterOp::Delete)];
        if !cuts.is_empty() {
            changes.push(set(MIRROR_CUTS_KEY, &cuts.join(",")));
        }
        match alter(admin, topic, &changes).await {
            // Another broker leads a partition since.
            Err(AdminError::Refused { code: ErrorCode::FencedLeaderEpoch, .. }) if attempt < CUTS_MAX => {}
            outcome => return Ok(outcome?),
        }
        tokio::time::sleep(LOOK_EVERY).await;
    }
    Ok(())
}
