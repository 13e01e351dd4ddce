//! The handler of PeerPoll (Ottla's own). Its definition is in [`crate::protocol::peer_poll`].

pub(super) use crate::protocol::peer_poll::PeerPoll;

use super::Malformed;
use crate::metadata::Metadata;
use crate::node::request::RawRequest;
use crate::owner::effects::Effects;
use base::Now;
use wire::peer_poll::PeerPollRequest;

pub(super) fn handle(
    metadata: &mut Metadata,
    raw: RawRequest,
    now: Now,
    fx: &mut Effects,
) -> Result<(), Malformed> {
    let PeerPollRequest { takes_links, .. } = super::decode::<PeerPoll>(&raw)?;
    metadata.hold_poll(now, raw.without_body(), takes_links, fx);
    Ok(())
}
