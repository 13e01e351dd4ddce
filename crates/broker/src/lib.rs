//! One node without threads: connections, the API table, partitions, the metadata and groups owners.
//!
//! [`boot`] opens a data directory and returns the owners. A shell (the server's threads or the simulator's loop)
//! passes [`Input`]s to them and carries out their [`Effects`]. Nothing here reads a clock, opens a socket or starts a
//! thread; files are used through [`seglog::disk::Disk`].
#![forbid(unsafe_code)]

mod api;
mod boot;
mod founding;
mod gateway;
mod groups;
mod metadata;
mod node;
#[cfg(test)]
mod node_tests;
mod peer;
mod protocol;
mod reactor;
mod replication;
mod runtime;
mod schemas;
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
pub use boot::{
    Boot, BootError, Booted, OpenedDirectory, boot, check_forming, check_identity, close, close_undrained,
    open,
};
pub use coordinator::group::{REDRIVE_GROUP, is_redrive_group};
pub use coordinator::transaction::{State as TransactionState, codec as transaction_codec};
pub use founding::Founding;
pub use metadata::Metadata;
pub use node::anonymous::ClientAuthentication;
pub use node::authorizer::{
    Action, AllowAll, Authorizer, CLUSTER_NAME, Operation, ResourceType, StandardAuthorizer,
};
pub use node::caller::{Caller, Principal, Software};
pub use node::census::Census;
pub use node::connected::{Connected, ConnectedClient};
pub use node::counters::{Counters, LoadTimes};
pub use node::directories::{Directories, Directory, DirectoryError, DiskToOpen, StoppedCatalog};
pub use node::effects::OwnerLoop;
pub use node::effects::{Dial, Effects, Input, LinkFailure, LinkId, ObjectRequest};
pub use node::failed_logins::{FailedLogins, Turn};
pub use node::identity::Identity;
pub use node::job::{Job, JobDone, Lane};
pub use node::limits::{Limit, LimitUse};
pub use node::logins::NodeLogins;
pub use node::mail::Mail;
pub use node::mail::{Addressed, GroupsMail, MetadataMail, SchemasMail};
pub use node::mail::{Blockage, LOSS_REPORTED_FOR, Loss, QueueCensus, QueueName};
pub use node::mail::{CensusCallback, CountedGroup, CountedOffset, GroupCensus};
pub use node::mail::{DeadLetters, SchemaCall, SchemaCallback};
pub use node::mail::{GatewayCall, GatewayError, GatewayMail, GatewayResponse, Target};
pub use node::mail::{OffsetsMarker, PartitionsToAdd};
pub use node::mirrors::{Compared, CopyState, LinkNote, LinkState, MIRRORED_OFFSET_EPOCH, MirrorLinks};
pub use node::owner::Owner;
pub use node::producer_limit::{ProducerClient, ProducerLimit};
pub use node::quotas::QuotaUse;
pub use node::raft_store::stopped::{self, MetadataRepair, StoppedMetadata};
pub use node::recent_log::{RecentLine, RecentLog};
pub use node::refusals::Refusals;
pub use node::request::{ConnId, EncodedFrame, Fragment, RawRequest, Token};
pub use node::shared::Shared;
pub use node::sql_jobs::{JobStatuses, KeyLookup};
pub use node::telemetry::{PushedMetrics, Samples, Series, Telemetry};
pub use node::throttles::{SharedThrottle, Throttles};
pub use node::view::{CheckStores, NO_STORES};
pub use node::view::{Node, Replicas, View};
pub use node::{audit, health, latency, loggers};
pub use protocol::{Denial, Need, Right, Row, StateOwner};
pub use reactor::{IN_FLIGHT_MAX, Reactor};
pub use replica::{AWAITS_STORE, FLUSH_TRACKS};
pub use replica::{Level, LocalPartition, LogLine, ReplicaSnapshot, Transfer};
pub use tier;
