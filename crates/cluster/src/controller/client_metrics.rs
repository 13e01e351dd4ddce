//! Checks the settings of client metrics. The error codes are Kafka's.

use super::{Outcome, Refusal};
use crate::config::{self, ClientMetrics, Overrides};
use alloc::format;
use alloc::string::String;
use base::Span;
use wire::ErrorCode;

pub(super) fn check(name: &str, set: &Overrides) -> Outcome<()> {
    let refuse = |message: String| Err(Refusal::new(ErrorCode::InvalidRequest, message));
    if name.is_empty() {
        return refuse("Subscription name can't be empty".into());
    }
    let is_known = |key: &&String| config::client_metrics_keys().any(|known| known.name == **key);
    if let Some(key) = set.keys().find(|key| !is_known(key)) {
        return refuse(format!("Unknown client metrics configuration: {key}"));
    }
    let metrics =
        ClientMetrics::resolve(set).map_err(|error| Refusal::new(ErrorCode::InvalidConfig, error.0))?;
    if !(Span::from_millis(100)..=Span::from_secs(3_600)).contains(&metrics.interval) {
        return refuse("The interval must be between 100 and 3600000 (1 hour)".into());
    }
    Ok(())
}
