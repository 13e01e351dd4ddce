//! PeerProgress (20005, Ottla's own): a follower reports its flushed offsets and damaged batches, for which Fetch has
//! no fields. There is no response.

use super::{Api, Malformed, NODE, Need};
use crate::job::Job;
use crate::node::request::{EncodedFrame, RawRequest};
use crate::owner::effects::Effects;
use crate::reactor::Reactor;
use base::{BrokerId, EndOffset, LeaderEpoch, Now, PartitionIndex, TopicId, hit};
use cluster::partition::Incarnation;
use wire::peer_progress::PeerProgressRequest;

pub(super) struct PeerProgress;

impl Api for PeerProgress {
    type Request = PeerProgressRequest;
    const NEEDS: &'static [Need] = NODE;
}

pub(super) fn handle(
    reactor: &mut Reactor,
    raw: RawRequest,
    now: Now,
    fx: &mut Effects,
) -> Result<(), Malformed> {
    let request = super::decode::<PeerProgress>(&raw)?;
    reactor.complete(raw.token, EncodedFrame::default(), fx);
    if raw.caller.node != Some(BrokerId(request.replica_id)) {
        hit!(progress_of_an_unknown_node);
        fx.close.push(raw.token.conn);
        return Ok(());
    }
    let from = Incarnation { id: BrokerId(request.replica_id), epoch: request.replica_epoch };
    for topic in request.topics {
        for part in topic.partitions {
            let replica = reactor.view.replica(TopicId(topic.topic_id), PartitionIndex(part.partition_index));
            let Some(replica) = replica else { continue };
            let epoch = LeaderEpoch(part.leader_epoch);
            if part.flushed_offset >= 0 {
                let flushed = EndOffset(part.flushed_offset);
                fx.with_replica(|fx| replica.flush_reported(from, epoch, flushed, now.mono, fx));
            }
            if part.damaged_offset >= 0 && replica.leads_in(epoch) {
                // The batch may have been damaged in transfer, so this node checks its own copy.
                let from = EndOffset(part.damaged_offset);
                let most = reactor.view.node.config.replication.fetch_bytes_max;
                let bytes_max = u64::try_from(most).unwrap_or(0);
                let replica = replica.clone();
                fx.jobs.push(Job::Partition(replica::Job::Verify { replica, from, bytes_max }));
            }
        }
    }
    Ok(())
}
