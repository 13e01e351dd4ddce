//! The requests of a client's connection take effect in order (`docs/internals/design/requests.md`).
//!
//! A request begins when all earlier ones are answered. Until then its frame is deferred, and the connection is not read. Nodes are
//! exempt: a link carries the requests of many clients, and those that others wait for.

use super::Reactor;
use super::connection::Connection;
use crate::node::request::ConnId;
use crate::owner::effects::Effects;
use base::{Now, planted};
use bytes::Bytes;
use wire::ApiKey;

/// Consecutive requests of one of these APIs begin at once, and so share a flush. Their handlers keep the order.
const PIPELINED: [i16; 2] = [ApiKey::Produce.code(), ApiKey::OffsetCommit.code()];
/// One request of the first API begins beside those of the second, and the other way round, because their effects
/// commute until the transaction ends. librdkafka sends each pair on one connection.
const COMMUTING: [[i16; 2]; 2] = [
    [ApiKey::AddOffsetsToTxn.code(), ApiKey::AddPartitionsToTxn.code()],
    [ApiKey::TxnOffsetCommit.code(), ApiKey::Produce.code()],
];

impl Reactor {
    /// Handles a frame from a socket, now or after the earlier ones.
    pub(super) fn frame_in_order(&mut self, now: Now, conn: ConnId, frame: Bytes, fx: &mut Effects) {
        let Some(connection) = self.connections.get_mut(&conn) else { return };
        if connection.deferred.is_empty() && may_begin(connection, &frame) {
            self.frame(now, conn, frame, fx);
        } else {
            connection.deferred.push_back(frame);
        }
    }

    /// Handles the deferred frames of the connections whose earlier requests are answered.
    pub(super) fn begin_deferred(&mut self, now: Now, fx: &mut Effects) {
        while let Some(conn) = self.unblocked.pop_first() {
            while let Some(connection) = self.connections.get_mut(&conn)
                && connection.deferred.front().is_some_and(|frame| may_begin(connection, frame))
                && let Some(frame) = connection.deferred.pop_front()
            {
                self.frame(now, conn, frame, fx);
            }
            fx.resumed.push(conn);
        }
    }
}

fn may_begin(connection: &Connection, frame: &[u8]) -> bool {
    let Some(oldest) = connection.apis_in_flight().next() else { return true };
    // The requests in flight are all of the oldest one's API, or of its pair.
    let is_pipelined = frame.first_chunk().map(|key| i16::from_be_bytes(*key)).is_some_and(|next| {
        let is_paired = COMMUTING.contains(&[oldest, next]) || COMMUTING.contains(&[next, oldest]);
        let ends_early = planted!(I23) && next == ApiKey::EndTxn.code();
        (oldest == next || is_paired || ends_early)
            && (PIPELINED.contains(&next) || connection.apis_in_flight().all(|api| api != next))
    });
    // A client that does not wait for its login is disconnected.
    let is_logging_in = connection.session.as_ref().is_some_and(|session| !session.is_open());
    is_pipelined || is_logging_in || connection.caller().node.is_some() || planted!(I14)
}
