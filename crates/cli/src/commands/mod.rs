//! The subcommands of `ottla`, one module each. `moves` serves `topic` and `cluster`.

pub(crate) mod acl;
pub(crate) mod backup;
pub(crate) mod cluster;
pub(crate) mod config;
pub(crate) mod consume;
pub(crate) mod group;
pub(crate) mod job;
pub(crate) mod manual;
pub(crate) mod mirror;
pub(crate) mod moves;
pub(crate) mod perf;
pub(crate) mod produce;
pub(crate) mod profile;
pub(crate) mod quota;
pub(crate) mod redrive;
pub(crate) mod role;
pub(crate) mod schema;
pub(crate) mod secure;
pub(crate) mod serve;
pub(crate) mod sql;
pub(crate) mod storage;
pub(crate) mod token;
pub(crate) mod topic;
pub(crate) mod txn;
pub(crate) mod user;
