//! The field `ThrottleTimeMs` of encoded responses. In most of them it is the first one, so that it can be set without
//! knowing the message.

use super::Row;
use crate::node::request::{EncodedFrame, Fragment};
use base::Span;
use bytes::{Bytes, BytesMut};
use core::ops::Range;
use wire::ApiKey;
use wire::frame::SIZE_BYTES;

/// Where the field is in the response to a request of this version. Size, correlation id, and in flexible versions the
/// number of tagged fields, come before it.
pub(crate) fn place(key: ApiKey, throttled_from: i16, version: i16) -> Option<Range<usize>> {
    let begin = SIZE_BYTES + 4 + usize::from(key.is_response_header_flexible(version));
    (version >= throttled_from).then_some(begin..begin + 4)
}

/// The time to wait in a response, if it can be found.
pub(crate) fn throttle_time(row: &Row, version: i16, response: &EncodedFrame) -> Span {
    let Some(Fragment::Bytes(bytes)) = response.fragments.first() else { return Span::ZERO };
    let field = place(row.key, row.throttled_from, version).and_then(|place| bytes.get(place)?.first_chunk());
    field.map_or(Span::ZERO, |field| Span::from_wire_millis(i64::from(i32::from_be_bytes(*field))))
}

/// Sets the time to wait in a response that has the field at its beginning.
pub(crate) fn set_throttle_time(row: &Row, version: i16, response: &mut EncodedFrame, span: Span) {
    if let Some(Fragment::Bytes(bytes)) = response.fragments.first_mut() {
        *bytes = with_throttle_time(place(row.key, row.throttled_from, version), bytes, span);
    }
}

/// The response with the time to wait.
pub(crate) fn with_throttle_time(place: Option<Range<usize>>, response: &Bytes, span: Span) -> Bytes {
    let mut bytes = BytesMut::from(&response[..]);
    let field = place.and_then(|place| bytes.get_mut(place));
    if let Some(field) = field {
        field.copy_from_slice(&millis(span).to_be_bytes());
    }
    bytes.freeze()
}

/// The value of the field.
pub(crate) fn millis(span: Span) -> i32 {
    i32::try_from(span.as_millis()).unwrap_or(i32::MAX)
}
