//! The requests and responses that the console exchanges with the HTTP server.

use super::events::Events;

/// What a request does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Method {
    /// Reads.
    Get,
    /// Changes, or plans a change.
    Post,
    /// Deletes, or plans that.
    Delete,
}

/// A request of a page.
#[derive(Clone, Debug)]
pub struct Request<'a> {
    /// What it does.
    pub method: Method,
    /// The path below [`crate::API`].
    pub path: &'a str,
    /// What follows the question mark.
    pub query: &'a str,
    /// JSON, or nothing.
    pub body: &'a [u8],
}

/// A request to `POST /topics/NAME`.
#[derive(Clone, Debug)]
pub struct IngestRequest<'a> {
    /// The name of the topic.
    pub topic: &'a str,
    /// What follows the question mark.
    pub query: &'a str,
    /// JSON or JSON lines, not compressed.
    pub body: &'a [u8],
    /// The header `Idempotency-Key`.
    pub idempotency_key: Option<&'a [u8]>,
}

/// The response.
#[derive(Debug)]
pub enum Response {
    /// A status and JSON.
    Json(u16, String),
    /// A stream of events.
    Events(Events),
}
