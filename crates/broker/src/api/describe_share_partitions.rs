//! DescribeSharePartitions (our own): the records that a share group waits for, in the partitions that this broker leads.

use super::{Access, Api, Denial, Malformed, Need, Operation, ResourceType};
use crate::groups::share::{Context, Queues};
use crate::node::request::{EncodedFrame, RawRequest};
use wire::describe_share_partitions::{DescribeSharePartitionsRequest, DescribeSharePartitionsResponse};

pub(super) struct DescribeSharePartitions;

impl Api for DescribeSharePartitions {
    type Request = DescribeSharePartitionsRequest;
    const NEEDS: &'static [Need] = &[
        Need::new(Operation::Describe, ResourceType::Group),
        Need::new(Operation::Describe, ResourceType::Topic).denial(Denial::Filtered),
    ];
}

pub(super) fn handle(queues: &mut Queues, raw: RawRequest, cx: &mut Context<'_>) -> Result<(), Malformed> {
    let request = super::decode::<DescribeSharePartitions>(&raw)?;
    let access = Access::of::<DescribeSharePartitions>(cx.view, &raw.caller);
    let mut response = DescribeSharePartitionsResponse::default();
    match access.group(&request.group_id) {
        Ok(()) => response.partitions = queues.describe(&request.group_id.as_str().into(), cx),
        Err(code) => response.error_code = code.code(),
    }
    response.partitions.retain(|partition| access.topic(&partition.topic_name).is_ok());
    cx.fx.respond(
        raw.token,
        super::encode::<DescribeSharePartitions>(&raw, response).map(EncodedFrame::bytes),
    );
    Ok(())
}
