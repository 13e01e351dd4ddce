//! OffsetForLeaderEpoch (23): where an epoch ends, so that clients and followers find what was truncated.

use super::access::Access;
use super::{Api, Handled, Need, OnView, Operation, ResourceType, ViewContext};
use base::LeaderEpoch;
use wire::offset_for_leader_epoch::{
    EpochEndOffset, OffsetForLeaderEpochRequest, OffsetForLeaderEpochResponse, OffsetForLeaderPartition,
    OffsetForLeaderTopicResult,
};

pub(super) struct OffsetForLeaderEpoch;

impl Api for OffsetForLeaderEpoch {
    type Request = OffsetForLeaderEpochRequest;
    const NEEDS: &'static [Need] = &[Need::new(Operation::Describe, ResourceType::Topic)
        .or(Operation::ClusterAction, ResourceType::Cluster)];
}

impl OnView for OffsetForLeaderEpoch {
    fn handle(
        cx: &ViewContext<'_>,
        request: OffsetForLeaderEpochRequest,
    ) -> Handled<OffsetForLeaderEpochResponse> {
        let access = cx.access::<Self>();
        let topics = request.topics.into_iter().map(|topic| {
            let one = |part| response_for(&access, &topic.topic, part);
            let partitions = topic.partitions.iter().map(one).collect();
            OffsetForLeaderTopicResult {
                topic: topic.topic,
                partitions,
                ..OffsetForLeaderTopicResult::default()
            }
        });
        Handled::Response(OffsetForLeaderEpochResponse {
            topics: topics.collect(),
            ..OffsetForLeaderEpochResponse::default()
        })
    }
}

fn response_for(access: &Access<'_>, topic: &str, part: &OffsetForLeaderPartition) -> EpochEndOffset {
    let blank = EpochEndOffset { partition: part.partition, ..EpochEndOffset::default() };
    let found = access.find_replica(topic, part.partition).and_then(|replica| {
        replica.check_epoch(LeaderEpoch(part.current_leader_epoch)).map_err(|error| error.code)?;
        Ok(replica.end_of_epoch(LeaderEpoch(part.leader_epoch)))
    });
    match found {
        Ok(Some((epoch, end))) => EpochEndOffset { leader_epoch: epoch.0, end_offset: end.0, ..blank },
        Ok(None) => blank,
        Err(code) => EpochEndOffset { error_code: code as i16, ..blank },
    }
}
