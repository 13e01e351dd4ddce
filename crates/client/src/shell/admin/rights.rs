//! What the client itself may do (KIP-430). A client without the right Describe gets no operation at all.

use super::groups::GROUP;
use super::retry::Failed;
use super::{Admin, AdminError, Transport};
use crate::core::Target;
use wire::ErrorCode;
use wire::acl::Operation;
use wire::describe_cluster::DescribeClusterRequest;
use wire::describe_groups::DescribeGroupsRequest;
use wire::metadata::{MetadataRequest, MetadataRequestTopic};

impl<T: Transport> Admin<T> {
    /// The operations on the cluster that this client may do.
    ///
    /// # Errors
    /// When no broker answers.
    pub async fn cluster_operations(&self) -> Result<Vec<Operation>, AdminError> {
        let request =
            DescribeClusterRequest { include_cluster_authorized_operations: true, ..Default::default() };
        let response = self.call(Target::Any, 0..=2, request).await?;
        AdminError::check(response.error_code, "cluster", response.error_message.as_ref())?;
        operations(Ok(response.cluster_authorized_operations))
    }

    /// The operations on a topic that this client may do.
    ///
    /// # Errors
    /// `UNKNOWN_TOPIC_OR_PARTITION`.
    pub async fn topic_operations(&self, name: &str) -> Result<Vec<Operation>, AdminError> {
        let request = MetadataRequest {
            topics: Some(vec![MetadataRequestTopic { name: Some(name.into()), ..Default::default() }]),
            allow_auto_topic_creation: false,
            include_topic_authorized_operations: true,
            ..Default::default()
        };
        let topic = self.call(Target::Any, 8..=13, request).await?.topics.pop();
        let topic = topic.ok_or_else(|| AdminError::silent(name))?;
        operations(
            AdminError::check(topic.error_code, name, None).map(|()| topic.topic_authorized_operations),
        )
    }

    /// The operations on a group that this client may do. The group need not exist.
    ///
    /// # Errors
    /// When its coordinator does not answer.
    pub async fn group_operations(&self, id: &str) -> Result<Vec<Operation>, AdminError> {
        let request = DescribeGroupsRequest {
            groups: vec![id.into()],
            include_authorized_operations: true,
            ..Default::default()
        };
        let attempt = || async {
            let coordinator = self.coordinator(GROUP, id).await?;
            // From version 6 on, an unknown group is an error.
            let group = self.call(Target::Broker(coordinator), 3..=5, request.clone()).await?.groups.pop();
            let group = group.ok_or_else(|| AdminError::silent(id))?;
            AdminError::check(group.error_code, id, None).map_err(Failed::answered)?;
            Ok(group.authorized_operations)
        };
        operations(self.repeat(attempt).await)
    }
}

fn operations(bits: Result<i32, AdminError>) -> Result<Vec<Operation>, AdminError> {
    let bits = match bits {
        Err(AdminError::Refused {
            code: ErrorCode::TopicAuthorizationFailed | ErrorCode::GroupAuthorizationFailed,
            ..
        }) => 0,
        other => other?,
    };
    Ok(Operation::ALL.iter().copied().filter(|operation| bits & (1 << *operation as i8) != 0).collect())
}
