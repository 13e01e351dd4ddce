//! PeerJoin (Ottla's own): a node with an empty directory requests to become a member. The leader of the quorum admits
//! it as a member without a vote; other members return the leader's address.

use super::{Api, Malformed, NODE, Need};
use crate::node::identity::Address;
use crate::node::request::RawRequest;
use base::{BrokerId, Uuid};
use bytes::Bytes;
use wire::ErrorCode;
use wire::peer_join::{PeerJoinRequest, PeerJoinResponse};

pub(crate) struct PeerJoin;

impl Api for PeerJoin {
    type Request = PeerJoinRequest;
    const NEEDS: &'static [Need] = NODE;
}

/// The result of a join request.
#[derive(Clone, Debug)]
pub(crate) enum Admission {
    /// The node is a member of this cluster.
    Member(Uuid),
    /// Another node is the leader.
    Elsewhere(BrokerId, Address),
    /// Refused for now.
    Refused(String),
}

pub(crate) fn response(raw: &RawRequest, admission: Admission) -> Result<Bytes, Malformed> {
    let refused =
        |code: ErrorCode| PeerJoinResponse { error_code: code as i16, ..PeerJoinResponse::default() };
    let response = match admission {
        Admission::Member(cluster_id) => PeerJoinResponse { cluster_id, ..PeerJoinResponse::default() },
        Admission::Elsewhere(node, Address { host, port, .. }) => PeerJoinResponse {
            leader_id: node.0,
            leader_host: host.into(),
            leader_port: port,
            ..refused(ErrorCode::NotController)
        },
        Admission::Refused(text) => PeerJoinResponse {
            error_message: Some(text.into()),
            ..refused(ErrorCode::CoordinatorNotAvailable)
        },
    };
    super::encode::<PeerJoin>(raw, response)
}
