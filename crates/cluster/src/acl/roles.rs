//! Who has which roles. A role is a principal `Role:NAME` that rules are about. Its members are users and groups.

use super::{ANY_NAME, Subject};
use alloc::sync::Arc;
use alloc::vec::Vec;
use rpds::RedBlackTreeMapSync as Map;

/// The type of principals that are roles.
pub const ROLE: &str = "Role";
/// The type of principals that are groups, which the tokens of clients name.
pub const GROUP: &str = "Group";
/// The type of principals that are users.
const USER: &str = "User";

/// The roles of users and groups, by their names. A clone shares its content.
#[derive(Clone, Debug, Default)]
pub struct Roles {
    users: Map<Arc<str>, Arc<[Arc<str>]>>,
    groups: Map<Arc<str>, Arc<[Arc<str>]>>,
}

/// Type and name of a principal that can have roles. Everybody cannot: rules for `User:*` do the same.
#[must_use]
pub fn member(principal: &str) -> Option<(&str, &str)> {
    let (kind, name) = principal.split_once(':')?;
    (matches!(kind, USER | GROUP) && !name.is_empty() && name != ANY_NAME).then_some((kind, name))
}

impl Roles {
    /// Gives a role to a member such as `User:alice`, or takes it away.
    pub(crate) fn set(&mut self, role: &Arc<str>, principal: &str, is_member: bool) {
        let Some((kind, name)) = member(principal) else { return };
        let others = self.of_member(kind, name).iter().filter(|other| *other != role).cloned();
        let roles: Arc<[Arc<str>]> = others.chain(is_member.then(|| role.clone())).collect::<Vec<_>>().into();
        let members = if kind == GROUP { &mut self.groups } else { &mut self.users };
        if roles.is_empty() {
            members.remove_mut(name);
        } else {
            members.insert_mut(name.into(), roles);
        }
    }

    fn of_member(&self, kind: &str, name: &str) -> &[Arc<str>] {
        let members = match kind {
            USER => &self.users,
            GROUP => &self.groups,
            _ => return &[],
        };
        members.get(name).map_or(&[], |roles| roles)
    }

    /// The roles of a client and of its groups.
    pub(super) fn of<'a>(&'a self, subject: &Subject<'_>) -> impl Iterator<Item = &'a str> {
        let groups = subject.groups.iter().map(|group| (GROUP, &**group));
        let principals = core::iter::once((subject.kind, subject.name)).chain(groups);
        principals.flat_map(|(kind, name)| self.of_member(kind, name)).map(|role| &**role)
    }
}
