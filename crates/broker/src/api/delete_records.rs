//! The handler of DeleteRecords (21). Its definition is in [`crate::protocol::delete_records`].

pub(super) use crate::protocol::delete_records::DeleteRecords;

use super::Malformed;
use super::access::Access;
use crate::job::Trim;
use crate::node::request::RawRequest;
use crate::owner::effects::Effects;
use crate::reactor::Reactor;
use crate::reactor::awaiting_flushes::AfterFlush;
use base::{EndOffset, Now};
use wire::ErrorCode;

/// "Up to the high watermark" as an offset.
const HIGH_WATERMARK: i64 = -1;

pub(super) fn handle(
    reactor: &mut Reactor,
    raw: RawRequest,
    _now: Now,
    fx: &mut Effects,
) -> Result<(), Malformed> {
    let request = super::decode::<DeleteRecords>(&raw)?;
    let mut trims = Vec::new();
    let access = Access::of::<DeleteRecords>(&reactor.view, &raw.caller);
    for topic in &request.topics {
        let allowed = access.topic(&topic.name).and_then(|()| match cluster::is_internal(&topic.name) {
            true => Err(ErrorCode::InvalidTopicException),
            false => Ok(()),
        });
        for part in &topic.partitions {
            let replica = allowed.and_then(|()| access.find_replica(&topic.name, part.partition_index));
            let to = (part.offset != HIGH_WATERMARK).then_some(EndOffset(part.offset));
            trims.push(replica.map(|replica| (replica.clone(), to)));
        }
    }
    let (ticket, mut pending) = (reactor.produces.next_ticket(), 0);
    for (replica, _) in trims.iter().flatten() {
        pending += u32::from(replica.await_acknowledged(reactor.owner().waiter(ticket, pending)));
    }
    reactor.after_flushes(ticket, pending, AfterFlush::DeleteRecords(Trim { raw, trims }), fx);
    Ok(())
}
