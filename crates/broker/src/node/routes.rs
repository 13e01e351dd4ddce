//! Which listener of another broker carries records (`docs/internals/design/cluster.md`).

use super::identity::Address;
use cluster::Registration;
use cluster::config::{INTER_BROKER_LEVEL, NodeConfig, RegisteredSettings, Route};

/// The address of a broker at a level of `ottla.version`. The inter-broker listener is used if both name the same one, so
/// that it can be changed node by node.
pub(crate) fn address_at_level(own: &NodeConfig, other: &Registration, level: i16) -> Option<Address> {
    let (peers, is_switched) = (&own.peers, level >= INTER_BROKER_LEVEL);
    let theirs = other.settings.as_ref().and_then(RegisteredSettings::replication_listener);
    let common = peers.replication_listener().filter(|name| is_switched && theirs == Some(name));
    let endpoint = common.and_then(|name| other.endpoint(name)).or_else(|| other.peer_endpoint())?;
    let route = if endpoint.listener == peers.own.listener {
        Route::Own
    } else if own.listeners.is_controller_listener(&endpoint.listener) {
        Route::Controller
    } else if endpoint.listener == peers.broker.listener
        && (is_switched || peers.broker.protocol != peers.own.protocol)
    {
        Route::Broker
    } else {
        Route::Own
    };
    Some(Address { host: endpoint.host.clone(), port: endpoint.port, route })
}
