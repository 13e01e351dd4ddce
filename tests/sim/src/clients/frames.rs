//! Encodes the requests of simulated clients, and decodes the responses.

use base::Rng;
use bytes::Bytes;
use wire::{ApiKey, Message, Request, Str};

/// The version of a request: one of those served, chosen at random.
pub(crate) fn version<R: Request>(rng: &mut Rng, least: i16) -> i16 {
    let (low, high) = (least.max(*R::VERSIONS.start()), *R::VERSIONS.end());
    i16::try_from(rng.between(low.unsigned_abs().into(), high.unsigned_abs().into())).unwrap_or(high)
}

/// The same, of those that are not later than `most`.
pub(crate) fn version_up_to<R: Request>(rng: &mut Rng, least: i16, most: i16) -> i16 {
    let most = most.min(*R::VERSIONS.end());
    i16::try_from(rng.between(least.unsigned_abs().into(), most.unsigned_abs().into())).unwrap_or(most)
}

/// A request as a frame without its size.
pub(crate) fn encode<R: Request>(correlation: i32, version: i16, request: &R) -> Bytes {
    let client: Str = "sim".into();
    let encoded = wire::encode_request(correlation, Some(&client), version, request);
    encoded.expect("the simulator sends what its version can say").bytes.slice(wire::frame::SIZE_BYTES..)
}

pub(crate) fn body<R: Request>(
    reader: &mut wire::Reader,
    correlation: i32,
    version: i16,
) -> Result<R::Response, String> {
    let got = wire::decode_response_head(reader, R::KEY, version).map_err(|error| format!("{error:?}"))?;
    if got != correlation {
        return Err(format!("asked {correlation}, answered {got}: replies out of order"));
    }
    let response = R::Response::decode(reader, version);
    response.map_err(|error| {
        format!("a {} response of version {version} cannot be read: {error:?}", R::KEY.name())
    })
}

/// Names what the frame of a request is, for the trace.
pub(crate) fn describe(frame: &[u8]) -> String {
    let key = frame.first_chunk::<2>().map(|key| i16::from_be_bytes(*key));
    let name = key.and_then(|key| ApiKey::try_from(key).ok()).map_or("?", ApiKey::name);
    format!("{name} ({} bytes)", frame.len())
}
