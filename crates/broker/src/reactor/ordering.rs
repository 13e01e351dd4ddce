//! The requests of a client's connection take effect in order (ADR 0030).
//!
//! A request begins when all earlier ones are answered. Until then its frame is deferred, and the connection is not read. Nodes are
//! exempt: a link carries the requests of many clients, and those that others wait for.

use super::Reactor;
use super::connection::Connection;
use crate::node::effects::Effects;
use crate::node::request::ConnId;
use base::{Now, planted};
use bytes::Bytes;
use wire::ApiKey;

/// Consecutive requests of one of these APIs begin at once, and so share a flush. Their handlers keep the order.
const PIPELINED: [i16; 2] = [ApiKey::Produce.code(), ApiKey::OffsetCommit.code()];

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
    let Some(running) = connection.oldest_api() else { return true };
    let is_pipelined = PIPELINED.contains(&running) && frame.starts_with(&running.to_be_bytes());
    // A client that does not wait for its login is disconnected.
    let is_logging_in = connection.session.as_ref().is_some_and(|session| !session.is_open());
    is_pipelined || is_logging_in || connection.caller().node.is_some() || planted!(I14)
}
