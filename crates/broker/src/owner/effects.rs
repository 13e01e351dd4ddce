//! The inputs and outputs of owners.
//!
//! An *owner* is a part of the node that one thread drives: a reactor, the metadata owner, the groups owner. Owners
//! share only partitions (each behind its own lock) and immutable views; everything else is sent as [`Mail`]. The shell
//! carries out the effects; the simulator is another shell.

use super::Owner;
use super::mail::{Addressed, Mail, ReactorMail, ReplicationMail, StorageMail};
use crate::job::{Job, JobDone};
use crate::node::request::{ConnId, EncodedFrame, Malformed, Token};
use base::{Instant, Now};
use bytes::Bytes;
use replica::{Event, Notice, Waiter};
pub(crate) use replica::{Level, LogLine};
use std::net::SocketAddr;
use std::sync::Arc;

/// What a shell needs to drive an owner without client connections.
pub trait OwnerLoop: Send {
    /// Runs once, before the first input.
    fn start(&mut self, _now: Now, _fx: &mut Effects) {}

    /// Handles an input.
    fn handle(&mut self, now: Now, input: Input, fx: &mut Effects);

    /// True once the node serves clients.
    fn is_serving(&self) -> bool {
        false
    }

    /// True once a controlled shutdown is complete.
    fn has_shut_down(&self) -> bool {
        false
    }
}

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

/// A request of the storage owner to the store of tiered topics. It is no job, because a hanging store would occupy the threads.
#[derive(Debug)]
pub struct ObjectRequest {
    pub(crate) ticket: u64,
    pub(crate) request: tier::Request,
}

impl ObjectRequest {
    /// What to send. Encodes the content.
    #[must_use]
    pub fn operation(&self) -> tier::Operation {
        self.request.operation()
    }

    /// Whether it is the only request of a cluster that has never tiered a topic.
    #[must_use]
    pub const fn lists_tiers(&self) -> bool {
        matches!(self.request.task, tier::Task::ListTiers(_))
    }

    /// The mail with the result, which every request has to get. Checks and decodes the content.
    #[must_use]
    pub fn finish(self, outcome: Result<tier::Response, String>) -> (Owner, Mail) {
        StorageMail::Object(self.ticket, self.request.finish(outcome)).addressed()
    }
}

/// The outputs of an owner, carried out in the order of the fields: jobs and mail first, then responses.
#[derive(Debug, Default)]
#[must_use = "dropped effects are lost writes and lost replies"]
pub struct Effects {
    /// Jobs to run on another thread; the result is an input of this owner.
    pub jobs: Vec<Job>,
    /// Requests to the store of tiered topics.
    pub objects: Vec<ObjectRequest>,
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
            && self.objects.is_empty()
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

    /// Adds mail that several owners can receive.
    pub fn send_mail(&mut self, owner: Owner, mail: Mail) {
        self.mail.push((owner, mail));
    }

    /// Adds mail whose type names its receiver.
    pub fn send(&mut self, mail: impl Addressed) {
        self.mail.push(mail.addressed());
    }

    /// Adds mail for a reactor.
    pub(crate) fn send_to_reactor(&mut self, id: u16, mail: ReactorMail) {
        self.mail.push((Owner::Reactor(id), Mail::Reactor(mail)));
    }

    /// Responds to a lookup with partitions and offsets, or with the reason why there is no index.
    pub fn respond_to_lookup(
        &mut self,
        lookup: crate::node::sql_jobs::KeyLookup,
        found: Result<Vec<(i32, i64)>, String>,
    ) {
        let (token, response) = lookup.response(found);
        self.respond(token, response);
    }

    /// Sends the response to a request, or closes its connection if there is none.
    pub(crate) fn respond(&mut self, token: Token, response: Result<EncodedFrame, impl std::fmt::Debug>) {
        match response {
            Ok(response) => self.send_to_reactor(token.reactor, ReactorMail::Response { token, response }),
            Err(error) => self.disconnect(token, format!("{error:?}")),
        }
    }

    /// Closes the connection of a request that cannot be answered. Clients then retry.
    pub(crate) fn disconnect(&mut self, token: Token, reason: String) {
        self.send_to_reactor(token.reactor, ReactorMail::Disconnect { token, reason });
    }

    /// Closes the connection of a request that cannot be decoded or answered.
    pub(crate) fn reject(&mut self, token: Token, malformed: Malformed) {
        self.send_to_reactor(token.reactor, ReactorMail::Malformed { token, malformed });
    }

    /// Calls a replica or the data directory, and adds its effects to these.
    pub(crate) fn with_replica<T>(&mut self, call: impl FnOnce(&mut replica::Effects) -> T) -> T {
        let mut effects = replica::Effects::default();
        let result = call(&mut effects);
        self.add_of_replica(effects);
        result
    }

    /// Adds the effects of a replica to these.
    pub(crate) fn add_of_replica(&mut self, replica::Effects { jobs, events, log, fatal }: replica::Effects) {
        self.jobs.extend(jobs.into_iter().map(Job::Partition));
        self.mail.extend(events.into_iter().filter_map(mail_for));
        self.log.extend(log);
        self.fatal = fatal.or(self.fatal.take());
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
        Event::Progress(replicas) => ReplicationMail::Progress(replicas).addressed(),
        Event::Damaged(replica) => StorageMail::Damaged(replica).addressed(),
        Event::RecordsLost(loss) => StorageMail::RecordsLost(loss).addressed(),
        Event::NewDeadline => StorageMail::MaintenanceDue.addressed(),
    })
}
