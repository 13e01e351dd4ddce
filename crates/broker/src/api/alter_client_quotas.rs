//! AlterClientQuotas (49): sets and removes limits for users, client ids and addresses.

use super::{Api, Handled, Need, OnController, Operation, ResourceType, ResponseOf, ViewContext, outcome};
use cluster::QuotaEntity;
use cluster::controller::{Command, QuotaChange, Reply};
use wire::alter_client_quotas::{
    AlterClientQuotasRequest, AlterClientQuotasResponse, EntityData, EntryData, OpData, RequestEntryData,
};

pub(super) struct AlterClientQuotas;

impl Api for AlterClientQuotas {
    type Request = AlterClientQuotasRequest;
    const NEEDS: &'static [Need] = &[Need::new(Operation::AlterConfigs, ResourceType::Cluster)];
}

impl OnController for AlterClientQuotas {
    fn command(_: &ViewContext<'_>, request: AlterClientQuotasRequest) -> Handled<ResponseOf<Self>> {
        let changes = request.entries.iter().map(change).collect();
        Handled::Command(Command::AlterQuotas { changes, validate_only: request.validate_only })
    }

    fn response(
        _cx: &ViewContext<'_>,
        request: AlterClientQuotasRequest,
        reply: Reply,
    ) -> AlterClientQuotasResponse {
        let outcomes = if let Reply::Changed(outcomes) = reply {
            outcomes
        } else {
            vec![Err(super::refusal_code(&reply).into()); request.entries.len()]
        };
        let entry = |(entry, changed): (RequestEntryData, _)| {
            let (error_code, error_message) = outcome(&changed);
            EntryData { error_code, error_message, entity: entry.entity, ..EntryData::default() }
        };
        let mut entries: Vec<_> = request.entries.into_iter().zip(outcomes).map(entry).collect();
        super::keep_first(&mut entries, |entry| parts(&entry.entity));
        AlterClientQuotasResponse { entries, ..AlterClientQuotasResponse::default() }
    }
}

fn change(entry: &RequestEntryData) -> QuotaChange {
    let parts = entry.entity.iter().map(|part| (part.entity_type.as_str(), part.entity_name.as_deref()));
    let limit = |op: &OpData| (op.key.as_str().to_owned(), (!op.remove).then_some(op.value));
    QuotaChange { entity: QuotaEntity::of(parts), limits: entry.ops.iter().map(limit).collect() }
}

/// The entity, independent of the order of its parts.
fn parts(entity: &[EntityData]) -> Vec<(String, Option<String>)> {
    let part = |part: &EntityData| {
        (part.entity_type.as_str().to_owned(), part.entity_name.as_deref().map(str::to_owned))
    };
    let mut parts: Vec<_> = entity.iter().map(part).collect();
    parts.sort_unstable();
    parts
}
