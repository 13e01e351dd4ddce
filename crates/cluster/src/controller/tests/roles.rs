//! Roles: who has them is kept as their settings.

use super::*;
use crate::config::ROLE_MEMBER;

fn grant(world: &mut World, role: &str, member: &str) -> Outcome<()> {
    alter(world, ResourceKind::Role, role, &[(member, ConfigOp::Set(ROLE_MEMBER.into()))])
}

#[test]
fn only_users_and_groups_have_roles_and_their_number_is_limited() {
    let mut world = World::new(1);
    assert_eq!(grant(&mut world, "reader", "User:CN=alice,O=Example"), Ok(()));
    assert_eq!(grant(&mut world, "reader", "Group:analysts"), Ok(()));
    for member in ["alice", "User:", "User:*", "Role:writer"] {
        assert_eq!(code(grant(&mut world, "reader", member)), ErrorCode::InvalidConfig, "{member}");
    }
    assert_eq!(code(grant(&mut world, "no role!", "User:alice")), ErrorCode::InvalidRequest);
    (1..1_000).for_each(|number| grant(&mut world, &number.to_string(), "User:alice").unwrap());
    assert_eq!(code(grant(&mut world, "one-more", "User:alice")), ErrorCode::PolicyViolation);
    assert_eq!(grant(&mut world, "reader", "User:bob"), Ok(()));
}
