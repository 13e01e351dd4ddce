//! ApiVersions (18): which APIs, in which versions, and which features the cluster has finalized.
//!
//! Version notes: a client sends its newest version first. An unknown version is answered in version 0 with
//! UNSUPPORTED_VERSION and the row of ApiVersions alone (KIP-511). Version 5 has the id of the node that the client
//! expects (KIP-1242). Before version 4, clients refuse features whose lowest level is 0, so these are left out
//! (KAFKA-17011).

use super::{Api, Malformed, Need, TABLE};
use crate::node::request::{EncodedFrame, RawRequest};
use crate::node::view::View;
use crate::owner::effects::Effects;
use crate::reactor::Reactor;
use crate::security::caller::Software;
use base::Now;
use cluster::config::ResourceKind;
use cluster::controller::FEATURES;
use wire::api_versions::{
    ApiVersion, ApiVersionsRequest, ApiVersionsResponse, FinalizedFeatureKey, SupportedFeatureKey,
};
use wire::{ApiKey, ErrorCode};

pub(super) struct ApiVersions;

/// The name of an unknown client library.
const UNKNOWN: &str = "unknown";
/// The APIs for client metrics (KIP-714).
const TELEMETRY: [ApiKey; 2] = [ApiKey::GetTelemetrySubscriptions, ApiKey::PushTelemetry];

impl Api for ApiVersions {
    type Request = ApiVersionsRequest;
    const NEEDS: &'static [Need] = &[];

    fn upgrade(version: i16, request: &mut ApiVersionsRequest) {
        // Before version 3 clients did not send their name; an empty one is an error only since then.
        if version < 3 {
            request.client_software_name = UNKNOWN.into();
            request.client_software_version = UNKNOWN.into();
        }
    }

    fn downgrade(version: i16, response: &mut ApiVersionsResponse) {
        if version < 4 {
            response.supported_features.retain(|feature| feature.min_version > 0);
        }
    }
}

/// Answers, and notes which library the client uses.
pub(super) fn handle(
    reactor: &mut Reactor,
    raw: RawRequest,
    _now: Now,
    fx: &mut Effects,
) -> Result<(), Malformed> {
    let request = super::decode::<ApiVersions>(&raw)?;
    let response = match refuse(&reactor.view, &request) {
        Some(code) => ApiVersionsResponse { error_code: code as i16, ..ApiVersionsResponse::default() },
        None => all(&reactor.view),
    };
    if response.error_code == 0 && request.client_software_name != UNKNOWN {
        let name = request.client_software_name.detached();
        let version = request.client_software_version.detached();
        reactor.named_software(raw.token.conn, Software { name, version });
    }
    let reply = super::encode::<ApiVersions>(&raw, response)?;
    reactor.complete(raw.token, EncodedFrame::bytes(reply), fx);
    Ok(())
}

fn refuse(view: &View, request: &ApiVersionsRequest) -> Option<ErrorCode> {
    if !is_software_name(&request.client_software_name) || !is_software_name(&request.client_software_version)
    {
        return Some(ErrorCode::InvalidRequest);
    }
    let node = &view.node;
    match (&request.cluster_id, request.node_id) {
        (None, -1) => None,
        (None, _) => Some(ErrorCode::InvalidRequest),
        (Some(cluster), _) if cluster.as_str() != node.cluster_id => Some(ErrorCode::RebootstrapRequired),
        (Some(_), id) if id != -1 && id != node.config.node_id.0 => Some(ErrorCode::RebootstrapRequired),
        (Some(_), _) => None,
    }
}

/// Letters, digits, dots and dashes, beginning and ending with a letter or digit (KIP-511).
fn is_software_name(name: &str) -> bool {
    let bytes = name.as_bytes();
    let inner = |b: &u8| b.is_ascii_alphanumeric() || matches!(b, b'.' | b'-');
    let edge = |b: Option<&u8>| b.is_some_and(u8::is_ascii_alphanumeric);
    edge(bytes.first()) && edge(bytes.last()) && bytes.iter().all(inner)
}

fn all(view: &View) -> ApiVersionsResponse {
    let version = |row: &super::Entry| ApiVersion {
        api_key: row.key as i16,
        min_version: *row.advertised.start(),
        max_version: *row.advertised.end(),
        ..ApiVersion::default()
    };
    let supported = |(name, low, high): &(&'static str, i16, i16)| SupportedFeatureKey {
        name: (*name).into(),
        min_version: *low,
        max_version: *high,
        ..SupportedFeatureKey::default()
    };
    let finalized = |(name, level): (&str, i16)| FinalizedFeatureKey {
        name: name.into(),
        max_version_level: level,
        min_version_level: level,
        ..FinalizedFeatureKey::default()
    };
    // Clients that find the telemetry APIs ask for a subscription, and librdkafka logs the response.
    let has_subscriptions =
        view.image.configs_of(ResourceKind::ClientMetrics).any(|(_, set)| !set.is_empty());
    let is_listed = |row: &&super::Entry| has_subscriptions || !TELEMETRY.contains(&row.key);
    ApiVersionsResponse {
        api_keys: TABLE.iter().filter(is_listed).map(version).collect(),
        supported_features: FEATURES.iter().map(supported).collect(),
        finalized_features_epoch: i64::try_from(view.image.index).unwrap_or(-1),
        finalized_features: view.image.features().map(finalized).collect(),
        ..ApiVersionsResponse::default()
    }
}
