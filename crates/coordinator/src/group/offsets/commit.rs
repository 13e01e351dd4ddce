//! OffsetCommit, and the offsets that a transaction commits when it ends.

use super::command::{CommitOffsets, CommitPartition, CommitTopic};
use super::error::CommitError;
use super::reply::TopicOutcome;
use crate::Producer;
use crate::group::hard::Hard;
use crate::group::outcome::Outcome;
use crate::group::record::{CommittedOffset, OffsetKey, Record};
use crate::group::reset::drop_overtaken;
use crate::group::soft::Soft;
use alloc::vec::Vec;
use base::{Now, Timestamp, TopicId, hit};

/// A commit, on its own or as a part of a transaction.
#[derive(Clone, Copy)]
pub(in crate::group) struct Commit<'a> {
    pub(in crate::group) request: &'a CommitOffsets,
    /// The producer of the transaction.
    pub(in crate::group) producer: Option<Producer>,
    /// True for an operator who sets offsets while the group has members.
    pub(in crate::group) is_reset: bool,
}

impl Commit<'_> {
    /// True if the sender claims no membership and needs none: the group is empty, or a transactional producer leaves out
    /// the member, as all did before KIP-447.
    pub(in crate::group) fn needs_no_member(&self, is_group_empty: bool) -> bool {
        let is_nobody = self.request.member.is_none() && self.request.instance.is_none();
        (is_group_empty || (self.producer.is_some() && is_nobody)) && !self.request.generation.is_some()
    }
}

/// Writes the offsets that pass all checks. The result has every partition of the request.
pub(in crate::group) fn commit(
    hard: &Hard,
    soft: &mut Soft,
    now: Now,
    commit: Commit<'_>,
    out: &mut Outcome,
) -> Vec<TopicOutcome<CommitError>> {
    let request = commit.request;
    let checked = check_commit(hard, soft, now, commit, out);
    let metadata_max = soft.config().offset_metadata_max;
    let mut verdicts = outcomes(&request.topics, |topic, partition| {
        checked.err().or_else(|| {
            let length = partition.metadata.as_str().encode_utf16().count();
            let is_too_long = || (length > metadata_max).then_some(CommitError::OffsetMetadataTooLarge);
            let is_staged = || commit.is_reset && is_staged(hard, request, topic, partition);
            is_staged().then_some(CommitError::UnstableOffsetCommit).or_else(is_too_long)
        })
    });
    let mut records = commit_records(commit, now.wall, &verdicts);
    drop_overtaken(hard, soft, request, &mut records);
    if records.iter().map(Record::size_bound).sum::<usize>() > soft.config().append_bytes_max {
        hit!(commit_too_large);
        verdicts = outcomes(&request.topics, |_, _| Some(CommitError::InvalidCommitOffsetSize));
    } else {
        out.records.extend(records);
    }
    verdicts
}

fn outcomes(
    topics: &[CommitTopic],
    verdict: impl Fn(&CommitTopic, &CommitPartition) -> Option<CommitError>,
) -> Vec<TopicOutcome<CommitError>> {
    let outcome = |topic: &CommitTopic| TopicOutcome {
        name: topic.name.clone(),
        id: topic.id,
        partitions: topic.partitions.iter().map(|entry| (entry.partition, verdict(topic, entry))).collect(),
    };
    topics.iter().map(outcome).collect()
}

fn commit_records(commit: Commit<'_>, now: Timestamp, verdicts: &[TopicOutcome<CommitError>]) -> Vec<Record> {
    let mut records = Vec::new();
    for (topic, verdict) in commit.request.topics.iter().zip(verdicts) {
        for (entry, (_, error)) in topic.partitions.iter().zip(&verdict.partitions) {
            if error.is_none() {
                records.push(commit_record(commit, topic, entry, now));
            }
        }
    }
    records
}

fn commit_record(
    Commit { request, producer, .. }: Commit<'_>,
    topic: &CommitTopic,
    entry: &CommitPartition,
    now: Timestamp,
) -> Record {
    let key =
        OffsetKey { group: request.group.clone(), topic: topic.name.clone(), partition: entry.partition };
    let expire_timestamp = request.retention.map(|retention| now.plus(retention));
    // The stored format with an expiry has neither leader epoch nor topic id. Clients that set an expiry send neither.
    let is_modern = expire_timestamp.is_none();
    let value = CommittedOffset {
        offset: entry.offset,
        leader_epoch: entry.leader_epoch.filter(|_| is_modern),
        metadata: entry.metadata.clone(),
        commit_timestamp: entry.timestamp.unwrap_or(now),
        expire_timestamp,
        topic_id: if is_modern { topic.id } else { TopicId::ZERO },
    };
    match producer {
        Some(producer) => Record::StagedOffset { producer, key, value },
        None => Record::OffsetCommit { key, value: Some(value) },
    }
}

fn is_staged(hard: &Hard, request: &CommitOffsets, topic: &CommitTopic, entry: &CommitPartition) -> bool {
    hard.group(&request.group).is_some_and(|group| group.is_staged(&topic.name, entry.partition))
}

/// Checks that the sender may commit for this group now. A commit also renews the session of the member.
fn check_commit(
    hard: &Hard,
    soft: &mut Soft,
    now: Now,
    commit: Commit<'_>,
    out: &mut Outcome,
) -> Result<(), CommitError> {
    let request = commit.request;
    if commit.is_reset {
        return Ok(());
    }
    let Some(group) = hard.group(&request.group) else {
        // The commit of a consumer that manages its partitions itself creates the group.
        return if request.generation.is_some() { Err(CommitError::GroupIdNotFound) } else { Ok(()) };
    };
    if let Some(consumers) = group.consumer_group() {
        return consumers.check_commit(commit, soft.consumers.topics());
    }
    if let Some(streams) = group.streams_group() {
        return streams.check_commit(commit);
    }
    if group.share_group().is_some() {
        return Err(CommitError::GroupIdNotFound);
    }
    if soft.live(&request.group).is_some() {
        return soft.with(hard, &request.group, now, out, |turn| turn.check_commit(commit));
    }
    if request.generation.is_some() { Err(CommitError::UnknownMemberId) } else { Ok(()) }
}
