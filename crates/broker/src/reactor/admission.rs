//! Disconnects the clients that the listeners for clients would not accept: anonymous ones on a listener between nodes, and those
//! whose credentials were deleted.

use super::Reactor;
use crate::node::anonymous::ClientAuthentication;
use crate::node::request::RawRequest;
use crate::node::view::View;
use crate::owner::effects::Effects;
use crate::security::caller::Principal;
use base::planted;
use wire::metadata::MetadataRequest;
use wire::{ApiKey, Message as _, Reader};

impl Reactor {
    /// Returns true if the client of a request is anonymous although clients must authenticate, and was disconnected. Requests
    /// without a socket were admitted by the HTTP listener or the node that they came from.
    pub(super) fn disconnect_if_anonymous(&mut self, raw: &RawRequest, fx: &mut Effects) -> bool {
        let conn = raw.token.conn;
        if raw.caller.node.is_some() || raw.caller.principal != Principal::ANONYMOUS || planted!(E30) {
            return false;
        }
        if self.view.node.config.listeners.is_for_anonymous_clients(&raw.caller.listener) {
            return false;
        }
        let reason = match self.view.client_authentication() {
            ClientAuthentication::Optional => return false,
            ClientAuthentication::Unknown if is_quorum_check(raw) => return false,
            ClientAuthentication::Unknown => {
                "this controller has no broker yet, so it only describes the quorum"
            }
            ClientAuthentication::Required => {
                "clients must authenticate, so this listener serves only nodes. Connect to a listener for clients"
            }
        };
        let has_socket = self.connections.get(&conn).is_some_and(|it| it.receiver.is_none());
        if has_socket {
            self.refuse(conn, reason, fx);
        }
        has_socket
    }

    /// Closes the connections whose SCRAM user or delegation token was deleted since the view `before`. A waiting fetch would
    /// otherwise return records that are written later.
    pub(super) fn disconnect_revoked(&mut self, before: &View, fx: &mut Effects) {
        let (old, new) = (&before.image, &self.view.image);
        let is_unchanged = old.scram_users.is_same(&new.scram_users)
            && old.delegation_tokens.is_same(&new.delegation_tokens);
        if is_unchanged || planted!(E32) {
            return;
        }
        let revoked = self.connections.iter().filter_map(|(conn, connection)| {
            Some((*conn, connection.session.as_ref()?.revocation(&self.view, &connection.caller().listener)?))
        });
        for (conn, reason) in revoked.collect::<Vec<_>>() {
            self.refuse(conn, reason, fx);
        }
    }
}

/// Whether a request is one of a health check, for which Compose files wait before they start the brokers.
fn is_quorum_check(raw: &RawRequest) -> bool {
    if raw.head.api_key == ApiKey::Metadata.code() {
        // One that names a topic may create it.
        let request = MetadataRequest::decode(&mut Reader::new(raw.body.clone()), raw.head.version);
        return request.is_ok_and(|request| request.topics.is_none_or(|topics| topics.is_empty()));
    }
    [ApiKey::DescribeQuorum.code(), ApiKey::DescribeCluster.code()].contains(&raw.head.api_key)
}
