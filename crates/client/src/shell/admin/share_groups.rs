//! The offsets of share groups (KIP-932): reading, setting and deleting them.

use super::groups::GROUP;
use super::retry::Failed;
use super::{Admin, AdminError, GroupOffset, Transport};
use crate::core::Target;
use base::EndOffset;
use std::collections::BTreeMap;
use wire::alter_share_group_offsets::{
    AlterShareGroupOffsetsRequest, AlterShareGroupOffsetsRequestPartition, AlterShareGroupOffsetsRequestTopic,
};
use wire::delete_share_group_offsets::{DeleteShareGroupOffsetsRequest, DeleteShareGroupOffsetsRequestTopic};
use wire::describe_share_group_offsets::{
    DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsRequestGroup,
};

/// The `protocol_type` of share groups.
pub const SHARE_PROTOCOL: &str = "share";

/// The position of a share group in a partition.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub struct ShareOffset {
    /// The topic.
    pub topic: String,
    /// The partition.
    pub partition: i32,
    /// The first offset that is not finished; `None` before the group's first fetch.
    pub start: Option<EndOffset>,
    /// The number of offsets that are not finished, if it is known.
    pub lag: Option<i64>,
}

impl<T: Transport> Admin<T> {
    /// The positions of a share group, in order of partition. A group of another type has none.
    ///
    /// # Errors
    /// When the broker has no share groups, or a partition's share coordinator is not available.
    pub async fn share_offsets(&self, id: &str) -> Result<Vec<ShareOffset>, AdminError> {
        let group =
            DescribeShareGroupOffsetsRequestGroup { group_id: id.into(), topics: None, ..Default::default() };
        let request = DescribeShareGroupOffsetsRequest { groups: vec![group], ..Default::default() };
        let attempt = || async {
            let coordinator = self.coordinator(GROUP, id).await?;
            let response = self.call(Target::Broker(coordinator), 0..=1, request.clone()).await?;
            let group = response.groups.first().ok_or_else(|| AdminError::silent(id))?;
            AdminError::check(group.error_code, id, group.error_message.as_ref())
                .map_err(Failed::answered)?;
            let mut all = Vec::new();
            for (topic, at) in
                group.topics.iter().flat_map(|topic| topic.partitions.iter().map(move |at| (topic, at)))
            {
                let subject = format!("{}-{}", topic.topic_name, at.partition_index);
                AdminError::check(at.error_code, &subject, at.error_message.as_ref())
                    .map_err(Failed::answered)?;
                all.push(ShareOffset {
                    topic: topic.topic_name.to_string(),
                    partition: at.partition_index,
                    start: (at.start_offset >= 0).then_some(EndOffset(at.start_offset)),
                    lag: (at.lag >= 0).then_some(at.lag),
                });
            }
            all.sort();
            Ok(all)
        };
        self.repeat(attempt).await
    }

    /// The start offsets of a share group, in the form of committed offsets.
    ///
    /// # Errors
    /// As [`Self::share_offsets`].
    pub async fn share_start_offsets(&self, id: &str) -> Result<Vec<GroupOffset>, AdminError> {
        let start = |at: ShareOffset| {
            Some(GroupOffset {
                offset: at.start?,
                topic: at.topic,
                partition: at.partition,
                metadata: String::new(),
            })
        };
        Ok(self.share_offsets(id).await?.into_iter().filter_map(start).collect())
    }

    /// Sets start offsets of a share group that has no members. All later records are delivered, also those that it had
    /// finished. A group that does not exist is created.
    ///
    /// # Errors
    /// `NON_EMPTY_GROUP`; `GROUP_ID_NOT_FOUND` for a group of another type.
    pub async fn set_share_offsets(&self, id: &str, offsets: &[GroupOffset]) -> Result<(), AdminError> {
        let mut topics: BTreeMap<&str, Vec<_>> = BTreeMap::new();
        for at in offsets {
            let (partition_index, start_offset) = (at.partition, at.offset.0);
            let partition = AlterShareGroupOffsetsRequestPartition {
                partition_index,
                start_offset,
                ..Default::default()
            };
            topics.entry(&at.topic).or_default().push(partition);
        }
        let topic = |(name, partitions): (&str, _)| AlterShareGroupOffsetsRequestTopic {
            topic_name: name.into(),
            partitions,
            ..Default::default()
        };
        let topics = topics.into_iter().map(topic).collect();
        let request = AlterShareGroupOffsetsRequest { group_id: id.into(), topics, ..Default::default() };
        let attempt = || async {
            let coordinator = self.coordinator(GROUP, id).await?;
            let response = self.call(Target::Broker(coordinator), 0..=0, request.clone()).await?;
            AdminError::check(response.error_code, id, response.error_message.as_ref())
                .map_err(Failed::answered)?;
            for (topic, at) in
                response.responses.iter().flat_map(|topic| topic.partitions.iter().map(move |at| (topic, at)))
            {
                let subject = format!("{}-{}", topic.topic_name, at.partition_index);
                AdminError::check(at.error_code, &subject, at.error_message.as_ref())
                    .map_err(Failed::answered)?;
            }
            Ok(())
        };
        self.repeat(attempt).await
    }

    /// Deletes what a share group without members has stored about topics.
    ///
    /// # Errors
    /// `NON_EMPTY_GROUP`, `GROUP_ID_NOT_FOUND`.
    pub async fn delete_share_offsets(&self, id: &str, topics: &[&str]) -> Result<(), AdminError> {
        let topic = |name: &&str| DeleteShareGroupOffsetsRequestTopic {
            topic_name: (*name).into(),
            ..Default::default()
        };
        let topics = topics.iter().map(topic).collect();
        let request = DeleteShareGroupOffsetsRequest { group_id: id.into(), topics, ..Default::default() };
        let attempt = || async {
            let coordinator = self.coordinator(GROUP, id).await?;
            let response = self.call(Target::Broker(coordinator), 0..=0, request.clone()).await?;
            AdminError::check(response.error_code, id, response.error_message.as_ref())
                .map_err(Failed::answered)?;
            for topic in &response.responses {
                // A topic without offsets is no reason to try again.
                AdminError::check(topic.error_code, &topic.topic_name, topic.error_message.as_ref())
                    .map_err(Failed::ForGood)?;
            }
            Ok(())
        };
        self.repeat(attempt).await
    }
}
