//! What a seed chooses before its run begins.

pub(crate) mod authorizer;
pub(crate) mod layout;
pub(crate) mod omissions;
pub(crate) mod options;
pub(crate) mod swarm;
