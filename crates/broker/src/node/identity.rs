//! How nodes identify themselves, and where they are reached.

use crate::security::logins::NodeLogins;
use base::{BrokerId, Uuid};
use cluster::config::Route;
use std::fmt;
use std::sync::Arc;

/// How a node identifies itself to other nodes.
#[derive(Clone, Debug)]
pub struct Identity {
    /// Zero if it belongs to no cluster yet.
    pub(crate) cluster_id: Uuid,
    pub(crate) node: BrokerId,
    pub(crate) directory: Uuid,
    /// The address for other nodes.
    pub(crate) address: Address,
    /// It has the role of a controller, so it can become a voter.
    pub(crate) is_controller: bool,
    /// See [`Node::is_migrating`](super::view::Node::is_migrating); false for another node.
    pub(crate) is_migrating: bool,
    /// The accounts of this node; `None` for another one.
    pub(crate) logins: Option<Arc<NodeLogins>>,
}

/// Why a node that migrates its directory has no link to a node that does not send its level.
pub(crate) const MIXED_RELEASES: &str = "a rolling upgrade needs a cluster that has finalized ottla.version=16 on release 0.2.0. \
    This one has not, so stop all nodes of earlier releases, and start them on the new one";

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
