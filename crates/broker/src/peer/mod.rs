//! Links from this node to others, and what is known about those nodes.

mod forming;
mod in_flight;
mod known_nodes;
mod links;
mod logins;
mod routes;
pub(crate) mod tags;

pub(crate) use forming::{from_wire as forming_from_wire, to_wire as forming_to_wire};
pub(crate) use in_flight::InFlight;
pub(crate) use known_nodes::KnownNodes;
pub use links::Identity;
pub(crate) use links::{LinkEvent, Links, PeerIdentity};
pub use logins::NodeLogins;
pub(crate) use routes::address_at_level;

use cluster::config::Route;
use std::fmt;

/// The address of a node's listener for other nodes.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Address {
    pub(crate) host: String,
    pub(crate) port: u16,
    /// The settings with which this node connects to it.
    pub(crate) route: Route,
}

impl Address {
    /// An address for the messages of the quorum.
    pub(crate) fn of_quorum(host: &str, port: u16) -> Self {
        Self { host: host.to_owned(), port, route: Route::Controller }
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.host.contains(':') {
            write!(f, "[{}]:{}", self.host, self.port)
        } else {
            write!(f, "{}:{}", self.host, self.port)
        }
    }
}
