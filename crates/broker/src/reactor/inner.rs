//! Requests without a connection of their own: those of this node's gateway, and those that other nodes send in
//! envelopes. Each is handled as the only request of a connection that exists in memory only, so that the limits of its
//! client do not delay other requests.

use super::Reactor;
use super::connection::Connection;
use crate::node::request::{ConnId, EncodedFrame, Token};
use crate::owner::effects::Effects;
use crate::owner::mail::{GatewayMail, LocalRequest};
use crate::protocol::envelope;
use crate::security::caller::Caller;
use base::Now;
use bytes::Bytes;
use wire::{ErrorCode, RequestHead};

/// The first id of these connections. The ids of sockets count up from zero.
const FIRST: u64 = 1 << 63;

/// What a response is for, if it is not sent over a socket.
#[derive(Debug)]
pub(crate) enum Receiver {
    /// The gateway of this node, which has this number for the request.
    Gateway(u64),
    /// The node that has sent this envelope.
    Envelope(Token, RequestHead),
}

impl Reactor {
    /// Handles a request of this node's gateway.
    pub(super) fn local_request(&mut self, now: Now, request: LocalRequest, fx: &mut Effects) {
        let LocalRequest { number, caller, frame } = request;
        self.inner_request(now, (*caller).clone(), frame, Receiver::Gateway(number), fx);
    }

    /// Handles a client's request that another node has sent in an envelope.
    pub(crate) fn inner_request(
        &mut self,
        now: Now,
        caller: Caller,
        frame: Bytes,
        receiver: Receiver,
        fx: &mut Effects,
    ) {
        self.inner += 1;
        let conn = ConnId(FIRST + self.inner);
        let mut connection = Connection::new(caller);
        connection.receiver = Some(receiver);
        self.connections.insert(conn, connection);
        self.frame(now, conn, frame, fx);
    }

    /// Passes the response on. Without one, the request could not be read.
    pub(super) fn respond_to(
        &mut self,
        receiver: Receiver,
        response: Option<EncodedFrame>,
        fx: &mut Effects,
    ) {
        match receiver {
            Receiver::Gateway(number) => {
                fx.send(GatewayMail::Done { number, response });
            }
            Receiver::Envelope(token, head) => {
                let wrapped = match response {
                    Some(response) => envelope::wrap_frame(&head, response),
                    None => envelope::refuse(&head, ErrorCode::InvalidRequest).map(EncodedFrame::bytes),
                };
                match wrapped {
                    Ok(wrapped) => self.complete(token, wrapped, fx),
                    Err(error) => self.refuse(token.conn, &format!("{error:?}"), fx),
                }
            }
        }
    }
}
