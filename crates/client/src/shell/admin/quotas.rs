//! Limits for users, client ids and addresses.

use super::{Admin, AdminError, Transport};
use crate::core::Target;
use crate::core::error::code_of;
use std::collections::BTreeMap;
use wire::alter_client_quotas::{AlterClientQuotasRequest, EntityData, OpData, RequestEntryData};
use wire::describe_client_quotas::DescribeClientQuotasRequest;

/// The clients that limits are for: names by type, which is `user`, `client-id` or `ip`. `None` stands for all names
/// without limits of their own.
pub type QuotaEntity = BTreeMap<String, Option<String>>;

/// The limits of an entity.
#[derive(Clone, Debug, PartialEq)]
pub struct ClientQuota {
    /// The clients.
    pub entity: QuotaEntity,
    /// The limits by Kafka's names, such as `producer_byte_rate`.
    pub limits: BTreeMap<String, f64>,
}

impl<T: Transport> Admin<T> {
    /// All limits for clients, in order of the entities.
    ///
    /// # Errors
    /// `CLUSTER_AUTHORIZATION_FAILED` …
    pub async fn client_quotas(&self) -> Result<Vec<ClientQuota>, AdminError> {
        let request = DescribeClientQuotasRequest::default();
        let response = self.call_until(Target::Any, 0..=1, request, |r| code_of(r.error_code)).await?;
        AdminError::check(response.error_code, "quotas", response.error_message.as_ref())?;
        let mut quotas = Vec::new();
        for entry in response.entries.unwrap_or_default() {
            let parts = entry.entity.iter();
            let parts = parts.map(|part| (part.entity_type.to_string(), part.entity_name.as_ref()));
            let entity = parts.map(|(kind, name)| (kind, name.map(ToString::to_string))).collect();
            let limits = entry.values.iter().map(|value| (value.key.to_string(), value.value)).collect();
            quotas.push(ClientQuota { entity, limits });
        }
        quotas.sort_by(|a, b| a.entity.cmp(&b.entity));
        Ok(quotas)
    }

    /// Sets limits of an entity; `None` removes one.
    ///
    /// # Errors
    /// `INVALID_REQUEST` …
    pub async fn alter_client_quota(
        &self,
        entity: &QuotaEntity,
        limits: &[(&str, Option<f64>)],
    ) -> Result<(), AdminError> {
        let part = |(kind, name): (&String, &Option<String>)| EntityData {
            entity_type: kind.as_str().into(),
            entity_name: name.as_deref().map(Into::into),
            ..EntityData::default()
        };
        let op = |(key, value): &(&str, Option<f64>)| OpData {
            key: (*key).into(),
            value: value.unwrap_or_default(),
            remove: value.is_none(),
            ..OpData::default()
        };
        let entry = RequestEntryData {
            entity: entity.iter().map(part).collect(),
            ops: limits.iter().map(op).collect(),
            ..RequestEntryData::default()
        };
        let request =
            AlterClientQuotasRequest { entries: vec![entry], ..AlterClientQuotasRequest::default() };
        let response = self.call(Target::Controller, 0..=1, request).await?;
        let result = response.entries.first().ok_or_else(|| AdminError::silent("quotas"))?;
        AdminError::check(result.error_code, "quotas", result.error_message.as_ref())
    }
}
