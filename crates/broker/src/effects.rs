//! The inputs and outputs of owners: inputs, effects, mail and responses.
//!
//! An *owner* is a part of the node that one thread drives: a reactor, the metadata owner, the groups owner. Owners
//! share only partitions (each behind its own lock) and immutable views; everything else is sent as [`Mail`]. The shell
//! carries out the effects; the simulator is another shell.

use crate::caller::Caller;
use crate::gateway::GatewayMail;
use crate::groups::CensusCallback;
use crate::job::{Job, JobDone};
use crate::peer::Identity;
use crate::schemas::{DeadLetters, SchemaCall, SchemaLookup};
use crate::transactions::{OffsetsMarker, PartitionsToAdd};
use crate::view::View;
use base::{Instant, Span};
use bytes::Bytes;
use cluster::controller::Command;
use replica::{Event, Notice, Replica, Waiter};
pub(crate) use replica::{Level, LogLine};
use seglog::disk::DiskFile;
use std::net::SocketAddr;
use std::sync::Arc;
use wire::frame::SIZE_BYTES;
use wire::{ErrorCode, RequestHead};

/// A connection, unique within its reactor for the life of the process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ConnId(pub u64);

/// A connection that this node opens to another one, unique within its owner for the life of the process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LinkId(pub u64);

/// A connection to open.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Dial {
    /// The id of the new link.
    pub link: LinkId,
    /// A host name or address.
    pub host: String,
    /// The TCP port.
    pub port: u16,
    /// Whose TLS settings it uses.
    pub route: cluster::config::Route,
}

/// Why a link is down.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LinkFailure {
    /// The connection was refused: the machine runs and the process does not.
    Refused,
    /// The link could not be opened for another reason, or was lost.
    Lost,
}

/// A part of the node that one thread drives.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Owner {
    /// Owns connections.
    Reactor(u16),
    /// Owns the quorum, the controller and the image.
    Metadata,
    /// Owns the group coordinators.
    Groups,
    /// Owns replication from other leaders, and changes of the in-sync replicas of partitions that this node leads.
    Replication,
    /// Owns the transaction coordinators, and the markers of transactions.
    Transactions,
    /// Owns the schema registry.
    Schemas,
    /// Owns the requests of HTTP clients to brokers.
    Gateway,
}

impl Owner {
    /// The owners apart from the reactors.
    const OTHERS: [Self; 6] =
        [Self::Metadata, Self::Groups, Self::Replication, Self::Transactions, Self::Schemas, Self::Gateway];

    /// The number by which replicas know this owner. They notify waiters in the order of these numbers.
    fn number(self) -> u32 {
        let after_reactors = u32::from(u16::MAX) + 1;
        match self {
            Self::Reactor(id) => u32::from(id),
            Self::Metadata => after_reactors,
            Self::Groups => after_reactors + 1,
            Self::Replication => after_reactors + 2,
            Self::Transactions => after_reactors + 3,
            Self::Schemas => after_reactors + 4,
            Self::Gateway => after_reactors + 5,
        }
    }

    fn of_number(number: u32) -> Option<Self> {
        match u16::try_from(number) {
            Ok(id) => Some(Self::Reactor(id)),
            Err(_) => Self::OTHERS.into_iter().find(|owner| owner.number() == number),
        }
    }

    /// Identifies something of this owner that waits for a partition.
    pub(crate) fn waiter(self, ticket: u64, part: u32) -> Waiter {
        Waiter { recipient: self.number(), ticket, part }
    }
}

/// Identifies a request that waits for its response. There is one response, or none if the connection is closed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Token {
    /// The reactor that owns the connection.
    pub reactor: u16,
    /// The connection.
    pub conn: ConnId,
    /// The request's place in the order of its connection.
    pub slot: u64,
}

/// A request whose header is decoded and whose body is not: the owner that handles it decodes the body.
#[derive(Clone, Debug)]
pub struct RawRequest {
    /// Identifies the request when the response is sent.
    pub token: Token,
    /// The request's header.
    pub head: RequestHead,
    /// The client that sent it.
    pub caller: Arc<Caller>,
    /// The header of the envelope that another node put around a client's request.
    pub envelope: Option<Box<RequestHead>>,
    /// The results of the checks before it is handled.
    pub checks: Checks,
    /// The encoded body.
    pub body: Bytes,
}

/// The results of the checks before a request is handled. They are needed again for the response.
#[derive(Clone, Debug, Default)]
pub struct Checks {
    /// For each topic or resource that the request changes, the error if the caller lacks the right.
    pub refusals: Vec<Option<ErrorCode>>,
    /// The schemas that were looked up for this request.
    pub(crate) schemas: std::collections::BTreeSet<crate::schemas::SchemaRef>,
    /// The throttle time of a client that is over its quota for changes of the metadata.
    pub throttle_time: Span,
    /// The changes for the audit log, in the order of the response.
    pub changes: Vec<String>,
}

impl RawRequest {
    /// The request without its body: what the response needs. It does not share the request's memory, which the
    /// connection can reuse at once.
    pub(crate) fn without_body(self) -> Self {
        let head = RequestHead { client_id: None, ..self.head };
        Self { head, body: Bytes::new(), ..self }
    }
}

/// A message between owners. Bounded by the requests in flight and the partitions that exist.
#[derive(Debug)]
pub enum Mail {
    /// A request for the receiver to handle.
    Request(RawRequest),
    /// A command for the controller. The reply is [`Mail::ControllerReply`].
    ControllerCommand {
        /// The owner that receives the reply.
        from: Owner,
        /// The sender's number for the command.
        ticket: u64,
        /// The command.
        command: Command,
    },
    /// The reply to [`Mail::ControllerCommand`].
    ControllerReply {
        /// The number that the sender gave to the request.
        ticket: u64,
        /// The controller's reply.
        reply: cluster::controller::Reply,
    },
    /// The encoded response to a waiting request.
    Response {
        /// The request.
        token: Token,
        /// The frame.
        response: EncodedFrame,
    },
    /// The request cannot be answered: its connection is closed.
    Disconnect {
        /// The request.
        token: Token,
        /// For the log.
        reason: String,
    },
    /// The metadata or the set of local partitions changed.
    View(Arc<View>),
    /// The records that a waiter waits for are committed, or never will be.
    CommitResult {
        /// The number that the waiter gave to the partition.
        ticket: u64,
        /// Which of its partitions.
        part: u32,
        /// False if this node lost the leadership of the partition, or its disk.
        is_committed: bool,
    },
    /// The process is about to end: other nodes take over leadership first.
    ControlledShutdown,
    /// Another node has identified itself on a connection that it opened.
    PeerHello(Identity),
    /// Partitions to add to a transaction before records are written to them. For the transactions owner.
    AddPartitions(PartitionsToAdd),
    /// The reply to [`Mail::AddPartitions`].
    PartitionsAdded {
        /// The number that the sender gave to the request.
        ticket: u64,
        /// The result for each partition.
        codes: Vec<ErrorCode>,
    },
    /// A marker for a partition of `__consumer_offsets`. For the groups owner.
    EndTransaction(OffsetsMarker),
    /// The reply to [`Mail::EndTransaction`].
    TransactionEnded {
        /// The number that the sender gave to the request.
        ticket: u64,
        /// Which of its partitions.
        part: u32,
        /// The result.
        code: ErrorCode,
    },
    /// A request to the schema registry. For the schemas owner.
    SchemaCall(SchemaCall),
    /// Schemas that a reactor needs to check records. For the schemas owner.
    SchemaLookup(SchemaLookup),
    /// The reply to [`Mail::SchemaLookup`]. The schemas are in [`crate::Shared`].
    SchemasFound {
        /// The number that the sender gave to the request.
        ticket: u64,
    },
    /// Records that a topic does not accept. For the schemas owner, which stores them.
    DeadLetters(DeadLetters),
    /// The reply to [`Mail::DeadLetters`].
    DeadLettersWritten {
        /// The number that the sender gave to the request.
        ticket: u64,
        /// Whether all of them are committed.
        is_written: bool,
    },
    /// Requests of HTTP clients to brokers, and their responses. For the gateway and the reactors.
    Gateway(GatewayMail),
    /// Asks for the metrics of groups.
    CountGroups(CensusCallback),
    /// A partition has a new deadline for maintenance. For the metadata owner, which has the timer.
    MaintenanceDue,
    /// Partitions that have made progress: followers that have flushed, and leaders whose in-sync replicas may have to
    /// change. For the replication owner.
    ReplicaProgress(Vec<Arc<Replica>>),
    /// A partition's log has to be closed and opened again. For the metadata owner.
    Reopen(Arc<Replica>),
    /// A reader found a damaged batch. For the metadata owner, which has the replica replaced.
    Damaged(Arc<Replica>),
    /// A partition has new records for a reader that waits.
    Readable {
        /// The reader's number.
        ticket: u64,
        /// Which of its partitions.
        part: u32,
        /// About how many bytes.
        bytes: u64,
    },
}

/// An input of an owner.
#[derive(Debug)]
pub enum Input {
    /// A client connected.
    Connected {
        /// The new connection.
        conn: ConnId,
        /// The client's address.
        peer: SocketAddr,
        /// The name of the listener that accepted the connection.
        listener: Arc<str>,
        /// The distinguished name in the client's certificate, if TLS has verified one.
        subject: Option<String>,
    },
    /// A whole frame arrived, without its size field.
    Frame {
        /// The connection.
        conn: ConnId,
        /// The request.
        frame: Bytes,
    },
    /// The connection was closed.
    Closed {
        /// Which.
        conn: ConnId,
    },
    /// A message of another owner.
    Mail(Mail),
    /// A job that this owner started has ended.
    JobDone(JobDone),
    /// A link was opened.
    LinkUp {
        /// Which.
        link: LinkId,
    },
    /// A whole frame arrived over a link, without its size field.
    LinkFrame {
        /// Which.
        link: LinkId,
        /// A response.
        frame: Bytes,
    },
    /// A link could not be opened or was lost, other than by [`Effects::close_links`]. This is its last input.
    LinkDown {
        /// Which.
        link: LinkId,
        /// Why.
        reason: LinkFailure,
    },
    /// The time of `wake_at` may have come.
    Tick,
}

/// A part of a response.
#[derive(Clone, Debug)]
pub enum Fragment {
    /// Bytes in memory.
    Bytes(Bytes),
    /// Bytes in a file, for `sendfile`.
    File {
        /// The file; the handle outlives its deletion.
        file: Arc<dyn DiskFile>,
        /// The position of the first byte.
        position: u64,
        /// How many.
        length: u32,
    },
}

/// An encoded response with its size field, in parts.
#[derive(Clone, Debug, Default)]
pub struct EncodedFrame {
    /// The parts, in order.
    pub fragments: Vec<Fragment>,
}

impl EncodedFrame {
    /// A response that is wholly in memory.
    #[must_use]
    pub fn bytes(frame: Bytes) -> Self {
        Self { fragments: vec![Fragment::Bytes(frame)] }
    }

    /// Its size in bytes.
    #[must_use]
    pub fn len(&self) -> u64 {
        let length = |fragment: &Fragment| match fragment {
            Fragment::Bytes(bytes) => bytes.len() as u64,
            Fragment::File { length, .. } => u64::from(*length),
        };
        self.fragments.iter().map(length).sum()
    }

    /// All bytes after the size field. `None` if a file cannot be read.
    #[must_use]
    pub fn into_body(self) -> Option<Bytes> {
        if let [Fragment::Bytes(bytes)] = self.fragments.as_slice() {
            return Some(bytes.slice(SIZE_BYTES.min(bytes.len())..));
        }
        let mut all = Vec::with_capacity(usize::try_from(self.len()).ok()?);
        for fragment in &self.fragments {
            match fragment {
                Fragment::Bytes(bytes) => all.extend_from_slice(bytes),
                Fragment::File { file, position, length } => {
                    let from = all.len();
                    all.resize(from + *length as usize, 0);
                    let read = file.read_at(&mut all[from..], *position).ok()?;
                    if read < *length as usize {
                        return None;
                    }
                }
            }
        }
        let all = Bytes::from(all);
        Some(all.slice(SIZE_BYTES.min(all.len())..))
    }

    /// True for a request that has no response (Produce with acks=0).
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.fragments.is_empty()
    }
}

/// The outputs of an owner, carried out in the order of the fields: jobs and mail first, then responses.
#[derive(Debug, Default)]
#[must_use = "dropped effects are lost writes and lost replies"]
pub struct Effects {
    /// Jobs to run on another thread; the result is an input of this owner.
    pub jobs: Vec<Job>,
    /// Messages to other owners.
    pub mail: Vec<(Owner, Mail)>,
    /// Responses to send, in order per connection.
    pub responses: Vec<(ConnId, EncodedFrame)>,
    /// Connections to close after all responses queued before.
    pub close: Vec<ConnId>,
    /// Connections whose requests may be read again: their clients are not throttled any more.
    pub resumed: Vec<ConnId>,
    /// Connections to open to other nodes; each ends in [`Input::Linked`] or [`Input::LinkDown`].
    pub dials: Vec<Dial>,
    /// Frames to send over links, with their size fields, in order per link. Frames for a link that is not open are
    /// lost.
    pub sends: Vec<(LinkId, Bytes)>,
    /// Links to close at once, without a further input.
    pub close_links: Vec<LinkId>,
    /// Lines for the log.
    pub log: Vec<LogLine>,
    /// When the owner needs a tick at the latest.
    pub wake_at: Option<Instant>,
    /// The process must end, for this reason.
    pub fatal: Option<String>,
}

impl Effects {
    /// True if there is nothing to do.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.jobs.is_empty()
            && self.mail.is_empty()
            && self.responses.is_empty()
            && self.close.is_empty()
            && self.resumed.is_empty()
            && self.dials.is_empty()
            && self.sends.is_empty()
            && self.close_links.is_empty()
            && self.log.is_empty()
            && self.wake_at.is_none()
            && self.fatal.is_none()
    }

    /// Requests a tick at `at` or earlier.
    pub fn wake(&mut self, at: Instant) {
        self.wake_at = Some(self.wake_at.map_or(at, |old| old.min(at)));
    }

    /// Adds a log line.
    pub fn log(&mut self, level: Level, text: impl Into<String>) {
        self.log.push(LogLine { level, text: text.into() });
    }

    /// Adds mail.
    pub fn send_mail(&mut self, owner: Owner, mail: Mail) {
        self.mail.push((owner, mail));
    }

    /// Calls a replica or the data directory, and adds its effects to these.
    pub(crate) fn with_replica<T>(&mut self, call: impl FnOnce(&mut replica::Effects) -> T) -> T {
        let mut effects = replica::Effects::default();
        let result = call(&mut effects);
        let replica::Effects { jobs, events, log, fatal } = effects;
        self.jobs.extend(jobs.into_iter().map(Job::Partition));
        self.mail.extend(events.into_iter().filter_map(mail_for));
        self.log.extend(log);
        self.fatal = fatal.or(self.fatal.take());
        result
    }
}

/// Which owner reacts to an event of a partition.
fn mail_for(event: Event) -> Option<(Owner, Mail)> {
    Some(match event {
        Event::Notify(Waiter { recipient, ticket, part }, notice) => {
            let mail = match notice {
                Notice::Committed => Mail::CommitResult { ticket, part, is_committed: true },
                Notice::Lost => Mail::CommitResult { ticket, part, is_committed: false },
                Notice::Readable(bytes) => Mail::Readable { ticket, part, bytes },
            };
            (Owner::of_number(recipient)?, mail)
        }
        Event::Progress(replicas) => (Owner::Replication, Mail::ReplicaProgress(replicas)),
        Event::Damaged(replica) => (Owner::Metadata, Mail::Damaged(replica)),
        Event::NewDeadline => (Owner::Metadata, Mail::MaintenanceDue),
    })
}
