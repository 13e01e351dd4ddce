//! Requests to the gateway, and their responses.

use crate::security::caller::Caller;
use base::{BrokerId, Span};
use bytes::Bytes;
use core::ops::RangeInclusive;
use std::fmt;
use std::sync::Arc;
use wire::frame::SIZE_BYTES;
use wire::{ApiKey, Message as _, Reader, Request, RequestHead, decode_response_head};

/// The broker that a request is for.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Target {
    /// This broker. It forwards requests for the controller.
    Own,
    /// The broker with this id.
    Broker(BrokerId),
    /// The coordinator of this group.
    Group(String),
}

/// Why a request has no response.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum GatewayError {
    /// The broker does not run, cannot be reached, or has not responded in time.
    #[error("Broker {0} does not respond")]
    Unavailable(BrokerId),
    /// The broker runs an earlier version, which does not support the request.
    #[error("Broker {0} runs an earlier version, which does not support this request")]
    Unsupported(BrokerId),
    /// The request or the response cannot be read.
    #[error("The request to broker {0} or its response cannot be read")]
    Malformed(BrokerId),
}

impl GatewayError {
    /// The broker that has sent no response.
    #[must_use]
    pub const fn broker(self) -> BrokerId {
        match self {
            Self::Unavailable(id) | Self::Unsupported(id) | Self::Malformed(id) => id,
        }
    }
}

type Encode = Box<dyn Fn(i16) -> Option<Bytes> + Send>;
type Callback = Box<dyn FnOnce(Result<GatewayResponse, GatewayError>) + Send>;

/// A Kafka request that an HTTP client or a SQL worker causes.
pub struct GatewayCall {
    pub(crate) target: Target,
    /// The HTTP client, with its user.
    pub(crate) caller: Arc<Caller>,
    pub(crate) key: ApiKey,
    pub(crate) timeout: Span,
    pub(crate) lane: u64,
    versions: RangeInclusive<i16>,
    encode: Encode,
    callback: Callback,
}

impl fmt::Debug for GatewayCall {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "GatewayCall({:?} to {:?})", self.key, self.target)
    }
}

impl GatewayCall {
    /// `callback` runs on the gateway's thread, and must not block it.
    pub fn new<R: Request + Send + 'static>(
        target: Target,
        caller: Arc<Caller>,
        request: R,
        timeout: Span,
        callback: impl FnOnce(Result<GatewayResponse, GatewayError>) + Send + 'static,
    ) -> Self {
        let client_id = caller.client_id.clone();
        let encode = move |version| {
            let encoded = wire::encode_request(1, client_id.as_ref(), version, &request).ok()?;
            Some(encoded.bytes.slice(SIZE_BYTES..))
        };
        Self {
            target,
            caller,
            key: R::KEY,
            timeout,
            lane: 0,
            versions: R::VERSIONS,
            encode: Box::new(encode),
            callback: Box::new(callback),
        }
    }

    /// A request that its sender has encoded, with its header and without its size. `None` if the header cannot be read.
    pub fn of_frame(
        route: impl FnOnce(ApiKey) -> Target,
        caller: Arc<Caller>,
        (frame, timeout): (Bytes, Span),
        callback: impl FnOnce(Result<GatewayResponse, GatewayError>) + Send + 'static,
    ) -> Option<Self> {
        let RequestHead { api_key, version, .. } =
            RequestHead::decode(&mut Reader::new(frame.clone())).ok()?;
        let (key, encode) = (ApiKey::try_from(api_key).ok()?, Box::new(move |_| Some(frame.clone())));
        Some(Self {
            target: route(key),
            caller,
            key,
            timeout,
            lane: 0,
            versions: version..=version,
            encode,
            callback: Box::new(callback),
        })
    }

    /// Keeps a fetch, which may wait for records, from delaying the requests of other lanes. Other requests stay in lane 0.
    #[must_use]
    pub fn in_lane(self, lane: u64) -> Self {
        Self { lane: if self.key == ApiKey::Fetch { lane } else { 0 }, ..self }
    }

    /// Restricts the versions in which the request may be sent.
    #[must_use]
    pub fn in_versions(self, versions: RangeInclusive<i16>) -> Self {
        let (first, last) =
            (*versions.start().max(self.versions.start()), *versions.end().min(self.versions.end()));
        Self { versions: first..=last, ..self }
    }

    /// Encodes the request, with its header, in the newest version that is served.
    pub(crate) fn encode(&self, served: &RangeInclusive<i16>) -> Option<(i16, Bytes)> {
        let version = *self.versions.end().min(served.end());
        let is_common = self.versions.contains(&version) && served.contains(&version);
        Some((version, is_common.then(|| (self.encode)(version))??))
    }

    pub(crate) fn finish(self, version: i16, frame: Result<Bytes, GatewayError>) {
        (self.callback)(frame.map(|frame| GatewayResponse { version, frame }));
    }
}

/// The response to a [`GatewayCall`].
#[derive(Clone, Debug)]
pub struct GatewayResponse {
    version: i16,
    /// With its header, without its size.
    frame: Bytes,
}

impl GatewayResponse {
    /// With its header, without its size.
    #[must_use]
    pub fn into_frame(self) -> Bytes {
        self.frame
    }

    /// Decodes the response to a request of this type. `None` if it is none.
    #[must_use]
    pub fn decode<R: Request>(self) -> Option<R::Response> {
        let mut body = Reader::new(self.frame);
        decode_response_head(&mut body, R::KEY, self.version).ok()?;
        R::Response::decode(&mut body, self.version).ok()
    }
}

/// A request for a reactor of the same node.
#[derive(Debug)]
pub struct LocalRequest {
    /// The gateway's number for it.
    pub(crate) number: u64,
    pub(crate) caller: Arc<Caller>,
    /// With its header, without its size.
    pub(crate) frame: Bytes,
}
