//! DescribeClientQuotas (48): the limits of the users, client ids and addresses that a filter selects.

use super::{Api, Handled, Need, OnView, Operation, ResourceType, ViewContext};
use cluster::quota::{CLIENT_ID, IP, USER};
use cluster::{QuotaEntity, QuotaKey, QuotaLimit};
use std::collections::BTreeMap;
use wire::ErrorCode;
use wire::describe_client_quotas::{
    ComponentData, DescribeClientQuotasRequest, DescribeClientQuotasResponse, EntityData, EntryData,
    ValueData,
};

pub(super) struct DescribeClientQuotas;

/// Match types: this name; the default; any name or the default.
const EXACT: i8 = 0;
const DEFAULT: i8 = 1;
const ANY: i8 = 2;

impl Api for DescribeClientQuotas {
    type Request = DescribeClientQuotasRequest;
    const NEEDS: &'static [Need] = &[Need::new(Operation::DescribeConfigs, ResourceType::Cluster)];
}

impl OnView for DescribeClientQuotas {
    fn handle(
        cx: &ViewContext<'_>,
        request: DescribeClientQuotasRequest,
    ) -> Handled<DescribeClientQuotasResponse> {
        let access = cx.access::<Self>().cluster().map_err(|code| (code, code.message()));
        Handled::Response(match access.and_then(|()| check(&request.components)) {
            Ok(()) => {
                let all = cx.view.image.quotas.by_entity().into_iter();
                let selected = all.filter(|(entity, _)| selects(&request, entity));
                DescribeClientQuotasResponse {
                    entries: Some(selected.map(|(entity, limits)| described(entity, &limits)).collect()),
                    ..DescribeClientQuotasResponse::default()
                }
            }
            Err((code, message)) => DescribeClientQuotasResponse {
                error_code: code as i16,
                error_message: Some(message.into()),
                entries: None,
                ..DescribeClientQuotasResponse::default()
            },
        })
    }
}

type Checked = Result<(), (ErrorCode, &'static str)>;

fn check(components: &[ComponentData]) -> Checked {
    for (at, component) in components.iter().enumerate() {
        check_one(component)?;
        if components[..at].iter().any(|earlier| earlier.entity_type == component.entity_type) {
            return Err((ErrorCode::InvalidRequest, "An entity type is named twice."));
        }
    }
    let has = |kind: &str| components.iter().any(|component| component.entity_type.as_str() == kind);
    if has(IP) && (has(USER) || has(CLIENT_ID)) {
        return Err((ErrorCode::InvalidRequest, "Addresses do not go together with users and clients."));
    }
    Ok(())
}

fn check_one(component: &ComponentData) -> Checked {
    match component.entity_type.as_str() {
        USER | CLIENT_ID | IP => {}
        "" => return Err((ErrorCode::InvalidRequest, "The entity type is empty.")),
        _ => return Err((ErrorCode::UnsupportedVersion, "This entity type is not known.")),
    }
    match (component.match_type, &component.r#match) {
        (EXACT, Some(_)) | (DEFAULT | ANY, None) => Ok(()),
        (EXACT, None) => Err((ErrorCode::InvalidRequest, "An exact match needs a name.")),
        (DEFAULT | ANY, Some(_)) => Err((ErrorCode::InvalidRequest, "This match takes no name.")),
        _ => Err((ErrorCode::InvalidRequest, "This type of match does not exist.")),
    }
}

/// True if an entity has all parts that the filter names, and no others if the filter is strict.
fn selects(request: &DescribeClientQuotasRequest, entity: &QuotaEntity) -> bool {
    let matches = |component: &ComponentData| {
        let part = entity.parts().find(|(kind, _)| *kind == component.entity_type.as_str());
        part.is_some_and(|(_, name)| component.match_type == ANY || name == component.r#match.as_deref())
    };
    let is_whole = !request.strict || entity.parts().count() == request.components.len();
    is_whole && request.components.iter().all(matches)
}

fn described(entity: &QuotaEntity, limits: &BTreeMap<QuotaKey, QuotaLimit>) -> EntryData {
    let part = |(kind, name): (&str, Option<&str>)| EntityData {
        entity_type: kind.into(),
        entity_name: name.map(Into::into),
        ..EntityData::default()
    };
    let value = |(key, limit): (&QuotaKey, &QuotaLimit)| ValueData {
        key: key.name().into(),
        value: limit.get(),
        ..ValueData::default()
    };
    EntryData {
        entity: entity.parts().map(part).collect(),
        values: limits.iter().map(value).collect(),
        ..EntryData::default()
    }
}
