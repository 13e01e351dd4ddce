//! The handler of ListOffsets (2). Its definition is in [`crate::protocol::list_offsets`].

pub(super) use crate::protocol::list_offsets::ListOffsets;

use super::Malformed;
use super::access::Access;
use crate::node::request::RawRequest;
use crate::owner::effects::Effects;
use crate::protocol::list_offsets::{DEBUGGING_REPLICA, LATEST, MAX_TIMESTAMP};
use crate::reactor::Reactor;
use crate::reactor::awaiting_flushes::AfterFlush;
use base::{Now, Uuid};

pub(super) fn handle(
    reactor: &mut Reactor,
    raw: RawRequest,
    now: Now,
    fx: &mut Effects,
) -> Result<(), Malformed> {
    let mut request = super::decode::<ListOffsets>(&raw)?;
    let partitions = request.topics.iter().flat_map(|topic| {
        topic.partitions.iter().map(|part| (topic.name.as_str(), Uuid::ZERO, part.partition_index))
    });
    let Some(raw) = reactor.unless_about_to_lead::<ListOffsets>(raw, partitions) else { return Ok(()) };
    if raw.head.version == 0 {
        // The end of the log counts as a segment that is written to now.
        let parts = request.topics.iter_mut().flat_map(|topic| &mut topic.partitions);
        parts.filter(|part| part.timestamp >= now.wall.0).for_each(|part| part.timestamp = LATEST);
    }
    let ticket = reactor.produces.next_ticket();
    let access = Access::of::<ListOffsets>(&reactor.view, &raw.caller).silent();
    let mut pending = 0;
    for topic in request.topics.iter().filter(|_| request.replica_id != DEBUGGING_REPLICA) {
        let parts = topic
            .partitions
            .iter()
            .filter(|part| part.timestamp >= LATEST || part.timestamp == MAX_TIMESTAMP);
        for replica in parts.filter_map(|part| access.find_replica(&topic.name, part.partition_index).ok()) {
            pending += u32::from(replica.await_acknowledged(reactor.owner().waiter(ticket, pending)));
        }
    }
    reactor.after_flushes(ticket, pending, AfterFlush::ListOffsets(raw, request), fx);
    Ok(())
}
