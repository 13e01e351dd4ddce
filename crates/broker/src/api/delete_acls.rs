//! DeleteAcls (31): rules of access control are removed, selected by filters.

use super::{Api, Handled, Need, OnController, Operation, ResourceType, ResponseOf, ViewContext, outcome};
use cluster::acl::{Acl, AclFilter, PatternFilter, PatternType, Permission};
use cluster::controller::{Command, Outcome, Refusal, Reply};
use std::sync::Arc;
use wire::acl::{ANY, MATCH};
use wire::delete_acls::{
    DeleteAclsFilter, DeleteAclsFilterResult, DeleteAclsMatchingAcl, DeleteAclsRequest, DeleteAclsResponse,
};
use wire::{ErrorCode, Str};

pub(super) struct DeleteAcls;

impl Api for DeleteAcls {
    type Request = DeleteAclsRequest;
    const NEEDS: &'static [Need] = &[Need::new(Operation::Alter, ResourceType::Cluster)];
}

impl OnController for DeleteAcls {
    fn command(_: &ViewContext<'_>, request: DeleteAclsRequest) -> Handled<ResponseOf<Self>> {
        Handled::Command(Command::DeleteAcls { filters: request.filters.iter().map(filter).collect() })
    }

    fn response(_: &ViewContext<'_>, request: DeleteAclsRequest, reply: Reply) -> DeleteAclsResponse {
        let filter_results = if let Reply::AclsDeleted(outcomes) = reply {
            outcomes.into_iter().map(result).collect()
        } else {
            vec![result(Err(super::refusal_code(&reply).into())); request.filters.len()]
        };
        DeleteAclsResponse { filter_results, ..DeleteAclsResponse::default() }
    }
}

fn result(deleted: Outcome<Vec<Arc<Acl>>>) -> DeleteAclsFilterResult {
    let (error_code, error_message) = outcome(&deleted);
    let matching = |acl: &Arc<Acl>| DeleteAclsMatchingAcl {
        resource_type: acl.resource as i8,
        resource_name: (&*acl.name).into(),
        pattern_type: acl.pattern as i8,
        principal: (&*acl.principal).into(),
        host: (&*acl.host).into(),
        operation: acl.operation as i8,
        permission_type: acl.permission as i8,
        ..DeleteAclsMatchingAcl::default()
    };
    DeleteAclsFilterResult {
        error_code,
        error_message,
        matching_acls: deleted.unwrap_or_default().iter().map(matching).collect(),
        ..DeleteAclsFilterResult::default()
    }
}

/// Reads a filter. Requests to describe and to delete have the same.
pub(super) fn filter(filter: &DeleteAclsFilter) -> Outcome<AclFilter> {
    let text = |text: &Option<Str>| text.as_ref().map(|text| text.as_str().to_owned());
    let known = || {
        Some(AclFilter {
            resource: word(filter.resource_type_filter, ResourceType::from_wire)?,
            name: text(&filter.resource_name_filter),
            pattern: match filter.pattern_type_filter {
                ANY => PatternFilter::Any,
                MATCH => PatternFilter::Match,
                number => PatternFilter::Only(PatternType::from_wire(number)?),
            },
            principal: text(&filter.principal_filter),
            host: text(&filter.host_filter),
            operation: word(filter.operation, Operation::from_wire)?,
            permission: word(filter.permission_type, Permission::from_wire)?,
        })
    };
    let message = "The filter has a number that stands for nothing.".to_owned();
    known().ok_or(Refusal { code: ErrorCode::InvalidRequest, message })
}

/// `None` for an unknown number, `Some(None)` for "any".
#[expect(clippy::option_option, reason = "the inner one is the filter's, the outer one ends its reading")]
fn word<T>(number: i8, from_wire: fn(i8) -> Option<T>) -> Option<Option<T>> {
    if number == ANY { Some(None) } else { from_wire(number).map(Some) }
}
