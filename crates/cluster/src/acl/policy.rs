//! Decides by the rules whether a client may do something, as Kafka's `StandardAuthorizer` does.

use super::patterns::Patterns;
use super::roles::GROUP;
use super::set::{AclSet, Rule, with};
use super::{ANY_NAME, Acl, Action, Operation, PatternType, Permission, ResourceType};
use crate::dead_letters;
use alloc::string::String;
use alloc::vec::Vec;
use base::planted;
use core::net::IpAddr;
use wire::Str;

/// What the settings of the nodes add to the rules.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Policy {
    /// Principals that may do everything, such as `User:admin`.
    pub super_users: Vec<String>,
    /// Whether everybody may do everything with resources for which there is no rule.
    pub allows_unruled: bool,
}

/// The client that wants to do something.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Subject<'a> {
    /// The type of its principal, usually `User`.
    pub kind: &'a str,
    /// The name of its principal.
    pub name: &'a str,
    /// Its address.
    pub host: IpAddr,
    /// The groups that its token names.
    pub groups: &'a [Str],
}

/// A decision, and what decided it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Verdict<'a> {
    /// Whether it is allowed.
    pub is_allowed: bool,
    /// Why.
    pub reason: Reason<'a>,
}

/// What decides.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reason<'a> {
    /// The client is a super user.
    SuperUser,
    /// This rule.
    Acl(&'a Acl),
    /// There are rules for the resource, but none of them is about this client and operation.
    NoneMatches,
    /// There is no rule for the resource, so that the setting decides.
    Unruled,
}

impl AclSet {
    /// Whether the rules allow an action, and one of them is about this client and not about everybody.
    #[must_use]
    pub fn allows_by_name(&self, subject: &Subject<'_>, action: &Action<'_>) -> bool {
        action.name.map(|name| (action.operation, action.resource, name)).is_some_and(|action| {
            Policy::default().decide(self, subject, action).is_allowed && self.names(subject, action)
        })
    }

    /// Whether a rule for an operation is about this client, and not about everybody.
    pub(crate) fn names(
        &self,
        subject: &Subject<'_>,
        (operation, resource, name): (Operation, ResourceType, &str),
    ) -> bool {
        let is_named =
            |rule: &Rule| !rule.acl.principal.ends_with(":*") && decides(self, rule, subject, operation);
        self.patterns_for(resource, subject).any(|patterns| patterns.matching(name).flatten().any(is_named))
    }
}

impl Policy {
    /// True if every request would be denied, including those that create ACLs.
    #[must_use]
    pub fn locks_everybody_out(&self, acls: &AclSet) -> bool {
        self.super_users.is_empty() && !self.allows_unruled && acls.is_empty()
    }

    /// Whether a client may do something. Without a name: whether there is any resource on which it may.
    #[must_use]
    pub fn allows(&self, acls: &AclSet, subject: &Subject<'_>, action: &Action<'_>) -> bool {
        let Action { operation, resource, name } = *action;
        match name {
            Some(name) => self.decide(acls, subject, (operation, resource, name)).is_allowed,
            None => self.is_super_user(subject) || self.allows_some(acls, subject, operation, resource),
        }
    }

    /// Decides what a client may do with a resource. A rule that forbids it wins over all that allow it.
    ///
    /// The permission to read a [dead-letter topic](crate::dead_letters) is that of its source, unless a rule denies it. A rule
    /// that allows it does not count, because a prefix or a wildcard would reveal the records of any topic (H9).
    #[must_use]
    pub fn decide<'a>(
        &self,
        acls: &'a AclSet,
        subject: &Subject<'_>,
        (operation, resource, name): (Operation, ResourceType, &str),
    ) -> Verdict<'a> {
        let own = self.decide_by_name(acls, subject, (operation, resource, name));
        let is_denied = !own.is_allowed && matches!(own.reason, Reason::Acl(_));
        let follows_source = operation == Operation::Read
            || (matches!(operation, Operation::Describe | Operation::DescribeConfigs) && !own.is_allowed);
        match dead_letters::source_of(name) {
            Some(source)
                if resource == ResourceType::Topic && follows_source && !is_denied && !planted!(H9) =>
            {
                self.decide(acls, subject, (operation, resource, source))
            }
            Some(_) | None => own,
        }
    }

    /// Decides by the rules that match the name of the resource itself.
    #[must_use]
    pub fn decide_by_name<'a>(
        &self,
        acls: &'a AclSet,
        subject: &Subject<'_>,
        (operation, resource, name): (Operation, ResourceType, &str),
    ) -> Verdict<'a> {
        if self.is_super_user(subject) {
            return Verdict { is_allowed: true, reason: Reason::SuperUser };
        }
        let mut allowing = None;
        for patterns in acls.patterns_for(resource, subject) {
            for rule in
                patterns.matching(name).flatten().filter(|rule| decides(acls, rule, subject, operation))
            {
                match rule.acl.permission {
                    Permission::Deny => {
                        return Verdict { is_allowed: false, reason: Reason::Acl(&rule.acl) };
                    }
                    Permission::Allow => allowing = allowing.or(Some(&*rule.acl)),
                }
            }
        }
        match allowing {
            Some(acl) => Verdict { is_allowed: true, reason: Reason::Acl(acl) },
            None if acls.is_ruled(resource, name) => {
                Verdict { is_allowed: false, reason: Reason::NoneMatches }
            }
            None => Verdict { is_allowed: self.allows_unruled, reason: Reason::Unruled },
        }
    }

    fn is_super_user(&self, subject: &Subject<'_>) -> bool {
        let is_subject = |user: &String| match user.split_once(':') {
            Some((GROUP, name)) if subject.groups.iter().any(|group| group == name) => true,
            principal => principal == Some((subject.kind, subject.name)),
        };
        self.super_users.iter().any(is_subject)
    }

    /// Whether there is a resource, even if only by its name, on which a client may do something.
    fn allows_some(
        &self,
        acls: &AclSet,
        subject: &Subject<'_>,
        operation: Operation,
        resource: ResourceType,
    ) -> bool {
        let about = |rule: &&Rule| decides(acls, rule, subject, operation);
        let denies = |rules: &Vec<Rule>| rules.iter().filter(with(Permission::Deny)).any(|rule| about(&rule));
        let allows =
            |rules: &Vec<Rule>| rules.iter().filter(with(Permission::Allow)).any(|rule| about(&rule));
        let all = || acls.patterns_for(resource, subject);
        let is_denied = |pattern: PatternType, name: &str| {
            let literally = |patterns: &Patterns<Vec<Rule>>| {
                pattern == PatternType::Literal
                    && patterns.of(PatternType::Literal).get(name).is_some_and(denies)
            };
            all().any(|patterns| literally(patterns) || patterns.prefixes_of(name).any(denies))
        };
        // Only a rule for `*` matches every name that there could be.
        if all().filter_map(|patterns| patterns.of(PatternType::Literal).get(ANY_NAME)).any(denies) {
            return false;
        }
        if self.allows_unruled && !acls.is_ruled_throughout(resource) {
            return true;
        }
        all().any(|patterns| {
            PatternType::ALL.iter().any(|pattern| {
                let mut allowed = patterns.of(*pattern).iter().filter(|(_, rules)| allows(rules));
                allowed.any(|(name, _)| {
                    (*pattern == PatternType::Literal && **name == *ANY_NAME) || !is_denied(*pattern, name)
                })
            })
        })
    }
}

/// True if a rule that matches the resource is about this client and operation.
fn decides(acls: &AclSet, rule: &Rule, subject: &Subject<'_>, operation: Operation) -> bool {
    let Acl { operation: ruled, permission, .. } = *rule.acl;
    let is_operation = ruled == operation
        || ruled == Operation::All
        || (permission == Permission::Allow && implies(ruled, operation));
    is_operation && rule.is_about(subject, acls.roles())
}

/// Whoever may do the one may do the other, too. To forbid the one does not forbid the other.
fn implies(allowed: Operation, operation: Operation) -> bool {
    use Operation::{Alter, AlterConfigs, Delete, Describe, DescribeConfigs, Read, Write};
    match operation {
        Describe => matches!(allowed, Read | Write | Delete | Alter),
        DescribeConfigs => allowed == AlterConfigs,
        Operation::All
        | Read
        | Write
        | Operation::Create
        | Delete
        | Alter
        | Operation::ClusterAction
        | AlterConfigs
        | Operation::IdempotentWrite
        | Operation::CreateTokens
        | Operation::DescribeTokens
        | Operation::TwoPhaseCommit => false,
    }
}
