//! The messages of [`quorum::forming`] as requests.

use base::{BrokerId, Uuid};
use quorum::forming::{Charter, DirectoryState, Founder, Message};
use wire::peer_form::{Founder as WireFounder, PeerFormRequest};

/// A request for the state of the disk, or to accept a charter.
const ASK: i8 = 0;
/// The disk is empty.
const EMPTY: i8 = 1;
/// The disk has accepted a charter.
const PREPARED: i8 = 2;
/// The disk belongs to a cluster.
const MEMBER: i8 = 3;

pub(crate) fn to_wire(message: &Message) -> PeerFormRequest {
    let numbers = |voters: &[BrokerId]| voters.iter().map(|voter| voter.0).collect();
    match message {
        Message::Query { voters, charter } => {
            let (cluster_id, founders) = charter.as_ref().map(parts).unwrap_or_default();
            PeerFormRequest { voters: numbers(voters), kind: ASK, cluster_id, founders, ..Default::default() }
        }
        Message::Report { voters, directory, state } => {
            let (kind, (cluster_id, founders)) = match state {
                DirectoryState::Empty => (EMPTY, Default::default()),
                DirectoryState::Prepared(charter) => (PREPARED, parts(charter)),
                DirectoryState::Member(cluster_id) => (MEMBER, (*cluster_id, Vec::new())),
            };
            PeerFormRequest {
                voters: numbers(voters),
                kind,
                directory_id: *directory,
                cluster_id,
                founders,
                ..Default::default()
            }
        }
    }
}

fn parts(charter: &Charter) -> (Uuid, Vec<WireFounder>) {
    let founder = |founder: &Founder| WireFounder {
        node_id: founder.node.0,
        directory_id: founder.directory,
        ..Default::default()
    };
    (charter.cluster_id, charter.founders.iter().map(founder).collect())
}

/// `None` for a request that no node sends.
pub(crate) fn from_wire(request: PeerFormRequest) -> Option<Message> {
    let charter = || Charter {
        cluster_id: request.cluster_id,
        founders: request
            .founders
            .iter()
            .map(|founder| Founder { node: BrokerId(founder.node_id), directory: founder.directory_id })
            .collect(),
    };
    let voters = request.voters.iter().copied().map(BrokerId).collect();
    let state = match request.kind {
        ASK => {
            let charter = (!request.founders.is_empty()).then(charter);
            return Some(Message::Query { voters, charter });
        }
        EMPTY => DirectoryState::Empty,
        PREPARED => DirectoryState::Prepared(charter()),
        MEMBER => DirectoryState::Member(request.cluster_id),
        _ => return None,
    };
    Some(Message::Report { voters, directory: request.directory_id, state })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_message_survives_encoding() {
        let voters = vec![BrokerId(1), BrokerId(2)];
        let (cluster_id, directory) = (Uuid([7; 16]), Uuid([9; 16]));
        let founders = vec![Founder { node: BrokerId(1), directory }];
        let charter = Charter { cluster_id, founders };
        let tell = |state| Message::Report { voters: voters.clone(), directory, state };
        let messages = [
            Message::Query { voters: voters.clone(), charter: None },
            Message::Query { voters: voters.clone(), charter: Some(charter.clone()) },
            tell(DirectoryState::Empty),
            tell(DirectoryState::Prepared(charter)),
            tell(DirectoryState::Member(cluster_id)),
        ];
        for message in messages {
            assert_eq!(from_wire(to_wire(&message)), Some(message));
        }
        assert_eq!(from_wire(PeerFormRequest { kind: 9, ..Default::default() }), None);
    }
}
