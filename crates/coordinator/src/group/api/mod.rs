//! Translation of requests into commands, and of replies into responses.
//!
//! Requests share the buffer of their frame. What a command keeps is copied, so that a member does not hold the frame in
//! memory. These functions do not depend on the version of a request. Where versions differ in more than their fields, there
//! is an `upgrade_…` or `downgrade_…` function, and its documentation names the versions. The broker's API file calls it. The
//! broker also handles throttling, authorization and topic ids.

mod admin;
mod classic;
mod consumer;
mod offsets;

pub use admin::*;
pub use classic::*;
pub use consumer::*;
pub use offsets::*;

use super::ids::Label;
use bytes::Bytes;
use wire::{ErrorCode, Str};

/// What a group stores about the client that sent a request.
#[derive(Clone, Copy, Debug)]
pub struct Peer<'a> {
    /// The `client.id` of the request's header; empty if it has none.
    pub client_id: &'a str,
    /// The address, which Kafka writes with a leading slash.
    pub client_host: &'a str,
}

fn str_of(text: impl AsRef<str>) -> Str {
    Str::from(text.as_ref())
}

fn opt_str(text: Option<&impl AsRef<str>>) -> Option<Str> {
    text.map(str_of)
}

/// `None` is the empty string on the wire.
fn str_or_empty(text: Option<&impl AsRef<str>>) -> Str {
    text.map_or(Str::EMPTY, str_of)
}

fn copied(bytes: &Bytes) -> Bytes {
    Bytes::copy_from_slice(bytes)
}

fn labels(names: &[Str]) -> alloc::vec::Vec<Label> {
    names.iter().map(|name| Label::from(name.as_str())).collect()
}

/// The code of an outcome; 0 for none.
fn code_of<E: Into<ErrorCode>>(error: Option<E>) -> i16 {
    error.map_or(ErrorCode::None, Into::into).code()
}

#[cfg(test)]
mod tests;
