//! One node without threads: connections, the API table, partitions, the metadata and groups owners.
//!
//! [`boot`] opens a data directory and returns the owners. A shell (the server's threads or the simulator's loop)
//! passes [`Input`]s to them and carries out their [`Effects`]. Nothing here reads a clock, opens a socket or starts a
//! thread; files are used through [`seglog::disk::Disk`].
#![forbid(unsafe_code)]

mod api;
pub mod audit;
mod authorizer;
mod boot;
mod caller;
mod census;
mod connected;
mod departures;
mod effects;
mod failed_logins;
mod founding;
mod frame;
mod gateway;
mod groups;
mod job;
mod key_stores;
pub mod latency;
pub mod loggers;
mod metadata;
mod mirrors;
mod peer;
mod quotas;
mod reactor;
mod recent_log;
mod replication;
mod runtime;
mod schemas;
mod session;
#[cfg(test)]
mod settings_tests;
mod shared;
mod storage;
mod telemetry;
#[cfg(test)]
mod test_cluster;
#[cfg(test)]
mod test_keys;
#[cfg(test)]
mod test_node;
mod transactions;
mod view;
mod wall_clock;

pub use api::{Denial, Need, Right, Row, StateOwner, TABLE};
pub use authorizer::{
    Action, AllowAll, Authorizer, CLUSTER_NAME, Operation, ResourceType, StandardAuthorizer,
};
pub use boot::{Boot, BootError, Booted, OpenedDirectory, boot, check_forming, check_identity, close, open};
pub use caller::{Caller, Principal, Software};
pub use census::Census;
pub use connected::{Connected, ConnectedClient};
pub use effects::{
    ConnId, Dial, Effects, EncodedFrame, Fragment, Input, LinkFailure, LinkId, Mail, Owner, RawRequest, Token,
};
pub use failed_logins::{FailedLogins, Turn};
pub use founding::Founding;
pub use gateway::{Gateway, GatewayCall, GatewayError, GatewayMail, GatewayResponse, Target};
pub use groups::{CensusCallback, CountedGroup, CountedOffset, GroupCensus, Groups};
pub use job::{Job, JobDone, Lane};
pub use key_stores::{CheckStores, NO_STORES};
pub use metadata::Metadata;
pub use mirrors::{Compared, CopyState, LinkNote, LinkState, MIRRORED_OFFSET_EPOCH, MirrorLinks};
pub use peer::Identity;
pub use peer::NodeLogins;
pub use quotas::QuotaUse;
pub use reactor::{IN_FLIGHT_MAX, Reactor};
pub use recent_log::{RecentLine, RecentLog};
pub use replica::{Level, LocalPartition, LogLine, ReplicaSnapshot};
pub use replication::{Replication, SharedThrottle, Throttles};
pub use schemas::{DeadLetters, SchemaCall, SchemaCallback, Schemas};
pub use shared::{Counters, LoadTimes, Shared};
pub use telemetry::{PushedMetrics, Samples, Series, Telemetry};
pub use transactions::{OffsetsMarker, PartitionsToAdd, Transactions};
pub use view::{Node, Replicas, View};
