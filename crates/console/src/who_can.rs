//! Who may do something, and because of which ACL. The command line uses the same function.

use crate::node::Cluster;
use crate::problem::Problem;
use crate::query::Query;
use crate::rules::describe_acls;
use crate::session::Session;
use base::Uuid;
use broker::CLUSTER_NAME;
use cluster::acl::{Acl, AclSet, HostPattern, Policy, Reason, Subject};
use cluster::config::{ROLE_DESCRIPTION, ROLE_MEMBER, ResourceKind};
use cluster::{Delta, Image, Record, Resource};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;
use wire::acl::{MATCH, Operation, PatternType, Permission, ResourceType};
use wire::describe_acls::DescribeAclsResponse;

/// An address that only ACLs for all hosts, or for all addresses, match.
pub const NO_HOST: IpAddr = IpAddr::V4(Ipv4Addr::UNSPECIFIED);

/// What the ACLs say about a user.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Decided {
    /// The user.
    pub principal: String,
    /// The addresses that this is about.
    pub host: String,
    /// Whether the user may do it.
    pub is_allowed: bool,
    /// The ACL that decides.
    pub acl: String,
}

/// Who has a role: the name of the role, and a member such as `User:alice`.
pub type RoleMember = (String, String);

/// ACLs as the nodes have them: in an image of the metadata.
#[must_use]
pub fn acl_set(acls: impl IntoIterator<Item = Acl>, members: &[RoleMember]) -> AclSet {
    let mut image = Image::new(Uuid::ZERO);
    for (role, member) in members {
        let resource = Resource { kind: ResourceKind::Role, name: role.as_str().into() };
        let record = Record::Config { resource, key: member.clone(), value: Some(ROLE_MEMBER.to_owned()) };
        image.replay(&record, &mut Delta::default());
    }
    for (number, acl) in (0_u128..).zip(acls) {
        let record = Record::Acl { id: Uuid(number.to_be_bytes()), acl: Arc::new(acl) };
        image.replay(&record, &mut Delta::default());
    }
    image.acls
}

/// What ACLs say about an operation on a resource, for each user and host that they name. In the place of a role are its
/// members.
#[must_use]
pub fn who_can(
    (acls, members): (&AclSet, &[RoleMember]),
    (operation, resource, name): (Operation, ResourceType, &str),
) -> Vec<Decided> {
    let named = acls.iter().flat_map(|(_, acl)| {
        let role = acl.principal.strip_prefix("Role:");
        let of_role = members.iter().filter(move |(of, _)| role == Some(of.as_str()));
        let own = role.is_none().then_some(&*acl.principal);
        own.into_iter().chain(of_role.map(|(_, member)| &**member)).map(|principal| (principal, &*acl.host))
    });
    let clients: BTreeSet<(&str, &str)> = named.collect();
    let decide = |(principal, host): (&str, &str)| {
        let (kind, user) = principal.split_once(':')?;
        let subject = Subject { kind, name: user, host: an_address(host)?, groups: &[] };
        let verdict = Policy::default().decide(acls, &subject, (operation, resource, name));
        match verdict.reason {
            Reason::Acl(acl) => Some(Decided {
                principal: principal.to_owned(),
                host: host.to_owned(),
                is_allowed: verdict.is_allowed,
                acl: acl.to_string(),
            }),
            Reason::NoneMatches | Reason::Unruled | Reason::SuperUser => None,
        }
    };
    clients.into_iter().filter_map(decide).collect()
}

/// An address that the host of an ACL stands for.
fn an_address(host: &str) -> Option<IpAddr> {
    match HostPattern::new(host) {
        HostPattern::Any => Some(NO_HOST),
        HostPattern::Address(address) | HostPattern::Network { address, .. } => Some(address),
        HostPattern::Nothing => None,
    }
}

/// `GET access/who-can`: users by what the ACLs say about an operation on a resource.
pub(crate) async fn answer<C: Cluster>(session: &Session<C>, query: &Query) -> Result<Value, Problem> {
    let operation: Operation = query
        .text("operation")
        .unwrap_or("describe")
        .parse()
        .map_err(|_| Problem::invalid("operation: expected one such as read or describe-configs"))?;
    let (resource, name) =
        match (query.text("type").unwrap_or("cluster"), query.text("name").unwrap_or_default()) {
            ("cluster", _) => (ResourceType::Cluster, CLUSTER_NAME),
            (_, "") => return Err(Problem::invalid("name: expected the name of the resource")),
            ("topic", name) => (ResourceType::Topic, name),
            ("group", name) => (ResourceType::Group, name),
            ("transactional-id", name) => (ResourceType::TransactionalId, name),
            _ => return Err(Problem::invalid("type: expected topic, group, transactional-id or cluster")),
        };
    let Some(response) = describe_acls(session, (resource as i8, Some(name), MATCH)).await? else {
        return Ok(json!({ "enabled": false, "rows": [] }));
    };
    // Whoever may see the ACLs may see the roles.
    let members = role_members(&session.cluster.image());
    let decided = who_can((&acl_set(acls(&response), &members), &members), (operation, resource, name));
    let row = |one: &Decided| json!({ "principal": one.principal, "host": one.host, "allowed": one.is_allowed, "acl": one.acl });
    Ok(json!({ "enabled": true, "rows": decided.iter().map(row).collect::<Vec<_>>() }))
}

fn role_members(image: &Image) -> Vec<RoleMember> {
    let roles = image.configs_of(ResourceKind::Role);
    let members = roles.flat_map(|(role, set)| {
        let members = set.keys().filter(|key| *key != ROLE_DESCRIPTION);
        members.map(|member| (role.name.to_string(), member.clone()))
    });
    members.collect()
}

/// The ACLs of a response, without those of types that this version does not have.
fn acls(response: &DescribeAclsResponse) -> impl Iterator<Item = Acl> {
    response.resources.iter().flat_map(|resource| {
        resource.acls.iter().filter_map(|acl| {
            Some(Acl {
                resource: ResourceType::from_wire(resource.resource_type)?,
                name: resource.resource_name.as_str().into(),
                pattern: PatternType::from_wire(resource.pattern_type)?,
                principal: acl.principal.as_str().into(),
                host: acl.host.as_str().into(),
                operation: Operation::from_wire(acl.operation)?,
                permission: Permission::from_wire(acl.permission_type)?,
            })
        })
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_user_that_an_acl_names_gets_a_verdict() {
        let acl = |principal: &str, permission, operation| Acl {
            resource: ResourceType::Topic,
            name: "orders".into(),
            pattern: PatternType::Literal,
            principal: principal.into(),
            host: "*".into(),
            operation,
            permission,
        };
        let acls = [
            acl("User:ann", Permission::Allow, Operation::All),
            acl("User:bob", Permission::Deny, Operation::Read),
            acl("User:eve", Permission::Allow, Operation::Write),
            acl("Role:reader", Permission::Allow, Operation::Read),
        ];
        let member = |name: &str| ("reader".to_owned(), name.to_owned());
        let members = vec![member("User:bob"), member("User:joe"), member("Group:ops")];
        let acls = acl_set(acls, &members);
        let found = who_can((&acls, &members), (Operation::Read, ResourceType::Topic, "orders"));
        let found: Vec<_> = found.iter().map(|one| (&*one.principal, one.is_allowed)).collect();
        // What is forbidden to a user stays so, whatever its roles allow.
        assert_eq!(found, [("Group:ops", true), ("User:ann", true), ("User:bob", false), ("User:joe", true)]);
    }
}
