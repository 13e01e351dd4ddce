//! Feature levels (KIP-584): what the release of a broker supports, and what the cluster has finalized.

use super::{Admin, AdminError, Transport};
use crate::core::Target;
use crate::core::error::code_of;
use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use wire::api_versions::ApiVersionsRequest;
use wire::update_features::{FeatureUpdateKey, UpdateFeaturesRequest};

/// The feature levels as one broker reports them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Features {
    /// The levels that this broker can run at.
    pub supported: BTreeMap<String, RangeInclusive<i16>>,
    /// The levels of the cluster. A feature that is missing has level 0.
    pub finalized: BTreeMap<String, i16>,
    /// Higher for a later state of `finalized`.
    pub epoch: i64,
}

impl<T: Transport> Admin<T> {
    /// The feature levels of a broker.
    ///
    /// # Errors
    /// When it does not answer, or is older than Kafka 2.4.
    pub async fn describe_features(&self, broker: i32) -> Result<Features, AdminError> {
        self.wait_for_metadata().await?;
        let request = ApiVersionsRequest {
            client_software_name: env!("CARGO_PKG_NAME").into(),
            client_software_version: env!("CARGO_PKG_VERSION").into(),
            ..ApiVersionsRequest::default()
        };
        let response =
            self.call_until(Target::Broker(broker), 3..=4, request, |r| code_of(r.error_code)).await?;
        AdminError::check(response.error_code, "features", None)?;
        let (supported, finalized) = (response.supported_features.iter(), response.finalized_features.iter());
        Ok(Features {
            supported: supported.map(|f| (f.name.to_string(), f.min_version..=f.max_version)).collect(),
            finalized: finalized.map(|f| (f.name.to_string(), f.max_version_level)).collect(),
            epoch: response.finalized_features_epoch,
        })
    }

    /// Finalizes higher feature levels. Releases that do not support them cannot run in the cluster afterwards.
    ///
    /// # Errors
    /// When the controller refuses a level. The error has its reason.
    pub async fn upgrade_features(
        &self,
        levels: &BTreeMap<String, i16>,
        validate_only: bool,
    ) -> Result<(), AdminError> {
        self.wait_for_metadata().await?;
        let update = |(name, level): (&String, &i16)| FeatureUpdateKey {
            feature: name.as_str().into(),
            max_version_level: *level,
            ..FeatureUpdateKey::default()
        };
        let request = UpdateFeaturesRequest {
            timeout_ms: self.timeout_ms(),
            feature_updates: levels.iter().map(update).collect(),
            validate_only,
            ..UpdateFeaturesRequest::default()
        };
        let response = self.call_until(Target::Controller, 1..=2, request, |r| code_of(r.error_code)).await?;
        AdminError::check(response.error_code, "feature levels", response.error_message.as_ref())?;
        let mut results = response.results.iter();
        results.try_for_each(|result| {
            AdminError::check(result.error_code, &result.feature, result.error_message.as_ref())
        })
    }
}
