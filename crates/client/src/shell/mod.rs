//! The tokio shell: sockets and timers around the cores, and handles that are `async`.
//!
//! Each client is one task that owns the sockets' ends and one lock around the core, held for no longer than
//! the core computes. Dropping the last handle closes the client. Holds no protocol knowledge of its own but
//! for the admin's sequences of calls.

mod admin;
mod clock;
mod consumer;
mod dial;
mod driver;
mod producer;
mod reauthentication;
mod security;
mod share_consumer;
mod tokens;
mod transactional;

pub use admin::{
    Acl, AclFilter, ActiveProducer, Admin, AdminError, AlterOp, BrokerDescription, ClientQuota,
    ClusterDescription, ConfigEntry, ConfigResource, ConfigSource, CreatedTopic, DelegationToken, Features,
    GroupDescription, GroupListing, GroupMember, GroupOffset, LogDir, LogDirPartition, NewTopic, OffsetAt,
    OffsetSpec, OngoingReassignment, OpenTransaction, ProducerListing, QuorumDescription, QuorumMember,
    QuotaEntity, Reassignment, SHARE_PROTOCOL, ScramUser, ShareOffset, Sockets, TopicDescription,
    TopicListing, TransactionDescription, TransactionListing, Transport,
};
pub use consumer::{Consumer, Polled};
pub use dial::{Dial, Dialled, Stream};
pub use producer::{Deliver, Producer};
pub use security::{Security, SecurityError};
pub use share_consumer::{Acknowledgement, ShareConsumer, SharedRecord};
pub use transactional::TransactionalProducer;
