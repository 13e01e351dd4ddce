//! Rules of access control: checks, duplicates and limits.

use super::*;
use crate::acl::{Operation, PatternType, Permission, ResourceType};

pub(super) fn acl(name: &str, principal: &str) -> Acl {
    Acl {
        resource: ResourceType::Topic,
        name: name.into(),
        pattern: PatternType::Literal,
        principal: principal.into(),
        host: "*".into(),
        operation: Operation::Read,
        permission: Permission::Allow,
    }
}

fn create_acls(world: &mut World, acls: Vec<Acl>) -> Vec<ErrorCode> {
    let Reply::Changed(outcomes) =
        world.execute(Command::CreateAcls { acls: acls.into_iter().map(Ok).collect() })
    else {
        panic!("not an answer to CreateAcls")
    };
    outcomes
        .into_iter()
        .map(|outcome| outcome.map_or_else(|refusal| refusal.code, |()| ErrorCode::None))
        .collect()
}

#[test]
fn an_acl_is_added_once_and_a_wrong_one_is_refused_in_its_place() {
    let mut world = World::new(1);
    let good = acl("a", "User:alice");
    let network = Acl { host: "10.0.0.0/8".into(), ..good.clone() };
    let cluster = Acl { resource: ResourceType::Cluster, ..good.clone() };
    let acls = vec![good.clone(), acl("a", "alice"), good.clone(), acl("", "User:alice"), cluster, network];
    use ErrorCode::{InvalidRequest, None, UnsupportedVersion};
    let expected = [None, InvalidRequest, None, InvalidRequest, InvalidRequest, UnsupportedVersion];
    assert_eq!(create_acls(&mut world, acls), expected);
    assert_eq!(create_acls(&mut world, vec![good]), [None]);
    assert_eq!(world.image.unwrap().acls.len(), 1);
}

#[test]
fn one_request_adds_or_removes_a_limited_number_of_acls() {
    let mut world = World::new(1);
    let many = |from: usize, count: usize| -> Vec<Acl> {
        (from..from + count).map(|at| acl(&at.to_string(), "User:alice")).collect()
    };
    let refused = create_acls(&mut world, many(0, ACLS_PER_REQUEST_MAX + 1));
    assert!(refused.iter().all(|code| *code == ErrorCode::PolicyViolation));
    create_acls(&mut world, many(0, ACLS_PER_REQUEST_MAX));
    create_acls(&mut world, many(ACLS_PER_REQUEST_MAX, 1));
    let mut delete = |filter: AclFilter| {
        let reply = world.execute(Command::DeleteAcls { filters: vec![Ok(filter)] });
        let Reply::AclsDeleted(outcomes) = reply else { panic!("not an answer to DeleteAcls") };
        outcomes.into_iter().next().unwrap().map(|acls| acls.len())
    };
    assert_eq!(delete(AclFilter::default()).unwrap_err().code, ErrorCode::InvalidRequest);
    let one = AclFilter { name: Some("7".into()), ..AclFilter::default() };
    assert_eq!(delete(one.clone()), Ok(1));
    assert_eq!(delete(one), Ok(0));
    assert_eq!(delete(AclFilter::default()), Ok(ACLS_PER_REQUEST_MAX));
    assert!(world.image.unwrap().acls.is_empty());
}
