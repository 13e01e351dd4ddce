//! CreateAcls (30): new rules of access control.

use super::{Api, Handled, Need, OnController, Operation, ResourceType, ResponseOf, ViewContext, outcome};
use cluster::acl::{Acl, PatternType, Permission};
use cluster::controller::{Command, Outcome, Refusal, Reply};
use core::fmt::Display;
use wire::ErrorCode;
use wire::create_acls::{AclCreation, AclCreationResult, CreateAclsRequest, CreateAclsResponse};

pub(super) struct CreateAcls;

impl Api for CreateAcls {
    type Request = CreateAclsRequest;
    const NEEDS: &'static [Need] = &[Need::new(Operation::Alter, ResourceType::Cluster)];
}

impl OnController for CreateAcls {
    fn command(_: &ViewContext<'_>, request: CreateAclsRequest) -> Handled<ResponseOf<Self>> {
        Handled::Command(Command::CreateAcls { acls: request.creations.iter().map(acl).collect() })
    }

    fn response(_: &ViewContext<'_>, request: CreateAclsRequest, reply: Reply) -> CreateAclsResponse {
        let result = |created: &Outcome<()>| {
            let (error_code, error_message) = outcome(created);
            AclCreationResult { error_code, error_message, ..AclCreationResult::default() }
        };
        let results = if let Reply::Changed(outcomes) = &reply {
            outcomes.iter().map(result).collect()
        } else {
            vec![result(&Err(super::refusal_code(&reply).into())); request.creations.len()]
        };
        CreateAclsResponse { results, ..CreateAclsResponse::default() }
    }
}

fn acl(creation: &AclCreation) -> Outcome<Acl> {
    Ok(Acl {
        resource: ResourceType::from_wire(creation.resource_type)
            .ok_or_else(|| unknown("resourceType", creation.resource_type))?,
        name: creation.resource_name.as_str().into(),
        pattern: PatternType::from_wire(creation.resource_pattern_type)
            .ok_or_else(|| unknown("patternType", creation.resource_pattern_type))?,
        principal: creation.principal.as_str().into(),
        host: creation.host.as_str().into(),
        operation: Operation::from_wire(creation.operation)
            .ok_or_else(|| unknown("operation", creation.operation))?,
        permission: Permission::from_wire(creation.permission_type)
            .ok_or_else(|| unknown("permissionType", creation.permission_type))?,
    })
}

fn unknown(field: &str, number: impl Display) -> Refusal {
    Refusal { code: ErrorCode::InvalidRequest, message: format!("Invalid {field} {number}") }
}
