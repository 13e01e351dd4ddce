//! The handler of PeerJoin (Ottla's own). Its definition is in [`crate::protocol::peer_join`].

pub(super) use crate::protocol::peer_join::PeerJoin;

use super::Malformed;
use crate::metadata::Metadata;
use crate::node::request::RawRequest;
use crate::owner::effects::Effects;
use base::{BrokerId, Now};
use wire::peer_join::PeerJoinRequest;

pub(super) fn handle(
    metadata: &mut Metadata,
    raw: RawRequest,
    _now: Now,
    fx: &mut Effects,
) -> Result<(), Malformed> {
    let PeerJoinRequest { node_id, directory_id, .. } = super::decode::<PeerJoin>(&raw)?;
    metadata.admit(raw.without_body(), BrokerId(node_id), directory_id, fx);
    Ok(())
}
