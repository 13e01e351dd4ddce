//! What the console keeps between requests, for all users of a node. `session` fills it.

pub(crate) mod changes;
pub(crate) mod facts;
pub(crate) mod figures;
pub(crate) mod findings;
pub(crate) mod groups;
pub(crate) mod history;
pub(crate) mod kept;
pub(crate) mod load;
pub(crate) mod mirrors;
pub(crate) mod responses;
pub(crate) mod schemas;
pub(crate) mod trend;
pub(crate) mod written;

use std::collections::BTreeSet;
use std::net::IpAddr;

/// What pages of the same user share. Rights may depend on the address.
pub(crate) type User = (String, IpAddr);

/// Brokers that have not answered, by id.
pub(crate) type Missing = BTreeSet<i32>;
