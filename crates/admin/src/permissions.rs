//! Which principals have a permission, and because of which ACL.

use base::Uuid;
use client::{AclFilter, Admin, AdminError, ErrorCode, Transport};
use cluster::acl::{Acl, AclSet, HostPattern, Policy, Reason, Subject};
use cluster::config::{ROLE_MEMBER, ResourceKind};
use cluster::{Delta, Image, Record, Resource};
use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;
use wire::acl::{Operation, ResourceType};

pub use mirror::to_rule;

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

/// All ACLs that apply to a resource. `None` if the cluster has no authorizer.
///
/// # Errors
/// If the request fails.
pub async fn acls_of<T: Transport>(
    admin: &Admin<T>,
    resource: ResourceType,
    name: &str,
) -> Result<Option<Vec<Acl>>, AdminError> {
    let mut all = Vec::new();
    // The ACLs of a dead-letter topic's source apply to it, too.
    let mut next = Some(name);
    while let Some(name) = next {
        let filter = AclFilter {
            resource: Some(resource),
            name: Some(name.to_owned()),
            matches: true,
            ..AclFilter::default()
        };
        let acls = match admin.describe_acls(&filter).await {
            Err(error) if error.code() == ErrorCode::SecurityDisabled => return Ok(None),
            described => described?,
        };
        let new: Vec<_> = acls.iter().map(to_rule).filter(|acl| !all.contains(acl)).collect();
        all.extend(new);
        next = cluster::dead_letters::source_of(name).filter(|_| resource == ResourceType::Topic);
    }
    Ok(Some(all))
}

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

#[cfg(test)]
mod tests {
    use super::*;
    use wire::acl::{PatternType, Permission};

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
