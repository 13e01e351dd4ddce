//! Messages between owners. Each owner has a type for those that only it receives.

mod gateway;
mod groups;
mod queues;
mod schemas;
mod storage;
mod transactions;

pub(crate) use gateway::LocalRequest;
pub use gateway::{GatewayCall, GatewayError, GatewayResponse, Target};
pub use groups::{CensusCallback, CountedGroup, CountedOffset, GroupCensus};
pub use queues::{Blockage, LOSS_REPORTED_FOR, Loss, QueueCensus, QueueName};
pub(crate) use schemas::SchemaLookup;
pub use schemas::{DeadLetters, SchemaCall, SchemaCallback};
pub(crate) use storage::{Change, StorageProgress, Update, everything};
pub(crate) use transactions::AddOrVerify;
pub use transactions::{OffsetsMarker, PartitionsToAdd};

use super::Owner;
use crate::node::identity::Identity;
use crate::node::request::{ConnId, EncodedFrame, RawRequest, Token};
use crate::node::view::View;
use cluster::controller::{Command, Reply};
use replica::Replica;
use std::sync::Arc;
use wire::ErrorCode;

/// A message between owners. Bounded by the requests in flight, the partitions that exist, and the storage owner's
/// `BACKLOG_MAX`.
#[derive(Debug)]
pub enum Mail {
    /// A request for the receiver to handle.
    Request(RawRequest),
    /// The metadata or the set of local partitions changed.
    View(Arc<View>),
    /// The reply to [`MetadataMail::Command`].
    ControllerReply {
        /// The number that the sender gave to the request.
        ticket: u64,
        /// The controller's reply.
        reply: Reply,
    },
    /// The records that a waiter waits for are committed, or never will be.
    CommitResult {
        /// The number that the waiter gave to the partition.
        ticket: u64,
        /// Which of its partitions.
        part: u32,
        /// False if this node lost the leadership of the partition, or its disk.
        is_committed: bool,
    },
    /// A partition has new records for a reader that waits.
    Readable {
        /// The reader's number.
        ticket: u64,
        /// Which of its partitions.
        part: u32,
        /// About how many bytes.
        bytes: u64,
    },
    /// The reply to [`TransactionsMail::AddPartitions`].
    PartitionsAdded {
        /// The number that the sender gave to the request.
        ticket: u64,
        /// The result for each partition.
        codes: Vec<ErrorCode>,
    },
    /// For a reactor.
    Reactor(ReactorMail),
    /// For the metadata owner.
    Metadata(MetadataMail),
    /// For the groups owner.
    Groups(GroupsMail),
    /// For the replication owner.
    Replication(ReplicationMail),
    /// For the transactions owner.
    Transactions(TransactionsMail),
    /// For the schemas owner.
    Schemas(SchemasMail),
    /// For the gateway.
    Gateway(GatewayMail),
    /// For the storage owner.
    Storage(StorageMail),
}

/// A message whose type names its receiver, so that it cannot be misdirected.
pub trait Addressed {
    /// The receiver, and the message as mail.
    fn addressed(self) -> (Owner, Mail);
}

macro_rules! addressed {
    ($($mail:ident => $owner:ident,)*) => {$(
        impl Addressed for $mail {
            fn addressed(self) -> (Owner, Mail) {
                (Owner::$owner, Mail::$owner(self))
            }
        }
    )*};
}

addressed! {
    MetadataMail => Metadata,
    GroupsMail => Groups,
    ReplicationMail => Replication,
    TransactionsMail => Transactions,
    SchemasMail => Schemas,
    GatewayMail => Gateway,
    StorageMail => Storage,
}

/// A message for a reactor.
#[derive(Debug)]
pub enum ReactorMail {
    /// The encoded response to a waiting request.
    Response {
        /// The request.
        token: Token,
        /// The frame.
        response: EncodedFrame,
    },
    /// The request cannot be decoded, or its response cannot be encoded: its connection is closed.
    Malformed {
        /// The request.
        token: Token,
        /// What is wrong.
        malformed: crate::node::request::Malformed,
    },
    /// The request cannot be answered for another reason: its connection is closed.
    Disconnect {
        /// The request.
        token: Token,
        /// For the log.
        reason: String,
    },
    /// The node is cut off from its cluster: its clients have to look for other brokers.
    DisconnectClients,
    /// The reply to [`SchemasMail::Lookup`]. The schemas are in [`crate::Shared`].
    SchemasFound {
        /// The number that the sender gave to the request.
        ticket: u64,
    },
    /// The reply to [`SchemasMail::DeadLetters`].
    DeadLettersWritten {
        /// The number that the sender gave to the request.
        ticket: u64,
        /// Whether all of them are committed.
        is_written: bool,
    },
    /// A request of the gateway that this node handles.
    Run(LocalRequest),
}

/// A message for the metadata owner.
#[derive(Debug)]
pub enum MetadataMail {
    /// A command for the controller. The reply is [`Mail::ControllerReply`].
    Command {
        /// The owner that receives the reply.
        from: Owner,
        /// The sender's number for the command.
        ticket: u64,
        /// The command.
        command: Command,
    },
    /// Another node has identified itself on a connection that it opened.
    PeerHello(Identity),
    /// The process is about to end: other nodes take over leadership first.
    ControlledShutdown,
    /// The followers have the records that this node has acknowledged, or the time for that is over.
    FollowersCaughtUp,
    /// The reply to [`StorageMail::Update`].
    Storage(StorageProgress),
}

/// A message for the storage owner.
#[derive(Debug)]
pub enum StorageMail {
    /// The metadata have changed.
    Update(Box<Update>),
    /// A partition has a new deadline for maintenance, or a reader has left downloads to begin.
    MaintenanceDue,
    /// A partition's log has to be closed and opened again.
    Reopen(Arc<Replica>),
    /// A follower has to start over with an empty log, unless this leader epoch is over.
    CopyAgain(Arc<Replica>, base::LeaderEpoch),
    /// The same for one whose leader cannot compare their logs, and whose records are uploaded.
    StartOver(Arc<Replica>, base::LeaderEpoch),
    /// A follower has to be replaced like a damaged one, because only it or its leader has the gaps of a repair.
    Repaired(Arc<Replica>),
    /// Elected replicas have asked all of their donors, and can lead.
    TailsRecovered(Vec<Arc<Replica>>),
    /// See [`replica::Event::RecordsLost`].
    RecordsLost(Box<replica::Loss>),
    /// A reader found a damaged batch.
    Damaged(Arc<Replica>),
    /// A reader could not open or read a segment.
    ReadFailed(Arc<Replica>),
    /// A tiered replica waits for a commit, or for its tier.
    Tier(Arc<Replica>),
    /// The result of an [`ObjectRequest`](super::effects::ObjectRequest), by its ticket.
    Object(u64, Result<tier::Answer, tier::Failure>),
}

/// A message for the groups owner.
#[derive(Debug)]
pub enum GroupsMail {
    /// A marker for a partition of `__consumer_offsets`.
    EndTransaction(OffsetsMarker),
    /// Asks for the metrics of groups.
    Count(CensusCallback),
    /// A connection that has sent share requests is closed.
    ConnectionClosed {
        /// Its reactor.
        reactor: u16,
        /// The connection.
        conn: ConnId,
    },
}

/// A message for the replication owner.
#[derive(Debug)]
pub enum ReplicationMail {
    /// Followers that have flushed, and leaders whose in-sync replicas may have to change.
    Progress(Vec<Arc<Replica>>),
    /// The process is about to end. The reply is [`MetadataMail::FollowersCaughtUp`].
    Shutdown,
}

/// A message for the transactions owner.
#[derive(Debug)]
pub enum TransactionsMail {
    /// Partitions to add to a transaction before records are written to them.
    AddPartitions(PartitionsToAdd),
    /// The reply to [`GroupsMail::EndTransaction`].
    Ended {
        /// The number that the sender gave to the request.
        ticket: u64,
        /// Which of its partitions.
        part: u32,
        /// The result.
        code: ErrorCode,
    },
}

/// A message for the schemas owner.
#[derive(Debug)]
pub enum SchemasMail {
    /// A request to the schema registry.
    Call(SchemaCall),
    /// Schemas that a reactor needs to check records.
    Lookup(SchemaLookup),
    /// Records that a topic does not accept, to be stored.
    DeadLetters(DeadLetters),
}

/// A message for the gateway.
#[derive(Debug)]
pub enum GatewayMail {
    /// A request of an HTTP client.
    Call(GatewayCall),
    /// The response to [`ReactorMail::Run`].
    Done {
        /// The gateway's number for the request.
        number: u64,
        /// `None` if the request cannot be read.
        response: Option<EncodedFrame>,
    },
}
