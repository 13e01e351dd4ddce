//! The response to an ApiVersions request of an unknown version.

use super::Row;
use wire::ErrorCode;
use wire::api_versions::{ApiVersion, ApiVersionsResponse};

/// It has version 0, and the supported versions of ApiVersions only.
pub(crate) fn unsupported(row: &Row) -> ApiVersionsResponse {
    let own = ApiVersion {
        api_key: row.key as i16,
        min_version: *row.advertised.start(),
        max_version: *row.advertised.end(),
        ..ApiVersion::default()
    };
    ApiVersionsResponse {
        error_code: ErrorCode::UnsupportedVersion as i16,
        api_keys: vec![own],
        ..ApiVersionsResponse::default()
    }
}
