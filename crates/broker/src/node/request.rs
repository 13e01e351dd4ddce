//! Requests as owners get them, and their encoded responses.

use crate::security::caller::Caller;
use base::Span;
use bytes::Bytes;
use seglog::disk::DiskFile;
use std::sync::Arc;
use wire::frame::SIZE_BYTES;
use wire::{DecodeError, EncodeError, ErrorCode, RequestHead};

/// The longest that a request waits instead of getting a retriable error
/// (`docs/internals/design/requests.md`).
pub(crate) const WAIT_MAX: Span = Span::from_millis(500);

/// A connection, unique within its reactor for the life of the process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ConnId(pub u64);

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
    pub(crate) schemas: std::collections::BTreeSet<crate::schema_check::known_schemas::SchemaRef>,
    /// The compressed batches of a Produce request, until they are appended.
    pub(crate) batches: Validations,
    /// The new producers of a Produce request have passed the limit of producer ids.
    pub(crate) has_counted_producers: bool,
    /// The topics that the controller has created for this request. This node may not have them yet.
    pub(crate) created: Box<[String]>,
    /// The throttle time of a client that is over its quota for changes of the metadata.
    pub throttle_time: Span,
    /// The changes for the audit log, in the order of the response.
    pub changes: Vec<String>,
}

/// The results of validations, by the places of topics and partitions in a request.
pub(crate) type Validations = std::collections::BTreeMap<(usize, usize), Validation>;

/// The validation of one batch.
#[derive(Clone, Debug)]
pub struct Validation {
    pub(crate) result: replica::Validated,
    /// Set if a job has also checked the records against their schemas.
    pub(crate) violations: Option<crate::schema_check::Violations>,
}

impl RawRequest {
    /// Whether it may wait instead of getting a retriable error. A node's request may not: its link carries the requests of
    /// many clients, and the transaction markers that others wait for.
    pub(crate) fn may_wait(&self) -> bool {
        self.caller.node.is_none()
    }

    /// The request without its body: what the response needs. It does not share the request's memory, which the
    /// connection can reuse at once.
    pub(crate) fn without_body(self) -> Self {
        let head = RequestHead { client_id: None, ..self.head };
        Self { head, body: Bytes::new(), ..self }
    }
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

/// Why a request cannot be answered at all. Its connection is closed, as Kafka does.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Malformed {
    /// It cannot be read.
    Request(DecodeError),
    /// The response cannot be encoded in the version of the request.
    Response(EncodeError),
}
