//! Envelope (58): a client's request that another node forwards: to the controller (KIP-590), or for its gateway to any
//! broker.

use super::{Api, Malformed, NODE, Need};
use crate::node::request::{EncodedFrame, Fragment};
use bytes::Bytes;
use wire::envelope::{EnvelopeRequest, EnvelopeResponse};
use wire::frame::SIZE_BYTES;
use wire::{ErrorCode, RequestHead, Writer};

pub(crate) struct Envelope;

impl Api for Envelope {
    type Request = EnvelopeRequest;
    const NEEDS: &'static [Need] = NODE;
}

/// Puts the response to the client's request into that of the envelope.
pub(crate) fn wrap(envelope: &RequestHead, inner: &Bytes) -> Result<Bytes, Malformed> {
    let response_data = Some(inner.slice(SIZE_BYTES.min(inner.len())..));
    encode(envelope, EnvelopeResponse { response_data, ..EnvelopeResponse::default() })
}

/// The same for a response that may be partly in files.
pub(crate) fn wrap_frame(envelope: &RequestHead, mut inner: EncodedFrame) -> Result<EncodedFrame, Malformed> {
    if let [Fragment::Bytes(bytes)] = inner.fragments.as_slice() {
        return wrap(envelope, bytes).map(EncodedFrame::bytes);
    }
    if let Some(Fragment::Bytes(first)) = inner.fragments.first_mut() {
        *first = first.slice(SIZE_BYTES.min(first.len())..);
    }
    let length = u32::try_from(inner.len()).unwrap_or(u32::MAX);
    let mut start = Writer::default();
    start.i32(envelope.correlation_id);
    // No tagged fields; then the length plus one.
    start.uvarint(0);
    start.uvarint(length.saturating_add(1));
    let start = start.finish().map_err(Malformed::Response)?.bytes;
    // No error, and no tagged fields.
    let end = Bytes::from_static(&[0, 0, 0]);
    let size = u32::try_from(start.len() + end.len()).unwrap_or(u32::MAX).saturating_add(length);
    let size = Bytes::copy_from_slice(&size.to_be_bytes());
    let mut fragments = vec![Fragment::Bytes(size), Fragment::Bytes(start)];
    fragments.append(&mut inner.fragments);
    fragments.push(Fragment::Bytes(end));
    Ok(EncodedFrame { fragments })
}

/// The response to an envelope whose request was not handled.
pub(crate) fn refuse(envelope: &RequestHead, code: ErrorCode) -> Result<Bytes, Malformed> {
    encode(envelope, EnvelopeResponse { error_code: code as i16, ..EnvelopeResponse::default() })
}

fn encode(envelope: &RequestHead, response: EnvelopeResponse) -> Result<Bytes, Malformed> {
    let encoded =
        wire::encode_response(wire::ApiKey::Envelope, envelope.version, envelope.correlation_id, &response);
    encoded.map(|encoded| encoded.bytes).map_err(Malformed::Response)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_response_in_parts_is_wrapped_like_a_whole_one() {
        let head = RequestHead { api_key: 58, version: 0, correlation_id: 7, client_id: None };
        for length in [0, 5, 300] {
            let frame = Bytes::from(vec![9; SIZE_BYTES + length]);
            let whole = EncodedFrame::bytes(frame.clone());
            let parts = [frame.slice(..SIZE_BYTES), frame.slice(SIZE_BYTES..)].map(Fragment::Bytes);
            let parts = EncodedFrame { fragments: parts.into() };
            let wrapped = |inner| wrap_frame(&head, inner).unwrap();
            assert_eq!(wrapped(whole.clone()).len(), wrapped(parts.clone()).len());
            assert_eq!(wrapped(whole).into_body(), wrapped(parts).into_body());
        }
    }
}
