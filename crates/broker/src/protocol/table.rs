//! The rows of the API table, and how an owner finds them. The table itself is in [`crate::api`].

use super::{Handled, Malformed, Need, ViewContext};
use crate::node::request::RawRequest;
use crate::owner::Owner;
use bytes::Bytes;
use cluster::controller::Reply as ControllerReply;
use core::ops::RangeInclusive;
use wire::ApiKey;

/// The largest request of a client to the controller, which does nothing else while it reads one.
pub(crate) const CONTROLLER_BYTES_MAX: usize = 4 << 20;

/// The owner of the state that an API uses, which handles the request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StateOwner {
    /// The immutable view: any reactor answers at once.
    View,
    /// The reactor itself, with its connections and waiting requests.
    Reactor,
    /// The group coordinators.
    Groups,
    /// The transaction coordinators, and the markers of transactions.
    Transactions,
    /// The controller.
    Controller,
    /// The metadata quorum: its member on this node, or its leader.
    Quorum,
    /// The replication owner.
    Replication,
    /// The schema registry.
    Schemas,
}

/// One API of the table.
#[derive(Debug)]
pub struct Row {
    /// Its key.
    pub key: ApiKey,
    /// The versions that are served.
    pub served: RangeInclusive<i16>,
    /// The versions in ApiVersions responses. They differ only because of bugs in clients.
    pub advertised: RangeInclusive<i16>,
    /// The rights that its callers need.
    pub needs: &'static [Need],
    /// The owner of its state.
    pub owner: StateOwner,
    /// The first version whose response begins with the time for which the client is throttled.
    pub(crate) throttled_from: i16,
    pub(crate) run: Run,
}

/// The handler of a row, without the types of its messages.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Run {
    View(fn(&ViewContext<'_>, &RawRequest) -> Result<Handled<Bytes>, Malformed>),
    Controller {
        fits: fn(&ViewContext<'_>, &RawRequest) -> bool,
        local_reply: fn(&ViewContext<'_>, &RawRequest) -> Option<ControllerReply>,
        command: fn(&ViewContext<'_>, &mut RawRequest) -> Result<Handled<Bytes>, Malformed>,
        response: fn(&ViewContext<'_>, &RawRequest, ControllerReply) -> Result<Bytes, Malformed>,
    },
    /// By the reactor that has the connection.
    Reactor,
    /// By the metadata owner, on the controller.
    Metadata,
    /// By another owner.
    Owner(Owner),
    /// By another owner, without a response.
    OneWay(Owner),
}

/// Finds rows by their API keys.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Rows {
    pub(crate) of_clients: fn(i16) -> Option<&'static Row>,
    pub(crate) of_peers: fn(i16) -> Option<&'static Row>,
}

impl Rows {
    /// The row of an API for clients.
    pub(crate) fn client(self, key: i16) -> Option<&'static Row> {
        (self.of_clients)(key)
    }

    /// The row of an API between nodes.
    pub(crate) fn peer(self, key: i16) -> Option<&'static Row> {
        (self.of_peers)(key)
    }

    /// The row of any API, for requests that were accepted.
    pub(crate) fn any(self, key: i16) -> Option<&'static Row> {
        self.client(key).or_else(|| self.peer(key))
    }
}

/// Finds an owner's handlers by their API keys.
pub(crate) type Handlers<H> = fn(i16) -> Option<H>;
