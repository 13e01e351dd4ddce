//! One node without threads: connections, the API table, partitions, the metadata and groups owners.
//!
//! [`boot`] opens a data directory and returns the owners. A shell (the server's threads or the simulator's loop)
//! passes [`Input`]s to them and carries out their [`Effects`]. Nothing here reads a clock, opens a socket or starts a
//! thread; files are used through [`seglog::disk::Disk`].
#![forbid(unsafe_code)]

mod api;
mod boot;
mod directories;
mod gateway;
mod groups;
mod job;
mod limits;
mod metadata;
mod monitoring;
mod node;
#[cfg(test)]
mod node_tests;
mod owner;
mod peer;
mod protocol;
mod raft_store;
mod reactor;
mod replication;
mod runtime;
mod schema_check;
mod schemas;
mod security;
mod session;
mod storage;
#[cfg(test)]
mod test_cluster;
#[cfg(test)]
mod test_keys;
#[cfg(test)]
mod test_node;
mod transactions;
#[cfg(test)]
mod waiting_tests;

pub use api::TABLE;
pub use boot::founding::Founding;
pub use boot::{
    Boot, BootError, Booted, OpenedDirectory, boot, check_forming, check_identity, close, close_undrained,
    open,
};
pub use coordinator::group::{REDRIVE_GROUP, is_redrive_group};
pub use coordinator::transaction::{State as TransactionState, codec as transaction_codec};
pub use directories::{Directories, Directory, DirectoryError, DiskToOpen, StoppedCatalog};
pub use job::{Job, JobDone, Lane};
pub use limits::producer_limit::{ProducerClient, ProducerLimit};
pub use limits::quotas::QuotaUse;
pub use limits::throttles::{SharedThrottle, Throttles};
pub use limits::{Limit, LimitUse};
pub use metadata::Metadata;
pub use monitoring::connected::{Connected, ConnectedClient};
pub use monitoring::counters::{Counters, LoadTimes};
pub use monitoring::recent_log::{RecentLine, RecentLog};
pub use monitoring::telemetry::{PushedMetrics, Samples, Series, Telemetry};
pub use monitoring::{health, latency, loggers};
pub use node::anonymous::ClientAuthentication;
pub use node::census::Census;
pub use node::identity::Identity;
pub use node::mirrors::{Compared, CopyState, LinkNote, LinkState, MIRRORED_OFFSET_EPOCH, MirrorLinks};
pub use node::refusals::Refusals;
pub use node::request::{ConnId, EncodedFrame, Fragment, RawRequest, Token};
pub use node::shared::Shared;
pub use node::sql_jobs::{JobStatuses, KeyLookup};
pub use node::view::{CheckStores, NO_STORES};
pub use node::view::{Node, Replicas, View};
pub use owner::Owner;
pub use owner::effects::OwnerLoop;
pub use owner::effects::{Dial, Effects, Input, LinkFailure, LinkId, ObjectRequest};
pub use owner::mail::Mail;
pub use owner::mail::{Addressed, GroupsMail, MetadataMail, SchemasMail};
pub use owner::mail::{Blockage, LOSS_REPORTED_FOR, Loss, QueueCensus, QueueName};
pub use owner::mail::{CensusCallback, CountedGroup, CountedOffset, GroupCensus};
pub use owner::mail::{DeadLetters, SchemaCall, SchemaCallback};
pub use owner::mail::{GatewayCall, GatewayError, GatewayMail, GatewayResponse, Target};
pub use owner::mail::{OffsetsMarker, PartitionsToAdd};
pub use protocol::{Denial, Need, Right, Row, StateOwner};
pub use raft_store::stopped::{self, MetadataRepair, StoppedMetadata};
pub use reactor::{IN_FLIGHT_MAX, Reactor};
pub use replica::{AWAITS_STORE, FLUSH_TRACKS};
pub use replica::{Level, LocalPartition, LogLine, ReplicaSnapshot, Transfer};
pub use security::audit;
pub use security::authorizer::{
    Action, AllowAll, Authorizer, CLUSTER_NAME, Operation, ResourceType, StandardAuthorizer,
};
pub use security::caller::{Caller, Principal, Software};
pub use security::failed_logins::{FailedLogins, Turn};
pub use security::logins::NodeLogins;
pub use tier;
