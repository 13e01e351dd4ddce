//! What the console keeps between requests, for all users of a node.

pub(crate) mod changes;
pub(crate) mod facts;
pub(crate) mod figures;
pub(crate) mod groups;
pub(crate) mod history;
pub(crate) mod kept;
pub(crate) mod load;
pub(crate) mod responses;
pub(crate) mod schemas;
pub(crate) mod trend;
pub(crate) mod written;
