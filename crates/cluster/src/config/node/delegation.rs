//! The settings of delegation tokens. The keys are in `security.rs`.

use crate::config::getter::Getter;
use crate::config::key::ConfigError;
use auth::DelegationKey;
use base::Span;

/// The settings of delegation tokens.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DelegationConfig {
    /// The key of their HMACs. `None` if there are no tokens.
    pub key: Option<DelegationKey>,
    /// How long a token can be renewed.
    pub lifetime_max: Span,
    /// How long a token is valid after it was created or renewed.
    pub lifetime: Span,
    /// How often the controller removes expired tokens.
    pub check_interval: Span,
}

/// The key had this name before Kafka 3.0.
pub(super) const OLDER_SECRET_KEY: &str = "delegation.token.master.key";

impl DelegationConfig {
    pub(super) fn resolve(get: &Getter<'_>) -> Result<Self, ConfigError> {
        let key = DelegationKey::new(&get.text("delegation.token.secret.key"));
        Ok(Self {
            key: key.or_else(|| DelegationKey::new(&get.text(OLDER_SECRET_KEY))),
            lifetime_max: get.span("delegation.token.max.lifetime.ms")?,
            lifetime: get.span("delegation.token.expiry.time.ms")?,
            check_interval: get.span("delegation.token.expiry.check.interval.ms")?,
        })
    }
}
