//! PeerPoll (Ottla's own): a broker without a controller listener fetches its Raft messages. The response waits for some.

use super::{Api, Malformed, NODE, Need};
use crate::node::request::RawRequest;
use bytes::Bytes;
use wire::peer_poll::{PeerPollRequest, PeerPollResponse, PolledMessage};

pub(crate) struct PeerPoll;

impl Api for PeerPoll {
    type Request = PeerPollRequest;
    const NEEDS: &'static [Need] = NODE;
}

pub(crate) fn response(raw: &RawRequest, messages: Vec<Bytes>) -> Result<Bytes, Malformed> {
    let messages = messages.into_iter().map(|message| PolledMessage { message, ..PolledMessage::default() });
    super::encode::<PeerPoll>(
        raw,
        PeerPollResponse { messages: messages.collect(), ..PeerPollResponse::default() },
    )
}
