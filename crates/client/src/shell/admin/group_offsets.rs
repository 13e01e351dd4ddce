//! The committed offsets of groups: reading, setting and deleting them.

use super::groups::GROUP;
use super::retry::Failed;
use super::{Admin, AdminError, Transport};
use crate::core::Target;
use base::EndOffset;
use std::collections::BTreeMap;
use wire::offset_commit::{OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use wire::offset_delete::{OffsetDeleteRequest, OffsetDeleteRequestPartition, OffsetDeleteRequestTopic};
use wire::offset_fetch::OffsetFetchRequest;

/// A committed offset.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct GroupOffset {
    /// The topic.
    pub topic: String,
    /// The partition.
    pub partition: i32,
    /// The offset of the next record that the group reads.
    pub offset: EndOffset,
    /// The text that was committed with it.
    pub metadata: String,
}

impl<T: Transport> Admin<T> {
    /// The offsets that a group has committed, in order of partition.
    ///
    /// # Errors
    /// `UNSTABLE_OFFSET_COMMIT` if an open transaction holds an offset of the group.
    pub async fn group_offsets(&self, id: &str) -> Result<Vec<GroupOffset>, AdminError> {
        self.offsets_of_group(id, false).await
    }

    /// The same, but fails if an open transaction is about to change one of them.
    ///
    /// # Errors
    /// `UNSTABLE_OFFSET_COMMIT`.
    pub async fn stable_group_offsets(&self, id: &str) -> Result<Vec<GroupOffset>, AdminError> {
        self.offsets_of_group(id, true).await
    }

    async fn offsets_of_group(&self, id: &str, require_stable: bool) -> Result<Vec<GroupOffset>, AdminError> {
        let request = OffsetFetchRequest {
            group_id: id.into(),
            topics: None,
            require_stable,
            ..OffsetFetchRequest::default()
        };
        let least = if require_stable { 7 } else { 2 };
        let attempt = || async {
            let coordinator = self.coordinator(GROUP, id).await?;
            let response = self.call(Target::Broker(coordinator), least..=7, request.clone()).await?;
            AdminError::check(response.error_code, id, None).map_err(Failed::answered)?;
            Ok(response)
        };
        let response = self.repeat(attempt).await?;
        let mut all = Vec::new();
        for topic in &response.topics {
            for partition in &topic.partitions {
                let subject = format!("{}-{}", topic.name, partition.partition_index);
                AdminError::check(partition.error_code, &subject, None)?;
                if partition.committed_offset >= 0 {
                    all.push(GroupOffset {
                        topic: topic.name.to_string(),
                        partition: partition.partition_index,
                        offset: EndOffset(partition.committed_offset),
                        metadata: partition.metadata.as_ref().map(ToString::to_string).unwrap_or_default(),
                    });
                }
            }
        }
        all.sort();
        Ok(all)
    }

    /// Sets committed offsets of a group that has no members. A group that does not exist is created.
    ///
    /// # Errors
    /// `UNKNOWN_MEMBER_ID` if the group has members.
    pub async fn set_group_offsets(&self, id: &str, offsets: &[GroupOffset]) -> Result<(), AdminError> {
        let mut topics: BTreeMap<&str, Vec<OffsetCommitRequestPartition>> = BTreeMap::new();
        for offset in offsets {
            topics.entry(&offset.topic).or_default().push(OffsetCommitRequestPartition {
                partition_index: offset.partition,
                committed_offset: offset.offset.0,
                committed_leader_epoch: -1,
                committed_metadata: Some(offset.metadata.as_str().into()),
                ..OffsetCommitRequestPartition::default()
            });
        }
        let topic = |(name, partitions): (&str, Vec<_>)| OffsetCommitRequestTopic {
            name: name.into(),
            partitions,
            ..OffsetCommitRequestTopic::default()
        };
        let request = OffsetCommitRequest {
            group_id: id.into(),
            generation_id_or_member_epoch: -1,
            retention_time_ms: -1,
            topics: topics.into_iter().map(topic).collect(),
            ..OffsetCommitRequest::default()
        };
        // The same offsets set twice are the same offsets.
        let attempt = || async {
            let coordinator = self.coordinator(GROUP, id).await?;
            let response = self.call(Target::Broker(coordinator), 2..=9, request.clone()).await?;
            for topic in &response.topics {
                for partition in &topic.partitions {
                    let subject = format!("{}-{}", topic.name, partition.partition_index);
                    AdminError::check(partition.error_code, &subject, None).map_err(Failed::answered)?;
                }
            }
            Ok(())
        };
        self.repeat(attempt).await
    }

    /// Deletes committed offsets of a group, of topics that none of its members reads.
    ///
    /// # Errors
    /// `GROUP_SUBSCRIBED_TO_TOPIC`, `GROUP_ID_NOT_FOUND`.
    pub async fn delete_group_offsets(
        &self,
        id: &str,
        partitions: &[(String, i32)],
    ) -> Result<(), AdminError> {
        let mut topics: BTreeMap<&str, Vec<OffsetDeleteRequestPartition>> = BTreeMap::new();
        for (topic, partition) in partitions {
            let partition = OffsetDeleteRequestPartition { partition_index: *partition };
            topics.entry(topic).or_default().push(partition);
        }
        let topic =
            |(name, partitions): (&str, Vec<_>)| OffsetDeleteRequestTopic { name: name.into(), partitions };
        let topics = topics.into_iter().map(topic).collect();
        let request = OffsetDeleteRequest { group_id: id.into(), topics };
        let attempt = || async {
            let coordinator = self.coordinator(GROUP, id).await?;
            let response = self.call(Target::Broker(coordinator), 0..=0, request.clone()).await?;
            AdminError::check(response.error_code, id, None).map_err(Failed::answered)?;
            for topic in &response.topics {
                for partition in &topic.partitions {
                    let subject = format!("{}-{}", topic.name, partition.partition_index);
                    AdminError::check(partition.error_code, &subject, None).map_err(Failed::answered)?;
                }
            }
            Ok(())
        };
        self.repeat(attempt).await
    }
}
