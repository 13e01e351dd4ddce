//! DescribeAcls (29): the rules of access control that a filter selects.

use super::delete_acls::filter;
use super::{Api, Handled, Need, OnView, Operation, ResourceType, ViewContext, outcome};
use cluster::Image;
use cluster::acl::{Acl, AclFilter, PatternType};
use cluster::controller::{Outcome, Refusal};
use std::collections::BTreeMap;
use wire::ErrorCode;
use wire::delete_acls::DeleteAclsFilter;
use wire::describe_acls::{AclDescription, DescribeAclsRequest, DescribeAclsResource, DescribeAclsResponse};

pub(super) struct DescribeAcls;

impl Api for DescribeAcls {
    type Request = DescribeAclsRequest;
    const NEEDS: &'static [Need] = &[Need::new(Operation::Describe, ResourceType::Cluster)];
}

impl OnView for DescribeAcls {
    fn handle(cx: &ViewContext<'_>, request: DescribeAclsRequest) -> Handled<DescribeAclsResponse> {
        let described = describe(cx, request);
        let (error_code, error_message) = outcome(&described);
        let resources = described.unwrap_or_default();
        Handled::Response(DescribeAclsResponse {
            error_code,
            error_message,
            resources,
            ..DescribeAclsResponse::default()
        })
    }
}

fn describe(cx: &ViewContext<'_>, request: DescribeAclsRequest) -> Outcome<Vec<DescribeAclsResource>> {
    cx.access::<DescribeAcls>().cluster()?;
    if cx.view.node.config.authorizer.is_none() {
        let message = "No Authorizer is configured on the broker".into();
        return Err(Refusal { code: ErrorCode::SecurityDisabled, message });
    }
    let wanted = filter(&DeleteAclsFilter {
        resource_type_filter: request.resource_type_filter,
        resource_name_filter: request.resource_name_filter,
        pattern_type_filter: request.pattern_type_filter,
        principal_filter: request.principal_filter,
        host_filter: request.host_filter,
        operation: request.operation,
        permission_type: request.permission_type,
        ..DeleteAclsFilter::default()
    })?;
    Ok(by_pattern(&cx.view.image, &wanted))
}

fn by_pattern(image: &Image, wanted: &AclFilter) -> Vec<DescribeAclsResource> {
    let mut patterns: BTreeMap<(ResourceType, &str, PatternType), Vec<&Acl>> = BTreeMap::new();
    for (_, acl) in image.acls.select(wanted) {
        patterns.entry((acl.resource, &acl.name, acl.pattern)).or_default().push(acl);
    }
    let resource = |((resource, name, pattern), mut acls): ((ResourceType, &str, PatternType), Vec<&Acl>)| {
        acls.sort_unstable();
        DescribeAclsResource {
            resource_type: resource as i8,
            resource_name: name.into(),
            pattern_type: pattern as i8,
            acls: acls.into_iter().map(description).collect(),
            ..DescribeAclsResource::default()
        }
    };
    patterns.into_iter().map(resource).collect()
}

fn description(acl: &Acl) -> AclDescription {
    AclDescription {
        principal: (&*acl.principal).into(),
        host: (&*acl.host).into(),
        operation: acl.operation as i8,
        permission_type: acl.permission as i8,
        ..AclDescription::default()
    }
}
