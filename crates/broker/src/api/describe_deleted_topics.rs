//! DescribeDeletedTopics (20016, Ottla's own): the deleted topics whose files this broker still has.

use super::{Api, Handled, Need, OnView, Operation, ResourceType, ViewContext};
use wire::describe_deleted_topics::{DescribeDeletedTopicsRequest, DescribeDeletedTopicsResponse};

pub(super) struct DescribeDeletedTopics;

impl Api for DescribeDeletedTopics {
    type Request = DescribeDeletedTopicsRequest;
    const NEEDS: &'static [Need] = &[Need::new(Operation::Alter, ResourceType::Cluster)];
}

impl OnView for DescribeDeletedTopics {
    fn handle(
        cx: &ViewContext<'_>,
        request: DescribeDeletedTopicsRequest,
    ) -> Handled<DescribeDeletedTopicsResponse> {
        let (error_code, topics) = match cx.access::<Self>().cluster() {
            Ok(()) => (0, cx.directories.deleted_topics(request.name.as_deref())),
            Err(code) => (code.code(), Vec::new()),
        };
        Handled::Response(DescribeDeletedTopicsResponse { error_code, topics, ..Default::default() })
    }
}
