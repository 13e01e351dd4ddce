//! PeerQuorum (Ottla's own): a Raft message of the metadata quorum. There is no response; Raft sends messages of its
//! own.

use super::{Api, NODE, Need};
use wire::peer_quorum::PeerQuorumRequest;

pub(crate) struct PeerQuorum;

impl Api for PeerQuorum {
    type Request = PeerQuorumRequest;
    const NEEDS: &'static [Need] = NODE;
}
