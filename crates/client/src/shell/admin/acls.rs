//! Access control lists: what they say, new ones, and their end.

use super::{Admin, AdminError, Transport};
use crate::core::Target;
use crate::core::error::code_of;
use wire::acl::{ANY, MATCH, Operation, PatternType, Permission, ResourceType};
use wire::create_acls::{AclCreation, CreateAclsRequest};
use wire::delete_acls::{DeleteAclsFilter, DeleteAclsMatchingAcl, DeleteAclsRequest};
use wire::describe_acls::{AclDescription, DescribeAclsRequest, DescribeAclsResource};

/// One rule.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Acl {
    /// The type of the resources that it is about.
    pub resource: ResourceType,
    /// The name of the resource, the beginning of its name, or `*` for all.
    pub name: String,
    /// How the name is compared.
    pub pattern: PatternType,
    /// Type and name of a principal, such as `User:alice`. `User:*` stands for everybody.
    pub principal: String,
    /// An address, a network such as `10.0.0.0/8`, or `*` for all.
    pub host: String,
    /// What is allowed or forbidden.
    pub operation: Operation,
    /// Which of both.
    pub permission: Permission,
}

/// Selects rules. What is `None` selects all.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AclFilter {
    /// The type of the resources.
    pub resource: Option<ResourceType>,
    /// A name; see `matches`.
    pub name: Option<String>,
    /// True for all rules about a resource with the name, false for those whose pattern has the name.
    pub matches: bool,
    /// The type of the pattern, unless `matches` is set.
    pub pattern: Option<PatternType>,
    /// The principal.
    pub principal: Option<String>,
    /// The host, as the rule has it.
    pub host: Option<String>,
    /// The operation, as the rule has it.
    pub operation: Option<Operation>,
    /// The rules that allow, or those that forbid.
    pub permission: Option<Permission>,
}

impl From<&Acl> for AclCreation {
    fn from(acl: &Acl) -> Self {
        Self {
            resource_type: acl.resource as i8,
            resource_name: (&acl.name).into(),
            resource_pattern_type: acl.pattern as i8,
            principal: (&acl.principal).into(),
            host: (&acl.host).into(),
            operation: acl.operation as i8,
            permission_type: acl.permission as i8,
            ..Self::default()
        }
    }
}

impl AclFilter {
    fn to_wire(&self) -> DeleteAclsFilter {
        let text = |text: &Option<String>| text.as_ref().map(Into::into);
        let pattern = self.pattern.map_or(ANY, |pattern| pattern as i8);
        DeleteAclsFilter {
            resource_type_filter: self.resource.map_or(ANY, |resource| resource as i8),
            resource_name_filter: text(&self.name),
            pattern_type_filter: if self.matches { MATCH } else { pattern },
            principal_filter: text(&self.principal),
            host_filter: text(&self.host),
            operation: self.operation.map_or(ANY, |operation| operation as i8),
            permission_type: self.permission.map_or(ANY, |permission| permission as i8),
            ..DeleteAclsFilter::default()
        }
    }
}

impl<T: Transport> Admin<T> {
    /// The rules that a filter selects.
    ///
    /// # Errors
    /// `SECURITY_DISABLED` if the brokers have no authorizer, `CLUSTER_AUTHORIZATION_FAILED` …
    pub async fn describe_acls(&self, filter: &AclFilter) -> Result<Vec<Acl>, AdminError> {
        let filter = filter.to_wire();
        let request = DescribeAclsRequest {
            resource_type_filter: filter.resource_type_filter,
            resource_name_filter: filter.resource_name_filter,
            pattern_type_filter: filter.pattern_type_filter,
            principal_filter: filter.principal_filter,
            host_filter: filter.host_filter,
            operation: filter.operation,
            permission_type: filter.permission_type,
            ..DescribeAclsRequest::default()
        };
        let verdict = |r: &wire::describe_acls::DescribeAclsResponse| code_of(r.error_code);
        let response = self.call_until(Target::Any, 1..=3, request, verdict).await?;
        AdminError::check(response.error_code, ACLS, response.error_message.as_ref())?;
        let all = response.resources.iter().flat_map(|of| of.acls.iter().map(|acl| described(of, acl)));
        // A later broker may have words that this client does not have.
        all.map(|acl| acl.ok_or_else(|| AdminError::silent(ACLS))).collect()
    }

    /// Adds rules. Those that are there already stay.
    ///
    /// # Errors
    /// `INVALID_REQUEST` with the broker's words for the first rule that it refused. The others were added.
    pub async fn create_acls(&self, acls: &[Acl]) -> Result<(), AdminError> {
        let creations = acls.iter().map(AclCreation::from).collect();
        let request = CreateAclsRequest { creations, ..CreateAclsRequest::default() };
        let response = self.call(Target::Controller, 1..=3, request).await?;
        for (acl, result) in acls.iter().zip(&response.results) {
            AdminError::check(result.error_code, &acl.principal, result.error_message.as_ref())?;
        }
        if response.results.len() == acls.len() { Ok(()) } else { Err(AdminError::silent(ACLS)) }
    }

    /// Removes the rules that a filter selects, and returns them.
    ///
    /// # Errors
    /// As for [`Admin::describe_acls`]; nothing was removed then.
    pub async fn delete_acls(&self, filter: &AclFilter) -> Result<Vec<Acl>, AdminError> {
        let request = DeleteAclsRequest { filters: vec![filter.to_wire()], ..DeleteAclsRequest::default() };
        let response = self.call(Target::Controller, 1..=3, request).await?;
        let result = response.filter_results.first().ok_or_else(|| AdminError::silent(ACLS))?;
        AdminError::check(result.error_code, ACLS, result.error_message.as_ref())?;
        let deleted = result.matching_acls.iter().filter(|acl| acl.error_code == 0);
        deleted.map(|acl| matching(acl).ok_or_else(|| AdminError::silent(ACLS))).collect()
    }
}

/// What errors are about.
const ACLS: &str = "ACLs";

fn described(of: &DescribeAclsResource, acl: &AclDescription) -> Option<Acl> {
    Some(Acl {
        resource: ResourceType::from_wire(of.resource_type)?,
        name: of.resource_name.to_string(),
        pattern: PatternType::from_wire(of.pattern_type)?,
        principal: acl.principal.to_string(),
        host: acl.host.to_string(),
        operation: Operation::from_wire(acl.operation)?,
        permission: Permission::from_wire(acl.permission_type)?,
    })
}

fn matching(acl: &DeleteAclsMatchingAcl) -> Option<Acl> {
    Some(Acl {
        resource: ResourceType::from_wire(acl.resource_type)?,
        name: acl.resource_name.to_string(),
        pattern: PatternType::from_wire(acl.pattern_type)?,
        principal: acl.principal.to_string(),
        host: acl.host.to_string(),
        operation: Operation::from_wire(acl.operation)?,
        permission: Permission::from_wire(acl.permission_type)?,
    })
}
