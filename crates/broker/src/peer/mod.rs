//! Links from this node to others, and what is known about those nodes.

mod forming;
mod in_flight;
mod known_nodes;
mod links;

pub(crate) use forming::{from_wire as forming_from_wire, to_wire as forming_to_wire};
pub(crate) use in_flight::InFlight;
pub(crate) use known_nodes::KnownNodes;
pub(crate) use links::{LinkEvent, Links, PeerIdentity};
